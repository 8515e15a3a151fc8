//! Static inspection of a component.

use crate::LoadError;
use muster_core::verdicts::plugin::PluginKind;
use ring::digest::{SHA256, digest};
use serde::Serialize;
use std::ops::Range;
use wasmparser::{BinaryReaderError, Chunk, Parser, Payload};

/// Maximum size of a component.
pub const MAX_COMPONENT_BYTES: usize = 64 << 20;
/// Major and minor version of `muster:plugin` that this host supports.
pub(crate) const API: (u64, u64) = (0, 1);
/// The exported interface that identifies each plugin kind, and its world.
const EXPORTS: [(&str, PluginKind, &str); 6] = [
    ("muster:plugin/prober", PluginKind::HealthCheck, "health-probe"),
    ("muster:plugin/checker", PluginKind::HealthCheck, "health-check"),
    ("muster:plugin/lookup", PluginKind::MemberLookup, "member-lookup"),
    ("muster:plugin/filter", PluginKind::PushFilter, "push-filter"),
    ("muster:plugin/hook", PluginKind::EventHook, "event-hook"),
    ("muster:plugin/validator", PluginKind::ConfigValidator, "config-validator"),
];

/// Static properties of a component.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ComponentInfo {
    /// Plugin kind.
    #[serde(serialize_with = "world")]
    pub kind: PluginKind,
    /// Target world, such as `muster:plugin/health-check@0.1.0`.
    pub world: String,
    /// Target version of `muster:plugin`.
    pub api: String,
    /// Imported interfaces, in the component's order.
    pub imports: Vec<String>,
    /// Exported interfaces.
    pub exports: Vec<String>,
    /// Size in bytes.
    pub size: usize,
    /// Lower-case hex digest of the component.
    pub sha256: String,
}

fn world<S: serde::Serializer>(kind: &PluginKind, out: S) -> Result<S::Ok, S::Error> {
    out.serialize_str(kind.world())
}

/// Reads a component's imports and exports without running it.
///
/// # Errors
/// Returns [`LoadError::TooLarge`], [`LoadError::NotAComponent`] or [`LoadError::NoWorld`].
pub fn inspect(wasm: &[u8]) -> Result<ComponentInfo, LoadError> {
    if wasm.len() > MAX_COMPONENT_BYTES {
        return Err(LoadError::TooLarge { size: wasm.len(), max: MAX_COMPONENT_BYTES });
    }
    let (imports, exports) = interfaces(wasm)?;
    let unversioned = |name: &str| name.split('@').next().unwrap_or(name).to_owned();
    let found = exports.iter().find_map(|export| {
        let (_, kind, world) = EXPORTS.iter().find(|(name, ..)| *name == unversioned(export))?;
        Some((*kind, *world, export.split('@').nth(1).unwrap_or("").to_owned()))
    });
    let Some((kind, world, api)) = found else {
        let known: Vec<_> = EXPORTS.iter().map(|(name, ..)| *name).collect();
        let found = if exports.is_empty() { "nothing".to_owned() } else { exports.join(", ") };
        return Err(LoadError::NoWorld { known: known.join(", "), found });
    };
    let world = format!("muster:plugin/{world}@{api}");
    let sha256 = hex::encode(digest(&SHA256, wasm));
    Ok(ComponentInfo { kind, world, api, imports, exports, size: wasm.len(), sha256 })
}

/// Returns the position of the content of the last custom section with this name. Those of nested modules do
/// not count.
///
/// # Errors
/// Returns [`LoadError::NotAComponent`], also if the file ends within a section.
pub fn custom_section(wasm: &[u8], name: &str) -> Result<Option<Range<usize>>, LoadError> {
    if let Some(reason) = diagnose_header(wasm) {
        return Err(invalid(reason));
    }
    let mut found = None;
    let visited = for_each_section(wasm, |payload| {
        if let Payload::CustomSection(section) = payload
            && section.name() == name
        {
            found = Some(section.data_offset() as usize..section.range().end as usize);
        }
        Ok(())
    });
    visited.map(|()| found).map_err(|error| invalid(&error))
}

fn invalid(reason: &str) -> LoadError {
    LoadError::NotAComponent(crate::sanitize::one_line(reason, 512))
}

/// Returns the names of the imports and exports.
fn interfaces(wasm: &[u8]) -> Result<(Vec<String>, Vec<String>), LoadError> {
    if let Some(reason) = diagnose_header(wasm) {
        return Err(invalid(reason));
    }
    let ComponentInterfaces { imports, exports, has_code } =
        parse_interfaces(wasm).map_err(|error| invalid(&error))?;
    if has_code { Ok((imports, exports)) } else { Err(invalid("it is a package of interfaces without code")) }
}

