//! Request parsing and operations shared by all API versions.

use super::Call;
use crate::admission::{Purpose, Run};
use crate::change::{Change, Edit};
use crate::error::summarise_findings;
use crate::guards::{GuardError, WriteGuards};
use crate::transfer::CONCURRENT_COMMITS;
use crate::{Author, LoadedVersion, Publication, PublishWarnings, version_of};
use ::http::{HeaderName, HeaderValue};
use futures_util::future::join_all;
use muster_api::headers::ROLLBACK_HEADER;
use muster_core::access::{AccessRequirement, Action, ResourceKind};
use muster_core::config::{
    BETA, ConfigKey, ConfigOp, ConfigReader, ConfigType, GrayRule, PublishMetadata, canonical_namespace,
    parse_tags,
};
use muster_core::model::name_rules::NameRules;
use muster_core::model::validate;
use muster_protocols::http::codes;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::header_text;
use muster_protocols::http::params::{BoolSyntax, is_true};
use muster_protocols::http::reply::HttpResponse;
use muster_protocols::http::router::{ApiVersion, HttpResult};
use muster_raft::AuditContext;
use std::collections::HashSet;

/// Returns the client's tag from the request header.
pub(super) fn tag<'c>(call: &'c Call<'_>) -> Option<&'c str> {
    header_text(&call.head.headers, super::content::VIPSERVER_TAG)
        .map(str::trim)
        .filter(|tag| !tag.is_empty())
}

/// Collects the guards of a write from the query, the form and the headers.
pub(super) fn guards<'c>(call: &'c Call<'_>) -> Result<WriteGuards<'c>, GuardError> {
    let params = call.params.pairs().map(|(name, value)| (name, value.as_bytes()));
    let headers = call.head.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
    WriteGuards::read(params.chain(headers))
}

/// Returns the name of the group parameter in this API version.
pub(super) fn group_param(version: ApiVersion) -> &'static str {
    match version {
        ApiVersion::V1 | ApiVersion::V2 => "group",
        ApiVersion::V3 => "groupName",
    }
}

const NAMESPACE_PARAMS: &[&str] = &["namespaceId", "tenant"];

/// Returns the namespace from `namespaceId` or `tenant`.
pub(super) fn namespace<'c>(call: &'c Call<'_>) -> Result<&'c str, ApiError> {
    let text = call.params.get_any(NAMESPACE_PARAMS).unwrap_or_default();
    validate::namespace(text)?;
    Ok(canonical_namespace(text))
}

pub(super) fn missing(call: &Call<'_>, name: &'static str) -> ApiError {
    match call.version {
        ApiVersion::V1 => ApiError::missing_in_framework(name),
        ApiVersion::V2 | ApiVersion::V3 => ApiError::missing(name),
    }
}

/// Returns the key of the requested configuration.
///
/// # Errors
/// Fails if the name is missing or invalid, or if the caller lacks the route's permission for it.
pub(super) fn key(call: &Call<'_>) -> Result<ConfigKey, ApiError> {
    let group = group_param(call.version);
    let data_id = call.params.get("dataId").ok_or_else(|| missing(call, "dataId"))?;
    let group = call.params.get(group).ok_or_else(|| missing(call, group))?;
    NameRules::Relaxed.config(group, data_id)?;
    let key = ConfigKey::new(namespace(call)?, group, data_id);
    call.authorize(&key)?;
    Ok(key)
}

/// Returns the author of a change: the authenticated user, or else the claimed name.
pub(super) fn author(call: &Call<'_>) -> Author {
    Author::of(&call.principal, call.params.get_any(&["src_user", "srcUser", "username"]), &call.client())
}

/// Publishes the request's content, and reports any syntax error in a header of `response`.
pub(super) async fn publish(call: &Call<'_>, response: HttpResponse) -> HttpResult {
    let change = Change { keeps_valid: keeps_valid(call)?, ..Edit::from(publication(call)?).into() };
    Ok(with_warning(response, apply_publish(call, change).await?))
}

/// Returns whether the publisher asks not to replace a content that parses by one that does not.
pub(super) fn keeps_valid(call: &Call<'_>) -> Result<bool, ApiError> {
    Ok(call.params.flag("keepValid", BoolSyntax::Strict)? == Some(true))
}

/// Applies a publish. With `skipIdentical=true`, one that changes nothing leaves no history record.
pub(super) async fn apply_publish(call: &Call<'_>, change: Change) -> Result<PublishWarnings, ApiError> {
    let configs = &call.app.configs;
    if call.params.flag("skipIdentical", BoolSyntax::Strict)? == Some(true) {
        return Ok(noting_rollback(call, Box::pin(configs.apply_unless_stored(change, author(call)))).await?);
    }
    Ok(noting_rollback(call, Box::pin(configs.apply(change, author(call)))).await?)
}

