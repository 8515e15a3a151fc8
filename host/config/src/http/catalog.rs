//! `/v3/admin/muster/configs`: lists and searches the configurations of all namespaces, and compares two namespaces.

use super::lists::{is_large, send_json};
use super::{Call, ConfigHttpState, offload_if, search};
use muster_api::configs::{
    CompareConfigs, ComparedConfig, ComparedVersion, ConfigCatalog, ConfigComparison, ConfigLineMatch,
    ConfigSummary, FindConfigs,
};
use muster_core::access::Action;
use muster_core::config::{Config, ConfigKey, ConfigVersion, canonical_namespace};
use muster_core::validate;
use muster_protocols::async_handler;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::{HttpResult, HttpRoutes, V3};
use std::collections::BTreeMap;
use std::sync::Arc;

const DEFAULT_LIMIT: usize = 1_000;
const MAX_LIMIT: usize = 100_000;
/// Maximum number of configurations that a search finds by their content.
const MAX_CONTENT_MATCHES: usize = 500;

type Entry = (ConfigKey, Arc<Config>);

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    table.route::<FindConfigs>(V3, async_handler!(list));
    table.route::<CompareConfigs>(V3, async_handler!(compare));
}

fn summary((key, config): &Entry, line: Option<ConfigLineMatch>) -> Option<ConfigSummary> {
    let version = main_version(config)?;
    Some(ConfigSummary {
        id: config.id.to_string(),
        namespace_id: key.namespace().to_owned(),
        group_name: key.group().to_owned(),
        data_id: key.data_id().to_owned(),
        kind: version.kind.into(),
        modified: version.modified.0,
        user: version.user.clone(),
        app_name: version.app.clone(),
        betas: config.gray.len(),
        beta_only: config.formal.is_none(),
        line,
    })
}

/// Returns the version for all clients, or else a gray version.
fn main_version(config: &Config) -> Option<&ConfigVersion> {
    config.formal.as_ref().or_else(|| config.gray.values().next().map(|gray| &gray.version))
}

/// Returns whether a name, the application or a tag contains `term`, which is in lower case.
fn is_named((key, config): &Entry, term: &str) -> bool {
    let labels =
        main_version(config).into_iter().flat_map(|version| version.tags().iter().chain([&version.app]));
    let mut texts = [key.data_id(), key.group()].into_iter().chain(labels.map(|label| &**label));
    term.is_empty() || texts.any(|text| text.to_lowercase().contains(term))
}

fn namespace(text: &str) -> Result<String, ApiError> {
    validate::namespace(text)?;
    Ok(canonical_namespace(text).to_owned())
}

/// Returns the configurations that the caller may read, in one namespace or in all, sorted by key.
async fn readable(call: &Call<'_>, namespace: Option<String>) -> Result<Vec<Entry>, ApiError> {
    let (index, principal) = (Arc::clone(call.app.configs.index()), call.principal.clone());
    offload_if(is_large(index.len(), 0), move || {
        let mut all = index.find_all(|key| namespace.as_ref().is_none_or(|only| only == key.namespace()));
        all.retain(|(key, _)| principal.allows(Action::Read, &key.into()));
        all.sort_unstable_by(|(left, _), (right, _)| {
            (left.data_id(), left.group(), left.namespace()).cmp(&(
                right.data_id(),
                right.group(),
                right.namespace(),
            ))
        });
        all
    })
    .await
}

/// Lists the configurations whose name contains `q`, followed with `contents=true` by those whose content does.
async fn list(call: &Call<'_>) -> HttpResult {
    let request: FindConfigs = call.parse()?;
    let namespace = request.namespace_id.as_deref().map(namespace).transpose()?;
    let term = search::check_term(request.q.as_deref().unwrap_or_default(), &["q"])?.to_lowercase();
    let limit = request.limit.unwrap_or(DEFAULT_LIMIT);
    if limit > MAX_LIMIT {
        return Err(ApiError::illegal(format!("limit must be at most {MAX_LIMIT}")));
    }
    let in_contents = request.contents && !term.is_empty();
    let is_heavy = is_large(call.app.configs.index().len(), 0);
    let slot = if is_heavy { Some(call.app.large_lists.acquire(call).await?) } else { None };
    let all = readable(call, namespace).await?;
    let (mut lines, mut truncated) = (BTreeMap::new(), false);
    if in_contents {
        let is_scan = is_large(all.len(), search::content_bytes(&all));
        let _scan = if is_scan { Some(call.app.content_scans.acquire(call).await?) } else { None };
        lines = call.app.configs.find_lines(&all, &term, MAX_CONTENT_MATCHES + 1).await?;
        truncated = lines.len() > MAX_CONTENT_MATCHES && lines.pop_last().is_some();
    }
    send_json(slot, move || {
        let (named, others): (Vec<_>, Vec<_>) = (0..all.len()).partition(|at| is_named(&all[*at], &term));
        let found: Vec<_> =
            named.into_iter().chain(others.into_iter().filter(|at| lines.contains_key(at))).collect();
        let items = found.iter().take(limit).filter_map(|at| summary(&all[*at], lines.remove(at)));
        let (total, items) = (found.len(), items.collect());
        reply::enveloped(ConfigCatalog { total, truncated: truncated || total > limit, items })
    })
    .await
}

/// Compares the versions for all clients in two namespaces.
async fn compare(call: &Call<'_>) -> HttpResult {
    let request: CompareConfigs = call.parse()?;
    let (source, target) = (namespace(&request.namespace_id)?, namespace(&request.target_namespace_id)?);
    let is_heavy = is_large(call.app.configs.index().len(), 0);
    let slot = if is_heavy { Some(call.app.large_lists.acquire(call).await?) } else { None };
    let sides = [readable(call, Some(source.clone())).await?, readable(call, Some(target.clone())).await?];
    let principal = call.principal.clone();
    send_json(slot, move || {
        let mut pairs: BTreeMap<(&str, &str), [Option<ComparedVersion>; 2]> = BTreeMap::new();
        for (side, entries) in sides.iter().enumerate() {
            for (key, config) in entries {
                let Some(&ConfigVersion { md5, modified, .. }) = config.formal.as_ref() else { continue };
                pairs.entry((key.data_id(), key.group())).or_default()[side] = Some(ComparedVersion {
                    id: config.id.to_string(),
                    md5: md5.to_string(),
                    modified: modified.0,
                });
            }
        }
        let items = pairs.into_iter().map(|((data_id, group), [left, right])| {
            let may_read = |namespace: &str| {
                principal.allows(Action::Read, &(&ConfigKey::new(namespace, group, data_id)).into())
            };
            let status = match (&left, &right) {
                (Some(left), Some(right)) if left.md5 == right.md5 => ConfigComparison::Same,
                (Some(_), Some(_)) => ConfigComparison::Different,
                // A configuration that the caller may not read is unknown, not missing.
                _ if !(may_read(&source) && may_read(&target)) => ConfigComparison::Forbidden,
                (Some(_), None) => ConfigComparison::SourceOnly,
                (None, _) => ConfigComparison::TargetOnly,
            };
            ComparedConfig {
                group_name: group.to_owned(),
                data_id: data_id.to_owned(),
                status,
                source: left,
                target: right,
            }
        });
        reply::enveloped(items.collect::<Vec<_>>())
    })
    .await
}
