//! Reads the configurations of an archive.

use super::entries::{ArchiveEntry, strip_enclosing_directories, unpack};
use super::metadata::{self, ArchiveMetadata, MetadataError};
use super::{
    ArchiveError, ArchiveItem, BASE_UNPACKED_BYTES, LEGACY_METADATA, MAX_EXPANSION, MAX_UNPACKED_BYTES,
    METADATA, names,
};
use crate::syntax;
use bytes::Bytes;
use muster_core::config::{ConfigType, PublishMetadata};
use std::collections::BTreeMap;
use std::io::{self, Read, Seek};
use zip::ZipArchive;

/// Maximum number of configurations that metadata may list beyond the number of files.
const MAX_MISSING_FILES: usize = 20_000;

/// The contents of an archive.
#[derive(Clone, Debug, Default)]
pub struct ArchiveContents {
    /// The configurations.
    pub items: Vec<ArchiveItem>,
    /// Entries that cannot be imported, each as `NAME (reason)`.
    pub unrecognised: Vec<String>,
    /// Documents outside every group, such as a README.
    pub ignored: Vec<String>,
}

/// Reads an archive.
///
/// # Errors
/// [`ArchiveError`].
pub fn read(archive: Bytes) -> Result<ArchiveContents, ArchiveError> {
    read_within(&archive, MAX_UNPACKED_BYTES.min(BASE_UNPACKED_BYTES + MAX_EXPANSION * archive.len() as u64))
}

/// Reads an archive that unpacks to at most `max_bytes`.
///
/// # Errors
/// [`ArchiveError`].
pub fn read_within(archive: &[u8], max_bytes: u64) -> Result<ArchiveContents, ArchiveError> {
    let mut entries = unpack(archive, max_bytes)?;
    let max_items = entries.len() + MAX_MISSING_FILES;
    let mut contents =
        ArchiveContents { ignored: strip_enclosing_directories(&mut entries)?, ..ArchiveContents::default() };
    let mut take = |name: &str| {
        entries.iter().position(|entry| entry.name == name).map(|index| entries.remove(index).content)
    };
    let current = take(METADATA);
    let legacy = take(LEGACY_METADATA);
    let mut listed = parse(METADATA, current, |text| metadata::read(text, max_items))?;
    let apps = parse(LEGACY_METADATA, legacy.filter(|_| listed.is_none()), |text| {
        metadata::read_legacy(text, max_items)
    })?
    .unwrap_or_default();
    for ArchiveEntry { name, content: text } in entries {
        match item(&name, text, listed.as_mut(), &apps) {
            Ok(item) => contents.items.push(item),
            Err(reason) => contents.unrecognised.push(format!("{name} ({reason})")),
        }
    }
    let missing = listed.unwrap_or_default().into_keys();
    let missing = missing
        .map(|(group, data_id)| format!("{group}/{data_id} ({METADATA} lists it, but the file is missing)"));
    contents.unrecognised.extend(missing);
    if contents.items.is_empty() {
        let reason = contents.unrecognised.into_iter().next();
        return Err(ArchiveError::Empty(reason.unwrap_or_else(|| "the archive is empty".into())));
    }
    Ok(contents)
}

/// Counts the configurations of an exported archive without unpacking them.
///
/// # Errors
/// Fails if the archive is incomplete.
pub fn count(archive: impl Read + Seek) -> io::Result<usize> {
    Ok(ZipArchive::new(archive)?.file_names_raw().filter(|name| name.contains(&b'/')).count())
}

/// Parses the metadata entry `name`, if the archive has it.
pub(super) fn parse<T>(
    name: &'static str,
    text: Option<Result<String, String>>,
    parser: impl Fn(&str) -> Result<T, MetadataError>,
) -> Result<Option<T>, ArchiveError> {
    let parse = |text: String| {
        let text = text.trim_start_matches('\u{feff}');
        parser(text).map_err(|error| match error {
            MetadataError::TooManyItems => {
                "it lists far more configurations than the archive has files".into()
            }
            MetadataError::LongValue => {
                "a value or bracketed list is too long: write one `- ` item per configuration".into()
            }
            MetadataError::Malformed if name == METADATA => syntax::find_error(ConfigType::Yaml, text)
                .map_or_else(
                    || "expected a list under `metadata:` whose items have a dataId and a group".into(),
                    |syntax_error| syntax_error.to_string(),
                ),
            MetadataError::Malformed => "expected lines such as GROUP.NAME~yaml.app=APPLICATION".into(),
        })
    };
    text.map(|text| text.and_then(parse)).transpose().map_err(|reason| ArchiveError::Metadata(name, reason))
}

/// Converts an entry to a configuration, or returns why it is invalid.
pub(super) fn item(
    name: &str,
    text: Result<String, String>,
    listed: Option<&mut ArchiveMetadata>,
    apps: &BTreeMap<String, String>,
) -> Result<ArchiveItem, String> {
    let parts = name.split_once('/').filter(|(group, data_id)| !group.is_empty() && !data_id.contains('/'));
    let Some((group, data_id)) = parts else {
        return Err(text.err().unwrap_or_else(|| "entries must be named GROUP/NAME".into()));
    };
    let group = &names::decode(group);
    let data_id = &names::decode(data_id);
    let is_export = listed.is_some();
    let metadata = match listed {
        Some(listed) => listed.remove(&(group.to_owned(), data_id.to_owned())),
        None => {
            let app = apps.get(&metadata::legacy_key(group, data_id, "app")).map(|app| app.as_str().into());
            let is_from_secret = apps.contains_key(&metadata::legacy_key(group, data_id, metadata::SECRET));
            Some(PublishMetadata { app, is_from_secret, ..PublishMetadata::default() })
        }
    };
    let mut text = text?;
    // Unlisted entries are not imported (E013).
    let mut metadata =
        metadata.ok_or_else(|| format!("{METADATA} does not list it: add it there, or remove {METADATA}"))?;
    // A missing type is inferred from the name (E012, E015). Otherwise a stored configuration keeps its type.
    metadata.kind = metadata.kind.or_else(|| ConfigType::from_extension(data_id));
    // Exports round-trip byte for byte. In other archives an editor added the byte order mark, which clients
    // misread in these two types.
    if !is_export
        && matches!(metadata.kind, Some(ConfigType::Json | ConfigType::Properties))
        && text.starts_with('\u{feff}')
    {
        text.remove(0);
    }
    Ok(ArchiveItem { group: group.to_owned(), data_id: data_id.to_owned(), content: text, metadata })
}
