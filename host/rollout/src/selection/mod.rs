//! Selects the plugins that a node starts with.
//!
//! Startup, the lookup switch, `muster check-config` and `muster plugin list` all use [`PluginSelection`], so
//! they agree.
//!
//! - The recorded version stays active, even without its file. The rollout task decides later what
//!   another version in `plugins.directory` asks for.
//! - Without one, a file runs provisionally if it is new to the node, or if the settings name its plugin.
//! - An unusable or untrusted file is skipped. That is an error only if the settings name its plugin.

use crate::package::{PluginPackage, VersionOrigin, check_trust};
use crate::plugins::{self, PluginComponent, PluginFileError, PluginIdentity, PluginsError};
use crate::version_store::{PluginEntry, PluginStore};
use muster_core::rollout::PluginDigests;
use muster_core::verdicts::plugin::PluginKind;
use muster_settings::Settings;
use muster_trust::{TrustError, TrustPolicy, sha256};
use muster_wasm::PluginHost;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// The plugins selected from the settings, `plugins.directory` and the data directory.
#[derive(Debug)]
pub struct PluginSelection {
    /// The active version of every plugin.
    pub components: Vec<PluginComponent>,
    /// The files of `plugins.directory` that are not used.
    pub skipped: Vec<SkippedFile>,
    /// The file of the configured lookup, if another version of it is selected.
    pub lookup_file: Option<PluginPackage>,
    /// The trusted files of `plugins.directory`.
    files: BTreeMap<PluginIdentity, PluginPackage>,
    store: PluginStore,
}

/// A file of `plugins.directory` that is not used.
#[derive(Debug)]
pub struct SkippedFile {
    path: PathBuf,
    /// `None` if neither its manifest nor its digest identifies the plugin.
    plugin: Option<PluginIdentity>,
    /// The reason, which names the file.
    pub error: PluginsError,
}

impl SkippedFile {
    fn new(package: &PluginPackage, error: PluginsError) -> Self {
        Self { path: package.component.origin.clone(), plugin: Some(package.component.identity()), error }
    }

    /// Returns whether its signature is invalid, whatever the trust policy is.
    pub const fn has_broken_signature(&self) -> bool {
        use TrustError::{InvalidSignature, Malformed};
        matches!(self.error, PluginsError::Trust { source: InvalidSignature { .. } | Malformed(_), .. })
    }

    fn contains(&self, identity: &PluginIdentity) -> bool {
        match &self.plugin {
            Some(plugin) => plugin == identity,
            None => self.path.file_stem() == Some(OsStr::new(&identity.1)),
        }
    }
}

impl PluginSelection {
    /// Selects the plugins for `settings`. Blocks on the disk, and writes nothing.
    ///
    /// # Errors
    /// Returns the [`PluginsError`] that would stop a start.
    pub fn from_settings(settings: &Settings) -> Result<Self, PluginsError> {
        let store = PluginStore::load(&settings.node.data_dir)?;
        let trust = TrustPolicy::from_settings(settings);
        let mut selection = Self {
            components: Vec::new(),
            skipped: Vec::new(),
            lookup_file: None,
            files: BTreeMap::new(),
            store,
        };
        let files = selection.read_directory(settings)?;
        selection.files = selection.admit_files(files, &trust);
        selection.forget_reserved(settings);

        let bundled = plugins::bundled()?;
        let mut active: BTreeMap<_, _> = bundled.into_iter().map(|item| (item.identity(), item)).collect();
        active.extend(selection.recorded_versions(&trust, settings.plugins.directory.is_some())?);
        for (identity, package) in &selection.files {
            let has_version = active.contains_key(identity);
            let is_known = selection.store.get(identity).is_some();
            let digests = package.digests();
            let version = digests.id();
            let entry = selection.store.entry(identity);
            entry.add_files(digests, VersionOrigin::of_file(package, &trust, settings.is_clustered()));
            entry.find_at_start(version.clone());
            if entry.active.as_ref() == Some(&version) {
                continue;
            }
            let is_lookup = *identity == (PluginKind::MemberLookup, settings.lookup.kind.clone());
            let is_needed = !has_version && named_plugins(settings).any(|(_, named)| named == *identity);
            let is_unhandled = entry.handled_file.iter().all(|file| !file.is(&version));
            // A bundled version that has run here is a recorded one.
            let is_recorded = has_version && is_known && !(is_lookup && entry.is_provisional);
            if is_needed || (is_unhandled && !is_recorded) {
                entry.run_file(version);
                active.insert(identity.clone(), package.component.clone());
            } else if is_lookup {
                selection.lookup_file = Some(package.clone());
            }
        }

        for (setting, identity) in named_plugins(settings).filter(|(_, named)| !active.contains_key(named)) {
            if let Some(error) = selection.take_skip_error(setting, &identity) {
                return Err(error);
            }
        }
        plugins::grant_member_file(&mut active, &settings.lookup);
        selection.components = active.into_values().collect();
        Ok(selection)
    }

