//! Transfers plugin files between members, by digest and in chunks, over the member connections. Nothing is
//! fetched from elsewhere, and neither startup nor probes wait for a transfer.

use crate::PluginPackage;
use crate::version_store::{PluginFiles, file_names};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use muster_cluster::{MemberLinks, RequestKind};
use muster_core::cluster::NodeId;
use muster_core::rollout::PluginDigests;
use muster_trust::{self as trust, sha256};
use muster_wasm::MAX_COMPONENT_BYTES;
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::time::Duration;

/// Maximum size of one chunk.
const CHUNK_BYTES: u64 = 512 << 10;
/// Timeout for one chunk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(5);

/// Request for a chunk of a plugin file. Supported by all releases.
pub const FETCH_FILE: RequestKind = RequestKind { name: "file" };

/// Identifies a chunk.
#[derive(Debug, Serialize, Deserialize)]
pub struct PluginChunkRequest {
    /// File name: digest and extension.
    name: String,
    /// Byte offset.
    from: u64,
}

/// A chunk of a file.
#[derive(Debug, Serialize, Deserialize)]
pub struct PluginFileChunk {
    /// Size of the whole file.
    total: u64,
    /// The chunk, in base64.
    bytes: String,
}

impl PluginFiles {
    /// Reads the requested chunk, or returns `None` if the file is not here. Blocks on the disk.
    pub fn read_chunk(&self, request: &PluginChunkRequest) -> Option<PluginFileChunk> {
        let PluginChunkRequest { name, from } = request;
        // Not even a member may name an arbitrary path.
        digest_from_name(name)?;
        let (total, bytes) = self.read(name, *from).ok()?;
        Some(PluginFileChunk { total, bytes: BASE64_STANDARD.encode(&bytes) })
    }

    pub(crate) fn read(&self, name: &str, from: u64) -> io::Result<(u64, Vec<u8>)> {
        let mut file = File::open(self.0.join(name))?;
        let total = file.metadata()?.len();
        file.seek(SeekFrom::Start(from))?;
        let mut bytes = Vec::new();
        file.take(CHUNK_BYTES).read_to_end(&mut bytes)?;
        Ok((total, bytes))
    }
}

/// Returns the digest in the name of a version's file, or `None` for any other name.
pub(crate) fn digest_from_name(name: &str) -> Option<&str> {
    let (digest, extension) = name.split_once('.')?;
    let is_valid = digest.len() == 64
        && digest.bytes().all(|byte| byte.is_ascii_hexdigit())
        && matches!(extension, "wasm" | "toml" | "sig");
    is_valid.then_some(digest)
}

/// Returns the files of a version from the first member that has them. Verifies their digests.
pub(crate) async fn fetch(links: &MemberLinks, digests: &PluginDigests) -> Option<PluginPackage> {
    for member in links.connected() {
        if let Some(files) = fetch_package(links, NodeId(member), digests).await {
            let package = PluginPackage::new("a member".into(), files);
            return package
                .inspect_err(|error| tracing::warn!(%error, "failed to read a fetched plugin"))
                .ok();
        }
    }
    None
}

async fn fetch_package(
    links: &MemberLinks,
    member: NodeId,
    digests: &PluginDigests,
) -> Option<trust::Package> {
    let mut files = Vec::new();
    for name in file_names(digests) {
        files.push(fetch_file(links, member, &name).await?);
    }
    let mut files = files.into_iter();
    Some(trust::Package { wasm: files.next()?, manifest: files.next()?, signature: files.next() })
}

/// Downloads a file from a member and verifies its digest.
async fn fetch_file(links: &MemberLinks, member: NodeId, name: &str) -> Option<Bytes> {
    let mut content = Vec::new();
    loop {
        let from = content.len() as u64;
        let request = PluginChunkRequest { name: name.to_owned(), from };
        let chunk: Option<PluginFileChunk> =
            links.request(member, FETCH_FILE, &request, CHUNK_TIMEOUT).await.ok()?;
        let PluginFileChunk { total, bytes } = chunk?;
        let bytes = BASE64_STANDARD.decode(bytes).ok()?;
        let received = content.len() + bytes.len();
        let is_too_large = total > MAX_COMPONENT_BYTES as u64 || received as u64 > total;
        // The same chunk would be requested forever.
        let is_stuck = bytes.is_empty() && from < total;
        if is_too_large || is_stuck {
            return None;
        }
        content.extend(bytes);
        if received as u64 == total {
            break;
        }
    }
    let (digest, _) = name.split_once('.')?;
    (sha256(&content) == digest).then(|| content.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_served_in_chunks_and_only_by_digest() {
        let directory = tempfile::tempdir().unwrap();
        let content = vec![7; CHUNK_BYTES as usize + 10];
        let name = format!("{}.wasm", sha256(&content));
        std::fs::write(directory.path().join(&name), &content).unwrap();
        std::fs::write(directory.path().join("wanted.json"), "{}").unwrap();
        let files = PluginFiles(directory.path().to_owned());
        let chunk = |from| {
            let chunk = files.read_chunk(&PluginChunkRequest { name: name.clone(), from }).unwrap();
            (chunk.total, BASE64_STANDARD.decode(chunk.bytes).unwrap().len() as u64)
        };
        assert_eq!(chunk(0), (CHUNK_BYTES + 10, CHUNK_BYTES));
        assert_eq!(chunk(CHUNK_BYTES), (CHUNK_BYTES + 10, 10));
        assert_eq!(chunk(CHUNK_BYTES + 10), (CHUNK_BYTES + 10, 0));
        for other in ["wanted.json", "../x.wasm", &format!("{}.key", "a".repeat(64)), "", &"b".repeat(64)] {
            assert!(
                files.read_chunk(&PluginChunkRequest { name: other.to_owned(), from: 0 }).is_none(),
                "{other}"
            );
        }
    }
}
