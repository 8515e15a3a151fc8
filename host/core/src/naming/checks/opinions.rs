//! Second opinions, which keep one member's network problem from deciding an instance's health.
//!
//! Other members probe a target before it is marked unhealthy. They also probe an unhealthy one from time to
//! time, since the checking member would miss its recovery for the same reason.
//!
//! The targets that fail in one shared probe share a request. Another member may get further than this one,
//! and read the details of the first target. It is then asked about each of the others.

use super::fair_queue::FairQueue;
use super::limits::ProbeLimits;
use super::probe::OpinionRequest;
use super::{HealthChecks, ResolvedCheck, Subject};
use crate::access::audit;
use crate::base::time::Millis;
use crate::checks::health;
use crate::cluster::NodeId;
use crate::naming::registry::{OptionalDeadline, Registry};
use crate::naming::{Effect, ProbeJob, TargetId};
use crate::verdicts::plugin::Outcome;
use std::collections::BTreeMap;

/// Time beyond two check timeouts after which a request that was sent counts as lost, and may be repeated.
/// A member may have to finish another probe first.
const SECOND_OPINION_TIMEOUT: Millis = Millis::from_secs(10);
/// Minimum time between two requests about a target that is unhealthy.
const REVIEW_INTERVAL: Millis = Millis::from_secs(10);
/// Minimum time between such requests for all targets, so that they never delay those about new failures.
const REVIEW_SPACING: Millis = Millis(100);

/// The requests that wait for earlier ones to be answered.
#[derive(Debug)]
pub(super) struct OpinionQueue {
    /// Those that the current result has caused so far.
    new: Vec<QueuedRequest>,
    /// Only the first of each list is sent.
    requests: FairQueue<Vec<QueuedRequest>>,
    /// The rest of the lists whose first is in flight.
    followers: BTreeMap<TargetId, Vec<QueuedRequest>>,
    in_flight: usize,
    limits: ProbeLimits,
    /// The number of members that the latest request is for.
    members_asked: usize,
}

#[derive(Debug)]
struct QueuedRequest {
    job: Box<ProbeJob>,
    members: Vec<NodeId>,
    /// Of the probe that failed.
    fingerprint: u64,
    queued_at: Millis,
}

impl OpinionQueue {
    pub(super) fn new(limits: ProbeLimits) -> Self {
        Self {
            new: Vec::new(),
            followers: BTreeMap::new(),
            requests: FairQueue::default(),
            in_flight: 0,
            limits,
            members_asked: 1,
        }
    }

    pub(super) const fn queued(&self) -> usize {
        self.requests.len()
    }

    /// Returns whether a new request would be sent at once.
    pub(super) fn has_room(&self) -> bool {
        self.queued() == 0 && self.may_send()
    }

    fn may_send(&self) -> bool {
        self.in_flight < self.limits.opinion_requests(self.members_asked)
    }
}

impl HealthChecks {
    /// Queues a request to other members to probe a target that has failed here, unless one is pending.
    /// Returns `false` if there is no member to ask. They start from the same `state` as the probe that
    /// failed.
    pub(super) fn request_opinions(
        &mut self,
        now: Millis,
        id: TargetId,
        subject: Subject<'_>,
        check: &ResolvedCheck,
        state: &[u8],
    ) -> bool {
        let count = usize::try_from(check.profile.second_opinions).unwrap_or(usize::MAX);
        let members = self.probes.get(id).map(|probe| self.ring.others(&probe.client, count));
        let Some(members) = members.filter(|members| !members.is_empty()) else { return false };
        self.opinions.members_asked = members.len();
        let is_healthy = self.expected_health(subject);
        let Some(probe) = self.probes.get_mut(id) else { return true };
        // A starting instance may pass before the opinions arrive, so they must not fail it.
        let was_healthy = is_healthy && !probe.is_starting(now);
        let deadline = OptionalDeadline::default();
        let request = OpinionRequest { deadline, was_healthy, is_early: false, is_superseded: false };
        probe.opinion_request.take_if(|pending| pending.deadline.time().is_some_and(|end| end <= now));
        if let Some(pending) = &mut probe.opinion_request {
            if pending.is_early {
                *pending = OpinionRequest { was_healthy, is_early: false, ..*pending };
            }
        } else {
            probe.opinion_request = Some(request);
            probe.next_review = now + REVIEW_INTERVAL;
            let job = check.job(id, subject, Millis(0), state.to_vec());
            let request = QueuedRequest { job, members, fingerprint: probe.fingerprint, queued_at: now };
            self.opinions.new.push(request);
        }
        true
    }

    /// Queues the requests that one result has caused.
    pub(super) fn queue_opinion_requests(&mut self) {
        let requests = std::mem::take(&mut self.opinions.new);
        self.queue_together(requests);
    }

    fn queue_together(&mut self, requests: Vec<QueuedRequest>) {
        if let Some(probe) = requests.first().and_then(|first| self.probes.get(first.job.id)) {
            self.opinions.requests.push(&probe.service, requests);
        }
    }

