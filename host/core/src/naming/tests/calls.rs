//! The rules for who gets calls, on lists that are built by hand.

use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::model::instance::Instance;
use crate::model::listed::Listed;
use crate::model::service::{CheckerSettings, ClusterSettings, KEY_HIDE_FAILING, ServiceMetadata};
use crate::naming::{Calls, CheckNotes, ExclusionStep, InstanceQuery, Protection, ServiceSnapshot};
use crate::primary::{PrimaryRecord, RecordedServer};
use crate::verdicts::check_state::{CheckDetails, Coverage, Newcomer, Presence, Revisions};
use crate::verdicts::readiness::Readiness;
use std::collections::BTreeMap;
use std::sync::Arc;

const REVISION: &str = "1";
const CLIENT: InstanceQuery<'static> =
    InstanceQuery { clusters: "", healthy_only: false, enabled_only: true, protection: Protection::Nacos };
const GATEWAY: InstanceQuery<'static> = InstanceQuery { healthy_only: true, ..CLIENT };
const HIDDEN: Calls = Calls::Excluded(ExclusionStep::Failing);
const HELD_BACK: Calls = Calls::Excluded(ExclusionStep::HeldBack);

fn edited(mut instance: Instance, edit: impl FnOnce(&mut CheckDetails)) -> Instance {
    instance.check = instance.check.with(edit);
    instance
}

fn with_coverage(instance: Instance, edit: impl FnOnce(&mut Coverage)) -> Instance {
    edited(instance, |check| edit(check.local.coverage.as_mut().unwrap()))
}

/// Returns an instance that was in service before its check, and has no verdict yet.
fn pending(port: u16) -> Instance {
    let coverage = Coverage {
        revision: REVISION.into(),
        readiness: Readiness::HoldBack,
        hides_failures: true,
        single_primary: false,
        protect_threshold: 0.0,
    };
    edited(Instance::new("10.0.0.2", port), |check| check.local.coverage = Some(coverage))
}

fn passing(port: u16) -> Instance {
    edited(pending(port), |check| check.passed = Revisions::parse(REVISION))
}

fn failed(instance: Instance) -> Instance {
    edited(Instance { healthy: false, ..instance }, |check| check.failed = Revisions::parse(REVISION))
}

fn newcomer(port: u16, readiness: bool, has_failed: bool) -> Instance {
    let newcomer = Newcomer { revision: REVISION.into(), readiness, has_failed, reason: None };
    edited(pending(port), |check| check.newcomer = Some(newcomer))
}

fn list(instances: impl IntoIterator<Item = Instance>) -> ServiceSnapshot {
    let instances = instances.into_iter().map(Listed::from).collect();
    ServiceSnapshot { instances, ..ServiceSnapshot::empty(ServiceKey::new("", "", "web"), 1) }
}

fn with_threshold(list: ServiceSnapshot, protect_threshold: f32) -> ServiceSnapshot {
    let metadata = ServiceMetadata { protect_threshold, ..ServiceMetadata::default() };
    ServiceSnapshot { metadata: Some(Arc::new(metadata)), ..list }
}

fn calls(list: &ServiceSnapshot, query: &InstanceQuery<'_>) -> Vec<Calls> {
    list.decide(query).instances.iter().map(|one| one.calls).collect()
}

#[test]
fn without_probes_a_persistent_instance_stays_hidden_only_while_its_cluster_hides_failures() {
    for (kind, hides, expected) in [
        ("HTTP", "true", HIDDEN),
        ("HTTP", "false", Calls::ShownUnhealthy),
        ("NONE", "true", Calls::ShownUnhealthy),
    ] {
        let settings = ClusterSettings {
            checker: CheckerSettings { kind: kind.into(), settings: BTreeMap::new() },
            metadata: [(KEY_HIDE_FAILING, hides)].into_iter().collect(),
            ..ClusterSettings::default()
        };
        let metadata =
            ServiceMetadata { clusters: [("DEFAULT".into(), settings)].into(), ..Default::default() };
        let unprobed =
            |one| edited(Instance { ephemeral: false, ..one }, |check| check.local.coverage = None);
        let instances = [passing(1), failed(passing(2))].map(unprobed);
        let list = ServiceSnapshot { metadata: Some(Arc::new(metadata)), ..list(instances) };
        assert_eq!(calls(&list, &CLIENT), [Calls::Served, expected], "{kind}, hide-failing={hides}");
    }
}

#[test]
fn a_spared_instance_holds_back_a_newcomer_only_if_it_is_connected_and_takes_calls() {
    let spared = || failed(passing(1));
    let retained = edited(spared(), |check| check.local.presence = Presence::Retained);
    for (case, other, expected) in [
        ("connected", spared(), HELD_BACK),
        ("retained", retained, Calls::Served),
        ("without weight", Instance { weight: 0.0, ..spared() }, Calls::Served),
    ] {
        assert_eq!(
            calls(&list([other, newcomer(2, true, true)]), &CLIENT),
            [Calls::Spared, expected],
            "{case}"
        );
    }
}

