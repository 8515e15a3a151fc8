//! Decides from the replication topology what standing each server has, which replicas get readers, and when
//! the record moves to another primary.
//!
//! # Example topology
//!
//! The examples in this file use these servers. Writes flow along the arrows.
//!
//! ```text
//! A 10.0.0.1 ──┬──> B 10.0.0.2
//!              └──> C 10.0.0.3 ──> D 10.0.0.4        X 10.0.0.9 (writable, no replication)
//! ```
//!
//! A is the *source* of B and C, which *stream* from A. C is a *relay*: D streams from A indirectly.
//!
//! | standing | example | gets |
//! |---|---|---|
//! | `Recorded` | A | writers and readers |
//! | `Replica` | B, C and D, the replicas of A | readers, while every link up to A works |
//! | `Promoted` | B, after becoming writable | nothing, but may take the record |
//! | `Outsider` | X, or A after a failover | nothing |
//! | `Inherited` | A and X, if both had writers before the record | writers, until one is left or chosen |
//!
//! A failover then goes like this:
//!
//! | time | event | record |
//! |---|---|---|
//! | 10:00 | A crashes. | A stays recorded. Writers get nothing; B, C and D keep their readers. |
//! | 10:01 | B is promoted. | B is recorded. A, C and D are outsiders. |
//! | 10:02 | C is repointed to B. | C and D are replicas of B, and get readers again. |
//! | 10:10 | A returns, writable. | A stays an outsider, and is reported as a conflict. |
//!
//! # Where to change what
//!
//! `settle` runs the rules after each report. `next_standing` assigns standings, `successor` has the cases in
//! which the record moves, `first_primary` fills an empty record, and `review_readers` takes readers away.
//! Storing a report and an operator's choice are in `mod.rs`, which also defines the terms. Facts, and the
//! signs of a reinstalled server, are in `server.rs`.

use super::Standing::{Inherited, Outsider, Promoted, Recorded, Replica};
use super::{PrimaryRecord, RecordedServer, ServerRecord, Standing, address_of};
use crate::base::time::Millis;
use crate::verdicts::roles::Role;
use std::collections::BTreeMap;

/// Maximum length of a chain of replicas. A longer chain is taken for a ring, which reaches no primary.
const MAX_HOPS: usize = 16;

/// A server's key and its entry in the record.
type Server<'a> = (&'a String, &'a ServerRecord);

fn is_replica(known: &ServerRecord) -> bool {
    known.role() == Some(Role::Replica)
}

