//! Approval rules and proposals.

use muster_tests::approval::{CHANGE, RELEASE, approve, author_and_approver, post_json, propose, with_rule};
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, bootstrap_admin, start_with_auth};
use muster_tests::webhook::Receiver;
use muster_tests::{Config, Grpc, Node, Reply, Request};
use serde_json::{Value, json};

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
    let (outdated, id) = (propose(&ann, "a", "draft"), propose(&ann, "a", "new"));
    let replaced = hook.wait_for("release.aborted");
    assert_eq!([&replaced["fields"]["release"], &replaced["fields"]["outcome"]], [&outdated, "replaced"]);
    let event = hook.wait_until(|event| event["fields"]["release"] == id);
    assert_eq!(
        json!([event["kind"], event["fields"]["user"], event["fields"]["message"]]),
        json!(["release.proposed", "ann", "why"])
    );

    let link = format!("why http://127.0.0.1:{}/nacos/#/proposals?id={id}", node.port());
    assert!(event["summary"].as_str().is_some_and(|text| text.ends_with(&link)), "{event}");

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
    approve(&bob, "other", &id).has(409, "check its namespace, group and id");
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
    assert_eq!(
        hook.wait_until(|event| event["fields"]["outcome"] == "rejected")["fields"]["message"],
        "too large"
    );
    assert_eq!(ann.data(&format!("{RELEASE}?{named}"))["content"], "rejected");
    approve(&bob, "a", &id).failure(409, 60003, "proposal outdated");

    let id = propose(&admin, "a", "urgent");
    approve(&admin, "a", &id).failure(400, 60006, "reason required");
    approve(&admin, "a", &format!("{id}&reason=outage")).data();
    read(&node).is(200, "urgent");
    assert_eq!(ann.data(&format!("{STATE}/history?{named}"))["items"][0]["emergency"], true);
    let audit = admin.data("/nacos/v3/admin/muster/audit").to_string();
    for text in ["proposal for configuration public/G/a", "emergency-approved", "outage", "too large"] {
        assert!(audit.contains(text), "{text}: {audit}");
    }

    admin.send("POST", "/nacos/v3/admin/core/namespace?namespaceId=ns-7&namespaceName=Production").data();
    let edits = [publish("a", "x"), publish("b", "x")];
    post_json(&admin, CHANGE, &json!({"namespaceId": "ns-7", "edits": edits, "propose": true})).data();
    let summary = hook.wait_until(|event| event["fields"]["edits"] == "2")["summary"].to_string();
    assert!(summary.contains("configuration a (Production/G) and 1 more was proposed"), "{summary}");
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
        ("DELETE", "/v1/cs/configs", &format!("delType=ids&ids={id}")),
        ("DELETE", "/v2/cs/config", ""),
        ("DELETE", "/v3/admin/cs/config", ""),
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
    clone.has(400, "role-of-bob").has(400, "Nothing was imported").failure(400, 60002, "approval required");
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
    admin.send("DELETE", &format!("{V1}?group=G&dataId=a")).has(400, "role-of-bob");
    deploy.send("DELETE", &format!("{V1}?group=G&dataId=a")).is(200, "true");
    approve(&bob, "a", &id).failure(409, 60003, "proposal outdated");
    assert_eq!(state()["release"]["state"], "superseded");
}

fn publish(name: &str, content: &str) -> Value {
    json!({"action": "publish", "groupName": "G", "dataId": name, "content": content})
}

#[track_caller]
fn propose_edits(author: &UserSession<'_>, edits: &[Value]) -> String {
    let proposed = post_json(author, CHANGE, &json!({"edits": edits, "propose": true})).data();
    proposed["proposal"].as_str().expect("an id").to_owned()
}

