//! A node whose persistent instances are checked by a test plugin named `guest`.

use crate::check_target::ADDRESSES;
use crate::context::Context;
use crate::load::{Load, Protocol};
use crate::metrics::Metrics;
use crate::node::temp_dir;
use crate::process::Server;
use crate::requests::{address, encode, request};
use crate::wait::eventually;
use std::time::Duration;
use tempfile::TempDir;

const MANIFEST: &str =
    "[plugin]\nname = \"guest\"\nkind = \"health-check\"\n[limits]\ncpu = \"10s\"\n[grants]\ndial = true\n";
const LATENESS: &str = "muster_check_lateness_seconds";

const SETTINGS: &str = r#"
fall = 1
max-in-flight-per-host = 512
[plugins]
directory = "plugins"
unsigned = "warn"
"#;

pub(super) struct GuestNode {
    pub(super) server: Server,
    /// Time between two checks of one instance.
    pub(super) interval: Duration,
    _dir: TempDir,
}

impl GuestNode {
    /// Starts a node with the test plugin `component` as `guest`.
    pub(super) fn start(context: &Context, component: &str) -> anyhow::Result<Self> {
        let (seconds, dir) = (context.size(5, 1), temp_dir()?);
        let plugins = dir.path().join("plugins");
        std::fs::create_dir(&plugins)?;
        std::fs::write(plugins.join("guest.wasm"), muster_test_guests::component(component))?;
        std::fs::write(plugins.join("guest.toml"), MANIFEST)?;
        let server = context.nodes.start(&dir, &(health_settings(seconds) + SETTINGS))?;
        Ok(Self { server, interval: Duration::from_secs(seconds), _dir: dir })
    }

    /// Registers `services` services of `size` instances, checked at `check_port`, and waits until all are scheduled.
    pub(super) async fn register(&self, services: usize, size: usize, check_port: u16) -> anyhow::Result<()> {
        register_checked(&self.server, r#"{"type":"guest"}"#, services, size, check_port).await
    }

    pub(super) async fn lateness(&self) -> anyhow::Result<Lateness> {
        Lateness::scrape(&self.server).await
    }
}

/// Returns a `[health]` section that checks every instance at a fixed interval, evenly spread.
pub(super) fn health_settings(seconds: u64) -> String {
    let intervals =
        ["min-interval", "max-interval", "first-spread"].map(|key| format!("{key} = \"{seconds}s\"\n"));
    format!("[health]\nfirst-delay = \"0s\"\ntimeout = \"60s\"\n{}", intervals.concat())
}

/// Like [`GuestNode::register`], on any node and with any `checker`.
pub(super) async fn register_checked(
    node: &Server,
    checker: &str,
    services: usize,
    size: usize,
    check_port: u16,
) -> anyhow::Result<()> {
    register_instances(node, checker, services, size, check_port).await?;
    eventually("all targets to be scheduled", async || {
        Ok(Metrics::scrape(node).await?.get("muster_check_targets")? >= (services * size) as f64)
    })
    .await
}

/// Creates the services with their check, and registers the instances. `node` may also be a Nacos.
pub(super) async fn register_instances(
    node: &Server,
    checker: &str,
    services: usize,
    size: usize,
    check_port: u16,
) -> anyhow::Result<()> {
    let checker = encode(checker);
    let check = format!(
        "clusterName=DEFAULT&checkPort={check_port}&useInstancePort4Check=false&healthChecker={checker}"
    );
    let create = |service| request("POST", &format!("/nacos/v1/ns/service?serviceName={}", name(service)));
    let select =
        |service| request("PUT", &format!("/nacos/v1/ns/cluster?serviceName={}&{check}", name(service)));
    let register = |index| {
        request("POST", &format!("/nacos/v1/ns/instance?{}&ephemeral=false", instance(index / size, index)))
    };
    for requests in [
        (0..services).map(create).collect(),
        (0..services).map(select).collect(),
        (0..services * size).map(register).collect(),
    ] {
        Load::new(node, Protocol::Http, 64, requests, "ok").send_all().await?;
    }
    Ok(())
}

/// Returns the name of a service.
fn name(service: usize) -> String {
    format!("checked-{service}")
}

/// Returns the query that identifies an instance.
///
/// Instances are spread over the addresses of the check target. Each is a client of its own, so that no
/// probe is shared.
fn instance(service: usize, index: usize) -> String {
    let addresses = usize::from(ADDRESSES);
    format!("serviceName={}&ip={}&port={}", name(service), address(index % addresses), index / addresses + 1)
}

/// A histogram of how late checks started: upper bounds in seconds, and cumulative counts.
pub(super) struct Lateness(Vec<(f64, f64)>);

impl Lateness {
    pub(super) async fn scrape(node: &Server) -> anyhow::Result<Self> {
        Ok(Self(Metrics::scrape(node).await?.buckets(LATENESS)?))
    }

    pub(super) fn since(&self, earlier: &Self) -> Self {
        Self(self.0.iter().zip(&earlier.0).map(|(now, then)| (now.0, now.1 - then.1)).collect())
    }

    pub(super) fn checks(&self) -> f64 {
        self.0.last().map_or(0.0, |bucket| bucket.1)
    }

    /// Returns the percentage of checks that started at most 100 ms late.
    pub(super) fn percent_on_time(&self) -> f64 {
        let on_time = self.0.iter().rfind(|bucket| bucket.0 <= 0.1).map_or(f64::NAN, |bucket| bucket.1);
        on_time / self.checks() * 100.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lateness_counts_only_the_checks_between_two_scrapes() {
        let histogram =
            |counts: [f64; 4]| Lateness([0.05, 0.1, 0.2, f64::INFINITY].into_iter().zip(counts).collect());
        let window = histogram([20.0, 40.0, 45.0, 50.0]).since(&histogram([10.0; 4]));
        assert_eq!((window.checks(), window.percent_on_time()), (40.0, 75.0));
    }
}
