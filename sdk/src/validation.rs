//! The occasion on which a health check's settings are validated.
//!
//! The host also validates settings that are in use, when a node starts and before a new version of the
//! plugin goes live. A rule that an earlier version did not have should refuse only new values.

use crate::bindings::about::muster::plugin::types::Problem;
use crate::bindings::prober::muster::plugin::validation;

const HAS_HOST: bool = cfg!(target_family = "wasm");

/// Returns whether a request sets `key` to another value than the stored one. Always true in a native build.
pub fn is_new(key: &str) -> bool {
    !HAS_HOST || validation::is_new(key)
}

/// Returns a problem if `key` is new, and another member may still run a release before `release`. `feature`
/// names what such a member lacks. Always `None` in a native build.
pub fn require_release(release: &str, key: &str, feature: &str) -> Option<Problem> {
    let is_too_early = HAS_HOST && is_new(key) && validation::has_member_before(release);
    is_too_early.then(|| {
        let cure = "a member is older, or has not been reached yet; upgrade all members first";
        Problem::new(key, format!("{feature} needs release {release} on all members; {cure}"))
    })
}
