//! Client load that runs during a drill and records what clients observe.

use muster_tests::client::{Client, ServiceChange};
use muster_tests::observe::{hosts, ports};
use muster_tests::wait::{ensure, pause};
use muster_tests::{Cluster, Http, Request, Stopwatch, addr, eventually, name};
use serde_json::{Value, json};
use std::collections::HashSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::Scope;
use std::time::Duration;

/// Allows for a start, an election, and clients that reconnect with backoff.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// Delay between requests of one client: enough load to detect faults without saturating the machine.
const REQUEST_INTERVAL: Duration = Duration::from_millis(100);
/// Writes that must succeed before the next step.
const MIN_PROGRESS_WRITES: usize = 5;
/// Concurrent writers per node for bulk writes.
const WRITERS_PER_NODE: usize = 8;

/// A service with one instance that stays registered throughout.
pub(super) struct StableService {
    pub(super) service: String,
    pub(super) ip: String,
}

/// An instance that an SDK registered and possibly deregistered.
#[derive(Clone)]
struct EphemeralWrite {
    service: String,
    ip: String,
    present: bool,
}

pub(super) struct DrillLoad {
    nodes: Vec<Http>,
    clock: Stopwatch,
    stopped: AtomicBool,
    pub(super) stable: Vec<StableService>,
    /// Service for durable writes, which use the port as a sequence number.
    durable: String,
    ip: String,
    next: AtomicU64,
    acknowledged: Mutex<Vec<u64>>,
    written: Mutex<Vec<EphemeralWrite>>,
    lists: AtomicU64,
    violations: Mutex<Vec<String>>,
    /// Durable writes that reached all nodes, and so must be in every later list.
    converged: Mutex<Vec<u64>>,
    stats: Mutex<DrillStats>,
}

#[derive(Default)]
struct DrillStats {
    /// Time of the last acknowledged durable write.
    last_ack: Option<Duration>,
    /// The longest time between two acknowledged durable writes.
    max_write_gap: Duration,
    /// The longest time that the nodes took to converge.
    convergence: Duration,
    events: usize,
    lost: usize,
}

pub(super) struct StopGuard<'a>(&'a AtomicBool);

