//! A disk for tests, which syncs slowly and loses every write that was not synced.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

static DISKS: Mutex<BTreeMap<PathBuf, Arc<SimulatedDisk>>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
pub(crate) struct SimulatedDisk {
    pub(crate) sync_delay: Mutex<Duration>,
    /// The file as of its last sync, which is all that a power cut is sure to leave.
    pub(crate) synced: Mutex<Vec<u8>>,
}

impl SimulatedDisk {
    /// Puts the data file at `path` on a simulated disk.
    pub(crate) fn attach(path: PathBuf) -> Arc<Self> {
        DISKS.lock().entry(path).or_default().clone()
    }

    pub(super) fn sync(path: &Path) {
        let Some(disk) = DISKS.lock().get(path).cloned() else { return };
        let delay = *disk.sync_delay.lock();
        #[allow(clippy::disallowed_methods, reason = "a sync blocks its thread")]
        std::thread::sleep(delay);
        *disk.synced.lock() = std::fs::read(path).unwrap();
    }
}
