//! The layout of the data file: its tables, its keys and the records of the log.

pub(crate) mod records;
pub(crate) mod tables;
