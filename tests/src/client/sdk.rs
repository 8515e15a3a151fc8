//! The SDKs under test: how to start each one, and its quirks.

use crate::ports::free_port;
use crate::process::build_dir;
use crate::tls::TlsFiles;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// Protocol between an SDK and the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// HTTP requests and heartbeats.
    Http,
    /// One gRPC connection.
    Grpc,
}

/// Kind of driver program.
#[derive(Clone, Copy, Debug)]
enum DriverKind {
    /// A script in `tests/clients`, run by the Python installed for this SDK.
    Python(&'static str),
    /// `client.js` in the SDK's directory.
    Node,
    /// Class `muster.Client`, compiled for this SDK.
    Java,
    /// The program `client` built for this SDK.
    Native,
}

/// An unmodified SDK and its driver program.
#[derive(Debug)]
pub struct Sdk {
    /// Directory name in `tests/clients` and `target/clients`.
    pub name: &'static str,
    /// Name in its package registry.
    pub package: &'static str,
    /// Protocol to the node.
    pub transport: Transport,
    /// Whether a new subscription reports the existing instances.
    pub notifies_on_subscribe: bool,
    /// Minimum outage that an idle SDK detects.
    pub disconnect_detection_time: Duration,
    /// Describes the failure if subscriptions do not survive an outage.
    pub loses_subscriptions: Option<&'static str>,
    program: DriverKind,
}

impl Sdk {
    const fn grpc(name: &'static str, package: &'static str, program: DriverKind) -> Self {
        Self {
            name,
            package,
            transport: Transport::Grpc,
            notifies_on_subscribe: true,
            disconnect_detection_time: Duration::from_secs(2),
            loses_subscriptions: None,
            program,
        }
    }

    const fn http(name: &'static str, package: &'static str, program: DriverKind) -> Self {
        Self { transport: Transport::Http, ..Self::grpc(name, package, program) }
    }
}

/// HTTP with heartbeats and polling.
pub static PYTHON_HTTP: Sdk = Sdk {
    notifies_on_subscribe: false,
    // Its timer is not rearmed after an exception.
    loses_subscriptions: Some(
        "its registrations come back; its subscription ends with the first failed poll, for ever",
    ),
    ..Sdk::http("python-http", "nacos-sdk-python", DriverKind::Python("python-http/client.py"))
};
/// gRPC without ability negotiation. Uses the same driver as 3.x.
pub static PYTHON_2: Sdk = Sdk {
    // It checks the connection every 5 s and treats "not registered" (301) as healthy. If its channel has
    // reconnected by then, only the next call detects the outage.
    disconnect_detection_time: Duration::from_secs(12),
    ..Sdk::grpc("python-2", "nacos-sdk-python", DriverKind::Python("python-3/client.py"))
};
/// gRPC with ability negotiation.
pub static PYTHON_3: Sdk =
    Sdk::grpc("python-3", "nacos-sdk-python", DriverKind::Python("python-3/client.py"));
/// HTTP with heartbeats, UDP push.
pub static NODE_HTTP: Sdk = Sdk::http("node-http", "nacos (Node.js)", DriverKind::Node);
/// HTTP with light heartbeats, UDP push.
pub static JAVA_HTTP: Sdk = Sdk::http("java-http", "nacos-client (Java)", DriverKind::Java);
/// gRPC.
pub static JAVA_2: Sdk = Sdk::grpc("java-2", "nacos-client (Java)", DriverKind::Java);
/// The last release series that does not log in again after a 403. Only the login tests use it.
pub static JAVA_2_3: Sdk = Sdk::grpc("java-2.3", "nacos-client (Java)", DriverKind::Java);
/// gRPC with ability negotiation and fuzzy watch.
pub static JAVA_3: Sdk = Sdk::grpc("java-3", "nacos-client (Java)", DriverKind::Java);
/// gRPC without ability table.
pub static GO_GRPC: Sdk = Sdk::grpc("go-grpc", "nacos-sdk-go/v2", DriverKind::Native);
/// gRPC with strict decoding.
pub static RUST_GRPC: Sdk = Sdk::grpc("rust-grpc", "nacos-sdk (Rust)", DriverKind::Native);

/// Every SDK, in the order of the compatibility matrix.
pub static ALL: &[&Sdk] =
    &[&JAVA_HTTP, &JAVA_2, &JAVA_3, &GO_GRPC, &RUST_GRPC, &PYTHON_HTTP, &PYTHON_2, &PYTHON_3, &NODE_HTTP];

impl Sdk {
    /// Returns the environment that enables TLS, trusts `ca.pem` and sets the client certificate, or `None`
    /// if this build of the SDK does not support TLS.
    pub(super) fn tls_env(&self, files: &TlsFiles) -> Option<Vec<(&'static str, String)>> {
        let [ca, certificate, key] = ["ca.pem", "client.pem", "client.key"].map(|name| files.path(name));
        if self.transport == Transport::Http {
            return None;
        }
        match self.program {
            // The SDK reads these variables itself.
            DriverKind::Native if self.name == GO_GRPC.name => Some(vec![
                ("nacos_remote_client_rpc_tls_enable", "true".to_owned()),
                ("nacos_remote_client_rpc_tls_trustCollectionChainPath", ca),
                ("nacos_remote_client_rpc_tls_certChainFile", certificate),
                ("nacos_remote_client_rpc_tls_certPrivateKey", key),
            ]),
            DriverKind::Java => {
                let option =
                    |name: &str, value: &str| format!("-Dnacos.remote.client.rpc.tls.{name}={value}");
                // A bare path would be resolved on the classpath.
                let file = |name: &str, path: &str| option(name, &format!("file:{path}"));
                let options = [
                    option("enable", "true"),
                    option("mutualAuth", "true"),
                    // The default is to trust every certificate.
                    option("trustAll", "false"),
                    file("trustCollectionChainPath", &ca),
                    file("certChainFile", &certificate),
                    file("certPrivateKey", &key),
                ];
                Some(vec![("JAVA_TOOL_OPTIONS", options.join(" "))])
            }
            // The driver builds the SDK's TLSConfig from these.
            DriverKind::Python(_) => {
                Some(vec![("TLS_CA", ca), ("TLS_CERTIFICATE", certificate), ("TLS_KEY", key)])
            }
            DriverKind::Native | DriverKind::Node => None,
        }
    }

