//! Namespace routes of all API versions. A namespace can be used without being declared, and is then listed
//! too.
//!
//! Source: Nacos `NamespaceController`, `NamespaceOperationService`.

use super::Call;
use super::{Centre, ask};
use ::http::{HeaderName, StatusCode};
use muster_core::access::{Place, Thing};
use muster_core::config::{Namespace, NamespaceAct, canonical_namespace};
use muster_core::ids::PUBLIC;
use muster_core::validate;
use muster_protocols::http::codes;
use muster_protocols::http::error::{ApiError, Dialect};
use muster_protocols::http::params::is_true;
use muster_protocols::http::reply;
use muster_protocols::http::router::{DELETE, Family, GET, Gate, Outcome, POST, PUT, Routes, Run, Version};
use muster_protocols::later;
use serde::Serialize;
use std::collections::BTreeMap;

const V1: Family = Family::new(Version::V1, Dialect::Text).behind(Gate::Console, "/v3/admin/core/namespace");
const V2: Family = Family { version: Version::V2, dialect: Dialect::Envelope, ..V1 };
const V3: Family = Family { version: Version::V3, gate: Gate::Open, ..V2 };

/// Reported quota of a namespace; not enforced. Source: Nacos `NamespaceOperationService`.
const QUOTA: u32 = 200;

