//! The settings of one check.

use crate::comparison::{self, Comparison};
use crate::lineage;
use muster_sdk::health_check::*;

/// The rules that map a result to a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VerdictMode {
    /// A writable server is healthy; errors that say nothing about its health are inconclusive.
    Master,
    /// Like `Master`, but a read-only server is healthy too.
    Any,
    /// The same verdicts as Nacos.
    Nacos,
}

/// Policy for a server that replicates and accepts writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WritableReplica {
    /// It has the role of a replica, but stays healthy in every mode: it may be one of two primaries that
    /// replicate from each other.
    Warn,
    Replica,
    Primary,
}

/// Whether the connection uses TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TlsMode {
    Disabled,
    Preferred,
    Required,
}

/// Parsed settings. Does not implement `Debug` because it holds the password.
#[derive(Clone, Copy)]
pub(crate) struct CheckOptions<'a> {
    pub(crate) mode: VerdictMode,
    pub(crate) user: &'a str,
    pub(crate) password: &'a str,
    pub(crate) command: &'a str,
    pub(crate) comparison: Option<Comparison<'a>>,
    pub(crate) tls: TlsMode,
    pub(crate) verify: bool,
    pub(crate) key_retrieval: bool,
    pub(crate) connect_timeout: Option<Duration>,
    /// In seconds.
    pub(crate) max_lag: Option<u64>,
    pub(crate) writable_replica: WritableReplica,
    pub(crate) follows_replication: bool,
}

impl<'a> CheckOptions<'a> {
    pub(crate) fn from_settings(settings: &'a Settings) -> Result<Self, Problem> {
        Ok(Self {
            mode: mode(settings)?,
            user: settings.text("user"),
            password: settings.text("pwd"),
            command: command(settings),
            comparison: Comparison::of(settings),
            tls: tls(settings)?,
            verify: settings.flag("tls-verify")?,
            key_retrieval: settings.flag("public-key-retrieval")?,
            connect_timeout: settings.millis("connect-timeout")?,
            max_lag: settings.number("max-lag")?,
            writable_replica: writable_replica(settings)?,
            follows_replication: lineage::is_followed(settings),
        })
    }
}

/// Returns `cmd`. A blank value, such as a `null` in Nacos's JSON, counts as unset.
fn command(settings: &Settings) -> &str {
    if settings.text("cmd").trim().is_empty() { "" } else { settings.text("cmd") }
}

fn mode(settings: &Settings) -> Result<VerdictMode, Problem> {
    match settings.get("mode") {
        Some("master") => Ok(VerdictMode::Master),
        Some("any") => Ok(VerdictMode::Any),
        Some("nacos") => Ok(VerdictMode::Nacos),
        Some(_) => Err(Problem::new("mode", "must be master, any or nacos")),
        None if command(settings).is_empty() => Ok(VerdictMode::Master),
        None => Ok(VerdictMode::Nacos),
    }
}

fn tls(settings: &Settings) -> Result<TlsMode, Problem> {
    match settings.get("tls") {
        Some("disabled") => Ok(TlsMode::Disabled),
        None | Some("preferred") => Ok(TlsMode::Preferred),
        Some("required") => Ok(TlsMode::Required),
        Some(_) => Err(Problem::new("tls", "must be disabled, preferred or required")),
    }
}

fn writable_replica(settings: &Settings) -> Result<WritableReplica, Problem> {
    match settings.get("writable-replica") {
        None | Some("warn") => Ok(WritableReplica::Warn),
        Some("replica") => Ok(WritableReplica::Replica),
        Some("primary") => Ok(WritableReplica::Primary),
        Some(_) => Err(Problem::new("writable-replica", "must be warn, replica or primary")),
    }
}

/// Returns the problems of settings that conflict with each other.
pub(crate) fn validate(settings: &Settings) -> Vec<Problem> {
    let mut problems = Vec::from_iter(comparison::validate(settings));
    if mode(settings) == Ok(VerdictMode::Nacos) && Comparison::of(settings).is_some() {
        problems.push(Problem::new("query", "requires mode = master or any"));
    }
    if settings.get("mode") == Some("nacos") && command(settings).is_empty() {
        problems.push(Problem::new("cmd", "is required in mode nacos"));
    }
    if settings.flag("tls-verify") == Ok(true) && tls(settings) != Ok(TlsMode::Required) {
        problems.push(Problem::new("tls-verify", "requires tls = required"));
    }
    if settings.get("max-lag").is_some() && mode(settings) != Ok(VerdictMode::Any) {
        problems.push(Problem::new("max-lag", "requires mode = any"));
    }
    if mode(settings) == Ok(VerdictMode::Nacos) && writable_replica(settings) != Ok(WritableReplica::Warn) {
        problems.push(Problem::new("writable-replica", "requires mode = master or any"));
    }
    problems
}
