//! `/v3/admin/muster/plugins`: lists plugins and controls their rollouts.

use super::PluginApi;
use crate::handle::RolloutRequest;
use crate::plugins::PluginIdentity;
use crate::{PLUGIN_VERSIONS, PluginPackage, RolloutError, SKIPPED_FILES, VersionsRequest};
use bytes::Bytes;
use muster_api::plugins::{
    AcceptPlugin, GetPluginPolicy, InstallPlugin, InstalledPlugin, ListPluginVersions, ListPlugins,
    MemberPlugins, Plugin, PluginParams, PluginPolicy, PluginVersionList, PluginVersions, PromotePlugin,
    QuarantinePlugin, RemovePlugin, RollBackPlugin, WithdrawPluginVersion,
};
use muster_core::access::{ResourceKind, ResourceRef};
use muster_core::verdicts::plugin::PluginKind;
use muster_protocols::http::{ApiError, HttpCall, HttpRoutes, V3};
use muster_protocols::route;
use muster_raft::ProposeError;
use muster_trust as trust;
use std::time::Duration;

/// Timeout of a request to another member.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval and number of the retries with which a command outlasts an election.
const ELECTION_POLL_INTERVAL: Duration = Duration::from_millis(200);
const ELECTION_POLLS: u32 = 25;

pub(super) fn routes(table: &mut HttpRoutes<'_, PluginApi>) {
    route!(table, V3, ListPlugins => plugins);
    route!(table, V3, ListPluginVersions => async versions);
    route!(table, V3, GetPluginPolicy => policy);
    route!(table, V3, InstallPlugin => async install);
    route!(table, V3, PromotePlugin => async promote);
    route!(table, V3, AcceptPlugin => async accept);
    route!(table, V3, RollBackPlugin => async roll_back);
    route!(table, V3, WithdrawPluginVersion => async withdraw);
    route!(table, V3, RemovePlugin => async remove);
    route!(table, V3, QuarantinePlugin => async quarantine);
}

fn plugins(call: &HttpCall<'_, PluginApi>, _: ListPlugins) -> Result<Vec<Plugin>, ApiError> {
    let mut infos = call.app.context.plugins.list();
    infos.retain(|info| call.may_read(ResourceRef::global(ResourceKind::Plugins, &info.name)));
    Ok(infos.iter().map(|info| call.app.plugin_status.plugin(info)).collect())
}

async fn versions(
    call: &HttpCall<'_, PluginApi>,
    request: ListPluginVersions,
) -> Result<PluginVersionList, ApiError> {
    let ListPluginVersions { name, scope } = request;
    call.authorize(ResourceRef::global(ResourceKind::Plugins, name.as_deref().unwrap_or("*")))?;
    let local = call.app.plugin_status.versions(name.as_deref());
    match scope.as_deref().unwrap_or("node") {
        "node" => Ok(PluginVersionList::Node(local)),
        "cluster" => Ok(PluginVersionList::Cluster(cluster_versions(call, name, local).await)),
        other => Err(ApiError::illegal(format!("scope: must be node or cluster, is {other:?}"))),
    }
}

/// Collects every member's versions, this node first.
async fn cluster_versions(
    call: &HttpCall<'_, PluginApi>,
    name: Option<String>,
    local: Vec<PluginVersions>,
) -> Vec<MemberPlugins> {
    let members = call.app.members.members(|_| true);
    let request = VersionsRequest { name };
    let requests = members.iter().skip(1).map(async |member| {
        let (plugins, skipped_files) = match call.app.context.links.as_ref().zip(member.id) {
            Some((links, id)) => {
                let (plugins, skipped_files) = tokio::join!(
                    links.request(id, PLUGIN_VERSIONS, &request, MEMBER_TIMEOUT),
                    links.request(id, SKIPPED_FILES, &request, MEMBER_TIMEOUT),
                );
                (plugins.ok(), skipped_files.ok())
            }
            None => (None, None),
        };
        MemberPlugins {
            member: member.address.clone(),
            state: Some(member.state.as_str().into()),
            error: plugins.is_none().then(|| "unreachable or not responding".into()),
            plugins,
            skipped_files,
            local_rollout: None,
        }
    });
    let others = futures_util::future::join_all(requests).await;
    let local_entry = MemberPlugins {
        member: call.app.members.address().to_string(),
        state: members.first().map(|member| member.state.as_str().into()),
        plugins: Some(local),
        error: None,
        skipped_files: Some(call.app.plugin_status.skipped_files(request.name.as_deref())),
        local_rollout: Some(false),
    };
    std::iter::once(local_entry).chain(others).collect()
}

