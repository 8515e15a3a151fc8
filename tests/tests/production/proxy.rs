//! The example's nginx in front of mock members, which record each request and its connection.

use muster_tests::node::START_DEADLINE;
use muster_tests::process::run;
use muster_tests::production::{Deployment, MEMBERS, PORT};
use muster_tests::secrets::{MARKER, find_leak};
use muster_tests::wait::ensure;
use muster_tests::{Http, Request, eventually};
use std::collections::BTreeSet;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;

/// A request other than a probe, identified by the number of its member and of its connection there.
type Arrival = (usize, usize);

/// nginx without TLS. The third member is down.
struct Balancer {
    http: Http,
    arrivals: Receiver<Arrival>,
    listeners: Vec<Arc<TcpListener>>,
    deployment: Deployment,
}

impl Balancer {
    fn start() -> Self {
        let deployment = Deployment::reserve();
        run(deployment.script().arg("prepare"), START_DEADLINE);
        let path = deployment.path("nginx/nginx.conf");
        let settings = std::fs::read_to_string(&path).expect("nginx's settings");
        std::fs::write(path, without_tls(&settings)).expect("written");
        let (sender, arrivals) = channel();
        let listeners = (0..2).map(|member| start_member(&deployment, member, sender.clone())).collect();
        deployment.start("nginx", &[]);
        let http = Http { addr: (deployment.address_of("nginx"), PORT).into() };
        Self { http, arrivals, listeners, deployment }
    }

    fn status(&self, method: &str, target: &str) -> u16 {
        self.http.send(&Request::new(method, target)).status
    }
}

impl Drop for Balancer {
    /// Frees the members' addresses for the next deployment on this network.
    fn drop(&mut self) {
        for listener in &self.listeners {
            socket2::SockRef::from(&**listener).shutdown(std::net::Shutdown::Both).expect("it listens");
        }
    }
}

/// Removes TLS as the manual describes.
fn without_tls(settings: &str) -> String {
    let lines: Vec<_> = settings.lines().filter(|line| !line.contains("ssl_")).collect();
    lines.join("\n").replace(" ssl;", ";").replace("https://", "http://")
}

fn start_member(deployment: &Deployment, member: usize, arrivals: Sender<Arrival>) -> Arc<TcpListener> {
    let address = (deployment.address_of(MEMBERS[member]), PORT);
    let listener = Arc::new(TcpListener::bind(address).expect("the address is free"));
    let accepting = listener.clone();
    thread::spawn(move || {
        for (number, stream) in accepting.incoming().map_while(Result::ok).enumerate() {
            let arrivals = arrivals.clone();
            thread::spawn(move || serve(&stream, (member, number), &arrivals));
        }
    });
    listener
}

/// Answers requests without a body: `/lost` not at all, `/refused` with 503, and others with 200.
fn serve(mut stream: &TcpStream, arrival: Arrival, arrivals: &Sender<Arrival>) -> io::Result<()> {
    let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
    while let Some(request) = lines.next() {
        let headers: Vec<_> = lines.by_ref().take_while(|line| !line.is_empty()).collect();
        if !request.contains("/readiness") {
            arrivals.send(arrival).map_err(io::Error::other)?;
        }
        if request.contains("/lost") {
            break;
        }
        let status = if request.contains("/refused") { "503 Service Unavailable" } else { "200 OK" };
        stream.write_all(format!("HTTP/1.1 {status}\r\nContent-Length: 0\r\n\r\n").as_bytes())?;
        if headers.iter().any(|header| header == "Connection: close") {
            break;
        }
    }
    Ok(())
}

#[test]
fn failures_are_logged_without_the_query() {
    let balancer = Balancer::start();
    for _ in MEMBERS {
        assert_eq!(balancer.status("POST", &format!("/nacos/v1/auth/login?password={MARKER}")), 200);
    }
    assert_eq!(balancer.status("TRACE", &format!("/invalid?accessToken={MARKER}")), 405);
    assert_eq!(balancer.status("DELETE", &format!("/lost?accessToken={MARKER}")), 502);
    let log = eventually(START_DEADLINE, || {
        let log = balancer.deployment.logs()["nginx"].clone();
        ensure(log.contains(r#"DELETE "/lost" 502"#), || log.clone()).map(|()| log)
    });
    assert_eq!(find_leak(&log), None);
    assert!(log.contains(r#"TRACE "/invalid" 405"#), "{log}");
    let logins: Vec<_> = log.lines().filter(|line| line.contains("/auth/login")).collect();
    let failed_probe = format!(r#"probed="{}:{PORT}, "#, balancer.deployment.address_of(MEMBERS[2]));
    assert!(matches!(logins[..], [line] if line.contains(&failed_probe)), "{log}");
}

#[test]
fn reads_and_heartbeats_reuse_connections() {
    let balancer = Balancer::start();
    for _ in 0..10 {
        assert_eq!(balancer.status("GET", "/nacos/v1/ns/instance/list"), 200);
        assert_eq!(balancer.status("PUT", "/nacos/v1/ns/instance/beat"), 200);
    }
    let connections: BTreeSet<_> = balancer.arrivals.try_iter().collect();
    assert_eq!(connections.len(), 2, "{connections:?}");
}

#[test]
fn failed_reads_are_repeated_and_writes_are_not() {
    let balancer = Balancer::start();
    let attempts = |method, target| {
        // nginx is most ready to repeat a request on a reused connection, so fill its pools.
        for _ in MEMBERS {
            assert_eq!(balancer.status("GET", "/"), 200);
        }
        assert_eq!(balancer.arrivals.try_iter().count(), MEMBERS.len());
        assert!(matches!(balancer.status(method, target), 502 | 503));
        balancer.arrivals.try_iter().count()
    };
    for target in ["/lost", "/refused"] {
        assert!(attempts("GET", target) > 1, "{target}");
        for method in ["POST", "PUT", "PATCH", "DELETE"] {
            assert_eq!(attempts(method, target), 1, "{method} {target}");
        }
    }
}
