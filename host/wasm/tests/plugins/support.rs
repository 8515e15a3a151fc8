//! Test support: a host with a well-behaved plugin, test servers and helpers for calls.

use bytes::Bytes;
use muster_wasm::{
    CheckCall, CheckRun, HealthCheck, LoadError, PluginError, PluginHost, PluginHostOptions, PluginInfo,
    PluginKind, PluginManifest, Settings, Target, Verdict,
};
use std::{net::SocketAddr, sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
};

/// Deadline of a call that must run into it.
pub const SHORT_DEADLINE: Duration = Duration::from_millis(500);
/// Deadline of all other calls, which a busy machine meets.
pub const DEADLINE: Duration = Duration::from_secs(30);

/// A plugin host and a target for it.
pub struct HostFixture {
    pub host: PluginHost,
    /// Accepts connections and never responds.
    pub silent: SocketAddr,
}

/// Returns options with a shared cache, so that each guest is compiled once for all tests.
pub fn options() -> PluginHostOptions {
    let cache_dir = Some(concat!(env!("CARGO_TARGET_TMPDIR"), "/muster/plugin-cache").into());
    PluginHostOptions {
        pool: 128,
        guest_threads: 2,
        max_in_flight: 115,
        cache_dir,
        ..PluginHostOptions::default()
    }
}

impl HostFixture {
    pub async fn new() -> Self {
        Self::with(options()).await
    }

    pub async fn with(options: PluginHostOptions) -> Self {
        let fixture = Self { host: PluginHost::new(options).unwrap(), silent: silent().await };
        fixture.load("well_behaved", manifest_for("good", PluginKind::HealthCheck)).await.unwrap();
        fixture
    }

    pub async fn load(&self, guest: &str, manifest: PluginManifest) -> Result<PluginInfo, LoadError> {
        self.host.load(component(guest).await, manifest).await
    }

    /// Loads a health check under the name `guest` and returns its handle.
    pub async fn check(&self, guest: &str) -> HealthCheck {
        self.check_with(guest, |_| {}).await
    }

    pub async fn check_with(&self, guest: &str, change: impl FnOnce(&mut PluginManifest)) -> HealthCheck {
        let mut manifest = manifest();
        change(&mut manifest);
        self.load(guest, manifest).await.unwrap();
        self.host.health_check("guest").unwrap()
    }

    /// Asserts that the well-behaved plugin still connects and has no faults.
    pub async fn assert_still_serves(&self) {
        let good = self.host.health_check("good").unwrap();
        for _ in 0..3 {
            let run = good.check(call(self.silent, "")).await;
            assert_eq!(verdict_message(run.result), "connected");
        }
        let info = self.host.list().into_iter().find(|info| info.name == "good").unwrap();
        assert_eq!(info.counters.faults, [].into());
    }
}

pub async fn component(guest: &str) -> Bytes {
    let guest = guest.to_owned();
    // The first call builds all guests.
    tokio::task::spawn_blocking(move || muster_test_guests::component(&guest)).await.unwrap().into()
}

pub fn manifest_for(name: &str, kind: PluginKind) -> PluginManifest {
    PluginManifest::bundled(name, kind)
}

pub fn manifest() -> PluginManifest {
    manifest_for("guest", PluginKind::HealthCheck)
}

pub fn settings(mode: &str) -> Arc<Settings> {
    let pair = |mode: &str| ("what".to_owned(), mode.to_owned());
    Arc::new(Some(mode).filter(|mode| !mode.is_empty()).map(pair).into_iter().collect())
}

pub fn call(address: SocketAddr, mode: &str) -> CheckCall {
    let target = Target {
        address: address.ip().to_string(),
        port: address.port(),
        namespace: "public".into(),
        group: "DEFAULT_GROUP".into(),
        service: "web".into(),
        cluster: "DEFAULT".into(),
        metadata: vec![("zone".into(), "a".into())],
    };
    CheckCall::new(target.into(), address, settings(mode), DEADLINE)
}

pub async fn run(check: &HealthCheck, address: SocketAddr, mode: &str) -> CheckRun {
    check.check(call(address, mode)).await
}

/// Like [`call`], for a call that must run into its deadline.
pub fn short_call(address: SocketAddr, mode: &str) -> CheckCall {
    CheckCall { deadline: SHORT_DEADLINE, ..call(address, mode) }
}

pub async fn run_short(check: &HealthCheck, address: SocketAddr, mode: &str) -> CheckRun {
    check.check(short_call(address, mode)).await
}

pub fn verdict_message(result: Result<Verdict, PluginError>) -> String {
    result.unwrap_or_else(|error| panic!("{}: {error}", error.code())).message
}

/// Returns the error's stable code.
pub fn code(result: &Result<Verdict, PluginError>) -> &'static str {
    match result {
        Ok(verdict) => panic!("a verdict: {verdict:?}"),
        Err(error) => error.code(),
    }
}

