//! Per-address rate limits, for all requests and for individual APIs.

use crate::access::Denied;
use quick_cache::sync::Cache;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::Instant;

/// Maximum number of tracked addresses per limit.
const MOST: usize = 65_536;
/// Burst allowance: one second's worth of requests.
const BURST: u64 = 1_000_000_000;

/// A per-address rate limiter (generic cell rate algorithm).
pub struct Pace {
    most: NonZeroU32,
    began: Instant,
    /// Theoretical arrival time of each address, in nanoseconds since `epoch`.
    used: Cache<IpAddr, Arc<AtomicU64>>,
}

impl Pace {
    fn new(most: NonZeroU32) -> Self {
        Self { most, began: Instant::now(), used: Cache::new(MOST) }
    }

    /// Admits one request. Rejected requests do not count.
    pub(crate) fn take(&self, from: IpAddr, now: Instant) -> Result<(), Denied> {
        let now = u64::try_from(now.saturating_duration_since(self.began).as_nanos()).unwrap_or(u64::MAX);
        let each = BURST / u64::from(self.most.get());
        let used = self.used.get_or_insert_with(&network(from), || Ok::<_, Denied>(Arc::default()))?;
        let more = |until: u64| {
            let until = until.max(now).saturating_add(each);
            (until - now <= BURST).then_some(until)
        };
        let taken = used.fetch_update(Ordering::Relaxed, Ordering::Relaxed, more);
        taken.map(|_| ()).map_err(|_| Denied::TooOften(self.most))
    }
}

/// Returns the key under which an address is limited: the /64 network for IPv6, since one client may own all
/// of it.
pub fn network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6((u128::from(address) >> 64 << 64).into()),
        address => address,
    }
}

/// All rate limits of a node, for HTTP and gRPC together. Clones share their state.
#[derive(Clone, Default)]
pub struct Paces {
    /// The limit on all requests.
    all: Option<Arc<Pace>>,
    /// Limits by API: `METHOD /path`, `/path` for all its methods, or a gRPC request type.
    apis: BTreeMap<String, Arc<Pace>>,
}

impl Paces {
    /// Creates the overall and per-API limits, in requests per second and address.
    pub fn new(all: Option<NonZeroU32>, apis: &BTreeMap<String, NonZeroU32>) -> Self {
        let pace = |most: NonZeroU32| Arc::new(Pace::new(most));
        Self { all: all.map(pace), apis: apis.iter().map(|(api, most)| (api.clone(), pace(*most))).collect() }
    }

    /// Returns the limiters that apply to an API with any of these names.
    pub(crate) fn of(&self, names: &[&str]) -> Box<[Arc<Pace>]> {
        self.all.iter().chain(names.iter().filter_map(|name| self.apis.get(*name))).cloned().collect()
    }
}

/// Admits one request if all the limiters allow it.
pub(crate) fn take(paces: &[Arc<Pace>], from: impl FnOnce() -> IpAddr) -> Result<(), Denied> {
    if paces.is_empty() {
        return Ok(());
    }
    let (from, now) = (from(), Instant::now());
    paces.iter().try_for_each(|pace| pace.take(from, now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn an_address_asks_as_often_as_it_may_and_no_other_pays_for_it() {
        let pace = Pace::new(NonZeroU32::new(10).unwrap());
        let (here, there) = (IpAddr::from([127, 0, 0, 1]), IpAddr::from([127, 0, 0, 2]));
        let asked = |from: IpAddr, after: u64, times: usize| {
            let now = pace.began + Duration::from_millis(after);
            (0..times).filter(|_| pace.take(from, now).is_ok()).count()
        };
        assert_eq!(asked(here, 0, 25), 10);
        assert_eq!(asked(there, 0, 25), 10);
        assert_eq!(asked(here, 250, 25), 2);
        assert_eq!(asked(here, 5_000, 25), 10);
    }

    #[test]
    fn a_network_of_ipv6_is_one_address() {
        let (one, other) = ("2001:db8::1".parse().unwrap(), "2001:db8::2".parse().unwrap());
        assert_eq!(network(one), network(other));
        assert_eq!(network("::ffff:10.0.0.1".parse().unwrap()), IpAddr::from([10, 0, 0, 1]));
    }

    #[test]
    fn a_limit_is_found_by_each_name_of_what_it_is_for() {
        let ten = NonZeroU32::new(10).unwrap();
        let apis = ["GET /a", "/b", "ConfigQueryRequest"].map(|api| (api.to_owned(), ten)).into();
        let paces = Paces::new(None, &apis);
        let found = |names: &[&str]| paces.of(names).len();
        assert_eq!([found(&["GET /a", "/a"]), found(&["PUT /a", "/a"]), found(&["PUT /b", "/b"])], [1, 0, 1]);
        assert_eq!(Paces::new(Some(ten), &apis).of(&["GET /a", "/a"]).len(), 2);
    }
}
