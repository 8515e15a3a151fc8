//! A real node: the `muster` binary in a child process, with its own data directory and ports.

use crate::config::Config;
use crate::http::Http;
use crate::ports::free_port;
use crate::process::{Process, build_dir, cache_dir, limit_file_size, run};
use crate::wait::{eventually, pause};
use std::net::SocketAddr;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;
use tempfile::TempDir;

/// Timeout for startup. It includes compiling the plugins that the node needs.
pub const START_DEADLINE: Duration = Duration::from_secs(300);

/// Timeout for graceful shutdown.
pub const STOP_DEADLINE: Duration = Duration::from_secs(30);

/// A running node. Dereferences to the HTTP client that talks to it.
#[derive(Debug)]
pub struct Node {
    process: Process,
    http: Http,
    directory: TempDir,
    config: Config,
}

impl Deref for Node {
    type Target = Http;

    fn deref(&self) -> &Http {
        &self.http
    }
}

/// Returns the binary under test: `MUSTER_BIN`, or the one that `cargo build` put beside this test.
///
/// # Panics
/// When it has not been built.
pub fn binary() -> PathBuf {
    let path = std::env::var_os("MUSTER_BIN").map_or_else(|| build_dir().join("muster"), PathBuf::from);
    assert!(path.exists(), "{} does not exist; run `cargo build` first", path.display());
    path
}

impl Node {
    /// Starts a node with the Nacos defaults and an empty data directory.
    ///
    /// # Panics
    /// If it is not ready in time.
    #[track_caller]
    pub fn start() -> Self {
        Self::with(Config::new())
    }

    /// Starts a node with `config` and an empty data directory.
    ///
    /// # Panics
    /// If it is not ready in time.
    #[track_caller]
    pub fn with(config: Config) -> Self {
        Self::with_data(config, |_| ())
    }

    /// Starts a node after `prepare` has had the chance to create and fill its data directory (see
    /// [`copy_dir`]).
    ///
    /// # Panics
    /// If it is not ready in time.
    #[track_caller]
    pub fn with_data(config: Config, prepare: impl FnOnce(&Path)) -> Self {
        let dir = TempDir::with_prefix("muster-node-").expect("a temporary directory");
        let config = config.with_port(free_port);
        prepare(&dir.path().join("data"));
        let (process, http) = launch(&config, dir.path());
        Self { process, http, directory: dir, config }
    }

    /// Returns an HTTP client that can be moved to another thread.
    pub fn http(&self) -> Http {
        self.http
    }