#[test]
fn several_edits_are_approved_together_and_an_ended_proposal_keeps_its_texts() {
    let node = start_with_auth(with_rule(Config::new()));
    let admin = UserSession::admin(&node);
    let (ann, bob) = author_and_approver(&admin);
    let (eve, robot) = (
        admin.create_user("eve", &[("public:*:*", "rw")]),
        admin.create_user("robot", &[("public:*:*", "rw")]),
    );
    let set = |content: &str| {
        post_json(&robot, CHANGE, &json!({"edits": [publish("a", content), publish("old", "x")]})).data()
    };
    let contents = || {
        ["a", "b", "old"]
            .map(|name| ann.data(&format!("{STATE}?groupName=G&dataId={name}"))["content"].take())
    };
    let show = |id: &str| bob.data(&format!("{RELEASE}?id={id}"));
    set("1");
    let edits = [
        publish("a", "2"),
        publish("b", "2"),
        json!({"action": "delete", "groupName": "G", "dataId": "old"}),
    ];
    let (first, rollback) = (propose_edits(&ann, &edits), propose(&eve, "a", "0"));
    set("1");
    admin.send("DELETE", "/nacos/v1/auth/users?username=eve").json();
    let waiting = bob.data(&format!("{RELEASE}s"));
    assert_eq!(
        json!([waiting[0]["edits"][2]["action"], waiting[0]["authorRemoved"], waiting[1]["authorRemoved"]]),
        json!(["delete", false, true])
    );
    let narrow = admin.create_user("narrow", &[("public:G:config/a", "r")]);
    assert_eq!(narrow.send("GET", &format!("{RELEASE}?id={first}")).status, 404);
    approve(&bob, "a", &first).has(400, "does more than publish");

    approve(&bob, "a", &rollback).data();
    assert_eq!(json!(contents()), json!(["0", null, "x"]));
    let ended = show(&first);
    assert_eq!(
        [&ended["release"]["outcome"], &ended["review"]["edits"][1]["after"]["content"]],
        ["superseded", "2"]
    );
    bob.send("PUT", &format!("{RELEASE}?id={}", propose_edits(&ann, &edits))).data();
    assert_eq!(json!(contents()), json!(["2", "2", null]));
    assert_eq!(bob.data(&format!("{RELEASE}s?ended=true&dataId=b")).as_array().map(Vec::len), Some(2));

    let many: Vec<_> = (0..257).map(|number| publish(&number.to_string(), "x")).collect();
    for edits in [many, vec![publish("a", &"x".repeat(2 << 20)), publish("b", "x")]] {
        post_json(&ann, CHANGE, &json!({"edits": edits, "propose": true})).failure(
            400,
            60010,
            "change too large",
        );
    }
    for (body, reason) in [
        (json!({"edits": [publish("a", "3")], "dryRun": true}), "dryRun"),
        (json!({"edits": [publish("a", "3"), publish("a", "4")]}), "listed twice"),
        (
            json!({"edits": [{"action": "delete", "groupName": "G", "dataId": "a", "version": "beta"}]}),
            "does not take",
        ),
        (json!({"edits": [{"action": "stop", "groupName": "G", "dataId": "a", "version": ""}]}), "version"),
    ] {
        post_json(&robot, CHANGE, &body).has(400, reason);
    }
    assert_eq!(json!(contents()), json!(["2", "2", null]));
}

#[test]
fn any_writer_stops_a_beta_which_ends_the_proposal_to_promote_it() {
    let node = start(Config::new());
    let (ann, bob) = author_and_approver(&UserSession::admin(&node));
    let decide = |id: &str| bob.send("PUT", &format!("{RELEASE}?id={id}"));
    let mut beta = publish("a", "beta");
    beta["rule"] = json!({"kind": "addresses", "expression": "127.0.0.1"});
    let promote = [json!({"action": "promote", "groupName": "G", "dataId": "a", "version": "beta"})];
    decide(&propose(&ann, "a", "formal")).data();
    decide(&propose_edits(&ann, std::slice::from_ref(&beta))).data();
    read(&node).is(200, "beta");
    let id = propose_edits(&ann, &promote);
    ann.send("DELETE", "/nacos/v3/admin/cs/config/beta?groupName=G&dataId=a").data();
    decide(&id).failure(409, 60003, "proposal outdated");
    read(&node).is(200, "formal");

    decide(&propose_edits(&ann, &[beta])).data();
    decide(&propose_edits(&ann, &promote)).data();
    let state = ann.data(&format!("{STATE}?groupName=G&dataId=a"));
    assert_eq!(json!([state["content"], state["versions"][1]]), json!(["beta", null]));
}

#[test]
fn a_setting_lets_approvers_delete_alone() {
    let node = Node::with(with_rule(Config::new()).append("approvers-may-delete = true\n"));
    bootstrap_admin(&node);
    let admin = UserSession::admin(&node);
    let (ann, bob) = author_and_approver(&admin);
    approve(&bob, "a", &propose(&ann, "a", "x")).data();
    ann.send("DELETE", &format!("{V1}?group=G&dataId=a")).has(400, "role-of-bob");
    admin.send("DELETE", &format!("{V1}?group=G&dataId=a")).is(200, "true");
    assert_eq!(read(&node).status, 404);
}
