//! Scans of all publications, a slice in each step.
//!
//! Publications may change between two slices.
//! Every scan is repeated or backed by a timeout, so it may miss those.

use crate::base::hash::HashSet;
use crate::base::ids::ClientId;
use crate::base::time::Millis;
use crate::cluster::ledger::LedgerEntry;
use crate::cluster::{MemberView, NodeId, PublicationKey, Version};
use crate::naming::ring::Ring;
use crate::naming::{JOB_IN_PROGRESS, MAX_STEP_ITEMS, Naming};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::ControlFlow;

/// Maximum number of entries that one step looks at. Skipping one is far cheaper than handling it.
const MAX_STEP_VISITS: usize = 32 * MAX_STEP_ITEMS;

/// The purpose of a scan.
#[derive(Debug)]
pub(super) enum ScanJob {
    /// Lists the versions in the buckets that differ from those of `peer`.
    ListVersions { peer: NodeId, writer: NodeId, by_bucket: BTreeMap<u8, Vec<(PublicationKey, Version)>> },
    /// Sends `peer` the publications in `buckets` that it lacks.
    SendMissing { peer: NodeId, writer: NodeId, buckets: BTreeSet<u8>, known: HashSet<PublicationKey> },
    /// Notes when the connections of a member that shuts down expire.
    Close { writer: NodeId, until: Millis },
    /// Suspects the connections of a member that has been absent too long.
    SuspectExpired { writer: NodeId },
    /// Suspects the connections of members that are down, where a live client publishes the same instance.
    SuspectDuplicates,
    /// Removes up to `budget` connections that this node, the `writer`, had before its restart.
    RemoveRestarted { writer: NodeId, budget: usize },
    /// Updates which connections are retained.
    ReviewConnections,
    /// Takes over and hands over the HTTP clients whose owner differs from that in the `previous` ring.
    Reassign { previous: Ring },
    /// Forgets the publications that a reload has not confirmed.
    Prune { awaits_clients: bool },
}

impl ScanJob {
    /// Returns whether the job handles this live publication.
    fn selects(&self, view: &MemberView, key: &PublicationKey, entry: &LedgerEntry) -> bool {
        let node = entry.version.node;
        let is_connection = matches!(key.client, ClientId::Connection(_));
        match self {
            Self::ListVersions { writer, by_bucket, .. } => {
                node == *writer && by_bucket.contains_key(&entry.bucket)
            }
            Self::SendMissing { writer, buckets, .. } => node == *writer && buckets.contains(&entry.bucket),
            Self::Close { writer, .. }
            | Self::SuspectExpired { writer }
            | Self::RemoveRestarted { writer, .. } => node == *writer && is_connection,
            Self::SuspectDuplicates => is_connection && !view.is_serving(node),
            Self::ReviewConnections => is_connection,
            Self::Reassign { .. } => !is_connection,
            Self::Prune { .. } => true,
        }
    }

    fn is_repair(&self) -> bool {
        matches!(self, Self::ListVersions { .. } | Self::SendMissing { .. })
    }
}

/// The unfinished scans, each with the last key that it has seen. The first one runs. No round of
/// anti-entropy or of cleanup starts before the previous one has ended, so only changes of the members add to
/// the queue.
#[derive(Debug, Default)]
pub(super) struct Scans(VecDeque<(ScanJob, Option<PublicationKey>)>);

impl Scans {
    pub(super) fn deadline(&self) -> Option<Millis> {
        (!self.0.is_empty()).then_some(JOB_IN_PROGRESS)
    }

    pub(super) fn has_repair(&self) -> bool {
        self.0.iter().any(|(job, _)| job.is_repair())
    }

    pub(super) fn has_reassignment(&self) -> bool {
        self.0.iter().any(|(job, _)| matches!(job, ScanJob::Reassign { .. }))
    }

    /// Returns whether a review of the connections has yet to start.
    pub(super) fn has_queued_review(&self) -> bool {
        self.0.iter().any(|scan| matches!(scan, (ScanJob::ReviewConnections, None)))
    }

