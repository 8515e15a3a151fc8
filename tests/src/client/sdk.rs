//! The SDKs under test: how to start each one, and its quirks.

use crate::ports::free_port;
use crate::process::build_folder;
use crate::tls::Files;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// Protocol between an SDK and the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// HTTP requests and heartbeats
    Http,
    /// One gRPC connection.
    Grpc,
}

/// How a subscriber learns of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hears {
    /// the node pushes it over UDP or the gRPC connection
    ByPush,
    /// the SDK polls
    ByPolling,
}

/// Kind of driver program.
#[derive(Clone, Copy, Debug)]
enum Program {
    /// a script in `tests/clients`, run by the Python installed for this SDK
    Python(&'static str),
    /// `client.js` in the SDK's directory
    Node,
    /// Class `muster.Client`, compiled for this SDK.
    Java,
    /// The program `client` built for this SDK.
    Native,
}

/// An unmodified SDK and its driver program.
#[derive(Debug)]
pub struct Sdk {
    /// directory name in `tests/clients` and `target/clients`
    pub name: &'static str,
    /// name in its package registry
    pub package: &'static str,
    /// protocol to the node
    pub transport: Transport,
    /// how subscribers learn of changes
    pub hears: Hears,
    /// whether a new subscription reports the existing instances
    pub tells_at_subscription: bool,
    /// how long an outage must last for an idle SDK to detect it
    pub notices_after: Duration,
    /// set if subscriptions do not survive an outage; describes what happens
    pub loses_subscriptions: Option<&'static str>,
    program: Program,
}

impl Sdk {
    const fn grpc(name: &'static str, package: &'static str, program: Program) -> Self {
        Self {
            name,
            package,
            transport: Transport::Grpc,
            hears: Hears::ByPush,
            tells_at_subscription: true,
            notices_after: Duration::from_secs(2),
            loses_subscriptions: None,
            program,
        }
    }

    const fn http(name: &'static str, package: &'static str, program: Program) -> Self {
        Self { transport: Transport::Http, ..Self::grpc(name, package, program) }
    }
}

/// HTTP with heartbeats and polling.
pub static PYTHON_HTTP: Sdk = Sdk {
    hears: Hears::ByPolling,
    tells_at_subscription: false,
    // Its timer is not rearmed after an exception.
    loses_subscriptions: Some(
        "its registrations come back; its subscription ends with the first failed poll, for ever",
    ),
    ..Sdk::http("python-http", "nacos-sdk-python", Program::Python("python-http/client.py"))
};
/// gRPC without ability negotiation. Uses the same driver as 3.x.
pub static PYTHON_2: Sdk = Sdk {
    // It checks the connection every 5 s and treats "not registered" (301) as healthy. If its channel has
    // reconnected by then, only the next call detects the outage.
    notices_after: Duration::from_secs(12),
    ..Sdk::grpc("python-2", "nacos-sdk-python", Program::Python("python-3/client.py"))
};
/// gRPC with ability negotiation.
pub static PYTHON_3: Sdk = Sdk::grpc("python-3", "nacos-sdk-python", Program::Python("python-3/client.py"));
/// HTTP with heartbeats, UDP push.
pub static NODE_HTTP: Sdk = Sdk::http("node-http", "nacos (Node.js)", Program::Node);
/// HTTP with light heartbeats, UDP push.
pub static JAVA_HTTP: Sdk = Sdk::http("java-http", "nacos-client (Java)", Program::Java);
/// gRPC.
pub static JAVA_2: Sdk = Sdk::grpc("java-2", "nacos-client (Java)", Program::Java);
/// The last line that does not log in again after a 403. Only the login tests use it.
pub static JAVA_2_3: Sdk = Sdk::grpc("java-2.3", "nacos-client (Java)", Program::Java);
/// gRPC with ability negotiation and fuzzy watch.
pub static JAVA_3: Sdk = Sdk::grpc("java-3", "nacos-client (Java)", Program::Java);
/// gRPC without ability table.
pub static GO_GRPC: Sdk = Sdk::grpc("go-grpc", "nacos-sdk-go/v2", Program::Native);
/// gRPC with strict decoding.
pub static RUST_GRPC: Sdk = Sdk::grpc("rust-grpc", "nacos-sdk (Rust)", Program::Native);

/// Every SDK, in the order of the compatibility matrix.
pub static ALL: &[&Sdk] =
    &[&JAVA_HTTP, &JAVA_2, &JAVA_3, &GO_GRPC, &RUST_GRPC, &PYTHON_HTTP, &PYTHON_2, &PYTHON_3, &NODE_HTTP];

impl Sdk {
    /// Returns the environment that enables TLS, trusts `ca.pem` and sets the client certificate, or `None`
    /// if this build of the SDK does not support TLS.
    pub(super) fn tls(&self, files: &Files) -> Option<Vec<(&'static str, String)>> {
        let [ca, certificate, key] = ["ca.pem", "client.pem", "client.key"].map(|name| files.path(name));
        if self.transport == Transport::Http {
            return None;
        }
        match self.program {
            // The SDK reads these variables itself.
            Program::Native if self.name == GO_GRPC.name => Some(vec![
                ("nacos_remote_client_rpc_tls_enable", "true".to_owned()),
                ("nacos_remote_client_rpc_tls_trustCollectionChainPath", ca),
                ("nacos_remote_client_rpc_tls_certChainFile", certificate),
                ("nacos_remote_client_rpc_tls_certPrivateKey", key),
            ]),
            Program::Java => {
                let of = |name: &str, value: &str| format!("-Dnacos.remote.client.rpc.tls.{name}={value}");
                // A bare path would be resolved on the classpath.
                let file = |name: &str, path: &str| of(name, &format!("file:{path}"));
                let options = [
                    of("enable", "true"),
                    of("mutualAuth", "true"),
                    // The default is to trust every certificate.
                    of("trustAll", "false"),
                    file("trustCollectionChainPath", &ca),
                    file("certChainFile", &certificate),
                    file("certPrivateKey", &key),
                ];
                Some(vec![("JAVA_TOOL_OPTIONS", options.join(" "))])
            }
            // The driver builds the SDK's TLSConfig from these.
            Program::Python(_) => {
                Some(vec![("TLS_CA", ca), ("TLS_CERTIFICATE", certificate), ("TLS_KEY", key)])
            }
            Program::Native | Program::Node => None,
        }
    }

