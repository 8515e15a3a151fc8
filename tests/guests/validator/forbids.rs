//! Reports each line that contains `forbidden`, and misbehaves if the content is `trap`, `loop` or `allocate`.
//!
//! The variant `lenient` reports nothing, and `crashing` always traps.

#![cfg(target_family = "wasm")]

use muster_sdk::config_validator::*;
use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering};

struct Guest;

static VARIANT: [u8; 22] = *b"wrong=honest          ";
static WAS_CALLED: AtomicBool = AtomicBool::new(false);

impl ConfigValidator for Guest {
    fn describe() -> Descriptor {
        Descriptor::new("guest", "1.0.0", "")
    }

    fn inspect(change: &Change, _: &Settings) -> Result<Vec<Finding>, Fault> {
        assert!(!WAS_CALLED.swap(true, Ordering::Relaxed), "the instance was reused");
        match (black_box(&VARIANT)[6], change.content.as_str()) {
            (b'l', _) => return Ok(Vec::new()),
            (b'c', _) | (_, "trap") => panic!("told to"),
            (_, "loop") => while black_box(true) {},
            (_, "allocate") => drop(black_box(vec![1_u8; 1 << 30])),
            _ => {}
        }
        let lines = change.content.lines().zip(1..).filter(|(text, _)| text.contains("forbidden"));
        Ok(lines.map(|(text, line)| Finding::error(text, "is\nforbidden").at_line(line)).collect())
    }
}

muster_sdk::export_config_validator!(Guest);
