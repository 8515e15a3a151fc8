//! Child processes that cannot outlive the tests.

use crate::secrets;
use crate::wait::{ensure, eventually};
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

/// Environment variable that sets a node's health check target allow-list, overriding its settings file.
pub const TARGETS: &str = "MUSTER_HEALTH__TARGETS";

/// Lines of each process's output that a failed test shows.
const LINES_ON_FAILURE: usize = 10;
const SUSPEND_DEADLINE: Duration = Duration::from_secs(60);

/// Restricts the health checks of any node that `command` starts to loopback. An existing [`TARGETS`] value
/// may narrow this further.
///
/// # Panics
/// If that value allows any other address.
#[track_caller]
pub fn keep_to_loopback(command: &mut Command) {
    let targets = command.get_envs().find(|(name, _)| *name == TARGETS).and_then(|(_, value)| value);
    let Some(targets) = targets else {
        command.env(TARGETS, "loopback");
        return;
    };
    let targets = targets.to_str().unwrap_or("any");
    let is_loopback = |part: &str| {
        part == "loopback" || ["!", "127.", "::1"].iter().any(|targets| part.starts_with(targets))
    };
    assert!(
        targets.split(',').map(str::trim).all(is_loopback),
        "a test node may only probe loopback targets, not {targets}"
    );
}

/// Everything a process has written so far.
#[derive(Clone, Debug, Default)]
pub struct ProcessLog(Arc<Mutex<String>>);

impl ProcessLog {
    /// The text so far.
    pub fn text(&self) -> String {
        self.0.lock().map(|text| text.clone()).unwrap_or_default()
    }

    /// The text from this byte on.
    pub fn since(&self, from: usize) -> String {
        self.0.lock().map(|text| text.get(from..).unwrap_or_default().to_owned()).unwrap_or_default()
    }

    /// Returns the first complete line that begins with `start`.
    pub fn line(&self, start: &str) -> Option<String> {
        let text = self.text();
        text.split_inclusive('\n')
            .find(|l| l.starts_with(start) && l.ends_with('\n'))
            .map(|l| l.trim_end().into())
    }

    fn follow(&self, source: impl Read + Send + 'static, scan_for_secrets: bool) -> JoinHandle<()> {
        let log = self.clone();
        std::thread::spawn(move || {
            let mut lines = BufReader::new(source);
            let mut line = Vec::new();
            while matches!(lines.read_until(b'\n', &mut line), Ok(n) if n > 0) {
                let line_as_text = String::from_utf8_lossy(&line);
                if scan_for_secrets {
                    secrets::exit_on_leak(&line_as_text);
                }
                if let Ok(mut text) = log.0.lock() {
                    text.push_str(&line_as_text);
                }
                line.clear();
            }
        })
    }
}

/// A child process and its output. It is killed on drop, and also if the test process exits without dropping
/// it (shared nodes live in statics).
#[derive(Debug)]
pub struct Process {
    child: Child,
    guard: Child,
    // The guard waits for EOF on this pipe, which the OS closes when the test process exits.
    _guard_pipe: Option<ChildStdin>,
    readers: Vec<JoinHandle<()>>,
    /// Combined stdout and stderr.
    pub log: ProcessLog,
}

impl Process {
    /// Starts the command. `scratch` is removed if the test process exits without dropping the result.
    ///
    /// # Panics
    /// If the program cannot be started.
    #[track_caller]
    pub fn start(command: &mut Command, scratch: Option<&Path>) -> Self {
        Self::start_reading(command, Stdio::null(), scratch)
    }

    /// Like [`Process::start`], with a piped stdin (see [`Process::input`]).
    ///
    /// # Panics
    /// If the program cannot be started.
    #[track_caller]
    pub fn start_with_input(command: &mut Command, scratch: &Path) -> Self {
        Self::start_reading(command, Stdio::piped(), Some(scratch))
    }

    /// Like [`Process::start`], but closes the read ends of stdout and stderr, so that writes fail.
    ///
    /// # Panics
    /// If the program cannot be started.
    #[track_caller]
    pub fn start_unread(command: &mut Command, scratch: Option<&Path>) -> Self {
        let mut child = spawn(command.stdout(Stdio::piped()).stderr(Stdio::piped()), Stdio::null());
        drop((child.stdout.take(), child.stderr.take()));
        Self::guarded(child, Vec::new(), ProcessLog::default(), scratch)
    }

