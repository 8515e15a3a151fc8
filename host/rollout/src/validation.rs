//! Validates a candidate against the plugin's current users and their settings.

mod checks;
mod configs;
mod hooks;
mod traces;

#[cfg(test)]
pub(crate) use checks::simulated_target;
pub(crate) use configs::{error_paths, verdict_difference};
pub(crate) use hooks::compare_deliveries;
pub(crate) use traces::VersionFiles;

use crate::registry::{RolloutConfigs, RolloutRegistry};
use crate::samples::ProbeSample;
use muster_core::health::CheckRules;
use muster_core::naming::ServiceSnapshot;
use muster_core::plugin::{PluginKind, Settings};
use muster_core::rollout::Comparison;
use muster_core::service::CheckerSettings;
use muster_settings as settings;
use muster_settings::plugin_secrets::{SecretError, SecretStore};
use muster_wasm::PluginVersion;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The distinct settings that a plugin is used with, each with one of its users.
#[derive(Default)]
pub(crate) struct PluginUsers {
    settings: BTreeMap<Settings, String>,
    /// Whether the plugin checks any instances.
    pub(crate) has_instances: bool,
    /// Recorded probes of a health check.
    pub(crate) samples: Vec<Arc<ProbeSample>>,
    /// The configurations that a validator checks.
    pub(crate) configs: Option<Arc<dyn RolloutConfigs>>,
}

impl PluginUsers {
    /// Collects the users of a plugin from the registered services and the settings file.
    pub(crate) fn collect(
        kind: PluginKind,
        name: &str,
        registry: &dyn RolloutRegistry,
        filters: &[settings::FilterSettings],
        lookup: &settings::LookupSettings,
        settings::Settings { hooks, validators, .. }: &settings::Settings,
    ) -> Self {
        match kind {
            PluginKind::HealthCheck => Self::collect_for_check(name, registry),
            PluginKind::EventHook => {
                let used = hooks.iter().filter(|hook| hook.plugin == name);
                let settings = used.map(|hook| (hook.settings.clone(), format!("hook {}", hook.name)));
                Self { settings: settings.collect(), ..Self::default() }
            }
            PluginKind::ConfigValidator => {
                let used = validators.iter().filter(|binding| binding.plugin == name);
                let settings =
                    used.map(|binding| (Settings::clone(&binding.settings), "a [[validator]]".to_owned()));
                Self { settings: settings.collect(), ..Self::default() }
            }
            PluginKind::MemberLookup => {
                let used = lookup.kind == name;
                let settings = used.then(|| (lookup.settings.clone(), "lookup.settings".to_owned()));
                Self { settings: settings.into_iter().collect(), ..Self::default() }
            }
            PluginKind::PushFilter => {
                let used = filters.iter().filter(|filter| filter.plugin == name);
                let settings =
                    used.map(|filter| (filter.settings.clone(), "a filter that is in use".to_owned()));
                Self { settings: settings.collect(), ..Self::default() }
            }
        }
    }

    fn collect_for_check(name: &str, registry: &dyn RolloutRegistry) -> Self {
        let (mut users, rules) = (Self::default(), registry.check_rules());
        // Also unused ones: the node would not start with a version that rejects them.
        for (check_name, check) in
            rules.checks().iter().filter(|(_, check)| check.settings.checker.kind == name)
        {
            users
                .settings
                .insert(check.settings.checker.settings.clone(), format!("health.checks.{check_name}"));
        }
        for service in registry.services() {
            let snapshot = &*service;
            if snapshot.ephemeral && snapshot.metadata.is_none() && rules.checks().is_empty() {
                continue;
            }
            let mut visit = |cluster: &str, checker: &CheckerSettings, has_instances: bool| {
                if checker.kind == name {
                    let user = || format!("cluster {cluster} of service {}", snapshot.key);
                    users.settings.entry(checker.settings.clone()).or_insert_with(user);
                    users.has_instances |= has_instances;
                }
            };
            for_each_checker(snapshot, &rules, &mut visit);
        }
        users
    }

    /// Gives the candidate and the active version the same inputs.
    ///
    /// # Errors
    /// Returns a description if the candidate malfunctions.
    pub(crate) async fn compare(
        &self,
        candidate: &PluginVersion,
        active: Option<&PluginVersion>,
        secrets: &SecretStore,
        registry: &dyn RolloutRegistry,
    ) -> Result<Comparison, String> {
        if let Some(check) = candidate.health_check() {
            let active = active.and_then(PluginVersion::health_check);
            return match active.filter(|active| active.is_replayable() && check.is_replayable()) {
                Some(active) => checks::compare_checks(&check, &active, &self.samples, secrets).await,
                None => checks::test_alone(&check).await.map(|()| Comparison::default()),
            };
        }
        if let Some((stored, active)) = self.configs.as_ref().zip(active) {
            let inputs = stored.validator_inputs(&candidate.descriptor().name).await;
            return configs::compare_validators([active, candidate], inputs).await;
        }
        match (candidate.manifest().plugin.kind, active) {
            (PluginKind::PushFilter, Some(active)) => registry.compare_filters(candidate, active).await,
            (PluginKind::MemberLookup, Some(active)) => registry.compare_lookups(candidate, active).await,
            (PluginKind::EventHook, Some(active)) => {
                let (versions, mut comparison) = ([active, candidate], Comparison::default());
                for (settings, user) in &self.settings {
                    let resolved = versions
                        .map(|version| secrets.resolve(&version.descriptor(), settings).map(Arc::new));
                    // The active version may not accept the settings, and then delivers nothing.
                    if let [Ok(before), Ok(after)] = resolved {
                        hooks::compare_hooks(user, versions, [before, after], &mut comparison).await?;
                    }
                }
                Ok(comparison)
            }
            _ => Ok(Comparison::default()),
        }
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
                PluginKind::MemberLookup
                | PluginKind::PushFilter
                | PluginKind::EventHook
                | PluginKind::ConfigValidator => secrets.resolve(&descriptor, settings),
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

/// Returns the names of the health checks that services select.
pub(crate) fn checks_in_use(registry: &dyn RolloutRegistry) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for service in registry.services() {
        for_each_checker(&service, &registry.check_rules(), &mut |_, checker, _| {
            if !names.contains(&checker.kind) {
                names.insert(checker.kind.clone());
            }
        });
    }
    names
}

/// Visits the check of each cluster that has stored settings or checked instances.
fn for_each_checker(
    snapshot: &ServiceSnapshot,
    rules: &CheckRules,
    visit: &mut impl FnMut(&str, &CheckerSettings, bool),
) {
    let (stored, populated) = (snapshot.metadata.as_deref(), snapshot.clusters());
    for (name, settings) in stored.into_iter().flat_map(|stored| &stored.clusters) {
        visit(name, &settings.checker, populated.contains_key(name.as_str()));
    }
    for name in populated.into_keys() {
        let check = rules.select(&snapshot.key, name, stored);
        if !snapshot.ephemeral || check.covers_ephemeral() {
            visit(name, &check.settings.checker, true);
        }
    }
}
