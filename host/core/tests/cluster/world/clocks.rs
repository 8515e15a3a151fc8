//! The list times of the simulated nodes, and a node that has served lists with a clock that was far ahead.

use super::{ACTIVE_PERIOD, EPOCH, Evaluations, Event, InjectedBug, World};
use muster_core::Millis;
use muster_core::naming::{CLOCK_TOLERANCE, CatchUp, ListTimeFloor, PUSH_DELAY};

/// The lead of each node's date, in thousandths of the largest one.
const CLOCK_LEADS: [u64; 5] = [0, 1_000, 400, 0, 700];
/// The errors of a wrong clock: a minute, a time zone and a year.
const CLOCK_ERRORS: [u64; 3] = [60_000, 8 * 3_600_000, 365 * 86_400_000];
const READ_INTERVAL: u64 = 1_000;
/// The longest time for which the others do not reach the node that is ahead.
const MAX_UNREAD_TIME: u64 = 40_000;

impl World {
    /// Runs with one node whose list time jumps ahead. The others can read it only some time later.
    ///
    /// In all other seeded runs, nodes read no list times, as beside members of an older release.
    pub(crate) fn run_with_wrong_clock(mut self) -> Evaluations {
        let node = self.up_to(self.plan.nodes as u64 - 1) as usize;
        let delay = 20_000 + self.up_to(60_000);
        let error = CLOCK_ERRORS[self.up_to(2) as usize];
        self.schedule(delay, Event::WrongClock { node, error });
        self.run()
    }

    /// Runs with a first node that serves all subscribers with a clock that is hours ahead, and is then lost
    /// for good. Meanwhile that node reaches either no other node, or all but the second.
    pub(crate) fn run_with_lost_clock(mut self, is_isolated: bool) {
        self.add_subscribers();
        self.schedule(0, Event::ReadListTimes);
        self.run_to(20_000);
        if is_isolated {
            self.isolate_member(0);
        } else {
            self.broken_link = Some([0, 1]);
        }
        self.raise_list_time(0, self.list_time(0) + Millis(CLOCK_ERRORS[1]));
        self.gather_subscribers_at(0);
        self.wait(3 * READ_INTERVAL);
        self.kill_member(0);
        self.heal();
        self.run_to(ACTIVE_PERIOD);
    }

    pub(super) fn list_time(&self, node: usize) -> Millis {
        let largest = CLOCK_TOLERANCE.0 - 100;
        let date = Millis(EPOCH + self.now + largest * CLOCK_LEADS[node] / 1_000);
        date.max(self.list_time_floors[node].at(Millis(self.now)))
    }

    pub(super) fn serve_with_wrong_clock(&mut self, node: usize, error: u64) {
        self.raise_list_time(node, self.list_time(node) + Millis(error));
        let unread_time = self.up_to(MAX_UNREAD_TIME);
        self.allow_clock_lag_until(self.now + unread_time + PUSH_DELAY.0);
        self.schedule(unread_time, Event::ReadListTimes);
    }

    pub(super) fn read_list_times(&mut self) {
        if self.has_bug(InjectedBug::KeepsItsOwnListTime) {
            return;
        }
        let readings = Vec::from_iter((0..self.plan.nodes).map(|node| self.latest_time_read_by(node)));
        for (node, latest) in readings.into_iter().enumerate() {
            let Some(latest) = latest else { continue };
            let Some(catch_up) = CatchUp::between(self.list_time(node), latest) else { continue };
            self.raise_list_time(node, latest);
            if catch_up == CatchUp::FollowAndPush && !self.has_bug(InjectedBug::FollowsWithoutPushes) {
                self.step(node, |naming, now| naming.repush(now, |_| true));
            }
        }
        self.schedule(READ_INTERVAL, Event::ReadListTimes);
    }

    /// Returns the latest list time of the running nodes that `node` reaches, or `None` while `node` is down.
    fn latest_time_read_by(&self, node: usize) -> Option<Millis> {
        self.nodes[node].as_ref()?;
        let is_reached = |other: &usize| self.nodes[*other].is_some() && !self.is_cut(node, *other);
        (0..self.plan.nodes).filter(is_reached).map(|other| self.list_time(other)).max()
    }

    fn raise_list_time(&mut self, node: usize, time: Millis) {
        self.list_time_floors[node] = ListTimeFloor::through(Millis(self.now), time);
    }
}
