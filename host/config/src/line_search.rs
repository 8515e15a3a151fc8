//! Searches contents for a text, and returns the line that has it.

use crate::ConfigService;
use crate::error::ReadError;
use crate::read::SEARCH_BATCH_SIZE;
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

/// Finds `term`, which is in lower case, ignoring case.
fn find_line(content: &str, term: &str) -> Option<ConfigLineMatch> {
    let lower = content.to_lowercase();
    let before = &lower[..lower.find(term)?];
    let index = before.bytes().filter(|byte| *byte == b'\n').count();
    let column = before.rsplit('\n').next()?.chars().count();
    let excerpt = content.split('\n').nth(index)?.chars().skip(column.saturating_sub(CHARS_BEFORE));
    Some(ConfigLineMatch {
        line: index + 1,
        text: excerpt.take(MAX_EXCERPT_CHARS).collect::<String>().trim().to_owned(),
    })
}

impl ConfigService {
    /// Returns the first `max` matches for `term`, by position in `configs`.
    pub(crate) async fn find_lines(
        &self,
        configs: &[(ConfigKey, Arc<Config>)],
        term: &str,
        max: usize,
    ) -> Result<BTreeMap<usize, ConfigLineMatch>, ReadError> {
        let lines = Arc::new(Mutex::new(Vec::new()));
        let (term, collected) = (term.to_owned(), Arc::clone(&lines));
        let is_match = Arc::new(move |row: &Row| {
            let Row::Text(content) = row else { return false };
            let Some(line) = find_line(content, &term) else { return false };
            collected.lock().push(line);
            true
        });
        let mut positions = Vec::new();
        for (number, batch) in configs.chunks(SEARCH_BATCH_SIZE).enumerate() {
            let keys = batch.iter().map(|(key, _)| RowKey::ConfigContent(key.clone(), String::new()));
            let found = self.store.positions(keys.collect(), is_match.clone()).await?;
            positions.extend(found.into_iter().map(|at| number * SEARCH_BATCH_SIZE + at));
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
