//! A cluster on loopback whose links a test can cut.

use crate::clock::FakeClock;
use crate::config::Config;
use crate::handshake_relay::HandshakeRelay;
use crate::node::Node;
use crate::ports::free_port;
use crate::proxy::Proxy;
use crate::wait::{ensure, eventually};
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::sync::OnceLock;
use std::time::Duration;
use tempfile::TempDir;

const SECRET: &str = "Marked-Secret of the members";
/// Timeout for bootstrapping or joining a Raft group on a busy machine.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// Host of the member ports behind proxies. Members also dial the addresses that the others advertise, which
/// must not lead around the proxies.
const PROXIED_HOST: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// A test cluster. Each directed link between two nodes has its own proxy.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<Option<Node>>,
    ports: Vec<u16>,
    killed: Vec<bool>,
    configs: Vec<Config>,
    /// `addresses[i][j]` is the address at which node `i` reaches node `j`.
    addresses: Vec<Vec<String>>,
    proxies: Vec<(usize, usize, Proxy)>,
    /// One for each node that has had to be admitted. Empty without proxies.
    relays: Vec<OnceLock<HandshakeRelay>>,
    member_lists: TempDir,
}

impl Cluster {
    /// Starts `count` nodes in sequence.
    ///
    /// # Panics
    /// If a node fails to start.
    #[track_caller]
    pub fn start(count: usize) -> Self {
        Self::prepare(count, true).start_and_wait(count)
    }

    /// Prepares `capacity` nodes and starts the first `count`.
    ///
    /// # Panics
    /// If a node fails to start.
    #[track_caller]
    pub fn start_partial(count: usize, capacity: usize) -> Self {
        Self::prepare(capacity, true).start_and_wait(count)
    }

    /// Starts `count` nodes, applying `customize` to the settings of each.
    ///
    /// # Panics
    /// If a node fails to start.
    #[track_caller]
    pub fn start_with(count: usize, customize: impl Fn(Config) -> Config) -> Self {
        let mut cluster = Self::prepare(count, true);
        cluster.configs = cluster.configs.into_iter().map(customize).collect();
        cluster.start_and_wait(count)
    }

    /// Starts one node for each of `clocks`.
    ///
    /// # Panics
    /// If a node fails to start.
    #[track_caller]
    pub fn start_with_clocks(clocks: &[FakeClock]) -> Self {
        let mut cluster = Self::prepare(clocks.len(), true);
        cluster.configs =
            clocks.iter().zip(cluster.configs).map(|(clock, config)| clock.apply(config)).collect();
        cluster.start_and_wait(clocks.len())
    }

    /// Starts `count` nodes without proxies. Links cannot be cut.
    ///
    /// # Panics
    /// If a node fails to start.
    #[track_caller]
    pub fn start_direct(count: usize) -> Self {
        Self::start_direct_with(count, |config| config)
    }

    /// Like [`Cluster::start_direct`], applying `customize` to the settings of each node.
    ///
    /// # Panics
    /// If a node fails to start.
    #[track_caller]
    pub fn start_direct_with(count: usize, customize: impl Fn(Config) -> Config) -> Self {
        let mut cluster = Self::prepare(count, false);
        cluster.configs = cluster.configs.into_iter().map(customize).collect();
        cluster.start_and_wait(count)
    }

    /// Prepares `count` nodes and starts the first as the only member. [`Cluster::grow`] adds the others.
    ///
    /// # Panics
    /// If the node fails to start.
    #[track_caller]
    pub fn start_first_of(count: usize) -> Self {
        let mut cluster = Self::prepare(count, true);
        cluster.configs[0] = cluster.configs[0].clone().set("cluster", "bootstrap-expect", "1");
        cluster.start_and_wait(1)
    }

    /// Starts `count` nodes after `prepare` has filled the data directory of the first.
    ///
    /// # Panics
    /// If a node fails to start.
    #[track_caller]
    pub fn start_with_data(count: usize, prepare: impl FnOnce(&Path)) -> Self {
        let mut cluster = Self::unstarted(count);
        cluster.start_node(0, prepare);
        cluster.start_and_wait(count)
    }

