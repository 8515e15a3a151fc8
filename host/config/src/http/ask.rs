//! What a request asks for, and doing it.

use super::Call;
use crate::{Author, Found, Publication};
use ::http::{HeaderName, HeaderValue};
use muster_core::config::{ConfigKey, Given, GrayRule, Kind, Reader, canonical_namespace, listed};
use muster_core::validate;
use muster_protocols::http::codes;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::params::is_true;
use muster_protocols::http::reply::Reply;
use muster_protocols::http::router::{Outcome, Version};

/// The tag in the header of the request.
pub(super) fn tag<'c>(call: &'c Call<'_>) -> Option<&'c str> {
    let tag = call.head.headers.get(super::text::VIPSERVER_TAG).and_then(|value| value.to_str().ok());
    tag.map(str::trim).filter(|tag| !tag.is_empty())
}

/// What this generation calls the group.
pub(super) fn group_name(version: Version) -> &'static str {
    match version {
        Version::V1 | Version::V2 => "group",
        Version::V3 => "groupName",
    }
}

/// The namespace, whichever word the client has for it.
pub(super) fn namespace<'c>(call: &'c Call<'_>) -> Result<&'c str, ApiError> {
    let text = call.params.get_any(&["namespaceId", "tenant"]).unwrap_or_default();
    validate::namespace(text)?;
    Ok(canonical_namespace(text))
}

pub(super) fn missing(call: &Call<'_>, name: &'static str) -> ApiError {
    match call.version {
        Version::V1 => ApiError::missing_in_framework(name),
        Version::V2 | Version::V3 => ApiError::missing(name),
    }
}

/// The configuration that is named.
///
/// # Errors
/// Missing, or not a name; or nothing that whoever asks may read, or write where that is asked for.
pub(super) fn key(call: &Call<'_>) -> Result<ConfigKey, ApiError> {
    let group = group_name(call.version);
    let data_id = call.params.get("dataId").ok_or_else(|| missing(call, "dataId"))?;
    let group = call.params.get(group).ok_or_else(|| missing(call, group))?;
    validate::data_id(data_id)?;
    validate::group(group)?;
    let key = ConfigKey::new(namespace(call)?, group, data_id);
    call.allow(&key)?;
    Ok(key)
}

/// Who changes something: who he is, or whom he says he is where nobody has to show it.
pub(super) fn author(call: &Call<'_>) -> Author {
    let user = call.who.name().or_else(|| call.params.get_any(&["src_user", "srcUser", "username"]));
    Author::new(user, &call.client())
}

/// Publishes what the request holds, and says in a header of `answer` what is wrong with the text.
pub(super) async fn publish(call: &Call<'_>, mut answer: Reply) -> Outcome {
    if call.file.is_some() {
        return Err(ApiError::illegal("a text is sent as the ordinary field 'content', not as a file"));
    }
    let key = key(call)?;
    let text = call.params.raw("content").ok_or_else(|| missing(call, "content"))?;
    let header = |name: &str| call.head.headers.get(name).and_then(|value| value.to_str().ok());
    let tag = call.params.get("tag").map(|tag| GrayRule::Tag(tag.into()));
    let boxed = |name: &str| call.params.raw(name).map(Into::into);
    let tags = call.params.raw("config_tags").or_else(|| call.params.raw("configTags"));
    let given = Given {
        kind: kind(call.params.get("type"), &key),
        app: boxed("appName"),
        tags: tags.map(listed),
        description: boxed("desc"),
        usage: boxed("use"),
        effect: boxed("effect"),
        schema: boxed("schema"),
        encrypted_key: boxed("encryptedDataKey").unwrap_or_default(),
    };
    let labels = call.params.get("grayLabels").map(gray_labels).transpose();
    let labels = labels
        .map_err(|error| ApiError::refused(codes::CONFIG_GRAY_RULE_FORMAT_INVALID, error.to_string()))?;
    let gray = header("betaips").and_then(GrayRule::beta).or(tag).or(labels);
    let only_if = header("casmd5").map(str::trim).filter(|md5| !md5.is_empty()).map(str::to_owned);
    let publication = Publication { key, text: text.to_owned(), given, gray, only_if };
    if let Some(mistake) = call.app.configs.publish(publication, author(call)).await? {
        let text: String =
            mistake.to_string().chars().map(|c| if c.is_ascii_graphic() { c } else { ' ' }).collect();
        answer.headers_mut().extend(HeaderValue::try_from(text).map(|text| (MISTAKE, text)));
    }
    Ok(answer)
}

