//! Runs one session of a page: starts its servers, prepares it with `setups.sh`, and runs its commands.

use super::output::Comparison;
use super::{blocks, root, toolchain};
use muster_tests::Node;
use muster_tests::nacos::{self, MockNacos, NACOS_3};
use muster_tests::node::binary;
use muster_tests::ports::free_port;
use muster_tests::postgres::{self, Postgres};
use muster_tests::process::{Process, build_dir, cache_dir};
use muster_tests::production::Deployment;
use muster_tests::tls::TlsFiles;
use std::any::Any;
use std::collections::HashMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// The scripts in this directory that precede each session's commands.
const PRELUDE: [&str; 2] = ["setups.sh", "machines.sh"];

/// Time limit of a session. Pages poll without a limit of their own.
const DEADLINE: Duration = Duration::from_secs(240);

/// The ports that the pages name: of nodes, of the DNS interface, and of other servers.
const PORTS: [u16; 12] = [8848, 8858, 8868, 8878, 8888, 8600, 2181, 5432, 5433, 15000, 18080, 18081];

/// The `sh` blocks that follow a marker.
pub(crate) struct Session {
    pub(crate) page: String,
    /// The steps that prepare it, separated by spaces.
    pub(crate) setup: String,
    pub(crate) steps: Vec<Step>,
    pub(crate) comparison: Comparison,
}

/// One block of commands.
pub(crate) struct Step {
    pub(crate) commands: String,
    /// The output that the page shows for them.
    pub(crate) shown: Option<String>,
}

impl Session {
    /// Returns `false` for the sessions that the test programs of these names run.
    pub(crate) fn is_self_contained(&self) -> bool {
        !["production", "tutorial"].contains(&self.setup.as_str())
    }

    /// Runs the session in a temporary directory, and returns its output.
    /// Panics if a command fails, or does not print what the page shows.
    pub(crate) fn run(&self) -> String {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let mut ports = PortMap::new();
        let _servers: Vec<_> = self
            .setup
            .split(' ')
            .filter_map(|step| start_server(step, directory.path(), &mut ports))
            .collect();
        self.write_examples(directory.path(), &ports);
        if self.setup == "cluster" {
            copy_three_nodes(directory.path(), &ports);
        }
        if self.setup == "sites" {
            copy_two_sites(&directory.path().join("example"), &ports);
        }
        self.run_script(directory.path(), |text| ports.apply(text))
    }

    /// Like [`Session::run`], in the directory of a running deployment. No login of another session is kept.
    pub(crate) fn run_on(&self, deployment: &Deployment) -> String {
        self.run_script(&deployment.path(""), |text| deployment.localize(text))
    }

    /// Writes the page's first block of each language to `page/LANGUAGE`, for the setup.
    fn write_examples(&self, directory: &Path, ports: &PortMap) {
        fs::create_dir(directory.join("page")).expect("created");
        for block in blocks(&self.page).iter().rev() {
            fs::write(directory.join("page").join(&block.language), ports.apply(&block.text))
                .expect("written");
        }
    }

    fn script(&self) -> String {
        let setup: String = self.setup.split(' ').flat_map(|step| ["setup_", step, "\n"]).collect();
        let directory = root().join("tests/tests/pages");
        let prelude =
            PRELUDE.map(|name| fs::read_to_string(directory.join(name)).expect("a script")).concat();
        let step = |(index, Step { commands, shown }): (usize, &Step)| match shown {
            // Not a subshell, because later steps use its variables and jobs.
            Some(_) => {
                let file = format!("\"$PRINTED/{index}.log\"");
                format!("set +x\n{{\n{commands}}} > {file} 2>&1\ncat {file}\nset -x\n")
            }
            None => commands.clone(),
        };
        let commands: String = self.steps.iter().enumerate().map(step).collect();
        format!("{prelude}\n{setup}set -x\n{}", self.confine(&commands))
    }

    /// Panics unless the steps have printed what the page shows. `printed` has a file for each such step.
    fn assert_output_is_shown(&self, printed: &Path, localize: impl Fn(&str) -> String) {
        let mut faults = Vec::new();
        for (index, Step { commands, shown }) in self.steps.iter().enumerate() {
            let Some(shown) = shown else { continue };
            // The session has moved this directory.
            let shown = localize(shown).replace("/var/", "…/var/");
            let printed = fs::read_to_string(printed.join(format!("{index}.log"))).expect("the step has run");
            let differences = self.comparison.differences(&shown, &printed).join("\n");
            if !differences.is_empty() {
                faults
                    .push(format!("commands:\n{commands}printed:\n{printed}\ndifferences:\n{differences}\n"));
            }
        }
        assert!(faults.is_empty(), "{} shows other output\n{}", self.page, faults.join("\n"));
    }

    /// Moves the system's directories below the working directory, and the machines' addresses to loopback.
    fn confine(&self, text: &str) -> String {
        // Unlike `$PWD`, this form also works in single quotes and in settings files.
        let text = text.replace("/etc/", "/proc/self/cwd/etc/").replace("/var/", "/proc/self/cwd/var/");
        if !self.setup.contains("machine") {
            return text;
        }
        text.replace("10.0.0.", "127.0.0.").replace("muster init --member", "init_remote_members")
    }

