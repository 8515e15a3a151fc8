//! Reads the target's health, with a defect that the test selects by patching the component.

#![cfg(target_family = "wasm")]
#[path = "../base/check.rs"]
mod base;
use base::*;
use std::cell::Cell;
use std::time::Duration;

struct Guest;

/// The defect's name follows `wrong=`, padded with spaces. An unknown name gives another correct version.
static WAY: [u8; 22] = *b"wrong=honest          ";

thread_local! {
    static LAST: Cell<bool> = const { Cell::new(true) };
    static CALLS: Cell<u32> = const { Cell::new(0) };
}

fn way() -> String {
    // `black_box` prevents constant folding, so the patched bytes are read.
    String::from_utf8_lossy(&std::hint::black_box(&WAY)[6..]).trim().to_owned()
}

#[allow(clippy::disallowed_methods, reason = "this guest misbehaves on purpose")]
fn sleep(time: Duration) {
    std::thread::sleep(time);
}

/// Applies the defects that affect healthy targets.
fn inject_fault(way: &str, connection: &dial::Connection) {
    match way {
        "breaks" => panic!("the target is well"),
        "loops" => loop {
            std::hint::black_box(way);
        },
        // The target sends no more data.
        "hangs" => drop(connection.read(1)),
        "slow" => sleep(Duration::from_millis(700)),
        _ => {}
    }
}

impl Behaviour for Guest {
    fn check(_: Target, _: Settings) -> Result<Verdict, Fault> {
        let way = way();
        if way == "always" {
            return passed("always");
        }
        let connection = dial::connect(None);
        let answer = connection.as_ref().ok().and_then(|connection| connection.read(16).ok());
        let answer = answer.as_deref();
        assert!(answer != Some(b"abort") || way == "survives", "told to");
        let is_healthy = answer.is_some_and(|answer| answer.starts_with(b"well"));
        if let (true, Ok(connection)) = (is_healthy, &connection) {
            inject_fault(&way, connection);
        }
        let count = CALLS.with(|calls| calls.replace(calls.get() + 1));
        let passes = match way.as_str() {
            "refused" => is_healthy || answer.is_none(),
            "garbage" => answer.is_some_and(|answer| !answer.is_empty()),
            "last" => LAST.with(|last| last.replace(is_healthy)),
            "tenth" => is_healthy || count % 10 == 9,
            "sleeps" if !is_healthy => {
                sleep(Duration::from_secs(3600));
                true
            }
            _ => is_healthy,
        };
        if passes { passed("well") } else { failed("ill") }
    }
}

guest!(Guest);
