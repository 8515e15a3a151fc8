//! Presents the backtrace of an aborted call to the plugin's author.

use crate::debug_info::SourceMap;
use crate::project;
use muster_base::escape;
use muster_command::Failure;
use muster_rollout::plugins::{PluginComponent, read_component};
use muster_wasm::{PluginHost, StackFrame};
use serde_json::{Value, json};
use std::fmt::Display;
use std::path::Path;

/// Prefixes of the source paths of Rust's standard library and its dependencies.
const RUNTIME_PATHS: [&str; 4] = ["/rustc/", "/rust/deps/", "library/", "wasisdk:"];
/// Prefixes of their functions, of Go's runtime, and of the adapters in a component.
const RUNTIME_FUNCTIONS: [&str; 7] =
    ["std::", "core::", "alloc::", "__rust", "runtime.", "indirect-", "adapt-"];

/// Adds source lines and inlined functions. The frames of a bundled plugin are dropped: it is stripped, and
/// a script's errors name their own line.
pub(super) fn resolve(component: &PluginComponent, frames: &[StackFrame]) -> Vec<StackFrame> {
    let is_bundled = component.origin == Path::new(&component.manifest.plugin.name);
    if frames.is_empty() || is_bundled {
        return Vec::new();
    }
    let root = project::root_of(&component.origin);
    let unstripped = root.as_ref().and_then(|root| read_component(&root.join(project::UNSTRIPPED)).ok());
    let map = SourceMap::new(&component.wasm, unstripped.as_deref().unwrap_or_default());
    let root = root.unwrap_or_default();
    frames.iter().flat_map(|frame| map.resolve(frame, &root).unwrap_or_else(|| vec![frame.clone()])).collect()
}

/// Returns the failure of `describe` or `validate`, with the backtrace if the call was aborted.
pub(super) fn failure(error: impl Display, host: &PluginHost, component: &PluginComponent) -> Failure {
    let mut text = vec![error.to_string()];
    text.extend(lines(&resolve(component, &host.take_backtrace())));
    Failure::failed(text.join("\n"))
}

fn is_runtime(frame: &StackFrame) -> bool {
    let has_prefix = |text: &str, prefixes: &[&str]| prefixes.iter().any(|prefix| text.starts_with(prefix));
    let function = frame.function.as_deref().unwrap_or_default();
    function == "abort"
        || has_prefix(function.trim_start_matches('<'), &RUNTIME_FUNCTIONS)
        || frame.location.as_deref().is_some_and(|location| has_prefix(location, &RUNTIME_PATHS))
}

/// Formats the frames. Of consecutive frames of the language's runtime, only the outermost is shown.
pub(super) fn lines(frames: &[StackFrame]) -> Vec<String> {
    let is_unnamed = |frame: &StackFrame| frame.function.is_none();
    if frames.iter().any(is_unnamed) && frames.iter().all(|frame| is_unnamed(frame) || is_runtime(frame)) {
        return vec!["backtrace no function names; see \"Debug a plugin\" in the manual".to_owned()];
    }
    let runs = frames.chunk_by(|inner, outer| inner == outer || (is_runtime(inner) && is_runtime(outer)));
    let mut lines = Vec::new();
    for run in runs {
        let [inner @ .., frame] = run else { continue };
        let title = if lines.is_empty() { "backtrace" } else { "" };
        let mut line = format!("{title:<9} {}", frame.function.as_deref().unwrap_or("?"));
        if !is_runtime(frame) {
            line.extend(frame.location.iter().map(|location| format!(" at {}", escape::line(location))));
            line.extend((!inner.is_empty()).then(|| format!(" ({} times)", run.len())));
        }
        lines.push(line);
    }
    lines
}

pub(super) fn as_json(frames: &[StackFrame]) -> Value {
    frames.iter().map(|frame| json!({"function": frame.function, "location": frame.location})).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runtime_frames_and_recursion_are_folded() {
        let frames = [
            ("abort", None),
            ("<u8 as core::ops::Div>::div", Some("/rustc/0/library/core/src/ops.rs:1")),
            ("core::option::unwrap_failed", None),
            ("ping::parse", Some("src/lib.rs:9")),
            ("ping::parse", Some("src/lib.rs:9")),
            ("ping::check", None),
        ]
        .map(|(function, location)| StackFrame {
            location: location.map(str::to_owned),
            ..StackFrame::new(Some(function), None)
        });
        let expected = [
            "backtrace core::option::unwrap_failed",
            "          ping::parse at src/lib.rs:9 (2 times)",
            "          ping::check",
        ];
        assert_eq!(lines(&frames), expected);
        assert!(lines(&[StackFrame::new(None, None)])[0].contains("no function names"));
        assert!(lines(&[]).is_empty());
    }
}
