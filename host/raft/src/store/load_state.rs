//! Decides whether this member's rows may be served.
//!
//! Lagging rows may be served, as on any follower.
//! Partly loaded rows may not, because missing rows would look deleted.

use crate::error::StoreFailure;
use crate::membership::identity::IdentityRejection;
use crate::storage::db::{blocking, get_applied};
use crate::store::Store;

/// Why the rows of this member must not be served.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotLoaded {
    /// It belongs to no group yet.
    #[error("it has not joined or bootstrapped a Raft group yet")]
    NoGroup,
    /// It is a new member and has not caught up yet.
    #[error("it is still receiving them from the other members")]
    Receiving,
    /// The other members reject its data directory.
    #[error("the other members refuse its data directory (see its log)")]
    Refused(IdentityRejection),
    /// Its data file is [corrupt](Store::corruption).
    #[error("its data file is damaged (see its log)")]
    Corrupt,
    /// The store has failed.
    #[error("its store has failed (see its log)")]
    Failed(StoreFailure),
}

impl Store {
    /// Checks that the rows are complete and intact. A member that restarts with its own data passes without
    /// a quorum.
    ///
    /// # Errors
    /// Returns [`NotLoaded`], whose message may be shown to clients.
    pub fn check_loaded(&self) -> Result<(), NotLoaded> {
        let node_state = &self.0.context.node_state;
        self.ensure_intact().map_err(|_| NotLoaded::Corrupt)?;
        if let Some(failure) = self.0.failed.borrow().clone() {
            return Err(NotLoaded::Failed(failure));
        }
        match (node_state.rejection(), node_state.is_loaded(), self.group()) {
            (Some(rejection), ..) => Err(NotLoaded::Refused(rejection)),
            (None, true, _) => Ok(()),
            (None, false, Some(_)) => Err(NotLoaded::Receiving),
            (None, false, None) => Err(NotLoaded::NoGroup),
        }
    }

    /// Marks the rows as loaded if they contain the entry that made this member a voter: the leader writes
    /// that entry only after the member has received everything before it. Call before the member
    /// participates.
    pub(crate) async fn detect_loaded(&self) -> Result<(), crate::storage::db::DbError> {
        let applied = blocking(&self.0.context.db, |db| db.read(get_applied)).await?;
        let members = applied.membership.membership().members();
        if members.iter().any(|member| member.id == self.node_id() && member.voter) {
            self.0.context.node_state.set_loaded();
        }
        Ok(())
    }
}
