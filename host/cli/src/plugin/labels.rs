//! `muster plugin label|unlabel|labels`: manages the subscriber labels that push filters receive.

use super::super::Failure;
use super::super::node_api::NodeClient;
use super::filters::{ListFormat, request_and_print, source_text};
use crate::output::OutputArgs;
use muster_api::plugins::{LabelSubscribers, ListSubscriberLabels, NetworkLabels, UnlabelSubscribers};
use serde_json::Value;

#[derive(Debug, clap::Args)]
pub(crate) struct LabelArgs {
    /// Subscriber network, such as 10.1.0.0/16; replaces the labels of exactly this network
    #[arg(value_name = "NETWORK")]
    network: String,
    /// Labels, such as zone=a
    #[arg(value_name = "NAME=VALUE", required = true, value_parser = pair)]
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

fn pair(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("must be NAME=VALUE")?;
    if name.is_empty() { Err("must be NAME=VALUE".into()) } else { Ok((name.to_owned(), value.to_owned())) }
}

pub(super) fn label(label: &LabelArgs) -> Result<u8, Failure> {
    let labels = label.labels.iter().cloned().collect::<Value>().to_string();
    let request = LabelSubscribers { network: label.network.clone(), labels };
    request_and_print(&label.server, &request, OutputArgs::default(), FORMAT)
}

pub(super) fn unlabel(unlabel: &UnlabelArgs) -> Result<u8, Failure> {
    let request = UnlabelSubscribers { network: unlabel.network.clone() };
    request_and_print(&unlabel.server, &request, OutputArgs::default(), FORMAT)
}

pub(super) fn show(show: &LabelListArgs) -> Result<u8, Failure> {
    request_and_print(&show.server, &ListSubscriberLabels {}, show.output, FORMAT)
}

const FORMAT: ListFormat<NetworkLabels> = (as_text, "no subscriber labels are set");

fn as_text(entry: &NetworkLabels) -> String {
    let labels: Vec<String> = entry.labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
    format!("{:<20} {}; {}", entry.network, labels.join(" "), source_text(entry.by))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn line_shows_network_labels_and_source() {
        let entry =
            json!({"network": "10.1.0.0/16", "labels": {"zone": "a", "tier": "x=y"}, "by": "cluster"});
        let entry = serde_json::from_value(entry).unwrap();
        assert_eq!(as_text(&entry), "10.1.0.0/16          tier=x=y zone=a; on all members");
    }

    #[test]
    fn label_requires_a_name() {
        assert_eq!(pair("zone=a=b"), Ok(("zone".into(), "a=b".into())));
        assert!(pair("zone").is_err() && pair("=a").is_err());
    }
}
