//! Real MariaDB servers from the Debian package, each with its own directory and loopback port. The system's
//! server is never used.

use crate::ports::free_port;
use crate::process::{Process, run};
use crate::wait::eventually;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

/// Timeout for server startup.
pub const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A running server.
#[derive(Debug)]
pub struct MariaDb {
    process: Process,
    directory: TempDir,
    id: u32,
    /// Its port on 127.0.0.1.
    pub port: u16,
}

/// Locates a MariaDB binary. Debian installs the server in a directory that may not be in `PATH`.
fn program(name: &str) -> PathBuf {
    let search_dirs = ["/usr/sbin", "/usr/bin", "/usr/local/bin"];
    let found = search_dirs.map(|dir| Path::new(dir).join(name)).into_iter().find(|path| path.exists());
    assert!(found.is_some(), "no {name}: install the package mariadb-server (tests/run does)");
    found.unwrap_or_default()
}

/// Returns `--user=root` when run as root, which the server otherwise refuses.
fn user_args() -> Vec<String> {
    let id = Command::new("id").arg("-u").output();
    let root = id.is_ok_and(|out| out.stdout.starts_with(b"0"));
    if root { vec!["--user=root".into()] } else { Vec::new() }
}

impl MariaDb {
    /// Starts an empty server with this id and extra options.
    ///
    /// # Panics
    /// If it fails to start.
    #[track_caller]
    pub fn start(id: u32, options: &[&str]) -> Self {
        let dir = TempDir::with_prefix("muster-maria-").expect("a temporary directory");
        let data = dir.path().join("data");
        std::fs::create_dir(dir.path().join("tmp")).expect("a temporary directory");
        run(
            Command::new(program("mariadb-install-db"))
                // Servers that share a directory delete each other's temporary tables.
                .env("TMPDIR", dir.path().join("tmp"))
                .args(["--no-defaults", "--auth-root-authentication-method=normal", "--skip-test-db"])
                .arg(format!("--datadir={}", data.display()))
                .args(user_args()),
            START_TIMEOUT,
        );
        let port = free_port();
        let process = launch(dir.path(), port, id, options);
        let server = Self { process, directory: dir, id, port };
        server.wait_ready();
        server
    }

    /// Starts a killed server again with its data, and with these extra options.
    #[track_caller]
    pub fn restart(&mut self, options: &[&str]) {
        self.process = launch(self.directory.path(), self.port, self.id, options);
        self.wait_ready();
    }

    fn wait_ready(&self) {
        eventually(START_TIMEOUT, || {
            self.try_query("select 1").map_err(|e| format!("{e}; {}", self.process.log.text()))
        });
    }

    /// The server's own log.
    pub fn log(&self) -> String {
        self.process.log.text()
    }

    /// Runs SQL as root over the server's socket.
    ///
    /// # Panics
    /// If the statement fails.
    #[track_caller]
    pub fn query(&self, sql: &str) -> String {
        let response = self.try_query(sql);
        assert!(response.is_ok(), "{sql}: {response:?}");
        response.unwrap_or_default()
    }

    /// Runs SQL as root over the server's socket.
    ///
    /// # Errors
    /// Returns the client's error output if the connection or the statement fails.
    pub fn try_query(&self, sql: &str) -> Result<String, String> {
        let socket = self.directory.path().join("socket");
        let output = Command::new(program("mariadb"))
            .args(["--no-defaults", "--user=root", "--batch", "--connect-timeout=5"])
            .arg(format!("--socket={}", socket.display()))
            .arg(format!("--execute={sql}"))
            .output()
            .map_err(|e| e.to_string())?;
        if output.status.success() {
            Ok(String::from_utf8_lossy(&output.stdout).into_owned())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    }

    /// Returns the single value that a query yields.
    #[track_caller]
    pub fn value(&self, sql: &str) -> String {
        self.query(sql).lines().nth(1).unwrap_or_default().to_owned()
    }

    /// Discards this server's binary log and replicates from the current position of `primary`. Both must
    /// have been set up alike.
    #[track_caller]
    pub fn reset_and_replicate_from(&self, primary: &MariaDb) {
        let position = primary.value("select @@gtid_binlog_pos");
        self.query("reset master");
        self.query(&format!("set global gtid_slave_pos='{position}'"));
        self.replicate_from(primary);
    }

    /// Starts GTID replication from `primary` and waits until both replication threads run.
    ///
    /// # Panics
    /// If replication does not start.
    #[track_caller]
    pub fn replicate_from(&self, primary: &MariaDb) {
        let port = primary.port;
        self.query("stop slave");
        self.query(&format!(
            "change master to master_host='127.0.0.1', master_port={port}, master_user='repl', \
             master_password='repl-pass', master_use_gtid=slave_pos, master_connect_retry=1"
        ));
        self.query("start slave");
        eventually(Duration::from_secs(30), || {
            let status = self.query("show slave status\\G");
            let is_running =
                ["Slave_IO_Running: Yes", "Slave_SQL_Running: Yes"].iter().all(|s| status.contains(s));
            if is_running { Ok(()) } else { Err(status) }
        });
    }

    /// Kills the server (`SIGKILL`).
    pub fn kill(&mut self) {
        self.process.kill();
    }
}

fn launch(dir: &Path, port: u16, id: u32, options: &[&str]) -> Process {
    let path = |name: &str| dir.join(name).display().to_string();
    let mut command = Command::new(program("mariadbd"));
    command
        .arg("--no-defaults")
        .args(user_args())
        .arg(format!("--datadir={}", path("data")))
        .arg(format!("--socket={}", path("socket")))
        .arg(format!("--pid-file={}", path("pid")))
        .arg(format!("--tmpdir={}", path("tmp")))
        .arg("--bind-address=127.0.0.1")
        .arg(format!("--port={port}"))
        .arg(format!("--server-id={id}"))
        .args(["--log-bin=binlog", "--gtid-strict-mode=1", "--skip-name-resolve"])
        .args(["--innodb-buffer-pool-size=32M", "--performance-schema=0"])
        .args(options);
    Process::start(&mut command, Some(dir))
}
