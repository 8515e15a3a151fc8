//! `/v3/admin/muster/sites/gaps`: the own services that could not fall back to a site.

use super::overview::OverviewApi;
use crate::survey::site_gaps;
use muster_api::site_gaps::{ListSiteGaps, SiteGapList};
use muster_core::access::Action;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::{HttpCall, HttpRoutes, V3};
use muster_protocols::route;
use muster_registry::http::survey;

pub(super) fn routes(table: &mut HttpRoutes<'_, OverviewApi>) {
    route!(table, V3, ListSiteGaps => async gaps);
}

async fn gaps(call: &HttpCall<'_, OverviewApi>, request: ListSiteGaps) -> Result<SiteGapList, ApiError> {
    if call.app.status.data_current.failure().is_some() {
        return Err(ApiError::unavailable(&"this member's data is not up to date"));
    }
    let published = call.app.services.naming.published().clone();
    let principal = call.principal.clone();
    let settings = call.app.rules.settings.load_full();
    let statuses = call.app.surveyor.collector.sites();
    let compare = move || {
        let services = published.snapshots(|one| principal.allows(Action::Read, &(&one.key).into()));
        if request.own {
            return SiteGapList { own_services: site_gaps::own_services(&services), sites: Vec::new() };
        }
        SiteGapList {
            sites: site_gaps::of_sites(&settings.sites, &statuses, &services),
            own_services: Vec::new(),
        }
    };
    survey::offload(&call.with_state(&*call.app.services), compare).await
}
