//! Loads components into the plugin host. [`PluginSelection`](crate::PluginSelection) decides which.

use bytes::Bytes;
use futures_util::future::{TryFutureExt as _, try_join_all};
use muster_core::verdicts::plugin::{Descriptor, PluginKind};
use muster_settings as settings;
use muster_trust::{Package, PackageError, TrustError};
use muster_wasm::{
    HostError, LoadError, MAX_COMPONENT_BYTES, PluginHost, PluginHostOptions, PluginInfo, PluginManifest,
};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

/// Error returned when plugins cannot be loaded.
#[derive(Debug, thiserror::Error)]
pub enum PluginsError {
    /// The plugin host failed to start.
    #[error("plugins: {0}")]
    Host(#[from] HostError),
    /// The plugin directory cannot be listed.
    #[error(
        "plugins: cannot read {}: {source}; create this directory and let the node's user read it, or change \
         plugins.directory",
        path.display()
    )]
    Directory {
        /// The directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A plugin's files cannot be used.
    #[error("plugins: {0}")]
    File(PluginFileError),
    /// A plugin is not trusted.
    #[error("plugin {}: {source}", path.display())]
    Trust {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: TrustError,
    },
    /// A plugin failed to load.
    #[error("plugin {}: {source}", path.display())]
    Load {
        /// The file, or the name of a bundled plugin.
        path: PathBuf,
        /// The cause.
        source: LoadError,
    },
    /// The settings name a plugin whose file was skipped.
    #[error("{setting}: the file of {name:?} cannot be used: {source}")]
    Skipped {
        /// The setting that names the plugin.
        setting: &'static str,
        /// Plugin name.
        name: String,
        /// Why the file was skipped.
        source: Box<PluginsError>,
    },
    /// The plugin store is unreadable or corrupt.
    #[error(transparent)]
    Store(#[from] PluginStoreError),
    /// A plugin has the name of a bundled one.
    #[error(
        "plugin {}: {name:?} is the name of a bundled plugin; rename it, or set \
         plugins.replace-bundled = true",
        path.display()
    )]
    ReservedName {
        /// The name.
        name: String,
        /// The file.
        path: PathBuf,
    },
}

impl PluginsError {
    /// Returns the message for a reader who knows that it is about a file of `plugins.directory`.
    pub(crate) fn without_section(&self) -> &dyn std::fmt::Display {
        match self {
            Self::File(error) => error,
            _ => self,
        }
    }
}

impl From<PackageError> for PluginsError {
    fn from(error: PackageError) -> Self {
        Self::File(error.into())
    }
}

/// Error returned when the files of a plugin cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PluginFileError {
    /// A file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A plugin's files are incomplete or too large.
    #[error("{0}")]
    Package(#[from] PackageError),
    /// Two plugins of one kind have the same name.
    #[error(
        "{} and {} are both named {name:?}; delete one, or rename its plugin",
        first.display(),
        second.display()
    )]
    DuplicateName {
        /// The name.
        name: String,
        /// The first file.
        first: PathBuf,
        /// The second file.
        second: PathBuf,
    },
}

/// Error returned when installed plugins cannot be read or stored.
#[derive(Debug, thiserror::Error)]
pub enum PluginStoreError {
    /// A file cannot be read or written.
    #[error("installed plugins: {}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A file does not match its digest.
    #[error(
        "installed plugins: {} is corrupt: its sha256 is {found}; restore the file whose digest \
         matches its name, or remove {} to start with the bundled plugins and those in \
         plugins.directory",
        path.display(), index.display()
    )]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// Its actual digest.
        found: String,
        /// The index file, `wanted.json`.
        index: PathBuf,
    },
    /// A required file is missing.
    #[error(
        "installed plugins: {} is missing; restore it, or remove {} to start with the bundled \
         plugins and those in plugins.directory",
        path.display(), index.display()
    )]
    Missing {
        /// The file.
        path: PathBuf,
        /// The index file, `wanted.json`.
        index: PathBuf,
    },
    /// The index file is invalid.
    #[error(
        "installed plugins: {} cannot be read: {reason}; remove it to start with the bundled plugins \
         and those in plugins.directory, then reinstall the others",
        path.display()
    )]
    InvalidIndex {
        /// The index file.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// A stored manifest is no longer valid.
    #[error("installed plugins: {}: {reason}", path.display())]
    Manifest {
        /// The file.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
}

/// A component that is ready to be loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginComponent {
    /// Its file, or its name if it is bundled.
    pub origin: PathBuf,
    /// The WebAssembly bytes.
    pub wasm: Bytes,
    /// Its manifest, with grants and limits.
    pub manifest: PluginManifest,
}

