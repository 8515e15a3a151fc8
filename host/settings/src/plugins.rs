//! `[plugins]`, `[lookup]`, `[[filter]]` and `[[subscriber]]`: WebAssembly plugins and their uses.

use super::health::millis;
use super::reader::SectionReader;
use super::scope::{self, ScopeKeys};
use super::tree::SettingValue;
use super::values::{ByteSize, FromSetting, count, words};
use crate::trust::{TrustKey, UnsignedPolicy};
use ipnet::IpNet;
use muster_core::Millis;
use muster_core::base::host_rule::{HostRule, InvalidHostRule};
use muster_core::base::scope::Scope;
use muster_core::rollout::RolloutLimits;
use muster_core::verdicts::plugin::{self, PluginLimitCaps};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

/// `[plugins]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginSettings {
    /// Directory with `NAME.wasm` and `NAME.toml` files; `None` means only the bundled plugins.
    pub directory: Option<PathBuf>,
    /// Whether a plugin in the directory may replace a bundled one of the same name.
    pub replace_bundled: bool,
    /// Public keys of the trusted signers.
    pub trust_keys: Vec<TrustKey>,
    /// Policy for plugins without a trusted signature. The default is set by
    /// `muster_trust::TrustPolicy::new`.
    pub unsigned: Option<UnsignedPolicy>,
    /// Cache for compiled code; defaults to `plugin-cache` in the data directory. Only this node writes to
    /// it.
    pub cache_dir: Option<PathBuf>,
    /// Maximum number of live plugin instances.
    pub pool: NonZeroUsize,
    /// Number of threads that run plugins, separate from those that serve clients. Defaults to one per two
    /// cores.
    pub guest_threads: Option<NonZeroUsize>,
    /// Maximum number of concurrent calls across all plugins.
    pub max_in_flight: NonZeroUsize,
    /// The stages that a new version passes before it becomes active.
    pub rollout: RolloutLimits,
    /// Whether cluster-wide grants apply on this node, in addition to `grants`.
    pub cluster_grants: bool,
    /// Additional access granted to plugins, by name.
    pub grants: BTreeMap<String, GrantSettings>,
}

/// `[plugins.grants.NAME]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct GrantSettings {
    /// Hosts other than its targets that the plugin may connect to, if its manifest also requests them.
    pub hosts: Vec<HostRule>,
    /// Secrets that a service's check settings may reference.
    pub secrets: BTreeSet<String>,
    /// Files next to the settings that a lookup may read, if its manifest also requests them.
    pub files: BTreeSet<String>,
    /// Resource limits that cap those in its manifest.
    pub bounds: PluginLimitCaps,
}

impl PluginSettings {
    /// Returns the granted hosts, by plugin name.
    pub fn granted_hosts(&self) -> BTreeMap<String, Vec<HostRule>> {
        self.grants.iter().map(|(name, grants)| (name.clone(), grants.hosts.clone())).collect()
    }

    /// Returns the granted secrets, by plugin name.
    pub fn granted_secrets(&self) -> BTreeMap<String, BTreeSet<String>> {
        self.grants.iter().map(|(name, grants)| (name.clone(), grants.secrets.clone())).collect()
    }

    /// Returns the resource limits, by plugin name.
    pub fn bounds(&self) -> BTreeMap<String, PluginLimitCaps> {
        self.grants.iter().map(|(name, grants)| (name.clone(), grants.bounds)).collect()
    }

