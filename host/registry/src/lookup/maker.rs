//! Creates lookup sources when an operator switches the lookup at runtime.

use super::plugin::{Granted, PluginSource, unknown};
use super::{Pace, Source, SwitchError};
use crate::plugins::{Component, PluginsError};
use crate::rollout::{Package, Rollouts, Selection, Wish};
use crate::secrets::Secrets;
use muster_core::plugin::PluginKind;
use muster_settings::{STANDALONE, Settings};
use muster_trust::sha256;
use muster_wasm::{PluginHost, PluginState, PluginVersion};
use std::future::Future;
use std::path::{Path, PathBuf};

/// Creates lookup sources.
pub trait Maker: Send + 'static {
    /// The type of source created.
    type Source: Source;

    /// Creates a source of the requested kind. Always followed by [`SourceFactory::finish_switch`].
    ///
    /// # Errors
    /// See [`SwitchError`].
    fn make(&mut self, kind: &str) -> impl Future<Output = Result<Made<Self::Source>, SwitchError>> + Send;

    /// Commits the last created source if `used`, and otherwise restores the previous state.
    fn settle(&mut self, used: bool) -> impl Future<Output = ()> + Send;
}

/// A newly created source and its schedule.
#[derive(Debug)]
pub struct Made<S> {
    /// The source.
    pub source: S,
    /// Its polling limits.
    pub pace: Pace,
}

/// Creates plugin sources from the current contents of the settings file.
pub struct PluginMaker {
    host: PluginHost,
    rollouts: Rollouts,
    file: Option<PathBuf>,
    address: String,
    port: u16,
    clustered: bool,
    /// The version to restore if the switch in progress fails.
    replaced: Option<PluginVersion>,
    /// The file to record as active if the switch in progress succeeds.
    new_file: Option<Package>,
}

impl PluginMaker {
    /// Creates the factory for the node at `address`.
    pub fn new(
        host: PluginHost,
        rollouts: Rollouts,
        settings: &Settings,
        address: (&str, u16),
        clustered: bool,
    ) -> Self {
        let file = settings.file.clone();
        let (address, port) = (address.0.to_owned(), address.1);
        Self { host, rollouts, file, address, port, clustered, replaced: None, new_file: None }
    }

    /// Makes `component` the active version, unless it already is with the same grants.
    async fn activate(&mut self, component: Component) -> Result<(), PluginsError> {
        let Component { origin, wasm, mut manifest } = component;
        let mut is_quarantined = false;
        if let Some(active) = self.host.active(PluginKind::MemberLookup, &manifest.plugin.name) {
            let (info, former) = (active.info(), active.manifest());
            if former == manifest && info.inspection.sha256 == sha256(&wasm) {
                return Ok(());
            }
            is_quarantined = info.state == PluginState::CalledOff;
            // Until the switch finishes, the current source may use this plugin too.
            add_missing(&mut manifest.grants.files, former.grants.files);
            add_missing(&mut manifest.grants.fetch, former.grants.fetch);
            add_missing(&mut manifest.grants.names, former.grants.names);
        }
        let prepared = self.host.prepare(wasm, manifest).await;
        let version = prepared.map_err(|source| PluginsError::Load { path: origin, source })?;
        version.call_off(is_quarantined);
        self.replaced = self.host.activate(&version);
        Ok(())
    }
}

impl Maker for PluginMaker {
    type Source = PluginSource;

    async fn make(&mut self, kind: &str) -> Result<Made<PluginSource>, SwitchError> {
        let file = self.file.clone().ok_or(SwitchError::NoFile)?;
        let read = tokio::task::spawn_blocking(move || read_settings(&file)).await;
        let (settings, secrets, mut selection) = read.map_err(|_| SwitchError::Stopping)??;
        let identity = (PluginKind::MemberLookup, kind.to_owned());
        let Some(component) = selection.components.iter().find(|one| one.identity() == identity).cloned()
        else {
            if selection.has_file(&identity) {
                return Err(SwitchError::NotWritten { asked: identity.1, written: settings.lookup.kind });
            }
            let all = selection.components.iter().map(Component::identity);
            let known: Vec<String> = all.filter(|one| one.0 == identity.0).map(|one| one.1).collect();
            return Err(unknown(kind, &known).into());
        };
        if settings.lookup.kind != kind {
            return Err(SwitchError::NotWritten { asked: identity.1, written: settings.lookup.kind });
        }
        if self.clustered && kind == STANDALONE {
            return Err(SwitchError::Standalone);
        }
        self.new_file = selection.take_new(&identity);
        self.activate(component).await?;
        let granted = Granted::of(&selection.components, kind);
        let source =
            PluginSource::new(&self.host, &secrets, &settings, granted, &self.address, self.port).await?;
        Ok(Made { source, pace: Pace::from(&settings.lookup) })
    }

    async fn settle(&mut self, used: bool) {
        if let Some(former) = self.replaced.take().filter(|_| !used) {
            drop(self.host.activate(&former));
        }
        if let Some(package) = self.new_file.take().filter(|_| used) {
            let identity = package.component.identity();
            if let Err(error) = self.rollouts.ask(identity, Wish::Adopt(Box::new(package))).await {
                tracing::error!(%error, "failed to record the new lookup; the next start reads its file again");
            }
        }
    }
}

/// Reads the settings file and the files that it names, as a start would.
fn read_settings(file: &Path) -> Result<(Settings, Secrets, Selection), SwitchError> {
    let settings = Settings::load(file)?;
    let (secrets, selection) = (Secrets::load(&settings.secrets)?, Selection::of(&settings)?);
    Ok((settings, secrets, selection))
}

fn add_missing(grants: &mut Vec<String>, mut others: Vec<String>) {
    others.retain(|other| !grants.contains(other));
    grants.extend(others);
}