/// Starts a server that passes each connection to `handle`, until the test's runtime stops.
pub async fn serve<F>(handle: impl Fn(TcpStream) -> F + Send + 'static) -> SocketAddr
where
    F: Future<Output = ()> + Send + 'static,
{
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(handle(stream));
        }
    });
    address
}

/// Starts a server that holds each connection until the client closes it.
pub async fn silent() -> SocketAddr {
    serve(|mut stream| async move {
        // Discard the input.
        let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
    })
    .await
}

/// A target that keeps calls of `hangs_in_host_call` in flight until the test releases them.
pub struct HeldTarget {
    listener: TcpListener,
    pub address: SocketAddr,
}

impl HeldTarget {
    pub async fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        Self { address: listener.local_addr().unwrap(), listener }
    }

    /// Waits until a call has connected.
    pub async fn accept(&self) -> TcpStream {
        tokio::time::timeout(DEADLINE, self.listener.accept()).await.unwrap().unwrap().0
    }

    /// Starts `count` calls, and waits until all have connected.
    pub async fn hold(&self, check: &HealthCheck, count: usize) -> HeldCalls {
        let mut held = HeldCalls { calls: Vec::new(), streams: Vec::new() };
        for _ in 0..count {
            let (check, address) = (check.clone(), self.address);
            held.calls.push(tokio::spawn(async move { run(&check, address, "").await }));
            held.streams.push(self.accept().await);
        }
        held
    }
}

/// Calls that wait for a [`HeldTarget`].
pub struct HeldCalls {
    calls: Vec<tokio::task::JoinHandle<CheckRun>>,
    streams: Vec<TcpStream>,
}

impl HeldCalls {
    /// Responds, and asserts that every call reads its response.
    pub async fn release(mut self) {
        for stream in &mut self.streams {
            stream.write_all(b"x").await.unwrap();
        }
        for call in self.calls {
            assert_eq!(verdict_message(call.await.unwrap().result), "1 bytes");
        }
    }
}

/// Starts a server that sends zeros forever.
pub async fn flood() -> SocketAddr {
    serve(|mut stream| async move { while stream.write_all(&[0; 1 << 14]).await.is_ok() {} }).await
}

/// Starts a server that responds to any request with these bytes and closes.
pub async fn serve_response(response: Vec<u8>) -> SocketAddr {
    let response = Arc::new(response);
    serve(move |mut stream| {
        let response = Arc::clone(&response);
        async move {
            let mut request = [0; 4096];
            if stream.read(&mut request).await.is_ok() {
                // The client may close the connection early.
                let _ = stream.write_all(&response).await;
            }
        }
    })
    .await
}

/// Starts a server that responds to a request with `status`, and with its first line and body as the body.
/// Returns its address and those bodies.
pub async fn serve_http(status: u16) -> (SocketAddr, Arc<std::sync::Mutex<Vec<String>>>) {
    let seen = Arc::<std::sync::Mutex<Vec<String>>>::default();
    let requests = Arc::clone(&seen);
    let address = serve(move |mut stream| {
        let requests = Arc::clone(&requests);
        async move {
            let mut bytes = Vec::new();
            while stream.read_buf(&mut bytes).await.is_ok_and(|count| count > 0) {
                let text = String::from_utf8_lossy(&bytes);
                let Some((head, body)) = text.split_once("\r\n\r\n") else { continue };
                let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: "));
                if body.len() == length.map_or(0, |length| length.parse().unwrap()) {
                    let echo = format!("{} {body}", head.lines().next().unwrap());
                    let response = format!("HTTP/1.1 {status} X\r\nretry-after: 7\r\n\r\n{echo}");
                    requests.lock().unwrap().push(echo);
                    // The client may close the connection early.
                    let _ = stream.write_all(response.as_bytes()).await;
                    return;
                }
            }
        }
    });
    (address.await, seen)
}

/// Records a call of the plugin `guest`, and asserts that the trace replays. Returns the names of its steps.
pub async fn assert_replays(fixture: &HostFixture, call: muster_wasm::LiveCall) -> Vec<String> {
    let recorded = fixture.host.record("guest", call, false).await.unwrap();
    let trace = muster_wasm::CallTrace::parse(&recorded.trace.to_text()).unwrap();
    assert!(matches!(trace.end, muster_wasm::TraceEnd::Answer(_)), "{:?}", trace.end);
    assert_eq!(fixture.host.replay("guest", &trace).await.unwrap().diverged, None);
    trace.steps.into_iter().map(|step| step.call).collect()
}

/// Returns the address of a closed port.
pub async fn closed() -> SocketAddr {
    TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap()
}

/// Returns the resident memory of this process.
pub fn resident_bytes() -> u64 {
    let pages: u64 = std::fs::read_to_string("/proc/self/statm")
        .ok()
        .and_then(|text| text.split(' ').nth(1)?.parse().ok())
        .unwrap();
    pages * 4096
}
