//! Suppresses repeated log lines of the Raft library.
//!
//! While a member is unreachable, the library logs several lines per attempt to reach it. The first line
//! of each kind is written; repeats are counted and summarized once a minute. A kind expires after two
//! minutes without a line. Other targets are unaffected, and suppression is off if the log directives mention
//! `openraft`.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::{Debug, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

const RAFT_TARGET: &str = "openraft";
const SUMMARY_INTERVAL: Duration = Duration::from_secs(60);
/// Time after its last line at which a kind expires.
const KIND_TTL: Duration = Duration::from_secs(120);
/// Maximum number of tracked kinds. Lines of further kinds are always written.
const MAX_KINDS: usize = 256;
const MAX_COMPARED_BYTES: usize = 400;
/// Numbers with at least this many digits distinguish kinds. Member ids nearly always have more; indexes,
/// counts and durations have fewer.
const MIN_ID_DIGITS: usize = 9;
/// Lines that say nothing: a vote arrived after the election was decided; a query of Raft's state was
/// answered after its caller had timed out.
const ROUTINE_MESSAGES: [&str; 2] = ["; when (VoteResponse)", ": to-Raft tx send error"];
/// Text after the member id in the error of a failed call. Source: `muster_raft::CallError`.
const UNREACHABLE_SUFFIXES: [&str; 2] = [": not connected", ": no answer in time"];

static KINDS: Mutex<LineKinds> = Mutex::new(LineKinds(BTreeMap::new()));
static ENABLED: AtomicBool = AtomicBool::new(true);
static SUPPRESSED: AtomicU64 = AtomicU64::new(0);

/// Returns the number of lines suppressed since startup.
pub fn suppressed() -> u64 {
    SUPPRESSED.load(Ordering::Relaxed)
}

/// Logs a summary of the suppressed lines once a minute.
pub async fn report_suppressed() -> Infallible {
    loop {
        tokio::time::sleep(SUMMARY_INTERVAL).await;
        let summary = kinds(|kinds| kinds.take_summary(Instant::now()));
        if let Some(SuppressionSummary { lines, kinds, most_frequent }) = summary {
            tracing::warn!(lines, kinds, most_frequent, "suppressed repeated log lines of the Raft library");
        }
    }
}

fn kinds<T>(work: impl FnOnce(&mut LineKinds) -> T) -> T {
    work(&mut KINDS.lock())
}

/// Tracing layer that suppresses repeated lines.
pub struct LogDedupLayer;

impl LogDedupLayer {
    /// Enables suppression unless `directives` mention the Raft library.
    pub fn set_directives(directives: &str) {
        ENABLED.store(!directives.contains(RAFT_TARGET), Ordering::Relaxed);
    }
}

impl<S: Subscriber> Layer<S> for LogDedupLayer {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        if !ENABLED.load(Ordering::Relaxed)
            || !metadata.target().starts_with(RAFT_TARGET)
            || *metadata.level() > Level::WARN
        {
            return true;
        }
        let mut line = LogLine::default();
        event.record(&mut line);
        let should_log = !ROUTINE_MESSAGES.iter().any(|message| line.0.contains(message))
            && kinds(|kinds| kinds.should_log(Instant::now(), kind(&line.0)));
        if !should_log {
            SUPPRESSED.fetch_add(1, Ordering::Relaxed);
        }
        should_log
    }
}

/// The fields of an event, without its timestamp.
#[derive(Default)]
struct LogLine(String);

impl Visit for LogLine {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        // Writing to a `String` does not fail.
        let _ = write!(self.0, "{}={value:?} ", field.name());
    }
}

/// Returns the deduplication key: one per unreachable member, otherwise the text with variable numbers
/// masked.
fn kind(line: &str) -> String {
    for suffix in UNREACHABLE_SUFFIXES {
        if let Some(at) = line.find(suffix) {
            let digits = line[..at].bytes().rev().take_while(u8::is_ascii_digit).count();
            return format!("member {}{suffix}", &line[at - digits..at]);
        }
    }
    let mut kind = String::new();
    let mut rest = &line[..line.floor_char_boundary(MAX_COMPARED_BYTES)];
    while let Some(at) = rest.find(|character: char| character.is_ascii_digit()) {
        let digits = rest[at..].bytes().take_while(u8::is_ascii_digit).count();
        kind.push_str(&rest[..at]);
        kind.push_str(if digits < MIN_ID_DIGITS { "#" } else { &rest[at..at + digits] });
        rest = &rest[at + digits..];
    }
    kind + rest
}

