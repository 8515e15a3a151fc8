use super::*;
use crate::access::audit::{AuditEntry, health_transition};
use crate::base::scope::{Names, Scope};
use crate::model::instance::Cause;
use crate::naming::ServiceSnapshot;
use crate::{Instance, Metadata, Millis, ServiceKey};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

const START: Millis = Millis(1_000 * BUCKET.0);

fn key() -> ServiceKey {
    ServiceKey::new("prod", "", "orders")
}

fn instance(port: u16, healthy: bool) -> Instance {
    Instance { healthy, ..Instance::new("127.0.0.1", port) }
}

fn snapshot(key: ServiceKey, instances: &[Instance]) -> Arc<ServiceSnapshot> {
    let instances = instances.iter().cloned().map(Into::into).collect();
    Arc::new(ServiceSnapshot { instances, ..ServiceSnapshot::empty(key, 1) })
}

#[derive(Default)]
struct Observer {
    now: Millis,
    tracker: ServiceTracker,
    history: HealthHistory,
    reasons: CheckReasons,
}

impl Observer {
    fn new(instances: &[Instance]) -> Self {
        let mut this = Self { now: START, ..Self::default() };
        this.tracker.start(START, snapshot(key(), instances), &mut this.history);
        this
    }

    fn observe(&mut self, instances: &[Instance], lost: &[(u16, Cause)]) -> Vec<Event> {
        let lost = lost.iter().map(|(port, cause)| (Arc::new(instance(*port, true)), *cause)).collect();
        let update = ServiceUpdate { snapshot: Some(snapshot(key(), instances)), lost };
        let reason = |instance: &Instance| self.reasons.take(&key(), instance);
        self.tracker.observe(self.now, (&key(), &update), reason, &mut self.history)
    }

    /// Returns the kind and cause of each event.
    fn kinds(&mut self, instances: &[Instance], lost: &[(u16, Cause)]) -> String {
        let show = |event: &Event| match event.cause() {
            Some(cause) => format!("{}:{cause:?}", event.kind.as_str()),
            None => event.kind.as_str().to_owned(),
        };
        self.observe(instances, lost).iter().map(show).collect::<Vec<_>>().join(" ")
    }

    fn bars(&self) -> String {
        self.history.service(&key()).strip(self.now).bars
    }
}

#[test]
fn initial_state_causes_no_events_and_earlier_time_is_unknown() {
    let instances = [instance(1, true), instance(2, false)];
    let mut observer = Observer::new(&instances);
    assert_eq!(observer.kinds(&instances, &[]), "");
    let strip = observer.history.instance(&key(), &instances[0]).strip(START + BUCKET);
    let expected =
        json!({"bars": "?".repeat(46) + "hh", "state": "healthy", "since": START, "sinceExact": false});
    assert_eq!(json!(strip), expected);
    assert_eq!(observer.history.service(&key()).state(), HealthState::Degraded);
}

#[test]
fn check_failure_has_the_reason_from_the_health_log() {
    let mut observer = Observer::new(&[instance(1, true)]);
    let changes = vec![health_transition(&key(), "127.0.0.1:1", false, "http.status HTTP 503")];
    let entry = AuditEntry { at: START, actor: Default::default(), note: "".into(), changes, omitted: 0 };
    observer.reasons.record(START, &entry);
    let events = observer.observe(&[instance(1, false)], &[]);
    assert_eq!(
        events.iter().map(Event::summary).collect::<Vec<_>>(),
        [
            "Instance 127.0.0.1:1 of orders (prod/DEFAULT_GROUP) is unhealthy: HTTP 503; 0 of 1 healthy",
            "Service orders (prod/DEFAULT_GROUP) has no healthy instance left: HTTP 503; 0 of 1 healthy"
        ]
    );
    let expected = Transition {
        at: START,
        instance: Some(InstanceAddress { ip: "127.0.0.1".into(), port: 1, cluster: "DEFAULT".into() }),
        state: HealthState::Unhealthy,
        cause: Cause::Check,
        reason: Some(Reason::new("http.status", "HTTP 503")),
        counts: Counts { healthy: 0, total: 1 },
        before: (1, Millis(0)),
    };
    assert_eq!(observer.history.transitions(&key()).collect::<Vec<_>>(), [&expected]);
    assert_eq!(observer.kinds(&[instance(1, true)], &[]), "instance.healthy:Heartbeat service.up:Heartbeat");
}

