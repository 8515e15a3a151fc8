//! Configuration publishers and listeners that run during a drill.

use super::load::DrillLoad;
use muster_tests::wait::{ensure, pause};
use muster_tests::{Cluster, Http, Request, Stopwatch, encode, eventually, name};
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::Scope;
use std::time::Duration;

const PATH: &str = "/nacos/v1/cs/configs";
/// Delay between publications and between retries.
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);
/// Allows for an election and a client failover.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// The last content published to each configuration.
const FINAL_CONTENT: &str = "end";

/// One configuration per node, published through that node and listened to at the next.
pub(super) struct ConfigLoad {
    nodes: Vec<Http>,
    ids: Vec<String>,
    acknowledged: Vec<AtomicU64>,
}

impl ConfigLoad {
    pub(super) fn new(nodes: Vec<Http>) -> Self {
        let ids = nodes.iter().map(|_| name("followed")).collect();
        let acknowledged = nodes.iter().map(|_| AtomicU64::new(0)).collect();
        Self { nodes, ids, acknowledged }
    }

    /// Publishes and listens until `load` stops, then publishes the final content.
    pub(super) fn start<'scope, 'env>(
        &'scope self,
        scope: &'scope Scope<'scope, 'env>,
        load: &'scope DrillLoad,
    ) {
        for index in 0..self.ids.len() {
            scope.spawn(move || self.publish_all(index, load));
            scope.spawn(move || self.listen(index, load));
        }
    }

    fn publish(&self, index: usize, node: &Http, text: &str) -> bool {
        let form = format!("dataId={}&group=G&content={text}", self.ids[index]);
        let reply = node.try_send(&Request::new("POST", PATH).form(form));
        let done = reply.is_ok_and(|reply| reply.status == 200 && reply.body == "true");
        if done {
            self.acknowledged[index].fetch_add(1, Ordering::Relaxed);
        }
        done
    }

    fn publish_all(&self, index: usize, load: &DrillLoad) {
        for number in 0_u64.. {
            if load.is_stopped() {
                break;
            }
            self.publish(index, &self.nodes[index], &number.to_string());
            pause(REQUEST_INTERVAL);
        }
        eventually(RECOVERY_TIMEOUT, || {
            let done = self.nodes.iter().any(|node| self.publish(index, node, FINAL_CONTENT));
            ensure(done, || format!("no node accepts the final content of {}", self.ids[index]))
        });
    }

    /// Listens like a 1.x client, failing over to the next node.
    fn listen(&self, index: usize, load: &DrillLoad) {
        let (mut node, mut content) = (index + 1, String::new());
        let mut stopped = None;
        while !load.is_stopped() || content != FINAL_CONTENT {
            // After a failed step, this node may stay isolated and never get the final content.
            if load.is_stopped() {
                let waited = stopped.get_or_insert_with(Stopwatch::start).elapsed();
                assert!(waited < 2 * RECOVERY_TIMEOUT, "the listener of {} has {content:?}", self.ids[index]);
            }
            let server = &self.nodes[node % self.nodes.len()];
            match self.poll(index, server) {
                Some(text) => content = text,
                None => {
                    node += 1;
                    pause(REQUEST_INTERVAL);
                }
            }
        }
    }

    /// Returns the current content. Unless it is final, first long-polls for a change. Returns `None` if the
    /// node is unavailable.
    fn poll(&self, index: usize, node: &Http) -> Option<String> {
        let id = &self.ids[index];
        let found = node.try_send(&Request::new("GET", format!("{PATH}?dataId={id}&group=G"))).ok()?;
        if found.status == 503 {
            return None;
        }
        if found.status == 200 && found.body == FINAL_CONTENT {
            return Some(found.body);
        }
        let md5 = found.header("content-md5").unwrap_or_default();
        let line = encode(&format!("{id}\u{2}G\u{2}{md5}\u{1}"));
        let poll = Request::new("POST", format!("{PATH}/listener"))
            .header("Long-Pulling-Timeout", "10000")
            .long_poll();
        node.try_send(&poll.form(format!("Listening-Configs={line}"))).ok()?;
        Some(found.body)
    }

    /// Asserts that every node has the final content and all acknowledged publications in its history.
    #[track_caller]
    pub(super) fn assert_no_lost_writes(&self, cluster: &Cluster) {
        for (id, acknowledged) in self.ids.iter().zip(&self.acknowledged) {
            for node in cluster.all() {
                eventually(RECOVERY_TIMEOUT, || {
                    let found = node.get(format!("{PATH}?dataId={id}&group=G")).body;
                    ensure(found == FINAL_CONTENT, || format!("{} has {found:?} as {id}", node.addr))
                });
                let history =
                    node.get(format!("/nacos/v3/admin/cs/history/list?dataId={id}&groupName=G")).data();
                let (stored, expected) =
                    (history["totalCount"].as_u64(), acknowledged.load(Ordering::Relaxed));
                assert!(
                    stored.is_some_and(|stored| stored >= expected),
                    "{}: {stored:?} of {expected} publications",
                    node.addr
                );
            }
        }
    }
}
