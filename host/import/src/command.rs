//! `muster import`: copies the data of a Nacos, from a dump or over HTTP.

use crate::arguments::{ConflictPolicy, ImportArgs};
use crate::bases::{self, Baseline};
use crate::follow::{FollowStatus, NacosLink};
use crate::lease::Lease;
use crate::left_out::{Cause, LeftOut};
use crate::link::{self, LinkStart};
use crate::plan::Plan;
use crate::report::{self, Report};
use crate::source::{Selection, Server, Source, Verification};
use crate::target::{self, LoopGuard, Mode};
use crate::{clients, digests, exports, namespaces, verify};
use muster_base::escape;
use muster_command::node_api::NodeClient;
use muster_command::signals::Signals;
use muster_command::{Failure, eprint_line, exit, print_line, runtime};
use muster_core::migration::import::ImportStatus;
use serde_json::json;

const SAME_CLUSTER: &str = "the source is the cluster that --server names: pass an address of Nacos itself, \
                            not a name that was moved to Muster";

/// Runs the command, and returns its exit code.
pub fn run(arguments: &ImportArgs) -> Result<u8, Failure> {
    let sources = arguments.source_clients()?;
    if arguments.clients {
        return runtime()?.block_on(clients::list(arguments)).map(|()| exit::OK);
    }
    runtime()?.block_on(import(arguments, sources)).map(|()| exit::OK)
}

