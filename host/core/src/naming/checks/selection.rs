//! Selects the check of a service cluster, and its parameters.

use super::groups::GroupKey;
use super::{HealthChecks, Subject};
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::checks::check_binding::ALLOW_EMPTY_STAMP;
use crate::checks::health::{CheckProfile, ParamOrigin};
use crate::checks::named_check::SelectedCheck;
use crate::cluster::owner::hash;
use crate::model::instance::Instance;
use crate::model::service::CheckerSettings;
use crate::naming::registry::ServiceView;
use crate::naming::{ProbeJob, TargetId};
use crate::rollout::fingerprint;
use crate::verdicts::check_state::Coverage;
use crate::verdicts::facts::FactSelection;
use arcstr::ArcStr;
use std::sync::Arc;

/// Code of a probe whose client certificate was within its validity period, but was rejected.
const CERTIFICATE_REJECTED: &str = "host.certificate-rejected";

/// The effective check of a service cluster.
#[derive(Debug)]
pub(super) struct ResolvedCheck {
    /// Without the settings of `checker`, and without `facts`.
    pub selected: SelectedCheck,
    pub checker: Arc<CheckerSettings>,
    pub profile: CheckProfile,
    pub facts: FactSelection,
    /// All names in `facts`.
    pub fact_names: Arc<[String]>,
    pub coverage: Coverage,
    /// Stored with its failures, if they may hide instances.
    failure_stamp: Option<ArcStr>,
    /// Of the checker.
    fingerprint: u64,
    /// Of the checker, the profile and the namespace.
    group_fingerprint: u64,
}

impl ResolvedCheck {
    /// Identifies what a probe of `subject` does, and where. Its timing is left out.
    pub(super) fn fingerprint(&self, subject: Subject<'_>) -> u64 {
        fingerprint(&(
            self.fingerprint,
            &subject.instance.ip,
            subject.instance.port,
            self.selected.port_of(subject.instance),
        ))
    }

    pub(super) fn group_key(&self, client: &ClientId, instance: &Instance) -> GroupKey {
        fingerprint(&(self.group_fingerprint, client, &instance.ip, self.selected.port_of(instance)))
    }

    pub(super) fn job(
        &self,
        id: TargetId,
        subject: Subject<'_>,
        lateness: Millis,
        state: Vec<u8>,
    ) -> Box<ProbeJob> {
        Box::new(ProbeJob {
            id,
            followers: Vec::new(),
            target: Arc::new(self.selected.target(subject.service.key, subject.instance)),
            is_healthy: subject.is_healthy(),
            checker: self.checker.clone(),
            lateness,
            state,
            timeout: self.profile.timeout,
            facts: self.fact_names.clone(),
        })
    }
}

/// Returns the revision of a check, which is the same on every member and in every release.
/// Only a binding counts its changes, so any other check is identified by its probe.
fn revision(check: &SelectedCheck) -> ArcStr {
    if let Some(binding) = &check.binding {
        return binding.revision.clone();
    }
    let probe = format!("{} {}", check.settings.checker.to_json(), check.settings.port().unwrap_or_default());
    format!("{:x}", hash(probe.as_bytes()) >> 32).into()
}

/// A binding without the option only marks a persistent instance as unhealthy.
fn may_hide(check: &SelectedCheck, instance: &Instance) -> bool {
    instance.ephemeral || check.settings.hides_failing()
}

impl HealthChecks {
    pub(in crate::naming) fn select(&self, service: ServiceView<'_>, instance: &Instance) -> SelectedCheck {
        self.rules.select(service.key, instance, service.metadata)
    }

    /// Returns the checks that the instances of a service cluster may have, in order of precedence.
    pub(in crate::naming) fn candidates(
        &self,
        service: ServiceView<'_>,
        cluster: &str,
    ) -> Vec<SelectedCheck> {
        self.rules.candidates(service.key, cluster, service.metadata).collect()
    }

    /// Returns the parameters of `check`, and the origin of each.
    pub(in crate::naming) fn profile(
        &self,
        service: &ServiceKey,
        cluster: &str,
        check: &SelectedCheck,
    ) -> (CheckProfile, Vec<ParamOrigin>) {
        self.rules.profile(&self.switches, service, cluster, check)
    }

    pub(in crate::naming) fn forget_service(&mut self, service: &ServiceKey) {
        self.resolved.remove(service);
    }

    /// Returns the check that some member probes an instance with.
    pub(in crate::naming) fn coverage(&mut self, subject: Subject<'_>, is_batch: bool) -> Option<Coverage> {
        let Subject { service, instance } = subject;
        let may_have_check =
            !instance.ephemeral || service.metadata.is_some() || self.rules.may_cover(service.key);
        if !may_have_check || !self.is_enabled(service.key) {
            return None;
        }
        let check = self.resolve(subject);
        // Only the removal of a service clears its part of the cache.
        if service.entry.is_none() {
            self.resolved.remove(service.key);
        }
        let is_probed = if instance.ephemeral {
            check.selected.covers_ephemeral() && (check.selected.probes_batches || !is_batch)
        } else {
            !check.checker.is_none()
        };
        is_probed.then(|| check.coverage.clone())
    }

