//! Reloads a member that was away for about as long as tombstones last.
//!
//! The others no longer know what they have removed meanwhile, and would take its old publications for new
//! ones. So it passes on only the *confirmed* ones: those of its own live clients, and those that another
//! member has sent since. It keeps serving its lists while it loads, and then forgets the rest. That is no
//! write, so anti-entropy undoes a mistake.
//!
//! A member that learns that another one ran while it was suspended does as after a restart instead: it is
//! `starting` and serves nothing until it has loaded from that member, and holds back the lists that are
//! empty then.
//!
//! If no member has complete data, clients get a restart hold to return, and all members are asked again.

use super::Distro;
use super::load::{LOAD_TIMEOUT, READ_AHEAD};
use super::scan::ScanJob;
use crate::base::hash::HashSet;
use crate::base::ids::ClientId;
use crate::base::time::Millis;
use crate::cluster::message::LoadPage;
use crate::cluster::{DistroMessage, NodeId, PublicationKey};
use crate::naming::last_contact::{ContactSource, LastContact};
use crate::naming::{Effect, Naming};
use std::collections::{BTreeMap, BTreeSet};

/// Time that a member needs to reconnect and fetch the tombstones before they expire.
const RETURN_MARGIN: Millis = Millis::from_secs(60);
/// Time after a pause in which the node reads what has waited in socket buffers, and notices closed
/// connections. None of that confirms a publication.
const SETTLE_TIME: Millis = Millis::from_secs(3);
/// Time that a returning member gets to learn of its absence. It repeats the syncs of that time.
const NOTICE_TIME: Millis = Millis::from_secs(1);
/// Interval at which a reload looks for a member to ask, or for clients that have returned.
const POLL_INTERVAL: Millis = Millis::from_secs(1);

/// Detects long absences, and tracks the reload after one.
#[derive(Debug, Default)]
pub(super) struct Absence {
    /// The running time of each member minus that of this one. It grows while only this one is paused.
    leads: BTreeMap<NodeId, i64>,
    /// When each member was last heard, and from when its syncs are accepted.
    contacts: BTreeMap<NodeId, (Millis, Millis)>,
    /// The end of the [`SETTLE_TIME`] after the latest pause.
    settled_at: Millis,
    /// The wall-clock time at which the latest reload began.
    handled_until: Millis,
    reload: Option<Reload>,
    /// The value of the last [`Effect::Reloading`].
    is_announced: bool,
}

#[derive(Debug)]
struct Reload {
    settled_at: Millis,
    confirmed: HashSet<PublicationKey>,
    /// The leads before the absence.
    former_leads: BTreeMap<NodeId, i64>,
    /// The members that have run no longer than this one, so that their tombstones have not aged.
    in_step: BTreeSet<NodeId>,
    /// The members that ran while this one was suspended.
    ahead: BTreeSet<NodeId>,
    /// `None` during a scan.
    due: Option<Millis>,
    phase: Phase,
}

#[derive(Debug)]
enum Phase {
    Loading(Round),
    /// Unconfirmed publications are forgotten. This member's own clients have until then to return.
    Pruning(Millis),
}

/// Asks each serving member for its data.
#[derive(Debug, Default)]
struct Round {
    /// The member that is being asked.
    source: Option<NodeId>,
    /// The last key received from it.
    after: Option<PublicationKey>,
    answered: BTreeSet<NodeId>,
    /// When the last round begins; `None` if this is it.
    repeat_at: Option<Millis>,
}

impl Absence {
    pub(super) fn is_reloading(&self) -> bool {
        self.reload.is_some()
    }

    pub(super) fn deadline(&self) -> Option<Millis> {
        self.reload.as_ref()?.due
    }

    pub(super) fn record_pause(&mut self, now: Millis) {
        self.settled_at = now + SETTLE_TIME;
    }

    pub(super) fn confirm(&mut self, key: &PublicationKey) {
        if let Some(reload) = &mut self.reload {
            reload.confirmed.insert(key.clone());
        }
    }

    /// Confirms a live publication that another member has sent, unless the message may be old.
    pub(super) fn confirm_received(&mut self, now: Millis, key: &PublicationKey) {
        if self.reload.as_ref().is_some_and(|reload| now >= reload.settled_at) {
            self.confirm(key);
        }
    }

    pub(super) fn record_removal(&mut self, key: &PublicationKey) {
        if let Some(reload) = &mut self.reload {
            reload.confirmed.remove(key);
        }
    }
}

impl Distro {
    fn longest_safe_absence(&self) -> Millis {
        self.ledger.tombstone_ttl() - RETURN_MARGIN
    }
}

impl Naming {
    /// Reloads if this member, which may have missed writes since the wall-clock time `began`, can no longer
    /// rely on tombstones.
    pub(super) fn reload_after_gap(&mut self, now: Millis, began: Millis) {
        let Some(distro) = &self.distro else { return };
        let length = distro.wall_time(now).since(began.max(distro.absence.handled_until));
        if length >= distro.longest_safe_absence() {
            self.begin_reload(now, length);
        }
    }

