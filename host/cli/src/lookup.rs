//! `muster lookup`: tries the lookup in each member's settings file, and switches to it.

use super::node_api::NodeClient;
use super::{Failure, eprint_line, escaped, exit, print_line, runtime};
use crate::output::{OutputArgs, rows};
use http::Method;
use serde_json::Value;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Try the lookup in each member's settings file, and show how the member list would change
    ///
    /// Every member rereads its settings file and calls the lookup that it names. Nothing changes. Exits with
    /// 1 if the lookup fails on a member, or a member does not respond.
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
    /// would drop a member that is up. Exits with 1 then, or if a member does not respond.
    Switch {
        /// The value of lookup.type in the settings files
        #[arg(value_name = "TYPE")]
        kind: String,
        /// Switch even if that drops members that are up
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
}

pub(super) fn run(command: Command) -> Result<u8, Failure> {
    let failed = |message: String| Failure::new(exit::FAILED, message);
    let mut form = form_urlencoded::Serializer::new(String::new());
    let (action, kind, server, output) = match command {
        Command::Show { server, output } => ("preview", None, server, output),
        Command::Switch { kind, force, server, output } => {
            form.append_pair("type", &kind).append_pair("force", &force.to_string());
            ("switch", Some(kind), server, output)
        }
    };
    let path = format!("/v3/admin/muster/lookup/{action}");
    let report = runtime()?.block_on(server.send_form(Method::POST, &path, form.finish())).map_err(failed)?;
    let shown = escaped(&report);
    let members = shown["members"].as_array().map_or(&[][..], Vec::as_slice);
    if !output.print(&report)? {
        print_members(members, kind.as_deref());
    }
    warn_of_missing_files(members);
    match problem(&shown["refused"], members, kind.as_deref()) {
        Some(message) => Err(failed(message)),
        None => Ok(exit::OK),
    }
}

fn print_members(members: &[Value], requested: Option<&str>) {
    let row = |member: &Value| {
        let lookup = &member["lookup"];
        let running = match lookup["consecutiveFailures"].as_u64() {
            _ if member["switched"] == true => {
                format!("{} -> {}", text(&lookup["running"]), text(&lookup["configured"]))
            }
            Some(failures @ 1..) => format!("{} (failed {failures} times)", text(&lookup["running"])),
            _ => text(&lookup["running"]),
        };
        let count = lookup["members"].as_array().map_or("-".into(), |members| members.len().to_string());
        vec![text(&member["member"]), running, text(&lookup["configured"]), count, change(member, requested)]
    };
    rows(["MEMBER", "RUNNING", "CONFIGURED", "MEMBERS", "CHANGE"], members.iter().map(row));
    let switched = members.iter().filter(|member| member["switched"] == true).count();
    if let Some(kind) = requested.filter(|_| switched > 0) {
        print_line(&format!("\nSwitched {switched} of {} members to {kind}.", members.len()));
    }
}

fn warn_of_missing_files(members: &[Value]) {
    let lacking = members.iter().filter(|member| member["lookup"]["lacksPluginFile"] == true);
    let lacking: Vec<String> = lacking.map(|member| text(&member["member"])).collect();
    if !lacking.is_empty() {
        eprint_line(&format!(
            "warning: the lookup's plugin is not in plugins.directory on {}. Copy its files there: without \
             them, a member cannot start with an empty data directory.",
            lacking.join(", ")
        ));
    }
}

/// Describes how a member's list changes.
fn change(member: &Value, requested: Option<&str>) -> String {
    let lookup = &member["lookup"];
    if let Some(error) = member["error"].as_str() {
        return format!("error: {error}");
    }
    if requested.zip(lookup["configured"].as_str()).is_some_and(|(requested, name)| requested != name) {
        return "skipped: its settings name another lookup".into();
    }
    if let Some(failure) = lookup["failure"].as_str() {
        return format!("error: {failure}");
    }
    let change = &lookup["change"];
    let list = |key: &str| change[key].as_array().into_iter().flatten();
    let added = list("added").map(|address| format!("adds {}", text(address)));
    let dropped = list("dropped").map(|address| {
        let state = if list("droppedUp").any(|up| up == address) { " (up)" } else { "" };
        format!("drops {}{state}", text(address))
    });
    let unlisted = (change["includesSelf"] == false).then(|| "does not list this member".to_owned());
    let all: Vec<String> = added.chain(dropped).chain(unlisted).collect();
    if all.is_empty() { "none".into() } else { all.join(", ") }
}

/// Returns why the command did not succeed on all members.
fn problem(refused: &Value, members: &[Value], requested: Option<&str>) -> Option<String> {
    let kind = requested.unwrap_or_default();
    if let Some(code) = refused.as_str() {
        let reason = match code {
            "not-configured" => format!("set lookup.type = {kind:?} in the settings files first"),
            "drops-members" => {
                format!("{kind} would drop members that are up; pass --force if that is intended")
            }
            _ => format!("{kind} does not work on every member that names it"),
        };
        return Some(format!("no member was switched: {reason}"));
    }
    let has_failed = |member: &&Value| {
        !member["error"].is_null() || (requested.is_none() && !member["lookup"]["failure"].is_null())
    };
    let failed: Vec<String> =
        members.iter().filter(has_failed).map(|member| text(&member["member"])).collect();
    (!failed.is_empty()).then(|| match requested {
        Some(_) => format!(
            "the switch is not confirmed on {}; a member also switches when it restarts",
            failed.join(", ")
        ),
        None => format!("no member list from {}", failed.join(", ")),
    })
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or("-").to_owned()
}
