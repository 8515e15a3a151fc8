//! Lists of configurations: what is searched for, and which page of it.

use super::Call;
use super::ask::{fresh, group_name, missing, namespace};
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

/// A page of what is searched for, with the texts where those are wanted.
pub(super) struct Listed {
    pub(super) total: usize,
    pub(super) page: Page,
    pub(super) items: Vec<(ConfigKey, Arc<Config>, Option<Arc<str>>)>,
}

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
    let (search, configs) = (asked(call, default)?, &call.app.configs);
    fresh(call).await?;
    let mut found = found(call, &search);
    let detail = call.params.get_any(&["config_detail", "configDetail"]);
    if let Some(detail) = detail.filter(|_| call.version != Version::V1) {
        let _turn = look_into_texts(call)?;
        found = configs.with_text(&found, Pattern::wild(detail)).await?;
    }
    let on_page = page.of(&found);
    let sizes = on_page.iter().filter_map(|(_, config)| Some(config.formal.as_ref()?.size));
    fits(on_page.len(), if texts { sizes.sum() } else { 0 })?;
    let mut items = Vec::with_capacity(on_page.len());
    for (key, config) in on_page {
        let text =
            if texts { configs.version(key, "").await?.map(|found| found.text().clone()) } else { None };
        items.push((key.clone(), config.clone(), text));
    }
    Ok(Listed { total: found.len(), page, items })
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
