//! Second opinions, which keep one member's network problem from deciding an instance's health.
//!
//! For example, a firewall blocks member A from 10.0.0.2, and A's probes fail. Members B and C then probe
//! 10.0.0.2 and pass, so the instance stays healthy. They also probe an unhealthy instance every 10 s, since
//! A would miss its recovery for the same reason. The vote itself is `health::majority_health`.
//!
//! The targets that fail in one shared probe share a request, which names only the first target. Another
//! member's probe may get further than this member's, and read details of that target, such as its service
//! name. The responses then do not hold for the other targets, so each gets a request of its own.

use super::VerdictEvaluator;
use super::findings::report_pass;
use super::target_verdicts::OpinionRequest;
use crate::access::audit;
use crate::base::time::Millis;
use crate::checks::health;
use crate::cluster::NodeId;
use crate::naming::checks::inputs::Probed;
use crate::naming::checks::output::Output;
use crate::naming::checks::pending::PendingVerdicts;
use crate::naming::checks::scheduling::{FairQueue, ProbeLimits};
use crate::naming::registry::OptionalDeadline;
use crate::naming::{Effect, ProbeJob, TargetId};
use crate::verdicts::plugin::Outcome;
use std::collections::BTreeMap;

/// Time beyond two check timeouts after which a request that was sent counts as lost, and may be repeated.
/// A member may have to finish another probe first.
const SECOND_OPINION_TIMEOUT: Millis = Millis::from_secs(10);
/// Minimum time between two requests about a target that is unhealthy.
const REVIEW_INTERVAL: Millis = Millis::from_secs(10);
/// Minimum time between such requests for all targets, so that they never delay requests about new failures.
const REVIEW_SPACING: Millis = Millis(100);

/// The requests that wait for earlier requests to be answered.
#[derive(Debug)]
pub(super) struct OpinionQueue {
    /// The requests that the current result has caused so far.
    new: Vec<QueuedRequest>,
    /// The requests of each result. Only the first of each list is sent.
    requests: FairQueue<Vec<QueuedRequest>>,
    /// The requests that wait for the responses to the first request of their list, by that request's target.
    sharing: BTreeMap<TargetId, Vec<QueuedRequest>>,
    in_flight: usize,
    limits: ProbeLimits,
    /// The number of members that the latest request is for.
    members_asked: usize,
    /// When second opinions on any unhealthy target may next be requested.
    next_review: Millis,
}

#[derive(Debug)]
struct QueuedRequest {
    job: Box<ProbeJob>,
    members: Vec<NodeId>,
    /// The fingerprint of the probe that failed.
    fingerprint: u64,
    queued_at: Millis,
}

/// The responses to a request that still counts.
pub(in crate::naming) struct Opinions<'a> {
    outcomes: &'a [Outcome],
    /// The health that the majority has found, if there is a majority.
    majority: Option<bool>,
    request: OpinionRequest,
}

impl OpinionQueue {
    pub(super) fn new(limits: ProbeLimits) -> Self {
        Self {
            new: Vec::new(),
            requests: FairQueue::default(),
            sharing: BTreeMap::new(),
            in_flight: 0,
            limits,
            members_asked: 1,
            next_review: Millis(0),
        }
    }

    pub(super) const fn queued(&self) -> usize {
        self.requests.len()
    }

    fn may_send(&self) -> bool {
        self.in_flight < self.limits.opinion_requests(self.members_asked)
    }
}

impl VerdictEvaluator {
    /// Returns whether a new request would be sent at once.
    pub(crate) fn can_request_opinions(&self) -> bool {
        self.opinions.queued() == 0 && self.opinions.may_send()
    }

    /// Prepares a request to other members to probe a target that has failed here, unless a request is
    /// pending. The members start from the same saved `start_state` as the probe that failed. Returns `false`
    /// if there is no member to ask.
    pub(super) fn request_opinions(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        start_state: &[u8],
        pending: &PendingVerdicts,
    ) -> bool {
        let Probed { id, target, subject, check, member, .. } = probed;
        let count = usize::try_from(check.profile.second_opinions).unwrap_or(usize::MAX);
        let members = member.ring.others(target.client(), count);
        if members.is_empty() {
            return false;
        }
        self.opinions.members_asked = members.len();
        // A starting instance may pass before the opinions arrive, so they must not fail it.
        let was_healthy = self.expected_health(probed, pending) && !target.is_starting(now);
        let state = self.targets.entry(id, subject.service.key);
        state.opinion_request.take_if(|request| request.deadline.time().is_some_and(|end| end <= now));
        if let Some(request) = &mut state.opinion_request {
            if request.is_early {
                *request = OpinionRequest { was_healthy, is_early: false, ..*request };
            }
        } else {
            let fingerprint = target.fingerprint();
            state.opinion_request = Some(OpinionRequest {
                deadline: OptionalDeadline::default(),
                fingerprint,
                was_healthy,
                is_early: false,
                is_superseded: false,
            });
            state.next_review = now + REVIEW_INTERVAL;
            let job = check.job(id, subject, Millis(0), start_state.to_vec());
            self.opinions.new.push(QueuedRequest { job, members, fingerprint, queued_at: now });
        }
        true
    }

    /// Requests second opinions on an unhealthy target that has failed again, if they are due. They cannot
    /// end flap damping, and say nothing about a server's role, so those cases get no request.
    pub(super) fn review_failure(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        start_state: &[u8],
        pending: &PendingVerdicts,
    ) {
        let joins_request = !self.opinions.new.is_empty();
        let is_due = self.targets.get(probed.id).is_some_and(|state| {
            (joins_request || now >= state.next_review.max(self.opinions.next_review))
                && !state.damping.suppressed()
        });
        if is_due && self.opinions.queued() == 0 && !probed.subject.expects_single_primary() {
            self.opinions.next_review = now + REVIEW_SPACING;
            self.request_opinions(now, probed, start_state, pending);
        }
    }

