//! Local corrections of committed facts that this node cannot vouch for. They need no quorum, and are neither
//! stored nor replicated.

use crate::facts::{self, FACT_PREFIX, KEY_REJECTED_ROLE, KEY_ROLE, KEY_STALE, PRIMARY, UNKNOWN_ROLE};
use crate::instance::Instance;
use crate::instance_list::InstanceList;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Why the committed facts of an instance are not listed as they are, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::naming) enum FactMask {
    /// Another member checks the instance, and this node receives no writes. The facts are stale.
    CutOff,
    /// A change is not committed. The facts are stale.
    Outdated,
    /// In addition, the instance reports a role other than primary, so it is not listed with that one.
    Demoted,
    /// In addition, it has failed for its role, so it is unhealthy.
    Rejected,
    /// The facts belong to a registration that has ended, and are hidden.
    Ended,
}

/// The masks of a service, by [`Instance::metadata_id`].
pub(in crate::naming) type FactMasks = BTreeMap<String, FactMask>;

impl FactMask {
    /// Masks an instance whose overlay has been applied.
    pub(in crate::naming) fn apply(self, instance: &Instance) -> Instance {
        let is_hidden = |key: &str, value: &str| match self {
            Self::CutOff | Self::Outdated => false,
            Self::Demoted | Self::Rejected => (key, value) == (KEY_ROLE, PRIMARY),
            Self::Ended => facts::is_reserved(key),
        };
        let pairs = || instance.metadata.iter();
        let is_stale = self != Self::Ended && pairs().any(|(key, _)| key.starts_with(FACT_PREFIX));
        let is_rejected = self == Self::Rejected;
        let markers = [(is_stale, (KEY_STALE, "true")), (is_rejected, (KEY_REJECTED_ROLE, UNKNOWN_ROLE))];
        let markers = markers.into_iter().filter_map(|(is_set, pair)| is_set.then_some(pair));
        let metadata = markers.chain(pairs().filter(|(key, value)| !is_hidden(key, value))).collect();
        Instance { metadata, healthy: instance.healthy && !is_rejected, ..instance.clone() }
    }
}

/// Returns `instances` with their masks applied.
pub(in crate::naming) fn with_masks(masks: Option<&FactMasks>, instances: &InstanceList) -> InstanceList {
    let mut masked = instances.clone();
    for (id, mask) in masks.into_iter().flatten() {
        if let Some(instance) = instances.get_by_id(id) {
            masked.put(instance.sort_key(), Some(Arc::new(mask.apply(instance))));
        }
    }
    masked
}