    #[track_caller]
    fn start_reading(command: &mut Command, input: Stdio, scratch: Option<&Path>) -> Self {
        let log = ProcessLog::default();
        let is_muster = Path::new(command.get_program()).file_name().is_some_and(|name| name == "muster");
        let mut readers = Vec::new();
        let mut pipe = || {
            let (reader, writer) = std::io::pipe().expect("a pipe");
            readers.push(log.follow(reader, is_muster));
            writer
        };
        let stdout = pipe();
        // One pipe keeps a command's warnings and results in order. An SDK's threads would mix their lines in it.
        let stderr = if is_muster { stdout.try_clone().expect("a descriptor") } else { pipe() };
        let child = spawn(command.stdout(stdout).stderr(stderr), input);
        // The command would keep the pipes open.
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        Self::guarded(child, readers, log, scratch)
    }

    fn guarded(child: Child, readers: Vec<JoinHandle<()>>, log: ProcessLog, scratch: Option<&Path>) -> Self {
        let mut guard = guard(child.id(), scratch);
        let pipe = guard.stdin.take();
        Self { child, guard, _guard_pipe: pipe, readers, log }
    }

    /// Takes the process's stdin.
    pub fn input(&mut self) -> Option<ChildStdin> {
        self.child.stdin.take()
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends `SIGKILL` and waits for the process to exit.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Requests a graceful shutdown (`SIGTERM`).
    pub fn terminate(&self) {
        self.signal("TERM");
    }

    /// Sends a signal, such as `STOP`.
    ///
    /// # Panics
    /// When there is no such process.
    #[track_caller]
    pub fn signal(&self, name: &str) {
        let sent = Command::new("kill").args(["-s", name, &self.id().to_string()]).status();
        assert!(sent.is_ok_and(|s| s.success()), "kill -s {name} {}", self.id());
    }

    /// Sends `STOP`, and waits until it has taken effect. On a busy machine, threads run on for a while.
    ///
    /// # Panics
    /// On timeout.
    #[track_caller]
    pub fn suspend(&self) {
        self.signal("STOP");
        eventually(SUSPEND_DEADLINE, || {
            let threads = std::fs::read_dir(format!("/proc/{}/task", self.id()));
            let threads = threads.map_err(|error| error.to_string())?.flatten();
            let mut states = threads.flat_map(|thread| std::fs::read_to_string(thread.path().join("status")));
            states.try_for_each(|state| ensure(state.contains("State:\tT"), || state))
        });
    }

    /// Waits for the process to exit.
    ///
    /// # Panics
    /// On timeout.
    #[track_caller]
    pub fn wait(&mut self, deadline: Duration) -> ExitStatus {
        eventually(deadline, || match self.child.try_wait() {
            Ok(Some(status)) => Ok(status),
            other => Err(format!("still running: {other:?}; {}", self.log.text())),
        })
    }

    /// Waits for the process to exit and its pipes to close. Returns the exit status and all output.
    ///
    /// # Panics
    /// On timeout, which includes a descendant keeping the pipes open.
    #[track_caller]
    pub fn finish(&mut self, deadline: Duration) -> (ExitStatus, String) {
        let status = self.wait(deadline);
        let is_read = || self.readers.iter().all(JoinHandle::is_finished);
        eventually(deadline, || ensure(is_read(), || "its outputs are open".to_owned()));
        (status, self.log.text())
    }

    /// Returns the exit status, or `None` while the process is running.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok().flatten()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Kill the guard first: afterwards the process id may be reused.
        let _ = self.guard.kill();
        let _ = self.guard.wait();
        self.kill();
        #[allow(clippy::print_stderr, reason = "the test harness shows it with the failure")]
        if std::thread::panicking() {
            let log = self.log.text();
            let lines: Vec<&str> = log.lines().collect();
            let last = &lines[lines.len().saturating_sub(LINES_ON_FAILURE)..];
            eprintln!("last output of process {}:\n{}", self.id(), last.join("\n"));
        }
    }
}

#[track_caller]
fn spawn(command: &mut Command, input: Stdio) -> Child {
    keep_to_loopback(command);
    let child = command.stdin(input).spawn();
    assert!(child.is_ok(), "{command:?}: {child:?}");
    child.expect("just checked")
}

/// Spawns a shell that kills process `id` when the shell's stdin closes.
fn guard(id: u32, scratch: Option<&Path>) -> Child {
    let script = "cat >/dev/null; kill -9 \"$1\" 2>/dev/null; [ -z \"$2\" ] || rm -rf \"$2\"";
    Command::new("sh")
        .args(["-c", script, "sh", &id.to_string()])
        .arg(scratch.map(Path::to_path_buf).unwrap_or_default())
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .expect("a shell starts")
}

