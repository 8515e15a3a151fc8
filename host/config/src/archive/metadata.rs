//! Reads and writes the metadata entry of an archive.

use super::ArchiveItem;
use muster_core::config::{ConfigType, PublishMetadata, parse_tags};
use saphyr_parser::{Event, Parser, ScalarStyle};
use std::cell::Cell;
use std::collections::BTreeMap;

/// Metadata by group and data id.
pub(super) type ArchiveMetadata = BTreeMap<(String, String), PublishMetadata>;

/// Maximum number of characters that the YAML parser may read between two events. In brackets it buffers
/// every token, at about 100 bytes each, until it knows that they are not part of a key.
const MAX_LOOKAHEAD: usize = 256 << 10;
/// The field that marks the plain text of a secret, so that an import encrypts it again. Nacos ignores it.
pub(super) const SECRET: &str = "secret";
/// The fields of an item that are read.
const FIELDS: [&str; 8] =
    ["group", "dataId", "type", "appName", "configTags", "desc", "encryptedDataKey", SECRET];
/// The separators of legacy metadata, and their escapes in an application name.
const LEGACY_ESCAPES: [(&str, &str); 4] = [("=", "%3D"), ("|", "%7C"), ("\r", "%0D"), ("\n", "%0A")];

/// Why metadata cannot be read.
#[derive(Debug)]
pub(super) enum MetadataError {
    Malformed,
    TooManyItems,
    LongValue,
}

/// Reads the list under the first key, whatever that is called (E004, E005).
pub(super) fn read(text: &str, max_items: usize) -> Result<ArchiveMetadata, MetadataError> {
    let mut metadata = ArchiveMetadata::new();
    let mut item = None::<BTreeMap<String, String>>;
    let mut items = 0;
    let mut depth = 0_usize;
    let mut key = None::<String>;
    let mut root_keys = 0;
    let mut is_map = false;
    let lookahead = Cell::new(0);
    let characters = text.chars().take_while(|_| lookahead.replace(lookahead.get() + 1) < MAX_LOOKAHEAD);
    for event in Parser::new_from_iter(characters) {
        if lookahead.take() > MAX_LOOKAHEAD {
            return Err(MetadataError::LongValue);
        }
        let (event, _) = event.map_err(|_| MetadataError::Malformed)?;
        match event {
            Event::MappingStart(..) => {
                depth += 1;
                is_map |= depth == 1;
                if depth == 3 && root_keys == 1 {
                    item = Some(BTreeMap::new());
                    items += 1;
                }
                if items > max_items {
                    return Err(MetadataError::TooManyItems);
                }
                key = None;
            }
            Event::SequenceStart(..) => {
                depth += 1;
                key = None;
            }
            Event::MappingEnd | Event::SequenceEnd => {
                depth = depth.checked_sub(1).ok_or(MetadataError::Malformed)?;
                if let Some(item) = item.take_if(|_| depth < 3) {
                    metadata.extend([parse_item(item).ok_or(MetadataError::Malformed)?]);
                }
                key = None;
            }
            Event::Scalar(text, style, ..) => match (depth, key.take()) {
                (1, None) if is_map => root_keys += 1,
                (3, None) => key = Some(text.into_owned()),
                (3, Some(name)) if root_keys == 1 && FIELDS.contains(&&*name) => {
                    let is_null =
                        style == ScalarStyle::Plain && ["~", "null", "Null", "NULL"].contains(&&*text);
                    // A group or data id is never absent, so `null` is a name there.
                    if !is_null || name == "group" || name == "dataId" {
                        item.as_mut().ok_or(MetadataError::Malformed)?.insert(name, text.into_owned());
                    }
                }
                _ => {}
            },
            // Aliases are not expanded, and skipping one would pair the following keys with the wrong values.
            Event::Alias(_) if root_keys == 1 => return Err(MetadataError::Malformed),
            _ => {}
        }
    }
    if root_keys > 0 { Ok(metadata) } else { Err(MetadataError::Malformed) }
}

