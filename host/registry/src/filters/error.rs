//! Errors in the filter settings of a node.

use crate::secrets::SecretError;
use muster_wasm::PluginError;

/// Why the filters of the settings cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FilterError {
    /// No such plugin.
    #[error("filter {plugin:?}: no push filter is called so; there are: {known}")]
    Unknown {
        /// as the settings say
        plugin: String,
        /// those there are
        known: String,
    },
    /// The plugin does not take its settings.
    #[error("filter {plugin:?}: {problems}")]
    Settings {
        /// the plugin
        plugin: String,
        /// all that is wrong
        problems: String,
    },
    /// A secret is missing.
    #[error("filter {plugin:?}: {source}")]
    Secret {
        /// the plugin
        plugin: String,
        /// which
        #[source]
        source: SecretError,
    },
    /// The plugin broke when it was asked about its settings.
    #[error("filter {plugin:?}: {source}")]
    Plugin {
        /// the plugin
        plugin: String,
        /// how
        #[source]
        source: PluginError,
    },
}
