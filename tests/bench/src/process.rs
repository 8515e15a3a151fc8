//! Child processes and their resource usage.

use anyhow::Context;
use rustix::process::{
    Pid, Resource, Rlimit, Signal, WaitId, WaitIdOptions, getrlimit, kill_process, setrlimit, waitid,
};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ffi::OsString;
use std::fs;
use std::io::{self, BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The time for which a throttled process runs before each pause.
const THROTTLE_QUOTA: Duration = Duration::from_millis(10);

/// A child process that is killed when dropped.
#[derive(Debug)]
pub(crate) struct Process(Child);

impl Process {
    pub(crate) fn spawn(command: &mut Command) -> anyhow::Result<Self> {
        command.spawn().map(Self).with_context(|| format!("cannot start {command:?}"))
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.id()
    }

    /// Fails if the process has exited.
    pub(crate) fn ensure_running(&mut self) -> anyhow::Result<()> {
        self.0.try_wait()?.map_or(Ok(()), |status| Err(anyhow::anyhow!("the process exited with {status}")))
    }

    pub(crate) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        Ok(kill_process(Pid::from_child(&self.0), signal)?)
    }

    /// Lets the process run briefly, stops it for the time that `pause` returns for that run, and repeats.
    /// A cgroup does the same, but needs privileges. If this is cancelled, the process may stay stopped.
    pub(crate) async fn throttle(
        &self,
        pause: impl Fn(Duration) -> anyhow::Result<Duration>,
    ) -> anyhow::Result<Infallible> {
        loop {
            let start = Instant::now();
            sleep(THROTTLE_QUOTA).await;
            self.signal(Signal::STOP)?;
            sleep(pause(start.elapsed())?).await;
            self.signal(Signal::CONT)?;
        }
    }

    /// Returns whether the process has mapped a shared library with this file name.
    pub(crate) fn has_loaded(&self, library: &str) -> anyhow::Result<bool> {
        Ok(fs::read_to_string(format!("/proc/{}/maps", self.id()))?.contains(library))
    }

    /// Shuts the process down gracefully.
    pub(crate) fn terminate(mut self) -> anyhow::Result<()> {
        self.signal(Signal::TERM)?;
        self.0.wait()?;
        Ok(())
    }

    /// Waits for the end of the process, and returns its status and its CPU time.
    pub(crate) fn finish(mut self) -> anyhow::Result<(ExitStatus, Duration)> {
        waitid(WaitId::Pid(Pid::from_child(&self.0)), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT)?;
        // Only the first thread still has its exact time.
        let exact = Duration::from_nanos(CpuTime::now(self.id())?.threads.values().sum());
        let cpu = exact.max(self.cpu_time()?);
        Ok((self.0.wait()?, cpu))
    }

    /// Returns the CPU time since the start, including that of threads that have exited, in clock ticks' precision.
    pub(crate) fn cpu_time(&self) -> anyhow::Result<Duration> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.id()))?;
        let (_, fields) = stat.rsplit_once(')').context("cannot parse stat")?;
        // `utime` and `stime`. Source: proc_pid_stat(5).
        let ticks =
            fields.split_whitespace().skip(11).take(2).map(str::parse::<u64>).sum::<Result<u64, _>>()?;
        Ok(Duration::from_millis(ticks * 1_000 / rustix::param::clock_ticks_per_second()))
    }

    /// Returns the anonymous resident memory (`RssAnon`) in bytes.
    pub(crate) fn heap(&self) -> anyhow::Result<u64> {
        self.memory("RssAnon:")
    }

    /// Returns the highest resident memory so far (`VmHWM`) in bytes, which includes the program's pages.
    pub(crate) fn peak_memory(&self) -> anyhow::Result<u64> {
        self.memory("VmHWM:")
    }

    fn memory(&self, name: &str) -> anyhow::Result<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.id()))?;
        let field =
            status.lines().find_map(|line| line.strip_prefix(name)).with_context(|| format!("no {name}"))?;
        Ok(field.trim().trim_end_matches(" kB").parse::<u64>()? * 1024)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Errors mean that it has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A running server.
#[derive(Debug)]
pub(crate) struct Server {
    /// Its name in the table.
    pub(crate) name: &'static str,
    pub(crate) process: Process,
    pub(crate) http: SocketAddr,
    /// The same as `http` for a server with one port.
    pub(crate) grpc: SocketAddr,
    pub(crate) dns: Option<SocketAddr>,
}

