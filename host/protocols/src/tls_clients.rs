//! The clients of a port with TLS that do not use it, or refuse its certificate. Neither tells an operator.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::net::IpAddr;
use std::time::Duration;
use tokio::time::Instant;

/// Maximum number of addresses of each kind.
const MAX_ADDRESSES: usize = 16;

/// The latest addresses at which something was seen.
#[derive(Debug)]
pub struct RecentAddresses {
    lifetime: Duration,
    /// The latest first.
    seen: Mutex<VecDeque<(IpAddr, Instant)>>,
}

impl RecentAddresses {
    fn new(lifetime: Duration) -> Self {
        Self { lifetime, seen: Mutex::default() }
    }

    pub(crate) fn record(&self, now: Instant, address: IpAddr) {
        let mut seen = self.seen.lock();
        seen.retain(|(other, _)| *other != address);
        seen.truncate(MAX_ADDRESSES - 1);
        seen.push_front((address, now));
    }

    /// Returns each address with the time since it was last seen, the latest first.
    pub fn list(&self, now: Instant) -> Vec<(IpAddr, Duration)> {
        let seen = self.seen.lock();
        let ages = seen.iter().map(|(address, at)| (*address, now - *at));
        ages.take_while(|(_, age)| *age < self.lifetime).collect()
    }
}

/// The clients that would fail, or do fail, because of a port's TLS.
#[derive(Debug)]
pub struct TlsClients {
    /// Those that have sent plaintext, whether or not it was accepted.
    pub plaintext: RecentAddresses,
    /// Those that have refused the certificate.
    pub refusing: RecentAddresses,
}

impl Default for TlsClients {
    fn default() -> Self {
        // An SDK may use HTTP only to renew its token, which lasts five hours by default.
        let plaintext = RecentAddresses::new(Duration::from_hours(5));
        Self { plaintext, refusing: RecentAddresses::new(Duration::from_mins(10)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    #[test]
    fn keeps_the_latest_addresses_once_and_for_their_lifetime() {
        let recent = RecentAddresses::new(Duration::from_secs(10));
        let address = |number| IpAddr::from(Ipv4Addr::from_bits(number));
        let start = Instant::now();
        let after = |seconds| start + Duration::from_secs(seconds);
        (0..100).chain([99]).for_each(|number| recent.record(start, address(number)));
        assert_eq!(recent.list(start).len(), MAX_ADDRESSES);
        recent.record(after(9), address(90));
        assert_eq!(recent.list(after(10)), [(address(90), Duration::from_secs(1))]);
    }
}
