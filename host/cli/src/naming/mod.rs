//! `muster service`, `muster check`, `muster instance` and `muster apply`.

pub(super) mod apply;
pub(super) mod check;
mod drain;
mod dry_run;
pub(super) mod instance;
mod instance_args;
pub(super) mod service;
mod wait;
mod watch;
