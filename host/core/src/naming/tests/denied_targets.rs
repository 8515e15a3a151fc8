//! Persistent instances at addresses that this node may not probe.

use super::*;
use crate::base::targets::{TargetAllowList, TargetDenied};

fn node_with_denied_network() -> TestNode {
    let targets = TargetAllowList::new(vec!["any".parse().unwrap(), "!10.0.0.0/8".parse().unwrap()]).unwrap();
    TestNode::new(NamingOptions { targets, ..NamingOptions::default() })
}

fn checked_by(kind: &str) -> ClusterSettings {
    let checker = CheckerSettings { kind: kind.into(), settings: BTreeMap::new() };
    ClusterSettings { checker, ..ClusterSettings::default() }
}

impl TestNode {
    fn prepare(&mut self, instance: Instance) -> Result<Instance, RegisterError> {
        self.step(|naming, now| naming.prepare_persistent(now, &web(), instance))
    }

    fn set_checker(&mut self, kind: &str) -> Result<(), TargetDenied> {
        let settings = checked_by(kind);
        self.naming.admit_checker(&web(), "DEFAULT", &settings)?;
        let cluster = "DEFAULT".to_owned();
        self.propose(Command::UpdateCluster { service: web(), ephemeral: false, cluster, settings });
        Ok(())
    }
}

#[test]
fn only_instances_that_would_be_probed_are_rejected() {
    let mut node = node_with_denied_network();
    let error = node.prepare(persistent(80)).unwrap_err();
    assert!(matches!(error, RegisterError::TargetDenied(TargetDenied { excluded: true, .. })), "{error}");
    assert!(node.prepare(Instance { ip: "192.168.0.1".into(), ..persistent(80) }).is_ok());
    assert!(
        node.prepare(Instance { ip: "db.example".into(), ..persistent(80) }).is_ok(),
        "checked when resolved"
    );
    node.register(at(80));
    assert_eq!(node.listed(), [(80, true)], "ephemeral instances are not probed");
}

#[test]
fn denied_address_is_accepted_until_checks_are_enabled() {
    let mut node = node_with_denied_network();
    node.propose(Command::CreateService { service: web(), metadata: ServiceMetadata::default() });
    node.set_checker("NONE").unwrap();
    node.register_persistent(persistent(80));
    assert!(node.set_checker("TCP").unwrap_err().excluded);
    assert!(
        node.naming.admit_checker(&web(), "OTHER", &checked_by("TCP")).is_ok(),
        "it is in another cluster"
    );
}

#[test]
fn existing_denied_instance_is_listed_and_does_not_block_settings() {
    let mut node = node_with_denied_network();
    node.propose(Command::RegisterInstance { service: web(), instance: persistent(80) });
    assert_eq!(node.listed(), [(80, true)]);
    assert!(node.set_checker("HTTP").is_ok());
}
