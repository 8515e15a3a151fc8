//! Serves the files of a plugin's active version, for `muster plugin export`.

use super::PluginApi;
use super::versions::plugin_id;
use crate::version_store::{PluginFiles, STORE_DIRECTORY};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use muster_api::plugins::{ExportPlugin, ExportedPlugin};
use muster_core::access::{ResourceKind, ResourceRef};
use muster_core::rollout::VersionId;
use muster_protocols::http::{ApiError, HttpCall, HttpRoutes, V3, codes};
use muster_protocols::route;
use std::io;

pub(super) fn routes(table: &mut HttpRoutes<'_, PluginApi>) {
    route!(table, V3, ExportPlugin => async export);
}

async fn export(
    call: &HttpCall<'_, PluginApi>,
    ExportPlugin { plugin, offset }: ExportPlugin,
) -> Result<ExportedPlugin, ApiError> {
    call.authorize(ResourceRef::global(ResourceKind::Plugins, &plugin.name))?;
    let (kind, name) = plugin_id(&plugin, &call.app.plugin_status.versions(Some(&plugin.name)))?;
    let views = call.app.rollouts.views();
    let view = views.iter().find(|view| view.kind == kind && view.name == name);
    let Some((version, signature)) =
        view.and_then(|view| Some((view.active.clone()?, view.signatures.last().cloned())))
    else {
        let message = format!("this node runs no version of {name}, or the bundled one");
        return Err(ApiError::not_found(codes::RESOURCE_NOT_FOUND, message));
    };
    let files = PluginFiles(call.app.context.settings.load().node.data_dir.join(STORE_DIRECTORY));
    let read = move || read_part(&files, version, signature.as_deref(), offset.unwrap_or(0));
    let part = tokio::task::spawn_blocking(read).await.map_err(|error| ApiError::internal(&error))?;
    part.map_err(|error| ApiError::internal(&error))
}

fn read_part(
    files: &PluginFiles,
    VersionId { component, manifest }: VersionId,
    signature: Option<&str>,
    offset: u64,
) -> io::Result<ExportedPlugin> {
    let text = |name: String| std::fs::read_to_string(files.0.join(name));
    let (size, part) = files.read(&format!("{component}.wasm"), offset.min(u32::MAX.into()))?;
    Ok(ExportedPlugin {
        sha256: component,
        size,
        part: BASE64_STANDARD.encode(part),
        manifest: text(format!("{manifest}.toml"))?,
        signature: signature.map(|digest| text(format!("{digest}.sig"))).transpose()?,
    })
}
