//! The standings that follow from the replication, and the cases in which the record moves.

use super::Standing::{Follower, Inherited, Outsider, Promoted, Recorded};
use super::{PrimaryRecord, RecordedServer, ServerRecord, Standing, address_of};
use crate::base::time::Millis;
use crate::verdicts::roles::Role;
use std::collections::BTreeMap;

/// Maximum length of a chain of replicas. A longer one is taken for a ring.
const MAX_HOPS: usize = 16;

type Server<'a> = (&'a String, &'a ServerRecord);

fn is_replica(known: &ServerRecord) -> bool {
    known.role() == Some(Role::Replica)
}

impl PrimaryRecord {
    /// Makes the changes that follow from the latest observations. The record moves at most once.
    pub(super) fn settle(&mut self, at: Millis, is_declared: bool) {
        self.resolve_sources();
        if self.is_dormant && !self.wake(is_declared) {
            return;
        }
        // Only a readers' check passes a replica. That service need not contain the primary.
        if self
            .recorded()
            .is_some_and(|one| is_replica(one) && one.observation.is_passing && self.has_left(one))
        {
            self.primary = None;
            self.exclude(|_| true);
        }
        let works = |one: &ServerRecord| one.is_writable() && one.observation.is_passing;
        let has_heir = self.servers.values().any(|one| one.standing == Inherited && works(one));
        self.exclude(|one| {
            one.standing == Inherited && (is_replica(one) || (has_heir && !one.can_take_writes()))
        });
        self.update_standings();
        if let Some(successor) = self.successor().map(|(server, _)| server.clone()) {
            self.hand_over(&successor, at);
        }
        self.awaits_probes &= self.primary.is_none();
    }

    /// Returns whether a server streams from outside the service. Until the readers do too, its source may be
    /// one of them whose promotion has yet to be reported.
    fn has_left(&self, known: &ServerRecord) -> bool {
        let may_be_source = |one: &ServerRecord| {
            one.is_reader && one.upstream.is_none() && one.observation.source != known.observation.source
        };
        known.streams_from_outside() && !self.servers.values().any(may_be_source)
    }

    /// Ends the dormancy, if the service has a replica or declares a single primary. Returns whether it has.
    fn wake(&mut self, is_declared: bool) -> bool {
        let all = || self.servers.values();
        let has_replica = all().any(is_replica) && !all().any(|one| one.observation.is_peer);
        self.is_dormant = !is_declared && (self.awaits_probes || !has_replica);
        if !self.is_dormant && self.primary.is_none() {
            self.exclude(|one| !one.can_take_writes());
            for server in self.select(|one| one.is_writable() && one.observation.is_passing) {
                self.set_standing(&server, Inherited);
            }
        }
        !self.is_dormant
    }

    /// Finds the server that each source names. A source that matches none, or several, names none.
    fn resolve_sources(&mut self) {
        let mut by_id = BTreeMap::<String, Option<String>>::new();
        for (server, known) in &self.servers {
            if let Some(id) = &known.observation.id {
                by_id.entry(id.clone()).and_modify(|one| *one = None).or_insert_with(|| Some(server.clone()));
            }
        }
        for (server, known) in &mut self.servers {
            let source = known.observation.source.as_ref();
            known.upstream = source.and_then(|id| by_id.get(id)?.clone()).filter(|other| other != server);
            known.last_source = source.cloned().or(known.last_source.take());
            known.has_outside_source = source.map_or(known.has_outside_source, |id| !by_id.contains_key(id));
            if known.upstream.is_some() && known.upstream != known.last_upstream {
                let had_upstream =
                    std::mem::replace(&mut known.last_upstream, known.upstream.clone()).is_some();
                if had_upstream && known.standing == Follower {
                    self.revision = self.revision.wrapping_add(1);
                    (known.revision, known.standing_revision) = (self.revision, self.revision);
                    known.has_changed_over = true;
                }
            }
        }
    }

