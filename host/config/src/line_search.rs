//! Searches contents for a text, and returns the lines that have it.

use crate::error::ReadError;
use crate::read::SEARCH_BATCH_SIZE;
use crate::{ConfigService, key_path};
use muster_api::configs::ConfigLineMatch;
use muster_core::config::{Config, ConfigKey};
use muster_core::persist::{Row, RowKey};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Characters of a long line that are kept before the match.
const CHARS_BEFORE: usize = 40;
/// Maximum length of an excerpt.
const MAX_EXCERPT_CHARS: usize = 160;
/// Maximum number of keys of a path that are looked for before a content is parsed.
const MAX_PROBED_KEYS: usize = 8;

/// The size of a line or a configuration in a response, without its text.
const BYTES_PER_ITEM: usize = 64;

/// Finds `term`, which is in lower case, ignoring case: as text, or else as a key path.
fn find_line(content: &str, term: &str) -> Option<ConfigLineMatch> {
    let lower = content.to_lowercase();
    let (index, column) = if let Some(at) = lower.find(term) {
        (lower[..at].matches('\n').count(), lower[..at].rsplit('\n').next()?.chars().count())
    } else {
        // Parsing costs much more than looking for each key.
        let is_candidate =
            term.contains('.') && term.split('.').take(MAX_PROBED_KEYS).all(|key| lower.contains(key));
        (is_candidate.then(|| key_path::find(content, term))??, 0)
    };
    let excerpt =
        content.split('\n').nth(index).unwrap_or_default().chars().skip(column.saturating_sub(CHARS_BEFORE));
    Some(ConfigLineMatch {
        line: index + 1,
        text: excerpt.take(MAX_EXCERPT_CHARS).collect::<String>().trim().to_owned(),
    })
}

impl ConfigService {
    /// Returns the first `max` matches for `term`, by position in `configs`. Skips secrets.
    pub(crate) async fn find_lines(
        &self,
        configs: &[(ConfigKey, Arc<Config>)],
        term: &str,
        max: usize,
    ) -> Result<BTreeMap<usize, ConfigLineMatch>, ReadError> {
        let term = term.to_owned();
        let found =
            self.scan(configs, move |content| find_line(content, &term), |count| count >= max).await?;
        Ok(found.into_iter().take(max).collect())
    }

    /// Returns all lines that contain `text`, by position in `configs`, or `None` if they exceed `max_bytes`.
    /// Skips secrets.
    pub(crate) async fn find_all_lines(
        &self,
        configs: &[(ConfigKey, Arc<Config>)],
        text: String,
        max_bytes: usize,
    ) -> Result<Option<Vec<(usize, Vec<ConfigLineMatch>)>>, ReadError> {
        let bytes = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&bytes);
        let find = move |content: &str| {
            let fits = |size: usize| counted.fetch_add(BYTES_PER_ITEM + size, Ordering::Relaxed) <= max_bytes;
            // One search of the whole is much faster than one for each line.
            let lines = (content.contains(&text) && fits(0)).then(|| content.lines().zip(1..))?;
            let lines =
                lines.filter(|(line, _)| line.contains(&text)).take_while(|(line, _)| fits(line.len()));
            let lines: Vec<_> =
                lines.map(|(text, line)| ConfigLineMatch { line, text: text.to_owned() }).collect();
            (!lines.is_empty()).then_some(lines)
        };
        let is_too_large = || bytes.load(Ordering::Relaxed) > max_bytes;
        let found = self.scan(configs, find, |_| is_too_large()).await?;
        Ok((!is_too_large()).then_some(found))
    }

    /// Returns what `find` finds in the contents, by position in `configs`. It stops soon after the number of
    /// results `is_enough`.
    async fn scan<T: Send + 'static>(
        &self,
        configs: &[(ConfigKey, Arc<Config>)],
        find: impl Fn(&str) -> Option<T> + Send + Sync + 'static,
        is_enough: impl Fn(usize) -> bool,
    ) -> Result<Vec<(usize, T)>, ReadError> {
        let results = Arc::new(Mutex::new(Vec::new()));
        let collected = Arc::clone(&results);
        let is_match = Arc::new(move |row: &Row| {
            let Row::Text(content) = row else { return false };
            let Some(result) = find(content) else { return false };
            collected.lock().push(result);
            true
        });
        let mut positions = Vec::new();
        let searched: Vec<_> =
            configs.iter().enumerate().filter(|(_, (_, config))| !config.is_secret()).collect();
        for batch in searched.chunks(SEARCH_BATCH_SIZE) {
            let keys = batch.iter().map(|(_, (key, _))| RowKey::ConfigContent(key.clone(), String::new()));
            let found = self.store.positions(keys.collect(), is_match.clone()).await?;
            positions.extend(found.into_iter().map(|at| batch[at].0));
            if is_enough(positions.len()) {
                break;
            }
        }
        let results = std::mem::take(&mut *results.lock());
        Ok(positions.into_iter().zip(results).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_is_found_in_any_case_and_cut_around_the_match() {
        let found = |content: &str, term| find_line(content, term).map(|found| (found.line, found.text));
        assert_eq!(found("\u{130}: 1\r\n  Url: DB\r\n", "db"), Some((2, "Url: DB".into())));
        assert_eq!(found("a: 1", "b"), None);
        let (_, text) = found(&format!("{0}needle{0}", "\u{7070}".repeat(500)), "needle").unwrap();
        assert!(text.contains("needle") && text.chars().count() == MAX_EXCERPT_CHARS);
    }
}
