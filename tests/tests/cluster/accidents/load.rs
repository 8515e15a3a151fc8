//! Writes through every member, and the record of those that were acknowledged.

use super::Random;
use muster_tests::login::{UserSession, bootstrap_admin};
use muster_tests::observe::SHORT_TIMEOUT;
use muster_tests::wait::{ensure, pause};
use muster_tests::{Cluster, Http, Reply, Request, Stopwatch, encode, eventually};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

/// A frozen member never responds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const WRITE_INTERVAL: Duration = Duration::from_millis(400);
/// Keeps an instance without heartbeats for the whole drill.
const LONG_LIVED: &str = "preserved.heart.beat.timeout=3600000,preserved.ip.delete.timeout=3600000";

/// The acknowledged writes. An object is not written again after a write with an unknown outcome.
#[derive(Clone, Debug, Default)]
pub(super) struct Acknowledged {
    /// For each data id, the time of each publish. The content of the nth is n.
    pub(super) configs: BTreeMap<String, Vec<Duration>>,
    /// Whether each persistent instance is registered, by port.
    pub(super) instances: BTreeMap<usize, bool>,
    /// Whether each API key is valid.
    pub(super) keys: BTreeMap<String, bool>,
}

/// The clients of a drill.
pub(super) struct Load {
    pub(super) members: Vec<Http>,
    /// The administrator's token.
    pub(super) token: String,
    pub(super) clock: Stopwatch,
    seed: u64,
    serial: AtomicUsize,
    acknowledged: Mutex<Acknowledged>,
}

impl Load {
    pub(super) fn new(cluster: &Cluster, seed: u64) -> Self {
        bootstrap_admin(cluster.node(0));
        let load = Self {
            members: cluster.all().map(muster_tests::Node::http).collect(),
            token: UserSession::admin(cluster.node(0)).token,
            clock: Stopwatch::start(),
            seed,
            serial: AtomicUsize::new(1),
            acknowledged: Mutex::default(),
        };
        for member in &load.members {
            eventually(SHORT_TIMEOUT, || {
                let reply = load.send(member, "GET", "/v1/cs/configs?dataId=none&group=G");
                ensure(reply.as_ref().is_some_and(|reply| reply.status == 404), || format!("{reply:?}"))
            });
        }
        load
    }

    pub(super) fn acknowledged(&self) -> MutexGuard<'_, Acknowledged> {
        self.acknowledged.lock().expect("not poisoned")
    }

    /// Sends a request as the administrator. Returns `None` without a response.
    pub(super) fn send(&self, member: &Http, method: &str, target: &str) -> Option<Reply> {
        send_as(&self.token, member, method, target)
    }

    /// Publishes `bytes` of content, whatever the outcome.
    pub(super) fn publish_ballast(&self, member: usize, bytes: usize) {
        let form = format!("accessToken={}&content={}", self.token, "x".repeat(bytes));
        let request = Request::new("POST", "/nacos/v1/cs/configs?dataId=ballast&group=G").form(form);
        drop(self.members[member].try_send(&request));
    }

    /// Writes through every member until `work` returns.
    pub(super) fn write_while(&self, work: impl FnOnce()) {
        struct StopOnDrop<'a>(&'a AtomicBool);
        impl Drop for StopOnDrop<'_> {
            fn drop(&mut self) {
                self.0.store(true, Ordering::Relaxed);
            }
        }
        let stopped = AtomicBool::new(false);
        std::thread::scope(|scope| {
            for (member, index) in self.members.iter().zip(0..) {
                let (stopped, mut random) = (&stopped, Random(self.seed ^ (index + 1) << 32));
                scope.spawn(move || {
                    while !stopped.load(Ordering::Relaxed) {
                        self.write(member, &mut random);
                        pause(WRITE_INTERVAL);
                    }
                });
            }
            let _stop = StopOnDrop(&stopped);
            work();
        });
    }

    /// Creates one object, and perhaps changes or removes it.
    fn write(&self, member: &Http, random: &mut Random) {
        let serial = self.serial.fetch_add(1, Ordering::Relaxed);
        let succeeds =
            |method, target: &str| self.send(member, method, target).filter(|reply| reply.status == 200);
        let (kind, is_removed) = (random.below(5), random.below(2) == 0);
        match kind {
            0 | 1 => {
                for version in 1..=1 + random.below(3) {
                    let publish = format!("/v1/cs/configs?dataId=c{serial}&group=G&content={version}");
                    if succeeds("POST", &publish).is_none() {
                        return;
                    }
                    self.acknowledged()
                        .configs
                        .entry(format!("c{serial}"))
                        .or_default()
                        .push(self.clock.elapsed());
                }
            }
            2 => {
                let instance =
                    format!("/v1/ns/instance?serviceName=durable&ip=127.0.0.9&port={serial}&ephemeral=false");
                if succeeds("POST", &instance).is_some()
                    && (!is_removed || succeeds("DELETE", &instance).is_some())
                {
                    self.acknowledged().instances.insert(serial, !is_removed);
                }
            }
            3 => {
                // Ephemeral writes may be lost with their member; the members must only agree on them.
                let instance = format!("/v1/ns/instance?serviceName=ephemeral&ip=127.0.0.8&port={serial}");
                if succeeds("POST", &format!("{instance}&metadata={}", encode(LONG_LIVED))).is_some()
                    && is_removed
                {
                    succeeds("DELETE", &instance);
                }
            }
            _ => {
                let target = format!("/v3/admin/muster/access/key?name=k{serial}");
                let Some(created) = succeeds("POST", &format!("{target}&permissions=public:*:*%3Dr")) else {
                    return;
                };
                if !is_removed || succeeds("DELETE", &target).is_some() {
                    let key = created.data()["key"].as_str().expect("a key").to_owned();
                    self.acknowledged().keys.insert(key, !is_removed);
                }
            }
        }
    }
}

/// Sends a request with a token or API key. `target` has a query. Returns `None` without a response.
pub(super) fn send_as(credential: &str, member: &Http, method: &str, target: &str) -> Option<Reply> {
    let request = Request::new(method, format!("/nacos{target}&accessToken={}", encode(credential)));
    member.try_send(&request.timeout(REQUEST_TIMEOUT)).ok()
}
