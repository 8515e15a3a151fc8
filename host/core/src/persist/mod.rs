//! What is kept durably, and the one function that decides what a command does to it.
//!
//! The rows are the truth for persistent instances, service metadata, operator overlays, switches, the versions of plugins,
//! configurations and namespaces, users and their rights, and the record of who changed what.
//! [`apply`] reads rows and a command and answers with the rows that change: no clock, no randomness, no
//! I/O, so that every node that applies the same commands holds the same rows. The naming state follows the
//! changes and is rebuilt from the rows at a start.

mod access;
mod audit;
mod audit_trim;
mod config;
mod memory;
mod naming;
pub mod outcome;
mod past;
mod pieces;
mod upload;

pub use audit::{Recorded, describe, ends_of};
pub use audit_trim::{AuditTrim, AuditUsage};
pub use memory::MemoryRows;
pub use upload::{CHUNK_PAGE, Chunks, MAX_INLINE, Upload, UploadAct, split};

use crate::access::{AccessKey, AccessRow, Act as AccessAct};
use crate::audit::{Book, Ends, Entry};
use crate::config::{
    Appended, Config, ConfigKey, Counters, Edit, HistoryTrim, Namespace, NamespaceAct, Past, PastPlace,
    Quota, Scope,
};
use crate::ids::ServiceKey;
use crate::instance::{Instance, Metadata, Overlay};
use crate::plugin::PluginKind;
use crate::rollout::{Act, Wanted};
use crate::service::{ClusterSettings, Selector, ServiceMetadata};
use crate::switches::Switches;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Which row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum RowKey {
    /// labels of subscribers; one row
    Labels,
    /// the node-wide switches; one row
    Switches,
    /// metadata of a service
    Service(ServiceKey),
    /// a persistent instance of a service: `ip:port`
    Instance(ServiceKey, String),
    /// an operator's overlay: `ip:port:cluster`
    Overlay(ServiceKey, String),
    /// the wanted versions of a plugin, by its name
    Plugin(PluginKind, String),
    /// a configuration, without its texts
    Config(ConfigKey),
    /// the text of a configuration, or of a gray version of it, by that one's name
    ConfigText(ConfigKey, String),
    /// a record of a configuration's past, by its number
    Past(ConfigKey, u64),
    /// its text
    PastText(u64),
    /// whose it is, or the record itself
    PastPlace(u64),
    /// what is counted of configurations; one row
    ConfigCounters,
    /// a namespace that was declared, by its id
    Namespace(String),
    /// who may do what
    Access(AccessKey),
    /// an entry of the record of changes, by its number
    Audit(u64),
    /// which entries there are; one row
    AuditEnds,
    /// how the health of an instance turned, by its number
    Turn(u64),
    /// which of these there are; one row
    TurnEnds,
    /// how many configurations there may be
    Quota(Scope),
    /// an upload that is under way, by its id
    Upload(u64),
    /// a chunk of large content: id of its upload, and its number
    Chunk(u64, u32),
}

/// What push filters are told of subscribers, by their network.
pub type Labels = BTreeMap<String, BTreeMap<String, String>>;

/// Networks that may have labels.
pub const MOST_NETWORKS: usize = 1_024;

/// Who is concerned with a row: it gets the changes of these and of no others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Family {
    /// services, instances, switches, plugins
    Naming,
    /// configurations and namespaces
    Config,
    /// users and their rights
    Access,
    /// nobody: the record of changes is read when somebody asks
    Audit,
}

impl RowKey {
    /// Whose row it is.
    pub const fn family(&self) -> Family {
        match self {
            Self::Labels
            | Self::Switches
            | Self::Service(_)
            | Self::Instance(..)
            | Self::Overlay(..)
            | Self::Plugin(..) => Family::Naming,
            Self::Config(_)
            | Self::ConfigText(..)
            | Self::Past(..)
            | Self::PastText(_)
            | Self::PastPlace(_)
            | Self::ConfigCounters
            | Self::Namespace(_)
            | Self::Quota(_)
            | Self::Upload(_)
            | Self::Chunk(..) => Family::Config,
            Self::Access(_) => Family::Access,
            Self::Audit(_) | Self::AuditEnds | Self::Turn(_) | Self::TurnEnds => Family::Audit,
        }
    }
}

