//! Export, import and clone.

use super::namespaces::is_used;
use super::slots::Slot;
use super::{Call, ask, offload_if, search, unchanged};
use crate::Author;
use crate::archive::{self, ArchiveError, Item, Style};
use crate::transfer::{Policy, TakeError, Taken};
use ::http::StatusCode;
use muster_core::access::{Action, Thing};
use muster_core::config::{ConfigKey, Pattern, Search, canonical_namespace};
use muster_core::validate;
use muster_protocols::access::Denied;
use muster_protocols::grpc::lenient;
use muster_protocols::http::codes::{self, Code};
use muster_protocols::http::error::ApiError;
use muster_protocols::http::params::Spelling;
use muster_protocols::http::reply::{self, Reply};
use muster_protocols::http::router::{Outcome, Version};
use muster_protocols::http::stream::stream;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::{HashMap, HashSet};

/// Source: Nacos `ConfigController`.
const IMPORTED: &str = "import success";
const CLONED: &str = "Clone Completed Successfully";

/// A transfer of at most this many bytes needs no slot. An export of this size fits in the buffer of its stream.
const SMALL_TRANSFER_BYTES: u64 = 192 << 10;
/// Upper estimate of what a configuration adds to a transfer beside its content and key, in bytes.
const ITEM_OVERHEAD_BYTES: u64 = 1 << 10;
/// Maximum number of configurations in one clone.
const MAX_CLONED: usize = 100_000;

/// Takes a slot, unless `keys` are few and small.
fn slot_for<'k>(
    call: &Call<'_>,
    keys: impl Iterator<Item = &'k ConfigKey>,
) -> Result<Option<Slot>, ApiError> {
    let size = |key| {
        let config = call.app.configs.index().get(key);
        let formal = config.as_ref().and_then(|config| config.formal.as_ref());
        ITEM_OVERHEAD_BYTES + formal.map_or(0, |formal| formal.size + formal.encrypted_key.len() as u64)
    };
    let mut total = 0;
    let is_large = keys.map(size).any(|bytes| {
        total += bytes;
        total > SMALL_TRANSFER_BYTES
    });
    is_large.then(|| search::look_into_texts(call)).transpose()
}

/// Result of an import or clone. Source: Nacos `ConfigController`, which omits empty lists.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Report<'a> {
    succ_count: usize,
    skip_count: usize,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fail_data: Vec<Named<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    skip_data: Vec<Named<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unrecognized_count: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    unrecognized_data: Vec<Unrecognised<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    ignored_data: Vec<Unrecognised<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    syntax_data: Vec<SyntaxWarning<'a>>,
}

/// A syntax error in a configuration that is published nevertheless.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SyntaxWarning<'a> {
    data_id: &'a str,
    group: &'a str,
    message: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Named<'a> {
    data_id: &'a str,
    group: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Unrecognised<'a> {
    item_name: &'a str,
}

fn named(keys: &[ConfigKey]) -> Vec<Named<'_>> {
    keys.iter().map(|key| Named { data_id: key.data_id(), group: key.group() }).collect()
}

fn told(
    call: &Call<'_>,
    to: &Target<'_>,
    message: &str,
    taken: &Taken,
    unrecognised: &[String],
    ignored: &[String],
) -> Outcome {
    let warnings = taken.mistakes.iter().map(|(key, mistake)| SyntaxWarning {
        data_id: key.data_id(),
        group: key.group(),
        message: mistake.to_string(),
    });
    let report = Report {
        succ_count: taken.taken,
        skip_count: taken.skipped.len(),
        fail_data: named(&taken.failed),
        skip_data: named(&taken.skipped),
        unrecognized_count: Some(unrecognised.len()).filter(|count| *count > 0),
        unrecognized_data: unrecognised.iter().map(|name| Unrecognised { item_name: name }).collect(),
        ignored_data: ignored.iter().map(|name| Unrecognised { item_name: name }).collect(),
        syntax_data: warnings.collect(),
    };
    let reply = match call.version {
        Version::V1 => reply::json(&json!({"code": 200, "message": message, "data": report})),
        Version::V2 | Version::V3 => reply::data(&report),
    };
    if to.dry || taken.taken == 0 { reply.map(unchanged) } else { reply }
}

/// Why nothing was written.
enum Refusal {
    /// Sent with HTTP status 200, because clients read the code.
    Told(Code, String),
    Error(ApiError),
}

