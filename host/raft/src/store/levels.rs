//! Keeps a command out of the log while a voter may be unable to apply it, since its rows would diverge.

use crate::error::ProposeError;
use crate::store::Store;
use muster_core::persist::{MAX_COMMAND_LEVEL, MIN_COMMAND_LEVEL, PREVIOUS_RELEASE};

impl Store {
    /// Returns the command level that a member needs to apply this node's data.
    pub fn required_level(&self) -> u32 {
        self.0.context.node_state.applied_level()
    }

    /// Checks that no voter can receive a command of `level` without supporting it.
    ///
    /// # Errors
    /// [`ProposeError::Unstorable`] names a member that does not support it, or may not.
    pub fn ensure_voters_support(&self, level: u32) -> Result<(), ProposeError> {
        let context = &self.0.context;
        if context.node_state.applied_level() >= MAX_COMMAND_LEVEL {
            return Ok(());
        }
        let engine = self.0.engine.load();
        let metrics = engine.metrics.borrow();
        let others = metrics.membership_config.membership().voter_ids().filter(|id| *id != metrics.id);
        let claimed: Vec<_> = others.map(|id| (id, context.identity.claimed_level(id))).collect();
        find_obstacle(level, &claimed).map_or(Ok(()), |reason| Err(ProposeError::Unstorable { reason }))
    }
}

/// Returns why a command of `level` must wait, given the level that each other voter has last `claimed`.
///
/// This release sends no entries to a member that is older than the previous release, so such a member
/// matters only while one of the previous release could pass them on. Otherwise a stopped cluster could not
/// be started with this release unless every member is up.
fn find_obstacle(level: u32, claimed: &[(u64, Option<u32>)]) -> Option<String> {
    let is_relayed = claimed.iter().any(|(_, claimed)| *claimed == Some(MIN_COMMAND_LEVEL));
    let (member, claimed) = claimed.iter().find(|(_, claimed)| *claimed < Some(level))?;
    // The last claim of a member that is too old to connect says nothing about its next start.
    match claimed.filter(|claimed| *claimed >= MIN_COMMAND_LEVEL) {
        Some(_) => Some(format!("member {member} runs an older release that cannot read it: upgrade it")),
        None if level > MIN_COMMAND_LEVEL || is_relayed => Some(format!(
            "member {member} is unreachable and may run an older release that cannot read it: start it with \
             {PREVIOUS_RELEASE} or later, or remove it"
        )),
        None => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_waits_only_if_it_can_reach_a_voter_that_lacks_its_level() {
        let (unknown, previous, current) = (None, Some(MIN_COMMAND_LEVEL), Some(MAX_COMMAND_LEVEL));
        for (claimed, waits) in [
            ([current, current], [false, false]),
            ([current, previous], [false, true]),
            ([current, unknown], [false, true]),
            ([current, Some(MIN_COMMAND_LEVEL - 1)], [false, true]),
            ([previous, unknown], [true, true]),
        ] {
            let voters = [(2, claimed[0]), (3, claimed[1])];
            let found = [MIN_COMMAND_LEVEL, MAX_COMMAND_LEVEL].map(|level| find_obstacle(level, &voters));
            assert_eq!(found.map(|obstacle| obstacle.is_some()), waits, "{claimed:?}");
        }
    }
}
