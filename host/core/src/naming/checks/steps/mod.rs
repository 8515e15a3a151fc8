//! [`HealthChecks`], which owns the four parts and passes values between them.
//!
//! Most rules are in the parts, and a step says in which order the parts are asked. A few small rules that
//! span several parts are here, such as which member probes a target, and when a target is parked or
//! restarted.
//!
//! | file | handles |
//! |---|---|
//! | `targets` | a change of the publications, of a service's metadata or of the rules |
//! | `starts` | a timer, and free capacity |
//! | `results` | the result of a probe, and second opinions |
//! | `member` | a change of this member's place in the cluster |
//! | `commits` | the durable writes, and the rows that Raft has committed |
//! | `queries` | what lists and reports read |

mod commits;
mod member;
mod queries;
mod results;
mod starts;
mod targets;

use super::evaluation::VerdictEvaluator;
use super::inputs::{Member, Probed};
use super::output::{Output, Timer};
use super::roles::RoleTracker;
use super::scheduling::{ProbeLimits, ProbeScheduler};
use super::selection::{CheckSelector, ResolvedCheck};
use super::subject::Subject;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::checks::health::CheckRules;
use crate::naming::registry::Registry;
use crate::naming::{Effect, JOB_IN_PROGRESS, TargetId};
use crate::verdicts::check_state::CheckUpdate;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The health checks of one node.
#[derive(Debug)]
pub(in crate::naming) struct HealthChecks {
    selector: CheckSelector,
    scheduler: ProbeScheduler,
    evaluator: VerdictEvaluator,
    roles: RoleTracker,
    member: Member,
    output: Output,
    /// The wall-clock time of the current step, which dates the changes to records of primaries. Timers use
    /// `now` instead.
    date: Millis,
}

/// One target, and the parts that handle its verdicts.
struct VerdictHandler<'a> {
    probed: Probed<'a>,
    evaluator: &'a mut VerdictEvaluator,
    roles: &'a mut RoleTracker,
    output: &'a mut Output,
}

impl HealthChecks {
    pub(crate) fn new(rules: CheckRules, limits: ProbeLimits, seed: u64) -> Self {
        Self {
            selector: CheckSelector::new(rules),
            scheduler: ProbeScheduler::new(limits, seed),
            evaluator: VerdictEvaluator::new(limits),
            roles: RoleTracker::default(),
            member: Member::default(),
            output: Output::default(),
            date: Millis(0),
        }
    }

    /// Returns the instance and the check of a target, unless the target or its instance has gone.
    fn look_up<'r>(
        &mut self,
        registry: &'r Registry,
        id: TargetId,
    ) -> Option<(Subject<'r>, Arc<ResolvedCheck>)> {
        let subject = self.scheduler.subject(registry, id)?;
        Some((subject, self.selector.resolve(subject)))
    }

    fn handler<'a>(
        &'a mut self,
        id: TargetId,
        subject: Subject<'a>,
        check: &'a ResolvedCheck,
    ) -> Option<VerdictHandler<'a>> {
        let probed = Probed {
            id,
            target: self.scheduler.get(id)?,
            subject,
            check,
            member: &self.member,
            is_probed_here: self.probes_here(id),
            is_enabled: self.selector.is_enabled(subject.service.key),
        };
        let Self { evaluator, roles, output, .. } = self;
        Some(VerdictHandler { probed, evaluator, roles, output })
    }

    /// Runs `step` for a target, unless the target or its instance has gone.
    fn handle(&mut self, registry: &Registry, id: TargetId, step: impl FnOnce(VerdictHandler<'_>)) {
        if let Some((subject, check)) = self.look_up(registry, id)
            && let Some(handler) = self.handler(id, subject, &check)
        {
            step(handler);
        }
    }

    /// Returns whether this member probes a target. Besides the targets that the ring gives it, those are its
    /// saved instances, the servers that it surveys, and the instances whose health it corrects.
    fn probes_here(&self, id: TargetId) -> bool {
        self.scheduler.get(id).is_some_and(|target| {
            self.member.ring.owns(target.client())
                || target.is_saved()
                || self.roles.is_surveying(target.service(), id)
                || self.evaluator.corrects(id)
        })
    }

    /// Makes targets due at once, if this member probes them and no probe of them is running or queued.
    fn probe_now(&mut self, now: Millis, targets: impl IntoIterator<Item = TargetId>) {
        for id in targets {
            if self.probes_here(id) {
                self.scheduler.make_due(now, id, &mut self.output.timers);
            }
        }
    }

    /// Returns when [`Self::tick`] is next due.
    pub(crate) fn next_deadline(&self) -> Option<Millis> {
        if self.selector.has_rule_changes() || self.evaluator.has_leftovers_due() || self.roles.is_due() {
            return Some(JOB_IN_PROGRESS);
        }
        let all = [
            self.output.timers.next_deadline(),
            self.output.lateness.expires_at(),
            self.roles.next_deadline(),
            self.evaluator.next_deadline(),
        ];
        all.into_iter().flatten().min()
    }

    /// Runs all timers that are due.
    pub(crate) fn tick(&mut self, now: Millis, registry: &mut Registry) {
        self.follow_rules(now, registry);
        self.output.lateness.expire(now);
        self.roles.tick(now, &mut self.output);
        self.evaluator.expire_own_verdicts(now, &mut self.output);
        let mut due = Vec::new();
        self.output.timers.advance(now, |timer| due.push(timer));
        for timer in due {
            match timer {
                Timer::Probe(id) => self.probe_due(now, registry, id),
                Timer::Gap(id) => {
                    self.evaluator.review_gap(now, id);
                    self.handle(registry, id, |one| one.evaluator.report_gap(now, one.probed, one.output));
                }
                Timer::Suspicion(id, run) => self.request_early_opinions(now, registry, id, run),
                Timer::Commit(id) => {
                    if let Some(subject) = self.scheduler.subject(registry, id) {
                        self.roles.commit_due(now, id, subject, &mut self.output);
                    }
                }
            }
        }
        self.start_queued(now, registry);
    }

    /// Appends the effects since the last call.
    pub(crate) fn take_effects(&mut self, now: Millis, effects: &mut Vec<Effect>) {
        effects.extend(std::mem::take(&mut self.output.effects));
        self.output.pending.date_new_rows(now);
        self.evaluator.defer_pending(now, self.member.freshness, &mut self.output.pending);
    }

    /// Returns the findings about ephemeral instances since the last call.
    pub(crate) fn take_updates(&mut self) -> Vec<CheckUpdate> {
        std::mem::take(&mut self.output.updates)
    }

    /// Returns the publications whose check may have changed since the last call.
    pub(crate) fn take_reselected(&mut self) -> Vec<(ClientId, ServiceKey)> {
        std::mem::take(&mut self.output.reselected)
    }

    /// Returns the services whose list must be built again since the last call; see `Output::changed_lists`.
    pub(crate) fn take_changed_lists(&mut self) -> Vec<ServiceKey> {
        std::mem::take(&mut self.output.changed_lists)
    }

    /// Returns the services whose lists were withheld until their survey ended, and must now be pushed.
    pub(crate) fn take_released(&mut self) -> BTreeSet<ServiceKey> {
        self.roles.take_released()
    }
}
