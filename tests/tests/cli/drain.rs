//! `muster instance drain`.

use super::approval::muster;
use super::naming::{LASTING, exits, prints, unchecked};
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::wait::ensure;
use muster_tests::{Config, Grpc, Node, Request, eventually};
use serde_json::json;

/// Returns the addresses that a consumer gets.
fn listed(node: &Node, query: &str) -> Vec<String> {
    let list = node.get(format!("/nacos/v1/ns/instance/list?serviceName={query}")).json();
    let hosts = list["hosts"].as_array().expect("hosts").iter();
    hosts.map(|host| format!("{}:{}", host["ip"].as_str().expect("an ip"), host["port"])).collect()
}

#[test]
fn a_host_is_drained_in_all_namespaces_and_restored() {
    let node = unchecked(Config::new());
    for instance in
        ["web 127.0.0.5:80", "web 127.0.0.50:80", "web 127.0.0.5:81 --disabled", "db 127.0.0.5:90 -n prod"]
    {
        exits(&node, 0, &format!("instance register {instance}"));
    }
    let all = || [listed(&node, "web"), listed(&node, "db&namespaceId=prod")].concat();
    let before = all();
    assert_eq!(before.len(), 3);
    prints(&node, 1, "instance drain 127.0.0.6", "no instance");
    prints(&node, 2, "instance drain 127.0.0.5:x", "HOST:PORT");
    prints(
        &node,
        1,
        "instance drain 127.0.0.5",
        "no healthy instance left: db (group DEFAULT_GROUP, namespace prod; other instances: none).",
    );
    prints(&node, 0, "instance drain 127.0.0.5 --force --dry-run", "Would disable 127.0.0.5:80 in web");
    assert_eq!(all(), before);

    prints(&node, 0, "instance drain 127.0.0.5:80", "1 of 1 at 127.0.0.5 are disabled");
    prints(&node, 0, "instance drain 127.0.0.5 --force", "3 of 3 at 127.0.0.5 are disabled");
    assert_eq!(all(), ["127.0.0.50:80"]);
    let output = exits(&node, 0, "instance drain 127.0.0.5 --undo");
    assert!(output.contains("127.0.0.5:81 in web stays disabled") && output.contains("2 of 3 "), "{output}");
    assert_eq!(all(), before);

    // Consumers skip an instance of weight 0, and call an unhealthy one under the protection threshold.
    exits(&node, 0, "instance register db 127.0.0.50:90 -n prod --weight 0");
    prints(&node, 1, "instance drain 127.0.0.5:90", "other instances: 1 with weight 0");
    node.post("/nacos/v1/ns/service?serviceName=sick&protectThreshold=0.5").ok();
    node.post("/nacos/v1/ns/instance?serviceName=sick&ip=127.0.0.7&port=80&ephemeral=false&healthy=false")
        .ok();
    prints(&node, 1, "instance drain 127.0.0.7", "no healthy instance left: sick");
}

#[test]
fn a_drain_and_the_flag_of_an_operator_are_independent() {
    let node = unchecked(Config::new());
    for address in ["127.0.0.5:80", "127.0.0.5:81", "127.0.0.6:80"] {
        exits(&node, 0, &format!("instance register web {address}"));
    }
    let update = |values: &str| {
        node.put(format!(
            "/nacos/v1/ns/instance?serviceName=web&ip=127.0.0.5&port=80&ephemeral=false&{values}"
        ))
        .ok();
    };
    exits(&node, 0, "instance disable web 127.0.0.5:81");
    exits(&node, 0, "instance drain 127.0.0.5");
    update("weight=2");
    exits(&node, 0, "instance reset web 127.0.0.5:80 --only weight");
    prints(&node, 0, "instance show web 127.0.0.5:80", "enabled no, drained");
    assert_eq!(listed(&node, "web"), ["127.0.0.6:80"]);
    let remedy = "127.0.0.5:81 in web stays disabled, as an operator set it. To enable it, run `muster instance enable";
    prints(&node, 0, "instance drain 127.0.0.5 --undo", remedy);
    let enabled = ["127.0.0.5:80", "127.0.0.6:80"];
    assert_eq!(listed(&node, "web"), enabled);
    // No drain is left to end.
    prints(&node, 1, "instance drain 127.0.0.5 --undo", "1 of 2 stay disabled, because `muster instance");

    let ends: [&dyn Fn(); 3] = [
        &|| drop(exits(&node, 0, "instance enable web 127.0.0.5:80")),
        &|| drop(exits(&node, 0, "instance reset web 127.0.0.5:80")),
        &|| update("enabled=true"),
    ];
    for end in ends {
        prints(&node, 0, "instance drain 127.0.0.5:80", "Disabled 127.0.0.5:80 in web");
        end();
        assert_eq!(listed(&node, "web"), enabled);
    }
}

