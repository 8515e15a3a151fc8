//! In-memory network with at most one store per slot. Two slots are connected once both have verified each
//! other's identity.
#![allow(clippy::disallowed_methods, reason = "a test has tasks of its own")]

use crate::{CallError, Carried, Presence, Store, Transport, Unrecognised};
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::task::JoinHandle;

/// A network address, independent of the store's id.
pub(super) type Place = u64;

#[derive(Clone, Default)]
pub(super) struct Net(Arc<Mutex<State>>);

/// Which identity claims are accepted.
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
    stores: BTreeMap<Place, Store>,
    /// The links of each address, by member id.
    links: BTreeMap<(Place, u64), Link>,
    cut: BTreeSet<Place>,
    /// Extra latency per kilobyte sent to these addresses.
    slow: BTreeMap<Place, Duration>,
    /// Handshakes in progress.
    dialing: BTreeSet<(Place, Place)>,
}

#[derive(Clone)]
struct Link {
    to: Place,
    _presence: Presence,
}

pub(super) struct Port(pub(super) Net, pub(super) Place);

impl Transport for Port {
    fn call(&self, target: u64, request: Box<RawValue>, within: Duration) -> Carried {
        self.call_attached(target, request, Vec::new(), within)
    }

    /// Half of the members are like an older release.
    fn takes_attachments(&self, target: u64) -> bool {
        target.is_multiple_of(2)
    }

    fn call_attached(
        &self,
        target: u64,
        request: Box<RawValue>,
        attachment: Vec<u8>,
        within: Duration,
    ) -> Carried {
        let (net, from) = (self.0.clone(), self.1);
        Box::pin(async move {
            let (to, way_there) = net.reach(from, target).ok_or(CallError::NotSent)?;
            let answered = async {
                tokio::time::sleep(
                    way_there * u32::try_from((request.get().len() + attachment.len()) >> 10).unwrap(),
                )
                .await;
                let answer =
                    to.serve_attached(&request, attachment).await.map_err(|_| CallError::NoAnswer)?;
                // A link that went down in the meantime loses the response.
                net.reach(from, target).ok_or(CallError::NoAnswer)?;
                Ok(answer)
            };
            tokio::time::timeout(within, answered).await.map_err(|_| CallError::NoAnswer)?
        })
    }
}

impl Net {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    fn reach(&self, from: Place, target: u64) -> Option<(Store, Duration)> {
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
        let place =
            state.stores.iter().find(|(_, store)| Arc::ptr_eq(&store.0, &from.0)).map(|(place, _)| *place);
        from.node_id() == id || place.is_some_and(|place| state.links.contains_key(&(place, id)))
    }

    /// Whether all stores are connected to each other.
    pub(super) fn is_whole(&self) -> bool {
        let state = self.state();
        let links = |place| state.links.keys().filter(|(from, _)| *from == place).count();
        state.stores.keys().all(|place| links(*place) + 1 == state.stores.len())
    }

    /// A store begins to run at `place`.
    pub(super) fn enter(&self, place: Place, store: &Store) {
        self.state().stores.insert(place, store.clone());
    }

    /// Removes a stopped store.
    pub(super) fn leave(&self, place: Place) {
        let mut state = self.state();
        state.stores.remove(&place);
        state.links.retain(|(from, _), link| *from != place && link.to != place);
    }

    pub(super) fn cut(&self, place: Place) {
        let mut state = self.state();
        state.cut.insert(place);
        state.links.retain(|(from, _), link| *from != place && link.to != place);
    }

    pub(super) fn mend(&self, place: Place) {
        self.state().cut.remove(&place);
    }

    pub(super) fn slow(&self, place: Place, each_kilobyte: Duration) {
        self.state().slow.insert(place, each_kilobyte);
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

    fn unconnected(&self) -> Vec<(Place, Place)> {
        let mut state = self.state();
        let up: Vec<Place> =
            state.stores.keys().copied().filter(|place| !state.cut.contains(place)).collect();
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

    async fn introduce(self, one: Place, other: Place) {
        let stores = [one, other].map(|place| self.state().stores.get(&place).cloned());
        if let [Some(first), Some(second)] = stores {
            let trust = self.state().trust;
            let met = tokio::join!(meets(&first, &second, trust), meets(&second, &first, trust));
            let mut state = self.state();
            let still = |place, store: &Store| {
                let there: Option<&Store> = state.stores.get(&place);
                there.is_some_and(|there| Arc::ptr_eq(&there.0, &store.0)) && !state.cut.contains(&place)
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

/// Has `this` verify `other`, and notifies `other` of the result.
async fn meets(this: &Store, other: &Store, trust: Trust) -> Option<Presence> {
    if trust == Trust::Everybody {
        return Some(Presence::default());
    }
    match this.recognise(&other.claim().await.ok()?).await {
        Ok(presence) => {
            other.accepted(this.node_id());
            Some(presence)
        }
        Err(Unrecognised::Refused(refusal)) => {
            other.refused(this.node_id(), refusal);
            None
        }
        Err(Unrecognised::Itself | Unrecognised::Unsettled | Unrecognised::Storage(_)) => None,
    }
}

pub(super) struct Connecting(JoinHandle<()>);

impl Drop for Connecting {
    fn drop(&mut self) {
        self.0.abort();
    }
}
