//! The findings of the rounds of `--follow`, for the command's output and a link's report to the cluster.

use crate::lease::{Lease, shorten};
use crate::left_out::{Cause, LeftOut};
use crate::migration::hides_clients;
use muster_base::clock::Clock;
use muster_base::escape;
use muster_command::{Failure, eprint_line};
use muster_core::Millis;
use muster_core::migration::{LinkFindings, MAX_LISTED_CONFLICTS};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// A warning that has not recurred for this long is forgotten.
const WARNING_MEMORY: Millis = Millis::from_secs(3_600);

/// The two loops, which run independently so that a long read of configurations cannot delay instances.
#[derive(Clone, Copy)]
pub(super) enum Lane {
    Configs,
    Services,
}

/// Why the two sides differ in an item.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Gap {
    /// It should be copied, but cannot be.
    LeftOut,
    /// The rules keep it as it is.
    Difference,
    /// It differs in most migrations, so it is listed but not counted. A lasting warning would hide new ones.
    Expected,
}

struct LaneStatus {
    /// When the running round began, and when the last complete one did.
    started: Instant,
    completed: Option<Instant>,
    /// Why the last round failed.
    failure: Option<String>,
    /// Since when the source has refused the login in every round.
    refused: Option<Instant>,
    /// The items of the running round, and those of the last complete one.
    gathered: BTreeMap<String, Gap>,
    found: BTreeMap<String, Gap>,
}

pub(crate) struct FollowStatus {
    clock: Clock,
    lanes: [LaneStatus; 2],
    /// The number of configurations that were changed on the side that follows. No flag accepts them.
    pub(super) conflicts: usize,
    /// The number of ephemeral instances in the source.
    pub(super) seeds: usize,
    /// The number of its gRPC connections, if it is known.
    pub(super) connections: Option<usize>,
    /// The changes that were copied since the last announcement.
    pub(super) changes: u64,
    /// The items that only Muster has, and that were named since the last announcement.
    leftovers: usize,
    /// When each printed warning last occurred, so that it appears once.
    warnings: BTreeMap<String, Millis>,
    /// The items that the plan left out and no round tries again, by kind and name, and how many of them
    /// no flag accepts.
    planned: BTreeMap<String, String>,
    unaccepted: usize,
    /// The kinds and names of the plan's items that a flag accepts.
    accepted: BTreeSet<String>,
    allows_partial: bool,
    /// Whether the last announcement was "caught up". `None` before the first, and after a failure.
    announced: Option<bool>,
    has_finished_round: bool,
}

impl FollowStatus {
    pub(crate) fn new(left_out: &[LeftOut], allows_partial: bool, is_two_way: bool) -> Self {
        let name = |item: &LeftOut| format!("{} {}", item.kind, item.name);
        let is_accepted = |item: &&LeftOut| allows_partial && item.cause != Cause::Failed;
        let lasting = || left_out.iter().filter(|item| !item.is_retried(is_two_way));
        let lane = |_| LaneStatus {
            started: Instant::now(),
            completed: None,
            failure: None,
            refused: None,
            gathered: BTreeMap::new(),
            found: BTreeMap::new(),
        };
        Self {
            clock: Clock::system(),
            lanes: std::array::from_fn(lane),
            conflicts: 0,
            seeds: 0,
            connections: None,
            changes: 0,
            leftovers: 0,
            warnings: BTreeMap::new(),
            planned: lasting().map(|item| (name(item), item.to_string())).collect(),
            unaccepted: lasting().filter(|item| !is_accepted(item)).count(),
            accepted: left_out.iter().filter(is_accepted).map(name).collect(),
            allows_partial,
            announced: None,
            has_finished_round: false,
        }
    }

    pub(super) fn warn(&mut self, warning: String) {
        let line = format!("muster: {}", escape::line(&warning));
        if self.warnings.insert(warning, self.clock.now()).is_none() {
            eprint_line(&line);
        }
    }

    /// Names an item that only Muster has. It does not make the copy incomplete.
    pub(super) fn add_leftover(&mut self, item: String) {
        self.leftovers += usize::from(!self.warnings.contains_key(&item));
        self.warn(item);
    }

    /// Adds an item to the running round, unless the plan lists it. Its text begins with its kind and name.
    pub(super) fn add(&mut self, lane: Lane, item: String, gap: Gap) {
        let names = || item.match_indices([' ', ':']).map(|(end, _)| &item[..end]);
        if !names().any(|name| self.planned.contains_key(name)) {
            let is_accepted = names().any(|name| self.accepted.contains(name));
            let gap = if is_accepted { Gap::Difference } else { gap };
            self.lanes[lane as usize].gathered.insert(item.clone(), gap);
        }
        self.warn(item);
    }

    pub(super) fn start_round(&mut self, lane: Lane) {
        self.lanes[lane as usize].started = Instant::now();
    }

