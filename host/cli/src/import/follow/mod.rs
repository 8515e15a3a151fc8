//! `--follow`: copies what changes in the source.
//!
//! Only entries that differ from the previous reading are sent, and never with the right to overwrite. So a source
//! that clients have left cannot undo what they do on Muster.

mod configs;
mod instances;
mod services;

use super::entry::Label;
use super::plan::Baseline;
use super::report::reason;
use super::target::LoopGuard;
use crate::node_api::NodeClient;
use crate::{Failure, eprint_line, print_line};
use muster_base::escape;
use muster_core::import::{ImportResult, ImportStatus};
use muster_import::{Selection, Server};
use serde_json::json;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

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

#[derive(Default)]
pub(super) struct FollowStatus {
    is_current: [bool; 2],
    last_failure: [String; 2],
    /// Printed warnings, so that each appears once.
    warnings: BTreeSet<String>,
    is_announced: bool,
    changes: u64,
    pub has_caught_up: bool,
    pub has_refusals: bool,
}

pub(super) struct Follower<'a> {
    pub server: &'a NodeClient,
    pub source: &'a Server,
    pub guard: &'a LoopGuard,
    pub selection: Selection,
    pub interval: Duration,
    /// Whether the source may be written to.
    pub is_two_way: bool,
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
        true
    }

    fn report_round(&self, lane: Lane, failure: Option<String>) {
        let (status, index) = (&mut *self.status.borrow_mut(), lane as usize);
        status.is_current[index] = failure.is_none();
        if let Some(reason) = failure.as_ref().filter(|reason| **reason != status.last_failure[index]) {
            let what = ["configurations and users", "services"][index];
            eprint_line(&escape::line(&format!("muster: cannot follow {what}: {reason}; retrying")));
            status.is_announced = false;
        }
        status.last_failure[index] = failure.unwrap_or_default();
        if status.is_current == [true; 2] && (!status.is_announced || status.changes > 0) {
            let changes = std::mem::take(&mut status.changes);
            (status.is_announced, status.has_caught_up) = (true, true);
            print_line(&if self.is_text {
                format!("caught up; changes copied: {changes}")
            } else {
                json!({ "event": "caught-up", "changes": changes, "twoWay": self.is_two_way }).to_string()
            });
        }
    }

    fn warn(&self, warning: String) {
        let line = format!("muster: {}", escape::line(&warning));
        if self.status.borrow_mut().warnings.insert(warning) {
            eprint_line(&line);
        }
    }

    /// Reports an item that the current round of a lane could not copy.
    fn leave_out(&self, _lane: Lane, item: String) {
        self.status.borrow_mut().has_refusals = true;
        self.warn(item);
    }

    fn report_change(&self, label: &Label, result: &ImportResult, is_deletion: bool) {
        match result.status {
            ImportStatus::New | ImportStatus::Changed => {
                self.status.borrow_mut().changes += 1;
                eprint_line(&escape::line(&format!(
                    "{} {label}",
                    if is_deletion { "deleted" } else { "copied" }
                )));
                if !result.code.is_empty() {
                    self.warn(format!("{label}: {}", reason(result)));
                }
            }
            ImportStatus::Refused => {
                let item = format!("{label} changed in the source, but was not copied: {}", reason(result));
                self.leave_out(Lane::Services, item);
            }
            ImportStatus::Conflicting => {
                self.warn(format!("{label} changed in the source, but was not copied: {}", reason(result)));
            }
            ImportStatus::Unchanged | ImportStatus::Skipped => {}
        }
    }

    /// Accepts the outcome of reading the source, unless it was the target that responded.
    async fn accept<T>(&self, read: Result<T, muster_import::Error>) -> Result<T, Stop> {
        if self.guard.is_target().await {
            return Err(Stop::Repointed);
        }
        read.map_err(|error| Failure::failed(error).into())
    }
}