impl<E: Into<ApiError>> From<E> for Refusal {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

fn answered(outcome: Result<Reply, Refusal>) -> Outcome {
    match outcome {
        Ok(reply) => Ok(reply),
        Err(Refusal::Error(error)) => Err(error),
        Err(Refusal::Told(code, why)) => {
            reply::result(StatusCode::OK, code, &format!("{}: {why}", code.message), &json!({"succCount": 0}))
                .map(unchanged)
        }
    }
}

/// Target namespace and options of an import.
struct Target<'c> {
    namespace: &'c str,
    policy: Policy,
    dry: bool,
    by: Author,
}

fn target<'c>(call: &'c Call<'_>) -> Result<Target<'c>, Refusal> {
    let names = ["targetNamespaceId", "namespaceId", "namespace", "tenant"];
    let namespace = call.params.get_any(&names).unwrap_or_default();
    validate::namespace(namespace)?;
    let namespace = canonical_namespace(namespace);
    // Before the existence check, whose error would reveal foreign namespaces.
    if !call.who.may_anywhere(Action::Write, Thing::Configs) && !call.who.sees_namespace(namespace) {
        return Err(Denied::Forbidden.into());
    }
    if call.params.flag("createNamespace", Spelling::Strict)? != Some(true) && !is_used(call, namespace) {
        let code = match call.version {
            Version::V1 => codes::NAMESPACE_MISSING,
            Version::V2 | Version::V3 => codes::NAMESPACE_NOT_EXIST,
        };
        return Err(Refusal::Told(
            code,
            format!("'{namespace}': check the id, or send createNamespace=true (--create-namespace)"),
        ));
    }
    let policy = call.params.get("policy").map_or(Ok(Policy::default()), str::parse);
    let policy = policy.map_err(ApiError::illegal)?;
    Ok(Target { namespace, policy, dry: ask::guards(call)?.for_import()?, by: ask::author(call) })
}

async fn take_in(call: &Call<'_>, to: &Target<'_>, items: Vec<Item>) -> Result<Taken, Refusal> {
    for item in &items {
        call.allow(&ConfigKey::new(to.namespace, &item.group, &item.data_id))?;
    }
    match call.app.configs.take_in(to.namespace, items, to.policy, to.dry, &to.by).await {
        Ok(taken) => Ok(taken),
        Err(error @ TakeError::Invalid(_)) => {
            Err(Refusal::Told(codes::DATA_VALIDATION_FAILED, error.to_string()))
        }
        Err(TakeError::Publish { name, published, total, error }) => {
            tracing::warn!(%error, name, published, total, "import stopped before completion");
            let cause = ApiError::from(*error);
            let text = format!(
                "the import stopped at {name} after publishing {published} of {total}: {}",
                cause.text()
            );
            Err(ApiError::coded(cause.status(), codes::SERVER_ERROR, text).into())
        }
    }
}

/// Imports an archive.
pub(super) async fn import(call: &Call<'_>) -> Outcome {
    answered(taken_from_archive(call).await)
}

async fn taken_from_archive(call: &Call<'_>) -> Result<Reply, Refusal> {
    let to = target(call)?;
    let missing = "send the archive as the file 'file' of a multipart/form-data body";
    let archive = call.file.clone().ok_or_else(|| Refusal::Told(codes::DATA_EMPTY, missing.into()))?;
    // The unpacked size is not known in advance, so a small archive is tried without a slot first.
    let (packed, small) = (archive.len() as u64, archive.clone());
    let limit = SMALL_TRANSFER_BYTES.min(packed * archive::MAX_EXPANSION);
    let read = match packed {
        ..=SMALL_TRANSFER_BYTES => offload_if(true, move || archive::read_within(&small, limit)).await?,
        _ => Err(ArchiveError::TooLarge(limit)),
    };
    let (read, _slot) = match read {
        Err(ArchiveError::TooLarge(_)) => {
            let slot = search::look_into_texts(call)?;
            offload_if(true, move || (archive::read(archive), Some(slot))).await?
        }
        read => (read, None),
    };
    let found = read.map_err(|error| {
        let code = match error {
            ArchiveError::Empty(_) => codes::DATA_EMPTY,
            ArchiveError::Metadata(..) => codes::METADATA_ILLEGAL,
            ArchiveError::TooLarge(_) | ArchiveError::Duplicate(_) | ArchiveError::Ambiguous { .. } => {
                codes::PARSING_DATA_FAILED
            }
        };
        Refusal::Told(code, error.to_string())
    })?;
    let taken = take_in(call, &to, found.items).await?;
    Ok(told(call, &to, IMPORTED, &taken, &found.unrecognised, &found.ignored)?)
}

/// A configuration to clone, with an optional new name.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[derive(Default)]
struct Chosen {
    #[serde(alias = "configId", deserialize_with = "lenient::text")]
    cfg_id: String,
    #[serde(alias = "targetDataId", deserialize_with = "lenient::text")]
    data_id: String,
    #[serde(alias = "targetGroupName", deserialize_with = "lenient::text")]
    group: String,
}

