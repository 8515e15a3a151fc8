//! The HTTP and gRPC protocols of Nacos clients: routing, forms, envelopes, framing, streams and TLS.
//!
//! This crate knows nothing about services or configurations. Other crates register the handlers.

pub mod access;
mod around;
mod by_address;
pub mod grpc;
mod held;
pub mod http;
pub mod pace;
pub mod tls;
