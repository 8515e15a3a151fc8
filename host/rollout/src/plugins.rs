//! Loads components into the plugin host. `rollout::Selection` decides which.

use bytes::Bytes;
use futures_util::future::try_join_all;
use muster_core::plugin::PluginKind;
use muster_settings as settings;
use muster_trust::{Package, PackageError, TrustError};
use muster_wasm::{HostError, HostOptions, LoadError, MAX_COMPONENT, Manifest, PluginHost, PluginInfo};
use std::collections::BTreeMap;
use std::io;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

/// Why plugins could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum PluginsError {
    /// The host did not start.
    #[error("plugins: {0}")]
    Host(#[from] HostError),
    /// A file or the folder cannot be read.
    #[error("plugins: cannot read {}: {source}", path.display())]
    Unreadable {
        /// the file or folder
        path: PathBuf,
        /// why
        #[source]
        source: io::Error,
    },
    /// The files of a plugin are not all there, or too large.
    #[error("plugins: {0}")]
    Package(#[from] PackageError),
    /// One that is not trusted.
    #[error("plugin {}: {source}", path.display())]
    Trust {
        /// the file
        path: PathBuf,
        /// why
        #[source]
        source: TrustError,
    },
    /// One is not accepted.
    #[error("plugin {}: {source}", path.display())]
    Load {
        /// the file, or the name of a bundled one
        path: PathBuf,
        /// why
        #[source]
        source: LoadError,
    },
    /// Two plugins of one kind have the same name.
    #[error("plugins: {} and {} are both called {name:?}; rename one", first.display(), second.display())]
    Twice {
        /// the name
        name: String,
        /// one file
        first: PathBuf,
        /// the other
        second: PathBuf,
    },
    /// The node has tried this version and does not use it.
    #[error(
        "plugin {}: this version was given up on this node, and `muster plugin status` says why; replace the file, or try \
         it again with `muster plugin install`",
        path.display()
    )]
    GivenUp {
        /// the file
        path: PathBuf,
    },
    /// The settings name a plugin whose file was passed over.
    #[error("{setting}: the file of {name:?} cannot be used: {source}")]
    PassedOver {
        /// the setting that names the plugin
        setting: &'static str,
        /// the plugin
        name: String,
        /// why its file was passed over
        #[source]
        source: Box<PluginsError>,
    },
    /// What was installed is not as it was kept.
    #[error(transparent)]
    Kept(#[from] KeptError),
    /// A plugin has the name of a bundled one.
    #[error(
        "plugin {}: {name:?} is the name of a bundled plugin; rename it, or set plugins.replace-bundled = true",
        path.display()
    )]
    Bundled {
        /// the name
        name: String,
        /// the file
        path: PathBuf,
    },
}

/// Why the installed plugins cannot be used or kept.
#[derive(Debug, thiserror::Error)]
pub enum KeptError {
    /// A file cannot be read or written.
    #[error("installed plugins: {}: {source}", path.display())]
    File {
        /// the file
        path: PathBuf,
        /// why
        #[source]
        source: io::Error,
    },
    /// A file is not what it was.
    #[error(
        "installed plugins: {} is broken: its sha256 is {found}; put the file with the digest of its name there, or \
         remove {} to start with the bundled plugins and those of plugins.directory",
        path.display(), wanted.display()
    )]
    Broken {
        /// the file
        path: PathBuf,
        /// the digest that it has
        found: String,
        /// the list of what is wanted
        wanted: PathBuf,
    },
    /// A file that is needed is gone.
    #[error(
        "installed plugins: {} is missing; put it back, or remove {} to start with the bundled plugins and those of \
         plugins.directory",
        path.display(), wanted.display()
    )]
    Missing {
        /// the file
        path: PathBuf,
        /// the list of what is wanted
        wanted: PathBuf,
    },
    /// The list cannot be read.
    #[error(
        "installed plugins: {} cannot be read: {why}; remove it to start with the bundled plugins and those of \
         plugins.directory, and install the others again",
        path.display()
    )]
    Wanted {
        /// the list
        path: PathBuf,
        /// what is wrong
        why: String,
    },
    /// A manifest that was accepted once is not any more.
    #[error("installed plugins: {}: {why}", path.display())]
    Manifest {
        /// the file
        path: PathBuf,
        /// what is wrong
        why: String,
    },
}

