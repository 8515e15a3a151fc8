//! Checks that concurrent reads and writes of durable data are linearizable per key while nodes are killed
//! and partitioned.

use muster_tests::linearizability::{Operation, RegisterAction, linearizable};
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Http, Request, Stopwatch, eventually, name};
use std::io::ErrorKind;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

/// The number of writes, and of reads, of each key that must be answered after each fault or recovery.
const PHASE_OPERATIONS: usize = 30;
const PHASE_DEADLINE: Duration = Duration::from_secs(120);
const KEYS: usize = 2;

struct HistoryClients {
    nodes: Vec<Http>,
    services: Vec<String>,
    clock: Stopwatch,
    next: AtomicU64,
    stopped: AtomicBool,
    histories: Vec<Mutex<Vec<Operation>>>,
}

impl HistoryClients {
    fn write(&self, key: usize, node: usize) {
        let value = self.next.fetch_add(1, Ordering::Relaxed);
        let service = &self.services[key];
        let target = format!(
            "/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.9&port=1&ephemeral=false&metadata=v%3D{value}"
        );
        let start = self.clock.elapsed();
        let reply = self.nodes[node].try_send(&Request::new("POST", target));
        if reply.as_ref().is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused) {
            return;
        }
        let acknowledged = reply.is_ok_and(|reply| reply.status == 200);
        let end = acknowledged.then(|| self.clock.elapsed());
        self.record(key, Operation { start, end, action: RegisterAction::Write(value) });
    }

    fn read(&self, key: usize, node: usize) {
        let service = &self.services[key];
        let target = format!("/nacos/v1/ns/instance/list?serviceName={service}&consistency=strong");
        let start = self.clock.elapsed();
        let Ok(reply) = self.nodes[node].try_send(&Request::new("GET", target)) else { return };
        if reply.status != 200 {
            return;
        }
        let end = Some(self.clock.elapsed());
        let hosts = &reply.value()["hosts"];
        let value = hosts[0]["metadata"]["v"].as_str().and_then(|text| text.parse().ok());
        self.record(key, Operation { start, end, action: RegisterAction::Read(value) });
    }

    fn record(&self, key: usize, operation: Operation) {
        self.histories[key].lock().expect("lock is not poisoned").push(operation);
    }

    /// Returns the numbers of answered writes and reads of each key.
    fn answered(&self) -> Vec<usize> {
        let count = |history: &Mutex<Vec<Operation>>| {
            let history = history.lock().expect("lock is not poisoned");
            let answered = history.iter().filter(|operation| operation.end.is_some());
            let (writes, reads): (Vec<&Operation>, Vec<_>) =
                answered.partition(|operation| matches!(operation.action, RegisterAction::Write(_)));
            [writes.len(), reads.len()]
        };
        self.histories.iter().flat_map(count).collect()
    }

    /// Waits until enough further operations are answered. After the loss of the leader, that includes an election.
    #[track_caller]
    fn run_phase(&self) {
        let before = self.answered();
        eventually(PHASE_DEADLINE, || {
            let now = self.answered();
            let has_enough = now.iter().zip(&before).all(|(now, before)| now - before >= PHASE_OPERATIONS);
            ensure(has_enough, || format!("{now:?} are answered, after {before:?}"))
        });
    }

    /// Runs one client. It keeps to its node, so that those who wait for an isolated node do not hold up the others.
    fn run(&self, operation: fn(&Self, usize, usize), key: usize, node: usize) {
        while !self.stopped.load(Ordering::Relaxed) {
            operation(self, key, node);
            // Keeps the history small enough to search.
            muster_tests::wait::pause(Duration::from_millis(60));
        }
    }
}

#[test]
fn reads_and_writes_are_linearizable_under_crashes_and_partitions() {
    let mut cluster = Cluster::start(3);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let clients = HistoryClients {
        nodes: cluster.all().map(|node| Http { addr: node.addr }).collect(),
        services: (0..KEYS).map(|_| name("key")).collect(),
        clock: Stopwatch::start(),
        next: AtomicU64::new(1),
        stopped: AtomicBool::new(false),
        histories: (0..KEYS).map(|_| Mutex::default()).collect(),
    };
    std::thread::scope(|scope| {
        for (key, node) in (0..KEYS).flat_map(|key| (0..3).map(move |node| (key, node))) {
            let clients = &clients;
            scope.spawn(move || clients.run(HistoryClients::write, key, node));
            scope.spawn(move || clients.run(HistoryClients::read, key, node));
        }
        // Stops the clients even if a step panics.
        let _over = StopGuard(&clients.stopped);
        clients.run_phase();
        for round in 0..2 {
            let leader_index = wait_for_leader(&cluster, 3);
            cluster.isolate(leader_index);
            clients.run_phase();
            cluster.heal(leader_index);
            clients.run_phase();
            let victim = (wait_for_leader(&cluster, 3) + round) % 3;
            cluster.kill(victim);
            clients.run_phase();
            cluster.revive(victim);
            clients.run_phase();
        }
    });
    for history in &clients.histories {
        let history = history.lock().expect("lock is not poisoned");
        linearizable(&history).expect("the history is linearizable");
    }
}

struct StopGuard<'a>(&'a AtomicBool);

impl Drop for StopGuard<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
