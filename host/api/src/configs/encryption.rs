//! Secrets: the configurations that the node encrypts, and their keys.

use crate::common::MissingMember;

types! {
    /// Report which keys the secrets need, and what is still stored in plain text.
    ///
    /// The caller must be allowed to read all configurations.
    pub struct GetEncryption {}

    pub struct EncryptionReport {
        /// The keys of this member in the order of its settings, followed by the others that are
        /// known or needed.
        pub keys: Vec<KeyUsage>,
        /// The contents of secrets that are stored in plain text.
        pub plain: StoredContents,
        /// The first 100 configurations that have such a version.
        pub plain_configs: Vec<String>,
        /// The number of audit log entries that have the MD5 of a secret's plain text.
        #[serde(default)]
        pub plain_digests: u64,
        /// The items of this member's `config.encryption.match` that match nothing.
        #[serde(default)]
        pub unmatched: Vec<UnmatchedPattern>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    pub struct UnmatchedPattern {
        pub what: String,
        /// The remedy.
        pub advice: String,
        /// Whether the cause is its namespace.
        pub unknown_namespace: bool,
    }

    pub struct KeyUsage {
        pub fingerprint: String,
        /// Whether this member encrypts with it, once all members have it.
        pub first: bool,
        /// The other members that list it first.
        #[serde(default)]
        pub first_on: Vec<String>,
        /// The members that responded and do not have it.
        pub lacked_by: Vec<String>,
        pub contents: StoredContents,
    }

    #[derive(Copy, Default)]
    pub struct StoredContents {
        /// Current versions, including beta versions.
        pub versions: u64,
        /// Proposals that wait for approval.
        pub proposals: u64,
        pub history_records: u64,
    }

    /// Encrypt the secrets that are in plain text or under another key with the first key.
    ///
    /// That includes their history and proposals, and hides the MD5s of plain texts in the audit log. Repeat
    /// it while it makes progress. Clients are not notified. The caller must be allowed to write all
    /// configurations.
    pub struct EncryptConfigs {}

    pub struct EncryptionProgress {
        /// The fingerprint of the key.
        pub key: String,
        /// The number of versions that this request has encrypted.
        pub encrypted: u64,
        /// The number of them that were in plain text.
        pub were_plain: u64,
        /// The number of history records, proposed texts and audit log entries that this
        /// request has rewritten.
        #[serde(default)]
        pub records: u64,
        /// The number of versions and records that still need it.
        pub remaining: u64,
        /// Why versions cannot be encrypted; at most 100.
        pub failures: Vec<String>,
    }

    /// The secrets as one member sees them.
    #[derive(Default)]
    pub struct EncryptionStatus {
        /// The number of configurations with an encrypted version.
        pub secrets: u64,
        /// The fingerprints of the keys that current versions need, and that the member does not have.
        pub missing_keys: Vec<String>,
    }
}
