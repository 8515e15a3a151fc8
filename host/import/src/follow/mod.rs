//! `--follow`: copies what changes in the source.
//!
//! An item is written only if the source has changed it and Muster has not, and never with the right to
//! overwrite. So a source that clients have left cannot undo what they do on Muster. With `--two-way`, the
//! [bases](super::bases) of that comparison outlast the process, and `two_way` decides on configurations.
//! Once Muster is the writable side, a removal in the source is listed instead of copied, for every kind of
//! item.

mod accounts;
mod configs;
mod connections;
mod instances;
mod leftovers;
mod refill;
mod services;
mod status;
mod two_way;

pub(super) use status::FollowStatus;

use super::bases::Baseline;
use super::entry::Label;
use super::lease::Lease;
use super::report::reason;
use super::target::LoopGuard;
use crate::migration;
use crate::source::{Error, Selection, Server};
use accounts::Accounts;
use muster_base::escape;
use muster_command::node_api::NodeClient;
use muster_command::{Failure, eprint_line, print_line};
use muster_core::migration::Migration;
use muster_core::migration::import::{ImportResult, ImportStatus};
use status::{Gap, Lane};
use std::cell::RefCell;
use std::time::Duration;

const REMOVED_IN_NACOS: &str = "was removed in Nacos, but not on Muster";

/// Why a round ended early.
enum Stop {
    /// The source's address leads to the target.
    Repointed,
    /// Muster refuses the credential. Retrying would hide that from the service manager.
    Denied(Failure),
    /// The source cannot be read.
    Source(Error),
    Failed(Failure),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        match &failure {
            Failure::Request(request) if request.error.is_denied() => Self::Denied(failure),
            _ => Self::Failed(failure),
        }
    }
}

/// Returns the `count` items whose turn it is in `round`.
fn in_turn<T>(
    items: impl ExactSizeIterator<Item = T> + Clone,
    count: usize,
    round: usize,
) -> impl Iterator<Item = T> {
    let len = items.len();
    items.cycle().skip((round * count).checked_rem(len).unwrap_or(0)).take(count.min(len))
}

pub(super) struct NacosLink<'a> {
    pub server: &'a NodeClient,
    pub source: &'a Server,
    pub guard: &'a LoopGuard,
    pub selection: Selection,
    pub interval: Duration,
    /// The time that the source gets after an outage, to load its users and have its
    /// providers register again.
    pub refill_time: Duration,
    /// Whether the source may be written to.
    pub is_two_way: bool,
    /// Whether secrets may be written to it.
    pub copies_secrets: bool,
    /// Present with `--two-way`.
    pub lease: Option<&'a Lease<'a>>,
    /// Whether the source may have been down until this link started.
    pub follows_outage: bool,
    pub is_text: bool,
    pub status: RefCell<FollowStatus>,
}

impl NacosLink<'_> {
    /// Runs until the source's address leads to the target, or fails when a credential is refused.
    pub(super) async fn run(
        &self,
        Baseline { versions, accounts, services }: Baseline,
    ) -> Result<(), Failure> {
        tokio::select! {
            outcome = self.follow_configs(versions, Accounts::new(accounts)) => outcome,
            outcome = self.follow_services(services) => outcome,
        }
    }

    /// Runs a round, reports it and waits for the next. Returns whether to go on.
    async fn run_round(
        &self,
        lane: Lane,
        round: impl Future<Output = Result<(), Stop>>,
    ) -> Result<bool, Failure> {
        let position = self.source.current_url();
        let outcome = round.await;
        if outcome.is_ok() && self.source.current_url() > 0 {
            let origin = self.source.current_origin();
            self.warn(format!("using {origin}, because the server before it has failed"));
        }
        // Nacos also refuses logins after a start, until it has loaded its users.
        let is_refused = matches!(outcome, Err(Stop::Source(Error::Login { status: 401 | 403, .. })));
        let is_locked_out = self.status.borrow_mut().track_refusal(lane, is_refused) >= self.refill_time;
        let failure = match outcome {
            Err(Stop::Repointed) => return Ok(false),
            Err(Stop::Denied(failure)) => return Err(failure),
            Err(Stop::Source(error)) if is_locked_out => return Err(error.into()),
            Err(Stop::Source(error)) => {
                self.source.leave_url(position, &error);
                Some(error.to_string())
            }
            Err(Stop::Failed(failure)) => Some(failure.to_string()),
            Ok(()) => None,
        };
        self.status.borrow_mut().end_round(lane, failure);
        let announcement = self.status.borrow_mut().announcement(self.is_text, self.is_two_way);
        if let Some(lease) = self.lease {
            let round = self.status.borrow().report(lease);
            // Whoever reads the announcement must find the same in `muster migration status`.
            if let Some((started, findings)) = round
                && let Err(failure) = lease.report_round(started, findings, announcement.is_some()).await
            {
                self.warn(format!("cannot report what differs: {failure}"));
            }
        }
        if let Some(line) = announcement {
            print_line(&line);
        }
        tokio::time::sleep(self.interval).await;
        self.status.borrow_mut().start_round(lane);
        Ok(true)
    }

    async fn read_migration(&self) -> Result<Migration, Failure> {
        let current = migration::read(self.server).await?;
        current.map(|(migration, _)| migration).ok_or_else(|| Failure::failed("the migration has ended"))
    }

    fn warn(&self, warning: String) {
        self.status.borrow_mut().warn(warning);
    }

    /// Reports an item that cannot be copied. Call it in every round of `lane` for as long as that is so.
    fn leave_out(&self, lane: Lane, item: String) {
        self.status.borrow_mut().add(lane, item, Gap::LeftOut);
    }

    /// Like [`Self::leave_out`], for an item that the rules do not copy.
    fn list_difference(&self, lane: Lane, item: String) {
        self.status.borrow_mut().add(lane, item, Gap::Difference);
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

    /// Accepts the outcome of reading the source, unless it may have been the target that responded.
    async fn accept<T>(&self, read: Result<T, Error>) -> Result<T, Stop> {
        let is_target = self.guard.is_target(self.source.current_url()).await;
        if is_target == Ok(true) {
            return Err(Stop::Repointed);
        }
        read.and_then(|read| is_target.map(|_| read)).map_err(Stop::Source)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_item_gets_its_turn() {
        let turns: Vec<Vec<_>> = (0..3).map(|round| in_turn(0..5, 2, round).collect()).collect();
        assert_eq!(turns, [[0, 1], [2, 3], [4, 0]]);
        assert_eq!((in_turn(0..1, 8, 3).count(), in_turn(0..0, 8, 3).count()), (1, 0));
    }
}