    /// Returns the command that starts the driver, without arguments.
    ///
    /// `home` receives caches and logs. It must not be shared: SDKs suppress notifications that match their
    /// cache.
    ///
    /// # Panics
    /// If the SDK is not installed.
    pub(super) fn command(&self, home: &Path) -> Command {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients");
        let built = built().join(self.name);
        let mut command = match self.program {
            Program::Python(file) => {
                let mut command = Command::new(installed(built.join("bin/python")));
                command.arg(source.join(file));
                command
            }
            Program::Node => {
                installed(source.join(self.name).join("node_modules"));
                let mut command = Command::new("node");
                command.arg(source.join(self.name).join("client.js"));
                // Processes that share this port delegate configuration requests to the first of them,
                // whichever node it uses.
                command.env("NODE_CLUSTER_CLIENT_PORT", free_port().to_string());
                command
            }
            Program::Java => java(&built, home),
            Program::Native => Command::new(installed(built.join("client"))),
        };
        command.env("HOME", home).current_dir(home);
        command
    }
}

/// Returns `target/clients`, where `tests/run` installs the SDKs.
pub(super) fn built() -> PathBuf {
    build_folder().parent().map(|target| target.join("clients")).unwrap_or_default()
}

fn java(built: &Path, home: &Path) -> Command {
    let jars = installed(built.join("dependency")).join("*");
    let classes = installed(built.join("classes"));
    let mut command = Command::new("java");
    // Many JVMs share a small machine: disable the second JIT compiler and the GC threads.
    command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m", "-Xshare:auto"]);
    command.arg(format!("-Duser.home={}", home.display()));
    command.arg("-cp").arg(format!("{}:{}", classes.display(), jars.display()));
    command.arg("muster.Client");
    command
}

fn installed(path: PathBuf) -> PathBuf {
    assert!(path.exists(), "no {}: tests/run installs the clients", path.display());
    path
}
