//! Search and pagination of configurations.

use super::Call;
use super::ask::{fresh, group_name, missing, namespace};
use super::lists::is_long;
use super::offload_if;
use super::search_result::Listed;
use super::slots::Slot;
use ::http::StatusCode;
use muster_core::access::{Action, Place, Thing};
use muster_core::config::{Config, ConfigKey, Kind, Pattern, Search, listed};
use muster_protocols::http::error::ApiError;
use muster_protocols::http::router::Version;
use muster_protocols::http::{self as forms, Page, codes};
use std::ops::Range;
use std::sync::Arc;

/// Maximum number of configurations per page. A larger page is rejected rather than truncated: Nacos has no
/// limit, so callers do not fetch a second page.
const MOST_LISTED: usize = 100_000;
/// Maximum total size of the contents in a page.
const MOST_TEXTS: u64 = 64 << 20;

/// Maximum length of a search parameter, in bytes.
const MAX_TERM_BYTES: usize = 4 << 10;
/// Searches that visit more configurations run on a blocking thread.
const MAX_INLINE_VISITS: usize = 1_000;
/// All positions of a list.
pub(super) const ALL: Range<usize> = 0..usize::MAX;

type Matches = Vec<(ConfigKey, Arc<Config>)>;

/// Returns the search parameter with one of `names`, or an empty string.
pub(super) fn term<'c>(call: &'c Call<'_>, names: &[&str]) -> Result<&'c str, ApiError> {
    let text = call.params.get_any(names).unwrap_or_default();
    if text.len() > MAX_TERM_BYTES {
        let name = names.join(" or ");
        return Err(ApiError::illegal(format!(
            "{name} is longer than {MAX_TERM_BYTES} bytes: search for a part of it"
        )));
    }
    Ok(text)
}

/// Parses the search parameters.
fn asked(call: &Call<'_>, default: &str) -> Result<Search, ApiError> {
    let exact = match call.params.or("search", default) {
        "accurate" => true,
        "blur" => false,
        other => return Err(ApiError::illegal(format!("search must be 'accurate' or 'blur', not '{other}'"))),
    };
    let pattern = |name: &str| term(call, &[name]).map(if exact { Pattern::exact } else { Pattern::wild });
    let kinds = listed(term(call, if call.version == Version::V3 { &["type"] } else { &["types"] })?);
    Ok(Search {
        namespace: namespace(call)?.to_owned(),
        data_id: pattern("dataId")?,
        group: pattern(group_name(call.version))?,
        app: term(call, &["appName"])?.to_owned(),
        tags: listed(term(call, &["config_tags", "configTags"])?).into_iter().map(String::from).collect(),
        kinds: kinds.iter().map(|word| Kind::of(word).unwrap_or_default()).collect(),
    })
}

/// Returns how many matches of `search` the caller may see, and those at the positions `range`.
///
/// Only its namespace is visited; without a filter or narrower permissions, only up to the end of `range`.
pub(super) async fn found(
    call: &Call<'_>,
    search: &Search,
    range: Range<usize>,
) -> Result<(usize, Matches), ApiError> {
    let (index, search, who) = (Arc::clone(call.app.configs.index()), search.clone(), call.who.clone());
    let everything = Place { thing: Thing::Configs, namespace: &search.namespace, group: "*", name: "*" };
    let takes_all = search.is_unfiltered() && call.sees(everything);
    let visits = index.count_in(&search.namespace).min(if takes_all { range.end } else { usize::MAX });
    let find = move || {
        if takes_all {
            return index.list(&search.namespace, range);
        }
        let (_, mut all) = index.list(&search.namespace, ALL);
        all.retain(|(key, config)| search.wants(key, config) && who.may(Action::Read, &key.into()));
        cut(all, range)
    };
    offload_if(visits > MAX_INLINE_VISITS, find).await
}

fn cut(all: Matches, range: Range<usize>) -> (usize, Matches) {
    (all.len(), all.iter().skip(range.start).take(range.len()).cloned().collect())
}

/// Returns the size of the formal contents of `configs`.
pub(super) fn content_bytes(configs: &[(ConfigKey, Arc<Config>)]) -> u64 {
    configs.iter().filter_map(|(_, config)| Some(config.formal.as_ref()?.size)).sum()
}

