//! The deployment of `examples/production`: its README, the manual's recipes, and the accident drill.

mod accidents;
mod example;
#[allow(dead_code, reason = "only the parser of pages is used here")]
#[path = "../pages/mod.rs"]
mod pages;