/// Runs `write`. Its audit entry notes a rollback if the request says that it is one.
pub(super) async fn noting_rollback<F: Future>(call: &Call<'_>, write: F) -> F::Output {
    match call.header(ROLLBACK_HEADER).filter(|value| is_true(value)).and_then(|_| AuditContext::current()) {
        Some(context) => context.with_note("rollback").scope(write).await,
        None => write.await,
    }
}

/// Reads the parameters of a publish.
pub(super) fn publication(call: &Call<'_>) -> Result<Publication, ApiError> {
    if call.file.is_some() {
        return Err(ApiError::illegal("send the content as the ordinary field 'content', not as a file"));
    }
    let key = key(call)?;
    let text = call.params.raw("content").ok_or_else(|| missing(call, "content"))?;
    let (gray, cas_md5) = guards(call)?.for_publish()?;
    let boxed = |name: &str| call.params.raw(name).map(Into::into);
    let tags = call.params.raw("config_tags").or_else(|| call.params.raw("configTags"));
    let mut metadata = PublishMetadata {
        kind: kind(call.params.get("type"), &key),
        app: boxed("appName"),
        tags: tags.map(parse_tags),
        description: boxed("desc"),
        usage: boxed("use"),
        effect: boxed("effect"),
        schema: boxed("schema"),
        encrypted_key: boxed("encryptedDataKey").unwrap_or_default(),
        ..PublishMetadata::default()
    };
    if call.params.flag("keepNotes", BoolSyntax::Strict)? == Some(true) {
        keep_notes(call, &key, gray.as_ref(), &mut metadata);
    }
    Ok(Publication { key, content: text.to_owned(), metadata, gray, cas_md5 })
}

/// Gives `metadata` the stored values of the fields that a publish would clear.
pub(super) fn keep_notes(
    call: &Call<'_>,
    key: &ConfigKey,
    gray: Option<&GrayRule>,
    metadata: &mut PublishMetadata,
) {
    let config = call.app.configs.index().get(key);
    let version = gray.map(GrayRule::name).unwrap_or_default();
    if let Some(notes) =
        config.as_deref().and_then(|config| version_of(config, &version)?.annotations.clone())
    {
        metadata.description = metadata.description.take().or(notes.description);
        metadata.usage = metadata.usage.take().or(notes.usage);
        metadata.effect = metadata.effect.take().or(notes.effect);
        metadata.schema = metadata.schema.take().or(notes.schema);
    }
}

/// Reports the warnings of a publish in headers.
pub(super) fn with_warning(mut response: HttpResponse, warnings: PublishWarnings) -> HttpResponse {
    let syntax = warnings.syntax_error.map(|error| (SYNTAX_HEADER, error.to_string()));
    let findings =
        (!warnings.findings.is_empty()).then(|| (VALIDATION_HEADER, summarise_findings(&warnings.findings)));
    let headers = syntax.into_iter().chain(findings);
    response.headers_mut().extend(headers.filter_map(|(name, text)| Some((name, ascii_header(&text)?))));
    response
}

/// Converts a message to a header value, replacing everything but visible ASCII with spaces.
pub(super) fn ascii_header(message: &str) -> Option<HeaderValue> {
    let text: String = message.chars().map(|c| if c.is_ascii_graphic() { c } else { ' ' }).collect();
    HeaderValue::try_from(text).ok()
}

/// Response header that reports a syntax error in published content.
const SYNTAX_HEADER: HeaderName = HeaderName::from_static("muster-syntax");
/// Response header that reports the findings of validators.
const VALIDATION_HEADER: HeaderName = HeaderName::from_static("muster-validation");

/// Returns the given type, or infers it from the data id's extension. An unknown type means text (C017),
/// unless it is a known extension such as `yml` or `YAML`: as text, the content would escape its syntax
/// check.
pub(crate) fn kind(name: Option<&str>, key: &ConfigKey) -> Option<ConfigType> {
    match name {
        Some(name) => Some(ConfigType::from_extension(&format!(".{name}")).unwrap_or_default()),
        None => ConfigType::from_extension(key.data_id()),
    }
}

