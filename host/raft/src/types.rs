//! openraft's type configuration and the payload of log entries.

use muster_core::persist::{Command, MAX_COMMAND_LEVEL, MIN_COMMAND_LEVEL, Reply};
use openraft::async_runtime::WatchReceiver;
use openraft::type_config::alias::WatchReceiverOf;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::fmt;
use std::sync::Arc;
use tokio::sync::watch;

openraft::declare_raft_types!(
    /// Node ids are `u64`, and a node is its address.
    pub(crate) TypeConfig:
        D = CommandBatch,
        R = BatchReplies,
);

pub(crate) type NodeId = u64;
pub(crate) type Node = openraft::BasicNode;
// Spelled out: openraft's aliases are projections, and a `From` for one conflicts with those of other crates.
pub(crate) type LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, NodeId>;
pub(crate) type LogId = openraft::LogId<LeaderId>;
pub(crate) type Vote = openraft::Vote<LeaderId>;
pub(crate) type Membership = openraft::Membership<NodeId, Node>;
pub(crate) type Entry = openraft::Entry<LeaderId, openraft::EntryPayload<CommandBatch, Membership>>;
pub(crate) type StoredMembership = openraft::StoredMembership<LeaderId, Membership>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<LeaderId, Membership>;
pub(crate) type Snapshot = openraft::Snapshot<LeaderId, Membership, SnapshotFile>;
pub(crate) type Metrics = openraft::RaftMetrics<TypeConfig>;
pub(crate) type State = openraft::RaftState<TypeConfig>;
pub(crate) type Fatal = openraft::errors::Fatal<TypeConfig>;

/// The contents of a snapshot.
#[derive(Debug)]
pub(crate) struct SnapshotFile {
    /// Ends with the checksum of the file.
    pub(crate) id: String,
    pub(crate) file: std::fs::File,
}

/// Follows Raft's metrics.
#[derive(Clone)]
pub(crate) struct MetricsWatch(pub(crate) WatchReceiverOf<TypeConfig, Metrics>);

impl MetricsWatch {
    /// Raft cannot publish new metrics while the result is held.
    pub(crate) fn borrow(&self) -> watch::Ref<'_, Metrics> {
        self.0.borrow_watched()
    }

    /// Waits until the metrics meet `condition`, and returns the latest. Fails if Raft ends first.
    pub(crate) async fn wait_for(
        &mut self,
        condition: impl Fn(&Metrics) -> bool,
    ) -> Result<watch::Ref<'_, Metrics>, Fatal> {
        while !condition(&self.0.borrow_and_update()) {
            self.0.changed().await.map_err(|_| Fatal::Stopped)?;
        }
        Ok(self.borrow())
    }
}

/// The commands of one log entry, in order. They share one fsync (group commit; see `proposer`).
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct CommandBatch {
    /// Decoded only when applied, so that any entry can be read and replicated.
    pub(crate) commands: Vec<EncodedCommand>,
}

/// Omits the commands, which may hold secrets.
impl fmt::Display for CommandBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} commands", self.commands.len())
    }
}

/// One reply per command of an entry.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct BatchReplies {
    /// One per command; the error is the reason for quarantining it.
    pub(crate) replies: Vec<Result<Reply, String>>,
}

/// Unwraps an audited command. Returns `None` if only an audit entry is written.
pub(crate) fn inner_command(command: &Command) -> Option<&Command> {
    match command {
        Command::Audited(audited) | Command::AuditedHealth(audited) => audited.command.as_ref(),
        command => Some(command),
    }
}

/// Returns whether `command` can contain a floating-point number.
fn has_floats(command: &Command) -> bool {
    matches!(
        command,
        Command::RegisterInstance { .. }
            | Command::ImportInstance { .. }
            | Command::CreateService { .. }
            | Command::UpdateService { .. }
            | Command::SetOverlay { .. }
            | Command::PatchOverlay { .. }
            | Command::BindCheck { .. }
            | Command::ReplaceUnchanged(_)
    )
}

/// A command as JSON. Cheap to clone.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct EncodedCommand(Arc<RawValue>);

/// Why a command cannot be stored.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EncodeError {
    #[error("{0}")]
    Json(#[from] serde_json::Error),
    #[error("a value cannot be represented in JSON (a number that is not finite?)")]
    NotRoundTrip,
}

/// The serialized names of the commands that the previous release cannot apply.
const NEWEST_COMMANDS: &[&str] = &["DrainHost", "EndHostDrain"];

impl EncodedCommand {
    /// Encodes `command` and checks that it round-trips. JSON has no NaN, and an undecodable entry cannot be
    /// rejected once committed.
    pub(crate) fn new(command: &Command) -> Result<Self, EncodeError> {
        let encoded = Self(serde_json::value::to_raw_value(command)?.into());
        if !inner_command(command).is_some_and(has_floats) {
            // Only strings and integers, which always round-trip and may be large.
            return Ok(encoded);
        }
        match encoded.decode() {
            Ok(decoded) if decoded == *command => Ok(encoded),
            _ => Err(EncodeError::NotRoundTrip),
        }
    }

