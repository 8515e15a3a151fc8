//! Failed logins, aggregated for the log and the audit log.

use muster_core::Millis;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Maximum number of user and address pairs that one summary names. Further failures are only counted.
const MAX_SOURCES: usize = 20;
/// Number of summaries that may follow each other without delay.
const SUMMARY_BURST: u64 = 10;
/// Interval between summaries after the burst, so that guessing cannot flood the audit log.
const SUMMARY_INTERVAL: Millis = Millis::from_secs(600);

/// Failed logins since the last summary.
#[derive(Debug, Default)]
pub(crate) struct LoginFailures {
    sources: BTreeMap<(Box<str>, IpAddr), u64>,
    others: u64,
    /// When the burst is fully available again.
    refilled_at: Millis,
}

impl LoginFailures {
    pub(crate) fn add(&mut self, user: &str, address: IpAddr) {
        let key = (user.into(), address);
        if self.sources.len() < MAX_SOURCES || self.sources.contains_key(&key) {
            *self.sources.entry(key).or_default() += 1;
        } else {
            self.others += 1;
        }
    }

    /// Returns whether the rate limit allows a summary.
    pub(crate) fn is_due(&self, now: Millis) -> bool {
        self.refilled_at.since(now).0 <= (SUMMARY_BURST - 1) * SUMMARY_INTERVAL.0
    }

    /// Returns a summary of the failures, if there were any, and resets the counts.
    pub(crate) fn take_summary(&mut self, now: Millis) -> Option<String> {
        if self.sources.is_empty() {
            return None;
        }
        self.refilled_at = self.refilled_at.max(now) + SUMMARY_INTERVAL;
        let sources = std::mem::take(&mut self.sources).into_iter();
        let mut parts: Vec<String> =
            sources.map(|((user, address), count)| format!("{count} as {user:?} from {address}")).collect();
        if self.others > 0 {
            parts
                .push(format!("{} as other users or from other addresses", std::mem::take(&mut self.others)));
        }
        Some(format!("failed logins: {}", parts.join("; ")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summaries_are_bounded_in_size_and_rate_and_lose_no_failure() {
        let (mut failures, address, now) =
            (LoginFailures::default(), IpAddr::from([127, 0, 0, 1]), Millis(5));
        for _ in 0..SUMMARY_BURST {
            failures.add("a\nb", address);
            assert!(failures.is_due(now));
            assert_eq!(failures.take_summary(now).unwrap(), r#"failed logins: 1 as "a\nb" from 127.0.0.1"#);
        }
        (0..1_000).for_each(|user| failures.add(&user.to_string(), address));
        assert!(!failures.is_due(now) && failures.is_due(now + SUMMARY_INTERVAL));
        let summary = failures.take_summary(now + SUMMARY_INTERVAL).unwrap();
        assert!(summary.ends_with("; 980 as other users or from other addresses"), "{summary}");
        assert_eq!(failures.take_summary(now), None);
    }
}
