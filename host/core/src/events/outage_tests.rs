//! The ways in which a service stops, in virtual time.

use super::*;
use crate::model::instance::Cause;
use crate::model::service::{KEY_EMPTY_BY, KEY_MAY_BE_EMPTY, KEY_RETIRED_AT, ServiceMetadata};
use crate::naming::ServiceState::{Down, Idle, Starting, Working};
use crate::naming::{ServiceSnapshot, ServiceState};
use crate::verdicts::check_state::{Coverage, Newcomer, Revisions};
use crate::{Instance, Millis, ServiceKey};
use std::sync::Arc;

const HOUR: u64 = 3_600;
const STOPPED: &str = "Service orders (prod/DEFAULT_GROUP) was stopped";

fn key() -> ServiceKey {
    ServiceKey::new("prod", "", "orders")
}

fn working(port: u16) -> Instance {
    Instance::new("127.0.0.1", port)
}

fn failing(port: u16) -> Instance {
    let check = working(port).check.with(|check| check.failed = Revisions::parse("a"));
    Instance { healthy: false, check, ..working(port) }
}

/// Returns an instance whose heartbeats have stopped.
fn silent(port: u16) -> Instance {
    Instance { healthy: false, ..working(port) }
}

/// Returns a newcomer under `--readiness` that answers 503.
fn unready(port: u16) -> Instance {
    let check = working(port).check.with(|check| {
        let reason = Some("http.status status 503".into());
        check.newcomer = Some(Newcomer { revision: "a".into(), readiness: true, has_failed: true, reason });
        check.local.coverage = Some(Coverage {
            revision: "a".into(),
            readiness: crate::verdicts::readiness::Readiness::Full,
            hides_failures: true,
            single_primary: false,
            protect_threshold: 0.0,
        });
    });
    Instance { check, ..working(port) }
}

#[derive(Default)]
struct Story {
    now: Millis,
    tracker: ServiceTracker,
    history: HealthHistory,
    instances: Vec<Instance>,
    metadata: ServiceMetadata,
    /// The summaries of `service.down`.
    messages: Vec<String>,
    /// The number of `service.up`.
    recoveries: usize,
}

impl Story {
    fn new(instances: &[Instance]) -> Self {
        let mut story = Self { now: Millis::from_secs(1_000_000), ..Self::default() };
        story.set(instances);
        story
    }

    fn snapshot(&self) -> Arc<ServiceSnapshot> {
        let instances = self.instances.iter().cloned().map(Into::into).collect();
        let metadata = Some(Arc::new(self.metadata.clone()));
        Arc::new(ServiceSnapshot { instances, metadata, ..ServiceSnapshot::empty(key(), 1) })
    }

    fn record(&mut self, events: &[Event]) {
        let down = events.iter().filter(|event| event.kind == EventKind::ServiceDown);
        self.messages.extend(down.map(Event::summary));
        self.recoveries += events.iter().filter(|event| event.kind == EventKind::ServiceUp).count();
    }

    /// Replaces the instances. Those that go were `lost`, or else deregistered.
    fn change(&mut self, instances: &[Instance], lost: Option<Cause>) -> &mut Self {
        let old = std::mem::replace(&mut self.instances, instances.to_vec());
        let lost = old.into_iter().filter_map(|one| Some((Arc::new(one), lost?))).collect();
        let update = ServiceUpdate { snapshot: Some(self.snapshot()), lost };
        let events = self.tracker.observe(self.now, (&key(), &update), |_| None, &mut self.history);
        self.record(&events);
        self
    }

    fn set(&mut self, instances: &[Instance]) -> &mut Self {
        self.change(instances, None)
    }

    fn kill(&mut self) -> &mut Self {
        self.change(&[], Some(Cause::Connection))
    }

    fn wait(&mut self, seconds: u64) -> &mut Self {
        for _ in 0..seconds {
            self.now = self.now + Millis::from_secs(1);
            for service in self.tracker.take_overdue(self.now, &mut self.history) {
                let events = self.tracker.review(self.now, &service, &mut self.history);
                self.record(&events);
            }
        }
        self
    }

    fn adopt(&mut self, shared: SharedOutages) -> &mut Self {
        self.adopt_all(vec![shared])
    }

