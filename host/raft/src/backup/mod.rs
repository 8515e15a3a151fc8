//! Backups: all rows of one moment as text, with a proof that nothing is missing or changed.
//!
//! # The format
//!
//! JSON, one object a line, each line ended by a line feed:
//!
//! | line | is |
//! |---|---|
//! | `{"kind":"muster-backup","format":1,…}` | the first one: whose rows, up to which log entry, when; see [`Head`] |
//! | `{"kind":"instance","namespace":…,"group":…,"service":…,"id":…,"value":{…}}` and the like | a row, as [`export()`](crate::offline::export()) writes it, in its order |
//! | `{"kind":"file","name":…,"from":0,"size":…,"base64":…}` | a part of a file that rows speak of; see [`Piece`] |
//! | `{"kind":"check","rows":1000,"sha256":…}` | after every thousand lines: how many of all lines before were rows, and the digest of all bytes before this line |
//! | `{"kind":"end","rows":1234,"sha256":…}` | the last one: the same |
//! | `{"kind":"failed","why":…}` | instead of the last one: the node could not go on |
//!
//! `check` and `end` are compared byte for byte with what they have to be, so that no byte of a backup can change and none
//! can be missing without being noticed, and what is damaged is found within a thousand lines.
//!
//! An export is the rows alone. It is read by the same [`Reader`], which cannot tell then whether lines are missing
//! ([`Reader::head`] is none).
//!
//! What is unknown is refused: a newer format, a kind, a field. A field that a later release adds to a row would be lost
//! without a word otherwise.

mod create;
mod reader;
mod row_format;
mod verify;
mod writer;

pub use create::{BackUpError, Moment};
pub use reader::{Item, Reader};
pub(crate) use row_format::line_of;
pub use verify::{Follower, Proof, ReadError};
pub use writer::{Writer, Written};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The newest format of backups that this release reads, and the one that it writes.
pub const FORMAT: u32 = 1;

/// How lines that are no rows begin; a row begins with another kind.
const HEAD: &[u8] = br#"{"kind":"muster-backup","#;
const FILE: &[u8] = br#"{"kind":"file","#;
const CHECK: &[u8] = br#"{"kind":"check","#;
const END: &[u8] = br#"{"kind":"end","#;
const FAILED: &[u8] = br#"{"kind":"failed","#;

/// Lines between two checks.
const CHECK_EVERY: u64 = 1_000;

/// What a backup says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Head {
    /// the release that wrote it
    pub version: String,
    /// when, in milliseconds since the Unix epoch
    pub taken: u64,
    /// the node that wrote it
    pub node: u64,
    /// its group
    pub group: Option<String>,
    /// index of the last log entry that is in the rows
    pub index: Option<u64>,
}

/// See [`Head`].
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct HeadLine {
    kind: String,
    format: u32,
    version: String,
    taken: u64,
    node: u64,
    group: Option<String>,
    index: Option<u64>,
}

/// A part of a file that rows speak of, such as an installed plugin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Piece {
    /// which file
    pub name: String,
    /// where the part begins, bytes
    pub from: u64,
    /// of the whole file, bytes
    pub size: u64,
    /// the part
    pub base64: String,
}

/// What has been written or read so far.
#[derive(Clone, Debug, Default)]
struct Seal {
    digest: Sha256,
    rows: u64,
}

impl Seal {
    /// `line` with its line feed.
    fn add(&mut self, line: &[u8]) {
        self.digest.update(line);
        let others = [HEAD, FILE, CHECK, END];
        self.rows += u64::from(!others.iter().any(|other| line.starts_with(other)));
    }

    /// The line that proves what is before it: `beginning` is [`CHECK`] or [`END`].
    fn mark(&self, beginning: &[u8]) -> Vec<u8> {
        let digest = self.digest.clone().finalize();
        let rest = format!("\"rows\":{},\"sha256\":\"{digest:x}\"}}\n", self.rows);
        [beginning, rest.as_bytes()].concat()
    }
}

#[cfg(test)]
mod tests;
