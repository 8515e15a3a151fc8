//! Several nodes of one cluster on loopback, joined by connections that a test can cut.

use crate::config::Config;
use crate::node::Node;
use crate::ports::free_port;
use crate::proxy::Proxy;
use crate::wait::{eventually, hold};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;
use tempfile::TempDir;

const SECRET: &str = "Marked-Secret of the members";
/// Time for a group to be founded or joined on a busy machine.
const READY_MOST: Duration = Duration::from_secs(60);

/// A cluster. Node `i` reaches node `j` through a proxy of its own.
#[derive(Debug)]
pub struct Cluster {
    nodes: Vec<Option<Node>>,
    ports: Vec<u16>,
    killed: Vec<bool>,
    configs: Vec<Config>,
    /// of all nodes, as each one reaches them
    addresses: Vec<Vec<String>>,
    proxies: Vec<(usize, usize, Proxy)>,
    lists: TempDir,
}

impl Cluster {
    /// Starts `count` nodes, one after the other.
    ///
    /// # Panics
    /// When one does not start.
    #[track_caller]
    pub fn start(count: usize) -> Self {
        Self::prepare(count, true).started(count)
    }

    /// Starts the first `count` of `most` nodes, one after the other.
    ///
    /// # Panics
    /// When one does not start.
    #[track_caller]
    pub fn start_of(count: usize, most: usize) -> Self {
        Self::prepare(most, true).started(count)
    }

    /// The same with more settings, for every node.
    ///
    /// # Panics
    /// When one does not start.
    #[track_caller]
    pub fn start_with(count: usize, more: impl Fn(Config) -> Config) -> Self {
        let mut cluster = Self::prepare(count, true);
        cluster.configs = cluster.configs.into_iter().map(more).collect();
        cluster.started(count)
    }

    /// The same without the proxies: nothing can be cut, and nothing is between the nodes.
    ///
    /// # Panics
    /// When one does not start.
    #[track_caller]
    pub fn direct(count: usize) -> Self {
        Self::prepare(count, false).started(count)
    }

    /// Starts the first of `count` nodes, whose list has only itself. The others come by [`Cluster::grow`].
    ///
    /// # Panics
    /// When it does not start.
    #[track_caller]
    pub fn first_of(count: usize) -> Self {
        let mut cluster = Self::prepare(count, true);
        cluster.configs[0] = cluster.configs[0].clone().set("cluster", "expect", "1");
        cluster.started(1)
    }

    /// Starts `count` nodes, one after the other; `prepare` fills the data folder of the first one before.
    ///
    /// # Panics
    /// When one does not start.
    #[track_caller]
    pub fn start_over(count: usize, prepare: impl FnOnce(&Path)) -> Self {
        let mut cluster = Self::prepare(count, true);
        cluster.put_lists(&(0..count).collect::<Vec<_>>());
        cluster.nodes[0] = Some(Node::over(cluster.configs[0].clone(), prepare));
        cluster.started(count)
    }

    #[track_caller]
    fn started(mut self, count: usize) -> Self {
        self.grow(count);
        self.all_ready();
        self
    }

    /// Puts the first `count` nodes into every list, and starts those that do not run.
    ///
    /// # Panics
    /// When one does not start.
    #[track_caller]
    pub fn grow(&mut self, count: usize) {
        self.put_lists(&(0..count).collect::<Vec<_>>());
        self.start_first(count);
    }

    /// Waits until every running node has the durable data of the group.
    ///
    /// # Panics
    /// When one does not get them in time.
    #[track_caller]
    pub fn all_ready(&self) {
        for node in self.all() {
            eventually(READY_MOST, || {
                let reply = node.get("/nacos/v1/console/health/readiness");
                hold(reply.status == 200, || format!("{}: {}", node.addr, reply.body))
            });
        }
    }

    /// Starts `fresh` and puts it into every list in the place of `gone`, which does not run any more.
    ///
    /// # Panics
    /// When it does not start.
    #[track_caller]
    pub fn replace(&mut self, gone: usize, fresh: usize) {
        let all: Vec<usize> = self.running().filter(|node| *node != gone).chain([fresh]).collect();
        self.put_lists(&all);
        self.nodes[fresh] = Some(Node::with(self.configs[fresh].clone()));
    }

    /// Puts `fresh` into every list, and gives the settings for it: who starts it has it beside the cluster.
    pub fn invite(&self, fresh: usize) -> Config {
        self.put_lists(&self.running().chain([fresh]).collect::<Vec<_>>());
        self.configs[fresh].clone()
    }

    /// The main ports of all nodes, also of those that do not run.
    pub fn ports(&self) -> &[u16] {
        &self.ports
    }

    #[track_caller]
    fn start_first(&mut self, count: usize) {
        for node in 0..count {
            if self.nodes[node].is_none() {
                self.nodes[node] = Some(Node::with(self.configs[node].clone()));
            }
        }
    }

    /// Writes the lists of these nodes, as wholes: each has all of them.
    fn put_lists(&self, all: &[usize]) {
        for &node in all {
            let new = self.lists.path().join("new");
            let list: Vec<&str> = all.iter().map(|other| self.addresses[node][*other].as_str()).collect();
            std::fs::write(&new, list.join("\n")).expect("the list is written");
            std::fs::rename(new, self.list(node)).expect("the list is put in place");
        }
    }

    fn list(&self, node: usize) -> PathBuf {
        self.lists.path().join(format!("{node}.conf"))
    }