    /// Returns the environment that enables TLS for both HTTP and gRPC and trusts the file `ca`, or `None` if the
    /// driver does not support that.
    pub(super) fn https_env(&self, ca: &str) -> Option<Vec<(&'static str, String)>> {
        match self.program {
            DriverKind::Native if self.name == GO_GRPC.name => Some(vec![
                ("nacos_remote_client_rpc_tls_enable", "true".to_owned()),
                ("nacos_remote_client_rpc_tls_trustCollectionChainPath", ca.to_owned()),
                ("SSL_CERT_FILE", ca.to_owned()),
            ]),
            DriverKind::Java => {
                let grpc = "-Dnacos.remote.client.rpc.tls";
                let options = format!(
                    "{grpc}.enable=true {grpc}.trustAll=false {grpc}.trustCollectionChainPath=file:{ca} \
                     -Dtls.enable=true -Dtls.client.authServer=true -Dtls.client.trustCertPath={ca}"
                );
                Some(vec![("JAVA_TOOL_OPTIONS", options)])
            }
            DriverKind::Native | DriverKind::Node | DriverKind::Python(_) => None,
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
        let built = install_dir().join(self.name);
        let mut command = match self.program {
            DriverKind::Python(file) => {
                let mut command = Command::new(require_installed(built.join("bin/python")));
                command.arg(source.join(file));
                command
            }
            DriverKind::Node => {
                require_installed(source.join(self.name).join("node_modules"));
                let mut command = Command::new("node");
                command.arg(source.join(self.name).join("client.js"));
                // Processes that share this port delegate configuration requests to the first of them,
                // whichever node it uses.
                command.env("NODE_CLUSTER_CLIENT_PORT", free_port().to_string());
                command
            }
            DriverKind::Java => java(&built, home),
            DriverKind::Native => Command::new(require_installed(built.join("client"))),
        };
        command.env("HOME", home).current_dir(home);
        command
    }
}

/// Returns `target/clients`, where `tests/run` installs the SDKs.
pub(super) fn install_dir() -> PathBuf {
    build_dir().parent().map(|target| target.join("clients")).unwrap_or_default()
}

fn java(install_dir: &Path, home: &Path) -> Command {
    let jars = require_installed(install_dir.join("dependency")).join("*");
    let classes = require_installed(install_dir.join("classes"));
    let mut command = Command::new("java");
    // Many JVMs share a small machine: disable the second JIT compiler and the GC threads.
    command.args(["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx256m", "-Xshare:auto"]);
    command.arg(format!("-Duser.home={}", home.display()));
    command.arg("-cp").arg(format!("{}:{}", classes.display(), jars.display()));
    command.arg("muster.Client");
    command
}

fn require_installed(path: PathBuf) -> PathBuf {
    assert!(path.exists(), "no {}: tests/run installs the clients", path.display());
    path
}
