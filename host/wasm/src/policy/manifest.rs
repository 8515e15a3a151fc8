//! The plugin manifest: identity, grants and limits. Written by the operator, never by the plugin.

use crate::LoadError;
use crate::net::egress::HostRule;
use muster_base::toml_hint;
use muster_core::verdicts::plugin::PluginKind;
use serde::{Deserialize, Deserializer, de::Error as _};
use std::time::Duration;

/// The operator's declaration for one component.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PluginManifest {
    /// Identity of the plugin.
    pub plugin: PluginSection,
    /// Access grants. None by default.
    #[serde(default)]
    pub grants: ManifestGrants,
    /// Per-call resource limits.
    #[serde(default)]
    pub limits: ManifestLimits,
    /// Instance reuse policy.
    #[serde(default)]
    pub instances: InstancePolicy,
    /// Handling of failed calls.
    #[serde(default)]
    pub faults: FaultPolicy,
}

/// The `[plugin]` section.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PluginSection {
    /// Name that selects the plugin. Must match its descriptor.
    pub name: String,
    /// Plugin kind.
    #[serde(deserialize_with = "kind")]
    pub kind: PluginKind,
    /// Component file, relative to the manifest. `None` for bundled plugins.
    #[serde(default)]
    pub component: Option<String>,
    /// Required digest of the component, in lower-case hex.
    #[serde(default)]
    pub sha256: Option<String>,
    /// Interface version that the component targets, such as `0.1`.
    #[serde(default)]
    pub api: Option<String>,
    /// Whether the manifest is part of the program, so that nobody can edit it.
    #[serde(skip)]
    pub is_built_in: bool,
}

/// The `[grants]` section.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct ManifestGrants {
    /// Lets a health check use `dial` and `fetch` on its target only.
    pub dial: bool,
    /// Keys of the settings that hold a URL: the endpoint of a lookup or hook, or a health check's endpoint
    /// on one of its `hosts`.
    pub fetch: Vec<String>,
    /// Hosts besides its target that a health check requests. The operator must allow them too.
    pub hosts: Vec<HostRule>,
    /// Readable files in the lookup's directory.
    pub files: Vec<String>,
    /// Keys of the settings that hold a DNS name which a lookup may resolve.
    pub names: Vec<String>,
    /// Allows `std::net` connections to the check's target and to those `hosts` that are addresses.
    pub wasi_sockets: bool,
    /// Keys of the secret settings that the plugin can put into HTTP headers without seeing them.
    pub sealed_secrets: Vec<String>,
    /// Keys of a health check's settings that choose the bytes it sends. Only an administrator or the node's
    /// settings file may set them.
    pub privileged_settings: Vec<String>,
    /// Key of the setting that lists the other ports of its target that a health check may select. That
    /// setting is always privileged.
    pub ports: Option<String>,
}

/// The `[limits]` section, which applies per call.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct ManifestLimits {
    /// Linear memory in bytes, from 64 KiB to 128 MiB.
    #[serde(deserialize_with = "size")]
    pub memory: u64,
    /// Maximum wall-clock time. `None` leaves it to the caller.
    #[serde(deserialize_with = "maybe_duration")]
    pub deadline: Option<Duration>,
    /// CPU time. `None` uses the default for the kind: 50 ms for checks, 200 ms for lookups and hooks,
    /// 10 ms for filters.
    #[serde(deserialize_with = "maybe_duration")]
    pub cpu: Option<Duration>,
    /// Maximum number of concurrent calls.
    pub in_flight: u32,
    /// Maximum number of connections per check.
    pub connections: u32,
    /// Maximum bytes sent plus received per check.
    #[serde(deserialize_with = "size")]
    pub traffic: u64,
    /// Size at which an HTTP response body is cut for a check. See [`Self::max_body`].
    #[serde(deserialize_with = "maybe_size")]
    pub body: Option<u64>,
}

/// Default and maximum of `limits.body`.
pub(crate) const DEFAULT_BODY_BYTES: u64 = 64 << 10;
const MAX_BODY_BYTES: u64 = 1 << 20;

impl ManifestLimits {
    /// Returns `body`, or its default.
    pub fn max_body(&self) -> u64 {
        self.body.unwrap_or(DEFAULT_BODY_BYTES)
    }
}

impl Default for ManifestLimits {
    fn default() -> Self {
        Self {
            memory: 16 << 20,
            deadline: None,
            cpu: None,
            in_flight: 512,
            connections: 8,
            traffic: 1 << 20,
            body: None,
        }
    }
}

