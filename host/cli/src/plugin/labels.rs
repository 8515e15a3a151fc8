//! `muster plugin label|unlabel|labels`: manages the subscriber labels that push filters receive.

use super::super::Failure;
use super::super::node_api::NodeClient;
use super::filters::{ListFormat, request_and_print};
use super::versions::encode;
use crate::output::OutputArgs;
use http::Method;
use serde_json::{Map, Value};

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
    let labels: Map<String, Value> =
        label.labels.iter().map(|(name, value)| (name.clone(), value.clone().into())).collect();
    let (network, labels) = (encode(&label.network), encode(&Value::Object(labels).to_string()));
    request_and_print(
        &label.server,
        Method::POST,
        &format!("label?network={network}&labels={labels}"),
        OutputArgs::default(),
        FORMAT,
    )
}

pub(super) fn unlabel(unlabel: &UnlabelArgs) -> Result<u8, Failure> {
    let path = format!("unlabel?network={}", encode(&unlabel.network));
    request_and_print(&unlabel.server, Method::POST, &path, OutputArgs::default(), FORMAT)
}

pub(super) fn show(show: &LabelListArgs) -> Result<u8, Failure> {
    request_and_print(&show.server, Method::GET, "labels", show.output, FORMAT)
}

const FORMAT: ListFormat = (as_text, "no subscriber labels are set");

fn as_text(entry: &Value) -> String {
    let pairs = entry["labels"].as_object().into_iter().flatten();
    let labels: Vec<String> =
        pairs.map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or_default())).collect();
    let source = if entry["by"] == "cluster" { "on all members" } else { "from this node's settings" };
    format!("{:<20} {}; {source}", entry["network"].as_str().unwrap_or("-"), labels.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn line_shows_network_labels_and_source() {
        let entry =
            json!({"network": "10.1.0.0/16", "labels": {"zone": "a", "tier": "x=y"}, "by": "cluster"});
        assert_eq!(as_text(&entry), "10.1.0.0/16          tier=x=y zone=a; on all members");
    }

    #[test]
    fn label_requires_a_name() {
        assert_eq!(pair("zone=a=b"), Ok(("zone".into(), "a=b".into())));
        assert!(pair("zone").is_err() && pair("=a").is_err());
    }
}
