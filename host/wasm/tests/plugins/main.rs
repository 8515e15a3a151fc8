//! Integration tests with the real runtime: misbehaving guests, ten wasmtime pitfalls, the compiled code
//! cache and the plugin lifecycle. Each test ends by checking that a well-behaved plugin still works.

#![allow(clippy::disallowed_methods, reason = "tests use real time and spawn their own tasks")]
#![allow(unreachable_pub, reason = "modules of a single test binary")]
#![allow(clippy::unwrap_used, clippy::panic, reason = "a panic fails the test")]

mod addresses;
mod cache;
mod connection_pool;
mod egress;
mod filters;
mod guests;
mod hooks;
mod lifecycle;
mod lookups;
mod museum;
mod pitfalls;
mod pure;
mod shortage;
mod state_and_ports;
mod support;
mod tls;
mod traces;
mod udp;
mod validators;
mod wasi_http;