/// Whether an instance serves one call or many.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum InstanceMode {
    /// An instance serves many calls sequentially.
    #[default]
    Reuse,
    /// Each call gets a new instance.
    Fresh,
}

/// The `[instances]` section.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct InstancePolicy {
    /// Whether instances are reused.
    pub mode: InstanceMode,
    /// Number of calls after which an instance is discarded.
    pub calls: u32,
    /// Maximum number of idle instances.
    pub idle: usize,
    /// Declares a health check deterministic: its behaviour depends only on its settings and its exchange
    /// with the target, never on time, randomness or earlier probes. The host then executes the start of the
    /// probe itself and caches verdicts by response.
    pub pure: bool,
    /// Whether a check sees only the address, port and namespace of its target, so that instances can share
    /// its probes although it reads the target.
    pub address_only: bool,
}

impl Default for InstancePolicy {
    fn default() -> Self {
        Self { mode: InstanceMode::Reuse, calls: 1000, idle: 64, pure: false, address_only: false }
    }
}

/// The list to push when a push filter fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnFault {
    /// Leave the data unchanged; for a filter, the whole list.
    #[default]
    Keep,
    /// The whole list.
    PassAll,
    /// An empty list.
    PassNone,
}

/// The `[faults]` section.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default, rename_all = "kebab-case")]
pub struct FaultPolicy {
    /// Filters only: what to push when the filter fails.
    pub on_fault: OnFault,
    /// Filters only: whether a selection may be reused for an equivalent subscriber.
    pub memoise: bool,
}

impl Default for FaultPolicy {
    fn default() -> Self {
        Self { on_fault: OnFault::Keep, memoise: true }
    }
}

/// Maximum linear memory that a manifest may allow, in bytes: the size of a pool slot.
pub const MAX_MEMORY_BYTES: u64 = 128 << 20;

impl PluginManifest {
    /// Returns the manifest of a bundled plugin. A health check may dial its target; other kinds get no
    /// grants (for a lookup, fill in `grants.fetch`, `grants.files` and `grants.names`).
    pub fn bundled(name: &str, kind: PluginKind) -> Self {
        Self {
            plugin: PluginSection {
                name: name.to_owned(),
                kind,
                component: None,
                sha256: None,
                api: Some("0.1".to_owned()),
                is_built_in: false,
            },
            grants: ManifestGrants { dial: kind == PluginKind::HealthCheck, ..ManifestGrants::default() },
            limits: ManifestLimits::default(),
            instances: InstancePolicy::default(),
            faults: FaultPolicy::default(),
        }
    }

    /// Parses and validates a manifest.
    ///
    /// # Errors
    /// Returns [`LoadError::Manifest`], naming the key and line, for unknown keys, invalid units and values
    /// out of range.
    pub fn parse(text: &str) -> Result<Self, LoadError> {
        let manifest: Self = toml::from_str(text).map_err(|error| {
            let space = error.span().and_then(|span| toml_hint::unusual_space(text, span.start));
            LoadError::Manifest(format!("{error}{}", space.unwrap_or_default()))
        })?;
        manifest.validate().map_err(LoadError::Manifest)?;
        Ok(manifest)
    }

    fn validate(&self) -> Result<(), String> {
        let ManifestLimits { memory, in_flight, .. } = self.limits;
        if self.plugin.name.is_empty() || self.plugin.name.len() > 64 {
            return Err("plugin.name: must be 1 to 64 bytes".into());
        }
        if !(64 << 10..=MAX_MEMORY_BYTES).contains(&memory) {
            return Err("limits.memory: must be from \"64KiB\" to \"128MiB\"".into());
        }
        if self.limits.max_body() > MAX_BODY_BYTES {
            return Err("limits.body: must be at most \"1MiB\"".into());
        }
        if self.limits.body.is_some() && self.plugin.kind != PluginKind::HealthCheck {
            return Err(format!("limits.body: not available to {}", self.plugin.kind.with_article()));
        }
        if in_flight == 0 {
            return Err("limits.in-flight: must be at least 1".into());
        }
        if self.instances.calls == 0 {
            return Err("instances.calls: must be at least 1".into());
        }
        if self.plugin.sha256.as_ref().is_some_and(|hex| !is_digest(hex)) {
            return Err("plugin.sha256: must be 64 lower-case hex digits".into());
        }
        self.validate_grants()?;
        if self.instances.pure && !self.grants.dial {
            return Err("instances.pure: requires a health-check with dial = true".into());
        }
        if self.instances.pure && self.grants.wasi_sockets {
            return Err(
                "instances.pure: incompatible with wasi-sockets, whose traffic the host cannot see".into()
            );
        }
        if self.instances.pure && self.instances.mode == InstanceMode::Fresh {
            return Err(
                "instances.pure: incompatible with mode = \"fresh\", which caches nothing between calls"
                    .into(),
            );
        }
        Ok(())
    }

