//! The data of the database servers, and the oracle that judges lists by it. It knows nothing of the record.
//!
//! Every primary takes a write each second, and a replica copies the history of its source.

use super::databases::Server;
use super::exemptions::Exemption;
use super::invariants::Invariant;
use super::{InjectedBug, World};
use std::collections::BTreeMap;

/// Time without faults of the members within which all servers are probed, and the lists follow.
const ROUND: u64 = 20_000;

/// What a check reports besides the role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Ids {
    /// Nothing, as a script does.
    #[default]
    None,
    /// Each server has an id, as in MySQL.
    OfServers,
    /// Each promotion begins an id, which only the primary reports, as in PostgreSQL and Redis.
    OfHistories,
}

#[derive(Clone, Default)]
pub(super) struct Data {
    id: u16,
    timeline: u64,
    /// The timeline before its last promotion.
    origin: u64,
    history: Vec<u64>,
    source: Option<u16>,
    is_paused: bool,
    /// Whether it receives the writes of its source without applying them.
    is_stuck: bool,
    /// Since when its history is no prefix of the primary's.
    diverged_at: Option<u64>,
}

/// The last promotion that a tool has completed.
struct Promotion {
    port: u16,
    at: u64,
    history: Vec<u64>,
}

#[derive(Default)]
pub(super) struct Replication {
    pub(super) ids: Ids,
    data: BTreeMap<u16, Data>,
    writes: u64,
    next_write_at: u64,
    promotion: Option<Promotion>,
    /// When the last fault of the members has ended.
    pub(super) faults_until: u64,
}

impl Replication {
    pub(super) fn data(&mut self, port: u16) -> &mut Data {
        self.data.entry(port).or_insert_with(|| Data { id: port, timeline: port.into(), ..Data::default() })
    }

    fn write(&mut self, port: u16) {
        self.writes += 1;
        let write = self.writes;
        self.data(port).history.push(write);
    }
}

impl World {
    /// Makes a server replicate from another, whose data it gets.
    pub(crate) fn repoint(&mut self, port: u16, source: u16) {
        self.trace(format_args!("server {port} follows {source}"));
        let data = self.databases.replication.data(port);
        (data.source, data.is_paused) = (Some(source), false);
        if self.databases.writers.latest_port() == Some(port) {
            self.databases.writers.chosen.insert(source);
        }
    }

    /// Stops the replication of a server, and keeps its channel.
    pub(crate) fn pause_replica(&mut self, port: u16) {
        self.databases.replication.data(port).is_paused = true;
    }

    /// Lets a replica go on receiving, but not applying.
    pub(crate) fn stop_applier(&mut self, port: u16) {
        self.databases.replication.data(port).is_stuck = true;
    }

    /// Starts a server without data, and with a new id.
    pub(crate) fn reinstall_server(&mut self, port: u16, state: Server) {
        let id = 1_000 + port;
        *self.databases.replication.data(port) = Data { id, timeline: id.into(), ..Data::default() };
        self.set_server(port, state);
    }

    /// Ends the replication of a server, and makes it writable.
    pub(crate) fn detach(&mut self, port: u16) {
        let replication = &mut self.databases.replication;
        replication.write(port);
        let timeline = 100 + replication.writes;
        let data = replication.data(port);
        (data.source, data.origin, data.timeline) = (None, data.timeline, timeline);
        self.set_server(port, Server::Writable);
    }

    /// Ends a failover: from now on, only this server has the right data.
    pub(crate) fn complete_promotion(&mut self, port: u16) {
        let replication = &mut self.databases.replication;
        let history = replication.data(port).history.clone();
        replication.promotion = Some(Promotion { port, at: self.now, history });
    }

    /// Stops a primary after a write that no replica has got.
    pub(crate) fn crash_server(&mut self, port: u16) {
        self.set_server(port, Server::Stopped);
        self.databases.replication.write(port);
    }

    /// Gives the data and the id of a server to another address.
    pub(crate) fn move_server(&mut self, port: u16, new_port: u16) {
        let replication = &mut self.databases.replication;
        let data = replication.data(port).clone();
        replication.data.insert(new_port, data);
        for data in replication.data.values_mut().filter(|data| data.source == Some(port)) {
            data.source = Some(new_port);
        }
    }

