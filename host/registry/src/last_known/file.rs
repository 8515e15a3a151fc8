//! The file of last-known instances: a header, then one JSON line per change of a list.
//!
//! The last line of a service wins. The file is append-only and is compacted atomically once half of it is
//! outdated. A truncated or damaged line loses only that list.

use crate::naming::PublishedService;
use muster_base::atomic_file::{AtomicFile, DEFAULT_MODE, Fsync};
use muster_core::{Instance, Millis, ServiceKey};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read as _, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

const HEADER: &str = r#"{"muster":"instances last seen","version":1}"#;
/// Maximum size of the current lists. Further lists are not stored.
const MAX_LIVE_BYTES: u64 = 2 << 30;
/// A larger file was not written by this program, and is not read.
const MAX_FILE_BYTES: u64 = 3 * MAX_LIVE_BYTES;
/// A smaller file is never compacted.
const MIN_COMPACTION_BYTES: u64 = 1 << 20;

/// Error returned when the file cannot be read.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("unknown file format or version")]
    UnknownFormat,
    #[error("the file is too large ({0} bytes)")]
    TooLarge(u64),
}

#[derive(Debug)]
pub(super) struct LoadedLists {
    pub lists: Vec<(ServiceKey, Vec<Instance>)>,
    /// Modification time of the file.
    pub modified_at: Millis,
    /// Number of unreadable lines.
    pub damaged: usize,
}

#[derive(Serialize)]
struct LineRef<'a> {
    service: &'a ServiceKey,
    instances: Vec<&'a Arc<Instance>>,
}

#[derive(Deserialize)]
struct OwnedLine {
    service: ServiceKey,
    instances: Vec<Instance>,
}

/// Reads the file, if it exists.
pub(super) fn read(path: &Path) -> Result<Option<LoadedLists>, ReadError> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let metadata = file.metadata()?;
    if metadata.len() > MAX_FILE_BYTES {
        return Err(ReadError::TooLarge(metadata.len()));
    }
    let since_epoch = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
    let modified_at = Millis(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX));
    let mut lines = BufReader::new(file.take(MAX_FILE_BYTES)).split(b'\n');
    if lines.next().transpose()?.is_none_or(|head| head != HEADER.as_bytes()) {
        return Err(ReadError::UnknownFormat);
    }
    let (mut lists, mut damaged) = (HashMap::new(), 0);
    for line in lines {
        match serde_json::from_slice(&line?) {
            Ok(OwnedLine { service, instances }) => drop(lists.insert(service, instances)),
            Err(_) => damaged += 1,
        }
    }
    lists.retain(|_, instances| !instances.is_empty());
    Ok(Some(LoadedLists { lists: lists.into_iter().collect(), modified_at, damaged }))
}

/// A service's latest line in the file.
#[derive(Clone, Copy, Debug)]
struct StoredList {
    revision: u64,
    bytes: u64,
    /// The last write round in which the service existed.
    round: u64,
}

/// Writer of the file.
#[derive(Debug)]
pub(super) struct ListFile {
    path: PathBuf,
    /// `None` if the file must be rewritten.
    file: Option<File>,
    stored: HashMap<ServiceKey, StoredList>,
    /// Size of the file, including outdated lines.
    bytes: u64,
    live_bytes: u64,
    round: u64,
    warned_full: bool,
}

impl ListFile {
    /// Creates a writer whose first write replaces the file.
    pub(super) fn new(path: PathBuf) -> Self {
        Self {
            path,
            file: None,
            stored: HashMap::new(),
            bytes: 0,
            live_bytes: 0,
            round: 0,
            warned_full: false,
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the changed lists. After an error, the next write replaces the file.
    pub(super) fn write(&mut self, services: &[Arc<PublishedService>]) -> io::Result<()> {
        let written = match self.file.take() {
            Some(file) if self.bytes <= MIN_COMPACTION_BYTES.max(2 * self.live_bytes) => {
                self.append(file, services)
            }
            _ => self.rewrite(services),
        };
        self.file = Some(written?);
        Ok(())
    }

    /// Updates the modification time, to show that the node is still running.
    pub(super) fn touch(&self, now: Millis) -> io::Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        file.set_modified(UNIX_EPOCH + Duration::from_millis(now.0))
    }

    fn rewrite(&mut self, services: &[Arc<PublishedService>]) -> io::Result<File> {
        (self.bytes, self.live_bytes) = (0, 0);
        self.stored.clear();
        let mut out = BufWriter::new(AtomicFile::create(&self.path, DEFAULT_MODE)?);
        out.write_all(HEADER.as_bytes())?;
        out.write_all(b"\n")?;
        self.write_changes(&mut out, services)?;
        out.into_inner().map_err(io::IntoInnerError::into_error)?.commit(Fsync::File)
    }

    fn append(&mut self, file: File, services: &[Arc<PublishedService>]) -> io::Result<File> {
        let before = self.bytes;
        let mut out = BufWriter::new(file);
        self.write_changes(&mut out, services)?;
        let file = out.into_inner().map_err(io::IntoInnerError::into_error)?;
        if self.bytes > before {
            file.sync_data()?;
        }
        Ok(file)
    }

    /// Writes the lists that changed since the last round, and an empty one for each removed service.
    fn write_changes(&mut self, out: &mut impl Write, services: &[Arc<PublishedService>]) -> io::Result<()> {
        self.round += 1;
        let round = self.round;
        for snapshot in services.iter().map(|service| &service.snapshot) {
            if !snapshot.ephemeral || snapshot.instances.is_empty() {
                continue;
            }
            let known = self.stored.get_mut(&snapshot.key);
            let previous = known.as_ref().map_or(0, |stored| stored.bytes);
            if let Some(stored) = known {
                stored.round = round;
                if stored.revision == snapshot.revision {
                    continue;
                }
            }
            let line = encode(&snapshot.key, &snapshot.instances)?;
            let (bytes, revision) = (line.len() as u64, snapshot.revision);
            if self.live_bytes - previous + bytes > MAX_LIVE_BYTES {
                self.drop_oversized(&snapshot.key);
                continue;
            }
            out.write_all(&line)?;
            self.bytes += bytes;
            self.live_bytes = self.live_bytes - previous + bytes;
            self.stored.insert(snapshot.key.clone(), StoredList { revision, bytes, round });
        }
        let removed: Vec<_> = self.stored.extract_if(|_, stored| stored.round != round).collect();
        for (service, stored) in removed {
            let line = encode(&service, &[])?;
            out.write_all(&line)?;
            self.bytes += line.len() as u64;
            self.live_bytes -= stored.bytes;
        }
        Ok(())
    }

    /// Skips a list that does not fit, and has its outdated line removed in this round.
    fn drop_oversized(&mut self, service: &ServiceKey) {
        if let Some(stored) = self.stored.get_mut(service) {
            stored.round = 0;
        }
        if !self.warned_full {
            self.warned_full = true;
            tracing::warn!(limit = MAX_LIVE_BYTES, %service, "last-known instances exceed the size limit; some lists will be empty after a restart");
        }
    }
}

fn encode<'a>(
    service: &'a ServiceKey,
    instances: impl IntoIterator<Item = &'a Arc<Instance>>,
) -> io::Result<Vec<u8>> {
    let instances = instances.into_iter().collect();
    let mut line = serde_json::to_vec(&LineRef { service, instances })?;
    line.push(b'\n');
    Ok(line)
}
