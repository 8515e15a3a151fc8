//! The replicated state machine: rows, commands, and the function that applies them.
//!
//! The rows are the source of truth for persistent instances, service metadata, overlays, switches, plugin
//! versions, configurations, namespaces, users, permissions and the audit log. [`apply`] is deterministic (no
//! clock, randomness or I/O), so nodes that apply the same commands have the same rows. The naming state
//! follows the changes and is rebuilt from the rows at startup.

mod access;
mod audit;
mod audit_trim;
mod change;
mod checks;
mod config;
mod history;
mod instance;
pub mod legacy;
mod memory;
mod migration;
mod naming;
pub mod outcome;
mod primary;
mod proposal;
mod reseal;
mod staged;
mod unchanged;
mod upload;

pub use audit::{AuditedCommand, MAX_ROWS_PER_ENTRY, describe, range_key};
pub use audit_trim::{AuditTrim, AuditUsage};
pub use change::ChangeCommand;
pub use memory::MemoryRows;
pub use reseal::{Reseal, SealedText};
pub use unchanged::{OverlayReplacement, UnchangedRows};
pub use upload::{CHUNK_PAGE, ChunksRef, MAX_INLINE, PendingUpload, UploadOp, split};

use crate::access::audit::{AuditEntry, AuditLogKind, AuditRange};
use crate::access::{AccessCommand, AccessKey, AccessRow};
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::checks::check_binding::{BindingScope, BoundCheck, StoredBinding};
use crate::config::{
    AppendedHistory, Config, ConfigCounters, ConfigEdit, ConfigImport, ConfigKey, HistoryLocator,
    HistoryRecord, HistoryTrim, Md5, Namespace, NamespaceOp, Proposal, ProposedChange, Quota, QuotaScope,
};
use crate::migration::{ItemRecord, Migration, MigrationChange};
use crate::model::host_drain::HostDrain;
use crate::model::instance::{Instance, Metadata, Overlay};
use crate::model::service::{ClusterSettings, Selector, ServiceMetadata};
use crate::model::switches::Switches;
use crate::primary::{PrimaryOp, PrimaryRecord};
use crate::rollout::{self, DesiredPlugin, PluginOp, VersionOp};
use crate::sites::{Evacuation, EvacuationScope};
use crate::verdicts::check_state::{CheckUpdate, Revisions};
use crate::verdicts::plugin::PluginKind;
use config::Origin;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Key of a row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RowKey {
    /// Labels of subscribers; one row.
    Labels,
    /// The node-wide switches; one row.
    Switches,
    /// Metadata of a service.
    Service(ServiceKey),
    /// A persistent instance of a service: `ip:port`.
    Instance(ServiceKey, String),
    /// An operator's overlay: `ip:port:cluster`.
    Overlay(ServiceKey, String),
    /// Desired versions of a plugin, by name.
    Plugin(PluginKind, String),
    /// A configuration, without its content.
    Config(ConfigKey),
    /// Content of a configuration, by gray version name (empty for the formal version).
    #[serde(rename = "ConfigText")]
    ConfigContent(ConfigKey, String),
    /// A history record, by configuration and id.
    #[serde(rename = "Past")]
    History(ConfigKey, u64),
    /// Content of a history record.
    #[serde(rename = "PastText")]
    HistoryContent(u64),
    /// Locator of a history record, or the appended record itself.
    #[serde(rename = "PastPlace")]
    HistoryLocator(u64),
    /// Configuration counters; one row.
    ConfigCounters,
    /// An explicitly created namespace, by id.
    Namespace(String),
    /// Users, roles and API keys.
    Access(AccessKey),
    /// An audit log entry, by number.
    Audit(u64),
    /// Range of retained audit log entries; one row.
    #[serde(rename = "AuditEnds")]
    AuditRange,
    /// A health transition entry, by number.
    #[serde(rename = "Turn")]
    HealthTransition(u64),
    /// Range of retained health transition entries; one row.
    #[serde(rename = "TurnEnds")]
    HealthTransitionRange,
    /// A configuration quota.
    Quota(QuotaScope),
    /// An upload in progress, by id.
    Upload(u64),
    /// A chunk of large content: id of its upload, and its number.
    Chunk(u64, u32),
    /// The migration that is in progress; one row.
    Migration,
    /// The MD5 that a configuration last had on both sides of a migration.
    MigrationBase(ConfigKey),
    /// The slot of a configuration, for a proposal in the form of release 0.4.0.
    Proposal(ConfigKey),
    /// A proposal, by id.
    ProposedChange(String),
    /// The ids of the waiting proposals that edit a configuration.
    WaitingChanges(ConfigKey),
    /// The state that the link of a migration remembers of an item other than a configuration.
    ItemBase(String),
    /// Marks the [`RowKey::Instance`] that an import has written, until a client registers it.
    ImportMark(ServiceKey, String),
    /// A check binding, by [`BindingScope::id`].
    CheckBinding(String),
    /// The recorded primary of a service.
    Primary(ServiceKey),
    /// An evacuation, by [`EvacuationScope::id`].
    Evacuation(String),
    /// The drain of a host, by [`HostDrain::id`].
    HostDrain(String),
}

