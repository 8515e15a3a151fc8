//! Grants of extra hosts and secrets to health checks, from this node's settings and from the cluster. Their
//! union takes effect immediately, also for running versions.
//!
//! The naming loop delivers the rows in log order. Nothing here blocks.

use arc_swap::ArcSwap;
use muster_core::rollout::ClusterGrants;
use muster_core::verdicts::plugin::PluginKind;
use muster_settings as settings;
use muster_settings::plugin_secrets::{SecretStore, parse_reference};
use muster_wasm::{HostRule, InvalidHostRule, PluginHost};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Error returned when a grant is rejected.
#[derive(Debug, thiserror::Error)]
pub enum GrantError {
    /// A host is invalid.
    #[error("hosts: {0}")]
    Host(#[from] InvalidHostRule),
    /// The node has no such secret.
    #[error(
        "secrets: there is no secret named {name:?}; add it to [secrets] in the settings of every member"
    )]
    UnknownSecret {
        /// The requested name.
        name: String,
    },
    /// The secret is used by the node itself.
    #[error(
        "secrets: {name:?} is used by this node's own settings and can only be granted there; add to \
         [plugins.grants.{plugin}]: secrets = [{name:?}]"
    )]
    ReservedSecret {
        /// Plugin name.
        plugin: String,
        /// Secret name.
        name: String,
    },
    /// Cluster grants are disabled on this node.
    #[error(
        "cluster grants are disabled on this node; add the grants for {plugin} to \
         [plugins.grants.{plugin}] in its settings, or set plugins.cluster-grants = true if only \
         operators can reach this API"
    )]
    ClusterGrantsDisabled {
        /// Plugin name.
        plugin: String,
    },
    /// The plugin would have too many grants.
    #[error("{plugin} would be granted more than {} hosts or secrets", muster_core::rollout::MAX_GRANTS)]
    TooMany {
        /// Plugin name.
        plugin: String,
    },
}

/// The current grants. Cheap to clone.
#[derive(Clone)]
pub struct PluginGrants(Arc<GrantsInner>);

struct GrantsInner {
    local: ArcSwap<LocalGrants>,
    cluster_wide: ArcSwap<BTreeMap<String, ClusterGrants>>,
    cluster_grants_enabled: bool,
    plugins: PluginHost,
    secrets: SecretStore,
}

/// The part that comes from this node's settings.
struct LocalGrants {
    grants: BTreeMap<String, settings::GrantSettings>,
    /// Secrets referenced by the node's settings.
    reserved_secrets: BTreeSet<String>,
}

impl LocalGrants {
    fn new(settings: &settings::Settings) -> Self {
        Self { grants: settings.plugins.grants.clone(), reserved_secrets: reserved_secrets(settings) }
    }
}

impl std::fmt::Debug for PluginGrants {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PluginGrants").finish_non_exhaustive()
    }
}

impl PluginGrants {
    /// Creates the grants from the settings.
    pub fn new(settings: &settings::Settings, plugins: PluginHost, secrets: SecretStore) -> Self {
        Self(Arc::new(GrantsInner {
            local: ArcSwap::from_pointee(LocalGrants::new(settings)),
            cluster_wide: ArcSwap::default(),
            cluster_grants_enabled: settings.plugins.cluster_grants,
            plugins,
            secrets,
        }))
    }

    /// Applies the grants of reloaded settings. Call it in the naming loop, which also applies the cluster's.
    pub fn replace_local(&self, settings: &settings::Settings) {
        let mut names = self.names();
        self.0.local.store(Arc::new(LocalGrants::new(settings)));
        names.extend(self.names());
        names.iter().for_each(|name| self.enforce(name));
    }

    /// Applies the cluster's grants for a plugin.
    pub fn apply_cluster_grants(&self, kind: PluginKind, name: &str, granted: &ClusterGrants) {
        let current = self.0.cluster_wide.load();
        let before = current.get(name);
        if kind != PluginKind::HealthCheck || before.map_or(granted.is_empty(), |before| before == granted) {
            return;
        }
        let mut rows = BTreeMap::clone(&current);
        if granted.is_empty() {
            rows.remove(name);
        } else {
            rows.insert(name.to_owned(), granted.clone());
        }
        self.0.cluster_wide.store(Arc::new(rows));
        tracing::info!(
            plugin = name,
            hosts = ?granted.hosts,
            secrets = ?granted.secrets,
            in_force = self.0.cluster_grants_enabled,
            "cluster grants for plugin changed"
        );
        // A newer release may support more kinds of host rules.
        for error in granted.hosts.iter().filter_map(|text| text.parse::<HostRule>().err()) {
            tracing::warn!(plugin = name, %error, "ignoring cluster grant that this node cannot parse");
        }
        self.enforce(name);
    }

    fn enforce(&self, name: &str) {
        let all = self.effective(name);
        self.0.plugins.grant_hosts(name, all.hosts);
        self.0.secrets.grant(name, all.secrets);
    }

