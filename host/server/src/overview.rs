//! How this node is doing, in one look: for its own API, for metrics, and for other members that are asked about all.
//!
//! It is asked for when something is wrong. So nothing here waits for long, and what does not answer is left out.

use arc_swap::ArcSwap;
use muster_access::Access;
use muster_base::member::Member;
use muster_base::status::NodeStatus;
use muster_cluster::Subject;
use muster_core::naming::Counters;
use muster_raft::{Progress, RaftStatus, Store};
use muster_registry::naming::NamingHandle;
use muster_wasm::{PluginHost, PluginState};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How a node is doing, as its API says it.
pub(crate) const STATUS: Subject = Subject { name: "status", is_old: false };

/// Time for the naming loop to say its numbers.
const NUMBERS_MOST: Duration = Duration::from_secs(2);
/// How long a measurement of the log counts. It reads all of it.
const MEASURED_FOR: Duration = Duration::from_secs(60);

/// What is looked at.
pub(crate) struct Parts {
    /// what the node says of itself
    pub(crate) status: Arc<NodeStatus>,
    /// the durable rows
    pub(crate) store: Store,
    /// Knows which clients fail to authenticate.
    pub(crate) access: Access,
    /// the file that they are in
    pub(crate) data_file: PathBuf,
    /// the numbers of the registry
    pub(crate) naming: NamingHandle,
    /// the plugins
    pub(crate) plugins: PluginHost,
    /// the member list; this node is the first
    pub(crate) members: Arc<ArcSwap<Vec<Member>>>,
}

/// See the module. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Overview(Arc<Inner>);

struct Inner {
    parts: Parts,
    /// the term at the start
    first_term: u64,
    log: Mutex<Measured>,
}

/// The size of the log when it was last looked at.
#[derive(Clone, Copy, Default)]
struct Measured {
    at: Option<Instant>,
    bytes: Option<u64>,
}

/// The durable data of this node and the group they belong to.
pub(crate) struct Durable {
    pub(crate) raft: RaftStatus,
    pub(crate) progress: Progress,
    /// terms that began since the start of this node: each is an election, won or not
    pub(crate) elections: u64,
    /// whether writes are possible; the status of the node says why not
    pub(crate) writable: bool,
    pub(crate) disk: Disk,
}

/// Sizes in bytes; none where they cannot be told.
pub(crate) struct Disk {
    /// the data file, which holds log, rows and snapshot
    pub(crate) file: Option<u64>,
    /// the entries of the log, at most a minute ago
    pub(crate) log: Option<u64>,
    /// what the node may still write where the data file is
    pub(crate) free: Option<u64>,
    /// size of that file system
    pub(crate) total: Option<u64>,
}

impl std::fmt::Debug for Overview {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Overview").finish_non_exhaustive()
    }
}

impl Overview {
    pub(crate) fn new(parts: Parts) -> Self {
        let first_term = parts.store.status().term;
        Self(Arc::new(Inner { parts, first_term, log: Mutex::default() }))
    }

    /// The durable data.
    pub(crate) async fn durable(&self) -> Durable {
        let Parts { status, store, .. } = &self.0.parts;
        let (progress, disk) = tokio::join!(store.progress(), self.disk());
        let raft = store.status();
        Durable {
            elections: raft.term.saturating_sub(self.0.first_term),
            writable: status.writes_possible.failure().is_none(),
            raft,
            progress,
            disk,
        }
    }

    /// The numbers of the registry; none when the naming loop does not get round to it.
    pub(crate) async fn numbers(&self) -> Option<Counters> {
        let asked = self.0.parts.naming.step(|naming, _| naming.counters());
        timeout(NUMBERS_MOST, asked).await.ok()?.ok()
    }

    /// All of it, as the API says it.
    pub(crate) async fn shown(&self) -> Value {
        let (durable, numbers) = tokio::join!(self.durable(), self.numbers());
        let Parts { status, store, plugins, members, .. } = &self.0.parts;
        let mut shown = status.shown();
        let off = plugins.list().into_iter().filter(|info| info.state != PluginState::Ready);
        let members = members.load();
        shown["address"] = members.first().map(|member| member.address.as_str()).into();
        shown["version"] = concat!("muster-", env!("CARGO_PKG_VERSION")).into();
        shown["raft"] = of_raft(&durable, store.group().map(|group| group.to_string()), store.quarantined());
        shown["raft"]["corruption"] = json!(store.corruption());
        shown["disk"] = json!({
            "fileBytes": durable.disk.file, "logBytes": durable.disk.log,
            "freeBytes": durable.disk.free, "totalBytes": durable.disk.total,
        });
        shown["registry"] = numbers.map_or(Value::Null, |numbers| {
            let warned = numbers.warned.iter().map(|(service, count)| (service.to_string(), json!(count)));
            json!({
                "warnings": warned.collect::<serde_json::Map<_, _>>(),
                "services": numbers.services, "instances": numbers.instances,
                "clients": numbers.clients, "subscriptions": numbers.subscriptions,
            })
        });
        shown["access"] = self.0.parts.access.status();
        shown["quarantinedPlugins"] = off.map(|info| info.name).collect();
        shown
    }

    async fn disk(&self) -> Disk {
        let file = &self.0.parts.data_file;
        let size = tokio::fs::metadata(file).await.ok().map(|data| data.len());
        let system = file.parent().and_then(|folder| rustix::fs::statvfs(folder).ok());
        let blocks = |count: u64, size: u64| count.saturating_mul(size);
        Disk {
            file: size,
            log: self.log_bytes().await,
            free: system.as_ref().map(|system| blocks(system.f_bavail, system.f_frsize)),
            total: system.as_ref().map(|system| blocks(system.f_blocks, system.f_frsize)),
        }
    }

    /// Whoever comes while it is being measured gets the former size.
    async fn log_bytes(&self) -> Option<u64> {
        let now = Instant::now();
        {
            let mut log = self.log();
            if log.at.is_some_and(|at| now.duration_since(at) < MEASURED_FOR) {
                return log.bytes;
            }
            log.at = Some(now);
        }
        match self.0.parts.store.log_bytes().await {
            Ok(bytes) => self.log().bytes = Some(bytes),
            Err(error) => tracing::warn!(%error, "the log cannot be measured"),
        }
        self.log().bytes
    }

    fn log(&self) -> MutexGuard<'_, Measured> {
        self.0.log.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn of_raft(durable: &Durable, group: Option<String>, quarantined: u64) -> Value {
    let Durable { raft, progress, elections, .. } = durable;
    json!({
        "id": raft.node_id,
        "group": group,
        "role": raft.role.word(),
        "term": raft.term,
        "elections": elections,
        "leader": raft.leader,
        "members": raft.members,
        "lastLog": raft.last_log,
        "committed": progress.committed,
        "lastApplied": raft.last_applied,
        "snapshot": raft.snapshot_index,
        "majorityAgoMs": progress.majority_ago_ms,
        "lag": progress.lag,
        "quarantined": quarantined,
    })
}
