//! Facts as instance metadata and metrics, and named checks.

use super::*;
use crate::base::scope::{Names, Scope};
use crate::checks::named_check::{CheckSource, NamedCheck};
use crate::verdicts::facts::{CHANGE_BURST, FactSelection};
use Outcome::{Failed, FailedNow, Inconclusive, Passed};

pub(super) fn pairs(pairs: &[(&str, &str)]) -> Metadata {
    pairs.iter().copied().collect()
}

pub(super) fn select(node: &mut TestNode, metadata: &[(&str, &str)]) {
    node.propose(Command::UpdateService {
        service: web(),
        ephemeral: false,
        protect_threshold: 0.0,
        metadata: pairs(metadata),
        selector: crate::model::service::Selector::None,
    });
}

pub(super) fn node(metadata: &[(&str, &str)], ports: &[u16]) -> TestNode {
    let mut node = TestNode::new(NamingOptions::default());
    select(&mut node, metadata);
    ports.iter().for_each(|port| node.register_persistent(persistent(*port)));
    node
}

/// Completes the next probe of the instance at `port`.
pub(super) fn check(node: &mut TestNode, port: u16, outcome: Outcome, facts: &[(&str, &str)]) {
    check_with_code(node, port, (outcome, "test"), facts);
}

pub(super) fn check_with_code(
    node: &mut TestNode,
    port: u16,
    (outcome, code): (Outcome, &str),
    facts: &[(&str, &str)],
) {
    let position = |node: &TestNode| node.probes.iter().position(|(_, job)| job.target.port == port);
    while position(node).is_none() {
        node.run_to(node.now.0 + 100);
    }
    let (_, job) = node.probes.remove(position(node).unwrap());
    let verdict = Verdict { facts: pairs(facts).to_vec(), ..Verdict::from_host(outcome, code, "") };
    node.step(|naming, now| {
        naming.complete_probe(
            now,
            job.id,
            ProbeReport { verdict, duration: Millis(1), state: None, is_shareable: false },
        )
    });
}

pub(super) fn listed(node: &TestNode, port: u16) -> Metadata {
    node.published[&web()].find(IP, port, "DEFAULT").unwrap().metadata.clone()
}

pub(super) fn role(node: &TestNode, port: u16) -> Option<String> {
    listed(node, port).get("muster.fact.role").map(str::to_owned)
}

pub(super) const ROLE: &[(&str, &str)] = &[("muster.facts", "role")];
pub(super) const PRIMARY: &[(&str, &str)] = &[("role", "primary"), ("version", "15.1.0")];
pub(super) const REPLICA: &[(&str, &str)] = &[("role", "replica")];

#[test]
fn only_selected_facts_are_published_and_unchanged_ones_cause_no_write() {
    let mut node = node(ROLE, &[1]);
    check(&mut node, 1, Passed, PRIMARY);
    assert_eq!(listed(&node, 1), pairs(&[("muster.fact.role", "primary")]));
    let revision = node.published[&web()].revision;
    (0..20).for_each(|_| check(&mut node, 1, Passed, PRIMARY));
    assert_eq!(node.published[&web()].revision, revision);

    select(&mut node, &[]);
    check(&mut node, 1, Passed, PRIMARY);
    assert_eq!(listed(&node, 1), Metadata::new());
    assert!(!node.rows.0.keys().any(|key| matches!(key, RowKey::Overlay(..))));
}

#[test]
fn dead_primary_loses_its_role_together_with_its_health() {
    let mut node = node(ROLE, &[1]);
    check(&mut node, 1, Passed, PRIMARY);
    for _ in 0..2 {
        check(&mut node, 1, Failed, &[]);
        assert_eq!((node.listed()[0].1, role(&node, 1).as_deref()), (true, Some("primary")));
    }
    check(&mut node, 1, Failed, &[]);
    assert_eq!((node.listed()[0].1, role(&node, 1)), (false, None));
    check(&mut node, 1, Failed, REPLICA);
    assert_eq!(role(&node, 1).as_deref(), Some("replica"), "a failed check may still know the role");
}

