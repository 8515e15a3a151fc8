//! The HTTP and gRPC protocols of Nacos clients: routing, forms, envelopes, framing, streams and TLS.
//!
//! This crate knows nothing about services or configurations. Other crates register the handlers.

pub mod access;
mod budget;
mod by_address;
pub mod grpc;
pub mod http;
pub mod incident;
mod json_splice;
pub mod lenient;
pub mod rate_limit;
mod request_id;
pub mod request_stats;
pub mod slots;
pub mod tls;
pub mod tls_clients;
pub mod yielding;
