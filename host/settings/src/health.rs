//! `[health]`: health checks of persistent instances.

use super::reader::SectionReader;
use super::scope::{self, ScopeKeys};
use super::tree::SettingValue;
use super::values::{FromSetting, count};
use muster_core::Millis;
use muster_core::base::scope::Scope;
use muster_core::base::targets::{TargetAllowList, TargetRule};
use muster_core::checks::health::{CheckOverrides, CheckRule, CheckRules};
use muster_core::checks::named_check::NamedCheck;
use muster_core::model::service::{CheckerSettings, ClusterSettings};
use muster_core::naming::ProbeLimits;
use muster_core::verdicts::facts::{self, FactSelection};
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Enough to keep a thread working, and few enough to delay a probe by only milliseconds.
const BUSY_PROBES_PER_THREAD: usize = 64;

/// `[health]`.
#[derive(Clone, Debug, PartialEq)]
pub struct HealthSettings {
    /// Parameters for all checks, overridden by `[[health.rule]]`. Unset ones come from the switches, which
    /// have Nacos's defaults.
    pub rules: CheckRules,
    /// Whether any of the rules sets `second-opinions` above zero.
    pub uses_second_opinions: bool,
    /// The allow-list of probe targets.
    pub targets: TargetAllowList,
    /// Maximum number of concurrent probes on this node.
    pub max_in_flight: NonZeroUsize,
    /// Maximum number of concurrent probes per IP address or host name.
    pub max_in_flight_per_host: NonZeroUsize,
}

impl HealthSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let mut rules = vec![CheckRule { scope: Scope::default(), overrides: read_overrides(section) }];
        let checks = section.tables("checks", read_named_check);
        rules.extend(section.list("rule", |section| CheckRule {
            scope: rule_scope(section),
            overrides: CheckOverrides { check: check_name(section, &checks), ..read_overrides(section) },
        }));
        Self {
            uses_second_opinions: rules.iter().any(|rule| rule.overrides.second_opinions > Some(0)),
            rules: CheckRules::new(rules).with_checks(checks),
            targets: section.get("targets", TargetAllowList::default()),
            max_in_flight: section.get("max-in-flight", count(ProbeLimits::default().node)),
            max_in_flight_per_host: section.get("max-in-flight-per-host", count(32)),
        }
    }

    /// Returns the concurrency limits of probes that have this many `threads` and plugin `instances`.
    pub fn limits(&self, threads: usize, instances: usize) -> ProbeLimits {
        // Waiting probes leave a quarter of the instances free.
        // Busy probes and as many second opinions must fit into it.
        let spare = instances.div_ceil(8);
        ProbeLimits {
            node: self.max_in_flight.get(),
            host: self.max_in_flight_per_host.get(),
            busy: threads.saturating_mul(BUSY_PROBES_PER_THREAD).min(spare),
        }
    }
}

impl FromSetting for TargetAllowList {
    const IS_LIST: bool = true;

    fn read(node: &SettingValue) -> Result<Self, String> {
        let strings: Vec<_> =
            node.strings().ok_or("a list of networks, such as [\"any\", \"loopback\", \"!10.1.0.0/16\"]")?;
        let invalid = |error: &dyn std::fmt::Display| format!("a list of networks, but {error}");
        let rule = |text: String| text.parse::<TargetRule>().map_err(|error| invalid(&error));
        let rules = strings.into_iter().map(rule).collect::<Result<Vec<_>, _>>()?;
        Self::new(rules).map_err(|error| invalid(&error))
    }
}

/// Reads the scope of a rule. An empty scope is an error: such settings belong in `[health]`.
fn rule_scope(section: &mut SectionReader<'_>) -> Scope {
    let scope = scope::read(section, ScopeKeys::ServiceClusters);
    if scope == Scope::default() {
        section.problem(
            "service",
            "one of namespace, group, service and cluster must be set; settings for \
            all checks belong in [health]",
        );
    }
    scope
}

