//! `muster raft recover`.

use super::super::{Failure, exit, print_line};
use super::Place;
use muster_raft::offline::{self, Recovered};

#[derive(Debug, clap::Args)]
pub(crate) struct Recover {
    #[command(flatten)]
    place: Place,
    /// Perform the recovery; without this flag, only describe it
    #[arg(long)]
    yes: bool,
}

const WARNING: &str = "This makes the node the only member of a new Raft group, with its current data. Do this only if a\n\
 majority of the members is permanently lost, and on one node only: the one whose last log entry has\n\
 the highest term and, among those, the highest index (compare with `muster raft doctor`).\n\
 \n  lost     acknowledged writes that this node had not received\n  kept     writes that this node had received, even unacknowledged ones\n  after    start this node, then start all others with empty data directories so that they join\n           and replicate all data. A former member that returns with its old data is rejected\n\
 \n\
 The data file is copied first. To proceed, repeat the command with --yes.";

pub(super) fn run(recover: &Recover) -> Result<u8, Failure> {
    let held = recover.place.hold()?;
    if !recover.yes {
        return Err(Failure::new(exit::USAGE, format!("nothing was changed\n\n{WARNING}")));
    }
    let done = offline::recover(&held.file).map_err(|error| Failure::new(exit::FAILED, error))?;
    print_line(&as_text(&done));
    Ok(exit::OK)
}

fn as_text(done: &Recovered) -> String {
    let Recovered { backup, node, members, group, last, unconfirmed } = done;
    let others: Vec<String> = members
        .iter()
        .filter(|member| member.id != *node)
        .map(|member| format!("{} ({})", member.address, member.id))
        .collect();
    let kept = match unconfirmed {
        0 => String::new(),
        some => format!(
            "\n{some} of them were not known to be committed; they are now treated as committed"
        ),
    };
    format!(
        "node {node} is the only member of the new group {group}\n\
         it has all log entries up to {last}{kept}\n\
         removed members: {}\n\
         copy of the previous data: {}\n\
         Now start this node, then start all others with empty data directories.",
        others.join(", "),
        backup.display()
    )
}
