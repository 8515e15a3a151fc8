//! Compares the capabilities of two plugin versions: grants, imports, limits, settings and world.
//!
//! An operator must approve an upgrade that requests more, by the digest of the package they reviewed.

use muster_base::units::size_literal;
use muster_core::verdicts::plugin::{Descriptor, PluginKind, SettingKind, SettingSpec};
use muster_wasm::{
    ComponentInfo, FaultPolicy, HostRule, InstanceMode, InstancePolicy, ManifestGrants, ManifestLimits,
    PluginManifest,
};
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

/// Everything that determines what a plugin version can access.
#[derive(Clone, Copy, Debug)]
pub struct Capabilities<'a> {
    /// Its grants and limits.
    pub manifest: &'a PluginManifest,
    /// Its imports and world.
    pub inspection: &'a ComponentInfo,
    /// Its settings.
    pub descriptor: &'a Descriptor,
}

/// Direction of a difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CapabilityChange {
    /// The new version requests more.
    More,
    /// The new version requests less.
    Less,
    /// The change does not affect capabilities.
    Other,
}

/// One difference between two versions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CapabilityDifference {
    /// Direction of the change.
    pub change: CapabilityChange,
    /// Description, such as `grants.dial = true`.
    pub text: String,
}

impl fmt::Display for CapabilityDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = match self.change {
            CapabilityChange::More => '+',
            CapabilityChange::Less => '-',
            CapabilityChange::Other => '~',
        };
        write!(f, "{sign} {}", self.text)
    }
}

/// An upgrade requests additional capabilities and has not been approved.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{name} requests more capabilities than the active version: {}. To allow them, pass --approve {digest}",
    additions.join("; ")
)]
pub struct NotApproved {
    /// Name of the plugin.
    pub name: String,
    /// The additional capabilities.
    pub additions: Vec<String>,
    /// Package digest of the new version; see [`super::PackageStatement::digest`].
    pub digest: String,
}

impl NotApproved {
    /// Returns whether `reason` quotes this error for the package with this `digest`.
    ///
    /// The reason for a rollback is stored as a text in the plugin's row.
    /// Only the digest is searched, so the wording may change.
    pub fn is_quoted_in(reason: &str, digest: &str) -> bool {
        reason.contains(digest)
    }
}

/// Checks whether `new`, whose package digest is `digest`, may replace `active`. Returns all differences.
///
/// # Errors
/// Returns [`NotApproved`] if it requests more and `approved` is not its digest.
pub fn check_upgrade(
    active: &Capabilities<'_>,
    new: &Capabilities<'_>,
    digest: &str,
    approved: Option<&str>,
) -> Result<Vec<CapabilityDifference>, NotApproved> {
    let all = differences(active, new);
    let additions = all
        .iter()
        .filter(|difference| difference.change == CapabilityChange::More)
        .map(|difference| difference.text.clone());
    let additions: Vec<String> = additions.collect();
    if additions.is_empty() || approved == Some(digest) {
        return Ok(all);
    }
    let name = new.manifest.plugin.name.clone();
    Err(NotApproved { name, additions, digest: digest.to_owned() })
}

/// Returns all differences, additions first.
pub fn differences(old: &Capabilities<'_>, new: &Capabilities<'_>) -> Vec<CapabilityDifference> {
    let mut list = DifferenceList::default();
    list.world(old, new);
    list.grants(&old.manifest.grants, &new.manifest.grants);
    list.imports(old, &new.inspection.imports);
    list.limits(old.manifest, new.manifest);
    list.instances(&old.manifest.instances, &new.manifest.instances);
    list.faults(&old.manifest.faults, &new.manifest.faults);
    list.settings(&old.descriptor.settings, &new.descriptor.settings, &new.manifest.grants);
    list.0.sort_by_key(|difference| difference.change);
    list.0
}

#[derive(Default)]
struct DifferenceList(Vec<CapabilityDifference>);

impl DifferenceList {
    fn add(&mut self, change: CapabilityChange, text: impl Into<String>) {
        self.0.push(CapabilityDifference { change, text: text.into() });
    }

    fn world(&mut self, old: &Capabilities<'_>, new: &Capabilities<'_>) {
        let before = old.inspection;
        let after = new.inspection;
        if before.kind != after.kind {
            // Another kind of plugin receives different data and has different effects.
            self.add(CapabilityChange::More, format!("world: {}, was {}", after.world, before.world));
        } else if before.api != after.api {
            self.add(
                CapabilityChange::Other,
                format!("built for muster:plugin@{}, was @{}", after.api, before.api),
            );
        }
        let before = &old.manifest.plugin.name;
        let after = &new.manifest.plugin.name;
        if before != after {
            self.add(CapabilityChange::Other, format!("name: {after}, was {before}"));
        }
    }

