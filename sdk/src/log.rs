//! Writes to the node's log. The host keeps at most 512 bytes per line and 16 lines per call.
//!
//! Never log a setting of kind `secret`.

#[cfg(target_family = "wasm")]
use crate::bindings::about::muster::plugin::host;
use std::cell::RefCell;

/// Logs a detail for plugin developers.
pub fn debug(message: &str) {
    write(Level::Debug, message);
}

/// Logs a normal event.
pub fn info(message: &str) {
    write(Level::Info, message);
}

/// Logs a degraded condition.
pub fn warn(message: &str) {
    write(Level::Warn, message);
}

/// Logs an error that needs an operator's attention.
pub fn error(message: &str) {
    write(Level::Error, message);
}

pub use crate::bindings::about::muster::plugin::host::Level;

#[cfg(target_family = "wasm")]
fn write(level: Level, message: &str) {
    host::log(level, message);
}

#[cfg(not(target_family = "wasm"))]
fn write(level: Level, message: &str) {
    LINES.with_borrow_mut(|lines| lines.push((level, message.to_owned())));
}

thread_local! {
    /// What a native build has logged, for `fake::logged`.
    pub(crate) static LINES: RefCell<Vec<(Level, String)>> = const { RefCell::new(Vec::new()) };
}
