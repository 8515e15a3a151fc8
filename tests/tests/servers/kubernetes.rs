//! The `kubernetes` lookup against a real API server, with a private CA, RBAC and tokens of service accounts.

use crate::fixture::ran_in_network_namespace;
use muster_tests::observe::listed_members;
use muster_tests::ports::free_port;
use muster_tests::process::{Process, run};
use muster_tests::tls::TlsFiles;
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, eventually};
use serde_json::{Value, json};
use std::process::Command;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(180);
/// Reserved for documentation (RFC 5737).
const POD_NETWORK: &str = "192.0.2.1/24";
const ADMIN_TOKEN: &str = "Marked-Secret-of-the-admin";
const SLICES: &str = "/apis/discovery.k8s.io/v1/namespaces/infra/endpointslices";
const ACCOUNTS: &str = "/api/v1/namespaces/infra/serviceaccounts";
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/infra";

/// `kube-apiserver` and its etcd, on loopback.
struct ApiServer {
    processes: [Process; 2],
    files: TlsFiles,
    url: String,
}

impl ApiServer {
    fn start() -> Self {
        let (files, port) = (TlsFiles::new(), free_port());
        let [store, peers] = [free_port(), free_port()].map(|port| format!("http://127.0.0.1:{port}"));
        let mut etcd = Command::new("etcd");
        etcd.args(["--data-dir", &files.path("etcd"), "--initial-cluster", &format!("default={peers}")])
            .args(["--listen-client-urls", &store, "--advertise-client-urls", &store])
            .args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]);
        files.write("tokens.csv", &format!("{ADMIN_TOKEN},admin,admin,system:masters\n"));
        let mut server = Command::new("kube-apiserver");
        server
            .args([
                "--bind-address=127.0.0.1",
                "--advertise-address=127.0.0.1",
                &format!("--secure-port={port}"),
            ])
            .args(["--endpoint-reconciler-type=none", "--authorization-mode=RBAC", "--etcd-servers", &store])
            .args(["--service-cluster-ip-range=127.1.0.0/24", "--service-account-issuer=https://localhost"])
            .args([
                "--tls-cert-file",
                &files.path("server.pem"),
                "--tls-private-key-file",
                &files.path("server.key"),
            ])
            .args(["--service-account-key-file", &files.path("client.pem")])
            .args(["--service-account-signing-key-file", &files.path("client.key")])
            .args(["--token-auth-file", &files.path("tokens.csv")]);
        let processes = [&mut etcd, &mut server].map(|command| Process::start(command, None));
        let api = Self { processes, files, url: format!("https://127.0.0.1:{port}") };
        eventually(TIMEOUT, || {
            let is_ready = api.curl("GET", "/readyz").output().is_ok_and(|output| output.stdout == b"ok");
            ensure(is_ready, || api.processes[1].log.text())
        });
        api
    }

    fn curl(&self, method: &str, path: &str) -> Command {
        let mut curl = Command::new("curl");
        curl.args(["-sS", "--fail-with-body", "--noproxy", "*", "--max-time", "60", "-X", method])
            .args(["--cacert", &self.files.path("ca.pem"), "--oauth2-bearer", ADMIN_TOKEN])
            .arg(format!("{}{path}", self.url));
        curl
    }

    fn send(&self, method: &str, path: &str, body: &Value) -> Value {
        let mut curl = self.curl(method, path);
        curl.args(["-H", "content-type: application/json", "-d", &body.to_string()]);
        serde_json::from_str(&run(&mut curl, TIMEOUT)).expect("JSON")
    }

    /// Creates a service account and returns a token of it.
    fn account(&self, name: &str) -> String {
        self.send("POST", ACCOUNTS, &json!({"metadata": {"name": name}}));
        let issued = self.send("POST", &format!("{ACCOUNTS}/{name}/token"), &json!({"spec": {}}));
        issued["status"]["token"].as_str().expect("a token").to_owned()
    }

    /// Creates a slice whose endpoints are not ready.
    fn add_slice(&self, name: &str, service: &str, addresses: &[&str], port: u16) {
        let endpoint = |address| json!({"addresses": [address], "conditions": {"ready": false}});
        let slice = json!({
            "metadata": {"name": name, "labels": {"kubernetes.io/service-name": service}},
            "addressType": "IPv4",
            "endpoints": addresses.iter().map(endpoint).collect::<Vec<_>>(),
            "ports": [{"name": "grpc", "port": 9}, {"name": "http", "port": port}],
        });
        self.send("POST", SLICES, &slice);
    }
}

