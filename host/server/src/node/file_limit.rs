//! Divides the process's file descriptors, so that clients cannot take those that the node needs for itself.

use muster_core::naming::ProbeLimits;
use muster_protocols::http::HttpLimits;
use muster_settings::Settings;
use rustix::process::{Resource, getrlimit};
use std::num::NonZeroUsize;

/// Descriptors for the store, listeners, members, hooks and identity providers.
/// An idle member has about 40, and accepts 64 handshakes of members at a time.
const OWN_FILES: usize = 256;
/// Concurrent health checks that do not give way to clients, unless the operator sets a number.
const RESERVED_CHECKS: usize = 2_560;
/// Memory that the node must have for each concurrent check, of which the check uses a small part.
const MEMORY_PER_CHECK: u64 = 256 << 10;

/// The limit of open files.
#[derive(Clone, Copy, Debug)]
pub(super) struct FileLimit(usize);

impl FileLimit {
    pub(super) fn current() -> Self {
        let limit = getrlimit(Resource::Nofile).current.and_then(|limit| limit.try_into().ok());
        Self(limit.unwrap_or(usize::MAX))
    }

    /// Returns the number of HTTP connections beyond `http.max-connections`, which keep
    /// liveness checks answered.
    pub(super) fn http_reserve(self) -> usize {
        HttpLimits::default().reserve_connections.min(self.0 / 16)
    }

    /// Returns `settings` with the limits on health checks and connections lowered to fit the descriptors and
    /// `memory`. Warns if a limit on connections is lowered, or one that the operator has set.
    pub(super) fn fit(self, settings: &Settings, memory: Option<u64>) -> Settings {
        let mut fitted = settings.clone();
        let mut wanted_checks = settings.health.max_in_flight.get();
        let mut checks = self.0 / 8;
        let is_default = wanted_checks == ProbeLimits::default().node;
        if is_default {
            let affordable = memory.and_then(|bytes| usize::try_from(bytes / MEMORY_PER_CHECK).ok());
            wanted_checks = wanted_checks.min(affordable.unwrap_or(usize::MAX));
            checks = checks.min(RESERVED_CHECKS);
        }
        checks = checks.min(wanted_checks);
        let second_opinions = checks.div_ceil(2);
        // The plugin host keeps these connections between checks.
        let pooled = self.0 / 16;
        let reserved = OWN_FILES.min(self.0 / 4) + checks + second_opinions + pooled + self.http_reserve();
        let available = self.0.saturating_sub(reserved) as u128;
        let mut limits = vec![&mut fitted.http.max_connections];
        limits.extend(settings.grpc.enabled.then_some(&mut fitted.grpc.max_connections));
        limits.extend(settings.dns.bind.and(Some(&mut fitted.dns.max_connections)));
        let connections: u128 = limits.iter().map(|limit| limit.get() as u128).sum();
        let is_short = connections > available;
        if is_short {
            share(limits, available);
        }
        // Checks also get what the clients leave, apart from a third for second opinions.
        let spare = usize::try_from(available.saturating_sub(connections)).unwrap_or_default();
        checks = wanted_checks.min(checks + spare / 3 * 2);
        fitted.health.max_in_flight = at_least_one(checks);
        if is_short || (!is_default && checks < wanted_checks) {
            tracing::warn!(
                open_files = self.0,
                http_connections = fitted.http.max_connections,
                grpc_connections = settings.grpc.enabled.then_some(fitted.grpc.max_connections),
                dns_connections = settings.dns.bind.and(Some(fitted.dns.max_connections)),
                checks_in_flight = fitted.health.max_in_flight,
                "the limit of open files is too low for max-connections or health.max-in-flight; using lower \
                 limits. Raise the hard limit (ulimit -Hn, LimitNOFILE), or lower those settings"
            );
        }
        fitted
    }
}

/// Lowers `limits`, which together exceed `available`.
/// Each keeps up to an eighth of it, so that a small limit stays as it is. They share the rest in proportion.
fn share(limits: Vec<&mut NonZeroUsize>, available: u128) {
    let kept = |limit: &NonZeroUsize| (limit.get() as u128).min(available / 8);
    let excess = |limit: &NonZeroUsize| limit.get() as u128 - kept(limit);
    let rest = available - limits.iter().map(|limit| kept(limit)).sum::<u128>();
    let total_excess: u128 = limits.iter().map(|limit| excess(limit)).sum();
    for limit in limits {
        *limit =
            usize::try_from(kept(limit) + excess(limit) * rest / total_excess).map_or(*limit, at_least_one);
    }
}

fn at_least_one(count: usize) -> NonZeroUsize {
    NonZeroUsize::new(count).unwrap_or(NonZeroUsize::MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_lowered_only_if_they_do_not_fit() {
        let fitted = |files| {
            let Settings { http, grpc, health, .. } = FileLimit(files).fit(&Settings::default(), None);
            [http.max_connections, grpc.max_connections, health.max_in_flight].map(NonZeroUsize::get)
        };
        assert_eq!(fitted(1_024), [111, 336, 128]);
        assert_eq!(fitted(65_536)[2], RESERVED_CHECKS);
        assert_eq!(fitted(70_000)[..2], [10_000, 50_000]);
        for files in [100_000, usize::MAX] {
            assert_eq!(fitted(files), [10_000, 50_000, 16_384]);
        }
    }

    #[test]
    fn memory_lowers_only_the_default_limit_of_checks() {
        let fitted =
            |settings: &Settings| FileLimit(1 << 20).fit(settings, Some(512 << 20)).health.max_in_flight;
        let mut settings = Settings::default();
        assert_eq!(fitted(&settings).get(), 2_048);
        for chosen in [5, 50_000] {
            settings.health.max_in_flight = at_least_one(chosen);
            assert_eq!(fitted(&settings).get(), chosen);
        }
    }
}
