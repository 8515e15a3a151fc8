//! A node that runs health checks against the servers.

use base64::prelude::{BASE64_STANDARD, Engine};
use muster_tests::process::{Process, run};
use muster_tests::tls::TlsFiles;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, encode, eventually, name, postgres, redis};
use serde_json::Value;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::Duration;
use tempfile::TempDir;

/// The node's secret `probe`. Its secret `basic` is the same login for HTTP.
pub(crate) const PROBE_PASSWORD: &str = "Marked-Secret-probe";

const IMPATIENT_RULE: &str = r#"
    [[health.rule]]
    service = "impatient-*"
    first-delay = "0s"
    first-spread = "0s"
    timeout = "2s"
    rise = 1
    "#;

/// Returns the certificates of all servers. The node has their CA as the secret `ca`.
pub(crate) fn tls_files() -> &'static TlsFiles {
    static FILES: OnceLock<TlsFiles> = OnceLock::new();
    FILES.get_or_init(TlsFiles::new)
}

/// Returns the node that all tests share.
pub(crate) fn node() -> &'static Node {
    static NODE: OnceLock<Node> = OnceLock::new();
    NODE.get_or_init(|| {
        let mut config = Config::new()
            .text("secrets", "postgres", postgres::PASSWORD)
            .text("secrets", "redis", redis::PASSWORD)
            .text("secrets", "probe", PROBE_PASSWORD)
            .text("secrets", "basic", &BASE64_STANDARD.encode(format!("probe:{PROBE_PASSWORD}")))
            .text("secrets", "wrong", "Marked-Secret-wrong")
            .set("secrets", "ca", &format!("{{ file = {:?} }}", tls_files().path("ca.pem")));
        for plugin in ["MYSQL", "GRPC", "POSTGRES", "REDIS", "HTTP", "TCP", "SCRIPT"] {
            let secrets = r#"["postgres", "redis", "probe", "basic", "wrong", "ca"]"#;
            config = config.set(&format!("plugins.grants.{plugin}"), "secrets", secrets);
        }
        for key in ["first-delay", "first-spread", "min-interval", "max-interval"] {
            config = config.text("health", key, "500ms");
        }
        Node::with(config.text("health", "timeout", "10s").append(IMPATIENT_RULE))
    })
}

/// A persistent instance in a service of its own, which is deregistered on drop.
pub(crate) struct CheckedInstance {
    pub(crate) service: String,
    query: String,
}

impl CheckedInstance {
    /// Registers `127.0.0.1:port` with this `healthChecker`.
    #[track_caller]
    pub(crate) fn new(port: u16, checker: &Value) -> Self {
        Self::at("127.0.0.1", port, checker)
    }

    #[track_caller]
    pub(crate) fn at(ip: &str, port: u16, checker: &Value) -> Self {
        Self::register(name("checked"), ip, port, checker)
    }

    /// Registers an instance whose probes time out soon, for a server that will hang.
    #[track_caller]
    pub(crate) fn impatient(address: SocketAddr, checker: &Value) -> Self {
        Self::register(name("impatient"), &address.ip().to_string(), address.port(), checker)
    }

    #[track_caller]
    fn register(name: String, ip: &str, port: u16, checker: &Value) -> Self {
        let service = format!("serviceName={name}");
        node().post(format!("/nacos/v1/ns/service?{service}")).ok();
        let cluster = format!("{service}&clusterName=DEFAULT&checkPort=1&useInstancePort4Check=true");
        node()
            .put(format!("/nacos/v1/ns/cluster?{cluster}&healthChecker={}", encode(&checker.to_string())))
            .ok();
        let query = format!("{service}&ip={}&port={port}&ephemeral=false", encode(ip));
        node().post(format!("/nacos/v1/ns/instance?{query}")).ok();
        Self { service: name, query }
    }