#[test]
fn inconclusive_primary_is_marked_stale_and_yields_only_to_a_confirmed_one() {
    let mut node = node(ROLE, &[1, 2]);
    check(&mut node, 1, Passed, PRIMARY);
    check(&mut node, 2, Passed, REPLICA);
    (0..10).for_each(|_| check(&mut node, 1, Inconclusive, &[]));
    assert_eq!(listed(&node, 1), pairs(&[("muster.fact.role", "primary"), ("muster.facts.stale", "true")]));
    check(&mut node, 2, Passed, PRIMARY);
    check(&mut node, 1, Inconclusive, &[]);
    assert_eq!((listed(&node, 1), node.listed()[0].1), (Metadata::new(), true));
    check(&mut node, 1, Passed, REPLICA);
    assert_eq!(listed(&node, 1), pairs(&[("muster.fact.role", "replica")]));
}

#[test]
fn broken_plugin_leaves_a_primary() {
    let mut node = node(ROLE, &[1, 2]);
    [1, 2].into_iter().for_each(|port| check(&mut node, port, Passed, PRIMARY));
    [1, 2].repeat(10).into_iter().for_each(|port| check(&mut node, port, Inconclusive, &[]));
    assert!(role(&node, 1).is_some() || role(&node, 2).is_some());
}

#[test]
fn changing_number_is_written_once_a_minute_and_does_not_delay_the_role() {
    let mut node = node(&[("muster.facts", "role,lag")], &[1]);
    let mut seen = BTreeSet::new();
    for lag in 0..300 {
        check(&mut node, 1, Passed, &[("role", "replica"), ("lag", &lag.to_string())]);
        seen.insert(listed(&node, 1).get("muster.fact.lag").unwrap().to_owned());
    }
    assert!((4..=node.now.0 / 60_000 + 1).contains(&(seen.len() as u64)), "{seen:?} in {}", node.now);
    check(&mut node, 1, Passed, PRIMARY);
    assert_eq!(listed(&node, 1), pairs(&[("muster.fact.role", "primary")]));
}

#[test]
fn flapping_text_is_withdrawn_rather_than_outdated() {
    let mut node = node(ROLE, &[1]);
    let mut changes = 0;
    for value in ["primary", "replica"].repeat(150) {
        let before = role(&node, 1);
        check(&mut node, 1, Passed, &[("role", value)]);
        assert!(role(&node, 1).is_none_or(|role| role == value));
        changes += u64::from(role(&node, 1) != before);
    }
    assert!(changes <= CHANGE_BURST + 2 * (node.now.0 / 60_000 + 1), "{changes} in {}", node.now);
    (0..61).for_each(|_| check(&mut node, 1, Passed, PRIMARY));
    assert_eq!(role(&node, 1).as_deref(), Some("primary"));
}

#[test]
fn clients_can_neither_set_nor_remove_a_fact() {
    let mut node = node(ROLE, &[1]);
    let forged = pairs(&[("muster.fact.role", "primary"), ("muster.facts.stale", "true"), ("zone", "a")]);
    node.register_persistent(Instance { metadata: forged.clone(), ..persistent(2) });
    assert_eq!(listed(&node, 2), pairs(&[("zone", "a")]));

    check(&mut node, 1, Passed, REPLICA);
    let (service, metadata_id) = (web(), at(1).metadata_id());
    let batch =
        |edit| Command::BatchMetadata { service: web(), metadata_ids: vec![at(1).metadata_id()], edit };
    let overlay = Some(Overlay { metadata: forged.clone(), ..Overlay::default() });
    for command in [
        Command::SetOverlay { service: web(), metadata_id: metadata_id.clone(), overlay },
        Command::PatchOverlay {
            service,
            metadata_id,
            enabled: None,
            weight: None,
            metadata: Some(forged.clone()),
        },
        batch(MetadataEdit::Put(forged)),
        batch(MetadataEdit::Remove(vec!["muster.fact.role".into()])),
        Command::RegisterInstance { service: web(), instance: Instance { weight: 2.0, ..persistent(1) } },
    ] {
        node.propose(command);
        assert_eq!(listed(&node, 1), pairs(&[("muster.fact.role", "replica"), ("zone", "a")]));
    }
}