impl Drop for StopGuard<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Calls `poll` repeatedly while `work` runs.
pub(super) fn poll_during<T>(poll: impl Fn() + Sync, work: impl FnOnce() -> T) -> T {
    let stopped = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            while !stopped.load(Ordering::Relaxed) {
                poll();
                pause(Duration::from_millis(5));
            }
        });
        let _over = StopGuard(&stopped);
        work()
    })
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl DrillLoad {
    pub(super) fn new(ports: &[u16], stable: Vec<StableService>) -> Self {
        let client_for = |port: &u16| Http { addr: SocketAddr::from((Ipv4Addr::LOCALHOST, *port)) };
        Self {
            nodes: ports.iter().map(client_for).collect(),
            clock: Stopwatch::start(),
            stopped: AtomicBool::new(false),
            stable,
            durable: name("durable"),
            ip: addr(),
            next: AtomicU64::new(1),
            acknowledged: Mutex::default(),
            written: Mutex::default(),
            lists: AtomicU64::new(0),
            violations: Mutex::default(),
            converged: Mutex::default(),
            stats: Mutex::default(),
        }
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stopped.load(Ordering::Relaxed)
    }

    /// Returns a guard that stops the load on drop.
    pub(super) fn stopped(&self) -> StopGuard<'_> {
        StopGuard(&self.stopped)
    }

    /// Starts a durable writer and a reader per node, and an ephemeral writer per client.
    pub(super) fn start<'scope, 'env>(
        &'scope self,
        scope: &'scope Scope<'scope, 'env>,
        clients: impl Iterator<Item = &'env Client>,
    ) {
        for node in &self.nodes {
            scope.spawn(|| self.repeat(|| _ = self.write(node)));
            scope.spawn(|| self.repeat(|| self.read(node)));
        }
        for client in clients {
            scope.spawn(|| self.repeat(|| self.publish(client)));
        }
    }

    fn repeat(&self, work: impl Fn()) {
        while !self.stopped.load(Ordering::Relaxed) {
            work();
            pause(REQUEST_INTERVAL);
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
            let mut stats = lock(&self.stats);
            let last = stats.last_ack.replace(now).unwrap_or(now);
            stats.max_write_gap = stats.max_write_gap.max(now.saturating_sub(last));
            drop(stats);
            lock(&self.acknowledged).push(number);
        }
        done
    }

    /// Makes `count` durable writes through all running nodes.
    #[track_caller]
    pub(super) fn write_many(&self, cluster: &Cluster, count: usize) {
        let remaining = AtomicUsize::new(count);
        let take = || {
            remaining
                .try_update(Ordering::Relaxed, Ordering::Relaxed, |remaining| remaining.checked_sub(1))
                .is_ok()
        };
        let clock = Stopwatch::start();
        std::thread::scope(|scope| {
            for node in cluster.all().flat_map(|node| [node.http(); WRITERS_PER_NODE]) {
                scope.spawn(move || {
                    while take() {
                        while !self.write(&node) && clock.elapsed() < RECOVERY_TIMEOUT {
                            pause(REQUEST_INTERVAL);
                        }
                    }
                });
            }
        });
        assert!(clock.elapsed() < RECOVERY_TIMEOUT, "{count} writes took {:?}", clock.elapsed());
    }

    /// Checks that any list from `node` includes the stable instances and the converged writes.
    fn read(&self, node: &Http) {
        for StableService { service, ip } in &self.stable {
            self.check_list(node, service, |hosts| {
                ensure(hosts.iter().any(|host| host["ip"] == *ip), || format!("{hosts:?} without {ip}"))
            });
        }
        let converged = lock(&self.converged).clone();
        self.check_list(node, &self.durable, |hosts| {
            let ports: HashSet<u64> = hosts.iter().filter_map(|host| host["port"].as_u64()).collect();
            let missing: Vec<_> = converged.iter().filter(|number| !ports.contains(number)).collect();
            ensure(missing.is_empty(), || format!("{} durable ones without {missing:?}", ports.len()))
        });
    }

    /// Fetches and counts a list, and records any violation. Error responses are ignored.
    fn check_list(&self, node: &Http, service: &str, validate: impl Fn(&[Value]) -> Result<(), String>) {
        let target = format!("/nacos/v1/ns/instance/list?serviceName={service}");
        let Ok(reply) = node.try_send(&Request::new("GET", target)) else { return };
        if reply.status != 200 {
            return;
        }
        self.lists.fetch_add(1, Ordering::Relaxed);
        let hosts = reply.value()["hosts"].as_array().cloned().unwrap_or_default();
        if let Err(violation) = validate(&hosts) {
            lock(&self.violations).push(format!("{} at {:?}: {violation}", node.addr, self.clock.elapsed()));
        }
    }

    /// Reads from one node continuously while `work` runs, to catch transient states.
    pub(super) fn read_during<T>(&self, node: usize, work: impl FnOnce() -> T) -> T {
        poll_during(|| self.read(&self.nodes[node]), work)
    }

    /// Registers an instance of a new service, and deregisters every third one.
    fn publish(&self, client: &Client) {
        let (service, ip) = (name("load"), addr());
        let args = json!({"service": service, "ip": ip, "port": 8080});
        if client.try_call("register", args.clone()).is_none() {
            return;
        }
        let third = lock(&self.written).len() % 3 == 2;
        let present = !(third && client.try_call("deregister", args).is_some());
        lock(&self.written).push(EphemeralWrite { service, ip, present });
        pause(REQUEST_INTERVAL * 4);
    }

    /// Counts a fault or operation that is about to be applied.
    pub(super) fn record_event(&self) {
        lock(&self.stats).events += 1;
    }

    /// Waits until a few more durable writes are acknowledged.
    #[track_caller]
    pub(super) fn wait_for_progress(&self) {
        let before = lock(&self.acknowledged).len();
        eventually(RECOVERY_TIMEOUT, || {
            let now = lock(&self.acknowledged).len();
            ensure(now >= before + MIN_PROGRESS_WRITES, || format!("{} durable writes", now - before))
        });
    }

    /// Waits for progress, and until at least `time` has passed.
    #[track_caller]
    pub(super) fn wait_for_progress_during(&self, time: Duration) {
        let clock = Stopwatch::start();
        self.wait_for_progress();
        clock.sleep_until(time);
    }

    /// Waits until all running nodes have every write acknowledged so far.
    #[track_caller]
    pub(super) fn wait_converged(&self, cluster: &Cluster) {
        let clock = Stopwatch::start();
        let (numbers, written) = (lock(&self.acknowledged).clone(), lock(&self.written).clone());
        eventually(RECOVERY_TIMEOUT, || self.check_replicated(cluster, &numbers, &written));
        lock(&self.converged).clone_from(&numbers);
        let mut stats = lock(&self.stats);
        stats.convergence = stats.convergence.max(clock.elapsed());
    }

    fn check_replicated(
        &self,
        cluster: &Cluster,
        numbers: &[u64],
        written: &[EphemeralWrite],
    ) -> Result<(), String> {
        for node in cluster.all() {
            let listed = ports(node, &self.durable);
            let lost: Vec<_> = numbers.iter().filter(|number| !listed.contains(number)).collect();
            ensure(lost.is_empty(), || format!("{} lost {lost:?}", node.addr))?;
            for EphemeralWrite { service, ip, present } in written {
                let listed = hosts(node, service);
                let expected: &[String] = if *present { std::slice::from_ref(ip) } else { &[] };
                ensure(listed == expected, || {
                    format!("{} lists {listed:?} of {service}, not {expected:?}", node.addr)
                })?;
            }
        }
        Ok(())
    }

    /// Asserts that all nodes converge and have every acknowledged write.
    #[track_caller]
    pub(super) fn assert_no_lost_writes(&self, cluster: &Cluster) {
        self.wait_converged(cluster);
        let lists: Vec<Vec<u64>> = cluster.all().map(|node| ports(node, &self.durable)).collect();
        assert!(lists.iter().all(|list| *list == lists[0]), "not equal: {lists:?}");
        let numbers = lock(&self.acknowledged);
        lock(&self.stats).lost = numbers.iter().filter(|number| !lists[0].contains(number)).count();
    }

    /// The longest time without a durable write so far.
    pub(super) fn max_write_gap(&self) -> Duration {
        lock(&self.stats).max_write_gap
    }

    /// Checks the notifications that a subscriber of a stable service received.
    pub(super) fn check_notifications(&self, changes: &[ServiceChange], stable: &StableService) {
        for change in changes {
            self.lists.fetch_add(1, Ordering::Relaxed);
            if !change.hosts.contains(&crate::common::healthy_host(&stable.ip, 8080)) {
                lock(&self.violations).push(format!("a subscriber of {}: {change:?}", stable.service));
            }
        }
    }

    /// Writes the drill's report, and fails on any lost write or incorrect list.
    #[track_caller]
    pub(super) fn report(&self, title: &str) {
        let (stats, violations) = (lock(&self.stats), lock(&self.violations));
        let report = json!({
            "drill": title,
            "events": stats.events,
            "durable": lock(&self.acknowledged).len(),
            "ephemeral": lock(&self.written).len(),
            "lost": stats.lost,
            "lists": self.lists.load(Ordering::Relaxed),
            "wrong": violations.len(),
            "convergeSeconds": stats.convergence.as_secs_f64(),
            "withoutLeaderSeconds": stats.max_write_gap.as_secs_f64(),
        });
        let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join("../drills");
        std::fs::create_dir_all(&dir).expect("target is writable");
        let file = dir.join(format!("{}.json", title.replace(' ', "-")));
        std::fs::write(file, report.to_string()).expect("target is writable");
        assert!(violations.is_empty(), "{title}: {violations:#?}");
        assert_eq!(stats.lost, 0, "{title}");
    }
}
