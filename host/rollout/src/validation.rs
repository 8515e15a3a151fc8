//! Validates a candidate against the plugin's current users and their settings.

use crate::registry::Registry;
use muster_core::health::Scope;
use muster_core::ids::{DEFAULT_CLUSTER, DEFAULT_GROUP, PUBLIC};
use muster_core::naming::ServiceSnapshot;
use muster_core::plugin::{LookupAnswer, PluginKind, Settings, Target};
use muster_core::service::CheckerSettings;
use muster_settings as settings;
use muster_settings::plugin_secrets::{SecretError, Secrets};
use muster_wasm::{CheckCall, PluginVersion};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// Maximum number of service lists per binding on which a filter candidate is tested.
const LISTS: usize = 3;
/// Maximum number of members listed in an error.
const SHOWN: usize = 3;
/// Timeout for one simulated failing target.
const DEADLINE: Duration = Duration::from_secs(1);

/// The distinct settings that a plugin is used with, each with one of its users.
#[derive(Default)]
pub(crate) struct Users {
    settings: BTreeMap<Settings, String>,
    /// Whether the plugin checks any instances.
    pub(crate) is_called: bool,
    /// Sample lists that a filter applies to, with its settings.
    lists: Vec<(Settings, Arc<ServiceSnapshot>)>,
}

