//! HTTP and gRPC as Nacos's clients speak them: routes, forms, envelopes, framing, streams, TLS. What is asked for and what it
//! means is known to whoever declares a route or a request here; this crate knows no service and no configuration.

pub mod access;
mod around;
mod by_address;
pub mod grpc;
mod held;
pub mod http;
pub mod pace;
pub mod tls;
