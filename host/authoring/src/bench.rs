//! `muster plugin bench`: measures load time and call latency.

use super::call::{LoadedPlugin, filter_call, synthetic_target, this_node, validator_unsupported};
use super::check::{SECRET_MARKER, closing_target};
use super::list::CandidateList;
use super::{Failure, load_one};
use muster_command::arguments::PluginSettingsArgs;
use muster_command::columns::with_header;
use muster_command::output::OutputArgs;
use muster_command::{exit, runtime};
use muster_core::verdicts::plugin::{PluginKind, Settings};
use muster_wasm::{CheckCall, LiveCall, LookupCall, PluginHost, PluginHostOptions};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

#[derive(Debug, clap::Args)]
pub struct BenchArgs {
    /// Bundled plugin name, project directory or component file
    plugin: String,
    #[command(flatten)]
    settings: PluginSettingsArgs,
    /// Number of calls per measurement
    #[arg(long, default_value_t = 1000)]
    calls: u32,
    #[command(flatten)]
    output: OutputArgs,
}

/// One row of the report.
struct Measurement {
    label: &'static str,
    times: Vec<Duration>,
}

impl Measurement {
    fn quantile(&self, percent: usize) -> Duration {
        let mut sorted = self.times.clone();
        sorted.sort();
        let index = (sorted.len() * percent).div_ceil(100).saturating_sub(1);
        sorted.get(index).copied().unwrap_or_default()
    }
}

pub(super) fn run(bench: &BenchArgs) -> Result<u8, Failure> {
    let overrides = bench.settings.parse()?;
    let (measurements, memory) = runtime()?.block_on(measure(bench, overrides))?;
    let micros = |line: &Measurement| [50, 99].map(|percent| line.quantile(percent).as_secs_f64() * 1e6);
    let to_json = |line: &Measurement| {
        let [p50, p99] = micros(line);
        json!({"what": line.label, "count": line.times.len(), "p50-us": p50, "p99-us": p99})
    };
    let row = |line: &Measurement| {
        let [p50, p99] = micros(line).map(|micros| format!("{micros:.1} us"));
        vec![line.label.to_owned(), line.times.len().to_string(), p50, p99]
    };
    let table = with_header(&["MEASUREMENT", "COUNT", "P50", "P99"], measurements.iter().map(row));
    let json =
        json!({"lines": measurements.iter().map(to_json).collect::<Value>(), "instance-memory": memory});
    bench.output.show(&json, &format!("{table}\n\nmemory per instance: {} KiB", memory >> 10))?;
    Ok(exit::OK)
}

async fn measure(bench: &BenchArgs, overrides: Settings) -> Result<(Vec<Measurement>, u64), Failure> {
    let loaded = LoadedPlugin::new(&bench.plugin).await?;
    let settings = Arc::new(loaded.descriptor.with_samples(overrides, SECRET_MARKER));
    let mut measurements =
        vec![Measurement { label: "load: compile, link, describe", times: load(&loaded, None).await? }];
    let cache = tempfile::tempdir().map_err(Failure::failed)?;
    load(&loaded, Some(&cache)).await?;
    measurements.push(Measurement {
        label: "load: from the compilation cache",
        times: load(&loaded, Some(&cache)).await?,
    });
    let target = closing_target().await.map_err(Failure::failed)?;
    let new_call = || build_call(&loaded, &settings, target);
    let first = loaded.host.record(loaded.name(), new_call()?, false).await.map_err(Failure::failed)?;
    for (label, reuse) in
        [("call in a fresh instance, recorded", false), ("call in a reused instance, recorded", true)]
    {
        let mut times = Vec::new();
        for _ in 0..bench.calls {
            times.push(
                loaded.host.record(loaded.name(), new_call()?, reuse).await.map_err(Failure::failed)?.took,
            );
        }
        measurements.push(Measurement { label, times });
    }
    if let Some(check) = loaded.host.health_check(loaded.name()) {
        let mut times = Vec::new();
        for _ in 0..bench.calls {
            if let LiveCall::Check(call) = new_call()? {
                times.push(check.check(call).await.took);
            }
        }
        measurements.push(Measurement { label: "call as on a node, not recorded", times });
        let mut times = Vec::new();
        for _ in 0..bench.calls {
            let start = Instant::now();
            tokio::net::TcpStream::connect(target).await.map_err(Failure::failed)?;
            times.push(start.elapsed());
        }
        measurements.push(Measurement { label: "baseline: a native connect to the same target", times });
    }
    Ok((measurements, first.cost.memory))
}

/// Times three loads, each into a new host.
async fn load(loaded: &LoadedPlugin, cache: Option<&tempfile::TempDir>) -> Result<Vec<Duration>, Failure> {
    let mut times = Vec::new();
    for _ in 0..3 {
        let cache_dir = cache.map(|directory| directory.path().join("cache"));
        let options =
            PluginHostOptions { pool: 64, max_in_flight: 32, cache_dir, ..PluginHostOptions::default() };
        let host = PluginHost::new(options).map_err(Failure::failed)?;
        let start = Instant::now();
        load_one(&host, loaded.component.clone()).await?;
        times.push(start.elapsed());
    }
    Ok(times)
}

fn build_call(
    loaded: &LoadedPlugin,
    settings: &Arc<Settings>,
    target: std::net::SocketAddr,
) -> Result<LiveCall, Failure> {
    let settings = Arc::clone(settings);
    let deadline = Duration::from_secs(3);
    Ok(match loaded.kind {
        PluginKind::ConfigValidator => return Err(validator_unsupported()),
        PluginKind::HealthCheck => {
            let instance = synthetic_target(&target.ip().to_string(), target.port());
            LiveCall::Check(CheckCall {
                is_mock: true,
                ..CheckCall::new(instance, target, settings, deadline)
            })
        }
        PluginKind::MemberLookup => LiveCall::Find(LookupCall::new(this_node(), settings, deadline)),
        PluginKind::EventHook => {
            let settings = super::check::with_endpoints(loaded, &settings, target);
            LiveCall::Deliver(muster_wasm::HookCall {
                events: super::events::samples(1),
                settings,
                deadline,
                proxy: None,
            })
        }
        PluginKind::PushFilter => {
            let labels = [("zone".to_owned(), "x".to_owned()), ("cluster".to_owned(), "a".to_owned())].into();
            LiveCall::Select(filter_call(CandidateList::generate(1000, true), labels, settings, deadline))
        }
    })
}