/// A component that is ready to be loaded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Component {
    /// its file, or its name when it is bundled
    pub origin: PathBuf,
    /// its bytes
    pub wasm: Bytes,
    /// what it may reach and use
    pub manifest: Manifest,
}

/// What a plugin is called among those of its kind.
pub type Identity = (PluginKind, String);

impl Component {
    /// Its kind and name.
    pub fn identity(&self) -> Identity {
        (self.manifest.plugin.kind, self.manifest.plugin.name.clone())
    }
}

/// The options of the plugin host for these settings.
pub fn host_options(settings: &settings::Settings) -> HostOptions {
    let plugins = &settings.plugins;
    let cores = std::thread::available_parallelism().map_or(2, NonZeroUsize::get);
    HostOptions {
        cache_dir: Some(settings.plugin_cache()),
        pool: u32::try_from(plugins.pool.get()).unwrap_or(u32::MAX),
        guest_threads: plugins.guest_threads.map_or(cores.div_ceil(2), NonZeroUsize::get),
        max_in_flight: plugins.max_in_flight.get(),
        hosts: plugins.granted_hosts(),
        bounds: plugins.bounds(),
        name_server: settings.lookup.name_server,
    }
}

/// Whether only a bundled plugin may be called this.
pub fn is_reserved(identity: &Identity, settings: &settings::Settings) -> bool {
    let is_bundled = || bundled().is_ok_and(|all| all.iter().any(|one| one.identity() == *identity));
    !settings.plugins.replace_bundled && is_bundled()
}

/// Naming a file in `[lookup.settings]` is the operator's word that the bundled lookup may read it.
pub(crate) fn grant_member_file(all: &mut BTreeMap<Identity, Component>, lookup: &settings::Lookup) {
    let identity = (PluginKind::MemberLookup, "file".to_owned());
    if let (Some(component), Some(file)) = (all.get_mut(&identity), lookup.settings.get("file")) {
        component.manifest.grants.files.push(file.clone());
    }
}

/// Loads `components`, all at once.
///
/// # Errors
/// [`PluginsError::Load`].
pub async fn load(host: &PluginHost, components: Vec<Component>) -> Result<Vec<PluginInfo>, PluginsError> {
    let loading = components.into_iter().map(|component| async move {
        let Component { origin, wasm, manifest } = component;
        host.load(wasm, manifest).await.map_err(|source| PluginsError::Load { path: origin, source })
    });
    try_join_all(loading).await
}

/// The plugins that are part of this program.
///
/// # Errors
/// [`PluginsError::Load`] when a manifest that was built in is wrong, which a test rules out.
pub fn bundled() -> Result<Vec<Component>, PluginsError> {
    let component = |plugin: &muster_plugins_bundle::Bundled| {
        let refused = |source| PluginsError::Load { path: plugin.name.into(), source };
        let manifest = Manifest::parse(plugin.manifest).map_err(refused)?;
        Ok(Component { origin: plugin.name.into(), wasm: Bytes::from_static(plugin.wasm), manifest })
    };
    muster_plugins_bundle::plugins().iter().map(component).collect()
}

/// One component from its file, with the manifest beside it. Whether it is trusted is not looked at: this is for tools.
///
/// # Errors
/// [`PluginsError`].
pub fn of_file(path: &Path) -> Result<Component, PluginsError> {
    let package = Package::read(path)?;
    let refused = |source| PluginsError::Load { path: path.with_extension("toml"), source };
    let manifest = package.parse_manifest().map_err(refused)?;
    Ok(Component { origin: path.to_owned(), wasm: package.wasm, manifest })
}

/// The bytes of a component, if it is not too large to be one.
///
/// # Errors
/// [`PluginsError::Unreadable`], [`PluginsError::Load`].
pub fn read_component(path: &Path) -> Result<Bytes, PluginsError> {
    let size = std::fs::metadata(path).map_err(unreadable(path))?.len();
    let size = usize::try_from(size).unwrap_or(usize::MAX);
    if size > MAX_COMPONENT {
        let source = LoadError::TooLarge { size, max: MAX_COMPONENT };
        return Err(PluginsError::Load { path: path.to_owned(), source });
    }
    std::fs::read(path).map(Bytes::from).map_err(unreadable(path))
}

fn unreadable(path: &Path) -> impl FnOnce(io::Error) -> PluginsError {
    let path = path.to_owned();
    move |source| PluginsError::Unreadable { path, source }
}
