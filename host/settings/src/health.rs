//! `[health]`: health checks of persistent instances.

use super::reader::Section;
use super::tree::Node;
use super::values::FromSetting;
use muster_core::Millis;
use muster_core::health::{Layer, Rule, Rules, Scope};
use muster_core::naming::ProbeLimits;
use muster_core::targets::{TargetRule, Targets};
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;
use std::time::Duration;

/// `[health]`.
#[derive(Clone, Debug, PartialEq)]
pub struct Health {
    /// Parameters for all checks, overridden by `[[health.rule]]`. Unset ones come from the switches, which
    /// have Nacos's defaults.
    pub rules: Rules,
    /// The allow-list of probe targets.
    pub targets: Targets,
    /// Maximum number of concurrent probes on this node.
    pub max_in_flight: NonZeroUsize,
    /// Maximum number of concurrent probes per IP address or host name.
    pub max_in_flight_per_host: NonZeroUsize,
}

impl Default for Health {
    fn default() -> Self {
        Self {
            rules: Rules::new(vec![Rule::default()]),
            targets: Targets::default(),
            max_in_flight: NonZeroUsize::MIN.saturating_add(511),
            max_in_flight_per_host: NonZeroUsize::MIN.saturating_add(31),
        }
    }
}

impl Health {
    pub(super) fn read(section: &mut Section<'_>) -> Self {
        let default = Self::default();
        let mut rules = vec![Rule { scope: Scope::default(), layer: layer(section) }];
        rules.extend(section.list("rule", |section| Rule { scope: scope(section), layer: layer(section) }));
        Self {
            rules: Rules::new(rules),
            targets: section.get("targets", default.targets),
            max_in_flight: section.get("max-in-flight", default.max_in_flight),
            max_in_flight_per_host: section.get("max-in-flight-per-host", default.max_in_flight_per_host),
        }
    }

    /// Returns the concurrency limits for the probe scheduler.
    pub fn limits(&self) -> ProbeLimits {
        ProbeLimits { node: self.max_in_flight.get(), host: self.max_in_flight_per_host.get() }
    }
}

impl FromSetting for Targets {
    fn read(node: &Node) -> Result<Self, String> {
        let texts: Option<Vec<&str>> = match node {
            Node::List(entries) => entries.iter().map(|entry| entry.node.text()).collect(),
            Node::Raw(text) => Some(text.split(',').map(str::trim).filter(|part| !part.is_empty()).collect()),
            _ => None,
        };
        let texts = texts.ok_or("a list of networks, such as [\"any\", \"loopback\", \"!10.1.0.0/16\"]")?;
        let wrong = |error: &dyn std::fmt::Display| format!("a list of networks, but {error}");
        let rule = |text: &str| text.parse::<TargetRule>().map_err(|error| wrong(&error));
        let rules = texts.into_iter().map(rule).collect::<Result<Vec<_>, _>>()?;
        Self::new(rules).map_err(|error| wrong(&error))
    }

    fn show(&self) -> String {
        self.rules().iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
    }
}

/// Reads the scope of a rule. An empty scope is an error: such settings belong in `[health]`.
fn scope(section: &mut Section<'_>) -> Scope {
    let scope = Scope {
        namespace: section.optional("namespace"),
        group: section.optional("group"),
        service: section.optional("service"),
        cluster: section.optional("cluster"),
    };
    if scope == Scope::default() {
        section.problem("service", "one of namespace, group, service and cluster must be set; settings for all checks belong in [health]");
    }
    scope
}

const COUNT: RangeInclusive<u32> = 1..=1000;
const OPINIONS: RangeInclusive<u32> = 0..=6;
const INTERVAL: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(3600);
const TIMEOUT: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(60);
const DELAY: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_secs(3600);
const PENALTY: RangeInclusive<f64> = 0.1..=100.0;
const SHARE: RangeInclusive<f64> = 0.0..=1.0;

fn layer(section: &mut Section<'_>) -> Layer {
    let layer = Layer {
        rise: section.optional_within("rise", &COUNT),
        fall: section.optional_within("fall", &COUNT),
        min_interval: section.optional_within("min-interval", &INTERVAL).map(millis),
        max_interval: section.optional_within("max-interval", &INTERVAL).map(millis),
        factor: section.optional_within("factor", &SHARE),
        timeout: section.optional_within("timeout", &TIMEOUT).map(millis),
        first_delay: section.optional_within("first-delay", &DELAY).map(millis),
        first_spread: section.optional_within("first-spread", &DELAY).map(millis),
        jitter: section.optional_within("jitter", &SHARE),
        second_opinions: section.optional_within("second-opinions", &OPINIONS),
        flap_half_life: section.optional_within("flap-half-life", &DELAY).map(millis),
        flap_suppress: section.optional_within("flap-suppress", &PENALTY),
        flap_reuse: section.optional_within("flap-reuse", &PENALTY),
    };
    if let (Some(suppress), Some(reuse)) = (layer.flap_suppress, layer.flap_reuse)
        && reuse >= suppress
    {
        section.problem("flap-reuse", "must be lower than flap-suppress");
    }
    if let (Some(min), Some(max)) = (layer.min_interval, layer.max_interval)
        && min > max
    {
        section.problem("min-interval", "must not be longer than max-interval");
    }
    layer
}

/// Converts a duration to [`Millis`], saturating.
pub fn millis(duration: Duration) -> Millis {
    Millis(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX))
}
