//! Errors in the filter settings of a node.

use muster_settings::plugin_secrets::SecretError;
use muster_wasm::PluginError;

/// Error returned when a configured filter cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FilterError {
    /// No such plugin.
    #[error("filter {plugin:?}: unknown push filter; available: {available}")]
    Unknown {
        /// The configured name.
        plugin: String,
        /// The available filters.
        available: String,
    },
    /// The plugin rejects its settings.
    #[error("filter {plugin:?}: {problems}")]
    Settings {
        /// Plugin name.
        plugin: String,
        /// All validation errors.
        problems: String,
    },
    /// A secret is missing.
    #[error("filter {plugin:?}: {source}")]
    Secret {
        /// Plugin name.
        plugin: String,
        /// The cause.
        #[source]
        source: SecretError,
    },
    /// The plugin failed while validating its settings.
    #[error("filter {plugin:?}: {source}")]
    Plugin {
        /// Plugin name.
        plugin: String,
        /// The cause.
        #[source]
        source: PluginError,
    },
}
