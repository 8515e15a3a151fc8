//! A company of Dubbo applications, as its subscribers see it: a start, a deployment, a zone outage, a server's
//! restart and a crash.

mod case;
mod connection;
mod decoder;
mod fleet;
mod journal;
mod layout;
mod ledger;
mod saturation;
mod servers;
mod summary;
mod target;
mod trial;

pub(super) use case::{Case, CompanyOptions};

use crate::context::Context;
use case::Step;
use clap::ValueEnum;
use fleet::Fleet;
use journal::Journal;
use layout::Layout;
use servers::Servers;
use target::Target;
use tokio::runtime::Builder;
use trial::{Ending, Outcome, Trial};

pub(super) fn run(context: &mut Context, cases: &[Case], options: &CompanyOptions) -> anyhow::Result<()> {
    let all = context.size(Case::value_variants(), &[Case::Checked, Case::Nacos]);
    let mut failures = Vec::new();
    for &case in if cases.is_empty() { all } else { cases } {
        if case == Case::Nacos && context.peers.nacos.is_none() {
            continue;
        }
        let layout = context.size(case.layout(), Layout::QUICK);
        let target = Target::start(context.network()?)?;
        // The clients have the worker, so that they keep running while this thread waits for a server's start.
        let runtime =
            Builder::new_multi_thread().worker_threads(1).thread_name("clients").enable_all().build()?;
        let mut outcomes = Vec::new();
        let end = runtime.block_on(measure(context, case, layout, options, &target, &mut outcomes));
        report(context, case, layout, &outcomes)?;
        failures.extend(end.err().map(|error| format!("{}: {error:#}", case.name())));
    }
    anyhow::ensure!(failures.is_empty(), "{}", failures.join("; "));
    Ok(())
}

/// Runs the steps of `case` until one fails. Their `outcomes` outlast the failure.
async fn measure(
    context: &Context,
    case: Case,
    layout: Layout,
    options: &CompanyOptions,
    target: &Target,
    outcomes: &mut Vec<(Step, Outcome)>,
) -> anyhow::Result<()> {
    let servers = Servers::start(context, case).await?;
    let journal = Journal(context.nodes.log_file("clients")?);
    for (index, server) in servers.all().iter().enumerate() {
        journal.write(format_args!("case {}: member {index} is {}", case.name(), server.http));
    }
    let fleet = Fleet::new(layout, servers.grpc_addresses(), !options.no_gzip, journal);
    let mut trial = Trial { context, fleet, servers, target, firewall: context.network()?.firewall()? };
    for step in options.steps() {
        let outcome = trial.run(step).await?;
        let is_finished = matches!(outcome.ending, Ending::Right(_));
        let was_emptied = outcome.counts.restart.as_ref().is_some_and(|restart| restart.fewest_working == 0);
        outcomes.push((step, outcome));
        anyhow::ensure!(is_finished, "{}: some lists were still wrong at the time limit", step.name());
        // Nacos keeps no ephemeral instances over a restart.
        anyhow::ensure!(
            !was_emptied || case == Case::Nacos,
            "a list had no working instance during the restart"
        );
    }
    trial.servers.until_ready().await
}

fn report(
    context: &mut Context,
    case: Case,
    layout: Layout,
    outcomes: &[(Step, Outcome)],
) -> anyhow::Result<()> {
    let mut rows = Vec::new();
    for (step, outcome) in outcomes {
        let name = format!("`{}`, {}", case.name(), step.name());
        if let Ending::Right(time) = outcome.ending {
            context.report.add(&format!("{name}: all lists are right"), time.as_secs_f64(), "s")?;
        }
        rows.push(summary::row(&name, layout.replicas, outcome));
    }
    if rows.is_empty() { Ok(()) } else { context.report.summarise_case(summary::header(), rows) }
}
