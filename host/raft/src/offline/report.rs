//! Results of examining a data file.

use crate::schema::records::Member;
use crate::state::quarantine::QuarantinedCommand;
use serde::Serialize;
use std::fmt;

/// The state of a data file and the problems found in it.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct Examination {
    /// State of the file.
    pub facts: DataFileFacts,
    /// Problems found; empty if the file is healthy.
    pub findings: Vec<DataFileProblem>,
    /// The stored quarantined commands.
    pub quarantine: Vec<QuarantinedCommand>,
}

/// The state of a data file. Indexes refer to log entries.
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct DataFileFacts {
    /// Node id; 0 for an empty file.
    pub node: u64,
    /// The group that it belongs to.
    pub group: Option<String>,
    /// The last term it voted in.
    pub term: Option<u64>,
    /// The last entry that was dropped from the log.
    pub purged: Option<u64>,
    /// The first entry in the log.
    pub first_log: Option<u64>,
    /// The last entry in the log.
    pub last_log: Option<u64>,
    /// The term of the last entry that was ever in the log.
    pub last_log_term: Option<u64>,
    /// The last entry known to be committed, which may lag.
    pub committed: Option<u64>,
    /// Last applied entry.
    pub applied: Option<u64>,
    /// The last entry in the snapshot.
    pub snapshot: Option<u64>,
    /// The membership recorded in this file.
    pub members: Vec<Member>,
    /// Whether a membership change is in progress.
    pub changing: bool,
    /// Number of rows.
    pub rows: u64,
    /// Number of quarantined commands.
    pub quarantined: u64,
}

/// A problem with a data file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct DataFileProblem {
    /// Its category.
    pub kind: DataFileProblemKind,
    /// Description of the problem.
    #[serde(rename = "what")]
    pub description: String,
    /// The remedy.
    pub remedy: String,
}

/// The category of a problem with a data file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum DataFileProblemKind {
    /// The file is inconsistent or partly unreadable.
    Damage,
    /// A command could not be applied, or will not be.
    Quarantine,
    /// The node is not in its group.
    Membership,
}

impl fmt::Display for DataFileProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n   {}", self.description, self.remedy)
    }
}
