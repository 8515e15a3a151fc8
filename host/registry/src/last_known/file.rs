//! The file of last-known instances: a header, then one JSON line per change of a list.
//!
//! The last line of a service wins. The file is append-only and is compacted atomically once half of it is
//! outdated. A truncated or damaged line loses only that list.
//!
//! The line after the header is the exception: it has the latest list time, and is overwritten in place. It
//! also reads as an empty list, so releases that do not know the time pass over it.
//! So does a line with the outages, of which the last one wins too.

use crate::naming::{PublishedService, PublishedServices};
use muster_base::atomic_file::{AtomicFile, DEFAULT_MODE, Fsync};
use muster_core::Listed;
use muster_core::base::ids::{ServiceKeySet, ServiceMap};
use muster_core::events::SharedOutages;
use muster_core::{Instance, Millis, ServiceKey};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::fs::{File, Metadata};
use std::io::{self, BufRead, BufReader, BufWriter, Read as _, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

const HEADER: &str = r#"{"muster":"instances last seen","version":1}"#;
/// The start of a line with the outages.
const OUTAGES_START: &[u8] = br#"{"outages":"#;
/// More than the header and the line of the list time take.
const MAX_HEAD_BYTES: u64 = 1_024;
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
    instances: Vec<&'a Instance>,
}

