//! Integration tests of the store's API and files. They share one binary, so that openraft is compiled once.

mod audit_budget;
mod callers;
mod files;
mod model;
mod offline;
mod refused;
mod releases;
#[path = "../support/mod.rs"]
mod support;
mod uploads;
