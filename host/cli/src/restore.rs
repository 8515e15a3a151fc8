//! `muster restore`.

use super::backup::{describe_backup, describe_keys};
use super::raft::{DataDirArgs, lock_failure};
use super::{Failure, exit, print_line, warn};
use muster_access::key_backup;
use muster_base::secret::Secret;
use muster_base::shell;
use muster_core::ServiceKey;
use muster_core::naming::ServerAddress;
use muster_core::persist::RowChange;
use muster_raft::backup::{BackupReader, FileChunk};
use muster_raft::offline::{self, RestoreError, RestoreObserver, RestoreSummary};
use muster_rollout::PluginRestore;
use muster_server::node::{DATA_FILE, DataDir, LAST_KNOWN_FILE, LOCK_FILE, SITES_DIRECTORY};
use muster_settings::Settings;
use muster_settings::plugin_secrets::{SecretStore, parse_reference};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::path::{Path, PathBuf};

const MAX_NAMED_INSTANCES: usize = 20;
const READ_BUFFER_BYTES: usize = 1 << 20;
/// Marker file that exists while a restore is in progress.
const UNFINISHED_MARKER: &str = "muster.unfinished";

#[derive(Debug, clap::Args)]
pub(super) struct RestoreArgs {
    /// Backup or export file; `-` is standard input
    #[arg(value_name = "BACKUP")]
    backup: PathBuf,
    #[command(flatten)]
    data_dir: DataDirArgs,
    /// Keep running clients logged in; also revives the logins that ended after the backup.
    /// Needs the settings with the backup's cluster.secret
    #[arg(long)]
    keep_logins: bool,
    /// Restore even if config.encryption.keys lacks a key of the backup's secrets, which then cannot be read
    #[arg(long)]
    allow_missing_keys: bool,
}

pub(super) fn run(restore: &RestoreArgs) -> Result<u8, Failure> {
    let (data_dir, node) = restore.data_dir.settings()?;
    let secrets = restore.keep_logins.then(|| cluster_secrets(&restore.data_dir)).transpose()?;
    let input: Box<dyn BufRead> = if restore.backup == Path::new("-") {
        Box::new(BufReader::with_capacity(READ_BUFFER_BYTES, io::stdin().lock()))
    } else {
        let file = File::open(&restore.backup).map_err(unusable(&restore.backup))?;
        Box::new(BufReader::with_capacity(READ_BUFFER_BYTES, file))
    };
    let lock = DataDir::open(&data_dir).map_err(lock_failure)?;
    let target = RestoreDirectory { data_dir: &data_dir };
    target.begin()?;
    let mut progress = RestoreProgress {
        arguments: restore,
        plugins: PluginRestore::new(&data_dir),
        rows: Some(crate::Progress::counting("Restoring", "rows", None)),
        secrets,
        key_file: None,
    };
    let restored =
        offline::restore(&mut BackupReader::new(input), &data_dir.join(DATA_FILE), node, &mut progress);
    progress.rows = None;
    let restored = restored.map_err(|error| {
        // Report the original error. The next attempt removes any leftovers.
        let _ = target.clear();
        Failure::failed(error)
    })?;
    target.finish().map_err(unusable(&data_dir))?;
    drop(lock);
    print_line(&as_text(&data_dir, &restored, &progress));
    warn_of_disabled(&restored.disabled);
    for drain in restored.host_drains.iter().take(MAX_NAMED_INSTANCES) {
        let undo = shell::end_host_drain(drain);
        warn(format!(
            "{drain} was drained at the backup, and gets no calls; to undo, once the node runs: {undo}"
        ));
    }
    Ok(exit::OK)
}

/// Names the instances that the backup disables. One that was enabled since may be the last of its service.
fn warn_of_disabled(instances: &[(ServiceKey, String)]) {
    if let count @ 1.. = instances.len() {
        warn(format!("instances that were disabled or drained at the backup get no calls; it has {count}"));
    }
    for (service, id) in instances.iter().take(MAX_NAMED_INSTANCES) {
        let service = shell::select(service.namespace(), service.group(), service.name());
        let ServerAddress { address, cluster_name } = ServerAddress::from_id(id);
        let [cluster, address] = [&cluster_name, &address].map(|text| shell::quote(text));
        warn(format!(
            "to undo, once the node runs: muster instance enable --cluster {cluster} {service} {address}"
        ));
    }
}

