//! Archives of configurations, as every Nacos and r-nacos writes them, and as people pack them again.
//!
//! An entry `<group>/<dataId>` is a text. What else is known of it stands in one more entry: `.metadata.yml`, or `.meta.yml` in old
//! ones, or nowhere.

mod entries;
mod metadata;
mod names;
mod read;
mod write;

pub use read::{Contents, count, read, read_within};
pub use write::{Style, write};

use muster_core::config::Given;

/// What says more about the texts.
const METADATA: &str = ".metadata.yml";
/// The same in archives of 1.x.
const OLD_METADATA: &str = ".meta.yml";

/// Maximum bytes of all unpacked contents together: an archive can hold a thousand times its own size.
pub const MOST: u64 = 256 << 20;

/// Maximum ratio of unpacked to packed bytes, beyond [`BASE_UNPACKED_BYTES`]. Configurations compress by a factor of 3 to 15.
pub const MAX_EXPANSION: u64 = 32;
/// Bytes that any archive may unpack to, however well they compress.
const BASE_UNPACKED_BYTES: u64 = 32 << 20;

/// Why nothing of an archive can be used.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// It is not an archive, or has no usable entry.
    #[error("no configuration was found: {0}")]
    Empty(String),
    /// The named metadata entry cannot be read, for the given reason.
    #[error("the entry {0} cannot be read: {1}")]
    Metadata(&'static str, String),
    /// It unpacks to more than this many bytes.
    #[error("its texts have more than {} MiB together: import it in parts", .0 >> 20)]
    TooLarge(u64),
    /// Two entries have this name.
    #[error("the archive has two entries named {0:?}: remove one of them")]
    Duplicate(String),
    /// Its only top-level folder holds both files and folders.
    #[error(
        "{folder:?} holds both folders and the file {file:?}, so it could be a group or enclose the groups: pack only GROUP/NAME entries"
    )]
    Ambiguous {
        /// The top-level folder.
        folder: String,
        /// A file directly in it.
        file: String,
    },
}

/// A configuration in an archive.
#[derive(Clone, Debug, Default)]
pub struct Item {
    /// its group
    pub group: String,
    /// its data id
    pub data_id: String,
    /// its text
    pub text: String,
    /// what is said of it
    pub given: Given,
}

#[cfg(test)]
mod tests;
