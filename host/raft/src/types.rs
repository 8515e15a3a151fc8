//! openraft's type configuration and the payload of log entries.

use muster_core::persist::{Command, Reply};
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

/// Returns the level of the [`Command`] variant with this serialized name.
fn level_of(kind: Option<&str>) -> u32 {
    match kind {
        Some("Config" | "Namespace") => 1,
        Some("LaterConfig" | "Piece") => 2,
        Some("Access" | "Recorded") => 3,
        Some("Turned" | "SetLabels" | "SetQuota") => 4,
        Some("AppendPast") => 5,
        Some("SetFacts" | "RemoveCluster") => 7,
        Some("Upload" | "ChunkedConfig" | "TrimHistory" | "TrimAudit") => 6,
        Some("PluginReview" | "ImportConfig") => 7,
        Some("Migration" | "ForgetBases") => 8,
        Some("Reseal" | "RecordItems" | "ImportInstance") => 10,
        Some("ReviewedConfig" | "ImportSecret") => 9,
        Some("ConfigChange") => 10,
        _ => 0,
    }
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

impl EncodedCommand {
    /// Encodes `command` and checks that it round-trips. JSON has no NaN, and an undecodable entry cannot be
    /// rejected once committed.
    pub(crate) fn new(command: &Command) -> Result<Self, EncodeError> {
        let encoded = Self(serde_json::value::to_raw_value(command)?.into());
        if inner_command(command).is_none_or(|command| command.level() > 0) {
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

    /// Returns whether to fall back at once instead of waiting for member reports: a health transition is
    /// then written without its log entry, history in the older layout, and facts after a later check.
    pub(crate) fn is_urgent(&self) -> bool {
        matches!(self.kind(), Some("Turned" | "AppendPast" | "TrimHistory" | "SetFacts"))
    }

    /// Returns the serialized name of the variant.
    fn kind(&self) -> Option<&str> {
        self.0.get().split('"').nth(1)
    }

    /// Returns [`Command::level`] without decoding the command, which may be large.
    pub(crate) fn level(&self) -> u32 {
        let kind = self.kind();
        // No string contains this, because its quotes would be escaped.
        let audited =
            (kind == Some("Recorded")).then(|| self.text().split_once(r#","command":{""#)).flatten();
        // Earlier releases cannot decode these plugin kinds.
        let unwrapped =
            audited.map_or_else(|| self.text().get(2..).unwrap_or_default(), |(_, command)| command);
        if unwrapped.starts_with(r#"Plugin":{"kind":"event-hook""#) {
            return 7;
        }
        let plugin = unwrapped.strip_prefix("PluginReview").or_else(|| unwrapped.strip_prefix("Plugin"));
        if plugin.is_some_and(|fields| fields.starts_with(r#"":{"kind":"config-validator""#)) {
            return 9;
        }
        if plugin.is_some_and(|fields| fields.contains(r#""hasPatterns":true"#)) {
            return 10;
        }
        if unwrapped.starts_with(r#"Access":{"assign-group-role""#) {
            return 9;
        }
        level_of(kind).max(level_of(audited.and_then(|(_, command)| command.split('"').next())))
    }

    /// Returns whether it is sized to fill one page of the log.
    pub(crate) fn fills_a_page(&self) -> bool {
        matches!(self.kind(), Some("Upload" | "Piece"))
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
    use muster_core::audit::{AuditActor, AuditEntry};
    use muster_core::ids::ServiceKey;
    use muster_core::instance::Instance;
    use muster_core::persist::{AuditTrim, AuditedCommand};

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
    fn only_commands_for_newer_plugin_kinds_need_an_upgraded_cluster() {
        use muster_core::plugin::PluginKind;
        for kind in PluginKind::ALL {
            let op = muster_core::rollout::PluginOp::Activate { serial: 1 };
            let plain = Command::Plugin { kind, name: "event-hook".into(), op };
            let level = match kind {
                PluginKind::HealthCheck | PluginKind::MemberLookup | PluginKind::PushFilter => 0,
                PluginKind::EventHook => 7,
                PluginKind::ConfigValidator => 9,
            };
            assert_eq!(plain.level(), level);
            assert_eq!(EncodedCommand::new(&plain).unwrap().level(), plain.level());
            let audited = Command::Audited(Box::new(AuditedCommand { entry: entry(), command: Some(plain) }));
            assert_eq!(EncodedCommand::new(&audited).unwrap().level(), level.max(3));
        }
    }

    #[test]
    fn a_role_for_a_group_needs_members_that_know_groups() {
        let (role, group) = ("r".into(), "oidc-group:dev".into());
        let assign = muster_core::access::AccessCommand::AssignGroupRole { role, group, at: Millis(1) };
        let plain = Command::Access(Box::new(assign));
        let audited =
            Command::Audited(Box::new(AuditedCommand { entry: entry(), command: Some(plain.clone()) }));
        assert_eq!(plain.level(), 9);
        assert_eq!([plain, audited].map(|command| EncodedCommand::new(&command).unwrap().level()), [9, 9]);
    }

    #[test]
    fn level_is_read_without_decoding() {
        use muster_core::config::NamespaceOp;
        let namespace = Command::Namespace { id: "Config".into(), op: NamespaceOp::Delete };
        let piece = Command::Piece { slot: "1".into(), number: 0, text: "x".into() };
        let audited =
            Command::Audited(Box::new(AuditedCommand { entry: entry(), command: Some(register(1.0)) }));
        let audited_health =
            Command::AuditedHealth(Box::new(AuditedCommand { entry: entry(), command: Some(register(1.0)) }));
        let upload = Command::Upload(muster_core::persist::UploadOp::Abort { id: 1 });
        let wrapped =
            Command::Audited(Box::new(AuditedCommand { entry: entry(), command: Some(upload.clone()) }));
        assert_eq!(
            EncodedCommand::new(&wrapped).unwrap().level(),
            6,
            "an audited command has the level of the inner one"
        );
        let bind = |has_patterns| Command::Plugin {
            kind: muster_core::plugin::PluginKind::PushFilter,
            name: "subset".into(),
            op: muster_core::rollout::PluginOp::Bind(muster_core::rollout::FilterBinding {
                scope: Default::default(),
                has_patterns,
                settings: [("hasPatterns".into(), "true".into())].into(),
                on_fault: None,
                timeout: Millis(1),
            }),
        };
        let trim = AuditTrim { log: muster_core::audit::AuditLogKind::Changes, numbers: vec![1], first: 1 };
        assert_eq!(EncodedCommand::new(&Command::TrimAudit(trim)).unwrap().level(), 6);
        for command in [
            register(1.0),
            namespace,
            piece,
            audited,
            audited_health,
            Command::EnableHistoryAppend,
            Command::ConfigChange(Box::new(muster_core::persist::ChangeCommand::Apply(Vec::new()))),
            Command::SetFacts { service: muster_core::ServiceKey::new("", "", "s"), facts: [].into() },
            Command::RemoveCluster {
                service: muster_core::ServiceKey::new("", "", "s"),
                cluster: "A".into(),
            },
            upload,
            Command::TrimHistory(Vec::new()),
            Command::Reseal(muster_core::persist::Reseal::Audit(Vec::new())),
            bind(false),
            bind(true),
            Command::PluginReview {
                kind: muster_core::plugin::PluginKind::HealthCheck,
                name: "ping".into(),
                op: muster_core::rollout::PluginOp::Accept { serial: 1 },
            },
        ] {
            assert_eq!(EncodedCommand::new(&command).unwrap().level(), command.level());
        }
    }

    #[test]
    fn batch_round_trips() {
        let batch = CommandBatch { commands: vec![EncodedCommand::new(&register(1.0)).unwrap()] };
        let read: CommandBatch = serde_json::from_str(&serde_json::to_string(&batch).unwrap()).unwrap();
        assert_eq!(read.commands[0].decode().unwrap(), register(1.0));
    }
}