/// What is in a row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Row {
    /// in [`RowKey::Labels`]
    Labels(Labels),
    /// in [`RowKey::Switches`]
    Switches(Box<Switches>),
    /// in [`RowKey::Service`]
    Service(ServiceMetadata),
    /// in [`RowKey::Instance`]
    Instance(Instance),
    /// in [`RowKey::Overlay`]
    Overlay(Overlay),
    /// in [`RowKey::Plugin`]
    Plugin(Box<Wanted>),
    /// in [`RowKey::Config`]
    Config(Box<Config>),
    /// in [`RowKey::ConfigText`], [`RowKey::PastText`] and [`RowKey::Chunk`]
    Text(String),
    /// in [`RowKey::ConfigText`] and [`RowKey::PastText`], for large content
    Chunked(Chunks),
    /// in [`RowKey::Upload`]
    Upload(Upload),
    /// in [`RowKey::Past`]
    Past(Box<Past>),
    /// in [`RowKey::PastPlace`]
    PastPlace(PastPlace),
    /// in [`RowKey::PastPlace`], where there is no [`RowKey::Past`] of that number
    Appended(Box<Appended>),
    /// in [`RowKey::ConfigCounters`]
    ConfigCounters(Counters),
    /// in [`RowKey::Namespace`]
    Namespace(Namespace),
    /// in [`RowKey::Access`]
    Access(Box<AccessRow>),
    /// in [`RowKey::Audit`] and [`RowKey::Turn`]
    Audit(Box<Entry>),
    /// in [`RowKey::AuditEnds`] and [`RowKey::TurnEnds`]
    AuditEnds(Ends),
    /// in [`RowKey::Quota`]
    Quota(Quota),
}

/// A row that is written, or removed when `row` is none.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Change {
    /// which row
    pub key: RowKey,
    /// its new content
    pub row: Option<Row>,
}

impl Change {
    /// Keeps what is equal in `before` only once in memory: neighbours are mostly instances of one service.
    pub fn share(&mut self, before: &Self) {
        if let (RowKey::Instance(service, _), RowKey::Instance(other, _)) = (&mut self.key, &before.key)
            && service == other
        {
            *service = other.clone();
        }
        if let (Some(Row::Instance(instance)), Some(Row::Instance(other))) = (&mut self.row, &before.row) {
            instance.share(other);
        }
    }
}

/// A durable write, with everything decided: applying it reads nothing but the rows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Command {
    /// Stores a persistent instance; replaces that of the same address.
    RegisterInstance {
        /// the service
        service: ServiceKey,
        /// the instance
        instance: Instance,
    },
    /// Removes a persistent instance; nothing happens when there is none.
    DeregisterInstance {
        /// the service
        service: ServiceKey,
        /// `ip:port`
        address: String,
    },
    /// Settled health transitions of persistent instances; one that is gone meanwhile is skipped (N352).
    SetHealth {
        /// the flips
        flips: Vec<HealthFlip>,
    },
    /// Creates service metadata; refused when there is some already.
    CreateService {
        /// the service
        service: ServiceKey,
        /// its metadata
        metadata: ServiceMetadata,
    },
    /// Replaces threshold, metadata and selector, keeps cluster settings (N133); creates the row when missing.
    UpdateService {
        /// the service
        service: ServiceKey,
        /// used when the row is new
        ephemeral: bool,
        /// new threshold
        protect_threshold: f32,
        /// new metadata
        metadata: Metadata,
        /// new selector
        selector: Selector,
    },
    /// Removes service metadata and all overlays of the service; refused while it has persistent instances.
    DeleteService {
        /// the service
        service: ServiceKey,
    },
    /// Replaces the settings of one cluster, keeps the rest (N351); creates the row when missing.
    UpdateCluster {
        /// the service
        service: ServiceKey,
        /// used when the row is new
        ephemeral: bool,
        /// the cluster
        cluster: String,
        /// its settings
        settings: ClusterSettings,
    },
    /// Replaces an overlay as a whole, or removes it.
    SetOverlay {
        /// the service
        service: ServiceKey,
        /// `ip:port:cluster`
        metadata_id: String,
        /// none removes it
        overlay: Option<Overlay>,
    },
    /// Changes what is given of an overlay: weight and enabled are set, a metadata map replaces the map.
    PatchOverlay {
        /// the service
        service: ServiceKey,
        /// `ip:port:cluster`
        metadata_id: String,
        /// new flag
        enabled: Option<bool>,
        /// new weight
        weight: Option<f64>,
        /// new map
        metadata: Option<Metadata>,
    },
    /// Puts keys into, or takes keys out of, the overlay maps of many instances.
    BatchMetadata {
        /// the service
        service: ServiceKey,
        /// `ip:port:cluster` of each
        metadata_ids: Vec<String>,
        /// what to do
        edit: MetadataEdit,
    },
    /// Sets one switch; a value that does not fit changes nothing.
    SetSwitch {
        /// the entry
        entry: String,
        /// its value
        value: String,
    },
    /// Something is said about the versions of a plugin.
    Plugin {
        /// which kind
        kind: PluginKind,
        /// which one
        name: String,
        /// what
        act: Act,
    },
    /// Something is done to a configuration.
    Config(Box<Edit>),
    /// The same, of what releases of level 1 do not know.
    LaterConfig(Box<Edit>),
    /// A piece of a long text that [`Command::LaterConfig`] names later; it replaces what is in its place.
    Piece {
        /// where it waits
        place: String,
        /// which one, from 0
        number: u32,
        /// what tells it from others in its place, and then the text
        text: String,
    },
    /// Something is done to a namespace.
    Namespace {
        /// its id
        id: String,
        /// what
        act: NamespaceAct,
    },
    /// Something is done to a user, a role or a key.
    Access(Box<AccessAct>),
    /// A command, with an entry in the record of changes that says who gave it.
    Recorded(Box<Recorded>),
    /// What push filters are told of subscribers in a network; none takes it back.
    SetLabels {
        /// such as `10.1.0.0/16`
        network: String,
        /// its labels
        labels: Option<BTreeMap<String, String>>,
    },
    /// A command by which the health of instances turns, with an entry for each.
    Turned(Box<Recorded>),
    /// How many configurations there may be; none takes it back.
    SetQuota {
        /// where
        scope: Scope,
        /// its numbers
        quota: Option<Quota>,
    },
    /// From here on, most records of the past are [`Appended`].
    AppendPast,
    /// A step of an upload of large content.
    Upload(UploadAct),
    /// [`Command::Config`] with an act that only releases which know chunks can apply.
    ChunkedConfig(Box<Edit>),
    /// Removes the oldest history records of some configurations.
    TrimHistory(Vec<HistoryTrim>),
    /// Removes entries of the heaviest users from an audit log.
    TrimAudit(AuditTrim),
}

