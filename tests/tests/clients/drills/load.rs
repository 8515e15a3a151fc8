//! Client load that runs during a drill and records what clients observe.

use muster_tests::client::{Change, Client};
use muster_tests::seen::{hosts, ports};
use muster_tests::wait::{hold, pause};
use muster_tests::{Clock, Cluster, Http, Request, addr, eventually, name};
use serde_json::{Value, json};
use std::collections::HashSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::Scope;
use std::time::Duration;

/// Allows for a start, an election, and clients that reconnect with backoff.
const SETTLED: Duration = Duration::from_secs(60);
/// Delay between requests of one client: enough load to detect faults without saturating the machine.
const PACE: Duration = Duration::from_millis(100);
/// Writes that must succeed before the next step.
const SOME: usize = 5;
/// Concurrent writers per node for bulk writes.
const WRITERS: usize = 8;

/// A service with one instance that stays registered throughout.
pub(super) struct Stable {
    pub(super) service: String,
    pub(super) ip: String,
}

/// An instance that an SDK registered and possibly deregistered.
#[derive(Clone)]
struct Written {
    service: String,
    ip: String,
    there: bool,
}

pub(super) struct Load {
    nodes: Vec<Http>,
    clock: Clock,
    over: AtomicBool,
    pub(super) stable: Vec<Stable>,
    /// service for durable writes, which use the port as a sequence number
    durable: String,
    ip: String,
    next: AtomicU64,
    acknowledged: Mutex<Vec<u64>>,
    written: Mutex<Vec<Written>>,
    lists: AtomicU64,
    wrong: Mutex<Vec<String>>,
    /// durable writes that reached all nodes, and so must be in every later list
    settled: Mutex<Vec<u64>>,
    seen: Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    /// time of the last acknowledged durable write
    last: Option<Duration>,
    /// The longest time between two acknowledged durable writes.
    silence: Duration,
    /// the longest time that the nodes took to converge
    convergence: Duration,
    events: usize,
    lost: usize,
}

pub(super) struct Over<'a>(&'a AtomicBool);

