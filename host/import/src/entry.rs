//! Converts a source's records into the items of the node's import route.

use crate::source::{Config, Gray, History, Password, Record, Version};
use muster_api::import_items::{AccessItem, ConfigItem, SourceVersion};
use muster_core::Millis;
use muster_core::access::RedactedString;
use muster_core::config::{ConfigKey, ConfigType, GrayRule, Md5, PublishMetadata};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::hash::{DefaultHasher, Hash, Hasher};

/// The kinds that a plan counts.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, strum::IntoStaticStr,
)]
#[strum(serialize_all = "lowercase")]
pub(super) enum Kind {
    Namespace,
    #[strum(serialize = "configuration")]
    Config,
    Beta,
    History,
    Service,
    Check,
    Instance,
    User,
    Role,
    Permission,
}

impl Kind {
    pub(super) fn as_str(self) -> &'static str {
        self.into()
    }
}

/// Names an item for the operator.
#[derive(Clone, Debug)]
pub(super) struct Label {
    pub kind: Kind,
    /// Empty for what belongs to no namespace.
    pub namespace: String,
    pub name: String,
}

impl std::fmt::Display for Label {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} {}", self.kind.as_str(), self.name)
    }
}

/// Identifies an entry. Entries are written in this order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum EntryId {
    Namespace(String),
    History(u64, ConfigKey),
    /// With the gray name, which is empty for the formal version.
    Version(ConfigKey, String),
    User(String),
    /// A user and a role.
    Role(String, String),
    /// A role, a resource and an action.
    Permission(String, String, String),
}

impl EntryId {
    pub(super) fn label(&self) -> Label {
        let path = |key: &ConfigKey| format!("{}/{}/{}", key.namespace(), key.group(), key.data_id());
        let (kind, namespace, name) = match self {
            Self::Namespace(id) => (Kind::Namespace, "", id.clone()),
            Self::History(id, key) => (Kind::History, key.namespace(), format!("{id} of {}", path(key))),
            Self::Version(key, gray) if gray.is_empty() => (Kind::Config, key.namespace(), path(key)),
            Self::Version(key, gray) => (Kind::Beta, key.namespace(), format!("{} ({gray})", path(key))),
            Self::User(name) => (Kind::User, "", name.clone()),
            Self::Role(user, role) => (Kind::Role, "", format!("{role} of {user}")),
            Self::Permission(role, resource, action) => {
                (Kind::Permission, "", format!("{resource} {action} of {role}"))
            }
        };
        Label { kind, namespace: namespace.to_owned(), name }
    }

    pub(super) const fn is_access(&self) -> bool {
        matches!(self, Self::User(_) | Self::Role(..) | Self::Permission(..))
    }

    /// Returns the role of an assignment or a permission.
    pub(super) fn role(&self) -> Option<&str> {
        match self {
            Self::Role(_, role) | Self::Permission(role, ..) => Some(role),
            _ => None,
        }
    }

    /// Returns the entry that deletes it. Namespaces and history are never deleted.
    pub(super) fn deletion(&self) -> Option<Entry> {
        let item = match self.clone() {
            Self::Namespace(_) | Self::History(..) => return None,
            Self::Version(key, gray) => Item::Config(ConfigItem::Delete(key, gray)),
            Self::User(name) => Item::Access(AccessItem::DeleteUser(name)),
            Self::Role(user, role) => Item::Access(AccessItem::DeleteRole(user, role)),
            Self::Permission(role, resource, action) => {
                Item::Access(AccessItem::DeletePermission(role, resource, action))
            }
        };
        Some(Entry { id: self.clone(), item })
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Item {
    Config(ConfigItem),
    Access(AccessItem),
}

/// Something to send to the import route.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    pub id: EntryId,
    pub item: Item,
}

impl Entry {
    /// Returns `None` for services, instances and notices, and for a namespace that was never created.
    pub(super) fn from_record(record: Record) -> Option<Self> {
        let (id, item) = match record {
            Record::Namespace(namespace) if namespace.declared => {
                let crate::source::Namespace { id, name, description, .. } = namespace;
                (
                    EntryId::Namespace(id.clone()),
                    Item::Config(ConfigItem::Namespace { id, name, description }),
                )
            }
            Record::Config(config) => return Some(Self::from_config(config)),
            Record::Gray(Gray { version, rule }) => {
                let id = EntryId::Version(version.key.clone(), rule.name());
                (id, Item::Config(ConfigItem::Version(source_version(version, Some(rule)))))
            }
            Record::History(history) => return Some(Self::from_history(history)),
            Record::User(user) => {
                let hash = match user.password {
                    Password::Bcrypt(hash) if user.enabled => Some(RedactedString(hash.reveal().to_owned())),
                    _ => None,
                };
                (EntryId::User(user.name.clone()), Item::Access(AccessItem::User(user.name, hash)))
            }
            Record::Role(crate::source::RoleBinding { user, role }) => {
                (EntryId::Role(user.clone(), role.clone()), Item::Access(AccessItem::Role(user, role)))
            }
            Record::Permission(crate::source::Permission { role, resource, action }) => (
                EntryId::Permission(role.clone(), resource.clone(), action.clone()),
                Item::Access(AccessItem::Permission(role, resource, action)),
            ),
            Record::Namespace(_) | Record::Service(_) | Record::Instance(_) | Record::Notice(_) => {
                return None;
            }
        };
        Some(Self { id, item })
    }