impl Server {
    /// Starts a process and waits for a line with `ready` and `http=ADDRESS` on its standard output.
    pub(crate) fn start(name: &'static str, command: &mut Command) -> anyhow::Result<Self> {
        let mut process = Process::spawn(command.stdin(Stdio::piped()).stdout(Stdio::piped()))?;
        let ready = BufReader::new(process.0.stdout.as_mut().context("no standard output")?)
            .lines()
            .map_while(Result::ok)
            .find(|line| line.contains("ready ") && line.contains("http="))
            .with_context(|| format!("{command:?} exited before it was ready"))?;
        let field = |key| ready.split_whitespace().find_map(|word| word.strip_prefix(key));
        let http = field("http=").with_context(|| format!("no address in {ready:?}"))?.parse()?;
        let grpc = field("grpc=").map_or(Ok(http), str::parse)?;
        Ok(Self { name, process, http, grpc, dns: field("dns=").map(str::parse).transpose()? })
    }
}

/// Prints the line that [`Server::start`] waits for.
pub(crate) fn announce(address: SocketAddr) -> io::Result<()> {
    writeln!(io::stdout(), "ready http={address}")
}

/// Waits until standard input closes, which it does when the parent process exits.
pub(crate) async fn stdin_closed() {
    let (sender, closed) = tokio::sync::oneshot::channel::<()>();
    std::thread::spawn(move || {
        // A read error counts as closed.
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        drop(sender);
    });
    // The sender is only ever dropped.
    let _ = closed.await;
}

/// CPU time of a process in nanoseconds, per thread, because a thread that exits takes its counter with it.
#[derive(Debug)]
pub(crate) struct CpuTime {
    pid: u32,
    threads: BTreeMap<OsString, u64>,
}

impl CpuTime {
    pub(crate) fn now(pid: u32) -> anyhow::Result<Self> {
        let mut threads = BTreeMap::new();
        for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
            let thread = thread?;
            // The thread may have exited since it was listed.
            let Ok(text) = fs::read_to_string(thread.path().join("schedstat")) else { continue };
            let nanoseconds = text.split_whitespace().next().and_then(|field| field.parse().ok());
            threads.insert(thread.file_name(), nanoseconds.context("cannot parse schedstat")?);
        }
        anyhow::ensure!(
            !threads.is_empty(),
            "no schedstat for process {pid}; the kernel needs CONFIG_SCHED_INFO"
        );
        Ok(Self { pid, threads })
    }

    /// Returns the CPU time that the process has used since this reading.
    pub(crate) fn elapsed(&self) -> anyhow::Result<Duration> {
        let threads = Self::now(self.pid)?.threads.into_iter();
        let used = threads.map(|(id, now)| now.saturating_sub(self.threads.get(&id).copied().unwrap_or(0)));
        Ok(Duration::from_nanos(used.sum()))
    }
}

/// Raises the open file limit of this process and its children to the hard limit, and returns it.
pub(crate) fn raise_open_file_limit() -> anyhow::Result<usize> {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;
    Ok(maximum.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX))
}

/// Runs a command and returns its standard output, trimmed.
pub(crate) fn output(command: &mut Command) -> anyhow::Result<String> {
    let output = command.output().with_context(|| format!("cannot run {command:?}"))?;
    anyhow::ensure!(
        output.status.success(),
        "{command:?} failed: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Returns the version that a program prints.
pub(crate) fn version(binary: &Path) -> anyhow::Result<String> {
    let text = output(Command::new(binary).arg("--version"))?;
    let version = text.lines().next().and_then(|line| line.split_whitespace().last());
    Ok(version.with_context(|| format!("{} prints no version", binary.display()))?.to_owned())
}

/// Returns the absolute path of a binary that the user named.
pub(crate) fn locate(binary: &Path) -> anyhow::Result<PathBuf> {
    binary
        .canonicalize()
        .with_context(|| format!("cannot find {}; give the path of the binary", binary.display()))
}

/// Returns the Cargo target directory that contains this program.
pub(crate) fn target_dir() -> anyhow::Result<PathBuf> {
    let current_exe = std::env::current_exe()?;
    Ok(current_exe.ancestors().nth(2).context("this program is not in a target directory")?.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_time_advances_while_the_process_runs() {
        let start = CpuTime::now(std::process::id()).unwrap();
        assert!((0..1_000_000).any(|_| !start.elapsed().unwrap().is_zero()));
        assert!(CpuTime::now(u32::MAX).is_err());
    }

    #[test]
    fn a_server_that_exits_before_it_is_ready_is_an_error() {
        let error = Server::start("echo", Command::new("echo").arg("hello")).unwrap_err().to_string();
        assert!(error.contains("before it was ready"), "{error}");
    }
}
