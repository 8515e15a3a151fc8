//! `muster health`: probes the node on this machine, for container runtimes and scripts.

use super::local_node::Endpoint;
use super::node_api;
use super::{Failure, arguments, exit, runtime};
use crate::output::OutputArgs;
use muster_client::{Client, Tls};
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, clap::Args)]
pub(crate) struct HealthArgs {
    /// Check only that the node responds. A member without a quorum is live
    #[arg(long)]
    live: bool,
    /// Settings file of the node. Default: as for serve
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Time to wait for the response
    #[arg(long, value_name = "DURATION", default_value = "3s", value_parser = arguments::deadline)]
    timeout: Duration,
    /// PEM file with a client certificate and its key, if the node accepts only mutual TLS
    #[arg(long, value_name = "FILE", env = "MUSTER_CERT")]
    cert: Option<PathBuf>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Every failure exits with 1, because Docker reserves 2.
pub(super) fn run(health: &HealthArgs) -> Result<u8, Failure> {
    let state = if health.live { "live" } else { "ready" };
    let result = runtime()?.block_on(health.probe()).map_err(|failure| failure.to_string());
    let report = json!({"ok": result.is_ok(), "reason": result.as_ref().err()});
    let text = result.as_ref().map_or_else(|reason| format!("not {state}: {reason}"), |()| state.into());
    health.output.show(&report, &text)?;
    Ok(if result.is_ok() { exit::OK } else { exit::FAILED })
}

impl HealthArgs {
    async fn probe(&self) -> Result<(), Failure> {
        let endpoint = Endpoint::discover(self.config.as_deref()).map_err(Failure::failed)?;
        let address = endpoint.address;
        let tls = endpoint.uses_tls().then(|| self.tls(&endpoint)).transpose()?;
        let scheme = if tls.is_some() { "https" } else { "http" };
        let probe = if self.live { "liveness" } else { "readiness" };
        let url = format!("{scheme}://{address}{}/v3/console/health/{probe}", endpoint.context_path);
        let result = node_api::probe(&Client::new(tls), &url, self.timeout).await;
        result.map_err(|error| Failure::failed(format!("{address}: {error}")))
    }

    fn tls(&self, endpoint: &Endpoint) -> Result<Tls, Failure> {
        if endpoint.requires_certificate && self.cert.is_none() {
            return Err(Failure::failed(
                "the node accepts only mutual TLS; pass a client certificate with --cert",
            ));
        }
        let tls = Tls::load(None, self.cert.as_deref()).map_err(Failure::failed)?;
        // As in the kubelet's probes: a node's certificate rarely names its local address, and no
        // secret is sent.
        Ok(tls.with_verifier(muster_client::verifier::any()))
    }
}
