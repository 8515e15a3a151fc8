//! The deployment of `examples/production`: its README, the manual's commands and recipes, and the accident drill.

mod accidents;
mod bindings;
mod example;
#[path = "../pages/mod.rs"]
mod pages;
mod proxy;
