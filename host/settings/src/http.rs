//! `[http]` and `[udp]`: the ports.

use super::grpc::PortTls;
use super::reader::Section;
use super::values::Bytes;
use muster_core::targets::Targets;
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Allowed range of client timeouts.
const WAIT: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(3600);

/// `[http]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Http {
    /// Listen address of all HTTP APIs. Port 0 picks a free port, which is printed in the ready line.
    pub bind: SocketAddr,
    /// Prefix of every path, starting with `/`; empty for none.
    pub context_path: String,
    /// Proxies that are trusted to report the client's address.
    pub proxies: Targets,
    /// Maximum size of a request body.
    pub max_body: Bytes,
    /// Connections at a time; beyond that, the address with the most gives one up.
    pub max_connections: NonZeroUsize,
    /// Timeout for receiving the request headers.
    pub header_timeout: Duration,
    /// Timeout from the request headers to the response.
    pub request_timeout: Duration,
    /// Maximum time from a stop signal until the process exits.
    pub grace: Duration,
    /// `[http.tls]`
    pub tls: PortTls,
}

impl Default for Http {
    fn default() -> Self {
        Self {
            bind: SocketAddr::from((Ipv4Addr::LOCALHOST, 8848)),
            context_path: "/nacos".into(),
            proxies: Targets::loopback(),
            max_body: Bytes::mib(32),
            max_connections: NonZeroUsize::MIN.saturating_add(9_999),
            header_timeout: Duration::from_secs(10),
            request_timeout: Duration::from_secs(30),
            grace: Duration::from_secs(10),
            tls: PortTls::default(),
        }
    }
}

impl Http {
    pub(super) fn read(section: &mut Section<'_>) -> Self {
        let default = Self::default();
        let mut read = Self {
            bind: section.get("bind", default.bind),
            context_path: section.get("context-path", default.context_path),
            proxies: section.get("proxies", default.proxies),
            max_body: section.within("max-body", default.max_body, &(Bytes(1024)..=Bytes::mib(1024))),
            max_connections: section.get("max-connections", default.max_connections),
            header_timeout: section.within("header-timeout", default.header_timeout, &WAIT),
            request_timeout: section.within("request-timeout", default.request_timeout, &WAIT),
            grace: section.within(
                "shutdown-timeout",
                default.grace,
                &(Duration::ZERO..=Duration::from_secs(3600)),
            ),
            tls: section.section("tls", PortTls::read),
        };
        if read.context_path == "/" {
            read.context_path.clear();
        }
        let path = &read.context_path;
        let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '/' | '-' | '_' | '.');
        if !path.is_empty() && (!path.starts_with('/') || path.ends_with('/') || !path.chars().all(plain)) {
            section.problem("context-path", "must be a path such as \"/nacos\", or \"\" for none");
        }
        read
    }
}

/// `[udp]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Udp {
    /// Source address of pushes. Defaults to the IP address of `http.bind` and any free port.
    pub bind: Option<SocketAddr>,
    /// Time after which an unacknowledged packet is resent, once. Source: Nacos `Constants.ACK_TIMEOUT_NANOS`
    /// (10 s).
    pub ack_timeout: Duration,
    /// Maximum number of unacknowledged packets. The oldest is dropped.
    pub max_pending: NonZeroUsize,
}

impl Default for Udp {
    fn default() -> Self {
        Self {
            bind: None,
            ack_timeout: Duration::from_secs(10),
            max_pending: NonZeroUsize::MIN.saturating_add(65_535),
        }
    }
}

impl Udp {
    pub(super) fn read(section: &mut Section<'_>) -> Self {
        let default = Self::default();
        Self {
            bind: section.optional("bind"),
            ack_timeout: section.within("ack-timeout", default.ack_timeout, &WAIT),
            max_pending: section.get("max-pending", default.max_pending),
        }
    }
}
