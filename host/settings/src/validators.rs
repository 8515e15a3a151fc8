//! `[[validator]]`: plugins that check configurations before they are stored.

use super::reader::SectionReader;
use super::scope::{self, ScopeKeys};
use super::values::words;
use muster_core::config::{ValidatorBinding, ValidatorMode};
use std::sync::Arc;

words!(ValidatorMode { "warn" => ValidatorMode::Warn, "refuse" => ValidatorMode::Refuse });

/// Reads all bindings.
pub(super) fn read(root: &mut SectionReader<'_>) -> Arc<[ValidatorBinding]> {
    let bindings = root.list("validator", |section| {
        let plugin = section.required("plugin").unwrap_or_default();
        let scope = scope::read(section, ScopeKeys::ProtectedConfigs);
        let rules = section.optional::<String>("rules").and_then(|text| {
            text.parse().map_err(|expected| section.problem("rules", format!("must be {expected}"))).ok()
        });
        let mode = section.get("mode", ValidatorMode::default());
        let settings = Arc::new(section.flattened("settings"));
        ValidatorBinding { plugin, scope, rules, mode, settings }
    });
    bindings.into()
}