#[derive(Default)]
struct ComponentInterfaces {
    imports: Vec<String>,
    exports: Vec<String>,
    has_code: bool,
}

fn parse_interfaces(wasm: &[u8]) -> Result<ComponentInterfaces, String> {
    let text = |error: BinaryReaderError| error.to_string();
    let mut found = ComponentInterfaces::default();
    for_each_section(wasm, |payload| {
        match payload {
            Payload::ModuleSection { .. } | Payload::ComponentSection { .. } => found.has_code = true,
            Payload::ComponentImportSection(imports) => {
                for import in imports {
                    found.imports.push(import.map_err(text)?.name.name.to_owned());
                }
            }
            Payload::ComponentExportSection(exports) => {
                for export in exports {
                    found.exports.push(export.map_err(text)?.name.name.to_owned());
                }
            }
            _ => {}
        }
        Ok(())
    })?;
    Ok(found)
}

/// Visits only the top-level sections, which takes microseconds. The compiler validates the rest.
fn for_each_section(
    wasm: &[u8],
    mut visit: impl FnMut(Payload<'_>) -> Result<(), String>,
) -> Result<(), String> {
    let mut parser = Parser::new(0);
    let mut rest = wasm;
    // The input is complete, so the parser cannot need more data.
    while let Chunk::Parsed { consumed, payload } =
        parser.parse(rest, true).map_err(|error| error.to_string())?
    {
        rest = &rest[consumed..];
        match &payload {
            Payload::ModuleSection { unchecked_range: range, .. }
            | Payload::ComponentSection { unchecked_range: range, .. } => {
                rest = rest.get((range.end - range.start) as usize..).ok_or("it is truncated")?;
            }
            Payload::End(_) => break,
            _ => {}
        }
        visit(payload)?;
    }
    Ok(())
}

/// Describes the file if its header shows that it is not a component.
fn diagnose_header(wasm: &[u8]) -> Option<&'static str> {
    // Magic number, version, layer. Source: "Component Definitions" in the component model's Binary.md.
    match wasm {
        [0, b'a', b's', b'm', _, _, 1, 0, ..] => None,
        [0, b'a', b's', b'm', 1, 0, 0, 0, ..] => Some(
            "it is a core module, as built for wasm32-unknown-unknown and wasm32-wasip1: build it \
             for wasm32-wasip2, or wrap it with `wasm-tools component new`",
        ),
        [0, b'a', b's', b'm', ..] => Some("it is truncated or uses an unknown WebAssembly version"),
        _ if wasm.trim_ascii_start().starts_with(b"(") => {
            Some("it is in the WebAssembly text format: convert it with `wasm-tools parse`")
        }
        _ => Some("it does not begin with the WebAssembly magic number"),
    }
}

/// Returns whether version `api` is supported: major and minor must match, the patch is ignored.
pub(crate) fn is_supported(api: &str) -> bool {
    let mut numbers = api.split(['.', '-', '+']).map(str::parse::<u64>);
    matches!((numbers.next(), numbers.next()), (Some(Ok(major)), Some(Ok(minor))) if (major, minor) == API)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn non_components_are_rejected() {
        for bytes in [&b""[..], b"\x7fELF", b"\0asm", b"\0asm\x01\0\0\0", b"\0asm\x0d\0\x01\0garbage"] {
            let error = inspect(bytes).unwrap_err();
            assert!(matches!(error, LoadError::NotAComponent(_) | LoadError::NoWorld { .. }), "{error}");
        }
    }

    #[test]
    fn core_module_is_identified_in_the_error() {
        // Exports a function `check`.
        let core = b"\0asm\x01\0\0\0\x01\x05\x01\x60\0\x01\x7f\x03\x02\x01\0\x07\x09\x01\x05check\0\0\x0a\x06\x01\x04\0\x41\x01\x0b";
        let error_of = |bytes: &[u8]| inspect(bytes).unwrap_err().to_string();
        assert!(
            error_of(core).starts_with("not a WebAssembly component: it is a core module"),
            "{}",
            error_of(core)
        );
        assert!(error_of(core).contains("wasm32-wasip2"));
        assert!(error_of(b"\n(component)").contains("text form"));
        assert!(error_of(b"\0asm\x01\0").contains("is truncated"));
    }

    #[test]
    fn patch_versions_are_interchangeable_and_minor_ones_are_not() {
        assert!(is_supported("0.1.0") && is_supported("0.1.7") && is_supported("0.1.0-rc1"));
        assert!(!is_supported("0.2.0") && !is_supported("1.1.0") && !is_supported("") && !is_supported("0"));
    }
}
