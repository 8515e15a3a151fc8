//! The WASI context of a guest.
//!
//! It is inert: no arguments, environment, directories or standard input; standard error is captured for trap
//! messages. Sockets exist only if the manifest grants them. They reach the current check's target and the
//! addresses that both the manifest and the operator allow.

use crate::clock_random::{MonotonicClock, NondeterminismFlag, WallClock, monotonic_time, wall_time};
use crate::net::egress::{EgressPolicy, MissingRule};
use crate::policy::manifest::PluginManifest;
use crate::sandbox::stderr::StderrCapture;
use crate::trace::{CurrentTape, install_taped_sources};
use muster_core::verdicts::plugin::PluginKind;
use parking_lot::Mutex;
use std::{net::SocketAddr, sync::Arc, time::Duration};
use wasmtime_wasi::{WasiCtx, WasiCtxBuilder, random::Deterministic, sockets::SocketAddrUse};

/// Maximum number of random bytes per request.
const MAX_RANDOM_BYTES: u64 = 64 << 10;

/// Builds the WASI context of one instance, and its socket policy if sockets are granted.
pub(crate) fn wasi(
    manifest: &PluginManifest,
    egress: &Arc<EgressPolicy>,
    stderr: StderrCapture,
    tape: Option<&CurrentTape>,
    nondeterminism: &NondeterminismFlag,
) -> (WasiCtx, Option<SocketPolicy>) {
    let mut builder = WasiCtxBuilder::new();
    // Only addresses get as far as the lookup; see `imports::wasi_names`.
    builder.stderr(stderr).max_random_size(MAX_RANDOM_BYTES).allow_ip_name_lookup(true);
    if matches!(manifest.plugin.kind, PluginKind::PushFilter | PluginKind::ConfigValidator) {
        // These must be deterministic, because their results are cached or compared.
        builder
            .wall_clock(WallClock(|| Duration::ZERO))
            // Go's runtime does not start if the clock reads zero.
            .monotonic_clock(MonotonicClock(|| 1_000_000_000))
            .secure_random(Deterministic::new(SEED.to_vec()))
            .insecure_random(Deterministic::new(SEED.to_vec()))
            .insecure_random_seed(u128::from_be_bytes(SEED));
    } else if let Some(tape) = tape {
        install_taped_sources(&mut builder, tape);
    } else if manifest.instances.pure {
        nondeterminism.install(&mut builder);
    } else {
        builder.wall_clock(WallClock(wall_time)).monotonic_clock(MonotonicClock(monotonic_time()));
    }
    let sockets = manifest.grants.wasi_sockets.then(|| SocketPolicy::new(Arc::clone(egress)));
    if let Some(policy) = &sockets {
        let policy = policy.clone();
        builder.allow_tcp(true).socket_addr_check(move |address, usage| {
            let allowed = policy.allows(address, usage);
            Box::pin(async move { allowed })
        });
    }
    (builder.build(), sockets)
}

/// Any fixed bytes would do.
const SEED: [u8; 16] = *b"muster fixed rng";

/// Restricts an instance's sockets to the current call's target and the granted hosts.
#[derive(Clone, Default)]
pub(crate) struct SocketPolicy {
    egress: Arc<EgressPolicy>,
    state: Arc<Mutex<SocketState>>,
}

/// Peers that a call's sockets have connected to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum DialledPeers {
    #[default]
    None,
    Target,
    Others,
}

#[derive(Default)]
struct SocketState {
    target: Option<SocketAddr>,
    dialled: DialledPeers,
    /// Remaining connection budget.
    remaining: u32,
    /// The first denial.
    denied: Option<SocketDenial>,
}

/// Reason why a socket operation was denied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SocketDenial {
    /// No rule allows this address.
    Host(SocketAddr, MissingRule),
    /// The connection limit is reached.
    Connections,
    /// Nothing could allow it.
    Forbidden(&'static str),
}

impl SocketPolicy {
    fn new(egress: Arc<EgressPolicy>) -> Self {
        Self { egress, state: Arc::default() }
    }

    /// Resets the state at the start or end of a call. Returns the first denial since the last reset.
    pub(crate) fn reset(&self, target: Option<SocketAddr>, connections: u32) -> Option<SocketDenial> {
        let new = SocketState { target, remaining: connections, ..SocketState::default() };
        std::mem::replace(&mut *self.state.lock(), new).denied
    }

    /// Follows the port that the guest has selected.
    pub(crate) fn retarget(&self, target: Option<SocketAddr>) {
        self.state.lock().target = target;
    }

    /// Returns the peers that the call has connected to so far.
    pub(crate) fn dialled(&self) -> DialledPeers {
        self.state.lock().dialled
    }

    /// Returns the number of connections that the call may still open.
    pub(crate) fn remaining(&self) -> u32 {
        self.state.lock().remaining
    }

