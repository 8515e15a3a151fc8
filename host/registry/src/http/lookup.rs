//! Routes that try and switch the member lookup at run time. Source: Nacos `NacosClusterController`,
//! `NacosClusterControllerV2`, `…V3`.
//!
//! The request names only the type; the settings file has the rest. An address in the request could make the
//! node contact any host, and would be lost at the next start.

use super::error::ApiError;
use super::error::ErrorFormat;
use super::params::is_true;
use super::reply;
use super::router::{ApiVersion, CompatSwitch, HttpResult, HttpRoutes, POST, PUT, RouteFamily};
use crate::lookup::{LookupAdmin, LookupError, SwitchError};
use muster_protocols::async_handler;
use muster_protocols::http::HttpCall;
use serde::Deserialize;
use serde_json::Value;

const V1: RouteFamily = RouteFamily::new(ApiVersion::V1, ErrorFormat::Rest)
    .with_switch(CompatSwitch::Admin, "/v3/admin/core/cluster");
const V2: RouteFamily = RouteFamily::new(ApiVersion::V2, ErrorFormat::Envelope)
    .with_switch(CompatSwitch::Admin, "/v3/admin/core/cluster");
const V3: RouteFamily = RouteFamily::new(ApiVersion::V3, ErrorFormat::Envelope);

pub(super) fn routes(table: &mut HttpRoutes<'_, LookupAdmin>) {
    let families = [
        (V1, POST, "/v1/core/cluster/switch/lookup"),
        (V2, PUT, "/v2/core/cluster/lookup"),
        (V3, PUT, "/v3/admin/core/cluster/lookup"),
    ];
    for (family, method, path) in families {
        table.write(family, method, path, async_handler!(switch));
    }
    // A preview changes nothing, but it compiles a plugin and contacts its source on every member.
    table.write(V3, POST, "/v3/admin/muster/lookup/preview", async_handler!(preview_all));
    table.write(V3, POST, "/v3/admin/muster/lookup/switch", async_handler!(switch_all));
}

async fn preview_all(call: &HttpCall<'_, LookupAdmin>) -> HttpResult {
    reply::data(&call.app.preview_all().await)
}

async fn switch_all(call: &HttpCall<'_, LookupAdmin>) -> HttpResult {
    let force = call.params.get("force").is_some_and(is_true);
    reply::data(&call.app.switch_all(call.params.required("type")?, force).await)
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
            | SwitchError::Busy
            | SwitchError::Stopping => Self::unavailable(&error),
        }
    }
}
