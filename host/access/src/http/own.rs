//! `/v3/admin/muster/access` and `/v3/admin/muster/audit`: routes without a Nacos equivalent.

use super::{ALL_USERS, Access, Call, user_place};
use crate::known::KEY;
use crate::users::{AccessError, NewKey};
use http::StatusCode;
use muster_core::Millis;
use muster_core::access::{ADMINISTRATOR, Action, Grant, Permission, Place, Right, Thing};
use muster_core::audit::Book;
use muster_protocols::access::Denied;
use muster_protocols::http::error::{ApiError, Dialect};
use muster_protocols::http::reply;
use muster_protocols::http::router::{DELETE, Family, GET, Outcome, POST, Routes, Version};
use muster_protocols::http::{Run, codes};
use muster_protocols::later;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const V3: Family = Family::new(Version::V3, Dialect::Envelope);

/// Maximum number of audit log entries in one response.
const MOST_ENTRIES: usize = 1_000;
const DAY: u64 = 24 * 3_600 * 1_000;

pub(super) fn routes(table: &mut Routes<'_, Access>) {
    let path = |end: &str| format!("/v3/admin/muster/access/{end}");
    table.open(V3, GET, path("file"), Run::Now(file));
    table.signed_in(V3, GET, path("me"), Run::Now(me));
    table.open(V3, GET, path("rights"), Run::Now(rights));
    table.read(V3, GET, path("check"), Run::Now(check));
    table.write(V3, POST, path("administrator"), later!(appoint, true));
    table.write(V3, DELETE, path("administrator"), later!(appoint, false));
    table.read(V3, GET, path("keys"), Run::Now(keys));
    table.write(V3, POST, path("key"), later!(create_key));
    table.write(V3, DELETE, path("key"), later!(delete_key));
    table.on(Thing::Audit).read(V3, GET, "/v3/admin/muster/audit", later!(audit));
}

/// Returns the paths of the credential files for the local CLI. The paths are not secret, as only the node's
/// OS user can read the files.
fn file(call: &Call<'_>) -> Outcome {
    if !call.is_local() {
        let text = "this route is only available on the node's own machine";
        return Err(ApiError::coded(StatusCode::FORBIDDEN, codes::ACCESS_DENIED, text));
    }
    let path = |name: &str| {
        let path = call.app.0.options.folder.join(name);
        std::path::absolute(&path).unwrap_or(path)
    };
    let (key, first) = (path(crate::files::COMMAND_LINE), path(crate::files::FIRST));
    reply::data(&json!({ "key": key, "first": if call.app.is_administrated() { None } else { Some(first) } }))
}

/// Lists the permission that each route and gRPC request requires.
fn rights(call: &Call<'_>) -> Outcome {
    let row = |method: &str, path: &str, right: Right| json!({"method": method, "path": path, "right": right.to_string()});
    let routes = call.router.declared().map(|(method, path, right)| row(method, path, right));
    let requests =
        call.app.0.requests.get().into_iter().flatten().map(|(name, right)| row("gRPC", name, *right));
    reply::data(&routes.chain(requests).collect::<Vec<Value>>())
}

/// Returns the caller's identity.
fn me(call: &Call<'_>) -> Outcome {
    reply::data(&json!({ "name": call.who.name(), "administrator": call.who.is_administrator() }))
}

/// Checks whether a user may perform an action, and reports the deciding permission.
fn check(call: &Call<'_>) -> Outcome {
    let (name, resource) = (call.params.required("user")?, call.params.required("resource")?);
    let action = match call.params.required("action")? {
        "r" | "read" => Action::Read,
        "w" | "write" => Action::Write,
        other => return Err(ApiError::illegal(format!("action must be read or write, not '{other}'"))),
    };
    let place = Place::parse(resource).ok_or_else(|| {
        ApiError::illegal(format!(
            "invalid resource '{resource}': expected NAMESPACE:GROUP:config/NAME, \
             NAMESPACE:GROUP:naming/NAME, or a path such as plugins/NAME"
        ))
    })?;
    call.allow(if name.starts_with(KEY) { ALL_USERS } else { user_place(name) })?;
    let known = &call.app.0.known;
    let Some(account) = known.account(name, call.app.0.clock.date()) else {
        if name.strip_prefix(KEY).is_some_and(|key| known.keys().contains_key(key)) {
            return reply::data(&json!({"allowed": false, "why": format!("{name} has expired"), "by": null}));
        }
        let text = format!("user {name} not found; for an API key, use key:NAME");
        return Err(ApiError::not_found(codes::RESOURCE_NOT_FOUND, text));
    };
    let who = call.app.who(account, None);
    let grant = who.decide(action, &place);
    let (why, by) = match grant {
        Some(Grant::Administrator) => (format!("{name} is an administrator"), None),
        Some(Grant::Permission(role, permission)) => {
            (format!("{role}: {permission}"), Some(json!({"role": role, "permission": permission})))
        }
        Some(Grant::Everybody) if who.anybody.with_logins_required().may(action, place.thing) => {
            ("everybody may: there is no administrator yet".into(), None)
        }
        Some(Grant::Everybody) => ("no login is required: access.clients is \"open\"".into(), None),
        None => (format!("{name} has no matching permission"), None),
    };
    reply::data(&json!({"allowed": grant.is_some(), "why": why, "by": by}))
}

