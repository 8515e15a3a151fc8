//! `/v1/cs`. One path serves many operations, selected by parameter.

use super::Call;
use super::Centre;
use super::lists::Form;
use super::views::{Advance, All, Beta};
use super::{ask, history, listen, search, text, transfer};
use crate::Found;
use crate::archive::Style;
use ::http::StatusCode;
use muster_core::config::BETA;
use muster_protocols::http::error::{ApiError, Dialect};
use muster_protocols::http::reply::{self, Reply};
use muster_protocols::http::router::{DELETE, Family, GET, Gate, Outcome, POST, Routes, Run, Version};
use muster_protocols::{later, soon};
use serde::Serialize;
use serde_json::json;

/// Routes for SDKs.
const CLIENT: Family =
    Family::new(Version::V1, Dialect::Text).behind(Gate::Client, "/v3/client/cs/config").in_any_charset();
/// Routes for operators.
const ADMIN: Family = CLIENT.behind(Gate::Admin, "/v3/admin/cs");

pub(super) fn routes(table: &mut Routes<'_, Centre>) {
    let path = "/v1/cs/configs";
    table.write(CLIENT.with_file(), POST, path, later!(publish));
    table.read(CLIENT, GET, path, soon!(get_at_once, get));
    table.write(CLIENT, DELETE, path, later!(delete));
    table.read(CLIENT, POST, "/v1/cs/configs/listener", Run::Held(listen::poll));
    table.read(ADMIN, GET, "/v1/cs/configs/listener", later!(listen::v1_of_config));
    table.read(ADMIN, GET, "/v1/cs/listener", later!(listen::v1_of_client));
    table.read(ADMIN, GET, "/v1/cs/configs/catalog", later!(catalog));
    table.read(ADMIN, GET, "/v1/cs/history", later!(history::v1));
    table.read(ADMIN, GET, "/v1/cs/history/previous", later!(history::v1_previous));
    table.read(ADMIN, GET, "/v1/cs/history/configs", later!(history::v1_configs));
    table.read(ADMIN, GET, "/v1/cs/health", Run::Now(health));
}

/// Reports health as text, with status 200 even when down. Source: Nacos `HealthController`.
fn health(call: &Call<'_>) -> Outcome {
    let word = call.app.status.unready().map_or_else(|| "UP".into(), |why| format!("DOWN:{why}"));
    Ok(reply::text(StatusCode::OK, word))
}

async fn publish(call: &Call<'_>) -> Outcome {
    if ask::says(call, "import") {
        return transfer::import(call).await;
    }
    if ask::says(call, "clone") {
        return transfer::clone(call).await;
    }
    ask::publish(call, reply::json(&true)?).await
}

async fn get(call: &Call<'_>) -> Outcome {
    for (name, style) in [("export", Style::Old), ("exportV2", Style::New)] {
        if ask::says(call, name) {
            return transfer::export(call, style).await;
        }
    }
    if call.params.get("show") == Some("all") {
        return show_all(call).await;
    }
    if matches!(call.params.get("search"), Some("accurate" | "blur")) {
        for name in ["dataId", "group"] {
            call.params.raw(name).ok_or_else(|| ApiError::missing_in_framework(name))?;
        }
        let listed = search::list(call, "", search::required_page(call)?, true).await?;
        return listed.reply(Form::Page);
    }
    if ask::says(call, "beta") {
        return beta(call).await;
    }
    Ok(text_of(ask::read(call).await?))
}

/// Serves a plain read from the cache, if possible.
fn get_at_once(call: &Call<'_>) -> Option<Outcome> {
    let asks_for_more = |name: &&str| call.params.get(name).is_some();
    if ["export", "exportV2", "show", "search", "beta"].iter().any(asks_for_more) {
        return None;
    }
    Some(ask::at_hand(call).transpose()?.map(text_of))
}

fn text_of(found: Option<Found>) -> Reply {
    if let Some(found) = found {
        return text::bare(&found);
    }
    let mut reply = reply::text(StatusCode::NOT_FOUND, format!("{}\n", text::MISSING));
    text::not_kept(reply.headers_mut());
    reply
}

async fn show_all(call: &Call<'_>) -> Outcome {
    let key = ask::key(call)?;
    let Some(found) = call.app.configs.version(&key, "").await? else {
        return Ok(reply::text(StatusCode::OK, ""));
    };
    let Some(version) = found.version() else { return Ok(reply::text(StatusCode::OK, "")) };
    text::within(&found, "content", |content| All::new(&key, found.config(), version, content))
}

async fn catalog(call: &Call<'_>) -> Outcome {
    let config = call.app.configs.index().get(&ask::key(call)?);
    let formal = config.as_deref().and_then(|config| Some(Advance::new(config, config.formal.as_ref()?)));
    reply::rest(&formal)
}

/// The v1 envelope with a custom message.
#[derive(Serialize)]
struct Told<'a, T> {
    code: u16,
    message: &'a str,
    data: T,
}

async fn beta(call: &Call<'_>) -> Outcome {
    let key = ask::key(call)?;
    let found = call.app.configs.version(&key, BETA).await?;
    let told = |data| Told { code: 200, message: "query beta ok", data };
    let shown = found.as_ref().and_then(|found| Some((found, (found.version()?, found.rule()?))));
    let Some((found, version)) = shown else { return reply::json(&told(None)) };
    text::within(found, "content", |content| told(Some(Beta::new(&key, found.config().id, version, content))))
}

async fn delete(call: &Call<'_>) -> Outcome {
    if call.params.get("delType") == Some("ids") {
        ask::remove_listed(call).await?;
        return reply::rest(&true);
    }
    if ask::says(call, "beta") {
        let key = ask::key(call)?;
        let is_there =
            call.app.configs.index().get(&key).is_some_and(|config| config.gray.contains_key(BETA));
        if !is_there {
            return reply::json(&json!({"code": 500, "message": "remove beta data error", "data": false}));
        }
        ask::stop_beta(call).await?;
        return reply::json(&Told { code: 200, message: "stop beta ok", data: true });
    }
    ask::remove(call).await?;
    reply::json(&true)
}
