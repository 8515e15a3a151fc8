//! Health check targets on loopback: a TCP listener, an HTTP server with scripted statuses, and a black hole.

use crate::ports::stop_listening;
use std::io::{BufRead, BufReader, Write};
use std::net::{IpAddr, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::TcpSocket;

/// A listener that can be closed and opened again on the same port.
#[derive(Debug)]
pub struct TcpTarget {
    /// Its port, by default on 127.0.0.1.
    pub port: u16,
    accepted: Arc<AtomicUsize>,
    listener: Arc<TcpListener>,
    worker: Option<std::thread::JoinHandle<()>>,
}

impl TcpTarget {
    /// Listens on a free port.
    pub fn open() -> Self {
        Self::listen("127.0.0.1:0".parse().expect("an address"))
    }

    /// Listens on this port again after [`TcpTarget::close`].
    pub fn open_at(port: u16) -> Self {
        Self::listen(SocketAddr::from(([127, 0, 0, 1], port)))
    }

    /// Listens on this address.
    ///
    /// # Panics
    /// If it is in use.
    pub fn listen(addr: SocketAddr) -> Self {
        let listener = Arc::new(TcpListener::bind(addr).expect("the port is free"));
        let port = listener.local_addr().expect("bound").port();
        let accepted = Arc::<AtomicUsize>::default();
        let (count, accepting) = (accepted.clone(), listener.clone());
        let worker = std::thread::spawn(move || {
            while accepting.accept().is_ok() {
                count.fetch_add(1, Ordering::SeqCst);
            }
        });
        Self { port, accepted, listener, worker: Some(worker) }
    }

    /// Returns the number of accepted connections.
    pub fn accepted(&self) -> usize {
        self.accepted.load(Ordering::SeqCst)
    }

    /// Closes the port: from now on connections are refused.
    pub fn close(mut self) -> u16 {
        self.shutdown();
        self.port
    }

    fn shutdown(&mut self) {
        stop_listening(&self.listener);
        if let Some(worker) = self.worker.take() {
            let _ = worker.join();
        }
    }
}

impl Drop for TcpTarget {
    fn drop(&mut self) {
        self.shutdown();
    }
}

/// A request that an HTTP target received.
#[derive(Clone, Debug, Default)]
pub struct RecordedRequest {
    /// Such as `GET /health HTTP/1.1`.
    pub line: String,
    /// Headers, names in lower case.
    pub headers: Vec<(String, String)>,
}

/// An HTTP server whose status and body can be changed at any time.
#[derive(Debug)]
pub struct HttpTarget {
    /// Its port, by default on 127.0.0.1.
    pub port: u16,
    ip: IpAddr,
    status: Arc<AtomicU16>,
    script: Arc<Mutex<Vec<u16>>>,
    requests: Arc<Mutex<Vec<RecordedRequest>>>,
    location: Arc<Mutex<String>>,
    body: Arc<Mutex<String>>,
    stop: Arc<AtomicBool>,
}

impl HttpTarget {
    /// Serves on a free port.
    pub fn open(status: u16) -> Self {
        Self::listen("127.0.0.1:0".parse().expect("an address"), status)
    }

    /// Serves on this address.
    ///
    /// # Panics
    /// If it is in use.
    pub fn listen(addr: SocketAddr, status: u16) -> Self {
        let listener = TcpListener::bind(addr).expect("the port is free");
        let target = Self {
            ip: addr.ip(),
            port: listener.local_addr().expect("bound").port(),
            status: Arc::new(AtomicU16::new(status)),
            script: Arc::default(),
            requests: Arc::default(),
            location: Arc::default(),
            body: Arc::new(Mutex::new("x".into())),
            stop: Arc::default(),
        };
        let (status, script, requests) =
            (target.status.clone(), target.script.clone(), target.requests.clone());
        let (location, stop) = (target.location.clone(), target.stop.clone());
        let body = target.body.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().filter_map(Result::ok) {
                if stop.load(Ordering::SeqCst) {
                    return;
                }
                let scripted =
                    script.lock().ok().and_then(|mut s| if s.is_empty() { None } else { Some(s.remove(0)) });
                let status = scripted.unwrap_or(status.load(Ordering::SeqCst));
                let location = location.lock().map(|l| l.clone()).unwrap_or_default();
                let body = body.lock().map(|b| b.clone()).unwrap_or_default();
                let Some(request) = read_request(&stream) else { continue };
                // First, so that a test that has seen the result of a probe also finds its request.
                if let Ok(mut requests) = requests.lock() {
                    requests.push(request);
                }
                respond(stream, status, &location, &body);
            }
        });
        target
    }

    /// Sets the default response status.
    pub fn set_status(&self, status: u16) {
        self.status.store(status, Ordering::SeqCst);
    }

    /// Responds with these statuses, one per request, before returning to the default.
    pub fn queue_statuses(&self, statuses: &[u16]) {
        if let Ok(mut script) = self.script.lock() {
            *script = statuses.to_vec();
        }
    }

    /// Returns whether all statuses from [`HttpTarget::queue_statuses`] were sent.
    pub fn script_done(&self) -> bool {
        self.script.lock().is_ok_and(|script| script.is_empty())
    }

    /// Sets the response body.
    pub fn set_body(&self, text: &str) {
        if let Ok(mut body) = self.body.lock() {
            *body = text.into();
        }
    }

    /// Sets the `Location` header.
    pub fn redirect_to(&self, location: &str) {
        if let Ok(mut current) = self.location.lock() {
            *current = location.into();
        }
    }

    /// Returns the requests received so far.
    pub fn requests(&self) -> Vec<RecordedRequest> {
        self.requests.lock().map(|requests| requests.clone()).unwrap_or_default()
    }
}

