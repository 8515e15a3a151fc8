//! Approval rules and proposals.

use muster_tests::approval::{RELEASE, approve, author_and_approver, propose, with_rule};
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, bootstrap_admin};
use muster_tests::webhook::Receiver;
use muster_tests::{Config, Grpc, Node, Reply, Request};
use serde_json::json;

const V1: &str = "/nacos/v1/cs/configs";
const STATE: &str = "/nacos/v3/admin/muster/config";

/// Starts a node whose clients need no login.
fn start(config: Config) -> Node {
    let node = Node::with(with_rule(config));
    bootstrap_admin(&node);
    node
}

fn read(node: &Node) -> Reply {
    node.get(format!("{V1}?group=G&dataId=a"))
}

#[test]
fn a_proposal_is_invisible_until_a_second_person_approves_it() {
    let hook = Receiver::start();
    let settings = format!(
        "[[hook]]\nplugin = 'webhook'\nbatch-delay = '50ms'\nsettings = {{ url = '{}' }}\n",
        hook.url()
    );
    let node = start(Config::new().append(&settings));
    let admin = UserSession::admin(&node);
    let (ann, bob) = author_and_approver(&admin);
    let eve = admin.create_user("eve", &[("public:*:*", "rw")]);
    let named = "groupName=G&dataId=a";
    assert_eq!(node.post(format!("{RELEASE}?{named}&content=x&src_user=ann")).status, 403);
    assert_eq!(ann.send("POST", &format!("{RELEASE}?{named}&content=x&tag=t")).status, 400);
    let (outdated, id) = (propose(&ann, "a", "draft"), propose(&ann, "a", "new"));
    eve.send("POST", &format!("{RELEASE}?{named}&content=x")).failure(409, 60004, "proposal exists");
    let event = hook.wait_until(|event| event["fields"]["release"] == id);
    assert_eq!(
        json!([event["kind"], event["fields"]["user"], event["fields"]["message"]]),
        json!(["release.proposed", "ann", "why"])
    );

    assert_eq!(read(&node).status, 404);
    assert_eq!(node.get(format!("/nacos/v3/admin/cs/config/beta?{named}")).status, 404);
    assert_eq!(node.get("/nacos/v3/admin/muster/configs").data()["items"], json!([]));
    assert_eq!(admin.data("/nacos/v3/admin/muster/migration/digests")["items"], json!([]));
    let state = ann.data(&format!("{STATE}?{named}&version=proposal"));
    assert_eq!(
        json!([state["versions"], state["content"], state["release"]["mayApprove"]]),
        json!([[], null, false])
    );
    assert_eq!(
        state["approval"],
        json!({"approvers": "role-of-bob", "mayPublish": false, "mayDelete": false})
    );
    assert_eq!(bob.data(&format!("{RELEASE}s"))[0]["mayApprove"], true);
    assert_eq!(bob.data(&format!("{RELEASE}?{named}"))["content"], "new");

    for refused in [&ann, &eve] {
        approve(refused, "a", &id).failure(400, 60005, "approval denied");
    }
    eve.send("DELETE", &format!("{RELEASE}?{named}&id={id}")).failure(400, 60005, "approval denied");
    assert_eq!(node.put(format!("{RELEASE}?{named}&id={id}&src_user=bob")).status, 403);
    approve(&bob, "a", &outdated).failure(409, 60003, "proposal outdated");
    assert_eq!(read(&node).status, 404);

    approve(&bob, "a", &id).data();
    read(&node).is(200, "new");
    approve(&bob, "a", &id).failure(409, 60003, "proposal outdated");
    let change = &ann.data(&format!("{STATE}/history?{named}"))["items"][0];
    assert_eq!(json!([change["user"], change["approver"], change["comment"]]), json!(["ann", "bob", "why"]));
    assert_eq!(hook.wait_for("release.completed")["fields"]["user"], "bob");
    assert_eq!(bob.data(&format!("{RELEASE}s")), json!([]));

    let id = propose(&ann, "a", "rejected");
    bob.send("DELETE", &format!("{RELEASE}?{named}&id={id}&reason=too+large")).data();
    assert_eq!(hook.wait_for("release.aborted")["fields"]["message"], "too large");
    approve(&bob, "a", &id).failure(409, 60003, "proposal outdated");

    let id = propose(&admin, "a", "urgent");
    approve(&admin, "a", &id).failure(400, 60006, "reason required");
    approve(&admin, "a", &format!("{id}&reason=outage")).data();
    read(&node).is(200, "urgent");
    let audit = admin.data("/nacos/v3/admin/muster/audit").to_string();
    for text in ["proposal for configuration public/G/a", "emergency-approved", "outage", "too large"] {
        assert!(audit.contains(text), "{text}: {audit}");
    }
}

