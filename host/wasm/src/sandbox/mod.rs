//! The environment of one guest instance: its store, WASI, resource limits and linked imports.

pub(crate) mod connection_pool;
pub(crate) mod guest_state;
pub(crate) mod http_queue;
pub(crate) mod linker;
pub(crate) mod probe_notes;
pub(crate) mod probe_replay;
pub(crate) mod resource_limiter;
pub(crate) mod stderr;
pub(crate) mod wasi;
pub(crate) mod world;
