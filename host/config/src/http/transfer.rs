//! Export, import and clone.

use super::namespaces::is_used;
use super::terms::comment;
use super::{Call, common, offload_if, search, unchanged};
use crate::Author;
use crate::archive::{self, ArchiveError, ArchiveItem, MetadataFormat};
use crate::transfer::{ConflictPolicy, ImportError, ImportOptions, ImportSummary};
use ::http::StatusCode;
use muster_api::configs::{ImportReport, ImportedConfig, ImportedEntry};
use muster_api::reasons::{ErrorReason, HasReason};
use muster_core::access::{Action, ResourceKind};
use muster_core::config::{ConfigKey, ConfigSearch, WildcardPattern, canonical_namespace};
use muster_core::model::validate;
use muster_protocols::access::AccessDenied;
use muster_protocols::http::codes::{self, ResultCode};
use muster_protocols::http::error::ApiError;
use muster_protocols::http::params::BoolSyntax;
use muster_protocols::http::reply::{self, HttpResponse};
use muster_protocols::http::router::{ApiVersion, HttpResult};
use muster_protocols::http::stream::stream;
use muster_protocols::lenient;
use muster_protocols::slots::RequestSlot;
use serde::Deserialize;
use serde_json::json;
use std::collections::{HashMap, HashSet};

/// Source: Nacos `ConfigController`.
const IMPORTED: &str = "import success";
const CLONED: &str = "Clone Completed Successfully";

/// A transfer of at most this many bytes needs no slot.
/// An export of this size fits in the buffer of its stream.
const SMALL_TRANSFER_BYTES: u64 = 192 << 10;
/// Upper estimate of the bytes that a configuration adds to a transfer besides its content and key.
const ITEM_OVERHEAD_BYTES: u64 = 1 << 10;
/// Maximum number of configurations in one clone.
const MAX_CLONED: usize = 100_000;

/// Acquires a slot, unless the configurations of `keys` are few and small.
fn slot_for<'k>(
    call: &Call<'_>,
    keys: impl Iterator<Item = &'k ConfigKey>,
) -> Result<Option<RequestSlot>, ApiError> {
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
    is_large.then(|| search::acquire_scan_permit(call)).transpose()
}

fn reported_config(key: &ConfigKey, message: Option<String>) -> ImportedConfig {
    ImportedConfig {
        data_id: key.data_id().to_owned(),
        group: key.group().to_owned(),
        message,
        details: Vec::new(),
    }
}

fn reported_configs(keys: &[ConfigKey]) -> Vec<ImportedConfig> {
    keys.iter().map(|key| reported_config(key, None)).collect()
}

fn reported_entries(names: &[String]) -> Vec<ImportedEntry> {
    names.iter().map(|name| ImportedEntry { item_name: name.clone() }).collect()
}

fn report_response(
    call: &Call<'_>,
    destination: &ImportTarget<'_>,
    message: &str,
    summary: &ImportSummary,
    unrecognised: &[String],
    ignored: &[String],
) -> HttpResult {
    let warnings =
        summary.syntax_errors.iter().map(|(key, error)| reported_config(key, Some(error.to_string())));
    let planned = if destination.options.dry_run { summary.planned.as_slice() } else { &[] };
    let (overwritten, created): (Vec<_>, Vec<_>) =
        planned.iter().cloned().partition(|key| call.app.configs.index().has_formal(key));
    let with_details = |key: &ConfigKey| {
        let details = summary.details.get(key).filter(|_| call.may_read(key));
        ImportedConfig { details: details.cloned().unwrap_or_default(), ..reported_config(key, None) }
    };
    let report = ImportReport {
        create_data: reported_configs(&created),
        overwrite_data: overwritten.iter().map(with_details).collect(),
        // It would let a caller test guesses of a content that it may not read.
        preview: (destination.options.dry_run && overwritten.iter().all(|key| call.may_read(key)))
            .then(|| summary.preview.clone()),
        succ_count: summary.imported,
        proposal: summary.proposal.as_deref().map(Into::into),
        skip_count: Some(summary.skipped.len()),
        fail_data: reported_configs(&summary.failed),
        skip_data: reported_configs(&summary.skipped),
        unrecognized_count: Some(unrecognised.len()).filter(|count| *count > 0),
        unrecognized_data: reported_entries(unrecognised),
        ignored_data: reported_entries(ignored),
        syntax_data: warnings.collect(),
        validation_data: summary
            .findings
            .iter()
            .map(|(key, text)| reported_config(key, Some(text.clone())))
            .collect(),
    };
    let reply = match call.version {
        ApiVersion::V1 => reply::json(&json!({"code": 200, "message": message, "data": report})),
        ApiVersion::V2 | ApiVersion::V3 => reply::data(&report),
    };
    if destination.options.dry_run || summary.imported == 0 { reply.map(unchanged) } else { reply }
}

