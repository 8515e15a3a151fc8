//! `muster migration`: controls the period in which `muster import --two-way` links Muster and Nacos.

use muster_api::migration::{
    ChangeMigration, GetLinkState, GetMigration, MigrationResult, MigrationState, MigrationSummary,
};
use muster_base::escape;
use muster_command::node_api::NodeClient;
use muster_command::output::OutputArgs;
use muster_command::service_client::ServiceClient;
use muster_command::{Failure, exit, print_line, runtime, warn};
use muster_core::base::ids::ServiceKey;
use muster_core::migration::{KeyedMd5, MAX_LAG, Migration, MigrationChange, MigrationSide};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_PAUSE: Duration = Duration::from_millis(100);
/// By how much a lag may be too low, because a report takes time to arrive and the members' clocks differ.
const LAG_TOLERANCE: Duration = Duration::from_secs(1);
/// Time after a change of an instance by which the link reports it as failed, unless Nacos lists it.
const EXPORT_TIME: Duration = Duration::from_secs(5);
/// Time for which such a failure may still pass: the link may have to replace an operator's values first.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(12);
/// Begins the one finding about the services that Nacos fails to return.
pub(crate) const UNREADABLE: &str = "unreadable in Nacos: ";
/// The finding while Nacos lists fewer clients than it will have.
pub(crate) const JUST_RETURNED: &str = "Nacos has just returned, and its clients may still be reconnecting";
const NO_MIGRATION: &str = "no migration is in progress; `muster import URL --follow --two-way` begins one";

/// A registry, as an argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[allow(missing_docs, reason = "clap would list the values one per line")]
pub enum Side {
    Nacos,
    Muster,
}

impl From<Side> for MigrationSide {
    fn from(side: Side) -> Self {
        match side {
            Side::Nacos => Self::Nacos,
            Side::Muster => Self::Muster,
        }
    }
}

#[derive(Debug, clap::Subcommand)]
#[allow(missing_docs, reason = "flattened arguments have their own help")]
pub enum Command {
    /// Show the writable side, the link's lag, the conflicts and what else differs
    Status {
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Make configurations writable on this side, and let the other follow
    ///
    /// Muster refuses writes until the link has copied the last change. The link reads all beta releases, and
    /// refuses the switch while a configuration has one, or differs.
    Switch {
        /// The side that becomes writable
        #[arg(value_enum)]
        side: Side,
        /// Switch at once, without the link. Changes that it has not copied become conflicts
        #[arg(long)]
        force: bool,
        /// Cancel the switch if it takes longer
        #[arg(
            long,
            value_name = "TIME",
            default_value = "120s",
            value_parser = muster_command::arguments::deadline
        )]
        timeout: Duration,
        #[command(flatten)]
        server: NodeClient,
    },
    /// Resolve conflicts by letting the link copy the writable side's version
    ///
    /// To keep the other version instead, publish its content on the writable side.
    Overwrite {
        /// Conflicts, as `muster migration status` names them
        #[arg(value_name = "NAMESPACE/GROUP/DATA_ID", required_unless_present = "all")]
        names: Vec<String>,
        /// All conflicts that `muster migration status` lists
        #[arg(long, conflicts_with = "names")]
        all: bool,
        #[command(flatten)]
        server: NodeClient,
    },
    /// End the migration: Muster is writable, and the link exits
    ///
    /// It is refused while Nacos has providers or gRPC connections, there are conflicts, or the link is
    /// behind. If Nacos is writable, it switches to Muster first. It then waits until the link has compared
    /// both sides once more.
    End {
        /// End at once, without these checks
        #[arg(long)]
        force: bool,
        /// End although clients are, or may be, connected to Nacos. They lose Muster's providers within
        /// 2 minutes
        #[arg(long)]
        allow_connections: bool,
        /// Give up if the switch or the last comparison takes longer
        #[arg(
            long,
            value_name = "TIME",
            default_value = "120s",
            value_parser = muster_command::arguments::deadline
        )]
        timeout: Duration,
        #[command(flatten)]
        server: NodeClient,
    },
}

