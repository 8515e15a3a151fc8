//! The real calls of a plugin that a node keeps: one for each kind of result, and the recent ones.
//! A candidate is compared on them, so that it meets real failures and refusals even while there are none.

mod kinds;
mod recent;

use crate::call_input::CallInput;
use muster_core::rollout::fingerprint;
use muster_core::verdicts::plugin::{Outcome, Settings};
use muster_wasm::PluginError;
use parking_lot::Mutex;
use recent::RecentCalls;
use serde::{Deserialize, Serialize};
use std::hash::Hash;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Maximum number of calls per plugin.
const MAX_CALLS: usize = 64;
/// Maximum number of calls with the same outcome and code.
const MAX_VARIANTS: usize = 16;
/// Maximum size of an input, as JSON.
const MAX_INPUT_BYTES: usize = 256 << 10;
/// Age from which a call may be replaced by one of a new kind. Limits the rate of recording.
const MIN_AGE: Duration = Duration::from_secs(600);
/// Delay before a call that was claimed but not kept can be claimed again. It doubles up to [`MIN_AGE`].
const FIRST_RETRY: Duration = Duration::from_secs(2);
/// Longest time that a rollout waits for a claimed call, which may never be kept.
const RECORDING_TIME: Duration = Duration::from_secs(10);

/// A kind of result that has no call yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallClaim {
    pub(crate) outcome: Outcome,
    pub(crate) code: String,
    /// Hash of what else tells calls apart.
    variant: u64,
}

/// One real call.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct KeptCall {
    pub(crate) kind: CallClaim,
    /// With secrets unresolved. Hooks and lookups get their current ones, and a validator's are in its input.
    pub(crate) settings: Settings,
    pub(crate) input: CallInput,
    /// Whether it may hold a secret, and so stays in memory.
    #[serde(skip)]
    is_confidential: bool,
}

#[derive(Debug)]
struct Slot {
    kind: CallClaim,
    revision: usize,
    claimed_at: Instant,
    /// `Some` until the call is kept.
    retry_after: Option<Duration>,
    call: Option<Arc<KeptCall>>,
}

/// The calls of one plugin.
#[derive(Debug, Default)]
pub struct CallLog {
    slots: Mutex<Vec<Slot>>,
    recent: RecentCalls,
    is_unsaved: AtomicBool,
}

impl CallLog {
    /// Returns a claim if this kind of result has no call yet, or one of another `revision`.
    /// Of the errors, only a fault that the plugin reports is a result.
    fn claim(
        &self,
        result: Result<(Outcome, &str), &PluginError>,
        variant: &impl Hash,
        revision: usize,
    ) -> Option<CallClaim> {
        let ((outcome, code), variant) = match result {
            Ok(kind) => (kind, fingerprint(variant)),
            Err(error @ PluginError::Fault { message, .. }) => {
                ((Outcome::Inconclusive, error.code()), fingerprint(&(variant, without_digits(message))))
            }
            Err(_) => return None,
        };
        let mut slots = self.slots.lock();
        let now = Instant::now();
        let is_same =
            |kind: &CallClaim| (kind.variant, kind.outcome, &*kind.code) == (variant, outcome, code);
        if let Some(slot) = slots.iter_mut().find(|slot| is_same(&slot.kind)) {
            let retry_after = match slot.retry_after {
                _ if slot.revision != revision => FIRST_RETRY,
                Some(delay) if now >= slot.claimed_at + delay => (delay * 2).min(MIN_AGE),
                _ => return None,
            };
            slot.revision = revision;
            slot.claimed_at = now;
            slot.retry_after = Some(retry_after);
            return Some(slot.kind.clone());
        }
        let kind = CallClaim { outcome, code: code.to_owned(), variant };
        let variants = |of: &CallClaim| slots.iter().filter(|slot| slot.kind.has_class_of(of)).count();
        let own_variants = variants(&kind);
        let is_full = slots.len() >= MAX_CALLS;
        if own_variants >= MAX_VARIANTS || is_full {
            // Replace the oldest call of the class with the most, so that rare failures stay.
            let replaceable = slots.iter().enumerate().filter(|(_, slot)| {
                let is_spare = own_variants == 0 && variants(&slot.kind) > 1;
                let is_old = now >= slot.claimed_at + MIN_AGE;
                // A class that is at its limit may only replace its own calls.
                let keeps_limit = own_variants < MAX_VARIANTS || slot.kind.has_class_of(&kind);
                is_spare || (is_old && keeps_limit)
            });
            let (at, _) =
                replaceable.max_by_key(|(_, slot)| (variants(&slot.kind), now - slot.claimed_at))?;
            slots.remove(at);
        }
        let retry_after = Some(FIRST_RETRY);
        slots.push(Slot { kind: kind.clone(), revision, claimed_at: now, retry_after, call: None });
        Some(kind)
    }

    /// Keeps the call for a claim, unless it is too large.
    fn keep(&self, kind: CallClaim, settings: Settings, input: CallInput, is_confidential: bool) {
        let fits = serde_json::to_vec(&input).is_ok_and(|json| json.len() <= MAX_INPUT_BYTES);
        if let Some(slot) = self.slots.lock().iter_mut().find(|slot| fits && slot.kind == kind) {
            slot.retry_after = None;
            slot.call = Some(Arc::new(KeptCall { kind, settings, input, is_confidential }));
            self.is_unsaved.store(true, Ordering::Relaxed);
        }
    }

    /// Keeps a call among the recent ones, instead of an earlier one on the same `subject`.
    fn keep_recent(
        &self,
        (outcome, code): (Outcome, &str),
        subject: &impl Hash,
        call: (Settings, CallInput),
    ) {
        let kind = CallClaim { outcome, code: code.to_owned(), variant: 0 };
        let (settings, input) = call;
        self.recent.push(fingerprint(subject), KeptCall { kind, settings, input, is_confidential: true });
    }

