//! Test doubles for unit-testing a plugin natively, without a wasm host.
//!
//! - [`FakeNet`] and [`Script`] script connections and HTTP responses for health checks. Time advances only
//!   as scripted.
//! - [`StdNet`] connects a health check to a real server.
//! - [`FakeSources`] provides files, endpoints and DNS records for member lookups.
//! - [`FakeEndpoints`] provides HTTP responses for event hooks.
//! - [`FakeView`] and [`FakeSubscriber`] provide the inputs of push filters.

mod connection;
mod datagrams;
mod endpoints;
mod net;
mod real;
mod sources;
mod view;

pub use connection::{FakeConnection, Script};
pub use endpoints::FakeEndpoints;
pub use net::FakeNet;
pub use real::{StdConnection, StdNet};
pub use sources::FakeSources;
pub use view::{FakeSubscriber, FakeView, Row};

use crate::log::{LINES, Level};
use crate::tls::Certificate;

/// Returns and clears the lines that the plugin has logged on this thread.
pub fn logged() -> Vec<(Level, String)> {
    LINES.take()
}

/// Returns a certificate for `localhost` that expires in `days_left` days. Its `der` is not a real encoding.
pub fn certificate(days_left: i32) -> Certificate {
    const DAY_MS: f64 = 86_400_000.0;
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64().floor() * 1000.0;
    let not_after_ms = now + (f64::from(days_left) + 0.5) * DAY_MS;
    Certificate {
        subject: "CN=localhost".to_owned(),
        issuer: "CN=Test CA".to_owned(),
        names: vec!["localhost".to_owned()],
        not_before_ms: not_after_ms.min(now) - 90.0 * DAY_MS,
        not_after_ms,
        days_left,
        sha256: "0".repeat(64),
        der: Vec::new(),
    }
}
