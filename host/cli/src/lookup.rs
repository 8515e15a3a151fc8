//! `muster lookup`: tries the lookup in each member's settings file, and switches to it.

use super::node_api::NodeClient;
use super::{Failure, exit, print_line, runtime, warn};
use crate::output::{OutputArgs, rows};
use muster_api::lookup::{LookupRefusal, LookupReport, MemberLookup, PreviewLookup, SwitchLookup};

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Try the lookup in each member's settings file, and show how the member list would change
    ///
    /// Every member rereads its settings file and calls the lookup that it names. Nothing changes. Exits with
    /// 1 if the lookup fails on a member, or a member does not respond.
    #[command(visible_alias = "get")]
    Show {
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Switch every member whose settings file names this lookup
    ///
    /// Edit the lookup section of the settings files first; this command also applies changed settings of the
    /// lookup in use. The lookup is tried on all those members, and none is switched if it fails on one or
    /// omits a member that is up. Exits with 1 unless every member has switched.
    Switch {
        /// The value of lookup.type in the settings files
        #[arg(value_name = "TYPE")]
        kind: String,
        /// Switch even if the lookup omits members that are up; voters stay listed until they stop
        /// or are removed
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
}

pub(super) fn run(command: Command) -> Result<u8, Failure> {
    let (report, kind, output) = match command {
        Command::Show { server, output } => (
            runtime()?.block_on(server.send(&PreviewLookup {}, |request| request.read_only()))?,
            None,
            output,
        ),
        Command::Switch { kind, force, server, output } => {
            let request = SwitchLookup { kind, force };
            (runtime()?.block_on(server.call(&request))?, Some(request.kind), output)
        }
    };
    let shown = report.escaped()?;
    if !output.print(&report.json)? {
        print_members(&shown.members, kind.as_deref());
    }
    warn_of_missing_files(&shown.members);
    problem(&shown, kind.as_deref()).map_or(Ok(exit::OK), |message| Err(Failure::failed(message)))
}

fn print_members(members: &[MemberLookup], requested: Option<&str>) {
    let row = |member: &MemberLookup| {
        let name = member.member.clone();
        let change = change(member, requested);
        let Some(lookup) = &member.lookup else {
            return vec![name, "-".into(), "-".into(), "-".into(), change];
        };
        let configured = lookup.configured.as_deref().unwrap_or("-");
        let running = match lookup.consecutive_failures {
            _ if member.switched => format!("{} -> {configured}", lookup.running),
            0 => lookup.running.clone(),
            failures => format!("{} (failed {failures} times)", lookup.running),
        };
        vec![name, running, configured.into(), lookup.members.len().to_string(), change]
    };
    rows(&["MEMBER", "RUNNING", "CONFIGURED", "MEMBERS", "CHANGE"], members.iter().map(row));
    let switched = members.iter().filter(|member| member.switched).count();
    if let Some(kind) = requested.filter(|_| switched > 0) {
        print_line(&format!("\nSwitched {switched} of {} members to {kind}.", members.len()));
    }
}

fn warn_of_missing_files(members: &[MemberLookup]) {
    let lacking =
        members.iter().filter(|member| member.lookup.as_ref().is_some_and(|lookup| lookup.lacks_plugin_file));
    let lacking: Vec<&str> = lacking.map(|member| &*member.member).collect();
    if !lacking.is_empty() {
        warn(format!(
            "the lookup's plugin is not in plugins.directory on {}. Copy its files there: without \
             them, a member cannot start with an empty data directory.",
            lacking.join(", ")
        ));
    }
}

/// Describes how a member's list changes.
fn change(member: &MemberLookup, requested: Option<&str>) -> String {
    if let Some(error) = &member.error {
        return format!("error: {error}");
    }
    let lookup = member.lookup.clone().unwrap_or_default();
    if requested.zip(lookup.configured).is_some_and(|(requested, name)| requested != name) {
        return "skipped: its settings name another lookup".into();
    }
    if let Some(failure) = lookup.failure {
        return format!("error: {failure}");
    }
    let Some(change) = lookup.change else { return "none".into() };
    let added = change.added.iter().map(|address| format!("adds {address}"));
    let dropped = change.dropped.iter().map(|address| {
        format!("drops {address}{}", if change.dropped_up.contains(address) { " (up)" } else { "" })
    });
    let unlisted = (!change.includes_self).then(|| "does not list this member".to_owned());
    let all: Vec<String> = added.chain(dropped).chain(unlisted).collect();
    if all.is_empty() { "none".into() } else { all.join(", ") }
}

/// Returns why the command did not succeed on all members.
fn problem(report: &LookupReport, requested: Option<&str>) -> Option<String> {
    let kind = requested.unwrap_or_default();
    if let Some(code) = report.refused {
        let reason = match code {
            LookupRefusal::NotConfigured => format!("set lookup.type = {kind:?} in the settings files first"),
            LookupRefusal::DropsMembers => {
                format!("{kind} omits members that are up; pass --force if that is intended")
            }
            LookupRefusal::LookupFailed | LookupRefusal::Unknown => {
                format!("{kind} does not work on every member that names it")
            }
        };
        return Some(format!("no member was switched: {reason}"));
    }
    let has_failed = |member: &&MemberLookup| {
        let has_failure = member.lookup.as_ref().is_some_and(|lookup| lookup.failure.is_some());
        if requested.is_some() { !member.switched } else { member.error.is_some() || has_failure }
    };
    let failed: Vec<&str> = report.members.iter().filter(has_failed).map(|member| &*member.member).collect();
    (!failed.is_empty()).then(|| match requested {
        Some(_) => format!(
            "the switch is not confirmed on {}; once lookup.type is {kind:?} there, repeat the \
             command or restart the member",
            failed.join(", ")
        ),
        None => format!("no member list from {}", failed.join(", ")),
    })
}
