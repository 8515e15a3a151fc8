//! The instances of other sites in a snapshot.

use super::ServiceSnapshot;
use crate::base::time::Millis;
use crate::model::instance_list::InstanceList;
use crate::naming::lists::capacity::Capacity;
use crate::sites::{SiteService, SiteState};
use arcstr::ArcStr;
use std::sync::{Arc, OnceLock};

/// The instances of one site in one service.
#[derive(Clone, Debug, PartialEq)]
pub struct SiteInstances {
    /// The name of the site.
    pub site: ArcStr,
    /// The freshness of its last listing.
    pub state: SiteState,
    /// The instances as the site has listed them.
    pub copies: SiteService,
}

impl SiteInstances {
    /// Returns whether they replace no own instance.
    pub fn is_silent(&self) -> bool {
        self.state == SiteState::Silent
    }

    pub(in crate::naming::lists) const fn list(&self, is_last_resort: bool) -> &InstanceList {
        if is_last_resort { &self.copies.last_resort } else { &self.copies.working }
    }
}

/// The instances that form one list: indices into [`Fallback::sites`], and whether they are the last resort.
pub(in crate::naming::lists) type Selection = (Vec<usize>, bool);

/// A cache of merged lists, which only grows, so that readers can borrow from it. The drawbacks allow few
/// selections, whatever the queries are.
#[derive(Clone, Debug, Default)]
pub(in crate::naming::lists) struct MergedLists(pub OnceLock<Arc<(Selection, ServiceSnapshot, MergedLists)>>);

/// The instances of all sites in one snapshot.
#[derive(Clone, Debug)]
pub(in crate::naming) struct Fallback {
    /// Sorted by name.
    pub(in crate::naming::lists) sites: Arc<[SiteInstances]>,
    /// When the last successful request to each began.
    pub(in crate::naming::lists) read_at: Vec<Millis>,
    pub(in crate::naming::lists) capacity: Arc<Capacity>,
    pub(in crate::naming::lists) exists_here: bool,
    /// The first reader that needs a list computes it, so a change costs the naming loop nothing here.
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

impl PartialEq for Fallback {
    fn eq(&self, other: &Self) -> bool {
        (&self.sites, &self.read_at, &self.capacity, self.exists_here)
            == (&other.sites, &other.read_at, &other.capacity, other.exists_here)
    }
}