/// Returns `cluster.secret` and `cluster.previous-secret`, one of which must decrypt the token signing key.
fn cluster_secrets(arguments: &DataDirArgs) -> Result<Vec<Secret>, Failure> {
    let settings = Settings::discover(arguments.config.as_deref()).map_err(Failure::usage)?;
    let cluster = &settings.cluster;
    if cluster.secret.is_none() {
        return Err(Failure::usage(
            "--keep-logins needs the cluster.secret that the node had at the backup. Name settings that have \
             it with --config. If the node had none, omit --keep-logins, and restart the applications",
        ));
    }
    let references = || cluster.secret.iter().chain(&cluster.previous_secret);
    let store = load_secrets(&settings, references())?;
    references().map(|reference| store.resolve_reference(reference).map_err(Failure::usage)).collect()
}

/// Returns the fingerprints of the encryption keys in the settings.
fn own_keys(arguments: &DataDirArgs) -> Result<Vec<String>, Failure> {
    let settings = Settings::discover(arguments.config.as_deref()).map_err(Failure::usage)?;
    let store = load_secrets(&settings, settings.config.encryption.keys.iter())?;
    Ok(muster_server::node::keyring(&settings, &store).map_err(Failure::usage)?.fingerprints())
}

/// Loads only the secrets that `references` name. The others need not exist where a backup is restored.
fn load_secrets<'a>(
    settings: &Settings,
    references: impl Iterator<Item = &'a Secret>,
) -> Result<SecretStore, Failure> {
    let names: BTreeSet<_> = references.filter_map(|reference| parse_reference(reference.reveal())).collect();
    let mut sources = settings.secrets.clone();
    sources.retain(|name, _| names.contains(name.as_str()));
    SecretStore::load(&sources).map_err(Failure::usage)
}

/// Returns a function for `map_err` that reports an I/O error as a wrong argument.
fn unusable(path: &Path) -> impl Fn(io::Error) -> Failure + Copy {
    move |error| Failure::usage(format!("{}: {error}", path.display()))
}

fn as_text(data_dir: &Path, restored: &RestoreSummary, progress: &RestoreProgress<'_>) -> String {
    let RestoreSummary { node, group, rows, header: from, keys, .. } = restored;
    let keys = if progress.arguments.allow_missing_keys { describe_keys(keys) } else { String::new() };
    let from = match from {
        Some(header) => describe_backup(header),
        None => "from an export, which has no end marker: completeness cannot be verified".into(),
    };
    let plugins = if progress.plugins.files == 0 { "" } else { "\nInstalled plugins were restored too." };
    let logins = if progress.secrets.is_some() {
        "Clients stay logged in. Logins that ended after the backup are valid again, so end them again."
    } else {
        "All logins have ended; --keep-logins would keep them. `muster status` lists the refused clients."
    };
    let lists = if data_dir.join(LAST_KNOWN_FILE).exists() {
        format!("\nThe instance lists in {LAST_KNOWN_FILE} are kept.")
    } else {
        String::new()
    };
    format!(
        "Restored {rows} rows, {from}.{plugins}{keys}\n{logins}{lists}\n\
         Users and API keys that you removed after the backup work again, so remove them again.\n\
         Node {node} is the only member of the new group {group}.\n\
         Now start it on {}. Start the other members of the new cluster with empty data directories; they \
         replicate all data from it.",
        data_dir.display()
    )
}

/// Writes plugin files, checks the encryption keys, decrypts the token signing key, and reports progress.
struct RestoreProgress<'a> {
    arguments: &'a RestoreArgs,
    plugins: PluginRestore,
    /// Set until the restore has ended.
    rows: Option<crate::Progress>,
    /// Set if logins are kept.
    secrets: Option<Vec<Secret>>,
    key_file: Option<FileChunk>,
}

