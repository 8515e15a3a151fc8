//! Shared helpers of the store's tests.
#![allow(dead_code, reason = "each test binary uses only some helpers")]

use muster_core::access::audit::{AuditActor, AuditEntry, FieldChange, ResourceChange};
use muster_core::access::{self, ApiKey, AuthPolicy, Permission, RedactedString, User};
use muster_core::checks::check_binding::BindingScope;
use muster_core::config::{
    ConfigEdit, ConfigImport, ConfigKey, ConfigOp, ConfigType, GrayRule, HistoryRetention, Md5, Namespace,
    NamespaceOp, PublishMetadata, Quota, QuotaScope,
};
use muster_core::migration::{ItemRecord, KeyedMd5, LinkFindings, MigrationChange, MigrationSide};
use muster_core::model::host_drain::HostDrain;
use muster_core::model::service::{ClusterSettings, Selector, ServiceMetadata};
use muster_core::persist::{
    AuditedCommand, ChangeCommand, Command, HealthTransition, MemoryRows, MetadataEdit, Row, RowChange,
    RowKey,
};
use muster_core::sites::{Evacuation, EvacuationScope};
use muster_core::verdicts::check_state::{CheckUpdate, Finding};
use muster_core::{ClientId, Instance, Metadata, Millis, Overlay, ServiceKey};
use muster_raft::backup::FileChunk;
use muster_raft::offline::RestoreObserver;
use muster_raft::{CommittedChanges, RaftOptions, Store};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use tokio::sync::mpsc;

/// Restore observer for backups without files.
pub(crate) struct NoFiles;

impl RestoreObserver for NoFiles {
    fn file(&mut self, chunk: &FileChunk) -> io::Result<()> {
        Err(io::Error::other(chunk.name.clone()))
    }

    fn rows(&mut self, _: u64) {}