/// Deletes the gray version that the request selects, or else the formal version.
///
/// Deleting a version that does not exist succeeds, unless `mustExist=true`.
pub(super) async fn remove(call: &Call<'_>) -> Result<(), ApiError> {
    let key = key(call)?;
    let gray = guards(call)?.for_delete()?;
    let configs = &call.app.configs;
    if call.params.flag("purge", BoolSyntax::Strict)? == Some(true) {
        // The history is what lets an operator undo the mistakes of those who may write.
        call.require(AccessRequirement::Permission(Action::Write, ResourceKind::Members)).await?;
        if gray.is_some() {
            return Err(ApiError::illegal("purge removes a configuration, not one of its beta releases"));
        }
        return Ok(configs.purge(key, author(call)).await?);
    }
    if call.params.flag("mustExist", BoolSyntax::Strict)? == Some(true) {
        configs.read_barrier().await.map_err(super::barrier_error)?;
        let version = gray.as_deref().unwrap_or_default();
        if configs.index().get(&key).is_none_or(|config| version_of(&config, version).is_none()) {
            return Err(ApiError::not_found(codes::RESOURCE_NOT_FOUND, super::content::MISSING));
        }
    }
    Ok(configs.remove(key, gray, author(call)).await?)
}

/// Deletes the beta release.
pub(super) async fn stop_beta(call: &Call<'_>) -> Result<(), ApiError> {
    let key = key(call)?;
    if let Some(other) = guards(call)?.for_delete()?.filter(|name| name != BETA) {
        return Err(ApiError::illegal(format!("this route stops only the beta release, not {other:?}")));
    }
    Ok(call.app.configs.remove(key, Some(BETA.into()), author(call)).await?)
}

/// Parses the `ids` parameter.
pub(super) fn ids(list: &str) -> Result<HashSet<u64>, ApiError> {
    let ids: Result<_, _> =
        list.split(',').map(str::trim).filter(|id| !id.is_empty()).map(str::parse).collect();
    ids.map_err(|_| ApiError::illegal("ids must be a comma-separated list of numbers"))
}

/// Deletes the configurations with the listed ids. Like Nacos, it skips unknown ids, and those outside the
/// namespace that the request names.
pub(super) async fn remove_by_ids(call: &Call<'_>) -> Result<(), ApiError> {
    guards(call)?.reject_remaining("a deletion by ids")?;
    let ids = ids(call.params.get("ids").ok_or_else(|| missing(call, "ids"))?)?;
    let mut keys = call.app.configs.index().by_ids(&ids);
    if call.params.get_any(NAMESPACE_PARAMS).is_some() {
        let namespace = namespace(call)?;
        keys.retain(|key| key.namespace() == namespace);
    }
    keys.iter().try_for_each(|key| call.authorize(key))?;
    let edits = keys.into_iter().map(|key| Edit::new(key, ConfigOp::Remove { gray: None })).collect();
    let configs = &call.app.configs;
    let author = author(call);
    let admission =
        configs.admit(Change { edits, ..Change::default() }, &author, Purpose::ApplyEach, Run::Real).await?;
    let deletions: Vec<_> = admission.split().map(|(_, admitted)| admitted).collect::<Result<_, _>>()?;
    let mut pending = deletions.into_iter();
    while pending.len() > 0 {
        let batch =
            pending.by_ref().take(CONCURRENT_COMMITS).map(|admitted| configs.commit(admitted, &author));
        join_all(batch.collect::<Vec<_>>()).await.into_iter().collect::<Result<(), _>>()?;
    }
    Ok(())
}

/// Waits for a read barrier if `consistency=strong`. Other reads are local and may be slightly stale.
pub(super) async fn apply_consistency(call: &Call<'_>) -> Result<(), ApiError> {
    match call.params.get("consistency") {
        None | Some("default") => Ok(()),
        Some("strong") => call.app.configs.read_barrier().await.map_err(super::barrier_error),
        Some(other) => {
            Err(ApiError::illegal(format!("consistency must be 'strong' or 'default', not '{other}'")))
        }
    }
}

/// Returns the version visible to the client on a cache hit. On a miss, call [`read`].
pub(super) fn read_cached(call: &Call<'_>) -> Result<Option<Option<LoadedVersion>>, ApiError> {
    if call.params.get("consistency").is_some() {
        return Ok(None);
    }
    // Only gray versions depend on the client's address, and few configurations have any.
    Ok(call.app.configs.find_cached(&key(call)?, |config| {
        let ip = if config.gray.is_empty() { String::new() } else { call.client() };
        crate::visible(config, reader(call, &ip))
    }))
}

/// Returns the version of the requested configuration that is visible to the client.
pub(super) async fn read(call: &Call<'_>) -> Result<Option<LoadedVersion>, ApiError> {
    apply_consistency(call).await?;
    let key = key(call)?;
    let ip = call.client();
    Ok(call.app.configs.read(&key, reader(call, &ip)).await?)
}

fn reader<'c>(call: &'c Call<'_>, ip: &'c str) -> ConfigReader<'c> {
    ConfigReader { ip, tag: tag(call), required_tag: call.params.get("tag"), labels: None }
}

/// Returns whether the parameter `name` is `true`.
pub(super) fn is_set(call: &Call<'_>, name: &str) -> bool {
    call.params.get(name).is_some_and(is_true)
}
