//! A selected check, with everything that its probes and verdicts need computed once.

use crate::base::ids::ClientId;
use crate::base::time::Millis;
use crate::checks::check_binding::ALLOW_EMPTY_STAMP;
use crate::checks::health::CheckProfile;
use crate::checks::named_check::SelectedCheck;
use crate::cluster::owner::hash;
use crate::model::instance::Instance;
use crate::model::service::CheckerSettings;
use crate::naming::checks::subject::Subject;
use crate::naming::{ProbeJob, TargetId};
use crate::rollout::fingerprint;
use crate::verdicts::check_state::Coverage;
use crate::verdicts::facts::FactSelection;
use crate::verdicts::plugin::Verdict;
use arcstr::ArcStr;
use std::sync::Arc;

/// Code of a probe whose client certificate was within its validity period, but was rejected.
const CERTIFICATE_REJECTED: &str = "host.certificate-rejected";

/// A hash of a target's client, namespace, check, address, probed port and timing. Targets with the same key
/// can share their probes.
pub(crate) type GroupKey = u64;

/// A hash of a check's type, such as `HTTP`. Types with the same hash have one share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CheckTypeId([u8; 4]);

impl CheckTypeId {
    /// Returns the ID of the check type `name`.
    pub fn of(name: &str) -> Self {
        let [a, b, c, d, ..] = fingerprint(&name).to_le_bytes();
        Self([a, b, c, d])
    }
}

/// The effective check of the instances of a service cluster.
#[derive(Debug)]
pub(in crate::naming) struct ResolvedCheck {
    /// Where the check comes from. The plugin's settings are moved to `checker`, and the facts to `facts`.
    pub selected: SelectedCheck,
    /// The plugin and its settings.
    pub checker: Arc<CheckerSettings>,
    /// The type of `checker`, by which probes share the CPU.
    pub check_type: CheckTypeId,
    /// Intervals, timeout and thresholds.
    pub profile: CheckProfile,
    /// The facts that are published as metadata or exported as metrics.
    pub facts: FactSelection,
    /// All names in `facts`.
    pub fact_names: Arc<[String]>,
    /// The check's revision, and its rules for listing instances, such as whether failing instances are
    /// hidden.
    pub coverage: Coverage,
    /// The *stamp* that is stored with the check's failures: its revision, or `allow-empty` for a binding
    /// with that option. `None` if the failures hide no instance.
    failure_stamp: Option<ArcStr>,
    /// A hash of `checker`.
    fingerprint: u64,
    /// A hash of `checker`, `profile` and the namespace.
    group_fingerprint: u64,
}

impl ResolvedCheck {
    pub(super) fn new(subject: Subject<'_>, mut selected: SelectedCheck, profile: CheckProfile) -> Self {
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
        // All services under a binding share one allocation of its settings, which may hold a script.
        let shared = selected.binding.as_ref().and_then(|binding| binding.checker.clone());
        let checker = shared.unwrap_or_else(|| Arc::new(selected.settings.checker.clone()));
        selected.settings.checker.settings.clear();
        let facts = std::mem::take(&mut selected.facts);
        let fact_names = facts.metadata.union(&facts.metrics).cloned().collect();
        let checker_fingerprint = fingerprint(&checker);
        // The profile has floating-point numbers, which have no hash.
        let timing = format!("{profile:?}");
        Self {
            selected,
            check_type: CheckTypeId::of(&checker.kind),
            checker,
            profile,
            facts,
            fact_names,
            coverage,
            failure_stamp,
            fingerprint: checker_fingerprint,
            group_fingerprint: fingerprint(&(checker_fingerprint, timing, subject.service.key.namespace())),
        }
    }

    /// Identifies what a probe of `subject` does, and where. The timing is left out, so that a new interval
    /// discards no verdict.
    pub(crate) fn fingerprint(&self, subject: Subject<'_>) -> u64 {
        let instance = subject.instance;
        fingerprint(&(self.fingerprint, &instance.ip, instance.port, self.selected.port_of(instance)))
    }

    /// Returns the key of the targets that can share their probes with this instance of `client`.
    pub(crate) fn group_key(&self, client: &ClientId, instance: &Instance) -> GroupKey {
        fingerprint(&(self.group_fingerprint, client, &instance.ip, self.selected.port_of(instance)))
    }

    /// Returns a probe of `subject`, which starts from the plugin's saved `state`.
    pub(crate) fn job(
        &self,
        id: TargetId,
        subject: Subject<'_>,
        lateness: Millis,
        state: Vec<u8>,
    ) -> Box<ProbeJob> {
        Box::new(ProbeJob {
            id,
            shared_targets: Vec::new(),
            target: Arc::new(self.selected.target(subject.service.key, subject.instance)),
            is_healthy: subject.is_healthy(),
            checker: self.checker.clone(),
            lateness,
            state,
            timeout: self.profile.timeout,
            facts: self.fact_names.clone(),
        })
    }

    /// Returns the stamp to store with a failure of `subject`, if that failure may hide the instance.
    ///
    /// Lists keep an instance whose failure is stamped with a revision while no instance of the service
    /// passes, because the check itself may be wrong. A rejected client certificate is always stamped: one
    /// wrong certificate fails every instance, and must not empty the service.
    pub(crate) fn failure_stamp(&self, subject: Subject<'_>, last: Option<&Verdict>) -> Option<&ArcStr> {
        if last.is_some_and(|verdict| verdict.code == CERTIFICATE_REJECTED) {
            return Some(&self.coverage.revision);
        }
        self.failure_stamp.as_ref().filter(|_| may_hide(&self.selected, subject.instance))
    }
}

/// Returns the revision of a check, which is the same on every member and in every release.
/// Only a binding counts its changes, so any other check is identified by a hash of its probe.
fn revision(check: &SelectedCheck) -> ArcStr {
    if let Some(binding) = &check.binding {
        return binding.revision.clone();
    }
    let probe = format!("{} {}", check.settings.checker.to_json(), check.settings.port().unwrap_or_default());
    format!("{:x}", hash(probe.as_bytes()) >> 32).into()
}

/// Returns whether a failure can leave `instance` out of the lists. Without `--hide-failing`, a binding only
/// marks a persistent instance as unhealthy.
fn may_hide(check: &SelectedCheck, instance: &Instance) -> bool {
    instance.ephemeral || check.settings.hides_failing()
}
