//! Creates lookup sources when an operator switches the lookup at runtime.

use crate::active::ActiveLookup;
use crate::plugin::{LookupGrants, LookupInput, PluginSource, unknown_lookup_error};
use crate::{LookupSchedule, MemberSource, SwitchError};
use muster_core::verdicts::plugin::PluginKind;
use muster_rollout::plugins::{self, PluginComponent, PluginsError};
use muster_rollout::{PluginPackage, PluginSelection, RolloutHandle};
use muster_settings::plugin_secrets::SecretStore;
use muster_settings::{STANDALONE, Settings};
use muster_trust::sha256;
use muster_wasm::{PluginHost, PluginState, PluginVersion};
use std::future::Future;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// Time for a lookup to arrive from another member. It leaves the rest of a switch's timeout for the call.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(15);

/// Creates lookup sources.
pub trait SourceFactory: Send + 'static {
    /// The type of source created.
    type Source: MemberSource;

    /// Creates a source of the requested kind. Always followed by [`SourceFactory::finish_switch`].
    ///
    /// # Errors
    /// See [`SwitchError`].
    fn create(
        &mut self,
        kind: &str,
    ) -> impl Future<Output = Result<NewSource<Self::Source>, SwitchError>> + Send;

    /// Commits the last created source if `used`, and otherwise restores the previous state.
    fn finish_switch(&mut self, used: bool) -> impl Future<Output = ()> + Send;
}

/// A newly created source and its schedule.
#[derive(Debug)]
pub struct NewSource<S> {
    /// The source.
    pub source: S,
    /// Its polling limits.
    pub schedule: LookupSchedule,
}

/// The node that lookups run on.
pub struct LookupNode {
    /// Its plugins.
    pub host: PluginHost,
    /// Its settings file.
    pub file: Option<PathBuf>,
    /// Its advertised host.
    pub address: String,
    /// Its HTTP port.
    pub port: u16,
    /// Whether it is a member of a cluster.
    pub clustered: bool,
}

/// Creates plugin sources from the current contents of the settings file.
pub struct PluginSourceFactory {
    node: LookupNode,
    rollouts: RolloutHandle,
    active: ActiveLookup,
    /// The node's secrets.
    secrets: SecretStore,
    /// The version to restore if the switch in progress fails.
    replaced: Option<PluginVersion>,
    /// The file to record as active if the switch in progress succeeds.
    new_file: Option<PluginPackage>,
    /// The input and the settings of the source that the switch in progress tries.
    new_input: Option<(Arc<LookupInput>, muster_settings::LookupSettings)>,
}

impl PluginSourceFactory {
    /// Creates the factory for a node that starts with the source `initial`.
    pub fn new(
        node: LookupNode,
        rollouts: RolloutHandle,
        active: ActiveLookup,
        initial: &PluginSource,
        secrets: SecretStore,
    ) -> Self {
        active.set_input(initial.input.clone());
        Self { node, rollouts, active, secrets, replaced: None, new_file: None, new_input: None }
    }

    /// Activates `component`, and validates the settings with it.
    async fn source(
        &mut self,
        component: PluginComponent,
        settings: &Settings,
        secrets: &SecretStore,
    ) -> Result<PluginSource, SwitchError> {
        let granted = LookupGrants::from_components(std::slice::from_ref(&component), &settings.lookup.kind);
        self.activate(component).await?;
        let LookupNode { host, address, port, .. } = &self.node;
        Ok(PluginSource::new(host, secrets, settings, granted, address, *port).await?)
    }

    /// Makes `component` the active version, unless it already is with the same grants.
    async fn activate(&mut self, component: PluginComponent) -> Result<(), PluginsError> {
        let PluginComponent { origin, wasm, mut manifest } = component;
        let mut is_quarantined = false;
        if let Some(active) = self.node.host.active(PluginKind::MemberLookup, &manifest.plugin.name) {
            let info = active.info();
            let previous = active.manifest();
            if previous == manifest && info.inspection.sha256 == sha256(&wasm) {
                return Ok(());
            }
            is_quarantined = info.state == PluginState::Disabled;
            // Until the switch finishes, the current source may use this plugin too.
            add_missing(&mut manifest.grants.files, previous.grants.files);
            add_missing(&mut manifest.grants.fetch, previous.grants.fetch);
            add_missing(&mut manifest.grants.names, previous.grants.names);
        }
        let prepared = self.node.host.prepare(wasm, manifest).await;
        let version = prepared.map_err(|source| PluginsError::Load { path: origin, source })?;
        version.set_disabled(is_quarantined);
        let replaced = self.node.host.activate(&version);
        self.replaced = self.replaced.take().or(replaced);
        Ok(())
    }
}

