//! The DNS interface: A, AAAA and SRV records of healthy instances, for programs without an SDK.

mod listener;
mod query;
mod records;
mod responder;
mod zone;

pub use listener::DnsSockets;
pub use responder::DnsResponder;
pub use zone::{Lookup, Outcome, Sources, Transport, Zone};
