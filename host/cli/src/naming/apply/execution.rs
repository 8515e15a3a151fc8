//! Makes the changes of a plan until one fails.

use super::bindings::BindingChange;
use super::plan::Phase;
use super::service::{CONCURRENT_SERVICES, ServicePlan};
use crate::node_api::NodeClient;
use crate::{Progress, print_line};
use futures_util::{StreamExt, stream};
use muster_api::batch::MAX_BATCH_REQUESTS;
use muster_base::escape;
use serde_json::Value;
use std::cell::{Cell, OnceCell};
use std::fmt::Display;

/// Options for executing a plan.
#[derive(Clone, Copy)]
pub(super) struct Execution {
    pub(super) dry_run: bool,
    pub(super) prune: bool,
    /// Whether each change is printed.
    pub(super) is_text: bool,
}

pub(super) struct Outcome {
    /// One for each change.
    pub(super) reports: Vec<Value>,
    pub(super) applied: usize,
    pub(super) failure: Option<String>,
}

/// The state that concurrent changes share.
struct Run {
    execution: Execution,
    progress: Progress,
    applied: Cell<usize>,
    failure: OnceCell<String>,
}

impl Execution {
    pub(super) async fn run(
        self,
        server: &NodeClient,
        plans: &[ServicePlan<'_>],
        bindings: &[BindingChange],
    ) -> Outcome {
        let total = plans.iter().map(|plan| plan.changes.len()).sum::<usize>() + bindings.len();
        let progress = Progress::counting("Applying", "changes", Some(total));
        let run = Run { execution: self, progress, applied: Cell::new(0), failure: OnceCell::new() };
        let mut reports = run.change_services(plans, Phase::Add).await;
        // After the services, whose own checks take precedence.
        for change in bindings {
            let status = run.make(|| change.describe(), server.call(&change.request)).await;
            run.print(status, || change.describe());
            reports.push(change.report(status));
        }
        reports.extend(run.change_services(plans, Phase::Prune).await);
        Outcome { reports, applied: run.applied.get(), failure: run.failure.into_inner() }
    }
}

impl Run {
    /// Changes several services at once, and reports in the order of the file.
    async fn change_services(&self, plans: &[ServicePlan<'_>], phase: Phase) -> Vec<Value> {
        let changed = plans.iter().filter(|plan| !plan.changes_of(phase).is_empty());
        let runs = changed.map(|plan| async move { (plan, self.change_service(plan, phase).await) });
        let mut finished = stream::iter(runs).buffered(CONCURRENT_SERVICES);
        let mut reports = Vec::new();
        while let Some((plan, statuses)) = finished.next().await {
            for (change, status) in plan.changes_of(phase).iter().zip(statuses) {
                self.print(status, || plan.describe(change));
                reports.push(plan.report(change, status));
            }
        }
        reports
    }

    /// Makes the changes in their order, except that those of instances are concurrent.
    async fn change_service(&self, plan: &ServicePlan<'_>, phase: Phase) -> Vec<&'static str> {
        let mut statuses = Vec::new();
        for changes in plan.changes_of(phase).chunk_by(|a, b| a.kind == "instance" && b.kind == "instance") {
            let runs = changes
                .iter()
                .map(|one| self.make(move || plan.describe(one), plan.client.send(&one.request)));
            statuses.extend(stream::iter(runs).buffered(MAX_BATCH_REQUESTS).collect::<Vec<_>>().await);
        }
        if !self.execution.dry_run
            && self.failure.get().is_none()
            && let Err(reason) = plan.converge(phase, self.execution.prune).await
        {
            self.failure.get_or_init(|| format!("service {}: {reason}", plan.client.label()));
        }
        statuses
    }

    /// Sends a request unless it is only planned or skipped, and returns its status.
    async fn make<T>(
        &self,
        describe: impl FnOnce() -> String,
        request: impl Future<Output = Result<T, impl Display>>,
    ) -> &'static str {
        if self.execution.dry_run {
            return "planned";
        }
        if self.failure.get().is_some() {
            return "skipped";
        }
        if let Err(reason) = request.await {
            self.failure.get_or_init(|| format!("cannot {}: {reason}", describe()));
            return "failed";
        }
        self.applied.set(self.applied.get() + 1);
        self.progress.advance(1);
        "done"
    }

    fn print(&self, status: &str, describe: impl FnOnce() -> String) {
        if self.execution.is_text {
            print_line(&escape::line(&format!("{status:<7}  {}", describe())));
        }
    }
}
