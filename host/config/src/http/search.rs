//! Search and pagination of configurations.

use super::Call;
use super::common::{apply_consistency, group_param, missing, namespace};
use super::lists::is_large;
use super::offload_if;
use super::search_result::ConfigList;
use ::http::StatusCode;
use muster_core::access::{Action, ResourceKind, ResourceRef};
use muster_core::config::{Config, ConfigKey, ConfigSearch, ConfigType, WildcardPattern, split_list};
use muster_protocols::http::error::ApiError;
use muster_protocols::http::router::ApiVersion;
use muster_protocols::http::{self as forms, PageRequest, codes};
use muster_protocols::slots::RequestSlot;
use std::ops::Range;
use std::sync::Arc;

/// Maximum number of configurations per page. A larger page is rejected rather than truncated: Nacos has no
/// limit, so callers do not fetch a second page.
const MAX_PAGE_SIZE: usize = 100_000;
/// Maximum total size of the contents in a page.
const MAX_PAGE_CONTENT_BYTES: u64 = 64 << 20;

/// Maximum length of a search parameter, in bytes.
const MAX_TERM_BYTES: usize = 4 << 10;
/// Searches that visit more configurations run on a blocking thread.
const MAX_INLINE_VISITS: usize = 1_000;
/// All positions of a list.
pub(super) const ALL: Range<usize> = 0..usize::MAX;

type Matches = Vec<(ConfigKey, Arc<Config>)>;

/// Returns the search parameter with one of `names`, or an empty string.
pub(super) fn term<'c>(call: &'c Call<'_>, names: &[&str]) -> Result<&'c str, ApiError> {
    check_term(call.params.get_any(names).unwrap_or_default(), names)
}

/// Rejects a search term that is too long. `names` are those of its parameter.
pub(super) fn check_term<'t>(text: &'t str, names: &[&str]) -> Result<&'t str, ApiError> {
    if text.len() > MAX_TERM_BYTES {
        let name = names.join(" or ");
        return Err(ApiError::illegal(format!(
            "{name} is longer than {MAX_TERM_BYTES} bytes: search for a part of it"
        )));
    }
    Ok(text)
}

/// Parses the search parameters.
pub(super) fn parse_search(call: &Call<'_>, default: &str) -> Result<ConfigSearch, ApiError> {
    let exact = match call.params.or("search", default) {
        "accurate" => true,
        "blur" => false,
        other => {
            return Err(ApiError::illegal(format!("search must be 'accurate' or 'blur', not '{other}'")));
        }
    };
    let pattern = |name: &str| {
        term(call, &[name]).map(if exact { WildcardPattern::exact } else { WildcardPattern::wildcard })
    };
    let kinds = split_list(term(call, if call.version == ApiVersion::V3 { &["type"] } else { &["types"] })?);
    Ok(ConfigSearch {
        namespace: namespace(call)?.to_owned(),
        data_id: pattern("dataId")?,
        group: pattern(group_param(call.version))?,
        app: term(call, &["appName"])?.to_owned(),
        tags: split_list(term(call, &["config_tags", "configTags"])?).into_iter().map(String::from).collect(),
        kinds: kinds.iter().map(|name| ConfigType::from_name(name).unwrap_or_default()).collect(),
    })
}

/// Returns how many matches of `search` the caller may see, and those at the positions `range`.
///
/// Only its namespace is visited; without a filter or narrower permissions, only up to the end of `range`.
pub(super) async fn find_readable(
    call: &Call<'_>,
    search: &ConfigSearch,
    range: Range<usize>,
) -> Result<(usize, Matches), ApiError> {
    let index = Arc::clone(call.app.configs.index());
    let search = search.clone();
    let principal = call.principal.clone();
    let everything =
        ResourceRef { kind: ResourceKind::Configs, namespace: &search.namespace, group: "*", name: "*" };
    let matches_all = search.is_unfiltered() && call.may_read(everything);
    let visits = index.count_in(&search.namespace).min(if matches_all { range.end } else { usize::MAX });
    let find = move || {
        if matches_all {
            return index.list(&search.namespace, range);
        }
        let mut all = index.list_matching(&search.namespace, |key| search.matches_name(key));
        all.retain(|(key, config)| {
            search.matches(key, config) && principal.allows(Action::Read, &key.into())
        });
        paginate(all, range)
    };
    offload_if(visits > MAX_INLINE_VISITS, find).await
}

fn paginate(all: Matches, range: Range<usize>) -> (usize, Matches) {
    (all.len(), all.iter().skip(range.start).take(range.len()).cloned().collect())
}

/// Returns the size of the formal contents of `configs`.
pub(super) fn content_bytes(configs: &[(ConfigKey, Arc<Config>)]) -> u64 {
    configs.iter().filter_map(|(_, config)| Some(config.formal.as_ref()?.size)).sum()
}

