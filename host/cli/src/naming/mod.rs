//! `muster service`, `muster instance` and `muster apply`.

pub(super) mod apply;
mod client;
pub(super) mod instance;
mod scope;
pub(super) mod service;
mod watch;
