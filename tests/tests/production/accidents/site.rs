//! The deployment on its machines, and what an operator does with it.

use super::lookup::Sources;
use super::machine::Machine;
use muster_tests::http::Https;
use muster_tests::node::START_DEADLINE;
use muster_tests::observe::ELECTION_TIMEOUT;
use muster_tests::process::{Process, run};
use muster_tests::production::{self, Deployment, PORT};
use muster_tests::wait::ensure;
use muster_tests::{Proxy, Reply, Request, encode, eventually};
use serde_json::Value;
use std::process::Command;
use std::sync::RwLock;
use std::time::Duration;

/// The members of the largest site. The example has the first three.
pub(super) const MEMBERS: [&str; 5] = ["muster-1", "muster-2", "muster-3", "muster-4", "muster-5"];
/// A frozen member never responds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Selects the namespace with the approval rule, the validator, the filter and the hook, and the group of the SDK drivers.
pub(super) const CONFIGS: &str = "/v1/cs/configs?tenant=prod&group=G";

pub(super) struct Site {
    pub(super) deployment: Deployment,
    pub(super) machines: Vec<Machine>,
    pub(super) sources: [Sources; 3],
    pub(super) members: Vec<Https>,
    pub(super) proxy: Https,
    /// The administrator's token.
    pub(super) administrator: String,
    /// The API key that may change everything in `prod`.
    pub(super) pipeline: String,
    /// Background writes share it, so a fault can pause them.
    pub(super) write_permit: RwLock<()>,
}

impl Site {
    /// Starts the example, and adds members until it has `size`.
    pub(super) fn start(size: usize) -> Self {
        let deployment = Deployment::reserve();
        let machines = Machine::all(&deployment, &MEMBERS[..size]);
        deployment.start_all(|member| deployment.start(MEMBERS[member], &machines[member].environment));
        let site = Self {
            sources: production::MEMBERS.map(|_| Sources::open()),
            members: MEMBERS[..size].iter().map(|member| deployment.https(member)).collect(),
            proxy: deployment.https("nginx"),
            administrator: deployment.log_in(MEMBERS[0], "nacos").expect("the administrator logs in"),
            pipeline: deployment.secret("deploy.key"),
            write_permit: RwLock::default(),
            machines,
            deployment,
        };
        (production::MEMBERS.len()..size).for_each(|member| site.add_member(member));
        site
    }

    /// Returns the numbers of all members.
    pub(super) fn all(&self) -> std::ops::Range<usize> {
        0..self.members.len()
    }

    /// Follows "Add a member" with the files of the first one. nginx keeps its three upstreams.
    fn add_member(&self, member: usize) {
        let name = MEMBERS[member];
        let ip = self.deployment.address_of(name);
        for listing in 0..member {
            let path = self.file(listing, "cluster.conf");
            let list = std::fs::read_to_string(&path).expect("the member list");
            std::fs::write(path, format!("{list}{ip}:{PORT}\n")).expect("the member list is written");
        }
        let first = self.members[0].addr.to_string();
        self.copy_files(0, name, |settings| settings.replace(&first, &format!("{ip}:{PORT}")));
        let certify = format!(
            "req -x509 -CA ca.pem -CAkey secrets/ca.key -key {name}/server.key -out {name}/server.pem \
             -subj /CN={name} -addext subjectAltName=IP:{ip} -addext basicConstraints=CA:FALSE"
        );
        let mut openssl = Command::new("openssl");
        run(openssl.args(certify.split(' ')).current_dir(self.deployment.path("")), START_DEADLINE);
        self.start_member(member);
        eventually(START_DEADLINE, || self.cli(member, &["status"]));
    }

    pub(super) fn start_member(&self, member: usize) {
        self.deployment.start(MEMBERS[member], &self.machines[member].environment);
    }

    /// Stops a member, and starts it again after `meanwhile`.
    pub(super) fn restart(&self, member: usize, meanwhile: impl FnOnce()) {
        self.deployment.stop(MEMBERS[member]);
        meanwhile();
        self.start_member(member);
    }

    /// Returns the path of one of a member's files.
    pub(super) fn file(&self, member: usize, name: &str) -> std::path::PathBuf {
        self.deployment.path(MEMBERS[member]).join(name)
    }

    /// Gives the machine `part` a copy of a member's files, without its data, and edits the settings.
    pub(super) fn copy_files(&self, member: usize, part: &str, edit: impl FnOnce(String) -> String) {
        let target = self.deployment.path(part);
        std::fs::create_dir_all(target.join("plugins")).expect("a directory");
        for entry in std::fs::read_dir(self.file(member, "")).expect("the member's files").flatten() {
            if entry.path().is_file() {
                std::fs::copy(entry.path(), target.join(entry.file_name())).expect("the file is copied");
            }
        }
        let settings = std::fs::read_to_string(target.join("muster.toml")).expect("the copy");
        std::fs::write(target.join("muster.toml"), edit(settings)).expect("the copy is written");
    }

    pub(super) fn wipe_data(&self, member: usize) {
        std::fs::remove_dir_all(self.file(member, "data")).expect("the data is removed");
    }

    /// Returns the links that lead to and from a member.
    pub(super) fn links_of(&self, member: usize) -> impl Iterator<Item = &Proxy> {
        self.all()
            .filter(move |other| *other != member)
            .flat_map(move |other| self.links_between(member, other))
    }