#[test]
fn members_form_a_cluster_from_endpoint_slices_and_follow_a_rotated_token() {
    // The API server rejects loopback addresses in a slice, and members connect to every address that it lists.
    if ran_in_network_namespace(&format!("ip address add {POD_NETWORK} dev lo")) {
        return;
    }
    let (api, port) = (ApiServer::start(), free_port());
    api.send("POST", "/api/v1/namespaces", &json!({"metadata": {"name": "infra"}}));
    let rule = json!({"apiGroups": ["discovery.k8s.io"], "resources": ["endpointslices"], "verbs": ["list"]});
    api.send("POST", &format!("{RBAC}/roles"), &json!({"metadata": {"name": "muster"}, "rules": [rule]}));
    let subjects = ["old", "new"].map(|name| json!({"kind": "ServiceAccount", "name": name}));
    let role = json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": "muster"});
    let binding = json!({"metadata": {"name": "muster"}, "roleRef": role, "subjects": subjects});
    api.send("POST", &format!("{RBAC}/rolebindings"), &binding);
    let [old, new, unbound] = ["old", "new", "unbound"].map(|name| api.account(name));
    api.add_slice("muster-1", "muster", &["192.0.2.1", "192.0.2.2"], port);
    api.add_slice("other-1", "other", &["192.0.2.9"], port);

    // The kubelet swaps a link to the directory with the token.
    let project = |version: &str, token: &str| {
        std::fs::create_dir(api.files.path(version)).expect("created");
        api.files.write(&format!("{version}/token"), token);
        std::os::unix::fs::symlink(version, api.files.path("..data_tmp")).expect("linked");
        std::fs::rename(api.files.path("..data_tmp"), api.files.path("..data")).expect("swapped");
    };
    project("v1", &old);
    let config = |host: u8, ca: &str| {
        let settings =
            [("url", api.url.as_str()), ("namespace", "infra"), ("service", "muster"), ("port-name", "http")];
        let secrets = [("token", "secret:token"), ("tls-ca", "secret:ca"), ("interval", "1000")];
        let config = Config::new()
            .text("http", "bind", &format!("192.0.2.{host}:{port}"))
            .text("node", "address", &format!("192.0.2.{host}"))
            .text("access", "clients", "open")
            .text("cluster", "secret", "Marked-Secret of the members")
            .text("lookup", "type", "kubernetes")
            .text("lookup", "max-interval", "1s")
            .set("secrets", "token", &format!("{{ file = {:?} }}", api.files.path("..data/token")))
            .set("secrets", "ca", &format!("{{ file = {ca:?} }}"));
        settings
            .into_iter()
            .chain(secrets)
            .fold(config, |config, (key, value)| config.text("lookup.settings", key, value))
    };
    let mut nodes = [1, 2].map(|host| Node::with(config(host, &api.files.path("ca.pem"))));
    let wait_for_members = |nodes: &[Node], count: u8| {
        let expected: Vec<String> = (1..=count).map(|host| format!("192.0.2.{host}:{port}")).collect();
        eventually(TIMEOUT, || {
            let seen: Vec<_> = nodes.iter().map(listed_members).collect();
            ensure(seen.iter().all(|members| *members == expected), || format!("{seen:?}"))
        });
    };
    wait_for_members(&nodes, 2);
    eventually(TIMEOUT, || {
        let reply = nodes[1].post("/nacos/v1/cs/configs?dataId=a&group=g&content=c");
        ensure(reply.status == 200, || reply.body.clone())
    });

    let wait_for_log =
        |node: &Node, text: &str| eventually(TIMEOUT, || ensure(node.log().contains(text), || node.log()));
    project("v2", &unbound);
    wait_for_log(&nodes[0], "status 403; allow the account to list endpointslices in the namespace infra");
    project("v3", "not.a.token");
    wait_for_log(&nodes[0], "status 401");
    api.add_slice("muster-2", "muster", &["192.0.2.2", "192.0.2.3"], port);
    wait_for_members(&nodes, 2);
    project("v4", &new);
    wait_for_members(&nodes, 3);
    assert!([&old, &new, &unbound].iter().all(|token| !nodes[0].log().contains(*token)));

    // A server whose certificate is from another CA is not trusted.
    let other = TlsFiles::new();
    nodes[0].stop();
    nodes[0].start_again_with(config(1, &other.path("ca.pem")));
    let is_rejection =
        |line: &str| line.contains("starting with the last list") && line.contains("certificate");
    eventually(TIMEOUT, || ensure(nodes[0].log().lines().any(is_rejection), || nodes[0].log()));
}
