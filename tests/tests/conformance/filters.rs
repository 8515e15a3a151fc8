//! Binding and unbinding push filters at runtime.

use crate::common::{LONG_LIVED, SHORT_TIMEOUT, plugin, plugin_ok, register, secs};
use muster_test_guests::component;
use muster_tests::udp::{JAVA_1_AGENT, Subscriber};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};
use tempfile::TempDir;

/// Returns the number of instances that a client receives.
fn host_count(node: &Node, service: &str) -> usize {
    let list =
        node.get(format!("/nacos/v1/ns/instance/list?serviceName={service}&clientIP=127.0.0.1")).json();
    list["hosts"].as_array().map_or(0, Vec::len)
}

/// Creates a plugin directory with this component as the filter `guest`.
fn plugin_dir(guest: &str) -> TempDir {
    let dir = TempDir::with_prefix("muster-filters-").expect("a temporary directory");
    let manifest = "[plugin]\nname = \"guest\"\nkind = \"push-filter\"\n";
    std::fs::write(dir.path().join("guest.toml"), manifest).expect("written");
    write_guest(&dir, guest);
    dir
}

fn write_guest(dir: &TempDir, guest: &str) {
    std::fs::write(dir.path().join("guest.wasm"), component(guest)).expect("written");
}

#[test]
fn binding_a_filter_repushes_lists_and_survives_a_restart() {
    // The node's settings limit every list to two instances.
    let file_binding = "[[filter]]\nplugin = \"subset\"\nsettings = { size = 2 }\n";
    let mut node = Node::with(Config::new().append(file_binding));
    let register = |node: &Node, service: &str| {
        for port in 1..=4 {
            let query = format!("serviceName={service}&ip=10.0.0.1&port={port}");
            node.post(format!("/nacos/v1/ns/instance?{query}")).ok();
        }
    };
    register(&node, "bound");
    register(&node, "other");
    assert_eq!((host_count(&node, "bound"), host_count(&node, "other")), (2, 2));
    let subscriber = Subscriber::subscribe(&node, "bound", JAVA_1_AGENT, "");
    subscriber.wait_for(SHORT_TIMEOUT, |packet| packet.hosts().len() == 2);

    let size = r#"{"size":1}"#;
    let output =
        plugin_ok(&node, &["bind", "subset", "--service", "bound", "--settings", size, "--on-fault", "last"]);
    let cells = output.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(cells.starts_with("PLUGIN NAMESPACE GROUP SERVICE ON-FAULT TIMEOUT SOURCE SETTINGS"), "{output}");
    assert!(cells.contains(r#"subset public * bound last 200ms all members {"size":"1"}"#), "{output}");
    assert!(cells.contains(r#"this node's settings {"size":"2"}"#), "{output}");
    subscriber.wait_for(SHORT_TIMEOUT, |packet| packet.hosts().len() == 1);
    assert_eq!(
        (host_count(&node, "bound"), host_count(&node, "other")),
        (1, 2),
        "the most specific binding applies"
    );

    for (args, reason) in [
        (&["bind", "subsett", "--service", "bound"][..], "unknown push filter; available:"),
        (&["bind", "subset", "--settings", r#"{"size":0}"#], "size"),
        (&["bind", "subset", "--timeout", "9s"], "must be from 1 ms to 5 s"),
        (&["unbind", "subset"], "has no cluster-wide binding"),
    ] {
        let (succeeded, output) = plugin(&node, args);
        assert!(!succeeded && output.contains(reason), "{args:?}: {output}");
    }

    node.stop();
    node.start_again();
    register(&node, "bound");
    assert_eq!(host_count(&node, "bound"), 1, "persisted in the replicated state");
    let output = plugin_ok(&node, &["unbind", "subset", "--service", "bound"]);
    assert!(!output.contains("all members"), "{output}");
    assert_eq!(host_count(&node, "bound"), 2);
}

#[test]
fn the_binding_of_a_missing_filter_is_listed_and_applies_its_fault_policy() {
    let dir = plugin_dir("zone_filter");
    let extra = "[[subscriber]]\ncidr = \"127.0.0.0/8\"\nlabels = { zone = \"b\" }\n";
    let config = Config::new().text("plugins", "directory", &dir.path().to_string_lossy());
    let mut node = Node::with(config.append(extra));
    plugin_ok(&node, &["bind", "guest", "--service", "lacking", "--on-fault", "none", "--timeout", "5s"]);
    node.stop();
    std::fs::remove_file(dir.path().join("guest.wasm")).expect("removed");
    std::fs::remove_dir_all(node.data().join("plugins")).expect("removed");
    node.start_again();
    register(&node, "lacking", "127.0.0.1", &LONG_LIVED.replace("metadata=", "metadata=zone%3Db%2C"));
    assert_eq!(host_count(&node, "lacking"), 0);
    assert!(plugin_ok(&node, &["filters"]).contains("lacking"));
    write_guest(&dir, "zone_filter");
    eventually(secs(90.0), || ensure(host_count(&node, "lacking") == 1, || node.log()));
}

#[test]
fn lists_are_repushed_when_their_filter_leaves_quarantine() {
    let node = Node::start();
    for ip in ["10.0.0.1", "10.0.0.2"] {
        register(&node, "called", ip, LONG_LIVED);
    }
    let subscriber = Subscriber::subscribe(&node, "called", JAVA_1_AGENT, "");
    let bind = ["bind", "subset", "--service", "called", "--settings", r#"{"size":1}"#];
    // A long timeout, so that a busy machine does not cause a filter fault.
    plugin_ok(&node, &[&bind[..], &["--on-fault", "none", "--timeout", "5s"]].concat());
    subscriber.wait_for(SHORT_TIMEOUT, |packet| packet.hosts().len() == 1);
    plugin_ok(&node, &["quarantine", "subset"]);
    // A list for which the filter has no result yet.
    register(&node, "called", "10.0.0.3", LONG_LIVED);
    subscriber.wait_for(SHORT_TIMEOUT, |packet| packet.hosts().is_empty());
    plugin_ok(&node, &["quarantine", "subset", "--release"]);
    subscriber.wait_for(SHORT_TIMEOUT, |packet| packet.hosts().len() == 1);
}

#[test]
fn lists_are_repushed_when_their_filter_is_upgraded() {
    let dir = plugin_dir("zone_filter");
    let extra = "[[filter]]\nplugin = \"guest\"\nservice = \"versions\"\ntimeout = \"5s\"\n\
        [[subscriber]]\ncidr = \"127.0.0.0/8\"\nlabels = { zone = \"a\" }\n";
    let config = Config::new().text("plugins", "directory", &dir.path().to_string_lossy()).append(extra);
    let node = Node::with(config);
    register(&node, "versions", "10.0.0.1", &LONG_LIVED.replace("metadata=", "metadata=zone%3Da%2C"));
    register(&node, "versions", "10.0.0.2", LONG_LIVED);
    assert_eq!(host_count(&node, "versions"), 1);
    let subscriber = Subscriber::subscribe(&node, "versions", JAVA_1_AGENT, "");
    // Drain the pushes caused by the registrations.
    subscriber.drain(secs(1.0));
    // Without settings this version leaves every list unchanged.
    write_guest(&dir, "wrong_indices");
    let wait_for_difference = |text: &str| {
        eventually(secs(90.0), || {
            let rollout =
                node.get("/nacos/v3/admin/muster/plugins/versions?name=guest").data()[0]["rollout"].clone();
            ensure(rollout["stage"] == "paused" && rollout["differences"].to_string().contains(text), || {
                rollout.to_string()
            })
        });
    };
    wait_for_difference(r#""gained":{"count":1,"items":["10.0.0.2:"#);
    assert_eq!(host_count(&node, "versions"), 1);
    plugin_ok(&node, &["accept", "guest"]);
    // Subscriptions expire after 30 s unless renewed (N201), and compilation may take longer.
    eventually(secs(90.0), || {
        subscriber.renew(&node, "versions", JAVA_1_AGENT, "");
        let pushed = subscriber.receive(SHORT_TIMEOUT).map(|packet| packet.hosts().len());
        ensure(pushed == Some(2), || format!("{pushed:?}"))
    });
    plugin_ok(&node, &["rollback", "guest"]);
    subscriber.wait_for(SHORT_TIMEOUT, |packet| packet.hosts().len() == 1);

    // A version that would return an empty list is not activated unasked.
    write_guest(&dir, "chooses_nobody");
    wait_for_difference(r#""lost":{"count":1,"items":["10.0.0.1:"#);
    assert_eq!(host_count(&node, "versions"), 1);
}

/// One client makes the filter fail until it is quarantined for that client's label. Another client is served
/// as before.
#[test]
fn a_failing_filter_affects_only_the_subscribers_that_cause_it() {
    let dir = plugin_dir("wrong_indices");
    let extra = "[[filter]]\nplugin = \"guest\"\non-fault = \"none\"\ntimeout = \"5s\"\nsettings = { what = \"by label\" }\n\
        [[subscriber]]\ncidr = \"127.0.0.1/32\"\nlabels = { what = \"first\" }\n\
        [[subscriber]]\ncidr = \"127.0.0.2/32\"\nlabels = { what = \"twice\" }\n";
    let config = Config::new().text("plugins", "directory", &dir.path().to_string_lossy()).append(extra);
    let node = Node::with(config);
    register(&node, "labels", "10.0.0.1", LONG_LIVED);
    register(&node, "labels", "10.0.0.2", LONG_LIVED);
    assert_eq!(host_count(&node, "labels"), 1);
    for _ in 0..10 {
        let list = node.get("/nacos/v1/ns/instance/list?serviceName=labels&clientIP=127.0.0.2").json();
        assert_eq!(list["hosts"], serde_json::json!([]));
    }
    // A new instance ends the cached result.
    register(&node, "labels", "10.0.0.3", LONG_LIVED);
    let subscriber = Subscriber::subscribe(&node, "labels", JAVA_1_AGENT, "");
    register(&node, "labels", "10.0.0.4", LONG_LIVED);
    assert_eq!(subscriber.wait_for(SHORT_TIMEOUT, |_| true).hosts().len(), 1);
    assert_eq!(host_count(&node, "labels"), 1);
}

/// An instance makes the filter trap until it is quarantined, and is then repaired. The list sent in the
/// meantime is corrected without any further change to the service.
#[test]
fn lists_are_repushed_when_their_filter_recovers() {
    let dir = plugin_dir("prefers_zone:mutant");
    let extra = "[[filter]]\nplugin = \"guest\"\non-fault = \"none\"\ntimeout = \"5s\"\n\
        [[subscriber]]\ncidr = \"127.0.0.1/32\"\nlabels = { zone = \"a\" }\n";
    let config = Config::new().text("plugins", "directory", &dir.path().to_string_lossy()).append(extra);
    let node = Node::with(config);
    register(&node, "recovers", "10.0.0.1", &LONG_LIVED.replace("metadata=", "metadata=mutate%3Dtrap%2C"));
    for _ in 0..5 {
        assert_eq!(host_count(&node, "recovers"), 0);
    }
    let subscriber = Subscriber::subscribe(&node, "recovers", JAVA_1_AGENT, "");
    register(&node, "recovers", "10.0.0.1", LONG_LIVED);
    subscriber.wait_for(SHORT_TIMEOUT, |packet| packet.hosts().is_empty());
    // The quarantine lasts 30 s, and subscriptions expire unless renewed (N201).
    eventually(secs(60.0), || {
        subscriber.renew(&node, "recovers", JAVA_1_AGENT, "");
        let pushed = subscriber.receive(SHORT_TIMEOUT).map(|packet| packet.hosts().len());
        ensure(pushed == Some(1), || format!("{pushed:?}"))
    });
}

#[test]
fn labelling_subscribers_repushes_their_lists() {
    let dir = plugin_dir("zone_filter");
    let extra = "[[filter]]\nplugin = \"guest\"\nservice = \"labelled\"\ntimeout = \"5s\"\n\
        [[subscriber]]\ncidr = \"127.0.0.0/8\"\nlabels = { zone = \"b\" }\n";
    let config = Config::new().text("plugins", "directory", &dir.path().to_string_lossy()).append(extra);
    let mut node = Node::with(config);
    for (ip, zone) in [("127.0.0.1", "a"), ("127.0.0.2", "b"), ("127.0.0.3", "b")] {
        let metadata = LONG_LIVED.replace("metadata=", &format!("metadata=zone%3D{zone}%2C"));
        register(&node, "labelled", ip, &metadata);
    }
    let subscriber = Subscriber::subscribe(&node, "labelled", JAVA_1_AGENT, "");
    subscriber.wait_for(SHORT_TIMEOUT, |packet| packet.hosts().len() == 2);
    // More specific than the network in the settings.
    let output = plugin_ok(&node, &["label", "127.0.0.1/32", "zone=a"]);
    assert!(output.contains("127.0.0.1/32  zone=a  all members"), "{output}");
    assert!(output.contains("127.0.0.0/8   zone=b  this node's settings"), "{output}");
    subscriber.wait_for(SHORT_TIMEOUT, |packet| packet.hosts().len() == 1);
    for (args, reason) in [
        (&["label", "127.0.0.1/33", "zone=a"][..], "network: must be one such as 10.1.0.0/16"),
        (&["label", "127.0.0.1/32", "zone"], "KEY=VALUE"),
        (&["unlabel", "127.0.0.0/8"], "has no cluster-wide labels"),
    ] {
        let (succeeded, output) = plugin(&node, args);
        assert!(!succeeded && output.contains(reason), "{args:?}: {output}");
    }
    node.stop();
    node.start_again();
    assert!(plugin_ok(&node, &["labels"]).contains("zone=a"), "persisted in the replicated state");
    let output = plugin_ok(&node, &["unlabel", "127.0.0.1/32"]);
    assert!(!output.contains("all members"), "{output}");
}
