//! Three writers, which look the service up through an SDK, HTTP and DNS, and insert a row every 100 ms.

use crate::sessions::{Protocol, Session};
use muster_tests::client::{Client, JAVA_2};
use muster_tests::http::uninterrupted;
use muster_tests::node::ready_field;
use muster_tests::wait::{ensure, pause};
use muster_tests::{Cluster, Http, Node, Request, Stopwatch, eventually};
use std::collections::BTreeMap;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};
use std::time::Duration;

pub(crate) const DEADLINE: Duration = Duration::from_secs(90);
const PERIOD: Duration = Duration::from_millis(100);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);
/// A query for the SRV records of `db.nacos`. All servers share an address, so only their ports tell them apart.
const DNS_QUERY: &[u8] = b"\0\x01\0\0\0\x01\0\0\0\0\0\0\x02db\x05nacos\0\0\x21\0\x01";

/// One attempt to insert a row.
#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    /// The start of the lookup, on the writers' clock.
    pub(crate) at: Duration,
    /// The ports of the healthy servers. `None` if no member answered.
    pub(crate) listed: Option<Vec<u16>>,
    /// The listed servers that acknowledged the row.
    pub(crate) written: Vec<u16>,
}

pub(crate) struct Writer {
    pub(crate) name: &'static str,
    attempts: Arc<Mutex<Vec<Attempt>>>,
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Writer {
    /// Starts the three writers. Those without an SDK ask the members in turn, and skip one that does not answer.
    pub(crate) fn start_all(cluster: &Cluster, protocol: Protocol, clock: Stopwatch) -> [Self; 3] {
        let [client] = Client::start_for_cluster([&JAVA_2], cluster.ports());
        client.subscribe("db").expect("the SDK can subscribe");
        let members = cluster.all().map(Node::http).collect();
        let name_servers = cluster.all().map(name_server).collect();
        [
            Self::start("SDK", protocol, clock, move || list_of_sdk(&client)),
            Self::start("HTTP", protocol, clock, in_turn(members, list_over_http)),
            Self::start("DNS", protocol, clock, in_turn(name_servers, list_over_dns)),
        ]
    }

    fn start(
        name: &'static str,
        protocol: Protocol,
        clock: Stopwatch,
        mut look_up: impl FnMut() -> Option<Vec<u16>> + Send + 'static,
    ) -> Self {
        let mut writer = Self { name, attempts: Arc::default(), is_stopped: Arc::default(), thread: None };
        let attempts = writer.attempts.clone();
        let is_stopped = writer.is_stopped.clone();
        writer.thread = Some(thread::spawn(move || {
            let mut sessions = BTreeMap::new();
            while !is_stopped.load(Ordering::Relaxed) {
                let at = clock.elapsed();
                let listed = look_up();
                let mut written = listed.clone().unwrap_or_default();
                written.retain(|port| insert(&mut sessions, protocol, *port).is_ok());
                attempts.lock().expect("no writer panicked").push(Attempt { at, listed, written });
                pause((at + PERIOD).saturating_sub(clock.elapsed()));
            }
        }));
        writer
    }

    pub(crate) fn attempts_since(&self, start: Duration) -> Vec<Attempt> {
        let attempts = self.attempts.lock().expect("no writer panicked");
        attempts.iter().filter(|attempt| attempt.at >= start).cloned().collect()
    }

    /// Waits until the last ten attempts since `start` have written to this server alone.
    #[track_caller]
    pub(crate) fn wait_for_rows(&self, port: u16, start: Duration) {
        eventually(DEADLINE, || {
            let attempts = self.attempts_since(start);
            let last = attempts.last_chunk::<10>();
            ensure(last.is_some_and(|last| last.iter().all(|attempt| attempt.written == [port])), || {
                format!("the {} writer does not write to {port}: {last:?}", self.name)
            })
        });
    }

    pub(crate) fn stop(&mut self) {
        self.is_stopped.store(true, Ordering::Relaxed);
        let result = self.thread.take().map_or(Ok(()), JoinHandle::join);
        assert!(result.is_ok() || thread::panicking(), "the {} writer panicked", self.name);
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Keeps a session for each server until it fails, as a connection pool does.
fn insert(sessions: &mut BTreeMap<u16, Session>, protocol: Protocol, port: u16) -> io::Result<()> {
    let mut session = sessions.remove(&port).map_or_else(|| Session::open(protocol, port), Ok)?;
    session.insert()?;
    sessions.insert(port, session);
    Ok(())
}

fn in_turn<T>(mut members: Vec<T>, ask: fn(&T) -> Option<Vec<u16>>) -> impl FnMut() -> Option<Vec<u16>> {
    move || {
        members.rotate_left(1);
        members.iter().find_map(ask)
    }
}

fn list_of_sdk(client: &Client) -> Option<Vec<u16>> {
    let port = |host: &String| host.strip_prefix("127.0.0.1:")?.strip_suffix("=true")?.parse().ok();
    Some(client.changes("db").pop()?.hosts.iter().filter_map(port).collect())
}

pub(crate) fn list_over_http(member: &Http) -> Option<Vec<u16>> {
    list_service(member, "db")
}

pub(crate) fn list_service(member: &Http, service: &str) -> Option<Vec<u16>> {
    let path = format!("/nacos/v1/ns/instance/list?serviceName={service}&healthyOnly=true");
    let request = Request::new("GET", &path);
    let reply = member.try_send(&request.timeout(LOOKUP_TIMEOUT)).ok().filter(|reply| reply.status == 200)?;
    let list = reply.json();
    let hosts = list["hosts"].as_array().expect("a list");
    Some(hosts.iter().map(|host| host["port"].to_string().parse().expect("a port")).collect())
}

fn name_server(member: &Node) -> SocketAddr {
    let address = ready_field(&member.log(), "dns").expect("the ready line names the DNS port");
    address.parse().expect("an address")
}

fn list_over_dns(name_server: &SocketAddr) -> Option<Vec<u16>> {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    socket.set_read_timeout(Some(LOOKUP_TIMEOUT)).expect("a valid timeout");
    socket.connect(name_server).and_then(|()| socket.send(DNS_QUERY)).ok()?;
    let mut message = [0; 512];
    uninterrupted(|| socket.recv(&mut message)).ok()?;
    // A resolver asks the next server after any code but NOERROR and NXDOMAIN.
    if ![0, 3].contains(&(message[3] & 0xf)) {
        return None;
    }
    let number = |offset: usize| u16::from_be_bytes([message[offset], message[offset + 1]]);
    let mut offset = DNS_QUERY.len();
    let ports = (0..number(6)).map(|_| {
        assert_eq!(number(offset), 0xc00c, "an answer begins with a pointer to the question's name");
        // The type, class, TTL and length follow, and then the priority, weight and port.
        let data = offset + 12;
        offset = data + usize::from(number(data - 2));
        number(data + 4)
    });
    Some(ports.collect())
}
