//! Compares the own services with the copies of each site. See `muster_core::views::sites`.

use muster_api::members::CodedFinding;
use muster_api::site_gaps::SiteGaps;
use muster_api::sites::SiteStatus;
use muster_core::naming::ServiceSnapshot;
use muster_core::views::sites::{ServiceEndpoints, find_gaps};
use muster_settings::SiteSettings;
use std::sync::Arc;

/// Describes those of `services` that exist here.
pub(crate) fn own_services(services: &[Arc<ServiceSnapshot>]) -> Vec<ServiceEndpoints> {
    services.iter().filter(|one| one.exists_here()).map(|one| ServiceEndpoints::own(one)).collect()
}

/// Returns the gaps of the sites that respond, in time linear in the number of instances.
pub(crate) fn of_sites(
    settings: &[SiteSettings],
    statuses: &[SiteStatus],
    services: &[Arc<ServiceSnapshot>],
) -> Vec<SiteGaps> {
    let own = own_services(services);
    let responds = |site: &&SiteSettings| statuses.iter().any(|one| one.name == site.name && !one.silent);
    let compare = |site: &SiteSettings| {
        let copies = services.iter().filter_map(|service| {
            Some(ServiceEndpoints::new(&service.key, service.copies_from(&site.name)?))
        });
        SiteGaps { site: site.name.clone(), gaps: find_gaps(&site.scope, &own, &copies.collect::<Vec<_>>()) }
    };
    settings.iter().filter(responds).map(compare).collect()
}

/// Returns the warning about the first gap of a site, if that cannot be intended.
pub(crate) fn warning(SiteGaps { site, gaps }: &SiteGaps) -> Option<CodedFinding> {
    let first = gaps.first().filter(|gap| gap.is_mistake())?;
    Some(CodedFinding {
        code: "site-mismatch".into(),
        what: format!("the site {site} cannot take the calls of {first}"),
        advice: "`muster site list` names all such services".into(),
    })
}