/// The kind and name of a plugin.
pub type PluginIdentity = (PluginKind, String);

impl PluginComponent {
    /// Returns the plugin's kind and name.
    pub fn identity(&self) -> PluginIdentity {
        (self.manifest.plugin.kind, self.manifest.plugin.name.clone())
    }
}

/// Returns the plugin host options for `settings`.
pub fn host_options(settings: &settings::Settings) -> PluginHostOptions {
    let plugins = &settings.plugins;
    PluginHostOptions {
        cache_dir: Some(settings.plugin_cache()),
        pool: u32::try_from(plugins.pool.get()).unwrap_or(u32::MAX),
        guest_threads: plugins.threads(),
        max_in_flight: plugins.max_in_flight.get(),
        hosts: plugins.granted_hosts(),
        limit_caps: plugins.bounds(),
        name_server: settings.lookup.name_server,
    }
}

/// The name of the bundled check that runs a script.
pub const SCRIPT_CHECK: &str = "SCRIPT";

/// Plugins that were bundled after users could already give their own plugins these names.
const OVERRIDABLE: [(PluginKind, &str); 6] = [
    (PluginKind::HealthCheck, "DNS"),
    (PluginKind::HealthCheck, "POSTGRES"),
    (PluginKind::HealthCheck, "REDIS"),
    (PluginKind::HealthCheck, SCRIPT_CHECK),
    (PluginKind::MemberLookup, "kubernetes"),
    (PluginKind::EventHook, "webhook"),
];

/// Returns whether a user's plugin of this name replaces the bundled one as if that did not exist.
pub(crate) fn is_overridable((kind, name): &PluginIdentity) -> bool {
    OVERRIDABLE.contains(&(*kind, name))
}

/// Returns whether the name is reserved for a bundled plugin.
pub fn is_reserved(identity: &PluginIdentity, settings: &settings::Settings) -> bool {
    let is_bundled = || bundled().is_ok_and(|all| all.iter().any(|item| item.identity() == *identity));
    !settings.plugins.replace_bundled && !is_overridable(identity) && is_bundled()
}

/// Grants the bundled `file` lookup access to the file named in `[lookup.settings]`.
pub(crate) fn grant_member_file(
    all: &mut BTreeMap<PluginIdentity, PluginComponent>,
    lookup: &settings::LookupSettings,
) {
    let identity = (PluginKind::MemberLookup, "file".to_owned());
    if let (Some(component), Some(file)) = (all.get_mut(&identity), lookup.settings.get("file")) {
        component.manifest.grants.files.push(file.clone());
    }
}

/// Compiles and loads `components` concurrently.
///
/// # Errors
/// [`PluginsError::Load`].
pub async fn load(
    host: &PluginHost,
    components: Vec<PluginComponent>,
) -> Result<Vec<PluginInfo>, PluginsError> {
    let loading = components.into_iter().map(|component| async move {
        let PluginComponent { origin, wasm, manifest } = component;
        host.load(wasm, manifest).await.map_err(|source| PluginsError::Load { path: origin, source })
    });
    try_join_all(loading).await
}

