//! A check of a Redis-like server's role, with a defect and a plugin name that the test selects by patching the
//! component.

#![cfg(target_family = "wasm")]
#[path = "../base/check.rs"]
mod base;
use base::*;
use std::cell::{Cell, OnceCell};

struct Guest;

/// After `wrong=`: one character for the plugin name, then the defect. An unknown defect gives another correct
/// version.
static VARIANT: [u8; 22] = *b"wrong=honest          ";

thread_local! {
    static FIRST_ROLE: OnceCell<String> = const { OnceCell::new() };
    static CALLS: Cell<u32> = const { Cell::new(0) };
}

fn variant() -> (char, &'static str) {
    // `black_box` prevents constant folding, so the patched bytes are read.
    let bytes = std::hint::black_box(&VARIANT);
    (bytes[6].into(), std::str::from_utf8(&bytes[7..]).unwrap_or_default().trim_ascii())
}

fn verdict(outcome: Outcome, code: &str, message: &str) -> Verdict {
    Verdict { outcome, code: code.into(), message: message.into(), facts: vec![] }
}

fn check(defect: &str, target: &Target, wanted_role: &str) -> Verdict {
    let is_ipv6 = target.address.contains(':');
    assert!(!(is_ipv6 && defect == "ipv6-trap"), "not an IPv4 address");
    if is_ipv6 && defect == "ipv6-fails" {
        return verdict(Outcome::Failed, "address", "not an IPv4 address");
    }
    let error = if defect == "errors-unknown" { Outcome::Inconclusive } else { Outcome::Failed };
    let Ok(connection) = dial::connect(None) else {
        let outcome = match defect {
            "refusal-warns" => Outcome::Warning,
            "refusal-unknown" => Outcome::Inconclusive,
            _ => error,
        };
        return verdict(outcome, "connect", "cannot connect");
    };
    let request: &[u8] = match defect {
        "no-auth" => b"INFO\n",
        "writes" => b"AUTH; SET probed 1; INFO\n",
        _ => b"AUTH; INFO\n",
    };
    let reply = connection.write(request).and_then(|()| connection.read(256)).unwrap_or_default();
    let reply = std::str::from_utf8(&reply).unwrap_or_default();
    if reply.starts_with("-LOADING") || reply.starts_with("-NOAUTH") {
        return verdict(if defect == "passes-errors" { Outcome::Passed } else { error }, "error", reply);
    }
    // The next version also reads a new format.
    let rest =
        reply.strip_prefix("role:").or_else(|| reply.strip_prefix("role=").filter(|_| defect == "next"));
    let Some(role) = rest.and_then(|rest| rest.split(' ').next()) else {
        return verdict(error, "protocol", "not a Redis server");
    };
    assert!(!(role == "replica" && defect == "replica-trap"), "no such field");
    assert!(role != "-1", "not a role");
    let has_role = match defect {
        "ignores-setting" => true,
        "substring" => reply.contains(wanted_role),
        "first-role" => FIRST_ROLE.with(|first| first.get_or_init(|| role.to_owned()) == wanted_role),
        "inverted" => role != wanted_role,
        _ => wanted_role == "any" || role == wanted_role,
    };
    verdict(if has_role { Outcome::Passed } else { Outcome::Failed }, "role", role)
}

impl Behaviour for Guest {
    fn describe() -> Descriptor {
        Descriptor {
            name: format!("redis-{}", variant().0),
            version: if variant().1 == "next" { "1.1.0" } else { "1.0.0" }.into(),
            summary: "the server has the expected role".into(),
            ..describe(vec![text("what")])
        }
    }

    #[allow(clippy::disallowed_methods, reason = "this guest misbehaves on purpose")]
    fn check(target: Target, settings: Settings) -> Result<Verdict, Fault> {
        let (defect, count) = (variant().1, CALLS.with(|calls| calls.replace(calls.get() + 1)));
        match defect {
            "slow" if count.is_multiple_of(100) => std::thread::sleep(std::time::Duration::from_secs(3600)),
            "leaks" => std::mem::forget(std::hint::black_box(vec![1_u8; 1024])),
            _ => {}
        }
        let default = if defect == "other-default" { "any" } else { "master" };
        let mut verdict =
            check(defect, &target, Some(what(&settings)).filter(|role| !role.is_empty()).unwrap_or(default));
        if defect == "failed-now" && verdict.outcome == Outcome::Failed {
            verdict.outcome = Outcome::FailedNow;
        }
        Ok(verdict)
    }
}

guest!(Guest);