/// Acquires a slot for reading many contents. Hold it for the duration of the scan.
pub(super) fn acquire_scan_permit(call: &Call<'_>) -> Result<RequestSlot, ApiError> {
    let text = "too many concurrent content scans: server limit match. Try again in a moment.";
    let busy = || ApiError::coded(StatusCode::SERVICE_UNAVAILABLE, codes::SERVER_ERROR, text);
    call.app.content_scans.try_acquire(call).ok_or_else(busy)
}

/// Searches in the requested mode, or else in `default`. Also searches the contents if requested.
pub(super) async fn list(
    call: &Call<'_>,
    default: &str,
    page: PageRequest,
    with_content: bool,
) -> Result<ConfigList, ApiError> {
    let search = parse_search(call, default)?;
    apply_consistency(call).await?;
    let detail =
        if call.version == ApiVersion::V1 { "" } else { term(call, &["config_detail", "configDetail"])? };
    let detail = Some(detail).filter(|detail| !detail.is_empty());
    gather(call, (&search, detail), Some(page), with_content).await
}

/// Lists all configurations of a namespace, without contents.
pub(super) async fn all(call: &Call<'_>) -> Result<ConfigList, ApiError> {
    let search = ConfigSearch { namespace: namespace(call)?.to_owned(), ..ConfigSearch::default() };
    gather(call, (&search, None), None, false).await
}

/// Returns one page, or all, of the matches of `search` whose content contains `detail`.
async fn gather(
    call: &Call<'_>,
    (search, detail): (&ConfigSearch, Option<&str>),
    requested_page: Option<PageRequest>,
    with_content: bool,
) -> Result<ConfigList, ApiError> {
    let configs = &call.app.configs;
    let permits = &call.app.large_lists;
    let page = requested_page.unwrap_or(PageRequest { number: 1, size: usize::MAX });
    let mut permit = None;
    let start = page.number.saturating_sub(1).saturating_mul(page.size);
    let range = start..start.saturating_add(page.size);
    let mut listed = loop {
        let (total, page_items) = match detail {
            None => find_readable(call, search, range.clone()).await?,
            Some(detail) => {
                let (count, all) = find_readable(call, search, ALL).await?;
                let _slot =
                    is_large(count, content_bytes(&all)).then(|| acquire_scan_permit(call)).transpose()?;
                paginate(
                    configs.filter_by_content(&all, WildcardPattern::wildcard(detail)).await?,
                    range.clone(),
                )
            }
        };
        let count = page_items.len();
        let bytes = if with_content { content_bytes(&page_items) } else { 0 };
        if requested_page.is_some() {
            check_page_size(count, bytes)?;
        }
        let needs_permit = is_large(count, bytes);
        if needs_permit && permit.is_none() {
            permit = permits.try_acquire(call);
        }
        if !needs_permit || permit.is_some() {
            let items = page_items.into_iter().map(|(key, config)| (key, config, None)).collect();
            break ConfigList { total, page, items, slot: permit };
        }
        // Release the results while waiting, and search again afterwards.
        drop(page_items);
        permit = Some(permits.acquire(call).await?);
    };
    if with_content {
        for (key, _, text) in listed.items.iter_mut().filter(|(_, config, _)| !config.is_secret()) {
            let loaded = configs.version(key, "").await?.filter(|loaded| !loaded.config().is_secret());
            *text = loaded.map(|loaded| loaded.content().clone());
        }
    }
    Ok(listed)
}

/// Rejects a page with too many configurations or too much content.
fn check_page_size(count: usize, bytes: u64) -> Result<(), ApiError> {
    let problem = match () {
        () if count > MAX_PAGE_SIZE => {
            format!("this page has {count} configurations, but the limit is {MAX_PAGE_SIZE}")
        }
        () if bytes > MAX_PAGE_CONTENT_BYTES => format!("the contents of this page total {bytes} bytes"),
        () => return Ok(()),
    };
    Err(ApiError::illegal(format!("{problem}: use a smaller pageSize")))
}

/// Parses `pageNo` and `pageSize`, which must be present and positive.
pub(super) fn required_page(call: &Call<'_>) -> Result<PageRequest, ApiError> {
    let number = |name: &'static str| call.params.number::<usize>(name)?.ok_or_else(|| missing(call, name));
    let page = PageRequest { number: number("pageNo")?, size: number("pageSize")? };
    if page.number == 0 || page.size == 0 {
        return Err(ApiError::illegal("pageNo and pageSize must be greater than zero"));
    }
    Ok(page)
}

/// Parses the optional `pageNo` and `pageSize`.
pub(super) fn page(call: &Call<'_>) -> Result<PageRequest, ApiError> {
    forms::page(call, 1, 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oversized_page_is_rejected() {
        assert!(check_page_size(MAX_PAGE_SIZE, MAX_PAGE_CONTENT_BYTES).is_ok());
        assert!(
            check_page_size(MAX_PAGE_SIZE + 1, 0).is_err()
                && check_page_size(1, MAX_PAGE_CONTENT_BYTES + 1).is_err()
        );
    }
}
