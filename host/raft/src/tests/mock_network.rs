//! In-memory network with at most one store per slot. Two slots are connected once both have verified each
//! other's identity.
#![allow(clippy::disallowed_methods, reason = "tests spawn their own tasks")]

use crate::{CallError, CallFuture, IdentityError, PeerGuard, Store, Transport};
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::task::JoinHandle;

/// A network address, independent of the store's id.
pub(super) type Slot = u64;

#[derive(Clone, Default)]
pub(super) struct TestNetwork(Arc<Mutex<State>>);

/// Whether identity claims are verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum IdentityCheck {
    #[default]
    Enabled,
    /// Skips verification; the simulation must detect this.
    Disabled,
}

#[derive(Default)]
struct State {
    identity_check: IdentityCheck,
    stores: BTreeMap<Slot, Store>,
    /// The links of each address, by member id.
    links: BTreeMap<(Slot, u64), Link>,
    partitioned: BTreeSet<Slot>,
    /// Pairs of addresses that cannot connect, the lower one first.
    cut: BTreeSet<(Slot, Slot)>,
    /// Calls from and to these addresses hang, while their links stay up.
    frozen: BTreeSet<Slot>,
    /// Extra latency per kilobyte sent to these addresses.
    latency: BTreeMap<Slot, Duration>,
    /// Handshakes in progress.
    dialing: BTreeSet<(Slot, Slot)>,
}

#[derive(Clone)]
struct Link {
    to: Slot,
    _peer_guard: PeerGuard,
}

pub(super) struct TestTransport(pub(super) TestNetwork, pub(super) Slot);

impl Transport for TestTransport {
    fn call(
        &self,
        target: u64,
        request: Box<RawValue>,
        attachment: Vec<u8>,
        call_timeout: Duration,
    ) -> CallFuture {
        let (net, from) = (self.0.clone(), self.1);
        Box::pin(async move {
            let (to, delay) = net.route(from, target).ok_or(CallError::NotSent)?;
            let exchange = async {
                while net.is_frozen(from, target) {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                tokio::time::sleep(
                    delay * u32::try_from((request.get().len() + attachment.len()) >> 10).unwrap(),
                )
                .await;
                let response = to.serve(&request, attachment).await.map_err(|_| CallError::NoResponse)?;
                // A link that went down in the meantime loses the response.
                net.route(from, target).ok_or(CallError::NoResponse)?;
                Ok(response)
            };
            tokio::time::timeout(call_timeout, exchange).await.map_err(|_| CallError::NoResponse)?
        })
    }
}

impl TestNetwork {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    fn route(&self, from: Slot, target: u64) -> Option<(Store, Duration)> {
        let state = self.state();
        let link = state.links.get(&(from, target))?;
        let reverse = state.stores.get(&from)?.node_id();
        state.links.get(&(link.to, reverse)).filter(|reverse| reverse.to == from)?;
        Some((state.stores.get(&link.to)?.clone(), state.latency.get(&link.to).copied().unwrap_or_default()))
    }

    fn is_frozen(&self, from: Slot, target: u64) -> bool {
        let state = self.state();
        let to = state.links.get(&(from, target)).map(|link| link.to);
        state.frozen.iter().any(|slot| *slot == from || Some(*slot) == to)
    }

    pub(super) fn set_identity_check(&self, identity_check: IdentityCheck) {
        self.state().identity_check = identity_check;
    }

    /// Whether `from` is connected to member `id`.
    pub(super) fn is_linked(&self, from: &Store, id: u64) -> bool {
        let state = self.state();
        let slot =
            state.stores.iter().find(|(_, store)| Arc::ptr_eq(&store.0, &from.0)).map(|(slot, _)| *slot);
        from.node_id() == id || slot.is_some_and(|slot| state.links.contains_key(&(slot, id)))
    }

    /// Whether all stores are connected to each other.
    pub(super) fn is_fully_connected(&self) -> bool {
        let state = self.state();
        let links = |slot| state.links.keys().filter(|(from, _)| *from == slot).count();
        state.stores.keys().all(|slot| links(*slot) + 1 == state.stores.len())
    }

    /// Adds a running store at `slot`.
    pub(super) fn add_store(&self, slot: Slot, store: &Store) {
        self.state().stores.insert(slot, store.clone());
    }

    /// Removes a stopped store.
    pub(super) fn remove_store(&self, slot: Slot) {
        let mut state = self.state();
        state.stores.remove(&slot);
        state.links.retain(|(from, _), link| *from != slot && link.to != slot);
    }

