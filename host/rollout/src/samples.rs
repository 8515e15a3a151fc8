//! Recorded probes of a health check: one for each kind of result that this node has seen. A candidate is
//! tested on them, so that it meets real failures even while all targets are healthy.

use muster_core::plugin::{Descriptor, Outcome, Target, Verdict};
use muster_core::rollout::CallEffect;
use muster_core::service::CheckerSettings;
use muster_wasm::RecordedProbe;
use parking_lot::{Mutex, MutexGuard};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;

/// Maximum number of samples per plugin.
const MAX_SAMPLES: usize = 32;
/// Maximum number of samples with the same outcome and code, which differ in settings or message.
const MAX_VARIANTS: usize = 4;
/// Age from which a sample may be replaced by one of a new kind. Limits the rate of recording.
const MIN_AGE: Duration = Duration::from_secs(600);
/// Delay before a recording that did not reproduce the result is repeated. It doubles up to [`MIN_AGE`].
const FIRST_RETRY: Duration = Duration::from_secs(2);

/// One recorded probe.
#[derive(Debug)]
pub struct ProbeSample {
    /// The instance.
    pub target: Arc<Target>,
    /// Its resolved address.
    pub address: SocketAddr,
    /// The check's settings, with secrets unresolved.
    pub checker: Arc<CheckerSettings>,
    /// The facts that are published for the instance.
    pub facts: Arc<[String]>,
    /// The outcome at the time.
    pub outcome: Outcome,
    /// The code of the verdict that prompted the recording.
    pub code: String,
    /// The target's responses.
    pub probe: RecordedProbe,
}

/// A kind of result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SampleKey {
    outcome: Outcome,
    /// Hash of the outcome, the code and the address family.
    class: u64,
    /// Hash of the settings, of the role, and of the message without its numbers.
    variant: u64,
}

impl SampleKey {
    fn new(target: &Target, checker: &CheckerSettings, verdict: &Verdict) -> Self {
        let mut hasher = DefaultHasher::new();
        (verdict.outcome, &verdict.code, target.address.contains(':')).hash(&mut hasher);
        let class = hasher.finish();
        (&checker.settings, CallEffect::of_verdict(verdict, &[])).hash(&mut hasher);
        verdict.message.bytes().filter(|byte| !byte.is_ascii_digit()).for_each(|byte| hasher.write_u8(byte));
        Self { outcome: verdict.outcome, class, variant: hasher.finish() }
    }
}

#[derive(Debug)]
struct Slot {
    key: SampleKey,
    /// The version that recorded it. Another one may send other requests.
    version: Weak<Descriptor>,
    attempted_at: Instant,
    /// `Some` until the recording has succeeded.
    retry_after: Option<Duration>,
    sample: Option<Arc<ProbeSample>>,
}

/// The samples of one plugin, in memory.
#[derive(Debug, Default)]
pub struct ProbeSamples {
    slots: Mutex<Vec<Slot>>,
}

impl ProbeSamples {
    /// Returns a key if this kind of result has no sample yet. The caller then records a probe of the target.
    pub fn claim(
        &self,
        version: &Arc<Descriptor>,
        target: &Target,
        checker: &CheckerSettings,
        verdict: &Verdict,
    ) -> Option<SampleKey> {
        let (key, now) = (SampleKey::new(target, checker, verdict), Instant::now());
        let mut slots = self.slots();
        if let Some(slot) = slots.iter_mut().find(|slot| slot.key == key) {
            let retry_after = match slot.retry_after {
                _ if slot.version.as_ptr() != Arc::as_ptr(version) => FIRST_RETRY,
                Some(delay) if now >= slot.attempted_at + delay => (delay * 2).min(MIN_AGE),
                _ => return None,
            };
            (slot.version, slot.attempted_at) = (Arc::downgrade(version), now);
            slot.retry_after = Some(retry_after);
            return Some(key);
        }
        let variants = |class: u64| slots.iter().filter(|slot| slot.key.class == class).count();
        let is_class_full = variants(key.class) >= MAX_VARIANTS;
        if is_class_full || slots.len() >= MAX_SAMPLES {
            // Replace the oldest sample of the class with the most, so that rare failures stay.
            let replaceable = slots.iter().enumerate().filter(|(_, slot)| {
                let is_spare = !is_class_full && variants(key.class) == 0 && variants(slot.key.class) > 1;
                let is_old = now >= slot.attempted_at + MIN_AGE;
                is_spare || (is_old && (!is_class_full || slot.key.class == key.class))
            });
            let (at, _) =
                replaceable.max_by_key(|(_, slot)| (variants(slot.key.class), now - slot.attempted_at))?;
            slots.remove(at);
        }
        let version = Arc::downgrade(version);
        slots.push(Slot { key, version, attempted_at: now, retry_after: Some(FIRST_RETRY), sample: None });
        Some(key)
    }

