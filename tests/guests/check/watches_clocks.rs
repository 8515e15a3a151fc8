//! Returns a different message on every call, with the time and a randomly seeded hash.

#![cfg(target_family = "wasm")]
#[path = "../base/check.rs"]
mod base;
use base::*;

use std::hash::{BuildHasher as _, RandomState};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

struct Guest;

impl Behaviour for Guest {
    #[allow(clippy::disallowed_methods, reason = "this guest misbehaves on purpose")]
    fn check(_: Target, _: Settings) -> Result<Verdict, Fault> {
        let began = Instant::now();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_nanos());
        let random = RandomState::new().hash_one(7);
        let left = host::remaining_ms();
        passed(format!("{now} {random} {left} {}", began.elapsed().as_nanos()))
    }
}

guest!(Guest);
