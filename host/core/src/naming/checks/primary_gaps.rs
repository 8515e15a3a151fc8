//! Keeps writers from a [recorded primary](crate::primary) that may have been replaced while this member
//! could not record anything.
//!
//! - A member that is cut off doubts the recorded server once it sees a failure or a promotion.
//! - After such a gap, it probes every server once, also those of other members.
//! - After a start, it serves no list of the service until those probes have ended.

use super::outdated_facts::CUT_OFF_GRACE;
use super::{HealthChecks, Subject};
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::naming::TargetId;
use crate::naming::registry::ServiceView;
use crate::primary::{PrimaryRecord, Standing};
use std::collections::{BTreeMap, BTreeSet};

/// Time after which the probes that follow a gap count as timed out, even if they have not started.
const SURVEY_TIMEOUT: Millis = Millis::from_secs(15);

/// The probes that follow a gap.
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
    /// Those that are served again, and have yet to be pushed.
    released: BTreeSet<ServiceKey>,
    pub ends_at: Option<Millis>,
}

impl Surveys {
    pub(super) fn has_released(&self) -> bool {
        !self.released.is_empty()
    }

    pub(super) fn includes(&self, service: &ServiceKey, id: TargetId) -> bool {
        self.running.get(service).is_some_and(|targets| targets.contains(&id))
    }
}

impl HealthChecks {
    /// Records whether this member has yet to catch up after its start.
    pub(in crate::naming) fn set_starting(&mut self, now: Millis, is_starting: bool) {
        if std::mem::replace(&mut self.primaries.surveys.is_starting, is_starting) == is_starting {
            return;
        }
        self.remasked.extend(self.primaries.by_service.keys().cloned());
        if !is_starting {
            self.request_surveys(now);
            self.primaries.surveys.withheld = self.primaries.surveys.due.clone();
        }
    }

    /// Returns whether the list of a service must not be served yet.
    pub(super) fn withholds(&self, service: &ServiceKey) -> bool {
        let surveys = &self.primaries.surveys;
        surveys.withheld.contains(service)
            || (surveys.is_starting
                && self.primary_record(service).is_some_and(|one| one.primary().is_some()))
    }

    /// Returns the services whose lists have been withheld until now.
    pub(in crate::naming) fn take_released(&mut self) -> BTreeSet<ServiceKey> {
        std::mem::take(&mut self.primaries.surveys.released)
    }

    /// Has all servers of the services with a recorded primary probed here.
    pub(super) fn request_surveys(&mut self, now: Millis) {
        let primaries = &mut self.primaries;
        for (service, _) in primaries.by_service.iter().filter(|(_, one)| one.record.primary().is_some()) {
            primaries.surveys.due.insert(service.clone());
            primaries.surveys.ends_at = Some(now + SURVEY_TIMEOUT);
            primaries.due.insert(service.clone());
        }
    }

    /// Schedules the probes of a service, if they are requested.
    pub(super) fn start_survey(&mut self, now: Millis, service: ServiceView<'_>) {
        if !self.primaries.surveys.due.remove(service.key) {
            return;
        }
        let publications = service.entry.into_iter().flat_map(|entry| entry.sorted());
        let all = publications.flat_map(|(client, one)| self.targets_of(service.key, client, one));
        let checked = all.filter(|(instance, _)| instance.check.revision().is_some());
        let targets: BTreeSet<_> = checked.filter_map(|(_, target)| target).collect();
        if targets.is_empty() {
            return self.end_survey(service.key);
        }
        self.primaries.surveys.running.insert(service.key.clone(), targets.clone());
        for id in targets {
            self.probes.get_mut(id).into_iter().for_each(|probe| probe.standby_rounds = 0);
            self.probe_now(now, id);
        }
    }

    /// Records that a target has given a result, or is gone.
    pub(super) fn mark_surveyed(&mut self, id: TargetId) {
        let Some(service) = self.probes.get(id).map(|probe| &probe.service) else { return };
        let Some(targets) = self.primaries.surveys.running.get_mut(service) else { return };
        if targets.remove(&id) && targets.is_empty() {
            self.end_survey(&service.clone());
        }
    }

    fn end_survey(&mut self, service: &ServiceKey) {
        let surveys = &mut self.primaries.surveys;
        surveys.due.remove(service);
        surveys.running.remove(service);
        if surveys.withheld.remove(service) {
            surveys.released.insert(service.clone());
            self.remasked.push(service.clone());
        }
    }

    pub(super) fn gaps_due(&mut self, now: Millis) {
        let primaries = &mut self.primaries;
        if primaries.doubts_end.take_if(|at| *at <= now).is_some() {
            for (service, local) in primaries.by_service.iter_mut().filter(|(_, one)| !one.doubts.is_empty())
            {
                local.doubts.clear();
                self.remasked.push(service.clone());
            }
        }
        let surveys = &mut primaries.surveys;
        if surveys.ends_at.take_if(|at| *at <= now).is_some() {
            let unfinished: Vec<_> = surveys.running.keys().chain(&surveys.due).cloned().collect();
            unfinished.iter().for_each(|service| self.end_survey(service));
        }
    }

    /// Gives no writers to a server that may have lost the record, in or after a gap. `next` is the record
    /// with the last verdict of `subject`.
    ///
    /// A later pass changes nothing: the others may have recorded a successor that this member cannot reach.
    pub(super) fn update_doubts(
        &mut self,
        now: Millis,
        (id, subject): (TargetId, Subject<'_>),
        [record, next]: [&PrimaryRecord; 2],
    ) {
        let service = subject.service.key;
        let is_cut_off = self.cut_off_since.is_some();
        if record.is_dormant() || !(is_cut_off || self.primaries.surveys.includes(service, id)) {
            return;
        }
        let Some(local) = self.primaries.by_service.get_mut(service) else { return };
        let server = subject.instance.metadata_id();
        let Some((before, after)) = record.servers().get(&server).zip(next.servers().get(&server)) else {
            return;
        };
        let is_promoted = before.standing == Standing::Follower && after.is_writable();
        let has_failed = !after.can_take_writes() && (is_cut_off || before.can_take_writes());
        let doubted = record.servers().keys().filter(|other| {
            record.admits(other) && (is_promoted || !next.admits(other) || (**other == server && has_failed))
        });
        let count = local.doubts.len();
        local.doubts.extend(doubted.cloned());
        if local.doubts.len() != count {
            self.remasked.push(service.clone());
            self.primaries.doubts_end = (!is_cut_off).then_some(now + CUT_OFF_GRACE);
        }
    }
}