    fn grants(&mut self, old: &ManifestGrants, new: &ManifestGrants) {
        // No `..`: every new grant must be handled here.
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
        } = new;
        self.flag("grants.dial", old.dial, *dial);
        self.flag("grants.wasi-sockets", old.wasi_sockets, *wasi_sockets);
        self.names("grants.fetch", &old.fetch, fetch);
        let to_strings = |rules: &[HostRule]| rules.iter().map(ToString::to_string).collect::<Vec<_>>();
        self.names("grants.hosts", &to_strings(&old.hosts), &to_strings(hosts));
        self.names("grants.files", &old.files, files);
        self.names("grants.names", &old.names, names);
        self.names("grants.ports", old.ports.as_slice(), ports.as_slice());
        self.sealed(&old.sealed_secrets, sealed_secrets);
        self.privileged(&old.privileged_settings, privileged_settings);
    }

    /// Opening a setting to ordinary clients is an addition.
    fn privileged(&mut self, old: &[String], new: &[String]) {
        for key in old.iter().filter(|key| !new.contains(key)) {
            self.add(
                CapabilityChange::More,
                format!("grants.privileged-settings: no longer {key:?}, so any client can set it"),
            );
        }
        for key in new.iter().filter(|key| !old.contains(key)) {
            self.add(CapabilityChange::Less, format!("grants.privileged-settings: {key:?}"));
        }
    }

    /// Sealed secrets are hidden from the plugin, so unsealing one is an addition.
    fn sealed(&mut self, old: &[String], new: &[String]) {
        for key in old.iter().filter(|key| !new.contains(key)) {
            self.add(
                CapabilityChange::More,
                format!("grants.sealed-secrets: no longer {key:?}, so the plugin can read that secret"),
            );
        }
        for key in new.iter().filter(|key| !old.contains(key)) {
            self.add(
                CapabilityChange::Less,
                format!("grants.sealed-secrets: {key:?}, which the plugin cannot read"),
            );
        }
    }

    fn flag(&mut self, key: &str, old: bool, new: bool) {
        match (old, new) {
            (false, true) => self.add(CapabilityChange::More, format!("{key} = true")),
            (true, false) => self.add(CapabilityChange::Less, format!("{key} = true")),
            _ => {}
        }
    }

    fn names(&mut self, key: &str, old: &[String], new: &[String]) {
        let old: BTreeSet<_> = old.iter().collect();
        let new: BTreeSet<_> = new.iter().collect();
        for name in new.difference(&old) {
            self.add(CapabilityChange::More, format!("{key}: {name:?}"));
        }
        for name in old.difference(&new) {
            self.add(CapabilityChange::Less, format!("{key}: {name:?}"));
        }
    }

    fn imports(&mut self, before: &Capabilities<'_>, new: &[String]) {
        let unversioned = |imports: &[String]| -> BTreeSet<String> {
            imports.iter().map(|import| import.split('@').next().unwrap_or(import).to_owned()).collect()
        };
        let old = unversioned(&before.inspection.imports);
        let new = unversioned(new);
        for import in new.difference(&old) {
            // Using an existing grant is not an addition.
            let is_allowed = is_inert(import) || is_granted(before.manifest, import);
            self.add(
                if is_allowed { CapabilityChange::Other } else { CapabilityChange::More },
                format!("imports {import}"),
            );
        }
        for import in old.difference(&new) {
            let change = if is_inert(import) { CapabilityChange::Other } else { CapabilityChange::Less };
            self.add(change, format!("no longer imports {import}"));
        }
    }

    fn limits(&mut self, old: &PluginManifest, new: &PluginManifest) {
        let kind = new.plugin.kind;
        let ManifestLimits { memory, deadline, cpu, in_flight, connections, traffic, body: _ } = &new.limits;
        let before = &old.limits;
        let bytes = |count: &u64| size_literal(*count);
        self.limit("limits.memory", &before.memory, memory, bytes);
        self.limit("limits.traffic", &before.traffic, traffic, bytes);
        self.limit("limits.body", &before.max_body(), &new.limits.max_body(), bytes);
        self.limit("limits.in-flight", &before.in_flight, in_flight, u32::to_string);
        self.limit("limits.connections", &before.connections, connections, u32::to_string);
        let old_cpu = cpu_limit(old.plugin.kind, before.cpu);
        let new_cpu = cpu_limit(kind, *cpu);
        self.limit("limits.cpu", &old_cpu, &new_cpu, |time| format!("{time:?}"));
        // Without a limit the caller sets the deadline, which may be arbitrarily long.
        let ceiling = |deadline: Option<Duration>| deadline.unwrap_or(Duration::MAX);
        self.limit("limits.deadline", &ceiling(before.deadline), &ceiling(*deadline), |time| {
            if *time == Duration::MAX { "the caller's".into() } else { format!("{time:?}") }
        });
    }

    fn limit<T: PartialOrd>(&mut self, key: &str, old: &T, new: &T, show: impl Fn(&T) -> String) {
        let text = || format!("{key} = {}, was {}", show(new), show(old));
        if new > old {
            self.add(CapabilityChange::More, text());
        } else if new < old {
            self.add(CapabilityChange::Less, text());
        }
    }

    fn instances(&mut self, old: &InstancePolicy, new: &InstancePolicy) {
        let InstancePolicy { mode, calls, idle, pure, address_only } = new;
        match (old.mode, mode) {
            (InstanceMode::Fresh, InstanceMode::Reuse) => {
                self.add(CapabilityChange::More, "instances.mode = \"reuse\": state persists across calls");
            }
            (InstanceMode::Reuse, InstanceMode::Fresh) => {
                self.add(CapabilityChange::Less, "instances.mode = \"fresh\"");
            }
            _ => {}
        }
        self.limit("instances.idle", &old.idle, idle, usize::to_string);
        if old.calls != *calls {
            self.add(CapabilityChange::Other, format!("instances.calls = {calls}, was {}", old.calls));
        }
        if old.address_only != *address_only {
            self.add(CapabilityChange::Other, format!("instances.address-only = {address_only}"));
        }
        if old.pure != *pure {
            self.add(CapabilityChange::Other, format!("instances.pure = {pure}"));
        }
    }

    fn faults(&mut self, old: &FaultPolicy, new: &FaultPolicy) {
        if old != new {
            self.add(CapabilityChange::Other, format!("[faults]: {new:?}, was {old:?}"));
        }
    }

    fn settings(&mut self, old: &[SettingSpec], new: &[SettingSpec], grants: &ManifestGrants) {
        let find = |specs: &[SettingSpec], key: &str| specs.iter().find(|spec| spec.key == key).cloned();
        for spec in new {
            let before = find(old, &spec.key);
            if let Some((change, text)) = classify_setting(before.as_ref(), spec, grants) {
                self.add(change, format!("setting {}: {text}", spec.key));
            }
        }
        for spec in old.iter().filter(|spec| find(new, &spec.key).is_none()) {
            let text = format!("setting {}: removed; checks that use it will be rejected", spec.key);
            self.add(CapabilityChange::Other, text);
        }
    }
}