/// Runs the command, and returns its exit code.
pub fn run(command: &Command) -> Result<u8, Failure> {
    let result = runtime()?.block_on(async {
        match command {
            Command::Status { server, output } => status(server, *output).await,
            Command::Switch { side, force, timeout, server } => {
                switch(server, (*side).into(), *force, *timeout).await
            }
            Command::Overwrite { names, server, .. } => overwrite(server, names).await,
            Command::End { force, allow_connections, timeout, server } => {
                end(server, *force, *allow_connections, *timeout).await
            }
        }
    });
    result.map(|()| exit::OK)
}

/// Returns the migration that is in progress.
pub(crate) async fn read(server: &NodeClient) -> Result<Option<(Migration, MigrationSummary)>, Failure> {
    let MigrationState { migration, summary } = server.call(&GetMigration {}).await?.data;
    Ok(migration.zip(summary))
}

async fn current(server: &NodeClient) -> Result<(Migration, MigrationSummary), Failure> {
    read(server).await?.ok_or_else(|| Failure::failed(NO_MIGRATION))
}

async fn change(server: &NodeClient, change: MigrationChange) -> Result<(), Failure> {
    match server.call(&ChangeMigration { change }).await?.data {
        MigrationResult::Done => Ok(()),
        MigrationResult::Missing | MigrationResult::Held => Err(Failure::failed(NO_MIGRATION)),
    }
}

/// Describes a migration in one line.
pub fn describe(summary: &MigrationSummary) -> String {
    let MigrationSummary { writable, switching, running, lag_millis, .. } = summary;
    let switch =
        if *switching { format!(", and being switched to {}", writable.other()) } else { String::new() };
    let state = if *running { "running" } else { "stopped" };
    format!(
        "Migration: configurations are writable in {writable}{switch}; the link is {state}, lag {} s.",
        lag_millis / 1_000
    )
}

/// Returns the lines that list the items which differ, other than conflicts.
fn differences(migration: &Migration) -> Vec<String> {
    let named = migration.findings.as_ref().map_or(&[][..], |findings| &findings.differences);
    // The count may be a second older than the names.
    let count = migration.report.left_out.max(named.len());
    let rest = if count > named.len() { "; the output of `muster import` names all" } else { "" };
    let heading = (count > 0).then(|| format!("Items that differ: {count}{rest}"));
    heading.into_iter().chain(named.iter().map(|item| format!("  {item}"))).collect()
}

async fn status(server: &NodeClient, output: OutputArgs) -> Result<(), Failure> {
    let state = server.call(&GetMigration {}).await?;
    if output.print(&state.json)? {
        return Ok(());
    }
    let MigrationState { migration: Some(migration), summary: Some(summary) } = state.data else {
        print_line("No migration is in progress.");
        return Ok(());
    };
    let differences = differences(&migration);
    let Migration { source, namespaces, writable, report, findings, .. } = migration;
    let mut lines = vec![describe(&summary), format!("Nacos: {source}")];
    lines.extend((!namespaces.is_empty()).then(|| format!("Namespaces: {}", namespaces.join(", "))));
    lines.extend(report.error.map(|error| format!("Last error: {error}")));
    let seeds =
        findings.as_ref().map_or_else(|| "not known".to_owned(), |findings| findings.seeds.to_string());
    lines.push(format!("Providers in Nacos: {seeds}"));
    let connections = findings.and_then(|findings| findings.connections).filter(|count| *count > 0);
    lines.extend(connections.map(|count| format!("gRPC connections to Nacos: {count}")));
    lines.extend(differences);
    if report.conflict_count > 0 {
        lines.push(format!(
            "With a version of their own in {}: {}. Make the same change in {writable}, or discard it with \
             `muster migration overwrite`:",
            writable.other(),
            report.conflict_count
        ));
        let line = |KeyedMd5 { key, md5 }: &KeyedMd5| {
            format!("  {key}{}", if md5.is_none() { " (deleted)" } else { "" })
        };
        lines.extend(report.conflicts.iter().map(line));
    }
    print_line(&lines.iter().map(|line| escape::line(line)).collect::<Vec<_>>().join("\n"));
    Ok(())
}

