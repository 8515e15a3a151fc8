//! Parser for Nacos's member list format, used by `cluster.conf` and address servers.

use crate::member_lookup::Member;
use std::borrow::Cow;
use std::fmt;
use std::net::{Ipv4Addr, Ipv6Addr};

/// Error for a member list entry that is not a valid address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadEntry {
    /// Line number, starting at 1.
    pub line: usize,
    /// The entry as written, truncated to 128 characters.
    pub entry: String,
}

impl fmt::Display for BadEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Escape invisible characters.
        let entry = self.entry.escape_debug();
        write!(f, "line {}: '{entry}' is not a host, host:port or [v6]:port{}", self.line, hint(&self.entry))
    }
}

/// Returns a hint for common mistakes, or an empty string.
fn hint(entry: &str) -> String {
    let unusual = entry.chars().find(|c| !c.is_ascii_graphic() && *c != ' ');
    if let Some(unusual) = unusual {
        return format!("; it contains the character U+{:04X}", u32::from(unusual));
    }
    if let Some((scheme, rest)) = entry.split_once("://") {
        let host = rest.split('/').next().unwrap_or_default();
        return format!("; write it without {scheme}://, as {host}");
    }
    match split_ipv6_port(entry) {
        Some((address, port)) => {
            format!("; an IPv6 address with a port needs brackets, as in [{address}]:{port}")
        }
        None => String::new(),
    }
}

/// Parses `entry` as an unbracketed IPv6 address followed by a port.
fn split_ipv6_port(entry: &str) -> Option<(Ipv6Addr, u16)> {
    let (address, port) = entry.rsplit_once(':')?;
    let port = port.parse().ok().filter(|_| port.bytes().all(|digit| digit.is_ascii_digit()))?;
    Some((address.parse().ok()?, port))
}

impl std::error::Error for BadEntry {}

/// Decodes a member list as UTF-8, or as UTF-16 if it starts with that byte-order mark, as some Windows tools
/// write it.
///
/// Invalid sequences become U+FFFD, which [`members`] rejects with the line number.
pub fn text(bytes: &[u8]) -> Cow<'_, str> {
    let units = |read: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes[2..].as_chunks::<2>();
        let truncated = (!rest.is_empty()).then_some(u16::from(b'?'));
        let units = pairs.iter().map(|pair| read(*pair)).chain(truncated);
        char::decode_utf16(units).map(|decoded| decoded.unwrap_or(char::REPLACEMENT_CHARACTER)).collect()
    };
    match bytes {
        [0xff, 0xfe, ..] => Cow::Owned(units(u16::from_le_bytes)),
        [0xfe, 0xff, ..] => Cow::Owned(units(u16::from_be_bytes)),
        _ => String::from_utf8_lossy(bytes),
    }
}

/// Parses a member list.
///
/// Entries are `host` or `host:port`, separated by line breaks or commas; `#` starts a comment. Duplicates
/// are removed and the order is preserved. A legacy `?name=value` suffix is ignored.
///
/// Source: Nacos `EnvUtil.analyzeClusterConf` and `MemberUtil.singleParse`.
///
/// # Errors
/// Returns the first invalid entry. Skipping it would silently shrink the cluster.
pub fn members(text: &str) -> Result<Vec<Member>, BadEntry> {
    let mut members = Vec::new();
    // Unlike `str::lines`, Java also ends a line at a bare CR. Otherwise a comment would hide the whole list.
    let lines = text.trim_start_matches('\u{feff}').lines().flat_map(|line| line.split('\r'));
    for (index, line) in lines.enumerate() {
        let line = line.split('#').next().unwrap_or_default();
        for entry in line.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
            let bad = || BadEntry { line: index + 1, entry: entry.chars().take(128).collect() };
            let member = member(entry).ok_or_else(bad)?;
            if !members.contains(&member) {
                members.push(member);
            }
        }
    }
    Ok(members)
}