/// Like [`load`], but leaves each bundled plugin uncompiled until it is first called.
///
/// # Errors
/// [`PluginsError::Load`].
pub async fn load_deferring_bundled(
    host: &PluginHost,
    components: Vec<PluginComponent>,
) -> Result<Vec<PluginInfo>, PluginsError> {
    // A test keeps the file current. A plugin that it lacks is compiled like any other.
    let recorded: Vec<Descriptor> =
        serde_json::from_str(muster_plugins_bundle::DESCRIPTORS).unwrap_or_default();
    let recorded_for = |wasm: &[u8]| {
        // By address: a file with the same bytes is not bundled.
        let plugin =
            muster_plugins_bundle::plugins().iter().find(|plugin| std::ptr::eq(plugin.wasm, wasm))?;
        recorded.iter().find(|descriptor| descriptor.name == plugin.name).cloned()
    };
    let loading = components.into_iter().map(|PluginComponent { origin, wasm, manifest }| {
        let descriptor = recorded_for(&wasm);
        let is_bundled = descriptor.is_some();
        let loaded = match descriptor {
            Some(descriptor) => host.load_deferred(wasm, manifest, descriptor),
            None => host.load(wasm, manifest),
        };
        loaded
            .map_ok(move |info| (info, is_bundled))
            .map_err(|source| PluginsError::Load { path: origin, source })
    });
    let loaded = try_join_all(loading).await?;
    tracing::info!(
        count = loaded.iter().filter(|(_, is_bundled)| *is_bundled).count(),
        "bundled plugins loaded"
    );
    for (PluginInfo { name, version, inspection, .. }, _) in
        loaded.iter().filter(|(_, is_bundled)| !is_bundled)
    {
        tracing::info!(plugin = name, version, sha256 = inspection.sha256, "plugin loaded");
    }
    Ok(loaded.into_iter().map(|(info, _)| info).collect())
}

/// Returns the bundled plugins.
///
/// # Errors
/// Returns [`PluginsError::Load`] if a bundled manifest is invalid, which a test rules out.
pub fn bundled() -> Result<Vec<PluginComponent>, PluginsError> {
    let component = |plugin: &muster_plugins_bundle::BundledPlugin| {
        let load_error = |source| PluginsError::Load { path: plugin.name.into(), source };
        let mut manifest = PluginManifest::parse(plugin.manifest).map_err(load_error)?;
        manifest.plugin.is_built_in = true;
        Ok(PluginComponent { origin: plugin.name.into(), wasm: Bytes::from_static(plugin.wasm), manifest })
    };
    muster_plugins_bundle::plugins().iter().map(component).collect()
}

/// Returns the `.wasm` files of a plugin directory, sorted by name.
pub(crate) fn component_files(directory: &Path) -> Result<Vec<PathBuf>, PluginsError> {
    let unreadable = |source| PluginsError::Directory { path: directory.to_owned(), source };
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        if path.extension().is_some_and(|extension| extension == "wasm") {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

/// Reads a component and the manifest next to it. For tools: the trust policy is not checked.
///
/// # Errors
/// See [`PluginsError`].
pub fn read_plugin(path: &Path) -> Result<PluginComponent, PluginsError> {
    let package = Package::read(path)?;
    let load_error = |source| PluginsError::Load { path: path.with_extension("toml"), source };
    let manifest = package.parse_manifest().map_err(load_error)?;
    Ok(PluginComponent { origin: path.to_owned(), wasm: package.wasm, manifest })
}

/// Reads the bytes of a component, enforcing the size limit.
///
/// # Errors
/// [`PluginsError::File`], [`PluginsError::Load`].
pub fn read_component(path: &Path) -> Result<Bytes, PluginsError> {
    let size = std::fs::metadata(path).map_err(unreadable(path))?.len();
    let size = usize::try_from(size).unwrap_or(usize::MAX);
    if size > MAX_COMPONENT_BYTES {
        let source = LoadError::TooLarge { size, max: MAX_COMPONENT_BYTES };
        return Err(PluginsError::Load { path: path.to_owned(), source });
    }
    std::fs::read(path).map(Bytes::from).map_err(unreadable(path))
}

fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> PluginsError {
    let path = path.to_owned();
    move |source| PluginsError::File(PluginFileError::Unreadable { path, source })
}