    /// Returns the number of threads that run plugins.
    pub fn threads(&self) -> usize {
        let cores = std::thread::available_parallelism().map_or(2, NonZeroUsize::get);
        self.guest_threads.map_or(cores.div_ceil(2), NonZeroUsize::get)
    }

    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let max_pool = count(4_096); // Beyond this, the kernel runs out of memory mappings.
        let settings = Self {
            directory: section.optional("directory"),
            replace_bundled: section.get("replace-bundled", false),
            trust_keys: section.get("trust-keys", Vec::new()),
            unsigned: section.optional("unsigned"),
            cache_dir: section.optional("cache-dir"),
            pool: section.within("pool", count(1_024), &(NonZeroUsize::MIN..=max_pool)),
            guest_threads: section.optional("guest-threads"),
            max_in_flight: section.get("max-in-flight", count(512)),
            rollout: section.section("rollout", rollout),
            cluster_grants: section.get("cluster-grants", false),
            grants: section.tables("grants", |grants| GrantSettings {
                hosts: grants.get("hosts", Vec::new()),
                secrets: grants.get("secrets", BTreeSet::new()),
                files: grants.get("files", BTreeSet::new()),
                bounds: bounds(grants),
            }),
        };
        if settings.max_in_flight > settings.pool {
            section.problem(
                "max-in-flight",
                "must not be larger than pool: every running call needs an instance",
            );
        }
        settings
    }
}

/// Reads resource limits, in the units of a manifest's `[limits]`.
fn bounds(grants: &mut SectionReader<'_>) -> PluginLimitCaps {
    let size = |ByteSize(size): ByteSize| size;
    PluginLimitCaps {
        memory: grants.optional_within("memory", &MEMORY_RANGE).map(size),
        cpu: grants.optional_within("cpu", &CPU_RANGE),
        connections: grants.optional("connections"),
        traffic: grants.optional("traffic").map(size),
    }
}

/// From the minimum that a component needs to the maximum size of an instance.
const MEMORY_RANGE: RangeInclusive<ByteSize> = ByteSize(64 << 10)..=ByteSize::mib(128);
/// CPU time is counted in ticks of 1 ms.
const CPU_RANGE: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(60);

words!(
    UnsignedPolicy {
        "deny" => UnsignedPolicy::Deny,
        "warn" => UnsignedPolicy::Warn,
        "allow" => UnsignedPolicy::Allow,
    }
);

impl FromSetting for Vec<TrustKey> {
    const IS_LIST: bool = true;

    fn read(node: &SettingValue) -> Result<Self, String> {
        let keys =
            node.strings::<Vec<_>>().and_then(|keys| keys.iter().map(|key| key.parse().ok()).collect());
        keys.ok_or_else(|| {
            "a list of public keys, each \"ed25519:BASE64 NAME\" as `muster plugin keygen` prints it".into()
        })
    }
}

impl FromSetting for BTreeSet<String> {
    const IS_LIST: bool = true;

    fn read(node: &SettingValue) -> Result<Self, String> {
        node.strings().ok_or_else(|| "a list of names, such as [\"probe-password\"]".to_owned())
    }
}

impl FromSetting for Vec<HostRule> {
    const IS_LIST: bool = true;

    fn read(node: &SettingValue) -> Result<Self, String> {
        let strings: Vec<_> = node
            .strings()
            .ok_or("a list of hosts with ports, such as [\"auth.example:443\", \"10.1.0.0/16:443\"]")?;
        let rule = |text: String| {
            text.parse().map_err(|error: InvalidHostRule| format!("a list of hosts with ports, but {error}"))
        };
        strings.into_iter().map(rule).collect()
    }
}

/// `[plugins.rollout]`.
fn rollout(section: &mut SectionReader<'_>) -> RolloutLimits {
    let default = RolloutLimits::default();
    RolloutLimits {
        shadow_share: share(section, "shadow-share", default.shadow_share),
        shadow_runs: section.get("shadow-runs", default.shadow_runs),
        shadow_time: time(section, "shadow-time", default.shadow_time),
        max_mismatches: share(section, "mismatches", default.max_mismatches),
        max_faults: share(section, "faults", default.max_faults),
        max_slowdown: section.get("slowdown", default.max_slowdown),
        latency_slack: time(section, "latency-tolerance", default.latency_slack),
        stall_timeout: time(section, "stall-timeout", default.stall_timeout),
        probation: time(section, "probation", default.probation),
    }
}

/// Reads a fraction from 0 to 1 and returns it in thousandths.
fn share(section: &mut SectionReader<'_>, key: &'static str, default: u16) -> u16 {
    let value = section.within(key, f64::from(default) / 1000.0, &(0.0..=1.0));
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "from 0 to 1000")]
    let thousandths = (value * 1000.0).round() as u16;
    thousandths
}

