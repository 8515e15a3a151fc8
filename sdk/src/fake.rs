//! Test doubles for unit-testing a plugin natively, without a wasm host.
//!
//! - [`FakeNet`] and [`Script`] script connections and HTTP responses for health checks. Time advances only
//!   as scripted.
//! - [`StdNet`] connects a health check to a real server.
//! - [`FakeSources`] provides files, endpoints and DNS records for member lookups.
//! - [`FakeView`] and [`FakeSubscriber`] provide the inputs of push filters.

mod connection;
mod net;
mod real;
mod sources;
mod view;

pub use connection::{FakeConnection, Script};
pub use net::FakeNet;
pub use real::{StdConnection, StdNet};
pub use sources::FakeSources;
pub use view::{FakeSubscriber, FakeView, Row};

use crate::log::Level;
use std::cell::RefCell;

thread_local! {
    static LOG: RefCell<Vec<(Level, String)>> = const { RefCell::new(Vec::new()) };
}

/// Returns and clears the lines that the plugin has logged on this thread.
pub fn logged() -> Vec<(Level, String)> {
    LOG.take()
}

#[cfg(not(target_family = "wasm"))]
pub(crate) fn log_line(level: Level, message: &str) {
    LOG.with_borrow_mut(|lines| lines.push((level, message.to_owned())));
}