    /// Returns for how long the source has refused the login.
    pub(super) fn track_refusal(&mut self, lane: Lane, is_refused: bool) -> Duration {
        let since = &mut self.lanes[lane as usize].refused;
        *since = is_refused.then(|| since.unwrap_or_else(Instant::now));
        since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    pub(super) fn end_round(&mut self, lane: Lane, failure: Option<String>) {
        let status = &mut self.lanes[lane as usize];
        let now = self.clock.now();
        let gathered = std::mem::take(&mut status.gathered);
        match &failure {
            None => (status.found, status.completed) = (gathered, Some(status.started)),
            Some(reason) if failure != status.failure => {
                let what = ["configurations and users", "services"][lane as usize];
                eprint_line(&escape::line(&format!("muster: cannot follow {what}: {reason}; retrying")));
                self.announced = None;
            }
            Some(_) => {}
        }
        status.failure = failure;
        self.warnings.retain(|_, last| now.since(*last) < WARNING_MEMORY);
    }

    fn items(&self, gap: Gap) -> impl Iterator<Item = &String> {
        self.lanes
            .iter()
            .flat_map(|lane| &lane.found)
            .filter_map(move |(item, found)| (*found == gap).then_some(item))
    }

    /// Updates the link's report.
    /// Once both lanes have completed a round, returns when the earlier one began, and the findings.
    pub(super) fn report(&self, lease: &Lease<'_>) -> Option<(Instant, LinkFindings)> {
        let all = || self.items(Gap::LeftOut).chain(self.planned.values()).chain(self.items(Gap::Difference));
        lease.report(|report| {
            report.error = self.lanes.iter().find_map(|lane| lane.failure.as_deref()).map(shorten);
            report.left_out = all().count();
        });
        let started = self.lanes[0].completed.min(self.lanes[1].completed)?;
        let mut items: Vec<_> = all().chain(self.items(Gap::Expected)).collect();
        // Commands look for these kinds, so they must not be cut off.
        items.sort_by_key(|item| (!hides_clients(item), !item.contains(LinkFindings::EXPORT_FAILED)));
        let differences = items.into_iter().take(MAX_LISTED_CONFLICTS).map(|item| shorten(item)).collect();
        Some((started, LinkFindings { seeds: self.seeds, connections: self.connections, differences }))
    }

    /// Describes what is left out, except what the plan lists and a flag accepts.
    fn shortfall(&self, with_later_items: bool) -> Option<String> {
        const MAX_NAMED: usize = 5;
        let items: Vec<_> = self.items(Gap::LeftOut).filter(|_| with_later_items).collect();
        let mut parts: Vec<_> =
            items.iter().take(MAX_NAMED).map(|item| escape::line(item).to_string()).collect();
        if items.len() > MAX_NAMED {
            parts.push(format!("{} more in the warnings", items.len() - MAX_NAMED));
        }
        if self.conflicts > 0 {
            parts.push(format!("conflicts: {} (see `muster migration status`)", self.conflicts));
        }
        if self.unaccepted > 0 {
            parts.push(format!("items of the first copy: {} (see the plan)", self.unaccepted));
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    /// Returns the line that describes the state if both lanes are current, and it has changed.
    pub(super) fn announcement(&mut self, is_text: bool, is_two_way: bool) -> Option<String> {
        let shortfall = self.shortfall(true);
        let verdict = Some(shortfall.is_none());
        let is_current = self.lanes.iter().all(|lane| lane.completed.is_some() && lane.failure.is_none());
        if !is_current || (self.announced == verdict && self.changes == 0 && self.leftovers == 0) {
            return None;
        }
        let changes = std::mem::take(&mut self.changes);
        self.announced = verdict;
        self.has_finished_round = true;
        let (mut text, mut event) = match shortfall {
            None => (
                format!("caught up; changes copied: {changes}"),
                json!({ "event": "caught-up", "changes": changes, "twoWay": is_two_way }),
            ),
            Some(items) => (
                format!("incomplete; changes copied: {changes}; left out: {items}"),
                json!({ "event": "incomplete", "changes": changes, "leftOut": items }),
            ),
        };
        if let leftovers @ 1.. = std::mem::take(&mut self.leftovers) {
            text = format!("{text}; only on Muster: {leftovers}");
            event["onlyOnMuster"] = json!(leftovers);
        }
        Some(if is_text { text } else { event.to_string() })
    }

    /// Returns the result of the command when it stops.
    pub(crate) fn outcome(&self) -> Result<(), Failure> {
        match self.shortfall(!self.allows_partial) {
            Some(items) => Err(Failure::Failed(format!("the import is incomplete; left out: {items}"))),
            None if self.has_finished_round => Ok(()),
            None => Err(Failure::failed("stopped before it had caught up")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::{Kind, Label};
    use muster_core::migration::import::ImportStatus;

    #[test]
    fn item_of_the_first_copy_is_forgotten_once_a_round_has_copied_it() {
        for (kind, allows_partial, is_two_way, expected) in [
            (Kind::Config, false, true, [true, false]),
            (Kind::Config, true, true, [false, false]),
            (Kind::Config, false, false, [true, true]),
            (Kind::User, false, false, [true, false]),
            (Kind::History, false, true, [true, true]),
        ] {
            let label = Label { kind, namespace: String::new(), name: "a".into() };
            let left_out = [LeftOut::refused(label.clone(), &ImportStatus::Refused.into(), "it is refused")];
            let mut status = FollowStatus::new(&left_out, allows_partial, is_two_way);
            status.add(Lane::Configs, format!("{label} is not copied"), Gap::LeftOut);
            let is_incomplete = [(); 2].map(|()| {
                status.end_round(Lane::Configs, None);
                status.shortfall(true).is_some()
            });
            assert_eq!(is_incomplete, expected, "{label} {allows_partial} {is_two_way}");
        }
    }
}
