//! Keeps writers from a [recorded primary](crate::primary) that may have been replaced while this member
//! could not record anything.
//!
//! For example, the cluster is down from 10:00 to 10:05, and the database fails over from 10.0.0.1 to
//! 10.0.0.2 meanwhile. The record still names 10.0.0.1, which must get no writers.
//!
//! - A member that is not fresh *doubts* the recorded server once it sees a failure or a promotion. A doubted
//!   server gets no writers from this member.
//! - After such a time, the member *surveys* the service: it probes every server once, also the servers that
//!   other members probe.
//! - After a start, the member serves no list of the service until the survey has ended.

use super::RoleTracker;
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::cluster::fitness::ELECTION_GRACE;
use crate::naming::TargetId;
use crate::naming::checks::inputs::Probed;
use crate::naming::checks::output::Output;
use crate::naming::checks::scheduling::ProbeScheduler;
use crate::naming::registry::ServiceView;
use crate::primary::{PrimaryRecord, Standing};
use std::collections::{BTreeMap, BTreeSet};

/// Time after which the probes of a survey count as timed out, even if they have not started.
const SURVEY_TIMEOUT: Millis = Millis::from_secs(15);

/// The surveys of this member, and the end of its doubts.
#[derive(Debug, Default)]
pub(super) struct Surveys {
    /// Whether this member has yet to catch up after its start.
    is_starting: bool,
    /// The services whose probes have yet to be scheduled.
    due: BTreeSet<ServiceKey>,
    /// The targets that have yet to give a result.
    running: BTreeMap<ServiceKey, BTreeSet<TargetId>>,
    /// The services whose lists are not served.
    withheld: BTreeSet<ServiceKey>,
    /// The services that are served again, and have yet to be pushed.
    released: BTreeSet<ServiceKey>,
    /// When the unfinished surveys time out.
    ends_at: Option<Millis>,
    /// When the doubts end, once this member is fresh again.
    doubts_end: Option<Millis>,
}

impl Surveys {
    pub(super) fn has_released(&self) -> bool {
        !self.released.is_empty()
    }

    pub(super) fn next_deadline(&self) -> Option<Millis> {
        self.doubts_end.into_iter().chain(self.ends_at).min()
    }

    /// Ends the doubts of a fresh member after a delay, because the leader is back before the entries that
    /// the member has missed.
    pub(super) fn end_doubts_soon(&mut self, now: Millis) {
        self.doubts_end = Some(now + ELECTION_GRACE);
    }
}

impl RoleTracker {
    /// Returns whether a survey waits for the result of a target.
    pub(crate) fn is_surveying(&self, service: &ServiceKey, id: TargetId) -> bool {
        self.surveys.running.get(service).is_some_and(|targets| targets.contains(&id))
    }

    /// Keeps the doubts without a time limit, because this member is not fresh.
    pub(crate) fn keep_doubts(&mut self) {
        self.surveys.doubts_end = None;
    }

    /// Records whether this member has yet to catch up after its start.
    pub(crate) fn set_starting(&mut self, now: Millis, is_starting: bool, output: &mut Output) {
        if std::mem::replace(&mut self.surveys.is_starting, is_starting) == is_starting {
            return;
        }
        output.changed_lists.extend(self.primaries.by_service.keys().cloned());
        if !is_starting {
            self.request_surveys(now);
            self.surveys.withheld = self.surveys.due.clone();
        }
    }

    /// Returns whether the list of a service must not be served yet.
    pub(crate) fn withholds(&self, service: &ServiceKey) -> bool {
        let surveys = &self.surveys;
        surveys.withheld.contains(service)
            || (surveys.is_starting
                && self.primary_record(service).is_some_and(|one| one.primary().is_some()))
    }

    /// Returns the services whose lists have been withheld until now.
    pub(crate) fn take_released(&mut self) -> BTreeSet<ServiceKey> {
        std::mem::take(&mut self.surveys.released)
    }

