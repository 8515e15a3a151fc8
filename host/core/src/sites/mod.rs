//! The instances of another site, as a member keeps them.
//!
//! A *site* is an independent cluster. It decides on the health of its instances, so they are never probed,
//! changed or passed on. `naming::lists::fallback` decides when callers get them.

#[cfg(test)]
mod tests;

use crate::ids::{ServiceKey, ServiceMap};
use crate::instance::Instance;
use crate::instance_list::InstanceList;
use crate::listed::Listed;
use crate::time::Millis;

/// Maximum number of sites.
pub const MAX_SITES: usize = 16;
/// Maximum number of instances of one site.
pub const MAX_SITE_INSTANCES: usize = 100_000;
/// Maximum size of a listing, and of the text in the instances of one site.
pub const MAX_LISTING_BYTES: usize = 64 << 20;
/// Time without a listing after which a site is silent.
pub const SILENT_AFTER: Millis = Millis::from_secs(60);
/// Time without a listing after which its instances go.
pub const SITE_INSTANCE_LIFETIME: Millis = Millis::from_secs(3_600);

/// The instances that a site serves.
#[derive(Clone, Debug, Default)]
pub struct Listing {
    /// Whether it has only the services that have changed since the previous listing.
    pub is_delta: bool,
    /// False while providers may still have to register there again after a start.
    pub is_complete: bool,
    services: ServiceMap<InstanceList>,
}

impl Listing {
    /// Creates a listing without services.
    pub fn new(is_delta: bool, is_complete: bool) -> Self {
        Self { is_delta, is_complete, services: ServiceMap::default() }
    }

    /// Sets the instances of a service. Of several with one address and service cluster, the first counts.
    pub fn insert(&mut self, service: ServiceKey, instances: Vec<Instance>) {
        let mut all: Vec<Listed> = Vec::with_capacity(instances.len());
        for mut instance in instances {
            all.last().into_iter().for_each(|previous| instance.share_allocations(previous));
            all.push(instance.into());
        }
        self.services.insert(service, InstanceList::deduplicate(all).0);
    }

    /// Returns the services, unordered.
    pub fn services(&self) -> impl Iterator<Item = (&ServiceKey, &InstanceList)> {
        self.services.iter()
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
    fn of(service: &ServiceKey, list: &InstanceList) -> Self {
        let bytes = |one: &Listed| {
            let metadata: usize = one.metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
            one.ip.len() + one.cluster.len() + one.id.as_ref().map_or(0, |id| id.len()) + metadata
        };
        let name = if list.is_empty() { 0 } else { service.as_grouped().len() };
        Self { copies: list.len(), bytes: name + list.iter().map(bytes).sum::<usize>() }
    }
}

/// What a member knows of one site. Each method that changes it returns the services that it affects.
#[derive(Debug, Default)]
pub struct Site {
    /// No list is empty.
    services: ServiceMap<InstanceList>,
    size: Size,
    confirmed_at: Option<Millis>,
    /// False after a start, until the first listing.
    is_responding: bool,
}

impl Site {
    /// Applies a listing, which also confirms the other site instances.
    ///
    /// # Errors
    /// Fails past a limit, and then changes nothing.
    pub fn apply(&mut self, now: Millis, listing: Listing) -> Result<Vec<ServiceKey>, TooManySiteInstances> {
        let mut changed = self.store(listing)?;
        self.confirmed_at = Some(now);
        if !std::mem::replace(&mut self.is_responding, true) {
            changed.retain(|service| !self.services.contains_key(service));
            changed.extend(self.services.keys().cloned());
        }
        Ok(changed)
    }

    /// Takes the site instances that were saved before a start. They are silent until the first listing.
    ///
    /// # Errors
    /// See [`Self::apply`].
    pub fn restore(
        &mut self,
        confirmed_at: Millis,
        saved: Listing,
    ) -> Result<Vec<ServiceKey>, TooManySiteInstances> {
        self.confirmed_at = Some(confirmed_at);
        self.store(saved)
    }

    fn store(&mut self, listing: Listing) -> Result<Vec<ServiceKey>, TooManySiteInstances> {
        let Listing { is_delta, is_complete, mut services } = listing;
        let none = InstanceList::default();
        if !is_complete {
            for (service, new) in &mut services {
                let known = self.services.get(service).unwrap_or(&none);
                *new = InstanceList::deduplicate(new.iter().chain(known).cloned().collect()).0;
            }
        } else if !is_delta {
            for service in self.services.keys() {
                services.entry(service.clone()).or_default();
            }
        }
        services.retain(|service, new| !new.iter().eq(self.services.get(service).unwrap_or(&none)));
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

    /// Notices that the site has become silent, and drops its instances once they are too old.
    pub fn review(&mut self, now: Millis) -> Vec<ServiceKey> {
        match self.confirmed_at.map(|at| now.since(at)) {
            Some(age) if age >= SITE_INSTANCE_LIFETIME => self.clear(),
            Some(age) if age >= SILENT_AFTER && self.is_responding => {
                self.is_responding = false;
                self.services.keys().cloned().collect()
            }
            _ => Vec::new(),
        }
    }

    /// Drops all site instances.
    pub fn clear(&mut self) -> Vec<ServiceKey> {
        let cleared = Self { confirmed_at: self.confirmed_at, ..Self::default() };
        std::mem::replace(self, cleared).services.into_keys().collect()
    }

    /// Returns the site instances in a service, if there are any.
    pub fn instances_of(&self, service: &ServiceKey) -> Option<&InstanceList> {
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

    /// Returns whether its instances replace no own instance.
    pub const fn is_silent(&self) -> bool {
        !self.is_responding
    }
}
