//! `muster namespace`, and namespaces given to `-n` by ID or name.

use super::DEADLINE;
use super::naming::{exits, json, prints, unchecked};
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::node::binary;
use muster_tests::process::run;
use muster_tests::{Config, Node};
use std::process::Command;

#[test]
fn namespaces_are_created_updated_and_deleted() {
    let node = Node::start();
    exits(&node, 0, "namespace create dev --name Development --description daily");
    prints(&node, 0, "namespace create dev", "already exists");
    prints(&node, 1, "namespace create dev --name Other", "with another name or description");
    prints(&node, 1, "namespace create dev --description other", "with another name or description");
    prints(&node, 2, "namespace update dev", "--name");
    exits(&node, 0, "namespace update Development --name Dev");
    exits(&node, 0, "service create web -n dev -m muster.keep=true");
    prints(&node, 0, "service create web -n dev -m muster.keep=true", "already exists");
    prints(&node, 1, "service create web -n dev -m team=a", "with other settings");
    prints(&node, 0, "namespace list", "dev Dev 0 daily");
    exits(&node, 0, "namespace update dev --description=");
    let listed = &json(&node, "namespace list")[1];
    assert_eq!([&listed["namespaceShowName"], &listed["namespaceDesc"]], ["Dev", ""]);

    prints(&node, 1, "namespace delete dev", "pass --force");
    exits(&node, 0, "namespace delete Dev --force");
    for (argument, reason) in
        [("dev", "never created"), ("Dev", "has the ID Dev"), ("public", "default namespace")]
    {
        prints(&node, 1, &format!("namespace update {argument} --name x"), reason);
        let reason = if argument == "dev" { "still has 1 service" } else { reason };
        prints(&node, 1, &format!("namespace delete {argument}"), reason);
    }
}

#[test]
fn an_emptied_namespace_is_deleted_and_its_bindings_are_named() {
    let node = unchecked(Config::new());
    exits(&node, 0, "namespace create preview");
    exits(&node, 0, "check bind TCP -n preview");
    exits(&node, 0, "instance register web 127.0.0.5:80 -n preview");
    prints(&node, 1, "namespace delete preview", "still has 1 service:");
    exits(&node, 0, "instance deregister web 127.0.0.5:80 -n preview");
    prints(&node, 0, "namespace delete preview", "a check stays bound to namespace=preview");
    exits(&node, 0, "service delete web -n preview");
    prints(&node, 0, "status", "check TCP to namespace=preview names a namespace that matches no");
    prints(&node, 0, "status", "run `muster check unbind`");
    exits(&node, 0, "check unbind -n preview");
    assert!(!exits(&node, 0, "status").contains("preview"));
}

#[test]
fn every_command_warns_of_an_unknown_namespace() {
    let node = unchecked(Config::new());
    exits(&node, 0, "namespace create dev --name Development");
    std::fs::write(node.directory().join("a.yml"), "a: 1").expect("written");
    prints(&node, 0, "config set a.yml a.yml -n development", "did you mean the ID dev?");
    prints(&node, 0, "config set a.yml a.yml -n other", "has the ID other; see `muster namespace list`");
    for line in
        ["service list -n dve", "config list -n dve", "instance register web 127.0.0.5:80 -n Developmnt"]
    {
        prints(&node, 0, line, "did you mean the ID dev?");
    }
    assert!(!exits(&node, 0, "config set a.yml a.yml -n Development").contains("no namespace"));

    let services = "[[service]]\nname = 'web'\nnamespace = 'Development'\n";
    std::fs::write(node.directory().join("services.toml"), services).expect("written");
    prints(&node, 0, "apply services.toml --dry-run", "did you mean the ID dev?");
}