impl SourceFactory for PluginSourceFactory {
    type Source = PluginSource;

    async fn create(&mut self, kind: &str) -> Result<NewSource<PluginSource>, SwitchError> {
        let (settings, secrets, selection) = read_settings(&self.node, &self.rollouts).await?;
        let identity = (PluginKind::MemberLookup, kind.to_owned());
        let Some(component) = selection.components.iter().find(|item| item.identity() == identity).cloned()
        else {
            if selection.has_file(&identity) {
                return Err(SwitchError::NotConfigured {
                    requested: identity.1,
                    configured: settings.lookup.kind,
                });
            }
            let all = selection.components.iter().map(PluginComponent::identity);
            let known: Vec<String> = all.filter(|item| item.0 == identity.0).map(|item| item.1).collect();
            return Err(unknown_lookup_error(kind, &known).into());
        };
        if settings.lookup.kind != kind {
            return Err(SwitchError::NotConfigured {
                requested: identity.1,
                configured: settings.lookup.kind,
            });
        }
        if self.node.clustered && kind == STANDALONE {
            return Err(SwitchError::Standalone);
        }
        self.new_file = selection.provisional_file(&identity).cloned();
        let source = match (self.source(component, &settings, &secrets).await, selection.lookup_file) {
            (Err(SwitchError::Lookup(error)), Some(file)) => {
                tracing::warn!(%error, "the recorded lookup failed; trying its file in plugins.directory");
                self.new_file = Some(file.clone());
                self.source(file.component, &settings, &secrets).await?
            }
            (source, _) => source?,
        };
        self.new_input = Some((source.input.clone(), settings.lookup.clone()));
        Ok(NewSource { source, schedule: LookupSchedule::from(&settings.lookup) })
    }

    async fn finish_switch(&mut self, used: bool) {
        if let Some(previous) = self.replaced.take().filter(|_| !used) {
            drop(self.node.host.activate(&previous));
        }
        if let Some((input, settings)) = self.new_input.take().filter(|_| used) {
            input.move_secrets_to(&self.secrets);
            self.active.switch(input, settings);
        }
        if let Some(package) = self.new_file.take().filter(|_| used)
            && let Err(error) = self.rollouts.record_switch(package).await
        {
            tracing::error!(%error, "failed to record the new lookup; the next start reads its file again");
        }
    }
}

/// Replaces the active version of a lookup with its `file` in the plugin directory, and returns its grants.
///
/// # Errors
/// [`PluginsError::Load`].
pub async fn load_file(host: &PluginHost, file: PluginPackage) -> Result<LookupGrants, PluginsError> {
    let (_, name) = file.component.identity();
    let components = vec![file.component];
    let granted = LookupGrants::from_components(&components, &name);
    plugins::load(host, components).await.map(|_| granted)
}

/// Reads the settings file and the files that it names, as a start would. Waits for a lookup whose file has
/// just been copied to another member.
pub(crate) async fn read_settings(
    node: &LookupNode,
    rollouts: &RolloutHandle,
) -> Result<(Settings, SecretStore, PluginSelection), SwitchError> {
    let (settings, secrets, selection) = read_files(node.file.as_deref()).await?;
    let identity = (PluginKind::MemberLookup, settings.lookup.kind.clone());
    if selection.components.iter().any(|component| component.identity() == identity) {
        return Ok((settings, secrets, selection));
    }
    let arrival = rollouts.await_plugin(&node.host, identity.0, &identity.1);
    let arrived = tokio::time::timeout(ARRIVAL_TIMEOUT, arrival).await;
    arrived.map_err(|_| SwitchError::Arriving { kind: settings.lookup.kind })?;
    read_files(node.file.as_deref()).await
}

async fn read_files(file: Option<&Path>) -> Result<(Settings, SecretStore, PluginSelection), SwitchError> {
    let file = file.ok_or(SwitchError::NoFile)?.to_owned();
    let read = tokio::task::spawn_blocking(move || {
        let settings = Settings::load(&file)?;
        let secrets = SecretStore::load(&settings.secrets)?;
        let selection = PluginSelection::from_settings(&settings)?;
        Ok((settings, secrets, selection))
    });
    read.await.map_err(|_| SwitchError::Stopping)?
}

fn add_missing(grants: &mut Vec<String>, mut others: Vec<String>) {
    others.retain(|other| !grants.contains(other));
    grants.extend(others);
}
