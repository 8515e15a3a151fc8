//! `--watch`: builds and calls a plugin again whenever one of its files is saved.

use crate::build::build;
use crate::project;
use crate::run::PluginRunArgs;
use crate::sources::{self, SourceDigests};
use muster_command::{Failure, eprint_line, runtime};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Polling also works on shared folders, and with editors that replace a file.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

struct WatchedFiles {
    project: Option<PathBuf>,
    /// Files that need no build, such as a script.
    inputs: Vec<PathBuf>,
}

#[derive(PartialEq, Eq)]
struct WatchedDigests {
    sources: SourceDigests,
    inputs: Vec<Option<String>>,
}

/// Makes the call once, or with `--watch` until the process is interrupted.
pub(super) fn run(arguments: &PluginRunArgs, call: impl Fn() -> Result<u8, Failure>) -> Result<u8, Failure> {
    if !arguments.watch {
        return call();
    }
    let files = WatchedFiles::new(arguments)?;
    loop {
        let mut seen = files.read();
        let built = files.build_if_stale();
        seen.sources = seen.sources.seen_by_build(files.read().sources);
        if let Err(failure) = built.and_then(|()| call()) {
            eprint_line(&format!("muster: {failure}"));
        }
        eprint_line("Watching for changes. Press Ctrl-C to stop.\n");
        runtime()?.block_on(files.wait_for_change(&seen));
    }
}

impl WatchedFiles {
    fn new(arguments: &PluginRunArgs) -> Result<Self, Failure> {
        let plugin = Path::new(&arguments.call.plugin);
        let is_project = plugin.join(project::MANIFEST).is_file();
        let project = if is_project { Some(plugin.to_owned()) } else { project::root_of(plugin) };
        let mut inputs: Vec<_> = arguments.call.input_files().chain(&arguments.trace).cloned().collect();
        if project.is_none() && plugin.is_file() {
            inputs.extend([plugin.to_owned(), plugin.with_extension("toml")]);
        }
        if project.is_none() && !inputs.iter().any(|file| file.is_file()) {
            return Err(Failure::usage(
                "--watch found no file to watch; name a project directory, a component or --script FILE",
            ));
        }
        Ok(Self { project, inputs })
    }

    fn read(&self) -> WatchedDigests {
        WatchedDigests {
            sources: self.project.as_deref().map(SourceDigests::read).unwrap_or_default(),
            inputs: self.inputs.iter().map(|file| sources::digest(file)).collect(),
        }
    }

    fn build_if_stale(&self) -> Result<(), Failure> {
        let stale = self.project.as_deref().filter(|root| !sources::is_built(root));
        stale.map_or(Ok(()), |root| build(root).map(drop))
    }

    /// Waits until the files differ from `seen` and two polls agree, so that a save is complete.
    async fn wait_for_change(&self, seen: &WatchedDigests) {
        let mut previous = self.read();
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let current = self.read();
            if current != *seen && current == previous {
                return;
            }
            previous = current;
        }
    }
}
