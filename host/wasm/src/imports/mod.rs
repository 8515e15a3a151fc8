//! Host functions available to guests, one file per WIT interface.

pub(crate) mod candidates;
pub(crate) mod certificate;
pub(crate) mod dial;
pub(crate) mod fetch;
pub(crate) mod files;
pub(crate) mod host;
pub(crate) mod names;
mod ports;
pub(crate) mod probe_prefix;
pub(crate) mod question;
mod state;
pub(crate) mod tls;
pub(crate) mod udp;
mod usage;
mod validation;
pub(crate) mod wasi_http;
mod wasi_names;
mod wasi_tcp;
mod wasi_timers;

impl crate::bindings::since_v0_1_8::types::Host for crate::sandbox::guest_state::GuestState {}
