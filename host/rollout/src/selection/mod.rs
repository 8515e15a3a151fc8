//! Selects the plugins that a node starts with.
//!
//! Startup, the lookup switch, `muster check-config` and `muster plugin list` all use [`PluginSelection`], so
//! they agree.
//!
//! - The active version stays active. Another version in `plugins.directory` goes through a rollout.
//! - A file is used without a rollout if the node has never seen its plugin, or if the settings name the
//!   plugin and no version of it is active.
//! - An unusable or untrusted file is skipped. That is an error only if the settings name its plugin.

use crate::package::{PluginPackage, VersionOrigin, check_trust};
use crate::plugins::{self, PluginComponent, PluginIdentity, PluginsError};
use crate::version_store::{PluginEntry, PluginStore};
use muster_core::plugin::PluginKind;
use muster_settings::Settings;
use muster_trust::{TrustPolicy, sha256};
use muster_wasm::PluginHost;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// The plugins selected from the settings, `plugins.directory` and the data directory.
#[derive(Debug)]
pub struct PluginSelection {
    /// The active version of every plugin.
    pub components: Vec<PluginComponent>,
    /// The files of `plugins.directory` that are not used.
    pub skipped: Vec<SkippedFile>,
    /// The plugins of the admitted files.
    admitted: BTreeSet<PluginIdentity>,
    /// Selected files that the data directory does not have yet.
    new_files: BTreeMap<PluginIdentity, PluginPackage>,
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
            admitted: BTreeSet::new(),
            new_files: BTreeMap::new(),
            store,
        };
        let files = selection.read_directory(settings)?;
        let files = selection.admit_files(files, &trust);
        selection.admitted = files.keys().cloned().collect();
        selection.forget_removed(&files, settings);

        let bundled = plugins::bundled()?;
        let mut active: BTreeMap<_, _> = bundled.into_iter().map(|item| (item.identity(), item)).collect();
        let bundled: Vec<PluginIdentity> =
            active.keys().filter(|identity| !plugins::is_overridable(identity)).cloned().collect();
        active.extend(selection.stored_versions(&files, &trust)?);
        for (identity, package) in files {
            let is_named = named_plugins(settings).any(|(_, named)| named == identity);
            let is_needed = is_named && !active.contains_key(&identity);
            if is_needed || selection.is_unseen(&package, bundled.contains(&identity)) {
                selection.store.entry(&identity, VersionOrigin::Directory).activate_file(package.digests());
                active.insert(identity.clone(), package.component.clone());
                selection.new_files.insert(identity, package);
            } else if !active.contains_key(&identity) && selection.was_rolled_back(&package) {
                let error = PluginsError::RolledBack { path: package.component.origin.clone() };
                selection.skipped.push(SkippedFile::new(&package, error));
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

    /// Loads the plugins into `host` and stores the files of new ones.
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
        plugins::load_deferring_bundled(host, self.components.clone()).await?;
        for ((kind, name), _) in self.store.all().filter(|(_, entry)| entry.disabled) {
            if let Some(version) = host.active(*kind, name) {
                version.set_disabled(true);
            }
        }
        self.store_new_files()
    }

    fn store_new_files(self) -> Result<PluginStore, PluginsError> {
        for package in self.new_files.values() {
            self.store.store(package)?;
        }
        Ok(self.store)
    }

    /// Removes and returns the file of a plugin, if it is selected and not recorded as active yet.
    pub fn take_new(&mut self, identity: &PluginIdentity) -> Option<PluginPackage> {
        self.new_files.remove(identity)
    }

    /// Returns whether `plugins.directory` has a file of this plugin, even a skipped one.
    pub fn has_file(&self, identity: &PluginIdentity) -> bool {
        self.admitted.contains(identity)
            || self.store.get(identity).is_some_and(|entry| entry.directory_file.is_some())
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
            let last = self.entry(package).and_then(|entry| entry.directory_file.as_ref());
            last.is_none_or(|last| last.component != package.digests().component)
        });
        let mut files = BTreeMap::<PluginIdentity, PluginPackage>::new();
        for package in packages {
            let identity = package.component.identity();
            let path = package.component.origin.clone();
            let error = if plugins::is_reserved(&identity, settings) {
                PluginsError::ReservedName { name: identity.1, path }
            } else if let Some(first) = files.get(&identity) {
                PluginsError::DuplicateName {
                    name: identity.1,
                    first: first.component.origin.clone(),
                    second: path,
                }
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

    /// Removes the entries of directory plugins whose file is gone. An unidentified file may be a partially
    /// copied update of any of them, so none is removed while one exists.
    fn forget_removed(&mut self, files: &BTreeMap<PluginIdentity, PluginPackage>, settings: &Settings) {
        let has_file = |identity: &PluginIdentity| {
            let may_contain =
                |file: &SkippedFile| file.plugin.as_ref().is_none_or(|plugin| plugin == identity);
            files.contains_key(identity) || self.skipped.iter().any(may_contain)
        };
        self.store.retain(|identity, entry| {
            entry.origin == VersionOrigin::Installed
                || (has_file(identity) && !plugins::is_reserved(identity, settings))
        });
    }

    /// Reads the active versions from the data directory. A version that is no
    /// longer trusted is replaced by the current file, which may have been signed since.
    fn stored_versions(
        &mut self,
        files: &BTreeMap<PluginIdentity, PluginPackage>,
        trust: &TrustPolicy,
    ) -> Result<Vec<(PluginIdentity, PluginComponent)>, PluginsError> {
        let entries: Vec<_> =
            self.store.all().map(|(identity, entry)| (identity.clone(), entry.clone())).collect();
        let mut versions = Vec::new();
        for (identity, entry) in entries {
            let Some(digests) = &entry.active else { continue };
            let stored = self.store.package(digests)?;
            // Errors should name the operator's file, if it is the same.
            let package = files.get(&identity).filter(|file| file.files == stored.files).unwrap_or(&stored);
            let Err(source) = check_trust(package, trust, entry.origin) else {
                versions.push((identity, package.component.clone()));
                continue;
            };
            let error = PluginsError::Trust { path: package.component.origin.clone(), source };
            self.store.retain(|other, _| *other != identity);
            if !files.contains_key(&identity) {
                let new_entry = self.store.entry(&identity, VersionOrigin::Directory);
                new_entry.directory_file = entry.directory_file;
                new_entry.retry = true;
                self.skipped.push(SkippedFile::new(package, error));
            }
        }
        Ok(versions)
    }

    fn entry(&self, package: &PluginPackage) -> Option<&PluginEntry> {
        self.store.get(&package.component.identity())
    }

    /// Identifies the plugin of a file without a readable manifest, by the digest of its component.
    fn identify(&self, path: &Path) -> Option<PluginIdentity> {
        let digest = sha256(&plugins::read_component(path).ok()?);
        let matches = |entry: &PluginEntry| {
            [&entry.directory_file, &entry.active].into_iter().flatten().any(|item| item.component == digest)
        };
        self.store.all().find(|(_, entry)| matches(entry)).map(|(identity, _)| identity.clone())
    }

    /// Returns whether the node knows neither this file nor a version that it would replace.
    fn is_unseen(&self, package: &PluginPackage, is_bundled: bool) -> bool {
        self.entry(package).is_none_or(|entry| {
            !is_bundled && entry.digests().next().is_none() && entry.directory_file != Some(package.digests())
        })
    }

    /// Returns whether the running node saw this file and continued without it.
    fn was_refused(&self, package: &PluginPackage) -> bool {
        let digests = Some(package.digests());
        self.entry(package).is_some_and(|entry| entry.directory_file == digests && entry.active != digests)
    }

    /// Returns whether this file was refused and no rollout will retry it.
    fn was_rolled_back(&self, package: &PluginPackage) -> bool {
        let is_pending =
            |entry: &PluginEntry| entry.retry || entry.candidate.is_some() || entry.proposed.is_some();
        self.was_refused(package) && !self.entry(package).is_some_and(is_pending)
    }
}

/// Returns the plugins required for startup, each with the setting that names it.
fn named_plugins(settings: &Settings) -> impl Iterator<Item = (&'static str, PluginIdentity)> {
    let filters =
        settings.filters.iter().map(|item| ("filter.plugin", (PluginKind::PushFilter, item.plugin.clone())));
    filters.chain([("lookup.type", (PluginKind::MemberLookup, settings.lookup.kind.clone()))])
}

#[cfg(test)]
mod tests;
