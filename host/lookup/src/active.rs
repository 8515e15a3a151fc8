//! The lookup in use, as rollouts see it.

use crate::plugin::LookupInput;
use arc_swap::ArcSwapOption;
use muster_rollout::ActiveTrials;
use muster_settings::LookupSettings;
use muster_wasm::LookupCall;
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

    fn input(&self, name: &str) -> Option<Arc<LookupInput>> {
        self.input.load_full().filter(|input| input.kind == name)
    }

    /// Returns the call of the lookup, with its secrets unresolved, if it is the plugin `name`.
    pub fn call(&self, name: &str) -> Option<LookupCall> {
        self.input(name).map(|input| input.call.clone())
    }
}
