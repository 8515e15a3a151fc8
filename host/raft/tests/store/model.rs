//! Model test: across restarts and power cuts, the store's rows equal the result of applying the commands in
//! memory.
#![allow(clippy::unwrap_used, reason = "a test")]

use crate::support::{Node, options, service};
use muster_core::config::{ConfigEdit, ConfigKey, ConfigOp, HistoryRetention, Md5};
use muster_core::model::instance::Metadata;
use muster_core::model::service::{ClusterSettings, Selector, ServiceMetadata};
use muster_core::persist::{Command, HealthTransition, MemoryRows, MetadataEdit, Reply, Row, RowKey};
use muster_core::{Instance, Millis, Overlay};
use muster_raft::RaftOptions;
use proptest::collection::vec;
use proptest::prelude::*;
use std::path::PathBuf;

#[derive(Clone, Debug)]
enum Step {
    Propose(Command),
    /// Concurrent commands, which share entries.
    Concurrent(Vec<Command>),
    Snapshot,
    /// Reads all rows and a configuration's history.
    Read,
    /// Shuts the store down and reopens it.
    Restart,
    /// Continue from the disk contents of the open store.
    PowerCut,
}

fn name() -> impl Strategy<Value = String> {
    prop_oneof![Just("a"), Just("b"), Just("a\u{0}b")].prop_map(str::to_owned)
}

fn ip() -> impl Strategy<Value = String> {
    prop_oneof![Just("10.0.0.1"), Just("10.0.0.2"), Just("db.local")].prop_map(str::to_owned)
}

fn metadata() -> impl Strategy<Value = Metadata> {
    proptest::collection::btree_map("[a-c]", "\\PC{0,6}", 0..3).prop_map(Metadata::from_iter)
}

fn id() -> impl Strategy<Value = String> {
    ip().prop_map(|ip| format!("{ip}:1:DEFAULT"))
}

fn finite() -> impl Strategy<Value = f64> {
    any::<f64>().prop_filter("JSON has only finite numbers", |number| number.is_finite())
}

fn instances() -> impl Strategy<Value = Command> {
    let transition = (name(), ip(), any::<bool>()).prop_map(|(name, ip, healthy)| HealthTransition {
        service: service(&name),
        address: format!("{ip}:1"),
        healthy,
        failed: Default::default(),
    });
    prop_oneof![
        4 => (name(), ip(), finite(), metadata()).prop_map(|(name, ip, weight, metadata)| {
            let instance =
                Instance { weight, metadata, ephemeral: false, ..Instance::new(&ip, 1) };
            Command::RegisterInstance { service: service(&name), instance }
        }),
        2 => (name(), ip()).prop_map(|(name, ip)| Command::DeregisterInstance {
            service: service(&name),
            address: format!("{ip}:1"),
        }),
        2 => vec(transition, 0..4).prop_map(|transitions| Command::SetHealth { transitions }),
    ]
}

fn services() -> impl Strategy<Value = Command> {
    prop_oneof![
        name().prop_map(|name| Command::CreateService {
            service: service(&name),
            metadata: ServiceMetadata::default(),
        }),
        (name(), any::<bool>(), 0.0f32..1.0, metadata()).prop_map(
            |(name, ephemeral, protect_threshold, metadata)| Command::UpdateService {
                service: service(&name),
                ephemeral,
                protect_threshold,
                metadata,
                selector: Selector::None,
            }
        ),
        name().prop_map(|name| Command::DeleteService { service: service(&name) }),
        (name(), name(), any::<u16>()).prop_map(|(name, cluster, check_port)| Command::UpdateCluster {
            service: service(&name),
            ephemeral: false,
            cluster,
            settings: ClusterSettings { check_port, ..ClusterSettings::default() },
        }),
    ]
}

fn overlays() -> impl Strategy<Value = Command> {
    let overlay = (any::<Option<bool>>(), metadata()).prop_map(|(enabled, metadata)| Overlay {
        enabled,
        metadata,
        ..Overlay::default()
    });
    let edit = prop_oneof![
        metadata().prop_map(MetadataEdit::Put),
        vec("[a-c]", 0..3).prop_map(MetadataEdit::Remove),
    ];
    prop_oneof![
        (name(), id(), proptest::option::of(overlay)).prop_map(|(name, metadata_id, overlay)| {
            Command::SetOverlay { service: service(&name), metadata_id, overlay }
        }),
        (name(), id(), any::<Option<bool>>(), proptest::option::of(finite())).prop_map(
            |(name, metadata_id, enabled, weight)| Command::PatchOverlay {
                service: service(&name),
                metadata_id,
                enabled,
                weight,
                metadata: None,
            }
        ),
        (name(), vec(id(), 0..3), edit).prop_map(|(name, metadata_ids, edit)| Command::BatchMetadata {
            service: service(&name),
            metadata_ids,
            edit,
        }),
    ]
}

fn switches() -> impl Strategy<Value = Command> {
    (0u32..9)
        .prop_map(|times| Command::SetSwitch { entry: "healthCheckTimes".into(), value: times.to_string() })
}

