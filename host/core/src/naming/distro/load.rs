//! Initial load: a starting node requests all data from one member after another, and serves once it has
//! them.
//!
//! A member vouches for its data only if it is known to be current: not during a [`Gap`], nor for a restart
//! hold after it. It then reports when it last had all data, so the starting node can tell whether its own
//! saved lists are newer.

use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::cluster::fitness::Defect;
use crate::cluster::message::{LoadPage, MAX_INSTANCES, MAX_RECORDS};
use crate::cluster::{DistroMessage, NodeId, PublicationKey};
use crate::naming::{Effect, Naming};
use std::collections::BTreeSet;

/// Time without a response after which the request is repeated, or the next member is tried.
pub const LOAD_TIMEOUT: Millis = Millis::from_secs(3);
/// Maximum repetitions of the request for one page. A starting node may not learn that a member is down.
const MAX_RETRIES: u8 = 9;
/// Number of pages that follow the requested one. A member that takes over the clients of this node is slow
/// to respond, so the time of a load depends on its round trips.
pub(super) const READ_AHEAD: u8 = 7;
/// A shorter interruption is no [`Gap`]. An election after the leader was killed takes less.
const MIN_GAP: Millis = Millis::from_secs(2);

/// Progress of the initial load.
#[derive(Debug)]
pub(super) enum InitialLoad {
    NotStarted,
    Loading {
        from: NodeId,
        /// Members already tried.
        tried: BTreeSet<NodeId>,
        /// The last key received.
        after: Option<PublicationKey>,
        /// Deadline for this member.
        until: Millis,
        /// Repetitions of the current request.
        retries: u8,
    },
    Done {
        tried: BTreeSet<NodeId>,
    },
}

/// A period in which this member was frozen or had no quorum.
/// It may have missed writes, whose members may have stopped before they could repeat them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Gap {
    /// Its start in wall-clock time, which includes pauses.
    began: Millis,
    /// By then the writes have been repeated, or their clients have registered again.
    repaired_at: Millis,
}

impl InitialLoad {
    pub(super) fn is_done(&self) -> bool {
        matches!(self, Self::Done { .. })
    }

    pub(super) fn deadline(&self) -> Option<Millis> {
        match self {
            Self::Loading { until, .. } => Some(*until),
            Self::NotStarted | Self::Done { .. } => None,
        }
    }
}

impl Naming {
    /// Starts the initial load, preferring serving members. [`Effect::Loaded`] follows when one has sent
    /// complete data, or when every member was tried.
    pub fn load(&mut self, now: Millis) {
        if let Some(distro) = &mut self.distro {
            distro.gap = None;
        }
        self.load_from_next(now, BTreeSet::new());
    }

    /// Records that this member has heard nothing from `since` until `now`, and during a further `pause`.
    pub(super) fn record_gap(&mut self, now: Millis, since: Millis, pause: Millis) {
        let length = now.since(since) + pause;
        let Some(distro) = self.distro.as_mut().filter(|_| length >= MIN_GAP) else { return };
        let began = distro.wall_time(now) - length;
        let began =
            distro.gap.filter(|gap| since <= gap.repaired_at).map_or(began, |gap| gap.began.min(began));
        distro.gap = Some(Gap { began, repaired_at: now + self.options.restart_hold });
        if pause >= MIN_GAP {
            distro.absence.record_pause(now);
        }
        if !matches!(distro.load, InitialLoad::NotStarted) {
            self.reload_after_gap(now, began);
        }
    }

    /// Records the time that this member has been without a quorum, unless it still waits for its first.
    pub(in crate::naming) fn record_isolation(&mut self, now: Millis) {
        if let Some(since) = self.no_quorum_since.filter(|_| self.fitness.defect != Some(Defect::Starting)) {
            self.record_gap(now, since, Millis(0));
        }
    }

    /// Continues a load that ended without complete data, if one of the `connected` members was not tried.
    /// They need not be in the view yet.
    pub fn resume_load(&mut self, now: Millis, connected: &[NodeId]) {
        let Some(distro) = self.distro.as_ref().filter(|distro| !distro.is_complete) else { return };
        let InitialLoad::Done { tried } = &distro.load else { return };
        if let Some(from) = connected.iter().find(|id| !tried.contains(id)) {
            self.load_from(now, *from, tried.clone());
        }
    }

    /// Returns whether the initial load has finished, and no last-known instances are being borrowed.
    pub fn is_loaded(&self) -> bool {
        self.distro
            .as_ref()
            .is_none_or(|distro| distro.load.is_done() && distro.borrowing.deadline().is_none())
    }

    /// Returns whether the initial load came from a member that had all data.
    pub(in crate::naming) fn has_loaded_complete_data(&self) -> bool {
        self.distro.as_ref().is_some_and(|distro| distro.is_complete)
    }

    fn load_from_next(&mut self, now: Millis, tried: BTreeSet<NodeId>) {
        let Some(distro) = &mut self.distro else { return };
        let others = || distro.view.others.iter().filter(|(id, _)| !tried.contains(id));
        let next = others().find(|(_, is_serving)| **is_serving).or_else(|| others().next());
        let Some(from) = next.map(|(id, _)| *id) else {
            distro.load = InitialLoad::Done { tried };
            distro.restart_grace_until = Some(now + self.options.reconnect_grace);
            self.effects.push(Effect::Loaded);
            return self.borrow_from_next(now);
        };
        self.load_from(now, from, tried);
    }

