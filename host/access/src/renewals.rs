//! Recent logins, which extend the subscriptions that the same user made from the same address with
//! an older token.

use muster_core::Millis;
use muster_core::access::Identity;
use muster_core::cluster::owner::hash;
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::sync::Arc;

/// Maximum number of user and address pairs.
/// A client whose renewal was evicted is asked to reconnect instead.
const MAX_RENEWALS: usize = 65_536;
/// Maximum number of renewals waiting to be sent to the other members. Further ones are not sent.
const MAX_UNSENT: usize = 4_096;

/// Returns what takes the place of the password epoch for a provider's login.
/// A login with other groups renews nothing.
pub(crate) fn identity_epoch(identity: &Identity) -> u64 {
    hash(identity.groups.join("\n").as_bytes())
}

/// A token issued to a user at an address.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Renewal {
    pub(crate) user: String,
    pub(crate) epoch: u64,
    pub(crate) address: IpAddr,
    pub(crate) expires: Millis,
}

/// The latest token expiry by user, password epoch and address.
pub struct Renewals {
    expiries: Cache<(Arc<str>, u64, IpAddr), Millis>,
    unsent: Mutex<Vec<Renewal>>,
}

impl std::fmt::Debug for Renewals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Renewals").finish_non_exhaustive()
    }
}

impl Renewals {
    pub(crate) fn new() -> Self {
        Self { expiries: Cache::new(MAX_RENEWALS), unsent: Mutex::default() }
    }

    /// Records a token that this node issued.
    pub(crate) fn record_issued(&self, renewal: Renewal) {
        self.insert(&renewal);
        let mut unsent = self.unsent.lock();
        if unsent.len() < MAX_UNSENT {
            unsent.push(renewal);
        }
    }

    /// Records a token that any member issued.
    pub fn insert(&self, renewal: &Renewal) {
        let key = (renewal.user.as_str().into(), renewal.epoch, renewal.address.to_canonical());
        let expires = self.expiries.get(&key).unwrap_or_default().max(renewal.expires);
        self.expiries.insert(key, expires);
    }

    /// Takes the renewals that the other members have not been sent yet.
    pub fn take_unsent(&self) -> Vec<Renewal> {
        std::mem::take(&mut self.unsent.lock())
    }

    /// Returns whether the user has a token from this address that is still valid at `date`.
    pub(crate) fn is_renewed(&self, user: &Arc<str>, epoch: u64, address: IpAddr, date: Millis) -> bool {
        self.expiries
            .get(&(user.clone(), epoch, address.to_canonical()))
            .is_some_and(|expires| expires > date)
    }
}