    /// Records a message from `member`, and returns whether its syncs are accepted. After a long silence it
    /// is first sent the running time, since it may be repeating syncs from before an unnoticed suspension.
    pub(super) fn record_contact(&mut self, now: Millis, member: NodeId) -> bool {
        let Some(distro) = &mut self.distro else { return true };
        let limit = distro.longest_safe_absence();
        let (heard_at, accepted_from) = distro.absence.contacts.entry(member).or_insert((now, Millis(0)));
        if now.since(std::mem::replace(heard_at, now)) < limit {
            return now >= *accepted_from;
        }
        *accepted_from = now + NOTICE_TIME;
        self.send(member, DistroMessage::Verify { writers: Vec::new(), running_time: Some(now) });
        false
    }

    /// Compares the running time of a member with that of this one. That reveals a suspension which this
    /// machine's clocks have missed, and tells an absence from a clock step or a pause of all members.
    pub(super) fn compare_running_time(&mut self, now: Millis, member: NodeId, theirs: Millis) {
        let Some(distro) = &mut self.distro else { return };
        let lead = theirs.offset_from(now);
        let gain = |former: &i64| Millis(u64::try_from(lead.saturating_sub(*former)).unwrap_or_default());
        let missed = distro.absence.leads.get(&member).map(gain).unwrap_or_default();
        let limit = distro.longest_safe_absence();
        if missed >= limit {
            distro.absence.record_pause(now);
            self.begin_reload(now, missed);
        }
        let Some(Distro { absence, view, .. }) = self.distro.as_deref_mut() else { return };
        // Old messages only make the gain look smaller, so this need not wait for the node to settle.
        if let Some(reload) = &mut absence.reload
            && reload.former_leads.get(&member).is_some_and(|former| gain(former) >= limit)
            && reload.ahead.insert(member)
        {
            reload.phase = Phase::Loading(Round {
                repeat_at: Some(now.max(reload.settled_at) + self.options.restart_hold),
                ..Round::default()
            });
            reload.due = Some(now.max(reload.settled_at));
        }
        if absence.reload.as_ref().is_some_and(|reload| now < reload.settled_at) {
            return;
        }
        absence.leads.retain(|id, _| view.others.contains_key(id));
        absence.contacts.retain(|id, _| view.others.contains_key(id));
        absence.leads.insert(member, lead);
        let Some(reload) = &mut absence.reload else { return };
        if reload.former_leads.get(&member).is_some_and(|former| gain(former) < RETURN_MARGIN) {
            reload.in_step.insert(member);
            if view.others.keys().all(|id| reload.in_step.contains(id)) {
                tracing::info!("ended the reload of ephemeral instances: no other member has run longer");
                absence.reload = None;
            }
        }
    }

    fn begin_reload(&mut self, now: Millis, length: Millis) {
        let Some(distro) = self.distro.as_mut().filter(|distro| !distro.view.others.is_empty()) else {
            return;
        };
        tracing::warn!(
            absent_ms = length.0,
            "this member may have missed removals that the others have forgotten; reloading its ephemeral \
             instances"
        );
        distro.absence.handled_until = distro.wall_time(now);
        let absence = &mut distro.absence;
        let leads = std::mem::take(&mut absence.leads);
        let start = now.max(absence.settled_at);
        let round = Round { repeat_at: Some(start + self.options.restart_hold), ..Round::default() };
        absence.reload = Some(Reload {
            settled_at: absence.settled_at,
            confirmed: HashSet::default(),
            former_leads: absence.reload.take().map_or(leads, |unfinished| unfinished.former_leads),
            in_step: BTreeSet::new(),
            ahead: BTreeSet::new(),
            due: Some(start),
            phase: Phase::Loading(round),
        });
    }

    /// Tells the node whether its lists are known to be outdated, and a member can replace them.
    pub(in crate::naming) fn announce_reload(&mut self) {
        let Some(Distro { absence, view, .. }) = self.distro.as_deref_mut() else { return };
        let is_outdated =
            absence.reload.as_ref().is_some_and(|one| one.ahead.iter().any(|id| view.is_serving(*id)));
        if std::mem::replace(&mut absence.is_announced, is_outdated) != is_outdated {
            self.effects.push(Effect::Reloading(is_outdated));
        }
    }

    fn reload(&self) -> Option<&Reload> {
        self.distro.as_ref()?.absence.reload.as_ref()
    }

    fn reload_mut(&mut self) -> Option<&mut Reload> {
        self.distro.as_mut()?.absence.reload.as_mut()
    }

    /// Returns whether a live publication may be sent to other members.
    pub(super) fn is_confirmed(&self, now: Millis, key: &PublicationKey) -> bool {
        let Some(reload) = self.reload().filter(|reload| !reload.confirmed.contains(key)) else {
            return true;
        };
        let contact = match key.client {
            ClientId::Connection(_) => Some(now),
            ClientId::Address { .. } => {
                self.registry.find(&key.client, &key.service).map(|one| one.beat.at())
            }
        };
        contact.is_some_and(|at| at >= reload.settled_at) && self.is_alive_locally(now, key)
    }