/// Reads the `type`, `port` and `settings` of a check.
pub(super) fn read_check(section: &mut SectionReader<'_>) -> ClusterSettings {
    let kind = section.required("type").unwrap_or_default();
    let port = section.optional_within("port", &(1..=u32::from(u16::MAX)));
    let port = port.and_then(|port| u16::try_from(port).ok());
    let checker = CheckerSettings { kind, settings: section.flattened("settings") };
    if checker.is_none() && !checker.settings.is_empty() {
        section.problem("settings", "the type NONE has no settings");
    } else if checker.settings.contains_key("type") {
        section.problem("settings.type", "belongs beside settings, not in it");
    }
    let default = ClusterSettings::default();
    let check_port = port.unwrap_or(default.check_port);
    ClusterSettings { check_port, use_instance_port: port.is_none(), checker, ..default }
}

/// Reads a list of facts.
pub(super) fn read_facts(section: &mut SectionReader<'_>, key: &'static str) -> Option<BTreeSet<String>> {
    let names: BTreeSet<String> = section.optional(key)?;
    if let Err(error) = facts::validate(names.iter().map(String::as_str)) {
        section.problem(key, error.to_string());
    }
    Some(names)
}

fn read_named_check(section: &mut SectionReader<'_>) -> NamedCheck {
    let settings = read_check(section).with_batches(section.optional("batches"));
    let [metadata, metrics] = ["facts", "metrics"].map(|key| read_facts(section, key).unwrap_or_default());
    NamedCheck { settings, facts: FactSelection { metadata, metrics } }
}

/// Reads the name of the check that a rule binds.
fn check_name(section: &mut SectionReader<'_>, checks: &BTreeMap<String, NamedCheck>) -> Option<String> {
    let name: String = section.optional("check")?;
    if !checks.contains_key(&name) {
        let known = checks.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
        let known = if known.is_empty() { "none" } else { &known };
        section.problem("check", format!("[health.checks.{name}] is not defined; defined checks: {known}"));
    }
    Some(name)
}

const COUNT_RANGE: RangeInclusive<u32> = 1..=1000;
const OPINIONS_RANGE: RangeInclusive<u32> = 0..=6;
const INTERVAL_RANGE: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(3600);
const TIMEOUT_RANGE: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(60);
const DELAY_RANGE: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_secs(3600);
const PENALTY_RANGE: RangeInclusive<f64> = 0.1..=100.0;
const SHARE_RANGE: RangeInclusive<f64> = 0.0..=1.0;

fn read_overrides(section: &mut SectionReader<'_>) -> CheckOverrides {
    let overrides = CheckOverrides {
        check: None,
        rise: section.optional_within("rise", &COUNT_RANGE),
        fall: section.optional_within("fall", &COUNT_RANGE),
        min_interval: section.optional_within("min-interval", &INTERVAL_RANGE).map(millis),
        max_interval: section.optional_within("max-interval", &INTERVAL_RANGE).map(millis),
        factor: section.optional_within("factor", &SHARE_RANGE),
        timeout: section.optional_within("timeout", &TIMEOUT_RANGE).map(millis),
        first_delay: section.optional_within("first-delay", &DELAY_RANGE).map(millis),
        first_spread: section.optional_within("first-spread", &DELAY_RANGE).map(millis),
        jitter: section.optional_within("jitter", &SHARE_RANGE),
        second_opinions: section.optional_within("second-opinions", &OPINIONS_RANGE),
        flap_half_life: section.optional_within("flap-half-life", &DELAY_RANGE).map(millis),
        flap_suppress: section.optional_within("flap-suppress", &PENALTY_RANGE),
        flap_reuse: section.optional_within("flap-reuse", &PENALTY_RANGE),
    };
    if let (Some(suppress), Some(reuse)) = (overrides.flap_suppress, overrides.flap_reuse)
        && reuse >= suppress
    {
        section.problem("flap-reuse", "must be lower than flap-suppress");
    }
    if let (Some(min), Some(max)) = (overrides.min_interval, overrides.max_interval)
        && min > max
    {
        section.problem("min-interval", "must not be longer than max-interval");
    }
    overrides
}

/// Converts a duration to [`Millis`], saturating.
pub fn millis(duration: Duration) -> Millis {
    Millis(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_probes_and_opinions_fit_into_the_spare_plugin_instances() {
        let health = crate::Settings::parse("test", "", []).unwrap().health;
        let busy = |threads, instances| health.limits(threads, instances).busy;
        for instances in [8, 32, 512] {
            assert_eq!(2 * busy(16, instances), instances / 4);
        }
        assert_eq!(busy(1, 1), 1);
        assert_eq!(busy(1, 4_096), BUSY_PROBES_PER_THREAD);
    }
}
