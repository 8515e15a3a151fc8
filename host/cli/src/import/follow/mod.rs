//! `--follow`: copies what changes in the source.
//!
//! Only entries that differ from the previous reading are sent, and never with the right to overwrite. So a source
//! that clients have left cannot undo what they do on Muster. With `--two-way`, `two_way` decides on configurations.

mod configs;
mod instances;
mod services;
mod two_way;

use super::entry::Label;
use super::lease::Lease;
use super::plan::Baseline;
use super::report::reason;
use super::target::LoopGuard;
use crate::node_api::NodeClient;
use crate::{Failure, eprint_line, print_line};
use muster_base::clock::Clock;
use muster_base::escape;
use muster_core::Millis;
use muster_core::import::{ImportResult, ImportStatus};
use muster_import::{Selection, Server};
use serde_json::json;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// A warning that has not recurred for this long is forgotten.
const WARNING_MEMORY: Millis = Millis::from_secs(3_600);
/// Maximum length of the error in a report to the cluster.
const MAX_REPORTED_CHARS: usize = 500;

/// Why a round ended early.
enum Stop {
    /// The source's address leads to the target.
    Repointed,
    Failed(Failure),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// The two loops, which run independently so that a long read of configurations cannot delay seeds.
#[derive(Clone, Copy)]
enum Lane {
    Configs,
    Services,
}

pub(super) struct FollowStatus {
    clock: Clock,
    is_current: [bool; 2],
    /// When the running round of each lane began, and when its last complete one did.
    started: [Instant; 2],
    completed: [Option<Instant>; 2],
    /// The number of configurations that were changed on the side that follows. No flag accepts them.
    conflicts: usize,
    last_failure: [String; 2],
    /// When each printed warning last occurred, so that it appears once.
    warnings: BTreeMap<String, Millis>,
    /// Items left out so far in the current round, per lane.
    gathered: [BTreeSet<String>; 2],
    /// Items left out in the last complete round, per lane.
    left_out: [BTreeSet<String>; 2],
    /// The number of items that the first copy left out, and that no flag accepts.
    first_left_out: usize,
    allows_partial: bool,
    /// Whether the last announcement was "caught up". `None` before the first, and after a failure.
    announced: Option<bool>,
    changes: u64,
    has_finished_round: bool,
}

impl FollowStatus {
    pub(super) fn new(first_left_out: usize, allows_partial: bool) -> Self {
        Self {
            clock: Clock::system(),
            is_current: [false; 2],
            started: [Instant::now(); 2],
            completed: [None; 2],
            conflicts: 0,
            last_failure: Default::default(),
            warnings: BTreeMap::new(),
            gathered: Default::default(),
            left_out: Default::default(),
            first_left_out,
            allows_partial,
            announced: None,
            changes: 0,
            has_finished_round: false,
        }
    }

    /// Describes what is left out, unless that is nothing or accepted.
    fn shortfall(&self) -> Option<String> {
        const MAX_NAMED: usize = 5;
        let items: Vec<_> = self.left_out.iter().flatten().filter(|_| !self.allows_partial).collect();
        let mut parts: Vec<_> =
            items.iter().take(MAX_NAMED).map(|item| escape::line(item).to_string()).collect();
        if items.len() > MAX_NAMED {
            parts.push(format!("{} more in the warnings", items.len() - MAX_NAMED));
        }
        if self.conflicts > 0 {
            parts.push(format!("conflicts: {} (see `muster migration status`)", self.conflicts));
        }
        if self.first_left_out > 0 {
            parts.push(format!("items of the first copy: {} (see the plan)", self.first_left_out));
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }

    /// Returns the result of the command when it stops.
    pub(super) fn outcome(&self) -> Result<(), Failure> {
        match self.shortfall() {
            Some(items) => Err(Failure::Failed(format!("the import is incomplete; left out: {items}"))),
            None if self.has_finished_round => Ok(()),
            None => Err(Failure::failed("stopped before it had caught up")),
        }
    }
}

pub(super) struct Follower<'a> {
    pub server: &'a NodeClient,
    pub source: &'a Server,
    pub guard: &'a LoopGuard,
    pub selection: Selection,
    pub interval: Duration,
    /// Whether the source may be written to.
    pub is_two_way: bool,
    /// Whether secrets may be written to it.
    pub copies_secrets: bool,
    /// Present with `--two-way`.
    pub lease: Option<&'a Lease<'a>>,
    pub is_text: bool,
    pub status: RefCell<FollowStatus>,
}

impl Follower<'_> {
    /// Runs until the source's address leads to the target.
    pub(super) async fn run(&self, Baseline { entries, services, .. }: Baseline) {
        tokio::select! {
            () = self.follow_configs(entries) => {}
            () = self.follow_services(services) => {}
        }
    }