/// Returns a setting's default if it selects a granted URL, DNS name or file.
fn default_destination<'a>(spec: &'a SettingSpec, grants: &ManifestGrants) -> Option<&'a String> {
    let ManifestGrants { fetch, names, files, .. } = grants;
    let default = spec.default.as_ref().filter(|default| !default.is_empty())?;
    let is_destination = fetch.contains(&spec.key) || names.contains(&spec.key) || files.contains(default);
    is_destination.then_some(default)
}

/// Classifies the change to one setting.
fn classify_setting(
    before: Option<&SettingSpec>,
    spec: &SettingSpec,
    grants: &ManifestGrants,
) -> Option<(CapabilityChange, String)> {
    fn is_secret(spec: &SettingSpec) -> bool {
        matches!(spec.kind, SettingKind::Secret)
    }
    fn is_required(spec: &SettingSpec) -> bool {
        spec.required && spec.default.is_none()
    }
    let newly = |predicate: fn(&SettingSpec) -> bool| predicate(spec) && !before.is_some_and(predicate);
    if newly(is_secret) {
        return Some((CapabilityChange::More, "a secret".into()));
    }
    if newly(is_required) {
        return Some((CapabilityChange::More, "required".into()));
    }
    if let Some(destination) = default_destination(spec, grants)
        && before.and_then(|before| before.default.as_ref()) != Some(destination)
    {
        return Some((CapabilityChange::More, format!("points to {destination:?} by default")));
    }
    let Some(before) = before else { return Some((CapabilityChange::Other, "new, optional".into())) };
    if before.kind != spec.kind {
        return Some((CapabilityChange::Other, format!("{:?}, was {:?}", spec.kind, before.kind)));
    }
    if before.default != spec.default {
        return Some((
            CapabilityChange::Other,
            format!("default {:?}, was {:?}", spec.default, before.default),
        ));
    }
    None
}