#[test]
fn the_next_process_is_enabled_although_the_drained_one_never_deregistered() {
    let node = unchecked(Config::new());
    let start = || {
        let client = Grpc::connect(node.grpc()).set_up(SETUP);
        let instance = json!({"ip": "127.0.0.5", "port": 80});
        let request = json!({
            "groupName": "DEFAULT_GROUP", "serviceName": "web", "type": "registerInstance", "instance": instance,
        });
        client.call("InstanceRequest", &request.to_string()).ok("InstanceResponse");
        client
    };
    let old = start();
    exits(&node, 0, "instance drain 127.0.0.5 --force");
    drop(old);
    eventually(super::DEADLINE, || {
        let host = node.get("/nacos/v3/admin/muster/address?ip=127.0.0.5").data();
        ensure(host["instances"] == json!([]), || host.to_string())
    });
    let _new = start();
    eventually(super::DEADLINE, || {
        ensure(listed(&node, "web") == ["127.0.0.5:80"], || "it is disabled".into())
    });
}

#[test]
fn a_copied_instance_is_drained_only_once_its_source_has_disabled_it() {
    let node = unchecked(Config::new());
    let copy = |enabled: bool| {
        let instances = [json!({"ip": "127.0.0.5", "port": 80, "enabled": enabled})];
        let body = json!({"services": [{"serviceName": "web", "instances": instances}]});
        node.send(&Request::new("PUT", "/nacos/v3/admin/muster/seeds").json(&body)).data();
    };
    copy(true);
    exits(&node, 0, "instance register db 127.0.0.5:90");
    prints(&node, 0, "instance show db 127.0.0.5:90", "origin registered");
    prints(&node, 0, "instance list web", "healthy yes 1 copied from Nacos");
    prints(&node, 0, "service show web", "healthy yes 1 copied from Nacos");
    prints(&node, 0, "instance show web 127.0.0.5:80", "origin copied from Nacos");
    prints(&node, 0, "explain instance web 127.0.0.5:80", "origin copied from Nacos");
    for action in ["drain 127.0.0.5 --force --dry-run", "drain 127.0.0.5 --force", "disable web 127.0.0.5:80"]
    {
        assert_eq!(listed(&node, "web"), ["127.0.0.5:80"]);
        prints(&node, 1, &format!("instance {action}"), "is copied from Nacos, whose consumers still get it");
    }
    assert!(listed(&node, "web").is_empty() && listed(&node, "db").is_empty());
    copy(false);
    prints(&node, 0, "instance drain 127.0.0.5", "2 of 2 at 127.0.0.5 are disabled");
    prints(&node, 1, "instance drain 127.0.0.5 --undo", "enable it there");
    prints(&node, 1, "instance deregister web 127.0.0.5:80", "deregister it there");
}

#[test]
fn a_departed_copy_or_another_protocol_is_no_replacement() {
    let node = unchecked(Config::new());
    let copy = |instances| {
        let body =
            json!({"services": [{"serviceName": "web", "instances": instances}], "graceMillis": 60_000});
        node.send(&Request::new("PUT", "/nacos/v3/admin/muster/seeds").json(&body)).data();
    };
    copy(json!([{"ip": "127.0.0.6", "port": 80}]));
    exits(&node, 0, &format!("instance register web 127.0.0.5:80 {LASTING}"));
    exits(&node, 0, &format!("instance register web 127.0.0.7:20880 {LASTING} -m protocol=dubbo"));
    exits(&node, 0, "instance drain 127.0.0.5 --dry-run");
    prints(&node, 1, "instance drain 127.0.0.7", "other instances: 2 with another protocol)");
    copy(json!([]));
    prints(&node, 1, "instance drain 127.0.0.5", "other instances: 1 departing, 1 with another protocol)");
    let host = node.get("/nacos/v3/admin/muster/address?ip=127.0.0.5").data();
    assert_eq!(host["instances"][0]["availableElsewhere"], 0);
}

#[test]
fn a_drain_until_undo_outlasts_restarts_and_covers_new_instances() {
    let mut node = unchecked(Config::new());
    exits(&node, 0, &format!("instance register web 127.0.0.5:80 {LASTING}"));
    prints(&node, 1, "instance drain 127.0.0.5 --until-undo", "no healthy instance left");
    prints(&node, 1, "instance drain 127.0.0.9 --until-undo", "or pass --force");
    prints(&node, 2, "instance drain 127.0.0.5:80 --until-undo", "omit the port");
    exits(&node, 0, &format!("instance register web 127.0.0.6:80 {LASTING}"));
    prints(&node, 0, "instance drain 127.0.0.5 --until-undo", "host 127.0.0.5 in namespace * lasts until");
    exits(&node, 0, "instance deregister web 127.0.0.5:80");
    exits(&node, 0, "instance drain 127.0.0.5 --until-undo");

    node.kill();
    node.start_again();
    for address in ["127.0.0.5:81", "127.0.0.6:80"] {
        exits(&node, 0, &format!("instance register web {address} {LASTING}"));
    }
    exits(&node, 0, "instance register db 127.0.0.5:90 -n prod");
    let all = || [listed(&node, "web"), listed(&node, "db&namespaceId=prod")].concat();
    assert_eq!(all(), ["127.0.0.6:80"]);
    prints(&node, 0, "status", "host 127.0.0.5 in namespace * is drained since");
    prints(&node, 0, "status", "db has no enabled instance");
    prints(&node, 0, "instance show web 127.0.0.5:81", "its host is drained");
    for command in ["enable web 127.0.0.5:81", "enable web 127.0.0.5:99", "drain 127.0.0.5:81 --undo"] {
        prints(&node, 1, &format!("instance {command}"), "`muster instance drain --undo 127.0.0.5`");
    }
    prints(&node, 1, "instance drain 127.0.0.5 --undo -n prod", "covers more than the namespace");
    assert_eq!(all(), ["127.0.0.6:80"]);

    exits(&node, 0, "instance deregister web 127.0.0.5:81");
    prints(&node, 0, "instance drain 127.0.0.5 --undo", "Enabled 127.0.0.5:90 in db");
    exits(&node, 0, &format!("instance register web 127.0.0.5:82 {LASTING}"));
    assert!(all().contains(&"127.0.0.5:82".into()) && all().contains(&"127.0.0.5:90".into()), "{:?}", all());
}

