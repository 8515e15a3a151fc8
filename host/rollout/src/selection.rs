//! Selects the plugins that a node starts with.
//!
//! Startup, the lookup switch, `muster check-config` and `muster plugin list` all use [`PluginSelection`], so
//! they agree.
//!
//! - The active version stays active. Another version in `plugins.directory` goes through a rollout.
//! - A file is used without a rollout if the node has never seen its plugin, or if the settings name the
//!   plugin and no version of it is active.
//! - An unusable file is skipped. That is an error only if the settings name its plugin, or if it is
//!   untrusted and the running node has not refused it before.

use crate::package::{Origin, Package, admit};
use crate::plugins::{self, Component, Identity, PluginsError};
use crate::version_store::{Entry, Kept};
use muster_core::plugin::PluginKind;
use muster_settings::Settings;
use muster_trust::{Trust, sha256};
use muster_wasm::PluginHost;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// The plugins that follow from the settings, `plugins.directory` and the data directory.
#[derive(Debug)]
pub struct Selection {
    /// The active version of every plugin.
    pub components: Vec<Component>,
    /// The files of `plugins.directory` that are not used.
    pub passed_over: Vec<PassedOver>,
    /// Selected files that the data directory does not have yet.
    new: BTreeMap<Identity, Package>,
    kept: Kept,
}

/// A file of `plugins.directory` that is not used.
#[derive(Debug)]
pub struct PassedOver {
    path: PathBuf,
    /// `None` if neither its manifest nor its digest identifies the plugin.
    plugin: Option<Identity>,
    /// The reason, which names the file.
    pub error: PluginsError,
}

impl PassedOver {
    fn of(package: &Package, error: PluginsError) -> Self {
        Self { path: package.component.origin.clone(), plugin: Some(package.component.identity()), error }
    }

    fn holds(&self, identity: &Identity) -> bool {
        match &self.plugin {
            Some(plugin) => plugin == identity,
            None => self.path.file_stem() == Some(OsStr::new(&identity.1)),
        }
    }
}

