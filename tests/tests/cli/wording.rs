//! The words of results, errors, hints and logs.

use super::naming::{exits, json, prints, unchecked};
use muster_tests::Config;

#[test]
fn errors_have_only_the_cause_and_the_fix() {
    let node = unchecked(Config::new());
    std::fs::write(node.directory().join("a"), "a: 1").expect("written");
    exits(&node, 0, "instance register web 127.0.0.5:80");
    for (line, expected) in [
        (
            "config set 订单.yaml a",
            "the data ID has characters that are not allowed. To accept it, set compat.relaxed-names = true on the server.",
        ),
        (
            "service delete web",
            "service DEFAULT_GROUP@@web still has instances; deregister them first: see `muster instance list -n public web`",
        ),
        (
            "service create web --ephemeral",
            "service DEFAULT_GROUP@@web already exists, for persistent instances",
        ),
        (
            "instance register web 127.0.0.5:81 --ephemeral",
            "service DEFAULT_GROUP@@web is for persistent instances, so it takes no ephemeral ones",
        ),
        ("instance register web 127.0.0.5:81 --weight 1e9", "the weight must be from 0.0 to 10000.0"),
        ("namespace create a/b", "the namespace ID a/b may have only letters, digits, - and _"),
        ("access role assign readers nobody", "there is no user nobody; see `muster access user list`"),
    ] {
        assert_eq!(exits(&node, 1, line).trim(), format!("muster: {expected}"));
    }
}

#[test]
fn the_audit_log_names_the_fields_of_a_binding() {
    let node = unchecked(Config::new());
    exits(&node, 0, r#"plugin bind subset --service files --settings {"size":2}"#);
    prints(&node, 0, "audit", "bindings[0].scope.service: files\n");
    let entries = json(&node, "audit");
    let fields = entries[0]["altered"][0]["fields"].as_array().expect("fields");
    let names: Vec<_> = fields.iter().map(|field| &field["name"]).collect();
    assert_eq!(
        names,
        [
            "bindings[0].scope.namespace",
            "bindings[0].scope.service",
            "bindings[0].settings.size",
            "bindings[0].timeout"
        ]
    );
    assert_eq!(fields[2]["after"], "(hidden)");
}

#[test]
fn aliases_print_the_same() {
    let node = unchecked(Config::new());
    std::fs::write(node.directory().join("a"), "a: 1\nport: 80\n").expect("written");
    exits(&node, 0, "config set a.yml a");
    for line in ["config search port", "-n public config list --containing port --lines"] {
        assert_eq!(exits(&node, 0, line).trim(), "DEFAULT_GROUP/a.yml:2:port: 80");
    }
}
