//! Rollout of new versions of the active member lookup.

use muster_test_guests::component;
use muster_tests::wait::hold;
use muster_tests::{Config, Node, eventually};
use std::time::Duration;
use tempfile::TempDir;

#[test]
fn a_version_that_loses_the_members_is_given_up_before_it_is_asked() {
    let folder = TempDir::with_prefix("muster-lookups-").expect("a temporary folder");
    let put = |way: &str| {
        std::fs::write(folder.path().join("guest.wasm"), component(&format!("names_members:{way}")))
            .expect("written");
    };
    let manifest = "[plugin]\nname = \"guest\"\nkind = \"member-lookup\"\n";
    std::fs::write(folder.path().join("guest.toml"), manifest).expect("written");
    put("honest");
    let directory = folder.path().to_string_lossy().into_owned();
    let node =
        Node::with(Config::new().text("plugins", "directory", &directory).text("lookup", "type", "guest"));
    let versions = || node.get("/nacos/v3/admin/muster/plugins/versions?name=guest").data();
    let first = versions()[0]["versions"][0]["sha256"].clone();
    for (way, why) in [
        ("nobody", "it finds no members, but the active version finds 1"),
        ("others", "it finds 127.0.0.77, but none of the 1 members"),
        ("breaks", "it fails where the active version finds members"),
    ] {
        put(way);
        eventually(Duration::from_secs(60), || {
            let all = versions().to_string();
            hold(all.contains(why), || format!("{way}: {all}"))
        });
        assert_eq!(versions()[0]["versions"][0]["sha256"], first, "{way}");
    }
    put("honest-2");
    eventually(Duration::from_secs(60), || {
        let all = versions();
        let is_new = all[0]["versions"][0]["sha256"] != first && all[0]["versions"][0]["state"] == "active";
        hold(is_new, || all.to_string())
    });
}
