//! Suppresses repeated log lines of the Raft library.
//!
//! While a member is unreachable, the library logs several lines per heartbeat: 135 MB a day. The first line
//! of each kind is written; repeats are counted and summarized once a minute. A kind expires after two
//! minutes without a line. Other targets are unaffected, and suppression is off if the log directives mention
//! `openraft`.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::fmt::{Debug, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

const LIBRARY: &str = "openraft";
const TELL_EVERY: Duration = Duration::from_secs(60);
/// Time after its last line at which a kind expires.
const KNOWN_FOR: Duration = Duration::from_secs(120);
/// Maximum number of tracked kinds. Lines of further kinds are always written.
const MOST_KINDS: usize = 256;
const COMPARED: usize = 400;
/// Numbers with at least this many digits distinguish kinds. Member ids nearly always have more; indexes,
/// counts and durations have fewer.
const ID_DIGITS: usize = 9;
/// Redundant message that follows every failure to reach a member.
const ECHO: &str = "backoff mode: drain events";
/// Text after the member id in the error of a failed call. Source: `muster_raft::CallError`.
const UNREACHED: [&str; 2] = [": not connected", ": no answer in time"];

static KINDS: Mutex<Kinds> = Mutex::new(Kinds(BTreeMap::new()));
static IS_ON: AtomicBool = AtomicBool::new(true);
static HELD: AtomicU64 = AtomicU64::new(0);

/// Returns the number of lines suppressed since startup.
pub fn held() -> u64 {
    HELD.load(Ordering::Relaxed)
}

/// Logs a summary of the suppressed lines once a minute.
pub async fn tell() -> Infallible {
    loop {
        tokio::time::sleep(TELL_EVERY).await;
        let told = kinds(|kinds| kinds.tell(Instant::now()));
        if let Some(Told { lines, kinds, most }) = told {
            tracing::warn!(lines, kinds, most, "suppressed repeated log lines of the Raft library");
        }
    }
}

fn kinds<T>(work: impl FnOnce(&mut Kinds) -> T) -> T {
    work(&mut KINDS.lock().unwrap_or_else(PoisonError::into_inner))
}

/// Tracing layer that suppresses repeated lines.
pub struct Quiet;

impl Quiet {
    /// Enables suppression unless `directives` mention the Raft library.
    pub fn follow(directives: &str) {
        IS_ON.store(!directives.contains(LIBRARY), Ordering::Relaxed);
    }
}

impl<S: Subscriber> Layer<S> for Quiet {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let data = event.metadata();
        if !IS_ON.load(Ordering::Relaxed)
            || !data.target().starts_with(LIBRARY)
            || *data.level() > Level::WARN
        {
            return true;
        }
        let mut line = Line::default();
        event.record(&mut line);
        let is_news = !line.0.contains(ECHO) && kinds(|kinds| kinds.is_news(Instant::now(), kind(&line.0)));
        if !is_news {
            HELD.fetch_add(1, Ordering::Relaxed);
        }
        is_news
    }
}

/// The fields of an event, without its timestamp.
#[derive(Default)]
struct Line(String);

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        // Writing to a `String` does not fail.
        let _ = write!(self.0, "{}={value:?} ", field.name());
    }
}

/// Returns the deduplication key: one per unreachable member, otherwise the text with variable numbers
/// masked.
fn kind(line: &str) -> String {
    for end in UNREACHED {
        if let Some(at) = line.find(end) {
            let digits = line[..at].bytes().rev().take_while(u8::is_ascii_digit).count();
            return format!("member {}{end}", &line[at - digits..at]);
        }
    }
    let mut kind = String::new();
    let mut rest = &line[..line.floor_char_boundary(COMPARED)];
    while let Some(at) = rest.find(|one: char| one.is_ascii_digit()) {
        let digits = rest[at..].bytes().take_while(u8::is_ascii_digit).count();
        kind.push_str(&rest[..at]);
        kind.push_str(if digits < ID_DIGITS { "#" } else { &rest[at..at + digits] });
        rest = &rest[at + digits..];
    }
    kind + rest
}