    /// Returns the state of a request, unless its target or check has gone.
    fn pending(&mut self, request: &QueuedRequest) -> Option<&mut OpinionRequest> {
        let probe = self.probes.get_mut(request.job.id)?;
        probe.opinion_request.as_mut().filter(|_| probe.fingerprint == request.fingerprint)
    }

    /// Sends as many queued requests as the limit allows, except those whose target or check has gone.
    pub(super) fn send_opinion_requests(&mut self, now: Millis) {
        while self.opinions.may_send()
            && let Some(mut requests) = self.opinions.requests.pop()
        {
            requests.retain(|request| {
                let Some(pending) = self.pending(request) else { return false };
                let timeout = request.job.timeout;
                pending.deadline = OptionalDeadline::at(now + timeout + timeout + SECOND_OPINION_TIMEOUT);
                true
            });
            let mut requests = requests.into_iter();
            let Some(QueuedRequest { job, members, queued_at, .. }) = requests.next() else { continue };
            self.opinions.followers.insert(job.id, requests.collect());
            self.opinions.in_flight += 1;
            self.lateness.record(now, now.since(queued_at));
            self.effects.push(Effect::RequestOpinions { job, members });
        }
    }

    /// Requests second opinions on an unhealthy target that has failed again, if they are due. They carry no
    /// facts, so a target that has any recovers only through its own checks, as does one that flap damping
    /// holds.
    pub(super) fn review_failure(
        &mut self,
        now: Millis,
        id: TargetId,
        subject: Subject<'_>,
        check: &ResolvedCheck,
        state: &[u8],
    ) {
        let joins_request = !self.opinions.new.is_empty();
        let is_due = self.probes.get(id).is_some_and(|probe| {
            (joins_request || now >= probe.next_review.max(self.probes.next_review))
                && probe.facts.is_none()
                && !probe.state.damping.suppressed()
        });
        if is_due && self.opinions.queued() == 0 && !subject.expects_single_primary() {
            self.probes.next_review = now + REVIEW_SPACING;
            self.request_opinions(now, id, subject, check, state);
        }
    }

    /// Handles the second opinions of the members that responded.
    pub(in crate::naming) fn receive_opinions(
        &mut self,
        now: Millis,
        registry: &Registry,
        id: TargetId,
        outcomes: &[Outcome],
        is_shareable: bool,
    ) {
        self.apply_opinions(now, registry, id, outcomes);
        for request in self.opinions.followers.remove(&id).unwrap_or_default() {
            let Some(pending) = self.pending(&request) else { continue };
            if is_shareable || pending.is_early {
                self.apply_opinions(now, registry, request.job.id, outcomes);
            } else {
                pending.deadline = OptionalDeadline::default();
                self.queue_together(vec![QueuedRequest { queued_at: now, ..request }]);
            }
        }
        self.opinions.in_flight = self.opinions.in_flight.saturating_sub(1);
        self.send_opinion_requests(now);
    }

    fn apply_opinions(&mut self, now: Millis, registry: &Registry, id: TargetId, outcomes: &[Outcome]) {
        let majority = health::majority_health(outcomes);
        let request = self.probes.get(id).and_then(|probe| probe.opinion_request);
        let is_superseded = request.is_some_and(|request| request.is_superseded);
        let Some(was_healthy) = self.probes.finish_opinions(id, majority == Some(false)) else { return };
        let Some(subject) = self.subject(registry, id) else { return };
        let service = subject.service.key;
        let address = subject.instance.address();
        let check = self.resolve(subject);
        let still_counts =
            self.is_enabled(service) && self.checks_here(id) && !self.has_changed(id, subject, &check);
        // Opinions carry no role.
        if still_counts && !is_superseded && majority == Some(true) && !subject.expects_single_primary() {
            self.report_pass(id, subject, &check, subject.instance.check.has_role);
        }
        let Some(healthy) = majority.filter(|healthy| *healthy != was_healthy) else {
            if was_healthy {
                tracing::info!(%service, address, ?outcomes, "other members did not confirm the failure; \
                    instance stays healthy");
            }
            return;
        };
        if self.expected_health(subject) == healthy || !still_counts {
            return;
        }
        if self.cut_off_since.is_some() {
            return self.deferred.add_transition(id, healthy);
        }
        let reason = match self.probes.get(id).and_then(|probe| probe.state.last.as_ref()) {
            _ if healthy => "host.outvoted the check passes on the other members".to_owned(),
            Some((_, last)) if last.outcome.is_failure() => {
                format!("{} {}", last.code, last.message)
            }
            // Another probe has finished while the members were asked.
            _ => audit::CONFIRMED_BY_MEMBERS.to_owned(),
        };
        if !self.set_health(id, subject, healthy, reason.trim()) {
            return;
        }
        tracing::info!(
            %service,
            address,
            healthy,
            ?outcomes,
            "instance health changed, confirmed by other members"
        );
        if !self.saved.contains(id) {
            self.update_facts(id, subject, &check, healthy);
            self.report_role(now, id, subject, &check, healthy);
        }
    }
}