async fn import(arguments: &ImportArgs, sources: Vec<NodeClient>) -> Result<(), Failure> {
    let unwritten = |reason: Failure| Failure::Failed(format!("{reason}\nnothing was written"));
    let target_id = target::cluster_id(&arguments.server).await.map_err(|reason| {
        Failure::Failed(format!(
            "{reason}\n--server must name a running Muster of a release that has `muster import`"
        ))
    })?;
    let guard = (!sources.is_empty()).then_some(LoopGuard { sources, target_id });
    if let Some(guard) = &guard
        && guard.has_target().await
    {
        return Err(Failure::usage(SAME_CLUSTER));
    }
    let source = match guard {
        Some(_) => match Box::pin(link::connect(arguments)).await.map_err(unwritten)? {
            Some(server) => Source::Server(server),
            None => {
                print_end(arguments);
                return Ok(());
            }
        },
        None => Source::Dump(arguments.open_dump().map_err(unwritten)?),
    };
    // The server that was read must be known to be another one.
    let accept_reading = async || {
        let (Source::Server(server), Some(guard)) = (&source, &guard) else { return Ok(()) };
        match guard.is_target(server.current_url()).await {
            Ok(false) => Ok(()),
            Ok(true) => Err(Failure::usage(SAME_CLUSTER)),
            Err(error) => Err(unwritten(error.into())),
        }
    };
    let mode = match arguments.on_conflict {
        ConflictPolicy::Overwrite => Mode::Overwrite,
        ConflictPolicy::Abort | ConflictPolicy::Skip => Mode::Write,
    };
    let will_apply = arguments.will_apply();
    let selection =
        arguments.selection(namespaces::resolve(&source, &arguments.namespace).await.map_err(unwritten)?);
    let verify = async || match &source {
        Source::Server(server) if arguments.verify => {
            Some(verify::compare(arguments, server, selection.clone()).await)
        }
        _ => None,
    };
    if !will_apply && let Some(verification) = verify().await {
        accept_reading().await?;
        return verify::print(arguments, &verification).and_then(|()| verify::outcome(&verification));
    }
    let link = LinkStart::new(arguments).await?;
    let has_first_copy = link.as_ref().is_none_or(LinkStart::has_first_copy);
    // One service or namespace must not keep a link from restarting. Its rounds report what is unreadable.
    let skip_unreadable_services =
        arguments.follow && link.as_ref().is_none_or(|link| link.resumed.is_some());
    let records =
        source.read(Selection { configs: has_first_copy, skip_unreadable_services, ..selection.clone() });
    let mut plan = Plan::new(&arguments.server, records, mode, will_apply).await.map_err(unwritten)?;
    if !has_first_copy {
        plan.cancel();
    }
    if let Source::Server(server) = &source {
        compare_switches(server, &arguments.server, &mut plan.report).await.map_err(unwritten)?;
    }
    if let (Some(link), Source::Server(server), Some(guard)) = (&link, &source, &guard) {
        if has_first_copy && selection.history_since.is_none() {
            plan.report.notes.push(
                "history is not copied, so Muster cannot roll back to a version from before the migration: \
                 pass --history DAYS"
                    .into(),
            );
        }
        let sides = (&arguments.server, server);
        digests::plan(sides, &selection, link, arguments.copy_secrets, &mut plan.report)
            .await
            .map_err(unwritten)?;
        exports::plan(sides, &guard.target_id, &selection, &plan.services, &mut plan.report)
            .await
            .map_err(unwritten)?;
    }
    accept_reading().await?;
    if arguments.output.is_table() {
        print_line(&format!("source: {}\n\n{}\n", escape::line(&arguments.source), plan.report.to_text()));
    }
    let admitted = if will_apply { check_conflicts(arguments, &plan) } else { Ok(()) };
    let lease = match link.filter(|_| will_apply && admitted.is_ok()) {
        Some(link) => Some(link.acquire(arguments, &selection.namespaces).await.map_err(unwritten)?),
        None => None,
    };
    let work = Box::pin(async {
        if let Some(lease) = lease.as_ref().filter(|_| has_first_copy) {
            bases::begin(lease).await?;
        }
        let outcome =
            if will_apply && has_first_copy && admitted.is_ok() { apply(&mut plan).await } else { admitted };
        let left_out = plan.report.left_out.len();
        let failed = plan.report.left_out_by(Cause::Failed).count();
        let unaccepted = if arguments.allow_partial { failed } else { left_out };
        let partial = (will_apply && unaccepted > 0).then(|| {
            let hint = if failed == 0 { "; --allow-partial accepts that" } else { "" };
            Failure::Failed(format!(
                "the import is incomplete; items that were not imported: {left_out}{hint}"
            ))
        });
        let verification = if outcome.is_ok() { verify().await } else { None };
        print_outcome(arguments, &plan, outcome.as_ref().err().or(partial.as_ref()), verification.as_ref())?;
        outcome?;
        let partial = partial.or_else(|| verify::outcome(verification.as_ref()?).err());
        if let (Source::Server(server), Some(guard), true) = (&source, &guard, arguments.follow) {
            let status = FollowStatus::new(&plan.report.left_out, arguments.allow_partial, arguments.two_way);
            let baseline = match lease.as_ref().filter(|_| !has_first_copy) {
                Some(lease) => bases::load(lease),
                None => plan.into_baseline(),
            };
            return Box::pin(follow(
                arguments,
                server,
                guard,
                selection.clone(),
                (baseline, status),
                lease.as_ref(),
            ))
            .await;
        }
        partial.map_or(Ok(()), Err)
    });
    let Some(lease) = &lease else { return work.await };
    if lease.hold(work).await?.is_none() {
        print_end(arguments);
    }
    Ok(())
}

fn print_end(arguments: &ImportArgs) {
    print_line(&if arguments.output.is_table() {
        "The migration has ended.".to_owned()
    } else {
        json!({ "event": "ended" }).to_string()
    });
}

/// Switches are not copied, because they apply to all of Muster.
/// This one decides which instances clients get.
async fn compare_switches(source: &Server, target: &NodeClient, report: &mut Report) -> Result<(), Failure> {
    if !source.has_naming() {
        return Ok(());
    }
    match source.has_health_checks().await? {
        Some(false) => {
            let differs = target::has_health_checks(target).await?;
            report.left_out.extend(differs.then(LeftOut::health_check_switch));
        }
        Some(true) => {}
        None => report.unknown.push("whether the switch healthCheckEnabled is off in the source".into()),
    }
    Ok(())
}

