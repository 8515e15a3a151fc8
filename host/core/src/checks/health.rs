//! Chooses the health check of an instance, resolves its parameters from the settings, and counts its
//! verdicts.
//!
//! A *rule* is a `[[health.rule]]` of the settings: a scope of services with some parameters, and perhaps the
//! name of a check. A *binding* is stored in the cluster, and applies a check to a scope. A *profile* is the
//! complete set of parameters for one service cluster. The file has three parts:
//!
//! 1. [`CheckRules::select`] chooses the check: that of the service cluster, or else that of the most
//!    specific binding or rule, or else the default.
//! 2. [`CheckRules::explain`] takes each parameter from the most specific rule that sets it, or else from
//!    Nacos's switches or a default. For example, a rule for the service `orders` may set `rise`, while
//!    `fall` comes from a rule for its namespace.
//! 3. [`VerdictCounts`], [`majority_health`] and [`next_interval`] say when verdicts change an instance's
//!    health, and how long to wait for the next probe.
//!
//! A check's own timing wins over the rules, and `check_profile.rs` adds it. To change what a binding
//! selects, see `check_binding.rs`. The code that schedules probes and calls these functions is in
//! `naming/checks/`.

use crate::base::ids::ServiceKey;
use crate::base::scope::Scope;
use crate::base::time::Millis;
use crate::checks::check_binding::{BindingScope, CheckBinding, StoredBinding};
use crate::checks::named_check::{CheckSource, NamedCheck, SelectedCheck};
use crate::model::instance::Instance;
use crate::model::service::ServiceMetadata;
use crate::model::switches::{HealthParams, Switches};
use crate::verdicts::damping::{self, FLAP_REUSE, FLAP_SUPPRESS};
use crate::verdicts::plugin::Outcome;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Default timeout of a probe. Source: Nacos `TcpHealthCheckProcessor.CONNECT_TIMEOUT_MS`.
pub const CHECK_TIMEOUT: Millis = Millis(500);
/// Default number of other members that are asked to confirm a failure.
///
/// With five members, a majority then decides. So two members that a firewall keeps from the instances cannot
/// hide them.
pub const SECOND_OPINIONS: u32 = 4;
/// Default minimum delay before the first probe of an instance. Source: Nacos `HealthCheckTaskV2`.
pub const FIRST_CHECK_DELAY: Millis = Millis(2_000);
/// Default maximum of the random addition to the first delay, which is biased low. Source: Nacos
/// `HealthCheckTaskV2`.
pub const FIRST_CHECK_SPREAD: Millis = Millis(5_000);

/// The values of [`ParamOrigin::source`] for a parameter that neither a rule nor the check sets.
pub(crate) const SWITCHES: &str = "switches";
pub(crate) const NACOS_DEFAULT: &str = "Nacos default";
pub(crate) const MUSTER_DEFAULT: &str = "Muster default";

/// The parameters that one rule sets. A parameter that is `None` comes from a less specific rule, or has its
/// default.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CheckOverrides {
    /// The named check for the rule's scope. A service cluster's own check wins over it, and so does a
    /// binding that is at least as specific.
    pub check: Option<String>,
    /// Consecutive passes that make an instance healthy.
    pub rise: Option<u32>,
    /// Consecutive failures that make an instance unhealthy.
    pub fall: Option<u32>,
    /// Shortest interval between two probes.
    pub min_interval: Option<Millis>,
    /// Longest interval between two probes.
    pub max_interval: Option<Millis>,
    /// Weight of the previous interval in [`next_interval`], 0 to 1.
    pub factor: Option<f64>,
    /// Timeout of a probe.
    pub timeout: Option<Millis>,
    /// Minimum delay before the first probe.
    pub first_delay: Option<Millis>,
    /// Maximum random addition to the first delay.
    pub first_spread: Option<Millis>,
    /// Random addition to every interval, as a share of the interval, 0 to 1.
    pub jitter: Option<f64>,
    /// Number of other members asked to confirm a failure.
    pub second_opinions: Option<u32>,
    /// Half-life of the flap penalty (see [`crate::verdicts::damping`]); 0 disables damping.
    pub flap_half_life: Option<Millis>,
    /// Flap penalty at which an instance is suppressed.
    pub flap_suppress: Option<f64>,
    /// Flap penalty below which a suppressed instance is released.
    pub flap_reuse: Option<f64>,
}