    #[allow(clippy::print_stdout, reason = "the test runner captures it")]
    fn run_script(&self, directory: &Path, localize: impl Fn(&str) -> String) -> String {
        let printed = tempfile::tempdir().expect("a temporary directory");
        let logins = tempfile::tempdir().expect("a temporary directory");
        let mut command = Command::new("timeout");
        command
            .arg(DEADLINE.as_secs().to_string())
            .args(["bash", "-euo", "pipefail", "-c", &localize(&self.script())])
            .current_dir(directory)
            .env("REPOSITORY", root())
            .env("PRINTED", printed.path())
            .env("MUSTER", binary())
            .env("MUSTER_PLUGINS__CACHE_DIR", cache_dir().join("plugin-cache"))
            .env("MUSTER_TOOLCHAINS", build_dir().with_file_name("probes").join("toolchains"))
            .env("RUSTUP_TOOLCHAIN", toolchain())
            .env("XDG_CONFIG_HOME", logins.path())
            .env_remove("CARGO_TARGET_DIR")
            .env_remove("MUSTER_TOKEN");
        let (status, output) = Process::start(&mut command, None).finish(DEADLINE + Duration::from_secs(30));
        assert!(status.success(), "{} ({}): {status}\n{output}", self.page, self.setup);
        self.assert_output_is_shown(printed.path(), localize);
        // With `--nocapture`, an author sees what the page's commands print.
        println!("{output}");
        output
    }
}

/// Starts what a step needs from the tests' library, and writes its credentials into `directory`.
fn start_server(step: &str, directory: &Path, ports: &mut PortMap) -> Option<Box<dyn Any>> {
    let write = |name: &str, text: &str| fs::write(directory.join(name), text).expect("written");
    match step {
        "node" => {
            let node = Node::start();
            ports.set(8848, node.port());
            Some(Box::new(node))
        }
        "nacos" => {
            let (mock, backend) = (MockNacos::start(NACOS_3), Node::start());
            backend
                .post("/nacos/v1/cs/configs?group=DEFAULT_GROUP&dataId=orders.yaml&content=port:+8080")
                .is(200, "true");
            backend.post("/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.5&port=8080&ephemeral=false").ok();
            mock.forward_to(backend.http());
            let user = format!(r#"{{"username":"shop","password":"{}"}}"#, nacos::PASSWORD_HASH);
            for (kind, item) in [
                ("user", user.as_str()),
                ("role", r#"{"role":"applications","username":"shop"}"#),
                ("permission", r#"{"role":"applications","resource":":*:*","action":"rw"}"#),
            ] {
                let page = format!(r#"{{"code":0,"data":{{"totalCount":1,"pageItems":[{item}]}}}}"#);
                mock.respond(&format!("/v3/auth/{kind}/list"), 200, &page);
            }
            ports.set(8858, mock.port());
            write("nacos.password", nacos::PASSWORD);
            Some(Box::new((mock, backend)))
        }
        "replication" => {
            let primary = Postgres::primary();
            primary.query("grant pg_read_all_stats to probe");
            let replica = primary.replica();
            ports.set(5432, primary.port);
            ports.set(5433, replica.port);
            write("pg-probe.password", postgres::PASSWORD);
            Some(Box::new((replica, primary)))
        }
        "registry" => {
            let files = TlsFiles::new();
            for name in ["ca.pem", "server.pem", "server.key"] {
                write(name, &fs::read_to_string(files.path(name)).expect("a generated file"));
            }
            None
        }
        _ => None,
    }
}

/// Copies the example's settings. Its script is left to the setup: if this process had that open for writing, a
/// concurrent fork would make it unexecutable.
fn copy_three_nodes(to: &Path, ports: &PortMap) {
    for file in ["cluster.conf", "node-1.toml", "node-2.toml", "node-3.toml"] {
        let text = fs::read_to_string(root().join("examples/three-nodes").join(file)).expect("the example");
        fs::write(to.join(file), ports.apply(&text)).expect("written");
    }
}

/// Copies the example. For the same reason, the setup makes the executable copies of its scripts.
fn copy_two_sites(to: &Path, ports: &PortMap) {
    fs::create_dir(to).expect("created");
    for file in ["call", "east.toml", "payments.py", "run", "west.toml"] {
        let text = fs::read_to_string(root().join("examples/two-sites").join(file)).expect("the example");
        fs::write(to.join(file), ports.apply(&text)).expect("written");
    }
}

/// Maps the ports on a page to free ones, so that sessions run in parallel and reach only their own servers.
struct PortMap(HashMap<String, String>);

impl PortMap {
    fn new() -> Self {
        let mut map = Self(HashMap::new());
        PORTS.into_iter().for_each(|port| map.set(port, free_port()));
        map
    }

    fn set(&mut self, page: u16, real: u16) {
        // A member's Raft address has its HTTP port minus 1000.
        let pairs = [(page, real), (page - 1000, real - 1000)];
        self.0.extend(pairs.map(|(page, real)| (page.to_string(), real.to_string())));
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