    /// Returns the primary from which a server streams, also indirectly, or else the last replica on the way.
    fn origin(&self, known: &ServerRecord) -> Option<Server<'_>> {
        self.sources(known)
            .find(|(_, one)| one.standing == Recorded || one.is_writable() || one.upstream.is_none())
    }

    /// Returns the source of a server, the source of that one, and so on.
    fn sources(&self, known: &ServerRecord) -> impl Iterator<Item = Server<'_>> {
        let upstream = |one: &ServerRecord| self.servers.get_key_value(one.upstream.as_ref()?);
        std::iter::successors(upstream(known), move |(_, one)| upstream(one)).take(MAX_HOPS)
    }

    fn streams_from(&self, known: &ServerRecord, server: &str) -> bool {
        self.origin(known).is_some_and(|(origin, _)| origin == server)
    }

    /// Returns whether the check of a replica knows only its role.
    fn is_blind(&self, known: &ServerRecord) -> bool {
        let seen = &known.observation;
        let may_stream = seen.has_link == Some(true) || !self.has_ids;
        is_replica(known) && seen.id.is_none() && seen.source.is_none() && may_stream
    }

    /// Returns whether every known hop from a follower to the recorded server has a link.
    fn has_link(&self, known: &ServerRecord) -> bool {
        for one in std::iter::once(known).chain(self.sources(known).map(|(_, one)| one)) {
            if one.standing == Recorded || self.is_blind(one) {
                return true;
            }
            if !is_replica(one) || one.observation.source.is_none() || one.observation.has_link == Some(false)
            {
                return false;
            }
            if one.upstream.is_none() {
                // A source outside the service may be a former primary that was deregistered.
                return !(self.has_ids && one.has_outside_source);
            }
        }
        false
    }

    fn next_standing(&self, known: &ServerRecord) -> Standing {
        let origin = self.origin(known).map(|(_, origin)| origin.standing);
        match known.standing {
            Recorded => Recorded,
            Follower if known.is_candidate() => Promoted,
            standing if !is_replica(known) => standing,
            _ if origin == Some(Recorded) || self.is_blind(known) => Follower,
            _ if origin == Some(Outsider) => Outsider,
            standing => standing,
        }
    }

    fn update_standings(&mut self) {
        let Some(recorded) = self.recorded() else { return };
        if recorded.is_writable() {
            self.has_ids = recorded.observation.id.is_some();
        }
        let next = self.servers.iter().map(|(server, known)| (server.clone(), self.next_standing(known)));
        for (server, standing) in next.collect::<Vec<_>>() {
            self.set_standing(&server, standing);
        }
        for server in self.select(|known| known.standing == Follower && self.has_link(known)) {
            self.servers.entry(server).and_modify(|known| known.is_reader = true);
        }
    }

    fn has_working_primary(&self) -> bool {
        self.recorded().is_some_and(|one| one.works_as_primary() && !one.observation.is_stale)
    }

    /// Takes the readers from the followers without a link, once a later probe finds the primary working.
    /// The links of all replicas break when it dies, and their reports may arrive first.
    pub(super) fn review_readers(&mut self, reporter: &str, is_confirmed: bool) {
        let Some(recorded) = self.primary.clone().filter(|_| self.has_working_primary()) else { return };
        let unlinked = self.select(|known| known.is_reader && !self.has_link(known));
        if reporter == recorded.server {
            for server in unlinked.into_iter().filter(|_| is_confirmed) {
                self.servers.entry(server).and_modify(|known| known.is_reader = false);
            }
        } else if unlinked
            .iter()
            .filter_map(|one| self.servers.get(one))
            .any(|one| one.observation.is_passing || one.observation.is_down())
        {
            self.revise(&recorded.server);
        }
    }

    pub(super) fn end_wait(&mut self, server: &str) {
        let has_working_primary = self.has_working_primary();
        let Some(known) = self.servers.get_mut(server) else { return };
        known.has_changed_over = false;
        if known.standing == Promoted && has_working_primary {
            self.set_standing(server, Outsider);
        }
    }

    /// Returns the server that takes the record now.
    fn successor(&self) -> Option<Server<'_>> {
        let Some((RecordedServer { server: name, .. }, recorded)) = self.primary().zip(self.recorded())
        else {
            return self.first_primary().filter(|_| !self.awaits_choice);
        };
        let candidates = || self.servers.iter().filter(|(_, known)| known.is_candidate());
        let promoted = || candidates().filter(|(_, known)| known.standing == Promoted);
        let streaming = || {
            let followers =
                self.servers.values().filter(|one| one.standing == Follower || one.has_changed_over);
            followers.filter(|one| is_replica(one) && one.upstream.is_some())
        };
        let by_demotion =
            || self.origin(recorded).filter(|(_, one)| is_replica(recorded) && one.is_candidate());
        let by_failure = || {
            let first =
                promoted().min_by_key(|(_, one)| (!one.observation.is_passing, one.standing_revision));
            first.filter(|_| !self.has_working_primary())
        };
        let by_replication = || {
            let is_deserted = !streaming().any(|one| self.streams_from(one, name));
            let has_follower =
                |server: &str| streaming().any(|one| one.has_changed_over && self.streams_from(one, server));
            promoted().find(|(server, _)| is_deserted && has_follower(server))
        };
        let by_new_address = || {
            let id = &recorded.observation.id;
            let mut found = candidates().filter(|_| recorded.is_deregistered).filter(|(server, known)| {
                address_of(server) == address_of(name)
                    || (id.is_some() && known.observation.id == *id)
                    || (streaming().next().is_some() && streaming().all(|one| self.streams_from(one, server)))
            });
            found.next().filter(|_| found.next().is_none())
        };
        by_demotion().or_else(by_replication).or_else(by_failure).or_else(by_new_address)
    }

    /// Returns the server that takes an empty record.
    fn first_primary(&self) -> Option<Server<'_>> {
        let mut inherited = self.servers.iter().filter(|(_, known)| known.standing == Inherited);
        if let Some(heir) = inherited.next() {
            // Until its role is known, it may be a replica.
            return (inherited.next().is_none() && !heir.1.observation.lacks_role()).then_some(heir);
        }
        let mut rivals = self.rivals();
        let only = rivals.next().filter(|(_, known)| known.is_candidate() && rivals.next().is_none())?;
        let has_other_source = |one: &ServerRecord| match one.observation.source {
            Some(_) => is_replica(one) && !self.streams_from(one, only.0),
            // Its source may be the real primary, and only down.
            None => {
                let had_other = one.last_upstream.as_ref().is_some_and(|last| last != only.0);
                (one.has_outside_source || had_other) && !one.is_writable()
            }
        };
        (!self.servers.values().any(has_other_source)).then_some(only)
    }

    /// Moves the record. Only the servers that stream from the successor are its followers.
    pub(super) fn hand_over(&mut self, successor: &str, at: Millis) {
        self.servers.retain(|_, known| !known.is_deregistered);
        let is_first = self.primary.is_none();
        self.exclude(|known| !is_first || known.standing != Follower);
        self.servers.values_mut().for_each(|known| known.has_changed_over = false);
        self.primary = Some(RecordedServer { server: successor.to_owned(), since: at });
        self.awaits_probes = false;
        self.set_standing(successor, Recorded);
        self.resolve_sources();
        self.update_standings();
    }
}