#[test]
fn a_drain_until_undo_covers_only_the_namespaces_of_its_caller() {
    let node = start_with_auth(Config::new().text("health", "first-delay", "1h"));
    let admin = UserSession::admin(&node);
    let dana = admin.create_user("dana", &[("team-*:*:*", "rw")]);
    let erin = admin.create_user("erin", &[("prod:*:naming/web", "rw")]);
    muster(&dana, 0, "instance drain 127.0.0.5 --until-undo --force", "in namespace team-* lasts");
    let state = |namespace: &str| {
        let path = format!("/nacos/v3/admin/muster/address?ip=127.0.0.5&namespaceId={namespace}");
        admin.data(&path)["instances"][0]["instance"]["enabled"].clone()
    };
    for namespace in ["team-a", "prod"] {
        muster(&admin, 0, &format!("namespace create {namespace}"), "Created");
        muster(&admin, 0, &format!("instance register web 127.0.0.5:80 -n {namespace}"), "Registered");
    }
    assert_eq!([state("team-a"), state("prod")], [false, true]);
    muster(&erin, 1, "instance drain 127.0.0.5 --until-undo --force", "all services of namespace prod");
    assert_eq!(erin.data("/nacos/v3/admin/muster/address/drains"), json!([]));

    muster(&admin, 0, "instance drain 127.0.0.5 --until-undo --force", "in namespace * lasts");
    muster(&dana, 1, "instance drain 127.0.0.5 --undo", "you may not change all services that it covers");
    assert_eq!([state("team-a"), state("prod")], [false, false]);
}

#[test]
fn enabling_an_address_between_two_processes_succeeds() {
    let node = unchecked(Config::new());
    for address in ["127.0.0.5:80", "127.0.0.6:80"] {
        exits(&node, 0, &format!("instance register web {address} {LASTING}"));
    }
    exits(&node, 0, "instance drain 127.0.0.5:80");
    exits(&node, 0, "instance deregister web 127.0.0.5:80");
    exits(&node, 0, "instance enable web 127.0.0.5:80");
    prints(&node, 0, "instance enable web 127.0.0.5:80", "no instance is listed at 127.0.0.5:80");
    prints(&node, 1, "instance enable wbe 127.0.0.5:80", "wbe");
}

#[test]
fn a_partial_drain_is_a_failure() {
    let node = start_with_auth(Config::new().text("health", "first-delay", "1h"));
    let admin = UserSession::admin(&node);
    for service in ["a", "b", "c", "hidden -n prod"] {
        muster(&admin, 0, &format!("instance register {service} 127.0.0.5:80"), "Registered");
    }
    for service in ["a", "b", "c"] {
        muster(&admin, 0, &format!("instance register {service} 127.0.0.6:80"), "Registered");
    }
    let rights = [("public:*:*", "r"), ("public:*:naming/a", "w"), ("public:*:naming/c", "w")];
    let dana = admin.create_user("dana", &rights);
    let drain = "instance drain 127.0.0.5";
    let output = muster(&dana, 1, drain, "1 of 3 were not disabled:\n127.0.0.5:80 in b");
    assert!(output.contains("Disabled 127.0.0.5:80 in c") && !output.contains("hidden"), "{output}");
    let reply = dana.send("POST", "/nacos/v3/admin/muster/address/drain?ip=127.0.0.5");
    assert!(reply.status == 422 && reply.body.contains("1 of 3 were not disabled"), "{}", reply.body);
    muster(&dana, 1, &format!("{drain} --force"), "1 of 3 were not disabled");
    let audit = admin.data("/nacos/v3/admin/muster/audit").to_string();
    assert_eq!(audit.matches("what operators set for instance 127.0.0.5").count(), 2, "{audit}");
    admin.grant("all", "dana", &[("public:*:*", "w")]);
    muster(&dana, 1, drain, "services that you may not read");
    muster(&dana, 0, &format!("{drain} -n public"), "3 of 3 ");
}
