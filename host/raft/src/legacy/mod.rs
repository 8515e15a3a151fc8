//! Repairs of data files that earlier releases have written. They run once, when the file is opened.

pub(crate) mod checksums;
pub(crate) mod log_gap;