/// Subscriber labels by network, passed to push filters.
pub type Labels = BTreeMap<String, BTreeMap<String, String>>;

/// Maximum number of networks with labels.
pub const MAX_LABELLED_NETWORKS: usize = 1_024;

/// The subsystem that is notified of a row's changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowFamily {
    /// Services, instances, switches, plugins.
    Naming,
    /// Configurations and namespaces.
    Config,
    /// Users and permissions.
    Access,
    /// No subscriber: the audit log is read on demand.
    Audit,
}

impl RowKey {
    /// Returns the subsystem that owns the row.
    pub const fn family(&self) -> RowFamily {
        match self {
            Self::Labels
            | Self::Switches
            | Self::Service(_)
            | Self::Instance(..)
            | Self::Overlay(..)
            | Self::CheckBinding(_)
            | Self::Primary(_)
            | Self::Evacuation(_)
            | Self::HostDrain(_)
            | Self::Plugin(..) => RowFamily::Naming,
            Self::Config(_)
            | Self::ConfigContent(..)
            | Self::History(..)
            | Self::HistoryContent(_)
            | Self::HistoryLocator(_)
            | Self::ConfigCounters
            | Self::Namespace(_)
            | Self::Quota(_)
            | Self::Upload(_)
            | Self::Chunk(..)
            | Self::Migration
            | Self::MigrationBase(_)
            | Self::Proposal(_)
            | Self::ProposedChange(_)
            | Self::WaitingChanges(_)
            | Self::ItemBase(_)
            | Self::ImportMark(..) => RowFamily::Config,
            Self::Access(_) => RowFamily::Access,
            Self::Audit(_) | Self::AuditRange | Self::HealthTransition(_) | Self::HealthTransitionRange => {
                RowFamily::Audit
            }
        }
    }
}

/// Value of a row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Row {
    /// In [`RowKey::Labels`].
    Labels(Labels),
    /// In [`RowKey::Switches`].
    Switches(Box<Switches>),
    /// In [`RowKey::Service`].
    Service(ServiceMetadata),
    /// In [`RowKey::Instance`].
    Instance(Instance),
    /// In [`RowKey::Overlay`].
    Overlay(Overlay),
    /// In [`RowKey::Plugin`].
    Plugin(Box<DesiredPlugin>),
    /// In [`RowKey::Config`].
    Config(Box<Config>),
    /// In [`RowKey::ConfigContent`], [`RowKey::HistoryContent`] and [`RowKey::Chunk`].
    Text(String),
    /// In [`RowKey::ConfigContent`] and [`RowKey::HistoryContent`], for large content.
    Chunked(ChunksRef),
    /// In [`RowKey::Upload`].
    Upload(PendingUpload),
    /// In [`RowKey::History`].
    #[serde(rename = "Past")]
    History(Box<HistoryRecord>),
    /// In [`RowKey::HistoryLocator`].
    #[serde(rename = "PastPlace")]
    HistoryLocator(HistoryLocator),
    /// In [`RowKey::HistoryLocator`], where there is no [`RowKey::History`] of that number.
    Appended(Box<AppendedHistory>),
    /// In [`RowKey::ConfigCounters`].
    ConfigCounters(ConfigCounters),
    /// In [`RowKey::Namespace`].
    Namespace(Namespace),
    /// In [`RowKey::Access`].
    Access(Box<AccessRow>),
    /// In [`RowKey::Audit`] and [`RowKey::HealthTransition`].
    Audit(Box<AuditEntry>),
    /// In [`RowKey::AuditRange`] and [`RowKey::HealthTransitionRange`].
    #[serde(rename = "AuditEnds")]
    AuditRange(AuditRange),
    /// In [`RowKey::Quota`].
    Quota(Quota),
    /// In [`RowKey::Migration`].
    Migration(Box<Migration>),
    /// In [`RowKey::MigrationBase`].
    MigrationBase(Md5),
    /// In [`RowKey::Proposal`].
    Proposal(Box<Proposal>),
    /// In [`RowKey::ProposedChange`].
    ProposedChange(Box<ProposedChange>),
    /// In [`RowKey::WaitingChanges`].
    WaitingChanges(Vec<String>),
    /// In [`RowKey::ItemBase`].
    ItemBase(String),
    /// In [`RowKey::ImportMark`].
    ImportMark,
    /// In [`RowKey::CheckBinding`].
    CheckBinding(Box<StoredBinding>),
    /// In [`RowKey::Primary`].
    Primary(Box<StoredRecord>),
    /// In [`RowKey::Evacuation`].
    Evacuation(Box<Evacuation>),
    /// In [`RowKey::HostDrain`].
    HostDrain(Box<HostDrain>),
}