impl PrimaryRecord {
    /// Makes the changes that follow from the latest observations. The record moves at most once per call.
    ///
    /// `at` is the date, and `is_declared` says whether the service has `--single-primary`.
    pub(super) fn settle(&mut self, at: Millis, is_declared: bool) {
        self.resolve_sources();
        if self.is_dormant && !self.wake(is_declared) {
            return;
        }
        // The primary has moved out of the service: for example, A and all its replicas now stream from an
        // unregistered server. Only a readers' check passes a replica, and a readers' service need not
        // contain the primary. So the record is emptied, which gives readers every replica that passes.
        if self
            .recorded()
            .is_some_and(|one| is_replica(one) && one.observation.is_passing && self.has_left(one))
        {
            self.primary = None;
            self.exclude(|_| true);
        }
        // An inherited server loses its standing by becoming a replica, or by failing while another inherited
        // server works. The last inherited server takes the record, in `first_primary`.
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

    /// Returns whether `known` streams from outside the service, and no replica with readers can be its
    /// source.
    ///
    /// An unknown source may be a replica whose promotion has yet to be reported. For example, in a
    /// switchover from A to B, A is probed first and names B's new id, which the record does not have yet. So
    /// the source counts as outside only once each replica with readers has a known upstream or names the
    /// same source.
    fn has_left(&self, known: &ServerRecord) -> bool {
        let may_be_source = |one: &ServerRecord| {
            one.is_reader && one.upstream.is_none() && one.observation.source != known.observation.source
        };
        known.streams_from_outside() && !self.servers.values().any(may_be_source)
    }

    /// Ends the dormancy if the service declares a single primary, or if all servers are probed and there is
    /// a replica. Returns whether the record is awake.
    ///
    /// A replica beside a peer of a multi-primary cluster, such as Galera, does not count: all peers must
    /// keep their writers. The working primaries had writers during the dormancy, so they become `Inherited`.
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

    /// Sets each server's `upstream`, by looking up its reported `source` among the ids of all servers.
    ///
    /// A source that matches no server, or several, gives no upstream. For example, if X reports the same id
    /// as A, the record cannot tell from which of the two B streams.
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
                // A replica was repointed, such as C from A to B. That starts its promotion window, in which
                // the change is evidence for `by_replication` in `successor`.
                if had_upstream && known.standing == Replica {
                    self.revision = self.revision.wrapping_add(1);
                    (known.revision, known.standing_revision) = (self.revision, self.revision);
                    known.has_changed_over = true;
                }
            }
        }
    }

    /// Returns the server at the top of the chain from which `known` streams. For D, that is A.
    ///
    /// The chain ends at the recorded server, at a writable server, or at a server without an upstream: if C
    /// loses its link, the result for D is C. Returns `None` if `known` has no upstream, or in a ring. This
    /// is unrelated to the fact `origin`.
    fn origin(&self, known: &ServerRecord) -> Option<Server<'_>> {
        self.sources(known)
            .find(|(_, one)| one.standing == Recorded || one.is_writable() || one.upstream.is_none())
    }

    /// Returns the upstream of `known`, the upstream of that server, and so on. For D, those are C and A.
    fn sources(&self, known: &ServerRecord) -> impl Iterator<Item = Server<'_>> {
        let upstream = |one: &ServerRecord| self.servers.get_key_value(one.upstream.as_ref()?);
        std::iter::successors(upstream(known), move |(_, one)| upstream(one)).take(MAX_HOPS)
    }

    /// Returns whether the chain from which `known` streams ends at `server`.
    fn streams_from(&self, known: &ServerRecord, server: &str) -> bool {
        self.origin(known).is_some_and(|(origin, _)| origin == server)
    }

    /// Returns whether `known` is a replica whose check cannot see from which server the replica streams.
    ///
    /// Such a replica is assumed to stream from the recorded server. If the check reports ids for the
    /// primary, a missing source may also mean a broken link, so the replica must then report a working link.
    fn is_blind(&self, known: &ServerRecord) -> bool {
        let seen = &known.observation;
        let may_stream = seen.has_link == Some(true) || !self.has_ids;
        is_replica(known) && seen.id.is_none() && seen.source.is_none() && may_stream
    }

    /// Returns whether every known hop from the replica `known` to the recorded server has a working link.
    ///
    /// For example, if C stops applying A's writes, D has no link either, although D is still connected to C.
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
                // A source outside the service may be a former primary that was deregistered, whose data
                // readers must not get.
                return !(self.has_ids && one.has_outside_source);
            }
        }
        false
    }

    /// Returns the standing that follows from a server's role and from the top of its chain.
    fn next_standing(&self, known: &ServerRecord) -> Standing {
        let origin = self.origin(known).map(|(_, origin)| origin.standing);
        match known.standing {
            Recorded => Recorded,
            // Only a replica of the recorded server can be promoted, because only a replica has its data.
            Replica if known.is_candidate() => Promoted,
            // A server that is down or writable keeps its standing: X stays an outsider.
            standing if !is_replica(known) => standing,
            _ if origin == Some(Recorded) || self.is_blind(known) => Replica,
            // For example, B is repointed to X, and no longer gets A's writes.
            _ if origin == Some(Outsider) => Outsider,
            // The link is broken, or the source is unknown or promoted. B must keep its standing when A
            // crashes, or B's promotion would not count.
            standing => standing,
        }
    }

    /// Assigns every server's standing, and gives readers to the recorded server's replicas that have a link.
    ///
    /// Does nothing while the record is empty. This function takes no readers for a broken link;
    /// `review_readers` does.
    fn update_standings(&mut self) {
        let Some(recorded) = self.recorded() else { return };
        if recorded.is_writable() {
            self.has_ids = recorded.observation.id.is_some();
        }
        let next = self.servers.iter().map(|(server, known)| (server.clone(), self.next_standing(known)));
        for (server, standing) in next.collect::<Vec<_>>() {
            self.set_standing(&server, standing);
        }
        for server in self.select(|known| known.standing == Replica && self.has_link(known)) {
            self.servers.entry(server).and_modify(|known| known.is_reader = true);
        }
    }

    /// Returns whether the recorded server takes writes, according to facts that are not stale.
    fn has_working_primary(&self) -> bool {
        self.recorded().is_some_and(|one| one.works_as_primary() && !one.observation.is_stale)
    }

    /// Takes the readers from the replicas without a link, once a later probe finds the primary working.
    ///
    /// The links of all replicas break when the primary dies, and the replicas' reports may arrive first. For
    /// example, A crashes at 10:00:00, B reports a broken link at 10:00:01, and A is reported down at
    /// 10:00:05. B must keep its readers. But if a probe of A that started after B's report passes, only B is
    /// cut off, and B loses its readers.
    ///
    /// `reporter` is the server that the report was about, and `is_confirmed` is the report's field.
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
            // The new revision discards the primary's running probes, which may have seen the primary before
            // the link broke, and makes the probing member probe again at once.
            self.revise(&recorded.server);
        }
    }

    /// Ends the promotion window of `server`: a change of source no longer counts, and neither does a
    /// promotion if the primary still works.
    ///
    /// For example, B is detached for a test at 10:00, and becomes an outsider at 10:05. When A restarts at
    /// 10:20, B does not get the writers.
    pub(super) fn end_wait(&mut self, server: &str) {
        let has_working_primary = self.has_working_primary();
        let Some(known) = self.servers.get_mut(server) else { return };
        known.has_changed_over = false;
        if known.standing == Promoted && has_working_primary {
            self.set_standing(server, Outsider);
        }
    }

    /// Returns the server that takes the record now, or `None` if the record stays as it is.
    ///
    /// The first of these cases that applies decides:
    ///
    /// 1. `by_demotion`: the recorded server is a replica, and streams from a writable server. For example, A
    ///    is repointed to B in a switchover. Even an outsider takes the record in this way.
    /// 2. `by_replication`: a replica has changed over to a promoted server within the promotion window, and
    ///    no replica still streams from the recorded server. For example, B is promoted at 10:00 and C is
    ///    repointed to B at 10:01, while A still accepts writes. A promotion alone may be a test.
    /// 3. `by_failure`: the recorded server fails, is read-only or has stale facts, and a server is promoted.
    ///    Among several, a passing server is preferred, and then the earliest promotion.
    /// 4. `by_new_address`: the recorded server is deregistered, and exactly one writable server has its
    ///    `ip:port` (in another service cluster), its id, or all streaming replicas. For example, A is
    ///    registered anew as 10.0.0.11.
    fn successor(&self) -> Option<Server<'_>> {
        let Some((RecordedServer { server: name, .. }, recorded)) = self.primary().zip(self.recorded())
        else {
            return self.first_primary().filter(|_| !self.awaits_choice);
        };
        let candidates = || self.servers.iter().filter(|(_, known)| known.is_candidate());
        let promoted = || candidates().filter(|(_, known)| known.standing == Promoted);
        let streaming = || {
            let former_replicas =
                self.servers.values().filter(|one| one.standing == Replica || one.has_changed_over);
            former_replicas.filter(|one| is_replica(one) && one.upstream.is_some())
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
            let has_own_replica =
                |server: &str| streaming().any(|one| one.has_changed_over && self.streams_from(one, server));
            promoted().find(|(server, _)| is_deserted && has_own_replica(server))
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

    /// Returns the server that takes an empty record, if there is no doubt about that server.
    ///
    /// While there are inherited servers, the last that remains takes the record. Otherwise the only writable
    /// server does, once all servers are probed, and unless a replica has or had another source. For example,
    /// after a restore, X does not take the record while B streams from a server other than X.
    fn first_primary(&self) -> Option<Server<'_>> {
        let mut inherited = self.servers.iter().filter(|(_, known)| known.standing == Inherited);
        if let Some(heir) = inherited.next() {
            // A server that passes without a role may be a replica, so the record waits for its role.
            return (inherited.next().is_none() && !heir.1.observation.lacks_role()).then_some(heir);
        }
        let mut rivals = self.rivals();
        let only = rivals.next().filter(|(_, known)| known.is_candidate() && rivals.next().is_none())?;
        let has_other_source = |one: &ServerRecord| match one.observation.source {
            Some(_) => is_replica(one) && !self.streams_from(one, only.0),
            // A replica without a link names no source. Its last source may be the real primary, which is
            // only down: if A is down, X is the only writable server, but has never had A's data.
            None => {
                let had_other = one.last_upstream.as_ref().is_some_and(|last| last != only.0);
                (one.has_outside_source || had_other) && !one.is_writable()
            }
        };
        (!self.servers.values().any(has_other_source)).then_some(only)
    }

    /// Moves the record to `successor`, and assigns all standings anew.
    ///
    /// The other servers become outsiders, and only those that stream from `successor` become its replicas
    /// again. For example, when the record moves from A to B, C gets no readers until C is repointed to B: C
    /// does not receive B's writes. If the record was empty, the servers with `Standing::Replica` keep that
    /// standing.
    pub(super) fn hand_over(&mut self, successor: &str, at: Millis) {
        self.servers.retain(|_, known| !known.is_deregistered);
        let is_first = self.primary.is_none();
        self.exclude(|known| !is_first || known.standing != Replica);
        self.servers.values_mut().for_each(|known| known.has_changed_over = false);
        self.primary = Some(RecordedServer { server: successor.to_owned(), since: at });
        self.awaits_probes = false;
        self.set_standing(successor, Recorded);
        self.resolve_sources();
        self.update_standings();
    }
}
