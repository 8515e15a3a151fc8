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

const HEAD: &str = r#"{"muster":"instances last seen","version":1}"#;
/// Maximum size of the current lists. Further lists are not stored.
const MOST: u64 = 128 << 20;
/// A larger file was not written by this program, and is not read.
const LONGEST: u64 = 3 * MOST;
/// A smaller file is never compacted.
const SMALL: u64 = 1 << 20;

/// Why the file was not read.
#[derive(Debug, thiserror::Error)]
pub(super) enum ReadError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("unknown file format or version")]
    Foreign,
    #[error("the file is too large ({0} bytes)")]
    TooLong(u64),
}

#[derive(Debug)]
pub(super) struct Read {
    pub lists: Vec<(ServiceKey, Vec<Instance>)>,
    /// Modification time of the file.
    pub written: Millis,
    /// Number of unreadable lines.
    pub damaged: usize,
}

#[derive(Serialize)]
struct Written<'a> {
    service: &'a ServiceKey,
    instances: Vec<&'a Arc<Instance>>,
}

#[derive(Deserialize)]
struct Line {
    service: ServiceKey,
    instances: Vec<Instance>,
}

/// Reads the file, if it exists.
pub(super) fn read(path: &Path) -> Result<Option<Read>, ReadError> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let about = file.metadata()?;
    if about.len() > LONGEST {
        return Err(ReadError::TooLong(about.len()));
    }
    let since_epoch = about.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
    let written = Millis(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX));
    let mut lines = BufReader::new(file.take(LONGEST)).split(b'\n');
    if lines.next().transpose()?.is_none_or(|head| head != HEAD.as_bytes()) {
        return Err(ReadError::Foreign);
    }
    let (mut lists, mut damaged) = (HashMap::new(), 0);
    for line in lines {
        match serde_json::from_slice(&line?) {
            Ok(Line { service, instances }) => drop(lists.insert(service, instances)),
            Err(_) => damaged += 1,
        }
    }
    lists.retain(|_, instances| !instances.is_empty());
    Ok(Some(Read { lists: lists.into_iter().collect(), written, damaged }))
}

/// A service's latest line in the file.
#[derive(Clone, Copy, Debug)]
struct Kept {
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
    kept: HashMap<ServiceKey, Kept>,
    /// Size of the file, including outdated lines.
    bytes: u64,
    current: u64,
    round: u64,
    full: bool,
}

impl ListFile {
    /// Creates a writer whose first write replaces the file.
    pub(super) fn new(path: PathBuf) -> Self {
        Self { path, file: None, kept: HashMap::new(), bytes: 0, current: 0, round: 0, full: false }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the changed lists. After an error, the next write replaces the file.
    pub(super) fn write(&mut self, all: &[Arc<PublishedService>]) -> io::Result<()> {
        let written = match self.file.take() {
            Some(file) if self.bytes <= SMALL.max(2 * self.current) => self.append(file, all),
            _ => self.make(all),
        };
        self.file = Some(written?);
        Ok(())
    }

    /// Updates the modification time, to show that the node is still running.
    pub(super) fn sign(&self, now: Millis) -> io::Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        file.set_modified(UNIX_EPOCH + Duration::from_millis(now.0))
    }

    fn make(&mut self, all: &[Arc<PublishedService>]) -> io::Result<File> {
        (self.bytes, self.current) = (0, 0);
        self.kept.clear();
        let mut out = BufWriter::new(AtomicFile::create(&self.path, DEFAULT_MODE)?);
        out.write_all(HEAD.as_bytes())?;
        out.write_all(b"\n")?;
        self.lines(&mut out, all)?;
        out.into_inner().map_err(io::IntoInnerError::into_error)?.commit(Fsync::File)
    }

    fn append(&mut self, file: File, all: &[Arc<PublishedService>]) -> io::Result<File> {
        let before = self.bytes;
        let mut out = BufWriter::new(file);
        self.lines(&mut out, all)?;
        let file = out.into_inner().map_err(io::IntoInnerError::into_error)?;
        if self.bytes > before {
            file.sync_data()?;
        }
        Ok(file)
    }

    /// Writes the lists that changed since the last round, and an empty one for each removed service.
    fn lines(&mut self, out: &mut impl Write, all: &[Arc<PublishedService>]) -> io::Result<()> {
        self.round += 1;
        let round = self.round;
        for snapshot in all.iter().map(|service| &service.snapshot) {
            if !snapshot.ephemeral || snapshot.instances.is_empty() {
                continue;
            }
            let known = self.kept.get_mut(&snapshot.key);
            let former = known.as_ref().map_or(0, |kept| kept.bytes);
            if let Some(kept) = known {
                kept.round = round;
                if kept.revision == snapshot.revision {
                    continue;
                }
            }
            let line = encode(&snapshot.key, &snapshot.instances)?;
            let (bytes, revision) = (line.len() as u64, snapshot.revision);
            if self.current - former + bytes > MOST {
                self.too_much(&snapshot.key);
                continue;
            }
            out.write_all(&line)?;
            self.bytes += bytes;
            self.current = self.current - former + bytes;
            self.kept.insert(snapshot.key.clone(), Kept { revision, bytes, round });
        }
        let gone: Vec<_> = self.kept.extract_if(|_, kept| kept.round != round).collect();
        for (service, kept) in gone {
            let line = encode(&service, &[])?;
            out.write_all(&line)?;
            self.bytes += line.len() as u64;
            self.current -= kept.bytes;
        }
        Ok(())
    }

    /// Skips a list that does not fit, and has its outdated line removed in this round.
    fn too_much(&mut self, service: &ServiceKey) {
        if let Some(kept) = self.kept.get_mut(service) {
            kept.round = 0;
        }
        if !self.full {
            self.full = true;
            tracing::warn!(most = MOST, %service, "last-known instances exceed the size limit; some lists will be empty after a restart");
        }
    }
}

fn encode<'a>(
    service: &'a ServiceKey,
    instances: impl IntoIterator<Item = &'a Arc<Instance>>,
) -> io::Result<Vec<u8>> {
    let instances = instances.into_iter().collect();
    let mut line = serde_json::to_vec(&Written { service, instances })?;
    line.push(b'\n');
    Ok(line)
}
