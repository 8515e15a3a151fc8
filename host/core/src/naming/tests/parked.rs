//! Targets whose checks are disabled.

use super::*;

fn switch(value: &str) -> Command {
    Command::SetSwitch { entry: "check".into(), value: value.into() }
}

fn checker(kind: &str) -> Command {
    let mut settings = ClusterSettings::default();
    settings.checker.kind = kind.into();
    Command::UpdateCluster { service: web(), ephemeral: false, cluster: "DEFAULT".into(), settings }
}

fn parked_after(off: Command) -> TestNode {
    let mut node = node();
    node.register_persistent(at(80));
    node.propose(off);
    node.run_to(20_000);
    assert!(node.naming.checks.timers_and_parked() == (0, 1) && node.probes.is_empty());
    node
}

#[test]
fn parked_target_is_probed_within_its_interval_once_enabled() {
    let instance = Instance { cluster: "OTHER".into(), ephemeral: false, ..at(80) };
    for (off, on) in [
        (switch("false"), switch("true")),
        (checker("NONE"), checker("TCP")),
        (checker("NONE"), Command::RegisterInstance { service: web(), instance }),
    ] {
        let mut node = parked_after(off);
        node.propose(on.clone());
        node.propose(on.clone());
        assert_eq!(node.naming.checks.timers_and_parked().0, 1, "{on:?}");
        node.run_to(22_000);
        assert_eq!(node.probes.len(), 1, "{on:?}");
    }
}

#[test]
fn deregistration_removes_a_parked_target() {
    let mut node = parked_after(checker("NONE"));
    node.propose(Command::DeregisterInstance { service: web(), address: at(80).address() });
    assert_eq!(node.naming.checks.timers_and_parked().1, 0);
}