    fn load_from(&mut self, now: Millis, from: NodeId, tried: BTreeSet<NodeId>) {
        let Some(distro) = &mut self.distro else { return };
        distro.load =
            InitialLoad::Loading { from, tried, after: None, until: now + LOAD_TIMEOUT, retries: 0 };
        self.send(from, DistroMessage::load(None, None, READ_AHEAD));
    }

    /// Tries the next member after a timeout. A member that still serves is asked again instead, if it has
    /// begun to send or is the last such member: it may only be busy, and without its data this node would
    /// serve partial lists.
    pub(super) fn load_due(&mut self, now: Millis) {
        let Some(distro) = &mut self.distro else { return };
        let InitialLoad::Loading { from, tried, after, until, retries } = &mut distro.load else { return };
        if *until > now {
            return;
        }
        let from = *from;
        tried.insert(from);
        let has_alternative =
            distro.view.others.iter().any(|(id, is_serving)| *is_serving && !tried.contains(id));
        let has_begun = after.is_some();
        let is_best_source = distro.view.is_serving(from) && (has_begun || !has_alternative);
        if is_best_source && *retries < MAX_RETRIES {
            *until = now + LOAD_TIMEOUT;
            *retries += 1;
            // If the first response is only late, two overlapping series of pages would each
            // cause further requests.
            let request = DistroMessage::load(after.clone(), None, 0);
            return self.send(from, request);
        }
        tracing::warn!(member = from.0, "a member did not send its ephemeral instances");
        let tried = std::mem::take(tried);
        self.load_from_next(now, tried);
    }

    /// Sends the page after `after`, and up to `read_ahead` further ones.
    pub(super) fn send_pages(
        &mut self,
        now: Millis,
        to: NodeId,
        mut after: Option<PublicationKey>,
        imported_after: Option<&ServiceKey>,
        read_ahead: u8,
    ) {
        self.record_isolation(now);
        for remaining in (0..=read_ahead.min(READ_AHEAD)).rev() {
            after = self.send_page(now, to, after, imported_after, remaining > 0);
            if after.is_none() {
                return;
            }
        }
    }

    /// Sends a page of all data, and returns its last key if there are more. A node that found no member to
    /// load from counts as complete once its providers have had time to return.
    fn send_page(
        &mut self,
        now: Millis,
        to: NodeId,
        after: Option<PublicationKey>,
        imported_after: Option<&ServiceKey>,
        may_follow: bool,
    ) -> Option<PublicationKey> {
        let awaits_providers = self.awaits_providers(now);
        let distro = self.distro.as_ref()?;
        let mut records = Vec::new();
        let mut weight = 0;
        let mut last = None;
        let keys = distro.ledger.entries_after(after.as_ref()).map(|(key, _)| key);
        let mut keys = keys.take_while(|_| imported_after.is_none()).peekable();
        for key in keys.by_ref().take(MAX_RECORDS) {
            last = Some(key.clone());
            if let Some(record) = self.record_to_send(now, key) {
                weight += record.state.weight();
                records.push(record);
            }
            if weight >= MAX_INSTANCES {
                break;
            }
        }
        let next = keys.peek().is_some().then_some(last).flatten();
        drop(keys);
        let is_settled = distro.load.is_done() && !awaits_providers;
        let had_all = is_settled && !distro.absence.is_reloading();
        let gap = distro.gap.filter(|gap| had_all && now <= gap.repaired_at);
        let behind = gap.map(|gap| distro.wall_time(now).since(gap.began));
        let complete = had_all && gap.is_none();
        let imported =
            next.is_none().then(|| self.registry.last_known.imported.page(now, imported_after)).flatten();
        let is_followed = may_follow && next.is_some();
        let offers_last_known = self.offers_last_known(now);
        let page = LoadPage {
            after,
            records,
            next: next.clone(),
            complete,
            is_settled,
            behind,
            imported,
            is_followed,
            offers_last_known,
            last_known: None,
        };
        self.send(to, DistroMessage::Page(page));
        next
    }

    pub(super) fn receive_page(&mut self, now: Millis, sender: NodeId, page: LoadPage) {
        let LoadPage {
            after: requested,
            records,
            next,
            complete,
            behind,
            imported,
            is_followed,
            offers_last_known,
            ..
        } = page;
        // Late pages are valid too.
        for record in records {
            self.merge(now, sender, record);
        }
        let unfinished = imported.as_ref().filter(|imported| imported.has_more);
        let imported_after =
            unfinished.and_then(|imported| imported.services.last()).map(|last| last.service.clone());
        if !self.is_loaded() {
            imported
                .into_iter()
                .flat_map(|imported| imported.services)
                .for_each(|one| self.restore_imported(now, one));
        }
        let Some(distro) = &mut self.distro else { return };
        let InitialLoad::Loading { from, tried, after, until, retries } = &mut distro.load else { return };
        if *from != sender || *after != requested {
            return;
        }
        if next.is_some() || imported_after.is_some() {
            *after = next.or(requested);
            *until = now + LOAD_TIMEOUT;
            *retries = 0;
            if !is_followed {
                let request = DistroMessage::load(after.clone(), imported_after, READ_AHEAD);
                self.send(sender, request);
            }
            return;
        }
        distro.borrowing.lenders.extend(offers_last_known.then_some(sender));
        tried.insert(sender);
        let mut tried = std::mem::take(tried);
        if complete {
            distro.is_complete = true;
            tried.extend(distro.view.others.keys());
        }
        if let Some(until) = complete.then_some(Millis(u64::MAX)).or(behind.map(|behind| now - behind)) {
            self.supersede_last_known(now, until);
        }
        self.load_from_next(now, tried);
    }
}
