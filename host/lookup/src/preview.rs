//! Tries the lookup that the settings file names, without using its result or activating its plugin.

use crate::factory::{LookupNode, read_settings};
use crate::plugin::{LookupGrants, LookupInput, member_address, unknown_lookup_error};
use crate::switch::{SWITCH_TIMEOUT, SwitchError};
use muster_api::lookup::{LookupChange, LookupPreview};
use muster_cluster::MemberList;
use muster_cluster::member::{Member, MemberState};
use muster_core::plugin::{FoundMember, PluginKind};
use muster_rollout::PluginSelection;
use muster_rollout::plugins::{self, PluginComponent, PluginsError};
use muster_settings::plugin_secrets::SecretStore;
use muster_settings::{STANDALONE, Settings};
use muster_trust::sha256;
use muster_wasm::PluginVersion;
use std::collections::BTreeSet;
use std::net::Ipv6Addr;
use tokio::sync::Mutex;

/// Compares `found` with the current list. IPv6 members are kept if the result may lack them.
fn member_change(members: &MemberList, found: &[FoundMember], lacks_ipv6: bool) -> LookupChange {
    let list = members.list().load_full();
    let Some((this, current)) = list.split_first() else { return LookupChange::default() };
    let is_other = |item: &&FoundMember| members.count_others(std::slice::from_ref(item)) > 0;
    let (others, own): (Vec<_>, Vec<_>) = found.iter().partition(is_other);
    let others: BTreeSet<_> = others.into_iter().map(|item| member_address(item, this.port)).collect();
    let is_kept = |member: &Member| {
        others.contains(&member.address) || (lacks_ipv6 && member.ip.parse::<Ipv6Addr>().is_ok())
    };
    let dropped = current.iter().filter(|member| !is_kept(member));
    // A member that was never reached is listed as up too, but has no id.
    let up = dropped.clone().filter(|member| member.state == MemberState::Up && member.id.is_some());
    let is_new = |address: &&String| current.iter().all(|member| member.address != **address);
    LookupChange {
        added: others.iter().filter(is_new).cloned().collect(),
        dropped: dropped.map(|member| member.address.clone()).collect(),
        dropped_up: up.map(|member| member.address.clone()).collect(),
        includes_self: !own.is_empty(),
    }
}

/// Tries the configured lookup on this node.
pub struct LookupPreviewer {
    node: LookupNode,
    members: MemberList,
    /// Allows one preview at a time, since each may compile a plugin.
    running: Mutex<()>,
}

impl LookupPreviewer {
    /// Creates the previewer, which compares results with `members`.
    pub fn new(node: LookupNode, members: MemberList) -> Self {
        Self { node, members, running: Mutex::default() }
    }

    /// Reads the settings file and calls the lookup that it names.
    pub(crate) async fn preview(&self) -> LookupPreview {
        let mut configured = None;
        let mut lacks_plugin_file = false;
        let attempt = async {
            let _running = self.running.lock().await;
            let (settings, secrets, selection) = read_settings(self.node.file.as_deref()).await?;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_compares_addresses_and_ports_and_ignores_this_node() {
        let found = |address: &str, port| FoundMember { address: address.into(), port, metadata: Vec::new() };
        let members = MemberList::new("n1", 8848);
        members.replace_from_lookup(&[found("n2", None), found("n3", None), found("fd00::1", None)]);
        let new = [found("n1", None), found("n2", Some(8848)), found("n3", Some(9848))];
        let change = member_change(&members, &new, true);
        assert_eq!((change.added, change.dropped), (vec!["n3:9848".to_owned()], vec!["n3:8848".to_owned()]));
        assert!(change.includes_self && change.dropped_up.is_empty(), "n3 was never reached");
        let change = member_change(&members, &new[1..], false);
        assert!(!change.includes_self && change.dropped == ["fd00::1:8848", "n3:8848"]);
    }
}