impl Drop for Over<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Calls `poll` repeatedly while `work` runs.
pub(super) fn meanwhile<T>(look: impl Fn() + Sync, work: impl FnOnce() -> T) -> T {
    let over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !over.load(Ordering::Relaxed) {
                look();
                pause(Duration::from_millis(5));
            }
        });
        let _over = Over(&over);
        work()
    })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Load {
    pub(super) fn new(ports: &[u16], stable: Vec<Stable>) -> Self {
        let at = |port: &u16| Http { addr: SocketAddr::from((Ipv4Addr::LOCALHOST, *port)) };
        Self {
            nodes: ports.iter().map(at).collect(),
            clock: Clock::start(),
            over: AtomicBool::new(false),
            stable,
            durable: name("durable"),
            ip: addr(),
            next: AtomicU64::new(1),
            acknowledged: Mutex::default(),
            written: Mutex::default(),
            lists: AtomicU64::new(0),
            wrong: Mutex::default(),
            settled: Mutex::default(),
            seen: Mutex::default(),
        }
    }

    pub(super) fn is_over(&self) -> bool {
        self.over.load(Ordering::Relaxed)
    }

    /// Returns a guard that stops the load on drop.
    pub(super) fn over(&self) -> Over<'_> {
        Over(&self.over)
    }

    /// Starts a durable writer and a reader per node, and an ephemeral writer per client.
    pub(super) fn start<'scope, 'env>(
        &'scope self,
        scope: &'scope Scope<'scope, 'env>,
        clients: impl Iterator<Item = &'env Client>,
    ) {
        for node in &self.nodes {
            scope.spawn(|| self.again(|| _ = self.write(node)));
            scope.spawn(|| self.again(|| self.read(node)));
        }
        for client in clients {
            scope.spawn(|| self.again(|| self.publish(client)));
        }
    }

    fn again(&self, work: impl Fn()) {
        while !self.over.load(Ordering::Relaxed) {
            work();
            pause(PACE);
        }
    }

    /// Makes one durable write and returns whether it was acknowledged.
    fn write(&self, node: &Http) -> bool {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        let target = format!(
            "/nacos/v1/ns/instance?serviceName={}&ip={}&port={number}&ephemeral=false",
            self.durable, self.ip
        );
        let reply = node.try_send(&Request::new("POST", target));
        let done = reply.is_ok_and(|reply| reply.status == 200 && reply.body == "ok");
        if done {
            let now = self.clock.elapsed();
            let mut seen = lock(&self.seen);
            let last = seen.last.replace(now).unwrap_or(now);
            seen.silence = seen.silence.max(now.saturating_sub(last));
            drop(seen);
            lock(&self.acknowledged).push(number);
        }
        done
    }

    /// Makes `count` durable writes through all running nodes.
    #[track_caller]
    pub(super) fn writes(&self, cluster: &Cluster, count: usize) {
        let left = AtomicUsize::new(count);
        let take =
            || left.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_ok();
        let clock = Clock::start();
        std::thread::scope(|scope| {
            for node in cluster.all().flat_map(|node| [node.http(); WRITERS]) {
                scope.spawn(move || {
                    while take() {
                        while !self.write(&node) && clock.elapsed() < SETTLED {
                            pause(PACE);
                        }
                    }
                });
            }
        });
        assert!(clock.elapsed() < SETTLED, "{count} writes took {:?}", clock.elapsed());
    }

    /// Checks that any list from `node` includes the stable instances and the converged writes.
    fn read(&self, node: &Http) {
        for Stable { service, ip } in &self.stable {
            self.listed(node, service, |hosts| {
                hold(hosts.iter().any(|host| host["ip"] == *ip), || format!("{hosts:?} without {ip}"))
            });
        }
        let settled = lock(&self.settled).clone();
        self.listed(node, &self.durable, |hosts| {
            let ports: HashSet<u64> = hosts.iter().filter_map(|host| host["port"].as_u64()).collect();
            let lacks: Vec<_> = settled.iter().filter(|number| !ports.contains(number)).collect();
            hold(lacks.is_empty(), || format!("{} durable ones without {lacks:?}", ports.len()))
        });
    }

    /// Fetches and counts a list, and records any violation. Error responses are ignored.
    fn listed(&self, node: &Http, service: &str, judge: impl Fn(&[Value]) -> Result<(), String>) {
        let target = format!("/nacos/v1/ns/instance/list?serviceName={service}");
        let Ok(reply) = node.try_send(&Request::new("GET", target)) else { return };
        if reply.status != 200 {
            return;
        }
        self.lists.fetch_add(1, Ordering::Relaxed);
        let hosts = reply.value()["hosts"].as_array().cloned().unwrap_or_default();
        if let Err(wrong) = judge(&hosts) {
            lock(&self.wrong).push(format!("{} at {:?}: {wrong}", node.addr, self.clock.elapsed()));
        }
    }

    /// Reads from one node continuously while `work` runs, to catch transient states.
    pub(super) fn watching<T>(&self, node: usize, work: impl FnOnce() -> T) -> T {
        meanwhile(|| self.read(&self.nodes[node]), work)
    }

    /// Registers an instance of a new service, and deregisters every third one.
    fn publish(&self, client: &Client) {
        let (service, ip) = (name("load"), addr());
        let what = json!({"service": service, "ip": ip, "port": 8080});
        if client.attempt("register", what.clone()).is_none() {
            return;
        }
        let third = lock(&self.written).len() % 3 == 2;
        let there = !(third && client.attempt("deregister", what).is_some());
        lock(&self.written).push(Written { service, ip, there });
        pause(PACE * 4);
    }

    /// Counts a fault or operation that is about to be applied.
    pub(super) fn event(&self) {
        lock(&self.seen).events += 1;
    }

    /// Waits until a few more durable writes are acknowledged.
    #[track_caller]
    pub(super) fn proceeds(&self) {
        let before = lock(&self.acknowledged).len();
        eventually(SETTLED, || {
            let now = lock(&self.acknowledged).len();
            hold(now >= before + SOME, || format!("{} durable writes", now - before))
        });
    }

    /// Waits for progress, and until at least `time` has passed.
    #[track_caller]
    pub(super) fn proceeds_for(&self, time: Duration) {
        let clock = Clock::start();
        self.proceeds();
        clock.until(time);
    }

    /// Waits until all running nodes have every write acknowledged so far.
    #[track_caller]
    pub(super) fn converges(&self, cluster: &Cluster) {
        let clock = Clock::start();
        let (numbers, written) = (lock(&self.acknowledged).clone(), lock(&self.written).clone());
        eventually(SETTLED, || self.missing(cluster, &numbers, &written));
        lock(&self.settled).clone_from(&numbers);
        let mut seen = lock(&self.seen);
        seen.convergence = seen.convergence.max(clock.elapsed());
    }

    fn missing(&self, cluster: &Cluster, numbers: &[u64], written: &[Written]) -> Result<(), String> {
        for node in cluster.all() {
            let listed = ports(node, &self.durable);
            let lost: Vec<_> = numbers.iter().filter(|number| !listed.contains(number)).collect();
            hold(lost.is_empty(), || format!("{} lost {lost:?}", node.addr))?;
            for Written { service, ip, there } in written {
                let listed = hosts(node, service);
                let wanted: &[String] = if *there { std::slice::from_ref(ip) } else { &[] };
                hold(listed == wanted, || {
                    format!("{} lists {listed:?} of {service}, not {wanted:?}", node.addr)
                })?;
            }
        }
        Ok(())
    }

    /// Asserts that all nodes converge and have every acknowledged write.
    #[track_caller]
    pub(super) fn is_as_acknowledged(&self, cluster: &Cluster) {
        self.converges(cluster);
        let lists: Vec<Vec<u64>> = cluster.all().map(|node| ports(node, &self.durable)).collect();
        assert!(lists.iter().all(|list| *list == lists[0]), "not equal: {lists:?}");
        let numbers = lock(&self.acknowledged);
        lock(&self.seen).lost = numbers.iter().filter(|number| !lists[0].contains(number)).count();
    }

    /// The longest time without a durable write so far.
    pub(super) fn silence(&self) -> Duration {
        lock(&self.seen).silence
    }

    /// Checks the notifications that a subscriber of a stable service received.
    pub(super) fn heard(&self, changes: &[Change], stable: &Stable) {
        for change in changes {
            self.lists.fetch_add(1, Ordering::Relaxed);
            if !change.hosts.contains(&crate::common::up(&stable.ip, 8080)) {
                lock(&self.wrong).push(format!("a subscriber of {}: {change:?}", stable.service));
            }
        }
    }

    /// Writes the drill's report, and fails on any lost write or incorrect list.
    #[track_caller]
    pub(super) fn report(&self, what: &str) {
        let (seen, wrong) = (lock(&self.seen), lock(&self.wrong));
        let report = json!({
            "drill": what,
            "events": seen.events,
            "durable": lock(&self.acknowledged).len(),
            "ephemeral": lock(&self.written).len(),
            "lost": seen.lost,
            "lists": self.lists.load(Ordering::Relaxed),
            "wrong": wrong.len(),
            "convergeSeconds": seen.convergence.as_secs_f64(),
            "withoutLeaderSeconds": seen.silence.as_secs_f64(),
        });
        let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("../drills");
        std::fs::create_dir_all(&folder).expect("target is writable");
        let file = folder.join(format!("{}.json", what.replace(' ', "-")));
        std::fs::write(file, report.to_string()).expect("target is writable");
        assert!(wrong.is_empty(), "{what}: {wrong:#?}");
        assert_eq!(seen.lost, 0, "{what}");
    }
}
