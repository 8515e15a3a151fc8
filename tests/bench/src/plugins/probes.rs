//! The bundled probes against local listeners, against native code that does the same on the same threads: a connect, one
//! exchange with hyper over a connection of its own, one statement on a connection that is logged in, one question by gRPC; HTTP
//! and gRPC also over TLS.

use super::listener::{ADDRESSES, DEADLINE, calls, listen};
use super::{bundled, encrypted, grpc, mysql};
use crate::Context;
use crate::process::{CpuTime, Server};
use crate::report::{Goal, Report};
use crate::stats::{Paired, Round};
use anyhow::Context as _;
use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use muster_core::plugin::Outcome;
use muster_wasm::{CheckCall, HealthCheck, PluginHost, Settings};
use std::ffi::OsStr;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

/// As `--only` names it.
pub(crate) const NAME: &str = "probes";
/// What is probed.
#[derive(Clone, Copy)]
enum Kind {
    Tcp,
    Http,
    Https,
    MySql,
    Grpc,
    Grpcs,
}

impl Kind {
    /// The name of the plugin.
    const fn plugin(self) -> &'static str {
        match self {
            Self::Tcp => "TCP",
            Self::Http | Self::Https => "HTTP",
            Self::MySql => "MYSQL",
            Self::Grpc | Self::Grpcs => "GRPC",
        }
    }

    /// The listener, as a command of this program.
    const fn listener(self) -> &'static str {
        match self {
            Self::Tcp => "accept-connections",
            Self::Http => "answer-http",
            Self::Https => "answer-https",
            Self::MySql => "answer-mysql",
            Self::Grpc => "answer-grpc",
            Self::Grpcs => "answer-grpcs",
        }
    }

    fn settings(self) -> Settings {
        let pairs: &[(&str, &str)] = match self {
            Self::Tcp | Self::Http | Self::Grpc => &[],
            Self::MySql => &[("user", "probe")],
            Self::Https | Self::Grpcs => {
                &[("tls", "true"), ("tls-ca", encrypted::CA), ("tls-server-name", encrypted::NAME)]
            }
        };
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    const fn title(self) -> &'static str {
        match self {
            Self::Tcp => "tcp probe / native connect",
            Self::Http => "http probe / native hyper",
            Self::Https => "https probe / native hyper with rustls",
            Self::MySql => "mysql probe / native client",
            Self::Grpc => "grpc probe / native client",
            Self::Grpcs => "grpc probe over TLS / native client with rustls",
        }
    }
}

/// Who connects.
#[derive(Clone, Copy)]
enum Way {
    Native,
    Plugin,
}

/// Runs it.
///
/// # Errors
/// The plugin does not load, or a probe does not pass.
pub(crate) async fn run(context: &mut Context, host: &PluginHost) -> anyhow::Result<()> {
    for kind in [Kind::Tcp, Kind::Http, Kind::Https, Kind::MySql, Kind::Grpc, Kind::Grpcs] {
        measure(context, host, kind).await?;
    }
    Ok(())
}

async fn measure(context: &mut Context, host: &PluginHost, kind: Kind) -> anyhow::Result<()> {
    let listener = Server::ourselves(&[OsStr::new(kind.listener())])?;
    let (wasm, manifest) = bundled(kind.plugin())?;
    host.load(wasm, manifest).await?;
    let plugin = host.health_check(kind.plugin()).context("not loaded")?;
    let settings = Arc::new(kind.settings());
    let call = |call| CheckCall { settings: settings.clone(), ..call };
    let calls = calls(listener.address.port()).into_iter().map(call).collect();
    let protocol = if matches!(kind, Kind::Grpcs) { "h2" } else { "http/1.1" };
    let tls = encrypted::Client::new(protocol)?;
    let probes = Arc::new(Probes { kind, plugin, calls, tls });
    let time = context.shape.round;
    let mut paired = Paired::default();
    for round in 0..=context.shape.rounds {
        let native = probes.round(&host.guest_runtime(), Way::Native, time).await?;
        let wasm = probes.round(&host.guest_runtime(), Way::Plugin, time).await?;
        if round > 0 {
            paired.push(native, wasm);
        }
    }
    add(&mut context.report, kind, &paired)
}

fn add(report: &mut Report, kind: Kind, paired: &Paired) -> anyhow::Result<()> {
    let name = |what: &str| format!("{}, {what}", kind.title());
    let (_, cpu_us) = paired.medians(|round| round.cpu_us);
    report.add_rate(NAME, name("rate"), paired, Goal::AtLeast(0.85))?;
    let details = [("probes-per-s-per-core", 1e6 / cpu_us)];
    let cpu = (paired.cpu_ratio(), "x");
    report.add(NAME, name("CPU"), cpu, Goal::AtMost(1.25), &details)
}

struct Probes {
    kind: Kind,
    plugin: HealthCheck,
    calls: Vec<CheckCall>,
    tls: encrypted::Client,
}

