//! `[secrets]`: named secrets that other settings reference.

use super::reader::SectionReader;
use super::tree::{SettingTable, SettingValue};
use muster_base::secret::{Secret, SecretSource};
use std::collections::BTreeMap;

const EXPECTED_FORM: &str =
    "must be a string, or one of { value = \"…\" }, { file = \"PATH\" } and { env = \"NAME\" }";

/// Reads `[secrets]` from `root`. Error messages never include a value.
pub(super) fn read(root: &mut SectionReader<'_>) -> BTreeMap<String, SecretSource> {
    let mut sources = BTreeMap::new();
    for (name, entry) in root.free_form("secrets") {
        let source = match &entry.node {
            SettingValue::Text(text) | SettingValue::Raw(text) => {
                Some(SecretSource::Value(Secret::new(text.as_str())))
            }
            SettingValue::Table(table) => source_from_table(table),
            _ => None,
        };
        match source {
            Some(source) => {
                sources.insert(name, source);
            }
            None => root.problem_at(&entry.location, &format!("secrets.{name}"), EXPECTED_FORM),
        }
    }
    sources
}

fn source_from_table(table: &SettingTable) -> Option<SecretSource> {
    let mut entries = table.iter();
    let (Some((key, entry)), None) = (entries.next(), entries.next()) else { return None };
    let text = entry.node.text().filter(|text| !text.is_empty())?;
    match key.as_str() {
        "value" => Some(SecretSource::Value(Secret::new(text))),
        "file" => Some(SecretSource::File(text.into())),
        "env" => Some(SecretSource::Variable(text.to_owned())),
        _ => None,
    }
}
