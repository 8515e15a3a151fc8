//! Backups: a consistent text copy of all rows, with checksums.
//!
//! # Format
//!
//! JSON Lines:
//!
//! - `{"kind":"muster-backup","format":1,…}` is the header; see [`BackupHeader`].
//! - `{"kind":"instance",…,"value":{…}}` and similar lines are rows, as in an export.
//! - `{"kind":"file","name":…,"from":0,"size":…,"base64":…}` is part of a file that rows refer to; see
//!   [`FileChunk`].
//! - `{"kind":"check","rows":1000,"sha256":…}` follows every thousand lines, with the number of rows and the
//!   digest of all preceding bytes.
//! - `{"kind":"end","rows":1234,"sha256":…}` is the last line, with the same fields.
//! - `{"kind":"failed","why":…}` replaces the last line if the node could not finish.
//!
//! `check` and `end` are compared byte for byte, so any change is detected within a thousand lines. An export
//! has only the rows; the same [`BackupReader`] reads it, but cannot detect missing lines.
//!
//! Unknown formats, kinds and fields are rejected, because a field added by a later release would otherwise
//! be lost silently.

mod create;
mod reader;
mod row_format;
mod verify;
mod writer;

pub use create::{BackupError, BackupView};
pub use reader::{BackupItem, BackupReader};
pub(crate) use row_format::encode_line;
pub use verify::{BackupVerifier, ReadError, VerifiedBackup};
pub use writer::{BackupStats, BackupWriter};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// Backup format that this release writes, and the newest that it reads.
pub const FORMAT: u32 = 1;

/// Prefixes of the lines that are not rows.
const HEADER: &[u8] = br#"{"kind":"muster-backup","#;
const FILE: &[u8] = br#"{"kind":"file","#;
const CHECK: &[u8] = br#"{"kind":"check","#;
const END: &[u8] = br#"{"kind":"end","#;
const FAILED: &[u8] = br#"{"kind":"failed","#;

/// Lines between two checkpoints.
const CHECKPOINT_INTERVAL: u64 = 1_000;

/// Metadata in the first line of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupHeader {
    /// The release that wrote it.
    pub version: String,
    /// Creation time in milliseconds since the Unix epoch.
    pub created_at: u64,
    /// The node that wrote it.
    pub node: u64,
    /// Its group.
    pub group: Option<String>,
    /// Index of the last log entry that is in the rows.
    pub index: Option<u64>,
}

/// Serialized form of [`BackupHeader`].
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct HeaderLine {
    kind: String,
    format: u32,
    version: String,
    #[serde(rename = "taken")]
    created_at: u64,
    node: u64,
    group: Option<String>,
    index: Option<u64>,
}

/// Part of a file that rows refer to, such as an installed plugin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FileChunk {
    /// File name.
    pub name: String,
    /// Offset in bytes.
    pub from: u64,
    /// Size of the whole file in bytes.
    pub size: u64,
    /// The data.
    pub base64: String,
}

/// Digest and row count of the lines so far.
#[derive(Clone, Debug, Default)]
struct RunningDigest {
    digest: Sha256,
    rows: u64,
}

impl RunningDigest {
    /// Adds `line`, including its line feed.
    fn add(&mut self, line: &[u8]) {
        self.digest.update(line);
        let non_row_prefixes = [HEADER, FILE, CHECK, END];
        self.rows += u64::from(!non_row_prefixes.iter().any(|prefix| line.starts_with(prefix)));
    }

    /// Returns the [`CHECK`] or [`END`] line that covers everything so far.
    fn checkpoint_line(&self, prefix: &[u8]) -> Vec<u8> {
        let digest = hex::encode(self.digest.clone().finalize());
        let rest = format!("\"rows\":{},\"sha256\":\"{digest}\"}}\n", self.rows);
        [prefix, rest.as_bytes()].concat()
    }
}

#[cfg(test)]
mod tests;
