//! Persistent instances at addresses that this node may not probe.

use super::*;

fn off_limits() -> Node {
    let targets = Targets::new(vec!["any".parse().unwrap(), "!10.0.0.0/8".parse().unwrap()]).unwrap();
    Node::new(Options { targets, ..Options::default() })
}

fn checked_by(kind: &str) -> ClusterSettings {
    let checker = CheckerSettings { kind: kind.into(), settings: BTreeMap::new() };
    ClusterSettings { checker, ..ClusterSettings::default() }
}

impl Node {
    fn prepare(&mut self, instance: Instance) -> Result<Instance, RegisterError> {
        self.step(|naming, now| naming.prepare_persistent(now, &web(), instance))
    }

    fn set(&mut self, kind: &str) -> Result<(), OffLimits> {
        let settings = checked_by(kind);
        self.naming.admit_checker(&web(), "DEFAULT", &settings)?;
        let cluster = "DEFAULT".to_owned();
        self.propose(Command::UpdateCluster { service: web(), ephemeral: false, cluster, settings });
        Ok(())
    }
}

#[test]
fn only_who_would_be_dialled_is_refused() {
    let mut node = off_limits();
    let refused = node.prepare(persistent(80)).unwrap_err();
    assert!(matches!(refused, RegisterError::OffLimits(OffLimits { excluded: true, .. })), "{refused}");
    assert!(node.prepare(Instance { ip: "192.168.0.1".into(), ..persistent(80) }).is_ok());
    assert!(
        node.prepare(Instance { ip: "db.example".into(), ..persistent(80) }).is_ok(),
        "checked when resolved"
    );
    node.register(at(80));
    assert_eq!(node.shown(), [(80, true)], "ephemeral instances are not probed");
}

#[test]
fn where_nothing_checks_anybody_may_be_until_checks_are_to_begin() {
    let mut node = off_limits();
    node.propose(Command::CreateService { service: web(), metadata: ServiceMetadata::default() });
    node.set("NONE").unwrap();
    node.register_persistent(persistent(80));
    assert!(node.set("TCP").unwrap_err().excluded);
    assert!(
        node.naming.admit_checker(&web(), "OTHER", &checked_by("TCP")).is_ok(),
        "it is in another cluster"
    );
}

#[test]
fn one_that_is_there_already_is_shown_and_bars_no_other_settings() {
    let mut node = off_limits();
    node.propose(Command::RegisterInstance { service: web(), instance: persistent(80) });
    assert_eq!(node.shown(), [(80, true)]);
    assert!(node.set("HTTP").is_ok());
}
