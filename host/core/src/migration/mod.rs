//! A migration: the period in which a link keeps this cluster and a Nacos in step.
//!
//! The link is a process outside of the cluster. What must survive its restart is stored here: its lease, the
//! side on which configurations may be written, and for each configuration the *base*, the MD5 that both
//! sides last had. The bases of all other items are texts that only the link interprets.

pub mod import;

use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::config::{ConfigKey, ConfigType, Md5};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// Lease duration of a link. The instances that it exports last 120 s in Nacos, so a successor finds them.
pub const LEASE: Millis = Millis::from_secs(15);
/// Maximum number of conflicts, and of other differences, that a report names.
pub const MAX_LISTED_CONFLICTS: usize = 100;
/// Maximum number of configurations or namespaces in one change.
pub const MAX_CHANGE_ITEMS: usize = 1_000;
/// The lag from which a link is behind: twice its longest pause between rounds.
pub const MAX_LAG: Millis = Millis::from_secs(60);

/// One of the two registries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum MigrationSide {
    /// The other registry.
    Nacos,
    /// This cluster.
    Muster,
}

impl MigrationSide {
    /// Returns the opposite side.
    #[must_use]
    pub const fn other(self) -> Self {
        match self {
            Self::Nacos => Self::Muster,
            Self::Muster => Self::Nacos,
        }
    }
}

impl fmt::Display for MigrationSide {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The stored state of a migration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Migration {
    /// The URL of Nacos.
    pub source: String,
    /// The ids of the linked namespaces. Empty means all.
    pub namespaces: Vec<String>,
    /// The side on which configurations may be written.
    pub writable: MigrationSide,
    /// Whether the other side is to become writable once it has every change.
    pub switching: bool,
    /// Why the link refused the last switch.
    pub refusal: Option<String>,
    /// The link that has the lease; null after it has stopped in order.
    pub holder: Option<String>,
    /// Counts acquisitions and renewals, so that a successor can tell without a clock that the
    /// holder has stopped.
    pub renewals: u64,
    /// Time of the last report, since the Unix epoch.
    #[schemars(with = "u64")]
    pub reported: Millis,
    /// The last report.
    pub report: LinkReport,
    /// Absent until the link that has the lease has compared both sides.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub findings: Option<LinkFindings>,
}

/// The findings of a link's last comparison of both sides.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LinkFindings {
    /// The number of ephemeral instances whose providers are registered in Nacos.
    pub seeds: usize,
    /// The number of gRPC connections to Nacos. Absent if it is not known; it is read only without providers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<usize>,
    /// The first 100 items that are not copied or differ, other than conflicts.
    pub differences: Vec<String>,
}

impl LinkFindings {
    /// Separates an instance from the reason why its export failed. Such differences are listed first.
    /// Links of other releases store the same text.
    pub const EXPORT_FAILED: &'static str = " is not copied to Nacos: ";

    /// Returns whether the export of the instance at `address` has failed, or too many have failed to tell.
    pub fn may_lack_export(&self, service: &ServiceKey, address: &str) -> bool {
        let name = [service.namespace(), service.group(), service.name()].join("/");
        let start = format!("instance {address} of {name}{}", Self::EXPORT_FAILED);
        let last = self.differences.get(MAX_LISTED_CONFLICTS - 1);
        // A long item is cut, possibly within the name.
        let is_listed =
            self.differences.iter().any(|item| item.starts_with(&start) || start.starts_with(item.as_str()));
        is_listed || last.is_some_and(|item| item.contains(Self::EXPORT_FAILED))
    }
}

/// A change of the bases of items other than configurations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ItemRecord {
    /// The link that must have the lease. `None` requires that no migration is in progress.
    pub holder: Option<String>,
    /// The bases by name; `None` removes one.
    pub bases: BTreeMap<String, Option<String>>,
    /// Replaces the stored findings.
    pub findings: Option<LinkFindings>,
}

/// A link's report of its own state.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LinkReport {
    /// The age of the oldest change that it may not have seen.
    pub lag_millis: u64,
    /// Why its last round failed.
    pub error: Option<String>,
    /// The number of items that are not copied or differ, other than conflicts.
    pub left_out: usize,
    /// The number of conflicts.
    pub conflict_count: usize,
    /// The first 100 conflicts.
    pub conflicts: Vec<KeyedMd5>,
}

