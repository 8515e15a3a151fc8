//! Removes the values that operators set on top of an instance's registration.

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::ops::{catch_up, instance};
use crate::http::params::BoolSyntax;
use crate::http::router::{HttpResult, Table};
use crate::http::{codes, forms, reply};
use http::StatusCode;
use muster_api::naming::RemoveOverrides;
use muster_base::shell;
use muster_core::ServiceKey;
use muster_core::model::instance::Instance;
use muster_core::naming::OverrideField;
use muster_protocols::async_handler;
use muster_protocols::http::V3;

pub(super) fn routes(table: &mut Table<'_>) {
    table.route::<RemoveOverrides>(V3, async_handler!(remove));
}

/// Removes the overrides that `fields` names, or all.
async fn remove(call: &Call<'_>) -> HttpResult {
    let service = forms::service(call)?;
    let parse = |name: &str| {
        OverrideField::from_name(name).ok_or_else(|| {
            ApiError::illegal("Param 'fields' is illegal, it should list enabled, drain, weight or metadata")
        })
    };
    // A blank value, such as an unset variable, must not select all fields.
    let fields: Vec<_> = match call.params.raw("fields") {
        Some(names) => names.split(',').map(parse).collect::<Result<_, _>>()?,
        None => OverrideField::ALL.to_vec(),
    };
    catch_up::with_instance(call, &service).await?;
    let (ip, port) = forms::address(call)?;
    let naming = &call.app.naming;
    naming.read_barrier().await?;
    if fields.contains(&OverrideField::Enabled)
        && let Some(drain) = call.app.published().host_drains().covering(service.namespace(), ip)
    {
        let undo = shell::end_host_drain(drain);
        let text = format!("nothing was changed, because the host is drained until `{undo}`");
        return Err(ApiError::coded(StatusCode::CONFLICT, codes::RESOURCE_CONFLICT, text));
    }
    let mut ids = vec![Instance::metadata_id_of(ip, port, forms::cluster(call))];
    // Overrides outlive their instance, and would apply to the next one at its address. Without the instance,
    // the caller cannot look up its service cluster.
    if call.params.get_any(&["clusterName", "cluster"]).is_none() && !is_listed(call, &service, ip, port) {
        let key = service.clone();
        let ip = ip.to_owned();
        ids = naming.step(move |naming, _| naming.overlay_ids_at(&key, &ip, port)).await?;
    }
    let mut had_any = false;
    for id in ids {
        had_any |= naming.remove_overrides(service.clone(), id, fields.clone()).await?;
    }
    if !had_any {
        instance::find(call, &service)?;
    }
    Ok(reply::data_ok())
}

fn is_listed(call: &Call<'_>, service: &ServiceKey, ip: &str, port: u16) -> bool {
    let published = call.app.published().get_own(service);
    published.is_some_and(|published| published.snapshot.instances.has_address(ip, port))
}

/// Deregisters an instance. With `removeOverrides`, it then removes the overrides of a persistent one; those
/// of an ephemeral one always end with its deregistration.
pub(super) async fn deregister(call: &Call<'_>) -> HttpResult {
    if call.params.flag("removeOverrides", BoolSyntax::Strict)? != Some(true) {
        return instance::deregister(call).await;
    }
    let (service, removed) = forms::instance(call)?;
    // In the other order, consumers would get a disabled instance for a moment.
    let response = instance::deregister(call).await?;
    // A request that names the wrong kind has removed nothing.
    if !removed.ephemeral && !is_listed(call, &service, &removed.ip, removed.port) {
        let fields = OverrideField::ALL.to_vec();
        call.app.naming.remove_overrides(service, removed.metadata_id(), fields).await.map_err(|error| {
            ApiError::server_error(&format!(
                "the instance is deregistered, but may have left overrides; remove them with \
                 `muster instance reset`: {error}"
            ))
        })?;
    }
    Ok(response)
}
