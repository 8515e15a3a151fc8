//! Selects the traces of a project that its component carries.

use super::Failure;
use muster_command::print_line;
use muster_wasm::{CallTrace, MAX_CARRIED_TRACE_BYTES, MAX_CARRIED_TRACES, PluginVersion, append_trace};
use std::path::Path;
use std::{fs, io};

const DIRECTORY: &str = "traces";

/// A trace and the name of its file.
type NamedTrace = (String, CallTrace);

/// Reads `traces/*.trace`, and reports those that cannot be carried.
pub(super) fn read(project: &Path) -> Result<Vec<NamedTrace>, Failure> {
    let directory = project.join(DIRECTORY);
    let unreadable = |error: io::Error| Failure::failed(format!("{}: {error}", directory.display()));
    let mut paths = match fs::read_dir(&directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries
            .and_then(|all| all.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>())
            .map_err(unreadable)?,
    };
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "trace"));
    paths.sort();
    let mut traces = Vec::new();
    for path in paths {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        match read_trace(&path) {
            Ok(trace)
                if traces.len() < MAX_CARRIED_TRACES && trace.to_text().len() <= MAX_CARRIED_TRACE_BYTES =>
            {
                traces.push((name, trace));
            }
            Ok(_) => leave_out(
                &name,
                &format!("the limit is {MAX_CARRIED_TRACES} traces of {} KiB", MAX_CARRIED_TRACE_BYTES >> 10),
            ),
            Err(error) => leave_out(&name, &error.to_string()),
        }
    }
    Ok(traces)
}

fn read_trace(path: &Path) -> Result<CallTrace, Failure> {
    let text = fs::read_to_string(path).map_err(Failure::failed)?;
    CallTrace::parse(text.trim_start_matches('\u{feff}')).map_err(Failure::failed)
}

/// Returns `component` with the traces.
pub(super) fn append(component: &[u8], traces: &[NamedTrace]) -> Vec<u8> {
    let mut component = component.to_vec();
    traces.iter().for_each(|(name, trace)| append_trace(&mut component, name, trace));
    component
}

/// Removes and reports the traces that `version` does not match. Returns whether there were any.
pub(super) async fn retain_matching(version: &PluginVersion, traces: &mut Vec<NamedTrace>) -> bool {
    let count = traces.len();
    for (name, trace) in std::mem::take(traces) {
        match version.replay(&trace).await {
            Ok(end) if trace.has_same_effect(&end) => traces.push((name, trace)),
            Ok(end) => leave_out(
                &name,
                &format!("it ends with {}, this build with {}", trace.end.summary(), end.summary()),
            ),
            Err(error) => leave_out(&name, &error.to_string()),
        }
    }
    traces.len() < count
}

fn leave_out(name: &str, reason: &str) {
    print_line(&format!("warning: {DIRECTORY}/{name} is left out of the component: {reason}"));
}