/// Promotes a user to administrator, or demotes one.
async fn appoint(call: &Call<'_>, is_appointed: bool) -> Outcome {
    // Write permission on users would otherwise allow privilege escalation.
    if !call.who.is_administrator() {
        return Err(Denied::Forbidden.into());
    }
    let name = call.params.required("username")?;
    if is_appointed {
        if !call.app.is_administrated() {
            let text = "create the first administrator with `muster access bootstrap`";
            return Err(ApiError::illegal(text));
        }
        call.app.bind(ADMINISTRATOR, name).await?;
    } else {
        call.app.unbind(ADMINISTRATOR, Some(name)).await?;
    }
    Ok(reply::data_ok())
}

fn keys(call: &Call<'_>) -> Outcome {
    call.allow(ALL_USERS)?;
    let keys = call.app.0.known.keys();
    let shown = keys.into_values().map(|known| {
        json!({
            "name": known.name,
            "permissions": known.key.permissions,
            "created": known.key.created,
            "until": known.key.until,
        })
    });
    reply::data(&shown.collect::<Vec<Value>>())
}

/// Creates an API key and returns it, this once only. `permissions` is comma-separated: `dev:*:*=r,node/*=r`.
async fn create_key(call: &Call<'_>) -> Outcome {
    call.allow(ALL_USERS)?;
    let list = call.params.required("permissions")?;
    let permissions = list.split(',').map(str::trim).filter(|one| !one.is_empty()).map(|one| {
        let (resource, action) = one.rsplit_once('=').unwrap_or((one, ""));
        Permission::new(resource, action).map_err(AccessError::from)
    });
    let permissions: BTreeSet<Permission> = permissions.collect::<Result<_, _>>()?;
    for permission in &permissions {
        may_give(call, permission)?;
    }
    let days: Option<u64> = call.params.number("days")?;
    let until = days.map(|days| call.app.0.clock.date() + Millis(days.saturating_mul(DAY)));
    let name = call.params.required("name")?.to_owned();
    let key = call.app.create_key(NewKey { name, permissions, until }).await?;
    reply::data(&json!({ "key": key, "until": until }))
}

/// Prevents privilege escalation through API keys.
fn may_give(call: &Call<'_>, permission: &Permission) -> Result<(), ApiError> {
    if call.who.is_administrator() {
        return Ok(());
    }
    let text = format!("only an administrator can create an API key for {permission}");
    Err(ApiError::coded(StatusCode::FORBIDDEN, codes::ACCESS_DENIED, text))
}

async fn delete_key(call: &Call<'_>) -> Outcome {
    call.allow(ALL_USERS)?;
    call.app.delete_key(call.params.required("name")?).await?;
    Ok(reply::data_ok())
}

/// Returns audit log entries, or health transitions with `of=health`, newest first. `before` is an exclusive
/// upper bound on the entry number.
async fn audit(call: &Call<'_>) -> Outcome {
    let before = call.params.number("before")?.unwrap_or(u64::MAX);
    let size = call.params.number("size")?.unwrap_or(100).min(MOST_ENTRIES);
    let book = match call.params.get("of").filter(|of| !of.is_empty()) {
        None | Some("changes") => Book::Changes,
        Some("health") => Book::Health,
        Some(other) => {
            let text = format!("unknown log {other:?}: use of=changes (the default) or of=health");
            return Err(ApiError::refused(codes::PARAMETER_VALIDATE_ERROR, text));
        }
    };
    let entries = call
        .app
        .0
        .store
        .recorded_before(book, before, size)
        .await
        .map_err(|error| ApiError::internal(&error))?;
    let shown = entries.iter().map(|(number, entry)| {
        json!({
            "number": number,
            "at": entry.at,
            "by": entry.by.name,
            "from": entry.by.from,
            "note": entry.note,
            "altered": entry.altered,
            "more": entry.more,
        })
    });
    reply::data(&shown.collect::<Vec<Value>>())
}
