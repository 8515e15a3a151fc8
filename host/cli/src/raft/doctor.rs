//! `muster raft doctor`.

use super::super::{Failure, exit};
use super::{DataDirArgs, format_index};
use crate::output::OutputArgs;
use muster_raft::OpenError;
use muster_raft::offline::{self, DataFileFacts, DataFileProblem, DataFileProblemKind, Examination};
use std::fmt::Write;

#[derive(Debug, clap::Args)]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    data_dir: DataDirArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(doctor: &DoctorArgs) -> Result<u8, Failure> {
    let locked = doctor.data_dir.lock_for_read()?;
    let _progress = crate::Progress::start("Examining the data file");
    let examination = match offline::examine(&locked.file) {
        Ok(examination) => examination,
        Err(OpenError::Corrupt { path, reason }) => unreadable(
            format!("the file is damaged or not a Muster data file: {reason}"),
            offline::remedy(&path),
        ),
        Err(OpenError::Undecodable { message }) => unreadable(
            message,
            "Run the release that wrote the file, or restore a backup with `muster restore`.".into(),
        ),
        Err(error) => return Err(Failure::usage(error)),
    };
    let json = serde_json::to_value(&examination).map_err(Failure::usage)?;
    doctor.output.show(&json, &as_text(&locked.file.display().to_string(), &examination))?;
    Ok(if examination.findings.is_empty() { exit::OK } else { exit::FAILED })
}

/// Returns the result for a file that cannot be opened.
fn unreadable(problem: String, remedy: String) -> Examination {
    let finding = DataFileProblem { kind: DataFileProblemKind::Damage, description: problem, remedy };
    Examination { facts: DataFileFacts::default(), findings: vec![finding], quarantine: Vec::new() }
}

/// Formats the facts and findings.
fn as_text(file: &str, examination: &Examination) -> String {
    let mut text = format!("{file}\n");
    let is_new = examination.facts.node == 0 && examination.findings.is_empty();
    if is_new {
        text.push_str("\nnew: the file is empty, so a node starts on it without durable data\n");
    } else if examination.facts.node != 0 {
        facts(&mut text, &examination.facts);
    }
    for (nth, finding) in examination.findings.iter().enumerate() {
        let _ = write!(text, "\n{}. {finding}\n", nth + 1);
    }
    let _ = match examination.findings.len() {
        0 => write!(text, "\nno problems found"),
        1 => write!(text, "\n1 finding"),
        count => write!(text, "\n{count} findings"),
    };
    text
}

fn facts(text: &mut String, facts: &DataFileFacts) {
    let log = match (facts.first_log, facts.last_log) {
        (Some(first), Some(last)) => format!("entries {first} to {last}"),
        _ => "empty".into(),
    };
    let lines = [
        ("node", facts.node.to_string()),
        ("group", facts.group.clone().unwrap_or_else(|| "none yet".into())),
        ("term", format_index(facts.term)),
        ("log", format!("{log}, purged up to {}", format_index(facts.purged))),
        (
            "last entry",
            format!(
                "{} of term {}",
                format_index(facts.last_log.max(facts.purged)),
                format_index(facts.last_log_term)
            ),
        ),
        ("committed", format!("{} at least", format_index(facts.committed.max(facts.applied)))),
        ("rows", format!("{}, with entries up to {}", facts.rows, format_index(facts.applied))),
        ("snapshot", format!("includes entries up to {}", format_index(facts.snapshot))),
        ("quarantine", format!("{} commands", facts.quarantined)),
    ];
    for (name, value) in lines {
        let _ = writeln!(text, "  {name:<11} {value}");
    }
    for member in &facts.members {
        let role = if member.voter { "voter" } else { "learner" };
        let self_note = if member.id == facts.node { ", this node" } else { "" };
        let _ = writeln!(text, "  {:<11} {} at {}, {role}{self_note}", "member", member.id, member.address);
    }
    if facts.changing {
        let _ = writeln!(text, "  {:<11} a membership change is in progress", "");
    }
}
