//! The releases of nodes that the commands work with.

use crate::node_error::NodeError;
use muster_core::persist::PREVIOUS_RELEASE;

/// Returns the numbers of a release such as `0.8.0`.
fn numbers(release: &str) -> Option<Vec<u32>> {
    release.split('.').map(|number| number.parse().ok()).collect()
}

/// Checks the `version` in a node's state, such as `muster-0.8.0`. A version of another form passes.
pub(super) fn ensure_supported(version: &str) -> Result<(), NodeError> {
    let Some(release) = version.strip_prefix("muster-") else { return Ok(()) };
    match numbers(release).zip(numbers(PREVIOUS_RELEASE)) {
        Some((found, oldest)) if found < oldest => Err(NodeError::TooOld { release: release.to_owned() }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_releases_before_the_previous_one_are_refused() {
        let previous = format!("muster-{PREVIOUS_RELEASE}");
        for version in [&previous, "muster-0.100.0", "muster-1.0.0", "muster-1.0.0-rc1", "2.5.1"] {
            assert!(ensure_supported(version).is_ok(), "{version}");
        }
        let message = ensure_supported("muster-0.5.0").unwrap_err().to_string();
        assert!(message.contains("runs 0.5.0") && message.contains(PREVIOUS_RELEASE), "{message}");
    }
}