    /// Prepares `count` nodes that list each other, for [`Cluster::start_node`].
    pub fn unstarted(count: usize) -> Self {
        let cluster = Self::prepare(count, true);
        cluster.write_member_lists(&(0..count).collect::<Vec<_>>());
        cluster
    }

    /// Starts a node for the first time, after `prepare` has filled its data directory.
    ///
    /// # Panics
    /// If it fails to start.
    #[track_caller]
    pub fn start_node(&mut self, index: usize, prepare: impl FnOnce(&Path)) {
        self.allow_admission(index);
        self.nodes[index] = Some(Node::with_data(self.configs[index].clone(), prepare));
    }

    #[track_caller]
    fn start_and_wait(mut self, count: usize) -> Self {
        self.grow(count);
        self.wait_all_ready();
        self
    }

    /// Adds the first `count` nodes to every member list and starts those not yet started.
    ///
    /// # Panics
    /// If a node fails to start.
    #[track_caller]
    pub fn grow(&mut self, count: usize) {
        self.write_member_lists(&(0..count).collect::<Vec<_>>());
        self.start_first(count);
    }

    /// Waits until every running node has loaded the group's durable data.
    ///
    /// # Panics
    /// On timeout.
    #[track_caller]
    pub fn wait_all_ready(&self) {
        for node in self.all() {
            eventually(READY_TIMEOUT, || {
                let reply = node.get("/nacos/v1/console/health/readiness");
                ensure(reply.status == 200, || format!("{}: {}", node.addr, reply.body))
            });
        }
    }

    /// Replaces the stopped node `removed` with `added` in every member list, and starts `added`.
    ///
    /// # Panics
    /// If the node fails to start.
    #[track_caller]
    pub fn replace(&mut self, removed: usize, added: usize) {
        let all: Vec<usize> = self.running().filter(|node| *node != removed).chain([added]).collect();
        self.write_member_lists(&all);
        self.allow_admission(added);
        self.nodes[added] = Some(Node::with(self.configs[added].clone()));
    }

    /// Adds node `added` to every member list and returns its settings. The caller starts and owns the node.
    pub fn invite(&self, added: usize) -> Config {
        self.write_member_lists(&self.running().chain([added]).collect::<Vec<_>>());
        self.allow_admission(added);
        self.configs[added].clone()
    }

    /// Makes a node's advertised address lead to it, as far as its admission needs.
    fn allow_admission(&self, index: usize) {
        let port = self.ports[index] + 1_001;
        let start = || HandshakeRelay::start((Ipv4Addr::LOCALHOST, port).into(), (PROXIED_HOST, port).into());
        self.relays.get(index).map(|relay| relay.get_or_init(start));
    }

    fn allow_admission_if_empty(&self, index: usize) {
        if !self.node(index).data().join("muster.redb").exists() {
            self.allow_admission(index);
        }
    }

    /// Returns the main ports of all nodes, running or not.
    pub fn ports(&self) -> &[u16] {
        &self.ports
    }

    #[track_caller]
    fn start_first(&mut self, count: usize) {
        let are_founders = self.nodes.iter().all(Option::is_none);
        for node in 0..count {
            if self.nodes[node].is_none() {
                if !are_founders {
                    self.allow_admission(node);
                }
                self.nodes[node] = Some(Node::with(self.configs[node].clone()));
            }
        }
    }

    /// Atomically writes the member list of each of these nodes, listing all of them.
    fn write_member_lists(&self, all: &[usize]) {
        all.iter().for_each(|node| self.write_member_list(*node, all));
    }

    /// Replaces the member list of one node.
    ///
    /// # Panics
    /// If the file cannot be written.
    pub fn write_member_list(&self, node: usize, members: &[usize]) {
        let new = self.member_lists.path().join("new");
        let list: Vec<&str> = members.iter().map(|other| self.addresses[node][*other].as_str()).collect();
        std::fs::write(&new, list.join("\n")).expect("the list is written");
        std::fs::rename(new, self.member_list_path(node)).expect("the list is renamed into place");
    }

