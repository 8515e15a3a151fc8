//! Configuration publishers and listeners that run during a drill.

use super::load::Load;
use muster_tests::wait::{hold, pause};
use muster_tests::{Cluster, Http, Request, encode, eventually, name};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::Scope;
use std::time::Duration;

const PATH: &str = "/nacos/v1/cs/configs";
/// Delay between publications and between retries.
const PACE: Duration = Duration::from_millis(100);
/// Allows for an election and a client failover.
const SETTLED: Duration = Duration::from_secs(60);
/// The last content published to each configuration.
const END: &str = "end";

/// One configuration per node, published through that node and listened to at the next.
pub(super) struct Configs {
    nodes: Vec<Http>,
    ids: Vec<String>,
    acknowledged: Vec<AtomicU64>,
}

impl Configs {
    pub(super) fn new(nodes: Vec<Http>) -> Self {
        let ids = nodes.iter().map(|_| name("followed")).collect();
        let acknowledged = nodes.iter().map(|_| AtomicU64::new(0)).collect();
        Self { nodes, ids, acknowledged }
    }

    /// Publishes and listens until `load` stops, then publishes the final content.
    pub(super) fn start<'scope, 'env>(&'scope self, scope: &'scope Scope<'scope, 'env>, load: &'scope Load) {
        for at in 0..self.ids.len() {
            scope.spawn(move || self.publish_all(at, load));
            scope.spawn(move || self.follow(at, load));
        }
    }

    fn publish(&self, at: usize, node: &Http, text: &str) -> bool {
        let form = format!("dataId={}&group=G&content={text}", self.ids[at]);
        let reply = node.try_send(&Request::new("POST", PATH).form(form));
        let done = reply.is_ok_and(|reply| reply.status == 200 && reply.body == "true");
        if done {
            self.acknowledged[at].fetch_add(1, Ordering::Relaxed);
        }
        done
    }

    fn publish_all(&self, at: usize, load: &Load) {
        for number in 0_u64.. {
            if load.is_over() {
                break;
            }
            self.publish(at, &self.nodes[at], &number.to_string());
            pause(PACE);
        }
        eventually(SETTLED, || {
            let done = self.nodes.iter().any(|node| self.publish(at, node, END));
            hold(done, || format!("nobody takes the last text of {}", self.ids[at]))
        });
    }

    /// Listens like a 1.x client, failing over to the next node.
    fn follow(&self, at: usize, load: &Load) {
        let (mut node, mut known) = (at + 1, String::new());
        while !load.is_over() || known != END {
            let asked = &self.nodes[node % self.nodes.len()];
            match self.next(at, asked) {
                Some(text) => known = text,
                None => {
                    node += 1;
                    pause(PACE);
                }
            }
        }
    }

    /// Returns the current content. Unless it is final, first long-polls for a change. Returns `None` if the
    /// node is unavailable.
    fn next(&self, at: usize, node: &Http) -> Option<String> {
        let id = &self.ids[at];
        let found = node.try_send(&Request::new("GET", format!("{PATH}?dataId={id}&group=G"))).ok()?;
        if found.status == 503 {
            return None;
        }
        if found.status == 200 && found.body == END {
            return Some(found.body);
        }
        let md5 = found.header("content-md5").unwrap_or_default();
        let line = encode(&format!("{id}\u{2}G\u{2}{md5}\u{1}"));
        let poll =
            Request::new("POST", format!("{PATH}/listener")).header("Long-Pulling-Timeout", "10000").held();
        node.try_send(&poll.form(format!("Listening-Configs={line}"))).ok()?;
        Some(found.body)
    }

    /// Asserts that every node has the final content and all acknowledged publications in its history.
    #[track_caller]
    pub(super) fn are_as_acknowledged(&self, cluster: &Cluster) {
        for (id, acknowledged) in self.ids.iter().zip(&self.acknowledged) {
            for node in cluster.all() {
                eventually(SETTLED, || {
                    let found = node.get(format!("{PATH}?dataId={id}&group=G")).body;
                    hold(found == END, || format!("{} has {found:?} as {id}", node.addr))
                });
                let past =
                    node.get(format!("/nacos/v3/admin/cs/history/list?dataId={id}&groupName=G")).data();
                let (kept, wanted) = (past["totalCount"].as_u64(), acknowledged.load(Ordering::Relaxed));
                assert!(
                    kept.is_some_and(|kept| kept >= wanted),
                    "{}: {kept:?} of {wanted} publications",
                    node.addr
                );
            }
        }
    }
}
