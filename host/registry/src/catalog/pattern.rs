//! Regular expressions that clients send to search for services.

use regex::{Regex, RegexBuilder};

/// Maximum length of a pattern: the longest service name with every character escaped.
/// Parsing takes up to 8 kB per byte.
const MAX_PATTERN_BYTES: usize = 1_024;
/// Maximum size of a compiled pattern, and of its cache. One Unicode class such as `\w` takes about 50 kB.
const MAX_COMPILED_BYTES: usize = 2 << 20;

/// Error returned when a pattern is rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PatternError {
    #[error("a search pattern may have at most {MAX_PATTERN_BYTES} bytes; use a shorter one")]
    TooLong,
    #[error(transparent)]
    Invalid(#[from] regex::Error),
}

/// The text of a pattern, within the length limit. An empty one matches everything.
#[derive(Clone, Debug, Default)]
pub(crate) struct NamePattern(String);

/// A pattern that is searched for anywhere in a name.
#[derive(Debug)]
pub(super) enum NameMatcher<'a> {
    Literal(&'a str),
    Regex(Regex),
}

impl NamePattern {
    pub(crate) fn new(text: Option<&str>) -> Result<Self, PatternError> {
        let text = text.unwrap_or_default();
        if text.len() > MAX_PATTERN_BYTES { Err(PatternError::TooLong) } else { Ok(Self(text.to_owned())) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether it is plain text, which costs nothing to compile and little to match.
    pub(super) fn is_literal(&self) -> bool {
        !self.0.contains(['\\', '.', '+', '*', '?', '(', ')', '|', '[', ']', '{', '}', '^', '$'])
    }

    pub(super) fn compile(&self) -> Result<NameMatcher<'_>, PatternError> {
        if self.is_literal() {
            return Ok(NameMatcher::Literal(&self.0));
        }
        let mut builder = RegexBuilder::new(&self.0);
        Ok(NameMatcher::Regex(
            builder.size_limit(MAX_COMPILED_BYTES).dfa_size_limit(MAX_COMPILED_BYTES).build()?,
        ))
    }
}

impl NameMatcher<'_> {
    pub(super) fn matches(&self, name: &str) -> bool {
        match self {
            Self::Literal(text) => name.contains(text),
            Self::Regex(regex) => regex.is_match(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn matches(pattern: &str, name: &str) -> Result<bool, PatternError> {
        Ok(NamePattern::new(Some(pattern))?.compile()?.matches(name))
    }

    #[test]
    fn n143_patterns_match_anywhere_and_bad_ones_are_refused() {
        for pattern in ["", "rde", "rd.r", r"^\w+-\w+-\w+$", "(?i)ORDERS"] {
            assert!(matches(pattern, "my-orders-1").unwrap(), "{pattern}");
        }
        assert!(!matches("stock", "orders").unwrap() && !matches("^rd", "orders").unwrap());
        assert!(matches!(matches("(", ""), Err(PatternError::Invalid(_))));
    }

    #[test]
    fn long_and_expanding_patterns_are_refused() {
        assert!(matches!(matches(&"a".repeat(MAX_PATTERN_BYTES + 1), ""), Err(PatternError::TooLong)));
        let expanding = matches("((a{1000}){1000}){1000}", "");
        assert!(matches!(expanding, Err(PatternError::Invalid(regex::Error::CompiledTooBig(_)))));
    }
}