    /// Loads the plugins into `host` and stores the files of the plugin directory.
    ///
    /// The caller saves the result once the node has started: a version that prevents startup must not count
    /// as active, or replacing its file would not help.
    ///
    /// # Errors
    /// Returns [`PluginsError::Load`], or [`PluginsError::Store`] if a file cannot be stored.
    pub async fn load(self, host: &PluginHost) -> Result<PluginStore, PluginsError> {
        for file in &self.skipped {
            tracing::warn!(error = %file.error, "skipping file in plugins.directory");
        }
        for (identity, package) in &self.files {
            let version = package.digests().id();
            let is_waiting = |entry: &PluginEntry| {
                entry.active.as_ref() != Some(&version)
                    && entry.handled_file.iter().all(|file| !file.is(&version))
            };
            if self.store.get(identity).is_some_and(is_waiting) {
                tracing::warn!(
                    path = %package.component.origin.display(),
                    "starting with the recorded version; the cluster decides on this file afterwards. Use \
                     its new settings only once it is active"
                );
            }
        }
        plugins::load_deferring_bundled(host, self.components.clone()).await?;
        for ((kind, name), _) in self.store.all().filter(|(_, entry)| entry.disabled) {
            if let Some(version) = host.active(*kind, name) {
                version.set_disabled(true);
            }
        }
        self.store_files()
    }

    fn store_files(self) -> Result<PluginStore, PluginsError> {
        for package in self.files.values() {
            self.store.store(package)?;
        }
        Ok(self.store)
    }

    /// Returns the file of a plugin, if it is selected provisionally.
    pub fn provisional_file(&self, identity: &PluginIdentity) -> Option<&PluginPackage> {
        let active = self.store.get(identity).filter(|entry| entry.is_provisional)?.active.as_ref()?;
        self.files.get(identity).filter(|file| file.digests().is(active))
    }

    /// Returns what the rollouts waited for when the node last ran, as sentences about the node.
    pub fn notices(&self) -> impl Iterator<Item = &str> {
        self.store.all().filter_map(|(_, entry)| entry.notice.as_deref())
    }

    /// Returns whether `plugins.directory` has a file of this plugin, even a skipped one.
    pub fn has_file(&self, identity: &PluginIdentity) -> bool {
        self.files.contains_key(identity)
            || self.store.get(identity).is_some_and(|entry| entry.handled_file.is_some())
            || self.skipped.iter().any(|file| file.contains(identity))
    }

    /// Returns the error for a `setting` that names a plugin whose file was skipped.
    fn take_skip_error(&mut self, setting: &'static str, identity: &PluginIdentity) -> Option<PluginsError> {
        let index = self.skipped.iter().position(|file| file.contains(identity))?;
        let source = Box::new(self.skipped.remove(index).error);
        Some(PluginsError::Skipped { setting, name: identity.1.clone(), source })
    }

    /// Reads at most one file for each plugin: the one seen last, or else the first by name.
    fn read_directory(
        &mut self,
        settings: &Settings,
    ) -> Result<BTreeMap<PluginIdentity, PluginPackage>, PluginsError> {
        let mut packages = Vec::new();
        let paths = settings.plugins.directory.as_deref().map(plugins::component_files).transpose()?;
        for path in paths.unwrap_or_default() {
            match PluginPackage::read(&path) {
                Ok(package) => packages.push(package),
                Err(error) => self.skipped.push(SkippedFile { plugin: self.identify(&path), path, error }),
            }
        }
        packages.sort_by_cached_key(|package| {
            let last = self.store.get(&package.component.identity()).and_then(PluginEntry::last_file);
            last.is_none_or(|last| last.component != package.digests().component)
        });
        let mut files = BTreeMap::<PluginIdentity, PluginPackage>::new();
        for package in packages {
            let identity = package.component.identity();
            let path = package.component.origin.clone();
            let error = if plugins::is_reserved(&identity, settings) {
                PluginsError::ReservedName { name: identity.1, path }
            } else if let Some(first) = files.get(&identity) {
                PluginsError::File(PluginFileError::DuplicateName {
                    name: identity.1,
                    first: first.component.origin.clone(),
                    second: path,
                })
            } else {
                files.insert(identity, package);
                continue;
            };
            self.skipped.push(SkippedFile::new(&package, error));
        }
        Ok(files)
    }