    fn adopt_all(&mut self, peers: Vec<SharedOutages>) -> &mut Self {
        for service in self.history.adopt_outages(self.now, peers) {
            let events = self.tracker.review(self.now, &service, &mut self.history);
            self.recoveries += events.iter().filter(|event| event.kind == EventKind::ServiceUp).count();
        }
        self
    }

    /// Returns the member's next process, which starts at `now` and finds `instances`.
    fn restarted(&self, now: Millis, instances: &[Instance]) -> Self {
        let saved = serde_json::to_string(&self.history.save_outages()).unwrap();
        let mut next = Self { now, instances: instances.to_vec(), ..Self::default() };
        next.history.restore_outages(serde_json::from_str(&saved).unwrap());
        next.tracker.start(now, next.snapshot(), &mut next.history);
        next
    }

    /// Does what `service retire --keep` does.
    fn keep(&mut self) -> &mut Self {
        let pairs = [(KEY_MAY_BE_EMPTY, "true"), (KEY_RETIRED_AT, &*self.now.0.to_string())];
        self.metadata.metadata = pairs.into_iter().collect();
        self.set(&self.instances.clone())
    }

    /// Returns the state with subscribers, and without. The critical alert counts the second.
    fn states(&self) -> [ServiceState; 2] {
        let states = self.history.states(self.now, true);
        [true, false].map(|is_subscribed| states.of(&self.snapshot(), is_subscribed))
    }
}

#[test]
fn failure_outlasts_the_deregistration_or_the_forced_drain_of_the_last_instance() {
    for rest in [vec![], vec![Instance { enabled: false, ..failing(1) }]] {
        let mut story = Story::new(&[working(1)]);
        story.set(&[failing(1)]).wait(10).set(&rest);
        assert_eq!(story.wait(HOUR - 1).states(), [Down, Down]);
        assert_eq!(story.wait(22 * HOUR).states(), [Down, Idle]);
        assert_eq!(story.messages.len(), 1);
        assert_eq!(story.wait(2 * HOUR).states(), [Idle, Idle]);
    }
}

#[test]
fn short_failure_while_shutting_down_is_a_stop() {
    let mut story = Story::new(&[working(1)]);
    assert_eq!(story.set(&[failing(1)]).wait(8).set(&[]).states(), [Down, Idle]);

    let mut rolling = Story::new(&[working(1)]);
    rolling.set(&[failing(1), working(2)]).wait(8).set(&[working(2)]);
    assert_eq!((rolling.states(), rolling.messages.len()), ([Working; 2], 0));
}

#[test]
fn service_that_was_first_seen_down_is_an_outage_for_subscribers_after_its_stop() {
    let mut story = Story::new(&[silent(1)]);
    assert_eq!(story.wait(1).set(&[]).states(), [Down, Idle]);
    assert_eq!(story.wait(HOUR).states(), [Idle, Idle]);
}

#[test]
fn service_stays_down_until_the_departure_of_its_last_instance_is_observed() {
    let mut story = Story::new(&[working(1)]);
    // Readers get a snapshot before the tracker does.
    story.set(&[failing(1)]).wait(10).instances.clear();
    assert_eq!(story.states(), [Down, Down]);
}

#[test]
fn stop_is_an_outage_only_for_subscribers_and_for_an_hour() {
    let mut story = Story::new(&[working(1)]);
    assert_eq!(story.set(&[]).wait(HOUR - 1).states(), [Down, Idle]);
    assert_eq!(story.wait(1).states(), [Idle, Idle]);
    assert_eq!(story.messages, [STOPPED]);
}

#[test]
fn start_after_a_stop_has_the_grace_once() {
    let mut warm_up = Story::new(&[working(1)]);
    assert_eq!(warm_up.set(&[]).wait(20).set(&[unready(2)]).wait(100).states(), [Down, Starting]);
    assert_eq!(warm_up.set(&[working(2)]).messages, [STOPPED]);

    let mut broken = Story::new(&[working(1)]);
    broken.set(&[]).wait(20);
    let rounds = [2, 3, 4, 5, 6, 7].map(|port| {
        let running = broken.set(&[unready(port)]).wait(28).states()[1];
        [running, broken.set(&[]).wait(2).states()[1]]
    });
    assert_eq!(rounds[..4], [[Starting, Idle]; 4]);
    assert_eq!(rounds[4..], [[Down, Down]; 2]);
    assert!(broken.messages.len() == 2 && broken.messages[1].ends_with("status 503; 0 of 1 healthy"));
}

