//! Routes that try and switch the member lookup at run time. Source: Nacos `NacosClusterController`,
//! `NacosClusterControllerV2`, `…V3`.
//!
//! The request names only the type; the settings file has the rest. An address in the request could make the
//! node contact any host, and would be lost at the next start.

use crate::admin::LookupAdmin;
use crate::plugin::LookupError;
use crate::switch::SwitchError;
use muster_api::lookup::{LookupReport, PreviewLookup, SwitchLookup, SwitchOwnLookup};
use muster_protocols::http::params::is_true;
use muster_protocols::http::router::{ApiVersion, CompatSwitch, POST, PUT, RouteFamily};
use muster_protocols::http::{ApiError, ErrorFormat, HttpCall, HttpResult, HttpRoutes, V3, reply};
use muster_protocols::{async_handler, route};
use serde::Deserialize;
use serde_json::Value;

const V1: RouteFamily = RouteFamily::new(ApiVersion::V1, ErrorFormat::Rest)
    .with_switch(CompatSwitch::Admin, "/v3/admin/core/cluster");
const V2: RouteFamily = RouteFamily::new(ApiVersion::V2, ErrorFormat::Envelope)
    .with_switch(CompatSwitch::Admin, "/v3/admin/core/cluster");

/// Registers the routes.
pub fn routes(table: &mut HttpRoutes<'_, LookupAdmin>) {
    table.write(V1, POST, "/v1/core/cluster/switch/lookup", async_handler!(switch));
    table.write(V2, PUT, "/v2/core/cluster/lookup", async_handler!(switch));
    table.route::<SwitchOwnLookup>(V3, async_handler!(switch));
    route!(table, V3, PreviewLookup => async preview_all);
    route!(table, V3, untyped SwitchLookup => async switch_all);
}

async fn preview_all(call: &HttpCall<'_, LookupAdmin>, _: PreviewLookup) -> Result<LookupReport, ApiError> {
    Ok(call.app.preview_all().await)
}

async fn switch_all(call: &HttpCall<'_, LookupAdmin>) -> Result<LookupReport, ApiError> {
    // Unlike other flags, only `true` sets this one, and any other value clears it.
    let force = call.params.get("force").is_some_and(is_true);
    Ok(call.app.switch_all(call.params.required("type")?, force).await)
}

/// A JSON body, as an alternative to the `type` parameter.
#[derive(Default, Deserialize)]
struct SwitchBody {
    #[serde(rename = "type")]
    kind: Option<String>,
}

async fn switch(call: &HttpCall<'_, LookupAdmin>) -> HttpResult {
    let body: SwitchBody = serde_json::from_slice(call.body).unwrap_or_default();
    let kind = call.params.get("type").or(body.kind.as_deref()).map(str::trim);
    let kind = kind.filter(|kind| !kind.is_empty()).ok_or_else(|| ApiError::missing("type"))?;
    call.app.handle.switch(kind).await?;
    if call.version == ApiVersion::V1 { reply::rest(&Value::Null) } else { reply::data(&true) }
}

impl From<SwitchError> for ApiError {
    fn from(error: SwitchError) -> Self {
        match error {
            SwitchError::Settings(_)
            | SwitchError::Secret(_)
            | SwitchError::NoFile
            | SwitchError::Plugins(_)
            | SwitchError::NotConfigured { .. }
            | SwitchError::Standalone
            | SwitchError::Lookup(
                LookupError::Unknown { .. } | LookupError::Settings { .. } | LookupError::Secret { .. },
            )
            | SwitchError::NotClustered { .. } => Self::illegal(error.public_message()),
            SwitchError::Lookup(LookupError::Plugin { .. } | LookupError::NoMembers(_))
            | SwitchError::SourceFailed { .. }
            | SwitchError::EmptyList { .. }
            | SwitchError::TimedOut { .. }
            | SwitchError::Busy => Self::server_error(&error),
            SwitchError::Arriving { .. } | SwitchError::Stopping => Self::unavailable(&error),
        }
    }
}