/// Returns whether `import` is available to every plugin and gives no external access. Mirrors
/// `host/wasm/src/sandbox/linker.rs`.
fn is_inert(import: &str) -> bool {
    matches!(
        import,
        "muster:plugin/types"
            | "muster:plugin/host"
            | "muster:plugin/candidates"
            | "muster:plugin/question"
            | "muster:plugin/ports"
            | "muster:plugin/state"
            | "muster:plugin/usage"
            | "muster:plugin/validation"
    ) || (import.starts_with("wasi:") && !import.starts_with("wasi:http/"))
}

/// Returns whether the manifest grants `import`. Mirrors `host/wasm/src/sandbox/linker.rs`.
fn is_granted(manifest: &PluginManifest, import: &str) -> bool {
    let grants = &manifest.grants;
    let is_http = matches!(
        import,
        "muster:plugin/fetch" | "muster:plugin/tls" | "wasi:http/types" | "wasi:http/outgoing-handler"
    );
    match (import, manifest.plugin.kind) {
        ("muster:plugin/dial" | "muster:plugin/udp", PluginKind::HealthCheck) => grants.dial,
        (_, PluginKind::HealthCheck) if is_http => grants.dial,
        (_, PluginKind::MemberLookup | PluginKind::EventHook) if is_http => !grants.fetch.is_empty(),
        ("muster:plugin/files", PluginKind::MemberLookup) => !grants.files.is_empty(),
        ("muster:plugin/names", PluginKind::MemberLookup) => !grants.names.is_empty(),
        _ => false,
    }
}

