//! The WASI context of a guest.
//!
//! It is inert: no arguments, environment, directories or standard input; standard error goes to the log.
//! Sockets exist only if the manifest grants them. They reach the current check's target and the addresses
//! that both the manifest and the operator allow.

use crate::clock_random::{MonotonicClock, Noticed, WallClock};
use crate::net::egress::{Beyond, Lacking};
use crate::policy::manifest::Manifest;
use crate::sandbox::stderr::Stderr;
use crate::trace::{Tape, taped};
use muster_core::plugin::PluginKind;
use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use wasmtime_wasi::{WasiCtx, WasiCtxBuilder, random::Deterministic, sockets::SocketAddrUse};

/// Maximum number of random bytes per request.
const MAX_RANDOM: u64 = 64 << 10;

/// Builds the WASI context of one instance, and its socket policy if sockets are granted.
pub(crate) fn wasi(
    manifest: &Manifest,
    beyond: &Arc<Beyond>,
    stderr: Stderr,
    tape: Option<&Tape>,
    noticed: &Noticed,
) -> (WasiCtx, Option<SocketTarget>) {
    let mut builder = WasiCtxBuilder::new();
    builder.stderr(stderr).max_random_size(MAX_RANDOM);
    if manifest.plugin.kind == PluginKind::PushFilter {
        // Filters must be deterministic so that their selections can be cached.
        builder
            .wall_clock(WallClock(|| Duration::ZERO))
            // Go's runtime does not start if the clock reads zero.
            .monotonic_clock(MonotonicClock(|| 1_000_000_000))
            .secure_random(Deterministic::new(SEED.to_vec()))
            .insecure_random(Deterministic::new(SEED.to_vec()))
            .insecure_random_seed(u128::from_be_bytes(SEED));
    } else if let Some(tape) = tape {
        taped(&mut builder, tape);
    } else if manifest.instances.pure {
        noticed.watch(&mut builder);
    }
    let sockets = manifest.grants.wasi_sockets.then(|| SocketTarget::new(Arc::clone(beyond)));
    if let Some(target) = &sockets {
        let target = target.clone();
        builder.allow_tcp(true).socket_addr_check(move |address, reason| {
            let allowed = target.allows(address, reason);
            Box::pin(async move { allowed })
        });
    }
    (builder.build(), sockets)
}

/// Any fixed bytes would do.
const SEED: [u8; 16] = *b"muster fixed rng";

/// Restricts an instance's sockets to the current call's target and the granted hosts.
#[derive(Clone, Default)]
pub(crate) struct SocketTarget {
    beyond: Arc<Beyond>,
    now: Arc<Mutex<Sockets>>,
}

/// Peers that a call's sockets have connected to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Dialled {
    #[default]
    Nobody,
    Target,
    Others,
}

#[derive(Default)]
struct Sockets {
    target: Option<SocketAddr>,
    dialled: Dialled,
    /// Remaining connection budget.
    left: u32,
    /// The first address denied for lack of a rule.
    refused: Option<(SocketAddr, Lacking)>,
}

impl SocketTarget {
    fn new(beyond: Arc<Beyond>) -> Self {
        Self { beyond, now: Arc::default() }
    }

    /// Resets the state at the start or end of a call. Returns the first denial since the last reset.
    pub(crate) fn reach(
        &self,
        target: Option<SocketAddr>,
        connections: u32,
    ) -> Option<(SocketAddr, Lacking)> {
        let new = Sockets { target, left: connections, ..Sockets::default() };
        std::mem::replace(&mut *self.now(), new).refused
    }

    /// Returns the peers that the call has connected to so far.
    pub(crate) fn dialled(&self) -> Dialled {
        self.now().dialled
    }

    fn now(&self) -> MutexGuard<'_, Sockets> {
        self.now.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Wasmtime checks the implicit bind first (pitfall 2). The wildcard address with port 0 is harmless.
    fn allows(&self, address: SocketAddr, reason: SocketAddrUse) -> bool {
        match reason {
            SocketAddrUse::TcpBind => address.ip().is_unspecified() && address.port() == 0,
            // The source port of a guest's own socket is unknown here, so the node could not tell it from a local caller.
            SocketAddrUse::TcpConnect => {
                !muster_base::self_connections::leads_here(address) && self.connects(address)
            }
            _ => false,
        }
    }