    pub(super) fn has_cleanup(&self) -> bool {
        self.0.iter().any(|(job, _)| !job.is_repair())
    }
}

impl Naming {
    /// Queues a scan.
    /// If no other one runs, its first slice is handled at once, which completes it in a small registry.
    pub(super) fn start_scan(&mut self, now: Millis, job: ScanJob) {
        let Some(distro) = &mut self.distro else { return };
        distro.scans.0.push_back((job, None));
        if distro.scans.0.len() == 1 {
            self.continue_scan(now);
        }
    }

    /// Handles the next slice of the first scan.
    pub(super) fn continue_scan(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        let Some((mut job, after)) = distro.scans.0.pop_front() else { return };
        let mut slice = Vec::new();
        let mut last = None;
        for (visits, (key, entry)) in (1..).zip(distro.ledger.entries_after(after.as_ref())) {
            if entry.removed.is_none() && job.selects(&distro.view, key, entry) {
                slice.push((key.clone(), *entry));
            }
            if visits == MAX_STEP_VISITS || slice.len() == MAX_STEP_ITEMS {
                last = Some(key.clone());
                break;
            }
        }
        if self.handle_slice(now, &mut job, slice).is_break() {
            return;
        }
        let Some(distro) = &mut self.distro else { return };
        match job {
            job if last.is_some() => distro.scans.0.push_front((job, last)),
            ScanJob::ListVersions { peer, writer, by_bucket } => {
                self.send_versions(now, peer, writer, by_bucket);
            }
            ScanJob::Prune { awaits_clients } => self.finish_pruning(now, awaits_clients),
            // A load may have started another grace period meanwhile.
            ScanJob::RemoveRestarted { .. } => _ = distro.restart_grace_until.take_if(|until| *until <= now),
            _ => {}
        }
    }

    fn handle_slice(
        &mut self,
        now: Millis,
        job: &mut ScanJob,
        slice: Vec<(PublicationKey, LedgerEntry)>,
    ) -> ControlFlow<()> {
        let Some(distro) = &mut self.distro else { return ControlFlow::Break(()) };
        let keys = || slice.iter().map(|(key, _)| key);
        match job {
            ScanJob::ListVersions { by_bucket, .. } => {
                for (key, entry) in slice {
                    by_bucket.entry(entry.bucket).or_default().push((key, entry.version));
                }
            }
            ScanJob::SendMissing { peer, known, .. } => {
                if !distro.outboxes.contains_key(peer) {
                    return ControlFlow::Break(());
                }
                keys().filter(|key| !known.contains(*key)).for_each(|key| distro.repair(*peer, key.clone()));
            }
            ScanJob::Close { until, .. } => {
                distro.closed.extend(keys().map(|key| (key.clone(), *until)));
                keys().for_each(|key| self.review_records(now, &key.client, &key.service));
            }
            ScanJob::ReviewConnections => {
                for key in keys() {
                    self.announce_retention(now, key);
                    self.review_records(now, &key.client, &key.service);
                }
            }
            ScanJob::Reassign { previous } => self.reassign(now, previous, keys()),
            ScanJob::Prune { awaits_clients } => {
                keys().for_each(|key| *awaits_clients |= self.prune(now, key));
            }
            ScanJob::SuspectExpired { .. } => keys().for_each(|key| self.suspect_expired(now, key)),
            ScanJob::SuspectDuplicates => {
                let mut services: Vec<_> = keys().map(|key| &key.service).collect();
                services.dedup();
                services.into_iter().for_each(|service| self.suspect_duplicates(now, service));
            }
            ScanJob::RemoveRestarted { budget, .. } => {
                for key in keys() {
                    if self.is_remote_or_ended(&key.client) && !self.is_retained(&key.client) {
                        let Some(remaining) = budget.checked_sub(1) else { return ControlFlow::Break(()) };
                        *budget = remaining;
                        self.write_removal(now, key);
                    }
                }
            }
        }
        ControlFlow::Continue(())
    }
}