/// The history limit fits only a few contents.
fn configurations() -> impl Strategy<Value = Command> {
    let text = prop_oneof!["[a-c]{0,9}", "x{3000}"];
    let op = prop_oneof![
        3 => text.prop_map(|text| {
            let (md5, metadata) = (Md5([u8::try_from(text.len() % 256).unwrap_or_default(); 16]), Box::default());
            ConfigOp::Publish { content: text, md5, metadata, gray: None, expected_md5: None }
        }),
        1 => Just(ConfigOp::Remove { gray: None }),
    ];
    (name(), op).prop_map(|(name, op)| {
        let retention = HistoryRetention { since: Millis(0), max_bytes: 4_000 };
        let edit = ConfigEdit {
            terms: Default::default(),
            key: configuration(&name),
            op,
            at: Millis(1),
            user: None,
            ip: "127.0.0.1".into(),
            retention,
        };
        edit.command()
    })
}

/// Returns publications of one configuration, 1 ms apart, with a history retention of 30 ms.
fn series(bytes: usize, count: u64) -> Vec<Command> {
    let publish = |at| {
        let (text, md5, metadata) = ("x".repeat(bytes), Md5([0; 16]), Box::default());
        let op = ConfigOp::Publish { content: text, md5, metadata, gray: None, expected_md5: None };
        let retention = HistoryRetention { since: at - Millis(30), max_bytes: 4_000 };
        ConfigEdit {
            key: configuration("a"),
            op,
            at,
            user: None,
            ip: "".into(),
            retention,
            terms: Default::default(),
        }
        .command()
    };
    (0..count).map(Millis).map(publish).collect()
}

fn configuration(name: &str) -> ConfigKey {
    ConfigKey::new("", "G", name)
}

fn command() -> impl Strategy<Value = Command> {
    prop_oneof![4 => instances(), 2 => services(), 2 => overlays(), 1 => switches(), 4 => configurations()]
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        12 => command().prop_map(Step::Propose),
        3 => vec(command(), 1..20).prop_map(Step::Concurrent),
        1 => Just(Step::Propose(Command::EnableHistoryAppend)),
        1 => (0..100_usize, 1..40_u64).prop_map(|(bytes, count)| Step::Concurrent(series(bytes, count))),
        1 => Just(Step::Snapshot),
        2 => Just(Step::Read),
        1 => Just(Step::Restart),
        2 => Just(Step::PowerCut),
    ]
}

struct ModelRun {
    directory: tempfile::TempDir,
    /// Number of files; each power cut continues in a copy.
    file_count: u32,
    node: Node,
    model: MemoryRows,
    /// The same commands, with all history records stored by name.
    unappended: MemoryRows,
}

impl ModelRun {
    async fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let node = Node::open(Self::options(directory.path().join("0.redb"))).await;
        Self {
            directory,
            file_count: 0,
            node,
            model: MemoryRows::default(),
            unappended: MemoryRows::default(),
        }
    }

    fn options(path: PathBuf) -> RaftOptions {
        RaftOptions { snapshot_after: 15, keep_entries: 4, ..options(&path) }
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join(format!("{}.redb", self.file_count))
    }

    async fn assert_reads(&self) {
        for (key, row) in &self.model.0 {
            assert_eq!(self.node.store.get(key).await.unwrap().as_ref(), Some(row));
        }
        let key = configuration("a");
        let history = self.unappended.0.iter().rev().filter_map(|(row, history)| match (row, history) {
            (RowKey::History(config, number), Row::History(history)) if *config == key => {
                Some((*number, (**history).clone()))
            }
            _ => None,
        });
        let history: Vec<_> = history.collect();
        for (skip, take) in [(0, usize::MAX), (3, 20)] {
            let page = self.node.store.history(&key, skip, take).await.unwrap();
            let expected: Vec<_> = history.iter().skip(skip).take(take).cloned().collect();
            assert_eq!((page.total, page.records), (history.len(), expected));
        }
    }

    fn apply_to_model(&mut self, command: &Command) -> Reply {
        if *command != Command::EnableHistoryAppend {
            self.unappended.run(command);
        }
        self.model.run(command).0
    }

    async fn run_step(mut self, step: Step) -> Self {
        match step {
            Step::Propose(command) => {
                let expected = self.apply_to_model(&command);
                assert_eq!(self.node.store.propose(command).await, Ok(expected));
            }
            Step::Concurrent(commands) => {
                // Polled in order, so queued in order.
                let writes = commands.iter().map(|command| self.node.store.propose(command.clone()));
                let responses = futures_util::future::join_all(writes).await;
                for (command, response) in commands.iter().zip(responses) {
                    assert_eq!(response, Ok(self.apply_to_model(command)));
                }
            }
            Step::Snapshot => self.node.store.snapshot_now().await.unwrap(),
            Step::Read => self.assert_reads().await,
            Step::Restart => {
                self.node.shutdown().await;
                let path = self.directory.path().join(format!("{}.redb", self.file_count));
                self.node = Node::open(Self::options(path)).await;
            }
            Step::PowerCut => {
                let old = self.path();
                self.file_count += 1;
                std::fs::copy(old, self.path()).unwrap();
                self.node.shutdown().await;
                let path = self.directory.path().join(format!("{}.redb", self.file_count));
                self.node = Node::open(Self::options(path)).await;
            }
        }
        assert_eq!(*self.node.rows(), self.model.0);
        self
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, max_shrink_iters: 300, ..ProptestConfig::default() })]

    #[test]
    fn rows_equal_the_model_after_any_steps(steps in vec(step(), 1..60)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let mut run = ModelRun::start().await;
            for step in steps {
                run = run.run_step(step).await;
            }
            run.assert_reads().await;
            run.node.shutdown().await;
        });
    }
}
