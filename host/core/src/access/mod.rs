//! Who may do what. Every route and every gRPC request says where it is declared what it needs a right for, so that none can be
//! added that nobody thought of; and a handler asks about the very service or configuration that it is about to read or write.

mod act;
mod lockout;
mod login;
mod permission;
mod place;
mod record;
mod resource;
mod who;

pub use act::Act;
pub use lockout::{LOCKOUT_RETENTION, Lockout, LockoutEntry, LockoutTable, MissingPermission};
pub use login::{Credential, Login, LoginEnded};
pub use permission::{Actions, NoPermission, Permission, Rights};
pub use place::Place;
pub use record::{ADMINISTRATOR, AccessKey, AccessRow, Hidden, MachineKey, Policy, Role, User};
pub use who::{Account, Anybody, Grant, Who};

use std::fmt;

/// What is read or written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Thing {
    /// services and their instances
    Services,
    /// configurations
    Configs,
    /// namespaces
    Namespaces,
    /// plugins: their versions, grants and bindings
    Plugins,
    /// members of the cluster and the Raft group
    Members,
    /// users, roles and permissions
    Users,
    /// the node itself: switches, numbers
    Node,
    /// everything durable, as a whole
    Backups,
    /// the record of who changed what
    Audit,
}

impl Thing {
    /// All of them.
    pub const ALL: [Self; 9] = [
        Self::Services,
        Self::Configs,
        Self::Namespaces,
        Self::Plugins,
        Self::Members,
        Self::Users,
        Self::Node,
        Self::Backups,
        Self::Audit,
    ];

    /// As it is written in settings and commands.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Services => "services",
            Self::Configs => "configs",
            Self::Namespaces => "namespaces",
            Self::Plugins => "plugins",
            Self::Members => "members",
            Self::Users => "users",
            Self::Node => "node",
            Self::Backups => "backups",
            Self::Audit => "audit",
        }
    }

    /// Whether it belongs to namespaces, and is named as Nacos does.
    pub const fn is_in_namespaces(self) -> bool {
        matches!(self, Self::Services | Self::Configs)
    }
}

/// What is done with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Action {
    /// nothing changes
    Read,
    /// something does
    Write,
}

impl Action {
    /// As it is written in settings and commands.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
        }
    }
}

/// What whoever asks has to be allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Right {
    /// nothing: anybody may ask, such as whether the node is alive
    Open,
    /// nothing, but to be somebody
    SignedIn,
    /// this
    To(Action, Thing),
}

impl fmt::Display for Right {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Open => f.write_str("open"),
            Self::SignedIn => f.write_str("signed in"),
            Self::To(action, thing) => write!(f, "{} {}", action.word(), thing.word()),
        }
    }
}
