//! The other ports of an instance that an administrator lets a check reach.

use std::ops::RangeInclusive;

/// Ports and ranges of ports.
pub(crate) struct PortList(Vec<RangeInclusive<u16>>);

/// An entry is neither a port nor a range.
#[derive(Debug, thiserror::Error)]
#[error("must list ports from 1 to 65535, such as \"8081, 9000-9010\", got {0:?}")]
pub(crate) struct InvalidPort(String);

impl PortList {
    /// Parses entries between commas. An array in the settings arrives as JSON, and is accepted too.
    pub(crate) fn parse(text: &str) -> Result<Self, InvalidPort> {
        let text = text.trim();
        let entries = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
        let entries = entries.split(',').map(|entry| entry.trim().trim_matches('"'));
        let parse =
            |entry| parse_range(entry).ok_or_else(|| InvalidPort(crate::sanitize::one_line(entry, 64)));
        entries.filter(|entry| !entry.is_empty()).map(parse).collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn contains(&self, port: u16) -> bool {
        self.0.iter().any(|range| range.contains(&port))
    }
}

fn parse_range(entry: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = entry.split_once('-').unwrap_or((entry, entry));
    let range: RangeInclusive<u16> = first.trim().parse().ok()?..=last.trim().parse().ok()?;
    (!range.is_empty() && !range.contains(&0)).then_some(range)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_and_ranges_are_read_from_text_and_arrays() {
        for text in ["81,90-92", " 81 , 90 - 92,\n", "[81,90,91,92]", r#"[81,"90-92"]"#] {
            let list = PortList::parse(text).unwrap();
            assert_eq!((0..200).filter(|port| list.contains(*port)).collect::<Vec<_>>(), [81, 90, 91, 92]);
        }
        for text in ["0", "0-9", "65536", "9-8", "80 81", "*", "http", "-1", "1-", "[80"] {
            assert!(PortList::parse(text).is_err(), "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn any_text_grants_only_ports_that_it_names(text in r#"([0-9]{1,6}|[-, "\[\]]|\PC){0,6}"#) {
            for range in PortList::parse(&text).into_iter().flat_map(|list| list.0) {
                assert!([range.start(), range.end()].iter().all(|port| text.contains(&port.to_string())));
            }
        }
    }
}
