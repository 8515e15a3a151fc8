//! Circuit breakers that quarantine a repeatedly failing plugin.
//!
//! The quarantine applies to the affected service, or to all services if the plugin fails for several and
//! succeeds for none. No I/O: time is an argument, in milliseconds since any fixed instant.

use muster_core::Millis;
use muster_core::plugin::Settings;
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher as _};

/// Number of consecutive faults that opens the breaker.
const IN_A_ROW: u32 = 5;
/// Minimum number of calls in the window before the fault rate is evaluated.
const ENOUGH_CALLS: u32 = 20;
/// Length of the sliding window for the fault rate.
const WINDOW: Millis = Millis::from_secs(60);
const PARTS: usize = 6;
/// Duration of the first quarantine. Each subsequent one doubles.
const FIRST: Millis = Millis::from_secs(30);
const LONGEST: Millis = Millis::from_secs(600);

/// Outcome of a call, as counted by the breaker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Good,
    Fault,
    /// Not attributable to the plugin.
    Neither,
}

/// Maximum number of callers with their own breaker. Faults of further callers are not counted; only the
/// per-call limits apply to them.
const MOST_APART: usize = 4_096;

/// On whose behalf a call is made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum Party {
    /// The node itself.
    #[default]
    Node,
    /// A service, whose owners control its settings, targets and instances.
    Service(u64),
    /// Validation of proposed settings. Faults here affect no other caller.
    Asker(u64),
}

impl Party {
    pub(crate) fn of(namespace: &str, group: &str, service: &str) -> Self {
        Self::Service(hashed(&(namespace, group, service)))
    }

    pub(crate) fn that_asks(settings: &Settings) -> Self {
        Self::Asker(hashed(settings))
    }
}

fn hashed(what: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    what.hash(&mut hasher);
    hasher.finish()
}

/// Scope and remaining duration of a quarantine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Off {
    All(Millis),
    One(Millis),
}

/// The circuit breakers of one plugin. Faults caused by one service (bad settings, a misbehaving server) do
/// not disable the plugin for the others.
#[derive(Debug, Default)]
pub(crate) struct Breakers {
    all: Breaker,
    /// Breakers of callers with recent faults. Empty unless `global` is closed.
    apart: HashMap<Party, Breaker>,
    /// The last two services with a successful call, and its time.
    served: [Option<(Party, Millis)>; 2],
}

impl Breakers {
    /// Admits a call, or returns the time to wait.
    pub(crate) fn admit(&mut self, now: Millis, party: Party) -> Result<(), Off> {
        self.all.admit(now).map_err(Off::All)?;
        self.apart.get_mut(&party).map_or(Ok(()), |own| own.admit(now)).map_err(Off::One)
    }

    /// Records the outcome of a call. Returns the quarantine that it triggered, if any.
    pub(crate) fn ended(&mut self, now: Millis, party: Party, end: End) -> Option<Off> {
        if end == End::Good && matches!(party, Party::Service(_)) {
            self.note_served(now, party);
        }
        if self.all.state != State::Closed {
            return self.all.ended(now, end).then(|| Off::All(self.all.left(now)));
        }
        if end == End::Fault && !self.apart.contains_key(&party) {
            if self.apart.len() >= MOST_APART {
                self.apart.retain(|_, own| !own.is_clean(now));
            }
            if self.apart.len() < MOST_APART {
                self.apart.insert(party, Breaker::default());
            }
        }
        let own = self.apart.get_mut(&party)?;
        if !own.ended(now, end) {
            if own.is_clean(now) {
                self.apart.remove(&party);
            }
            return None;
        }
        let left = own.left(now);
        if !self.concerns_all(now, party) {
            return Some(Off::One(left));
        }
        self.apart.clear();
        self.all.open(now);
        Some(Off::All(self.all.left(now)))
    }

    /// Returns the minimum remaining quarantine if the plugin serves no caller, or `None` if it serves one or
    /// has no recent faults.
    pub(crate) fn quarantined(&self, now: Millis) -> Option<Millis> {
        self.all.quarantined(now).or_else(|| {
            // A stale breaker belongs to a caller that has stopped calling.
            let off = |own: &Breaker| own.quarantined(now).filter(|_| !own.is_clean(now));
            let is_served = |(party, _): &(Party, Millis)| self.apart.get(party).and_then(off).is_none();
            if self.served.iter().flatten().any(is_served) {
                return None;
            }
            let users = self.apart.iter().filter(|(party, _)| !matches!(party, Party::Asker(_)));
            users.filter_map(|(_, own)| off(own)).min()
        })
    }