/// Why nothing was written.
enum ImportRejection {
    /// Sent with HTTP status 200, because clients read the code.
    Coded(ResultCode, String),
    Error(ApiError),
}

impl<E: Into<ApiError>> From<E> for ImportRejection {
    fn from(error: E) -> Self {
        Self::Error(error.into())
    }
}

fn into_response(outcome: Result<HttpResponse, ImportRejection>) -> HttpResult {
    match outcome {
        Ok(reply) => Ok(reply),
        Err(ImportRejection::Error(error)) => Err(error),
        Err(ImportRejection::Coded(code, reason)) => reply::result(
            StatusCode::OK,
            code,
            &format!("{}: {reason}", code.message),
            &ImportReport::default(),
        )
        .map(unchanged),
    }
}

/// Target namespace and options of an import.
struct ImportTarget<'c> {
    namespace: &'c str,
    options: ImportOptions,
    author: Author,
}

fn target<'c>(call: &'c Call<'_>) -> Result<ImportTarget<'c>, ImportRejection> {
    let names = ["targetNamespaceId", "namespaceId", "namespace", "tenant"];
    let namespace = call.params.get_any(&names).unwrap_or_default();
    validate::namespace(namespace)?;
    let namespace = canonical_namespace(namespace);
    // Before the existence check, whose error would reveal foreign namespaces.
    if !call.principal.allows_all(Action::Write, ResourceKind::Configs)
        && !call.principal.can_see_namespace(namespace)
    {
        return Err(AccessDenied::Forbidden.into());
    }
    if call.params.flag("createNamespace", BoolSyntax::Strict)? != Some(true) && !is_used(call, namespace) {
        let code = match call.version {
            ApiVersion::V1 => codes::NAMESPACE_MISSING,
            ApiVersion::V2 | ApiVersion::V3 => codes::NAMESPACE_NOT_EXIST,
        };
        return Err(ImportRejection::Coded(
            code,
            format!("'{namespace}': check the id, or send createNamespace=true (--create-namespace)"),
        ));
    }
    let policy = call.params.get("policy").map_or(Ok(ConflictPolicy::default()), str::parse);
    let policy = policy.map_err(|error| ApiError::illegal(error.to_string()))?;
    let propose = comment(call, "propose")?;
    if call.params.raw("propose").is_some() {
        // A note from an unset variable must not turn a proposal into a publish.
        propose.as_ref().ok_or_else(|| ApiError::illegal("propose is blank: send a note, or omit it"))?;
        call.principal.name().ok_or(AccessDenied::Unauthenticated)?;
    }
    let dry_run = common::guards(call)?.for_import()?;
    let previewed = call.params.raw("preview").map(str::to_owned);
    let options =
        ImportOptions { policy, dry_run, propose, keeps_valid: common::keeps_valid(call)?, previewed };
    Ok(ImportTarget { namespace, options, author: common::author(call) })
}

async fn import_items(
    call: &Call<'_>,
    destination: &ImportTarget<'_>,
    items: Vec<ArchiveItem>,
) -> Result<ImportSummary, ImportRejection> {
    for item in &items {
        call.authorize(&ConfigKey::new(destination.namespace, &item.group, &item.data_id))?;
    }
    match call
        .app
        .configs
        .import(destination.namespace, items, destination.options.clone(), &destination.author)
        .await
    {
        Ok(summary) => Ok(summary),
        Err(error @ ImportError::Invalid(_)) => {
            Err(ImportRejection::Coded(codes::DATA_VALIDATION_FAILED, error.to_string()))
        }
        Err(error @ ImportError::ApprovalRequired(_)) => {
            let refusal = ApiError::bad_request(codes::APPROVAL_REQUIRED, error.to_string());
            Err(refusal.with_reason(&ErrorReason::ImportNeedsApproval).into())
        }
        Err(error @ ImportError::ChangedSincePreview) => {
            Err(ApiError::coded(StatusCode::CONFLICT, codes::RESOURCE_CONFLICT, error.to_string()).into())
        }
        Err(ImportError::Change(error)) => Err(error.into()),
        Err(ImportError::Publish { name, published, total, error }) => {
            tracing::warn!(%error, name, published, total, "import stopped before completion");
            let cause = ApiError::from(*error);
            let text = format!(
                "the import stopped at {name} after publishing {published} of {total}: {}",
                cause.text()
            );
            let reason = ErrorReason::ImportStopped {
                config: name,
                published,
                total,
                cause: cause.reason().map(Box::new),
            };
            Err(ApiError::coded(cause.status(), codes::SERVER_ERROR, text).with_reason(&reason).into())
        }
    }
}

