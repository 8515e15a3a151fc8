//! The deployment of `examples/production`, in a temporary directory and on loopback addresses of its own.
//!
//! Its `run` script writes the files and starts each part, so a test sees what a reader of the example gets.

use crate::http::Https;
use crate::node::{START_DEADLINE, STOP_DEADLINE, binary};
use crate::process::{Process, ProcessLog, cache_dir, run};
use crate::wait::{ensure, eventually};
use crate::{Request, encode};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tempfile::TempDir;

/// The parts that are members.
pub const MEMBERS: [&str; 3] = ["muster-1", "muster-2", "muster-3"];
/// The other parts.
pub const SERVERS: [&str; 4] = ["ldap", "receiver", "nginx", "prometheus"];
/// The HTTP port of the members and of nginx.
pub const PORT: u16 = 8848;
/// The first three numbers of the addresses in the example's files.
const EXAMPLE_NETWORK: &str = "127.0.2";

/// Returns the directory of the example.
pub fn example_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/production")
}

/// Returns the last number of a part's address, and the port that it opens last.
fn endpoint(part: &str) -> (u8, u16) {
    match part {
        "nginx" => (10, PORT + 1000),
        "ldap" => (20, 1636),
        "prometheus" => (30, 9090),
        "receiver" => (40, 9000),
        _ => (10 + part.trim_start_matches("muster-").parse::<u8>().expect("the name of a part"), PORT),
    }
}

/// One deployment. Its parts end when it is dropped.
#[derive(Debug)]
pub struct Deployment {
    running: Mutex<BTreeMap<String, Process>>,
    /// The output of every start of a part.
    logs: Mutex<Vec<(String, ProcessLog)>>,
    network: [u8; 3],
    /// Keeps other tests out of the network.
    _claim: TcpListener,
    dir: TempDir,
}

impl Deployment {
    /// Reserves a directory and a network, and writes nothing.
    ///
    /// # Panics
    /// If no network is free.
    pub fn reserve() -> Self {
        let claim =
            |third| Some(([127, 3, third], TcpListener::bind((Ipv4Addr::new(127, 3, third, 1), PORT)).ok()?));
        let (network, claim) = (0..=u8::MAX).find_map(claim).expect("a free network");
        let dir = TempDir::with_prefix("muster-production-").expect("a temporary directory");
        Self { running: Mutex::default(), logs: Mutex::default(), network, _claim: claim, dir }
    }

    /// Starts all parts. `start_member` starts the member with this index, as [`Deployment::start`] does.
    ///
    /// # Panics
    /// If a step fails.
    #[track_caller]
    pub fn start_all(&self, start_member: impl Fn(usize)) {
        run(self.script().arg("prepare"), START_DEADLINE);
        SERVERS.iter().for_each(|part| self.start(part, &[]));
        (0..MEMBERS.len()).for_each(start_member);
        run(self.script().arg("provision"), START_DEADLINE);
        // The applications of the tests share one account, and register services of any name.
        let token = self.log_in(MEMBERS[0], "nacos").expect("the administrator logs in");
        let grant = ["access", "role", "grant", "shop", "prod:*:naming/*", "w"];
        run(&mut self.cli(MEMBERS[0], &token, &grant), START_DEADLINE);
    }

    /// Returns the example's `run` script, with this directory and network.
    pub fn script(&self) -> Command {
        let mut command = Command::new(example_dir().join("run"));
        command.arg("--dir").arg(self.dir.path()).args(["--network", &self.localize(EXAMPLE_NETWORK)]);
        command.env("MUSTER", binary()).env("MUSTER_PLUGINS__CACHE_DIR", cache_dir().join("plugin-cache"));
        command
    }

    /// Starts a part with further environment variables, and waits until it listens.
    ///
    /// # Panics
    /// If it exits, or on timeout.
    #[track_caller]
    pub fn start(&self, part: &str, environment: &[(&str, PathBuf)]) {
        let mut command = self.script();
        command.arg(part).envs(environment.iter().cloned());
        let mut process = Process::start(&mut command, Some(self.dir.path()));
        lock(&self.logs).push((part.to_owned(), process.log.clone()));
        eventually(START_DEADLINE, || {
            assert_eq!(process.exit_status(), None, "{part} has exited: {}", process.log.text());
            let connection = TcpStream::connect((self.address_of(part), endpoint(part).1));
            connection.map_err(|error| format!("{part}: {error}: {}", process.log.text()))
        });
        lock(&self.running).insert(part.to_owned(), process);
    }

