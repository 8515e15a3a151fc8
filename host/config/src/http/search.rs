//! Lists of configurations: what is searched for, and which page of it.

use super::Call;
use super::ask::{fresh, group_name, missing, namespace};
use super::lists::{Listed, is_long};
use ::http::StatusCode;
use muster_core::config::{Config, ConfigKey, Kind, Pattern, Search, listed};
use muster_protocols::http::error::ApiError;
use muster_protocols::http::router::Version;
use muster_protocols::http::{self as forms, Page, codes};
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

/// Configurations on one page. Nacos has no bound, and who asks for a long page does not look for a second one: so none is cut.
const MOST_LISTED: usize = 100_000;
/// Bytes of all texts of a page, where a list has them.
const MOST_TEXTS: u64 = 64 << 20;

/// How the client searches.
fn asked(call: &Call<'_>, default: &str) -> Result<Search, ApiError> {
    let exact = match call.params.or("search", default) {
        "accurate" => true,
        "blur" => false,
        other => return Err(ApiError::illegal(format!("search is 'accurate' or 'blur', not '{other}'"))),
    };
    let pattern = |name: &str| {
        let text = call.params.or(name, "");
        if exact { Pattern::exact(text) } else { Pattern::wild(text) }
    };
    let words = |names: &[&str]| listed(call.params.get_any(names).unwrap_or_default());
    let kinds = words(if call.version == Version::V3 { &["type"] } else { &["types"] });
    Ok(Search {
        namespace: namespace(call)?.to_owned(),
        data_id: pattern("dataId"),
        group: pattern(group_name(call.version)),
        app: call.params.or("appName", "").to_owned(),
        tags: words(&["config_tags", "configTags"]).into_iter().map(String::from).collect(),
        kinds: kinds.iter().map(|word| Kind::of(word).unwrap_or_default()).collect(),
    })
}

/// What is searched for, as far as whoever asks may see it.
pub(super) fn found(call: &Call<'_>, search: &Search) -> Vec<(ConfigKey, Arc<Config>)> {
    let mut found = call.app.configs.search(search);
    found.retain(|(key, _)| call.sees(key));
    found
}

/// A turn to read all texts; to be kept meanwhile.
pub(super) fn look_into_texts(call: &Call<'_>) -> Result<OwnedSemaphorePermit, ApiError> {
    let text = "too many look into texts at once: server limit match. Try again in a moment.";
    let busy = |_| ApiError::coded(StatusCode::SERVICE_UNAVAILABLE, codes::SERVER_ERROR, text);
    Arc::clone(&call.app.text_searches).try_acquire_owned().map_err(busy)
}

/// Searches in the way that the client says, or else in the `default` one; also in the texts when it says what is to be in there.
pub(super) async fn list(
    call: &Call<'_>,
    default: &str,
    page: Page,
    texts: bool,
) -> Result<Listed, ApiError> {
    let search = asked(call, default)?;
    fresh(call).await?;
    let detail =
        call.params.get_any(&["config_detail", "configDetail"]).filter(|_| call.version != Version::V1);
    gather(call, (&search, detail), Some(page), texts).await
}

/// All configurations of a namespace, without their texts.
pub(super) async fn all(call: &Call<'_>) -> Result<Listed, ApiError> {
    let search = Search { namespace: namespace(call)?.to_owned(), ..Search::default() };
    gather(call, (&search, None), None, false).await
}

/// What `search` finds and has `detail` in its text: a page of it, or all.
async fn gather(
    call: &Call<'_>,
    (search, detail): (&Search, Option<&str>),
    asked: Option<Page>,
    texts: bool,
) -> Result<Listed, ApiError> {
    let (configs, turns) = (&call.app.configs, &call.app.long_lists);
    let (page, mut turn) = (asked.unwrap_or(Page { number: 1, size: usize::MAX }), None);
    let mut listed = loop {
        let mut found = found(call, search);
        if let Some(detail) = detail {
            let _turn = look_into_texts(call)?;
            found = configs.with_text(&found, Pattern::wild(detail)).await?;
        }
        let on_page = page.of(&found);
        let sizes = on_page.iter().filter_map(|(_, config)| Some(config.formal.as_ref()?.size));
        let (count, bytes) = (on_page.len(), if texts { sizes.sum() } else { 0 });
        if asked.is_some() {
            fits(count, bytes)?;
        }
        let needs_turn = is_long(count, bytes);
        if needs_turn && turn.is_none() {
            turn = Arc::clone(turns).try_acquire_owned().ok();
        }
        if !needs_turn || turn.is_some() {
            let items = on_page.iter().map(|(key, config)| (key.clone(), config.clone(), None)).collect();
            break Listed { total: found.len(), page, items, turn };
        }
        // Whoever waits holds nothing, and searches again.
        drop(found);
        turn = Some(Arc::clone(turns).acquire_owned().await.map_err(|error| ApiError::fault(&error))?);
    };
    if texts {
        for (key, _, text) in &mut listed.items {
            *text = configs.version(key, "").await?.map(|found| found.text().clone());
        }
    }
    Ok(listed)
}

/// Whether a page may have so many configurations, with so many bytes of texts.
fn fits(count: usize, bytes: u64) -> Result<(), ApiError> {
    let too_much = match () {
        () if count > MOST_LISTED => {
            format!("this page has {count} configurations, and may have {MOST_LISTED}")
        }
        () if bytes > MOST_TEXTS => format!("the texts of this page have {bytes} bytes together"),
        () => return Ok(()),
    };
    Err(ApiError::illegal(format!("{too_much}: ask for fewer at a time (pageSize)")))
}

/// Both numbers have to be there and above 0.
pub(super) fn required_page(call: &Call<'_>) -> Result<Page, ApiError> {
    let number = |name: &'static str| call.params.number::<usize>(name)?.ok_or_else(|| missing(call, name));
    let page = Page { number: number("pageNo")?, size: number("pageSize")? };
    if page.number == 0 || page.size == 0 {
        return Err(ApiError::illegal("pageNo and pageSize must be greater than zero"));
    }
    Ok(page)
}

/// Either may be left out.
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
