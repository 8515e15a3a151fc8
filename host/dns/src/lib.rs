//! The DNS interface: A, AAAA and SRV records of healthy instances, for programs without an SDK.

mod host_cache;
mod listener;
mod query;
mod records;
mod responder;
mod roles;
mod selection;
mod sources;
mod zone;

pub use listener::DnsSockets;
pub use responder::DnsResponder;
pub use selection::Selection;
pub use sources::{HostAddresses, Lookup, Sources};
pub use zone::{Outcome, Transport, Zone};
