//! The options of checks that decide which instances get calls, and their effect on filters.

use super::DEADLINE;
use super::bindings::quick;
use super::naming::{exits, prints, write};
use muster_tests::grpc::SETUP;
use muster_tests::target::HttpTarget;
use muster_tests::udp::hosts;
use muster_tests::wait::ensure;
use muster_tests::{Grpc, Node, Request, encode, eventually};
use serde_json::json;

const BINDINGS: &str = "/nacos/v3/admin/muster/check/bindings";
const LIST: &str = "/nacos/v1/ns/instance/list?serviceName=web";

/// Registers an ephemeral instance of `web` that outlives the test without heartbeats.
pub(super) fn provider(node: &Node, cluster: &str, status: u16) -> HttpTarget {
    let target = HttpTarget::open(status);
    let metadata = encode("preserved.heart.beat.timeout=900000,preserved.ip.delete.timeout=900000");
    let instance = format!("ip=127.0.0.1&port={}&clusterName={cluster}", target.port);
    node.post(format!("/nacos/v1/ns/instance?serviceName=web&{instance}&metadata={metadata}")).ok();
    target
}

fn address(target: &HttpTarget) -> String {
    format!("127.0.0.1:{}", target.port)
}

fn as_healthy(targets: &[&HttpTarget]) -> Vec<String> {
    let mut hosts: Vec<_> = targets.iter().map(|target| address(target) + "=true").collect();
    hosts.sort();
    hosts
}

fn listed(node: &Node) -> Vec<String> {
    hosts(&node.get(LIST).json())
}

#[track_caller]
fn wait_for_list(node: &Node, targets: &[&HttpTarget]) {
    eventually(DEADLINE, || ensure(listed(node) == as_healthy(targets), || format!("{:?}", listed(node))));
}

#[track_caller]
fn wait_for_state(node: &Node, target: &HttpTarget, state: &str) {
    let path = format!("/nacos/v3/admin/muster/explain?serviceName=web&ip=127.0.0.1&port={}", target.port);
    eventually(DEADLINE, || {
        let data = node.get(&path).data();
        ensure(data["checkState"] == state, || data.to_string())
    });
}

#[test]
fn no_reader_gets_a_held_back_instance_as_healthy() {
    let node = Node::with(quick());
    exits(&node, 0, "check bind HTTP path=/up --readiness --protect-threshold 1");
    let old = provider(&node, "DEFAULT", 200);
    wait_for_state(&node, &old, "passing");
    let new = provider(&node, "DEFAULT", 503);
    assert_eq!(listed(&node), as_healthy(&[&old]));
    let query =
        format!("serviceName=web&clusterName=DEFAULT&pageNo=1&pageSize=9&ip=127.0.0.1&port={}", new.port);
    for (route, healthy) in [
        ("v1/ns/instance?", 0),
        ("v2/ns/instance?", 0),
        ("v3/admin/ns/instance?", 0),
        ("v2/ns/instance/list?", 1),
        ("v3/client/ns/instance/list?", 1),
        ("v3/admin/ns/instance/list?", 1),
        ("v3/admin/ns/instance/list?healthyOnly=true&", 1),
        ("v1/ns/catalog/instances?", 1),
        ("v2/ns/catalog/instances?", 1),
        ("v3/admin/ns/service/list?withInstances=true&", 1),
        ("prometheus?", 1),
    ] {
        let reply = node.get(format!("/nacos/{route}{query}"));
        let body = reply.body.replace('"', "");
        assert_eq!((reply.status, body.matches("healthy:true").count()), (200, healthy), "{route}: {body}");
        assert!(!body.contains("check:"), "{route}: {body}");
    }
    node.get("/nacos/v1/ns/instance/statuses?key=DEFAULT_GROUP@@web")
        .has(200, &format!("{}_false", new.port));
    for expected in ["not shown: held back", "state pending"] {
        prints(&node, 0, &format!("explain instance web {}", address(&new)), expected);
    }
    for expected in ["3. held-back 1 left, 1 removed", "pending out: held-back"] {
        prints(&node, 0, "explain subscriber web 127.0.0.1", expected);
    }
    new.set_status(200);
    wait_for_list(&node, &[&old, &new]);
}