    /// Has all servers of the services with a recorded primary probed here.
    pub(crate) fn request_surveys(&mut self, now: Millis) {
        let primaries = &mut self.primaries;
        for (service, _) in primaries.by_service.iter().filter(|(_, one)| one.record.primary().is_some()) {
            self.surveys.due.insert(service.clone());
            self.surveys.ends_at = Some(now + SURVEY_TIMEOUT);
            primaries.due.insert(service.clone());
        }
    }

    /// Begins the survey of a service, if one is requested. Returns the targets to probe.
    pub(super) fn start_survey(
        &mut self,
        service: ServiceView<'_>,
        scheduler: &ProbeScheduler,
        output: &mut Output,
    ) -> BTreeSet<TargetId> {
        if !self.surveys.due.remove(service.key) {
            return BTreeSet::new();
        }
        let checked =
            scheduler.targets_in(service).filter(|(instance, _)| instance.check.revision().is_some());
        let targets: BTreeSet<_> = checked.map(|(_, id)| id).collect();
        if targets.is_empty() {
            self.end_survey(service.key, output);
        } else {
            self.surveys.running.insert(service.key.clone(), targets.clone());
        }
        targets
    }

    /// Records that a target has given a result, or is gone.
    pub(crate) fn mark_surveyed(&mut self, service: &ServiceKey, id: TargetId, output: &mut Output) {
        let Some(targets) = self.surveys.running.get_mut(service) else { return };
        if targets.remove(&id) && targets.is_empty() {
            self.end_survey(service, output);
        }
    }

    fn end_survey(&mut self, service: &ServiceKey, output: &mut Output) {
        let surveys = &mut self.surveys;
        surveys.due.remove(service);
        surveys.running.remove(service);
        if surveys.withheld.remove(service) {
            surveys.released.insert(service.clone());
            output.changed_lists.push(service.clone());
        }
    }

    pub(super) fn expire_doubts_and_surveys(&mut self, now: Millis, output: &mut Output) {
        let primaries = &mut self.primaries;
        if self.surveys.doubts_end.take_if(|at| *at <= now).is_some() {
            for (service, local) in primaries.by_service.iter_mut().filter(|(_, one)| !one.doubts.is_empty())
            {
                local.doubts.clear();
                output.changed_lists.push(service.clone());
            }
        }
        let surveys = &mut self.surveys;
        if surveys.ends_at.take_if(|at| *at <= now).is_some() {
            let unfinished: Vec<_> = surveys.running.keys().chain(&surveys.due).cloned().collect();
            unfinished.iter().for_each(|service| self.end_survey(service, output));
        }
    }

    /// Gives no writers to a server that may have lost the record, while this member is not fresh or
    /// surveys the service. `next` is `record` with the last verdict of the probed server.
    ///
    /// A later pass does not end the doubt: the other members may have recorded a successor that this member
    /// cannot reach.
    pub(super) fn update_doubts(
        &mut self,
        now: Millis,
        probed: Probed<'_>,
        record: &PrimaryRecord,
        next: &PrimaryRecord,
        output: &mut Output,
    ) {
        let Probed { id, subject, member, .. } = probed;
        let service = subject.service.key;
        let is_behind = !member.freshness.is_fresh();
        if record.is_dormant() || !(is_behind || self.is_surveying(service, id)) {
            return;
        }
        let Some(local) = self.primaries.by_service.get_mut(service) else { return };
        let server = subject.instance.metadata_id();
        let Some((before, after)) = record.servers().get(&server).zip(next.servers().get(&server)) else {
            return;
        };
        let is_promoted = before.standing == Standing::Replica && after.is_writable();
        let has_failed = !after.can_take_writes() && (is_behind || before.can_take_writes());
        let doubted = record.servers().keys().filter(|other| {
            record.admits(other) && (is_promoted || !next.admits(other) || (**other == server && has_failed))
        });
        let count = local.doubts.len();
        local.doubts.extend(doubted.cloned());
        if local.doubts.len() != count {
            output.changed_lists.push(service.clone());
            self.surveys.doubts_end = (!is_behind).then_some(now + ELECTION_GRACE);
        }
    }
}
