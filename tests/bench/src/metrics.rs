//! Reads a node's Prometheus metrics.

use crate::http1::fetch;
use crate::process::Server;
use crate::requests::request;
use crate::wait::eventually;
use anyhow::Context;
use tokio::time::{Duration, sleep};

/// Waits until `node` commits nothing for the time `quiet`.
///
/// The first pass of a persistent instance is a durable write, which is no part of a check's steady cost.
pub(crate) async fn until_writes_end(node: &Server, quiet: Duration) -> anyhow::Result<()> {
    let committed = async || Metrics::scrape(node).await?.get("muster_raft_committed_index");
    eventually("the first verdicts to be stored", async || {
        let before = committed().await?;
        sleep(quiet).await;
        Ok(committed().await? == before)
    })
    .await
}

/// One scrape.
#[derive(Debug)]
pub(crate) struct Metrics(String);

impl Metrics {
    pub(crate) async fn scrape(node: &Server) -> anyhow::Result<Self> {
        Ok(Self(String::from_utf8(fetch(node.http, &request("GET", "/metrics")).await?)?))
    }

    /// Returns a metric. `name` includes its labels, if it has any.
    pub(crate) fn get(&self, name: &str) -> anyhow::Result<f64> {
        Ok(self.find(name).with_context(|| format!("the node has no metric {name}"))?.parse()?)
    }

    /// Like [`Metrics::get`], for a counter with labels, which is absent until it first counts.
    pub(crate) fn count(&self, name: &str) -> anyhow::Result<f64> {
        Ok(self.find(name).map_or(Ok(0.0), str::parse)?)
    }

    /// Returns the sum of the series of `name` that have `label`, such as `outcome="passed"`.
    pub(crate) fn sum(&self, name: &str, label: &str) -> anyhow::Result<f64> {
        let series = self.0.lines().filter_map(|line| line.strip_prefix(name)?.split_once("} "));
        series.filter(|(labels, _)| labels.contains(label)).map(|(_, value)| Ok(value.parse::<f64>()?)).sum()
    }

    fn find(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))
    }

    /// Fails unless the gauge `name` equals `expected`.
    pub(crate) fn ensure(&self, name: &str, expected: usize) -> anyhow::Result<()> {
        let value = self.get(name)?;
        anyhow::ensure!(value == expected as f64, "{name} is {value}, expected {expected}");
        Ok(())
    }

    /// Returns the upper bound and the cumulative count of each bucket of a histogram that has no other labels.
    pub(crate) fn buckets(&self, name: &str) -> anyhow::Result<Vec<(f64, f64)>> {
        let prefix = format!("{name}_bucket{{le=\"");
        let buckets = self.0.lines().filter_map(|line| line.strip_prefix(&prefix)?.split_once("\"} "));
        buckets.map(|(bound, count)| Ok((bound.parse()?, count.parse()?))).collect()
    }
}