/// A health check rule from the settings.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CheckRule {
    /// The services and service clusters that the rule applies to.
    pub scope: Scope,
    /// The parameters that the rule sets.
    pub overrides: CheckOverrides,
}

/// Everything that gives a check to many services at once: the rules and the named checks of the settings,
/// and the cluster's bindings.
#[derive(Clone, Default, PartialEq)]
pub struct CheckRules {
    /// Sorted from the least specific rule to the most specific rule.
    rules: Vec<CheckRule>,
    /// The named checks, by name.
    checks: BTreeMap<String, NamedCheck>,
    /// The binding that wins comes first. Removed bindings are included, because an undo can restore them.
    bindings: Vec<Arc<CheckBinding>>,
}

/// Omits the bindings, because they are not settings.
///
/// Members compare their settings by this text, also across releases. So a change of its format would make
/// equal settings look different during an upgrade.
impl std::fmt::Debug for CheckRules {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { rules, checks, bindings: _ } = self;
        f.debug_struct("CheckRules").field("rules", rules).field("checks", checks).finish()
    }
}

/// The complete health check parameters of one service cluster.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckProfile {
    /// Consecutive passes that make an instance healthy.
    pub rise: u32,
    /// Consecutive failures that make an instance unhealthy.
    pub fall: u32,
    /// Shortest interval between two probes.
    pub min_interval: Millis,
    /// Longest interval between two probes.
    pub max_interval: Millis,
    /// Weight of the previous interval in [`next_interval`], 0 to 1.
    pub factor: f64,
    /// Timeout of a probe.
    pub timeout: Millis,
    /// Minimum delay before the first probe.
    pub first_delay: Millis,
    /// Maximum random addition to the first delay.
    pub first_spread: Millis,
    /// Random addition to every interval, as a share of the interval.
    pub jitter: f64,
    /// Number of other members asked to confirm a failure.
    pub second_opinions: u32,
    /// Half-life of the flap penalty (see [`crate::verdicts::damping`]); 0 disables damping.
    pub flap_half_life: Millis,
    /// Flap penalty at which an instance is suppressed.
    pub flap_suppress: f64,
    /// Flap penalty below which a suppressed instance is released.
    pub flap_reuse: f64,
}

impl CheckProfile {
    /// Returns the flap damping parameters.
    pub fn damping(&self) -> damping::DampingParams {
        let Self { flap_half_life: half_life, flap_suppress: suppress, flap_reuse: reuse, .. } = *self;
        // The two thresholds may come from different rules, so `reuse` may be above `suppress` although each
        // rule is valid.
        damping::DampingParams { half_life, suppress, reuse: reuse.min(suppress) }
    }
}

/// Where one parameter of a profile comes from, for operators who ask why it has its value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ParamOrigin {
    /// The name of the field of [`CheckProfile`] in JSON, such as `minInterval`.
    pub field: &'static str,
    /// The parameter's value, as text.
    pub value: String,
    /// `switches`, `Nacos default`, `Muster default`, the scope of a rule, or the check's metadata key.
    pub source: String,
    /// Whether the check's own timing sets the parameter, which overrides the rules.
    #[serde(skip)]
    pub(crate) is_set_by_check: bool,
}

impl CheckRules {
    /// Creates the rules, without named checks or bindings. Among equally specific rules, the later one wins.
    pub fn new(mut rules: Vec<CheckRule>) -> Self {
        rules.sort_by_key(|rule| rule.scope.specificity());
        Self { rules, ..Self::default() }
    }