    fn connects(&self, address: SocketAddr) -> bool {
        let mut now = self.now();
        let judged = match now.target {
            None => return false,
            Some(target) if target == address => Ok(()),
            Some(_) => self.beyond.allows(None, address.ip(), address.port()),
        };
        if let Err(lacking) = judged {
            now.refused.get_or_insert((address, lacking));
        }
        let allowed = judged.is_ok() && now.left > 0;
        now.left -= u32::from(allowed);
        if allowed && now.target != Some(address) {
            now.dialled = Dialled::Others;
        } else if allowed && now.dialled == Dialled::Nobody {
            now.dialled = Dialled::Target;
        }
        allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_reach_the_target_and_the_implicit_bind_only() {
        let target = SocketTarget::default();
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        assert_eq!(target.reach(Some(address("127.0.0.1:80")), 2), None);
        assert!(target.allows(address("0.0.0.0:0"), SocketAddrUse::TcpBind));
        assert!(target.allows(address("[::]:0"), SocketAddrUse::TcpBind));
        assert!(!target.allows(address("0.0.0.0:80"), SocketAddrUse::TcpBind));
        assert!(!target.allows(address("127.0.0.1:0"), SocketAddrUse::TcpBind));
        assert!(!target.allows(address("127.0.0.1:81"), SocketAddrUse::TcpConnect));
        assert!(!target.allows(address("127.0.0.1:80"), SocketAddrUse::UdpBind));
        assert_eq!(target.dialled(), Dialled::Nobody);
        assert!(target.allows(address("127.0.0.1:80"), SocketAddrUse::TcpConnect));
        assert!(target.allows(address("127.0.0.1:80"), SocketAddrUse::TcpConnect));
        assert!(!target.allows(address("127.0.0.1:80"), SocketAddrUse::TcpConnect), "a third connection");
        assert_eq!(target.dialled(), Dialled::Target);
        let refused = target.reach(None, 0);
        assert_eq!(refused, Some((address("127.0.0.1:81"), Lacking::Request)));
        assert!(!target.allows(address("127.0.0.1:80"), SocketAddrUse::TcpConnect));
    }

    #[test]
    fn sockets_do_not_reach_the_http_port_of_the_node() {
        let (target, node) = (SocketTarget::default(), "127.0.0.77:8848".parse().unwrap());
        let _ = target.reach(Some(node), 2);
        assert!(target.allows(node, SocketAddrUse::TcpConnect));
        muster_base::self_connections::watch(node);
        assert!(!target.allows(node, SocketAddrUse::TcpConnect));
    }

    #[test]
    fn sockets_reach_what_is_granted_beyond_the_target_and_only_within_a_call() {
        let rules = |texts: [&str; 2]| texts.map(|text| text.parse().unwrap()).to_vec();
        let requested = rules(["10.1.0.0/16:443", "127.0.0.1:9"]);
        let granted = rules(["10.1.2.0/24:*", "127.0.0.1:9"]).into();
        let target = SocketTarget::new(Arc::new(Beyond { requested, granted }));
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        let connects = |text: &str| target.allows(address(text), SocketAddrUse::TcpConnect);
        assert!(!connects("10.1.2.3:443"), "between calls");
        assert_eq!(target.reach(Some(address("10.9.9.9:80")), 2), None);
        assert!(!connects("10.1.3.3:443") && !connects("10.1.2.3:80"));
        assert!(connects("10.1.2.3:443") && connects("127.0.0.1:9"));
        assert_eq!(target.dialled(), Dialled::Others);
        assert!(!connects("10.1.2.3:443"), "a third connection");
        assert_eq!(target.reach(None, 0), Some((address("10.1.3.3:443"), Lacking::Grant)));
    }
}