    /// Wasmtime checks the implicit bind first (pitfall 2). The wildcard address with port 0 is harmless.
    fn allows(&self, address: SocketAddr, usage: SocketAddrUse) -> bool {
        let reason = match usage {
            SocketAddrUse::TcpBind if address.ip().is_unspecified() && address.port() == 0 => return true,
            // Deny connections to this node: the source port of a guest's socket is unknown here, so the node
            // could not distinguish the guest from a local caller.
            SocketAddrUse::TcpConnect if muster_base::self_connections::is_own_listener(address) => {
                "wasi-sockets cannot connect to the node itself"
            }
            SocketAddrUse::TcpConnect => return self.allows_connect(address),
            _ => "wasi-sockets cannot bind or listen",
        };
        self.state.lock().denied.get_or_insert(SocketDenial::Forbidden(reason));
        false
    }

    fn allows_connect(&self, address: SocketAddr) -> bool {
        let mut state = self.state.lock();
        let decision = match state.target {
            None => return false,
            Some(target) if target == address => Ok(()),
            Some(_) => self.egress.allows(None, address.ip(), address.port()),
        };
        if let Err(missing) = decision {
            state.denied.get_or_insert(SocketDenial::Host(address, missing));
        } else if state.remaining == 0 {
            state.denied.get_or_insert(SocketDenial::Connections);
        }
        let allowed = decision.is_ok() && state.remaining > 0;
        state.remaining -= u32::from(allowed);
        if allowed && state.target != Some(address) {
            state.dialled = DialledPeers::Others;
        } else if allowed && state.dialled == DialledPeers::None {
            state.dialled = DialledPeers::Target;
        }
        allowed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sockets_reach_the_target_and_the_implicit_bind_only() {
        let policy = SocketPolicy::default();
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        assert_eq!(policy.reset(Some(address("127.0.0.1:80")), 2), None);
        assert!(policy.allows(address("0.0.0.0:0"), SocketAddrUse::TcpBind));
        assert!(policy.allows(address("[::]:0"), SocketAddrUse::TcpBind));
        assert!(!policy.allows(address("127.0.0.1:81"), SocketAddrUse::TcpConnect));
        assert!(!policy.allows(address("0.0.0.0:80"), SocketAddrUse::TcpBind));
        assert!(!policy.allows(address("127.0.0.1:0"), SocketAddrUse::TcpBind));
        assert!(!policy.allows(address("127.0.0.1:80"), SocketAddrUse::UdpBind));
        assert_eq!(policy.dialled(), DialledPeers::None);
        assert!(policy.allows(address("127.0.0.1:80"), SocketAddrUse::TcpConnect));
        assert!(policy.allows(address("127.0.0.1:80"), SocketAddrUse::TcpConnect));
        assert!(!policy.allows(address("127.0.0.1:80"), SocketAddrUse::TcpConnect), "a third connection");
        assert_eq!(policy.dialled(), DialledPeers::Target);
        let denied = policy.reset(None, 0);
        assert_eq!(denied, Some(SocketDenial::Host(address("127.0.0.1:81"), MissingRule::Manifest)));
        assert!(!policy.allows(address("127.0.0.1:80"), SocketAddrUse::TcpConnect));
    }

    #[test]
    fn sockets_do_not_reach_the_http_port_of_the_node() {
        let (policy, node) = (SocketPolicy::default(), "127.0.0.77:8848".parse().unwrap());
        let _ = policy.reset(Some(node), 2);
        assert!(policy.allows(node, SocketAddrUse::TcpConnect));
        muster_base::self_connections::watch(node);
        assert!(!policy.allows(node, SocketAddrUse::TcpConnect));
    }

    #[test]
    fn sockets_reach_granted_hosts_only_during_a_call() {
        let rules = |texts: [&str; 2]| texts.map(|text| text.parse().unwrap()).to_vec();
        let requested = rules(["10.1.0.0/16:443", "127.0.0.1:9"]);
        let granted = rules(["10.1.2.0/24:*", "127.0.0.1:9"]).into();
        let policy = SocketPolicy::new(Arc::new(EgressPolicy { requested, granted }));
        let address = |text: &str| text.parse::<SocketAddr>().unwrap();
        let connects = |text: &str| policy.allows(address(text), SocketAddrUse::TcpConnect);
        assert!(!connects("10.1.2.3:443"), "between calls");
        assert_eq!(policy.reset(Some(address("10.9.9.9:80")), 2), None);
        assert!(!connects("10.1.3.3:443") && !connects("10.1.2.3:80"));
        assert!(connects("10.1.2.3:443") && connects("127.0.0.1:9"));
        assert_eq!(policy.dialled(), DialledPeers::Others);
        assert!(!connects("10.1.2.3:443"), "a third connection");
        assert_eq!(
            policy.reset(None, 0),
            Some(SocketDenial::Host(address("10.1.3.3:443"), MissingRule::Operator))
        );
    }
}