/// A configuration with an MD5. In a conflict, it is that of the side that follows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct KeyedMd5 {
    /// The configuration.
    #[schemars(with = "serde_json::Value")]
    pub key: ConfigKey,
    /// Null if it does not exist.
    #[schemars(with = "Option<String>")]
    pub md5: Option<Md5>,
}

/// A change of a migration. Those with a `holder` are refused unless that link has the lease.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum MigrationChange {
    /// Begins a migration if `renewals` is null. Otherwise takes its lease, unless that was renewed since.
    Acquire {
        holder: String,
        source: String,
        namespaces: Vec<String>,
        writable: MigrationSide,
        renewals: Option<u64>,
    },
    /// Renews the lease.
    Renew { holder: String, report: LinkReport },
    /// Gives up the lease.
    Release { holder: String },
    /// Stores the MD5s that both sides have.
    Record { holder: String, bases: Vec<KeyedMd5> },
    /// Completes the switch to `side`, or refuses it.
    Settle { holder: String, side: MigrationSide, refusal: Option<String> },
    /// Asks the link to make `side` writable, or does so at once if `force` is set.
    /// Naming the writable side cancels.
    Switch { side: MigrationSide, force: bool },
    /// Lets the link overwrite these contents of the side that follows.
    Overwrite { conflicts: Vec<KeyedMd5> },
    /// Ends the migration.
    End {},
}

impl MigrationChange {
    /// Returns whether a link makes this change all the time, so that it is not audited.
    pub const fn is_routine(&self) -> bool {
        matches!(self, Self::Renew { .. } | Self::Record { .. })
    }

    /// Returns whether its lists are short enough for one command.
    pub const fn is_within_limits(&self) -> bool {
        match self {
            Self::Acquire { namespaces, .. } => namespaces.len() <= MAX_CHANGE_ITEMS,
            Self::Renew { report, .. } => report.conflicts.len() <= MAX_LISTED_CONFLICTS,
            Self::Record { bases: items, .. } | Self::Overwrite { conflicts: items } => {
                items.len() <= MAX_CHANGE_ITEMS
            }
            Self::Release { .. } | Self::Settle { .. } | Self::Switch { .. } | Self::End {} => true,
        }
    }
}

/// Why a migration forbids a write on this cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadOnly {
    /// Nacos is the writable side.
    #[error(
        "configurations are read-only here while Muster follows Nacos: make the change in Nacos, or run \
         `muster migration switch muster` or `muster migration end`"
    )]
    Following,
    /// Nacos is about to be.
    #[error(
        "configurations are read-only here while Nacos is being made writable: make the change in Nacos once \
         `muster migration status` shows that, or cancel with `muster migration switch muster`"
    )]
    Switching,
}

impl Migration {
    /// Returns whether the migration covers the namespace with this id.
    pub fn links(&self, namespace: &str) -> bool {
        self.namespaces.is_empty() || self.namespaces.iter().any(|id| id == namespace)
    }

    /// Returns whether the link is running, has completed its last round, and is not behind.
    pub fn is_copying(&self, date: Millis) -> bool {
        self.is_running(date) && self.report.error.is_none() && self.lag(date) <= MAX_LAG
    }

    /// Checks that a client may write `key` on this cluster.
    ///
    /// # Errors
    /// See [`ReadOnly`].
    pub fn admit(&self, key: &ConfigKey) -> Result<(), ReadOnly> {
        match (self.writable, self.switching) {
            _ if !self.links(key.namespace()) || is_dubbo_metadata(key) => Ok(()),
            (MigrationSide::Nacos, _) => Err(ReadOnly::Following),
            (MigrationSide::Muster, true) => Err(ReadOnly::Switching),
            (MigrationSide::Muster, false) => Ok(()),
        }
    }

    /// Returns whether a link has the lease at `date`.
    pub fn is_running(&self, date: Millis) -> bool {
        self.holder.is_some() && date.since(self.reported) < LEASE
    }

    /// Returns the age at `date` of the oldest change that the link may not have seen.
    pub fn lag(&self, date: Millis) -> Millis {
        date.since(self.reported) + Millis(self.report.lag_millis)
    }
}

/// The MD5s of a configuration; `None` where it does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ThreeWay {
    /// In Nacos.
    pub nacos: Option<Md5>,
    /// On this cluster.
    pub muster: Option<Md5>,
    /// When both were last equal.
    pub base: Option<Md5>,
}

