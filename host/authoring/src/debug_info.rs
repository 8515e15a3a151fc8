//! DWARF debug information, which maps a component's instructions to source lines.
//!
//! It is about 25 times the size of a Rust plugin and names the author's directories, so it stays in the
//! project's `target/` and is not shipped.

use addr2line::Context;
use addr2line::gimli::{Dwarf, EndianSlice, LittleEndian, SectionId};
use muster_wasm::StackFrame;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Range;
use std::path::Path;
use wasm_encoder::{RawSection, Section};
use wasmparser::{BinaryReader, BinaryReaderError, Parser, Payload};

/// Sizes and section ids of the binary format. Source: the component model's Binary.md.
const HEADER_BYTES: usize = 8;
const CUSTOM_SECTION: u8 = 0;
const MODULE_SECTION: u8 = 1;
/// Maximum number of inlined functions for one frame.
const MAX_INLINED_FRAMES: usize = 64;

/// Returns the component without the DWARF sections of its modules. Function names stay.
pub(super) fn strip(component: &[u8]) -> Result<Vec<u8>, BinaryReaderError> {
    strip_sections(component, true)
}

fn strip_sections(wasm: &[u8], is_component: bool) -> Result<Vec<u8>, BinaryReaderError> {
    let mut reader = BinaryReader::new(wasm, 0);
    let mut stripped = reader.read_bytes(HEADER_BYTES)?.to_vec();
    while !reader.eof() {
        let start = reader.current_position();
        let id = reader.read_u8()?;
        let size = reader.read_var_u32()? as usize;
        let content = reader.read_bytes(size)?;
        if id == CUSTOM_SECTION && BinaryReader::new(content, 0).read_string()?.starts_with(".debug_") {
            continue;
        }
        let is_module = is_component && id == MODULE_SECTION;
        match is_module.then(|| strip_sections(content, false)).transpose()? {
            Some(module) if module.len() < size => RawSection { id, data: &module }.append_to(&mut stripped),
            _ => stripped.extend_from_slice(&wasm[start..reader.current_position()]),
        }
    }
    Ok(stripped)
}

/// The source lines of one component.
pub(super) struct SourceMap<'a> {
    /// The position of each module's code in the component, and its debug information.
    modules: Vec<(Range<usize>, Context<EndianSlice<'a, LittleEndian>>)>,
}

impl<'a> SourceMap<'a> {
    /// Reads the debug information of `unstripped` if that is the same build, or else the component's own.
    pub(super) fn new(component: &'a [u8], unstripped: &'a [u8]) -> Self {
        let is_same_build = strip(unstripped).is_ok_and(|stripped| stripped == component);
        let debug_modules = modules(if is_same_build { unstripped } else { component });
        let pairs = modules(component).into_iter().zip(debug_modules);
        Self { modules: pairs.filter_map(|(module, debug)| Some((module.code, debug.context()?))).collect() }
    }

    /// Returns the frame with its location, after those of the functions that were inlined there. Paths in
    /// `directory` become relative.
    pub(super) fn resolve(&self, frame: &StackFrame, directory: &Path) -> Option<Vec<StackFrame>> {
        let offset = frame.offset?;
        let (code, context) = self.modules.iter().find(|(code, _)| code.contains(&offset))?;
        let mut found = context.find_frames((offset - code.start) as u64).skip_all_loads().ok()?;
        let mut frames = Vec::new();
        while frames.len() < MAX_INLINED_FRAMES
            && let Some(inlined) = found.next().ok()?
        {
            let symbol = inlined.function.as_ref().and_then(|function| function.raw_name().ok());
            let symbol = symbol.as_deref().or(frame.function.as_deref());
            let location = inlined.location.as_ref().and_then(|location| {
                let file = Path::new(location.file?);
                let file = file.strip_prefix(directory).unwrap_or(file).display();
                Some(location.line.map_or_else(|| file.to_string(), |line| format!("{file}:{line}")))
            });
            frames.push(StackFrame { location, ..StackFrame::new(symbol, frame.offset) });
        }
        (!frames.is_empty()).then_some(frames)
    }
}

#[derive(Default)]
struct ModuleSections<'a> {
    code: Range<usize>,
    custom: BTreeMap<&'a str, &'a [u8]>,
}

impl<'a> ModuleSections<'a> {
    fn context(&self) -> Option<Context<EndianSlice<'a, LittleEndian>>> {
        let section = |id: SectionId| {
            let bytes = self.custom.get(id.name()).copied().unwrap_or_default();
            Ok::<_, Infallible>(EndianSlice::new(bytes, LittleEndian))
        };
        Context::from_dwarf(Dwarf::load(section).ok()?).ok()
    }
}

fn modules(component: &[u8]) -> Vec<ModuleSections<'_>> {
    let mut modules = Vec::new();
    let mut current = ModuleSections::default();
    for payload in Parser::new(0).parse_all(component).map_while(Result::ok) {
        match payload {
            Payload::CodeSectionStart { unchecked_range: range, .. } => {
                current.code = range.start as usize..range.end as usize;
            }
            Payload::CustomSection(section) => {
                current.custom.insert(section.name(), section.data());
            }
            Payload::End(_) => modules.push(std::mem::take(&mut current)),
            _ => {}
        }
    }
    modules
}

#[cfg(test)]
mod tests {
    use super::*;

    fn component(sections: &[&str]) -> Vec<u8> {
        let mut module = b"\0asm\x01\0\0\0".to_vec();
        for name in sections {
            let content = format!("{}{name:200}", char::from(name.len() as u8));
            RawSection { id: CUSTOM_SECTION, data: content.as_bytes() }.append_to(&mut module);
        }
        let mut component = b"\0asm\x0d\0\x01\0".to_vec();
        RawSection { id: MODULE_SECTION, data: &module }.append_to(&mut component);
        component
    }

    #[test]
    fn only_dwarf_is_stripped() {
        let full = component(&[".debug_info", "name", ".debug_line"]);
        assert_eq!(strip(&full).unwrap(), component(&["name"]));
        assert!(strip(&full[..full.len() - 1]).is_err());
    }
}
