//! Names with `*` as a wildcard.

/// Pattern for one part of a key. Source: Nacos `ConfigInfoPersistService.findConfigInfoLike4Page`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WildcardPattern(Vec<String>);

impl WildcardPattern {
    /// Matches exactly `text`, or anything if it is empty (C038).
    pub fn exact(text: &str) -> Self {
        Self(if text.is_empty() { Vec::new() } else { vec![text.to_owned()] })
    }

    /// Matches `text` with `*` as a wildcard (C037), or anything if it is empty.
    pub fn wildcard(text: &str) -> Self {
        let Some((first, rest)) = text.split_once('*') else { return Self::exact(text) };
        let (middle, last) = rest.rsplit_once('*').unwrap_or(("", rest));
        // Without empty pieces, each step of a match consumes text.
        let middle = middle.split('*').filter(|piece| !piece.is_empty());
        Self([first].into_iter().chain(middle).chain([last]).map(str::to_owned).collect())
    }

    /// Returns whether the pattern matches everything.
    pub fn matches_all(&self) -> bool {
        self.0.iter().all(String::is_empty)
    }

    /// Returns a text that [`Self::wildcard`] reads as this pattern.
    pub(crate) fn text(&self) -> String {
        self.0.join("*")
    }

    /// Returns the text with which every match begins.
    pub fn prefix(&self) -> &str {
        self.0.first().map_or("", String::as_str)
    }

    /// Returns whether `text` matches, in time linear in the text and the pattern.
    pub fn matches(&self, text: &str) -> bool {
        let Some((first, rest)) = self.0.split_first() else { return true };
        let Some((last, middle)) = rest.split_last() else { return text == first };
        let Some(mut remaining) = text.strip_prefix(first.as_str()) else { return false };
        for piece in middle {
            // Preparing a search takes time in proportion to the piece.
            if piece.len() > remaining.len() {
                return false;
            }
            let Some(at) = remaining.find(piece.as_str()) else { return false };
            remaining = &remaining[at + piece.len()..];
        }
        remaining.ends_with(last.as_str())
    }

    /// Returns whether some text matches both patterns.
    pub fn overlaps(&self, other: &Self) -> bool {
        match (&self.0[..], &other.0[..]) {
            ([], _) | (_, []) => true,
            ([text], _) => other.matches(text),
            (_, [text]) => self.matches(text),
            // The middle pieces of each fit into a wildcard of the other.
            ([first, .., last], [other_first, .., other_last]) => {
                (first.starts_with(other_first.as_str()) || other_first.starts_with(first.as_str()))
                    && (last.ends_with(other_last.as_str()) || other_last.ends_with(last.as_str()))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn c037_c038_star_and_empty_pattern_match_anything() {
        let like = |pattern, text| WildcardPattern::wildcard(pattern).matches(text);
        assert!(like("app*", "app") && like("app*", "app.yaml") && !like("app*", "my-app"));
        assert!(like("*a*b*", "xaxbx") && !like("*a*b*", "ba") && like("*", "") && like("", "anything"));
        assert!(!like("app", "app.yaml") && !like("ab*ba", "aba") && like("ab*ba", "abba"));
        assert!(WildcardPattern::exact("a*").matches("a*") && !WildcardPattern::exact("a*").matches("ab"));
    }

    proptest! {
        #[test]
        fn pattern_agrees_with_a_reference_matcher(pattern in "[ab*]{0,6}", text in "[ab]{0,8}") {
            fn like(pattern: &[u8], text: &[u8]) -> bool {
                match pattern.split_first() {
                    None => text.is_empty(),
                    Some((b'*', rest)) => (0..=text.len()).any(|at| like(rest, &text[at..])),
                    Some((byte, rest)) => text.first() == Some(byte) && like(rest, &text[1..]),
                }
            }
            let expected = pattern.is_empty() || like(pattern.as_bytes(), text.as_bytes());
            prop_assert_eq!(WildcardPattern::wildcard(&pattern).matches(&text), expected);
        }
    }
}