/// Parses one trimmed entry.
fn member(entry: &str) -> Option<Member> {
    let entry = entry.split('?').next().unwrap_or_default().trim();
    if let Some(rest) = entry.strip_prefix('[') {
        let (address, port) = rest.split_once(']')?;
        address.parse::<Ipv6Addr>().ok()?;
        return Some(Member::new(address, parse_port_suffix(port)?));
    }
    if let Ok(address) = entry.parse::<Ipv6Addr>() {
        return (!is_ambiguous_ipv6(entry, address)).then(|| Member::new(entry, None));
    }
    let (host, port) = entry.split_at(entry.find(':').unwrap_or(entry.len()));
    is_host(host).then_some(())?;
    Some(Member::new(host, parse_port_suffix(port)?))
}

/// Parses the text after a host: either nothing or `:port`.
fn parse_port_suffix(text: &str) -> Option<Option<u16>> {
    if text.is_empty() {
        return Some(None);
    }
    let port = text.strip_prefix(':')?.parse().ok()?;
    (port != 0).then_some(Some(port))
}

/// Returns whether an unbracketed IPv6 address could also be a shorter address and a port, such as
/// `fd00::7:8848`.
///
/// A wrong guess would give an unreachable member, so such entries need brackets. Server ports are assumed to
/// be at least 1024, and EUI-64 addresses to be complete.
fn is_ambiguous_ipv6(entry: &str, address: Ipv6Addr) -> bool {
    let is_eui64 = address.octets()[11..13] == [0xff, 0xfe];
    !is_eui64 && split_ipv6_port(entry).is_some_and(|(_, port)| port >= 1024)
}

/// Returns whether `host` is a host name or an IPv4 address. Underscores are allowed because container
/// networks use them. A host with a numeric last label must be a valid address.
fn is_host(host: &str) -> bool {
    let is_label_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    let bare = host.strip_suffix('.').unwrap_or(host);
    let mut labels = bare.split('.');
    let is_name = (1..=253).contains(&host.len())
        && labels.clone().all(|label| !label.is_empty() && label.chars().all(is_label_char));
    let is_number = labels.next_back().is_some_and(|last| last.bytes().all(|digit| digit.is_ascii_digit()));
    is_name && (!is_number || host.parse::<Ipv4Addr>().is_ok())
}

