//! `/v3/admin/muster/configs`: searches the current and deleted configurations of all namespaces,
//! and compares two.

use super::filter::{ConfigFilter, description, namespace};
use super::lists::{is_large, send_compressible, send_json};
use super::{Call, ConfigHttpState, offload_if, search};
use crate::name_index::name_order;
use muster_api::configs::{
    CompareConfigs, ComparedConfig, ComparedVersion, ConfigCatalog, ConfigComparison, ConfigLineMatch,
    ConfigLines, ConfigSummary, DeletedConfig, DeletedConfigs, FindConfigLines, FindConfigs,
    ListDeletedConfigs,
};
use muster_core::access::{Action, ResourceKind};
use muster_core::config::{Config, ConfigKey, ConfigVersion};
use muster_protocols::async_handler;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply;
use muster_protocols::http::router::{HttpResult, HttpRoutes, V3};
use muster_raft::{DeletionFilter, Deletions};
use std::collections::BTreeMap;
use std::sync::Arc;

const DEFAULT_LIMIT: usize = 1_000;
const MAX_LIMIT: usize = 100_000;
/// Maximum number of configurations that a search finds by their content.
const MAX_CONTENT_MATCHES: usize = 500;
/// Maximum size of the lines that a search returns.
const MAX_LINE_BYTES: usize = 32 << 20;

type Entry = (ConfigKey, Arc<Config>);

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    table.route::<FindConfigs>(V3, async_handler!(list));
    table.route::<FindConfigLines>(V3, async_handler!(lines));
    table.route::<ListDeletedConfigs>(V3, async_handler!(list_deleted));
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
        tags: version.tags().to_vec(),
        description: description(version).map(Into::into),
        betas: config.gray.len(),
        beta_only: config.formal.is_none(),
        secret: config.is_secret(),
        line,
    })
}

/// Returns the version for all clients, or else a gray version.
fn main_version(config: &Config) -> Option<&ConfigVersion> {
    config.formal.as_ref().or_else(|| config.gray.values().next().map(|gray| &gray.version))
}

/// Returns the configurations that the caller may read and that satisfy `predicate`, in no order.
async fn readable(
    call: &Call<'_>,
    predicate: impl Fn(&ConfigKey, &ConfigVersion) -> bool + Send + 'static,
) -> Result<Vec<Entry>, ApiError> {
    let index = Arc::clone(call.app.configs.index());
    let principal = call.principal.clone();
    offload_if(is_large(index.len(), 0), move || {
        let mut all = index.find_all(|key| principal.allows(Action::Read, &key.into()));
        all.retain(|(key, config)| main_version(config).is_some_and(|version| predicate(key, version)));
        all
    })
    .await
}

fn sort_key((key, _): &Entry) -> (&str, &str, &str) {
    name_order(key)
}

fn limit(requested: Option<usize>) -> Result<usize, ApiError> {
    let limit = Some(requested.unwrap_or(DEFAULT_LIMIT)).filter(|limit| *limit <= MAX_LIMIT);
    limit.ok_or_else(|| ApiError::illegal(format!("limit must be at most {MAX_LIMIT}")))
}

/// Lists the configurations that `q` names, followed with `contents=true` by those whose content has it.
async fn list(call: &Call<'_>) -> HttpResult {
    let request: FindConfigs = call.parse()?;
    let filter = ConfigFilter::parse(request.filter)?;
    let limit = limit(request.limit)?;
    if filter.selects_whole_namespaces() && call.principal.allows_all(Action::Read, ResourceKind::Configs) {
        return list_first(call, filter.namespace, limit).await;
    }
    let in_contents = request.contents && !filter.term.is_empty();
    let is_heavy = is_large(call.app.configs.index().len(), 0);
    let slot = if is_heavy { Some(call.app.large_lists.acquire(call).await?) } else { None };
    let criteria = filter.clone();
    let mut all = readable(call, move |key, version| {
        criteria.selects(key, version) && (in_contents || criteria.is_named(key, version))
    })
    .await?;
    let mut lines = BTreeMap::new();
    let mut truncated = false;
    if in_contents {
        let is_scan = is_large(all.len(), search::content_bytes(&all));
        let _scan = if is_scan { Some(call.app.content_scans.acquire(call).await?) } else { None };
        // The order decides which matches are kept.
        all = offload_if(is_scan, move || {
            all.sort_unstable_by(|left, right| sort_key(left).cmp(&sort_key(right)));
            all
        })
        .await?;
        lines = call.app.configs.find_lines(&all, &filter.term, MAX_CONTENT_MATCHES + 1).await?;
        truncated = lines.len() > MAX_CONTENT_MATCHES && lines.pop_last().is_some();
    }
    send_compressible(call.head, slot, move || {
        let ranked = all.iter().enumerate().filter_map(|(at, entry)| {
            let is_named = !in_contents || filter.is_named(&entry.0, main_version(&entry.1)?);
            (is_named || lines.contains_key(&at)).then_some((!is_named, sort_key(entry), at))
        });
        let mut found: Vec<_> = ranked.collect();
        let total = found.len();
        if total > limit {
            found.select_nth_unstable(limit);
            found.truncate(limit);
        }
        found.sort_unstable();
        let items = found.iter().filter_map(|(.., at)| summary(&all[*at], lines.remove(at))).collect();
        reply::enveloped(ConfigCatalog { total, truncated: truncated || total > limit, items })
    })
    .await
}

