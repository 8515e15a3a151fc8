//! Tries the lookup that the settings file names, without using its result or activating its plugin.

use crate::change::member_change;
use crate::factory::{LookupNode, read_settings};
use crate::plugin::{LookupGrants, LookupInput, unknown_lookup_error};
use crate::switch::{SWITCH_TIMEOUT, SwitchError};
use muster_api::lookup::{LookupChange, LookupPreview};
use muster_cluster::MemberList;
use muster_core::verdicts::plugin::PluginKind;
use muster_rollout::plugins::{self, PluginComponent, PluginsError};
use muster_rollout::{PluginSelection, RolloutHandle};
use muster_settings::plugin_secrets::SecretStore;
use muster_settings::{STANDALONE, Settings};
use muster_trust::sha256;
use muster_wasm::PluginVersion;
use tokio::sync::Mutex;

/// Tries the configured lookup on this node.
pub struct LookupPreviewer {
    node: LookupNode,
    members: MemberList,
    rollouts: RolloutHandle,
    /// Allows one preview at a time, since each may compile a plugin.
    running: Mutex<()>,
}

impl LookupPreviewer {
    /// Creates the previewer, which compares results with `members`.
    pub fn new(node: LookupNode, members: MemberList, rollouts: RolloutHandle) -> Self {
        Self { node, members, rollouts, running: Mutex::default() }
    }

    /// Reads the settings file and calls the lookup that it names.
    pub(crate) async fn preview(&self) -> LookupPreview {
        let mut configured = None;
        let mut lacks_plugin_file = false;
        let attempt = async {
            let _running = self.running.lock().await;
            let (settings, secrets, selection) = read_settings(&self.node, &self.rollouts).await?;
            configured = Some(settings.lookup.kind.clone());
            let change = self.try_lookup(&settings, &secrets, &selection).await?;
            let identity = (PluginKind::MemberLookup, settings.lookup.kind);
            let is_bundled = plugins::bundled()?.iter().any(|plugin| plugin.identity() == identity);
            lacks_plugin_file = !is_bundled && !selection.has_file(&identity);
            Ok(change)
        };
        let result = tokio::time::timeout(SWITCH_TIMEOUT, attempt).await;
        let result = result.unwrap_or(Err(SwitchError::TimedOut { after: SWITCH_TIMEOUT }));
        if let Err(error) = &result {
            tracing::warn!(lookup = configured, %error, "the lookup in the settings file does not work");
        }
        LookupPreview {
            configured,
            lacks_plugin_file,
            members: self.members.list().load().iter().map(|member| member.address.clone()).collect(),
            failure: result.as_ref().err().map(SwitchError::public_message),
            change: result.ok(),
            ..LookupPreview::default()
        }
    }

    async fn try_lookup(
        &self,
        settings: &Settings,
        secrets: &SecretStore,
        selection: &PluginSelection,
    ) -> Result<LookupChange, SwitchError> {
        let kind = settings.lookup.kind.clone();
        let lookups =
            selection.components.iter().filter(|item| item.identity().0 == PluginKind::MemberLookup);
        let Some(component) = lookups.clone().find(|item| item.manifest.plugin.name == kind) else {
            let known: Vec<String> = lookups.map(|item| item.identity().1).collect();
            return Err(unknown_lookup_error(&kind, &known).into());
        };
        if self.node.clustered && kind == STANDALONE {
            return Err(SwitchError::Standalone);
        }
        let version = self.compile(component.clone()).await?;
        let granted = LookupGrants::from_components(&selection.components, &kind);
        let input =
            LookupInput::new(&version, secrets, settings, granted, (&self.node.address, self.node.port))
                .await?;
        let (found, lacks_ipv6) = input.list(&version).await?;
        if found.is_empty() {
            return Err(SwitchError::EmptyList { kind });
        }
        if !self.node.clustered && self.members.count_others(&found) > 0 {
            return Err(SwitchError::NotClustered { kind });
        }
        Ok(member_change(&self.members, &found, lacks_ipv6))
    }

    /// Returns the active version if it is `component`, and otherwise compiles that.
    async fn compile(&self, component: PluginComponent) -> Result<PluginVersion, PluginsError> {
        let PluginComponent { origin, wasm, manifest } = component;
        let is_same = |active: &PluginVersion| {
            active.manifest() == manifest && active.info().inspection.sha256 == sha256(&wasm)
        };
        if let Some(active) =
            self.node.host.active(PluginKind::MemberLookup, &manifest.plugin.name).filter(is_same)
        {
            return Ok(active);
        }
        self.node
            .host
            .prepare(wasm, manifest)
            .await
            .map_err(|source| PluginsError::Load { path: origin, source })
    }
}
