//! Host functions available to guests, one file per WIT interface.

pub(crate) mod candidates;
pub(crate) mod dial;
pub(crate) mod fetch;
pub(crate) mod files;
pub(crate) mod host;
pub(crate) mod names;
pub(crate) mod probe_prefix;
pub(crate) mod question;
pub(crate) mod tls;

impl crate::bindings::since_v0_1_4::types::Host for crate::sandbox::guest_state::GuestState {}
