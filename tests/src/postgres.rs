//! Real PostgreSQL servers from the Debian package, each with its own directory and loopback port. The
//! system's server is never used.

use crate::ports::free_port;
use crate::process::{Process, run};
use crate::tls::TlsFiles;
use crate::wait::{ensure, eventually};
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

/// An account without privileges. It logs in with SCRAM-SHA-256.
pub const USER: &str = "probe";
/// The password of [`USER`].
pub const PASSWORD: &str = "Marked-Secret-postgres";

const TIMEOUT: Duration = Duration::from_secs(120);
/// The user and group `nobody`. The server refuses to run as root.
const NOBODY: u32 = 65534;

const ACCESS_RULES: &str = "\
local all postgres trust
host replication postgres 127.0.0.0/8 trust
host all writer 127.0.0.0/8 trust
host all cleartext 127.0.0.0/8 password
host all all 127.0.0.0/8 md5
";

/// A running server.
///
/// If a test creates them, the role `cleartext` must send its password as it is, and `writer` needs none. Other
/// roles use SCRAM or MD5, depending on how their password is stored.
#[derive(Debug)]
pub struct Postgres {
    process: Process,
    directory: TempDir,
    /// Its port on 127.0.0.1.
    pub port: u16,
}

impl Postgres {
    /// Starts an empty primary that has the account [`USER`].
    ///
    /// # Panics
    /// If it fails to start.
    #[track_caller]
    pub fn primary() -> Self {
        Self::install(free_port())
    }

    /// Replaces this server by an empty primary at the same port.
    #[track_caller]
    pub fn reinstall(&mut self) {
        self.kill();
        *self = Self::install(self.port);
    }

    #[track_caller]
    fn install(port: u16) -> Self {
        let directory = directory();
        let options = ["--no-sync", "--auth=trust", "--username=postgres", "--locale=C", "--encoding=UTF8"];
        run(server_command("initdb", directory.path()).args(options).args(["-D", "data"]), TIMEOUT);
        fs::write(directory.path().join("data/pg_hba.conf"), ACCESS_RULES).expect("written");
        let server = Self::launch(directory, port);
        server.query(&format!("create role {USER} login password '{PASSWORD}'"));
        server
    }

    /// Starts a streaming replica of this server and waits until it streams.
    ///
    /// # Panics
    /// If it fails to start.
    #[track_caller]
    pub fn replica(&self) -> Self {
        let directory = directory();
        run(
            server_command("pg_basebackup", directory.path())
                .args(["-h", "127.0.0.1", "-p", &self.port.to_string(), "-U", "postgres", "-D", "data"])
                .args(["--write-recovery-conf", "--checkpoint=fast", "--no-sync", "--no-manifest"]),
            TIMEOUT,
        );
        let replica = Self::launch(directory, free_port());
        replica.wait_for("select status from pg_stat_wal_receiver", "streaming");
        replica
    }

    fn launch(directory: TempDir, port: u16) -> Self {
        let server = Self { process: start_server(directory.path(), port), directory, port };
        server.wait_for("select 1", "1");
        server
    }

    /// Starts a killed server again with its data.
    #[track_caller]
    pub fn restart(&mut self) {
        self.process = start_server(self.directory.path(), self.port);
        self.wait_for("select 1", "1");
    }

    /// Shuts a primary down in order, and starts it as a replica of `successor`.
    ///
    /// # Panics
    /// If it fails to start.
    #[track_caller]
    pub fn demote(&mut self, successor: &Self) {
        let source = format!("host=127.0.0.1 port={} user=postgres", successor.port);
        self.query(&format!("alter system set primary_conninfo = '{source}'"));
        self.process.signal("INT");
        self.process.wait(TIMEOUT);
        fs::write(self.directory.path().join("data/standby.signal"), "").expect("written");
        self.restart();
    }

    /// Promotes a replica and waits until it accepts writes.
    #[track_caller]
    pub fn promote(&self) {
        self.query("select pg_promote(false)");
        self.wait_for("select pg_is_in_recovery()", "f");
    }

