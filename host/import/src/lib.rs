//! `muster import` and `muster migration`: copy the data of a Nacos, and link a cluster with it while
//! applications move.
//!
//! [`source`] reads Nacos, `plan` makes the first copy, and `follow` copies what changes afterwards.

mod admission;
mod arguments;
mod bases;
mod clients;
mod command;
mod digests;
mod entry;
mod exports;
mod follow;
mod lease;
mod left_out;
mod link;
pub mod migration;
mod namespaces;
mod plan;
mod progress;
mod report;
mod roles;
mod seeds;
mod services;
pub mod source;
mod spool;
mod target;
mod verify;

pub use arguments::ImportArgs;
pub use command::run;
