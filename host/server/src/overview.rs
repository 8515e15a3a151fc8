//! Collects the status of this node for the API, metrics and other members.
//!
//! It is needed most when something is wrong, so it never waits long and omits what does not respond.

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

/// Requests a member's status.
pub(crate) const STATUS: Subject = Subject { name: "status", is_old: false };

const NUMBERS_MOST: Duration = Duration::from_secs(2);
/// Measuring the log reads all of it, so the result is cached.
const MEASURED_FOR: Duration = Duration::from_secs(60);

pub(crate) struct Parts {
    pub(crate) status: Arc<NodeStatus>,
    pub(crate) store: Store,
    /// Knows which clients fail to authenticate.
    pub(crate) access: Access,
    pub(crate) data_file: PathBuf,
    pub(crate) naming: NamingHandle,
    pub(crate) plugins: PluginHost,
    /// The member list; this node is the first.
    pub(crate) members: Arc<ArcSwap<Vec<Member>>>,
}

/// Cheap to clone.
#[derive(Clone)]
pub(crate) struct Overview(Arc<Inner>);

struct Inner {
    parts: Parts,
    /// The Raft term at startup.
    first_term: u64,
    log: Mutex<Measured>,
}

#[derive(Clone, Copy, Default)]
struct Measured {
    at: Option<Instant>,
    bytes: Option<u64>,
}

/// The state of the store and its Raft group.
pub(crate) struct Durable {
    pub(crate) raft: RaftStatus,
    pub(crate) progress: Progress,
    /// Terms that began since startup.
    pub(crate) elections: u64,
    pub(crate) writable: bool,
    pub(crate) disk: Disk,
}

/// Sizes in bytes; `None` where unknown.
pub(crate) struct Disk {
    /// The data file.
    pub(crate) file: Option<u64>,
    /// The log entries; up to a minute old.
    pub(crate) log: Option<u64>,
    /// Free space on the data file's file system.
    pub(crate) free: Option<u64>,
    /// Size of that file system.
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

    /// Returns the naming statistics, or `None` on a timeout.
    pub(crate) async fn numbers(&self) -> Option<Counters> {
        let asked = self.0.parts.naming.step(|naming, _| naming.counters());
        timeout(NUMBERS_MOST, asked).await.ok()?.ok()
    }

    /// Returns the status as the API shows it.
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

    /// Concurrent callers get the previous size while it is being measured.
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
            Err(error) => tracing::warn!(%error, "failed to measure the Raft log"),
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
