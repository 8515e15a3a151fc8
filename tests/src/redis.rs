//! Real Redis servers from the Debian package, each with its own directory and loopback port. The system's
//! server is never used.

use crate::ports::free_port;
use crate::process::Process;
use crate::wait::{ensure, eventually};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

/// The password of the default user.
pub const PASSWORD: &str = "Marked-Secret-redis";

const TIMEOUT: Duration = Duration::from_secs(60);

/// A running server that requires [`PASSWORD`].
#[derive(Debug)]
pub struct Redis {
    process: Process,
    _directory: TempDir,
    /// Its port on 127.0.0.1.
    pub port: u16,
}

impl Redis {
    /// Starts an empty primary.
    #[track_caller]
    pub fn primary() -> Self {
        Self::start(&[])
    }

    /// Starts an empty server with extra options.
    ///
    /// # Panics
    /// If it fails to start.
    #[track_caller]
    pub fn start(options: &[&str]) -> Self {
        Self::start_on(free_port(), options)
    }

    /// Starts a killed server again, as an empty primary.
    #[track_caller]
    pub fn restart(&mut self) {
        *self = Self::start_on(self.port, &[]);
    }

    #[track_caller]
    fn start_on(port: u16, options: &[&str]) -> Self {
        let directory = TempDir::with_prefix("muster-redis-").expect("a temporary directory");
        let mut command = Command::new("redis-server");
        command
            .current_dir(directory.path())
            .args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--save", ""])
            .args(["--requirepass", PASSWORD, "--masterauth", PASSWORD, "--repl-diskless-sync-delay", "0"])
            .args(options);
        let process = Process::start(&mut command, Some(directory.path()));
        let server = Self { process, _directory: directory, port };
        server.wait_for(&["PING"], "PONG");
        server
    }

    /// Starts a replica of this server and waits until it is in sync.
    #[track_caller]
    pub fn replica(&self) -> Self {
        let replica = Self::primary();
        replica.replicate_from(self);
        replica
    }

    /// Makes this server a replica of `primary` and waits until it is in sync.
    #[track_caller]
    pub fn replicate_from(&self, primary: &Self) {
        self.wait_for(&["REPLICAOF", "127.0.0.1", &primary.port.to_string()], "OK");
        self.wait_for(&["INFO", "replication"], "master_link_status:up");
    }

    /// Promotes a replica.
    #[track_caller]
    pub fn promote(&self) {
        assert_eq!(self.command(&["REPLICAOF", "NO", "ONE"]), "OK");
    }

    /// Waits until the reply to a command contains `expected`.
    #[track_caller]
    pub fn wait_for(&self, command: &[&str], expected: &str) {
        eventually(TIMEOUT, || {
            let reply = self.command(command);
            ensure(reply.contains(expected), || format!("{command:?}: {reply}; {}", self.process.log.text()))
        });
    }

    /// Runs a command and returns its reply, or the client's error.
    ///
    /// # Panics
    /// If `redis-cli` is not installed.
    pub fn command(&self, command: &[&str]) -> String {
        let output = Command::new("redis-cli")
            .env("REDISCLI_AUTH", PASSWORD)
            .args(["-h", "127.0.0.1", "-p", &self.port.to_string()])
            .args(command)
            .output()
            .expect("redis-cli is installed");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).trim().to_owned()
    }

    /// Kills the server (`SIGKILL`).
    pub fn kill(&mut self) {
        self.process.kill();
    }
}

/// A single Sentinel, which promotes a replica when its primary has been down for 3 s.
#[derive(Debug)]
pub struct Sentinel(Redis);

impl Sentinel {
    /// Starts to watch `primary`, and waits until its replica can be promoted.
    ///
    /// # Panics
    /// If it fails to start.
    #[track_caller]
    pub fn watch(primary: &Redis) -> Self {
        primary.wait_for(&["INFO", "replication"], "state=online");
        let directory = TempDir::with_prefix("muster-sentinel-").expect("a temporary directory");
        let port = free_port();
        let settings = format!(
            "bind 127.0.0.1\nport {port}\nrequirepass {PASSWORD}\n\
             sentinel monitor db 127.0.0.1 {} 1\nsentinel auth-pass db {PASSWORD}\n\
             sentinel down-after-milliseconds db 3000\nsentinel failover-timeout db 10000\n",
            primary.port
        );
        let file = directory.path().join("sentinel.conf");
        std::fs::write(&file, settings).expect("written");
        let mut command = Command::new("redis-server");
        command.current_dir(directory.path()).arg(file).arg("--sentinel");
        let process = Process::start(&mut command, Some(directory.path()));
        let sentinel = Redis { process, _directory: directory, port };
        sentinel.wait_for(&["SENTINEL", "REPLICAS", "db"], "master-link-status\nok");
        Self(sentinel)
    }

    /// Starts a failover although the primary is up.
    #[track_caller]
    pub fn force_failover(&self) {
        self.0.wait_for(&["SENTINEL", "FAILOVER", "db"], "OK");
    }
}
