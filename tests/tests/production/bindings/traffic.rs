//! Makes the consumers call without a break, and records the results.

use super::applications::Consumer;
use super::fleet::Host;
use super::operator::CHANGE_TIMEOUT;
use muster_tests::eventually;
use muster_tests::wait::{ensure, pause};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// The pause between two rounds.
const PAUSE: Duration = Duration::from_millis(100);
/// The number of successive rounds in which a consumer calls each of up to five providers.
const WINDOW: usize = 12;

/// One call of each consumer, Spring's first: the web port of the host that served it, or the error.
pub(super) type Round = [Result<u16, String>; 3];

/// Checks that every consumer has called all `expected` hosts, and no `avoided` one.
fn check_spread(rounds: &[Round], expected: &[Host], avoided: &[Host]) -> Result<(), String> {
    (0..3).try_for_each(|consumer| {
        let calls: Vec<_> = rounds.iter().map(|round| &round[consumer]).collect();
        let is_called = |host: &Host| calls.contains(&&Ok(host.web_port));
        let is_spread = expected.iter().all(is_called) && !avoided.iter().any(is_called);
        ensure(is_spread && calls.iter().all(|call| call.is_ok()), || {
            format!("consumer {consumer} called {calls:?}; expected {expected:?} without {avoided:?}")
        })
    })
}

/// The calls end when this is dropped.
pub(super) struct Traffic(Arc<Mutex<Vec<Round>>>);

impl Traffic {
    pub(super) fn start(consumers: [Consumer; 3]) -> Self {
        let rounds = Arc::<Mutex<Vec<Round>>>::default();
        let shared = Arc::downgrade(&rounds);
        std::thread::spawn(move || {
            while let Some(rounds) = shared.upgrade() {
                let round = consumers.each_ref().map(Consumer::call);
                rounds.lock().unwrap().push(round);
                pause(PAUSE);
            }
        });
        Self(rounds)
    }

    fn len(&self) -> usize {
        self.0.lock().unwrap().len()
    }

    /// Returns the rounds during `work`.
    pub(super) fn during(&self, work: impl FnOnce()) -> Vec<Round> {
        let start = self.len();
        work();
        self.0.lock().unwrap()[start..].to_vec()
    }

    /// Waits for at least `count` further rounds, and returns them.
    pub(super) fn next_rounds(&self, count: usize) -> Vec<Round> {
        self.during(|| {
            let end = self.len() + count;
            eventually(CHANGE_TIMEOUT, || ensure(self.len() >= end, || "the calls are stuck".into()));
        })
    }

    pub(super) fn wait_for_spread(&self, expected: &[Host], avoided: &[Host]) {
        eventually(CHANGE_TIMEOUT, || check_spread(&self.next_rounds(WINDOW), expected, avoided));
    }

    /// Asserts that every consumer keeps calling all `hosts` during `work`.
    pub(super) fn assert_spread(&self, hosts: &[Host], work: impl FnOnce()) {
        let rounds = self.during(|| {
            work();
            self.next_rounds(WINDOW);
        });
        rounds.windows(WINDOW).for_each(|window| check_spread(window, hosts, &[]).unwrap());
    }

    /// Prints the number of calls during `work`, and returns the errors of those that failed.
    pub(super) fn count_failures(&self, case: &str, work: impl FnOnce()) -> Vec<String> {
        let calls = self.during(work).concat();
        let errors: Vec<_> = calls.iter().filter_map(|call| call.clone().err()).collect();
        eprintln!("{case}: {} of {} calls failed", errors.len(), calls.len());
        errors
    }

    pub(super) fn assert_no_failure(&self, case: &str, work: impl FnOnce()) {
        assert_eq!(self.count_failures(case, work), [""; 0], "{case}");
    }
}
