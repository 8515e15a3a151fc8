//! One page of the configurations that a search has found.

use muster_core::config::{Config, ConfigKey};
use muster_protocols::http::PageRequest;
use muster_protocols::slots::RequestSlot;
use std::sync::Arc;

/// A page of search results, with contents if requested.
pub(super) struct ConfigList {
    pub(super) total: usize,
    pub(super) page: PageRequest,
    pub(super) items: Vec<(ConfigKey, Arc<Config>, Option<Arc<str>>)>,
    /// Held by a large list until it is sent.
    pub(super) slot: Option<RequestSlot>,
}