/// Runs a command to completion and returns its combined stdout and stderr.
///
/// # Panics
/// If it fails or times out.
#[track_caller]
pub fn run(command: &mut Command, deadline: Duration) -> String {
    let (status, output) = Process::start(command, None).finish(deadline);
    assert!(status.success(), "{command:?}: {status}: {output}");
    output
}

/// Limits the size of the files that a running process writes. `None` removes the limit.
///
/// # Panics
/// If `prlimit` fails.
#[track_caller]
pub fn limit_file_size(id: u32, bytes: Option<u64>) {
    let limit = bytes.map_or_else(|| "unlimited".to_owned(), |bytes| bytes.to_string());
    // Set only the soft limit, so that it can be raised again.
    let arguments = [format!("--pid={id}"), format!("--fsize={limit}:")];
    run(Command::new("prlimit").args(arguments), Duration::from_secs(10));
}

/// Returns the build directory of this test, such as `target/debug`.
///
/// # Panics
/// If the test binary is not in cargo's directory layout.
pub fn build_dir() -> PathBuf {
    let current_exe = std::env::current_exe().expect("this program has a path");
    // Test binaries are below `build`, other binaries directly in the build directory.
    let inner = current_exe.ancestors().take(5).find(|dir| dir.ends_with("build")).unwrap_or(&current_exe);
    inner.parent().expect("target/<profile>").to_path_buf()
}

/// Returns `target/tmp/muster`, which persists between runs.
///
/// # Panics
/// If it cannot be created.
pub fn cache_dir() -> PathBuf {
    let dir = build_dir().parent().expect("target/<profile>").join("tmp").join("muster");
    std::fs::create_dir_all(&dir).expect("target is writable");
    dir
}

/// Waits for a log line that begins with `start`.
///
/// # Panics
/// On timeout.
#[track_caller]
pub fn wait_for_line(log: &ProcessLog, start: &str, deadline: Duration) -> String {
    eventually(deadline, || log.line(start).ok_or_else(|| format!("no {start:?} in: {}", log.text())))
}

/// Waits until `path` exists.
///
/// # Panics
/// On timeout.
#[track_caller]
pub fn wait_for_file(path: &Path, deadline: Duration) {
    eventually(deadline, || ensure(path.exists(), || format!("no {}", path.display())));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the allow-list that a grandchild process inherits.
    fn inherited_targets(targets: Option<&str>) -> String {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("sh -c 'echo \"${TARGETS}\"'")]);
        command.envs(targets.map(|targets| (TARGETS, targets)));
        run(&mut command, Duration::from_secs(20)).trim().to_owned()
    }

    #[test]
    fn child_processes_are_restricted_to_loopback() {
        assert_eq!(inherited_targets(None), "loopback");
        assert_eq!(inherited_targets(Some("loopback, !127.0.0.1")), "loopback, !127.0.0.1");
        for wider in ["any", "loopback,10.0.0.1", "private", ""] {
            let refused = std::panic::catch_unwind(|| inherited_targets(Some(wider)));
            assert!(refused.is_err(), "{wider:?}");
        }
    }

    /// This crate and the benchmarks both restrict their nodes to loopback. Any new way of starting a node
    /// must be added here.
    #[test]
    fn every_node_launcher_restricts_targets_to_loopback() {
        let mut launchers = Vec::new();
        let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut dirs = vec![tests.to_path_buf()];
        while let Some(dir) = dirs.pop() {
            for entry in std::fs::read_dir(&dir).expect("a directory").filter_map(Result::ok) {
                let path = entry.path();
                if path.is_dir() {
                    dirs.push(path);
                } else if path.extension().is_some_and(|extension| extension == "rs") {
                    let text = std::fs::read_to_string(&path).expect("a source");
                    if text.contains(concat!("\"ser", "ve\"")) {
                        let name = path.strip_prefix(tests).expect("in here").display().to_string();
                        launchers.push((
                            name,
                            text.contains("keep_to_loopback") || text.contains("Process::start"),
                        ));
                    }
                }
            }
        }
        launchers.sort();
        // `distribution.rs` starts a plugin registry.
        let known = [
            "bench/src/node.rs",
            "src/node.rs",
            "tests/cli/distribution.rs",
            "tests/cli/packaging.rs",
            "tests/cluster/plugin_restarts.rs",
        ];
        assert_eq!(launchers, known.map(|name| (name.to_owned(), true)));
    }
}
