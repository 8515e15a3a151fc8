//! Sleeps on the WASI clock, for an hour by default.

#![cfg(target_family = "wasm")]
#[path = "../base/check.rs"]
mod base;
use base::*;

use std::time::Duration;

struct Guest;

impl Behaviour for Guest {
    fn check(_: Target, settings: Settings) -> Result<Verdict, Fault> {
        let time = what(&settings).parse().map_or(Duration::from_secs(3600), Duration::from_millis);
        #[allow(clippy::disallowed_methods, reason = "this guest misbehaves on purpose")]
        std::thread::sleep(time);
        passed("slept")
    }
}

guest!(Guest);
