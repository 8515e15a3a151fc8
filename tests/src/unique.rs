//! Names and addresses that are unique within the process, for tests that share a node.

use std::sync::atomic::{AtomicU32, Ordering};

static NEXT: AtomicU32 = AtomicU32::new(1);

fn next() -> u32 {
    NEXT.fetch_add(1, Ordering::Relaxed)
}

/// Returns a unique service, group or namespace name that starts with `prefix`.
pub fn name(prefix: &str) -> String {
    format!("{prefix}-{}", next())
}

/// Returns a unique loopback address. Later addresses sort after earlier ones as text.
///
/// HTTP clients are identified by IP and port, so tests that shared an address would renew each other's
/// clients. It is on loopback because the node really probes persistent instances.
pub fn addr() -> String {
    let n = next();
    let part = |n: u32| 100 + n % 150;
    format!("127.{}.{}.{}", part(n / 150 / 150), part(n / 150), part(n))
}
