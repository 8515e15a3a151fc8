//! The typed interface of each kind of plugin.

pub(crate) mod config_validator;
pub(crate) mod event_hook;
pub(crate) mod health_check;
pub(crate) mod member_lookup;
pub(crate) mod push_filter;
pub(crate) mod simulated_receiver;