    /// Offers TLS with the server certificate of `files`.
    ///
    /// # Panics
    /// If the files cannot be copied.
    #[track_caller]
    pub fn enable_tls(&self, files: &TlsFiles) {
        let data = self.directory.path().join("data");
        let owner = fs::metadata(&data).expect("the data directory").uid();
        for (from, to) in [("server.pem", "server.crt"), ("server.key", "server.key")] {
            let to = data.join(to);
            fs::copy(files.path(from), &to).expect("copied");
            fs::set_permissions(&to, fs::Permissions::from_mode(0o600)).expect("the mode is set");
            chown(&to, Some(owner), None).expect("the owner is set");
        }
        self.query("alter system set ssl = on");
        self.query("select pg_reload_conf()");
        self.wait_for("show ssl", "on");
    }

    /// Waits until a query returns `expected`.
    #[track_caller]
    pub fn wait_for(&self, sql: &str, expected: &str) {
        eventually(TIMEOUT, || {
            let result = self.try_query(sql);
            ensure(result.as_deref() == Ok(expected), || format!("{sql}: {result:?}; {}", self.log()))
        });
    }

    /// Runs SQL as the superuser over the server's socket, and returns the rows without a heading.
    ///
    /// # Panics
    /// If the statement fails.
    #[track_caller]
    pub fn query(&self, sql: &str) -> String {
        let result = self.try_query(sql);
        assert!(result.is_ok(), "{sql}: {result:?}");
        result.unwrap_or_default()
    }

    fn try_query(&self, sql: &str) -> Result<String, String> {
        let output = Command::new(program("psql"))
            .args(["--no-psqlrc", "-qAt", "-U", "postgres", "-p", &self.port.to_string(), "-c", sql, "-h"])
            .arg(self.directory.path())
            .output()
            .map_err(|error| error.to_string())?;
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
        if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
    }

    /// The server's own log.
    pub fn log(&self) -> String {
        self.process.log.text()
    }

    /// Starts a smart shutdown: the server refuses new sessions, and waits for the others to end.
    pub fn begin_shutdown(&self) {
        self.process.terminate();
    }

    /// Ends the server and its child processes at once, without a checkpoint, as in a crash.
    pub fn kill(&mut self) {
        if self.process.exit_status().is_none() {
            self.process.signal("QUIT");
            self.process.wait(TIMEOUT);
        }
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.kill();
    }
}

fn start_server(directory: &Path, port: u16) -> Process {
    let mut command = server_command("postgres", directory);
    command.args(["-D", "data", "-h", "127.0.0.1", "-p", &port.to_string(), "-k"]).arg(directory);
    // Without POSIX shared memory, a killed server leaves nothing in /dev/shm.
    for setting in ["fsync=off", "shared_buffers=8MB", "dynamic_shared_memory_type=mmap"] {
        command.args(["-c", setting]);
    }
    Process::start(&mut command, Some(directory))
}

/// Returns a temporary directory that the server's user owns.
fn directory() -> TempDir {
    let directory = TempDir::with_prefix("muster-postgres-").expect("a temporary directory");
    if fs::metadata(directory.path()).expect("it exists").uid() == 0 {
        chown(directory.path(), Some(NOBODY), Some(NOBODY)).expect("the owner is set");
    }
    directory
}

/// Returns a command that runs in `directory` as its owner.
fn server_command(name: &str, directory: &Path) -> Command {
    use std::os::unix::process::CommandExt;
    let owner = fs::metadata(directory).expect("it exists");
    let mut command = Command::new(program(name));
    command.current_dir(directory).uid(owner.uid()).gid(owner.gid());
    command
}

/// Locates a program of the newest installed version. Debian keeps them out of `PATH`.
fn program(name: &str) -> PathBuf {
    let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let programs = versions.map(|version| version.path().join("bin").join(name));
    programs.filter(|path| path.exists()).max().unwrap_or_else(|| name.into())
}