    pub(super) fn reload_due(&mut self, now: Millis) {
        let Some(Distro { absence, view, .. }) = self.distro.as_deref_mut() else { return };
        let Some(reload) = absence.reload.as_mut().filter(|one| one.due.is_some_and(|due| due <= now)) else {
            return;
        };
        let Phase::Loading(round) = &mut reload.phase else {
            reload.due = None;
            return self.start_scan(now, ScanJob::Prune { awaits_clients: false });
        };
        // A member that has begun to send is asked again. Otherwise, they take turns.
        if round.after.is_none() || !round.source.is_some_and(|id| view.is_serving(id)) {
            let serving = view.others.keys().copied().filter(|id| view.is_serving(*id));
            let remaining = serving.filter(|id| !round.answered.contains(id));
            round.source = remaining.min_by_key(|id| Some(*id) <= round.source);
            round.after = None;
        }
        if let Some(source) = round.source {
            reload.due = Some(now + LOAD_TIMEOUT);
            let request = DistroMessage::load(round.after.clone(), None, 0);
            return self.send(source, request);
        }
        reload.due = Some(now + POLL_INTERVAL);
        match round.repeat_at {
            _ if !self.fitness.has_quorum => round.repeat_at = Some(now + self.options.restart_hold),
            Some(at) if at <= now => *round = Round::default(),
            Some(_) => {}
            None => reload.phase = Phase::Pruning(now),
        }
    }

    /// Continues the reload after a page, whose records are merged in the same step.
    pub(super) fn continue_reload(&mut self, now: Millis, sender: NodeId, page: &LoadPage) {
        let grace_end = now + self.options.reconnect_grace;
        let Some(reload) = self.reload_mut() else { return };
        let Phase::Loading(round) = &mut reload.phase else { return };
        if round.source != Some(sender) || round.after != page.after {
            return;
        }
        round.after.clone_from(&page.next);
        if page.next.is_some() {
            reload.due = Some(now + LOAD_TIMEOUT);
            if !page.is_followed {
                self.send(sender, DistroMessage::load(page.next.clone(), None, READ_AHEAD));
            }
            return;
        }
        round.answered.insert(sender);
        reload.due = Some(now);
        let has_run_throughout = reload.ahead.contains(&sender) && (page.is_settled || page.complete);
        if !has_run_throughout && reload.ahead.remove(&sender) {
            // It has only just started, which its running time does not show.
            reload.former_leads.remove(&sender);
        }
        if has_run_throughout || (page.complete && !reload.ahead.is_empty()) {
            // The clients of this member have had all that time to move.
            reload.phase = Phase::Pruning(now);
            self.hold_end = self.hold_end.max(now + self.options.restart_hold);
        } else if page.complete {
            reload.phase = Phase::Pruning(grace_end);
        }
    }

    /// Forgets a publication that the others lack, or sends it to them if its client is here. Returns whether
    /// it is kept for a client that may still return.
    pub(super) fn prune(&mut self, now: Millis, key: &PublicationKey) -> bool {
        let reload = self.reload().filter(|reload| !reload.confirmed.contains(key));
        let Some(&Phase::Pruning(grace_end)) = reload.map(|reload| &reload.phase) else { return false };
        let is_connection = matches!(key.client, ClientId::Connection(_));
        let is_confirmed = self.is_confirmed(now, key);
        let may_return = self.is_alive_locally(now, key) || (is_connection && self.is_retained(&key.client));
        let Some(distro) = &mut self.distro else { return false };
        if is_confirmed {
            distro.absence.confirm(key);
            distro.outboxes.values_mut().for_each(|outbox| outbox.add(key.clone()));
            // As after an objection, it is not retained if the connection turns out to be closed.
            if is_connection && let Some(publication) = self.registry.publication(&key.client, &key.service) {
                publication.beat = LastContact::new(now, ContactSource::Assumed);
            }
        } else if may_return && now < grace_end {
            return true;
        } else {
            distro.ledger.forget(key);
            distro.retained.remove(key);
            distro.closed.remove(key);
            self.unpublish(now, &key.client, &key.service, false);
            // A provider that knows only this member may still return, so an empty list is held back.
            if let Some(entry) = self.registry.services.get_mut(&key.service) {
                entry.ever_published &= !entry.publications.is_empty();
            }
            if !self.is_local(&key.client) {
                self.drop_empty_client(&key.client);
            }
        }
        false
    }

    /// Ends the reload after a scan, or schedules another scan.
    pub(super) fn finish_pruning(&mut self, now: Millis, awaits_clients: bool) {
        let Some(reload) = self.reload_mut().filter(|reload| reload.due.is_none()) else { return };
        if awaits_clients {
            reload.due = Some(now + POLL_INTERVAL);
        } else if let Some(distro) = &mut self.distro {
            distro.absence.reload = None;
            tracing::info!("reloaded the ephemeral instances");
        }
    }
}
