//! Returns out-of-range, duplicate or unsorted indices, optionally for some subscribers only.

#![cfg(target_family = "wasm")]
#[path = "../base/filter.rs"]
mod base;
use base::*;

struct Guest;

impl Behaviour for Guest {
    fn select(who: &Subscriber, among: &View, settings: Settings) -> Result<Selection, Fault> {
        let what = match what(&settings) {
            "by label" => who.label("what").unwrap_or_default(),
            what => what.to_owned(),
        };
        Ok(Selection::Only(match &*what {
            "first" => vec![0],
            "past the end" => vec![among.count()],
            "twice" => vec![1, 1],
            "descending" => vec![1, 0],
            "many" => vec![0; 300_000],
            _ => return Ok(Selection::All),
        }))
    }
}

guest!(Guest);
