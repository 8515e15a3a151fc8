//! `/v1/ns/instance`.

use super::{ADMIN, CLIENT};
use crate::http::call::Call;
use crate::http::codes;
use crate::http::forms;
use crate::http::ops::instance::{self as ops, BatchEdit, ListParams};
use crate::http::reply;
use crate::http::router::{ANY, DELETE, GET, Outcome, PATCH, POST, PUT, Run, Table};
use crate::http::views::InstanceDetail;
use crate::wire;
use muster_core::naming::BeatReply;
use muster_protocols::{later, soon};

const LIST: ListParams = ListParams { clusters: "clusters", port: "udpPort", ip: "clientIP" };

pub(super) fn routes(table: &mut Table<'_>) {
    let path = "/v1/ns/instance";
    table.write(CLIENT, POST, path, soon!(register_at_once, register));
    table.write(CLIENT, DELETE, path, later!(deregister));
    table.write(CLIENT, PUT, path, later!(update));
    table.write(CLIENT, PATCH, path, later!(patch));
    table.read(CLIENT, GET, path, Run::Now(detail));
    table.read(CLIENT, GET, "/v1/ns/instance/list", soon!(list_at_once, list));
    table.write(CLIENT, PUT, "/v1/ns/instance/beat", soon!(beat_at_once, beat));
    let batch = "/v1/ns/instance/metadata/batch";
    table.write(ADMIN, PUT, batch, later!(batch_metadata, BatchEdit::Put));
    table.write(ADMIN, DELETE, batch, later!(batch_metadata, BatchEdit::Remove));
    table.read(ADMIN, ANY, "/v1/ns/instance/statuses", Run::Now(statuses));
}

async fn register(call: &Call<'_>) -> Outcome {
    ops::register(call).await?;
    Ok(reply::ok())
}

fn register_at_once(call: &Call<'_>) -> Option<Outcome> {
    Some(ops::register_at_once(call)?.map(|()| reply::ok()))
}

async fn deregister(call: &Call<'_>) -> Outcome {
    ops::deregister(call).await?;
    Ok(reply::ok())
}

async fn update(call: &Call<'_>) -> Outcome {
    ops::update(call).await?;
    Ok(reply::ok())
}

async fn patch(call: &Call<'_>) -> Outcome {
    ops::patch(call, forms::service(call)?).await?;
    Ok(reply::ok())
}

fn detail(call: &Call<'_>) -> Outcome {
    let service = forms::service(call)?;
    let instance = ops::find(call, &service)?;
    let detail = InstanceDetail::new(&instance, &service);
    reply::json(&InstanceDetail { service: Some(service.grouped()), ..detail })
}

fn list_at_once(call: &Call<'_>) -> Option<Outcome> {
    let list = ops::list_at_once(call, &LIST).transpose()?;
    Some(list.map(|list| reply::json_body(list.body(b"", b""))))
}

async fn list(call: &Call<'_>) -> Outcome {
    let list = ops::list(call, &LIST).await?;
    Ok(reply::json_body(list.body(b"", b"")))
}

async fn beat(call: &Call<'_>) -> Outcome {
    let answer = ops::beat(call, forms::service(call)?).await?;
    Ok(beat_reply(call, answer))
}

fn beat_at_once(call: &Call<'_>) -> Option<Outcome> {
    let answer = ops::beat_at_once(call, forms::service(call))?;
    Some(answer.map(|answer| beat_reply(call, answer)))
}

/// Builds the response to a heartbeat, always with status 200. Shared with v2.
pub(in crate::http) fn beat_reply(call: &Call<'_>, answer: BeatReply) -> reply::Reply {
    let code = if answer.known { codes::beat::OK } else { codes::beat::RESOURCE_NOT_FOUND };
    let json = wire::beat(answer.interval, code, call.app.naming.switches().light_beat_enabled);
    reply::json_body(reply::Body::of(json))
}

async fn batch_metadata(call: &Call<'_>, edit: BatchEdit) -> Outcome {
    reply::json(&ops::batch_metadata(call, edit).await?)
}

fn statuses(call: &Call<'_>) -> Outcome {
    reply::json(&ops::statuses(call, call.params.required("key")?)?)
}