/// Returns the CPU limit per call: the manifest's, or the default for the kind.
fn cpu_limit(kind: PluginKind, configured: Option<Duration>) -> Duration {
    configured.unwrap_or(Duration::from_millis(match kind {
        PluginKind::HealthCheck => 50,
        PluginKind::MemberLookup | PluginKind::EventHook | PluginKind::ConfigValidator => 200,
        PluginKind::PushFilter => 10,
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MANIFEST: &str = "[plugin]\nname = \"x\"\nkind = \"health-check\"\n";

    struct TestVersion(PluginManifest, ComponentInfo, Descriptor);

    impl TestVersion {
        fn new(extra_manifest: &str) -> Self {
            let inspection = ComponentInfo {
                kind: PluginKind::HealthCheck,
                world: "muster:plugin/health-check@0.1.0".into(),
                api: "0.1.0".into(),
                imports: vec!["muster:plugin/types@0.1.0".into(), "wasi:io/poll@0.2.6".into()],
                exports: Vec::new(),
                size: 1,
                sha256: String::new(),
            };
            let descriptor = Descriptor {
                name: "x".into(),
                version: "1".into(),
                summary: String::new(),
                settings: vec![spec("path", SettingKind::Text, false)],
            };
            Self(
                PluginManifest::parse(&format!("{MANIFEST}{extra_manifest}")).unwrap(),
                inspection,
                descriptor,
            )
        }

        fn capabilities(&self) -> Capabilities<'_> {
            Capabilities { manifest: &self.0, inspection: &self.1, descriptor: &self.2 }
        }
    }

    fn spec(key: &str, kind: SettingKind, required: bool) -> SettingSpec {
        SettingSpec { key: key.into(), summary: String::new(), kind, required, default: None }
    }

    fn diff_lines(old: &TestVersion, new: &TestVersion) -> Vec<String> {
        differences(&old.capabilities(), &new.capabilities()).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn identical_versions_have_no_differences() {
        assert_eq!(diff_lines(&TestVersion::new(""), &TestVersion::new("")), [""; 0]);
        // An explicit default equals an omitted value.
        let configured = TestVersion::new("[limits]\ncpu = \"50ms\"\nmemory = \"16MiB\"\n");
        assert_eq!(diff_lines(&TestVersion::new(""), &configured), [""; 0]);
    }

    #[test]
    fn differences_are_classified_and_additions_come_first() {
        let old = TestVersion::new(
            "[limits]\nmemory = \"32MiB\"\ndeadline = \"1s\"\ncpu = \"20ms\"\n[instances]\nmode = \"fresh\"\n",
        );
        let mut new =
            TestVersion::new("[grants]\ndial = true\nwasi-sockets = true\n[limits]\nconnections = 4\n");
        new.1.imports =
            ["muster:plugin/types@0.1.1", "muster:plugin/dial@0.1.1", "wasi:clocks/wall-clock@0.2.9"]
                .map(str::to_owned)
                .to_vec();
        new.1.api = "0.1.1".into();
        new.2.settings = vec![
            spec("user", SettingKind::Text, true),
            spec("password", SettingKind::Secret, false),
            spec("mode", SettingKind::Text, false),
        ];
        assert_eq!(
            diff_lines(&old, &new),
            [
                "+ grants.dial = true",
                "+ grants.wasi-sockets = true",
                "+ imports muster:plugin/dial",
                "+ limits.cpu = 50ms, was 20ms",
                "+ limits.deadline = the caller's, was 1s",
                "+ instances.mode = \"reuse\": state persists across calls",
                "+ setting user: required",
                "+ setting password: a secret",
                "- limits.memory = 16MiB, was 32MiB",
                "- limits.connections = 4, was 8",
                "~ built for muster:plugin@0.1.1, was @0.1.0",
                "~ imports wasi:clocks/wall-clock",
                "~ no longer imports wasi:io/poll",
                "~ setting mode: new, optional",
                "~ setting path: removed; checks that use it will be rejected",
            ]
        );
    }

    #[test]
    fn new_hosts_and_unsealed_secrets_are_additions() {
        let old = TestVersion::new(
            "[grants]\ndial = true\nfetch = [\"url\"]\nhosts = [\"a.example:443\"]\nsealed-secrets = [\"token\"]\n",
        );
        let new = TestVersion::new(
            "[grants]\ndial = true\nfetch = [\"url\", \"other\"]\nhosts = [\"A.example.:443\", \"10.0.0.0/8:*\"]\n",
        );
        assert_eq!(
            diff_lines(&old, &new),
            [
                "+ grants.fetch: \"other\"",
                "+ grants.hosts: \"10.0.0.0/8:*\"",
                "+ grants.sealed-secrets: no longer \"token\", so the plugin can read that secret",
            ]
        );
        assert_eq!(
            diff_lines(&new, &old),
            [
                "- grants.fetch: \"other\"",
                "- grants.hosts: \"10.0.0.0/8:*\"",
                "- grants.sealed-secrets: \"token\", which the plugin cannot read",
            ]
        );
    }

    #[test]
    fn changed_default_destination_is_an_addition() {
        let version = |defaults: [Option<&str>; 4]| {
            let mut version = TestVersion::new("");
            let grants = &mut version.0.grants;
            (grants.fetch, grants.names) = (vec!["url".into()], vec!["name".into()]);
            grants.files = vec!["a".into(), "b".into()];
            let keys = ["url", "name", "file", "mode"].into_iter().zip(defaults);
            let spec = |(key, default): (&str, Option<&str>)| SettingSpec {
                default: default.map(str::to_owned),
                ..spec(key, SettingKind::Text, false)
            };
            version.2.settings = keys.map(spec).collect();
            version
        };
        let old = version([Some("http://a/"), None, Some("a"), Some("a.")]);
        let new = version([Some("http://127.0.0.1/"), Some("b.example"), Some("b"), Some("b.")]);
        assert_eq!(
            diff_lines(&old, &new),
            [
                "+ setting url: points to \"http://127.0.0.1/\" by default",
                "+ setting name: points to \"b.example\" by default",
                "+ setting file: points to \"b\" by default",
                "~ setting mode: default Some(\"b.\"), was Some(\"a.\")",
            ]
        );
    }

    #[test]
    fn using_an_existing_grant_is_not_an_addition() {
        let granted = "[grants]\ndial = true\n";
        let (old, mut new) = (TestVersion::new(granted), TestVersion::new(granted));
        new.1.imports.push("muster:plugin/dial@0.1.1".into());
        assert_eq!(diff_lines(&old, &new), ["~ imports muster:plugin/dial"]);
    }

    #[test]
    fn additional_capabilities_require_approval_by_digest() {
        let (old, new) = (TestVersion::new(""), TestVersion::new("[grants]\ndial = true\n"));
        let check = |approved| check_upgrade(&old.capabilities(), &new.capabilities(), "sha256:ab", approved);
        let error = check(None).unwrap_err();
        assert_eq!(
            error.to_string(),
            "x requests more capabilities than the active version: grants.dial = true. To allow them, pass \
             --approve sha256:ab"
        );
        assert_eq!(check(Some("sha256:cd")).unwrap_err(), error, "another version was approved");
        assert_eq!(check(Some("sha256:ab")).unwrap().len(), 1);
        let downgrade = check_upgrade(&new.capabilities(), &old.capabilities(), "sha256:cd", None).unwrap();
        assert_eq!(downgrade[0].to_string(), "- grants.dial = true");
    }
}