    /// Returns the check of an instance, if it is cached.
    pub(super) fn cached(&self, service: &ServiceKey, instance: &Instance) -> Option<&Arc<ResolvedCheck>> {
        self.resolved
            .get(service)?
            .get(&*instance.cluster)?
            .iter()
            .find(|check| check.selected.selects(instance))
    }

    pub(super) fn resolve(&mut self, subject: Subject<'_>) -> Arc<ResolvedCheck> {
        let Subject { service, instance } = subject;
        if let Some(check) = self.cached(service.key, instance) {
            return check.clone();
        }
        // Those that precede its check are cached too, since the first that selects an instance applies.
        let candidates = self.candidates(service, &instance.cluster).into_iter();
        let preceding = candidates.take_while(|check| !check.selects(instance));
        let check = self.prepare(subject, self.select(service, instance));
        let checks = preceding.map(|other| self.prepare(subject, other)).chain([check.clone()]).collect();
        self.resolved.entry(service.key.clone()).or_default().insert(instance.cluster.to_string(), checks);
        check
    }

    fn prepare(&self, subject: Subject<'_>, mut selected: SelectedCheck) -> Arc<ResolvedCheck> {
        let (profile, _) = self.profile(subject.service.key, &subject.instance.cluster, &selected);
        let bound = selected.bound();
        let revision = revision(&selected);
        let failure_stamp = match bound {
            _ if selected.settings.hide_failing() == Some(false) => None,
            Some(bound) if bound.allow_empty => Some(ALLOW_EMPTY_STAMP.into()),
            None if !selected.settings.hides_failing() => None,
            _ => Some(revision.clone()),
        };
        let coverage = Coverage {
            revision,
            hides_failures: failure_stamp.is_some() && may_hide(&selected, subject.instance),
            readiness: selected.readiness(),
            single_primary: subject.expects_single_primary(),
            protect_threshold: bound.and_then(|bound| bound.protect_threshold).unwrap_or_default(),
        };
        let shared = selected.binding.as_ref().and_then(|binding| binding.checker.clone());
        let checker = shared.unwrap_or_else(|| Arc::new(selected.settings.checker.clone()));
        selected.settings.checker.settings.clear();
        let facts = std::mem::take(&mut selected.facts);
        let fact_names = facts.metadata.union(&facts.metrics).cloned().collect();
        let checker_fingerprint = fingerprint(&checker);
        // The profile has floating-point numbers, which have no hash.
        let timing = format!("{profile:?}");
        Arc::new(ResolvedCheck {
            selected,
            checker,
            profile,
            facts,
            fact_names,
            coverage,
            failure_stamp,
            fingerprint: checker_fingerprint,
            group_fingerprint: fingerprint(&(checker_fingerprint, timing, subject.service.key.namespace())),
        })
    }

    /// Returns the revision to store with the latest failure of a target, if that may hide the instance.
    pub(super) fn failure_stamp<'a>(
        &self,
        id: TargetId,
        subject: Subject<'_>,
        check: &'a ResolvedCheck,
    ) -> Option<&'a ArcStr> {
        let last = self.state(id).and_then(|state| state.last.as_ref());
        // Only a stamped failure is spared, and one wrong client certificate must not empty the service.
        if last.is_some_and(|(_, verdict)| verdict.code == CERTIFICATE_REJECTED) {
            return Some(&check.coverage.revision);
        }
        check.failure_stamp.as_ref().filter(|_| may_hide(&check.selected, subject.instance))
    }

    /// Returns whether the switches allow the checks of a service.
    pub(super) fn is_enabled(&self, service: &ServiceKey) -> bool {
        self.switches.health_check_enabled
            || self.switches.health_check_white_list.contains(&service.grouped())
    }

    /// Returns whether some member probes a persistent instance.
    pub(in crate::naming) fn is_probed(&self, subject: Subject<'_>) -> bool {
        self.is_enabled(subject.service.key)
            && !self.select(subject.service, subject.instance).settings.checker.is_none()
    }

    /// Returns whether the check or the address of a target has changed since its latest probe started.
    pub(super) fn has_changed(&self, id: TargetId, subject: Subject<'_>, check: &ResolvedCheck) -> bool {
        self.probes.get(id).is_some_and(|probe| probe.fingerprint != check.fingerprint(subject))
    }

    /// Returns whether this node probes the target. Every node runs the timers, so that probes stay spread
    /// over the interval after a takeover.
    pub(super) fn checks_here(&self, id: TargetId) -> bool {
        self.probes.get(id).is_some_and(|probe| {
            self.ring.owns(&probe.client) || self.primaries.surveys.includes(&probe.service, id)
        }) || self.sole_judge.targets.contains(&id)
            || self.saved.contains(id)
    }
}