pub(crate) fn routes(table: &mut Routes<'_, Centre>) {
    let path = "/v1/console/namespaces";
    table.read(V1, GET, path, Run::Now(v1_get));
    table.write(V1, POST, path, later!(v1_create));
    table.write(V1, PUT, path, later!(v1_update));
    table.write(V1, DELETE, path, later!(v1_delete));
    let later =
        [(V2, "/v2/console/namespace"), (V3, "/v3/admin/core/namespace"), (V3, "/v3/console/core/namespace")];
    for (family, path) in later {
        table.read(family, GET, path, Run::Now(get));
        table.write(family, POST, path, later!(create));
        table.write(family, PUT, path, later!(update));
        table.write(family, DELETE, path, later!(delete));
        table.read(family, GET, format!("{path}/list"), Run::Now(|call| reply::data(&all(call))));
    }
    table.read(
        V3,
        GET,
        "/v3/admin/core/namespace/check",
        Run::Now(|call| reply::data(&u8::from(exists(call)))),
    );
    table.read(V3, GET, "/v3/console/core/namespace/exist", Run::Now(|call| reply::data(&exists(call))));
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Shown {
    namespace: String,
    namespace_show_name: String,
    namespace_desc: String,
    quota: u32,
    config_count: usize,
    #[serde(rename = "type")]
    kind: u8,
}

/// Lists the default namespace (with an empty id in v1 and v2), followed by the declared and the implicitly
/// used ones.
fn all(call: &Call<'_>) -> Vec<Shown> {
    let (id, custom) = if call.version == Version::V3 { (PUBLIC, 1) } else { ("", 2) };
    let counts = call.app.configs.index().counts();
    let mut others: BTreeMap<String, Namespace> = call.app.configs.namespaces().into_iter().collect();
    let used = (call.app.used)();
    for used in used.iter().chain(counts.keys()).filter(|used| *used != PUBLIC) {
        let undeclared = || Namespace { name: used.as_str().into(), description: None };
        others.entry(used.clone()).or_insert_with(undeclared);
    }
    let shown = |id: &str, key: &str, kind, Namespace { name, description }: Namespace| Shown {
        namespace: id.to_owned(),
        namespace_show_name: name.into(),
        namespace_desc: description.map_or_else(String::new, String::from),
        quota: QUOTA,
        config_count: counts.get(key).copied().unwrap_or_default(),
        kind,
    };
    let public = Namespace { name: PUBLIC.into(), description: Some("Default Namespace".into()) };
    let others = others.into_iter().map(|(id, namespace)| shown(&id, &id, custom, namespace));
    let mut all: Vec<Shown> = std::iter::once(shown(id, PUBLIC, 0, public)).chain(others).collect();
    all.retain(|shown| call.who.sees_namespace(canonical_namespace(&shown.namespace)));
    all
}

fn id<'c>(call: &'c Call<'_>) -> &'c str {
    call.params.get_any(&["namespaceId", "customNamespaceId", "namespace"]).unwrap_or_default()
}

/// Checks that the caller may change the namespace `id`.
fn authorize(call: &Call<'_>, id: &str) -> Result<(), ApiError> {
    call.allow(Place::own(Thing::Namespaces, canonical_namespace(id)))
}

/// Returns whether the namespace is declared or contains anything.
pub(super) fn is_used(call: &Call<'_>, id: &str) -> bool {
    id == PUBLIC
        || call.app.configs.namespaces().iter().any(|(known, _)| known == id)
        || call.app.configs.index().count_in(id) > 0
        || (call.app.used)().contains(id)
}

fn exists(call: &Call<'_>) -> bool {
    let id = id(call);
    let is_seen = !id.is_empty() && call.who.sees_namespace(id);
    is_seen && call.app.configs.namespaces().iter().any(|(known, _)| known == id)
}

fn find(call: &Call<'_>) -> Result<Shown, ApiError> {
    let wanted = canonical_namespace(id(call));
    let found = all(call).into_iter().find(|shown| canonical_namespace(&shown.namespace) == wanted);
    let missing =
        || ApiError::not_found(codes::NAMESPACE_NOT_EXIST, format!("namespaceId [ {wanted} ] not exist"));
    found.ok_or_else(missing)
}

fn get(call: &Call<'_>) -> Outcome {
    reply::data(&find(call)?)
}

/// Parses and validates the name and description of a namespace.
fn said(call: &Call<'_>) -> Result<Namespace, ApiError> {
    ask::guards(call)?.refuse_rest("a change of a namespace")?;
    let missing =
        || ApiError::refused(codes::PARAMETER_MISSING, "required parameter 'namespaceName' is missing");
    let name = call.params.get_any(&["namespaceName", "namespaceShowName"]).ok_or_else(missing)?;
    validate::namespace_name(name).map_err(|_| {
        ApiError::refused(codes::ILLEGAL_NAMESPACE, format!("namespaceName [{name}] contains illegal char"))
    })?;
    let description = call.params.get("namespaceDesc");
    within(name, 128, "namespaceName")?;
    within(description.unwrap_or_default(), 256, "namespaceDesc")?;
    Ok(Namespace { name: name.into(), description: description.map(Into::into) })
}

fn within(text: &str, most: usize, name: &str) -> Result<(), ApiError> {
    if text.chars().count() <= most {
        return Ok(());
    }
    Err(ApiError::refused(codes::ILLEGAL_NAMESPACE, format!("too long {name}, over {most}")))
}

/// Returns the id for a new namespace, generating one if none is given.
fn new_id(call: &Call<'_>) -> Result<String, ApiError> {
    let id = id(call);
    if id.is_empty() {
        return Ok(uuid());
    }
    validate::namespace(id).map_err(|_| {
        ApiError::refused(codes::ILLEGAL_NAMESPACE, format!("namespaceId [{id}] mismatch the pattern"))
    })?;
    if canonical_namespace(id) == PUBLIC {
        let text = format!("namespaceId [{id}] is default namespace id and already exist.");
        return Err(ApiError::refused(codes::NAMESPACE_ALREADY_EXIST, text));
    }
    Ok(id.to_owned())
}

/// Generates a random UUID, as Nacos does.
fn uuid() -> String {
    let mut bytes: [u8; 16] = rand::random();
    bytes[6] = bytes[6] & 0x0F | 0x40;
    bytes[8] = bytes[8] & 0x3F | 0x80;
    let hex = hex::encode(bytes);
    [&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-")
}

async fn declare(call: &Call<'_>) -> Result<(), ApiError> {
    let (id, new) = (new_id(call)?, said(call)?);
    authorize(call, &id)?;
    if call.app.configs.namespace(id.clone(), NamespaceAct::Create(new)).await? {
        let text = format!("namespaceId [{id}] already exist.");
        return Err(ApiError::refused(codes::NAMESPACE_ALREADY_EXIST, text));
    }
    Ok(())
}

async fn create(call: &Call<'_>) -> Outcome {
    declare(call).await?;
    reply::data(&true)
}

async fn update(call: &Call<'_>) -> Outcome {
    authorize(call, id(call))?;
    call.app.configs.namespace(id(call).to_owned(), NamespaceAct::Update(said(call)?)).await?;
    reply::data(&true)
}

/// Deletes only the declaration. Any contents would remain, listed under the bare id, so that requires
/// `force=true`.
async fn undeclare(call: &Call<'_>) -> Result<(), ApiError> {
    ask::guards(call)?.refuse_rest("the deletion of a namespace")?;
    let id = id(call);
    authorize(call, id)?;
    let configs = call.app.configs.index().count_in(id);
    let has_services = (call.app.used)().contains(id);
    if (configs > 0 || has_services) && !call.params.get("force").is_some_and(is_true) {
        let services = if has_services { " and services" } else { "" };
        let text = format!(
            "namespace '{id}' still has {configs} configurations{services}: remove them first, or send force=true to delete \
             only its name and description"
        );
        return Err(ApiError::refused(codes::ILLEGAL_STATE, text));
    }
    Ok(call.app.configs.namespace(id.to_owned(), NamespaceAct::Delete).await.map(drop)?)
}

async fn delete(call: &Call<'_>) -> Outcome {
    undeclare(call).await?;
    reply::data(&true)
}

fn v1_get(call: &Call<'_>) -> Outcome {
    if call.params.get("show") == Some("all") {
        return reply::json(&find(call)?);
    }
    if call.params.get("checkNamespaceIdExist").is_some_and(is_true) {
        return reply::json(&exists(call));
    }
    reply::rest(&all(call))
}

/// The header that explains a v1 answer of `false`.
const REASON: HeaderName = HeaderName::from_static("muster-reason");

/// Returns `false` for a rejected request, as v1 does, with the reason in a header. Server errors remain
/// errors.
fn v1_done(done: Result<(), ApiError>) -> Outcome {
    match done {
        Ok(()) => reply::json(&true),
        Err(error) if error.status() == StatusCode::BAD_REQUEST => {
            let mut reply = reply::json(&false)?;
            reply.headers_mut().extend(ask::ascii_header(&error.text()).map(|reason| (REASON, reason)));
            Ok(super::unchanged(reply))
        }
        Err(error) => Err(error),
    }
}

async fn v1_create(call: &Call<'_>) -> Outcome {
    call.params
        .raw("customNamespaceId")
        .ok_or_else(|| ApiError::missing_in_framework("customNamespaceId"))?;
    v1_done(declare(call).await)
}

async fn v1_update(call: &Call<'_>) -> Outcome {
    authorize(call, id(call))?;
    let new = match said(call) {
        Ok(new) => new,
        Err(error) => return v1_done(Err(error)),
    };
    call.app.configs.namespace(id(call).to_owned(), NamespaceAct::Update(new)).await?;
    reply::json(&true)
}

async fn v1_delete(call: &Call<'_>) -> Outcome {
    v1_done(undeclare(call).await)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_that_is_drawn_is_a_random_uuid() {
        let id = uuid();
        assert_eq!((id.len(), id.as_bytes()[14]), (36, b'4'), "{id}");
        assert_ne!(id, uuid());
        validate::namespace(&id).unwrap();
    }
}
