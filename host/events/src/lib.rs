//! The events of a node. The [`observer`] derives them from the node's state, and the [`Events`] bus passes
//! them to [`hooks`] and to the event streams of [`http`].
//!
//! The model and the rules are in `muster_core::events`.

mod bus;
mod contact;
pub mod hooks;
pub mod http;
mod log;
pub mod observer;
mod plugins;
mod queue;
mod quorum_alert;
mod rows;
mod services;

pub use bus::Events;
pub use queue::HookStats;
pub use services::ObservedServices;
