//! The records that a source yields.
//!
//! Readers normalise what differs between Nacos versions, but do not apply Muster's limits or naming rules:
//! that is up to the destination.

use crate::source::notice::Notice;
use muster_base::secret::Secret;
use muster_core::base::time::Millis;
use muster_core::config::{ConfigKey, ConfigType, GrayRule, HistoryOp, Md5};
use muster_core::model::service::{ClusterSettings, Selector};
use std::collections::BTreeMap;

/// One item of a source.
///
/// Namespaces come first, then users, role bindings and permissions. A service comes before its instances.
/// Configurations, gray releases and history come in any order. No key is yielded twice.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    /// A namespace other than the default one.
    Namespace(Namespace),
    /// The formal version of a configuration.
    Config(Config),
    /// A beta or tag release.
    Gray(Gray),
    /// An entry of a configuration's history.
    History(History),
    /// A user.
    User(User),
    /// A user's membership in a role.
    Role(RoleBinding),
    /// A role's permission.
    Permission(Permission),
    /// A service.
    Service(Service),
    /// An instance of a service.
    Instance(Instance),
    /// Something that the operator should know. Notices come at the end.
    Notice(Notice),
}

impl Record {
    /// Returns the version of a configuration or gray release.
    pub const fn version(&self) -> Option<&Version> {
        match self {
            Self::Config(Config { version, .. }) | Self::Gray(Gray { version, .. }) => Some(version),
            _ => None,
        }
    }
}

/// A namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Namespace {
    /// The id that clients use.
    pub id: String,
    /// Display name. Equals the id if the source has none.
    pub name: String,
    /// Description.
    pub description: String,
    /// False if configurations use the namespace, but it was never created.
    pub declared: bool,
}

/// Fields shared by formal versions, beta releases and history entries. Absent text is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    /// The key, with a canonical namespace.
    pub key: ConfigKey,
    /// The content as stored, which is cipher text if it is encrypted.
    pub content: String,
    /// Computed from `content`, never taken from the source.
    pub md5: Md5,
    /// Whether the source has stored another MD5, so that the content was edited by hand or damaged.
    pub has_wrong_md5: bool,
    /// Whether the source has a second content for this key, which is older.
    /// Nacos 2 keeps the namespaces `''` and `public` apart, and Muster does not.
    pub is_ambiguous: bool,
    /// Owning application.
    pub app: String,
    /// Data key of encrypted content.
    pub encrypted_data_key: String,
    /// The last author.
    pub user: String,
    /// The last author's address.
    pub ip: String,
    /// Creation time, since the Unix epoch.
    pub created: Option<Millis>,
    /// Time of the last change, since the Unix epoch.
    pub modified: Option<Millis>,
}

/// Returns whether a content with this data key is cipher text. Nacos encrypts only under this prefix.
pub fn is_encrypted(key: &ConfigKey, data_key: &str) -> bool {
    key.data_id().starts_with("cipher-") && !data_key.is_empty()
}

impl Version {
    /// Returns whether an encryption plugin wrote it.
    pub fn is_encrypted(&self) -> bool {
        is_encrypted(&self.key, &self.encrypted_data_key)
    }
}

/// The formal version of a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Key, content and authorship.
    pub version: Version,
    /// The stored type if it is a known one, else derived from the extension, else text.
    pub kind: ConfigType,
    /// Description.
    pub description: String,
    /// Nacos's `use`.
    pub usage: String,
    /// Nacos's `effect`.
    pub effect: String,
    /// Nacos's `schema`.
    pub schema: String,
    /// Tags.
    pub tags: Vec<String>,
}

/// A release for some clients only. Its configuration may have no formal version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gray {
    /// Key, content and authorship.
    pub version: Version,
    /// The clients that receive it.
    pub rule: GrayRule,
}

/// An entry of a configuration's history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct History {
    /// The content after an insert, or before an update or a deletion. `modified` is the operation's time.
    pub version: Version,
    /// The entry's number in the source, which grows with time.
    pub id: u64,
    /// The operation.
    pub operation: HistoryOp,
    /// Name of the gray release that the entry is about. Empty for the formal version.
    pub gray_name: String,
    /// Nacos's `ext_info`: a JSON object with the type, description and so on. Empty before Nacos 2.5.
    pub ext_info: String,
}

/// A user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    /// The name as stored, including any `LDAP_` prefix.
    pub name: String,
    /// The password.
    pub password: Password,
    /// Nacos ignores this flag at login. If a dump disables every user, all are yielded as enabled.
    pub enabled: bool,
}

/// A user's password in the source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Password {
    /// A well-formed bcrypt hash. It may be that of a well-known password.
    Bcrypt(Secret),
    /// The user was created by an LDAP login. The stored hash is that of a fixed password, and is dropped.
    Ldap,
    /// The source has no hash, or not a bcrypt hash.
    Unusable,
}

/// A user's membership in a role.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RoleBinding {
    /// User name.
    pub user: String,
    /// Role name.
    pub role: String,
}

/// A role's permission, as stored.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Permission {
    /// Role name.
    pub role: String,
    /// Resource pattern. A leading `:` means the default namespace.
    pub resource: String,
    /// `r`, `w` or `rw`.
    pub action: String,
}

/// Identifies a service.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ServiceName {
    /// Namespace id; `public` for the default namespace.
    pub namespace: String,
    /// Group.
    pub group: String,
    /// Name without the group.
    pub name: String,
}

/// A service.
#[derive(Clone, Debug, PartialEq)]
pub struct Service {
    /// Its name.
    pub name: ServiceName,
    /// Whether it holds ephemeral instances. `None` if it is empty and the source does not say.
    pub ephemeral: Option<bool>,
    /// Protection threshold.
    pub protect_threshold: f32,
    /// Metadata.
    pub metadata: BTreeMap<String, String>,
    /// Selector.
    pub selector: Selector,
    /// Clusters with their health checks, by name.
    pub clusters: BTreeMap<String, ClusterSettings>,
}

/// An instance. Nacos's API does not separate operators' overrides from what the client registered, so
/// `weight`, `enabled` and `metadata` are the effective values.
#[derive(Clone, Debug, PartialEq)]
pub struct Instance {
    /// Its service.
    pub service: ServiceName,
    /// Cluster name.
    pub cluster: String,
    /// Address or host name.
    pub ip: String,
    /// Port.
    pub port: u16,
    /// Weight.
    pub weight: f64,
    /// Actual health, regardless of the protection threshold.
    pub healthy: bool,
    /// False if an operator or the client took it offline.
    pub enabled: bool,
    /// Whether it depends on its client's connection or heartbeats.
    pub ephemeral: bool,
    /// Metadata.
    pub metadata: BTreeMap<String, String>,
}
