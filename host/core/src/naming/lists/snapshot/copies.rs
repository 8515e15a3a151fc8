//! The part of a snapshot that holds the copies of a service's instances at other sites.
//!
//! A *site* is another, independent cluster, and a *copy* is one of its instances as this cluster knows it. A
//! site lists *working* copies, and *last-resort* copies, which its own callers get although they are not
//! known to work.
//!
//! This file has only the data. `lists/fallback.rs` decides when a query gets copies, and `naming/sites.rs`
//! puts them into the snapshot.

use super::ServiceSnapshot;
use crate::base::time::Millis;
use crate::model::instance_list::InstanceList;
use crate::naming::lists::capacity::Capacity;
use crate::sites::{SiteService, SiteState};
use arcstr::ArcStr;
use std::sync::{Arc, OnceLock};

/// The copies that one site has for one service.
#[derive(Clone, Debug, PartialEq)]
pub struct SiteInstances {
    /// The name of the site.
    pub site: ArcStr,
    /// How recently this member has read a listing of the site.
    pub state: SiteState,
    /// The instances as the site has listed them.
    pub copies: SiteService,
}

impl SiteInstances {
    /// Returns whether the site is silent: this member has not read it for a minute, or not since the
    /// member's start. A site that responds by refusing the key is not silent.
    ///
    /// The copies may be outdated, so outside an evacuation they replace no own instance that is in service.
    pub fn is_silent(&self) -> bool {
        self.state == SiteState::Silent
    }

    /// Returns the last-resort copies, or else the working copies.
    pub(in crate::naming::lists) const fn list(&self, is_last_resort: bool) -> &InstanceList {
        if is_last_resort { &self.copies.last_resort } else { &self.copies.working }
    }
}

/// The copies that form one list: the sites, as indices into [`Fallback::sites`], and whether their
/// last-resort copies are meant instead of their working copies.
pub(in crate::naming::lists) type Selection = (Vec<usize>, bool);

/// A cache of the merged list of each [`Selection`] that a query has needed.
///
/// The cache is a linked list that only grows, so readers can borrow from it without a lock. It stays short
/// whatever the queries are, because `fallback.rs` forms selections from the states of the sites, and those
/// allow few combinations.
#[derive(Clone, Debug, Default)]
pub(in crate::naming::lists) struct MergedLists(pub OnceLock<Arc<(Selection, ServiceSnapshot, MergedLists)>>);

/// Everything that a snapshot needs to answer a query with copies.
#[derive(Clone, Debug)]
pub(in crate::naming) struct Fallback {
    /// The sites that have the service, sorted by name.
    pub(in crate::naming::lists) sites: Arc<[SiteInstances]>,
    /// For each of `sites`, when this member's last successful request to the site began.
    pub(in crate::naming::lists) read_at: Vec<Millis>,
    /// Whether the own instances have failed, and since when.
    pub(in crate::naming::lists) capacity: Arc<Capacity>,
    /// False if the service is listed only because other sites have it.
    pub(in crate::naming::lists) exists_here: bool,
    /// The first reader that needs a merged list computes it, so a change costs the naming loop nothing here.
    pub(in crate::naming::lists) lists: MergedLists,
}

impl Fallback {
    pub(in crate::naming) fn new(
        (sites, read_at): (Arc<[SiteInstances]>, Vec<Millis>),
        capacity: Arc<Capacity>,
        exists_here: bool,
    ) -> Self {
        Self { sites, read_at, capacity, exists_here, lists: MergedLists::default() }
    }
}

/// Ignores `lists`, which is only a cache.
impl PartialEq for Fallback {
    fn eq(&self, other: &Self) -> bool {
        (&self.sites, &self.read_at, &self.capacity, self.exists_here)
            == (&other.sites, &other.read_at, &other.capacity, other.exists_here)
    }
}