fn time(section: &mut SectionReader<'_>, key: &'static str, default: Millis) -> Millis {
    millis(section.get(key, Duration::from_millis(default.0)))
}

/// The lookup type of a standalone node. Source: Nacos `nacos.standalone`.
pub const STANDALONE: &str = "standalone";

/// `[lookup]`: the source of the member list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LookupSettings {
    /// `standalone`, `file`, `address-server`, `dns`, or the name of a plugin.
    pub kind: String,
    /// Minimum interval between lookups, whatever the plugin requests.
    pub min_interval: Duration,
    /// Maximum interval between lookups.
    pub max_interval: Duration,
    /// Timeout for one lookup.
    pub timeout: Duration,
    /// DNS server for the plugin's queries. Defaults to those in `/etc/resolv.conf`.
    pub name_server: Option<SocketAddr>,
    /// The plugin's settings. `muster plugin inspect NAME` lists the keys.
    pub settings: plugin::Settings,
}

/// The intervals that a plugin may request, as defined in the WIT.
const INTERVAL_RANGE: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(3600);
const TIMEOUT_RANGE: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(60);

impl LookupSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let settings = Self {
            kind: section.get("type", "standalone".into()),
            min_interval: section.within("min-interval", Duration::from_secs(1), &INTERVAL_RANGE),
            max_interval: section.within("max-interval", Duration::from_secs(3600), &INTERVAL_RANGE),
            timeout: section.within("timeout", Duration::from_secs(5), &TIMEOUT_RANGE),
            name_server: section.optional("name-server"),
            settings: section.flattened("settings"),
        };
        if settings.min_interval > settings.max_interval {
            section.problem("min-interval", "must not be longer than max-interval");
        }
        settings
    }
}

/// `[[filter]]`: a push filter and the services it applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilterSettings {
    /// Name of the plugin.
    pub plugin: String,
    /// Where it applies.
    pub scope: Scope,
    /// Policy for failed calls. Defaults to the one in the manifest.
    pub on_fault: Option<FilterPolicy>,
    /// Wall-clock timeout for one call, which delays the list. The manifest may set a lower one.
    pub timeout: Duration,
    /// The plugin's settings.
    pub settings: plugin::Settings,
}

/// Which instances are listed when a filter call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FilterPolicy {
    /// All instances, as if there were no filter.
    All,
    /// No instances.
    None,
    /// The remaining instances of the last good result for an equivalent subscriber, or all if there is none.
    Last,
}

words!(
    FilterPolicy { "all" => FilterPolicy::All, "none" => FilterPolicy::None, "last" => FilterPolicy::Last }
);

impl FilterPolicy {
    /// Parses the name used in the settings.
    pub fn from_name(name: &str) -> Option<Self> {
        [Self::All, Self::None, Self::Last].into_iter().find(|policy| policy.as_str() == name)
    }

    /// Returns the name used in the settings.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::All => "all",
            Self::None => "none",
            Self::Last => "last",
        }
    }
}

/// Default wall-clock timeout for a filter call.
pub const FILTER_TIMEOUT: Duration = Duration::from_millis(200);
/// Allowed range of the filter timeout.
pub const FILTER_TIMEOUT_RANGE: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(5);

impl FilterSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        Self {
            plugin: section.required("plugin").unwrap_or_default(),
            scope: scope::read(section, ScopeKeys::Services),
            on_fault: section.optional("on-fault"),
            timeout: section.within("timeout", FILTER_TIMEOUT, &FILTER_TIMEOUT_RANGE),
            settings: section.flattened("settings"),
        }
    }
}

/// `[[subscriber]]`: the labels that filters see for subscribers in a network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SubscriberSettings {
    /// Their addresses.
    pub cidr: IpNet,
    /// Their labels.
    pub labels: BTreeMap<String, String>,
}

impl SubscriberSettings {
    /// Returns `None` and records a problem if the network is missing or invalid.
    pub(super) fn read(section: &mut SectionReader<'_>) -> Option<Self> {
        let cidr = section.required("cidr");
        let labels = section.flattened("labels");
        Some(Self { cidr: cidr?, labels })
    }
}