    /// Queues the requests that one result has caused.
    pub(crate) fn queue_opinion_requests(&mut self) {
        let requests = std::mem::take(&mut self.opinions.new);
        self.queue_together(requests);
    }

    fn queue_together(&mut self, requests: Vec<QueuedRequest>) {
        if let Some(state) = requests.first().and_then(|first| self.targets.get(first.job.id)) {
            self.opinions.requests.push(&state.service, requests);
        }
    }

    /// Returns the state of a request, unless its target has gone or has another check.
    fn pending_request(&mut self, queued: &QueuedRequest) -> Option<&mut OpinionRequest> {
        let request = self.targets.get_mut(queued.job.id)?.opinion_request.as_mut();
        request.filter(|request| request.fingerprint == queued.fingerprint)
    }

    /// Sends as many queued requests as the limit allows, except those whose target or check has gone.
    pub(crate) fn send_opinion_requests(&mut self, now: Millis, output: &mut Output) {
        while self.opinions.may_send()
            && let Some(mut requests) = self.opinions.requests.pop()
        {
            requests.retain(|queued| {
                let Some(request) = self.pending_request(queued) else { return false };
                let timeout = queued.job.timeout;
                request.deadline = OptionalDeadline::at(now + timeout + timeout + SECOND_OPINION_TIMEOUT);
                true
            });
            let mut requests = requests.into_iter();
            let Some(QueuedRequest { job, members, queued_at, .. }) = requests.next() else { continue };
            self.opinions.sharing.insert(job.id, requests.collect());
            self.opinions.in_flight += 1;
            output.lateness.record(now, now.since(queued_at));
            output.effects.push(Effect::RequestOpinions { job, members });
        }
    }

    /// Ends the request about `id`, and returns the targets that its responses are for. If the responses are
    /// not shareable, the other targets of the request get requests of their own.
    pub(crate) fn end_opinion_request(
        &mut self,
        now: Millis,
        id: TargetId,
        is_shareable: bool,
    ) -> Vec<TargetId> {
        let mut answered = vec![id];
        for queued in self.opinions.sharing.remove(&id).unwrap_or_default() {
            let Some(request) = self.pending_request(&queued) else { continue };
            if is_shareable || request.is_early {
                answered.push(queued.job.id);
            } else {
                request.deadline = OptionalDeadline::default();
                self.queue_together(vec![QueuedRequest { queued_at: now, ..queued }]);
            }
        }
        self.opinions.in_flight = self.opinions.in_flight.saturating_sub(1);
        answered
    }

    /// Counts the responses about a target. Returns `None` if no request was sent, or if the request was
    /// early and this member's own probe has not failed since (see `early_opinions`).
    pub(crate) fn count_opinions<'a>(
        &mut self,
        id: TargetId,
        outcomes: &'a [Outcome],
    ) -> Option<Opinions<'a>> {
        let state = self.targets.get_mut(id)?;
        let sent = state.opinion_request.take_if(|request| request.deadline.time().is_some());
        let request = sent.filter(|request| !request.is_early)?;
        let majority = health::majority_health(outcomes);
        // A failure that was not confirmed is no flap.
        if request.was_healthy && majority != Some(false) {
            self.suppressed -= usize::from(state.damping.suppressed());
            state.unconfirmed_failures += 1;
            state.damping.revert_transition();
        }
        Some(Opinions { outcomes, majority, request })
    }

    /// Proposes the health that the majority has found. Returns that health, if it is a change.
    pub(crate) fn apply_opinions(
        &mut self,
        probed: Probed<'_>,
        opinions: &Opinions<'_>,
        output: &mut Output,
    ) -> Option<bool> {
        let Opinions { outcomes, majority, request } = *opinions;
        let subject = probed.subject;
        let service = subject.service.key;
        let address = subject.instance.address();
        let still_counts = probed.is_enabled && probed.is_probed_here && !probed.has_new_check();
        // Second opinions carry no role, so their pass must not admit a server of a service with a single
        // primary.
        if still_counts
            && !request.is_superseded
            && majority == Some(true)
            && !subject.expects_single_primary()
        {
            report_pass(probed, subject.instance.check.has_role, output);
        }
        let Some(healthy) = majority.filter(|healthy| *healthy != request.was_healthy) else {
            if request.was_healthy {
                tracing::info!(%service, address, ?outcomes, "other members did not confirm the failure; \
                    instance stays healthy");
            }
            return None;
        };
        if self.expected_health(probed, &output.pending) == healthy || !still_counts {
            return None;
        }
        if !probed.member.freshness.is_fresh() {
            self.deferred.add_transition(probed.id, healthy);
            return None;
        }
        let reason = match self.last_verdict(probed.id) {
            _ if healthy => "host.outvoted the check passes on the other members".to_owned(),
            Some((_, last)) if last.outcome.is_failure() => format!("{} {}", last.code, last.message),
            // Another probe has finished while the members were asked.
            _ => audit::CONFIRMED_BY_MEMBERS.to_owned(),
        };
        if !self.propose_health(probed, healthy, reason.trim(), output) {
            return None;
        }
        tracing::info!(
            %service,
            address,
            healthy,
            ?outcomes,
            "instance health changed, confirmed by other members"
        );
        Some(healthy)
    }
}