    fn complete(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(crate) type RowMap = BTreeMap<RowKey, Row>;

/// A store whose change channel is applied to `rows`, as the naming loop would.
pub(crate) struct Node {
    pub(crate) store: Store,
    rows: RowMap,
    committed: mpsc::Receiver<CommittedChanges>,
    last_index: u64,
}

pub(crate) fn options(path: &Path) -> RaftOptions {
    RaftOptions { path: path.to_owned(), address: "127.0.0.1:7848".into(), ..RaftOptions::default() }
}

impl Node {
    pub(crate) async fn open(options: RaftOptions) -> Self {
        let (sender, committed) = mpsc::channel(10_000);
        let (store, initial) = Store::open(options, sender).await.expect("the store opens");
        let mut rows = RowMap::new();
        apply(&mut rows, initial.all().await.expect("its rows can be read"));
        Self { store, rows, committed, last_index: 0 }
    }

    /// Returns the rows as a consumer of the channel sees them.
    pub(crate) fn rows(&mut self) -> &RowMap {
        while let Ok(CommittedChanges { index, changes }) = self.committed.try_recv() {
            assert!(index > self.last_index, "{index} after {}", self.last_index);
            self.last_index = index;
            apply(&mut self.rows, changes);
        }
        &self.rows
    }

    pub(crate) async fn shutdown(self) {
        self.store.shutdown().await.expect("the store shuts down");
    }
}

pub(crate) fn apply(rows: &mut RowMap, changes: Vec<RowChange>) {
    for RowChange { key, row } in changes {
        match row {
            Some(row) => rows.insert(key, row),
            None => rows.remove(&key),
        };
    }
}

pub(crate) fn service(name: &str) -> ServiceKey {
    ServiceKey::new("", "", name)
}

pub(crate) fn register(service_name: &str, ip: &str, port: u16) -> Command {
    let instance = Instance { ephemeral: false, ..Instance::new(ip, port) };
    Command::RegisterInstance { service: service(service_name), instance }
}

/// Returns one command of each kind with every field set, as stored in the fixtures.
pub(crate) fn one_of_each() -> Vec<Command> {
    let orders = || service("orders");
    let metadata =
        || Metadata::from([("zone".to_owned(), "a".to_owned()), ("emoji".into(), "é\u{1F600}\"".into())]);
    let id = || "10.0.0.1:3306:DEFAULT".to_owned();
    let instance = Instance {
        weight: 0.1 + 0.2,
        metadata: metadata(),
        id: Some("snow-7".into()),
        ephemeral: false,
        cluster: "EAST".into(),
        ..Instance::new("10.0.0.2", 3306)
    };
    let settings = ClusterSettings { check_port: 9000, ..ClusterSettings::default() };
    let selector =
        Selector::Label { expression: "CONSUMER.label.A=PROVIDER.label.A".into(), labels: vec!["A".into()] };
    let evacuated = |name: &str| EvacuationScope {
        namespace: "dev".into(),
        group: "*".into(),
        services: vec![name.into()],
    };
    let drained = |host: &str| HostDrain {
        host: host.into(),
        namespace: "*".into(),
        since: Millis(9),
        user: Some("dana".into()),
    };
    let migration = |change| Command::Migration { change: Box::new(change), at: Millis(5) };
    let tcp = r#"{"max":5001,"min":501,"factor":0.3333333333333333}"#;
    vec![
        register("orders", "10.0.0.1", 3306),
        Command::RegisterInstance { service: orders(), instance },
        register("orders", "10.0.0.3", 3306),
        Command::DeregisterInstance { service: orders(), address: "10.0.0.3:3306".into() },
        Command::SetHealth {
            transitions: vec![HealthTransition {
                service: orders(),
                address: "10.0.0.1:3306".into(),
                healthy: false,
                failed: Default::default(),
            }],
        },
        Command::CreateService { service: orders(), metadata: ServiceMetadata::default() },
        Command::CreateService { service: service("gone"), metadata: ServiceMetadata::default() },
        Command::UpdateService {
            service: orders(),
            ephemeral: false,
            protect_threshold: 0.7,
            metadata: metadata(),
            selector,
        },
        Command::DeleteService { service: service("gone") },
        Command::UpdateCluster { service: orders(), ephemeral: false, cluster: "EAST".into(), settings },
        Command::SetOverlay {
            service: orders(),
            metadata_id: id(),
            overlay: Some(Overlay {
                enabled: Some(false),
                weight: Some(2.5),
                metadata: metadata(),
                ..Overlay::default()
            }),
        },
        Command::PatchOverlay {
            service: orders(),
            metadata_id: id(),
            enabled: None,
            weight: Some(1.0 / 3.0),
            metadata: None,
        },
        Command::BatchMetadata {
            service: orders(),
            metadata_ids: vec![id(), "10.0.0.2:3306:EAST".into()],
            edit: MetadataEdit::Put(Metadata::from([("batch".into(), "yes".into())])),
        },
        Command::SetSwitch { entry: "healthCheckTimes".into(), value: "7".into() },
        Command::SetSwitch { entry: "tcpHealthParams".into(), value: tcp.into() },
        Command::Namespace {
            id: "dev".into(),
            op: NamespaceOp::Create(Namespace { name: "Entwicklung".into(), description: Some("é".into()) }),
        },
        publish("a: 1\r\n", None),
        publish("a: 2\u{1F600}\n", None),
        publish("a: beta", GrayRule::beta("127.0.0.1,127.0.0.2")),
        access(access::AccessCommand::Initialize {
            token_secret: RedactedString("drawn".into()),
            policy: AuthPolicy { login_required: true },
        }),
        access(access::AccessCommand::CreateUser { name: "dana".into(), user: user() }),
        access(access::AccessCommand::CreateUser { name: "lee".into(), user: user() }),
        access(access::AccessCommand::SetPassword {
            name: "dana".into(),
            password: RedactedString("$2b$".into()),
            epoch: u64::MAX,
        }),
        access(access::AccessCommand::AssignRole { role: "readers".into(), user: "dana".into() }),
        access(access::AccessCommand::Grant { role: "readers".into(), permission: permission() }),
        access(access::AccessCommand::DeleteUser { name: "lee".into() }),
        access(access::AccessCommand::CreateKey { name: "ci".into(), key: key() }),
        audited(register("orders", "127.0.0.9", 3306)),
        Command::SetLabels {
            network: "10.1.0.0/16".into(),
            labels: Some([("zone".to_owned(), "é".to_owned())].into()),
        },
        with_transition(Command::SetHealth {
            transitions: vec![HealthTransition {
                service: orders(),
                address: "10.0.0.2:3306".into(),
                healthy: false,
                failed: Default::default(),
            }],
        }),
        Command::SetQuota { scope: QuotaScope::Group("G".into()), quota: Some(QUOTA) },
        Command::SetQuota { scope: QuotaScope::Cluster, quota: Some(QUOTA) },
        Command::SetQuota { scope: QuotaScope::Cluster, quota: None },
        Command::SetFacts { service: orders(), facts: [(id(), metadata())].into() },
        Command::RemoveCluster { service: orders(), cluster: "WEST".into() },
        Command::EnableHistoryAppend,
        publish("a: 3", None),
        edit(ConfigOp::Remove { gray: None }),
        publish("a: 4", None),
        imported(publish("a: imported", GrayRule::beta("127.0.0.3"))),
        migration(MigrationChange::Acquire {
            holder: "link".into(),
            source: "http://127.0.0.1:8848".into(),
            namespaces: vec!["dev".into()],
            writable: MigrationSide::Nacos,
            renewals: None,
        }),
        migration(MigrationChange::Record {
            holder: "link".into(),
            bases: vec![KeyedMd5 { key: ConfigKey::new("dev", "G", "a.yml"), md5: Some(Md5([7; 16])) }],
        }),
        reviewed(edit(ConfigOp::Promote { gray: "beta".into() }), None),
        reviewed(publish("a: approved", None), Some("1")),
        reviewed(edit(ConfigOp::Approve { id: "1".into(), emergency: true }), None),
        reviewed(publish("a: waiting", None), Some("2")),
        proposed("3", vec![publish("a: replaced", None)], None),
        proposed(
            "4",
            vec![publish("a: together", None), edit(ConfigOp::Remove { gray: Some("beta".into()) })],
            Some("3"),
        ),
        Command::RecordItems(Box::new(ItemRecord {
            holder: Some("link".into()),
            bases: [("user ann".into(), Some("copied".into()))].into(),
            findings: Some(LinkFindings {
                seeds: 1,
                connections: None,
                differences: vec!["user bob differs".into()],
            }),
        })),
        Command::ImportInstance {
            service: orders(),
            address: "127.0.0.9:1".into(),
            instance: Some(Box::new(Instance { ephemeral: false, ..Instance::new("127.0.0.9", 1) })),
            overwrite: false,
        },
        Command::ReplaceCheck {
            service: orders(),
            ephemeral: false,
            cluster: "EAST".into(),
            settings: Some(ClusterSettings::default()),
        },
        Command::BindCheck {
            scope: Box::new(BindingScope::of_namespace("dev")),
            check: Some(Box::default()),
            evict: None,
        },
        access(access::AccessCommand::AssignRole { role: "vacant".into(), user: "dana".into() }),
        access(access::AccessCommand::Grant { role: "vacant".into(), permission: permission() }),
        Command::AccessKeepingRoles(Box::new(access::AccessCommand::UnassignRole {
            role: "vacant".into(),
            user: Some("dana".into()),
        })),
        Command::RecordChecks(vec![CheckUpdate {
            service: orders(),
            client: ClientId::address("10.0.0.2", 3306, false),
            position: 0,
            metadata_id: "10.0.0.2:3306:EAST".into(),
            registration: None,
            finding: Finding::Passed { revision: "5f3a.1".into(), has_role: true },
            reason: None,
        }]),
        Command::UpdateService {
            service: service("orders-db"),
            ephemeral: true,
            protect_threshold: 0.0,
            metadata: Metadata::from([("muster.single-primary".into(), "true".into())]),
            selector: Selector::None,
        },
        Command::Primary {
            service: service("orders-db"),
            op: muster_core::persist::legacy::primary::PrimaryOp::Start { passing: vec![id()] },
            at: Millis(5),
        },
        Command::FollowPrimary {
            service: service("orders-db"),
            op: muster_core::primary::PrimaryOp::Reconcile { passing: vec![id()] },
            at: Millis(5),
        },
        Command::Drain { service: orders(), metadata_id: id(), at: Millis(6) },
        Command::EndDrain { service: orders(), metadata_id: id(), at: Millis(6) },
        Command::Drain { service: orders(), metadata_id: id(), at: Millis(7) },
        Command::Evacuate(Box::new(Evacuation {
            scope: evacuated("pay-*"),
            since: Millis(8),
            user: Some("dana".into()),
        })),
        Command::Evacuate(Box::new(Evacuation { scope: evacuated("cart"), since: Millis(8), user: None })),
        Command::EndEvacuation(Box::new(evacuated("cart"))),
        Command::DrainHost(Box::new(drained("127.0.0.8"))),
        Command::DrainHost(Box::new(drained("127.0.0.9"))),
        Command::EndHostDrain { id: drained("127.0.0.9").id() },
        Command::ReplaceUnchanged(Box::new(muster_core::persist::UnchangedRows {
            overlays: vec![muster_core::persist::OverlayReplacement {
                service: orders(),
                metadata_id: "127.0.0.9:9:DEFAULT".into(),
                expected: None,
                new: Some(muster_core::Overlay { weight: Some(0.5), ..Default::default() }),
            }],
            services: vec![(service("absent"), Default::default())],
        })),
    ]
}

fn proposed(id: &str, commands: Vec<Command>, replaces: Option<&str>) -> Command {
    let edits = commands.into_iter().map(|command| match command {
        Command::Config(edit) => *edit,
        _ => unreachable!(),
    });
    let (edits, replaces) = (edits.collect(), replaces.into_iter().map(Into::into).collect());
    Command::ConfigChange(Box::new(ChangeCommand::Propose {
        id: id.into(),
        author_names: vec!["oidc:id".into()],
        edits,
        bytes: 1,
        replaces,
        forget: Vec::new(),
        keeps_bases: false,
    }))
}

const QUOTA: Quota = Quota { quota: 9, max_size: 99, max_aggr_count: 999, max_aggr_size: 9_999 };

fn access(op: access::AccessCommand) -> Command {
    Command::Access(Box::new(op))
}

fn user() -> User {
    User {
        password: RedactedString("$2b$10$".into()),
        epoch: 7,
        roles: ["writers".to_owned()].into(),
        created: Millis(1_800_000_000_000),
    }
}

fn permission() -> Permission {
    Permission::new("dev:*:config/app*", "rw").expect("a permission")
}

fn key() -> ApiKey {
    let (created, expires_at) = (Millis(1_800_000_000_000), Some(Millis(1_900_000_000_000)));
    ApiKey { digest: "00ff".into(), permissions: [permission()].into(), expires_at, created, creator: None }
}

/// Wraps `command` in an audit entry that uses every field.
fn audited(command: Command) -> Command {
    Command::Audited(Box::new(AuditedCommand { entry: entry(), command: Some(command) }))
}

/// Wraps `command` in a health log entry.
fn with_transition(command: Command) -> Command {
    Command::AuditedHealth(Box::new(AuditedCommand { entry: entry(), command: Some(command) }))
}

fn entry() -> AuditEntry {
    let field = FieldChange { name: "weight".into(), before: "1".into(), after: "2".into() };
    AuditEntry {
        at: Millis(1_800_000_000_000),
        actor: AuditActor { name: Some("dana".into()), from: "127.0.0.1".into() },
        note: "by hand".into(),
        changes: vec![ResourceChange {
            resource: "instance".into(),
            existed: false,
            exists: true,
            fields: vec![field],
        }],
        omitted: 3,
    }
}

/// Publishes a configuration with every field used.
fn publish(text: &str, gray: Option<GrayRule>) -> Command {
    let metadata = PublishMetadata {
        kind: Some(ConfigType::Yaml),
        app: Some("shop".into()),
        tags: Some(vec!["a".into(), "b".into()]),
        description: Some("what it is".into()),
        usage: Some("u".into()),
        effect: Some("e".into()),
        schema: Some("s".into()),
        encrypted_key: "key".into(),
        ..PublishMetadata::default()
    };
    let md5 = Md5([text.len().try_into().expect("a short text"); 16]);
    edit(ConfigOp::Publish { content: text.into(), md5, metadata: metadata.into(), gray, expected_md5: None })
}

/// Adds a comment, and makes a publish the proposal with this id.
fn reviewed(command: Command, proposal: Option<&str>) -> Command {
    let Command::Config(mut edit) = command else { unreachable!() };
    edit.terms.comment = Some("why".into());
    edit.terms.proposal =
        proposal.map(|id| Box::new(muster_core::config::NewProposal { id: id.into(), evict: None }));
    edit.command()
}

fn imported(command: Command) -> Command {
    let Command::Config(edit) = command else { unreachable!() };
    Command::ImportConfig(Box::new(ConfigImport::Edit { edit: *edit, created: Millis(1), overwrite: true }))
}

fn edit(op: ConfigOp) -> Command {
    let (at, retention) =
        (Millis(1_800_000_000_000), HistoryRetention { since: Millis(0), max_bytes: u64::MAX });
    let key = ConfigKey::new("dev", "G", "app.yaml");
    Command::Config(Box::new(ConfigEdit {
        terms: Default::default(),
        key,
        op,
        at,
        user: Some("dana".into()),
        ip: "127.0.0.1".into(),
        retention,
    }))
}

/// Applies `commands` to empty rows in memory.
pub(crate) fn model(commands: &[Command]) -> MemoryRows {
    let mut rows = MemoryRows::default();
    for command in commands {
        rows.run(command);
    }
    rows
}