impl Command {
    /// Which release has to be there to apply it: the level of every earlier one is 0.
    pub const fn level(&self) -> u32 {
        match self {
            Self::Upload(_) | Self::ChunkedConfig(_) | Self::TrimHistory(_) | Self::TrimAudit(_) => 6,
            Self::AppendPast => 5,
            Self::Turned(_) | Self::SetLabels { .. } | Self::SetQuota { .. } => 4,
            Self::Access(_) | Self::Recorded(_) => 3,
            Self::LaterConfig(_) | Self::Piece { .. } => 2,
            Self::Config(_) | Self::Namespace { .. } => 1,
            _ => 0,
        }
    }
}

/// The highest level of a command that this release can apply.
pub const LEVEL: u32 = 6;

/// One health transition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HealthFlip {
    /// the service
    pub service: ServiceKey,
    /// `ip:port`
    pub address: String,
    /// the new health
    pub healthy: bool,
}

/// What a batch does to overlay maps.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum MetadataEdit {
    /// put-all
    Put(Metadata),
    /// remove these keys
    Remove(Vec<String>),
}

/// What became of a command. A refusal changes nothing, but for chunks that nobody wants any more and the progress of a
/// purge, and is as durable an answer as success.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Reply {
    /// applied, which includes "nothing to do"
    Done,
    /// there is such a service already
    Exists,
    /// the service still has persistent instances, or the configuration that is being purged still has a history
    NotEmpty,
    /// the configuration has another version than the one that was asked for
    Conflict,
    /// the configuration has as many gray versions as there may be
    TooMany,
    /// a text that was sent ahead is not there as a whole
    Torn,
    /// what it is about is not there
    Missing,
    /// it would leave the cluster without an administrator, or there is one already
    Forbidden,
}

/// Reads rows. Implemented by the store (inside its transaction) and by [`MemoryRows`].
pub trait Rows {
    /// Why a row could not be read.
    type Error;

    /// The row, if there is one.
    ///
    /// # Errors
    /// The store's own.
    fn get(&self, key: &RowKey) -> Result<Option<Row>, Self::Error>;

    /// Keys of all [`RowKey::Instance`] rows of `service`.
    ///
    /// # Errors
    /// The store's own.
    fn instances_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, Self::Error>;

