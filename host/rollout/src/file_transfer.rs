//! Transfers plugin files between members, by digest and in chunks, over the member connections. Nothing is
//! fetched from elsewhere, and neither startup nor probes wait for a transfer.

use crate::plugins::KeptError;
use crate::version_store::{Files, files_of};
use crate::{Kept, Package};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use muster_cluster::{Links, Subject};
use muster_core::cluster::NodeId;
use muster_core::rollout::Digests;
use muster_trust::{self as trust, sha256};
use muster_wasm::MAX_COMPONENT;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::PathBuf;
use std::time::Duration;

/// Maximum size of one chunk.
const PIECE: u64 = 512 << 10;
/// Timeout for one chunk.
const ANSWER_MOST: Duration = Duration::from_secs(5);

/// Request for a chunk of a plugin file. Supported by all releases.
pub const FILE: Subject = Subject { name: "file", is_old: true };

/// Identifies a chunk.
#[derive(Debug, Serialize, Deserialize)]
pub struct Part {
    /// File name: digest and extension.
    name: String,
    /// Byte offset.
    from: u64,
}

/// A chunk of a file.
#[derive(Debug, Serialize, Deserialize)]
pub struct Piece {
    /// Size of the whole file.
    total: u64,
    /// The chunk, in base64.
    bytes: String,
}

impl Files {
    /// Reads the requested chunk, or returns `None` if the file is not here. Blocks on the disk.
    pub fn piece(&self, part: &Part) -> Option<Piece> {
        let Part { name, from } = part;
        // Not even a member may name an arbitrary path.
        digest_in(name)?;
        let (total, bytes) = self.read(name, *from).ok()?;
        Some(Piece { total, bytes: BASE64_STANDARD.encode(&bytes) })
    }

    pub(crate) fn read(&self, name: &str, from: u64) -> io::Result<(u64, Vec<u8>)> {
        let mut file = File::open(self.0.join(name))?;
        let total = file.metadata()?.len();
        file.seek(SeekFrom::Start(from))?;
        let mut bytes = Vec::new();
        file.take(PIECE).read_to_end(&mut bytes)?;
        Ok((total, bytes))
    }
}

/// Returns the digest in the name of a version's file, or `None` for any other name.
pub(crate) fn digest_in(name: &str) -> Option<&str> {
    let (digest, end) = name.split_once('.')?;
    let is_ours = digest.len() == 64
        && digest.bytes().all(|byte| byte.is_ascii_hexdigit())
        && matches!(end, "wasm" | "toml" | "sig");
    is_ours.then_some(digest)
}

/// Error returned when the files of a version cannot be fetched.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FetchError {
    /// No connected member has them. A retry may succeed.
    #[error("no reachable member has its files")]
    Nowhere,
    /// The files are present but unusable.
    #[error(transparent)]
    Kept(#[from] KeptError),
}

/// Returns the files of a version from the local store, or else from the first member that has them. Verifies
/// their digests and stores nothing.
pub(crate) async fn fetch(
    kept: Kept,
    links: Option<&Links>,
    digests: &Digests,
) -> Result<Package, FetchError> {
    let wanted = digests.clone();
    let here = tokio::task::spawn_blocking(move || kept.package(&wanted)).await;
    match here {
        Ok(Ok(package)) => return Ok(package),
        // Fetch missing or corrupt files again.
        Ok(Err(KeptError::Missing { .. } | KeptError::Broken { .. })) | Err(_) => {}
        Ok(Err(error)) => return Err(error.into()),
    }
    let members = links.map(Links::connected).unwrap_or_default();
    for member in members {
        if let Some(files) = links.map(|links| all_of(links, NodeId(member), digests))
            && let Some(files) = files.await
        {
            let package = Package::new("a member".into(), files);
            let path = PathBuf::from(format!("{}.toml", digests.manifest));
            return package.map_err(|error| KeptError::Manifest { path, why: error.to_string() }.into());
        }
    }
    Err(FetchError::Nowhere)
}

async fn all_of(links: &Links, member: NodeId, digests: &Digests) -> Option<trust::Package> {
    let mut files = Vec::new();
    for name in files_of(digests) {
        files.push(whole(links, member, &name).await?);
    }
    let mut files = files.into_iter();
    Some(trust::Package { wasm: files.next()?, manifest: files.next()?, signature: files.next() })
}

/// Downloads a file from a member and verifies its digest.
async fn whole(links: &Links, member: NodeId, name: &str) -> Option<Bytes> {
    let mut all = Vec::new();
    loop {
        let from = all.len() as u64;
        let part = Part { name: name.to_owned(), from };
        let piece: Option<Piece> = links.ask(member, FILE, &part, ANSWER_MOST).await.ok()?;
        let Piece { total, bytes } = piece?;
        let bytes = BASE64_STANDARD.decode(bytes).ok()?;
        let grown = all.len() + bytes.len();
        if total > MAX_COMPONENT as u64 || grown as u64 > total || (bytes.is_empty() && from < total) {
            return None;
        }
        all.extend(bytes);
        if grown as u64 == total {
            break;
        }
    }
    let (digest, _) = name.split_once('.')?;
    (sha256(&all) == digest).then(|| all.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_given_in_pieces_and_only_by_its_digest() {
        let folder = tempfile::tempdir().unwrap();
        let content = vec![7; PIECE as usize + 10];
        let name = format!("{}.wasm", sha256(&content));
        std::fs::write(folder.path().join(&name), &content).unwrap();
        std::fs::write(folder.path().join("wanted.json"), "{}").unwrap();
        let files = Files(folder.path().to_owned());
        let piece = |from| {
            let piece = files.piece(&Part { name: name.clone(), from }).unwrap();
            (piece.total, BASE64_STANDARD.decode(piece.bytes).unwrap().len() as u64)
        };
        assert_eq!(piece(0), (PIECE + 10, PIECE));
        assert_eq!(piece(PIECE), (PIECE + 10, 10));
        assert_eq!(piece(PIECE + 10), (PIECE + 10, 0));
        for other in ["wanted.json", "../x.wasm", &format!("{}.key", "a".repeat(64)), "", &"b".repeat(64)] {
            assert!(files.piece(&Part { name: other.to_owned(), from: 0 }).is_none(), "{other}");
        }
    }
}
