//! The scopes of all kinds of rules, their warnings, and their reload.

use super::DEADLINE;
use super::approval::muster;
use super::naming::{exits, json, prints, unchecked};
use muster_tests::approval::{author_and_approver, with_rule};
use muster_tests::encryption::with_keys;
use muster_tests::login::{UserSession, bootstrap_admin};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};

fn reload(node: &mut Node, config: Config) {
    let start = node.log().len();
    node.write_settings(config);
    node.signal("HUP");
    eventually(DEADLINE, || ensure(node.log()[start..].contains("reloaded the settings"), || node.log()));
}

/// Returns one rule of each kind, for the objects named `name` in `namespace`.
fn all_rules(namespace: &str, name: &str) -> Config {
    let [service, config] =
        ["service", "data-id"].map(|key| format!("namespace = '{namespace}'\n{key} = '{name}'"));
    let rules = format!(
        "[[config.rule]]\n{config}\nsyntax = 'refuse'\n\
         [[config.approval]]\n{config}\napprovers = 'owners'\n\
         [[health.rule]]\n{service}\nrise = 2\n\
         [[filter]]\n{service}\nplugin = 'subset'\n\
         [[hook]]\nnamespaces = ['{namespace}']\nservices = ['{name}']\nplugin = 'webhook'\n\
         events = ['member.down']\nsettings = {{ url = 'http://127.0.0.1:9/' }}\n\
         [[validator]]\n{config}\nplugin = 'json-schema'\nrules = 'SCHEMAS/all'\n"
    );
    let secrets = format!("['{namespace}:*:config/{name}']");
    let config = with_keys(Config::new(), &[1]).set("config.encryption", "match", &secrets);
    config.text("health", "first-delay", "1h").append(&rules)
}

/// Returns the warnings about scopes, each with its advice.
fn unmatched(node: &Node) -> Vec<String> {
    let status = json(node, "status");
    let warnings = status["warnings"].as_array().expect("warnings").iter();
    let about_scopes = warnings.filter(|warning| warning["code"] == "rule-unmatched");
    about_scopes.map(|warning| format!("{} {}", warning["what"], warning["do"])).collect()
}

#[test]
fn every_kind_of_rule_is_reported_while_it_matches_nothing() {
    const KINDS: [&str; 7] = [
        "[[config.rule]]",
        "[[config.approval]]",
        "config.encryption.match",
        "[[health.rule]]",
        "[[filter]]",
        "[[hook]]",
        "[[validator]]",
    ];
    let assert_all = |node: &Node, text: &str| {
        let warnings = unmatched(node);
        let is_reported = |kind| {
            warnings.iter().any(|one| one.contains(&format!("{kind} number 1 ")) && one.contains(text))
        };
        assert!(warnings.len() == KINDS.len() && KINDS.into_iter().all(is_reported), "{warnings:#?}");
    };
    let mut node = Node::with(all_rules("Production", "shop-*"));
    node.post("/nacos/v1/console/namespaces?customNamespaceId=7f3a&namespaceName=Production").is(200, "true");
    node.post("/nacos/v1/cs/configs?tenant=7f3a&group=G&dataId=shop-a&content=a").is(200, "true");
    exits(&node, 0, "instance register shop-a 127.0.0.5:80 -n 7f3a");
    assert_all(&node, "write the ID 7f3a");
    prints(&node, 1, "config encryption", "write the ID 7f3a");

    reload(&mut node, all_rules("7f3a", "shpo-*"));
    assert_all(&node, "correct its names");
    prints(
        &node,
        0,
        "config encryption",
        "warning: config.encryption.match number 1 matches no configuration",
    );

    reload(&mut node, all_rules("7f*", "shop-*"));
    assert_eq!(unmatched(&node), [""; 0]);
}

#[test]
fn filters_are_bound_by_pattern_and_the_most_specific_applies() {
    let filter =
        "[[filter]]\nplugin = 'subset'\nservice = 'shop-*'\ntimeout = '5s'\nsettings = { size = 1 }\n";
    let node = unchecked(Config::new().append(filter));
    let services = ["shop-a", "shop-eu-a", "shop-eu-b", "web"];
    for (service, port) in services.iter().flat_map(|service| (1..=4).map(move |port| (service, port))) {
        node.post(format!(
            "/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.5&port={port}&ephemeral=false"
        ))
        .ok();
    }
    let listed = || {
        services.map(|service| {
            let list = node.get(format!("/nacos/v1/ns/instance/list?serviceName={service}")).json();
            list["hosts"].as_array().expect("hosts").len()
        })
    };
    exits(&node, 0, r#"plugin bind subset --service shop-eu-* --timeout 5s --settings {"size":2}"#);
    exits(&node, 0, r#"plugin bind subset --service shop-eu-b --timeout 5s --settings {"size":3}"#);
    assert_eq!(listed(), [1, 2, 3, 4]);
    exits(&node, 0, "plugin unbind subset --service shop-eu-*");
    assert_eq!(listed(), [1, 1, 3, 4]);
    exits(&node, 0, "plugin bind subset --service wbe-*");
    prints(&node, 0, "status", "service=wbe-* matches no service");
    exits(&node, 0, "check bind TCP --service hsop");
    prints(&node, 0, "status", "check TCP to namespace=public service=hsop matches no service");
}

#[test]
fn approval_and_syntax_rules_are_reloaded_and_a_missing_role_is_reported() {
    let settings = || Config::new().env("MUSTER_LOG", "info");
    let publish = |node: &Node, group: &str| {
        node.post(format!("/nacos/v1/cs/configs?group={group}&dataId=a&type=json&content=broken")).status
    };
    let mut node = Node::with(settings());
    bootstrap_admin(&node);
    assert_eq!(["G", "H"].map(|group| publish(&node, group)), [200, 200]);

    reload(&mut node, with_rule(settings()).append("[[config.rule]]\ngroup = 'H'\nsyntax = 'refuse'\n"));
    assert_eq!(["G", "H", "I"].map(|group| publish(&node, group)), [400, 400, 200]);
    assert!(!node.log().contains("need a restart"), "{}", node.log());
    let (admin, warning) = (UserSession::admin(&node), "nobody has the role of the approvers");
    muster(&admin, 0, "status", warning);
    author_and_approver(&admin);
    assert!(!muster(&admin, 0, "status", "healthy").contains(warning));
    muster(&admin, 0, "access role unassign role-of-bob bob", "Removed");
    muster(&admin, 0, "status", warning);

    let unknown = "exempts a user or key that does not exist";
    admin.create_user("robot", &[]);
    muster(&admin, 0, "access key add deploy --allow *:*:*=rw", "");
    assert!(!muster(&admin, 0, "status", "healthy").contains(unknown));
    muster(&admin, 0, "access key remove deploy", "");
    muster(&admin, 0, "status", unknown);

    reload(&mut node, settings());
    assert_eq!(["G", "H"].map(|group| publish(&node, group)), [200, 200]);
}
