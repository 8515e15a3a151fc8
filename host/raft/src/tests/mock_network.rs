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
pub(super) enum Trust {
    #[default]
    Nobody,
    /// Skips verification; the simulation must detect this.
    Everybody,
}

#[derive(Default)]
struct State {
    trust: Trust,
    stores: BTreeMap<Slot, Store>,
    /// The links of each address, by member id.
    links: BTreeMap<(Slot, u64), Link>,
    cut: BTreeSet<Slot>,
    /// Extra latency per kilobyte sent to these addresses.
    slow: BTreeMap<Slot, Duration>,
    /// Handshakes in progress.
    dialing: BTreeSet<(Slot, Slot)>,
}

#[derive(Clone)]
struct Link {
    to: Slot,
    _presence: PeerGuard,
}

pub(super) struct TestTransport(pub(super) TestNetwork, pub(super) Slot);

impl Transport for TestTransport {
    fn call(&self, target: u64, request: Box<RawValue>, within: Duration) -> CallFuture {
        self.call_attached(target, request, Vec::new(), within)
    }

    /// Members with odd ids behave like an older release.
    fn supports_attachments(&self, target: u64) -> bool {
        target.is_multiple_of(2)
    }

    fn call_attached(
        &self,
        target: u64,
        request: Box<RawValue>,
        attachment: Vec<u8>,
        within: Duration,
    ) -> CallFuture {
        let (net, from) = (self.0.clone(), self.1);
        Box::pin(async move {
            let (to, delay) = net.reach(from, target).ok_or(CallError::NotSent)?;
            let answered = async {
                tokio::time::sleep(
                    delay * u32::try_from((request.get().len() + attachment.len()) >> 10).unwrap(),
                )
                .await;
                let response =
                    to.serve_attached(&request, attachment).await.map_err(|_| CallError::NoResponse)?;
                // A link that went down in the meantime loses the response.
                net.reach(from, target).ok_or(CallError::NoResponse)?;
                Ok(response)
            };
            tokio::time::timeout(within, answered).await.map_err(|_| CallError::NoResponse)?
        })
    }
}

impl TestNetwork {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    fn reach(&self, from: Slot, target: u64) -> Option<(Store, Duration)> {
        let state = self.state();
        let link = state.links.get(&(from, target))?;
        let back = state.stores.get(&from)?.node_id();
        state.links.get(&(link.to, back)).filter(|back| back.to == from)?;
        Some((state.stores.get(&link.to)?.clone(), state.slow.get(&link.to).copied().unwrap_or_default()))
    }

    pub(super) fn trust(&self, trust: Trust) {
        self.state().trust = trust;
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
    pub(super) fn enter(&self, slot: Slot, store: &Store) {
        self.state().stores.insert(slot, store.clone());
    }

    /// Removes a stopped store.
    pub(super) fn leave(&self, slot: Slot) {
        let mut state = self.state();
        state.stores.remove(&slot);
        state.links.retain(|(from, _), link| *from != slot && link.to != slot);
    }

    pub(super) fn cut(&self, slot: Slot) {
        let mut state = self.state();
        state.cut.insert(slot);
        state.links.retain(|(from, _), link| *from != slot && link.to != slot);
    }

    pub(super) fn heal(&self, slot: Slot) {
        self.state().cut.remove(&slot);
    }

    pub(super) fn slow(&self, slot: Slot, each_kilobyte: Duration) {
        self.state().slow.insert(slot, each_kilobyte);
    }

    /// Keeps connecting slots until the result is dropped.
    pub(super) fn connect(&self) -> Connecting {
        let net = self.clone();
        Connecting(tokio::spawn(async move {
            loop {
                for (one, other) in net.unconnected() {
                    tokio::spawn(net.clone().introduce(one, other));
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }))
    }

    fn unconnected(&self) -> Vec<(Slot, Slot)> {
        let mut state = self.state();
        let up: Vec<Slot> = state.stores.keys().copied().filter(|slot| !state.cut.contains(slot)).collect();
        let mut pairs = Vec::new();
        for (nth, one) in up.iter().enumerate() {
            for other in &up[nth + 1..] {
                let linked = state.links.iter().any(|((from, _), link)| from == one && link.to == *other);
                if !linked && state.dialing.insert((*one, *other)) {
                    pairs.push((*one, *other));
                }
            }
        }
        pairs
    }

    async fn introduce(self, one: Slot, other: Slot) {
        let stores = [one, other].map(|slot| self.state().stores.get(&slot).cloned());
        if let [Some(first), Some(second)] = stores {
            let trust = self.state().trust;
            let met = tokio::join!(handshake(&first, &second, trust), handshake(&second, &first, trust));
            let mut state = self.state();
            let still = |slot, store: &Store| {
                let there: Option<&Store> = state.stores.get(&slot);
                there.is_some_and(|there| Arc::ptr_eq(&there.0, &store.0)) && !state.cut.contains(&slot)
            };
            if let (Some(theirs), Some(ours)) = met
                && still(one, &first)
                && still(other, &second)
            {
                state.links.insert((one, second.node_id()), Link { to: other, _presence: theirs });
                state.links.insert((other, first.node_id()), Link { to: one, _presence: ours });
            }
        }
        self.state().dialing.remove(&(one, other));
    }
}

/// Has `verifier` verify `claimant`, and notifies `claimant` of the result.
async fn handshake(this: &Store, other: &Store, trust: Trust) -> Option<PeerGuard> {
    if trust == Trust::Everybody {
        return Some(PeerGuard::default());
    }
    match this.verify_peer(&other.claim().await.ok()?).await {
        Ok(presence) => {
            other.on_accepted(this.node_id());
            Some(presence)
        }
        Err(IdentityError::Refused(refusal)) => {
            other.on_rejected(this.node_id(), refusal);
            None
        }
        Err(IdentityError::Itself | IdentityError::Unsettled | IdentityError::Storage(_)) => None,
    }
}

pub(super) struct Connecting(JoinHandle<()>);

impl Drop for Connecting {
    fn drop(&mut self) {
        self.0.abort();
    }
}