#[test]
fn every_first_check_holds_back_and_hides_with_the_usual_timing() {
    let node = Node::with(quick());
    let own = "[[service]]\nname = 'web'\nephemeral = true\n[[service.check]]\ntype = 'HTTP'";
    let old = provider(&node, "DEFAULT", 200);
    let profile = || {
        let path = format!("/nacos/v3/admin/muster/explain?serviceName=web&ip=127.0.0.1&port={}", old.port);
        let profile = &node.get(path).data()["profile"];
        json!([profile["minInterval"]["value"], profile["maxInterval"]["value"], profile["timeout"]["value"]])
    };
    exits(&node, 0, "check bind HTTP --readiness=false");
    let usual = profile();
    exits(&node, 0, "check unbind");
    for (set, file, remove) in [
        ("check bind HTTP", "", "check unbind"),
        ("service check web HTTP", "", "service check web --reset"),
        ("apply services.toml", "[[binding]]\ntype = 'HTTP'", "check unbind"),
        ("apply services.toml", own, "service check web --reset"),
    ] {
        write(&node, file);
        exits(&node, 0, set);
        wait_for_state(&node, &old, "passing");
        let new = provider(&node, "DEFAULT", 503);
        assert_eq!(listed(&node), as_healthy(&[&old]), "{set}");
        wait_for_state(&node, &new, "failing");
        assert_eq!((listed(&node), profile()), (as_healthy(&[&old]), usual.clone()), "{set}");
        exits(&node, 0, &format!("instance deregister web {}", address(&new)));
        exits(&node, 0, remove);
    }
    exits(&node, 0, "service check web HTTP --readiness");
    exits(&node, 0, "service check web TCP");
    assert_eq!(profile(), json!([5000, 5000, 3000]));
}

#[test]
fn options_of_a_binding_are_validated_applied_shown_and_undone() {
    let node = Node::with(quick());
    let _target = provider(&node, "DEFAULT", 200);
    for value in ["1.1", "-0.1", "NaN", "50%"] {
        prints(&node, 2, &format!("check bind TCP --protect-threshold={value}"), "from 0 to 1");
    }
    let check = json!({"healthChecker": {"type": "TCP"}, "protectThreshold": 1e300});
    let body = json!({"scope": {"namespace": "public"}, "check": check});
    node.send(&Request::new("POST", format!("{BINDINGS}/bind")).json(&body)).has(400, "from 0 to 1");
    prints(&node, 1, "check bind NONE --readiness", "needs a check");
    for (line, reason) in [("protect-threshold = nan", "must be"), ("readiness = true", "needs a check")] {
        write(&node, &format!("[[binding]]\ntype = 'NONE'\n{line}"));
        prints(&node, 2, "apply services.toml", reason);
    }

    write(&node, "[[binding]]\ntype = 'TCP'\nreadiness = true\nprotect-threshold = 0.3");
    prints(&node, 0, "apply services.toml", "TCP, readiness, protect-threshold 0.3");
    prints(&node, 0, "apply services.toml", "no changes");
    exits(&node, 0, "check bind TCP --readiness=false --hide-failing=false --protect-threshold 0");
    prints(&node, 0, "check list", "TCP - --readiness=false --hide-failing=false check bind\n");
    exits(&node, 0, "check undo");
    prints(&node, 0, "check list", "--readiness --protect-threshold 0.3 check bind\n");
    prints(&node, 0, "service show web", "--readiness --protect-threshold 0.3\n");
}

