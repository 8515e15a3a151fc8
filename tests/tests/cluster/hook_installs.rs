//! An event hook is installed like any other plugin.

use muster_test_guests::component;
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Node, Request, encode, eventually};
use std::time::Duration;

const MANIFEST: &str = "[plugin]\nname = \"guest\"\nkind = \"event-hook\"\n[grants]\nfetch = [\"url\"]\n";

#[test]
fn hook_installed_on_one_member_is_active_on_all_and_survives_a_restart() {
    let mut cluster = Cluster::start_with(3, |config| config.text("plugins", "unsigned", "warn"));
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let path = format!("/nacos/v3/admin/muster/plugins/install?manifest={}", encode(MANIFEST));
    let installed = cluster.node(0).http().send(&Request::new("POST", path).wasm(component("posts"))).data();
    let wait_all_active = |cluster: &Cluster| {
        eventually(Duration::from_secs(120), || {
            cluster.all().try_for_each(|node| {
                let plugins = node.get("/nacos/v3/admin/muster/plugins/versions").data();
                let is_active = plugins.as_array().into_iter().flatten().any(|plugin| {
                    let version = &plugin["versions"][0];
                    plugin["kind"] == "event-hook"
                        && version["sha256"] == installed["sha256"]
                        && version["state"] == "active"
                });
                ensure(is_active, || format!("{plugins:#}"))
            })
        });
    };
    wait_all_active(&cluster);
    cluster.kill(2);
    cluster.revive(2);
    cluster.wait_all_ready();
    wait_all_active(&cluster);
}

#[test]
fn version_that_rejects_the_settings_of_a_hook_is_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("guest.toml"), MANIFEST).expect("written");
    std::fs::write(directory.path().join("guest.wasm"), component("posts")).expect("written");
    let node = Node::with(
        Config::new()
            .text("plugins", "directory", &directory.path().to_string_lossy())
            .text("plugins", "unsigned", "warn")
            .append("[[hook]]\nname = \"ops\"\nplugin = \"guest\"\nsettings = { url = \"http://127.0.0.1:9/\" }\n"),
    );
    let path = format!("/nacos/v3/admin/muster/plugins/install?manifest={}", encode(MANIFEST));
    let refusal = |path: String, expected: &str| {
        node.http().send(&Request::new("POST", path).wasm(component("posts:strict"))).data();
        eventually(Duration::from_secs(120), || {
            let failed =
                node.get("/nacos/v3/admin/muster/plugins/versions?name=guest").data()[0]["failed"].clone();
            let is_expected = failed["message"].as_str().is_some_and(|message| message.contains(expected));
            ensure(is_expected, || format!("{failed:#}")).map(|()| failed)
        })
    };
    // A new required setting needs approval, which must not override the validation.
    let failed = refusal(path.clone(), "--approve");
    let digest = encode(failed["approve"].as_str().expect("a digest"));
    refusal(format!("{path}&approve={digest}"), "the settings of hook ops are not accepted");
}
