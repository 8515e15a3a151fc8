//! Random failovers of a database, while members crash, are cut off and lose writes.

use super::World;
use super::databases::Server;

const PORTS: u64 = 3;
/// Number of random changes after the first failover. They take about eight minutes, which outlasts every timer.
const CHANGES: usize = 60;

impl World {
    pub(crate) fn run_failovers(mut self) {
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