/// Copies configurations, including their tags, to another namespace or name (E019).
pub(super) async fn clone(call: &Call<'_>) -> Outcome {
    answered(cloned(call).await)
}

async fn cloned(call: &Call<'_>) -> Result<Reply, Refusal> {
    // Counted before parsing, which takes 25 times the size of an empty item.
    if call.body.iter().filter(|byte| b"{[".contains(byte)).nth(MAX_CLONED + 1).is_some() {
        return Err(ApiError::illegal(format!(
            "a clone takes at most {MAX_CLONED} configurations: clone in parts"
        ))
        .into());
    }
    let chosen: Vec<Chosen> = serde_json::from_slice(call.body).map_err(|error| {
        ApiError::illegal(format!(
            "the body must be a JSON list of {{\"cfgId\":…,\"dataId\":…,\"group\":…}}: {error}"
        ))
    })?;
    if chosen.is_empty() {
        return Err(Refusal::Told(codes::NO_SELECTED_CONFIG, "the list in the body is empty".into()));
    }
    let to = target(call)?;
    let configs = &call.app.configs;
    let ids: HashSet<u64> = chosen.iter().filter_map(|chosen| chosen.cfg_id.trim().parse().ok()).collect();
    let known = configs.index().by_ids(&ids).into_iter();
    let known: HashMap<String, ConfigKey> =
        known.filter_map(|key| Some((configs.index().get(&key)?.id.to_string(), key))).collect();
    let sources = chosen.iter().filter_map(|chosen| known.get(chosen.cfg_id.trim()));
    let _slot = slot_for(call, sources.filter(|key| call.sees(*key)))?;
    let (mut items, mut unrecognised, mut bytes) = (Vec::new(), Vec::new(), 0);
    for Chosen { cfg_id, data_id, group } in chosen {
        let item = match known.get(cfg_id.trim()) {
            Some(key) if call.sees(key) => configs.item(key).await?,
            Some(_) | None => None,
        };
        let Some(mut item) = item else {
            unrecognised.push(format!("{cfg_id} (no configuration has this id)"));
            continue;
        };
        bytes += item.text.len() as u64;
        if bytes > archive::MOST {
            return Err(Refusal::Told(
                codes::PARSING_DATA_FAILED,
                ArchiveError::TooLarge(archive::MOST).to_string(),
            ));
        }
        for (new, old) in [(data_id, &mut item.data_id), (group, &mut item.group)] {
            if !new.trim().is_empty() {
                *old = new.trim().to_owned();
            }
        }
        items.push(item);
    }
    // Syntax errors were reported when the originals were published.
    let taken = Taken { mistakes: Vec::new(), ..take_in(call, &to, items).await? };
    Ok(told(call, &to, CLONED, &taken, &unrecognised, &[])?)
}

/// Returns the configurations selected by `ids`, or else by the other parameters.
async fn selected(call: &Call<'_>) -> Result<Vec<ConfigKey>, ApiError> {
    if let Some(ids) = call.params.get("ids") {
        let ids = ask::ids(ids)?;
        let mut keys = call.app.configs.index().by_ids(&ids);
        keys.retain(|key| call.sees(key));
        return Ok(keys);
    }
    let text = |names: &[&str]| search::term(call, names);
    let search = Search {
        namespace: ask::namespace(call)?.to_owned(),
        data_id: Pattern::wild(text(&["dataId"])?),
        group: Pattern::wild(text(&["groupName", "group"])?),
        app: text(&["appName"])?.to_owned(),
        ..Search::default()
    };
    Ok(search::found(call, &search, search::ALL).await?.1.into_iter().map(|(key, _)| key).collect())
}

/// Streams an archive of the selected configurations.
pub(super) async fn export(call: &Call<'_>, style: Style) -> Outcome {
    let keys = selected(call).await?;
    let turn = slot_for(call, keys.iter())?;
    let (mut source, stream) = stream();
    let configs = call.app.configs.clone();
    let count = keys.len();
    // Ends when the connection or the store is closed.
    tokio::task::spawn_blocking(move || {
        let _turn = turn;
        match configs.write_out(keys, style, &mut source).and_then(|()| source.finish()) {
            Ok(()) => tracing::info!(count, "exported configurations"),
            Err(error) => tracing::warn!(%error, "failed to complete an export"),
        }
    });
    let name = format!("nacos_config_export_{}.zip", super::history::stamp(call.app.configs.clock.date()));
    Ok(reply::attachment(&name, stream))
}
