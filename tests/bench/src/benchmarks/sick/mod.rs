//! The members themselves are sick, while providers fail and are replaced. Each case has a control run.

mod fleet;
mod ledger;
mod slow_disk;
mod trial;

use crate::context::Context;
use crate::report::{Series, grouped};
use clap::ValueEnum;
use fleet::Layout;
use std::time::Duration;
use trial::{Outcome, Row};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Case {
    /// 3,000 instances fail and stop, and disk syncs take 250 ms
    SlowDisk,
    /// The members get a third of the CPU time that they need, for 60 s
    Starved,
    /// Two of three members are down
    NoQuorum,
    /// Durable writes for instances that fail and stop
    Writes,
    /// Two hours, with a minute of starvation and a minute of slow syncs in every quarter of an hour
    Churn,
}

impl Case {
    fn name(self) -> String {
        self.to_possible_value().unwrap_or_default().get_name().into()
    }

    fn has_outage(self) -> bool {
        matches!(self, Self::SlowDisk | Self::Writes)
    }
}

pub(super) async fn run(
    context: &mut Context,
    cases: &[Case],
    instances: Option<usize>,
) -> anyhow::Result<()> {
    let all = context.size(
        &[Case::SlowDisk, Case::Starved, Case::NoQuorum, Case::Writes][..],
        &[Case::SlowDisk, Case::Writes],
    );
    let mut failures = Vec::new();
    for &case in if cases.is_empty() { all } else { cases } {
        let layout = Layout {
            instances: instances.unwrap_or(context.size(1_000, 10)),
            lifetime: Duration::from_secs(context.size(24, 2)),
            outage: if case.has_outage() { context.size(3_000, 20) } else { 0 },
        };
        if let Err(error) = compare(context, case, layout).await {
            failures.push(format!("{}: {error:#}", case.name()));
        }
    }
    anyhow::ensure!(failures.is_empty(), "{}", failures.join("; "));
    Ok(())
}

async fn compare(context: &mut Context, case: Case, layout: Layout) -> anyhow::Result<()> {
    let sick = trial::run(context, case, layout, true).await?;
    // The time between its faults is the control of the churn.
    let control = match case {
        Case::Churn => Outcome::default(),
        _ => trial::run(context, case, layout, false).await?,
    };
    let series = |row: &Row| Series::new(vec![row.value], row.unit);
    for row in &sick.rows {
        let same = control.rows.iter().filter(|other| other.name == row.name);
        let others: Vec<_> = same.map(|other| ("the control", series(other))).collect();
        let name = format!("`{}`, {} instances: {}", case.name(), grouped(layout.instances), row.name);
        context.report.compare(&name, &series(row), &others)?;
    }
    let emptied_lists = sick.emptied_lists + control.emptied_lists;
    anyhow::ensure!(emptied_lists == 0, "subscribers got {emptied_lists} empty lists");
    Ok(())
}
