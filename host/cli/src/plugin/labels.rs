//! `muster plugin label|unlabel|labels`: manages the subscriber labels that push filters receive.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, runtime};
use super::filters::source_text;
use crate::arguments::pair;
use crate::output::{OutputArgs, pairs};
use muster_api::Route;
use muster_api::plugins::{LabelSubscribers, ListSubscriberLabels, NetworkLabels, UnlabelSubscribers};
use serde_json::Value;

#[derive(Debug, clap::Args)]
pub(crate) struct LabelArgs {
    /// Subscriber network, such as 10.1.0.0/16; replaces the labels of exactly this network
    #[arg(value_name = "NETWORK")]
    network: String,
    /// Labels, such as zone=a
    #[arg(value_name = "KEY=VALUE", required = true, value_parser = pair)]
    labels: Vec<(String, String)>,
    #[command(flatten)]
    server: NodeClient,
}

#[derive(Debug, clap::Args)]
pub(crate) struct UnlabelArgs {
    /// Network, as passed to `label`
    #[arg(value_name = "NETWORK")]
    network: String,
    #[command(flatten)]
    server: NodeClient,
}

#[derive(Debug, clap::Args)]
pub(crate) struct LabelListArgs {
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    server: NodeClient,
}

pub(super) fn label(label: &LabelArgs) -> Result<u8, Failure> {
    let labels = label.labels.iter().cloned().collect::<Value>().to_string();
    let request = LabelSubscribers { network: label.network.clone(), labels };
    send(&label.server, &request, OutputArgs::default())
}

pub(super) fn unlabel(unlabel: &UnlabelArgs) -> Result<u8, Failure> {
    let request = UnlabelSubscribers { network: unlabel.network.clone() };
    send(&unlabel.server, &request, OutputArgs::default())
}

pub(super) fn show(show: &LabelListArgs) -> Result<u8, Failure> {
    send(&show.server, &ListSubscriberLabels {}, show.output)
}

/// Sends a request and prints the effective labels that it returns.
fn send(
    server: &NodeClient,
    request: &impl Route<Response = Vec<NetworkLabels>>,
    output: OutputArgs,
) -> Result<u8, Failure> {
    let labels = runtime()?.block_on(server.call(request))?;
    let row = |entry: NetworkLabels| vec![entry.network, pairs(&entry.labels), source_text(entry.by)];
    output.table(&labels.json, &["NETWORK", "LABELS", "SOURCE"], labels.data.into_iter().map(row))?;
    Ok(exit::OK)
}