async fn lines(call: &Call<'_>) -> HttpResult {
    let text =
        call.params.raw("text").filter(|text| !text.is_empty()).ok_or_else(|| ApiError::missing("text"))?;
    let text = search::check_term(text, &["text"])?.to_owned();
    let selection = search::parse_search(call, "blur")?;
    // Even small contents can have very many lines.
    let slot = call.app.content_scans.acquire(call).await?;
    let (_, all) = search::find_readable(call, &selection, search::ALL).await?;
    let found = call.app.configs.find_all_lines(&all, text, MAX_LINE_BYTES).await?.ok_or_else(|| {
        let mebibytes = MAX_LINE_BYTES >> 20;
        ApiError::illegal(format!(
            "the matching lines exceed {mebibytes} MiB: search for a longer text, or in one group"
        ))
    })?;
    send_json(Some(slot), move || {
        let describe = |(at, lines): (usize, _)| {
            let key = &all[at].0;
            ConfigLines { group_name: key.group().to_owned(), data_id: key.data_id().to_owned(), lines }
        };
        reply::enveloped(found.into_iter().map(describe).collect::<Vec<_>>())
    })
    .await
}

/// Lists the first configurations of one or all namespaces, without visiting the others.
async fn list_first(call: &Call<'_>, namespace: Option<String>, limit: usize) -> HttpResult {
    let index = Arc::clone(call.app.configs.index());
    let is_heavy = is_large(index.len().min(limit), 0);
    let slot = if is_heavy { Some(call.app.large_lists.acquire(call).await?) } else { None };
    send_compressible(call.head, slot, move || {
        let (total, keys) = index.names.first(namespace.as_deref(), limit);
        let entries = keys.into_iter().filter_map(|key| index.get(&key).map(|config| (key, config)));
        let items = entries.filter_map(|entry| summary(&entry, None)).collect();
        reply::enveloped(ConfigCatalog { total, truncated: total > limit, items })
    })
    .await
}

/// Lists the deleted configurations that the caller may read, newest first.
async fn list_deleted(call: &Call<'_>) -> HttpResult {
    let request: ListDeletedConfigs = call.parse()?;
    let filter = ConfigFilter::parse(request.filter)?;
    let limit = limit(request.limit)?;
    let slot = call.app.large_lists.acquire(call).await?;
    let namespace = filter.namespace.clone();
    let principal = call.principal.clone();
    let is_listed: DeletionFilter = Box::new(move |key, record| {
        filter.selects(key, &record.version)
            && filter.is_named(key, &record.version)
            && principal.allows(Action::Read, &key.into())
    });
    let Deletions { total, records } = call.app.configs.deletions(namespace, is_listed, limit).await?;
    send_json(Some(slot), move || {
        let items = records.into_iter().rev().map(|(number, (key, record))| DeletedConfig {
            record: number.to_string(),
            namespace_id: key.namespace().to_owned(),
            group_name: key.group().to_owned(),
            data_id: key.data_id().to_owned(),
            kind: record.version.kind.into(),
            deleted: record.at.0,
            user: record.user,
            tags: record.version.tags().to_vec(),
            description: description(&record.version).map(Into::into),
            app_name: record.version.app,
        });
        reply::enveloped(DeletedConfigs { total, truncated: total > limit, items: items.collect() })
    })
    .await
}

/// Compares the versions for all clients in two namespaces.
async fn compare(call: &Call<'_>) -> HttpResult {
    let request: CompareConfigs = call.parse()?;
    let source = namespace(&request.namespace_id)?;
    let target = namespace(&request.target_namespace_id)?;
    let is_heavy = is_large(call.app.configs.index().len(), 0);
    let slot = if is_heavy { Some(call.app.large_lists.acquire(call).await?) } else { None };
    let side = |namespace: String| readable(call, move |key, _| key.namespace() == namespace);
    let sides = [side(source.clone()).await?, side(target.clone()).await?];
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