    /// Returns the directory that holds the settings file and the data.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the data directory.
    pub fn data(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    /// Deletes the data directory, even while the node is running.
    ///
    /// # Panics
    /// If it cannot be deleted.
    pub fn delete_data(&self) {
        let data = self.data();
        // A running node may have just created another file.
        crate::eventually(Duration::from_secs(60), || match std::fs::remove_dir_all(&data) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.to_string()),
            _ => Ok(()),
        });
    }

    /// Copies the data directory. The node must be stopped or paused.
    ///
    /// # Panics
    /// If copying fails.
    pub fn copy_data(&self) -> TempDir {
        let to = TempDir::with_prefix("muster-copy-").expect("a temporary directory");
        copy_dir(&self.data(), to.path());
        to
    }

    /// Replaces the data directory with a copy of `data`. The node must be stopped.
    ///
    /// # Panics
    /// If deleting or copying fails.
    pub fn restore_data(&self, data: &Path) {
        self.delete_data();
        copy_dir(data, &self.data());
    }

    /// Limits the process's file size to the current size of the data file plus `headroom` bytes. `None`
    /// removes the limit.
    ///
    /// # Panics
    /// If `prlimit` fails.
    #[track_caller]
    pub fn limit_file_growth(&self, headroom: Option<u64>) {
        let current_size =
            std::fs::metadata(self.data().join("muster.redb")).expect("the durable data").len();
        limit_file_size(self.id(), headroom.map(|headroom| current_size + headroom));
    }

    /// The port of the HTTP listener.
    pub fn port(&self) -> u16 {
        self.http.addr.port()
    }

    /// Returns the gRPC address for 2.x and 3.x clients.
    ///
    /// # Panics
    /// If gRPC is disabled.
    #[track_caller]
    pub fn grpc(&self) -> SocketAddr {
        let line = self.process.log.line("muster ready ").expect("it is ready");
        let address = ready_field(&line, "grpc").and_then(|text| text.parse().ok());
        address.expect("a port for gRPC")
    }

    /// Returns a value from `/metrics`.
    ///
    /// # Panics
    /// If there is no such metric.
    #[track_caller]
    pub fn metric(&self, name: &str) -> f64 {
        let text = self.http.get("/metrics").body;
        let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok());
        line.unwrap_or_else(|| unreachable!("no {name} in {text}"))
    }

    /// Returns the resident set size in bytes.
    ///
    /// # Panics
    /// If the process has exited.
    #[track_caller]
    pub fn resident_bytes(&self) -> u64 {
        self.memory("VmRSS:")
    }

    /// Returns the peak growth of the resident set during `action`, in bytes.
    ///
    /// # Panics
    /// If the process has exited.
    pub fn peak_growth(&self, action: impl FnOnce()) -> u64 {
        // Resets the peak. Source: proc_pid_clear_refs(5).
        std::fs::write(format!("/proc/{}/clear_refs", self.id()), "5").expect("it runs");
        let before = self.resident_bytes();
        action();
        self.memory("VmHWM:").saturating_sub(before)
    }

    fn memory(&self, field: &str) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.id())).expect("it runs");
        let line = status.lines().find_map(|line| line.strip_prefix(field)).expect("a size");
        line.split_whitespace().next().and_then(|text| text.parse::<u64>().ok()).expect("a number") * 1024
    }

    /// Returns the node's stdout and stderr since its last start.
    pub fn log(&self) -> String {
        self.process.log.text()
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.process.id()
    }

    /// `kill -9`.
    pub fn kill(&mut self) {
        self.process.kill();
    }

    /// `SIGTERM`, without waiting.
    pub fn terminate(&self) {
        self.process.terminate();
    }

    /// Sends a signal, such as `HUP`.
    pub fn signal(&self, name: &str) {
        self.process.signal(name);
    }

    /// Suspends the process (`SIGSTOP`) while `action` runs.
    pub fn pause_while(&self, action: impl FnOnce()) {
        self.process.suspend();
        action();
        self.process.signal("CONT");
    }

    /// Waits for the process to exit.
    ///
    /// # Panics
    /// On timeout.
    #[track_caller]
    pub fn wait(&mut self) -> ExitStatus {
        self.process.wait(STOP_DEADLINE)
    }

    /// Stops the node gracefully.
    ///
    /// # Panics
    /// Unless it exits with code 0.
    #[track_caller]
    pub fn stop(&mut self) {
        self.terminate();
        let status = self.wait();
        assert_eq!(status.code(), Some(0), "{}", self.log());
    }

    /// Restarts the stopped node with the same data.
    ///
    /// # Panics
    /// If it is not ready in time.
    #[track_caller]
    pub fn start_again(&mut self) {
        let (process, http) = launch(&self.config, self.directory.path());
        self.process = process;
        self.http = http;
    }

    /// Like [`Node::start_again`], with new settings.
    #[track_caller]
    pub fn start_again_with(&mut self, config: Config) {
        let port = self.port();
        self.config = config.with_port(|| port);
        self.start_again();
    }
}

impl Node {
    /// Returns its settings.
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Rewrites the settings file without restarting or signalling the node.
    ///
    /// # Panics
    /// If the file cannot be written.
    pub fn write_settings(&mut self, config: Config) {
        let port = self.port();
        self.config = config.with_port(|| port);
        // The command is not run.
        let _ = command(&self.config, self.directory.path());
    }
}

/// Copies the contents of a directory, creating `to` if needed.
///
/// # Panics
/// If copying fails.
#[track_caller]
pub fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a directory");
    run(Command::new("cp").arg("-a").arg(from.join(".")).arg(to), Duration::from_secs(60));
}

/// Writes the settings file and returns the command that starts a node in the given directory.
///
/// # Panics
/// If the file cannot be written.
pub fn command(config: &Config, dir: &Path) -> Command {
    let data = dir.join("data");
    let file = dir.join("muster.toml");
    std::fs::write(&file, config.render(&data, &cache_dir().join("plugin-cache"))).expect("settings written");
    let mut command = Command::new(config.program().map_or_else(binary, Path::to_owned));
    command.arg("serve").arg("--config").arg(&file).envs(config.environment());
    command
}

fn launch(config: &Config, dir: &Path) -> (Process, Http) {
    let mut process = Process::start(&mut command(config, dir), Some(dir));
    let log = process.log.clone();
    let line = eventually(START_DEADLINE, || {
        if let Some(status) = process.exit_status() {
            // Let the output readers catch up before the log is quoted.
            pause(Duration::from_millis(100));
            assert_eq!(None, Some(status), "the node exited: {}", log.text());
        }
        log.line("muster ready ").ok_or_else(|| format!("not ready: {}", log.text()))
    });
    let addr = ready_field(&line, "http").and_then(|text| text.parse().ok());
    assert!(addr.is_some(), "no http= in {line:?}");
    let addr: SocketAddr = addr.expect("just checked");
    (process, Http { addr })
}

/// One `key=value` of the ready line.
pub fn ready_field(line: &str, key: &str) -> Option<String> {
    line.split_whitespace().find_map(|word| word.strip_prefix(key)?.strip_prefix('=').map(str::to_owned))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ready_line_fields_are_parsed_by_key() {
        let line = "muster ready http=127.0.0.1:8848 udp=127.0.0.1:1";
        assert_eq!(ready_field(line, "http").as_deref(), Some("127.0.0.1:8848"));
        assert_eq!(ready_field(line, "tcp"), None);
    }
}