    /// Stores the recording for a claimed key, unless the target has changed in the meantime.
    pub fn store(&self, key: SampleKey, sample: ProbeSample) {
        let mut slots = self.slots();
        if let Some(slot) = slots.iter_mut().find(|slot| slot.key == key && key.outcome == sample.outcome) {
            (slot.retry_after, slot.sample) = (None, Some(Arc::new(sample)));
        }
    }

    /// Returns all samples, those of healthy targets first.
    pub(crate) fn all(&self) -> Vec<Arc<ProbeSample>> {
        let mut all: Vec<_> = self.slots().iter().filter_map(|slot| slot.sample.clone()).collect();
        all.sort_by_key(|sample| sample.outcome);
        all
    }

    fn slots(&self) -> MutexGuard<'_, Vec<Slot>> {
        self.slots.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_wasm::TargetFault;

    struct Fixture {
        samples: ProbeSamples,
        version: Arc<Descriptor>,
    }

    fn version() -> Arc<Descriptor> {
        let text = String::new;
        Arc::new(Descriptor { name: text(), version: text(), summary: text(), settings: Vec::new() })
    }

    impl Fixture {
        fn new() -> Self {
            Self { samples: ProbeSamples::default(), version: version() }
        }

        /// Returns whether the failure is recorded. The recording ends with `outcome`.
        fn see(&self, code: &str, message: &str, outcome: Outcome) -> bool {
            let target = Arc::new(crate::validation::simulated_target("127.0.0.1"));
            let (checker, address) = (Arc::new(CheckerSettings::default()), ([127, 0, 0, 1], 1).into());
            let verdict = Verdict::from_host(Outcome::Failed, code, message);
            let key = self.samples.claim(&self.version, &target, &checker, &verdict);
            let probe = RecordedProbe::simulated(TargetFault::Refuses);
            key.map(|key| {
                self.samples.store(
                    key,
                    ProbeSample {
                        target,
                        address,
                        checker,
                        facts: Arc::default(),
                        outcome,
                        code: code.into(),
                        probe,
                    },
                )
            })
            .is_some()
        }
    }

    #[test]
    fn each_kind_of_result_is_recorded_once_per_version() {
        let mut fixture = Fixture::new();
        assert!(fixture.see("error", "loading, 3 s left", Outcome::Failed));
        assert!(!fixture.see("error", "loading, 25 s left", Outcome::Failed));
        assert!(fixture.see("error", "wrong password", Outcome::Failed));
        fixture.version = version();
        assert!(fixture.see("error", "wrong password", Outcome::Passed));
        assert!(!fixture.see("error", "wrong password", Outcome::Failed), "a retry is delayed");
        let outcomes: Vec<_> = fixture.samples.all().iter().map(|sample| sample.outcome).collect();
        assert_eq!(
            outcomes,
            [Outcome::Failed; 2],
            "a target that has recovered does not replace its failure"
        );
    }

    #[test]
    fn samples_and_recordings_are_bounded() {
        let fixture = Fixture::new();
        let see = |code: usize, message: usize| {
            fixture.see(&code.to_string(), &"x".repeat(message), Outcome::Failed)
        };
        assert_eq!((0..100).filter(|nth| see(0, *nth)).count(), MAX_VARIANTS);
        assert_eq!(
            (1..1_000).filter(|nth| see(*nth, 0)).count(),
            MAX_SAMPLES - 1,
            "new codes replace variants"
        );
        assert_eq!(fixture.samples.all().len(), MAX_SAMPLES);
    }
}