    pub(crate) fn decode(&self) -> Result<Command, serde_json::Error> {
        serde_json::from_str(self.0.get())
    }

    /// Returns the serialized name of the variant.
    fn kind(&self) -> Option<&str> {
        self.0.get().split('"').nth(1)
    }

    /// Returns the command level that a member needs to apply it.
    /// Does not decode the command, which may be large.
    pub(crate) fn level(&self) -> u32 {
        // No string contains the texts that are searched for, because their quotes would be escaped.
        let command = match self.kind() {
            Some("Recorded") => self.text().split_once(r#","command":{"#).map_or("", |(_, command)| command),
            _ => self.text(),
        };
        let is_new = command.split('"').nth(1).is_some_and(|name| NEWEST_COMMANDS.contains(&name));
        if is_new { MAX_COMMAND_LEVEL } else { MIN_COMMAND_LEVEL }
    }

    /// Returns whether it is sized to fill one page of the log.
    pub(crate) fn fills_a_page(&self) -> bool {
        self.kind() == Some("Upload")
    }

    /// Returns the encoded form.
    pub(crate) fn text(&self) -> &str {
        self.0.get()
    }

    /// Returns the encoded size in bytes.
    pub(crate) fn size(&self) -> usize {
        self.0.get().len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::Millis;
    use muster_core::access::AccessCommand;
    use muster_core::access::audit::{AuditActor, AuditEntry};
    use muster_core::base::ids::ServiceKey;
    use muster_core::model::host_drain::HostDrain;
    use muster_core::model::instance::Instance;
    use muster_core::persist::AuditedCommand;

    fn entry() -> AuditEntry {
        AuditEntry {
            at: Millis(1),
            actor: AuditActor::default(),
            note: "".into(),
            changes: Vec::new(),
            omitted: 0,
        }
    }

    fn register(weight: f64) -> Command {
        let instance = Instance { weight, ephemeral: false, ..Instance::new("10.0.0.5", 3306) };
        Command::RegisterInstance { service: ServiceKey::new("", "", "orders"), instance }
    }

    #[test]
    fn non_finite_number_is_rejected_before_it_reaches_the_log() {
        for weight in [f64::NAN, f64::INFINITY] {
            let audited = AuditedCommand { entry: entry(), command: Some(register(weight)) };
            for command in [register(weight), Command::Audited(Box::new(audited))] {
                assert!(matches!(EncodedCommand::new(&command), Err(EncodeError::NotRoundTrip)));
            }
        }
    }

    #[test]
    fn weight_round_trips_exactly() {
        for weight in [0.1 + 0.2, 1.0 / 3.0, f64::MIN_POSITIVE, 10_000.0] {
            assert_eq!(EncodedCommand::new(&register(weight)).unwrap().decode().unwrap(), register(weight));
        }
    }

    #[test]
    fn commands_of_the_previous_release_need_no_upgraded_cluster() {
        let delete_user = Box::new(AccessCommand::DeleteUser { name: "amy".into() });
        let service = ServiceKey::new("", "", "orders-db");
        let op = muster_core::primary::PrimaryOp::Choose("127.0.0.1:3306:DEFAULT".into());
        let choose_primary = Command::FollowPrimary { service, op, at: Millis(1) };
        for command in [register(1.0), Command::AccessKeepingRoles(delete_user), choose_primary] {
            let audited = AuditedCommand { entry: entry(), command: Some(command.clone()) };
            for command in [command, Command::Audited(Box::new(audited))] {
                assert_eq!(EncodedCommand::new(&command).unwrap().level(), MIN_COMMAND_LEVEL, "{command:?}");
            }
        }
    }

    #[test]
    fn the_newest_commands_need_an_upgraded_cluster() {
        let drain = HostDrain { host: "db-1".into(), namespace: "*".into(), since: Millis(1), user: None };
        for command in [Command::EndHostDrain { id: drain.id() }, Command::DrainHost(Box::new(drain))] {
            let audited = AuditedCommand { entry: entry(), command: Some(command.clone()) };
            for command in [command, Command::Audited(Box::new(audited))] {
                assert_eq!(EncodedCommand::new(&command).unwrap().level(), MAX_COMMAND_LEVEL);
            }
        }
    }

    #[test]
    fn batch_round_trips() {
        let batch = CommandBatch { commands: vec![EncodedCommand::new(&register(1.0)).unwrap()] };
        let read: CommandBatch = serde_json::from_str(&serde_json::to_string(&batch).unwrap()).unwrap();
        assert_eq!(read.commands[0].decode().unwrap(), register(1.0));
    }
}
