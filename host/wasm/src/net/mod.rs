//! Networking on behalf of plugins: connections, TLS and egress rules.

pub(crate) mod connection;
pub(crate) mod datagram;
pub(crate) mod egress;
pub(crate) mod handover;
pub(crate) mod last_pass;
pub(crate) mod proxy;
pub(crate) mod route;
pub(crate) mod target;
pub(crate) mod task;
pub(crate) mod tls;
