//! SDK for writing Muster plugins in Rust. Each plugin kind has one trait and one export macro.
//!
//! See [`health_check`], [`member_lookup`], [`push_filter`], [`event_hook`] and [`config_validator`]. This is
//! a complete health check:
//!
//! ```
//! use muster_sdk::health_check::*;
//!
//! struct Greets;
//!
//! impl HealthCheck for Greets {
//!     fn describe() -> Descriptor {
//!         Descriptor::new("GREETS", "0.1.0", "the server sends a greeting")
//!     }
//!
//!     fn check(_: &Target, _: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
//!         Ok(match net.connect(None).map(|mut c| c.read(&mut [0; 64])) {
//!             Ok(Ok(1..)) => Verdict::passed(),
//!             Ok(_) => Verdict::failed("greets.silent", "connected, but received no data"),
//!             Err(error) => Verdict::failed("greets.no-connection", error.reason()),
//!         })
//!     }
//! }
//!
//! muster_sdk::export_health_check!(Greets);
//! # fn main() {}
//! ```
//!
//! Build the crate as a `cdylib` with `cargo build --target wasm32-wasip2` to get a component that a node can
//! load. In a native build, you can unit-test the plugin with the test doubles in [`fake`].

#[allow(
    missing_docs,
    unsafe_code,
    unreachable_pub,
    clippy::all,
    clippy::allow_attributes_without_reason,
    clippy::panic,
    clippy::unwrap_used,
    reason = "generated code: the component ABI uses raw pointers, and the WIT has the documentation"
)]
#[doc(hidden)]
pub mod bindings;
pub mod config_validator;
mod describe;
pub mod event_hook;
pub mod fake;
pub mod health_check;
pub mod log;
pub mod member_lookup;
pub mod nacos;
mod net;
pub mod push_filter;
#[allow(unsafe_code, reason = "allocates for the component ABI, which uses raw pointers")]
#[doc(hidden)]
pub mod rt;
mod settings;
mod target;
mod tls;
mod udp;
pub mod validation;
mod verdict;

/// Runs the examples of the API reference as doctests.
#[cfg(doctest)]
#[doc = include_str!("../../host/docs/reference/rust-api.md")]
mod reference {}

/// Trait bound assertions that the export macros use in native builds.
#[doc(hidden)]
pub mod assert_part {
    use crate::bindings;

    pub const fn about<T: bindings::about::exports::muster::plugin::about::Guest>() {}
    pub const fn prober<T: bindings::prober::exports::muster::plugin::prober::Guest>() {}
    pub const fn lookup<T: bindings::lookup::exports::muster::plugin::lookup::Guest>() {}
    pub const fn filter<T: bindings::filter::exports::muster::plugin::filter::Guest>() {}
    pub const fn hook<T: bindings::hook::exports::muster::plugin::hook::Guest>() {}
    pub const fn validator<T: bindings::validator::exports::muster::plugin::validator::Guest>() {}
}
