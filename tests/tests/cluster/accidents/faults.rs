//! The accidents, and the cluster that suffers them.

use super::Random;
use super::load::Load;
use muster_tests::clock::{DAY, FakeClock};
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::{Cluster, Config};
use std::cell::Cell;

const SECRET: &str = "Marked-Secret of this cluster";
const KINDS: usize = 7;
const CLOCK_OFFSETS: [i64; 6] = [60, 8 * 3600, 365 * DAY, -60, -8 * 3600, -365 * DAY];

/// One accident. Numbers are members.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// The two have exchanged their addresses, and all names are stale.
    SwappedAddresses(usize, usize),
    /// The clock is off by this many seconds.
    Clock(usize, i64),
    FullDisk(usize),
    /// Packets of the connections that the first opens to the second are dropped.
    OneWayLink(usize, usize),
    OtherSecret(usize),
    OtherSetting(usize),
    Frozen(usize),
}

impl Fault {
    /// Returns one or two faults of different kinds. Consecutive seeds cover every kind.
    pub(super) fn generate(seed: u64, leader: usize) -> Vec<Self> {
        let mut random = Random(seed);
        let first = usize::try_from(seed % KINDS as u64).expect("a small number");
        let mut kinds = vec![first, random.below(KINDS)];
        // A restart would undo a full disk, and a frozen process cannot stop: the order below avoids both.
        kinds.sort_unstable();
        kinds.dedup();
        let fault = |kind| {
            // Relative to the leader, so that a seed hits the same roles in every run.
            let member = (leader + random.below(3)) % 3;
            let other = (member + 1 + random.below(2)) % 3;
            match kind {
                0 => Self::Clock(member, CLOCK_OFFSETS[random.below(CLOCK_OFFSETS.len())]),
                1 => Self::OtherSetting(member),
                2 => Self::OtherSecret(member),
                3 => Self::FullDisk(member),
                4 => Self::SwappedAddresses(member, other),
                5 => Self::OneWayLink(member, other),
                _ => Self::Frozen(member),
            }
        };
        kinds.into_iter().map(fault).collect()
    }
}

/// Three members that require logins, each with a clock of its own.
pub(super) struct Site {
    pub(super) cluster: Cluster,
    clocks: [FakeClock; 3],
}

impl Site {
    pub(super) fn start() -> Self {
        let (clocks, next) = ([(); 3].map(|()| FakeClock::new()), Cell::new(0));
        let cluster = Cluster::start_with(3, |config| {
            // Without probes, lists change only by writes.
            let config = config.text("access", "clients", "login").text("health", "first-delay", "1h");
            clocks[next.replace(next.get() + 1)].apply(config.text("cluster", "secret", SECRET))
        });
        wait_all_up(&cluster);
        Self { cluster, clocks }
    }

    pub(super) fn leader(&self) -> usize {
        wait_for_leader(&self.cluster, 3)
    }

    pub(super) fn inject(&mut self, fault: Fault, load: &Load) {
        match fault {
            Fault::SwappedAddresses(one, other) => self.point_names([(one, other), (other, one)]),
            Fault::Clock(member, seconds) => self.clocks[member].set_offset(seconds),
            Fault::FullDisk(member) => {
                self.cluster.node(member).limit_file_growth(Some(1 << 20));
                load.publish_ballast((member + 1) % 3, 2 << 20);
            }
            Fault::OneWayLink(from, to) => self.cluster.silence(from, to),
            Fault::OtherSecret(member) => {
                self.restart(member, |config| {
                    config.text("cluster", "secret", "Marked-Secret of another cluster")
                });
            }
            Fault::OtherSetting(member) => {
                self.restart(member, |config| config.text("access", "clients", "open"))
            }
            Fault::Frozen(member) => self.cluster.node(member).signal("STOP"),
        }
    }

    /// Only wrong settings need a restart, and only of their member.
    pub(super) fn remove(&mut self, fault: Fault) {
        match fault {
            Fault::SwappedAddresses(one, other) => {
                for from in 0..3 {
                    self.cluster.repoint(from, one, one);
                    self.cluster.repoint(from, other, other);
                }
            }
            Fault::Clock(member, _) => self.clocks[member].set_offset(0),
            Fault::FullDisk(member) => self.cluster.node(member).limit_file_growth(None),
            Fault::OneWayLink(from, _) => self.cluster.heal(from),
            Fault::OtherSecret(member) => {
                self.restart(member, |config| config.text("cluster", "secret", SECRET))
            }
            Fault::OtherSetting(member) => {
                self.restart(member, |config| config.text("access", "clients", "login"))
            }
            Fault::Frozen(member) => self.cluster.node(member).signal("CONT"),
        }
    }

    /// Makes each name lead to another member, and closes the connections of both, as their restart would.
    fn point_names(&self, names: [(usize, usize); 2]) {
        for (name, target) in names {
            (0..3).for_each(|from| self.cluster.repoint(from, name, target));
        }
        for (name, _) in names {
            self.cluster.isolate(name);
            self.cluster.heal(name);
        }
    }

    fn restart(&mut self, member: usize, change: impl FnOnce(Config) -> Config) {
        self.cluster.stop(member);
        self.cluster.revive_with(member, change);
    }
}