impl RestoreObserver for RestoreProgress<'_> {
    fn file(&mut self, chunk: &FileChunk) -> io::Result<()> {
        if chunk.name == key_backup::FILE_NAME {
            self.key_file = Some(chunk.clone());
            return Ok(());
        }
        self.plugins.write_chunk(chunk)
    }

    fn check_keys(&mut self, needed: &BTreeSet<String>) -> Result<(), RestoreError> {
        if needed.is_empty() || self.arguments.allow_missing_keys {
            return Ok(());
        }
        let refusal = |reason: String| {
            RestoreError::Refused(format!(
                "{reason}\nNothing was restored. Name the node's settings with --config, and give them the \
                 keys of the node that was backed up, as `muster init --from` does. If a key is lost, \
                 --allow-missing-keys restores everything, but its secrets cannot be read."
            ))
        };
        let own = own_keys(&self.arguments.data_dir).map_err(|failure| {
            refusal(format!("the backup has secrets, and the encryption keys cannot be read: {failure}"))
        })?;
        let missing: Vec<_> = needed.iter().filter(|key| !own.contains(key)).map(String::as_str).collect();
        if missing.is_empty() {
            return Ok(());
        }
        let missing = missing.join(", ");
        Err(refusal(format!("config.encryption.keys lacks keys that the backup's secrets need: {missing}")))
    }

    fn additional_rows(&mut self) -> Result<Vec<RowChange>, RestoreError> {
        const NO_KEY: &str = "the backup has no signing key, because it is an export, is older than 0.6.0, \
            or comes from a node without cluster.secret. Omit --keep-logins";
        const OTHER_SECRET: &str = "the backup was taken with another cluster.secret. Set that one as \
                                    cluster.previous-secret, or omit --keep-logins";
        let Some(secrets) = &self.secrets else { return Ok(Vec::new()) };
        let refusal = |reason| {
            RestoreError::Refused(format!("cannot keep the logins: {reason}. Nothing was restored."))
        };
        let file = self.key_file.as_ref().ok_or_else(|| refusal(NO_KEY))?;
        let row = secrets.iter().find_map(|secret| key_backup::decrypt(file, secret));
        Ok(vec![row.ok_or_else(|| refusal(OTHER_SECRET))?])
    }

    fn rows(&mut self, count: u64) {
        if let Some(rows) = &self.rows {
            rows.set(count);
        }
    }

    fn complete(&mut self) -> io::Result<()> {
        self.plugins.finish()
    }
}

/// The data directory being restored.
struct RestoreDirectory<'a> {
    data_dir: &'a Path,
}

impl RestoreDirectory<'_> {
    /// Removes the leftovers of a failed attempt and checks that the directory is empty.
    fn begin(&self) -> Result<(), Failure> {
        let failed = unusable(self.data_dir);
        if !self.has_data() && self.data_dir.join(UNFINISHED_MARKER).exists() {
            self.clear().map_err(failed)?;
        }
        if let Some(name) = self.find_unexpected_entry().map_err(failed)? {
            let text = format!(
                "{} contains {name}: a backup can only be restored into an empty directory, in which only \
                 {LAST_KNOWN_FILE} and {SITES_DIRECTORY}/ may remain",
                self.data_dir.display()
            );
            return Err(Failure::usage(text));
        }
        File::create(self.data_dir.join(UNFINISHED_MARKER)).map(drop).map_err(failed)
    }

    /// Returns whether a non-empty data file exists.
    fn has_data(&self) -> bool {
        fs::metadata(self.data_dir.join(DATA_FILE)).is_ok_and(|metadata| metadata.len() > 0)
    }

    /// Returns the name of an entry that prevents the restore. `lost+found` is allowed, for a dedicated
    /// volume.
    fn find_unexpected_entry(&self) -> io::Result<Option<String>> {
        for entry in fs::read_dir(self.data_dir)? {
            let name = entry?.file_name();
            let is_allowed = [LOCK_FILE, LAST_KNOWN_FILE, SITES_DIRECTORY, "lost+found"]
                .iter()
                .any(|allowed| name == *allowed)
                || (name == DATA_FILE && !self.has_data());
            if !is_allowed {
                return Ok(Some(name.display().to_string()));
            }
        }
        Ok(None)
    }

    /// Removes the files of an incomplete restore.
    fn clear(&self) -> io::Result<()> {
        let ignore_missing = |removed: io::Result<()>| match removed {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        };
        ignore_missing(fs::remove_dir_all(self.data_dir.join("plugins")))?;
        ignore_missing(fs::remove_file(self.data_dir.join(DATA_FILE).with_extension("restoring")))?;
        self.finish()
    }

    fn finish(&self) -> io::Result<()> {
        fs::remove_file(self.data_dir.join(UNFINISHED_MARKER))
    }
}
