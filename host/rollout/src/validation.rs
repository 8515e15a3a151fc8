//! Validates a candidate against the plugin's current users and their settings.

use crate::registry::RolloutRegistry;
use muster_core::health::ServiceScope;
use muster_core::ids::{DEFAULT_CLUSTER, DEFAULT_GROUP, PUBLIC};
use muster_core::naming::ServiceSnapshot;
use muster_core::plugin::{LookupResponse, PluginKind, Settings, Target};
use muster_core::service::CheckerSettings;
use muster_settings as settings;
use muster_settings::plugin_secrets::{SecretError, SecretStore};
use muster_wasm::{CheckCall, PluginVersion};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of service lists per binding on which a filter candidate is tested.
const MAX_SAMPLE_LISTS: usize = 3;
/// Maximum number of members listed in an error.
const MAX_MEMBERS_IN_ERROR: usize = 3;
/// Timeout for one simulated failing target.
const FAULT_TEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The distinct settings that a plugin is used with, each with one of its users.
#[derive(Default)]
pub(crate) struct PluginUsers {
    settings: BTreeMap<Settings, String>,
    /// Whether the plugin checks any instances.
    pub(crate) has_instances: bool,
    /// Sample lists that a filter applies to, with its settings.
    lists: Vec<(Settings, Arc<ServiceSnapshot>)>,
}

impl PluginUsers {
    /// Collects the users of a plugin from the registered services and the settings file.
    pub(crate) fn collect(
        kind: PluginKind,
        name: &str,
        registry: &dyn RolloutRegistry,
        filters: &[settings::FilterSettings],
        lookup: &settings::LookupSettings,
    ) -> Self {
        match kind {
            PluginKind::HealthCheck => Self::collect_for_check(name, registry),
            PluginKind::EventHook => Self::default(),
            PluginKind::MemberLookup => {
                let used = lookup.kind == name;
                let settings = used.then(|| (lookup.settings.clone(), "lookup.settings".to_owned()));
                Self { settings: settings.into_iter().collect(), ..Self::default() }
            }
            PluginKind::PushFilter => {
                let used = filters.iter().filter(|filter| filter.plugin == name);
                let settings = used
                    .clone()
                    .map(|filter| (filter.settings.clone(), "a filter that is in use".to_owned()));
                let settings = settings.collect();
                let lists = used.flat_map(|filter| {
                    let services = registry.services(&filter.scope).into_iter();
                    let services = services.filter(|item| !item.instances.is_empty());
                    services.take(MAX_SAMPLE_LISTS).map(|item| (filter.settings.clone(), item))
                });
                Self { settings, lists: lists.collect(), ..Self::default() }
            }
        }
    }

    fn collect_for_check(name: &str, registry: &dyn RolloutRegistry) -> Self {
        let mut users = Self::default();
        for service in registry.services(&ServiceScope::default()) {
            let snapshot = &*service;
            if snapshot.ephemeral && snapshot.metadata.is_none() {
                continue;
            }
            let mut visit = |cluster: &str, checker: &CheckerSettings, has_instances: bool| {
                if checker.kind == name {
                    let user = || format!("cluster {cluster} of service {}", snapshot.key);
                    users.settings.entry(checker.settings.clone()).or_insert_with(user);
                    users.has_instances |= has_instances;
                }
            };
            for_each_checker(snapshot, &mut visit);
        }
        users
    }

    /// Rejects a filter version that selects no instances where the active one selects some.
    pub(crate) async fn validate_filter(
        &self,
        version: &PluginVersion,
        active: Option<&PluginVersion>,
        secrets: &SecretStore,
        registry: &dyn RolloutRegistry,
    ) -> Result<(), String> {
        let Some(active) = active else { return Ok(()) };
        for (settings, snapshot) in &self.lists {
            let resolve = |of: &PluginVersion| secrets.resolve(&of.descriptor(), settings).map(Arc::new).ok();
            let (Some(new), Some(old)) = (resolve(version), resolve(active)) else { continue };
            let selected = registry.count_selected(version, snapshot, &new).await;
            let before = registry.count_selected(active, snapshot, &old).await;
            if let (Some(0), Some(before @ 1..)) = (selected, before) {
                return Err(format!(
                    "it selects none of the {} instances of {}, but the active version selects {before}",
                    snapshot.instances.len(),
                    snapshot.key
                ));
            }
        }
        Ok(())
    }