async fn switch(
    server: &NodeClient,
    side: MigrationSide,
    force: bool,
    timeout: Duration,
) -> Result<(), Failure> {
    let (before, summary) = current(server).await?;
    if !force && !summary.running && before.writable != side {
        return Err(Failure::failed(
            "the link is not running, so changes may not be copied yet: start it, or pass --force",
        ));
    }
    change(server, MigrationChange::Switch { side, force }).await?;
    let started = Instant::now();
    loop {
        let outcome = read(server).await;
        let is_late = started.elapsed() > timeout;
        match outcome {
            Ok(None) => return Err(Failure::failed("the migration was ended meanwhile")),
            Ok(Some((migration, _))) if migration.writable == side => break,
            Ok(Some((Migration { switching: false, refusal, writable, .. }, _))) => {
                let reason = refusal.unwrap_or_else(|| "the switch was cancelled".into());
                return Err(Failure::Failed(format!("{writable} stays writable: {}", escape::line(&reason))));
            }
            Ok(Some((Migration { writable, report, .. }, _))) if is_late => {
                // Without force, this would ask for a switch back if the link has just completed this one.
                change(server, MigrationChange::Switch { side: writable, force: true }).await?;
                let error =
                    report.error.map(|error| format!(": {}", escape::line(&error))).unwrap_or_default();
                return Err(Failure::Failed(format!(
                    "{writable} stays writable: the link did not complete a round in time{error}"
                )));
            }
            Err(failure) if is_late => {
                return Err(Failure::Failed(format!(
                    "{failure}\nsee `muster migration status` for the outcome"
                )));
            }
            Ok(Some(_)) | Err(_) => sleep(POLL_PAUSE).await,
        }
    }
    print_line(&format!("Configurations are writable in {side}; {} follows.", side.other()));
    Ok(())
}

/// Resolves all listed conflicts if `names` is empty.
async fn overwrite(server: &NodeClient, names: &[String]) -> Result<(), Failure> {
    let (Migration { writable, report, .. }, _) = current(server).await?;
    let mut conflicts = report.conflicts;
    conflicts.retain(|conflict| names.is_empty() || names.contains(&conflict.key.to_string()));
    if let Some(name) =
        names.iter().find(|name| conflicts.iter().all(|conflict| conflict.key.to_string() != **name))
    {
        return Err(Failure::Failed(format!(
            "`muster migration status` lists no conflict {}",
            escape::line(name)
        )));
    }
    change(server, MigrationChange::Overwrite { conflicts: conflicts.clone() }).await?;
    for KeyedMd5 { key, .. } in &conflicts {
        print_line(&escape::line(&format!(
            "The link will copy {key} from {writable}, or delete it in {} if {writable} does not have it.",
            writable.other()
        )));
    }
    print_line(&format!("Other conflicts: {}.", report.conflict_count.saturating_sub(conflicts.len())));
    Ok(())
}

/// Returns why the link is not copying changes, if that is so.
fn link_fault(migration: &Migration, summary: &MigrationSummary) -> Option<String> {
    let lag = summary.lag_millis / 1_000;
    match &migration.report.error {
        _ if !summary.running => Some("the link is not running, so changes may not be copied yet".to_owned()),
        Some(error) => Some(format!("the last round of the link failed: {}", escape::line(error))),
        None => (summary.lag_millis > MAX_LAG.0).then(|| format!("the link is {lag} s behind")),
    }
}