fn check_conflicts(arguments: &ImportArgs, plan: &Plan<'_>) -> Result<(), Failure> {
    let conflicts = plan.report.conflicts.len();
    if conflicts > 0 && arguments.on_conflict == ConflictPolicy::Abort {
        return Err(Failure::Failed(format!(
            "nothing was written, because of conflicts: {conflicts}. Pass --on-conflict skip to keep what \
             Muster has, or --on-conflict overwrite to replace it"
        )));
    }
    Ok(())
}

async fn apply(plan: &mut Plan<'_>) -> Result<(), Failure> {
    let applied = plan.apply().await;
    for line in report::listed(plan.report.left_out_by(Cause::Failed)) {
        eprint_line(&escape::line(&format!("muster: failed: {line}")));
    }
    applied.map_err(|reason| {
        let written = plan.written;
        Failure::Failed(format!(
            "{reason}\nthe import stopped after {written} writes; repeat the command to continue"
        ))
    })
}

fn print_outcome(
    arguments: &ImportArgs,
    plan: &Plan<'_>,
    error: Option<&Failure>,
    verification: Option<&Verification>,
) -> Result<(), Failure> {
    if arguments.output.is_table() {
        let writes = plan.report.total(ImportStatus::New) + plan.report.total(ImportStatus::Changed);
        let conflicts = plan.report.conflicts.len();
        let left_out = match plan.report.left_out.len() {
            0 => String::new(),
            count => format!("; left out: {count}"),
        };
        print_line(&if error.is_some() {
            format!("written: {}{left_out}", plan.written)
        } else if arguments.will_apply() {
            let mismatches = match plan.report.md5_mismatches.len() {
                0 => String::new(),
                count => format!("; not matching the source's MD5: {count}"),
            };
            format!("written: {}; MD5s verified: {}{mismatches}{left_out}", plan.written, plan.verified)
        } else {
            format!(
                "to write: {writes}; conflicts: {conflicts}{left_out}. This is only the plan: --apply \
                 writes it"
            )
        });
        if let Some(verification) = verification {
            print_line(&verify::to_text(verification));
        }
        return Ok(());
    }
    let mut value = plan.report.to_json();
    value["source"] = json!(arguments.source);
    value["server"] = json!(arguments.server.url.to_string());
    value["applied"] = json!(arguments.will_apply() && error.is_none());
    value["written"] = json!(plan.written);
    value["verified"] = json!(plan.verified);
    if let Some(verification) = verification {
        value["verification"] = verify::to_json(verification);
    }
    value["error"] = json!(error.map(Failure::to_string));
    if arguments.follow {
        value["event"] = json!("imported");
        print_line(&value.to_string());
        return Ok(());
    }
    arguments.output.print(&value).map(drop)
}

async fn follow(
    arguments: &ImportArgs,
    source: &Server,
    guard: &LoopGuard,
    selection: Selection,
    (baseline, status): (Baseline, FollowStatus),
    lease: Option<&Lease<'_>>,
) -> Result<(), Failure> {
    let mut signals =
        Signals::new().map_err(|error| Failure::Failed(format!("cannot handle signals: {error}")))?;
    let nacos_link = NacosLink {
        server: &arguments.server,
        source,
        guard,
        selection,
        interval: arguments.interval,
        refill_time: arguments.refill_time,
        is_two_way: arguments.two_way,
        copies_secrets: arguments.copy_secrets,
        lease,
        follows_outage: lease.is_some_and(Lease::has_error),
        is_text: arguments.output.is_table(),
        status: status.into(),
    };
    tokio::select! {
        () = signals.stop() => {}
        stopped = nacos_link.run(baseline) => {
            stopped?;
            print_line(&if nacos_link.is_text {
                let hint = if nacos_link.is_two_way { "; run `muster migration end --force`" } else { "" };
                format!("the source is now this cluster, so there is nothing left to follow{hint}")
            } else {
                json!({ "event": "repointed" }).to_string()
            });
        }
    }
    nacos_link.status.into_inner().outcome()
}