    fn member_list_path(&self, node: usize) -> PathBuf {
        self.member_lists.path().join(format!("{node}.conf"))
    }

    fn prepare(count: usize, use_proxies: bool) -> Self {
        let member_lists = TempDir::with_prefix("muster-members-").expect("a temporary directory");
        let ports: Vec<u16> = (0..count).map(|_| free_port()).collect();
        let mut cluster = Self {
            nodes: (0..count).map(|_| None).collect(),
            ports: ports.clone(),
            killed: vec![false; count],
            configs: Vec::new(),
            addresses: Vec::new(),
            proxies: Vec::new(),
            relays: (0..count).filter(|_| use_proxies).map(|_| OnceLock::new()).collect(),
            member_lists,
        };
        for from in 0..count {
            let mut addresses = Vec::new();
            for (to, port) in ports.iter().enumerate() {
                if to == from || !use_proxies {
                    addresses.push(format!("127.0.0.1:{port}"));
                    continue;
                }
                let proxy = Proxy::for_member_at(PROXIED_HOST, *port);
                addresses.push(format!("127.0.0.1:{}", proxy.port()));
                cluster.proxies.push((from, to, proxy));
            }
            let mut config = Config::new()
                .text("http", "bind", &format!("127.0.0.1:{}", ports[from]))
                .text("lookup", "type", "file")
                .text("lookup.settings", "file", &cluster.member_list_path(from).to_string_lossy())
                .text("cluster", "secret", SECRET);
            if use_proxies {
                config = config.text("cluster", "bind", &format!("{PROXIED_HOST}:{}", ports[from] + 1_001));
            }
            cluster.configs.push(config);
            cluster.addresses.push(addresses);
        }
        cluster
    }

    /// Returns a node.
    ///
    /// # Panics
    /// If it was never started.
    pub fn node(&self, index: usize) -> &Node {
        self.nodes[index].as_ref().expect("it runs")
    }

    /// Like [`Cluster::node`], for changing its settings.
    ///
    /// # Panics
    /// If it was never started.
    pub fn node_mut(&mut self, index: usize) -> &mut Node {
        self.nodes[index].as_mut().expect("it was started")
    }

    /// All running nodes.
    pub fn all(&self) -> impl Iterator<Item = &Node> {
        self.running().map(|index| self.node(index))
    }

