//! Configuration archives, as exported by any Nacos or r-nacos release or repacked by hand.
//!
//! Each entry `<group>/<dataId>` holds the content of a configuration. Metadata is optional, in
//! `.metadata.yml` or, in old archives, `.meta.yml`.

mod directory;
mod entries;
mod metadata;
mod names;
mod read;
mod write;

pub use directory::{DirectoryContents, read_directory};
pub use read::{ArchiveContents, count, read, read_within};
pub use write::{MetadataFormat, write};

use muster_core::config::PublishMetadata;

/// Name of the metadata entry.
const METADATA: &str = ".metadata.yml";
/// Name of the metadata entry in 1.x archives.
const LEGACY_METADATA: &str = ".meta.yml";

/// Maximum total size of the unpacked contents. An archive can expand to a thousand times its size.
pub const MAX_UNPACKED_BYTES: u64 = 256 << 20;

/// Maximum ratio of unpacked to packed bytes, beyond `BASE_UNPACKED_BYTES`.
/// Configurations compress by a factor of 3 to 15.
pub const MAX_EXPANSION: u64 = 32;
/// Bytes that any archive may unpack to, however well they compress.
const BASE_UNPACKED_BYTES: u64 = 32 << 20;

/// Why an archive is rejected as a whole.
#[derive(Debug, thiserror::Error)]
pub enum ArchiveError {
    /// It is not an archive, or has no usable entry.
    #[error("no configuration was found: {0}")]
    Empty(String),
    /// The named metadata entry cannot be read, for the given reason.
    #[error("the entry {0} cannot be read: {1}")]
    Metadata(&'static str, String),
    /// It unpacks to more than this many bytes.
    #[error("the contents exceed {} MiB in total: import the archive in parts", .0 >> 20)]
    TooLarge(u64),
    /// Two entries have this name.
    #[error("the archive has two entries named {0:?}: remove one of them")]
    Duplicate(String),
    /// The only top-level directory contains both files and directories.
    #[error(
        "{directory:?} contains both directories and the file {file:?}, so it could be a group or \
         enclose the groups: pack only GROUP/NAME entries"
    )]
    Ambiguous {
        /// The top-level directory.
        directory: String,
        /// A file directly in it.
        file: String,
    },
}

/// A configuration in an archive.
#[derive(Clone, Debug, Default)]
pub struct ArchiveItem {
    /// The group.
    pub group: String,
    /// The data id.
    pub data_id: String,
    /// The content.
    pub content: String,
    /// The type, application and other metadata.
    pub metadata: PublishMetadata,
}

#[cfg(test)]
mod tests;
