//! `/v3/client/ns/instance`.

use super::V3;
use crate::http::call::Call;
use crate::http::codes;
use crate::http::forms;
use crate::http::ops::instance::{self as ops, ensure_consistency};
use crate::http::reply::{self, HttpResponse, ResponseBody};
use crate::http::router::{DELETE, GET, HttpResult, POST, Table};
use bytes::Bytes;
use http::StatusCode;
use muster_protocols::{async_handler, fast_path_handler};
use serde_json::Value;

pub(super) fn routes(table: &mut Table<'_>) {
    let path = "/v3/client/ns/instance";
    table.write(V3, POST, path, async_handler!(register_or_beat));
    table.write(V3, DELETE, path, async_handler!(ops::deregister));
    table.read(V3, GET, "/v3/client/ns/instance/list", fast_path_handler!(try_list, list));
}

async fn register_or_beat(call: &Call<'_>) -> HttpResult {
    if !call.params.flag("heartBeat", call.bool_syntax())?.unwrap_or(false) {
        return ops::register(call).await;
    }
    if ops::light_beat(call, forms::service(call)?).await?.known {
        return Ok(reply::data_ok());
    }
    // HTTP 200: the client reads the code and registers again (N163).
    let code = codes::INSTANCE_NOT_FOUND;
    reply::result(StatusCode::OK, code, code.message, &Value::Null)
}

/// Lists the instances of one cluster, by default `DEFAULT`, without a ServiceInfo (N161). `healthyOnly` is
/// ignored.
async fn list(call: &Call<'_>) -> HttpResult {
    let service = forms::service(call)?;
    ensure_consistency(call, &service).await?;
    call.app.lists.ensure_verified(&service)?;
    Ok(hosts_response(ops::hosts(call, &service, forms::cluster(call)).await))
}

fn try_list(call: &Call<'_>) -> Option<HttpResult> {
    let hosts = ops::try_hosts(call, forms::cluster(call)).transpose()?;
    Some(hosts.map(hosts_response))
}

fn hosts_response(hosts: Bytes) -> HttpResponse {
    reply::json_body(ResponseBody::parts(reply::DATA_PREFIX.to_vec(), hosts, b""))
}
