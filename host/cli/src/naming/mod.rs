//! `muster service`, `muster instance` and `muster apply`.

pub(super) mod apply;
mod drain;
mod dry_run;
pub(super) mod instance;
pub(super) mod service;
mod watch;