    /// Sets the named checks.
    #[must_use]
    pub fn with_checks(self, checks: BTreeMap<String, NamedCheck>) -> Self {
        Self { checks, ..self }
    }

    /// Returns the named checks.
    pub fn checks(&self) -> &BTreeMap<String, NamedCheck> {
        &self.checks
    }

    /// Returns the bindings in order of precedence, including removed ones that can be restored.
    pub fn bindings(&self) -> &[Arc<CheckBinding>] {
        &self.bindings
    }

    /// Returns the row of the binding with exactly this scope.
    pub fn binding(&self, scope: &BindingScope) -> Option<&StoredBinding> {
        self.bindings.iter().map(|binding| &binding.stored).find(|stored| stored.scope == *scope)
    }

    /// Stores `row` as the binding with this [id](BindingScope::id), or deletes that binding if `row` is
    /// `None`.
    #[must_use]
    pub fn with_binding(mut self, id: &str, row: Option<StoredBinding>) -> Self {
        self.bindings.retain(|binding| binding.id != id);
        if let Some(new) = row.map(CheckBinding::new) {
            let at = self.bindings.partition_point(|other| other.precedence() < new.precedence());
            self.bindings.insert(at, Arc::new(new));
        }
        self
    }

    /// Replaces the bindings by those of `other`. A reload of the settings brings new rules, and must keep
    /// the stored bindings.
    pub(crate) fn with_bindings_of(self, other: &Self) -> Self {
        Self { bindings: other.bindings.clone(), ..self }
    }

    /// Returns `false` if it is certain that no rule or binding gives `service` a check. Callers use this to
    /// skip the selection for unchecked ephemeral instances.
    pub fn may_cover(&self, service: &ServiceKey) -> bool {
        !self.checks.is_empty()
            || self.bindings.iter().any(|binding| binding.clusters.covers_service(service))
    }

    /// Returns the check of `instance`. `stored` is the metadata of its service, which has the service
    /// clusters' own checks.
    pub fn select(
        &self,
        service: &ServiceKey,
        instance: &Instance,
        stored: Option<&ServiceMetadata>,
    ) -> SelectedCheck {
        self.candidates(service, &instance.cluster, stored)
            .find(|check| check.selects(instance))
            .unwrap_or_default()
    }

    /// Returns the checks that an instance in `cluster` can have, in order of precedence.
    ///
    /// If the service cluster has its own check in `stored`, that is the only candidate. Otherwise the
    /// bindings come first, except those that are less specific than a rule with a named check. The last
    /// candidate is that named check, or else the default.
    ///
    /// An instance has the first candidate that selects it, and the last candidate selects every instance.
    /// For example, a binding with `match:side=provider` takes the providers, and the other instances get the
    /// next candidate.
    pub(crate) fn candidates(
        &self,
        service: &ServiceKey,
        cluster: &str,
        stored: Option<&ServiceMetadata>,
    ) -> impl Iterator<Item = SelectedCheck> {
        let own = stored.and_then(|stored| stored.clusters.get(cluster));
        let named = self.rules.iter().rev().find_map(|rule| {
            let (name, check) = self.checks.get_key_value(rule.overrides.check.as_ref()?)?;
            rule.scope.covers_cluster(service, cluster).then_some((name, check, &rule.scope))
        });
        let bindings = self.bindings.iter().filter(move |binding| {
            own.is_none()
                && binding.clusters.covers_cluster(service, cluster)
                && named.is_none_or(|(.., rule)| binding.clusters.narrowness() >= rule.narrowness())
        });
        let bound = bindings.filter_map(|binding| {
            Some(SelectedCheck {
                settings: binding.stored.check.as_ref()?.settings.clone(),
                source: CheckSource::Binding { scope: binding.stored.scope.to_string() },
                probes_batches: true,
                binding: Some(binding.clone()),
                ..SelectedCheck::default()
            })
        });
        // Without the option `batches`, a service cluster's own check probes instances that were registered
        // in a batch only if release 0.6.0 or later has stored the check, which the entry in `previous`
        // shows. Earlier releases skipped batches, and an upgrade alone must take no instance out of service.
        let is_recent = stored.is_some_and(|stored| stored.previous.contains_key(cluster));
        let last = std::iter::once_with(move || match (own, named) {
            (Some(settings), _) => SelectedCheck {
                settings: settings.clone(),
                source: CheckSource::Api { overrides: named.map(|(name, ..)| name.clone()) },
                probes_batches: settings.batches().unwrap_or(is_recent),
                ..SelectedCheck::default()
            },
            (None, Some((name, check, scope))) => SelectedCheck {
                settings: check.settings.clone(),
                source: CheckSource::Named { name: name.clone(), rule: scope.describe() },
                facts: check.facts.clone(),
                probes_batches: check.settings.batches().unwrap_or(false),
                ..SelectedCheck::default()
            },
            (None, None) => SelectedCheck::default(),
        });
        // Whichever check applies, the service's metadata can select more facts. A service with a recorded
        // primary always publishes the role.
        bound.chain(last).map(move |mut check| {
            if let Some(stored) = stored {
                check.facts.add_from(&stored.metadata);
                check.has_primary_record = stored.records_primary();
                check
                    .facts
                    .metadata
                    .extend(check.has_primary_record.then(|| crate::verdicts::facts::ROLE.to_owned()));
            }
            check
        })
    }

