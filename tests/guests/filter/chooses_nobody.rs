//! Selects no instances for any subscriber.

#![cfg(target_family = "wasm")]
#[path = "../base/filter.rs"]
mod base;
use base::*;

struct Guest;

impl Behaviour for Guest {
    fn select(_: &Subscriber, _: &View, _: Settings) -> Result<Selection, Fault> {
        Ok(Selection::Only(vec![]))
    }
}

guest!(Guest);
