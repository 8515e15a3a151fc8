//! The audit log.

/// The values of [`AuditObject::kind`].
pub const AUDIT_KINDS: [&str; 11] = [
    "config",
    "service",
    "instance",
    "namespace",
    "quota",
    "plugin",
    "user",
    "role",
    "key",
    "settings",
    "other",
];

types! {
    /// List the entries of the audit log, or the health transitions, newest first.
    #[derive(Default)]
    pub struct ListAuditEntries {
        /// Default: `changes`.
        #[schemars(extend("enum" = ["changes", "health"]))]
        pub of: Option<String>,
        /// Default: 100. A response of more than 1,000 entries is refused, so a shorter page is the last.
        pub size: Option<usize>,
        /// An entry number, exclusive.
        pub before: Option<u64>,
        pub since: Option<u64>,
        /// Exclusive.
        pub until: Option<u64>,
        pub user: Option<String>,
        /// Like `user`, but also finds the account of a provider by the name of its person.
        pub actor: Option<String>,
        /// Kinds of objects, separated by commas.
        pub kind: Option<String>,
        pub namespace_id: Option<String>,
        pub group_name: Option<String>,
        pub name: Option<String>,
        /// Part of the description of an object, in any case.
        pub q: Option<String>,
    }

    pub struct AuditEntry {
        pub number: u64,
        pub at: u64,
        pub by: Option<String>,
        /// The caller's address. Empty for the node itself.
        pub from: String,
        /// Describes an operation that changed no object. With changes, it is `rollback` or empty.
        pub note: String,
        pub altered: Vec<AuditChange>,
        /// The number of changes that are not listed.
        pub more: u32,
    }

    pub struct AuditChange {
        /// The object in English.
        pub what: String,
        pub object: AuditObject,
        /// Whether the object existed before the change.
        pub was: bool,
        /// Whether it exists after the change.
        pub is: bool,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub fields: Vec<AuditField>,
    }

    #[derive(Default)]
    pub struct AuditObject {
        #[schemars(extend("enum" = AUDIT_KINDS))]
        pub kind: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub namespace_id: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub group_name: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub name: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub instance: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub plugin_kind: Option<String>,
        /// Whether the change concerns the overrides of an instance, rather than its registration.
        #[serde(default, skip_serializing_if = "crate::common::is_default")]
        pub overrides: bool,
    }

    pub struct AuditField {
        pub name: String,
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub before: String,
        #[serde(default, skip_serializing_if = "String::is_empty")]
        pub after: String,
    }
}
