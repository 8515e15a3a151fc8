//! `muster service`, `muster instance` and `muster apply`.

pub(super) mod apply;
pub(super) mod client;
pub(super) mod instance;
mod scope;
pub(super) mod service;
mod watch;
