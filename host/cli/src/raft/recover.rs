//! `muster raft recover`.

use super::super::{Failure, exit, print_line};
use super::DataDirArgs;
use muster_raft::offline::{self, RecoverySummary};

#[derive(Debug, clap::Args)]
pub(crate) struct RecoverArgs {
    #[command(flatten)]
    data_dir: DataDirArgs,
    /// Perform the recovery; without this flag, only describe it
    #[arg(long)]
    yes: bool,
}

const WARNING: &str = "\
This makes the node the only member of a new Raft group, with its current data. Do this only if a
majority of the members is permanently lost, and on one node only: the one whose last log entry has
the highest term and, among those, the highest index (compare with `muster raft doctor`).

  lost     acknowledged writes that this node had not received
  kept     writes that this node had received, even unacknowledged ones
  after    start this node, then start all others with empty data directories so that they join
           and replicate all data. A former member with its old data stops serving when it reaches
           this node, even if the former members have a quorum and newer data

The data file is copied first. To proceed, repeat the command with --yes.";

pub(super) fn run(recover: &RecoverArgs) -> Result<u8, Failure> {
    let locked = recover.data_dir.lock_for_write()?;
    if !recover.yes {
        return Err(Failure::usage(format!("nothing was changed\n\n{WARNING}")));
    }
    let recovered = offline::recover(&locked.file).map_err(Failure::failed)?;
    print_line(&as_text(&recovered));
    Ok(exit::OK)
}

fn as_text(recovered: &RecoverySummary) -> String {
    let RecoverySummary { backup, node, members, group, last, unconfirmed } = recovered;
    let others: Vec<String> = members
        .iter()
        .filter(|member| member.id != *node)
        .map(|member| format!("{} ({})", member.address, member.id))
        .collect();
    let uncommitted_note = match unconfirmed {
        0 => String::new(),
        count => {
            format!("\n{count} of them were not known to be committed; they are now treated as committed.")
        }
    };
    format!(
        "Node {node} is the only member of the new group {group}.\n\
         It has all log entries up to {last}.{uncommitted_note}\n\
         Removed members: {}\n\
         Copy of the previous data: {}\n\
         Now start this node, then start all others with empty data directories.",
        others.join(", "),
        backup.display()
    )
}