    /// Rejects grants that the plugin kind cannot use.
    fn validate_grants(&self) -> Result<(), String> {
        let ManifestGrants {
            dial,
            fetch,
            hosts,
            files,
            names,
            wasi_sockets,
            sealed_secrets,
            privileged_settings,
            ports,
        } = &self.grants;
        let kind = self.plugin.kind;
        let is_check = kind == PluginKind::HealthCheck;
        let is_lookup = kind == PluginKind::MemberLookup;
        let unsupported = |key: &str| Err(format!("grants.{key}: not available to {}", kind.with_article()));
        match kind {
            PluginKind::HealthCheck if !fetch.is_empty() && !dial => {
                Err("grants.fetch: a health-check also needs dial = true".into())
            }
            PluginKind::HealthCheck if !hosts.is_empty() && fetch.is_empty() && !wasi_sockets => Err(
                "grants.hosts: has no effect on its own; add fetch = [\"the setting that holds the URL\"]"
                    .into(),
            ),
            _ if !is_check && !hosts.is_empty() => unsupported("hosts"),
            PluginKind::PushFilter | PluginKind::ConfigValidator if !sealed_secrets.is_empty() => {
                unsupported("sealed-secrets")
            }
            _ if !is_lookup && !names.is_empty() => unsupported("names"),
            _ if !is_check && *dial => unsupported("dial"),
            _ if !is_check && *wasi_sockets => unsupported("wasi-sockets"),
            PluginKind::PushFilter | PluginKind::ConfigValidator if !fetch.is_empty() => unsupported("fetch"),
            _ if !is_lookup && !files.is_empty() => unsupported("files"),
            _ if !is_check && !privileged_settings.is_empty() => unsupported("privileged-settings"),
            _ if !is_check && ports.is_some() => unsupported("ports"),
            _ => Ok(()),
        }
    }

    /// Returns the CPU limit per call.
    pub(crate) fn cpu(&self) -> Duration {
        self.limits.cpu.unwrap_or(Duration::from_millis(match self.plugin.kind {
            PluginKind::HealthCheck => 50,
            PluginKind::MemberLookup | PluginKind::EventHook | PluginKind::ConfigValidator => 200,
            PluginKind::PushFilter => 10,
        }))
    }
}