/// The recorded primary of a service, in the form in which it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, try_from = "serde_json::Value")]
pub enum StoredRecord {
    /// The form of 0.9.0. The first [`Command::FollowPrimary`] converts it.
    V1(legacy::primary::PrimaryRecord),
    /// The present form.
    V2(PrimaryRecord),
}

/// A row that is written, or removed if `row` is `None`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RowChange {
    /// Key of the row.
    pub key: RowKey,
    /// Its new content.
    pub row: Option<Row>,
}

impl RowChange {
    /// Shares equal fields with `before` to save memory. Adjacent rows are mostly instances of one service.
    pub fn share_allocations(&mut self, before: &Self) {
        if let (RowKey::Instance(service, _), RowKey::Instance(other, _)) = (&mut self.key, &before.key)
            && service == other
        {
            *service = other.clone();
        }
        if let (Some(Row::Instance(instance)), Some(Row::Instance(other))) = (&mut self.row, &before.row) {
            instance.share_allocations(other);
        }
    }
}

/// A deterministic durable write: applying it reads only the rows.
///
/// The aliases are names in the logs of earlier releases.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// Stores a persistent instance, replacing any at the same address.
    RegisterInstance {
        /// The service.
        service: ServiceKey,
        /// The instance.
        instance: Instance,
    },
    /// Removes a persistent instance, if it exists.
    DeregisterInstance {
        /// The service.
        service: ServiceKey,
        /// `ip:port`
        address: String,
    },
    /// Applies confirmed health transitions of persistent instances, skipping removed ones (N352).
    SetHealth {
        /// The transitions.
        #[serde(rename = "flips")]
        transitions: Vec<HealthTransition>,
    },
    /// Creates service metadata; rejected if it exists.
    CreateService {
        /// The service.
        service: ServiceKey,
        /// Its metadata.
        metadata: ServiceMetadata,
    },
    /// Replaces threshold, metadata and selector, keeps cluster settings (N133); creates the
    /// row when missing.
    UpdateService {
        /// The service.
        service: ServiceKey,
        /// Used when the row is new.
        ephemeral: bool,
        /// New threshold.
        protect_threshold: f32,
        /// New metadata.
        metadata: Metadata,
        /// New selector.
        selector: Selector,
    },
    /// Removes service metadata and all overlays of the service; rejected while it has persistent instances.
    DeleteService {
        /// The service.
        service: ServiceKey,
    },
    /// Replaces the settings of one cluster, keeps the rest (N351); creates the row when missing.
    UpdateCluster {
        /// The service.
        service: ServiceKey,
        /// Used when the row is new.
        ephemeral: bool,
        /// The cluster.
        cluster: String,
        /// Its settings.
        settings: ClusterSettings,
    },
    /// Removes the settings of one cluster.
    RemoveCluster {
        /// The service.
        service: ServiceKey,
        /// The cluster.
        cluster: String,
    },
    /// Replaces the published facts of instances.
    SetFacts {
        /// The service.
        service: ServiceKey,
        /// The facts by `ip:port:cluster`.
        facts: BTreeMap<String, Metadata>,
    },
    /// Replaces an overlay except for its facts and its drain, or removes it.
    SetOverlay {
        /// The service.
        service: ServiceKey,
        /// `ip:port:cluster`
        metadata_id: String,
        /// None removes it.
        overlay: Option<Overlay>,
    },
    /// Updates the given fields of an overlay. A metadata map replaces the whole map.
    PatchOverlay {
        /// The service.
        service: ServiceKey,
        /// `ip:port:cluster`
        metadata_id: String,
        /// New flag.
        enabled: Option<bool>,
        /// New weight.
        weight: Option<f64>,
        /// New map.
        metadata: Option<Metadata>,
    },
    /// Adds or removes keys in the overlay metadata of several instances.
    BatchMetadata {
        /// The service.
        service: ServiceKey,
        /// `ip:port:cluster` of each instance.
        metadata_ids: Vec<String>,
        /// The edit to apply.
        edit: MetadataEdit,
    },
    /// Sets one switch. An invalid value changes nothing.
    SetSwitch {
        /// The entry.
        entry: String,
        /// Its value.
        value: String,
    },
    /// Changes the desired state of a plugin.
    #[serde(alias = "PluginReview")]
    Plugin {
        /// Plugin kind.
        kind: PluginKind,
        /// Plugin name.
        name: String,
        /// The operation.
        #[serde(rename = "act", alias = "op")]
        op: PluginOp,
    },
    /// Changes a configuration.
    #[serde(rename = "ReviewedConfig", alias = "Config", alias = "LaterConfig", alias = "ChunkedConfig")]
    Config(Box<ConfigEdit>),
    /// Stages a piece of large content, overwriting the previous one.
    /// Only the logs of earlier releases have it.
    Piece {
        /// Staging slot.
        #[serde(rename = "place")]
        slot: String,
        /// Zero-based index.
        number: u32,
        /// The upload's nonce followed by the content.
        text: String,
    },
    /// Changes a namespace.
    Namespace {
        /// Its id.
        id: String,
        /// The operation.
        #[serde(rename = "act")]
        op: NamespaceOp,
    },
    /// Changes a user, role or API key. A role that it leaves without users is deleted.
    Access(Box<AccessCommand>),
    /// A command with an audit log entry.
    #[serde(rename = "Recorded")]
    Audited(Box<AuditedCommand>),
    /// Sets the labels that push filters see for subscribers in a network; `None` removes them.
    SetLabels {
        /// Such as `10.1.0.0/16`.
        network: String,
        /// Its labels.
        labels: Option<BTreeMap<String, String>>,
    },
    /// A command that changes instance health, with one audit entry per transition.
    #[serde(rename = "Turned")]
    AuditedHealth(Box<AuditedCommand>),
    /// Sets a configuration quota; `None` removes it.
    SetQuota {
        /// Scope of the quota.
        scope: QuotaScope,
        /// New limits.
        quota: Option<Quota>,
    },
    /// Enables storing most history records as [`AppendedHistory`].
    #[serde(rename = "AppendPast")]
    EnableHistoryAppend,
    /// A step of an upload of large content.
    Upload(UploadOp),
    /// Removes the oldest history records of some configurations.
    TrimHistory(Vec<HistoryTrim>),
    /// Removes entries of the heaviest users from an audit log.
    TrimAudit(AuditTrim),
    /// Copies a version or a history record of a configuration from another server.
    #[serde(rename = "ImportSecret", alias = "ImportConfig")]
    ImportConfig(Box<ConfigImport>),
    /// Changes the state of a migration.
    Migration {
        /// The change.
        change: Box<MigrationChange>,
        /// Time since the Unix epoch.
        at: Millis,
    },
    /// Removes bases that a migration has left behind.
    ForgetBases(Vec<ConfigKey>),
    /// Applies, proposes or decides on a list of edits.
    ConfigChange(Box<ChangeCommand>),
    /// Encrypts or hides what older rows reveal of secrets.
    Reseal(Reseal),
    /// Stores bases and findings of a migration.
    RecordItems(Box<ItemRecord>),
    /// Stores or removes a persistent instance for an import; rejected if a client has registered it.
    ImportInstance {
        /// The service.
        service: ServiceKey,
        /// `ip:port`
        address: String,
        /// `None` removes it.
        instance: Option<Box<Instance>>,
        /// Whether to replace a client's registration too.
        overwrite: bool,
    },
    /// Replaces or removes the settings of one cluster, and keeps the previous ones for an undo.
    ReplaceCheck {
        /// The service.
        service: ServiceKey,
        /// Used when the row is new.
        ephemeral: bool,
        /// The cluster.
        cluster: String,
        /// `None` removes them.
        settings: Option<ClusterSettings>,
    },
    /// Replaces or removes the check of a binding, and keeps the previous one for an undo.
    BindCheck {
        /// Identifies the binding.
        scope: Box<BindingScope>,
        /// `None` removes it.
        check: Option<Box<BoundCheck>>,
        /// The id of a removed binding whose row makes room for this one.
        evict: Option<String>,
    },
    /// Like [`Self::Access`], but a role that it leaves without users keeps its permissions.
    AccessKeepingRoles(Box<AccessCommand>),
    /// Updates the check records of persistent instances, skipping removed ones.
    RecordChecks(Vec<CheckUpdate>),
    /// Notes that a member's plugin directory has had a version, so that it travels without a signature.
    SharePlugin {
        /// Plugin kind.
        kind: PluginKind,
        /// Plugin name.
        name: String,
        /// The version.
        version: Box<rollout::VersionId>,
    },
    /// Changes the versions of a plugin.
    PluginVersions {
        /// Plugin kind.
        kind: PluginKind,
        /// Plugin name.
        name: String,
        /// The operation.
        op: Box<VersionOp>,
    },
    /// Changes the rollout of a plugin, if its row is still as the proposing member saw it.
    GuardedPlugin {
        /// Plugin kind.
        kind: PluginKind,
        /// Plugin name.
        name: String,
        /// The operation.
        op: Box<rollout::GuardedOp>,
    },
    /// Creates, changes or removes the record of a service's primary.
    FollowPrimary {
        /// The service.
        service: ServiceKey,
        /// The operation.
        op: PrimaryOp,
        /// Time since the Unix epoch. It is only shown, and decides nothing.
        at: Millis,
    },
    /// Like [`Self::FollowPrimary`], by the rules of [`legacy::primary`]. Only the logs of earlier
    /// releases have it.
    Primary {
        /// The service.
        service: ServiceKey,
        /// The operation.
        op: legacy::primary::PrimaryOp,
        /// Time since the Unix epoch. It is only shown, and decides nothing.
        at: Millis,
    },
    /// Marks an instance as drained, unless it is.
    Drain {
        /// The service.
        service: ServiceKey,
        /// `ip:port:cluster`
        metadata_id: String,
        /// Time since the Unix epoch, which identifies the drain.
        at: Millis,
    },
    /// Removes the mark of a drain, unless it is that of another one.
    EndDrain {
        /// The service.
        service: ServiceKey,
        /// `ip:port:cluster`
        metadata_id: String,
        /// Identifies the drain.
        at: Millis,
    },
    /// Replaces overlays and removes services, each only if it is as expected.
    ReplaceUnchanged(Box<UnchangedRows>),
    /// Begins an evacuation, unless there is one with its scope.
    Evacuate(Box<Evacuation>),
    /// Ends the evacuation with this scope, if there is one.
    EndEvacuation(Box<EvacuationScope>),
    /// Begins the drain of a host, unless there is one with its id.
    DrainHost(Box<HostDrain>),
    /// Ends the drain of a host, if there is one.
    EndHostDrain {
        /// Its [`HostDrain::id`].
        id: String,
    },
}