/// Returns why the link does not export one of `instances`, in as much detail as the caller may read.
async fn fault_in(
    server: &NodeClient,
    instances: &[(ServiceKey, String)],
) -> Result<Option<String>, Failure> {
    let changed = Instant::now();
    match read(server).await {
        Err(Failure::Request(request)) if request.error.is_denied() => {}
        state => {
            let Some((migration, summary)) = state? else { return Ok(None) };
            let is_linked = instances.iter().any(|(service, _)| migration.links(service.namespace()));
            if let Some(fault) = link_fault(&migration, &summary).filter(|_| is_linked) {
                return Ok(Some(format!("{fault}. See `muster migration status`")));
            }
        }
    }
    for (service, address) in instances {
        warn_if_persistent(server, service, address).await?;
        if let Some(fault) = wait_for_export(server, service, address, changed).await? {
            return Ok(Some(format!(
                "{fault}. An administrator finds the cause with `muster migration status`"
            )));
        }
    }
    Ok(None)
}

/// Warns that the change to a persistent instance stays on Muster, if a migration links its namespace.
/// That is no failure, because Nacos may lack the instance or have the change already.
async fn warn_if_persistent(server: &NodeClient, service: &ServiceKey, address: &str) -> Result<(), Failure> {
    let namespace_id = Some(service.namespace().to_owned());
    let request = GetLinkState { namespace_id, group_name: None, service_name: None, address: None };
    let is_linked = server.call(&request).await?.data.copying.is_some();
    let client = ServiceClient::new(server, service.clone());
    if is_linked && client.state().await?.is_some_and(|state| !state.ephemeral) {
        warn(format!(
            "{address} in {} is persistent, so the link does not copy this change. If Nacos lists the \
             instance, make the same change there",
            client.label()
        ));
    }
    Ok(())
}

/// Waits until the link reports on an instance that has `changed`, and returns the fault, if any. A link that
/// does not report is behind after [`MAX_LAG`]. Needs only read permission on the service.
async fn wait_for_export(
    server: &NodeClient,
    service: &ServiceKey,
    address: &str,
    changed: Instant,
) -> Result<Option<String>, Failure> {
    let request = GetLinkState {
        namespace_id: Some(service.namespace().to_owned()),
        group_name: Some(service.group().to_owned()),
        service_name: Some(service.name().to_owned()),
        address: Some(address.to_owned()),
    };
    loop {
        let waited = changed.elapsed();
        let state = server.call(&request).await?.data;
        if state.copying == Some(false) {
            return Ok(Some("the link is stopped, failing or behind".to_owned()));
        }
        let Some(export) = state.instance else { return Ok(None) };
        let needed = if export.failed { EXPORT_TIMEOUT } else { EXPORT_TIME };
        if Duration::from_millis(export.lag_millis) + needed < waited {
            let fault = format!("the link cannot copy {address} of {}, and keeps trying", service.name());
            return Ok(export.failed.then(|| escape::line(&fault).to_string()));
        }
        sleep(POLL_PAUSE).await;
    }
}

/// Checks that a change to `instances`, each a service and an address, reaches the consumers on Nacos, if a
/// migration links them.
///
/// # Errors
/// Fails if the link is stopped, failing or behind, or if Nacos refuses an exported instance.
pub async fn ensure_link_copies(
    server: &NodeClient,
    instances: &[(ServiceKey, String)],
) -> Result<(), Failure> {
    let fault = match fault_in(server, instances).await {
        Ok(fault) => fault,
        // Write permission alone suffices for the change, also where no migration is in progress.
        Err(Failure::Request(request)) if request.error.is_denied() => None,
        Err(failure) => {
            return Err(Failure::Failed(format!(
                "the change is made, but it is not known whether a migration must copy it: {failure}"
            )));
        }
    };
    let Some(fault) = fault else { return Ok(()) };
    Err(Failure::Failed(format!(
        "the change is made on Muster, but consumers on Nacos may not see it: {fault}"
    )))
}

