//! The instances of another site, as a member keeps them.
//!
//! A *site* is an independent cluster. It decides on the health of its instances, so they are never probed,
//! changed or passed on. `naming::lists::fallback` decides when callers get them.

mod evacuation;
mod mapping;
#[cfg(test)]
mod tests;

pub use mapping::SiteMapping;

pub use evacuation::{Evacuation, EvacuationScope, InvalidEvacuation, MAX_EVACUATIONS};

use crate::base::ids::{ServiceKey, ServiceMap};
use crate::base::time::Millis;
use crate::model::instance::Instance;
use crate::model::instance_list::InstanceList;
use crate::model::listed::Listed;
use arcstr::ArcStr;
use std::collections::BTreeSet;

/// Maximum number of sites.
pub const MAX_SITES: usize = 16;
/// Maximum number of service patterns in the scope of a site or an evacuation.
pub const MAX_PATTERNS: usize = 64;
/// Maximum number of instances of one site.
pub const MAX_SITE_INSTANCES: usize = 100_000;
/// Maximum size of a listing, and of the text in the instances of one site.
pub const MAX_LISTING_BYTES: usize = 64 << 20;
/// Time without a listing after which a site is late.
pub const LATE_AFTER: Millis = Millis::from_secs(10);
/// Time without a listing after which a site is silent.
pub const SILENT_AFTER: Millis = Millis::from_secs(60);
/// Time without a listing after which its instances go.
pub const SITE_INSTANCE_LIFETIME: Millis = Millis::from_secs(3_600);

/// Addresses of instances.
pub type Addresses = BTreeSet<(ArcStr, u16)>;

/// The instances that a site serves in one service.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SiteService {
    /// The instances that work.
    pub working: InstanceList,
    /// The instances that the site's own callers get, although they are not known to work.
    pub last_resort: InstanceList,
    /// Whether the site moves the calls of this service away.
    pub is_evacuated: bool,
    /// The addresses that are known to be out of service, which an incomplete listing removes.
    pub withdrawn: Addresses,
}

impl SiteService {
    /// Lists instances. Of several with one address and service cluster, the first counts.
    pub fn new(working: Vec<Instance>, last_resort: Vec<Instance>) -> Self {
        let [working, last_resort] = [working, last_resort].map(|instances| {
            let mut all: Vec<Listed> = Vec::with_capacity(instances.len());
            for mut instance in instances {
                all.last().into_iter().for_each(|previous| instance.share_allocations(previous));
                all.push(instance.into());
            }
            InstanceList::deduplicate(all).0
        });
        let last_resort = last_resort.iter().filter(|one| working.get(one.sort_key()).is_none());
        Self { last_resort: last_resort.cloned().collect(), working, ..Self::default() }
    }

    /// Returns whether it has no instances.
    pub fn is_empty(&self) -> bool {
        self.working.is_empty() && self.last_resort.is_empty()
    }

    /// Returns the instances of both kinds.
    pub fn instances(&self) -> impl Iterator<Item = &Listed> {
        self.working.iter().chain(&self.last_resort)
    }

    /// Adds the instances of `known` of which this entry says nothing.
    fn complete_with(&mut self, known: &Self) {
        let is_unmentioned = |one: &&Listed| {
            [&self.working, &self.last_resort].iter().all(|list| list.get(one.sort_key()).is_none())
                && !self.withdrawn.contains(&(one.ip.clone(), one.port))
        };
        let lists = [(&self.working, &known.working), (&self.last_resort, &known.last_resort)];
        [self.working, self.last_resort] = lists.map(|(new, known)| {
            InstanceList::deduplicate(
                new.iter().chain(known.iter().filter(is_unmentioned)).cloned().collect(),
            )
            .0
        });
    }
}

/// The instances that a site serves.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    /// Whether it has only the services that have changed since the previous listing.
    pub is_delta: bool,
    /// False while providers may still have to register there again after a start.
    pub is_complete: bool,
    services: ServiceMap<SiteService>,
}

impl Listing {
    /// Creates a listing without services.
    pub fn new(is_delta: bool, is_complete: bool) -> Self {
        Self { is_delta, is_complete, services: ServiceMap::default() }
    }

    /// Sets the entry of a service to these working instances.
    pub fn insert(&mut self, service: ServiceKey, instances: Vec<Instance>) {
        self.insert_entry(service, SiteService::new(instances, Vec::new()));
    }

    /// Sets the entry of a service.
    pub fn insert_entry(&mut self, service: ServiceKey, entry: SiteService) {
        self.services.insert(service, entry);
    }

    /// Returns the entries, unordered.
    pub fn entries(&self) -> impl Iterator<Item = (&ServiceKey, &SiteService)> {
        self.services.iter()
    }

    /// Returns the services that have working instances, with those, unordered.
    pub fn services(&self) -> impl Iterator<Item = (&ServiceKey, &InstanceList)> {
        self.entries().map(|(service, entry)| (service, &entry.working)).filter(|(_, list)| !list.is_empty())
    }
}

/// A listing would take a site past [`MAX_SITE_INSTANCES`] or [`MAX_LISTING_BYTES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the scope has more than {MAX_SITE_INSTANCES} instances, or more than 64 MiB of them; narrow it")]
pub struct TooManySiteInstances;

/// The number of site instances, and the size of their text.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    copies: usize,
    bytes: usize,
}

impl Size {
    fn of(service: &ServiceKey, entry: &SiteService) -> Self {
        let bytes = |one: &Listed| {
            let metadata: usize = one.metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
            one.ip.len() + one.cluster.len() + one.id.as_ref().map_or(0, |id| id.len()) + metadata
        };
        let name = if entry.is_empty() { 0 } else { service.as_grouped().len() };
        Self { copies: entry.instances().count(), bytes: name + entry.instances().map(bytes).sum::<usize>() }
    }
}

