//! Routes that switch the member lookup at run time. Source: Nacos `NacosClusterController`,
//! `NacosClusterControllerV2`, `…V3`.
//!
//! The request names only the type; the settings file has the rest. An address in the request could make the
//! node contact any host, and would be lost at the next start.

use super::error::ApiError;
use super::error::ErrorFormat;
use super::reply;
use super::router::{ApiVersion, CompatSwitch, HttpResult, HttpRoutes, POST, PUT, RouteFamily};
use crate::lookup::{LookupError, LookupHandle, SwitchError};
use muster_protocols::async_handler;
use muster_protocols::http::HttpCall;
use serde::Deserialize;
use serde_json::Value;

const V1: RouteFamily = RouteFamily::new(ApiVersion::V1, ErrorFormat::Rest)
    .with_switch(CompatSwitch::Admin, "/v3/admin/core/cluster");
const V2: RouteFamily = RouteFamily::new(ApiVersion::V2, ErrorFormat::Envelope)
    .with_switch(CompatSwitch::Admin, "/v3/admin/core/cluster");
const V3: RouteFamily = RouteFamily::new(ApiVersion::V3, ErrorFormat::Envelope);

pub(super) fn routes(table: &mut HttpRoutes<'_, LookupHandle>) {
    let families = [
        (V1, POST, "/v1/core/cluster/switch/lookup"),
        (V2, PUT, "/v2/core/cluster/lookup"),
        (V3, PUT, "/v3/admin/core/cluster/lookup"),
    ];
    for (family, method, path) in families {
        table.write(family, method, path, async_handler!(switch));
    }
}

/// A JSON body, as an alternative to the `type` parameter.
#[derive(Default, Deserialize)]
struct SwitchBody {
    #[serde(rename = "type")]
    kind: Option<String>,
}

async fn switch(call: &HttpCall<'_, LookupHandle>) -> HttpResult {
    let body: SwitchBody = serde_json::from_slice(call.body).unwrap_or_default();
    let kind = call.params.get("type").or(body.kind.as_deref()).map(str::trim);
    let kind = kind.filter(|kind| !kind.is_empty()).ok_or_else(|| ApiError::missing("type"))?;
    call.app.switch(kind).await?;
    if call.version == ApiVersion::V1 { reply::rest(&Value::Null) } else { reply::data(&true) }
}

impl From<SwitchError> for ApiError {
    fn from(error: SwitchError) -> Self {
        match error {
            SwitchError::Settings(_) | SwitchError::Secret(_) => Self::illegal(
                "the settings file is invalid; see this node's log or run `muster check-config`",
            ),
            SwitchError::NoFile
            | SwitchError::Plugins(_)
            | SwitchError::NotConfigured { .. }
            | SwitchError::Standalone
            | SwitchError::Lookup(
                LookupError::Unknown { .. } | LookupError::Settings { .. } | LookupError::Secret { .. },
            )
            | SwitchError::NotClustered { .. } => Self::illegal(error.to_string()),
            SwitchError::Lookup(LookupError::Plugin { .. } | LookupError::NoMembers(_))
            | SwitchError::SourceFailed { .. }
            | SwitchError::EmptyList { .. }
            | SwitchError::TimedOut { .. }
            | SwitchError::Busy
            | SwitchError::Stopping => Self::unavailable(&error),
        }
    }
}