    fn prepare(count: usize, cuttable: bool) -> Self {
        let lists = TempDir::with_prefix("muster-members-").expect("a temporary folder");
        let ports: Vec<u16> = (0..count).map(|_| free_port()).collect();
        let mut cluster = Self {
            nodes: (0..count).map(|_| None).collect(),
            ports: ports.clone(),
            killed: vec![false; count],
            configs: Vec::new(),
            addresses: Vec::new(),
            proxies: Vec::new(),
            lists,
        };
        for from in 0..count {
            let mut addresses = Vec::new();
            for (to, port) in ports.iter().enumerate() {
                if to == from || !cuttable {
                    addresses.push(format!("127.0.0.1:{port}"));
                    continue;
                }
                let proxy = Proxy::before_member(*port);
                addresses.push(format!("127.0.0.1:{}", proxy.port()));
                cluster.proxies.push((from, to, proxy));
            }
            let config = Config::new()
                .text("http", "bind", &format!("127.0.0.1:{}", ports[from]))
                .text("lookup", "type", "file")
                .text("lookup.settings", "file", &cluster.list(from).to_string_lossy())
                .text("cluster", "secret", SECRET);
            cluster.configs.push(config);
            cluster.addresses.push(addresses);
        }
        cluster
    }

    /// A running node.
    ///
    /// # Panics
    /// When it was killed.
    pub fn node(&self, index: usize) -> &Node {
        self.nodes[index].as_ref().expect("it runs")
    }

    /// All running nodes.
    pub fn all(&self) -> impl Iterator<Item = &Node> {
        self.running().map(|index| self.node(index))
    }

    /// Which nodes run.
    pub fn running(&self) -> impl Iterator<Item = usize> {
        (0..self.nodes.len()).filter(|index| self.nodes[*index].is_some() && !self.killed[*index])
    }

    /// `SIGKILL`. Its data are kept for [`Cluster::revive`].
    ///
    /// # Panics
    /// When it does not run.
    pub fn kill(&mut self, index: usize) {
        self.nodes[index].as_mut().expect("it runs").kill();
        self.killed[index] = true;
    }

    /// Stops a node in order. Its data are kept for [`Cluster::revive`].
    ///
    /// # Panics
    /// When it does not run, or does not leave with 0.
    #[track_caller]
    pub fn stop(&mut self, index: usize) {
        self.nodes[index].as_mut().expect("it runs").stop();
        self.killed[index] = true;
    }

    /// Waits for the end of a node that ends by itself. What is left of its data is kept for [`Cluster::revive`].
    ///
    /// # Panics
    /// When it does not run, or does not end in time.
    #[track_caller]
    pub fn ends(&mut self, index: usize) -> ExitStatus {
        let status = self.nodes[index].as_mut().expect("it runs").wait();
        self.killed[index] = true;
        status
    }

    /// Deletes the data folder of a node that was killed or stopped, as if its disk were replaced.
    ///
    /// # Panics
    /// When it runs, or was never started.
    #[track_caller]
    pub fn empty(&self, index: usize) {
        self.gone(index).delete_data();
    }

    /// Puts a copy in the place of the data folder of a node that was killed or stopped.
    ///
    /// # Panics
    /// When it runs, or was never started.
    #[track_caller]
    pub fn set_back(&self, index: usize, copy: &TempDir) {
        self.gone(index).set_data_back(copy.path());
    }

    /// A copy of a node's data folder as it is at this moment, also while it runs.
    ///
    /// # Panics
    /// When it was never started.
    #[track_caller]
    pub fn copy_of(&self, index: usize) -> TempDir {
        if self.killed[index] {
            return self.gone(index).copy_data();
        }
        let mut copy = None;
        self.node(index).pause_while(|| copy = Some(self.node(index).copy_data()));
        copy.expect("just made")
    }

    #[track_caller]
    fn gone(&self, index: usize) -> &Node {
        assert!(self.killed[index], "node {index} runs");
        self.node(index)
    }

    /// Starts a killed node again, over its data.
    ///
    /// # Panics
    /// When it does not start.
    #[track_caller]
    pub fn revive(&mut self, index: usize) {
        self.nodes[index].as_mut().expect("it was started").start_again();
        self.killed[index] = false;
    }

    /// Stops a node and starts it again as the program that was built.
    ///
    /// # Panics
    /// When it does not run, or does not start.
    #[track_caller]
    pub fn upgrade(&mut self, index: usize) {
        self.configs[index] = self.configs[index].clone().run_by(None);
        let node = self.nodes[index].as_mut().expect("it runs");
        node.stop();
        node.start_again_with(self.configs[index].clone());
    }

    /// Starts all killed nodes again, one after the other.
    ///
    /// # Panics
    /// When one does not start.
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
        self.of(index).for_each(|proxy| {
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

    /// Hides the end of connections between `index` and the others, until [`Cluster::heal`].
    pub fn linger(&self, index: usize) {
        self.of(index).for_each(Proxy::linger);
    }

    /// Lets them connect again.
    pub fn heal(&self, index: usize) {
        self.of(index).for_each(Proxy::mend);
    }

    /// Lets only so many bytes a second through between `index` and each of the others, in each direction; none lets all
    /// through.
    pub fn throttle(&self, index: usize, bytes: Option<u64>) {
        self.of(index).for_each(|proxy| proxy.throttle(bytes));
    }

    fn of(&self, index: usize) -> impl Iterator<Item = &Proxy> {
        let touches = move |(from, to, _): &&(usize, usize, Proxy)| *from == index || *to == index;
        self.proxies.iter().filter(touches).map(|(_, _, proxy)| proxy)
    }
}
