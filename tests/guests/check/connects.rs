//! Passes with an empty message if the target accepts a connection.

#![cfg(target_family = "wasm")]
#[path = "../base/check.rs"]
mod base;
use base::*;

struct Guest;

impl Behaviour for Guest {
    fn check(_: Target, _: Settings) -> Result<Verdict, Fault> {
        if reached() { passed("") } else { failed("no connection") }
    }
}

guest!(Guest);
