//! The lookup in use, as rollouts see it.

use crate::change::member_change;
use crate::plugin::{LookupInput, validate_settings};
use arc_swap::ArcSwapOption;
use muster_cluster::MemberList;
use muster_rollout::ActiveTrials;
use muster_settings::LookupSettings;
use muster_wasm::{LookupCall, PluginVersion};
use std::sync::Arc;
use tokio::sync::Notify;

/// Handle to the lookup in use. Cheap to clone.
#[derive(Clone)]
pub struct ActiveLookup {
    input: Arc<ArcSwapOption<LookupInput>>,
    switched: Arc<ArcSwapOption<LookupSettings>>,
    trials: ActiveTrials,
    /// Wakes the lookup task.
    pub(crate) version_changed: Arc<Notify>,
}

impl ActiveLookup {
    /// Creates the handle, which has no lookup yet.
    pub fn new(trials: ActiveTrials) -> Self {
        Self { trials, input: Arc::default(), switched: Arc::default(), version_changed: Arc::default() }
    }

    pub(crate) fn set_input(&self, input: Arc<LookupInput>) {
        input.trials.get_or_init(|| self.trials.clone());
        self.input.store(Some(input));
    }

    pub(crate) fn switch(&self, input: Arc<LookupInput>, settings: LookupSettings) {
        self.switched.store(Some(Arc::new(settings)));
        self.set_input(input);
    }

    /// Returns the settings of the latest switch. Unlike those of a call, they include no plugin's defaults.
    pub fn switched(&self) -> Option<Arc<LookupSettings>> {
        self.switched.load_full()
    }

    /// Makes the lookup run now if it is the plugin `name`, whose active version has changed.
    pub fn refresh(&self, name: &str) {
        if self.input(name).is_some() {
            self.version_changed.notify_one();
        }
    }

    /// Checks that another version of the lookup in use lists every connected member.
    ///
    /// # Errors
    /// Returns the reason, for the log.
    pub async fn check_version(&self, version: &PluginVersion, members: &MemberList) -> Result<(), String> {
        let input = self.input(&version.descriptor().name).ok_or("another lookup is in use")?;
        validate_settings(&input.kind, version, &input.call.settings)
            .await
            .map_err(|error| error.to_string())?;
        let (found, lacks_ipv6) = input.list(version).await.map_err(|error| error.to_string())?;
        let omitted = member_change(members, &found, lacks_ipv6).dropped_up;
        match (found.is_empty(), omitted.is_empty()) {
            (true, _) => Err("it finds no members".into()),
            (false, false) => Err(format!("it omits {}", omitted.join(", "))),
            (false, true) => Ok(()),
        }
    }

    fn input(&self, name: &str) -> Option<Arc<LookupInput>> {
        self.input.load_full().filter(|input| input.kind == name)
    }

    /// Returns the call of the lookup, with its secrets unresolved, if it is the plugin `name`.
    pub fn call(&self, name: &str) -> Option<LookupCall> {
        self.input(name).map(|input| input.call.clone())
    }
}