/// Says where a text that was published cannot be read.
const MISTAKE: HeaderName = HeaderName::from_static("muster-syntax");

/// The type that is named, or that the ending of the data id says. A word that is none means text (C-017).
pub(crate) fn kind(word: Option<&str>, key: &ConfigKey) -> Option<Kind> {
    match word {
        Some(word) => Some(Kind::of(word).unwrap_or_default()),
        None => Kind::of_name(key.data_id()),
    }
}

/// A list of labels that is none.
#[derive(Debug, thiserror::Error)]
#[error("grayLabels is a list such as region=eu,zone=a")]
pub(crate) struct NoLabels;

/// Whom a version for some labels is for.
pub(crate) fn gray_labels(list: &str) -> Result<GrayRule, NoLabels> {
    GrayRule::labels(list).ok_or(NoLabels)
}

/// Removes what is named: a gray version by its name or its tag, or the formal one.
pub(super) async fn remove(call: &Call<'_>) -> Result<(), ApiError> {
    let of_tag = |tag: &str| GrayRule::Tag(tag.strip_prefix("tag_").unwrap_or(tag).into()).name();
    let gray = call.params.get("grayName").map(str::to_owned).or_else(|| call.params.get("tag").map(of_tag));
    Ok(call.app.configs.remove(key(call)?, gray, author(call)).await?)
}

/// Removes those with the ids that are listed; ids that are none are passed over.
pub(super) async fn remove_listed(call: &Call<'_>) -> Result<(), ApiError> {
    let ids = call.params.get("ids").ok_or_else(|| missing(call, "ids"))?;
    let ids = ids.split(',').filter_map(|id| id.trim().parse().ok()).collect();
    let keys = call.app.configs.index().by_ids(&ids);
    keys.iter().try_for_each(|key| call.allow(key))?;
    for key in keys {
        call.app.configs.remove(key, None, author(call)).await?;
    }
    Ok(())
}

/// Reads are of what this node has, which may be a moment behind the others; with `consistency=strong` they are not.
pub(super) async fn fresh(call: &Call<'_>) -> Result<(), ApiError> {
    match call.params.get("consistency") {
        None | Some("default") => Ok(()),
        Some("strong") => call.app.configs.fresh().await.map_err(|error| ApiError::unavailable(&error)),
        Some(other) => Err(ApiError::illegal(format!("consistency is 'strong' or 'default', not '{other}'"))),
    }
}

/// What the client sees of the configuration that it names, where that is in memory; else [`read`] has to be asked.
pub(super) fn at_hand(call: &Call<'_>) -> Result<Option<Option<Found>>, ApiError> {
    if call.params.get("consistency").is_some() {
        return Ok(None);
    }
    // Only gray versions ask who reads, and few configurations have any.
    Ok(call.app.configs.at_hand(&key(call)?, |config| {
        let ip = if config.gray.is_empty() { String::new() } else { call.client() };
        crate::visible(config, reader(call, &ip))
    }))
}

/// What the client sees of the configuration that it names.
pub(super) async fn read(call: &Call<'_>) -> Result<Option<Found>, ApiError> {
    fresh(call).await?;
    let (key, ip) = (key(call)?, call.client());
    Ok(call.app.configs.read(&key, reader(call, &ip)).await?)
}

fn reader<'c>(call: &'c Call<'_>, ip: &'c str) -> Reader<'c> {
    Reader { ip, tag: tag(call), wanted_tag: call.params.get("tag"), labels: None }
}

/// Whether the parameter `name` says yes.
pub(super) fn says(call: &Call<'_>, name: &str) -> bool {
    call.params.get(name).is_some_and(is_true)
}
