//! The saved instances of a site: its last listing, in a file whose time is that of the last confirmation.

use crate::listing;
use muster_base::atomic_file::{self, AtomicFile, Fsync};
use muster_core::Millis;
use muster_core::base::scope::Scope;
use muster_core::sites::{Listing, SiteMapping};
use muster_settings::SiteSettings;
use std::fs::{self, File};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

const EXTENSION: &str = "json";

/// The file of one site. Its methods block on the disk.
#[derive(Clone)]
pub(crate) struct SiteFile(PathBuf);

impl SiteFile {
    pub(crate) fn new(directory: &Path, site: &str) -> Self {
        Self(directory.join(site).with_extension(EXTENSION))
    }

    /// Returns the site instances that are within `scope`, and the date of their last confirmation.
    pub(crate) fn load(&self, scope: &Scope) -> io::Result<Option<(Listing, Millis)>> {
        let bytes = match fs::read(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            bytes => bytes?,
        };
        let modified = fs::metadata(&self.0)?.modified()?.duration_since(UNIX_EPOCH).unwrap_or_default();
        // It already has the names of this site.
        let decoded = listing::decode(&bytes, scope, &SiteMapping::default());
        let decoded = decoded.map_err(|_| io::Error::other("the file is damaged"))?;
        Ok(Some((decoded.listing, Millis::from_secs(modified.as_secs()))))
    }

    /// Replaces the site instances, if `listing` is given, and the date of their last confirmation.
    pub(crate) fn save(&self, listing: Option<&Listing>, confirmed: Millis) -> io::Result<()> {
        let date = UNIX_EPOCH + Duration::from_millis(confirmed.0);
        let Some(listing) = listing else {
            return File::options().write(true).open(&self.0)?.set_modified(date);
        };
        self.0.parent().map(fs::create_dir_all).transpose()?;
        let file = AtomicFile::create(&self.0, 0o600)?;
        let mut writer = BufWriter::new(file.as_file());
        listing::encode(listing, &mut writer)?;
        writer.flush()?;
        drop(writer);
        file.as_file().set_modified(date)?;
        file.commit(Fsync::File).map(drop)
    }

    pub(crate) fn remove(&self) -> io::Result<()> {
        fs::remove_file(&self.0)
            .or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
    }
}

/// Removes the files of the sites that are not among `settings`, so that a name can be used again.
pub(crate) fn remove_others(directory: &Path, settings: &[SiteSettings]) {
    let Ok(entries) = fs::read_dir(directory) else { return };
    atomic_file::remove_leftovers(directory);
    for path in entries.flatten().map(|entry| entry.path()) {
        let is_declared = settings.iter().any(|site| SiteFile::new(directory, &site.name).0 == path);
        if !is_declared
            && path.extension().is_some_and(|extension| extension == EXTENSION)
            && let Err(error) = SiteFile(path).remove()
        {
            tracing::warn!(%error, "failed to remove the saved copies of a former site");
        }
    }
}