#[test]
fn lost_instance_is_unhealthy_and_a_deregistered_one_is_not() {
    let mut observer = Observer::new(&[instance(1, true), instance(2, true)]);
    assert_eq!(observer.kinds(&[instance(1, true)], &[]), "instance.removed:Request");
    assert!(observer.bars().ends_with("?h"));
    assert_eq!(
        observer.kinds(&[], &[(1, Cause::Connection)]),
        "instance.unhealthy:Connection instance.removed:Connection service.down:Connection"
    );
    assert!(observer.bars().ends_with("?u"));
    assert_eq!(
        observer.kinds(&[instance(1, true)], &[]),
        "instance.added instance.healthy:Request service.up:Request"
    );
    assert!(observer.bars().ends_with("?w"));
    // The client reconnected before the next observation.
    assert_eq!(observer.kinds(&[instance(1, true)], &[(1, Cause::Connection)]), "");
}

#[test]
fn history_has_the_expiry_of_an_instance_and_the_earlier_count_only_since_it_was_reached() {
    let mut observer = Observer::new(&[instance(1, true)]);
    for (second, lost) in [(Some(true), None), (Some(false), None), (None, Some((2, Cause::Heartbeat)))] {
        observer.now = observer.now + Millis(10);
        let instances: Vec<_> =
            [instance(1, true)].into_iter().chain(second.map(|healthy| instance(2, healthy))).collect();
        observer.observe(&instances, lost.as_slice());
    }
    let of_instances = observer.history.transitions(&key()).filter(|one| one.instance.is_some());
    assert_eq!(
        of_instances.map(|one| (one.state, one.before)).collect::<Vec<_>>(),
        [(HealthState::Unknown, (1, Millis(10))), (HealthState::Unhealthy, (2, Millis(10)))]
    );
}

#[test]
fn disabling_the_last_healthy_instance_takes_the_service_down() {
    let mut observer = Observer::new(&[instance(1, true), instance(2, false)]);
    let instances = [Instance { enabled: false, ..instance(1, true) }, instance(2, false)];
    assert_eq!(observer.kinds(&instances, &[]), "instance.changed service.down:Request");
    assert_eq!(observer.history.transitions(&key()).next().unwrap().instance, None);
}

#[test]
fn strip_covers_24_hours() {
    let mut observer = Observer::new(&[instance(1, true)]);
    for (buckets, healthy) in [(2, false), (0, true), (2, false), (2, true)] {
        observer.now = observer.now + Millis(buckets * BUCKET.0 + 1);
        observer.observe(&[instance(1, healthy)], &[]);
    }
    assert_eq!(observer.bars(), "?".repeat(41) + "hhwhuuw");
    observer.now = observer.now + Millis(47 * BUCKET.0);
    assert_eq!(observer.bars(), format!("w{}", "h".repeat(47)));
    assert!(!observer.history.service(&key()).was_unhealthy(observer.now + BUCKET));
}

#[test]
fn flapping_service_keeps_its_latest_transitions() {
    let mut observer = Observer::new(&[instance(1, true)]);
    for round in 0..2_000 {
        observer.now = START + Millis(round);
        observer.observe(&[instance(1, round % 2 == 1)], &[]);
    }
    let times: Vec<_> =
        observer.history.transitions(&key()).map(|transition| transition.at.since(START).0).collect();
    assert_eq!(times, (1_500..2_000).rev().collect::<Vec<_>>());
}

#[test]
fn filter_selects_by_pattern_and_reveals_only_selected_metadata() {
    let with = |role: &str, token: &str| {
        let metadata = Metadata::from([("role".into(), role.into()), ("token".into(), token.into())]);
        [Instance { metadata, ..instance(1, true) }]
    };
    let patterns = |text: &str| Names::patterns([text]);
    let filter = EventFilter {
        kinds: [EventKind::InstanceMetadata].into(),
        scope: Scope { service: patterns("ord*"), ..Scope::default() },
        metadata_keys: patterns("role"),
    };
    let mut observer = Observer::new(&with("replica", "a"));
    assert_eq!(filter.select(&observer.observe(&with("replica", "b"), &[])[0]), None);
    let event = observer.observe(&with("primary", "c"), &[]).remove(0);
    assert!(filter.select(&event).unwrap().summary().ends_with("changed: role from replica to primary"));
    let with_fact = |role: &str| {
        [Instance {
            metadata: Metadata::from([("muster.fact.role".into(), role.into())]),
            ..instance(1, true)
        }]
    };
    let failover = Observer::new(&with_fact("replica")).observe(&with_fact("primary"), &[]).remove(0);
    assert_eq!(filter.select(&failover), Some(failover), "a fact matches by its name");
    let scope = Scope { namespace: patterns("test"), ..Scope::default() };
    assert_eq!(EventFilter { scope, ..filter }.select(&event), None);
}

