//! Namespace routes of all API versions. A namespace can be used without being declared, and is then listed
//! too.
//!
//! Source: Nacos `NamespaceController`, `NamespaceOperationService`.

use super::Call;
use super::{ConfigHttpState, common, with_console};
use ::http::{HeaderName, StatusCode};
use muster_api::common::FORCE_PARAMETER_HINT;
use muster_api::namespaces::{
    self as api, CheckNamespace, CreateNamespace, DeleteNamespace, GetNamespace, ListNamespaces,
    UpdateNamespace,
};
use muster_api::reasons::ErrorReason;
use muster_core::access::{ResourceKind, ResourceRef};
use muster_core::base::ids::PUBLIC;
use muster_core::config::{Namespace, NamespaceOp, canonical_namespace};
use muster_core::model::validate;
use muster_protocols::async_handler;
use muster_protocols::http::codes;
use muster_protocols::http::error::{ApiError, ErrorFormat};
use muster_protocols::http::params::is_true;
use muster_protocols::http::reply;
use muster_protocols::http::router::{
    ApiVersion, CompatSwitch, DELETE, GET, HttpResult, HttpRoutes, POST, PUT, RouteFamily, RouteHandler, V3,
};
use std::collections::BTreeMap;

const V1: RouteFamily = RouteFamily::new(ApiVersion::V1, ErrorFormat::Text)
    .with_switch(CompatSwitch::Console, "/v3/admin/core/namespace");
const V2: RouteFamily = RouteFamily { version: ApiVersion::V2, error_format: ErrorFormat::Envelope, ..V1 };

/// Reported quota of a namespace; not enforced. Source: Nacos `NamespaceOperationService`.
const QUOTA: u32 = 200;

pub(crate) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    let path = "/v1/console/namespaces";
    table.read(V1, GET, path, RouteHandler::Immediate(v1_get));
    table.write(V1, POST, path, async_handler!(v1_create));
    table.write(V1, PUT, path, async_handler!(v1_update));
    table.write(V1, DELETE, path, async_handler!(v1_delete));
    let path = "/v2/console/namespace";
    table.read(V2, GET, path, RouteHandler::Immediate(get));
    table.write(V2, POST, path, async_handler!(create));
    table.write(V2, PUT, path, async_handler!(update));
    table.write(V2, DELETE, path, async_handler!(delete));
    table.read(V2, GET, format!("{path}/list"), RouteHandler::Immediate(list));
    with_console::<GetNamespace>(table, V3, || RouteHandler::Immediate(get));
    with_console::<CreateNamespace>(table, V3, || async_handler!(create));
    with_console::<UpdateNamespace>(table, V3, || async_handler!(update));
    with_console::<DeleteNamespace>(table, V3, || async_handler!(delete));
    with_console::<ListNamespaces>(table, V3, || RouteHandler::Immediate(list));
    table.route::<CheckNamespace>(V3, RouteHandler::Immediate(|call| reply::data(&u8::from(exists(call)))));
    table.read(
        V3,
        GET,
        "/v3/console/core/namespace/exist",
        RouteHandler::Immediate(|call| reply::data(&exists(call))),
    );
}

/// Lists the default namespace (with an empty id in v1 and v2), followed by the declared and the implicitly
/// used ones.
fn all(call: &Call<'_>) -> Vec<api::Namespace> {
    let (id, custom) = if call.version == ApiVersion::V3 { (PUBLIC, 1) } else { ("", 2) };
    let counts = call.app.configs.index().counts();
    let mut others: BTreeMap<String, Namespace> = call.app.configs.namespaces().into_iter().collect();
    let used = call.app.services.namespaces();
    for used in used.iter().chain(counts.keys()).filter(|used| *used != PUBLIC) {
        let undeclared = || Namespace { name: used.as_str().into(), description: None };
        others.entry(used.clone()).or_insert_with(undeclared);
    }
    let view = |id: &str, key: &str, kind, Namespace { name, description }: Namespace| api::Namespace {
        id: id.to_owned(),
        name: name.into(),
        description: description.map_or_else(String::new, String::from),
        quota: QUOTA,
        config_count: counts.get(key).copied().unwrap_or_default(),
        kind,
    };
    let public = Namespace { name: PUBLIC.into(), description: Some("Default Namespace".into()) };
    let others = others.into_iter().map(|(id, namespace)| view(&id, &id, custom, namespace));
    let mut all: Vec<api::Namespace> = std::iter::once(view(id, PUBLIC, 0, public)).chain(others).collect();
    all.retain(|view| call.principal.can_see_namespace(canonical_namespace(&view.id)));
    all
}

fn id<'c>(call: &'c Call<'_>) -> &'c str {
    call.params.get_any(&["namespaceId", "customNamespaceId", "namespace"]).unwrap_or_default()
}

