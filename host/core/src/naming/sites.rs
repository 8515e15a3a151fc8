//! Lists the instances of other sites, and tells those sites what has changed here.

use super::lists::snapshot::{Fallback, SiteInstances};
use super::{Effect, MAX_STEP_ITEMS, Naming};
use crate::ids::ServiceKey;
use crate::sites::Site;
use crate::time::Millis;
use arcstr::ArcStr;

/// The instances of one site in as many services as one step handles.
#[derive(Debug)]
pub struct SiteUpdate {
    site: ArcStr,
    services: Vec<(ServiceKey, Option<SiteInstances>)>,
}

impl SiteUpdate {
    /// Returns the updates that pass on the `changed` services of a site.
    pub fn of(name: &ArcStr, site: &Site, changed: &[ServiceKey]) -> Vec<Self> {
        let copies = |service: &ServiceKey| {
            let instances = site.instances_of(service)?.clone();
            Some(SiteInstances { site: name.clone(), is_silent: site.is_silent(), instances })
        };
        let update = |services: &[ServiceKey]| Self {
            site: name.clone(),
            services: services.iter().map(|service| (service.clone(), copies(service))).collect(),
        };
        changed.chunks(MAX_STEP_ITEMS).map(update).collect()
    }
}

/// The point in this member's history at which a listing is made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListingCursor {
    /// Identifies this run of the node. Revisions of different runs are unrelated.
    pub run: u64,
    /// The current revision.
    pub revision: u64,
    /// The listing needs only the snapshots that are newer than this. `None` if it needs all.
    pub after: Option<u64>,
    /// False while providers may still have to register again after a start.
    pub is_complete: bool,
}

impl Naming {
    /// Replaces the instances of a site in some services.
    pub fn update_site(&mut self, SiteUpdate { site, services }: SiteUpdate) {
        for (service, copies) in services {
            let known = self.registry.site_instances.remove(&service);
            let others = known.iter().flat_map(|all| all.iter()).filter(|one| one.site != site);
            let mut sites: Vec<_> = others.cloned().chain(copies).collect();
            sites.sort_unstable_by(|a, b| a.site.cmp(&b.site));
            if !sites.is_empty() {
                self.registry.site_instances.insert(service.clone(), sites.into());
            }
            self.review_listing(&service);
        }
    }

    /// Publishes a service again, or removes it if nothing is left of it.
    pub(super) fn review_listing(&mut self, service: &ServiceKey) {
        if !self.registry.exists_here(service) && self.registry.usable_site_instances(service).is_none() {
            self.effects.push(Effect::Unpublish(service.clone()));
            self.revision += 1;
            self.removed_revision = self.revision;
        }
        self.mark_changed(service);
    }

    /// Returns the site instances for a service's next snapshot.
    pub(super) fn fallback(&self, service: &ServiceKey) -> Option<Fallback> {
        let sites = self.registry.usable_site_instances(service)?;
        Some(Fallback::new(sites.clone(), self.registry.exists_here(service)))
    }

    /// Returns where a listing for a reader begins that knows `known`, a run and a revision. Returns `None`
    /// while this member is loading or cut off from the others.
    pub fn listing_cursor(&self, now: Millis, known: Option<(u64, u64)>) -> Option<ListingCursor> {
        let run = self.options.seed;
        // No delta can name a service that was removed before the reader had seen it empty.
        let can_follow = |(known, revision): &(u64, u64)| {
            *known == run && (self.removed_revision..=self.revision).contains(revision)
        };
        (self.is_loaded() && self.fitness.is_fresh()).then(|| ListingCursor {
            run,
            revision: self.revision,
            after: known.filter(can_follow).map(|(_, revision)| revision),
            is_complete: !self.is_in_restart_hold(now) || self.has_loaded_complete_data(),
        })
    }
}
