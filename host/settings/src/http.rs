//! `[http]` and `[udp]`: the ports.

use super::grpc::PortTls;
use super::reader::SectionReader;
use super::values::{ByteSize, count};
use muster_core::base::targets::TargetAllowList;
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;
use std::time::Duration;

/// Allowed range of client timeouts.
const TIMEOUT_RANGE: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(3600);

/// `[http]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpSettings {
    /// Listen address of all HTTP APIs. Port 0 picks a free port, which is printed in the ready line.
    pub bind: SocketAddr,
    /// Prefix of every path, starting with `/`; empty for none.
    pub context_path: String,
    /// Whether the web console is served at the context path.
    pub console: bool,
    /// The console's address in browsers, for links in messages.
    pub console_url: Option<String>,
    /// Proxies that are trusted to report the client's address.
    pub proxies: TargetAllowList,
    /// Whether web pages of other origins may send changes. They never get to use a session.
    pub allows_foreign_origins: bool,
    /// Maximum size of a request body.
    pub max_body: ByteSize,
    /// Maximum number of connections. At the limit, a connection of the address with the most is closed.
    pub max_connections: NonZeroUsize,
    /// Timeout for receiving the request headers.
    pub header_timeout: Duration,
    /// Timeout from the request headers to the response.
    pub request_timeout: Duration,
    /// Maximum time from a stop signal until the process exits.
    pub shutdown_timeout: Duration,
    /// `[http.tls]`
    pub tls: PortTls,
}

impl HttpSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let mut settings = Self {
            bind: section.get("bind", SocketAddr::from((Ipv4Addr::LOCALHOST, 8848))),
            context_path: section.get("context-path", "/nacos".into()),
            console: section.get("console", true),
            console_url: section.optional("console-url"),
            proxies: section.get("proxies", TargetAllowList::loopback()),
            allows_foreign_origins: section.get("allow-foreign-origins", false),
            max_body: section.within("max-body", ByteSize::mib(32), &(ByteSize(1024)..=ByteSize::mib(1024))),
            max_connections: section.get("max-connections", count(10_000)),
            header_timeout: section.within("header-timeout", Duration::from_secs(10), &TIMEOUT_RANGE),
            request_timeout: section.within("request-timeout", Duration::from_secs(30), &TIMEOUT_RANGE),
            shutdown_timeout: section.within(
                "shutdown-timeout",
                Duration::from_secs(10),
                &(Duration::ZERO..=Duration::from_secs(3600)),
            ),
            tls: section.section("tls", PortTls::read),
        };
        if settings.context_path == "/" {
            settings.context_path.clear();
        }
        let path = &settings.context_path;
        let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '/' | '-' | '_' | '.');
        if !path.is_empty() && (!path.starts_with('/') || path.ends_with('/') || !path.chars().all(plain)) {
            section.problem("context-path", "must be a path such as \"/nacos\", or \"\" for none");
        }
        settings
    }
}

/// `[udp]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UdpSettings {
    /// Source address of pushes. Defaults to the IP address of `http.bind` and any free port.
    pub bind: Option<SocketAddr>,
    /// Time after which an unacknowledged packet is resent, once. Source: Nacos `Constants.ACK_TIMEOUT_NANOS`
    /// (10 s).
    pub ack_timeout: Duration,
    /// Maximum number of unacknowledged packets. The oldest is dropped.
    pub max_pending: NonZeroUsize,
}

impl UdpSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        Self {
            bind: section.optional("bind"),
            ack_timeout: section.within("ack-timeout", Duration::from_secs(10), &TIMEOUT_RANGE),
            max_pending: section.get("max-pending", count(65_536)),
        }
    }
}