impl Drop for HttpTarget {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::SeqCst);
        let _ = TcpStream::connect((self.ip, self.port));
    }
}

fn read_request(stream: &TcpStream) -> Option<RecordedRequest> {
    stream.set_read_timeout(Some(Duration::from_secs(2))).ok()?;
    let mut lines = BufReader::new(stream).lines();
    let mut request = RecordedRequest { line: lines.next()?.ok()?, headers: Vec::new() };
    while let Some(Ok(line)) = lines.next() {
        match line.split_once(':') {
            Some((name, value)) => request.headers.push((name.to_ascii_lowercase(), value.trim().into())),
            None => break,
        }
    }
    Some(request)
}

fn respond(mut stream: TcpStream, status: u16, location: &str, body: &str) {
    let location = if location.is_empty() { String::new() } else { format!("Location: {location}\r\n") };
    let body = if status == 204 { "" } else { body };
    let length = if status == 204 { String::new() } else { format!("Content-Length: {}\r\n", body.len()) };
    let head = format!("HTTP/1.1 {status} Scripted\r\n{location}{length}Connection: close\r\n\r\n{body}");
    // The client may have disconnected.
    let _ = stream.write_all(head.as_bytes());
}

/// A port that neither accepts nor refuses connections: its accept queue is full, so the OS drops new SYNs.
#[derive(Debug)]
pub struct BlackHole {
    /// Its port on 127.0.0.1.
    pub port: u16,
    listener: Option<tokio::net::TcpListener>,
    runtime: tokio::runtime::Runtime,
}

impl BlackHole {
    /// Opens the port and verifies that a connection times out.
    ///
    /// # Panics
    /// If connections still succeed.
    #[allow(clippy::disallowed_methods, reason = "the runtime is this target's own")]
    pub fn open() -> Self {
        let builder = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = builder.expect("a runtime");
        let listener = runtime.block_on(async {
            let socket = TcpSocket::new_v4().expect("a socket");
            socket.bind("127.0.0.1:0".parse().expect("an address")).expect("a free port");
            socket.listen(1).expect("listening")
        });
        let addr = listener.local_addr().expect("bound");
        for _ in 0..4 {
            runtime.spawn(async move {
                let stream = tokio::net::TcpStream::connect(addr).await;
                std::future::pending::<()>().await;
                drop(stream);
            });
        }
        crate::eventually(Duration::from_secs(60), || {
            match TcpStream::connect_timeout(&addr, Duration::from_millis(300)) {
                Err(error) if error.kind() == std::io::ErrorKind::TimedOut => Ok(()),
                other => Err(format!("the connection did not time out: {other:?}")),
            }
        });
        Self { port: addr.port(), listener: Some(listener), runtime }
    }

    /// Turns the port into an ordinary listener.
    pub fn start_accepting(&mut self) {
        if let Some(listener) = self.listener.take() {
            self.runtime.spawn(async move { while listener.accept().await.is_ok() {} });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Http, Request};

    #[test]
    fn closed_target_refuses_and_http_target_follows_its_script() {
        let tcp = TcpTarget::open();
        assert!(TcpStream::connect(("127.0.0.1", tcp.port)).is_ok());
        let port = tcp.close();
        assert!(TcpStream::connect(("127.0.0.1", port)).is_err());
        let http = HttpTarget::open(503);
        let client = Http { addr: SocketAddr::from(([127, 0, 0, 1], http.port)) };
        assert_eq!(client.send(&Request::new("GET", "/x").header("A", "b")).status, 503);
        http.set_body("a text");
        client.get("/y").is(503, "a text");
        assert_eq!(http.requests()[0].line, "GET /x HTTP/1.1");
        assert!(http.requests()[0].headers.contains(&("a".into(), "b".into())));
    }

    #[test]
    fn black_hole_drops_connections_until_it_starts_accepting() {
        let mut hole = BlackHole::open();
        let addr = SocketAddr::from(([127, 0, 0, 1], hole.port));
        hole.start_accepting();
        crate::eventually(Duration::from_secs(60), || {
            TcpStream::connect_timeout(&addr, Duration::from_secs(1)).map_err(|e| e.to_string())
        });
    }
}