    /// Returns the server from which `port` streams now.
    fn stream_of(&self, port: u16) -> Option<u16> {
        let runs =
            |port: &u16| self.databases.servers.get(port).is_some_and(|state| *state != Server::Stopped);
        let data =
            self.databases.replication.data.get(&port).filter(|data| !data.is_paused && runs(&port))?;
        data.source.filter(runs)
    }

    /// Returns the facts about replication that a check reports of a server that responds.
    pub(super) fn replication_facts(&self, port: u16, is_writable: bool) -> Vec<(&'static str, String)> {
        let Replication { ids, data, .. } = &self.databases.replication;
        let is_reported = *ids != Ids::None && !self.has_bug(InjectedBug::IgnoresReplication);
        let Some(own) = data.get(&port).filter(|_| is_reported) else { return Vec::new() };
        let name = |number: u64| format!("{number}/");
        let id = |one: &Data| name(if *ids == Ids::OfServers { one.id.into() } else { one.timeline });
        let source = self.stream_of(port).and_then(|source| data.get(&source));
        let has_channel = is_writable && own.source.is_some() && !self.databases.has_two_masters;
        let facts = [
            ("id", (is_writable || *ids == Ids::OfServers).then(|| id(own))),
            ("source", source.map(id)),
            ("origin", (is_writable && *ids == Ids::OfHistories).then(|| name(own.origin))),
            ("installation", (is_writable || *ids == Ids::OfServers).then(|| own.id.to_string())),
            (
                "link",
                own.source.map(|_| if source.is_some() && !own.is_stuck { "up" } else { "down" }.into()),
            ),
            ("channel", has_channel.then(|| "true".into())),
            ("replica-passes", (has_channel && self.databases.passes_replicas).then(|| "true".into())),
        ];
        facts.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }

    /// Lets the primaries write and the replicas copy, and judges the lists.
    pub(super) fn replicate_data(&mut self) {
        if self.databases.replication.ids == Ids::None || self.now < self.databases.replication.next_write_at
        {
            return;
        }
        self.databases.replication.next_write_at = self.now + 1_000;
        for (port, state) in self.databases.servers.clone() {
            let source = self.stream_of(port);
            let replication = &mut self.databases.replication;
            let source = source.filter(|_| !replication.data(port).is_stuck);
            if replication.data(port).source.is_none() && state == Server::Writable {
                replication.write(port);
            } else if let Some(Data { history, timeline, .. }) =
                source.map(|one| replication.data(one).clone())
            {
                let data = replication.data(port);
                (data.history, data.timeline) = (history, timeline);
            }
        }
        self.judge_data();
    }

    fn judge_data(&mut self) {
        let now = self.now;
        let Replication { data, promotion: Some(promotion), .. } = &mut self.databases.replication else {
            return;
        };
        let primary = data[&promotion.port].history.clone();
        for data in data.values_mut() {
            data.diverged_at = (!primary.starts_with(&data.history)).then(|| data.diverged_at.unwrap_or(now));
        }
        let Replication { data, promotion: Some(promotion), faults_until, .. } = &self.databases.replication
        else {
            return;
        };
        if now < promotion.at + ROUND {
            return;
        }
        let cases = [(Exemption::MissedFailover, now < faults_until.saturating_add(ROUND))];
        for node in 0..self.plan.nodes {
            for port in self.writers_at(node).unwrap_or_default() {
                let has_data = data[&port].history.starts_with(&promotion.history);
                self.assert_unless_exempt(Invariant::WritersGetThePromotedData, has_data, &cases, || {
                    format!("node {node} lists {port} instead of {} at {now}", promotion.port)
                });
            }
            for port in self.readers_at(node).unwrap_or_default() {
                let has_left = data[&port].diverged_at.is_some_and(|at| at + ROUND <= now);
                self.assert_unless_exempt(Invariant::ReadersGetThePrimarysData, !has_left, &cases, || {
                    format!("node {node} lists {port} beside {} at {now}", promotion.port)
                });
            }
        }
    }
}