impl Selection {
    /// Selects the plugins for `settings`. Blocks on the disk, and writes nothing.
    ///
    /// # Errors
    /// Returns the [`PluginsError`] that would stop a start.
    pub fn of(settings: &Settings) -> Result<Self, PluginsError> {
        let (kept, trust) = (Kept::load(&settings.node.data_dir)?, Trust::from_settings(settings));
        let mut selection =
            Self { components: Vec::new(), passed_over: Vec::new(), new: BTreeMap::new(), kept };
        let files = selection.read_directory(settings)?;
        let files = selection.admit_files(files, &trust)?;
        selection.forget_removed(&files, settings);

        let bundled = plugins::bundled()?;
        let mut active: BTreeMap<_, _> = bundled.into_iter().map(|one| (one.identity(), one)).collect();
        let bundled: Vec<Identity> = active.keys().cloned().collect();
        active.extend(selection.stored_versions(&files, &trust)?);
        for (identity, package) in files {
            let is_named = named_plugins(settings).any(|(_, named)| named == identity);
            let is_needed = is_named && !active.contains_key(&identity);
            if is_needed || selection.is_unseen(&package, bundled.contains(&identity)) {
                selection.kept.entry(&identity, Origin::Folder).activate_file(package.digests());
                active.insert(identity.clone(), package.component.clone());
                selection.new.insert(identity, package);
            } else if !active.contains_key(&identity) && selection.was_given_up(&package) {
                let error = PluginsError::GivenUp { path: package.component.origin.clone() };
                selection.passed_over.push(PassedOver::of(&package, error));
            }
        }

        for (setting, identity) in named_plugins(settings).filter(|(_, named)| !active.contains_key(named)) {
            if let Some(error) = selection.take_refusal(setting, &identity) {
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
    pub async fn load(self, host: &PluginHost) -> Result<Kept, PluginsError> {
        for file in &self.passed_over {
            tracing::warn!(error = %file.error, "skipping file in plugins.directory");
        }
        plugins::load(host, self.components.clone()).await?;
        for ((kind, name), _) in self.kept.all().filter(|(_, entry)| entry.called_off) {
            if let Some(version) = host.active(*kind, name) {
                version.call_off(true);
            }
        }
        self.store()
    }

    fn store(self) -> Result<Kept, PluginsError> {
        for package in self.new.values() {
            self.kept.store(package)?;
        }
        Ok(self.kept)
    }

    /// Removes and returns the file of a plugin, if it is selected and not recorded as active yet.
    pub fn take_new(&mut self, identity: &Identity) -> Option<Package> {
        self.new.remove(identity)
    }

    /// Whether `plugins.directory` has a file of this plugin, used or not.
    pub fn has_file(&self, identity: &Identity) -> bool {
        self.kept.get(identity).is_some_and(|entry| entry.folder.is_some())
            || self.passed_over.iter().any(|file| file.holds(identity))
    }

    /// Returns the error for a `setting` that names a plugin whose file was skipped.
    fn take_refusal(&mut self, setting: &'static str, identity: &Identity) -> Option<PluginsError> {
        let at = self.passed_over.iter().position(|file| file.holds(identity))?;
        let source = Box::new(self.passed_over.remove(at).error);
        Some(PluginsError::PassedOver { setting, name: identity.1.clone(), source })
    }

    /// Reads at most one file for each plugin: the one seen last, or else the first by name.
    fn read_directory(&mut self, settings: &Settings) -> Result<BTreeMap<Identity, Package>, PluginsError> {
        let mut packages = Vec::new();
        for path in component_files(settings)? {
            match Package::of_file(&path) {
                Ok(package) => packages.push(package),
                Err(error) => self.passed_over.push(PassedOver { plugin: self.identify(&path), path, error }),
            }
        }
        packages.sort_by_cached_key(|package| {
            let last = self.entry(package).and_then(|entry| entry.folder.as_ref());
            last.is_none_or(|last| last.component != package.digests().component)
        });
        let mut files = BTreeMap::<Identity, Package>::new();
        for package in packages {
            let (identity, path) = (package.component.identity(), package.component.origin.clone());
            let error = if plugins::is_reserved(&identity, settings) {
                PluginsError::Bundled { name: identity.1, path }
            } else if let Some(first) = files.get(&identity) {
                PluginsError::Twice { name: identity.1, first: first.component.origin.clone(), second: path }
            } else {
                files.insert(identity, package);
                continue;
            };
            self.passed_over.push(PassedOver::of(&package, error));
        }
        Ok(files)
    }

    /// Returns the files that the trust policy accepts.
    fn admit_files(
        &mut self,
        files: BTreeMap<Identity, Package>,
        trust: &Trust,
    ) -> Result<BTreeMap<Identity, Package>, PluginsError> {
        let mut admitted = BTreeMap::new();
        for (identity, package) in files {
            let Err(source) = admit(&package, trust, Origin::Folder) else {
                admitted.insert(identity, package);
                continue;
            };
            let error = PluginsError::Trust { path: package.component.origin.clone(), source };
            if !self.was_refused(&package) {
                return Err(error);
            }
            self.passed_over.push(PassedOver::of(&package, error));
        }
        Ok(admitted)
    }

    /// Forgets the plugins of the directory whose file is gone. An unidentified file may be a half-copied update of any
    /// of them, so all stay while there is one.
    fn forget_removed(&mut self, files: &BTreeMap<Identity, Package>, settings: &Settings) {
        let has_file = |identity: &Identity| {
            let may_hold = |file: &PassedOver| file.plugin.as_ref().is_none_or(|plugin| plugin == identity);
            files.contains_key(identity) || self.passed_over.iter().any(may_hold)
        };
        self.kept.retain(|identity, entry| {
            entry.origin == Origin::Installed
                || (has_file(identity) && !plugins::is_reserved(identity, settings))
        });
    }

    /// Reads the active versions from the data directory. A version from `plugins.directory` that is no longer trusted
    /// gives way to the file that is there now, which may have been signed since.
    fn stored_versions(
        &mut self,
        files: &BTreeMap<Identity, Package>,
        trust: &Trust,
    ) -> Result<Vec<(Identity, Component)>, PluginsError> {
        let entries: Vec<_> =
            self.kept.all().map(|(identity, entry)| (identity.clone(), entry.clone())).collect();
        let mut versions = Vec::new();
        for (identity, entry) in entries {
            let Some(digests) = &entry.active else { continue };
            let stored = self.kept.package(digests)?;
            // Errors should name the operator's file, if it is the same.
            let package = files.get(&identity).filter(|file| file.files == stored.files).unwrap_or(&stored);
            let Err(source) = admit(package, trust, entry.origin) else {
                versions.push((identity, package.component.clone()));
                continue;
            };
            let error = PluginsError::Trust { path: package.component.origin.clone(), source };
            if entry.origin == Origin::Installed {
                return Err(error);
            }
            self.kept.retain(|other, _| *other != identity);
            if !files.contains_key(&identity) {
                let remembered = self.kept.entry(&identity, Origin::Folder);
                (remembered.folder, remembered.retry) = (entry.folder, true);
                self.passed_over.push(PassedOver::of(package, error));
            }
        }
        Ok(versions)
    }

    fn entry(&self, package: &Package) -> Option<&Entry> {
        self.kept.get(&package.component.identity())
    }

    /// Identifies the plugin of a file without a readable manifest, by the digest of its component.
    fn identify(&self, path: &Path) -> Option<Identity> {
        let digest = sha256(&plugins::read_component(path).ok()?);
        let matches = |entry: &Entry| {
            [&entry.folder, &entry.active].into_iter().flatten().any(|one| one.component == digest)
        };
        self.kept.all().find(|(_, entry)| matches(entry)).map(|(identity, _)| identity.clone())
    }

    /// Whether the node knows neither this file nor a version that it would replace.
    fn is_unseen(&self, package: &Package, is_bundled: bool) -> bool {
        self.entry(package).is_none_or(|entry| {
            !is_bundled && entry.digests().next().is_none() && entry.folder != Some(package.digests())
        })
    }

    /// Whether the running node saw this file and continued without it.
    fn was_refused(&self, package: &Package) -> bool {
        let digests = Some(package.digests());
        self.entry(package).is_some_and(|entry| entry.folder == digests && entry.active != digests)
    }

    /// Whether this file was refused and no rollout will try it again.
    fn was_given_up(&self, package: &Package) -> bool {
        let is_pending = |entry: &Entry| entry.retry || entry.candidate.is_some() || entry.sending.is_some();
        self.was_refused(package) && !self.entry(package).is_some_and(is_pending)
    }
}

/// The plugins without which the node does not start, each with the setting that names it.
fn named_plugins(settings: &Settings) -> impl Iterator<Item = (&'static str, Identity)> {
    let filters =
        settings.filters.iter().map(|one| ("filter.plugin", (PluginKind::PushFilter, one.plugin.clone())));
    filters.chain([("lookup.type", (PluginKind::MemberLookup, settings.lookup.kind.clone()))])
}

/// The `.wasm` files of `plugins.directory`, sorted by name.
fn component_files(settings: &Settings) -> Result<Vec<PathBuf>, PluginsError> {
    let Some(directory) = &settings.plugins.directory else { return Ok(Vec::new()) };
    let unreadable = |source| PluginsError::Unreadable { path: directory.clone(), source };
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        if path.extension() == Some(OsStr::new("wasm")) {
            files.push(path);
        }
    }
    files.sort();
    Ok(files)
}

#[cfg(test)]
mod tests;
