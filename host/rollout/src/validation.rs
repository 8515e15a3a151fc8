//! Who uses a plugin, with which settings, and whether a version takes them all.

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

/// Lists of services that a new version of a filter is shown for each of its bindings.
const LISTS: usize = 3;
/// Members that an error names.
const SHOWN: usize = 3;
/// Time of a version for one ill target.
const DEADLINE: Duration = Duration::from_secs(1);

/// The settings that a plugin is used with, each with one of those who use them.
#[derive(Default)]
pub(crate) struct Users {
    settings: BTreeMap<Settings, String>,
    /// instances are checked by it
    pub(crate) is_called: bool,
    /// lists that a filter narrows, with its settings for them
    lists: Vec<(Settings, Arc<ServiceSnapshot>)>,
}

impl Users {
    /// Of a plugin, by what is registered now and by the settings file.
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

    /// Why a version of a filter cannot take the place of the active one: it leaves nobody where that one leaves somebody.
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
                    "it leaves none of the {} instances of {}, of which the active version leaves {before}",
                    snapshot.instances.len(),
                    snapshot.key
                ));
            }
        }
        Ok(())
    }

    /// Why a version cannot take the place of the one that they use.
    pub(crate) async fn refuse(&self, version: &PluginVersion, secrets: &Secrets) -> Result<(), String> {
        let descriptor = version.descriptor();
        for (settings, who) in &self.settings {
            let wrong = |why: String| format!("the settings of {who} are not accepted: {why}");
            let resolved = match version.manifest().plugin.kind {
                PluginKind::HealthCheck => secrets.resolve_granted(&descriptor, settings),
                PluginKind::MemberLookup | PluginKind::PushFilter => secrets.resolve(&descriptor, settings),
            };
            match resolved {
                // Anybody's service may ask for it, and does not get it from the active version either.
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

/// Why a version of a lookup cannot take the place of the active one: it finds nobody whom that one finds. Both are asked the same,
/// and what they say changes nothing.
pub(crate) async fn would_lose_all(
    version: &PluginVersion,
    active: Option<&PluginVersion>,
) -> Result<(), String> {
    let Some((before, after)) = active.and_then(PluginVersion::finds).zip(version.finds()) else {
        return Ok(());
    };
    // Where the source is away there is nothing to compare with.
    let Ok(LookupAnswer::Changed { members: before, .. }) = before.await else { return Ok(()) };
    if before.is_empty() {
        return Ok(());
    }
    let found = match after.await {
        Ok(LookupAnswer::Changed { members, .. }) => members,
        Ok(LookupAnswer::Unchanged(_)) => Vec::new(),
        Err(error) => return Err(format!("it finds nobody where the active version does: {error}")),
    };
    if found.iter().any(|one| before.iter().any(|other| one.address == other.address)) {
        return Ok(());
    }
    let count = before.len();
    if found.is_empty() {
        return Err(format!("it finds nobody, and the active version {count} members"));
    }
    let found: Vec<&str> = found.iter().take(SHOWN).map(|one| one.address.as_str()).collect();
    Err(format!(
        "it finds {}, and none of the {count} members that the active version finds",
        found.join(", ")
    ))
}

/// Why a version may not judge anybody: it takes ill targets for healthy ones. It has the settings that count where nothing is said:
/// no service keeps a version away from the others by its own.
pub(crate) async fn show_the_ill(version: &PluginVersion) -> Result<(), String> {
    let Some(check) = version.health_check() else { return Ok(()) };
    let settings = version.descriptor().completed(Settings::new(), "made-up");
    // It is not dialled: the host answers in its place.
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

/// Those that were stored for a cluster, and the default one of clusters without settings that have instances.
fn each_checker(snapshot: &ServiceSnapshot, uses: &mut impl FnMut(&str, &CheckerSettings, bool)) {
    let clusters = snapshot.metadata.as_ref().map(|metadata| &metadata.clusters);
    let has_instances = |name: &str| snapshot.instances.iter().any(|instance| &*instance.cluster == name);
    for (name, settings) in clusters.into_iter().flatten() {
        uses(name, &settings.checker, has_instances(name));
    }
    let default = CheckerSettings::default();
    let without = |name: &str| clusters.is_none_or(|clusters| !clusters.contains_key(name));
    // Ephemeral instances are checked where that was asked for.
    let mut unasked = snapshot.instances.iter().filter(|_| !snapshot.ephemeral);
    if let Some(instance) = unasked.find(|instance| without(&instance.cluster)) {
        uses(&instance.cluster, &default, true);
    }
}