struct Seen {
    last: Instant,
    /// Lines suppressed since the last summary.
    held: u64,
}

struct Kinds(BTreeMap<String, Seen>);

#[derive(Debug, PartialEq)]
struct Told {
    lines: u64,
    kinds: usize,
    most: String,
}

impl Kinds {
    fn is_news(&mut self, now: Instant, kind: String) -> bool {
        if let Some(seen) = self.0.get_mut(&kind) {
            let is_known = now.duration_since(seen.last) < KNOWN_FOR;
            seen.last = now;
            seen.held += u64::from(is_known);
            return !is_known;
        }
        if self.0.len() < MOST_KINDS {
            self.0.insert(kind, Seen { last: now, held: 0 });
        }
        true
    }

    fn tell(&mut self, now: Instant) -> Option<Told> {
        let held = self.0.iter().filter(|(_, seen)| seen.held > 0);
        let most = held.clone().max_by_key(|(_, seen)| seen.held).map(|(kind, _)| kind.clone());
        let told = most.map(|most| Told {
            lines: held.clone().map(|(_, seen)| seen.held).sum(),
            kinds: held.count(),
            most,
        });
        self.0.retain(|_, seen| now.duration_since(seen.last) < KNOWN_FOR);
        self.0.values_mut().for_each(|seen| seen.held = 0);
        told
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn later(now: Instant, seconds: u64) -> Instant {
        now + Duration::from_secs(seconds)
    }

    #[test]
    fn lines_about_one_member_that_is_away_are_one_kind() {
        let one = "error=RPCError: node 5123456789012: not connected message=error replication to target=5";
        let other = "err=Unreachable: node 5123456789012: not connected message=RPCError";
        assert_eq!(kind(one), kind(other));
        assert_ne!(kind(one), kind(&one.replace("5123456789012", "77")));
        assert_ne!(kind(one), kind(&one.replace("not connected", "no answer in time")));
        assert_eq!(kind(": not connected"), "member : not connected");
    }

    #[test]
    fn numbers_that_change_make_no_new_kind_and_ids_do() {
        assert_eq!(kind("request_id=17 é took 3.5ms"), kind("request_id=1801 é took 12.25ms"));
        assert_ne!(kind("target=5123456789012"), kind("target=6123456789012"));
        assert_eq!(kind(&"é".repeat(COMPARED)).len(), COMPARED);
    }

    #[test]
    fn the_first_line_of_a_kind_is_written_and_the_others_are_told_once_a_minute() {
        let (mut kinds, now) = (Kinds(BTreeMap::new()), Instant::now());
        assert!(kinds.is_news(now, "a".into()) && kinds.is_news(now, "b".into()));
        assert_eq!(kinds.tell(now), None);
        (0..3).for_each(|at| assert!(!kinds.is_news(later(now, at), "a".into())));
        assert!(!kinds.is_news(now, "b".into()));
        assert_eq!(kinds.tell(later(now, 60)), Some(Told { lines: 4, kinds: 2, most: "a".into() }));
        assert_eq!(kinds.tell(later(now, 61)), None, "each line is told once");
        assert!(!kinds.is_news(later(now, 61), "a".into()));
        assert!(kinds.is_news(later(now, 300), "a".into()), "it was over in between");
    }

    #[test]
    fn more_kinds_than_can_be_known_are_written() {
        let (mut kinds, now) = (Kinds(BTreeMap::new()), Instant::now());
        assert!((0..MOST_KINDS + 9).all(|at| kinds.is_news(now, at.to_string())));
        assert!(kinds.is_news(now, (MOST_KINDS + 1).to_string()));
        assert_eq!(kinds.0.len(), MOST_KINDS);
        kinds.tell(later(now, 121));
        assert!(kinds.0.is_empty());
    }
}
