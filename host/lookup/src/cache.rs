//! On-disk cache of the last good member list, for starting while the source is unavailable.

use muster_base::atomic_file::{self, DEFAULT_MODE, Fsync};
use muster_core::verdicts::plugin::FoundMember;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};

/// The name of the file in the data directory.
pub const MEMBER_LIST_FILE: &str = "members.json";

/// The stored form of a member.
#[derive(Serialize, Deserialize)]
struct CachedMember {
    address: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    metadata: Vec<(String, String)>,
}

/// The file with the last good list.
#[derive(Clone, Debug)]
pub struct MemberListCache(PathBuf);

impl MemberListCache {
    /// Uses the file at `path`, which need not exist.
    pub fn new(path: PathBuf) -> Self {
        Self(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Reads the list. Returns `None` if the file does not exist.
    ///
    /// # Errors
    /// Fails if it is unreadable or malformed.
    pub fn read(&self) -> io::Result<Option<Vec<FoundMember>>> {
        let text = match std::fs::read(&self.0) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(error),
        };
        let cached: Vec<CachedMember> = serde_json::from_slice(&text)?;
        let member = |CachedMember { address, port, metadata }| FoundMember { address, port, metadata };
        Ok(Some(cached.into_iter().map(member).collect()))
    }

    /// Replaces the file atomically.
    pub(crate) fn write(&self, members: &[FoundMember]) -> io::Result<()> {
        let cached: Vec<CachedMember> = members
            .iter()
            .map(|FoundMember { address, port, metadata }| CachedMember {
                address: address.clone(),
                port: *port,
                metadata: metadata.clone(),
            })
            .collect();
        atomic_file::write(&self.0, &serde_json::to_vec_pretty(&cached)?, DEFAULT_MODE, Fsync::File)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_round_trips_and_corruption_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let cached = MemberListCache::new(directory.path().join("members.json"));
        assert!(cached.read().unwrap().is_none());
        let members = vec![
            FoundMember { address: "10.0.0.1".into(), port: None, metadata: vec![] },
            FoundMember {
                address: "b.example".into(),
                port: Some(1),
                metadata: vec![("a".into(), "b".into())],
            },
        ];
        cached.write(&members).unwrap();
        assert_eq!(cached.read().unwrap(), Some(members));
        std::fs::write(cached.path(), "[{").unwrap();
        assert!(cached.read().is_err());
    }
}
