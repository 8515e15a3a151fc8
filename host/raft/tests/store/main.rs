//! The store from outside: what its callers see, and what becomes of its files. One program, since each would compile
//! openraft for itself.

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
