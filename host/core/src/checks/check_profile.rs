//! Combines the rules, a check's own timing and its defaults into the parameters that it runs with.

use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::checks::check_timing;
use crate::checks::health::{
    CHECK_TIMEOUT, CheckProfile, CheckRules, MUSTER_DEFAULT, NACOS_DEFAULT, ParamOrigin, SWITCHES,
};
use crate::checks::named_check::SelectedCheck;
use crate::model::switches::Switches;
use crate::verdicts::readiness::Readiness;

/// Default timeout of a check that hides failing instances. A health page that queries a busy database easily
/// takes 500 ms, and hiding its instance adds to the load on the others. It is the timeout of `--readiness`.
pub const HIDING_CHECK_TIMEOUT: Millis = Millis(3_000);

impl CheckRules {
    /// Returns the parameters of `check` in `cluster` of `service`, and the source of each.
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
        // Failover tools are tuned to the time in which a primary's failure is noticed.
        if check.hides_failing() && !check.has_primary_record {
            extend_default_timeout(&mut profile, &mut origins);
        }
        (profile, origins)
    }
}

/// Replaces a timeout that nothing sets by [`HIDING_CHECK_TIMEOUT`], or by a shorter interval that is set.
fn extend_default_timeout(profile: &mut CheckProfile, origins: &mut [ParamOrigin]) {
    let has_interval = origins.iter().any(|one| one.field == "maxInterval" && one.source != SWITCHES);
    let is_default_timeout = |one: &&mut ParamOrigin| one.field == "timeout" && one.source == NACOS_DEFAULT;
    let Some(origin) = origins.iter_mut().find(is_default_timeout) else { return };
    let limit = if has_interval { profile.max_interval } else { HIDING_CHECK_TIMEOUT };
    profile.timeout = limit.clamp(CHECK_TIMEOUT, HIDING_CHECK_TIMEOUT);
    origin.value = profile.timeout.to_string();
    origin.source = MUSTER_DEFAULT.to_owned();
}
