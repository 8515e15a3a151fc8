//! The items of an [`ImportBatch`](crate::import::ImportBatch).

use muster_core::Millis;
use muster_core::access::RedactedString;
use muster_core::config::{ConfigKey, GrayRule, HistoryOp, Md5, PublishMetadata};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A code in the result of [`AccessItem::CompareRole`].
pub const OTHER_HOLDERS: &str = "other-holders";

/// A namespace, or a part of a configuration.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum ConfigItem {
    /// A namespace.
    Namespace {
        /// Its id.
        id: String,
        /// Display name.
        name: String,
        /// Free-form description.
        description: String,
    },
    /// The formal version of a configuration, or a gray version.
    Version(Box<SourceVersion>),
    /// A history record. The records of a configuration must be sent oldest first.
    History(HistoryOp, Box<SourceVersion>),
    /// Deletes a version, by its gray name.
    Delete(ConfigKey, String),
    /// Compares the MD5 of a version, by its gray name. Writes nothing.
    Verify(ConfigKey, String, Md5),
}

/// A version as the source has it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SourceVersion {
    /// The configuration.
    pub key: ConfigKey,
    /// The rule of a gray version.
    pub gray: Option<GrayRule>,
    /// The content. A dry run needs none.
    pub content: Option<String>,
    /// MD5 of the content.
    pub md5: Md5,
    /// Content size in bytes.
    pub size: u64,
    /// Metadata. Omitted fields are empty.
    pub metadata: PublishMetadata,
    /// The last author.
    pub user: Option<String>,
    /// The last author's address.
    pub ip: String,
    /// Creation time, since the Unix epoch.
    pub created: Option<Millis>,
    /// Time of the last change, since the Unix epoch.
    pub modified: Option<Millis>,
}

impl SourceVersion {
    /// Returns the name of the gray version, which is empty for the formal one.
    pub fn gray_name(&self) -> String {
        self.gray.as_ref().map(GrayRule::name).unwrap_or_default()
    }
}

impl ConfigItem {
    /// Returns the configuration that it changes.
    pub fn key(&self) -> Option<&ConfigKey> {
        match self {
            Self::Namespace { .. } | Self::Verify(..) => None,
            Self::Version(version) | Self::History(_, version) => Some(&version.key),
            Self::Delete(key, _) => Some(key),
        }
    }
}

/// A user, role or permission.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum AccessItem {
    /// A user, with a bcrypt hash. Without one, the user needs a new password.
    User(String, Option<RedactedString>),
    /// A user and one of its roles.
    Role(String, String),
    /// A role, a resource and an action.
    Permission(String, String, String),
    /// Deletes a user.
    DeleteUser(String),
    /// Removes a role from a user.
    DeleteRole(String, String),
    /// Revokes a permission.
    DeletePermission(String, String, String),
    /// Compares a role with these users, and these resources and actions. Writes nothing. The role is new if
    /// it does not exist, and conflicting if it has another permission. Otherwise it is new if nobody holds
    /// it. The code [`OTHER_HOLDERS`] says that it has another holder.
    CompareRole(String, BTreeSet<String>, Vec<(String, String)>),
}