    /// Keys of all [`RowKey::Overlay`] rows of `service`.
    ///
    /// # Errors
    /// The store's own.
    fn overlays_of(&self, service: &ServiceKey) -> Result<Vec<RowKey>, Self::Error>;

    /// Keys of the first `most` [`RowKey::PastPlace`] rows.
    ///
    /// # Errors
    /// The store's own.
    fn oldest_past(&self, most: usize) -> Result<Vec<RowKey>, Self::Error>;

    /// Keys of the first `most` [`RowKey::Past`] rows of `config`.
    ///
    /// # Errors
    /// The store's own.
    fn past_of(&self, config: &ConfigKey, most: usize) -> Result<Vec<RowKey>, Self::Error>;
}

/// What `command` does to `rows`. The same key is never twice among the changes.
///
/// # Errors
/// Those of reading `rows`.
pub fn apply<R: Rows>(rows: &R, command: &Command) -> Result<(Reply, Vec<Change>), R::Error> {
    let changes = match command {
        Command::RegisterInstance { service, instance } => {
            let key = RowKey::Instance(service.clone(), instance.address());
            vec![put(key, Row::Instance(instance.clone()))]
        }
        Command::DeregisterInstance { service, address } => {
            let key = RowKey::Instance(service.clone(), address.clone());
            rows.get(&key)?.map(|_| remove(key)).into_iter().collect()
        }
        Command::SetHealth { flips } => naming::flipped(rows, flips)?,
        Command::CreateService { service, metadata } => {
            return naming::service_created(rows, service, metadata);
        }
        Command::UpdateService { service, ephemeral, protect_threshold, metadata, selector } => {
            naming::service_updated(rows, (service, *ephemeral), *protect_threshold, metadata, selector)?
        }
        Command::DeleteService { service } => return naming::service_deleted(rows, service),
        Command::UpdateCluster { service, ephemeral, cluster, settings } => {
            let mut row = naming::service_row(rows, service, *ephemeral)?;
            row.clusters.insert(cluster.clone(), settings.clone());
            vec![put(RowKey::Service(service.clone()), Row::Service(row))]
        }
        Command::SetOverlay { service, metadata_id, overlay } => {
            let key = RowKey::Overlay(service.clone(), metadata_id.clone());
            match overlay {
                Some(overlay) => vec![put(key, Row::Overlay(overlay.clone()))],
                None => rows.get(&key)?.map(|_| remove(key)).into_iter().collect(),
            }
        }
        Command::PatchOverlay { service, metadata_id, enabled, weight, metadata } => {
            naming::overlay_patched(rows, (service, metadata_id), *enabled, *weight, metadata.as_ref())?
        }
        Command::BatchMetadata { service, metadata_ids, edit } => {
            naming::edited(rows, service, metadata_ids, edit)?
        }
        Command::SetSwitch { entry, value } => naming::switched(rows, entry, value)?,
        Command::Plugin { kind, name, act } => naming::plugin(rows, (*kind, name), act)?,
        Command::SetLabels { network, labels } => return naming::labelled(rows, network, labels.as_ref()),
        Command::Config(edit) | Command::LaterConfig(edit) | Command::ChunkedConfig(edit) => {
            return config::edit(rows, edit);
        }
        Command::Upload(act) => return upload::run(rows, act),
        Command::Piece { place, number, text } => {
            vec![put(pieces::row(place, *number), Row::Text(text.clone()))]
        }
        Command::Namespace { id, act } => return config::namespace(rows, id, act),
        Command::SetQuota { scope, quota } => {
            let key = RowKey::Quota(scope.clone());
            match quota {
                Some(quota) => vec![put(key, Row::Quota(*quota))],
                None => rows.get(&key)?.map(|_| remove(key)).into_iter().collect(),
            }
        }
        Command::TrimHistory(trims) => past::trim(rows, trims)?,
        Command::TrimAudit(trim) => trim.changes(rows)?,
        Command::AppendPast => past::append(rows)?,
        Command::Access(act) => return access::run(rows, act),
        Command::Recorded(recorded) => return audit::run(rows, recorded, Book::Changes),
        Command::Turned(recorded) => return audit::run(rows, recorded, Book::Health),
    };
    Ok((Reply::Done, changes))
}

pub(crate) fn put(key: RowKey, row: Row) -> Change {
    Change { key, row: Some(row) }
}

pub(crate) fn remove(key: RowKey) -> Change {
    Change { key, row: None }
}