impl Probes {
    async fn round(self: &Arc<Self>, on: &Handle, way: Way, time: Duration) -> anyhow::Result<Round> {
        let before = CpuTime::of("self")?;
        let began = Instant::now();
        let mut running = JoinSet::new();
        for nth in 0..usize::from(ADDRESSES) {
            let probes = self.clone();
            running.spawn_on(async move { probes.until(way, nth, began + time).await }, on);
        }
        let mut count = 0;
        while let Some(ended) = running.join_next().await {
            count += ended??;
        }
        Ok(Round::new(count, began.elapsed().as_secs_f64(), CpuTime::of("self")?.since(&before)))
    }

    /// Probes one target, one time after the other.
    async fn until(&self, way: Way, nth: usize, ends: Instant) -> anyhow::Result<u64> {
        let call = &self.calls[nth];
        let mut client = None;
        let mut count = 0;
        while Instant::now() < ends {
            match way {
                Way::Native => timeout(DEADLINE, self.native(call.reach, &mut client)).await??,
                Way::Plugin => {
                    let verdict = self.plugin.check_here(call.clone()).await.result?;
                    let passed = verdict.outcome == Outcome::Passed;
                    anyhow::ensure!(passed, "{}: {}", verdict.code, verdict.message);
                }
            }
            count += 1;
        }
        if let Some(client) = client {
            client.quit().await?;
        }
        Ok(count)
    }

    /// `client` stays logged in, as that of the plugin does.
    async fn native(&self, address: SocketAddr, client: &mut Option<mysql::Client>) -> anyhow::Result<()> {
        if let (Kind::MySql, Some(client)) = (self.kind, &mut *client) {
            return client.look().await;
        }
        let stream = TcpStream::connect(address).await?;
        match self.kind {
            Kind::Tcp => Ok(()),
            Kind::Http => exchange(stream, &address.to_string()).await,
            Kind::Https => exchange(self.tls.connect(stream).await?, encrypted::NAME).await,
            Kind::MySql => client.insert(mysql::Client::log_in(stream).await?).look().await,
            Kind::Grpc => grpc::ask(stream, &address.to_string()).await,
            Kind::Grpcs => grpc::ask(self.tls.connect(stream).await?, encrypted::NAME).await,
        }
    }
}

async fn exchange<S>(stream: S, host: &str) -> anyhow::Result<()>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let request = http::Request::get("/")
        .header(http::header::HOST, host)
        .header(http::header::CONNECTION, "close")
        .body(Empty::<Bytes>::new())?;
    let answered = async {
        let answer = sender.send_request(request).await?;
        let status = answer.status();
        answer.into_body().collect().await?;
        anyhow::ensure!(status == http::StatusCode::OK, "{status}");
        Ok(())
    };
    // who has its answer does not mind how the other end hangs up
    let (answered, _) = tokio::join!(answered, connection);
    answered
}

/// Accepts connections and closes them, until the input of this process ends.
///
/// # Errors
/// No port.
pub(crate) fn accept() -> anyhow::Result<()> {
    listen(|stream| async move { drop(stream) })
}

/// Logs everybody in as a primary does, until the input of this process ends.
///
/// # Errors
/// No port.
pub(crate) fn answer_mysql() -> anyhow::Result<()> {
    // a prober that goes away is none of our business
    listen(|stream| async move { drop(mysql::serve(stream).await) })
}

/// Answers one request of each connection with 200, until the input of this process ends.
///
/// # Errors
/// No port.
pub(crate) fn answer_http() -> anyhow::Result<()> {
    // a prober that goes away is none of our business, here and below
    listen(|stream| async move { drop(page(stream).await) })
}

/// The same over TLS.
///
/// # Errors
/// No port.
pub(crate) fn answer_https() -> anyhow::Result<()> {
    let tls: &'static encrypted::Server = Box::leak(Box::new(encrypted::Server::new("http/1.1")?));
    listen(move |stream| async move {
        if let Ok(stream) = tls.accept(stream).await {
            drop(page(stream).await);
        }
    })
}

/// Says that it serves, until the input of this process ends.
///
/// # Errors
/// No port.
pub(crate) fn answer_grpc() -> anyhow::Result<()> {
    listen(|stream| async move { drop(grpc::serve(stream).await) })
}

/// The same over TLS.
///
/// # Errors
/// No port.
pub(crate) fn answer_grpcs() -> anyhow::Result<()> {
    let tls: &'static encrypted::Server = Box::leak(Box::new(encrypted::Server::new("h2")?));
    listen(move |stream| async move {
        if let Ok(stream) = tls.accept(stream).await {
            drop(grpc::serve(stream).await);
        }
    })
}

async fn page(stream: impl AsyncRead + AsyncWrite + Unpin) -> std::io::Result<()> {
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    while stream.read_line(&mut line).await? > 2 {
        line.clear();
    }
    stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\nconnection: close\r\n\r\nok").await?;
    stream.shutdown().await
}