/// The action that a link takes for a configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Both sides are equal.
    Equal,
    /// Publish or delete it on this side, which has not changed.
    CopyTo(MigrationSide),
    /// Only this cluster ever had it, and Nacos is writable. It is copied after a switch.
    Defer,
    /// The side that follows has changed, and has this MD5.
    Conflict(Option<Md5>),
}

impl ThreeWay {
    /// Returns the MD5 on `side`.
    pub const fn of(self, side: MigrationSide) -> Option<Md5> {
        match side {
            MigrationSide::Nacos => self.nacos,
            MigrationSide::Muster => self.muster,
        }
    }

    /// Decides on `key`. Dubbo writes its metadata wherever a provider starts, so that is copied both ways.
    /// Once this cluster is writable, it loses nothing because Nacos has lost it.
    pub fn decide(self, key: &ConfigKey, writable: MigrationSide) -> Decision {
        let leading = self.of(writable);
        let following = self.of(writable.other());
        let is_lost_in_nacos = writable == MigrationSide::Muster && self.nacos.is_none();
        if leading == following {
            Decision::Equal
        } else if following == self.base {
            Decision::CopyTo(writable.other())
        } else if leading == self.base && is_dubbo_metadata(key) && !is_lost_in_nacos {
            Decision::CopyTo(writable)
        } else if self.nacos.is_none() && self.base.is_none() {
            Decision::Defer
        } else {
            Decision::Conflict(following)
        }
    }
}

/// Returns whether Dubbo writes this configuration by itself: an interface's mapping to applications, an
/// application's metadata under its revision hash, or a service definition. Settings and rules do not match.
pub fn is_dubbo_metadata(key: &ConfigKey) -> bool {
    let group = key.group();
    let data_id = key.data_id();
    let has_extension = ConfigType::from_extension(data_id).is_some();
    let is_mapping = group == "mapping" && data_id.contains('.');
    let is_revision = group.len() == 32 && group.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_definition = matches!(data_id.split(':').nth(3), Some("provider" | "consumer"));
    !has_extension && (is_mapping || is_revision || is_definition)
}

#[cfg(test)]
mod tests {
    use super::MigrationSide::{Muster, Nacos};
    use super::*;

    #[test]
    fn only_an_unchanged_side_is_overwritten() {
        let md5 = |byte: u8| (byte > 0).then_some(Md5([byte; 16]));
        let (plain, dubbo) = (ConfigKey::new("", "G", "a.yml"), ConfigKey::new("", "mapping", "shop.Orders"));
        for (key, writable, [nacos, muster, base], expected) in [
            (&plain, Nacos, [2, 2, 1], Decision::Equal),
            (&plain, Nacos, [2, 1, 1], Decision::CopyTo(Muster)),
            (&plain, Nacos, [0, 1, 1], Decision::CopyTo(Muster)),
            (&plain, Nacos, [0, 1, 0], Decision::Defer),
            (&plain, Nacos, [2, 1, 0], Decision::Conflict(md5(1))),
            (&plain, Muster, [0, 1, 0], Decision::CopyTo(Nacos)),
            (&plain, Muster, [2, 1, 1], Decision::Conflict(md5(2))),
            (&plain, Muster, [0, 2, 1], Decision::Conflict(None)),
            (&plain, Muster, [1, 0, 0], Decision::Conflict(md5(1))),
            (&dubbo, Nacos, [0, 1, 0], Decision::CopyTo(Nacos)),
            (&dubbo, Muster, [2, 1, 1], Decision::CopyTo(Muster)),
            (&dubbo, Muster, [0, 1, 1], Decision::Conflict(None)),
            (&dubbo, Muster, [2, 3, 1], Decision::Conflict(md5(2))),
        ] {
            let md5s = ThreeWay { nacos: md5(nacos), muster: md5(muster), base: md5(base) };
            assert_eq!(md5s.decide(key, writable), expected, "{key} {writable} {md5s:?}");
        }
    }

    #[test]
    fn a_failed_export_concerns_one_instance_unless_the_list_is_full() {
        let service = ServiceKey::new("public", "G", "web");
        let item = "instance 127.0.0.1:80 of public/G/web is not copied to Nacos: HTTP 500";
        for (count, expected) in [(0, [false, false]), (1, [true, false]), (100, [true, true])] {
            let findings =
                LinkFindings { differences: vec![item.to_owned(); count], ..LinkFindings::default() };
            let addresses = ["127.0.0.1:80", "127.0.0.1:8"];
            assert_eq!(addresses.map(|address| findings.may_lack_export(&service, address)), expected);
        }
    }
}