/// Imports an archive.
pub(super) async fn import(call: &Call<'_>) -> HttpResult {
    into_response(import_archive(call).await)
}

async fn import_archive(call: &Call<'_>) -> Result<HttpResponse, ImportRejection> {
    let destination = target(call)?;
    let missing = "send the archive as the file 'file' of a multipart/form-data body";
    let archive =
        call.file.clone().ok_or_else(|| ImportRejection::Coded(codes::DATA_EMPTY, missing.into()))?;
    // The unpacked size is not known in advance, so a small archive is tried without a slot first.
    let packed = archive.len() as u64;
    let small = archive.clone();
    let limit = SMALL_TRANSFER_BYTES.min(packed * archive::MAX_EXPANSION);
    let read = match packed {
        ..=SMALL_TRANSFER_BYTES => offload_if(true, move || archive::read_within(&small, limit)).await?,
        _ => Err(ArchiveError::TooLarge(limit)),
    };
    let (read, _slot) = match read {
        Err(ArchiveError::TooLarge(_)) => {
            let slot = search::acquire_scan_permit(call)?;
            offload_if(true, move || (archive::read(archive), Some(slot))).await?
        }
        read => (read, None),
    };
    let mut found = read.map_err(|error| {
        let code = match error {
            ArchiveError::Empty(_) => codes::DATA_EMPTY,
            ArchiveError::Metadata(..) => codes::METADATA_ILLEGAL,
            ArchiveError::TooLarge(_) | ArchiveError::Duplicate(_) | ArchiveError::Ambiguous { .. } => {
                codes::PARSING_DATA_FAILED
            }
        };
        ImportRejection::Coded(code, error.to_string())
    })?;
    // Many archives have no place for a description, so its absence removes none, as with tags.
    for item in &mut found.items {
        let key = ConfigKey::new(destination.namespace, &item.group, &item.data_id);
        common::keep_notes(call, &key, None, &mut item.metadata);
    }
    let summary = import_items(call, &destination, found.items).await?;
    Ok(report_response(call, &destination, IMPORTED, &summary, &found.unrecognised, &found.ignored)?)
}

/// A configuration to clone, with an optional new name.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[derive(Default)]
struct CloneSelection {
    #[serde(alias = "configId", deserialize_with = "lenient::text")]
    cfg_id: String,
    #[serde(alias = "targetDataId", deserialize_with = "lenient::text")]
    data_id: String,
    #[serde(alias = "targetGroupName", deserialize_with = "lenient::text")]
    group: String,
}

/// Copies configurations, including their tags, to another namespace or name (E019).
pub(super) async fn clone(call: &Call<'_>) -> HttpResult {
    into_response(clone_selected(call).await)
}