impl Users {
    /// Collects the users of a plugin from the registered services and the settings file.
    pub(crate) fn of(
        kind: PluginKind,
        name: &str,
        registry: &dyn Registry,
        filters: &[settings::Filter],
        lookup: &settings::Lookup,
    ) -> Self {
        match kind {
            PluginKind::HealthCheck => Self::of_check(name, registry),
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
                    let narrowed = registry.services(&filter.scope).into_iter();
                    let narrowed = narrowed.filter(|one| !one.instances.is_empty());
                    narrowed.take(LISTS).map(|one| (filter.settings.clone(), one))
                });
                Self { settings, lists: lists.collect(), ..Self::default() }
            }
        }
    }

    fn of_check(name: &str, registry: &dyn Registry) -> Self {
        let mut users = Self::default();
        for service in registry.services(&Scope::default()) {
            let snapshot = &*service;
            if snapshot.ephemeral && snapshot.metadata.is_none() {
                continue;
            }
            let mut uses = |cluster: &str, checker: &CheckerSettings, has_instances: bool| {
                if checker.kind == name {
                    let who = || format!("cluster {cluster} of service {}", snapshot.key);
                    users.settings.entry(checker.settings.clone()).or_insert_with(who);
                    users.is_called |= has_instances;
                }
            };
            each_checker(snapshot, &mut uses);
        }
        users
    }

    /// Rejects a filter version that selects no instances where the active one selects some.
    pub(crate) async fn would_be_left(
        &self,
        version: &PluginVersion,
        active: Option<&PluginVersion>,
        secrets: &Secrets,
        registry: &dyn Registry,
    ) -> Result<(), String> {
        let Some(active) = active else { return Ok(()) };
        for (settings, snapshot) in &self.lists {
            let told = |of: &PluginVersion| secrets.resolve(&of.descriptor(), settings).map(Arc::new).ok();
            let (Some(new), Some(old)) = (told(version), told(active)) else { continue };
            let left = registry.count_selected(version, snapshot, &new).await;
            let before = registry.count_selected(active, snapshot, &old).await;
            if let (Some(0), Some(before @ 1..)) = (left, before) {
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
    pub(crate) async fn refuse(&self, version: &PluginVersion, secrets: &Secrets) -> Result<(), String> {
        let descriptor = version.descriptor();
        for (settings, who) in &self.settings {
            let wrong = |why: String| format!("the settings of {who} are not accepted: {why}");
            let resolved = match version.manifest().plugin.kind {
                PluginKind::HealthCheck => secrets.resolve_granted(&descriptor, settings),
                PluginKind::MemberLookup | PluginKind::PushFilter => secrets.resolve(&descriptor, settings),
            };
            match resolved {
                // Any service can reference an ungranted secret, and the active version does not get it
                // either.
                Ok(_) | Err(SecretError::NotGranted { .. }) => {}
                Err(error) => return Err(wrong(error.to_string())),
            }
            let problems = version.validate(settings).await.map_err(|error| wrong(error.to_string()))?;
            if !problems.is_empty() {
                let problems: Vec<_> = problems.iter().map(ToString::to_string).collect();
                return Err(wrong(problems.join("; ")));
            }
        }
        Ok(())
    }
}

/// Rejects a lookup version that finds none of the members that the active one finds. Both get the same call,
/// and the results are not applied.
pub(crate) async fn would_lose_all(
    version: &PluginVersion,
    active: Option<&PluginVersion>,
) -> Result<(), String> {
    let Some((before, after)) = active.and_then(PluginVersion::finds).zip(version.finds()) else {
        return Ok(());
    };
    // If the source is unavailable, there is nothing to compare with.
    let Ok(LookupAnswer::Changed { members: before, .. }) = before.await else { return Ok(()) };
    if before.is_empty() {
        return Ok(());
    }
    let found = match after.await {
        Ok(LookupAnswer::Changed { members, .. }) => members,
        Ok(LookupAnswer::Unchanged(_)) => Vec::new(),
        Err(error) => return Err(format!("it fails where the active version finds members: {error}")),
    };
    if found.iter().any(|one| before.iter().any(|other| one.address == other.address)) {
        return Ok(());
    }
    let count = before.len();
    if found.is_empty() {
        return Err(format!("it finds no members, but the active version finds {count}"));
    }
    let found: Vec<&str> = found.iter().take(SHOWN).map(|one| one.address.as_str()).collect();
    Err(format!(
        "it finds {}, but none of the {count} members that the active version finds",
        found.join(", ")
    ))
}

/// Rejects a health check that reports simulated failing targets as healthy. Uses default settings, so that
/// no service can block a rollout with its own.
pub(crate) async fn show_the_ill(version: &PluginVersion) -> Result<(), String> {
    let Some(check) = version.health_check() else { return Ok(()) };
    let settings = version.descriptor().completed(Settings::new(), "made-up");
    // No connection is made: the host simulates the target.
    let reach = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    let target = Target {
        address: reach.ip().to_string(),
        port: reach.port(),
        namespace: PUBLIC.into(),
        group: DEFAULT_GROUP.into(),
        service: "made-up".into(),
        cluster: DEFAULT_CLUSTER.into(),
        metadata: Vec::new(),
    };
    let (target, settings) = (Arc::new(target), Arc::new(settings));
    let call = CheckCall { target, reach, settings, deadline: DEADLINE, trace: false };
    check.meets_the_ill(call).await.map_err(|fooled| fooled.to_string())
}

/// Visits the checker configured for each cluster, and the default checker if an unconfigured cluster has
/// instances.
fn each_checker(snapshot: &ServiceSnapshot, uses: &mut impl FnMut(&str, &CheckerSettings, bool)) {
    let clusters = snapshot.metadata.as_ref().map(|metadata| &metadata.clusters);
    let has_instances = |name: &str| snapshot.instances.iter().any(|instance| &*instance.cluster == name);
    for (name, settings) in clusters.into_iter().flatten() {
        uses(name, &settings.checker, has_instances(name));
    }
    let default = CheckerSettings::default();
    let without = |name: &str| clusters.is_none_or(|clusters| !clusters.contains_key(name));
    // Ephemeral instances are checked only where a check is configured.
    let mut unasked = snapshot.instances.iter().filter(|_| !snapshot.ephemeral);
    if let Some(instance) = unasked.find(|instance| without(&instance.cluster)) {
        uses(&instance.cluster, &default, true);
    }
}
