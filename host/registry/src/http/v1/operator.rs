//! `/v1/ns/operator`, also reached as `/v1/ns/ops`.

use super::{ADMIN, CLIENT};
use crate::http::call::Call;
use crate::http::ops::operator as ops;
use crate::http::reply;
use crate::http::router::{GET, Outcome, PUT, Run, Table};
use muster_base::member::MemberState;
use muster_core::access::Thing;
use muster_protocols::later;
use serde_json::json;

pub(super) fn routes(table: &mut Table<'_>) {
    let mut table = table.on(Thing::Node);
    for base in ["/v1/ns/operator", "/v1/ns/ops"] {
        let path = |end: &str| format!("{base}/{end}");
        table.read(ADMIN, GET, path("switches"), Run::Now(|call| reply::json(&*ops::switches(call))));
        table.write(ADMIN, PUT, path("switches"), later!(set_switch));
        table.open(CLIENT, GET, path("metrics"), later!(metrics));
        table.read(ADMIN, GET, path("distro/client"), later!(responsible));
        table.read(ADMIN, GET, path("distro/server"), later!(responsible));
        table.read(ADMIN, GET, path("servers"), Run::Now(servers));
        table.read(ADMIN, GET, path("push/state"), Run::Now(push_state));
        table.read(ADMIN, GET, path("server/status"), Run::Now(|_| Ok(reply::ok())));
    }
}

async fn set_switch(call: &Call<'_>) -> Outcome {
    ops::set_switch(call).await?;
    Ok(reply::ok())
}

async fn metrics(call: &Call<'_>) -> Outcome {
    reply::json(&ops::metrics(call).await?)
}

/// `distro/server` takes a service or an address. A standalone node is responsible for everything and needs neither.
async fn responsible(call: &Call<'_>) -> Outcome {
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

fn servers(call: &Call<'_>) -> Outcome {
    let healthy = call.params.flag("healthy", call.spelling())?.unwrap_or(false);
    let members = call.app.members.members(|member| !healthy || member.state == MemberState::Up);
    reply::json(&json!({ "servers": members }))
}

/// Returns UDP push statistics. Source: Nacos 1.x `OperatorController.pushState`.
fn push_state(call: &Call<'_>) -> Outcome {
    let pushes = call.app.pushes.counters();
    #[allow(clippy::cast_precision_loss, reason = "the ratio is only displayed")]
    let ratio = pushes.succeeded as f64 / pushes.total.max(1) as f64;
    reply::json(&json!({
        "succeed": pushes.succeeded, "total": pushes.total, "ratio": ratio, "failed": pushes.failed,
        "replaced": pushes.replaced, "resent": pushes.resent, "pending": pushes.pending,
    }))
}