    pub(super) fn partition(&self, slot: Slot) {
        let mut state = self.state();
        state.partitioned.insert(slot);
        state.links.retain(|(from, _), link| *from != slot && link.to != slot);
    }

    /// Breaks the links between exactly these pairs, and repairs those that an earlier call has broken.
    pub(super) fn cut(&self, pairs: impl IntoIterator<Item = (Slot, Slot)>) {
        let cut: BTreeSet<_> =
            pairs.into_iter().map(|(one, other)| (one.min(other), one.max(other))).collect();
        let mut state = self.state();
        state.links.retain(|(from, _), link| !cut.contains(&(link.to.min(*from), link.to.max(*from))));
        state.cut = cut;
    }

    pub(super) fn freeze(&self, slot: Slot) {
        self.state().frozen.insert(slot);
    }

    pub(super) fn heal(&self, slot: Slot) {
        let mut state = self.state();
        state.partitioned.remove(&slot);
        state.frozen.remove(&slot);
    }

    pub(super) fn set_latency(&self, slot: Slot, per_kilobyte: Duration) {
        self.state().latency.insert(slot, per_kilobyte);
    }

    /// Keeps connecting slots until the result is dropped.
    pub(super) fn connect(&self) -> ConnectTask {
        let net = self.clone();
        ConnectTask(tokio::spawn(async move {
            loop {
                for (slot_a, slot_b) in net.unconnected_pairs() {
                    tokio::spawn(net.clone().connect_pair(slot_a, slot_b));
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }))
    }

    fn unconnected_pairs(&self) -> Vec<(Slot, Slot)> {
        let mut state = self.state();
        let up: Vec<Slot> =
            state.stores.keys().copied().filter(|slot| !state.partitioned.contains(slot)).collect();
        let mut pairs = Vec::new();
        for (index, slot_a) in up.iter().enumerate() {
            for slot_b in &up[index + 1..] {
                let linked = state.links.iter().any(|((from, _), link)| from == slot_a && link.to == *slot_b);
                let pair = (*slot_a, *slot_b);
                if !linked && !state.cut.contains(&pair) && state.dialing.insert(pair) {
                    pairs.push(pair);
                }
            }
        }
        pairs
    }

    async fn connect_pair(self, slot_a: Slot, slot_b: Slot) {
        let stores = [slot_a, slot_b].map(|slot| self.state().stores.get(&slot).cloned());
        if let [Some(first), Some(second)] = stores {
            let identity_check = self.state().identity_check;
            let guards = tokio::join!(
                handshake(&first, &second, identity_check),
                handshake(&second, &first, identity_check)
            );
            let mut state = self.state();
            let is_present = |slot, store: &Store| {
                let current: Option<&Store> = state.stores.get(&slot);
                current.is_some_and(|current| Arc::ptr_eq(&current.0, &store.0))
                    && !state.partitioned.contains(&slot)
            };
            if let (Some(theirs), Some(ours)) = guards
                && is_present(slot_a, &first)
                && is_present(slot_b, &second)
                && !state.cut.contains(&(slot_a, slot_b))
            {
                state.links.insert((slot_a, second.node_id()), Link { to: slot_b, _peer_guard: theirs });
                state.links.insert((slot_b, first.node_id()), Link { to: slot_a, _peer_guard: ours });
            }
        }
        self.state().dialing.remove(&(slot_a, slot_b));
    }
}

/// Has `verifier` verify `claimant`, and notifies `claimant` of the result.
async fn handshake(verifier: &Store, claimant: &Store, identity_check: IdentityCheck) -> Option<PeerGuard> {
    if identity_check == IdentityCheck::Disabled {
        return Some(PeerGuard::default());
    }
    match verifier.verify_peer(&claimant.claim().await.ok()?).await {
        Ok(peer_guard) => {
            claimant.on_accepted(verifier.node_id());
            Some(peer_guard)
        }
        Err(IdentityError::Refused(rejection)) => {
            claimant.on_rejected(verifier.node_id(), rejection);
            None
        }
        Err(IdentityError::OwnId | IdentityError::Undecided | IdentityError::Storage(_)) => None,
    }
}

pub(super) struct ConnectTask(JoinHandle<()>);

impl Drop for ConnectTask {
    fn drop(&mut self) {
        self.0.abort();
    }
}