#[test]
fn disabling_the_check_withdraws_facts_and_samples() {
    let mut node = node(&[("muster.facts", "role"), ("muster.metrics", "role")], &[1]);
    check(&mut node, 1, Passed, PRIMARY);
    assert_eq!(node.naming.view().fact_samples().samples.len(), 1);
    node.propose(set_checker("NONE"));
    node.run_to(node.now.0 + 10_000);
    assert_eq!((role(&node, 1), node.naming.view().fact_samples().samples.len()), (None, 0));
}

#[test]
fn metrics_follow_every_verdict_with_bounded_label_values() {
    let mut node = node(&[("muster.metrics", "lag,token")], &[1]);
    let mut labels = BTreeSet::new();
    for lag in 0..40 {
        check(&mut node, 1, Passed, &[("lag", &lag.to_string()), ("token", &format!("t{lag}")), ("x", "1")]);
        let values: Vec<_> = node.naming.view().fact_samples().samples.into_values().collect();
        let [FactValue::Number(number), FactValue::Text(text)] = &values[..] else { panic!("{values:?}") };
        assert_eq!(*number, f64::from(lag));
        labels.insert(text.clone());
    }
    assert_eq!((labels.len(), labels.contains("other"), listed(&node, 1)), (17, true, Metadata::new()));
    check(&mut node, 1, FailedNow, &[]);
    assert_eq!(node.naming.view().fact_samples(), FactSamples::default());
}

fn settings(kind: &str) -> ClusterSettings {
    let checker = CheckerSettings { kind: kind.into(), ..CheckerSettings::default() };
    ClusterSettings { checker, ..ClusterSettings::default() }
}

fn set_checker(kind: &str) -> Command {
    Command::UpdateCluster {
        service: web(),
        ephemeral: false,
        cluster: "DEFAULT".into(),
        settings: settings(kind),
    }
}

/// Binds a check named after its type to each service pattern.
fn bound(bindings: &[(&str, &str)]) -> CheckRules {
    let rule = |(pattern, kind): &(&str, &str)| CheckRule {
        scope: Scope { service: Names::patterns([*pattern]), ..Scope::default() },
        overrides: CheckOverrides { check: Some((*kind).into()), ..CheckOverrides::default() },
    };
    let facts = FactSelection { metadata: ["role".to_owned()].into(), ..FactSelection::default() };
    let named = |(_, kind): &(&str, &str)| {
        ((*kind).to_owned(), NamedCheck { settings: settings(kind), facts: facts.clone() })
    };
    CheckRules::new(bindings.iter().map(rule).collect()).with_checks(bindings.iter().map(named).collect())
}

#[test]
fn exact_name_beats_longer_pattern_beats_shorter_pattern() {
    let rules = bound(&[("db-1", "A"), ("db-1*", "B"), ("db-*", "C")]);
    let kind = |name| rules.select(&ServiceKey::new("", "", name), &at(80), None).settings.checker.kind;
    assert_eq!(["db-1", "db-12", "db-2", "web"].map(kind), ["A", "B", "C", "TCP"]);
}

#[test]
fn check_set_through_the_api_overrides_the_named_one_until_it_is_removed() {
    let mut node =
        TestNode::new(NamingOptions { rules: bound(&[("w*", "REDIS")]), ..NamingOptions::default() });
    node.register_persistent(persistent(1));
    let explained = |node: &TestNode| {
        let found = node.naming.view().explain(node.now, &web(), IP, 1).unwrap();
        (found.checker.unwrap(), found.check_source)
    };
    let named = CheckSource::Named { name: "REDIS".into(), rule: "settings: service=w*".into() };
    assert_eq!(explained(&node), ("REDIS".into(), named.clone()));
    check(&mut node, 1, Passed, PRIMARY);
    assert_eq!(role(&node, 1).as_deref(), Some("primary"));

    node.propose(set_checker("HTTP"));
    assert_eq!(explained(&node), ("HTTP".into(), CheckSource::Api { overrides: Some("REDIS".into()) }));
    node.propose(Command::RemoveCluster { service: web(), cluster: "DEFAULT".into() });
    assert_eq!(explained(&node), ("REDIS".into(), named));
}

#[test]
fn named_check_covers_ephemeral_instances() {
    let mut node =
        TestNode::new(NamingOptions { rules: bound(&[("w*", "REDIS")]), ..NamingOptions::default() });
    node.register(at(1));
    run_until_probe(&mut node);
    assert_eq!(node.probes[0].1.checker.kind, "REDIS");
}