#[test]
fn broken_release_without_a_gap_is_down_at_once() {
    let mut story = Story::new(&[working(1)]);
    assert_eq!(story.set(&[unready(2), unready(3)]).states(), [Down, Down]);
    assert!(story.messages[0].ends_with("has no healthy instance left: status 503; 0 of 2 healthy"));
}

#[test]
fn hourly_job_that_never_passes_raises_no_alert() {
    let mut story = Story::new(&[]);
    for _ in 0..3 {
        assert_eq!(story.set(&[unready(1)]).wait(30).states()[1], Starting);
        assert_eq!(story.set(&[]).wait(HOUR - 30).states()[1], Idle);
    }
}

#[test]
fn job_that_does_not_deregister_has_failed_unless_it_may_be_empty() {
    let over_grpc = |story: &mut Story| story.kill().states();
    // Its check fails before its heartbeats are missed.
    let over_http = |story: &mut Story| {
        story
            .set(&[failing(1)])
            .wait(14)
            .set(&[silent(1)])
            .wait(20)
            .change(&[], Some(Cause::Heartbeat))
            .states()
    };
    for end in [over_grpc, over_http] {
        assert_eq!(end(&mut Story::new(&[working(1)])), [Down, Down]);
        assert_eq!(end(Story::new(&[working(1)]).keep()), [Idle, Idle]);
    }
}

#[test]
fn old_crash_is_not_critical_and_the_next_start_has_the_grace() {
    let mut story = Story::new(&[working(1)]);
    assert_eq!(story.kill().wait(2 * HOUR).states(), [Down, Idle]);
    assert_eq!(story.set(&[unready(2)]).wait(119).states(), [Down, Starting]);
    // Each emptying restarts the hour, so a crash loop stays down.
    assert_eq!(story.set(&[]).states(), [Down, Down]);
}

#[test]
fn keep_excuses_no_failed_check_but_another_retirement_does() {
    let mut story = Story::new(&[working(1)]);
    assert_eq!(story.keep().set(&[failing(1)]).wait(10).kill().states(), [Down, Down]);
    story.metadata.protect_threshold = 0.5;
    assert_eq!(story.set(&[]).wait(5).states(), [Down, Down]);
    assert_eq!(story.keep().states(), [Idle, Idle]);
    assert_eq!(story.history.losses().count(), 0);

    // A later failure is reported anew.
    assert_eq!(story.wait(200).set(&[unready(2)]).wait(120).states(), [Down, Down]);
    assert_eq!(story.messages.len(), 2);
}

#[test]
fn deadline_covers_a_failure_and_no_later_one() {
    let mut story = Story::new(&[failing(1)]);
    let deadline = (story.now + Millis::from_secs(600)).0.to_string();
    story.metadata.metadata = [(KEY_MAY_BE_EMPTY, "true"), (KEY_EMPTY_BY, &*deadline)].into_iter().collect();
    assert_eq!(story.wait(60).kill().states(), [Idle, Idle]);
    assert_eq!(story.set(&[working(1)]).wait(600).kill().states(), [Down, Down]);
}

#[test]
fn retirement_counts_although_a_deletion_hides_it_from_the_observer() {
    let mut story = Story::new(&[working(1)]);
    let deadline = story.kill().now.0.to_string();
    let metadata = [(KEY_MAY_BE_EMPTY, "true"), (KEY_EMPTY_BY, &*deadline)].into_iter().collect();
    assert_eq!(story.history.losses().count(), 1);
    story.history.follow_service_row(&key(), &ServiceMetadata { metadata, ..ServiceMetadata::default() });
    assert_eq!(story.history.losses().count(), 0);
    story.tracker.observe(story.now, (&key(), &ServiceUpdate::default()), |_| None, &mut story.history);
    assert_eq!((story.states(), story.history.losses().count()), ([Idle; 2], 0));
}

