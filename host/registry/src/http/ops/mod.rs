//! Operations that all API versions share. The versions differ only in parameters and response formats.

pub(crate) mod catalog;
pub(crate) mod checker;
mod checker_policy;
pub(crate) mod client;
pub(crate) mod condition;
pub(crate) mod health;
pub(crate) mod instance;
pub(crate) mod operator;
pub(crate) mod push_state;
pub(crate) mod service;
pub(crate) mod subscribers;
