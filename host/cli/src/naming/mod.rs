//! `muster service`, `muster check`, `muster instance` and `muster apply`.

pub(super) mod apply;
pub(super) mod check;
mod drain;
mod dry_run;
pub(super) mod instance;
mod instance_args;
mod retire;
pub(super) mod service;
mod service_list;
mod wait;
mod watch;
