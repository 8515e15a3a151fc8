//! Chooses the `lastRefTime` of each instance list that one gRPC connection gets.
//!
//! The Go SDK drops a list whose time is not later than the time of the list that it holds. An unchanged list
//! is not pushed again, so a dropped list would stay missing. Two lists of a service within one millisecond
//! must therefore get different times. For example, after a response at 10:00:00.005, a push in the same
//! millisecond gets 10:00:00.006.
//!
//! Each connection has its own [`ListTimes`]. For clients that move between members with different clocks,
//! see `naming/clients/list_lead.rs`, and `CLOCK_TOLERANCE` in `naming/clients/pushes.rs`.

use crate::base::ids::{ServiceKey, ServiceMap};
use crate::base::time::Millis;

/// Maximum lead of a response's time over the clock.
///
/// Without a limit, the times of a client that queries more than once per millisecond would run ever further
/// ahead. That client would then drop the lists of the next member that it connects to.
const MAX_RESPONSE_LEAD: Millis = Millis::from_secs(1);

/// The latest `lastRefTime` that one connection got for each service. A time is forgotten once the clock has
/// passed it.
#[derive(Debug, Default)]
pub struct ListTimes {
    latest: ServiceMap<Millis>,
    /// The latest clock reading. `latest` has no earlier time.
    pruned_at: Millis,
}

impl ListTimes {
    /// Returns the time for a push. It is later than the time of every earlier list of `service`, whatever
    /// the lead.
    pub fn for_push(&mut self, now: Millis, service: &ServiceKey) -> Millis {
        self.next(now, service, Millis(u64::MAX))
    }

    /// Returns the time for the response to a query.
    ///
    /// Call this before reading the list. Otherwise an outdated list could get a later time than the push
    /// that replaces it, and the SDK would drop that push.
    pub fn for_response(&mut self, now: Millis, service: &ServiceKey) -> Millis {
        self.next(now, service, now + MAX_RESPONSE_LEAD)
    }

    /// Returns `now`, or else 1 ms more than the service's previous time. A time that has reached `limit` is
    /// repeated.
    fn next(&mut self, now: Millis, service: &ServiceKey, limit: Millis) -> Millis {
        // Another thread may have read the clock later and still arrived here first. Times must not go back.
        let now = now.max(self.pruned_at);
        if std::mem::replace(&mut self.pruned_at, now) < now {
            self.latest.retain(|_, time| *time >= now);
            self.latest.shrink_to(2 * self.latest.len() + 1);
        }
        let advance = |time: &mut Millis| time.0 += u64::from(*time < limit);
        *self.latest.entry(service.clone()).and_modify(advance).or_insert(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_rise_for_each_service_and_stay_near_the_clock() {
        let [orders, stock] = ["orders", "stock"].map(|name| ServiceKey::new("", "", name));
        let mut times = ListTimes::default();
        assert_eq!(times.for_response(Millis(5), &orders), Millis(5));
        assert_eq!(times.for_push(Millis(5), &orders), Millis(6));
        assert_eq!(times.for_push(Millis(5), &stock), Millis(5));
        assert_eq!(times.for_response(Millis(6), &orders), Millis(7));

        let last = (0..5_000).map(|_| times.for_response(Millis(10), &orders)).max();
        assert_eq!(last, Some(Millis(1_010)));
        assert_eq!(times.for_push(Millis(10), &orders), Millis(1_011));

        assert_eq!(times.for_push(Millis(2_000), &stock), Millis(2_000));
        assert_eq!(times.latest.len(), 1);
    }
}
