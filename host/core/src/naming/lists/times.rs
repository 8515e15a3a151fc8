//! The `lastRefTime` of the lists that one connection gets.
//!
//! The Go SDK drops a list whose time is not later than that of the list that it holds. An unchanged list is
//! not pushed again, so two lists within one millisecond must get different times.

use crate::base::ids::{ServiceKey, ServiceMap};
use crate::base::time::Millis;

/// Maximum lead of a response over the clock. Without it, a client that queries more than once per
/// millisecond would run ahead, and drop the lists of the next member that it connects to.
const MAX_RESPONSE_LEAD: Millis = Millis::from_secs(1);

/// The latest time that each service was sent with, while the clock has not passed it.
#[derive(Debug, Default)]
pub struct ListTimes {
    latest: ServiceMap<Millis>,
    pruned_at: Millis,
}

impl ListTimes {
    /// Returns the time for a push, which is later than that of every earlier list of the service.
    pub fn for_push(&mut self, now: Millis, service: &ServiceKey) -> Millis {
        self.next(now, service, Millis(u64::MAX))
    }

    /// Returns the time for a response. Call it before reading the list: an outdated list must not get a
    /// later time than the push that replaces it.
    pub fn for_response(&mut self, now: Millis, service: &ServiceKey) -> Millis {
        self.next(now, service, now + MAX_RESPONSE_LEAD)
    }

    fn next(&mut self, now: Millis, service: &ServiceKey, limit: Millis) -> Millis {
        // Another thread may have read the clock later, and been here first.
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