#[test]
fn orderly_stop_ends_the_incident_about_an_earlier_loss() {
    let mut story = Story::new(&[working(1), working(2)]);
    assert_eq!(story.wait(60).change(&[working(2)], Some(Cause::Connection)).history.losses().count(), 1);
    assert_eq!(story.wait(60).set(&[]).history.losses().count(), 0);
}

#[test]
fn restarted_member_agrees_that_a_service_has_failed() {
    // The deregistration comes before or after the restarted member has taken the outage of its peer.
    for adopts_first in [true, false] {
        let mut peer = Story::new(&[working(1)]);
        peer.set(&[failing(1)]).wait(20);
        let mut restarted = Story { now: peer.now, ..Story::default() };
        restarted.set(&[failing(1)]);
        let shared = peer.history.share_outages();
        if adopts_first {
            restarted.adopt(shared).wait(3).set(&[]);
        } else {
            restarted.wait(3).set(&[]).adopt(shared);
        }
        assert_eq!(restarted.states(), [Down, Down], "{adopts_first}");
    }
}

#[test]
fn failure_wins_where_members_have_judged_the_same_end_differently() {
    let [mut early, mut late] = [(); 2].map(|()| Story::new(&[working(1)]));
    early.set(&[failing(1)]).wait(9).set(&[]);
    late.set(&[failing(1)]).wait(10).set(&[]);
    for order in [[&early, &late], [&late, &early]] {
        let mut restarted = Story { now: late.now, ..Story::default() };
        order.into_iter().for_each(|peer| _ = restarted.adopt(peer.history.share_outages()));
        assert_eq!(restarted.states(), [Down, Down]);
    }
}

#[test]
fn loop_of_short_lives_has_failed_after_its_grace() {
    let mut story = Story::new(&[working(1)]);
    story.set(&[]);
    let between = [(); 8].map(|()| story.wait(14).set(&[unready(2)]).wait(6).set(&[]).states()[1]);
    assert_eq!(between, [Idle, Idle, Idle, Idle, Idle, Idle, Down, Down]);
}

fn failed() -> Story {
    let mut story = Story::new(&[working(1)]);
    story.kill().wait(5);
    story
}

const DOWNTIME: Millis = Millis::from_secs(600);

#[test]
fn outage_outlasts_restarts_and_ends_with_one_recovery() {
    let first = failed();
    // The second process ends before it has asked the other members.
    let second = first.restarted(first.now + DOWNTIME, &[]);
    let mut third = second.restarted(second.now + DOWNTIME, &[]);
    assert_eq!(third.states(), [Down, Down]);
    assert_eq!(third.adopt_all(Vec::new()).wait(200).states(), [Down, Down]);
    assert_eq!(third.set(&[working(1)]).states(), [Working, Working]);
    assert_eq!((third.messages.len(), third.recoveries), (0, 1));
}

#[test]
fn recovery_during_a_restart_is_sent_unless_a_running_member_has_seen_it() {
    let mut running = failed();
    let later = running.now + DOWNTIME;
    running.wait(1).set(&[working(1)]);
    let start = || failed().restarted(later, &[working(1)]);
    let mut started_first = start();
    assert_eq!(started_first.adopt_all(Vec::new()).recoveries, 1);
    for (peer, expected) in [(start(), 1), (started_first, 1), (running, 0)] {
        assert_eq!(start().adopt(peer.history.share_outages()).recoveries, expected);
    }
}

#[test]
fn saved_outage_gives_way_to_a_member_that_has_run_for_longer() {
    let mut longer = failed();
    let later = longer.now + DOWNTIME;
    longer.set(&[working(1)]).set(&[]).wait(5);
    for peer in [longer.restarted(later, &[]), longer] {
        let mut outdated = failed().restarted(later, &[]);
        assert_eq!(outdated.adopt(peer.history.share_outages()).states(), [Down, Idle]);
    }
    let mut new_disk = Story::default().restarted(later, &[]);
    let mut own = failed().restarted(later, &[]);
    let shared = [&own, &new_disk].map(|member| member.history.share_outages());
    assert_eq!(new_disk.adopt(shared[0].clone()).states(), [Down, Down]);
    assert_eq!(own.adopt(shared[1].clone()).states(), [Down, Down]);
}