fn parse_item(mut item: BTreeMap<String, String>) -> Option<((String, String), PublishMetadata)> {
    let mut take = |name: &str| item.remove(name).filter(|text| !text.trim().is_empty());
    let key = (take("group")?, take("dataId")?);
    let metadata = PublishMetadata {
        kind: take("type").map(|name| ConfigType::from_name(&name).unwrap_or_default()),
        app: take("appName").map(Into::into),
        tags: take("configTags").map(|tags| parse_tags(&tags)),
        description: take("desc").map(Into::into),
        encrypted_key: take("encryptedDataKey").unwrap_or_default().into(),
        is_from_secret: take(SECRET).is_some_and(|text| !text.eq_ignore_ascii_case("false")),
        ..PublishMetadata::default()
    };
    Some((key, metadata))
}

/// Parses lines of the form `<group>.<dataId with its last dot turned into ~>.app=<application>` (E002,
/// E003).
pub(super) fn read_legacy(text: &str, max_items: usize) -> Result<BTreeMap<String, String>, MetadataError> {
    let lines = text.split(['\n', '\r', '|']).map(str::trim).filter(|line| !line.is_empty());
    let pair = |(index, line): (usize, &str)| {
        if index >= max_items {
            return Err(MetadataError::TooManyItems);
        }
        let (name, app) =
            line.split_once('=').filter(|(_, app)| !app.contains('=')).ok_or(MetadataError::Malformed)?;
        let app = LEGACY_ESCAPES
            .iter()
            .fold(app.trim().to_owned(), |app, (raw, escaped)| app.replace(escaped, raw));
        Ok((name.trim().to_owned(), app))
    };
    lines.enumerate().map(pair).collect()
}

/// Returns the key of a configuration's `field` in legacy metadata.
pub(super) fn legacy_key(group: &str, data_id: &str, field: &str) -> String {
    let data_id = data_id
        .rsplit_once('.')
        .map_or_else(|| data_id.to_owned(), |(name, extension)| format!("{name}~{extension}"));
    format!("{group}.{data_id}.{field}")
}

/// Renders metadata that both [`read`] and Nacos can parse.
pub(super) fn render(items: &[ArchiveItem]) -> String {
    let mut text = String::from("metadata:\n");
    if items.is_empty() {
        return "metadata: []\n".into();
    }
    for ArchiveItem { group, data_id, metadata, .. } in items {
        let kind = metadata.kind.unwrap_or_default();
        // Nacos cannot import an item without a type (E012).
        let kind = if kind == ConfigType::Unset { ConfigType::Text } else { kind };
        let tags = metadata.tags.as_ref().map(|tags| tags.join(","));
        let fields = [
            ("appName", metadata.app.as_deref()),
            ("configTags", tags.as_deref()),
            ("dataId", Some(data_id.as_str())),
            ("desc", metadata.description.as_deref()),
            ("group", Some(group.as_str())),
            ("type", Some(kind.as_str())),
            ("encryptedDataKey", Some(&*metadata.encrypted_key)),
            (SECRET, metadata.is_from_secret.then_some("true")),
        ];
        let fields =
            fields.into_iter().filter_map(|(name, text)| Some((name, text.filter(|text| !text.is_empty())?)));
        for (index, (name, value)) in fields.enumerate() {
            let start = if index == 0 { "- " } else { "  " };
            text.push_str(&format!("{start}{name}: {}\n", quoted(value)));
        }
    }
    text
}

/// Quotes a YAML scalar: a JSON string, in which the characters that YAML forbids or treats as line breaks
/// are escaped too.
fn quoted(value: &str) -> String {
    let mut quoted = String::new();
    for character in serde_json::Value::from(value).to_string().chars() {
        match character {
            '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}' => {
                quoted.push_str(&format!("\\u{:04x}", u32::from(character)));
            }
            _ => quoted.push(character),
        }
    }
    quoted
}

/// Renders metadata in the 1.x format. The result is empty if no item has an application or is a secret.
pub(super) fn render_legacy(items: &[ArchiveItem]) -> String {
    let line = |item: &ArchiveItem| {
        let app = item.metadata.app.as_deref().filter(|app| !app.is_empty())?;
        let app = LEGACY_ESCAPES.iter().fold(app.to_owned(), |app, (raw, escaped)| app.replace(raw, escaped));
        Some(format!("{}={app}\r\n", legacy_key(&item.group, &item.data_id, "app")))
    };
    let secrets = items.iter().filter(|item| item.metadata.is_from_secret);
    let marks = secrets.map(|item| format!("{}=true\r\n", legacy_key(&item.group, &item.data_id, SECRET)));
    items.iter().filter_map(line).chain(marks).collect()
}
