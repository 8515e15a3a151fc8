//! Support library for the end-to-end tests: real nodes in child processes, literal HTTP and gRPC clients, a
//! UDP subscriber, health check targets, database servers, real SDKs, and polling with a deadline.
//!
//! It does not use Muster's own types. Requests and responses are literal text, so that the tests cannot
//! repeat and hide a bug in the server.

pub mod approval;
pub mod cli;
pub mod client;
pub mod clock;
pub mod cluster;
pub mod config;
pub mod dns;
pub mod encryption;
pub mod grpc;
mod handshake_relay;
pub mod http;
pub mod ldap;
pub mod linearizability;
pub mod lines;
pub mod login;
pub mod maria;
pub mod metrics;
pub mod nacos;
pub mod node;
pub mod observe;
pub mod oidc;
pub mod openapi;
pub mod ports;
pub mod postgres;
pub mod process;
pub mod production;
pub mod proxy;
pub mod recipes;
pub mod redis;
pub mod requests;
pub mod secrets;
pub mod sites;
pub mod sse;
pub mod target;
pub mod tls;
pub mod udp;
pub mod unique;
pub mod wait;
pub mod webhook;

pub use client::Client;
pub use cluster::Cluster;
pub use config::Config;
pub use grpc::Grpc;
pub use http::{Http, Reply, Request, encode};
pub use node::Node;
pub use proxy::Proxy;
pub use unique::{addr, name};
pub use wait::{Stopwatch, assert_not_before, eventually, never};
