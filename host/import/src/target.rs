//! Sends entries to the node in batches.

use super::entry::{Entry, Item};
use crate::source::Error;
use futures_util::future::join_all;
use http::StatusCode;
use muster_api::Route;
use muster_api::import::{BatchResults, GetClusterId, ImportBatch};
use muster_api::naming::GetSwitches;
use muster_command::Failure;
use muster_command::node_api::NodeClient;
use muster_command::node_error::{NodeError, RequestFailure};
use muster_core::migration::import::ImportResult;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

const MAX_CONFIG_ITEMS: usize = 500;
/// The node verifies a bcrypt hash for each user.
const MAX_ACCESS_ITEMS: usize = 16;
/// Well below the default of `http.max-body`. A larger item is sent by itself.
const MAX_BATCH_BYTES: u64 = 2 << 20;
/// A batch may need hundreds of commits.
const BATCH_TIMEOUT: Duration = Duration::from_secs(660);

/// A server of the source that hangs must not delay a link's restart until its exported instances expire.
const GUARD_TIMEOUT: Duration = Duration::from_secs(5);

/// The write mode of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Compare,
    Write,
    /// Also replaces conflicting data.
    Overwrite,
}

impl Mode {
    pub(super) fn overwrites(self) -> bool {
        self == Self::Overwrite
    }
}

/// An entry that was sent, with its result.
pub(super) type Sent = (Entry, ImportResult);

/// Collects entries and sends them in order.
pub(super) struct Batcher<'a> {
    server: &'a NodeClient,
    mode: Mode,
    planned: BTreeMap<String, u64>,
    entries: Vec<Entry>,
    bytes: u64,
}

impl<'a> Batcher<'a> {
    pub(super) const fn new(server: &'a NodeClient, mode: Mode) -> Self {
        Self { server, mode, planned: BTreeMap::new(), entries: Vec::new(), bytes: 0 }
    }

    /// Adds an entry. Returns the earlier ones if they had to be sent.
    pub(super) async fn push(&mut self, entry: Entry) -> Result<Vec<Sent>, Failure> {
        let bytes = entry.version().map_or(0, |version| {
            let metadata = &version.metadata;
            version.size
                + (metadata.encrypted_key.len() + metadata.schema.as_deref().map_or(0, str::len)) as u64
        });
        let is_access = entry.id.is_access();
        let is_full = self.entries.len() >= if is_access { MAX_ACCESS_ITEMS } else { MAX_CONFIG_ITEMS }
            || self.bytes + bytes > MAX_BATCH_BYTES
            || self.entries.last().is_some_and(|last| last.id.is_access() != is_access);
        let sent = if is_full { self.flush().await? } else { Vec::new() };
        self.entries.push(entry);
        self.bytes += bytes;
        Ok(sent)
    }

    /// Sends the remaining entries.
    pub(super) async fn flush(&mut self) -> Result<Vec<Sent>, Failure> {
        let entries = std::mem::take(&mut self.entries);
        self.bytes = 0;
        if entries.is_empty() {
            return Ok(Vec::new());
        }
        let dry_run = self.mode == Mode::Compare;
        let overwrite = self.mode.overwrites();
        let mut configs = Vec::new();
        let mut access = Vec::new();
        for entry in &entries {
            match if dry_run { entry.summary() } else { entry.item.clone() } {
                Item::Config(item) => configs.push(json!(item)),
                Item::Access(item) => access.push(json!(item)),
            }
        }
        let batch: ImportBatch =
            ImportBatch { dry_run, overwrite, planned: self.planned.clone(), configs, access };
        let response = self.server.send(&batch, |request| request.with_timeout(BATCH_TIMEOUT)).await?;
        let BatchResults { mut results, planned } = response.data;
        if results.len() != entries.len() {
            return Err(Failure::Failed(format!(
                "{}: unexpected response to an import batch",
                self.server.url
            )));
        }
        if dry_run {
            self.planned = planned;
        }
        for (entry, result) in entries.iter().zip(&mut results) {
            if entry.is_encrypted() && result.code.is_empty() {
                result.code = "encrypted".into();
            }
        }
        Ok(entries.into_iter().zip(results).collect())
    }

    /// Sends `entries` and all remaining ones.
    pub(super) async fn send_all(
        &mut self,
        entries: impl IntoIterator<Item = Entry>,
    ) -> Result<Vec<Sent>, Failure> {
        let mut sent = Vec::new();
        for entry in entries {
            sent.extend(self.push(entry).await?);
        }
        sent.extend(self.flush().await?);
        Ok(sent)
    }
}

/// Returns whether the node has refused the parameters of a request. For a read, that is the item's name.
pub(super) fn is_bad_request(failure: &RequestFailure) -> bool {
    matches!(*failure.error, NodeError::Rejected { status: StatusCode::BAD_REQUEST, .. })
}

/// Returns the id of the cluster to which a node belongs.
pub(super) async fn cluster_id(node: &NodeClient) -> Result<String, Failure> {
    let id = node.call(&GetClusterId {}).await?.data.id;
    id.ok_or_else(|| Failure::Failed(format!("{}: the node has not joined a cluster yet", node.url)))
}

/// Returns the target's switch `healthCheckEnabled`.
pub(super) async fn has_health_checks(node: &NodeClient) -> Result<bool, Failure> {
    Ok(json!(node.call(&GetSwitches {}).await?.data)["healthCheckEnabled"] != false)
}

/// Detects that the source's address leads to the target.
pub(super) struct LoopGuard {
    /// One for each URL. They send no credentials.
    pub sources: Vec<NodeClient>,
    pub target_id: String,
}

impl LoopGuard {
    /// Returns whether the URL at `position` does.
    /// Nacos does not have the route, so any other answer means another server.
    ///
    /// # Errors
    /// Fails if there is no answer. What was just read from there may then be the target's own data.
    pub(super) async fn is_target(&self, position: usize) -> Result<bool, Error> {
        let Some(source) = self.sources.get(position) else { return Ok(false) };
        // A pooled connection would still lead to the server that had the name before.
        let source = source.with_url(source.url.clone());
        match source.send(&GetClusterId {}, |request| request.with_timeout(GUARD_TIMEOUT)).await {
            Ok(identity) => Ok(identity.data.id.as_ref() == Some(&self.target_id)),
            Err(failure) if failure.error.is_unanswered() => Err(Error::Request {
                request: format!("GET {}", GetClusterId::PATH),
                reason: format!(
                    "{}. It must respond, to show that it is not the cluster that --server names",
                    failure.error
                ),
            }),
            Err(_) => Ok(false),
        }
    }

    /// Returns whether any URL is known to lead to the target. Some may be down, and are not read.
    pub(super) async fn has_target(&self) -> bool {
        join_all((0..self.sources.len()).map(|position| self.is_target(position))).await.contains(&Ok(true))
    }
}
