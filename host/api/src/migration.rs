//! The routes behind `muster migration` and `muster import --two-way`.

use crate::Input;
use muster_core::Millis;
use muster_core::config::{ConfigKey, Md5};
use muster_core::migration::{LinkFindings, Migration, MigrationChange, MigrationSide};
use std::collections::BTreeMap;

routes! {
    GetMigration: Get "/v3/admin/muster/migration", Read Backups => MigrationState;
    ChangeMigration: Post "/v3/admin/muster/migration",
        Write Migration => MigrationResult, input = Input::Json;
    ListMigrationDigests: Get "/v3/admin/muster/migration/digests", Read Backups => MigrationDigests;
    ListItemBases: Get "/v3/admin/muster/migration/items", Read Migration => ItemBases;
    RecordItems: Put "/v3/admin/muster/migration/items",
        Write Migration => MigrationResult, input = Input::Json;
    GetLinkState: Get "/v3/admin/muster/migration/link", Read Services => LinkState;
}

types! {
    /// Get the state of the migration from Nacos.
    pub struct GetMigration {}

    /// Both are null if no migration is in progress.
    pub struct MigrationState {
        pub summary: Option<MigrationSummary>,
        pub migration: Option<Migration>,
    }

    pub struct MigrationSummary {
        /// The side on which configurations may be written.
        pub writable: MigrationSide,
        /// Whether the other side is about to become writable.
        pub switching: bool,
        /// Whether a link has renewed its lease within 15 s.
        pub running: bool,
        /// The age of the oldest change that the link may not have seen.
        pub lag_millis: u64,
        /// The number of configurations that were changed on the side that follows.
        pub conflicts: usize,
        /// The number of other items that are not copied, or differ.
        pub left_out: usize,
    }

    /// Get whether the link to Nacos copies the changes in a namespace.
    pub struct GetLinkState {
        /// Default: `public`.
        pub namespace_id: Option<String>,
        /// Default: `DEFAULT_GROUP`.
        pub group_name: Option<String>,
        /// The service of `address`.
        pub service_name: Option<String>,
        /// The `IP:PORT` of an instance, to get the state of its copy.
        pub address: Option<String>,
    }

    pub struct LinkState {
        /// False if the link is stopped, failing or behind. Null if no migration covers the namespace.
        pub copying: Option<bool>,
        /// Present if the request names an instance in a linked namespace.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub instance: Option<InstanceCopyState>,
    }

    pub struct InstanceCopyState {
        /// Whether the link could not write the copy to Nacos, or has too many such failures to list.
        pub failed: bool,
        /// The age of this finding.
        pub lag_millis: u64,
    }

    /// Begin, switch or end a migration, or act as its link.
    ///
    /// A request has at most 1 MiB, and a list in it at most 1,000 items.
    #[serde(deny_unknown_fields)]
    pub struct ChangeMigration {
        pub change: MigrationChange,
    }

    /// List the MD5s of all configurations, and those that Muster and Nacos last had in common.
    pub struct ListMigrationDigests {
        /// The value of an earlier response. Nothing is listed if it is still current.
        pub revision: Option<String>,
        /// The `next` of the previous page.
        pub after: Option<String>,
    }

    /// List what the link remembers of the items other than configurations.
    pub struct ListItemBases {
        /// The last name of the previous page.
        pub after: Option<String>,
    }

    pub struct ItemBases {
        /// Empty after the last page. Only the link interprets names and values.
        pub bases: BTreeMap<String, String>,
    }

    /// Store what the link remembers of the items other than configurations, and what it has found.
    ///
    /// A request has at most 1 MiB, 1,000 bases and 100 named differences.
    #[serde(deny_unknown_fields)]
    pub struct RecordItems {
        /// The link that has the lease.
        pub holder: String,
        /// Null removes a base.
        pub bases: BTreeMap<String, Option<String>>,
        pub findings: Option<LinkFindings>,
    }

    pub struct MigrationDigests {
        pub revision: String,
        pub items: Vec<MigrationDigest>,
        /// Null on the last page.
        pub next: Option<String>,
    }

    pub struct MigrationDigest {
        #[schemars(with = "serde_json::Value")]
        pub key: ConfigKey,
        #[schemars(with = "Option<String>")]
        pub md5: Option<Md5>,
        #[schemars(with = "Option<String>")]
        pub base: Option<Md5>,
        /// Whether it has a beta release.
        pub beta: bool,
        /// Whether the node has encrypted it.
        #[serde(default)]
        pub secret: bool,
    }
}

codes! {
    /// `missing` means that no migration is in progress, and `held` that another link has the lease.
    pub enum MigrationResult { Done, Missing, Held }
}

impl MigrationSummary {
    pub fn new(migration: &Migration, date: Millis) -> Self {
        Self {
            writable: migration.writable,
            switching: migration.switching,
            running: migration.is_running(date),
            lag_millis: migration.lag(date).0,
            conflicts: migration.report.conflict_count,
            left_out: migration.report.left_out,
        }
    }
}
