//! Per-address rate limits, for all requests and for individual APIs.

use crate::access::AccessDenied;
use quick_cache::sync::Cache;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::Instant;

/// Maximum number of tracked addresses per limit.
const MAX_TRACKED_ADDRESSES: usize = 65_536;
/// Burst allowance: one second's worth of requests.
const BURST_NANOS: u64 = 1_000_000_000;

/// A per-address rate limiter (generic cell rate algorithm).
pub struct RateLimiter {
    per_second: NonZeroU32,
    epoch: Instant,
    /// Theoretical arrival time of each address, in nanoseconds since `epoch`.
    busy_until: Cache<IpAddr, Arc<AtomicU64>>,
}

impl RateLimiter {
    fn new(per_second: NonZeroU32) -> Self {
        Self { per_second, epoch: Instant::now(), busy_until: Cache::new(MAX_TRACKED_ADDRESSES) }
    }

    /// Admits one request. Rejected requests do not count.
    pub(crate) fn acquire(&self, from: IpAddr, now: Instant) -> Result<(), AccessDenied> {
        let now = u64::try_from(now.saturating_duration_since(self.epoch).as_nanos()).unwrap_or(u64::MAX);
        let interval = BURST_NANOS / u64::from(self.per_second.get());
        let busy_until = self
            .busy_until
            .get_or_insert_with(&address_key(from), || Ok::<_, AccessDenied>(Arc::default()))?;
        let advance = |until: u64| {
            let until = until.max(now).saturating_add(interval);
            (until - now <= BURST_NANOS).then_some(until)
        };
        let result = busy_until.try_update(Ordering::Relaxed, Ordering::Relaxed, advance);
        result.map(|_| ()).map_err(|_| AccessDenied::RateLimited(self.per_second))
    }
}

/// Returns the key under which an address is limited: the /64 network for IPv6, since one client may own all
/// of it.
pub fn address_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6((u128::from(address) >> 64 << 64).into()),
        address => address,
    }
}

/// All rate limits of a node, for HTTP and gRPC together. Clones share their state.
#[derive(Clone, Default)]
pub struct RateLimits {
    /// The limit on all requests.
    all: Option<Arc<RateLimiter>>,
    /// Limits by API: `METHOD /path`, `/path` for all its methods, or a gRPC request type.
    apis: BTreeMap<String, Arc<RateLimiter>>,
}

impl RateLimits {
    /// Creates the overall and per-API limits, in requests per second and address.
    pub fn new(all: Option<NonZeroU32>, apis: &BTreeMap<String, NonZeroU32>) -> Self {
        let limiter = |per_second: NonZeroU32| Arc::new(RateLimiter::new(per_second));
        Self {
            all: all.map(limiter),
            apis: apis.iter().map(|(api, per_second)| (api.clone(), limiter(*per_second))).collect(),
        }
    }

    /// Returns the limiters that apply to an API with any of these names.
    pub(crate) fn for_api(&self, names: &[&str]) -> Box<[Arc<RateLimiter>]> {
        self.all.iter().chain(names.iter().filter_map(|name| self.apis.get(*name))).cloned().collect()
    }
}

/// Admits one request if all the limiters allow it.
pub(crate) fn acquire(
    limiters: &[Arc<RateLimiter>],
    from: impl FnOnce() -> IpAddr,
) -> Result<(), AccessDenied> {
    if limiters.is_empty() {
        return Ok(());
    }
    let from = from();
    let now = Instant::now();
    limiters.iter().try_for_each(|limiter| limiter.acquire(from, now))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn addresses_are_limited_independently() {
        let limiter = RateLimiter::new(NonZeroU32::new(10).unwrap());
        let (address, other_address) = (IpAddr::from([127, 0, 0, 1]), IpAddr::from([127, 0, 0, 2]));
        let allowed = |from: IpAddr, after: u64, times: usize| {
            let now = limiter.epoch + Duration::from_millis(after);
            (0..times).filter(|_| limiter.acquire(from, now).is_ok()).count()
        };
        assert_eq!(allowed(address, 0, 25), 10);
        assert_eq!(allowed(other_address, 0, 25), 10);
        assert_eq!(allowed(address, 250, 25), 2);
        assert_eq!(allowed(address, 5_000, 25), 10);
    }

    #[test]
    fn ipv6_network_counts_as_one_address() {
        let (first, second) = ("2001:db8::1".parse().unwrap(), "2001:db8::2".parse().unwrap());
        assert_eq!(address_key(first), address_key(second));
        assert_eq!(address_key("::ffff:10.0.0.1".parse().unwrap()), IpAddr::from([10, 0, 0, 1]));
    }

    #[test]
    fn limit_is_found_by_any_name_of_its_api() {
        let ten = NonZeroU32::new(10).unwrap();
        let apis = ["GET /a", "/b", "ConfigQueryRequest"].map(|api| (api.to_owned(), ten)).into();
        let limiters = RateLimits::new(None, &apis);
        let found = |names: &[&str]| limiters.for_api(names).len();
        assert_eq!([found(&["GET /a", "/a"]), found(&["PUT /a", "/a"]), found(&["PUT /b", "/b"])], [1, 0, 1]);
        assert_eq!(RateLimits::new(Some(ten), &apis).for_api(&["GET /a", "/a"]).len(), 2);
    }
}
