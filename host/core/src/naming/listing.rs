//! Tells other sites what has changed here.

use super::{Naming, ServiceSnapshot};
use crate::base::ids::{ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::sites::{Addresses, SiteService};
use std::sync::Arc;

/// Maximum number of [`Departures`]. Further ones reach other sites with the first complete listing.
const MAX_DEPARTURES: usize = 65_536;

/// The addresses that have left while listings are incomplete, and so cannot tell that by omitting them.
#[derive(Debug, Default)]
pub(super) struct Departures {
    /// With the revision of the latest.
    services: ServiceMap<(u64, Addresses)>,
    count: usize,
}

/// The point in this member's history at which a listing is made.
#[derive(Clone, Debug)]
pub struct ListingCursor {
    /// Identifies this run of the node. Revisions of different runs are unrelated.
    pub run: u64,
    /// The current revision.
    pub revision: u64,
    /// The listing needs only the changes that are newer than this. `None` if it needs all.
    pub after: Option<u64>,
    /// False while providers may still have to register again after a start.
    pub is_complete: bool,
    departed: ServiceMap<Addresses>,
}

impl ListingCursor {
    /// Returns whether the listing needs a published snapshot.
    pub fn needs(&self, snapshot: &ServiceSnapshot) -> bool {
        self.after.is_none_or(|after| snapshot.revision > after) || self.departed.contains_key(&snapshot.key)
    }

    /// Returns the entries of the listing, given the snapshots that it [needs](Self::needs). Some may be of
    /// services that have no snapshot.
    pub fn entries(
        self,
        snapshots: Vec<Arc<ServiceSnapshot>>,
    ) -> impl Iterator<Item = (ServiceKey, SiteService)> {
        let Self { after, is_complete, departed, .. } = self;
        let mut entries: ServiceMap<_> =
            snapshots.iter().map(|one| (one.key.clone(), one.serving())).collect();
        for (service, addresses) in departed {
            entries.entry(service).or_default().withdrawn.extend(addresses);
        }
        if is_complete {
            entries.values_mut().for_each(|entry| entry.withdrawn.clear());
        }
        let is_needed =
            move |entry: &SiteService| after.is_some() || !entry.is_empty() || !entry.withdrawn.is_empty();
        entries.into_iter().filter(move |(_, entry)| is_needed(entry))
    }
}

impl Naming {
    fn has_complete_listings(&self, now: Millis) -> bool {
        !self.is_in_restart_hold(now) || self.has_loaded_complete_data()
    }

    /// Notes for incomplete listings that the instance at `ip:port` has left.
    pub(super) fn record_departure(&mut self, now: Millis, service: &ServiceKey, ip: &str, port: u16) {
        if self.has_complete_listings(now) || self.departures.count >= MAX_DEPARTURES {
            return;
        }
        self.revision += 1;
        let (revision, addresses) = self.departures.services.entry(service.clone()).or_default();
        *revision = self.revision;
        self.departures.count += usize::from(addresses.insert((ip.into(), port)));
    }

    /// Forgets the departures once listings are complete.
    pub(super) fn release_departures(&mut self, now: Millis) {
        if self.departures.count > 0 && self.has_complete_listings(now) {
            self.departures = Departures::default();
        }
    }

    /// Returns where a listing for a reader begins that knows `known`, a run and a revision. Returns `None`
    /// while this member is loading or not fresh.
    pub fn listing_cursor(&self, now: Millis, known: Option<(u64, u64)>) -> Option<ListingCursor> {
        if !self.is_loaded() || !self.fitness.is_fresh() {
            return None;
        }
        let run = self.options.seed;
        // No delta can name a service that was removed before the reader had seen it empty.
        let can_follow = |(known, revision): &(u64, u64)| {
            *known == run && (self.removed_revision..=self.revision).contains(revision)
        };
        let after = known.filter(can_follow).map(|(_, revision)| revision);
        let is_complete = self.has_complete_listings(now);
        let is_new = |revision: u64| !is_complete && after.is_none_or(|after| revision > after);
        let departed = self.departures.services.iter().filter(|(_, (revision, _))| is_new(*revision));
        let departed =
            departed.map(|(service, (_, addresses))| (service.clone(), addresses.clone())).collect();
        Some(ListingCursor { run, revision: self.revision, after, is_complete, departed })
    }
}