#[test]
fn binding_again_keeps_the_threshold_and_names_the_options_that_it_drops() {
    let node = Node::with(quick());
    let _target = provider(&node, "DEFAULT", 200);
    exits(&node, 0, "check bind TCP --protect-threshold 0.3 --interval 2s --fall 2");
    prints(&node, 0, "check bind HTTP path=/up --fall 3", "has --interval 2s, and its replacement does not");
    prints(&node, 0, "check list", "--fall 3 --protect-threshold 0.3 check bind\n");
    prints(&node, 0, "check bind HTTP path=/up --fall 3", "is unchanged");

    write(&node, "[[binding]]\ntype = 'TCP'");
    prints(&node, 0, "apply services.toml", "has --fall 3, and its replacement does not");
    prints(&node, 0, "check list", "TCP - --protect-threshold 0.3 check bind\n");
    prints(&node, 0, "apply services.toml", "no changes");
    for (line, command) in
        [("protect-threshold = 0", "apply services.toml"), ("", "apply services.toml --prune")]
    {
        exits(&node, 0, "check bind TCP --protect-threshold 0.3");
        write(&node, &format!("[[binding]]\ntype = 'TCP'\n{line}"));
        exits(&node, 0, command);
        prints(&node, 0, "check list", "TCP - - check bind\n");
    }
    exits(&node, 0, "service update web --protect-threshold 0.5");
    write(&node, "[[binding]]\ntype = 'TCP'\n[[service]]\nname = 'web'\nephemeral = true");
    prints(&node, 0, "apply services.toml --prune", "protect-threshold");
    exits(&node, 0, "check bind HTTP --service web");
    prints(&node, 0, "apply services.toml --prune", "`muster check unbind -n public --service web`");
}

#[test]
fn a_check_that_only_a_minority_passes_must_be_forced() {
    let node = Node::with(quick());
    let [new, old, older] = [200, 404, 404].map(|status| provider(&node, "DEFAULT", status));
    let files = [
        "[[service]]\nname = 'web'\nephemeral = true\n[[service.check]]\ntype = 'HTTP'\n",
        "[[binding]]\ntype = 'HTTP'\n",
    ];
    for file in files {
        write(&node, file);
        prints(&node, 1, "apply services.toml", "fails 2 healthy instances, and would give their calls to 1");
    }
    prints(&node, 1, "service check web HTTP", "Nothing was saved; correct the check, or pass --force");
    assert_eq!(listed(&node), as_healthy(&[&new, &old, &older]));

    exits(&node, 0, "service check web TCP");
    write(&node, &format!("{}[[service]]\nname = 'web'\nephemeral = true\n", files[1]));
    prints(&node, 1, "apply services.toml --prune", "fails 2 healthy instances");
    exits(&node, 0, "service check web HTTP --force");
    wait_for_list(&node, &[&new]);
    prints(&node, 0, "service check web TCP", "unhealthy instance");
}

#[test]
fn a_check_that_changes_a_role_must_be_forced() {
    for command in ["service check web", "check bind"] {
        swap_roles(command);
    }
}

