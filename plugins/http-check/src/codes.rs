//! Parses sets of HTTP status codes.

use std::ops::RangeInclusive;

/// A set of status codes: `200`, `200-299`, `2xx`, or a comma-separated list of these.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct StatusCodes(Vec<RangeInclusive<u16>>);

impl StatusCodes {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        text.split(',').map(|part| parse_range(part.trim())).collect::<Option<_>>().map(Self)
    }

    pub(crate) fn contains(&self, status: u16) -> bool {
        self.0.iter().any(|range| range.contains(&status))
    }
}

fn parse_range(text: &str) -> Option<RangeInclusive<u16>> {
    if let Some(class) = text.strip_suffix("xx").or_else(|| text.strip_suffix("XX")) {
        let class = class.parse::<u16>().ok().filter(|class| (1..=5).contains(class))?;
        return Some(class * 100..=class * 100 + 99);
    }
    let (low, high) = text.split_once('-').unwrap_or((text, text));
    let low = parse_code(low)?;
    let high = parse_code(high)?;
    (low <= high).then_some(low..=high)
}

fn parse_code(text: &str) -> Option<u16> {
    text.trim().parse().ok().filter(|code| (100..=599).contains(code))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_lists_ranges_and_classes() {
        let codes = StatusCodes::parse("204, 301-303,4xx").unwrap();
        for (status, expected) in
            [(204, true), (200, false), (302, true), (304, false), (404, true), (500, false)]
        {
            assert_eq!(codes.contains(status), expected, "{status}");
        }
    }

    #[test]
    fn invalid_codes_are_rejected() {
        for text in ["", "ok", "99", "600", "6xx", "xx", "300-200", "200,", "200-"] {
            assert_eq!(StatusCodes::parse(text), None, "{text}");
        }
    }
}