fn policy(call: &HttpCall<'_, PluginApi>, _: GetPluginPolicy) -> Result<PluginPolicy, ApiError> {
    call.authorize(ResourceRef::global(ResourceKind::Plugins, "*"))?;
    let settings = call.app.context.settings.load();
    let trust = trust::TrustPolicy::from_settings(&settings);
    Ok(PluginPolicy {
        accepts_uploads: trust.accepts_installations(),
        accepts_unsigned_uploads: trust.accepts_unsigned_installations(),
        accepts_unsigned_files: trust.accepts_unsigned_files(),
        directory: settings.plugins.directory.as_ref().map(|path| path.display().to_string()),
    })
}

fn own_manifest(wasm: &[u8]) -> Result<Bytes, ApiError> {
    let manifest = trust::own_manifest(wasm).map_err(|error| ApiError::illegal(error.to_string()))?;
    manifest.ok_or_else(|| {
        ApiError::illegal(
            "the component contains no manifest; send its NAME.toml too, or run `muster plugin embed` on it",
        )
    })
}

async fn install(
    call: &HttpCall<'_, PluginApi>,
    request: InstallPlugin,
) -> Result<InstalledPlugin, ApiError> {
    if call.body.is_empty() {
        return Err(ApiError::illegal(
            "the body must be the component: POST it with Content-Type: application/wasm",
        ));
    }
    // A blank signature file is not the same as none.
    let signature = call.params.raw("signature").map(|text| Bytes::copy_from_slice(text.as_bytes()));
    let wasm = Bytes::copy_from_slice(call.body);
    let manifest = match request.manifest {
        Some(manifest) => manifest.0.into(),
        None => own_manifest(&wasm)?,
    };
    let files = trust::Package { wasm, manifest, signature };
    let package =
        PluginPackage::new("API".into(), files).map_err(|error| ApiError::illegal(error.to_string()))?;
    let identity = package.component.identity();
    call.authorize(ResourceRef::global(ResourceKind::Plugins, &identity.1))?;
    let digests = package.digests();
    let row = call.app.context.desired.get(&identity).unwrap_or_default();
    if row.previous.iter().any(|previous| previous.is(&digests.id())) {
        // If it has just been copied, that is a rollback, which a rollout must not overtake.
        call.app.rollouts.await_copied_files().await;
    }
    let install =
        || RolloutRequest::Install { package: Box::new(package.clone()), approved: request.approve.clone() };
    match execute(call.app, identity.clone(), install()).await {
        // An untrusted upload may select a file in the directory.
        Err(RolloutError::NotTrusted { .. }) => {
            call.app.rollouts.await_copied_files().await;
            execute(call.app, identity, install()).await?;
        }
        result => result?,
    }
    Ok(InstalledPlugin {
        sha256: digests.component,
        manifest_sha256: digests.manifest,
        signature_sha256: digests.signature,
    })
}

async fn promote(call: &HttpCall<'_, PluginApi>, request: PromotePlugin) -> Result<String, ApiError> {
    let to_active = match request.to.as_deref().unwrap_or("next") {
        "next" => false,
        "active" => true,
        other => return Err(ApiError::illegal(format!("to: must be next or active, is {other:?}"))),
    };
    submit(call, request.plugin, RolloutRequest::Promote { to_active, digest: request.digest }).await
}

async fn accept(call: &HttpCall<'_, PluginApi>, request: AcceptPlugin) -> Result<String, ApiError> {
    submit(call, request.plugin, RolloutRequest::Accept(request.digest)).await
}

async fn roll_back(call: &HttpCall<'_, PluginApi>, request: RollBackPlugin) -> Result<String, ApiError> {
    submit(call, request.plugin, RolloutRequest::RollBack(None)).await
}

async fn withdraw(
    call: &HttpCall<'_, PluginApi>,
    request: WithdrawPluginVersion,
) -> Result<String, ApiError> {
    submit(call, request.plugin, RolloutRequest::RollBack(Some(request.digest))).await
}

async fn remove(call: &HttpCall<'_, PluginApi>, request: RemovePlugin) -> Result<String, ApiError> {
    submit(call, request.plugin, RolloutRequest::Remove).await
}

async fn quarantine(call: &HttpCall<'_, PluginApi>, request: QuarantinePlugin) -> Result<String, ApiError> {
    submit(call, request.plugin, RolloutRequest::SetDisabled(request.on.unwrap_or(true))).await
}

