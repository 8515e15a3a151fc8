//! `[node]`, `[raft]`, `[log]` and `[compat]`: identity, storage, logging and legacy APIs.

use super::directives::LogDirectives;
use super::reader::SectionReader;
use super::values::words;
use std::num::NonZeroU64;
use std::path::PathBuf;

/// `[node]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSettings {
    /// Directory for all durable data. Only one node can use it at a time.
    pub data_dir: PathBuf,
    /// IP address or host name advertised to clients and other members. Defaults to that of `http.bind`, or
    /// the machine's own if that is unspecified.
    pub address: Option<String>,
    /// Raft id of a standalone node, fixed for the lifetime of the data directory. Defaults to the stored id,
    /// or 1 for a new directory. Cluster members have random ids.
    pub id: Option<NonZeroU64>,
}

impl NodeSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let settings = Self {
            data_dir: section.get("data-dir", "data".into()),
            address: section.optional("address"),
            id: section.optional("id"),
        };
        if settings.address.as_deref().is_some_and(|address| !is_host(address)) {
            section.problem("address", "must be an IP address or a host name, without a port");
        }
        settings
    }
}

fn is_host(text: &str) -> bool {
    let is_name_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    text.parse::<std::net::IpAddr>().is_ok() || (!text.is_empty() && text.chars().all(is_name_char))
}

/// Splits a member's address: `HOST`, `HOST:PORT`, `[IPV6]` or `[IPV6]:PORT`.
pub fn parse_member(text: &str) -> Option<(&str, Option<u16>)> {
    let (host, port) = match text.strip_prefix('[') {
        Some(rest) => rest.split_once(']').filter(|(host, _)| host.contains(':'))?,
        None => text.split_at(text.find(':').unwrap_or(text.len())),
    };
    let port = match port {
        "" => None,
        port => Some(port.strip_prefix(':')?.parse().ok().filter(|port| *port > 0)?),
    };
    is_host(host).then_some((host, port))
}

/// `[raft]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaftSettings {
    /// Number of log entries after which a snapshot is taken and the log is compacted.
    pub snapshot_after: NonZeroU64,
}

impl RaftSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        Self { snapshot_after: section.get("snapshot-after", NonZeroU64::MIN.saturating_add(9_999)) }
    }
}

/// `[log]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogSettings {
    /// `error` to `trace`, or directives such as `info,muster::http=debug`.
    pub level: String,
    /// Output format.
    pub format: LogFormat,
    /// Whether every request is logged, whatever the level.
    pub access: bool,
}

/// Format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

words!(LogFormat { "text" => LogFormat::Text, "json" => LogFormat::Json });

impl LogSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let LogDirectives(level) = section.get("level", LogDirectives("info".into()));
        Self { level, format: section.get("format", LogFormat::Text), access: section.get("access", false) }
    }
}

/// `[compat]`: legacy APIs, each of which can be disabled (N190), and legacy names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompatSettings {
    /// v1 and v2 client APIs.
    pub client: bool,
    /// v1 and v2 operator APIs.
    pub admin: bool,
    /// v1 console APIs.
    pub console: bool,
    /// Whether writes may use the names and the metadata that Nacos 2.2 accepts.
    pub relaxed_names: bool,
}

impl CompatSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        Self {
            client: section.get("client", true),
            admin: section.get("admin", true),
            console: section.get("console", true),
            relaxed_names: section.get("relaxed-names", false),
        }
    }
}
