//! Finds a dotted key path, such as `spring.redis.host`, in nested YAML and JSON.
//!
//! The format is told from the content, because many configurations have no type or the wrong one. Lists add
//! nothing to a path. Time and memory are linear in the content, and the search ends at the first syntax
//! error.

use saphyr_parser::{Event, Parser};
use std::cell::Cell;

/// Maximum number of characters that the YAML parser may read between two events.
/// In brackets it buffers every token.
const MAX_LOOKAHEAD: usize = 256 << 10;
/// Deeper content is not searched.
const MAX_DEPTH: usize = 1_000;

/// Returns the line, from 0, of the first key whose path contains `term`, which is in lower case.
pub(crate) fn find(content: &str, term: &str) -> Option<usize> {
    let content = content.trim_start_matches('\u{feff}');
    let path = KeyPath { term, ..KeyPath::default() };
    let is_json = content.trim_start().starts_with(['{', '[', '/']);
    is_json.then(|| find_in_json(content, path.clone())).flatten().or_else(|| find_in_yaml(content, path))
}

/// The path to the current key.
#[derive(Clone, Default)]
struct KeyPath<'t> {
    term: &'t str,
    /// The keys in lower case, each preceded by a dot.
    text: String,
    /// The length of `text` at the start of each open mapping.
    starts: Vec<usize>,
}

impl KeyPath<'_> {
    fn enter(&mut self) -> Option<()> {
        self.starts.push(self.text.len());
        (self.starts.len() <= MAX_DEPTH).then_some(())
    }

    fn leave(&mut self) -> Option<()> {
        self.text.truncate(self.starts.pop()?);
        Some(())
    }

    /// Moves to the next key of the innermost mapping. Returns whether the term now matches.
    fn visit(&mut self, key: &str) -> bool {
        let start = self.starts.last().copied().unwrap_or_default();
        self.text.truncate(start);
        self.text.push('.');
        self.text.push_str(&key.to_lowercase());
        // The keys before have not matched, so only the end of the path can.
        self.text[self.text.floor_char_boundary(start.saturating_sub(self.term.len()))..].contains(self.term)
    }
}

/// Reads JSON as leniently as Java clients do: with comments, and with keys in any quotes or none.
fn find_in_json(content: &str, mut path: KeyPath<'_>) -> Option<usize> {
    let mut rest = content;
    let mut key = "";
    loop {
        rest = rest.trim_start();
        let first = rest.chars().next()?;
        let length = match first {
            '{' => path.enter().map(|()| 1)?,
            '}' => path.leave().map(|()| 1)?,
            ':' => {
                if path.visit(key) {
                    return Some(content[..content.len() - rest.len()].matches('\n').count());
                }
                1
            }
            ',' | '[' | ']' => 1,
            '/' if rest.starts_with("//") => rest.find('\n')?,
            '/' if rest.starts_with("/*") => rest.find("*/")? + 2,
            '"' | '\'' => {
                let mut is_escaped = false;
                let end = rest[1..].find(|next| {
                    let is_end = next == first && !is_escaped;
                    is_escaped = next == '\\' && !is_escaped;
                    is_end
                })?;
                key = &rest[1..=end];
                end + 2
            }
            _ => {
                key = rest.split(|next: char| next.is_whitespace() || "{}[]:,".contains(next)).next()?;
                key.len()
            }
        };
        rest = &rest[length..];
    }
}

fn find_in_yaml(content: &str, mut path: KeyPath<'_>) -> Option<usize> {
    let lookahead = Cell::new(0);
    let characters = content.chars().take_while(|_| lookahead.replace(lookahead.get() + 1) < MAX_LOOKAHEAD);
    // For each open mapping, whether its next node is a key. `None` stands for a list.
    let mut open: Vec<Option<bool>> = Vec::new();
    for event in Parser::new_from_iter(characters) {
        let (event, span) =
            event.ok().filter(|_| lookahead.take() <= MAX_LOOKAHEAD && open.len() < MAX_DEPTH)?;
        let is_node = matches!(
            event,
            Event::Scalar(..) | Event::Alias(_) | Event::MappingStart(..) | Event::SequenceStart(..)
        );
        let expects_key = open.last_mut().and_then(Option::as_mut).filter(|_| is_node);
        let is_key = expects_key.is_some_and(|expects_key| std::mem::replace(expects_key, !*expects_key));
        match event {
            Event::Scalar(key, ..) if is_key => {
                let is_found = path.visit(&key);
                if is_found {
                    return span.start.line().checked_sub(1);
                }
            }
            Event::MappingStart(..) => open.push(Some(path.enter().map(|()| true)?)),
            Event::SequenceStart(..) => open.push(None),
            Event::MappingEnd | Event::SequenceEnd => {
                let was_mapping = open.pop()?.is_some();
                if was_mapping {
                    path.leave()?;
                }
            }
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn paths_are_found_in_nested_yaml_and_json() {
        let yaml = "\u{feff}a: &a spring\r\n---\r\nspring:\r\n  jpa: {host: x}\r\n  Redis:\r\n    list: [host]\r\n    \
                    host: db\r\n  cloud.routes:\r\n  - id: 1\r\n\u{5e93}:\r\n  \u{540d}: 1";
        let json = "{\"a\": \"spring\\\"\",\n// }\n\t\"spring\": {/* \" */\n\"jpa\": {\"host\": 1},\n'Redis': {\n\
                    \"list\": [\"host\"],\nhost: \"db\"},\n\"cloud.routes\": [\n{\"id\": 1}]},\n\"\u{5e93}\": {\n\"\u{540d}\": 1}}";
        for content in [yaml, json] {
            for term in ["spring.redis.host", "redis.host", "spring.redis.ho"] {
                assert_eq!(find(content, term), Some(6), "{term} in {content}");
            }
            assert_eq!(find(content, "spring.cloud.routes.id"), Some(8));
            assert_eq!(find(content, "\u{5e93}.\u{540d}"), Some(10));
            for term in ["spring.host", "list.host", "a.spring", "host.db", "jpa.redis"] {
                assert_eq!(find(content, term), None, "{term} in {content}");
            }
        }
    }

    proptest! {
        #[test]
        fn any_content_is_searched_without_a_panic(content in "[{\\[]?[{}\\[\\]:,'\"/*\\\\aé \n&-]{0,24}") {
            find(&content, "a.é");
        }
    }
}
