//! Typed results of commands.
//!
//! [`Reply`] is the one type that members send each other, so it has the variants of all commands. A caller
//! converts it to the result type of its command and matches on that. A reply that the command cannot have is
//! an error, never a success.

use super::Reply;

/// The result type of a family of commands.
pub trait CommandOutcome: Sized + Send + 'static {
    /// Converts `reply`, or returns `None` if no command of this family has that reply.
    fn from_reply(reply: Reply) -> Option<Self>;
}

/// The result of commands that cannot be rejected.
impl CommandOutcome for () {
    fn from_reply(reply: Reply) -> Option<Self> {
        (reply == Reply::Done).then_some(())
    }
}

/// Defines enums with the variant `Done` and the listed rejections, each named after its variant of
/// [`Reply`].
macro_rules! outcomes {
    ($($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident,)+ })+) => {$(
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $name {
            /// The command was applied.
            Done,
            $($(#[$variant_doc])* $variant,)+
        }

        impl CommandOutcome for $name {
            fn from_reply(reply: Reply) -> Option<Self> {
                match reply {
                    Reply::Done => Some(Self::Done),
                    $(Reply::$variant => Some(Self::$variant),)+
                    _ => None,
                }
            }
        }
    )+};
}

outcomes! {
    /// The result of creating a service, a namespace, an API key or a user without roles.
    CreateOutcome {
        /// The name is already in use.
        Exists,
    }
    /// The result of changing or removing something that must exist.
    UpdateOutcome {
        /// It does not exist.
        Missing,
    }
    /// The result of deleting a service.
    DeleteOutcome {
        /// The service still has persistent instances.
        NotEmpty,
    }
    /// The result of any edit of a configuration, of a list of them, or of a decision on a proposal.
    EditOutcome {
        /// A condition failed.
        Conflict,
        /// Another author's proposal is in the slot.
        Exists,
        /// The configuration already has the maximum number of beta releases.
        TooMany,
        /// The uploaded content is incomplete.
        IncompleteUpload,
        /// The configuration does not exist, or the proposal does not wait.
        Missing,
        /// The configuration that is being purged still has history.
        NotEmpty,
    }
    /// The result of one step of a chunked upload.
    UploadOutcome {
        /// The upload has ended or lacks a chunk.
        IncompleteUpload,
    }
    /// The result of setting or removing the labels of a network.
    LabelsOutcome {
        /// The maximum number of networks already have labels.
        TooMany,
        /// The network has no labels to remove.
        Missing,
    }
    /// The result of choosing the primary of a service.
    ChoosePrimaryOutcome {
        /// The service has no record of its primary.
        Missing,
        /// The server was not last seen as an enabled primary.
        Conflict,
    }
    /// The result of changing a migration.
    MigrationOutcome {
        /// No migration is in progress.
        Missing,
        /// Another link has the lease.
        Conflict,
    }
    /// The result of creating the first administrator.
    CreateAdminOutcome {
        /// The user name is already in use.
        Exists,
        /// There is already an administrator.
        Forbidden,
    }
    /// The result of deleting a user.
    DeleteUserOutcome {
        /// The user does not exist.
        Missing,
        /// The user is an administrator.
        Forbidden,
    }
    /// The result of assigning a role to a user.
    AssignRoleOutcome {
        /// The user does not exist.
        Missing,
        /// The user already has the role.
        Exists,
    }
    /// The result of removing a role from users.
    UnassignRoleOutcome {
        /// No administrator would remain.
        Forbidden,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPLIES: [Reply; 8] = {
        use Reply::*;
        [Done, Exists, NotEmpty, Conflict, TooMany, IncompleteUpload, Missing, Forbidden]
    };

    #[test]
    fn replies_of_other_commands_are_not_outcomes() {
        use DeleteUserOutcome::*;
        let expected = [Some(Done), None, None, None, None, None, Some(Missing), Some(Forbidden)];
        assert_eq!(REPLIES.map(DeleteUserOutcome::from_reply), expected);
    }

    #[test]
    fn infallible_commands_accept_only_done() {
        let accepted: Vec<_> =
            REPLIES.into_iter().filter(|reply| <()>::from_reply(*reply).is_some()).collect();
        assert_eq!(accepted, [Reply::Done]);
    }
}
