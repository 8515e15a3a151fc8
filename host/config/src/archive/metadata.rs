//! What an archive says of its texts.

use super::Item;
use muster_core::config::{Given, Kind, listed};
use saphyr_parser::{Event, Parser, ScalarStyle};
use std::collections::BTreeMap;

/// What is said of each text, by group and data id.
pub(super) type Metadata = BTreeMap<(String, String), Given>;

/// The list under the first key, whatever that is called (E004, E005). None for text that has none.
pub(super) fn read(text: &str) -> Option<Metadata> {
    let mut items: Vec<BTreeMap<String, String>> = Vec::new();
    let (mut depth, mut key, mut root_keys, mut is_map) = (0_usize, None::<String>, 0, false);
    for event in Parser::new_from_str(text) {
        let (event, _) = event.ok()?;
        match event {
            Event::MappingStart(..) => {
                depth += 1;
                is_map |= depth == 1;
                if depth == 3 && root_keys == 1 {
                    items.push(BTreeMap::new());
                }
                key = None;
            }
            Event::SequenceStart(..) => {
                depth += 1;
                key = None;
            }
            Event::MappingEnd | Event::SequenceEnd => {
                depth = depth.checked_sub(1)?;
                key = None;
            }
            Event::Scalar(text, style, ..) => match (depth, key.take()) {
                (1, None) if is_map => root_keys += 1,
                (3, None) => key = Some(text.into_owned()),
                (3, Some(name)) if root_keys == 1 => {
                    let is_null =
                        style == ScalarStyle::Plain && ["~", "null", "Null", "NULL"].contains(&&*text);
                    // A group or data id is never absent, so there the word is a name.
                    if !is_null || name == "group" || name == "dataId" {
                        items.last_mut()?.insert(name, text.into_owned());
                    }
                }
                _ => {}
            },
            // Aliases are not expanded, and skipping one would pair the following keys with the wrong values.
            Event::Alias(_) if root_keys == 1 => return None,
            _ => {}
        }
    }
    (root_keys > 0).then(|| items.into_iter().map(given).collect::<Option<_>>())?
}

fn given(mut item: BTreeMap<String, String>) -> Option<((String, String), Given)> {
    let mut take = |name: &str| item.remove(name).filter(|text| !text.trim().is_empty());
    let key = (take("group")?, take("dataId")?);
    let given = Given {
        kind: take("type").map(|word| Kind::of(&word).unwrap_or_default()),
        app: take("appName").map(Into::into),
        tags: take("configTags").map(|tags| listed(&tags)),
        description: take("desc").map(Into::into),
        encrypted_key: take("encryptedDataKey").unwrap_or_default().into(),
        ..Given::default()
    };
    Some((key, given))
}

/// Lines `<group>.<dataId with its last dot turned into ~>.app=<application>` (E002, E003). None where one is something else.
pub(super) fn read_old(text: &str) -> Option<BTreeMap<String, String>> {
    let lines = text.split(['\n', '\r', '|']).map(str::trim).filter(|line| !line.is_empty());
    let pair = |line: &str| {
        let (name, app) = line.split_once('=')?;
        (!app.contains('=')).then(|| (name.trim().to_owned(), app.trim().to_owned()))
    };
    lines.map(pair).collect()
}

/// How old metadata call a configuration.
pub(super) fn old_name(group: &str, data_id: &str) -> String {
    let data_id =
        data_id.rsplit_once('.').map_or_else(|| data_id.to_owned(), |(name, end)| format!("{name}~{end}"));
    format!("{group}.{data_id}.app")
}

/// As [`read`] reads it, and a Nacos as well.
pub(super) fn written(items: &[Item]) -> String {
    let mut text = String::from("metadata:\n");
    if items.is_empty() {
        return "metadata: []\n".into();
    }
    for Item { group, data_id, given, .. } in items {
        let kind = given.kind.unwrap_or_default();
        // what has no type cannot be read back by a Nacos (E012)
        let kind = if kind == Kind::Unset { Kind::Text } else { kind };
        let tags = given.tags.as_ref().map(|tags| tags.join(","));
        let fields = [
            ("appName", given.app.as_deref()),
            ("configTags", tags.as_deref()),
            ("dataId", Some(data_id.as_str())),
            ("desc", given.description.as_deref()),
            ("group", Some(group.as_str())),
            ("type", Some(kind.word())),
            ("encryptedDataKey", Some(&*given.encrypted_key)),
        ];
        let fields =
            fields.into_iter().filter_map(|(name, text)| Some((name, text.filter(|text| !text.is_empty())?)));
        for (at, (name, value)) in fields.enumerate() {
            let start = if at == 0 { "- " } else { "  " };
            text.push_str(&format!("{start}{name}: {}\n", quoted(value)));
        }
    }
    text
}

/// Quotes a YAML scalar: a JSON string, in which the characters that YAML forbids or treats as line breaks are escaped too.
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

/// The same as 1.x wrote it; blank where no application is known.
pub(super) fn written_old(items: &[Item]) -> String {
    let line = |item: &Item| {
        let app = item.given.app.as_deref().filter(|app| !app.is_empty())?;
        Some(format!("{}={app}\r\n", old_name(&item.group, &item.data_id)))
    };
    items.iter().filter_map(line).collect()
}
