//! `muster service check` and `muster check bind` beside each other: their timing, list and warnings.

use super::bindings::quick;
use super::check_options::provider;
use super::naming::{exits, json, prints, unchecked, write};
use muster_tests::cli::muster;
use muster_tests::proxy::Proxy;
use muster_tests::{Config, Node};
use serde_json::json;
use std::sync::atomic::{AtomicUsize, Ordering};

#[test]
fn timing_of_a_service_check_applies_and_stays_until_a_reset() {
    let node = unchecked(Config::new());
    exits(&node, 0, "instance register db 127.0.0.1:1");
    prints(&node, 1, "service check db --interval 10s", "name a type");
    prints(&node, 2, "service check db TCP --interval 10ms", "must be from 1000ms");
    exits(&node, 0, "service check db TCP --interval 10s --timeout 1500ms --rise 2 --fall 4");
    prints(&node, 0, "explain instance db 127.0.0.1:1", "min-interval 10000ms");
    prints(&node, 0, "service check db HTTP type=TCP", "the setting type is ignored");
    prints(&node, 0, "service check db HTTP path=/b path=/a", "path is given more than once");
    exits(&node, 0, "service check db --fall 5");
    let options = "--interval 10s --timeout 1500ms --rise 2 --fall 5";
    prints(&node, 0, "service show db", &format!("path=/a {options}"));
    prints(&node, 0, "check list", &format!("-n public db HTTP path=/a {options} service check"));
    exits(&node, 0, "service check db --reset");
    assert!(!exits(&node, 0, "service show db").contains("--interval"));
}

#[test]
fn list_has_every_check_with_its_source() {
    let config = Config::new().set("health", "checks", "{ page = { type = 'HTTP' } }");
    let node = unchecked(config.set("health", "rule", "[{ service = 'named', check = 'page' }]"));
    for service in ["named", "own", "plain"] {
        exits(&node, 0, &format!("instance register {service} 127.0.0.1:1"));
    }
    exits(&node, 0, "service check own NONE --cluster EAST");
    exits(&node, 0, "check bind TCP --service shop-*");
    let _unchecked = provider(&node, "DEFAULT", 200);
    let expected = [
        "SCOPE CHECK SETTINGS OPTIONS SOURCE",
        "-n public own --cluster EAST NONE - - service check",
        "-n public --service 'shop-*' TCP - - check bind",
        "-n public named HTTP - - named check page",
        "-n public own TCP - - default",
        "-n public plain TCP - - default",
    ];
    assert_eq!(Vec::from_iter(exits(&node, 0, "check list").lines()), expected);
    assert_eq!(exits(&node, 0, "check list -n other*").lines().count(), 1);
    assert_eq!(exits(&node, 0, "check list --services -n pub*").lines().count(), expected.len() - 1);
    let output = exits(&node, 0, "check list -o json");
    let (warning, lines): (Vec<_>, Vec<_>) = output.lines().partition(|line| line.contains("warning"));
    assert!(warning.concat().contains("pass --services for the 4 other checks"), "{output}");
    let bindings: serde_json::Value = serde_json::from_str(&lines.concat()).expect("JSON");
    assert_eq!(json!([bindings[0]["scope"]["service"], bindings[1]]), json!(["shop-*", null]));
    let first = &json(&node, "check list --services")[0];
    assert_eq!(json!([first["serviceName"], first["source"]["name"]]), json!(["named", "page"]));
}

#[test]
fn omitted_options_keep_their_stored_values() {
    let node = Node::with(quick());
    let _target = provider(&node, "DEFAULT", 200);
    let own = "[[service]]\nname = 'web'\nephemeral = true\n[[service.check]]\ntype = 'TCP'";
    for (command, file) in [("check bind", "[[binding]]\ntype = 'TCP'"), ("service check web", own)] {
        write(&node, file);
        for (flags, shown) in [
            ("--readiness --hide-failing", "--readiness"),
            ("--readiness=false --hide-failing=false", "--readiness=false --hide-failing=false"),
        ] {
            exits(&node, 0, &format!("{command} TCP {flags}"));
            exits(&node, 0, &format!("{command} HTTP"));
            exits(&node, 0, "apply services.toml");
            prints(&node, 0, "service show web", &format!("{shown}\n"));
        }
    }
}

#[test]
fn check_that_covers_no_instance_names_the_flag() {
    let node = unchecked(Config::new());
    let _target = provider(&node, "EAST", 200);
    exits(&node, 0, "instance register db 127.0.0.1:1");
    for (scope, expected) in [
        ("--service db", "pass --instances persistent"),
        ("--service web --instances persistent", "pass --instances ephemeral"),
        ("--service web --cluster WEST", "change --cluster"),
        ("--service web --match side=provider", "change --match"),
        ("--service typo", "was not tried\n"),
    ] {
        prints(&node, 0, &format!("check bind TCP {scope} --dry-run"), expected);
    }
    prints(&node, 0, "service check web TCP", "with --cluster: EAST");
    exits(&node, 0, "service check web TCP --cluster EAST");
    prints(&node, 0, "check bind TCP --service web --dry-run", "`muster service check NAME --reset`");
}

#[test]
fn apply_compares_a_binding_with_the_whole_file() {
    let node = Node::with(quick());
    let _working = provider(&node, "DEFAULT", 200);
    let legacy = provider(&node, "LEGACY", 404);
    let wide = "[[binding]]\ntype = 'HTTP'\n";
    for exception in [
        "[[binding]]\ntype = 'NONE'\ncluster = 'LEGACY'",
        "[[service]]\nname = 'web'\nephemeral = true\n[[service.check]]\ncluster = 'LEGACY'\ntype = 'NONE'",
    ] {
        write(&node, &format!("{wide}{exception}"));
        exits(&node, 0, "apply services.toml --dry-run --exit-code");
        assert!(legacy.requests().is_empty());
    }
    write(&node, wide);
    prints(&node, 1, "apply services.toml --dry-run --exit-code", "1 healthy instance would fail");
}

#[test]
fn command_outlasts_the_request_timeout_while_a_plugin_is_compiled() {
    static COMPARISONS: AtomicUsize = AtomicUsize::new(0);
    let node = Node::start();
    let slow = Proxy::for_clients(node.port());
    slow.rewrite_responses(Some(|data| {
        let is_comparison = String::from_utf8_lossy(data).contains(r#""exists":"#);
        if is_comparison && COMPARISONS.fetch_add(1, Ordering::Relaxed) < 2 {
            data[9..12].copy_from_slice(b"503");
            let start = data.iter().position(|byte| *byte == b'{').expect("a body");
            let body =
                r#"{"code":30000,"message":"server error","data":"request timed out, try again later"}"#;
            let body = format!("{body:0$}", data.len() - start);
            data[start..].copy_from_slice(body.as_bytes());
        }
    }));
    let (code, output) =
        muster(&["check", "bind", "TCP", &format!("--server=http://127.0.0.1:{}", slow.port())]);
    assert!(code == Some(0) && output.contains("Bound TCP"), "{output}");
    assert!(COMPARISONS.load(Ordering::Relaxed) > 2);
}