async fn submit(
    call: &HttpCall<'_, PluginApi>,
    plugin: PluginParams,
    request: RolloutRequest,
) -> Result<String, ApiError> {
    call.authorize(ResourceRef::global(ResourceKind::Plugins, &plugin.name))?;
    if let RolloutRequest::Accept(digest) | RolloutRequest::Promote { digest, .. } = &request {
        call.app.rollouts.await_copied_files().await;
        if digest.is_none() {
            ensure_no_skipped_successor(call, &plugin.name, &request).await?;
        }
        if matches!(request, RolloutRequest::Accept(_)) {
            ensure_compared(call, &plugin.name).await?;
        }
    }
    let identity = plugin_id(&plugin, &call.app.plugin_status.versions(Some(&plugin.name)))?;
    execute(call.app, identity, request).await?;
    Ok("ok".into())
}

/// Fails while a paused candidate has targets to compare, because accepting covers their differences too.
async fn ensure_compared(call: &HttpCall<'_, PluginApi>, name: &str) -> Result<(), ApiError> {
    let local = call.app.plugin_status.versions(Some(name));
    let is_pending =
        local.iter().filter_map(|plugin| plugin.rollout.as_ref()).any(|rollout| !rollout.accepted);
    let members = cluster_versions(call, Some(name.to_owned()), local).await;
    // The targets of a member that is down have moved to the others, which count them.
    let is_silent = |one: &&MemberPlugins| {
        one.plugins.is_none() && matches!(one.state.as_deref(), Some("UP" | "SUSPICIOUS"))
    };
    if let Some(MemberPlugins { member, .. }) = members.iter().find(is_silent).filter(|_| is_pending) {
        return Err(ApiError::illegal(format!(
            "more differences may follow, because member {member} does not tell what it has compared. Accept \
             once `muster plugin status {name} --cluster` shows it, or it is down"
        )));
    }
    match members.iter().map(MemberPlugins::uncompared).sum::<u64>() {
        0 => Ok(()),
        count => Err(ApiError::illegal(format!(
            "more differences may follow, because the versions are not compared on all targets yet ({count} \
             left). Read `muster plugin status {name}` after a check interval, and accept then"
        ))),
    }
}

/// Fails if a member has skipped a new file of a plugin. The operator is likely to take it for the candidate.
async fn ensure_no_skipped_successor(
    call: &HttpCall<'_, PluginApi>,
    name: &str,
    request: &RolloutRequest,
) -> Result<(), ApiError> {
    let local = call.app.plugin_status.versions(Some(name));
    let mut rollouts = local.iter().filter_map(|plugin| plugin.rollout.as_ref());
    if rollouts.all(|rollout| rollout.accepted && matches!(request, RolloutRequest::Accept(_))) {
        return Ok(());
    }
    for member in cluster_versions(call, Some(name.to_owned()), local).await {
        if let Some(file) = member.skipped_files.iter().flatten().find(|file| file.is_new) {
            return Err(ApiError::illegal(format!(
                "the candidate is not {}, which is skipped at member {}: {}. Correct or delete that file \
                 first",
                file.path, member.member, file.reason
            )));
        }
    }
    Ok(())
}

/// Runs a request on the current row. An outdated one could make it seem that there is nothing to do.
async fn execute(
    api: &PluginApi,
    identity: PluginIdentity,
    request: RolloutRequest,
) -> Result<(), RolloutError> {
    let mut polls = 0;
    while let Err(error) = api.context.sync_desired().await {
        if polls == ELECTION_POLLS || !matches!(error, ProposeError::NoLeader) {
            return Err(error.into());
        }
        polls += 1;
        tokio::time::sleep(ELECTION_POLL_INTERVAL).await;
    }
    api.rollouts.submit(identity, request).await
}

/// Resolves a name and an optional kind to one of the `known` plugins.
pub(super) fn plugin_id(
    plugin: &PluginParams,
    known: &[PluginVersions],
) -> Result<(PluginKind, String), ApiError> {
    let PluginParams { name, kind } = plugin.clone();
    let kind = kind.as_deref().map(|kind_name| {
        let unknown = || {
            ApiError::illegal(
                "kind: must be health-check, member-lookup, push-filter, event-hook or config-validator",
            )
        };
        PluginKind::from_world(kind_name).ok_or_else(unknown)
    });
    let kind = kind.transpose()?;
    let known = known.iter().filter_map(|one| Some((PluginKind::from_world(&one.kind)?, one.name.clone())));
    let matches =
        |identity: &(PluginKind, String)| identity.1 == name && kind.is_none_or(|kind| kind == identity.0);
    let mut found: Vec<_> = known.filter(matches).collect();
    found.sort_unstable();
    found.dedup();
    match found.len() {
        0 => Err(RolloutError::Unknown { name, kind }.into()),
        1 => Ok(found.swap_remove(0)),
        _ => Err(RolloutError::Ambiguous { name }.into()),
    }
}
