//! Runs the commands on a Markdown page as a reader would type them.
//!
//! A line `<!-- test: SETUP -->` starts a session. The `sh` blocks that follow run as one bash script in a
//! temporary directory, so they share variables and background jobs. Blocks that cannot run here use the
//! fence language `shell`. The setup is one of:
//! - `empty`: nothing is started
//! - `node`: a new standalone node
//! - `cluster`: a running copy of `examples/three-nodes` as the working directory
//!
//! The ports that the pages name are replaced by free ones, so sessions run in parallel and reach only their
//! own servers.

use muster_tests::Node;
use muster_tests::node::binary;
use muster_tests::ports::free_port;
use muster_tests::process::{Process, cache_dir, run};
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// Time limit of a session. Pages poll without a limit of their own.
const DEADLINE: Duration = Duration::from_secs(240);

/// The HTTP port of the default node.
const DEFAULT_PORT: u16 = 8848;
/// Ports of further members and of health-check targets.
const OTHER_PORTS: [u16; 5] = [8858, 8868, 8878, 8888, 18080];

const START_CLUSTER: &str = "\
mkdir data
head -c 32 /dev/urandom | base64 > data/secret
for node in 1 2 3; do ./run $node > data/$node.log 2>&1 & done
for port in 8848 8858 8868; do
  until curl -fs http://127.0.0.1:$port/nacos/actuator/health/readiness; do sleep 0.5; done
done
until muster status; do sleep 0.5; done
";

/// Kills the script's background jobs, and prints the members' logs after a failure.
const CLEAN_UP: &str = "\
trap 'status=$?; set +ex; kill -9 $(jobs -p) 2> /dev/null; [ $status = 0 ] || tail -n 30 data/*.log 2> /dev/null; exit $status' EXIT
trap 'exit 124' TERM
";

/// A fenced code block.
pub(crate) struct Block {
    /// The number of the session and its setup, unless the block precedes all sessions.
    pub(crate) session: Option<(usize, String)>,
    pub(crate) language: String,
    pub(crate) text: String,
}

/// Returns the root of the repository.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").canonicalize().expect("the repository")
}

/// Returns the code blocks of a page, in order.
pub(crate) fn blocks(page: &Path) -> Vec<Block> {
    let text = std::fs::read_to_string(page).expect("the page is readable");
    let (mut blocks, mut session) = (Vec::new(), None);
    let mut lines = text.lines().enumerate();
    while let Some((number, line)) = lines.next() {
        if let Some(setup) = line.strip_prefix("<!-- test: ").and_then(|rest| rest.strip_suffix(" -->")) {
            session = Some((number, setup.to_owned()));
        } else if let Some(language) = line.strip_prefix("```") {
            let body = lines.by_ref().map(|(_, line)| line).take_while(|line| *line != "```");
            let text = body.flat_map(|line| [line, "\n"]).collect();
            blocks.push(Block { session: session.clone(), language: language.to_owned(), text });
        }
    }
    blocks
}

/// Runs every session of a page, given relative to the repository, and panics if a command fails.
pub(crate) fn run_page(page: &str) {
    let mut blocks = blocks(&root().join(page));
    blocks.retain(|block| block.language == "sh" && block.session.is_some());
    assert!(!blocks.is_empty(), "{page} has no commands to run");
    for session in blocks.chunk_by(|a, b| a.session == b.session) {
        let (_, setup) = session[0].session.as_ref().expect("retained above");
        run_session(page, setup, &session.iter().map(|block| block.text.as_str()).collect::<String>());
    }
}

fn run_session(page: &str, setup: &str, commands: &str) {
    assert!(["empty", "node", "cluster"].contains(&setup), "{page}: unknown setup {setup:?}");
    let directory = tempfile::tempdir().expect("a temporary directory");
    let node = (setup == "node").then(Node::start);
    let ports = PortMap::new(node.as_ref().map_or_else(free_port, Node::port));
    let prelude = if setup == "cluster" {
        copy_three_nodes(directory.path(), &ports);
        START_CLUSTER
    } else {
        ""
    };
    let script = ports.apply(&format!("{CLEAN_UP}{prelude}set -x\n{commands}"));
    let binary = binary();
    let bin = binary.parent().expect("a directory").display();
    let mut command = Command::new("timeout");
    command
        .arg(DEADLINE.as_secs().to_string())
        .args(["bash", "-euo", "pipefail", "-c", &format!("PATH=\"{bin}:$PATH\"\n{script}")])
        .current_dir(directory.path())
        .env("MUSTER", &binary)
        .env("MUSTER_SERVER", ports.apply("http://127.0.0.1:8848/nacos"))
        .env("MUSTER_PLUGINS__CACHE_DIR", cache_dir().join("plugin-cache"))
        .env("XDG_CONFIG_HOME", directory.path())
        .env_remove("MUSTER_TOKEN");
    let (status, output) = Process::start(&mut command, None).finish(DEADLINE + Duration::from_secs(30));
    assert!(status.success(), "{page}: {status}\n{output}");
}

fn copy_three_nodes(to: &Path, ports: &PortMap) {
    let example = root().join("examples/three-nodes");
    // Copied by a child process: if this one had the script open for writing, a concurrent fork would make it unexecutable.
    run(Command::new("cp").arg(example.join("run")).arg(to), DEADLINE);
    for file in ["cluster.conf", "node-1.toml", "node-2.toml", "node-3.toml"] {
        let text = std::fs::read_to_string(example.join(file)).expect("the example is readable");
        std::fs::write(to.join(file), ports.apply(&text)).expect("the copy is writable");
    }
}

/// Maps the ports on a page to those of one session.
struct PortMap(HashMap<String, String>);

impl PortMap {
    fn new(default_port: u16) -> Self {
        let pairs =
            OTHER_PORTS.map(|port| (port, free_port())).into_iter().chain([(DEFAULT_PORT, default_port)]);
        // A member's Raft address has its HTTP port minus 1000.
        let pairs = pairs.flat_map(|(page, real)| [(page, real), (page - 1000, real - 1000)]);
        Self(pairs.map(|(page, real)| (page.to_string(), real.to_string())).collect())
    }

    fn apply(&self, text: &str) -> String {
        let mut result = String::new();
        for piece in text.split_inclusive(|c: char| !c.is_ascii_digit()) {
            let number = piece.trim_end_matches(|c: char| !c.is_ascii_digit());
            result.push_str(self.0.get(number).map_or(number, String::as_str));
            result.push_str(&piece[number.len()..]);
        }
        result
    }
}
