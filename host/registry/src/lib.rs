//! The service registry: instances, health checks, pushes and filters, with their HTTP and gRPC handlers.
//! A thin layer of tasks around the domain logic in `muster-core`.

mod catalog;
pub mod encoded;
pub mod filters;
pub mod grpc;
pub mod http;
mod json;
pub mod last_known;
pub mod lists;
pub mod named_checks;
pub mod naming;
pub mod opinions;
pub mod probe;
mod push_queue;
pub mod shutdown;
pub mod udp;
pub mod wire;