async fn clone_selected(call: &Call<'_>) -> Result<HttpResponse, ImportRejection> {
    // Counted before parsing, which takes 25 times the size of an empty item.
    if call.body.iter().filter(|byte| b"{[".contains(byte)).nth(MAX_CLONED + 1).is_some() {
        return Err(ApiError::illegal(format!(
            "a clone takes at most {MAX_CLONED} configurations: clone in parts"
        ))
        .into());
    }
    let selection: Vec<CloneSelection> = serde_json::from_slice(call.body).map_err(|error| {
        ApiError::illegal(format!(
            "the body must be a JSON list of {{\"cfgId\":…,\"dataId\":…,\"group\":…}}: {error}"
        ))
    })?;
    if selection.is_empty() {
        return Err(ImportRejection::Coded(
            codes::NO_SELECTED_CONFIG,
            "the list in the body is empty".into(),
        ));
    }
    let destination = target(call)?;
    let configs = &call.app.configs;
    let ids: HashSet<u64> =
        selection.iter().filter_map(|selection| selection.cfg_id.trim().parse().ok()).collect();
    let keys_by_id = configs.index().by_ids(&ids).into_iter();
    let keys_by_id: HashMap<String, ConfigKey> =
        keys_by_id.filter_map(|key| Some((configs.index().get(&key)?.id.to_string(), key))).collect();
    let sources = selection.iter().filter_map(|selection| keys_by_id.get(selection.cfg_id.trim()));
    let _slot = slot_for(call, sources.filter(|key| call.may_read(*key)))?;
    let mut items = Vec::new();
    let mut unrecognised = Vec::new();
    let mut bytes = 0;
    for CloneSelection { cfg_id, data_id, group } in selection {
        let item = match keys_by_id.get(cfg_id.trim()) {
            Some(key) if call.may_read(key) => configs.item(key).await?,
            Some(_) | None => None,
        };
        let Some(mut item) = item else {
            unrecognised.push(format!("{cfg_id} (no configuration has this id)"));
            continue;
        };
        bytes += item.content.len() as u64;
        if bytes > archive::MAX_UNPACKED_BYTES {
            return Err(ImportRejection::Coded(
                codes::PARSING_DATA_FAILED,
                ArchiveError::TooLarge(archive::MAX_UNPACKED_BYTES).to_string(),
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
    let summary =
        ImportSummary { syntax_errors: Vec::new(), ..import_items(call, &destination, items).await? };
    Ok(report_response(call, &destination, CLONED, &summary, &unrecognised, &[])?)
}

/// Returns the configurations selected by `ids`, or else by the other parameters.
async fn selected(call: &Call<'_>) -> Result<Vec<ConfigKey>, ApiError> {
    if let Some(ids) = call.params.get("ids") {
        let ids = common::ids(ids)?;
        let mut keys = call.app.configs.index().by_ids(&ids);
        keys.retain(|key| call.may_read(key));
        return Ok(keys);
    }
    let text = |names: &[&str]| search::term(call, names);
    let search = ConfigSearch {
        namespace: common::namespace(call)?.to_owned(),
        data_id: WildcardPattern::wildcard(text(&["dataId"])?),
        group: WildcardPattern::wildcard(text(&["groupName", "group"])?),
        app: text(&["appName"])?.to_owned(),
        ..ConfigSearch::default()
    };
    Ok(search::find_readable(call, &search, search::ALL).await?.1.into_iter().map(|(key, _)| key).collect())
}

/// Applies the parameter `secrets` to the selected `keys`. Returns whether secrets are exported.
fn choose_secrets(call: &Call<'_>, keys: &mut Vec<ConfigKey>) -> Result<bool, ApiError> {
    let configs = &call.app.configs;
    let sealed =
        |key: &ConfigKey| configs.index().get(key)?.formal.clone().filter(|formal| formal.seal.is_some());
    let secrets: Vec<_> = keys.iter().filter_map(|key| Some((key.clone(), sealed(key)?))).collect();
    match (call.params.get("secrets"), secrets.first()) {
        (None, None) => {}
        (None, Some((first, _))) => {
            let text = format!(
                "the selection has secrets ({}, such as {first}): send secrets=include (--secrets include) \
                 to export them in plain text, or secrets=skip to leave them out",
                secrets.len()
            );
            return Err(ApiError::bad_request(codes::SECRETS_CHOICE_REQUIRED, text));
        }
        (Some("skip"), _) => keys.retain(|key| sealed(key).is_none()),
        (Some("include"), _) => {
            // Once the archive is being sent, an error could only truncate it.
            let mut locked = secrets.iter().filter(|(_, version)| version.is_locked());
            return match locked.find_map(|(key, version)| Some((key, version.seal.as_ref()?))) {
                Some((key, seal)) => Err(configs.unreadable(key, seal).into()),
                None => Ok(true),
            };
        }
        (Some(_), _) => return Err(ApiError::illegal("secrets must be 'include' or 'skip'")),
    }
    Ok(false)
}

/// Streams an archive of the selected configurations.
pub(super) async fn export(call: &Call<'_>, format: MetadataFormat) -> HttpResult {
    let mut keys = selected(call).await?;
    let with_secrets = choose_secrets(call, &mut keys)?;
    let permit = slot_for(call, keys.iter())?;
    let (mut writer, stream) = stream();
    let configs = call.app.configs.clone();
    let count = keys.len();
    let is_secret = |key: &&ConfigKey| {
        configs.index().get(key).is_some_and(|one| one.formal.as_ref().is_some_and(|one| one.seal.is_some()))
    };
    let secrets: Vec<_> = keys.iter().filter(is_secret).collect();
    if let Some(first) = secrets.first() {
        let what = format!("exported secrets in plain text: {}, such as {first}", secrets.len());
        configs.store.audit_read(call.actor(), configs.clock.date(), &what).await;
    }
    // Ends when the connection or the store is closed.
    tokio::task::spawn_blocking(move || {
        let _turn_guard = permit;
        match configs.export(keys, format, with_secrets, &mut writer).and_then(|()| writer.finish()) {
            Ok(()) => tracing::info!(count, with_secrets, "exported configurations"),
            Err(error) => tracing::warn!(%error, "failed to complete an export"),
        }
    });
    let name =
        format!("nacos_config_export_{}.zip", super::history::timestamp(call.app.configs.clock.date()));
    Ok(reply::attachment(&name, stream))
}
