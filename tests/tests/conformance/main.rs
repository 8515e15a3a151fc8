//! Nacos conformance tests: literal requests and responses against the real binary.
//!
//! A test is named after the statements of the Nacos behaviour list that it covers (`n055_…`);
//! `tests/statements` reports statements without a test. Tests share one node and isolate themselves with
//! unique service names, addresses and namespaces. A test that changes a switch or needs other settings
//! starts its own node. Most tests wait for timers, so `tests/run` runs many in parallel and leaves the
//! longest to its `realtime` suite.

mod access;
mod access_advisories;
mod access_log;
mod access_logins;
mod access_permissions;
mod client_address;
mod common;
mod config;
mod config_admission;
mod config_approval;
mod config_disk;
mod config_editing;
mod config_fuzzy;
mod config_guards;
mod config_large;
mod config_listen;
mod config_oversized;
mod config_tenants;
mod config_terms;
mod config_transfer;
mod connections;
mod console_files;
mod events;
mod filters;
mod grants;
mod grpc_frames;
mod grpc_fuzzy;
mod grpc_lifecycle;
mod grpc_naming;
mod grpc_push;
mod grpc_restart;
mod grpc_tls;
mod grpc_transport;
mod health;
mod heartbeats;
mod hooks;
mod hot_swap;
mod http_manners;
mod http_tls;
mod identity;
mod input;
mod instance_v1;
mod limits;
mod lookup_versions;
mod metrics;
mod nacos_tokens;
mod namespaces;
mod naming_catalog;
mod naming_limits;
mod oidc;
mod openapi;
mod operator;
mod overridden_plugins;
mod overview;
mod persistence;
mod plugin_compilation;
mod plugin_failures;
mod privileged_checks;
mod prometheus;
mod proxied_clients;
mod query;
mod relaxed_names;
mod reload;
mod route_permissions;
mod service;
mod sessions;
mod targets;
mod transcripts;
mod udp;
mod v2_v3;
mod validation;