    /// Returns the grants from this node's settings.
    pub(crate) fn local(&self, name: &str) -> settings::GrantSettings {
        self.0.local.load().grants.get(name).cloned().unwrap_or_default()
    }

    /// Returns the cluster's grants, even if they are disabled here.
    pub(crate) fn cluster_wide(&self, name: &str) -> ClusterGrants {
        self.0.cluster_wide.load().get(name).cloned().unwrap_or_default()
    }

    /// Returns the union of the grants that apply on this node.
    pub(crate) fn effective(&self, name: &str) -> settings::GrantSettings {
        let mut all = self.local(name);
        if self.0.cluster_grants_enabled {
            let granted = self.cluster_wide(name);
            all.hosts.extend(granted.hosts.iter().filter_map(|text| text.parse().ok()));
            // The member that accepted the grant may reserve different secrets.
            all.secrets.extend(granted.secrets.difference(&self.0.local.load().reserved_secrets).cloned());
        }
        all
    }

    /// Returns the names of all plugins with grants.
    pub(crate) fn names(&self) -> BTreeSet<String> {
        self.0.local.load().grants.keys().chain(self.0.cluster_wide.load().keys()).cloned().collect()
    }

    /// Returns whether cluster grants apply on this node.
    pub(crate) fn cluster_grants_enabled(&self) -> bool {
        self.0.cluster_grants_enabled
    }

    /// Returns this node's secrets, with their grants.
    pub fn secrets(&self) -> &SecretStore {
        &self.0.secrets
    }

    /// Validates a requested grant and returns its normalised form.
    ///
    /// # Errors
    /// See [`GrantError`].
    pub(crate) fn validate(
        &self,
        plugin: &str,
        requested: &ClusterGrants,
    ) -> Result<ClusterGrants, GrantError> {
        let plugin = || plugin.to_owned();
        if !self.0.cluster_grants_enabled {
            return Err(GrantError::ClusterGrantsDisabled { plugin: plugin() });
        }
        for name in &requested.secrets {
            if self.0.secrets.get(name).is_none() {
                return Err(GrantError::UnknownSecret { name: name.clone() });
            }
            if self.0.local.load().reserved_secrets.contains(name) {
                return Err(GrantError::ReservedSecret { plugin: plugin(), name: name.clone() });
            }
        }
        let rules: Vec<HostRule> =
            requested.hosts.iter().map(|text| text.parse()).collect::<Result<_, InvalidHostRule>>()?;
        let hosts = rules.iter().map(ToString::to_string).collect();
        let granted = ClusterGrants { hosts, secrets: requested.secrets.clone() };
        let all = self.cluster_wide(&plugin()).with(&granted);
        all.map(|_| granted).ok_or_else(|| GrantError::TooMany { plugin: plugin() })
    }

    /// Normalises grants to revoke. Does not validate: a granted host may not parse here, and a secret may no
    /// longer exist.
    pub(crate) fn normalize(requested: &ClusterGrants) -> ClusterGrants {
        let rule =
            |text: &String| text.parse().map_or_else(|_| text.clone(), |rule: HostRule| rule.to_string());
        ClusterGrants {
            hosts: requested.hosts.iter().map(rule).collect(),
            secrets: requested.secrets.clone(),
        }
    }
}