fn is_digest(hex: &str) -> bool {
    hex.len() == 64 && hex.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

fn kind<'de, D: Deserializer<'de>>(input: D) -> Result<PluginKind, D::Error> {
    let word = String::deserialize(input)?;
    PluginKind::from_world(&word).ok_or_else(|| {
        D::Error::custom(format!(
            "kind must be health-check, member-lookup, push-filter, event-hook or config-validator, got \
             {word:?}"
        ))
    })
}

/// Parses a size such as `16MiB`, `64KiB` or `512B`.
fn size<'de, D: Deserializer<'de>>(input: D) -> Result<u64, D::Error> {
    let text = String::deserialize(input)?;
    let units = [("GiB", 30), ("MiB", 20), ("KiB", 10), ("B", 0)];
    let parsed = units.iter().find_map(|(unit, shift)| {
        let number: u64 = text.strip_suffix(unit)?.trim().parse().ok()?;
        number.checked_mul(1 << shift)
    });
    parsed.ok_or_else(|| D::Error::custom(format!("must be a size such as \"16MiB\", got {text:?}")))
}

fn maybe_size<'de, D: Deserializer<'de>>(input: D) -> Result<Option<u64>, D::Error> {
    size(input).map(Some)
}

/// Parses a duration such as `500ms` or `10s`.
fn maybe_duration<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Duration>, D::Error> {
    let text = String::deserialize(input)?;
    let number = |unit| text.strip_suffix(unit).and_then(|n: &str| n.trim().parse::<u32>().ok());
    let parsed = number("ms")
        .map(|ms| Duration::from_millis(ms.into()))
        .or_else(|| number("s").map(|s| Duration::from_secs(s.into())));
    match parsed {
        Some(duration) if !duration.is_zero() => Ok(Some(duration)),
        _ => Err(D::Error::custom(format!("must be a duration such as \"500ms\" or \"10s\", got {text:?}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MYSQL: &str = r#"
        [plugin]
        name = "MYSQL"
        kind = "health-check"
        component = "mysql.wasm"
        api = "0.1"
        [grants]
        dial = true
        [limits]
        memory = "32MiB"
        deadline = "500ms"
        cpu = "50ms"
        in-flight = 64
        connections = 2
        traffic = "512KiB"
        [instances]
        mode = "fresh"
        calls = 10
        idle = 4
        [faults]
        on-fault = "keep"
        memoise = false
    "#;

    #[test]
    fn all_keys_are_parsed() {
        let manifest = PluginManifest::parse(MYSQL).unwrap();
        assert_eq!(manifest.plugin.kind, PluginKind::HealthCheck);
        assert_eq!(manifest.limits.memory, 32 << 20);
        assert_eq!(manifest.limits.traffic, 512 << 10);
        assert_eq!(manifest.limits.deadline, Some(Duration::from_millis(500)));
        assert_eq!(manifest.cpu(), Duration::from_millis(50));
        assert_eq!(manifest.instances.mode, InstanceMode::Fresh);
        assert!(!manifest.faults.memoise && manifest.grants.dial && !manifest.grants.wasi_sockets);
    }

    #[test]
    fn error_names_the_unknown_key() {
        for (invalid, key) in [("memory =", "memroy ="), ("dial =", "dail ="), ("[faults]", "[fualts]")].map(
            |(valid, invalid)| (MYSQL.replace(valid, invalid), invalid.trim_matches(['[', ']', '=', ' '])),
        ) {
            let error = PluginManifest::parse(&invalid).unwrap_err().to_string();
            assert!(error.contains(key), "{key} is not named in: {error}");
        }
    }

    #[test]
    fn invalid_units_and_limits_are_rejected() {
        for (valid, invalid, expected) in [
            ("\"32MiB\"", "\"32MB\"", "16MiB"),
            ("in-flight = 64", "in-flight\u{a0}= 64", "no-break space (U+00A0)"),
            ("\"32MiB\"", "\"1GiB\"", "128MiB"),
            ("\"500ms\"", "\"500\"", "500ms"),
            ("\"50ms\"", "\"0ms\"", "500ms"),
            ("in-flight = 64", "body = \"2MiB\"", "limits.body"),
            ("in-flight = 64", "in-flight = 0", "in-flight"),
            ("\"health-check\"", "\"health\"", "push-filter"),
            ("dial = true", "fetch = [\"url\"]", "dial = true"),
            ("idle = 4", "pure = true", "caches nothing between calls"),
            ("dial = true", "hosts = [\"a.example:443\"]", "grants.hosts"),
            ("dial = true", "hosts = [\"a.example\"]", "auth.example:443"),
            ("\"health-check\"", "\"push-filter\"", "grants.dial"),
            ("api = \"0.1\"", "sha256 = \"AB\"", "sha256"),
        ] {
            let error = PluginManifest::parse(&MYSQL.replace(valid, invalid)).unwrap_err().to_string();
            assert!(error.contains(expected), "{expected} is not in: {error}");
        }
    }

    #[test]
    fn pure_requires_dial_and_excludes_wasi_sockets() {
        let manifest = |grants: &str| {
            let text =
                "[plugin]\nname = \"x\"\nkind = \"health-check\"\n[instances]\npure = true\n[grants]\n";
            PluginManifest::parse(&format!("{text}{grants}")).map_err(|error| error.to_string())
        };
        assert!(manifest("dial = true").unwrap().instances.pure && !InstancePolicy::default().pure);
        assert!(manifest("").unwrap_err().contains("dial = true"));
        assert!(manifest("dial = true\nwasi-sockets = true").unwrap_err().contains("wasi-sockets"));
    }

    #[test]
    fn nothing_is_granted_by_default() {
        let text = "[plugin]\nname = \"x\"\nkind = \"health-check\"";
        assert_eq!(PluginManifest::parse(text).unwrap().grants, ManifestGrants::default());
        assert!(!ManifestGrants::default().dial);
    }
}
