//! Compiles, loads and calls plugins, and quarantines those that keep failing.

pub(crate) mod backtrace;
pub(crate) mod call;
pub(crate) mod caller;
pub(crate) mod circuit_breaker;
pub(crate) mod client_certificates;
pub(crate) mod code;
pub(crate) mod code_cache;
pub(crate) mod descriptor;
pub(crate) mod engine;
pub(crate) mod inspect;
pub(crate) mod loader;
pub(crate) mod metrics;
pub(crate) mod plugin;
mod pool_size;
pub(crate) mod registry;
mod subscriber_classes;
mod target_backoff;
pub(crate) mod validation;