    /// Stops a part with `SIGTERM`.
    ///
    /// # Panics
    /// If it is not running, or is a member and exits with an error.
    #[track_caller]
    pub fn stop(&self, part: &str) {
        let mut process = lock(&self.running).remove(part).expect("the part runs");
        process.terminate();
        let status = process.wait(STOP_DEADLINE);
        assert!(status.success() || SERVERS.contains(&part), "{part}: {status}");
    }

    /// Ends a part with `SIGKILL`.
    ///
    /// # Panics
    /// If it is not running.
    #[track_caller]
    pub fn kill(&self, part: &str) {
        lock(&self.running).remove(part).expect("the part runs").kill();
    }

    /// Sends a signal, such as `STOP`, to a running part.
    #[track_caller]
    pub fn signal(&self, part: &str, name: &str) {
        lock(&self.running)[part].signal(name);
    }

    /// Returns the process id of a running part.
    pub fn id(&self, part: &str) -> u32 {
        lock(&self.running)[part].id()
    }

    /// Makes a running member reload its settings, and waits until it has.
    ///
    /// # Panics
    /// On timeout.
    #[track_caller]
    pub fn reload(&self, member: &str) {
        let log = lock(&self.running)[member].log.clone();
        let start = log.text().len();
        self.signal(member, "HUP");
        eventually(STOP_DEADLINE, || {
            ensure(log.since(start).contains("reloaded the settings"), || log.since(start))
        });
    }

    /// Returns the address in this deployment's network that ends in `host`. The parts use those below 50.
    pub fn address(&self, host: u8) -> Ipv4Addr {
        let [first, second, third] = self.network;
        Ipv4Addr::new(first, second, third, host)
    }

    /// Returns the address of a part.
    pub fn address_of(&self, part: &str) -> Ipv4Addr {
        self.address(endpoint(part).0)
    }

    /// Replaces the example's addresses in `text` with those of this deployment.
    pub fn localize(&self, text: &str) -> String {
        text.replace(EXAMPLE_NETWORK, &self.network.map(|number| number.to_string()).join("."))
    }

    /// Returns a path in the deployment's directory, where each part has a directory of its name.
    pub fn path(&self, relative: &str) -> PathBuf {
        self.dir.path().join(relative)
    }

    /// Returns a generated password or key, such as `deploy.key`.
    ///
    /// # Panics
    /// If there is none of this name.
    pub fn secret(&self, name: &str) -> String {
        std::fs::read_to_string(self.path("secrets").join(name)).expect("a secret").trim().to_owned()
    }

    /// Returns the URL of a member or of nginx, without the context path.
    pub fn url(&self, part: &str) -> String {
        format!("https://{}:{PORT}", self.address_of(part))
    }

    /// Returns a client of a member or of nginx.
    pub fn https(&self, part: &str) -> Https {
        Https::new((self.address_of(part), PORT).into(), &self.path("ca.pem"))
    }

    /// Logs in at a part with the user's generated password, and returns the token.
    ///
    /// # Errors
    /// Returns the response, or why there is none.
    pub fn log_in(&self, part: &str, user: &str) -> Result<String, String> {
        let form = format!("username={user}&password={}", encode(&self.secret(&format!("{user}.password"))));
        let request = Request::new("POST", "/nacos/v1/auth/users/login").form(form);
        let reply = self.https(part).try_send(&request).map_err(|error| error.to_string())?;
        ensure(reply.status == 200, || format!("{reply:?}"))?;
        reply.value()["accessToken"].as_str().map(str::to_owned).ok_or(reply.body)
    }

    /// Returns a command of the CLI for a member or nginx, with a token or API key.
    pub fn cli(&self, part: &str, credential: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(binary());
        command.args(arguments).current_dir(self.dir.path()).env("XDG_CONFIG_HOME", self.dir.path());
        command.env("MUSTER_SERVER", self.url(part)).env("MUSTER_CA", self.path("ca.pem"));
        command.env("MUSTER_TOKEN", credential);
        command
    }

    /// Returns the output of each part that was started, over all its starts, and nginx's log of failures.
    pub fn logs(&self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::<String, String>::new();
        for (part, log) in lock(&self.logs).iter() {
            all.entry(part.clone()).or_default().push_str(&log.text());
        }
        if let Some(output) = all.get_mut("nginx") {
            output.push_str(&std::fs::read_to_string(self.path("nginx/muster.log")).expect("nginx's log"));
        }
        all
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