    /// Returns the files that the trust policy accepts.
    fn admit_files(
        &mut self,
        files: BTreeMap<PluginIdentity, PluginPackage>,
        trust: &TrustPolicy,
    ) -> BTreeMap<PluginIdentity, PluginPackage> {
        let mut admitted = BTreeMap::new();
        for (identity, package) in files {
            let Err(source) = check_trust(&package, trust, VersionOrigin::Directory) else {
                admitted.insert(identity, package);
                continue;
            };
            let error = PluginsError::Trust { path: package.component.origin.clone(), source };
            self.skipped.push(SkippedFile::new(&package, error));
        }
        admitted
    }

    /// Forgets the versions from a plugin directory whose name has since become that of a bundled plugin.
    fn forget_reserved(&mut self, settings: &Settings) {
        self.store.retain(|identity, entry| {
            if !plugins::is_reserved(identity, settings) {
                return true;
            }
            entry.stored.retain(|files| files.origin == VersionOrigin::Installed);
            if entry.active.iter().any(|active| entry.digests().all(|files| !files.is(active))) {
                entry.deactivate();
                entry.inherited = None;
            }
            !entry.stored.is_empty() || entry.disabled
        });
    }

    /// Applies the trust policy to the stored files, and returns the active versions that it accepts.
    fn recorded_versions(
        &mut self,
        trust: &TrustPolicy,
        has_directory: bool,
    ) -> Result<Vec<(PluginIdentity, PluginComponent)>, PluginsError> {
        let mut versions = Vec::new();
        let entries: Vec<_> =
            self.store.all().map(|(identity, entry)| (identity.clone(), entry.clone())).collect();
        for (identity, mut entry) in entries {
            let is_active = |files: &PluginDigests| entry.active.iter().any(|active| files.is(active));
            // The operator's file may have been signed since, and errors should name it.
            let file = self.files.get(&identity).filter(|file| is_active(&file.digests()));
            let mut found = file.map(|file| file.component.clone());
            let mut failure = None;
            for files in &mut entry.stored {
                // A node without a plugin directory has not agreed to run what one contains.
                let origin = if has_directory { files.origin } else { VersionOrigin::Installed };
                let package =
                    self.store.package(&files.digests).map_err(PluginsError::from).and_then(|package| {
                        let path = package.component.origin.clone();
                        let admitted = trust.admit(&package.files, origin.into());
                        admitted.map(|_| package).map_err(|source| PluginsError::Trust { path, source })
                    });
                files.is_trusted = package.is_ok();
                match package {
                    _ if !is_active(&files.digests) => {}
                    Ok(package) => found = found.or(Some(package.component)),
                    Err(error) => failure = Some(error),
                }
            }
            match (found, failure) {
                (Some(component), _) => versions.push((identity.clone(), component)),
                (None, Some(error @ PluginsError::Store(_))) => return Err(error),
                (None, failure) => {
                    entry.deactivate();
                    let plugin = Some(identity.clone());
                    self.skipped.extend(failure.map(|error| SkippedFile {
                        path: PathBuf::new(),
                        plugin,
                        error,
                    }));
                }
            }
            *self.store.entry(&identity) = entry;
        }
        Ok(versions)
    }

    /// Identifies the plugin of a file without a readable manifest, by the digest of its component.
    fn identify(&self, path: &Path) -> Option<PluginIdentity> {
        let digest = sha256(&plugins::read_component(path).ok()?);
        let matches = |entry: &PluginEntry| entry.digests().any(|files| files.component == digest);
        self.store.all().find(|(_, entry)| matches(entry)).map(|(identity, _)| identity.clone())
    }
}

/// Returns the plugins required for startup, each with the setting that names it.
pub(crate) fn named_plugins(settings: &Settings) -> impl Iterator<Item = (&'static str, PluginIdentity)> {
    let named = |setting, kind, name: &String| (setting, (kind, name.clone()));
    let filters =
        settings.filters.iter().map(move |one| named("filter.plugin", PluginKind::PushFilter, &one.plugin));
    let hooks =
        settings.hooks.iter().map(move |one| named("hook.plugin", PluginKind::EventHook, &one.plugin));
    let validators = settings
        .validators
        .iter()
        .map(move |one| named("validator.plugin", PluginKind::ConfigValidator, &one.plugin));
    let checks = settings.health.rules.checks().values();
    let checks =
        checks.map(move |one| named("health.checks", PluginKind::HealthCheck, &one.settings.checker.kind));
    let lookup = named("lookup.type", PluginKind::MemberLookup, &settings.lookup.kind);
    filters.chain(hooks).chain(validators).chain(checks).chain([lookup])
}

#[cfg(test)]
mod tests;