/// Waits until Nacos lists a new instance, if a migration links its service. Returns why it may not.
///
/// # Errors
/// Fails if the state of the link cannot be read, other than for a lack of permission.
pub async fn missing_export(
    server: &NodeClient,
    service: &ServiceKey,
    address: &str,
) -> Result<Option<String>, Failure> {
    match wait_for_export(server, service, address, Instant::now()).await {
        Err(Failure::Request(request)) if request.error.is_denied() => Ok(None),
        result => result,
    }
}

/// Returns the number of gRPC connections to Nacos, if the link has reported it.
fn connections(migration: &Migration) -> Option<usize> {
    migration.findings.as_ref()?.connections
}

/// Returns whether a finding means that the numbers of providers and connections may be too low.
pub(crate) fn hides_clients(finding: &str) -> bool {
    finding.starts_with(UNREADABLE) || finding == JUST_RETURNED
}

/// Returns why clients could lose something if the migration ended now.
fn obstacles(migration: &Migration, summary: &MigrationSummary, allow_connections: bool) -> Vec<String> {
    let link = link_fault(migration, summary);
    let seeds = match migration.findings.as_ref().map(|findings| findings.seeds) {
        None => Some("the link has not reported whether providers are registered in Nacos".to_owned()),
        Some(0) => None,
        Some(seeds) => Some(format!("providers in Nacos: {seeds}; `muster import URL --clients` lists them")),
    };
    let connections = match connections(migration) {
        _ if allow_connections => None,
        Some(0) => None,
        Some(count) => Some(format!(
            "gRPC connections to Nacos: {count}; `muster import URL --clients` lists them, and \
             --allow-connections accepts them"
        )),
        // The link counts them only once no provider is left.
        None => seeds.is_none().then(|| {
            "the link cannot count the gRPC connections to Nacos; `muster import URL --clients` shows why, \
             and --allow-connections ends without the count"
                .to_owned()
        }),
    };
    let conflicts = (summary.conflicts > 0)
        .then(|| format!("conflicts: {}; see `muster migration status`", summary.conflicts));
    let differences = migration.findings.iter().flat_map(|findings| &findings.differences);
    let unseen = differences.filter(|item| hides_clients(item)).map(|item| escape::line(item).to_string());
    link.into_iter().chain(unseen).chain(seeds).chain(connections).chain(conflicts).collect()
}

/// Makes Muster writable, and returns the state after a round of the link that began since.
/// Fails at any obstacle.
async fn prepare_end(
    server: &NodeClient,
    allow_connections: bool,
    timeout: Duration,
) -> Result<Migration, Failure> {
    let mut started = Instant::now();
    loop {
        let waited = started.elapsed();
        let (migration, summary) = current(server).await?;
        let mut obstacles = obstacles(&migration, &summary, allow_connections);
        obstacles.extend((waited > timeout).then(|| "the link did not complete a round in time".to_owned()));
        if !obstacles.is_empty() {
            return Err(Failure::Failed(format!(
                "the migration goes on. Resolve this, or pass --force:\n  {}",
                obstacles.join("\n  ")
            )));
        }
        if migration.writable == MigrationSide::Nacos {
            switch(server, MigrationSide::Muster, false, timeout).await?;
            started = Instant::now();
        } else if Duration::from_millis(summary.lag_millis) + LAG_TOLERANCE < waited {
            return Ok(migration);
        }
        sleep(POLL_PAUSE).await;
    }
}

async fn end(
    server: &NodeClient,
    force: bool,
    allow_connections: bool,
    timeout: Duration,
) -> Result<(), Failure> {
    let Some((migration, _)) = read(server).await? else {
        print_line("No migration is in progress.");
        return Ok(());
    };
    let migration = if force { migration } else { prepare_end(server, allow_connections, timeout).await? };
    change(server, MigrationChange::End {}).await?;
    print_line("Ended the migration. Configurations are writable in Muster, and nothing is copied any more.");
    warn("disable the link's service now, because its next start would begin a new migration");
    differences(&migration).iter().for_each(|line| print_line(&escape::line(line)));
    Ok(())
}
