//! Validates a candidate against the plugin's current users and their settings.

use crate::call_log::KeptCall;
use crate::plugins::PluginIdentity;
use crate::registry::{RolloutConfigs, RolloutRegistry};
use muster_core::checks::health::CheckRules;
use muster_core::model::service::CheckerSettings;
use muster_core::naming::ServiceSnapshot;
use muster_core::verdicts::plugin::{PluginKind, Settings};
use muster_settings as settings;
use muster_settings::plugin_secrets::{SecretError, SecretStore};
use muster_wasm::PluginVersion;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The users of a plugin.
pub(crate) struct PluginUsers {
    /// The distinct settings that it is used with, each with one of its users.
    pub(crate) settings: BTreeMap<Settings, String>,
    /// Whether it checks any instances.
    pub(crate) has_instances: bool,
    /// The hooks that deliver through it.
    pub(crate) hooks: Vec<settings::HookSettings>,
    /// Its real calls.
    pub(crate) calls: Vec<Arc<KeptCall>>,
    /// The configurations that validators check.
    pub(crate) configs: Arc<dyn RolloutConfigs>,
}

impl PluginUsers {
    pub(crate) fn new(calls: Vec<Arc<KeptCall>>, configs: Arc<dyn RolloutConfigs>) -> Self {
        Self { settings: BTreeMap::new(), has_instances: false, hooks: Vec::new(), calls, configs }
    }

    /// Adds the users of a plugin from the registered services and the settings file.
    pub(crate) fn collect(
        &mut self,
        (kind, name): &PluginIdentity,
        registry: &dyn RolloutRegistry,
        lookup: &settings::LookupSettings,
        settings::Settings { hooks, validators, filters, .. }: &settings::Settings,
    ) {
        let mut add = |plugin: &String, settings: &Settings, user: &str| {
            self.settings.extend((plugin == name).then(|| (settings.clone(), user.to_owned())));
        };
        match kind {
            PluginKind::HealthCheck => self.collect_checks(name, registry),
            PluginKind::EventHook => {
                hooks
                    .iter()
                    .for_each(|hook| add(&hook.plugin, &hook.settings, &format!("hook {}", hook.name)));
                self.hooks.extend(hooks.iter().filter(|hook| hook.plugin == *name).cloned());
            }
            PluginKind::ConfigValidator => {
                validators
                    .iter()
                    .for_each(|binding| add(&binding.plugin, &binding.settings, "a [[validator]]"));
            }
            PluginKind::MemberLookup => add(&lookup.kind, &lookup.settings, "lookup.settings"),
            PluginKind::PushFilter => {
                for filter in filters.iter().chain(&registry.cluster_filters()) {
                    add(
                        &filter.plugin,
                        &filter.settings,
                        &format!("the filter for {}", filter.scope.names()),
                    );
                }
            }
        }
    }

    fn collect_checks(&mut self, name: &str, registry: &dyn RolloutRegistry) {
        let rules = registry.check_rules();
        // Also unused ones: the node would not start with a version that rejects them.
        for (check_name, check) in
            rules.checks().iter().filter(|(_, check)| check.settings.checker.kind == name)
        {
            self.settings
                .insert(check.settings.checker.settings.clone(), format!("health.checks.{check_name}"));
        }
        for stored in rules.bindings().iter().map(|binding| &binding.stored) {
            if let Some(check) = stored.check.as_ref().filter(|check| check.settings.checker.kind == name) {
                self.settings
                    .insert(check.settings.checker.settings.clone(), format!("the binding {}", stored.scope));
            }
        }
        for service in registry.services() {
            let snapshot = &*service;
            if snapshot.ephemeral && snapshot.metadata.is_none() && !rules.may_cover(&snapshot.key) {
                continue;
            }
            let mut visit = |cluster: &str, checker: &CheckerSettings, has_instances: bool| {
                if checker.kind == name {
                    let user = || format!("cluster {cluster} of service {}", snapshot.key);
                    self.settings.entry(checker.settings.clone()).or_insert_with(user);
                    self.has_instances |= has_instances;
                }
            };
            for_each_checker(snapshot, &rules, &mut visit);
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
    let stored = snapshot.metadata.as_deref();
    let populated = snapshot.clusters();
    for (name, settings) in stored.into_iter().flat_map(|stored| &stored.clusters) {
        visit(name, &settings.checker, populated.contains_key(name.as_str()));
    }
    for name in populated.into_keys() {
        for check in snapshot.checks_of(rules, name) {
            if !snapshot.ephemeral || check.covers_ephemeral() {
                visit(name, &check.settings.checker, true);
            }
        }
    }
}