/// The command level of this release.
/// A command that the previous release cannot apply waits until every voter has it.
pub const MAX_COMMAND_LEVEL: u32 = 16;
/// The command level of the previous release. Members with a lower one are refused.
pub const MIN_COMMAND_LEVEL: u32 = 15;
/// The release that has [`MIN_COMMAND_LEVEL`].
pub const PREVIOUS_RELEASE: &str = "0.10.0";

/// One health transition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HealthTransition {
    /// The service.
    pub service: ServiceKey,
    /// `ip:port`
    pub address: String,
    /// The new health.
    pub healthy: bool,
    /// The revision of the check, if this failure may hide the instance.
    #[serde(default, skip_serializing_if = "Revisions::is_empty")]
    pub failed: Revisions,
}

/// A change to the metadata of overlays.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MetadataEdit {
    /// Adds or replaces these pairs.
    Put(Metadata),
    /// Removes these keys.
    Remove(Vec<String>),
}

/// The result of a command. A rejection is as durable as a success, and changes nothing except for discarding
/// unused chunks and advancing a purge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// Applied, which includes "nothing to do".
    Done,
    /// The resource already exists.
    Exists,
    /// The service still has persistent instances, or the configuration that is being purged still
    /// has a history.
    NotEmpty,
    /// The current version does not have the expected MD5.
    Conflict,
    /// The limit on gray versions or labelled networks is reached.
    TooMany,
    /// Staged or uploaded content is incomplete.
    #[serde(rename = "Torn")]
    IncompleteUpload,
    /// The resource does not exist.
    Missing,
    /// It would remove the last administrator, or bootstrap a second one.
    Forbidden,
}