    fn note_served(&mut self, now: Millis, party: Party) {
        if self.served[0].is_some_and(|(last, _)| last != party) {
            self.served[1] = self.served[0];
        }
        self.served[0] = Some((party, now));
    }

    fn serves_others(&self, now: Millis, party: Party) -> bool {
        self.served.iter().flatten().any(|(other, at)| *other != party && now.since(*at) < WINDOW)
    }

    /// Returns whether the plugin rather than the caller is at fault: it fails for the node itself or for
    /// other services too, and succeeds for none.
    fn concerns_all(&self, now: Millis, party: Party) -> bool {
        let fails = |(other, own): (&Party, &Breaker)| {
            matches!(other, Party::Service(_)) && *other != party && !own.is_clean(now)
        };
        let is_its_own = match party {
            Party::Node => true,
            Party::Service(_) => self.apart.iter().any(fails),
            Party::Asker(_) => false,
        };
        is_its_own && !self.serves_others(now, party)
    }
}

/// Opens after repeated faults and admits one trial call when the quarantine expires.
#[derive(Debug)]
struct Breaker {
    in_a_row: u32,
    parts: [Part; PARTS],
    state: State,
    next: Millis,
}

#[derive(Clone, Copy, Debug, Default)]
struct Part {
    began: Millis,
    calls: u32,
    faults: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Closed,
    Open {
        until: Millis,
    },
    /// A trial call is in flight.
    Trial,
}

impl Default for Breaker {
    fn default() -> Self {
        Self { in_a_row: 0, parts: [Part::default(); PARTS], state: State::Closed, next: FIRST }
    }
}

impl Breaker {
    /// Admits a call, or returns the time to wait.
    fn admit(&mut self, now: Millis) -> Result<(), Millis> {
        match self.state {
            State::Closed => Ok(()),
            State::Open { until } if now < until => Err(until.since(now)),
            State::Open { .. } => {
                self.state = State::Trial;
                Ok(())
            }
            State::Trial => Err(Millis(1000)),
        }
    }

    /// Records the outcome of a call. Returns `true` if it opened the breaker.
    fn ended(&mut self, now: Millis, end: End) -> bool {
        match (self.state, end) {
            (State::Trial, End::Good) => *self = Self::default(),
            (State::Trial, End::Fault) => return self.open(now),
            // The trial was inconclusive, so the next call is the trial.
            (State::Trial, End::Neither) => self.state = State::Open { until: now },
            // A call that started before the quarantine.
            (State::Open { .. }, _) | (State::Closed, End::Neither) => {}
            (State::Closed, End::Good) => {
                self.in_a_row = 0;
                self.part(now).calls += 1;
            }
            (State::Closed, End::Fault) => {
                self.in_a_row += 1;
                let part = self.part(now);
                part.calls += 1;
                part.faults += 1;
                if self.in_a_row >= IN_A_ROW || self.half_failed(now) {
                    return self.open(now);
                }
            }
        }
        false
    }

    /// Returns the remaining quarantine, or `None` if the breaker is closed.
    fn quarantined(&self, now: Millis) -> Option<Millis> {
        match self.state {
            State::Closed => None,
            State::Open { until } => Some(until.since(now)),
            State::Trial => Some(Millis(0)),
        }
    }

    fn left(&self, now: Millis) -> Millis {
        self.quarantined(now).unwrap_or_default()
    }

    /// Returns whether the breaker can be dropped: it has no recent faults, and no trial call followed the
    /// end of its quarantine.
    fn is_clean(&self, now: Millis) -> bool {
        let recent = self.parts.iter().any(|part| part.faults > 0 && now.since(part.began) < WINDOW);
        let at_rest = match self.state {
            State::Closed => true,
            State::Open { until } => now.since(until) >= WINDOW,
            State::Trial => false,
        };
        at_rest && !recent
    }

    fn open(&mut self, now: Millis) -> bool {
        self.state = State::Open { until: now + self.next };
        self.next = Millis((self.next.0 * 2).min(LONGEST.0));
        self.in_a_row = 0;
        self.parts = [Part::default(); PARTS];
        true
    }