    /// Returns the calls on which a candidate is compared.
    pub(crate) fn cases(&self) -> Vec<Arc<KeptCall>> {
        [self.all(), self.recent.all()].concat()
    }

    /// Returns the call of each kind of result, successes first.
    pub(crate) fn all(&self) -> Vec<Arc<KeptCall>> {
        let mut all: Vec<_> = self.slots.lock().iter().filter_map(|slot| slot.call.clone()).collect();
        all.sort_by_key(|call| call.kind.outcome);
        all
    }

    /// Returns whether a passing call is kept, or the first attempt to record one is under way.
    pub(crate) fn expects_pass(&self) -> bool {
        self.slots.lock().iter().any(|slot| {
            let is_recording =
                slot.retry_after == Some(FIRST_RETRY) && slot.claimed_at.elapsed() < RECORDING_TIME;
            slot.kind.outcome == Outcome::Passed && (slot.call.is_some() || is_recording)
        })
    }

    /// Returns the calls that may be written to disk.
    pub(crate) fn storable(&self) -> Vec<Arc<KeptCall>> {
        self.all().into_iter().filter(|call| !call.is_confidential).collect()
    }

    /// Replaces the calls with those that an earlier process stored.
    pub(crate) fn restore(&self, calls: Vec<Arc<KeptCall>>) {
        let slot = |call: Arc<KeptCall>| Slot {
            kind: call.kind.clone(),
            revision: 0,
            claimed_at: Instant::now(),
            retry_after: None,
            call: Some(call),
        };
        *self.slots.lock() = calls.into_iter().take(MAX_CALLS).map(slot).collect();
    }

    /// Forgets the calls that `is_stale`. Returns whether the calls have changed since the last time.
    pub(crate) fn sweep(&self, is_stale: impl Fn(&CallInput) -> bool) -> bool {
        self.recent.forget(&is_stale);
        let stale: Vec<_> = self.all().into_iter().filter(|call| is_stale(&call.input)).collect();
        self.slots.lock().retain(|slot| stale.iter().all(|call| call.kind != slot.kind));
        self.is_unsaved.swap(false, Ordering::Relaxed) || !stale.is_empty()
    }
}

impl CallClaim {
    fn has_class_of(&self, other: &Self) -> bool {
        (self.outcome, &self.code) == (other.outcome, &other.code)
    }
}

/// Numbers in a text change by themselves.
fn without_digits(text: &str) -> String {
    text.replace(|c: char| c.is_ascii_digit(), "")
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::config::{ConfigKey, ConfigType, ValidatorFinding, ValidatorInput};
    use muster_core::verdicts::plugin::Descriptor;
    use muster_wasm::SimulatedReceiver;

    /// Returns whether a failure is kept.
    fn see(log: &CallLog, code: usize, variant: usize, revision: usize) -> bool {
        let claim = log.claim(Ok((Outcome::Failed, &code.to_string())), &variant, revision);
        let (name, receiver) = (String::new(), SimulatedReceiver::Down);
        let input = CallInput::Hook { name, events: Arc::default(), receiver };
        claim.map(|claim| log.keep(claim, Settings::new(), input, variant == 7)).is_some()
    }

    #[test]
    fn each_kind_of_result_is_kept_once_per_revision_and_stored_unless_it_is_confidential() {
        let log = CallLog::default();
        let seen = [(0, 0), (0, 0), (7, 0), (7, 1), (7, 1)]
            .map(|(variant, revision)| see(&log, 0, variant, revision));
        assert_eq!(seen, [true, false, true, true, false]);
        let restarted = CallLog::default();
        restarted.restore(serde_json::from_value(serde_json::json!(log.storable())).unwrap());
        assert_eq!([see(&restarted, 0, 0, 0), see(&restarted, 0, 7, 0)], [false, true]);
    }

    #[test]
    fn refusal_of_another_version_replaces_the_kept_one() {
        let log = CallLog::default();
        let versions = ["1", "2"].map(|version| Descriptor {
            name: "guest".into(),
            version: version.into(),
            summary: String::new(),
            settings: Vec::new(),
        });
        let refuse = |version: usize, content: &str| {
            let input = ValidatorInput {
                key: ConfigKey::new("", "G", "a.txt"),
                format: ConfigType::Text,
                content: content.into(),
                previous: None,
                rules: None,
                settings: Arc::default(),
            };
            let error =
                ValidatorFinding { is_error: true, path: String::new(), line: None, message: "no".into() };
            log.keep_findings(&versions[version], &input, &Ok(vec![error]));
            serde_json::json!(log.all()).to_string()
        };
        assert!(refuse(0, "outdated").contains("outdated"));
        assert!(refuse(0, "repeated").contains("outdated"));
        let kept = refuse(1, "current");
        assert!(kept.contains("current") && !kept.contains("outdated"), "{kept}");
        assert!(serde_json::json!(log.cases()).to_string().contains("repeated"), "it is a recent call");
        assert!(!serde_json::json!(log.storable()).to_string().contains("repeated"));
    }

    #[test]
    fn calls_are_bounded() {
        let log = CallLog::default();
        assert_eq!((0..100).filter(|nth| see(&log, 0, *nth, 0)).count(), MAX_VARIANTS);
        assert_eq!(
            (1..1_000).filter(|nth| see(&log, *nth, 0, 0)).count(),
            MAX_CALLS - 1,
            "codes replace variants"
        );
        assert_eq!(log.all().len(), MAX_CALLS);
    }
}