/// The freshness of a site's last listing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SiteState {
    /// It is younger than [`LATE_AFTER`].
    Current,
    /// It is younger than [`SILENT_AFTER`].
    Late,
    /// It is older, or from before this member's start, but the site refuses the key, so it can be reached.
    Refusing,
    /// It is older, or from before this member's start.
    #[default]
    Silent,
}

/// What a member knows of one site. Each method that changes it returns the services that it affects.
#[derive(Debug, Default)]
pub struct Site {
    /// No entry is empty.
    services: ServiceMap<SiteService>,
    size: Size,
    confirmed_at: Option<Millis>,
    refused_at: Option<Millis>,
    /// Whether the last listing is from before this member's start.
    is_restored: bool,
    state: SiteState,
}

impl Site {
    /// Applies a listing, which also confirms the other site instances.
    ///
    /// # Errors
    /// Fails past a limit, and then changes nothing.
    pub fn apply(&mut self, now: Millis, listing: Listing) -> Result<Vec<ServiceKey>, TooManySiteInstances> {
        let mut changed = self.store(listing)?;
        self.confirmed_at = Some(now);
        self.refused_at = None;
        self.is_restored = false;
        if std::mem::replace(&mut self.state, SiteState::Current) != SiteState::Current {
            changed.retain(|service| !self.services.contains_key(service));
            changed.extend(self.services.keys().cloned());
        }
        Ok(changed)
    }

    /// Records that a member of the site has refused the key, and returns whether that counts as a read. It
    /// does for saved instances, because the member cannot know which fallbacks had begun before its start.
    #[must_use]
    pub const fn note_refusal(&mut self, now: Millis) -> bool {
        self.refused_at = Some(now);
        self.is_restored
    }

    /// Takes the site instances that were saved before a start. They are silent until the site responds.
    ///
    /// # Errors
    /// See [`Self::apply`].
    pub fn restore(
        &mut self,
        confirmed_at: Millis,
        saved: Listing,
    ) -> Result<Vec<ServiceKey>, TooManySiteInstances> {
        self.confirmed_at = Some(confirmed_at);
        self.is_restored = true;
        self.store(saved)
    }

    fn store(&mut self, listing: Listing) -> Result<Vec<ServiceKey>, TooManySiteInstances> {
        let Listing { is_delta, is_complete, mut services } = listing;
        let none = SiteService::default();
        if is_complete && !is_delta {
            for service in self.services.keys() {
                services.entry(service.clone()).or_default();
            }
        }
        services.retain(|service, new| {
            let known = self.services.get(service).unwrap_or(&none);
            if !is_complete {
                new.complete_with(known);
            }
            new.withdrawn.clear();
            new.is_evacuated &= !new.is_empty();
            new != known
        });
        let mut size = self.size;
        for (service, new) in &services {
            let old = Size::of(service, self.services.get(service).unwrap_or(&none));
            let new = Size::of(service, new);
            size = Size {
                copies: size.copies + new.copies - old.copies,
                bytes: size.bytes + new.bytes - old.bytes,
            };
        }
        if size.copies > MAX_SITE_INSTANCES || size.bytes > MAX_LISTING_BYTES {
            return Err(TooManySiteInstances);
        }
        self.size = size;
        let changed = services.keys().cloned().collect();
        for (service, new) in services {
            if new.is_empty() {
                self.services.remove(&service);
            } else {
                self.services.insert(service, new);
            }
        }
        Ok(changed)
    }

    /// Follows the age of the last listing, and drops the instances once they are too old.
    pub fn review(&mut self, now: Millis) -> Vec<ServiceKey> {
        let Some(age) = self.confirmed_at.map(|at| now.since(at)) else { return Vec::new() };
        let is_refusing = self.refused_at.is_some_and(|at| now.since(at) < SILENT_AFTER);
        let state = match self.state {
            _ if age >= SITE_INSTANCE_LIFETIME => return self.clear(),
            _ if self.is_restored && is_refusing => SiteState::Refusing,
            _ if self.is_restored => SiteState::Silent,
            SiteState::Silent => SiteState::Silent,
            _ if age < LATE_AFTER => SiteState::Current,
            _ if age < SILENT_AFTER => SiteState::Late,
            _ if is_refusing => SiteState::Refusing,
            _ => SiteState::Silent,
        };
        let has_changed = std::mem::replace(&mut self.state, state) != state;
        if has_changed { self.services.keys().cloned().collect() } else { Vec::new() }
    }

    /// Drops all site instances.
    pub fn clear(&mut self) -> Vec<ServiceKey> {
        let cleared = Self { confirmed_at: self.confirmed_at, ..Self::default() };
        std::mem::replace(self, cleared).services.into_keys().collect()
    }

    /// Returns the site instances in a service, if there are any.
    pub fn get(&self, service: &ServiceKey) -> Option<&SiteService> {
        self.services.get(service)
    }

    /// Returns all site instances as a whole listing. Their instances are shared.
    pub fn listing(&self) -> Listing {
        Listing { is_delta: false, is_complete: true, services: self.services.clone() }
    }

    /// Returns the numbers of services and of site instances.
    pub fn counts(&self) -> (usize, usize) {
        (self.services.len(), self.size.copies)
    }

    /// Returns the time of the last listing.
    pub const fn confirmed_at(&self) -> Option<Millis> {
        self.confirmed_at
    }

    /// Returns how recent the last listing is.
    pub const fn state(&self) -> SiteState {
        self.state
    }

    /// Returns whether it has given no listing for [`SILENT_AFTER`], or none since this member's start.
    pub const fn is_silent(&self) -> bool {
        matches!(self.state, SiteState::Refusing | SiteState::Silent)
    }
}