    /// Returns the parameters that the rules give `cluster` of `service`, for a checker of this `kind`, such
    /// as `TCP`.
    ///
    /// The result lacks the check's own timing. [`Self::profile`] returns the parameters that a check runs
    /// with.
    pub fn resolve(
        &self,
        switches: &Switches,
        service: &ServiceKey,
        cluster: &str,
        kind: &str,
    ) -> CheckProfile {
        self.explain(switches, service, cluster, kind).0
    }

    /// Like [`resolve`](Self::resolve), but also returns the source of each parameter.
    pub fn explain(
        &self,
        switches: &Switches,
        service: &ServiceKey,
        cluster: &str,
        kind: &str,
    ) -> (CheckProfile, Vec<ParamOrigin>) {
        let layers: Vec<&CheckRule> =
            self.rules.iter().rev().filter(|rule| rule.scope.covers_cluster(service, cluster)).collect();
        let mut origins = Vec::new();
        let params = interval_params(switches, kind);
        let mut resolver = ParamResolver { layers: &layers, origins: &mut origins };
        let profile = CheckProfile {
            rise: resolver.resolve("rise", |l| l.rise, switches.check_times, SWITCHES),
            fall: resolver.resolve("fall", |l| l.fall, switches.check_times, SWITCHES),
            min_interval: resolver.resolve("minInterval", |l| l.min_interval, Millis(params.min), SWITCHES),
            max_interval: resolver.resolve("maxInterval", |l| l.max_interval, Millis(params.max), SWITCHES),
            factor: resolver.resolve("factor", |l| l.factor, params.factor, SWITCHES),
            timeout: resolver.resolve("timeout", |l| l.timeout, CHECK_TIMEOUT, NACOS_DEFAULT),
            first_delay: resolver.resolve("firstDelay", |l| l.first_delay, FIRST_CHECK_DELAY, NACOS_DEFAULT),
            first_spread: resolver.resolve(
                "firstSpread",
                |l| l.first_spread,
                FIRST_CHECK_SPREAD,
                NACOS_DEFAULT,
            ),
            jitter: resolver.resolve("jitter", |l| l.jitter, 0.0, NACOS_DEFAULT),
            second_opinions: resolver.resolve(
                "secondOpinions",
                |l| l.second_opinions,
                SECOND_OPINIONS,
                MUSTER_DEFAULT,
            ),
            flap_half_life: resolver.resolve("flapHalfLife", |l| l.flap_half_life, Millis(0), MUSTER_DEFAULT),
            flap_suppress: resolver.resolve(
                "flapSuppress",
                |l| l.flap_suppress,
                FLAP_SUPPRESS,
                MUSTER_DEFAULT,
            ),
            flap_reuse: resolver.resolve("flapReuse", |l| l.flap_reuse, FLAP_REUSE, MUSTER_DEFAULT),
        };
        (profile, origins)
    }
}