    /// Returns the indices of the running nodes.
    pub fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(|index| self.nodes[*index].is_some() && !self.killed[*index])
    }

    /// Sends `SIGKILL` to a node. Its data is kept for [`Cluster::revive`].
    ///
    /// # Panics
    /// If it is not running.
    pub fn kill(&mut self, index: usize) {
        self.nodes[index].as_mut().expect("it runs").kill();
        self.killed[index] = true;
    }

    /// Stops a node gracefully. Its data is kept for [`Cluster::revive`].
    ///
    /// # Panics
    /// If it is not running or exits with a non-zero code.
    #[track_caller]
    pub fn stop(&mut self, index: usize) {
        self.nodes[index].as_mut().expect("it runs").stop();
        self.killed[index] = true;
    }

    /// Waits for a node to exit on its own. Any remaining data is kept for [`Cluster::revive`].
    ///
    /// # Panics
    /// If it is not running, or on timeout.
    #[track_caller]
    pub fn wait_exit(&mut self, index: usize) -> ExitStatus {
        let status = self.nodes[index].as_mut().expect("it runs").wait();
        self.killed[index] = true;
        status
    }

    /// Deletes the data directory of a stopped node, simulating a disk replacement.
    ///
    /// # Panics
    /// If it is running or was never started.
    #[track_caller]
    pub fn wipe_data(&self, index: usize) {
        self.stopped_node(index).delete_data();
    }

    /// Replaces the data directory of a stopped node with `copy`.
    ///
    /// # Panics
    /// If it is running or was never started.
    #[track_caller]
    pub fn restore_data(&self, index: usize, copy: &TempDir) {
        self.stopped_node(index).restore_data(copy.path());
    }

    /// Returns a point-in-time copy of a running node's data directory.
    ///
    /// # Panics
    /// If it is not running.
    #[track_caller]
    pub fn copy_data(&self, index: usize) -> TempDir {
        let mut copy = None;
        self.node(index).pause_while(|| copy = Some(self.node(index).copy_data()));
        copy.expect("just made")
    }

    #[track_caller]
    fn stopped_node(&self, index: usize) -> &Node {
        assert!(self.killed[index], "node {index} runs");
        self.node(index)
    }

    /// Restarts a killed or stopped node with its existing data.
    ///
    /// # Panics
    /// If it fails to start.
    #[track_caller]
    pub fn revive(&mut self, index: usize) {
        self.allow_admission_if_empty(index);
        self.nodes[index].as_mut().expect("it was started").start_again();
        self.killed[index] = false;
    }

    /// Like [`Cluster::revive`], after applying `customize` to the node's settings.
    ///
    /// # Panics
    /// If it fails to start.
    #[track_caller]
    pub fn revive_with(&mut self, index: usize, customize: impl FnOnce(Config) -> Config) {
        self.allow_admission_if_empty(index);
        self.configs[index] = customize(self.configs[index].clone());
        self.nodes[index].as_mut().expect("it was started").start_again_with(self.configs[index].clone());
        self.killed[index] = false;
    }

    /// Stops a node and restarts it with the binary under test.
    ///
    /// # Panics
    /// If it is not running or fails to start.
    #[track_caller]
    pub fn upgrade(&mut self, index: usize) {
        self.configs[index] = self.configs[index].clone().with_program(None);
        let node = self.nodes[index].as_mut().expect("it runs");
        node.stop();
        node.start_again_with(self.configs[index].clone());
    }

    /// Restarts all killed or stopped nodes in sequence.
    ///
    /// # Panics
    /// If a node fails to start.
    #[track_caller]
    pub fn revive_all(&mut self) {
        for index in 0..self.nodes.len() {
            if self.killed[index] {
                self.revive(index);
            }
        }
    }

    /// Cuts all connections between `index` and the others.
    pub fn isolate(&self, index: usize) {
        self.proxies_of(index).for_each(|proxy| {
            proxy.cut();
        });
    }

    /// Cuts the connections between two nodes; both still reach all others.
    pub fn cut_link(&self, one: usize, other: usize) {
        for (from, to, proxy) in &self.proxies {
            if [(one, other), (other, one)].contains(&(*from, *to)) {
                proxy.cut();
            }
        }
    }

    /// Makes the address under which `from` lists `to` lead to `target`, like a changed DNS record. Open
    /// connections stay.
    pub fn repoint(&self, from: usize, to: usize, target: usize) {
        self.proxy(from, to).inspect(|proxy| proxy.repoint(self.ports[target]));
    }

    /// Drops the packets of the connections that `from` opens to `to`, until [`Cluster::heal`].
    pub fn silence(&self, from: usize, to: usize) {
        self.proxy(from, to).inspect(|proxy| proxy.silence());
    }

    /// Stops propagating connection closes between `index` and the others, until [`Cluster::heal`].
    pub fn linger(&self, index: usize) {
        self.proxies_of(index).for_each(Proxy::linger);
    }

    /// Restores all links of `index`.
    pub fn heal(&self, index: usize) {
        self.proxies_of(index).for_each(Proxy::heal);
    }

    /// Limits each link of `index` to `bytes` per second in each direction. `None` removes the limit.
    pub fn throttle(&self, index: usize, bytes: Option<u64>) {
        self.proxies_of(index).for_each(|proxy| proxy.throttle(bytes));
    }

    fn proxy(&self, from: usize, to: usize) -> Option<&Proxy> {
        self.proxies.iter().find(|proxy| (proxy.0, proxy.1) == (from, to)).map(|(_, _, proxy)| proxy)
    }

    fn proxies_of(&self, index: usize) -> impl Iterator<Item = &Proxy> {
        let involves_node = move |(from, to, _): &&(usize, usize, Proxy)| *from == index || *to == index;
        self.proxies.iter().filter(involves_node).map(|(_, _, proxy)| proxy)
    }
}