/// Reads rows. Implemented by the store (inside its transaction) and by [`MemoryRows`].
pub trait Rows {
    /// Why a row could not be read.
    type Error;

    /// Returns the row, if it exists.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    fn get(&self, key: &RowKey) -> Result<Option<Row>, Self::Error>;

    /// Returns the keys of all [`RowKey::Instance`] rows of `service`.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    fn instances_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, Self::Error>;

    /// Returns the keys of all [`RowKey::Overlay`] rows of `service`.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    fn overlays_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, Self::Error>;

    /// Returns the keys of the first `limit` [`RowKey::HistoryLocator`] rows.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    fn oldest_history(&self, limit: usize) -> Result<Vec<RowKey>, Self::Error>;

    /// Returns the keys of the first `limit` [`RowKey::History`] rows of `config`.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    fn history_of(&self, config: &ConfigKey, limit: usize) -> Result<Vec<RowKey>, Self::Error>;
}

/// Computes the reply and the row changes for `command`. Each key is changed at most once.
///
/// # Errors
/// Fails if `rows` cannot be read.
pub fn apply<R: Rows>(rows: &R, command: &Command) -> Result<(Reply, Vec<RowChange>), R::Error> {
    let changes = match command {
        Command::RegisterInstance { service, instance } => {
            instance::set(rows, service, instance.address(), Some(instance), false)?
        }
        Command::DeregisterInstance { service, address } => {
            instance::set(rows, service, address.clone(), None, false)?
        }
        Command::ImportInstance { service, address, instance, overwrite } => {
            return instance::import(rows, service, address, instance.as_deref(), *overwrite);
        }
        Command::RecordChecks(updates) => instance::record_checks(rows, updates)?,
        Command::SetHealth { transitions } => naming::set_health(rows, transitions)?,
        Command::CreateService { service, metadata } => {
            return naming::create_service(rows, service, metadata);
        }
        Command::UpdateService { service, ephemeral, protect_threshold, metadata, selector } => {
            naming::update_service(rows, (service, *ephemeral), *protect_threshold, metadata, selector)?
        }
        Command::DeleteService { service } => return naming::delete_service(rows, service),
        Command::UpdateCluster { service, ephemeral, cluster, settings } => {
            let mut row = naming::service_row(rows, service, *ephemeral)?;
            row.clusters.insert(cluster.clone(), settings.clone());
            row.previous.remove(cluster);
            vec![put(RowKey::Service(service.clone()), Row::Service(row))]
        }
        Command::RemoveCluster { service, cluster } => naming::remove_cluster(rows, service, cluster)?,
        Command::ReplaceCheck { service, ephemeral, cluster, settings } => {
            checks::replace(rows, (service, *ephemeral), cluster, settings.as_ref())?
        }
        Command::BindCheck { scope, check, evict } => {
            checks::bind(rows, scope, check.as_deref(), evict.as_deref())?
        }
        Command::FollowPrimary { service, op, at } => return primary::run(rows, service, op, *at),
        Command::Primary { service, op, at } => return legacy::primary::run(rows, service, op, *at),
        Command::SetFacts { service, facts } => naming::set_facts(rows, service, facts)?,
        Command::SetOverlay { service, metadata_id, overlay } => {
            naming::set_overlay(rows, (service, metadata_id), overlay.as_ref())?
        }
        Command::PatchOverlay { service, metadata_id, enabled, weight, metadata } => {
            naming::patch_overlay(rows, (service, metadata_id), *enabled, *weight, metadata.as_ref())?
        }
        Command::Drain { service, metadata_id, at } => {
            naming::replace_drain(rows, (service, metadata_id), None, Some(*at))?
        }
        Command::EndDrain { service, metadata_id, at } => {
            naming::replace_drain(rows, (service, metadata_id), Some(*at), None)?
        }
        Command::ReplaceUnchanged(batch) => unchanged::replace(rows, batch)?,
        Command::Evacuate(evacuation) => {
            let key = RowKey::Evacuation(evacuation.scope.id());
            let is_new = rows.get(&key)?.is_none();
            is_new.then(|| put(key, Row::Evacuation(evacuation.clone()))).into_iter().collect()
        }
        Command::DrainHost(drain) => {
            let key = RowKey::HostDrain(drain.id());
            let is_new = rows.get(&key)?.is_none();
            is_new.then(|| put(key, Row::HostDrain(drain.clone()))).into_iter().collect()
        }
        Command::EndHostDrain { id } => {
            let key = RowKey::HostDrain(id.clone());
            rows.get(&key)?.map(|_| remove(key)).into_iter().collect()
        }
        Command::EndEvacuation(scope) => {
            let key = RowKey::Evacuation(scope.id());
            rows.get(&key)?.map(|_| remove(key)).into_iter().collect()
        }
        Command::BatchMetadata { service, metadata_ids, edit } => {
            naming::edit_metadata(rows, service, metadata_ids, edit)?
        }
        Command::SetSwitch { entry, value } => naming::set_switch(rows, entry, value)?,
        Command::Plugin { kind, name, op } => {
            naming::update_plugin(rows, (*kind, name), |row| rollout::apply_op(row, op))?
        }
        Command::SharePlugin { kind, name, version } => {
            naming::update_plugin(rows, (*kind, name), |row| rollout::share_version(row, version))?
        }
        Command::PluginVersions { kind, name, op } => {
            naming::update_plugin(rows, (*kind, name), |row| rollout::apply_version_op(row, op))?
        }
        Command::GuardedPlugin { kind, name, op } => {
            naming::update_plugin(rows, (*kind, name), |row| rollout::apply_guarded_op(row, op))?
        }
        Command::SetLabels { network, labels } => return naming::set_labels(rows, network, labels.as_ref()),
        Command::Config(edit) => return config::edit(rows, edit, Origin::Local),
        Command::ImportConfig(import) => return config::import(rows, import),
        Command::ConfigChange(command) => return change::run(rows, command),
        Command::Migration { change, at } => return migration::run(rows, change, *at),
        Command::ForgetBases(keys) => return migration::forget(rows, keys),
        Command::RecordItems(record) => return migration::record_items(rows, record),
        Command::Upload(op) => return upload::run(rows, op),
        Command::Piece { slot, number, text } => {
            vec![put(RowKey::piece(slot, *number), Row::Text(text.clone()))]
        }
        Command::Namespace { id, op } => return config::namespace(rows, id, op),
        Command::SetQuota { scope, quota } => {
            let key = RowKey::Quota(scope.clone());
            match quota {
                Some(quota) => vec![put(key, Row::Quota(*quota))],
                None => rows.get(&key)?.map(|_| remove(key)).into_iter().collect(),
            }
        }
        Command::TrimHistory(trims) => history::trim(rows, trims)?,
        Command::Reseal(op) => reseal::run(rows, op)?,
        Command::TrimAudit(trim) => trim.changes(rows)?,
        Command::EnableHistoryAppend => history::enable_append(rows)?,
        Command::Access(op) => return access::run(rows, op, access::UnassignedRole::Delete),
        Command::AccessKeepingRoles(op) => return access::run(rows, op, access::UnassignedRole::Keep),
        Command::Audited(audited) => return audit::run(rows, audited, AuditLogKind::Changes),
        Command::AuditedHealth(audited) => return audit::run(rows, audited, AuditLogKind::Health),
    };
    Ok((Reply::Done, changes))
}

pub(crate) fn put(key: RowKey, row: Row) -> RowChange {
    RowChange { key, row: Some(row) }
}

pub(crate) fn remove(key: RowKey) -> RowChange {
    RowChange { key, row: None }
}