/// Returns the secrets referenced by the node's settings: those of the cluster, of access control, and of
/// lookups, filters and hooks. API callers must not be able to send these to their own services.
fn reserved_secrets(settings: &settings::Settings) -> BTreeSet<String> {
    let own = [
        &settings.cluster.secret,
        &settings.cluster.previous_secret,
        &settings.access.nacos_token_secret,
        &settings.access.bootstrap_password,
    ];
    let filters = settings.filters.iter().flat_map(|filter| filter.settings.values());
    let hooks = settings.hooks.iter().flat_map(|hook| hook.settings.values());
    let values = settings.lookup.settings.values().chain(filters).chain(hooks).cloned();
    own.into_iter()
        .chain(settings.hooks.iter().map(|hook| &hook.proxy))
        .flatten()
        .map(|secret| secret.reveal().to_owned())
        .chain(values)
        .filter_map(|text| parse_reference(&text).map(str::to_owned))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::verdicts::plugin::{Descriptor, SettingKind, SettingSpec, Settings};
    use muster_wasm::PluginHostOptions;

    const SETTINGS: &str = "[secrets]\nfile = \"f\"\nprobe = \"p\"\nmembers = \"of the members, and of nobody else\"\n\
        [cluster]\nsecret = \"secret:members\"\n[plugins.grants.PING]\nsecrets = [\"file\"]\n\
        hosts = [\"a.example:443\"]\n";

    /// Returns the grants of a node with cluster grants enabled.
    fn with_cluster_grants() -> PluginGrants {
        grants(&format!("[plugins]\ncluster-grants = true\n{SETTINGS}"))
    }

    fn grants(text: &str) -> PluginGrants {
        let settings = settings::Settings::parse("m.toml", text, []).map_err(|e| e.to_string()).unwrap();
        let secrets =
            SecretStore::load(&settings.secrets).unwrap().with_grants(settings.plugins.granted_secrets());
        let options = PluginHostOptions {
            pool: 16,
            max_in_flight: 8,
            guest_threads: 1,
            ..PluginHostOptions::default()
        };
        PluginGrants::new(&settings, PluginHost::new(options).unwrap(), secrets)
    }

    fn granted(hosts: &[&str], secrets: &[&str]) -> ClusterGrants {
        let set = |strings: &[&str]| strings.iter().map(|text| (*text).to_owned()).collect();
        ClusterGrants { hosts: set(hosts), secrets: set(secrets) }
    }

    /// Resolves a service's reference to the secret `name`.
    fn password(grants: &PluginGrants, name: &str) -> Result<String, String> {
        let spec = SettingSpec {
            key: "pwd".into(),
            kind: SettingKind::Secret,
            required: false,
            default: None,
            summary: String::new(),
        };
        let descriptor = Descriptor {
            name: "PING".into(),
            version: "1.0.0".into(),
            summary: String::new(),
            settings: vec![spec],
        };
        let settings = Settings::from([("pwd".into(), format!("secret:{name}"))]);
        let resolved = grants.secrets().resolve_granted(&descriptor, &settings);
        resolved.map(|resolved| resolved["pwd"].clone()).map_err(|error| error.to_string())
    }

    #[test]
    fn effective_grants_combine_settings_and_cluster() {
        let grants = with_cluster_grants();
        assert_eq!(password(&grants, "file").unwrap(), "f");
        assert!(password(&grants, "probe").unwrap_err().contains("muster plugin grant PING --secrets probe"));
        grants.apply_cluster_grants(
            PluginKind::HealthCheck,
            "PING",
            &granted(&["10.0.0.0/8:443"], &["probe"]),
        );
        assert_eq!(password(&grants, "file").unwrap(), "f");
        assert_eq!(password(&grants, "probe").unwrap(), "p");
        let hosts = |grants: &PluginGrants| {
            grants.effective("PING").hosts.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(hosts(&grants), ["a.example:443", "10.0.0.0/8:443"]);
        grants.apply_cluster_grants(PluginKind::PushFilter, "PING", &ClusterGrants::default());
        assert_eq!(password(&grants, "probe").unwrap(), "p", "that is another plugin");
        grants.apply_cluster_grants(PluginKind::HealthCheck, "PING", &ClusterGrants::default());
        assert!(password(&grants, "probe").is_err() && password(&grants, "file").is_ok());
        assert_eq!(hosts(&grants), ["a.example:443"]);
    }

    #[test]
    fn reload_revokes_local_grants_and_reserves_newly_used_secrets() {
        let grants = with_cluster_grants();
        grants.apply_cluster_grants(PluginKind::HealthCheck, "PING", &granted(&[], &["probe"]));
        let reload = |text| grants.replace_local(&settings::Settings::parse("m.toml", text, []).unwrap());
        reload("");
        assert!(password(&grants, "file").is_err() && password(&grants, "probe").is_ok());
        assert_eq!(grants.effective("PING").hosts, []);
        reload("[[filter]]\nplugin = 'own'\nsettings = { token = 'secret:probe' }");
        assert!(password(&grants, "probe").is_err());
    }

    #[test]
    fn invalid_hosts_and_secrets_are_rejected() {
        let grants = with_cluster_grants();
        let rejection =
            |requested: ClusterGrants| grants.validate("PING", &requested).unwrap_err().to_string();
        assert!(
            rejection(granted(&["a.example"], &[]))
                .starts_with("hosts: \"a.example\" is not a host with ports")
        );
        assert!(rejection(granted(&[], &["none"])).contains("there is no secret named \"none\""));
        assert!(rejection(granted(&[], &["members"])).contains("is used by this node's own settings"));
        let validated = grants.validate("PING", &granted(&["A.example.:443"], &["probe"])).unwrap();
        assert_eq!(validated, granted(&["a.example:443"], &["probe"]));
        assert_eq!(
            PluginGrants::normalize(&granted(&["A.example.:443", "?"], &[])),
            granted(&["a.example:443", "?"], &[])
        );
        let many: Vec<String> = (1..=129).map(|n| format!("a.example:{n}")).collect();
        let many: Vec<&str> = many.iter().map(String::as_str).collect();
        assert!(rejection(granted(&many, &[])).contains("more than 128 hosts"));
    }

    #[test]
    fn cluster_grants_are_ignored_by_default() {
        let grants = grants(SETTINGS);
        let row = granted(&["10.0.0.0/8:443"], &["probe"]);
        let rejection = grants.validate("PING", &row).unwrap_err().to_string();
        assert!(rejection.contains("plugins.cluster-grants = true"), "{rejection}");
        grants.apply_cluster_grants(PluginKind::HealthCheck, "PING", &row);
        assert!(password(&grants, "probe").is_err() && password(&grants, "file").is_ok());
        assert_eq!((grants.effective("PING").hosts.len(), grants.cluster_wide("PING")), (1, row));
    }
}
