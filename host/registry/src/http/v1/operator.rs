//! `/v1/ns/operator`, also reached as `/v1/ns/ops`.

use super::{ADMIN, CLIENT};
use crate::http::call::Call;
use crate::http::ops::operator as ops;
use crate::http::reply;
use crate::http::router::{GET, HttpResult, PUT, RouteHandler, Table};
use muster_cluster::member::MemberState;
use muster_core::access::ResourceKind;
use muster_protocols::async_handler;
use serde_json::json;

pub(super) fn routes(table: &mut Table<'_>) {
    let mut table = table.for_resource(ResourceKind::Node);
    for base in ["/v1/ns/operator", "/v1/ns/ops"] {
        let path = |end: &str| format!("{base}/{end}");
        table.read(
            ADMIN,
            GET,
            path("switches"),
            RouteHandler::Immediate(|call| reply::json(&*ops::switches(call))),
        );
        table.write(ADMIN, PUT, path("switches"), async_handler!(ops::set_switch));
        table.public(CLIENT, GET, path("metrics"), async_handler!(metrics));
        table.read(ADMIN, GET, path("distro/client"), async_handler!(responsible));
        table.read(ADMIN, GET, path("distro/server"), async_handler!(responsible));
        table.read(ADMIN, GET, path("servers"), RouteHandler::Immediate(servers));
        table.read(ADMIN, GET, path("push/state"), RouteHandler::Immediate(push_state));
        table.read(ADMIN, GET, path("server/status"), RouteHandler::Immediate(|_| Ok(reply::ok())));
    }
}

async fn metrics(call: &Call<'_>) -> HttpResult {
    reply::json(&ops::metrics(call).await?)
}

/// `distro/server` takes a service or an address.
/// A standalone node is responsible for everything and needs neither.
async fn responsible(call: &Call<'_>) -> HttpResult {
    if call.app.peers.is_standalone() {
        return reply::json(&json!({ "responsibleServer": call.app.members.address() }));
    }
    let by_service = call.params.get("ip").is_none() && call.path.ends_with("server");
    let found = if by_service {
        ops::responsible_for_service(call).await
    } else {
        ops::responsible_for_client(call).await
    };
    reply::json(&found?)
}

fn servers(call: &Call<'_>) -> HttpResult {
    let healthy = call.params.flag("healthy", call.bool_syntax())?.unwrap_or(false);
    let members = call.app.members.members(|member| !healthy || member.state == MemberState::Up);
    reply::json(&json!({ "servers": members }))
}

/// Returns UDP push statistics. Source: Nacos 1.x `OperatorController.pushState`.
fn push_state(call: &Call<'_>) -> HttpResult {
    let pushes = call.app.pushes.counters();
    #[allow(clippy::cast_precision_loss, reason = "the ratio is only displayed")]
    let ratio = pushes.succeeded as f64 / pushes.total.max(1) as f64;
    reply::json(&json!({
        "succeed": pushes.succeeded, "total": pushes.total, "ratio": ratio, "failed": pushes.failed,
        "replaced": pushes.replaced, "resent": pushes.resent, "pending": pushes.pending,
    }))
}
