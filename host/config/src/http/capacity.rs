//! `…/cs/capacity`: configuration quotas. Source: Nacos `CapacityController`, `CapacityControllerV3`.

use super::{Call, ConfigHttpState};
use ::http::StatusCode;
use muster_api::namespaces::{Capacity, CapacityScope, EnforcedQuota, GetCapacity, SetCapacity};
use muster_core::access::{ResourceKind, ResourceRef};
use muster_core::base::ids::PUBLIC;
use muster_core::config::{Quota, QuotaScope, canonical_namespace};
use muster_core::model::name_rules::NameRules;
use muster_core::model::validate;
use muster_protocols::async_handler;
use muster_protocols::http::error::{ApiError, ErrorFormat};
use muster_protocols::http::reply;
use muster_protocols::http::router::{
    ApiVersion, CompatSwitch, GET, HttpResult, HttpRoutes, POST, RouteFamily, RouteHandler, V3,
};
use serde_json::{Value, json};

const V1: RouteFamily = RouteFamily::new(ApiVersion::V1, ErrorFormat::Rest)
    .with_switch(CompatSwitch::Admin, "/v3/admin/cs/capacity");

/// Returns the quota that is reported when none is set. Source: Nacos `PropertyUtil`.
const fn default_quota(scope: &QuotaScope) -> u64 {
    match scope {
        QuotaScope::Cluster => 100_000,
        QuotaScope::Group(_) | QuotaScope::Namespace(_) => 200,
    }
}

/// Reported defaults of the other limits.
const MAX_SIZE: u64 = 102_400;
const MAX_AGGR_COUNT: u64 = 10_000;
const MAX_AGGR_SIZE: u64 = 1_024;

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    table.read(V1, GET, "/v1/cs/capacity", RouteHandler::Immediate(get));
    table.write(V1, POST, "/v1/cs/capacity", async_handler!(set));
    table.route::<GetCapacity>(V3, RouteHandler::Immediate(get));
    table.route::<SetCapacity>(V3, async_handler!(set));
}

/// Returns the requested scope, with the name and value of the parameter that selects it.
///
/// # Errors
/// Fails if no scope is given, or if the caller cannot see its namespace.
fn authorized_scope<'c>(call: &'c Call<'_>) -> Result<(QuotaScope, &'static str, &'c str), ApiError> {
    let (scope, param, name) = parse_scope(call)?;
    let namespace = if let QuotaScope::Namespace(namespace) = &scope { namespace } else { PUBLIC };
    call.authorize(ResourceRef::global(ResourceKind::Namespaces, namespace))?;
    Ok((scope, param, name))
}

fn parse_scope<'c>(call: &'c Call<'_>) -> Result<(QuotaScope, &'static str, &'c str), ApiError> {
    let (group_param, namespace_param) = match call.version {
        ApiVersion::V3 => ("groupName", "namespaceId"),
        ApiVersion::V1 | ApiVersion::V2 => ("group", "tenant"),
    };
    // A blank group stands for the cluster.
    if let Some(group) = call.params.raw(group_param) {
        if group.is_empty() {
            return Ok((QuotaScope::Cluster, group_param, group));
        }
        NameRules::Relaxed.check(validate::group, group)?;
        return Ok((QuotaScope::Group(group.to_owned()), group_param, group));
    }
    let message =
        || format!("The parameter {group_param} and {namespace_param} cannot be empty at the same time");
    let namespace = call.params.raw(namespace_param).ok_or_else(|| ApiError::illegal(message()))?;
    if namespace.is_empty() {
        return Err(ApiError::illegal(format!("{namespace_param} cannot be an empty string")));
    }
    validate::namespace(namespace)?;
    match canonical_namespace(namespace) {
        PUBLIC => Err(ApiError::illegal("quotas in the default namespace are set per group")),
        other => Ok((QuotaScope::Namespace(other.to_owned()), namespace_param, namespace)),
    }
}

fn get(call: &Call<'_>) -> HttpResult {
    let (scope, param, name) = authorized_scope(call)?;
    let (configured, usage) = call.app.configs.index().quota(&scope);
    let or_default = |number: u64, default: u64| if number == 0 { default } else { number };
    let mut capacity = Capacity {
        scope: CapacityScope::default(),
        id: "0".into(),
        quota: or_default(configured.quota, default_quota(&scope)),
        usage,
        max_size: or_default(configured.max_size, MAX_SIZE),
        max_aggr_count: or_default(configured.max_aggr_count, MAX_AGGR_COUNT),
        max_aggr_size: or_default(configured.max_aggr_size, MAX_AGGR_SIZE),
        gmt_create: (),
        gmt_modified: (),
        set: (configured != Quota::default())
            .then_some(EnforcedQuota { quota: configured.quota, max_size: configured.max_size }),
    };
    if call.version != ApiVersion::V3 {
        let mut view = json!(capacity);
        view[param] = name.into();
        return reply::rest(&view);
    }
    match scope {
        QuotaScope::Namespace(_) => capacity.scope.namespace_id = Some(name.to_owned()),
        QuotaScope::Cluster | QuotaScope::Group(_) => capacity.scope.group_name = Some(name.to_owned()),
    }
    reply::data(&capacity)
}

async fn set(call: &Call<'_>) -> HttpResult {
    super::common::guards(call)?.reject_remaining("a change of quota")?;
    let (scope, param, name) = authorized_scope(call)?;
    if scope == QuotaScope::Cluster {
        call.authorize(ResourceRef::global(ResourceKind::Namespaces, "*"))?;
    }
    let (before, _) = call.app.configs.index().quota(&scope);
    let number = |name: &str| call.params.number::<u64>(name);
    let quota = number("quota")?;
    let max_size = number("maxSize")?;
    let max_aggr_count = number("maxAggrCount")?;
    let max_aggr_size = number("maxAggrSize")?;
    if [quota, max_size, max_aggr_count, max_aggr_size].iter().all(Option::is_none) {
        let text =
            "The parameters quota, maxSize, maxAggrCount, maxAggrSize cannot be empty at the same time";
        return match call.version {
            ApiVersion::V3 => Err(ApiError::illegal(text)),
            ApiVersion::V1 | ApiVersion::V2 => v1_result(StatusCode::BAD_REQUEST, text, false),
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
        ApiVersion::V3 => reply::data(&true),
        ApiVersion::V1 | ApiVersion::V2 => {
            let text =
                format!("successfully updated the capacity information configuration of {param} to {name}");
            v1_result(StatusCode::OK, &text, true)
        }
    }
}

fn v1_result(status: StatusCode, message: &str, success: bool) -> HttpResult {
    let body: Value = json!({"code": status.as_u16(), "message": message, "data": success});
    reply::json_with(status, &body)
}
