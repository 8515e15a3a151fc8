//! The own services that could not fall back to a site.

use crate::common::is_default;
use muster_core::views::sites::{CoverageGap, ServiceEndpoints};

routes! {
    ListSiteGaps: Get "/v3/admin/muster/sites/gaps", Read Services => SiteGapList;
}

types! {
    /// List the services in the scope of each site that have no usable copy at this member, and why.
    ///
    /// It compares only the services that the caller may read.
    #[derive(Default)]
    pub struct ListSiteGaps {
        /// Return `ownServices` instead, to compare them with a site that this member does not read yet.
        #[serde(default, skip_serializing_if = "is_default")]
        pub own: bool,
    }

    #[derive(Default)]
    pub struct SiteGapList {
        /// Without the silent sites, whose instances are not known.
        pub sites: Vec<SiteGaps>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub own_services: Vec<ServiceEndpoints>,
    }

    pub struct SiteGaps {
        pub site: String,
        /// The mistakes first.
        pub gaps: Vec<CoverageGap>,
    }
}
