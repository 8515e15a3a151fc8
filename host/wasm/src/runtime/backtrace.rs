//! The call stack of a guest that was aborted. Its function names are untrusted text.

use crate::{PluginError, sanitize};
use parking_lot::Mutex;
use std::borrow::Cow;
use std::io::{Cursor, Write as _};
use std::num::NonZeroUsize;
use std::time::Duration;
use tokio::time::Instant;
use wasmparser::{KnownCustom, Name, Parser, Payload};
use wasmtime::{FrameInfo, WasmBacktrace};

/// Maximum number of captured frames. Rust's handling of a panic alone takes about a dozen.
pub(super) const MAX_FRAMES: Option<NonZeroUsize> = NonZeroUsize::new(32);
/// Maximum length of a function's name in a component, in bytes.
const MAX_SYMBOL_BYTES: usize = 64 << 10;
/// Length at which a name is cut for display, in bytes.
const MAX_NAME_BYTES: usize = 200;
/// Minimum time between two logged backtraces of a plugin version.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// One function call in a backtrace. Backtraces list the innermost call first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StackFrame {
    /// The function's name, unless the component is stripped.
    pub function: Option<String>,
    /// Position of the instruction in the component, in bytes.
    pub offset: Option<usize>,
    /// `FILE:LINE`. The host leaves it to tools that have the debug information.
    pub location: Option<String>,
}

impl StackFrame {
    /// Creates a frame whose name is `symbol`, demangled, shortened and free of control characters.
    pub fn new(symbol: Option<&str>, offset: Option<usize>) -> Self {
        Self { function: symbol.map(display_name), offset, location: None }
    }
}

fn display_name(symbol: &str) -> String {
    let mut buffer = Cursor::new([0; MAX_NAME_BYTES]);
    // A short symbol can expand exponentially. The error of the full buffer ends that.
    let _ = write!(buffer, "{:#}", rustc_demangle::demangle(symbol));
    let written = &buffer.get_ref()[..buffer.position() as usize];
    sanitize::one_line(&String::from_utf8_lossy(written), MAX_NAME_BYTES)
}

/// Returns the frames at which `error` aborted a guest.
pub(super) fn frames(error: &wasmtime::Error) -> Vec<StackFrame> {
    let captured = error.downcast_ref::<WasmBacktrace>().map(WasmBacktrace::frames).unwrap_or_default();
    let convert = |frame: &FrameInfo| StackFrame::new(frame.func_name(), frame.module_offset());
    captured.iter().map(convert).collect()
}

/// Hides name sections with an oversized name from wasmtime, which would copy it for every frame of every
/// trap. They are renamed, so that all offsets stay valid.
pub(super) fn without_oversized_names(wasm: &[u8]) -> Cow<'_, [u8]> {
    let is_oversized = |names: Name<'_>| {
        let Name::Function(functions) = names else { return false };
        functions.into_iter().map_while(Result::ok).any(|function| function.name.len() > MAX_SYMBOL_BYTES)
    };
    let mut result = Cow::Borrowed(wasm);
    for payload in Parser::new(0).parse_all(wasm).map_while(Result::ok) {
        if let Payload::CustomSection(section) = payload
            && let KnownCustom::Name(names) = section.as_known()
            && names.map_while(Result::ok).any(is_oversized)
        {
            result.to_mut()[section.data_offset() as usize - 1] = b'_';
        }
    }
    result
}

/// Rate-limited log of the backtraces of one plugin version.
#[derive(Default)]
pub(super) struct BacktraceLog {
    last_written: Mutex<Option<Instant>>,
}

impl BacktraceLog {
    /// Logs the function names. The error's message is left out, because it may contain a secret.
    pub(super) fn write(&self, plugin: &str, version: &str, error: &PluginError, frames: &[StackFrame]) {
        if frames.iter().all(|frame| frame.function.is_none()) || !self.admit(Instant::now()) {
            return;
        }
        let names: Vec<_> = frames.iter().map(|frame| frame.function.as_deref().unwrap_or("?")).collect();
        let backtrace = names.join(" <- ");
        tracing::warn!(plugin, version, code = error.code(), backtrace, "plugin call aborted");
    }

    fn admit(&self, now: Instant) -> bool {
        let mut last_written = self.last_written.lock();
        let is_due = last_written.is_none_or(|last| now.duration_since(last) >= LOG_INTERVAL);
        if is_due {
            *last_written = Some(now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_demangled_sanitised_and_bounded() {
        assert_eq!(display_name("_ZN4ping8exchange17h0123456789abcdefE"), "ping::exchange");
        assert_eq!(display_name("a\n\u{1b}[31mb"), "a  [31mb");
        assert_eq!(display_name(&"界".repeat(10_000)), "界".repeat(MAX_NAME_BYTES / 3));
    }

    #[test]
    fn one_backtrace_is_logged_per_interval() {
        let log = BacktraceLog::default();
        let start = Instant::now();
        let admitted = [0, 1, 59, 60, 61].map(|seconds| log.admit(start + Duration::from_secs(seconds)));
        assert_eq!(admitted, [true, false, false, true, false]);
    }

    #[test]
    fn only_a_section_with_an_oversized_name_is_hidden() {
        let sized = |prefix: &[u8], content: Vec<u8>| {
            let size = content.len();
            let leb128 = [size as u8 | 0x80, (size >> 7) as u8 | 0x80, (size >> 14) as u8];
            [prefix, leb128.as_slice(), content.as_slice()].concat()
        };
        let component = |section: &str, length: usize| {
            let functions = sized(&[1, 0], vec![b'f'; length]);
            let names = sized(format!("\x04{section}\x01").as_bytes(), functions);
            sized(b"\0asm\x0d\0\x01\0\x01", sized(b"\0asm\x01\0\0\0\0", names))
        };
        for (length, section) in [(MAX_SYMBOL_BYTES, "name"), (MAX_SYMBOL_BYTES + 1, "nam_")] {
            let result = without_oversized_names(&component("name", length)).into_owned();
            assert!(result == component(section, length), "{length}");
        }
    }
}