    fn from_config(Config { version, kind, description, usage, effect, schema, tags }: Config) -> Self {
        let id = EntryId::Version(version.key.clone(), String::new());
        let mut version = source_version(version, None);
        version.metadata = PublishMetadata {
            kind: Some(kind),
            tags: Some(tags.into_iter().map(Into::into).collect()),
            description: non_empty(description),
            usage: non_empty(usage),
            effect: non_empty(effect),
            schema: non_empty(schema),
            ..version.metadata
        };
        Self { id, item: Item::Config(ConfigItem::Version(version)) }
    }

    fn from_history(History { version, id, operation, gray_name, ext_info }: History) -> Self {
        let id = EntryId::History(id, version.key.clone());
        let details: Value = serde_json::from_str(&ext_info).unwrap_or_default();
        let rule = match gray_name.strip_prefix("tag_") {
            Some(tag) => Some(GrayRule::Tag(tag.into())),
            None if gray_name.is_empty() => None,
            // Nacos's history does not always have the addresses.
            None => Some(GrayRule::Beta(Vec::new())),
        };
        let mut version = source_version(version, rule);
        let kind = details["type"].as_str().and_then(ConfigType::from_name);
        version.metadata.kind = kind.or(version.metadata.kind);
        Self { id, item: Item::Config(ConfigItem::History(operation, version)) }
    }

    pub(super) fn version(&self) -> Option<&SourceVersion> {
        match &self.item {
            Item::Config(ConfigItem::Version(version) | ConfigItem::History(_, version)) => Some(version),
            _ => None,
        }
    }

    /// Returns whether it is a current version that only a client with the encryption plugin can read.
    pub(super) fn is_encrypted(&self) -> bool {
        matches!(&self.item, Item::Config(ConfigItem::Version(version))
            if crate::source::is_encrypted(&version.key, &version.metadata.encrypted_key))
    }

    /// Returns the item without its content, unless the node must see that to refuse it.
    pub(super) fn summary(&self) -> Item {
        let mut item = self.item.clone();
        if let Item::Config(ConfigItem::Version(version) | ConfigItem::History(_, version)) = &mut item {
            version.content.take_if(|content| !content.trim().is_empty());
        }
        item
    }

    /// Returns a value that changes with the item.
    pub(super) fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        serde_json::to_vec(&self.summary()).unwrap_or_default().hash(&mut hasher);
        hasher.finish()
    }
}

/// An entry as the source last had it.
pub(super) struct Seen {
    pub fingerprint: u64,
    pub md5: Option<Md5>,
    pub modified: Option<Millis>,
    /// Whether the target has it too.
    pub is_copied: bool,
}

impl Seen {
    pub(super) fn new(entry: &Entry, is_copied: bool) -> Self {
        let (md5, modified) =
            entry.version().map_or((None, None), |version| (Some(version.md5), version.modified));
        Self { fingerprint: entry.fingerprint(), md5, modified, is_copied }
    }
}

fn non_empty(text: String) -> Option<Box<str>> {
    (!text.is_empty()).then(|| text.into())
}

fn source_version(version: Version, gray: Option<GrayRule>) -> Box<SourceVersion> {
    let Version { key, content, md5, app, encrypted_data_key, user, ip, created, modified, .. } = version;
    let metadata = PublishMetadata {
        kind: ConfigType::from_extension(key.data_id()),
        app: non_empty(app),
        encrypted_key: encrypted_data_key.into(),
        ..PublishMetadata::default()
    };
    let size = content.len() as u64;
    let content = Some(content);
    let user = (!user.is_empty()).then_some(user);
    Box::new(SourceVersion { key, gray, content, md5, size, metadata, user, ip, created, modified })
}