#[test]
fn every_command_takes_a_name_and_an_id_wins() {
    let node = unchecked(Config::new());
    for line in ["id-7 --name test", "id-8 --name twin", "id-9 --name twin", "id-10 --name id-7"] {
        exits(&node, 0, &format!("namespace create {line}"));
    }
    std::fs::write(node.directory().join("a.yml"), "a: 1").expect("written");
    for (line, expected) in [
        ("config set a.yml a.yml -g G", "in namespace id-7"),
        ("config get a.yml -g G", "a: 1"),
        ("config list", "a.yml"),
        ("config history a.yml -g G", "created"),
        ("config export a.zip", "1 configuration"),
        ("config quota", "1 any any"),
        ("explain config a.yml -g G", "serving formal"),
        ("instance register web 127.0.0.5:80", "namespace id-7"),
        ("service list", "web 1 1"),
        ("explain instance web 127.0.0.5:80", "health healthy"),
        ("explain subscriber web 127.0.0.9", "1 of 1"),
        ("plugin bind same-cluster-first", "same-cluster-first id-7 * *"),
        ("plugin unbind same-cluster-first", "PLUGIN NAMESPACE"),
    ] {
        prints(&node, 0, &format!("{line} -n test"), expected);
    }
    node.get("/nacos/v1/cs/configs?dataId=a.yml&group=G&tenant=id-7").is(200, "a: 1");
    prints(&node, 0, "config get a.yml -g G -n id-7", "a: 1");
    prints(&node, 1, "config set a.yml a.yml -n twin", "pass one of their IDs: id-8, id-9");
    let mut explain = Command::new(binary());
    explain.args(["explain", "instance", "web", "127.0.0.5:80"]).env("MUSTER_NAMESPACE", "test");
    explain.env("MUSTER_SERVER", format!("http://127.0.0.1:{}/nacos", node.port()));
    assert!(run(&mut explain, DEADLINE).contains("first-delay"));

    let missing = "there is no configuration a.yml in group DEFAULT_GROUP of namespace";
    prints(&node, 1, "config get a.yml -n test", &format!("{missing} id-7; group G has one"));
    prints(
        &node,
        1,
        "config get a.yml -n tset",
        &format!("did you mean the ID id-7?\nmuster: {missing} tset"),
    );
}

#[test]
fn a_user_selects_only_among_the_namespaces_that_it_may_see() {
    let node = start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    for id in ["own", "other"] {
        admin
            .send("POST", &format!("/nacos/v3/admin/core/namespace?namespaceId={id}&namespaceName=Shop"))
            .data();
    }
    admin
        .send("POST", "/nacos/v1/cs/configs?dataId=a&group=DEFAULT_GROUP&tenant=own&content=text")
        .is(200, "true");
    let user = admin.create_user("dana", &[("own:DEFAULT_GROUP:config/a", "r")]);
    for namespace in ["own", "Shop"] {
        let mut command = Command::new(binary());
        command.args(["config", "get", "a", "-n", namespace]).env("MUSTER_TOKEN", &user.token);
        command.env("MUSTER_SERVER", format!("http://127.0.0.1:{}/nacos", node.port()));
        assert_eq!(run(&mut command, DEADLINE).trim(), "text");
    }
}

#[test]
fn a_filter_is_bound_in_one_namespace_unless_all_are_named() {
    let node = Node::start();
    for namespace in ["public", "prod"] {
        for port in 1..=3 {
            let instance = format!("namespaceId={namespace}&serviceName=web&ip=127.0.0.1&port={port}");
            node.post(format!("/nacos/v1/ns/instance?{instance}")).ok();
        }
    }
    let listed = || {
        ["public", "prod"].map(|namespace| {
            let list =
                node.get(format!("/nacos/v1/ns/instance/list?namespaceId={namespace}&serviceName=web"));
            list.json()["hosts"].as_array().expect("hosts").len()
        })
    };
    prints(&node, 0, "plugin bind subset size=1 --service web --timeout 5s", "subset public * web");
    assert_eq!(listed(), [1, 3]);
    prints(&node, 0, "plugin bind subset size=2 --service web --timeout 5s -n *", "subset * * web");
    assert_eq!(listed(), [1, 2]);
    prints(&node, 0, "plugin unbind subset --service web", "the filter still applies");
    prints(&node, 1, "plugin unbind subset --service web", "in all namespaces; to remove that binding");
    assert_eq!(listed(), [2, 2]);
    prints(&node, 0, "plugin unbind subset --service web -n *", "PLUGIN NAMESPACE");
    assert_eq!(listed(), [3, 3]);
}
