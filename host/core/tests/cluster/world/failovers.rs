//! Random failovers of a database, while members crash, are cut off and lose writes.

use super::databases::Server;
use super::replication::Ids;
use super::{Evaluations, World};

const PORTS: u64 = 3;
/// Number of random changes after the first failover. They take about eight minutes, which outlasts every timer.
const CHANGES: usize = 60;

impl World {
    pub(crate) fn run_failovers(mut self) -> Evaluations {
        let passes_replicas = self.up_to(3) == 0;
        self.start_databases(true, passes_replicas);

        self.disturb_members();
        let former = [Server::ReadOnly, Server::Stopped, Server::Frozen][self.up_to(2) as usize];
        self.set_server(1, former);
        self.disturb_members();
        self.set_server(2, Server::Writable);
        self.disturb_members();
        self.assert_writers_follow(2);

        if former != Server::ReadOnly {
            self.set_server(1, Server::Writable);
            (0..4).for_each(|_| self.disturb_members());
            self.assert_writers_follow(2);
        }

        for _ in 0..CHANGES {
            self.change_a_server();
            self.disturb_members();
        }

        // An operator's choice resolves every conflict.
        self.end_faults();
        let port = 1 + self.up_to(PORTS - 1) as u16;
        self.set_server(port, Server::Writable);
        self.wait(30_000);
        self.choose_server(port);
        self.assert_writers_follow(port);
        self.evaluations
    }

    /// Fails over as tools do, with the accidents that follow. The members may miss any part of it.
    pub(crate) fn run_replication(mut self) -> Evaluations {
        let ids = [Ids::OfServers, Ids::OfHistories][self.up_to(1) as usize];
        let passes_replicas = self.up_to(1) == 0;
        self.start_replication(ids, passes_replicas);
        let mut roles = [1, 2, 3];
        for _ in 0..3 {
            roles.rotate_left(1 + self.up_to(1) as usize);
            let former = self.writers_at(0).unwrap()[0];
            let others = roles.into_iter().filter(|port| *port != former);
            let [successor, replica] = Vec::from_iter(others)[..] else { unreachable!() };
            let is_drained = self.up_to(2) == 0;
            self.enable_server(successor, !is_drained);
            self.disturb_members();
            match self.up_to(3) {
                0 => self.set_server(former, Server::ReadOnly),
                1 => self.set_server(former, Server::Frozen),
                2 => self.crash_server(former),
                // Sentinel demotes it last.
                _ => {}
            }
            self.disturb_members();
            self.detach(successor);
            self.disturb_members();
            self.repoint(replica, successor);
            self.complete_promotion(successor);
            self.disturb_members();
            self.crash_server(former);
            let state = [Server::ReadOnly, Server::Writable][self.up_to(1) as usize];
            self.set_server(former, state);
            self.disturb_members();
            self.end_faults();
            self.wait(25_000);
            self.enable_server(successor, true);
            self.assert_writers_follow(successor);

            self.set_server(former, Server::ReadOnly);
            self.repoint(former, successor);
            self.wait(15_000);
            assert!(self.readers_at(0).is_none_or(|readers| readers == [1, 2, 3]));
        }
        self.evaluations
    }

    fn change_a_server(&mut self) {
        use Server::{Frozen, Locked, ReadOnly, Stopped, Writable};
        let port = 1 + self.up_to(PORTS - 1) as u16;
        let states = [Writable, Writable, Writable, ReadOnly, ReadOnly, Stopped, Frozen, Locked];
        let state = states[self.up_to(states.len() as u64 - 1) as usize];
        self.set_server(port, state);
    }

    /// Causes or ends a fault of the members, and lets some time pass.
    fn disturb_members(&mut self) {
        let node = self.up_to(self.plan.nodes as u64 - 1) as usize;
        match self.up_to(5) {
            0 => self.kill_member(node),
            1 => self.isolate_member(node),
            2 | 3 => self.end_faults(),
            _ => {}
        }
        self.disturb_writes();
        let longest = [500, 5_000, 40_000][self.up_to(2) as usize];
        let pause = self.up_to(longest);
        self.wait(pause);
    }
}