#[derive(Deserialize)]
struct OwnedLine {
    service: ServiceKey,
    instances: Vec<Instance>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TimeLine {
    list_time: Millis,
}

#[derive(Deserialize)]
struct OutagesLine {
    outages: SharedOutages,
}

/// Returns the end of a line that has something else than a list.
fn encode_no_list() -> io::Result<Vec<u8>> {
    Ok(encode(&ServiceKey::new("", "", "-"), &[])?.split_off(1))
}

/// Reads the saved outages, however old they are. A file of a release before 0.10.0 has none.
pub(super) fn read_outages(path: &Path) -> Result<SharedOutages, ReadError> {
    let mut outages = SharedOutages::default();
    let Some((lines, _)) = open(path)? else { return Ok(outages) };
    for line in lines {
        let line = line?;
        if line.starts_with(OUTAGES_START)
            && let Ok(line) = serde_json::from_slice::<OutagesLine>(&line)
        {
            outages = line.outages;
        }
    }
    Ok(outages)
}

/// Returns the start of the line of the list time. It has the same length for every time.
fn encode_time(time: Millis) -> String {
    format!(r#"{{"listTime":{:20},"#, time.0)
}

/// Reads the saved list time, if the file has one.
pub(super) fn read_list_time(path: &Path) -> Option<Millis> {
    let mut lines = BufReader::new(File::open(path).ok()?.take(MAX_HEAD_BYTES)).lines();
    lines.next()?.ok().filter(|head| head == HEADER)?;
    serde_json::from_str::<TimeLine>(&lines.next()?.ok()?).ok().map(|line| line.list_time)
}

/// Returns the date at which the lists last changed, or were confirmed.
pub(super) fn modified_at(metadata: &Metadata) -> io::Result<Millis> {
    let since_epoch = metadata.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
    Ok(Millis(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX)))
}

type Lines = io::Split<BufReader<io::Take<File>>>;

/// Returns the lines after the header and the modification time, if the file exists.
fn open(path: &Path) -> Result<Option<(Lines, Millis)>, ReadError> {
    let file = match File::open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let metadata = file.metadata()?;
    if metadata.len() > MAX_FILE_BYTES {
        return Err(ReadError::TooLarge(metadata.len()));
    }
    let modified_at = modified_at(&metadata)?;
    let mut lines = BufReader::new(file.take(MAX_FILE_BYTES)).split(b'\n');
    if lines.next().transpose()?.is_none_or(|head| head != HEADER.as_bytes()) {
        return Err(ReadError::UnknownFormat);
    }
    Ok(Some((lines, modified_at)))
}

/// Reads the lists, if the file exists.
pub(super) fn read(path: &Path) -> Result<Option<LoadedLists>, ReadError> {
    let Some((lines, modified_at)) = open(path)? else { return Ok(None) };
    let mut lists = HashMap::new();
    let mut damaged = 0;
    for line in lines {
        match serde_json::from_slice(&line?) {
            Ok(OwnedLine { service, instances }) => drop(lists.insert(service, instances)),
            Err(_) => damaged += 1,
        }
    }
    lists.retain(|_, instances| !instances.is_empty());
    Ok(Some(LoadedLists { lists: lists.into_iter().collect(), modified_at, damaged }))
}

/// Writer of the file.
#[derive(Debug)]
pub(super) struct ListFile {
    path: PathBuf,
    /// `None` if the file must be rewritten.
    file: Option<File>,
    /// Size of each service's latest line, unless that is an empty list.
    stored: ServiceMap<u64>,
    /// Size of the file, including outdated lines.
    bytes: u64,
    live_bytes: u64,
    warned_full: bool,
    list_time: Millis,
    /// The latest line with the outages.
    outages: Vec<u8>,
    has_new_outages: bool,
}

impl ListFile {
    /// Creates a writer whose first write replaces the file.
    pub(super) fn new(path: PathBuf) -> Self {
        Self {
            path,
            file: None,
            stored: ServiceMap::default(),
            bytes: 0,
            live_bytes: 0,
            warned_full: false,
            list_time: Millis(0),
            outages: Vec::new(),
            has_new_outages: false,
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes the changed lists. After an error, the next write replaces the file.
    pub(super) fn write(&mut self, published: &PublishedServices) -> io::Result<()> {
        let live_bytes = self.live_bytes + self.outages.len() as u64;
        let written = match self.file.take().zip(published.take_unsaved()) {
            Some((file, changed)) if self.bytes <= MIN_COMPACTION_BYTES.max(2 * live_bytes) => {
                self.append(file, &changed, published)
            }
            _ => self.rewrite(&published.all()),
        };
        self.file = Some(written?);
        Ok(())
    }

    /// Sets the outages that the next [`write`](Self::write) saves.
    pub(super) fn set_outages(&mut self, outages: &SharedOutages) -> io::Result<()> {
        self.outages = [OUTAGES_START, &serde_json::to_vec(outages)?, b",", &encode_no_list()?].concat();
        self.has_new_outages = true;
        Ok(())
    }

    fn write_outages(&mut self, out: &mut impl Write) -> io::Result<()> {
        self.has_new_outages = false;
        self.bytes += self.outages.len() as u64;
        out.write_all(&self.outages)
    }

    /// Saves the latest list time, and returns whether it has changed.
    pub(super) fn write_list_time(&mut self, time: Millis) -> io::Result<bool> {
        let is_changed = std::mem::replace(&mut self.list_time, time) != time;
        if let Some(file) = self.file.take_if(|_| is_changed) {
            file.write_all_at(encode_time(time).as_bytes(), HEADER.len() as u64 + 1)?;
            self.file = Some(file);
        }
        Ok(is_changed)
    }

    /// Updates the modification time, to show that the node is still running.
    pub(super) fn touch(&self, now: Millis) -> io::Result<()> {
        let Some(file) = &self.file else { return Ok(()) };
        file.set_modified(UNIX_EPOCH + Duration::from_millis(now.0))
    }

    fn rewrite(&mut self, services: &[Arc<PublishedService>]) -> io::Result<File> {
        self.bytes = 0;
        self.live_bytes = 0;
        self.stored = ServiceMap::with_capacity_and_hasher(services.len(), Default::default());
        let mut out = BufWriter::new(AtomicFile::create(&self.path, DEFAULT_MODE)?);
        out.write_all(HEADER.as_bytes())?;
        out.write_all(b"\n")?;
        out.write_all(encode_time(self.list_time).as_bytes())?;
        out.write_all(&encode_no_list()?)?;
        self.write_outages(&mut out)?;
        for service in services {
            self.write_list(&mut out, &service.snapshot.key, Some(service))?;
        }
        out.into_inner().map_err(io::IntoInnerError::into_error)?.commit(Fsync::File)
    }

    fn append(
        &mut self,
        file: File,
        changed: &ServiceKeySet,
        published: &PublishedServices,
    ) -> io::Result<File> {
        let before = self.bytes;
        let mut out = BufWriter::new(file);
        if self.has_new_outages {
            self.write_outages(&mut out)?;
        }
        for key in changed {
            self.write_list(&mut out, key, published.get(key).as_deref())?;
        }
        let file = out.into_inner().map_err(io::IntoInnerError::into_error)?;
        if self.bytes > before {
            file.sync_data()?;
        }
        Ok(file)
    }

    /// Writes the list of a service.
    /// If it has none to store, or that does not fit, an empty one replaces its last line.
    fn write_list(
        &mut self,
        out: &mut impl Write,
        key: &ServiceKey,
        service: Option<&PublishedService>,
    ) -> io::Result<()> {
        let previous = self.stored.remove(key);
        self.live_bytes -= previous.unwrap_or(0);
        let snapshot = service.map(|service| &service.snapshot).filter(|one| one.has_ephemeral_instances());
        let mut line = snapshot.map(|snapshot| encode(key, &snapshot.instances)).transpose()?;
        if line.take_if(|line| self.live_bytes + line.len() as u64 > MAX_LIVE_BYTES).is_some() {
            self.warn_full(key);
        }
        let line = match line {
            Some(line) => {
                self.stored.insert(key.clone(), line.len() as u64);
                self.live_bytes += line.len() as u64;
                line
            }
            None if previous.is_some() => encode(key, &[])?,
            None => return Ok(()),
        };
        self.bytes += line.len() as u64;
        out.write_all(&line)
    }

    fn warn_full(&mut self, service: &ServiceKey) {
        if !self.warned_full {
            self.warned_full = true;
            tracing::warn!(limit = MAX_LIVE_BYTES, %service, "last-known instances exceed the size limit; \
                some lists will be empty after a restart");
        }
    }
}

fn encode<'a>(
    service: &'a ServiceKey,
    instances: impl IntoIterator<Item = &'a Listed>,
) -> io::Result<Vec<u8>> {
    let instances = instances.into_iter().map(|one| &**one).collect();
    let mut line = serde_json::to_vec(&LineRef { service, instances })?;
    line.push(b'\n');
    Ok(line)
}
