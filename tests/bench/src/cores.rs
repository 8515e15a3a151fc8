//! CPU affinity: servers run on one core and the load generator on the others.

use anyhow::Context;
use std::path::Path;
use std::process::{Command, Stdio};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Cores {
    server: usize,
}

impl Cores {
    /// Reserves one core for servers and moves this thread, and the threads that it starts later, to the others.
    /// On a machine with a single core they share it.
    pub(crate) fn split() -> anyhow::Result<Self> {
        let allowed = allowed()?;
        let (&server, others) = allowed.split_first().context("this thread has no core")?;
        if !others.is_empty() {
            pin_thread(others)?;
        }
        Ok(Self { server })
    }

    /// Returns a command that runs `program` on the servers' core, with an empty environment.
    pub(crate) fn command(self, program: &Path) -> Command {
        let mut command = Command::new("taskset");
        command.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
        command.args(["--cpu-list", &self.server.to_string()]).arg(program);
        command
    }
}

fn pin_thread(cores: &[usize]) -> anyhow::Result<()> {
    let list = cores.iter().map(usize::to_string).collect::<Vec<_>>().join(",");
    let thread = std::fs::read_link("/proc/thread-self")?;
    let thread = thread.file_name().context("this thread has no id")?;
    let mut command = Command::new("taskset");
    command.args(["--cpu-list", "--pid", &list]).arg(thread).stdout(Stdio::null());
    let status = command.status().context("cannot run taskset; install util-linux")?;
    anyhow::ensure!(status.success(), "taskset cannot pin this thread to cores {list}");
    Ok(())
}

/// Returns the cores that this thread may run on.
fn allowed() -> anyhow::Result<Vec<usize>> {
    let status = std::fs::read_to_string("/proc/thread-self/status")?;
    let list = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed_list:"));
    parse_list(list.context("the kernel does not report CPU affinity")?.trim())
}

/// Parses a list such as `0-2,5`.
fn parse_list(list: &str) -> anyhow::Result<Vec<usize>> {
    let mut cores = Vec::new();
    for part in list.split(',') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        cores.extend(first.parse::<usize>()?..=last.parse()?);
    }
    Ok(cores)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_lists_are_parsed() {
        assert_eq!(parse_list("0-2,5").unwrap(), [0, 1, 2, 5]);
        assert_eq!(parse_list("7").unwrap(), [7]);
        assert!(parse_list("").is_err());
    }

    #[test]
    fn servers_get_a_core_of_their_own() {
        let all = allowed().unwrap();
        let output = Cores::split().unwrap().command(Path::new("cat")).arg("/proc/self/status").output();
        let status = String::from_utf8(output.unwrap().stdout).unwrap();
        assert!(status.contains(&format!("Cpus_allowed_list:\t{}\n", all[0])), "{status}");
        assert_eq!(allowed().unwrap(), if all.len() > 1 { &all[1..] } else { &all[..] });
    }
}