/// Returns a short fingerprint for detecting changes: the 64-bit FNV-1a hash and the length. Not
/// cryptographically secure.
pub fn stamp(bytes: &[u8]) -> String {
    let mix = |hash: u64, &byte: &u8| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = bytes.iter().fold(0xcbf2_9ce4_8422_2325, mix);
    format!("{hash:016x}-{:x}", bytes.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> Vec<(String, Option<u16>)> {
        members(text).unwrap().into_iter().map(|m| (m.address, m.port)).collect()
    }

    #[test]
    fn n304_parses_comments_blank_lines_ports_and_commas() {
        let text =
            "# it is ip\n\n192.168.1.1\r\n192.168.1.2:8849 # spare\n  a.example:80, b_1 ,192.168.1.1\n,\n";
        let expected =
            [("192.168.1.1", None), ("192.168.1.2", Some(8849)), ("a.example", Some(80)), ("b_1", None)];
        assert_eq!(list(text), expected.map(|(address, port)| (address.to_owned(), port)));
        assert_eq!(list(&text.replace('\n', "\r")), list(text));
    }

    #[test]
    fn n305_port_is_optional() {
        assert_eq!(list("10.0.0.1"), [("10.0.0.1".to_owned(), None)]);
    }

    #[test]
    fn parses_ipv6_with_and_without_brackets() {
        assert_eq!(
            list("[::1]:8848\n[fe80::1]\n2001:db8::2"),
            [("::1".to_owned(), Some(8848)), ("fe80::1".to_owned(), None), ("2001:db8::2".to_owned(), None)]
        );
    }

    #[test]
    fn legacy_query_suffix_is_ignored() {
        assert_eq!(list("10.0.0.1:8848?raft_port=8807"), [("10.0.0.1".to_owned(), Some(8848))]);
    }

    #[test]
    fn invalid_entry_fails_with_its_line_number() {
        for entry in
            ["10.0.0.1:", "10.0.0.1:0", "10.0.0.1:70000", "a b", "[::1", "[x]:1", ":80", "http://a", "a:1:2"]
        {
            let error = members(&format!("10.0.0.9\n{entry}")).unwrap_err();
            assert_eq!(error, BadEntry { line: 2, entry: entry.to_owned() });
        }
    }

    #[test]
    fn numeric_host_must_be_a_valid_ipv4_address() {
        for entry in
            ["192.0.2.256", "10.0.0", "10.0.0.1.2", "010.0.0.1", "10.0.0..1", "10.0.0.1.", "10", "a..b", ".a"]
        {
            assert!(members(entry).is_err(), "{entry}");
        }
        assert_eq!(
            list("a1.b2\n10-0-0-1.pod\nm.example."),
            [("a1.b2".to_owned(), None), ("10-0-0-1.pod".to_owned(), None), ("m.example.".to_owned(), None),]
        );
    }

    #[test]
    fn ipv6_with_a_port_needs_brackets() {
        let error = members("2001:db8::7:8848").unwrap_err().to_string();
        assert!(
            error.ends_with("; an IPv6 address with a port needs brackets, as in [2001:db8::7]:8848"),
            "{error}"
        );
        let whole = members("2001:db8:0:0:0:0:0:7:18848").unwrap_err().to_string();
        assert!(whole.ends_with("as in [2001:db8::7]:18848"), "{whole}");
        for entry in
            ["2001:db8::8a48", "2001:db8::7:12", "2001:db8:0:0:0:0:7:8848", "fd00::a00:27ff:fe4e:1234"]
        {
            assert_eq!(list(entry), [(entry.to_owned(), None)]);
        }
        assert_eq!(list("[2001:db8::7:8848]"), [("2001:db8::7:8848".to_owned(), None)]);
    }

    #[test]
    fn byte_order_mark_selects_the_encoding() {
        let written = "10.0.0.1\r\n10.0.0.2:8850\r\n";
        let expected = [("10.0.0.1".to_owned(), None), ("10.0.0.2".to_owned(), Some(8850))];
        let utf16 = |bytes: fn(u16) -> [u8; 2]| {
            "\u{feff}".encode_utf16().chain(written.encode_utf16()).flat_map(bytes).collect::<Vec<u8>>()
        };
        let marked = format!("\u{feff}{written}").into_bytes();
        for bytes in [utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), marked, written.into()] {
            assert_eq!(list(&text(&bytes)), expected);
        }
        let encoded = utf16(u16::to_le_bytes);
        assert!(members(&text(&encoded[..encoded.len() - 11])).is_err());
        // No byte-order mark.
        assert!(members(&text(&utf16(u16::to_le_bytes)[2..])).is_err());
    }

    #[test]
    fn errors_escape_invisible_characters() {
        for (entry, shown) in [
            ("\u{200b}10.0.0.1", "'\\u{200b}10.0.0.1'"),
            ("10.0.0.1\u{ff1a}8848", "U+FF1A"),
            ("10.0.0.1\t10.0.0.2", "'10.0.0.1\\t10.0.0.2'"),
            ("10.0.0.1;10.0.0.2", "'10.0.0.1;10.0.0.2'"),
            ("http://10.0.0.1:8848/nacos", "write it without http://, as 10.0.0.1:8848"),
        ] {
            let error = members(entry).unwrap_err().to_string();
            assert!(error.contains(shown), "{error}");
        }
        let usual = "\t10.0.0.1\t# a comment, with a comma\r\n10.0.0.2,\r\n\u{a0}\r\n";
        assert_eq!(list(usual), [("10.0.0.1".to_owned(), None), ("10.0.0.2".to_owned(), None)]);
    }

    #[test]
    fn stamp_depends_on_the_content() {
        assert_eq!(stamp(b"a"), stamp(b"a"));
        assert_ne!(stamp(b"10.0.0.1"), stamp(b"10.0.0.2"));
    }
}
