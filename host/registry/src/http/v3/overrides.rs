//! Shows and removes the values that operators set on top of an instance's registration.

use super::V3;
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::ops::instance;
use crate::http::router::{DELETE, HttpResult, Table};
use crate::http::{forms, reply};
use muster_core::Instance;
use muster_core::naming::{OverriddenInstance, OverrideField};
use muster_protocols::async_handler;
use serde_json::{Value, json};

pub(super) fn routes(table: &mut Table<'_>) {
    table.write(V3, DELETE, "/v3/admin/muster/overrides", async_handler!(remove));
}

/// Renders the values of an instance that operators can override.
pub(super) fn values_view(instance: &Instance) -> Value {
    json!({ "weight": instance.weight, "enabled": instance.enabled, "metadata": instance.metadata })
}

/// Adds `overrides` to the view of an instance, and `registered` if there are any.
pub(super) fn add_to_view(view: &mut Value, overridden: Option<&OverriddenInstance>) {
    view["overrides"] = json!({});
    if let Some(OverriddenInstance { registered, overrides }) = overridden {
        view["overrides"] = json!(overrides);
        view["registered"] = values_view(registered);
    }
}

/// Removes the overrides that `fields` names, or all.
async fn remove(call: &Call<'_>) -> HttpResult {
    let service = forms::service(call)?;
    let parse = |name: &str| {
        OverrideField::from_name(name).ok_or_else(|| {
            ApiError::illegal("Param 'fields' is illegal, it should list enabled, weight or metadata")
        })
    };
    // A blank value, such as an unset variable, must not select all fields.
    let fields = match call.params.raw("fields") {
        Some(names) => names.split(',').map(parse).collect::<Result<_, _>>()?,
        None => OverrideField::ALL.to_vec(),
    };
    let id = instance::find(call, &service)?.metadata_id();
    call.app.naming.remove_overrides(service, id, fields).await?;
    Ok(reply::data_ok())
}