    /// Rejects a version that does not accept all settings in use.
    pub(crate) async fn validate_settings(
        &self,
        version: &PluginVersion,
        secrets: &SecretStore,
    ) -> Result<(), String> {
        let descriptor = version.descriptor();
        for (settings, user) in &self.settings {
            let invalid = |reason: String| format!("the settings of {user} are not accepted: {reason}");
            let resolved = match version.manifest().plugin.kind {
                PluginKind::HealthCheck => secrets.resolve_granted(&descriptor, settings),
                PluginKind::MemberLookup | PluginKind::PushFilter | PluginKind::EventHook => {
                    secrets.resolve(&descriptor, settings)
                }
            };
            match resolved {
                // Any service can reference an ungranted secret, and the active version does not get it
                // either.
                Ok(_) | Err(SecretError::NotGranted { .. }) => {}
                Err(error) => return Err(invalid(error.to_string())),
            }
            let problems = version.validate(settings).await.map_err(|error| invalid(error.to_string()))?;
            if !problems.is_empty() {
                let problems: Vec<_> = problems.iter().map(ToString::to_string).collect();
                return Err(invalid(problems.join("; ")));
            }
        }
        Ok(())
    }
}

/// Rejects a lookup version that finds none of the members that the active one finds. Both get the same call,
/// and the results are not applied.
pub(crate) async fn validate_lookup(
    version: &PluginVersion,
    active: Option<&PluginVersion>,
) -> Result<(), String> {
    let Some((before, after)) =
        active.and_then(PluginVersion::repeat_last_lookup).zip(version.repeat_last_lookup())
    else {
        return Ok(());
    };
    // If the source is unavailable, there is nothing to compare with.
    let Ok(LookupResponse::Changed { members: before, .. }) = before.await else { return Ok(()) };
    if before.is_empty() {
        return Ok(());
    }
    let found = match after.await {
        Ok(LookupResponse::Changed { members, .. }) => members,
        Ok(LookupResponse::Unchanged(_)) => Vec::new(),
        Err(error) => return Err(format!("it fails where the active version finds members: {error}")),
    };
    if found.iter().any(|item| before.iter().any(|other| item.address == other.address)) {
        return Ok(());
    }
    let count = before.len();
    if found.is_empty() {
        return Err(format!("it finds no members, but the active version finds {count}"));
    }
    let found: Vec<&str> =
        found.iter().take(MAX_MEMBERS_IN_ERROR).map(|item| item.address.as_str()).collect();
    Err(format!(
        "it finds {}, but none of the {count} members that the active version finds",
        found.join(", ")
    ))
}

/// Rejects a health check that reports simulated failing targets as healthy. Uses default settings, so that
/// no service can block a rollout with its own.
pub(crate) async fn validate_health_check(version: &PluginVersion) -> Result<(), String> {
    let Some(check) = version.health_check() else { return Ok(()) };
    let settings = version.descriptor().with_samples(Settings::new(), "made-up");
    // No connection is made: the host simulates the target.
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let target = Target {
        address: address.ip().to_string(),
        port: address.port(),
        namespace: PUBLIC.into(),
        group: DEFAULT_GROUP.into(),
        service: "made-up".into(),
        cluster: DEFAULT_CLUSTER.into(),
        metadata: Vec::new(),
    };
    let (target, settings) = (Arc::new(target), Arc::new(settings));
    let call = CheckCall { target, address, settings, deadline: FAULT_TEST_TIMEOUT, trace: false };
    check.test_synthetic_faults(call).await.map_err(|failure| failure.to_string())
}

/// Visits the checker configured for each cluster, and the default checker if an unconfigured cluster has
/// instances.
fn for_each_checker(snapshot: &ServiceSnapshot, visit: &mut impl FnMut(&str, &CheckerSettings, bool)) {
    let clusters = snapshot.metadata.as_ref().map(|metadata| &metadata.clusters);
    let has_instances = |name: &str| snapshot.instances.iter().any(|instance| &*instance.cluster == name);
    for (name, settings) in clusters.into_iter().flatten() {
        visit(name, &settings.checker, has_instances(name));
    }
    let default = CheckerSettings::default();
    let is_unconfigured = |name: &str| clusters.is_none_or(|clusters| !clusters.contains_key(name));
    // Ephemeral instances are checked only where a check is configured.
    let mut persistent = snapshot.instances.iter().filter(|_| !snapshot.ephemeral);
    if let Some(instance) = persistent.find(|instance| is_unconfigured(&instance.cluster)) {
        visit(&instance.cluster, &default, true);
    }
}
