//! Unpacks a zip archive and finds the directory that contains the groups.

use super::{ArchiveError, LEGACY_METADATA, METADATA};
use crate::encoding::decode;
use std::collections::HashSet;
use std::io::{Cursor, Read};
use zip::result::ZipError;
use zip::unstable::read::ZipIterable;
use zip::{CompressionMethod, ZipArchive};

/// Files and directories that operating systems and tools leave next to configurations.
pub(super) const IGNORED_NAMES: [&str; 8] =
    ["__MACOSX", ".DS_Store", "Thumbs.db", "desktop.ini", ".ignore", ".git", ".gitkeep", ".keep"];
/// The first bytes of the `._NAME` files in which macOS stores attributes.
const APPLE_DOUBLE_MAGIC: &[u8] = b"\x00\x05\x16\x07";
/// The first bytes of a zip archive.
const ZIP_MAGIC: &[u8] = b"PK\x03\x04";
/// Offsets of a name's length and of the name in an entry's local header.
const LOCAL_NAME: (usize, usize) = (26, 30);
/// The same offsets in its central directory header.
const CENTRAL_NAME: (usize, usize) = (28, 46);
/// Maximum number of enclosing directories to strip.
const MAX_ENCLOSING_DIRECTORIES: usize = 8;

/// A file of an archive.
pub(super) struct ArchiveEntry {
    /// The path, with `/` between its parts.
    pub(super) name: String,
    /// The content, or why it cannot be read.
    pub(super) content: Result<String, String>,
}

/// Unpacks every file except ignored ones, up to `max_bytes` in total.
pub(super) fn unpack(bytes: &[u8], max_bytes: u64) -> Result<Vec<ArchiveEntry>, ArchiveError> {
    let invalid = |error: ZipError| ArchiveError::Empty(format!("not a zip archive ({error})"));
    let mut archive = ZipArchive::new(Cursor::new(bytes)).map_err(invalid)?;
    // `ZipArchive` shows only the last entry of each name, so duplicates need their own pass.
    let mut directory =
        ZipIterable::try_new(Cursor::new(bytes), zip::read::Config::default()).map_err(invalid)?;
    let mut seen = HashSet::new();
    for entry in directory.files().map_err(invalid)? {
        let entry = entry.map_err(invalid)?;
        // Names in a legacy encoding may differ only in bytes that are not UTF-8.
        let name = file_name(entry.name_raw()).filter(|name| !name.contains(char::REPLACEMENT_CHARACTER));
        if let Some(duplicate) = name.and_then(|name| seen.replace(name)) {
            return Err(ArchiveError::Duplicate(duplicate));
        }
    }
    let names: Vec<_> = archive.file_names_raw().map(file_name).collect();
    let mut entries = Vec::new();
    let mut remaining = max_bytes;
    for (index, name) in names.into_iter().enumerate() {
        let Some(name) = name else { continue };
        let mut content = Vec::new();
        let read = read_entry(&mut archive, bytes, index, remaining + 1, &mut content);
        remaining = remaining.checked_sub(content.len() as u64).ok_or(ArchiveError::TooLarge(max_bytes))?;
        let text = match read {
            Ok(_) if content.starts_with(APPLE_DOUBLE_MAGIC) => continue,
            Ok(_) if name.contains(char::REPLACEMENT_CHARACTER) => {
                Err("its name is not UTF-8: pack it with a tool that writes names in UTF-8".to_owned())
            }
            Ok(_) if content.starts_with(ZIP_MAGIC) => {
                Err("nested archive: unpack it and import that".to_owned())
            }
            Ok(_) => decode(content).map_err(|error| error.to_string()),
            Err(reason) => Err(reason),
        };
        entries.push(ArchiveEntry { name, content: text });
    }
    Ok(entries)
}