/// Checks that the caller may change the namespace `id`.
fn authorize(call: &Call<'_>, id: &str) -> Result<(), ApiError> {
    call.authorize(ResourceRef::global(ResourceKind::Namespaces, canonical_namespace(id)))
}

/// Returns whether the namespace is declared or contains anything.
pub(super) fn is_used(call: &Call<'_>, id: &str) -> bool {
    id == PUBLIC
        || call.app.configs.namespaces().iter().any(|(declared, _)| declared == id)
        || call.app.configs.index().count_in(id) > 0
        || call.app.services.namespaces().contains(id)
}

fn exists(call: &Call<'_>) -> bool {
    let id = id(call);
    let is_visible = !id.is_empty() && call.principal.can_see_namespace(id);
    is_visible && call.app.configs.namespaces().iter().any(|(declared, _)| declared == id)
}

fn find(call: &Call<'_>) -> Result<api::Namespace, ApiError> {
    let requested = canonical_namespace(id(call));
    let found = all(call).into_iter().find(|view| canonical_namespace(&view.id) == requested);
    let missing =
        || ApiError::not_found(codes::NAMESPACE_NOT_EXIST, format!("namespaceId [ {requested} ] not exist"));
    found.ok_or_else(missing)
}

fn list(call: &Call<'_>) -> HttpResult {
    reply::data(&all(call))
}

fn get(call: &Call<'_>) -> HttpResult {
    reply::data(&find(call)?)
}

/// Parses and validates the name and description of a namespace.
fn parse_namespace(call: &Call<'_>) -> Result<Namespace, ApiError> {
    common::guards(call)?.reject_remaining("a change of a namespace")?;
    let missing =
        || ApiError::bad_request(codes::PARAMETER_MISSING, "required parameter 'namespaceName' is missing");
    let name = call.params.get_any(&["namespaceName", "namespaceShowName"]).ok_or_else(missing)?;
    validate::namespace_name(name).map_err(|_| {
        ApiError::bad_request(
            codes::ILLEGAL_NAMESPACE,
            format!("namespaceName [{name}] contains illegal char"),
        )
    })?;
    let description = call.params.get("namespaceDesc");
    check_length(name, 128, "namespaceName")?;
    check_length(description.unwrap_or_default(), 256, "namespaceDesc")?;
    Ok(Namespace { name: name.into(), description: description.map(Into::into) })
}

fn check_length(text: &str, max: usize, name: &str) -> Result<(), ApiError> {
    if text.chars().count() <= max {
        return Ok(());
    }
    let reason = ErrorReason::ParameterTooLong { parameter: name.into(), max, relaxable: false };
    Err(ApiError::bad_request(codes::ILLEGAL_NAMESPACE, format!("too long {name}, over {max}"))
        .with_reason(&reason))
}

/// Returns the id for a new namespace, generating one if none is given.
fn new_id(call: &Call<'_>) -> Result<String, ApiError> {
    let id = id(call);
    if id.is_empty() {
        return Ok(uuid());
    }
    validate::namespace(id).map_err(|_| {
        ApiError::bad_request(codes::ILLEGAL_NAMESPACE, format!("namespaceId [{id}] mismatch the pattern"))
            .with_reason(&ErrorReason::InvalidNamespaceId { namespace: id.into() })
    })?;
    if canonical_namespace(id) == PUBLIC {
        let text = format!("namespaceId [{id}] is default namespace id and already exist.");
        let reason = ErrorReason::NamespaceExists { namespace: id.into() };
        return Err(ApiError::bad_request(codes::NAMESPACE_ALREADY_EXIST, text).with_reason(&reason));
    }
    Ok(id.to_owned())
}

/// Generates a random UUID, as Nacos does.
fn uuid() -> String {
    uuid::Builder::from_random_bytes(rand::random()).into_uuid().to_string()
}

async fn declare(call: &Call<'_>) -> Result<(), ApiError> {
    let id = new_id(call)?;
    let new = parse_namespace(call)?;
    authorize(call, &id)?;
    if call.app.configs.change_namespace(id.clone(), NamespaceOp::Create(new)).await? {
        let text = format!("namespaceId [{id}] already exist.");
        let reason = ErrorReason::NamespaceExists { namespace: id };
        return Err(ApiError::bad_request(codes::NAMESPACE_ALREADY_EXIST, text).with_reason(&reason));
    }
    Ok(())
}

async fn create(call: &Call<'_>) -> HttpResult {
    declare(call).await?;
    reply::data(&true)
}

async fn update(call: &Call<'_>) -> HttpResult {
    authorize(call, id(call))?;
    call.app
        .configs
        .change_namespace(id(call).to_owned(), NamespaceOp::Update(parse_namespace(call)?))
        .await?;
    reply::data(&true)
}

