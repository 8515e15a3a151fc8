//! Passes every target as a primary, without contacting it. The variant `mutant` changes its result as the target's
//! metadata `mutate` says. Every variant fails a target with the metadata `flaps` in one call of ten.

#![cfg(target_family = "wasm")]
#[path = "../base/check.rs"]
mod base;
use base::*;
use std::hash::{BuildHasher, RandomState};

struct Guest;

static VARIANT: [u8; 22] = *b"wrong=honest          ";

impl Behaviour for Guest {
    #[allow(clippy::disallowed_methods, reason = "this guest misbehaves on purpose")]
    fn check(target: Target, _: Settings) -> Result<Verdict, Fault> {
        let metadata =
            |name: &str| target.metadata.iter().find(|(key, _)| key == name).map(|(_, value)| &**value);
        if metadata("flaps").is_some() && RandomState::new().hash_one(0).is_multiple_of(10) {
            return failed("it flaps");
        }
        let Verdict { mut outcome, mut code, mut message, mut facts } = passed("")?;
        facts.push(("role".into(), "primary".into()));
        // `black_box` prevents constant folding, so the patched bytes are read.
        match metadata("mutate").filter(|_| std::hint::black_box(&VARIANT)[6] == b'm').unwrap_or_default() {
            "warning" => outcome = Outcome::Warning,
            "failed" => outcome = Outcome::Failed,
            "failed-now" => outcome = Outcome::FailedNow,
            "inconclusive" => outcome = Outcome::Inconclusive,
            "words" => (code, message) = ("other".into(), "other".into()),
            "other-fact" => facts[0].1 = "replica".into(),
            "no-fact" => facts.clear(),
            "extra-fact" => facts.push(("link".into(), "up".into())),
            "trap" => panic!("told to"),
            "fault" => return Err(Fault::Internal("told to".into())),
            _ => {}
        }
        Ok(Verdict { outcome, code, message, facts })
    }
}

guest!(Guest);
