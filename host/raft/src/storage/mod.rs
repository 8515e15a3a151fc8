//! The data file (redb) and the snapshot files: transactions, rows, the Raft log, caches,
//! checksums and compaction.

pub(crate) mod checksum;
pub(crate) mod chunked_content;
pub(crate) mod corruption_marker;
pub(crate) mod db;
pub(crate) mod db_error;
mod entry_sizes;
pub(crate) mod file;
pub(crate) mod json_values;
pub(crate) mod log_cache;
pub(crate) mod log_store;
pub(crate) mod reclaim;
pub(crate) mod rows;
pub(crate) mod shrink;
pub(crate) mod snapshot;
pub(crate) mod snapshot_files;
pub(crate) mod write_back;
pub(crate) mod write_cost;
