//! Calls the functions of a server's script in `tests/states`.

use crate::fixture::{PROBE_PASSWORD, tls_files};
use muster_tests::eventually;
use muster_tests::process::{Process, build_dir, run};
use muster_tests::tls::{issue, issue_expiring};
use std::fs;
use std::io::Write;
use std::process::{ChildStdin, Command};
use std::time::Duration;
use tempfile::TempDir;

const CALL_TIMEOUT: Duration = Duration::from_secs(300);
const LINES_ON_FAILURE: usize = 15;
/// The directory with a file system that is small enough to fill.
const SMALL_DISK: &str = "disk";

/// A shell with a process namespace of its own, so that all servers end with it, even frozen ones.
pub(super) struct Control {
    shell: Process,
    input: ChildStdin,
    directory: TempDir,
}

impl Control {
    pub(super) fn new(server: &str) -> Self {
        let directory = TempDir::with_prefix("muster-states-").expect("a temporary directory");
        let issuer = &tls_files().issuer;
        fs::write(directory.path().join("ca.pem"), issuer.pem()).expect("written");
        let certificates =
            [("valid.pem", issue(issuer)), ("expired.pem", issue_expiring(issuer, Duration::ZERO))];
        for (name, (certificate, key)) in certificates {
            fs::write(directory.path().join(name), certificate.pem() + &key.serialize_pem())
                .expect("written");
        }
        let disk = directory.path().join(SMALL_DISK);
        fs::create_dir(&disk).expect("created");
        run(Command::new("mount").args(["-t", "tmpfs", "-o", "size=128m", "tmpfs"]).arg(disk), CALL_TIMEOUT);
        let mut command = Command::new("unshare");
        command
            // Several servers refuse to run as root.
            .args(["--map-user=65534", "--map-group=65534", "--ipc", "--pid", "--mount-proc", "--kill-child"])
            .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/states/control"))
            .arg(server.replace('_', "-"))
            .env("PASSWORD", PROBE_PASSWORD)
            .env("TARGET", build_dir().parent().expect("the target directory"))
            .current_dir(directory.path());
        let mut shell = Process::start_with_input(&mut command, directory.path());
        Self { input: shell.input().expect("a pipe"), shell, directory }
    }

    /// Calls a function, and returns whether it succeeded, with its output.
    pub(super) fn try_call(&self, call: &str) -> (bool, String) {
        let start = self.shell.log.text().len();
        writeln!(&self.input, "{call}").expect("the shell runs");
        eventually(CALL_TIMEOUT, || {
            let text = self.shell.log.since(start);
            let (output, status) = text.rsplit_once("\nexit ").ok_or_else(|| format!("{call}: {text}"))?;
            // A missing function or program must not pass for a client that fails.
            assert_ne!(status.trim(), "127", "{call}: {output}");
            Ok((status.trim() == "0", output.trim().to_owned()))
        })
    }

    /// Calls a function that must succeed, and returns its output.
    pub(super) fn call(&self, call: &str) -> String {
        let (succeeded, output) = self.try_call(call);
        assert!(succeeded, "{call}: {output}");
        output
    }
}

impl Drop for Control {
    fn drop(&mut self) {
        // A mount point cannot be removed with the directory.
        run(Command::new("umount").arg("--lazy").arg(self.directory.path().join(SMALL_DISK)), CALL_TIMEOUT);
        if !std::thread::panicking() {
            return;
        }
        let files =
            fs::read_dir(self.directory.path()).into_iter().flatten().flatten().map(|file| file.path());
        for path in files.filter(|path| path.extension().is_some_and(|extension| extension == "log")) {
            let log = fs::read_to_string(&path).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            eprintln!(
                "{}:\n{}",
                path.display(),
                lines[lines.len().saturating_sub(LINES_ON_FAILURE)..].join("\n")
            );
        }
    }
}