#[test]
fn a_failing_server_of_unknown_role_is_spared_unless_another_server_may_be_the_primary() {
    let unknown = || failed(with_coverage(pending(1), |coverage| coverage.single_primary = true));
    let alone = list([unknown()]);
    assert!(alone.is_spared(&unknown()));

    // Its pass is of another revision, so it is no replacement.
    let primary = edited(pending(2), |check| {
        check.passed = Revisions::parse("0");
        check.has_role = true;
    });
    let beside_primary = list([unknown(), primary.clone()]);
    assert_eq!(calls(&beside_primary, &CLIENT), [HIDDEN, Calls::Served]);
    assert!(!beside_primary.is_spared(&unknown()) && !beside_primary.is_spared(&primary));
}

#[test]
fn only_a_failing_newcomer_that_gets_calls_is_unready() {
    let unready = |instances: &[Instance]| {
        let list = list(instances.to_vec());
        Vec::from_iter(list.decide(&CLIENT).instances.iter().map(|one| one.is_unready()))
    };
    assert_eq!(unready(&[newcomer(1, true, true), newcomer(2, true, false)]), [true, false]);
    assert_eq!(unready(&[newcomer(1, true, true), passing(2)]), [false, false], "it is held back");
}

#[test]
fn a_disabled_instance_counts_as_healthy_if_it_would_get_calls_once_enabled() {
    let disabled = |one| Instance { enabled: false, ..one };
    let elsewhere = Instance { cluster: "OTHER".into(), ..passing(5) };
    let list =
        list([passing(1), disabled(passing(2)), failed(passing(3)), disabled(failed(passing(4))), elsewhere]);
    let decision = list.decide(&InstanceQuery { clusters: "DEFAULT", ..CLIENT });
    let healthy = decision.instances.iter().filter(|one| one.is_effectively_healthy());
    assert_eq!(Vec::from_iter(healthy.map(|one| one.instance.port)), [1, 2]);
}

#[test]
fn only_the_threshold_of_a_binding_protects_a_query_for_healthy_instances() {
    let bound = || {
        let instances = [passing(1), failed(passing(2))];
        list(instances.map(|one| with_coverage(one, |coverage| coverage.protect_threshold = 0.5)))
    };
    let unset = with_threshold(bound(), 0.0);
    assert_eq!(unset.protect_threshold(), Some(0.5));
    assert_eq!(calls(&unset, &GATEWAY), [Calls::Served, Calls::Protected]);

    let own = with_threshold(bound(), 0.9);
    assert_eq!(own.protect_threshold(), Some(0.9));
    assert_eq!(calls(&own, &GATEWAY), [Calls::Served, Calls::Excluded(ExclusionStep::Unhealthy)]);
}

#[test]
fn a_query_for_healthy_instances_that_finds_none_evaluates_no_threshold() {
    let down = Instance { healthy: false, cluster: "OTHER".into(), ..Instance::new("10.0.0.3", 1) };
    // The spared instance is in a service cluster that is not requested.
    let list = with_threshold(list([failed(passing(1)), down]), 0.0);
    let query = InstanceQuery { clusters: "OTHER", ..GATEWAY };
    assert!(list.select(&query).instances.is_empty());
    assert!(list.decide(&query).threshold.is_none());
}

#[test]
fn a_failing_recorded_primary_stays_listed_as_unhealthy_if_nothing_else_is_listed() {
    let server = |port| failed(with_coverage(pending(port), |coverage| coverage.single_primary = true));
    let recorded = RecordedServer { server: server(2).metadata_id(), since: Millis(0) };
    let record = Arc::new(PrimaryRecord::from_parts(Some(recorded), BTreeMap::new(), false, 1));
    let with_record = |instances: [Instance; 2]| ServiceSnapshot {
        checks: CheckNotes::new(false, Some(record.clone()), false),
        ..list(instances.map(|one| edited(one, |check| check.has_role = true)))
    };
    assert_eq!(calls(&with_record([server(1), server(2)]), &CLIENT), [HIDDEN, Calls::ShownUnhealthy]);

    let disabled = with_record([server(1), Instance { enabled: false, ..server(2) }]);
    assert_eq!(calls(&disabled, &CLIENT), [HIDDEN, Calls::Excluded(ExclusionStep::Disabled)]);
}

#[test]
fn an_instance_without_a_verdict_replaces_a_regressed_one_unless_it_is_a_newcomer() {
    let regressed = Listed::from(failed(passing(1)));
    for (other, expected) in [(pending(2), 1), (newcomer(2, false, false), 0)] {
        let list = list([Instance::clone(&regressed), other]);
        assert_eq!(list.replacements(|one| one.port == 1).count_for(&regressed), expected);
    }
}
