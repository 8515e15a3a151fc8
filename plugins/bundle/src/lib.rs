//! The bundled plugins, compiled to components when this crate is built.

/// A plugin that ships with the node.
#[derive(Clone, Copy, Debug)]
pub struct BundledPlugin {
    /// Name that selects the plugin, such as `TCP`.
    pub name: &'static str,
    /// Plugin kind, such as `health-check`.
    pub kind: &'static str,
    /// The compiled component.
    pub wasm: &'static [u8],
    /// Content of `plugin.toml`, with the plugin's grants and limits.
    pub manifest: &'static str,
}

/// The descriptor that each plugin reports, as a JSON list.
/// With it, a node can list and select a plugin that it has not compiled yet.
pub const DESCRIPTORS: &str = include_str!("../descriptors.json");

static PLUGINS: &[BundledPlugin] = include!(concat!(env!("OUT_DIR"), "/bundled.rs"));

/// Returns all bundled plugins, sorted by directory name.
pub fn plugins() -> &'static [BundledPlugin] {
    PLUGINS
}
