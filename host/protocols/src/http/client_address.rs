//! Determines the address of a client that may be behind proxies.

use http::header::{FORWARDED, HeaderMap, HeaderName, HeaderValue, VIA};
use muster_base::self_connections;
use muster_core::base::targets::TargetAllowList;
use std::net::{IpAddr, SocketAddr};
use std::sync::Once;

const FORWARDED_FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
const REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

/// Returns the address of the client: the last hop that is not one of the trusted `proxies`.
///
/// Each proxy appends the address of its peer to `X-Forwarded-For`, so the header is read from the right.
/// Everything to the left of the first untrusted or malformed entry was written by the client. `X-Real-IP` is
/// used if there is no such header.
pub(super) fn client_address(headers: &HeaderMap, peer: IpAddr, proxies: &TargetAllowList) -> IpAddr {
    let name = if headers.contains_key(FORWARDED_FOR) { FORWARDED_FOR } else { REAL_IP };
    let lines = headers.get_all(name).into_iter().rev();
    let peer = peer.to_canonical();
    let mut client = peer;
    for entry in lines.flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b',')) {
        if proxies.check(client).is_err() {
            if client == peer {
                warn_of_untrusted_proxy(peer, proxies);
            }
            break;
        }
        let Some(hop) = parse_address(entry) else { break };
        client = hop;
    }
    client
}

/// Returns whether a forwarding header names anything but this machine, whoever has written it.
pub(crate) fn is_forwarded(headers: &HeaderMap) -> bool {
    let entries = |name| {
        let lines = headers.get_all(name).into_iter();
        lines
            .flat_map(|line| line.as_bytes().split(|byte| matches!(byte, b',' | b';')))
            .map(<[u8]>::trim_ascii)
    };
    let clients = entries(FORWARDED).filter_map(|pair| {
        let (_, value) = pair.split_at_checked(4).filter(|(name, _)| name.eq_ignore_ascii_case(b"for="))?;
        Some(value.strip_prefix(b"\"").and_then(|value| value.strip_suffix(b"\"")).unwrap_or(value))
    });
    let mut all =
        entries(FORWARDED_FOR).chain(entries(REAL_IP)).chain(clients).filter(|entry| !entry.is_empty());
    all.any(|entry| !parse_address(entry).is_some_and(|address| address.is_loopback()))
}

/// Parses an address with or without brackets and a port.
pub(crate) fn parse_address(entry: &[u8]) -> Option<IpAddr> {
    let text = std::str::from_utf8(entry).ok()?.trim();
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    let address = bare.parse().or_else(|_| text.parse().map(|with_port: SocketAddr| with_port.ip()));
    address.ok().map(|address| address.to_canonical())
}

/// Logs, once per process, the setting that an unlisted load balancer needs.
fn warn_of_untrusted_proxy(peer: IpAddr, proxies: &TargetAllowList) {
    static WARNING: Once = Once::new();
    if WARNING.is_completed() || TargetAllowList::private().check(peer).is_err() {
        return;
    }
    WARNING.call_once(|| {
        tracing::warn!(
            %peer,
            setting = %suggested_setting(peer, proxies),
            "ignoring X-Forwarded-For and X-Real-IP from an untrusted address; if it is your load balancer, \
             add it to http.proxies"
        );
    });
}

fn suggested_setting(peer: IpAddr, proxies: &TargetAllowList) -> String {
    let listed: String = proxies.rules().iter().map(|rule| format!("\"{rule}\", ")).collect();
    format!("http.proxies = [{listed}\"{peer}\"]")
}

/// Marks a request that one of this node's plugins sent. It comes from loopback, but a remote client may have
/// chosen its content, so it is neither a local caller nor a trusted proxy.
pub(super) fn mark_as_relayed(headers: &mut HeaderMap) {
    headers.remove(FORWARDED_FOR);
    headers.remove(REAL_IP);
    headers.insert(VIA, HeaderValue::from_static(self_connections::VIA));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn client(peer: &str, lines: &[(&'static str, &[u8])], proxies: &TargetAllowList) -> String {
        let line = |(name, value): &(&'static str, &[u8])| {
            (HeaderName::from_static(name), HeaderValue::from_bytes(value).unwrap())
        };
        client_address(&lines.iter().map(line).collect(), peer.parse().unwrap(), proxies).to_string()
    }

    #[test]
    fn the_header_is_read_from_the_right_past_trusted_proxies() {
        let proxies =
            TargetAllowList::new(["loopback", "10.9.0.0/16"].map(|rule| rule.parse().unwrap()).into())
                .unwrap();
        for (header, expected) in [
            (&b"10.1.1.1"[..], "10.1.1.1"),
            (b"127.0.0.1, 10.1.1.1", "10.1.1.1"),
            (b"10.2.2.2, 10.1.1.1, 10.9.0.1,10.9.0.2", "10.1.1.1"),
            (b"10.9.0.1, 10.9.0.2", "10.9.0.1"),
            (b"10.1.1.1:51234", "10.1.1.1"),
            (b"::ffff:10.1.1.1", "10.1.1.1"),
            (b"[fd00::5]", "fd00::5"),
            (b"[FD00::5]:80", "fd00::5"),
            (b"\xff, 10.1.1.1", "10.1.1.1"),
            (b"10.1.1.1, unknown, 10.9.0.1", "10.9.0.1"),
            (b"", "127.0.0.1"),
        ] {
            let found = client("::ffff:127.0.0.1", &[("x-forwarded-for", header)], &proxies);
            assert_eq!(found, expected, "{}", header.escape_ascii());
        }
    }

    #[test]
    fn all_lines_count_and_x_real_ip_is_the_fallback() {
        let proxies = TargetAllowList::loopback();
        let (forged, real) = (("x-forwarded-for", &b"10.2.2.2"[..]), ("x-real-ip", &b"10.3.3.3"[..]));
        assert_eq!(client("::1", &[forged, real, ("x-forwarded-for", b"10.1.1.1")], &proxies), "10.1.1.1");
        assert_eq!(client("::1", &[real], &proxies), "10.3.3.3");
    }

    #[test]
    fn any_entry_other_than_loopback_makes_a_request_forwarded() {
        for (name, value, expected) in [
            ("x-forwarded-for", "127.0.0.1, ::1,", false),
            ("x-forwarded-for", "10.1.1.1, 127.0.0.1", true),
            ("x-forwarded-for", "unknown", true),
            ("x-real-ip", "10.1.1.1", true),
            ("forwarded", r#"for="[::1]:80";by=10.1.1.1;proto=https"#, false),
            ("forwarded", r#"for=127.0.0.1, proto=https; For="[fd00::1]""#, true),
            ("forwarded", "for=_hidden", true),
        ] {
            let headers = [(HeaderName::from_static(name), HeaderValue::from_static(value))];
            assert_eq!(is_forwarded(&headers.into_iter().collect()), expected, "{name}: {value}");
        }
    }

    #[test]
    fn a_private_address_is_not_trusted_by_default() {
        let proxies = super::super::FrontendSettings::default().proxies;
        for name in ["x-forwarded-for", "x-real-ip"] {
            assert_eq!(client("10.1.1.1", &[(name, b"127.0.0.1")], &proxies), "10.1.1.1");
        }
        let setting = suggested_setting([10, 1, 1, 1].into(), &proxies);
        assert_eq!(setting, r#"http.proxies = ["loopback", "10.1.1.1"]"#);
    }
}
