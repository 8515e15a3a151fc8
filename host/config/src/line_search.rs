//! Searches contents for a text, and returns the line that has it.

use crate::error::ReadError;
use crate::read::SEARCH_BATCH_SIZE;
use crate::{ConfigService, key_path};
use muster_api::configs::ConfigLineMatch;
use muster_core::config::{Config, ConfigKey};
use muster_core::persist::{Row, RowKey};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Characters of a long line that are kept before the match.
const CHARS_BEFORE: usize = 40;
/// Maximum length of an excerpt.
const MAX_EXCERPT_CHARS: usize = 160;
/// Maximum number of keys of a path that are looked for before a content is parsed.
const MAX_PROBED_KEYS: usize = 8;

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
        let lines = Arc::new(Mutex::new(Vec::new()));
        let term = term.to_owned();
        let collected = Arc::clone(&lines);
        let is_match = Arc::new(move |row: &Row| {
            let Row::Text(content) = row else { return false };
            let Some(line) = find_line(content, &term) else { return false };
            collected.lock().push(line);
            true
        });
        let mut positions = Vec::new();
        let searched: Vec<_> =
            configs.iter().enumerate().filter(|(_, (_, config))| !config.is_secret()).collect();
        for batch in searched.chunks(SEARCH_BATCH_SIZE) {
            let keys = batch.iter().map(|(_, (key, _))| RowKey::ConfigContent(key.clone(), String::new()));
            let found = self.store.positions(keys.collect(), is_match.clone()).await?;
            positions.extend(found.into_iter().map(|at| batch[at].0));
            if positions.len() >= max {
                break;
            }
        }
        let lines = std::mem::take(&mut *lines.lock());
        Ok(positions.into_iter().zip(lines).take(max).collect())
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
