//! CPU time of the bundled health checks against native code, with and without the verdict cache.

use crate::check_target::{self, Protocol};
use crate::context::Context;
use crate::node::temp_dir;
use crate::process::{CpuTime, Server};
use crate::report::Series;
use crate::stats::{Round, alternate};
use anyhow::Context as _;
use bytes::Bytes;
use muster_core::verdicts::plugin::{Outcome, Settings, Target};
use muster_wasm::{CheckCall, HealthCheck, PluginHost, PluginHostOptions, PluginManifest};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Handle, Runtime};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

const SLICE: Duration = Duration::from_millis(100);
const SLICES_PER_ROUND: usize = 5;
const CHECK_TIMEOUT: Duration = Duration::from_secs(60);

/// A check and the target that answers it.
struct Case {
    plugin: &'static str,
    target: Protocol,
    settings: &'static [(&'static str, &'static str)],
}

impl Case {
    /// Returns for each row whether the verdict cache is on, and the end of the row's name.
    fn rows(&self) -> &'static [(bool, &'static str)] {
        match self.plugin {
            // A script fetches the whole response, so its verdict is never cached.
            "SCRIPT" => &[(true, "")],
            _ => &[(true, " with the verdict cache"), (false, " without the verdict cache")],
        }
    }
}

const CASES: [Case; 10] = [
    Case { plugin: "TCP", target: Protocol::Tcp, settings: &[] },
    Case { plugin: "HTTP", target: Protocol::Http, settings: &[] },
    Case { plugin: "GRPC", target: Protocol::Grpc, settings: &[] },
    Case {
        plugin: "TCP",
        target: Protocol::Http,
        settings: &[("send", "GET / HTTP/1.0\r\n\r\n"), ("expect", "200")],
    },
    Case { plugin: "HTTP", target: Protocol::Http, settings: &[("expect", "ok")] },
    Case { plugin: "HTTP", target: Protocol::Http, settings: &[("expect-regex", "^(ok|up)$")] },
    Case {
        plugin: "SCRIPT",
        target: Protocol::Http,
        settings: &[("script", r#"http_get("/").status == 200"#)],
    },
    Case { plugin: "REDIS", target: Protocol::Redis, settings: &[] },
    Case { plugin: "POSTGRES", target: Protocol::Postgres, settings: &[] },
    Case { plugin: "DNS", target: Protocol::Dns, settings: &[("name", "db.test")] },
];

pub(super) fn run(context: &mut Context) -> anyhow::Result<()> {
    let runtime = Runtime::new()?;
    let dir = temp_dir()?;
    let host = || {
        let cache_dir = Some(dir.path().join("compiled"));
        PluginHost::new(PluginHostOptions { cache_dir, guest_threads: 1, ..PluginHostOptions::default() })
    };
    for case in &CASES {
        // Each row has a new host, because idle instances of earlier plugins would fill the pool, and every
        // check would then pay for a new instance. Hosts cannot be dropped in async code.
        let hosts = case.rows().iter().map(|_| host()).collect::<Result<Vec<_>, _>>()?;
        runtime.block_on(compare(context, case, &hosts))?;
    }
    Ok(())
}

async fn compare(context: &mut Context, case: &Case, hosts: &[PluginHost]) -> anyhow::Result<()> {
    let mut checkers = Vec::new();
    for (host, &(cache, _)) in hosts.iter().zip(case.rows()) {
        checkers.push(Checker::load(host, case, cache).await?);
    }
    if case.settings.is_empty() && matches!(case.target, Protocol::Tcp | Protocol::Http | Protocol::Grpc) {
        checkers.push(Checker { plugin: None, ..checkers[0].clone() });
    }
    let mut command = context.cores.command(&std::env::current_exe()?);
    let target = Server::start("check target", command.args(["check-target", case.target.plugin()]))?;
    let slices = context.rounds * context.size(SLICES_PER_ROUND, 1);
    let samples =
        alternate(&mut checkers, slices, async |checker| checker.cpu_us(target.http.port()).await).await?;
    let series = |side: usize| Series::new(samples[side].clone(), "µs CPU");
    let native: Vec<_> = (hosts.len()..samples.len()).map(|side| ("native code", series(side))).collect();
    let variant = case.settings.last().map(|(key, _)| format!(" (`{key}`)")).unwrap_or_default();
    for (side, (_, cache)) in case.rows().iter().enumerate() {
        let row = format!("`{}` check{variant}{cache}", case.plugin);
        context.report.compare(&row, &series(side), &native)?;
    }
    Ok(())
}

#[derive(Clone)]
struct Checker {
    protocol: Protocol,
    /// `None` for native code.
    plugin: Option<HealthCheck>,
    settings: Arc<Settings>,
    runtime: Handle,
}

impl Checker {
    /// Loads a bundled plugin, without `pure` unless `cache` is set.
    async fn load(host: &PluginHost, case: &Case, cache: bool) -> anyhow::Result<Self> {
        let name = case.plugin;
        let bundled = muster_plugins_bundle::plugins().iter().find(|plugin| plugin.name == name);
        let bundled = bundled.with_context(|| format!("{name} is not bundled"))?;
        let mut manifest = PluginManifest::parse(bundled.manifest)?;
        manifest.instances.pure &= cache;
        // On a busy machine, time spent descheduled would count against the default limit.
        manifest.limits.cpu = Some(CHECK_TIMEOUT);
        host.load(Bytes::from_static(bundled.wasm), manifest).await?;
        let plugin = host.health_check(name).with_context(|| format!("{name} is not loaded"))?;
        let settings =
            Arc::new(case.settings.iter().map(|&(key, value)| (key.into(), value.into())).collect());
        Ok(Self { protocol: case.target, plugin: Some(plugin), settings, runtime: host.guest_runtime() })
    }

    /// Checks all addresses of the target concurrently for one slice; returns this process's CPU time per check.
    async fn cpu_us(&self, port: u16) -> anyhow::Result<f64> {
        let (cpu, start) = (CpuTime::now(std::process::id())?, Instant::now());
        let mut workers = JoinSet::new();
        for address in check_target::addresses(port) {
            workers.spawn_on(self.clone().check_until(address, start + SLICE), &self.runtime);
        }
        let checks = workers.join_all().await.into_iter().sum::<anyhow::Result<usize>>()?;
        Ok(Round::new(checks, start.elapsed(), cpu.elapsed()?).cpu_us)
    }

    async fn check_until(self, address: SocketAddr, end: Instant) -> anyhow::Result<usize> {
        let (call, mut checks) = (call(address, Arc::clone(&self.settings)), 0);
        while checks == 0 || Instant::now() < end {
            if let Some(plugin) = &self.plugin {
                let verdict = plugin.check_inline(call.clone()).await.result?;
                anyhow::ensure!(verdict.outcome == Outcome::Passed, "{}: {}", verdict.code, verdict.message);
            } else {
                timeout(CHECK_TIMEOUT, self.protocol.check(address)).await??;
            }
            checks += 1;
        }
        Ok(checks)
    }
}

fn call(address: SocketAddr, settings: Arc<Settings>) -> CheckCall {
    let target = Target {
        address: address.ip().to_string(),
        port: address.port(),
        namespace: "public".into(),
        group: "DEFAULT_GROUP".into(),
        service: "orders".into(),
        cluster: "DEFAULT".into(),
        metadata: vec![("zone".into(), "az-1".into())],
    };
    CheckCall::new(target.into(), address, settings, CHECK_TIMEOUT)
}