fn swap_roles(command: &str) {
    let node = Node::with(quick());
    let _servers = [200, 202].map(|status| provider(&node, "DEFAULT", status));
    exits(&node, 0, "service update web --facts role");
    let check = |code, primary: u16, flags: &str| {
        let role = format!(r#"if http_get("/").status == {primary} {{ "primary" }} else {{ "replica" }}"#);
        write(&node, &format!(r#"fact("role", {role}); passed()"#));
        exits(&node, code, &format!("{command} SCRIPT --script services.toml{flags}"));
    };
    check(0, 200, "");
    eventually(DEADLINE, || {
        let list = node.get(LIST).body;
        ensure(list.matches("muster.fact.role").count() == 2, || list)
    });
    check(1, 202, " --dry-run --exit-code");
    check(1, 202, "");
    check(0, 202, " --force");
}

#[test]
fn zone_spills_over_although_its_failing_instances_are_omitted() {
    let node = Node::with(quick());
    let bind_filter = |settings: &str| {
        exits(&node, 0, &format!("plugin bind same-cluster-first --timeout 5s --settings {settings}"));
    };
    exits(&node, 0, "check bind HTTP");
    exits(&node, 0, "plugin label 127.0.0.0/8 cluster=A");
    bind_filter(r#"{"min-healthy-percent":50}"#);
    let mut local = [(); 3].map(|()| provider(&node, "A", 200));
    // The first one fails first, which shifts the indices of the others.
    local.sort_by_key(|target| target.port);
    let remote = provider(&node, "B", 200);
    // An instance that fails before its first pass is held back, and does not count for its zone.
    for target in local.iter().chain([&remote]) {
        wait_for_state(&node, target, "passing");
    }
    let consumer = Grpc::connect(node.grpc()).set_up(SETUP);
    let subscribe = r#"{"groupName":"DEFAULT_GROUP","serviceName":"web","subscribe":true}"#;
    consumer.call("SubscribeServiceRequest", subscribe).ok("SubscribeServiceResponse");
    for (failing, expected) in [(&local[0], [&local[1], &local[2]]), (&local[1], [&local[2], &remote])] {
        failing.set_status(503);
        wait_for_list(&node, &expected);
        consumer.wait_for(DEADLINE, |push| push.hosts() == as_healthy(&expected));
    }
    for expected in ["unhealthy 4 left, 0 removed", "failing 2 left, 2 removed", "filter 2 left, 0 removed"] {
        prints(&node, 0, "explain subscriber web 127.0.0.1", expected);
    }

    // The filter now ignores health, and ends up selecting only failing instances.
    bind_filter(r#"{"min-healthy":0}"#);
    wait_for_list(&node, &[&local[2]]);
    local[2].set_status(503);
    wait_for_list(&node, &[&remote]);
}

#[test]
fn own_check_hides_and_spares_persistent_instances() {
    let node = Node::with(quick());
    let [good, bad] = [200, 503].map(HttpTarget::open);
    for target in [&good, &bad] {
        exits(&node, 0, &format!("instance register web {}", address(target)));
    }
    prints(&node, 1, "service check web --hide-failing", "name a type");
    prints(&node, 1, "service check web NONE --hide-failing", "needs a check");
    let settings = format!(
        "checkPort=1&useInstancePort4Check=true&healthChecker={}&metadata={}",
        encode(r#"{"type":"TCP"}"#),
        encode("muster.check.hide-failing=ture")
    );
    node.put(format!("/nacos/v1/ns/cluster?serviceName=web&clusterName=DEFAULT&{settings}"))
        .has(400, "must be true or false");
    let wait_until_marked = || {
        let marked = address(&bad) + "=false";
        eventually(DEADLINE, || ensure(listed(&node).contains(&marked), || format!("{:?}", listed(&node))));
    };
    exits(&node, 0, "service check web HTTP --hide-failing=false");
    wait_until_marked();
    prints(&node, 0, "service show web", "--hide-failing=false");
    exits(&node, 0, "service check web --hide-failing");
    wait_for_list(&node, &[&good]);
    good.set_status(503);
    wait_for_list(&node, &[&good, &bad]);
    good.set_status(200);

    write(&node, "[[service]]\nname = 'web'\n[[service.check]]\ntype = 'HTTP'\nhide-failing = false");
    prints(&node, 0, "apply services.toml", "hide-failing true -> false");
    wait_until_marked();
    exits(&node, 0, "service check web --undo");
    wait_for_list(&node, &[&good]);
    exits(&node, 0, "service check web NONE");
    wait_until_marked();
}

#[test]
fn copies_are_counted_instead_of_probed() {
    let node = Node::with(quick());
    let _own = provider(&node, "DEFAULT", 200);
    let copy = HttpTarget::open(503);
    let service = json!({"serviceName": "web", "instances": [{"ip": "127.0.0.1", "port": copy.port}]});
    let body = json!({"services": [service], "source": "Nacos"});
    node.send(&Request::new("PUT", "/nacos/v3/admin/muster/seeds").json(&body)).data();
    prints(&node, 0, "check bind HTTP --dry-run", "1/1 1 copied and not checked");
    for command in ["check bind HTTP --dry-run", "service check web HTTP --dry-run", "service check web HTTP"]
    {
        let output = exits(&node, 0, &format!("{command} -o json"));
        assert!(output.contains(r#""copied": 1"#) && output.contains("leaves out 1 imported"), "{output}");
    }
    prints(&node, 0, "service show web", "leaves out 1 imported instance");
    assert!(copy.requests().is_empty());
}
