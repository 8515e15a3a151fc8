//! `muster plugin label|unlabel|labels`: manages the subscriber labels that push filters receive.

use super::super::Failure;
use super::super::node_api::Server;
use super::filters::{Shown, ask};
use super::versions::encode;
use http::Method;
use serde_json::{Map, Value};

#[derive(Debug, clap::Args)]
pub(crate) struct Label {
    /// Subscriber network, such as 10.1.0.0/16; replaces the labels of exactly this network
    #[arg(value_name = "NETWORK")]
    network: String,
    /// Labels, such as zone=a
    #[arg(value_name = "NAME=VALUE", required = true, value_parser = pair)]
    labels: Vec<(String, String)>,
    #[command(flatten)]
    server: Server,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Unlabel {
    /// Network, as passed to `label`
    #[arg(value_name = "NETWORK")]
    network: String,
    #[command(flatten)]
    server: Server,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Show {
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    server: Server,
}

fn pair(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("must be NAME=VALUE")?;
    if name.is_empty() { Err("must be NAME=VALUE".into()) } else { Ok((name.to_owned(), value.to_owned())) }
}

pub(super) fn label(label: &Label) -> Result<u8, Failure> {
    let labels: Map<String, Value> =
        label.labels.iter().map(|(name, value)| (name.clone(), value.clone().into())).collect();
    let (network, labels) = (encode(&label.network), encode(&Value::Object(labels).to_string()));
    ask(&label.server, Method::POST, &format!("label?network={network}&labels={labels}"), false, SHOWN)
}

pub(super) fn unlabel(unlabel: &Unlabel) -> Result<u8, Failure> {
    let path = format!("unlabel?network={}", encode(&unlabel.network));
    ask(&unlabel.server, Method::POST, &path, false, SHOWN)
}

pub(super) fn show(show: &Show) -> Result<u8, Failure> {
    ask(&show.server, Method::GET, "labels", show.json, SHOWN)
}

const SHOWN: Shown = (as_text, "no subscriber labels are set");

fn as_text(one: &Value) -> String {
    let pairs = one["labels"].as_object().into_iter().flatten();
    let labels: Vec<String> =
        pairs.map(|(name, value)| format!("{name}={}", value.as_str().unwrap_or_default())).collect();
    let by = if one["by"] == "cluster" { "on all members" } else { "from this node's settings" };
    format!("{:<20} {}; {by}", one["network"].as_str().unwrap_or("-"), labels.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_line_says_who_is_what_and_by_whom() {
        let one = json!({"network": "10.1.0.0/16", "labels": {"zone": "a", "tier": "x=y"}, "by": "cluster"});
        assert_eq!(as_text(&one), "10.1.0.0/16          tier=x=y zone=a; on all members");
    }

    #[test]
    fn a_label_has_a_name() {
        assert_eq!(pair("zone=a=b"), Ok(("zone".into(), "a=b".into())));
        assert!(pair("zone").is_err() && pair("=a").is_err());
    }
}
