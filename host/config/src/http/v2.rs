//! `/v2/cs`: the v1 operations, with responses in an envelope.

use super::Call;
use super::Centre;
use super::lists::Form;
use super::{ask, change, history, search, text};
use crate::Found;
use muster_protocols::http::codes;
use muster_protocols::http::error::{ApiError, Dialect};
use muster_protocols::http::reply;
use muster_protocols::http::router::{DELETE, Family, GET, Gate, Outcome, POST, Routes, Version};
use muster_protocols::{later, soon};

const CLIENT: Family =
    Family::new(Version::V2, Dialect::Envelope).behind(Gate::Client, "/v3/client/cs/config");
const ADMIN: Family = CLIENT.behind(Gate::Admin, "/v3/admin/cs");

pub(super) fn routes(table: &mut Routes<'_, Centre>) {
    let path = "/v2/cs/config";
    table.read(CLIENT, GET, path, soon!(get_at_once, get));
    table.write(CLIENT, POST, path, later!(publish));
    table.write(CLIENT, DELETE, path, later!(delete));
    table.read(ADMIN, GET, "/v2/cs/config/searchDetail", later!(search));
    table.read(ADMIN, GET, "/v2/cs/history", later!(history::v2));
    table.read(ADMIN, GET, "/v2/cs/history/detail", later!(change::v2));
    table.read(ADMIN, GET, "/v2/cs/history/list", later!(history::v2_list));
    table.read(ADMIN, GET, "/v2/cs/history/previous", later!(history::v2_previous));
    table.read(ADMIN, GET, "/v2/cs/history/configs", later!(history::v2_configs));
}

async fn get(call: &Call<'_>) -> Outcome {
    text_of(ask::read(call).await?)
}

fn get_at_once(call: &Call<'_>) -> Option<Outcome> {
    Some(ask::at_hand(call).transpose()?.and_then(text_of))
}

fn text_of(found: Option<Found>) -> Outcome {
    let found = found.ok_or_else(|| ApiError::not_found(codes::RESOURCE_NOT_FOUND, text::MISSING))?;
    let mut reply = text::within(&found, "data", reply::enveloped)?;
    text::describe(reply.headers_mut(), &found);
    Ok(reply)
}

/// Shared with v3.
pub(super) async fn publish(call: &Call<'_>) -> Outcome {
    ask::publish(call, reply::data(&true)?).await
}

/// Shared with v3.
pub(super) async fn delete(call: &Call<'_>) -> Outcome {
    ask::remove(call).await?;
    reply::data(&true)
}

/// Responds without an envelope, as Nacos does (C-101).
async fn search(call: &Call<'_>) -> Outcome {
    let listed = search::list(call, "blur", search::page(call)?, true).await?;
    listed.reply(Form::Page)
}