/// Deletes only the declaration. Any contents would remain, listed under the bare id, so that requires
/// `force=true`.
async fn undeclare(call: &Call<'_>) -> Result<(), ApiError> {
    common::guards(call)?.reject_remaining("the deletion of a namespace")?;
    let id = id(call);
    authorize(call, id)?;
    let admit = |key: &muster_core::config::ConfigKey| {
        call.app.configs.rules().approval.admit_delete(key, &call.principal)
    };
    let protected = call.app.configs.index().find_keys(id, 1, |key| admit(key).is_err());
    protected.iter().try_for_each(admit).map_err(crate::PublishError::from)?;
    let is_forced = call.params.get("force").is_some_and(is_true);
    if !is_forced && ensure_empty(call, id).await.is_err() {
        // Its contents may just have been removed through another member.
        call.app.configs.read_barrier_before_write().await.map_err(crate::PublishError::from)?;
        ensure_empty(call, id).await?;
    }
    if !is_forced && call.app.configs.index().proposals().has_waiting_in(id) {
        let text = format!(
            "namespace '{id}' still has waiting proposals, whose approval would bring it back: reject \
             them first"
        );
        return Err(ApiError::bad_request(codes::ILLEGAL_STATE, text));
    }
    let services = &call.app.services;
    let is_undeclared = canonical_namespace(id) != PUBLIC && !exists(call);
    if is_undeclared && (services.has_outages(id) || services.namespaces().contains(id)) {
        // The removal of its row is what ends the outages of its services at every member.
        let row = Namespace { name: id.into(), description: None };
        call.app.configs.change_namespace(id.to_owned(), NamespaceOp::Create(row)).await?;
    }
    Ok(call.app.configs.change_namespace(id.to_owned(), NamespaceOp::Delete).await.map(drop)?)
}

async fn ensure_empty(call: &Call<'_>, id: &str) -> Result<(), ApiError> {
    let services = call.app.services.count_lasting(id).await?;
    let counts = [(call.app.configs.index().count_in(id), "configuration"), (services, "service")];
    let present = counts.into_iter().filter(|(count, _)| *count > 0);
    let describe = |(count, noun)| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    let contents: Vec<_> = present.map(describe).collect();
    if contents.is_empty() {
        return Ok(());
    }
    // Nacos's lists do not show it.
    let unlisted = call.app.configs.index().find_gray_only(id, |key| call.may_read(key));
    let unlisted =
        unlisted.map(|key| format!(" ({}/{} has only a beta release)", key.group(), key.data_id()));
    let text = format!(
        "namespace '{id}' still has {}{}: remove them first, or {FORCE_PARAMETER_HINT} to delete only its \
         name and description",
        contents.join(" and "),
        unlisted.unwrap_or_default()
    );
    Err(ApiError::bad_request(codes::ILLEGAL_STATE, text))
}

async fn delete(call: &Call<'_>) -> HttpResult {
    undeclare(call).await?;
    reply::data(&true)
}

fn v1_get(call: &Call<'_>) -> HttpResult {
    if call.params.get("show") == Some("all") {
        return reply::json(&find(call)?);
    }
    if call.params.get("checkNamespaceIdExist").is_some_and(is_true) {
        return reply::json(&exists(call));
    }
    reply::rest(&all(call))
}

/// Header with the reason for a v1 response of `false`.
const REASON: HeaderName = HeaderName::from_static("muster-reason");

/// Returns `false` for a rejected request, as v1 does, with the reason in a header. Server errors remain
/// errors.
fn v1_result(result: Result<(), ApiError>) -> HttpResult {
    match result {
        Ok(()) => reply::json(&true),
        Err(error) if error.status() == StatusCode::BAD_REQUEST => {
            let mut reply = error.add_reason_to(reply::json(&false)?);
            reply.headers_mut().extend(common::ascii_header(&error.text()).map(|reason| (REASON, reason)));
            Ok(super::unchanged(reply))
        }
        Err(error) => Err(error),
    }
}

async fn v1_create(call: &Call<'_>) -> HttpResult {
    call.params
        .raw("customNamespaceId")
        .ok_or_else(|| ApiError::missing_in_framework("customNamespaceId"))?;
    v1_result(declare(call).await)
}

async fn v1_update(call: &Call<'_>) -> HttpResult {
    authorize(call, id(call))?;
    let new = match parse_namespace(call) {
        Ok(new) => new,
        Err(error) => return v1_result(Err(error)),
    };
    call.app.configs.change_namespace(id(call).to_owned(), NamespaceOp::Update(new)).await?;
    reply::json(&true)
}

async fn v1_delete(call: &Call<'_>) -> HttpResult {
    v1_result(undeclare(call).await)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generated_id_is_a_random_uuid() {
        let id = uuid();
        assert_eq!((id.len(), id.as_bytes()[14]), (36, b'4'), "{id}");
        assert_ne!(id, uuid());
        validate::namespace(&id).unwrap();
    }
}
