//! Traces that a component carries in custom sections. They are covered by its digest and its signatures.

use super::inspect::for_each_section;
use crate::sanitize;
use crate::trace::CallTrace;
use wasmparser::Payload;

/// A section is named by this prefix and the name of its trace.
const SECTION_PREFIX: &str = "muster-trace:";
const MAX_NAME_BYTES: usize = 128;
/// Maximum number of traces in a component.
pub const MAX_CARRIED_TRACES: usize = 64;
/// Maximum size of each.
pub const MAX_CARRIED_TRACE_BYTES: usize = 256 << 10;

/// Appends a trace to a component.
pub fn append_trace(component: &mut Vec<u8>, name: &str, trace: &CallTrace) {
    fn push_with_length(out: &mut Vec<u8>, bytes: &[u8]) {
        // Unsigned LEB128.
        let mut length = bytes.len();
        while length >= 0x80 {
            out.push(length.to_le_bytes()[0] | 0x80);
            length >>= 7;
        }
        out.push(length.to_le_bytes()[0]);
        out.extend(bytes);
    }
    let mut section = Vec::new();
    push_with_length(&mut section, format!("{SECTION_PREFIX}{name}").as_bytes());
    section.extend(trace.to_text().bytes());
    // The id of a custom section.
    component.push(0);
    push_with_length(component, &section);
}

/// Returns the traces of a component, with their names.
///
/// # Errors
/// Returns a message if a trace is invalid or exceeds a limit.
pub fn carried_traces(component: &[u8]) -> Result<Vec<(String, CallTrace)>, String> {
    let mut traces = Vec::new();
    for_each_section(component, |payload| {
        let Payload::CustomSection(section) = payload else { return Ok(()) };
        let Some(name) = section.name().strip_prefix(SECTION_PREFIX) else { return Ok(()) };
        let name = sanitize::one_line(name, MAX_NAME_BYTES);
        if traces.len() >= MAX_CARRIED_TRACES || section.data().len() > MAX_CARRIED_TRACE_BYTES {
            let kib = MAX_CARRIED_TRACE_BYTES >> 10;
            return Err(format!(
                "trace {name}: a component may carry {MAX_CARRIED_TRACES} traces of {kib} KiB"
            ));
        }
        let trace = CallTrace::parse(&String::from_utf8_lossy(section.data()));
        let trace = trace.map_err(|error| sanitize::one_line(&format!("{name}: {error}"), 512))?;
        traces.push((name, trace));
        Ok(())
    })?;
    Ok(traces)
}
