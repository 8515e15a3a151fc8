//! Guest bindings that wit-bindgen generates from `wit/since_v0.1.8`. `plugins/bundle/tests/bindings.rs`
//! checks that they are up to date. The rest of the crate wraps them in an idiomatic API.

/// `describe`, `validate`, shared types and the host functions available to every plugin.
#[rustfmt::skip]
pub mod about;
/// Push filters.
#[rustfmt::skip]
pub mod filter;
/// Event hooks.
#[rustfmt::skip]
pub mod hook;
/// Member lookups.
#[rustfmt::skip]
pub mod lookup;
/// Health checks.
#[rustfmt::skip]
pub mod prober;
/// Configuration validators.
#[rustfmt::skip]
pub mod validator;