#[test]
fn a_rule_holds_on_every_write_route_except_for_exempt_accounts() {
    let node = start(Config::new());
    let admin = UserSession::admin(&node);
    let (ann, bob) = author_and_approver(&admin);
    let key =
        admin.send("POST", "/nacos/v3/admin/muster/access/key?name=deploy&permissions=*:*:*%3Drw").data();
    let deploy = UserSession { node: &node, token: key["key"].as_str().expect("a key").to_owned() };
    admin.send("POST", "/nacos/v3/admin/core/namespace?namespaceId=prod&namespaceName=Production").data();
    for rest in ["", "&betaIps=127.0.0.7", "&tenant=prod"] {
        deploy.send("POST", &format!("{V1}?group=G&dataId=a&content=1{rest}")).is(200, "true");
    }
    let state = || node.get(format!("{STATE}?groupName=G&dataId=a")).data();
    let before = state();
    let (id, md5) =
        (before["id"].as_str().expect("an id"), before["versions"][0]["md5"].as_str().expect("an MD5"));
    for (method, path, rest) in [
        ("POST", "/v1/cs/configs", ""),
        ("POST", "/v1/cs/configs", "tag=t"),
        ("POST", "/v2/cs/config", ""),
        ("POST", "/v3/admin/cs/config", "betaIps=127.0.0.8"),
        ("POST", "/v3/console/cs/config", ""),
        ("POST", "/v3/admin/muster/config", "comment=x"),
        (
            "POST",
            "/v3/admin/muster/config/promotion",
            &format!("grayName=beta&expectedMd5={md5}&expectedFormalMd5={md5}"),
        ),
        ("PUT", "/v3/admin/cs/config/metadata", "desc=x"),
        ("DELETE", "/v1/cs/configs", ""),
        ("DELETE", "/v1/cs/configs", "beta=true"),
        ("DELETE", "/v1/cs/configs", &format!("delType=ids&ids={id}")),
        ("DELETE", "/v2/cs/config", ""),
        ("DELETE", "/v3/admin/cs/config", ""),
        ("DELETE", "/v3/admin/cs/config/beta", ""),
        ("DELETE", "/v3/admin/cs/config/batch", &format!("ids={id}")),
        ("DELETE", "/v3/admin/muster/config", ""),
        ("DELETE", "/v3/admin/core/namespace", "namespaceId=prod&force=true"),
    ] {
        let target = format!("/nacos{path}?group=G&groupName=G&dataId=a&content=2&src_user=robot&{rest}");
        node.send(&Request::new(method, &target)).has(400, "role-of-bob");
        if !path.ends_with("namespace") {
            ann.send(method, &target).has(400, "role-of-bob");
        }
    }
    admin.send("POST", &format!("{V1}?group=G&dataId=a&content=2")).has(400, "role-of-bob");
    let clone = Request::new("POST", "/nacos/v3/admin/cs/config/clone?namespaceId=public&policy=OVERWRITE");
    let clone =
        node.send(&clone.json(&json!([{"configId": id, "targetDataId": "copy", "targetGroupName": "G"}])));
    assert!(
        clone.body.contains("role-of-bob") && clone.body.contains("Nothing was imported"),
        "{}",
        clone.body
    );
    let client = Grpc::connect(node.grpc()).set_up(SETUP);
    let body = json!({"dataId": "a", "group": "G", "content": "2"}).to_string();
    for (request, response) in
        [("ConfigPublishRequest", "ConfigPublishResponse"), ("ConfigRemoveRequest", "ConfigRemoveResponse")]
    {
        assert!(client.call(request, &body).fails(response, 500, 400).contains("role-of-bob"));
    }
    assert_eq!(state(), before);
    node.post(format!("{V1}?group=other&dataId=a&content=1")).is(200, "true");

    // A stale proposal can undo neither a fix nor a deletion.
    let id = propose(&ann, "a", "stale");
    client.call_with_token(&deploy.token, "ConfigPublishRequest", &body).ok("ConfigPublishResponse");
    approve(&bob, "a", &id).failure(409, 60003, "proposal outdated");
    read(&node).is(200, "2");
    let id = propose(&ann, "a", "stale");
    bob.send("DELETE", &format!("{V1}?group=G&dataId=a")).is(200, "true");
    approve(&bob, "a", &id).failure(409, 60003, "proposal outdated");
    assert_eq!(state()["release"]["state"], "superseded");
}
