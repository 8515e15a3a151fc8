//! Prometheus HTTP service discovery, at Nacos's paths.
//!
//! Prometheus replaces its targets with every list, and keeps them after any other response. So a node that
//! may not know the instances responds with 503.

mod labels;
mod targets;

use super::call::Call;
use super::error::{ApiError, ErrorFormat};
use super::router::{ApiVersion, GET, HttpResult, RouteFamily, Table};
use super::{codes, long_reply};
use crate::naming::{PublishedServices, SortedKeys};
use http::StatusCode;
use muster_core::ServiceKey;
use muster_core::access::{Action, Principal};
use muster_core::base::ids::split_grouped;
use muster_protocols::async_handler;
use muster_protocols::http::accepts_gzip;
use percent_encoding::percent_decode_str;
use targets::TargetGroups;

const PLAIN: RouteFamily = RouteFamily::new(ApiVersion::V3, ErrorFormat::Text);

pub(super) fn routes(table: &mut Table<'_>) {
    for path in ["/prometheus", "/prometheus/namespaceId/*"] {
        table.read(PLAIN, GET, path, async_handler!(discover));
    }
}

/// The services that a path selects.
enum Scope {
    All,
    Namespace(String),
    /// A name in all groups, or `group@@name`.
    Service {
        namespace: String,
        name: String,
    },
}

impl Scope {
    fn parse(path: &str) -> Option<Self> {
        let decode = |segment: &str| {
            let text = percent_decode_str(segment).decode_utf8().ok()?;
            (!text.is_empty()).then(|| text.into_owned())
        };
        let segments: Vec<&str> = path.strip_suffix('/').unwrap_or(path).split('/').skip(2).collect();
        match segments[..] {
            [] => Some(Self::All),
            ["namespaceId", namespace] => Some(Self::Namespace(decode(namespace)?)),
            ["namespaceId", namespace, "service", name] => {
                Some(Self::Service { namespace: decode(namespace)?, name: decode(name)? })
            }
            _ => None,
        }
    }

    /// Returns the selected services that `principal` may read.
    fn select(&self, published: &PublishedServices, principal: &Principal) -> TargetGroups {
        let populated = |namespace: &str| published.index(namespace).with_instances;
        let all_in = |namespace: &String| populated(namespace).iter().cloned().collect::<Vec<_>>();
        let keys = match self {
            Self::All => published.namespaces().iter().flat_map(all_in).collect(),
            Self::Namespace(namespace) => all_in(namespace),
            Self::Service { namespace, name } => match split_grouped(name) {
                Some((group, name)) => vec![ServiceKey::new(namespace, group, name)],
                None => groups(&populated(namespace))
                    .map(|group| ServiceKey::new(namespace, group, name))
                    .collect(),
            },
        };
        let readable = keys.iter().filter(|key| principal.allows(Action::Read, &(*key).into()));
        TargetGroups(readable.filter_map(|key| Some(published.get(key)?.snapshot.clone())).collect())
    }
}

/// Returns the distinct groups of a namespace, without visiting each of its services.
fn groups(keys: &SortedKeys) -> impl Iterator<Item = &str> {
    std::iter::successors(keys.iter().next().map(ServiceKey::group), |group| {
        let next = keys.partition_point(|key| key.group() <= *group);
        keys.range(next..next + 1).next().map(ServiceKey::group)
    })
}

async fn discover(call: &Call<'_>) -> HttpResult {
    let scope = Scope::parse(call.path).ok_or_else(|| {
        let expected =
            "expected /prometheus, /prometheus/namespaceId/ID or /prometheus/namespaceId/ID/service/NAME";
        ApiError::coded(StatusCode::NOT_FOUND, codes::SERVER_ERROR, expected)
    })?;
    call.app.lists.ensure_all_current()?;
    let published = call.app.naming.published().clone();
    let caller = long_reply::caller(call);
    let principal = caller.principal.clone();
    let selected =
        call.app.lists.catalog().offload(&caller, move || scope.select(&published, &principal)).await;
    let groups = selected?;
    let count = groups.count();
    if count == 0 && awaits_registrations(call).await? {
        return Err(ApiError::unavailable(
            &"this node has just started and no ephemeral instance has registered yet; see \
              naming.restart-hold",
        ));
    }
    long_reply::json_with(call, count, groups, accepts_gzip(call.head)).await
}

/// Returns whether the node has just started and knows no ephemeral service, not even a last-known one.
async fn awaits_registrations(call: &Call<'_>) -> Result<bool, ApiError> {
    let is_held = call.app.naming.step(|naming, now| naming.is_in_restart_hold(now)).await;
    let is_held = is_held.map_err(|error| ApiError::unavailable(&error))?;
    Ok(is_held && !call.app.published().has_ephemeral())
}