    pub(super) fn links_between(&self, one: usize, other: usize) -> [&Proxy; 2] {
        [&self.machines[one].links[other], &self.machines[other].links[one]]
    }

    /// Runs a command of the CLI as the administrator. Returns its output, as an error unless it exits with 0.
    pub(super) fn cli(&self, member: usize, arguments: &[&str]) -> Result<String, String> {
        let mut command = self.deployment.cli(MEMBERS[member], &self.administrator, arguments);
        let (status, output) = Process::start(&mut command, None).finish(START_DEADLINE);
        if status.success() { Ok(output) } else { Err(output) }
    }

    /// Waits until `muster status` exits with 0 at every member.
    pub(super) fn wait_healthy(&self, deadline: Duration) {
        eventually(deadline, || self.all().try_for_each(|member| self.cli(member, &["status"]).map(drop)));
    }

    pub(super) fn leader(&self) -> usize {
        self.leader_known_to(0)
    }

    pub(super) fn leader_known_to(&self, observer: usize) -> usize {
        eventually(ELECTION_TIMEOUT, || {
            let node = get(&self.administrator, &self.members[observer], "/v1/core/cluster/self")?;
            let leader = &node["data"]["extendInfo"]["raftMetaData"]["metaDataMap"]["naming_persistent_service_v2"]
                ["leader"];
            self.all().find(|member| *leader == self.raft_address(*member)).ok_or_else(|| node.to_string())
        })
    }

    pub(super) fn raft_address(&self, member: usize) -> String {
        let address = self.members[member].addr;
        format!("{}:{}", address.ip(), address.port() - 1000)
    }

    /// Publishes a configuration through a member, as the pipeline.
    pub(super) fn publish(&self, member: usize, id: &str, content: &str) -> Result<(), String> {
        self.publish_at(&self.members[member], id, content)
    }

    pub(super) fn publish_at(&self, server: &Https, id: &str, content: &str) -> Result<(), String> {
        let form = format!("accessToken={}&content={}", encode(&self.pipeline), encode(content));
        let request = Request::new("POST", format!("/nacos{CONFIGS}&dataId={id}")).form(form);
        let reply = server.try_send(&request.timeout(REQUEST_TIMEOUT));
        successful(reply.map_err(|error| error.to_string())?).map(drop)
    }

    /// Logs in through the proxy, with the password in the query as Python's SDK sends it. Fails only
    /// without a response.
    pub(super) fn log_in(&self) -> Result<Reply, String> {
        let query = format!("username=shop&password={}", encode(&self.deployment.secret("shop.password")));
        let request = Request::new("POST", format!("/nacos/v1/auth/users/login?{query}"));
        self.proxy.try_send(&request.timeout(REQUEST_TIMEOUT)).map_err(|error| error.to_string())
    }

    /// Reads a configuration through the proxy, with the credential in the query as 1.x SDKs send it.
    pub(super) fn read_through_proxy(&self, id: &str) -> Result<Reply, String> {
        send("", &self.proxy, "GET", &format!("{CONFIGS}&dataId={id}&accessToken={}", encode(&self.pipeline)))
    }

    /// Reads a configuration at a member, as the pipeline.
    pub(super) fn read(&self, member: usize, id: &str) -> Result<String, String> {
        call(&self.pipeline, &self.members[member], "GET", &format!("{CONFIGS}&dataId={id}"))
    }

    /// Returns the sorted `ip:port=healthy` of a service's instances at a member.
    pub(super) fn list(&self, member: usize, service: &str) -> Result<Vec<String>, String> {
        let target = format!("/v1/ns/instance/list?namespaceId=prod&serviceName={service}");
        let list = get(&self.pipeline, &self.members[member], &target)?;
        let text = |host: &Value| {
            format!("{}:{}={}", host["ip"].as_str().unwrap_or("?"), host["port"], host["healthy"])
        };
        let mut hosts: Vec<_> = list["hosts"].as_array().into_iter().flatten().map(text).collect();
        hosts.sort();
        Ok(hosts)
    }
}

/// Returns the two other members of a site of three.
pub(super) fn others(member: usize) -> [usize; 2] {
    [1, 2].map(|step| (member + step) % production::MEMBERS.len())
}

/// Sends a request with a token or API key, or with none if it is empty. Fails only without a response.
pub(super) fn send(credential: &str, server: &Https, method: &str, target: &str) -> Result<Reply, String> {
    let mut request = Request::new(method, format!("/nacos{target}")).timeout(REQUEST_TIMEOUT);
    if !credential.is_empty() {
        request = request.header("Authorization", &format!("Bearer {credential}"));
    }
    server.try_send(&request).map_err(|error| format!("{}: {error}", server.addr))
}

/// Like [`send`], but returns the body, and fails unless the status is 200.
pub(super) fn call(credential: &str, server: &Https, method: &str, target: &str) -> Result<String, String> {
    successful(send(credential, server, method, target)?)
        .map_err(|error| format!("{} {target}: {error}", server.addr))
}

/// Like [`call`], for a `GET` of JSON.
pub(super) fn get(credential: &str, server: &Https, target: &str) -> Result<Value, String> {
    serde_json::from_str(&call(credential, server, "GET", target)?).map_err(|error| error.to_string())
}

fn successful(reply: Reply) -> Result<String, String> {
    ensure(reply.status == 200, || format!("{} {}", reply.status, reply.body))?;
    Ok(reply.body)
}
