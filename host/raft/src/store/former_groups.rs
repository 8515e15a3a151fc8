//! Makes a recovery stand: the members of the new group know the former one, and that group's members
//! remember that it was given up.

use crate::membership::group::FormerGroup;
use crate::membership::identity::{IdentityError, IdentityRejection};
use crate::store::Store;
use futures_util::future::BoxFuture;

impl Store {
    /// Returns the groups that recoveries have given up for this node's group.
    pub fn former_groups(&self) -> Vec<FormerGroup> {
        self.0.context.network.group.former_groups()
    }

    /// Stores the [`Store::former_groups`] of another member of this node's group.
    ///
    /// # Errors
    /// Returns [`IdentityError::Storage`] if they cannot be stored.
    pub fn add_former_groups(&self, groups: Vec<FormerGroup>) -> BoxFuture<'_, Result<(), IdentityError>> {
        Box::pin(async move {
            let stored = self.0.context.network.group.add_former_groups(groups).await;
            stored.map_err(|error| IdentityError::Storage(error.to_string()))
        })
    }

    /// Returns the member whose recovery has given up this node's group.
    pub fn given_up_by(&self) -> Option<u64> {
        self.0.context.network.group.given_up_by()
    }

    /// Records that member `by` has left this node's group by a recovery. This node takes no more part in the
    /// group, also after a restart.
    ///
    /// # Errors
    /// Returns [`IdentityError::Storage`] if that holds only until a restart.
    pub fn give_up_group(&self, by: u64) -> BoxFuture<'_, Result<(), IdentityError>> {
        self.on_rejected(by, IdentityRejection::GivenUp { by });
        self.store_given_up_by(Some(by))
    }

    /// Undoes [`Store::give_up_group`], because the recovered member is in the group again: an operator has
    /// put its previous data back. Call before [`Store::on_accepted`].
    ///
    /// # Errors
    /// Returns [`IdentityError::Storage`] if the change cannot be stored.
    pub fn resume_group(&self) -> BoxFuture<'_, Result<(), IdentityError>> {
        self.store_given_up_by(None)
    }

    /// Applies the outcome of [`Store::give_up_group`] in an earlier run.
    pub(super) fn restore_given_up(&self) {
        if let Some(by) = self.given_up_by() {
            self.on_rejected(by, IdentityRejection::GivenUp { by });
        }
    }

    fn store_given_up_by(&self, member: Option<u64>) -> BoxFuture<'_, Result<(), IdentityError>> {
        Box::pin(async move {
            let stored = self.0.context.network.group.set_given_up_by(member).await;
            stored.map_err(|error| IdentityError::Storage(error.to_string()))
        })
    }
}
