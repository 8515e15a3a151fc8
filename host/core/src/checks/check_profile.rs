//! Computes the *profile* of a check: the intervals, timeout and thresholds that it finally runs with.
//!
//! Each parameter comes from the first of these that sets it:
//!
//! 1. The check's own metadata; see `check_timing.rs`.
//! 2. The defaults of `--readiness`, for the interval and the timeout of a check with that option.
//! 3. The most specific rule of the settings, and then Nacos's switches or a default; see `health.rs`.
//!
//! This file decides that order, and one exception: a check that hides failing instances has a longer default
//! timeout than Nacos's 500 ms.

use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::checks::check_timing;
use crate::checks::health::{
    CHECK_TIMEOUT, CheckProfile, CheckRules, MUSTER_DEFAULT, NACOS_DEFAULT, ParamOrigin, SWITCHES,
};
use crate::checks::named_check::SelectedCheck;
use crate::model::switches::Switches;
use crate::verdicts::readiness::Readiness;

/// Default timeout of a check that hides failing instances. It equals the timeout of `--readiness`.
///
/// A health page that queries a busy database easily takes Nacos's 500 ms, and hiding its instance would add
/// to the load on the other instances.
pub const HIDING_CHECK_TIMEOUT: Millis = Millis(3_000);

impl CheckRules {
    /// Returns the parameters that `check` runs with in `cluster` of `service`, and the source of each
    /// parameter.
    pub fn profile(
        &self,
        switches: &Switches,
        service: &ServiceKey,
        cluster: &str,
        check: &SelectedCheck,
    ) -> (CheckProfile, Vec<ParamOrigin>) {
        let settings = &check.settings;
        let (mut profile, mut origins) = self.explain(switches, service, cluster, &settings.checker.kind);
        let has_readiness = check.readiness() == Readiness::Full;
        let timing = has_readiness.then(|| check_timing::with_readiness_defaults(&settings.metadata));
        check_timing::apply(timing.as_ref().unwrap_or(&settings.metadata), &mut profile, &mut origins);
        // A service with a recorded primary keeps the short timeout, because failover tools are tuned to the
        // time in which the failure of a primary is noticed.
        if check.hides_failing() && !check.has_primary_record {
            extend_default_timeout(&mut profile, &mut origins);
        }
        (profile, origins)
    }
}

/// Raises the timeout to [`HIDING_CHECK_TIMEOUT`], unless the check or a rule sets a timeout.
///
/// If the check or a rule sets a shorter interval, the timeout is that interval, but at least
/// [`CHECK_TIMEOUT`]. For example, an interval of 1 s gives a timeout of 1 s.
fn extend_default_timeout(profile: &mut CheckProfile, origins: &mut [ParamOrigin]) {
    let has_interval = origins.iter().any(|one| one.field == "maxInterval" && one.source != SWITCHES);
    let is_default_timeout = |one: &&mut ParamOrigin| one.field == "timeout" && one.source == NACOS_DEFAULT;
    let Some(origin) = origins.iter_mut().find(is_default_timeout) else { return };
    let limit = if has_interval { profile.max_interval } else { HIDING_CHECK_TIMEOUT };
    profile.timeout = limit.clamp(CHECK_TIMEOUT, HIDING_CHECK_TIMEOUT);
    origin.value = profile.timeout.to_string();
    origin.source = MUSTER_DEFAULT.to_owned();
}
