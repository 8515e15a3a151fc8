//! Rollout of new versions of the active member lookup.

use muster_test_guests::component;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};
use std::time::Duration;
use tempfile::TempDir;

#[test]
fn candidate_that_loses_members_is_stopped_before_use() {
    let dir = TempDir::with_prefix("muster-lookups-").expect("a temporary directory");
    let write_guest = |variant: &str| {
        std::fs::write(dir.path().join("guest.wasm"), component(&format!("names_members:{variant}")))
            .expect("written");
    };
    let manifest = "[plugin]\nname = \"guest\"\nkind = \"member-lookup\"\n";
    std::fs::write(dir.path().join("guest.toml"), manifest).expect("written");
    write_guest("honest");
    let directory = dir.path().to_string_lossy().into_owned();
    let node =
        Node::with(Config::new().text("plugins", "directory", &directory).text("lookup", "type", "guest"));
    let versions = || node.get("/nacos/v3/admin/muster/plugins/versions?name=guest").data();
    let first = versions()[0]["versions"][0]["sha256"].clone();
    // A returned fault is how a lookup refuses an input, so an operator may accept it.
    for (variant, outcome, reason) in [
        ("nobody", "rollout", "it finds no members"),
        ("others", "rollout", "127.0.0.77"),
        ("breaks", "failed", "where the active version does not: guest: trapped"),
    ] {
        write_guest(variant);
        eventually(Duration::from_secs(60), || {
            let all = versions();
            ensure(all[0][outcome].to_string().contains(reason), || format!("{variant}: {all}"))
        });
        assert_eq!(versions()[0]["versions"][0]["sha256"], first, "{variant}");
    }
    write_guest("honest-2");
    eventually(Duration::from_secs(60), || {
        let all = versions();
        let is_new = all[0]["versions"][0]["sha256"] != first && all[0]["versions"][0]["state"] == "active";
        ensure(is_new, || all.to_string())
    });
}

#[test]
fn a_file_replaces_a_recorded_lookup_that_prevents_the_start() {
    let dir = TempDir::with_prefix("muster-lookups-").expect("a temporary directory");
    let write_guest = |variant: &str| {
        let wasm = component(&format!("names_members:{variant}"));
        std::fs::write(dir.path().join("guest.wasm"), wasm).expect("written");
    };
    let manifest = "[plugin]\nname = \"guest\"\nkind = \"member-lookup\"\n";
    std::fs::write(dir.path().join("guest.toml"), manifest).expect("written");
    write_guest("strict");
    let config = Config::new().text("plugins", "directory", &dir.path().to_string_lossy());
    let mut node = Node::with(config.clone());
    let wait_recorded = |node: &Node| {
        eventually(Duration::from_secs(60), || {
            let index = std::fs::read_to_string(node.data().join("plugins/wanted.json")).unwrap_or_default();
            ensure(index.contains(r#""isProvisional": false"#), || index)
        });
        node.get("/nacos/v3/admin/muster/plugins/versions?name=guest").data()[0]["versions"][0]["sha256"]
            .clone()
    };
    let refusing = wait_recorded(&node);
    node.stop();
    write_guest("honest");
    node.start_again_with(config.text("lookup", "type", "guest"));
    assert_ne!(wait_recorded(&node), refusing);
}