struct LineKindStats {
    last: Instant,
    /// Lines suppressed since the last summary.
    suppressed: u64,
}

struct LineKinds(BTreeMap<String, LineKindStats>);

#[derive(Debug, PartialEq)]
struct SuppressionSummary {
    lines: u64,
    kinds: usize,
    most_frequent: String,
}

impl LineKinds {
    fn should_log(&mut self, now: Instant, kind: String) -> bool {
        if let Some(stats) = self.0.get_mut(&kind) {
            let is_duplicate = now.duration_since(stats.last) < KIND_TTL;
            stats.last = now;
            stats.suppressed += u64::from(is_duplicate);
            return !is_duplicate;
        }
        if self.0.len() < MAX_KINDS {
            self.0.insert(kind, LineKindStats { last: now, suppressed: 0 });
        }
        true
    }

    fn take_summary(&mut self, now: Instant) -> Option<SuppressionSummary> {
        let suppressed = self.0.iter().filter(|(_, stats)| stats.suppressed > 0);
        let most_frequent =
            suppressed.clone().max_by_key(|(_, stats)| stats.suppressed).map(|(kind, _)| kind.clone());
        let summary = most_frequent.map(|most_frequent| SuppressionSummary {
            lines: suppressed.clone().map(|(_, stats)| stats.suppressed).sum(),
            kinds: suppressed.count(),
            most_frequent,
        });
        self.0.retain(|_, stats| now.duration_since(stats.last) < KIND_TTL);
        self.0.values_mut().for_each(|stats| stats.suppressed = 0);
        summary
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn later(now: Instant, seconds: u64) -> Instant {
        now + Duration::from_secs(seconds)
    }

    #[test]
    fn lines_about_one_unreachable_member_share_a_kind() {
        let line = "error=RPCError: node 5123456789012: not connected message=error replication to target=5";
        let other = "err=Unreachable: node 5123456789012: not connected message=RPCError";
        assert_eq!(kind(line), kind(other));
        assert_ne!(kind(line), kind(&line.replace("5123456789012", "77")));
        assert_ne!(kind(line), kind(&line.replace("not connected", "no answer in time")));
        assert_eq!(kind(": not connected"), "member : not connected");
    }

    #[test]
    fn kind_ignores_numbers_except_ids() {
        assert_eq!(kind("request_id=17 é took 3.5ms"), kind("request_id=1801 é took 12.25ms"));
        assert_ne!(kind("target=5123456789012"), kind("target=6123456789012"));
        assert_eq!(kind(&"é".repeat(MAX_COMPARED_BYTES)).len(), MAX_COMPARED_BYTES);
    }

    #[test]
    fn first_line_is_logged_and_repeats_are_summarized() {
        let (mut kinds, now) = (LineKinds(BTreeMap::new()), Instant::now());
        assert!(kinds.should_log(now, "a".into()) && kinds.should_log(now, "b".into()));
        assert_eq!(kinds.take_summary(now), None);
        (0..3).for_each(|at| assert!(!kinds.should_log(later(now, at), "a".into())));
        assert!(!kinds.should_log(now, "b".into()));
        assert_eq!(
            kinds.take_summary(later(now, 60)),
            Some(SuppressionSummary { lines: 4, kinds: 2, most_frequent: "a".into() })
        );
        assert_eq!(kinds.take_summary(later(now, 61)), None, "each line is reported once");
        assert!(!kinds.should_log(later(now, 61), "a".into()));
        assert!(kinds.should_log(later(now, 300), "a".into()), "the kind has expired");
    }

    #[test]
    fn kinds_beyond_the_limit_are_not_suppressed() {
        let (mut kinds, now) = (LineKinds(BTreeMap::new()), Instant::now());
        assert!((0..MAX_KINDS + 9).all(|at| kinds.should_log(now, at.to_string())));
        assert!(kinds.should_log(now, (MAX_KINDS + 1).to_string()));
        assert_eq!(kinds.0.len(), MAX_KINDS);
        kinds.take_summary(later(now, 121));
        assert!(kinds.0.is_empty());
    }
}