/// Takes a slot for reading many contents, to be held meanwhile.
pub(super) fn look_into_texts(call: &Call<'_>) -> Result<Slot, ApiError> {
    let text = "too many concurrent content scans: server limit match. Try again in a moment.";
    let busy = || ApiError::coded(StatusCode::SERVICE_UNAVAILABLE, codes::SERVER_ERROR, text);
    call.app.text_searches.try_acquire(call).ok_or_else(busy)
}

/// Searches in the requested mode, or else in `default`. Also searches the contents if requested.
pub(super) async fn list(
    call: &Call<'_>,
    default: &str,
    page: Page,
    texts: bool,
) -> Result<Listed, ApiError> {
    let search = asked(call, default)?;
    fresh(call).await?;
    let detail =
        if call.version == Version::V1 { "" } else { term(call, &["config_detail", "configDetail"])? };
    let detail = Some(detail).filter(|detail| !detail.is_empty());
    gather(call, (&search, detail), Some(page), texts).await
}

/// Lists all configurations of a namespace, without contents.
pub(super) async fn all(call: &Call<'_>) -> Result<Listed, ApiError> {
    let search = Search { namespace: namespace(call)?.to_owned(), ..Search::default() };
    gather(call, (&search, None), None, false).await
}

/// Returns one page, or all, of the matches of `search` whose content contains `detail`.
async fn gather(
    call: &Call<'_>,
    (search, detail): (&Search, Option<&str>),
    asked: Option<Page>,
    texts: bool,
) -> Result<Listed, ApiError> {
    let (configs, turns) = (&call.app.configs, &call.app.long_lists);
    let (page, mut turn) = (asked.unwrap_or(Page { number: 1, size: usize::MAX }), None);
    let start = page.number.saturating_sub(1).saturating_mul(page.size);
    let range = start..start.saturating_add(page.size);
    let mut listed = loop {
        let (total, on_page) = match detail {
            None => found(call, search, range.clone()).await?,
            Some(detail) => {
                let (count, all) = found(call, search, ALL).await?;
                let _slot = is_long(count, content_bytes(&all)).then(|| look_into_texts(call)).transpose()?;
                cut(configs.with_text(&all, Pattern::wild(detail)).await?, range.clone())
            }
        };
        let (count, bytes) = (on_page.len(), if texts { content_bytes(&on_page) } else { 0 });
        if asked.is_some() {
            fits(count, bytes)?;
        }
        let needs_turn = is_long(count, bytes);
        if needs_turn && turn.is_none() {
            turn = turns.try_acquire(call);
        }
        if !needs_turn || turn.is_some() {
            let items = on_page.into_iter().map(|(key, config)| (key, config, None)).collect();
            break Listed { total, page, items, turn };
        }
        // Release the results while waiting, and search again afterwards.
        drop(on_page);
        turn = Some(turns.acquire(call).await?);
    };
    if texts {
        for (key, _, text) in &mut listed.items {
            *text = configs.version(key, "").await?.map(|found| found.text().clone());
        }
    }
    Ok(listed)
}

/// Rejects a page with too many configurations or too much content.
fn fits(count: usize, bytes: u64) -> Result<(), ApiError> {
    let too_much = match () {
        () if count > MOST_LISTED => {
            format!("this page has {count} configurations, but the limit is {MOST_LISTED}")
        }
        () if bytes > MOST_TEXTS => format!("the contents of this page total {bytes} bytes"),
        () => return Ok(()),
    };
    Err(ApiError::illegal(format!("{too_much}: use a smaller pageSize")))
}

/// Parses `pageNo` and `pageSize`, which must be present and positive.
pub(super) fn required_page(call: &Call<'_>) -> Result<Page, ApiError> {
    let number = |name: &'static str| call.params.number::<usize>(name)?.ok_or_else(|| missing(call, name));
    let page = Page { number: number("pageNo")?, size: number("pageSize")? };
    if page.number == 0 || page.size == 0 {
        return Err(ApiError::illegal("pageNo and pageSize must be greater than zero"));
    }
    Ok(page)
}

/// Parses the optional `pageNo` and `pageSize`.
pub(super) fn page(call: &Call<'_>) -> Result<Page, ApiError> {
    forms::page(call, 1, 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_that_is_too_long_is_refused() {
        assert!(fits(MOST_LISTED, MOST_TEXTS).is_ok());
        assert!(fits(MOST_LISTED + 1, 0).is_err() && fits(1, MOST_TEXTS + 1).is_err());
    }
}