#[test]
fn member_is_down_only_after_it_was_seen_serving() {
    use HealthState::{Degraded, Healthy, Unhealthy, Unknown};
    let mut history = HealthHistory::default();
    let states = [Unknown, Unhealthy, Healthy, Degraded, Unhealthy, Unknown, Unhealthy, Healthy, Healthy];
    let events = states
        .into_iter()
        .flat_map(|state| history.observe_members(START, &BTreeMap::from([("a:1", state)])));
    let alerts: Vec<_> =
        events.map(|event| event.kind).enumerate().filter(|(_, kind)| !kind.is_routine()).collect();
    assert_eq!(alerts, [(4, EventKind::MemberDown), (7, EventKind::MemberUp)]);
    assert_eq!(history.observe_members(START, &BTreeMap::new()).len(), 1);
    assert_eq!(history.member("a:1"), Track::default());
}

#[test]
fn bursts_are_merged_only_as_far_as_needed() {
    let merged = |services: u16, instances: u16| -> Vec<Value> {
        let (mut tracker, mut history) = (ServiceTracker::default(), HealthHistory::default());
        let instances: Vec<_> = (0..instances).map(|port| instance(port, true)).collect();
        let mut events = Vec::new();
        for service in (0..services).map(|number| ServiceKey::new("prod", "G", &format!("s{number}"))) {
            let update =
                ServiceUpdate { snapshot: Some(snapshot(service.clone(), &instances)), lost: Vec::new() };
            events.extend(tracker.observe(Millis(5), (&service, &update), |_| None, &mut history));
        }
        coalesce(&events.iter().collect::<Vec<_>>(), 100).iter().map(|event| json!(event)).collect()
    };
    assert_eq!(merged(2, 50).len(), 100);
    let by_service = json!({"at": 5, "kind": "instance.added", "count": 10_000, "namespaceId": "prod",
        "groupName": "G", "serviceName": "s0", "healthy": 10_000, "total": 10_000});
    assert_eq!(merged(1, 10_000), [by_service]);
    assert_eq!(
        merged(1_000, 10),
        [json!({"at": 5, "kind": "instance.added", "count": 10_000, "namespaceId": "prod"})]
    );
}

#[test]
fn disconnect_is_readable_by_older_members() {
    use crate::cluster::{PublicationState, RemovalReason};
    assert_eq!(json!(PublicationState::Removed(RemovalReason::Disconnected)), json!({"gone": "withdrawn"}));
}

#[test]
fn service_that_declares_a_single_primary_reports_none_and_several() {
    let mut observer = Observer::new(&[]);
    let mut observe = |is_declared: bool, roles: [&str; 2]| {
        let instances = [1, 2].into_iter().zip(roles).map(|(port, role)| {
            let pairs = role.split(' ').zip(["muster.fact.role", "muster.facts.stale"]);
            let metadata = pairs.filter(|_| !role.is_empty()).map(|(value, key)| (key, value)).collect();
            Instance { metadata, ..instance(port, true) }.into()
        });
        let metadata = Metadata::from_iter([("muster.single-primary", is_declared.to_string())]);
        let metadata =
            Some(Arc::new(crate::model::service::ServiceMetadata { metadata, ..Default::default() }));
        let snapshot =
            ServiceSnapshot { instances: instances.collect(), metadata, ..ServiceSnapshot::empty(key(), 1) };
        let update = ServiceUpdate { snapshot: Some(Arc::new(snapshot)), lost: Vec::new() };
        let events = observer.tracker.observe(START, (&key(), &update), |_| None, &mut observer.history);
        let summaries =
            events.iter().filter(|event| event.kind.as_str().contains("primar")).map(Event::summary);
        summaries.collect::<String>().replace("Service orders (prod/DEFAULT_GROUP) ", "")
    };
    assert_eq!(observe(false, ["primary", "primary"]), "");
    assert_eq!(observe(true, ["replica", ""]), "", "a first check is pending");
    assert_eq!(observe(true, ["replica", "primary"]), "");
    assert_eq!(observe(true, ["primary", "primary"]), "has more than one primary: 127.0.0.1:1, 127.0.0.1:2");
    assert_eq!(observe(true, ["primary true", ""]), "has no confirmed primary");
    assert_eq!(observe(true, ["replica", "replica"]), "");
    assert_eq!(observe(true, ["primary", "replica"]), "has one primary again: 127.0.0.1:1");
}