/// Appends at most `limit` bytes of an entry to `content`, or returns why it cannot be read.
fn read_entry(
    archive: &mut ZipArchive<Cursor<&[u8]>>,
    bytes: &[u8],
    index: usize,
    limit: u64,
    content: &mut Vec<u8>,
) -> Result<usize, String> {
    let entry = archive.by_index_data(index).map_err(|error| error.to_string())?;
    if entry.encrypted() {
        return Err("it is protected by a password: pack it without one".into());
    }
    if entry.is_symlink() {
        return Err("it is a symbolic link: pack the file itself".into());
    }
    if ![CompressionMethod::Stored, CompressionMethod::Deflated].contains(&entry.compression()) {
        return Err("its compression method is not supported: pack it with Deflate".into());
    }
    let file = archive.by_index(index).map_err(|error| error.to_string())?;
    // No checksum covers a name, but it is stored twice.
    if header_name(bytes, file.header_start(), LOCAL_NAME)
        != header_name(bytes, file.central_header_start(), CENTRAL_NAME)
    {
        return Err("its name is damaged: pack or download the archive again".into());
    }
    file.take(limit).read_to_end(content).map_err(|error| error.to_string())
}

/// Returns the normalised name in the header that begins at `start`.
fn header_name(bytes: &[u8], start: u64, (length_at, name_at): (usize, usize)) -> Option<String> {
    let header = bytes.get(usize::try_from(start).ok()?..)?;
    let length = u16::from_le_bytes(*header.get(length_at..)?.first_chunk()?);
    file_name(header.get(name_at..name_at + usize::from(length))?)
}

/// Normalises the name of an entry. Returns `None` for directories and ignored names.
fn file_name(raw: &[u8]) -> Option<String> {
    let name = String::from_utf8_lossy(raw).replace('\\', "/");
    let name = name.trim_start_matches("./").trim_start_matches('/');
    let is_skipped =
        name.is_empty() || name.ends_with('/') || name.split('/').any(|part| IGNORED_NAMES.contains(&part));
    (!is_skipped).then(|| name.to_owned())
}

/// Returns whether `name` is a README or a similar file outside every group.
pub(super) fn is_document(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    !name.contains('/')
        && (name.starts_with("readme")
            || name.starts_with("license")
            || name.ends_with(".md")
            || name == ".gitignore")
}

/// Strips the directories that enclose all groups (E014), and returns the names of the documents found next
/// to the groups.
pub(super) fn strip_enclosing_directories(
    entries: &mut Vec<ArchiveEntry>,
) -> Result<Vec<String>, ArchiveError> {
    let mut documents = Vec::new();
    for _ in 0..=MAX_ENCLOSING_DIRECTORIES {
        documents.extend(entries.extract_if(.., |entry| is_document(&entry.name)).map(|entry| entry.name));
        let Some(dir) = enclosing_directory(entries)? else { break };
        entries.iter_mut().for_each(|entry| entry.name.replace_range(..=dir.len(), ""));
    }
    Ok(documents)
}

/// Returns the directory that contains all entries, unless it is a group.
fn enclosing_directory(entries: &[ArchiveEntry]) -> Result<Option<String>, ArchiveError> {
    let Some((dir, _)) = entries.first().and_then(|entry| entry.name.split_once('/')) else {
        return Ok(None);
    };
    let inner: Option<Vec<&str>> =
        entries.iter().map(|entry| entry.name.strip_prefix(dir)?.strip_prefix('/')).collect();
    let Some(inner) = inner else { return Ok(None) };
    if inner.iter().any(|name| [METADATA, LEGACY_METADATA].contains(name)) {
        return Ok(Some(dir.to_owned()));
    }
    if !inner.iter().any(|name| name.contains('/')) {
        return Ok(None);
    }
    match inner.iter().find(|name| !name.contains('/') && !is_document(name)) {
        Some(file) => Err(ArchiveError::Ambiguous { directory: dir.to_owned(), file: (*file).to_owned() }),
        None => Ok(Some(dir.to_owned())),
    }
}