    /// Returns the health and the probes of the instance.
    pub(crate) fn explain(&self) -> Value {
        node().get(format!("/nacos/v3/admin/muster/explain?{}", self.query)).data()
    }

    /// Waits for a verdict with this outcome and code, and returns its facts.
    #[track_caller]
    pub(crate) fn wait_for(&self, outcome: &str, code: &str) -> Value {
        self.wait_until(|verdict| verdict["outcome"] == outcome && verdict["code"] == code)["facts"].clone()
    }

    /// Waits for a verdict that meets the condition, and returns it.
    #[track_caller]
    pub(crate) fn wait_until(&self, condition: impl Fn(&Value) -> bool) -> Value {
        eventually(Duration::from_secs(60), || {
            let explanation = self.explain();
            let verdict = &explanation["probe"]["last"];
            ensure(condition(verdict), || verdict.to_string()).map(|()| verdict.clone())
        })
    }
}

impl Drop for CheckedInstance {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            node().delete(format!("/nacos/v1/ns/instance?{}", self.query)).ok();
        }
    }
}

/// Returns `checker` with more settings.
pub(crate) fn with(mut checker: Value, settings: &Value) -> Value {
    for (key, value) in settings.as_object().expect("an object") {
        checker[key] = value.clone();
    }
    checker
}

/// A server that is started from a configuration file.
pub(crate) struct ConfiguredServer {
    _process: Process,
    _directory: TempDir,
}

impl ConfiguredServer {
    /// Writes the files, runs the program in their directory, and waits until it listens on `port`.
    #[track_caller]
    pub(crate) fn start(program: &str, args: &[&str], files: &[(&str, &str)], port: u16) -> Self {
        let directory = TempDir::with_prefix("muster-server-").expect("a temporary directory");
        for (name, content) in files {
            std::fs::write(directory.path().join(name), content).expect("written");
        }
        let mut command = Command::new(system_program(program));
        let process =
            Process::start(command.current_dir(directory.path()).args(args), Some(directory.path()));
        eventually(Duration::from_secs(60), || {
            TcpStream::connect(("127.0.0.1", port)).map(drop).map_err(|_| process.log.text())
        });
        Self { _process: process, _directory: directory }
    }
}

/// Asserts the outcome and code that each check reaches. The checks run concurrently.
#[track_caller]
pub(crate) fn assert_verdicts<const N: usize>(cases: [(CheckedInstance, &str, &str); N]) {
    for (instance, outcome, code) in cases {
        instance.wait_for(outcome, code);
    }
}

/// Runs this test again in a mount namespace and a network namespace whose only interface is loopback, after
/// the shell commands `setup`. Returns `false` inside them.
pub(crate) fn ran_in_network_namespace(setup: &str) -> bool {
    const IN_NAMESPACE: &str = "TEST_IN_NETWORK_NAMESPACE";
    if std::env::var_os(IN_NAMESPACE).is_some() {
        return false;
    }
    let script = format!("ip link set lo up\n{setup}\nexec \"$@\"");
    let path = format!("{}:/usr/sbin:/sbin", std::env::var_os("PATH").unwrap_or_default().to_string_lossy());
    let mut command = Command::new("unshare");
    command
        .args(["--map-root-user", "--net", "--mount", "sh", "-ec", &script, "sh"])
        .env(IN_NAMESPACE, "1")
        .env("PATH", path);
    command.arg(std::env::current_exe().expect("the test program"));
    command.args(["--nocapture", "--exact", std::thread::current().name().expect("the test's name")]);
    let output = run(&mut command, Duration::from_secs(900));
    eprintln!("{output}");
    assert!(output.contains("1 passed"), "{output}");
    true
}

/// Locates a server that Debian installs in `/usr/sbin`, which may not be in `PATH`.
pub(crate) fn system_program(name: &str) -> PathBuf {
    Some(Path::new("/usr/sbin").join(name)).filter(|path| path.exists()).unwrap_or_else(|| name.into())
}