/// Resolves the parameters of one profile, and records the source of each.
struct ParamResolver<'a> {
    /// The rules that cover the service cluster, the most specific first.
    layers: &'a [&'a CheckRule],
    origins: &'a mut Vec<ParamOrigin>,
}

impl ParamResolver<'_> {
    /// Returns the value of the first rule that sets `field`, or else `default`, which comes from `source`.
    fn resolve<T: Copy + std::fmt::Display>(
        &mut self,
        field: &'static str,
        read: impl Fn(&CheckOverrides) -> Option<T>,
        default: T,
        source: &str,
    ) -> T {
        let found = self
            .layers
            .iter()
            .find_map(|rule| read(&rule.overrides).map(|value| (value, rule.scope.describe())));
        let (value, source) = found.unwrap_or_else(|| (default, source.to_owned()));
        self.origins.push(ParamOrigin { field, value: value.to_string(), source, is_set_by_check: false });
        value
    }
}

/// Returns the intervals that Nacos's switches set for a checker of this `kind`. Nacos has switches only for
/// `HTTP`, `MYSQL` and `TCP`, so every other checker uses those of `TCP`.
fn interval_params(switches: &Switches, kind: &str) -> HealthParams {
    match kind {
        "HTTP" => switches.http_health_params,
        "MYSQL" => switches.mysql_health_params,
        _ => switches.tcp_health_params,
    }
}

/// The result of a probe, from which the next interval is computed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProbeResult {
    /// The checker's verdict.
    pub outcome: Outcome,
    /// Duration of the probe.
    pub duration: Millis,
}

/// Counts the consecutive verdicts that contradict an instance's health, until they reach `rise` or `fall`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VerdictCounts {
    passes: u32,
    failures: u32,
}

impl VerdictCounts {
    /// Returns the number of consecutive passes of an unhealthy instance.
    pub fn passes(&self) -> u32 {
        self.passes
    }

    /// Returns the number of consecutive failures of a healthy instance.
    pub fn failures(&self) -> u32 {
        self.failures
    }

    /// Counts `outcome` for an instance whose health is `healthy`. Returns the new health if it changes.
    ///
    /// For example, with `fall` = 3, the third failure in a row makes a healthy instance unhealthy, and a
    /// pass in between starts the count again. An inconclusive verdict neither counts nor interrupts the
    /// count. `FailedNow` needs no repetition.
    ///
    /// Source: Nacos `HealthCheckCommonV2` (checkOk, checkFail, checkFailNow).
    pub fn record(&mut self, healthy: bool, outcome: Outcome, profile: &CheckProfile) -> Option<bool> {
        match outcome {
            Outcome::Inconclusive => None,
            Outcome::Passed | Outcome::Warning => {
                self.failures = 0;
                self.passes = if healthy { 0 } else { self.passes.saturating_add(1) };
                (!healthy && self.passes >= profile.rise).then(|| self.transition(true))
            }
            Outcome::Failed => {
                self.passes = 0;
                self.failures = if healthy { self.failures.saturating_add(1) } else { 0 };
                (healthy && self.failures >= profile.fall).then(|| self.transition(false))
            }
            Outcome::FailedNow => {
                self.passes = 0;
                healthy.then(|| self.transition(false))
            }
        }
    }

    fn transition(&mut self, healthy: bool) -> bool {
        *self = Self::default();
        healthy
    }
}