    /// Reports a round and waits for the next. Returns whether to go on.
    async fn finish_round(&self, lane: Lane, outcome: Result<(), Stop>) -> bool {
        match outcome {
            Err(Stop::Repointed) => return false,
            Err(Stop::Failed(failure)) => self.report_round(lane, Some(failure.to_string())),
            Ok(()) => self.report_round(lane, None),
        }
        tokio::time::sleep(self.interval).await;
        self.status.borrow_mut().started[lane as usize] = Instant::now();
        true
    }

    fn report_round(&self, lane: Lane, failure: Option<String>) {
        let (status, index) = (&mut *self.status.borrow_mut(), lane as usize);
        status.is_current[index] = failure.is_none();
        if let Some(reason) = failure.as_ref().filter(|reason| **reason != status.last_failure[index]) {
            let what = ["configurations and users", "services"][index];
            eprint_line(&escape::line(&format!("muster: cannot follow {what}: {reason}; retrying")));
            status.announced = None;
        }
        let (gathered, now) = (std::mem::take(&mut status.gathered[index]), status.clock.now());
        if failure.is_none() {
            status.left_out[index] = gathered;
            status.completed[index] = Some(status.started[index]);
        }
        status.warnings.retain(|_, last| now.since(*last) < WARNING_MEMORY);
        status.last_failure[index] = failure.unwrap_or_default();
        if let Some(lease) = self.lease {
            status.completed[0]
                .min(status.completed[1])
                .into_iter()
                .for_each(|time| lease.report_progress(time));
            let error = status.last_failure.iter().find(|failure| !failure.is_empty());
            let left_out =
                if status.allows_partial { 0 } else { status.left_out.iter().map(BTreeSet::len).sum() };
            lease.report(|report| {
                report.error = error.map(|error| error.chars().take(MAX_REPORTED_CHARS).collect());
                report.left_out = status.first_left_out + left_out;
            });
        }
        let shortfall = status.shortfall();
        let verdict = Some(shortfall.is_none());
        if status.is_current == [true; 2] && (status.announced != verdict || status.changes > 0) {
            let changes = std::mem::take(&mut status.changes);
            (status.announced, status.has_finished_round) = (verdict, true);
            print_line(&match (shortfall, self.is_text) {
                (None, true) => format!("caught up; changes copied: {changes}"),
                (Some(items), true) => format!("incomplete; changes copied: {changes}; left out: {items}"),
                (None, false) => {
                    json!({ "event": "caught-up", "changes": changes, "twoWay": self.is_two_way }).to_string()
                }
                (Some(items), false) => {
                    json!({ "event": "incomplete", "changes": changes, "leftOut": items }).to_string()
                }
            });
        }
    }

    fn warn(&self, warning: String) {
        let (status, line) = (&mut *self.status.borrow_mut(), format!("muster: {}", escape::line(&warning)));
        if status.warnings.insert(warning, status.clock.now()).is_none() {
            eprint_line(&line);
        }
    }

    /// Reports an item that is not copied. Call it in every round of `lane` for as long as that is so.
    fn leave_out(&self, lane: Lane, item: String) {
        self.status.borrow_mut().gathered[lane as usize].insert(item.clone());
        self.warn(item);
    }

    fn count_change(&self, action: &str) {
        self.status.borrow_mut().changes += 1;
        eprint_line(&escape::line(action));
    }

    /// Reports the result of a write. Returns the description of a refused one.
    fn report_change(&self, label: &Label, result: &ImportResult, is_deletion: bool) -> Option<String> {
        let not_copied = || format!("{label} changed in the source, but was not copied: {}", reason(result));
        match result.status {
            ImportStatus::New | ImportStatus::Changed => {
                self.count_change(&format!("{} {label}", if is_deletion { "deleted" } else { "copied" }));
                if !result.code.is_empty() {
                    self.warn(format!("{label}: {}", reason(result)));
                }
            }
            ImportStatus::Refused => return Some(not_copied()),
            ImportStatus::Conflicting => self.warn(not_copied()),
            ImportStatus::Unchanged | ImportStatus::Skipped => {}
        }
        None
    }

    /// Accepts the outcome of reading the source, unless it was the target that responded.
    async fn accept<T>(&self, read: Result<T, muster_import::Error>) -> Result<T, Stop> {
        if self.guard.is_target().await {
            return Err(Stop::Repointed);
        }
        read.map_err(|error| Failure::failed(error).into())
    }
}