    fn part(&mut self, now: Millis) -> &mut Part {
        let length = WINDOW.0 / PARTS as u64;
        let began = Millis(now.0 - now.0 % length);
        let part = &mut self.parts[(now.0 / length) as usize % PARTS];
        if part.began != began {
            *part = Part { began, ..Part::default() };
        }
        part
    }

    fn half_failed(&self, now: Millis) -> bool {
        let recent = self.parts.iter().filter(|part| now.since(part.began) < WINDOW);
        let (calls, faults) = recent.fold((0, 0), |(c, f), part| (c + part.calls, f + part.faults));
        calls >= ENOUGH_CALLS && faults * 2 >= calls
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn opened(breaker: &mut Breaker, now: u64, ends: &[End]) -> bool {
        ends.iter().fold(false, |_, end| breaker.ended(Millis(now), *end))
    }

    #[test]
    fn who_breaks_it_loses_it_and_nobody_else() {
        let (good, bad) = (Party::of("", "g", "good"), Party::of("", "g", "bad"));
        let mut breakers = Breakers::default();
        assert_eq!(breakers.ended(Millis(0), good, End::Good), None);
        let faults: Vec<_> = (1..=5).map(|at| breakers.ended(Millis(at), bad, End::Fault)).collect();
        assert_eq!(faults, [None, None, None, None, Some(Off::One(Millis(30_000)))]);
        assert_eq!(breakers.admit(Millis(6), good), Ok(()));
        assert_eq!(breakers.admit(Millis(6), bad), Err(Off::One(Millis(29_999))));
        assert_eq!(breakers.quarantined(Millis(6)), None);
        // After a successful trial call the breaker is dropped.
        assert_eq!(breakers.admit(Millis(30_005), bad), Ok(()));
        breakers.ended(Millis(30_006), bad, End::Good);
        assert!(breakers.apart.is_empty(), "{breakers:?}");
    }

    /// After a restart or an upgrade, the first caller may be the one that triggers faults.
    #[test]
    fn who_breaks_it_before_anybody_was_served_loses_it_alone() {
        let (good, bad) = (Party::of("", "g", "good"), Party::of("", "g", "bad"));
        let mut breakers = Breakers::default();
        let ends: Vec<_> = (0..5).map(|_| breakers.ended(Millis(0), bad, End::Fault)).collect();
        assert_eq!(ends[4], Some(Off::One(FIRST)));
        assert_eq!(breakers.quarantined(Millis(0)), Some(FIRST), "no service is served");
        assert_eq!(breakers.admit(Millis(1), good), Ok(()));
        breakers.ended(Millis(1), good, End::Good);
        assert_eq!(breakers.quarantined(Millis(1)), None);
        assert!(breakers.admit(Millis(1), bad).is_err());
        for _ in 0..5 {
            breakers.ended(Millis(2), good, End::Fault);
        }
        assert_eq!(breakers.quarantined(Millis(2)), Some(FIRST), "no service is served any longer");
    }

    /// Any user can validate settings, and a failing service may be deleted.
    #[test]
    fn nobody_is_missed_who_was_not_served() {
        let mut breakers = Breakers::default();
        let asker = Party::that_asks(&Settings::from([("key".to_owned(), "that breaks it".to_owned())]));
        for party in [asker, Party::of("", "g", "deleted")] {
            for _ in 0..5 {
                breakers.ended(Millis(0), party, End::Fault);
            }
            assert!(breakers.admit(Millis(1), party).is_err());
            let is_off = breakers.quarantined(Millis(1)).is_some();
            assert_eq!(is_off, party != asker, "{party:?}");
        }
        assert_eq!(breakers.quarantined(FIRST + WINDOW), None);
    }

    #[test]
    fn a_plugin_that_fails_for_several_and_serves_none_is_called_off_for_all() {
        let party = |name: &str| Party::of("", "g", name);
        let mut breakers = Breakers::default();
        breakers.ended(Millis(0), party("a"), End::Good);
        breakers.ended(Millis(1), party("b"), End::Good);
        let now = WINDOW + Millis(1);
        breakers.ended(now, Party::default(), End::Good); // `describe` does not count as serving a service.
        (0..4).for_each(|_| assert_eq!(breakers.ended(now, party("b"), End::Fault), None));
        assert_eq!(breakers.ended(now, party("a"), End::Fault), None, "not yet five of one service");
        assert_eq!(breakers.ended(now, party("b"), End::Fault), Some(Off::All(FIRST)));
        assert_eq!(breakers.admit(now, party("c")), Err(Off::All(FIRST)));
        // One trial call, from the first caller.
        assert_eq!(breakers.admit(now + FIRST, party("c")), Ok(()));
        assert!(breakers.admit(now + FIRST, party("a")).is_err());
        breakers.ended(now + FIRST, party("c"), End::Good);
        assert_eq!(breakers.admit(now + FIRST, party("a")), Ok(()));
    }

    #[test]
    fn services_that_break_it_are_remembered_up_to_a_bound() {
        let mut breakers = Breakers::default();
        let party = |index: usize| Party::Service(index as u64);
        breakers.ended(Millis(0), party(0), End::Good);
        breakers.ended(Millis(0), party(1), End::Good);
        for index in 0..MOST_APART + 100 {
            for _ in 0..IN_A_ROW {
                breakers.ended(Millis(0), party(index), End::Fault);
            }
        }
        assert_eq!(breakers.apart.len(), MOST_APART);
        assert_eq!(breakers.admit(Millis(0), party(7)), Err(Off::One(FIRST)));
        breakers.ended(FIRST + WINDOW, Party::default(), End::Fault);
        assert_eq!(breakers.apart.len(), 1, "stale breakers are evicted");
    }

    #[test]
    fn five_faults_in_a_row_open_it_for_thirty_seconds() {
        let mut breaker = Breaker::default();
        assert!(!opened(&mut breaker, 0, &[End::Fault; 4]));
        assert!(!opened(&mut breaker, 0, &[End::Good]));
        assert!(opened(&mut breaker, 1000, &[End::Fault; 5]));
        assert_eq!(breaker.admit(Millis(1000)), Err(Millis(30_000)));
        assert_eq!(breaker.admit(Millis(30_999)), Err(Millis(1)));
        assert_eq!(breaker.admit(Millis(31_000)), Ok(()));
    }

    #[test]
    fn half_of_twenty_within_a_minute_open_it() {
        let mut breaker = Breaker::default();
        for round in 0..9 {
            assert!(!opened(&mut breaker, round * 1000, &[End::Good, End::Fault]));
        }
        assert!(!opened(&mut breaker, 9000, &[End::Good]));
        assert!(opened(&mut breaker, 9500, &[End::Fault]));
    }

    #[test]
    fn faults_older_than_a_minute_are_forgotten() {
        let mut breaker = Breaker::default();
        for round in 0..60 {
            let now = round * 10_000;
            assert!(!opened(&mut breaker, now, &[End::Good, End::Fault]), "at {now}");
        }
    }

    #[test]
    fn one_trial_at_a_time_and_each_quarantine_is_longer() {
        let mut breaker = Breaker::default();
        opened(&mut breaker, 0, &[End::Fault; 5]);
        let mut now = 30_000;
        for length in [60, 120, 240, 480, 600, 600] {
            assert_eq!(breaker.admit(Millis(now)), Ok(()));
            assert!(breaker.admit(Millis(now)).is_err(), "a second trial");
            assert!(breaker.ended(Millis(now), End::Fault));
            assert_eq!(breaker.quarantined(Millis(now)), Some(Millis(length * 1000)));
            now += length * 1000;
        }
        assert_eq!(breaker.admit(Millis(now)), Ok(()));
        breaker.ended(Millis(now), End::Good);
        assert_eq!(breaker.quarantined(Millis(now)), None);
        assert!(opened(&mut breaker, now, &[End::Fault; 5]));
        assert_eq!(breaker.quarantined(Millis(now)), Some(Millis(30_000)), "starts over");
    }

    #[test]
    fn a_trial_that_says_nothing_is_tried_again() {
        let mut breaker = Breaker::default();
        opened(&mut breaker, 0, &[End::Fault; 5]);
        assert_eq!(breaker.admit(Millis(30_000)), Ok(()));
        breaker.ended(Millis(30_001), End::Neither);
        assert_eq!(breaker.admit(Millis(30_002)), Ok(()));
    }

    #[test]
    fn what_says_nothing_about_the_plugin_is_not_counted() {
        let mut breaker = Breaker::default();
        assert!(!opened(&mut breaker, 0, &[End::Neither; 100]));
        assert!(!opened(&mut breaker, 0, &[End::Fault; 4]));
        assert!(!opened(&mut breaker, 0, &[End::Neither]));
        assert!(opened(&mut breaker, 0, &[End::Fault]), "a neutral outcome does not reset the count");
    }
}