/// Returns the health that the majority finds, after this member has found an instance failing. `others` are
/// the second opinions of the members that have responded.
///
/// This member's failure is one vote, and inconclusive verdicts are no votes. For example, one more failure
/// and one pass confirm the failure by 2 to 1.
///
/// Returns `None`, which changes nothing, for a tie. It also does so if no member has responded, because the
/// fault may then lie in this member's network.
pub fn majority_health(others: &[Outcome]) -> Option<bool> {
    let count = |kinds: &[Outcome]| others.iter().filter(|outcome| kinds.contains(outcome)).count();
    let failed = 1 + count(&[Outcome::Failed, Outcome::FailedNow]);
    let passed = count(&[Outcome::Passed, Outcome::Warning]);
    (!others.is_empty() && passed != failed).then_some(passed > failed)
}

/// Returns whether the second opinions in `others` confirm this member's failure, even if all `outstanding`
/// members report a pass. The caller then need not wait for those members.
pub fn is_failure_certain(others: &[Outcome], outstanding: usize) -> bool {
    let failed = 1 + others.iter().filter(|outcome| outcome.is_failure()).count();
    let passed = others.iter().filter(|outcome| outcome.is_pass()).count();
    !others.is_empty() && failed > passed + outstanding
}

/// Returns the interval before the next probe: a moving average of the previous `interval` and a sample,
/// within the profile's bounds.
///
/// The sample of a pass is the probe's duration, so a fast instance approaches the shortest interval. The
/// sample of a failure is twice the interval, and that of `FailedNow` is the longest interval, so the probes
/// of a failing instance back off.
///
/// Source: Nacos `HealthCheckCommonV2.reEvaluateCheckRT`.
pub fn next_interval(interval: Millis, result: &ProbeResult, profile: &CheckProfile) -> Millis {
    let sample = match result.outcome {
        Outcome::Passed | Outcome::Warning => result.duration.0,
        Outcome::Failed => interval.0.saturating_mul(2),
        Outcome::FailedNow => profile.max_interval.0,
        Outcome::Inconclusive => return interval,
    };
    let low = profile.min_interval.0;
    let high = profile.max_interval.0.max(low);
    #[allow(
        clippy::cast_precision_loss,
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "intervals are far below 2^52 ms and never negative"
    )]
    let mixed = (profile.factor * interval.0 as f64 + (1.0 - profile.factor) * sample as f64) as u64;
    Millis(mixed.clamp(low, high))
}

#[cfg(test)]
mod tests {
    use super::*;
    use Outcome::{Failed, FailedNow, Inconclusive, Passed, Warning};

    #[test]
    fn a_failure_is_certain_once_no_outstanding_verdict_can_overturn_it() {
        assert!(is_failure_certain(&[Failed], 1));
        assert!(is_failure_certain(&[Failed, Passed, FailedNow], 1));
        for (others, outstanding) in [(&[][..], 0), (&[Inconclusive], 1), (&[Warning], 1), (&[Failed], 2)] {
            assert!(!is_failure_certain(others, outstanding), "{others:?} {outstanding}");
        }
    }

    fn profile() -> CheckProfile {
        CheckRules::default().resolve(&Switches::default(), &ServiceKey::new("", "", "s"), "DEFAULT", "TCP")
    }

    fn run(healthy: bool, outcomes: &[Outcome]) -> Vec<bool> {
        let mut current = healthy;
        let mut counts = VerdictCounts::default();
        let record = |outcome: &Outcome| {
            if let Some(transition) = counts.record(current, *outcome, &profile()) {
                current = transition;
            }
            current
        };
        outcomes.iter().map(record).collect()
    }

    #[test]
    fn n284_three_consecutive_soft_failures_mark_unhealthy() {
        assert_eq!(run(true, &[Failed, Failed, Failed]), [true, true, false]);
    }

    #[test]
    fn n285_recovery_needs_three_passes() {
        assert_eq!(run(false, &[Passed, Warning, Passed]), [false, false, true]);
    }

