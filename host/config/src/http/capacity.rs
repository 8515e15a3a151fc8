//! `…/cs/capacity`: configuration quotas. Source: Nacos `CapacityController`, `CapacityControllerV3`.

use super::{Call, Centre};
use ::http::StatusCode;
use muster_core::access::{Place, Thing};
use muster_core::config::{Quota, Scope, canonical_namespace};
use muster_core::ids::PUBLIC;
use muster_core::validate;
use muster_protocols::http::error::{ApiError, Dialect};
use muster_protocols::http::reply;
use muster_protocols::http::router::{Family, GET, Gate, Outcome, POST, Routes, Run, Version};
use muster_protocols::later;
use serde_json::{Value, json};

const V1: Family = Family::new(Version::V1, Dialect::Rest).behind(Gate::Admin, "/v3/admin/cs/capacity");
const V3: Family = Family::new(Version::V3, Dialect::Envelope);

/// Returns the quota that is reported when none is set. Source: Nacos `PropertyUtil`.
const fn shown_quota(scope: &Scope) -> u64 {
    match scope {
        Scope::Cluster => 100_000,
        Scope::Group(_) | Scope::Namespace(_) => 200,
    }
}

/// Reported defaults of the other limits.
const MAX_SIZE: u64 = 102_400;
const MAX_AGGR_COUNT: u64 = 10_000;
const MAX_AGGR_SIZE: u64 = 1_024;

pub(super) fn routes(table: &mut Routes<'_, Centre>) {
    for (family, path) in [(V1, "/v1/cs/capacity"), (V3, "/v3/admin/cs/capacity")] {
        table.read(family, GET, path, Run::Now(get));
        table.write(family, POST, path, later!(set));
    }
}

/// Returns the requested scope, with the name and value of the parameter that selects it.
///
/// # Errors
/// Fails if no scope is given, or if the caller cannot see its namespace.
fn asked<'c>(call: &'c Call<'_>) -> Result<(Scope, &'static str, &'c str), ApiError> {
    let (scope, word, name) = named(call)?;
    let namespace = if let Scope::Namespace(namespace) = &scope { namespace } else { PUBLIC };
    call.allow(Place::own(Thing::Namespaces, namespace))?;
    Ok((scope, word, name))
}

fn named<'c>(call: &'c Call<'_>) -> Result<(Scope, &'static str, &'c str), ApiError> {
    let (of_group, of_namespace) = match call.version {
        Version::V3 => ("groupName", "namespaceId"),
        Version::V1 | Version::V2 => ("group", "tenant"),
    };
    // A blank group stands for the cluster.
    if let Some(group) = call.params.raw(of_group) {
        if group.is_empty() {
            return Ok((Scope::Cluster, of_group, group));
        }
        validate::group(group)?;
        return Ok((Scope::Group(group.to_owned()), of_group, group));
    }
    let both = || format!("The parameter {of_group} and {of_namespace} cannot be empty at the same time");
    let namespace = call.params.raw(of_namespace).ok_or_else(|| ApiError::illegal(both()))?;
    if namespace.is_empty() {
        return Err(ApiError::illegal(format!("{of_namespace} cannot be an empty string")));
    }
    validate::namespace(namespace)?;
    match canonical_namespace(namespace) {
        PUBLIC => Err(ApiError::illegal("quotas in the default namespace are set per group")),
        other => Ok((Scope::Namespace(other.to_owned()), of_namespace, namespace)),
    }
}

fn get(call: &Call<'_>) -> Outcome {
    let (scope, word, name) = asked(call)?;
    let (set, usage) = call.app.configs.index().quota(&scope);
    let or = |number: u64, default: u64| if number == 0 { default } else { number };
    let mut shown = json!({
        "id": "0",
        "quota": or(set.quota, shown_quota(&scope)),
        "usage": usage,
        "maxSize": or(set.max_size, MAX_SIZE),
        "maxAggrCount": or(set.max_aggr_count, MAX_AGGR_COUNT),
        "maxAggrSize": or(set.max_aggr_size, MAX_AGGR_SIZE),
        "gmtCreate": null,
        "gmtModified": null,
        word: name,
    });
    // Adds the enforced values to the Nacos fields.
    if set != Quota::default() {
        shown["set"] = json!({"quota": set.quota, "maxSize": set.max_size});
    }
    match call.version {
        Version::V3 => reply::data(&shown),
        Version::V1 | Version::V2 => reply::rest(&shown),
    }
}

async fn set(call: &Call<'_>) -> Outcome {
    super::ask::guards(call)?.refuse_rest("a change of quota")?;
    let (scope, word, name) = asked(call)?;
    if scope == Scope::Cluster {
        call.allow(Place::own(Thing::Namespaces, "*"))?;
    }
    let (before, _) = call.app.configs.index().quota(&scope);
    let given = |name: &str| call.params.number::<u64>(name);
    let (quota, max_size) = (given("quota")?, given("maxSize")?);
    let (max_aggr_count, max_aggr_size) = (given("maxAggrCount")?, given("maxAggrSize")?);
    if [quota, max_size, max_aggr_count, max_aggr_size].iter().all(Option::is_none) {
        let text =
            "The parameters quota, maxSize, maxAggrCount, maxAggrSize cannot be empty at the same time";
        return match call.version {
            Version::V3 => Err(ApiError::illegal(text)),
            Version::V1 | Version::V2 => told(StatusCode::BAD_REQUEST, text, false),
        };
    }
    let new = Quota {
        quota: quota.unwrap_or(before.quota),
        max_size: max_size.unwrap_or(before.max_size),
        max_aggr_count: max_aggr_count.unwrap_or(before.max_aggr_count),
        max_aggr_size: max_aggr_size.unwrap_or(before.max_aggr_size),
    };
    call.app.configs.set_quota(scope, (new != Quota::default()).then_some(new)).await?;
    match call.version {
        Version::V3 => reply::data(&true),
        Version::V1 | Version::V2 => {
            let text =
                format!("successfully updated the capacity information configuration of {word} to {name}");
            told(StatusCode::OK, &text, true)
        }
    }
}

fn told(status: StatusCode, message: &str, done: bool) -> Outcome {
    let told: Value = json!({"code": status.as_u16(), "message": message, "data": done});
    reply::json_with(status, &told)
}
