//! `muster raft doctor`.

use super::super::plugin::pretty;
use super::super::{Failure, exit, print_line};
use super::{Place, shown};
use muster_raft::OpenError;
use muster_raft::offline::{self, Examination, Facts, Finding, Kind};
use std::fmt::Write;

#[derive(Debug, clap::Args)]
pub(crate) struct Doctor {
    #[command(flatten)]
    place: Place,
    /// Print JSON, including the quarantined commands
    #[arg(long)]
    json: bool,
}

pub(super) fn run(doctor: &Doctor) -> Result<u8, Failure> {
    let held = doctor.place.look()?;
    let seen = match offline::examine(&held.file) {
        Ok(seen) => seen,
        Err(OpenError::Corrupt { path, reason }) => {
            unreadable(format!("the file is damaged or not a Muster data file: {reason}"), offline::remedy(&path))
        }
        Err(OpenError::Undecodable { message }) => unreadable(
            message,
            "Run the release that wrote the file, or restore a backup with `muster restore`.".into(),
        ),
        Err(error) => return Err(Failure::new(exit::USAGE, error)),
    };
    let text = if doctor.json {
        pretty(&serde_json::to_value(&seen).map_err(|error| Failure::new(exit::USAGE, error))?)
    } else {
        as_text(&held.file.display().to_string(), &seen)
    };
    print_line(&text);
    Ok(if seen.findings.is_empty() { exit::OK } else { exit::FAILED })
}

/// Returns the result for a file that cannot be opened.
fn unreadable(what: String, remedy: String) -> Examination {
    let finding = Finding { kind: Kind::Damage, what, remedy };
    Examination { facts: Facts::default(), findings: vec![finding], quarantine: Vec::new() }
}

/// Formats the facts and findings.
fn as_text(file: &str, seen: &Examination) -> String {
    let mut text = format!("{file}\n");
    let is_new = seen.facts.node == 0 && seen.findings.is_empty();
    if is_new {
        text.push_str("\nnew: the file is empty, so a node starts on it without durable data\n");
    } else if seen.facts.node != 0 {
        facts(&mut text, &seen.facts);
    }
    for (nth, finding) in seen.findings.iter().enumerate() {
        let _ = write!(text, "\n{}. {finding}\n", nth + 1);
    }
    let _ = match seen.findings.len() {
        0 => write!(text, "\nno problems found"),
        1 => write!(text, "\n1 finding"),
        all => write!(text, "\n{all} findings"),
    };
    text
}

fn facts(text: &mut String, facts: &Facts) {
    let log = match (facts.first_log, facts.last_log) {
        (Some(first), Some(last)) => format!("entries {first} to {last}"),
        _ => "empty".into(),
    };
    let lines = [
        ("node", facts.node.to_string()),
        ("group", facts.group.clone().unwrap_or_else(|| "none yet".into())),
        ("term", shown(facts.term)),
        ("log", format!("{log}, purged up to {}", shown(facts.purged))),
        (
            "last entry",
            format!("{} of term {}", shown(facts.last_log.max(facts.purged)), shown(facts.last_log_term)),
        ),
        ("committed", format!("{} at least", shown(facts.committed.max(facts.applied)))),
        ("rows", format!("{}, with entries up to {}", facts.rows, shown(facts.applied))),
        ("snapshot", format!("includes entries up to {}", shown(facts.snapshot))),
        ("quarantine", format!("{} commands", facts.quarantined)),
    ];
    for (name, value) in lines {
        let _ = writeln!(text, "  {name:<11} {value}");
    }
    for member in &facts.members {
        let role = if member.voter { "voter" } else { "learner" };
        let own = if member.id == facts.node { ", this node" } else { "" };
        let _ = writeln!(text, "  {:<11} {} at {}, {role}{own}", "member", member.id, member.address);
    }
    if facts.changing {
        let _ = writeln!(text, "  {:<11} a membership change is in progress", "");
    }
}