    #[test]
    fn n286_a_pass_between_failures_starts_the_count_again() {
        assert_eq!(run(true, &[Failed, Failed, Passed, Failed, Failed]), [true; 5]);
        assert_eq!(run(false, &[Passed, Passed, Failed, Passed, Passed]), [false; 5]);
    }

    #[test]
    fn n283_hard_failure_marks_unhealthy_immediately() {
        assert_eq!(run(true, &[FailedNow]), [false]);
    }

    #[test]
    fn inconclusive_verdicts_are_ignored() {
        assert_eq!(run(true, &[Failed, Failed, Inconclusive, Inconclusive, Inconclusive]), [true; 5]);
        assert_eq!(run(true, &[Failed, Failed, Inconclusive, Failed]), [true, true, true, false]);
        assert_eq!(run(false, &[Inconclusive; 5]), [false; 5]);
    }

    #[test]
    fn n302_check_times_of_one_marks_unhealthy_at_the_first_failure() {
        let mut switches = Switches::default();
        switches.set("healthCheckTimes", "1").unwrap();
        let profile =
            CheckRules::default().resolve(&switches, &ServiceKey::new("", "", "s"), "DEFAULT", "TCP");
        assert_eq!(VerdictCounts::default().record(true, Failed, &profile), Some(false));
    }

    #[test]
    fn n303_the_interval_stays_between_the_bounds_of_its_type() {
        let profile = profile();
        let mut interval = profile.min_interval;
        for outcome in [FailedNow; 20] {
            interval = next_interval(interval, &ProbeResult { outcome, duration: Millis(1) }, &profile);
        }
        assert!(interval > Millis(4_900) && interval <= Millis(5_000), "{interval:?}");
        for _ in 0..20 {
            interval =
                next_interval(interval, &ProbeResult { outcome: Passed, duration: Millis(1) }, &profile);
        }
        assert_eq!(interval, Millis(1_000));
        assert_eq!(
            next_interval(interval, &ProbeResult { outcome: Inconclusive, duration: Millis(9) }, &profile),
            interval
        );
    }

    #[test]
    fn failure_needs_a_majority_of_conclusive_verdicts() {
        assert_eq!(majority_health(&[Inconclusive, Inconclusive]), Some(false));
        assert_eq!(majority_health(&[Failed, Passed]), Some(false));
        assert_eq!(majority_health(&[FailedNow, Warning, Inconclusive]), Some(false));
        assert_eq!(majority_health(&[Passed, Warning]), Some(true));
        for undecided in [&[][..], &[Passed], &[Warning, Inconclusive], &[Passed, Passed, Failed]] {
            assert_eq!(majority_health(undecided), None, "{undecided:?}");
        }
    }

    #[test]
    fn most_specific_rule_wins_per_field_and_is_reported() {
        let rule = |scope: Scope, overrides: CheckOverrides| CheckRule { scope, overrides };
        let some = |text: &str| crate::base::scope::Names::patterns([text]);
        let rules = CheckRules::new(vec![
            rule(
                Scope { service: some("s"), ..Scope::default() },
                CheckOverrides { rise: Some(1), ..CheckOverrides::default() },
            ),
            rule(
                Scope::default(),
                CheckOverrides { rise: Some(9), fall: Some(9), ..CheckOverrides::default() },
            ),
            rule(
                Scope { namespace: some("other"), ..Scope::default() },
                CheckOverrides { fall: Some(7), ..CheckOverrides::default() },
            ),
        ]);
        let (profile, origins) =
            rules.explain(&Switches::default(), &ServiceKey::new("", "", "s"), "DEFAULT", "MYSQL");
        assert_eq!((profile.rise, profile.fall, profile.min_interval), (1, 9, Millis(2_000)));
        assert_eq!(origins[0].source, "settings: service=s");
        assert_eq!(origins[1].source, "settings: everywhere");
        assert_eq!(origins[2].source, "switches");
    }
}
