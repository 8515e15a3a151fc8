//! Admits the options of a check that decide which instances get calls.

use crate::http::call::Call;
use crate::http::error::ApiError;
use muster_core::base::ids::ServiceKey;
use muster_core::checks::check_binding::BoundCheck;
use muster_core::model::service::{CheckerSettings, ClusterSettings, KEY_HIDE_FAILING};
use muster_core::verdicts::readiness::{KEY_READINESS, Readiness};

/// Checks that the options of a binding would take effect.
pub(crate) fn admit_binding(check: &BoundCheck) -> Result<(), ApiError> {
    let options = [
        ("readiness", check.readiness),
        ("hideFailing", check.settings.hides_failing()),
        ("protectThreshold", check.protect_threshold.is_some()),
    ];
    let mut chosen = options.into_iter().filter(|(_, is_set)| *is_set);
    chosen.try_for_each(|(option, _)| admit(option, &check.settings.checker))
}

/// Checks that the options which `settings` add to a service cluster would take effect.
/// Clients send the stored metadata back, so an option that is already stored prevents no change.
pub(crate) fn admit_cluster(
    call: &Call<'_>,
    service: &ServiceKey,
    cluster: &str,
    settings: &ClusterSettings,
) -> Result<(), ApiError> {
    let metadata = call.app.published().get(service).and_then(|found| found.snapshot.metadata.clone());
    let stored = metadata.as_ref().and_then(|metadata| metadata.clusters.get(cluster));
    if settings.readiness() != Readiness::Off
        && stored.map(ClusterSettings::readiness) != Some(settings.readiness())
    {
        admit(KEY_READINESS, &settings.checker)?;
    }
    if !settings.hides_failing() || stored.is_some_and(ClusterSettings::hides_failing) {
        return Ok(());
    }
    admit(KEY_HIDE_FAILING, &settings.checker)
}

fn admit(option: &str, checker: &CheckerSettings) -> Result<(), ApiError> {
    if checker.is_none() {
        return Err(ApiError::illegal(format!("{option}: needs a check, but the type is NONE")));
    }
    Ok(())
}
