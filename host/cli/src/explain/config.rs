//! `muster explain config` and `muster explain listener`.

use super::{display_value, exit_code, format_duration, namespace_id, table};
use crate::node_api::NodeClient;
use crate::output::OutputArgs;
use crate::{Failure, exit, print_line, runtime};
use form_urlencoded::Serializer;
use http::Method;
use hyper::body::Bytes;
use muster_base::clock::Clock;
use muster_core::ids::{DEFAULT_GROUP, PUBLIC};
use serde_json::Value;

#[derive(Debug, clap::Args)]
pub(crate) struct ExplainConfigArgs {
    /// Data ID of the configuration
    name: String,
    /// Namespace ID or name
    #[arg(long, short, value_name = "NAMESPACE", default_value = PUBLIC)]
    namespace: String,
    /// Group name
    #[arg(long, short, default_value = DEFAULT_GROUP)]
    group: String,
    /// IP address of the client
    #[arg(long)]
    ip: Option<String>,
    /// Tag of the client
    #[arg(long)]
    tag: Option<String>,
    /// Connection labels of the client, such as region=eu,zone=a
    #[arg(long)]
    labels: Option<String>,
    #[command(flatten)]
    server: NodeClient,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, clap::Args)]
pub(crate) struct ExplainListenerArgs {
    /// IP address of the client
    ip: String,
    #[command(flatten)]
    server: NodeClient,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(config: &ExplainConfigArgs) -> Result<u8, Failure> {
    let namespace = namespace_id(&config.server, &config.namespace)?;
    let mut query = Serializer::new(String::new());
    let named = [("namespaceId", &namespace), ("groupName", &config.group), ("dataId", &config.name)];
    query.extend_pairs(named);
    let client = [("ip", &config.ip), ("tag", &config.tag), ("labels", &config.labels)];
    query.extend_pairs(client.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?))));
    show(&config.server, &format!("config?{}", query.finish()), config.output, as_text)
}

pub(super) fn run_listener(listener: &ExplainListenerArgs) -> Result<u8, Failure> {
    let query = Serializer::new(String::new()).append_pair("ip", &listener.ip).finish();
    show(&listener.server, &format!("listener?{query}"), listener.output, listener_as_text)
}

fn show(
    server: &NodeClient,
    path_and_query: &str,
    output: OutputArgs,
    as_text: fn(&Value, u64) -> String,
) -> Result<u8, Failure> {
    let target = format!("/v3/admin/muster/explain/{path_and_query}");
    let request = server.request(Method::GET, &target, Bytes::new());
    let data = runtime()?.block_on(request).map_err(|reason| Failure::new(exit::FAILED, reason))?;
    if output.is_structured() {
        print_line(&output.format(&data));
    } else {
        server.print(&as_text(&crate::escaped(&data), Clock::system().date().0));
    }
    exit_code(&data)
}

fn name(name: &Value) -> &str {
    match name.as_str() {
        Some("") => "formal",
        Some(name) => name,
        None => "none",
    }
}

fn ago(timestamp: &Value, now: u64) -> String {
    timestamp.as_u64().map_or_else(|| "-".into(), |timestamp| format_duration(now.saturating_sub(timestamp)))
}

fn header(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// Formats `columns` and the client's version for each entry. Returns `None` if there are no entries.
fn listener_table(entries: &Value, columns: &[(&str, &str)], now: u64) -> Option<String> {
    let headings: Vec<_> =
        columns.iter().map(|(heading, _)| *heading).chain(["has", "gets", "out of date for"]).collect();
    let mut rows = vec![header(&headings)];
    rows.extend(entries.as_array()?.iter().map(|entry| {
        let is_older = entry["version"].is_null() && entry["md5"] != "";
        let current = if is_older { "older content" } else { name(&entry["version"]) };
        let cells = [current.into(), name(&entry["gets"]).into(), ago(&entry["staleSince"], now)];
        columns.iter().map(|(_, field)| display_value(&entry[field])).chain(cells).collect()
    }));
    (rows.len() > 1).then(|| table(&rows))
}

fn as_text(data: &Value, now: u64) -> String {
    let mut versions = vec![header(&["", "version", "for", "md5", "changed"])];
    versions.extend(data["versions"].as_array().into_iter().flatten().map(|version| {
        let audience = match &version["rule"] {
            Value::Null => "all clients".into(),
            rule => format!("{} {}", display_value(&rule["type"]), display_value(&rule["expr"])),
        };
        let marker = if version["name"] == data["sees"] { "->" } else { "" };
        let changed = format!("{} ago", ago(&version["modified"], now));
        vec![marker.into(), name(&version["name"]).into(), audience, display_value(&version["md5"]), changed]
    }));
    let clients = listener_table(&data["listeners"], &[("client", "ip")], now);
    let clients = clients.as_deref().unwrap_or("no listeners");
    format!("serving  {}\n\n{}\n\n{clients}", name(&data["sees"]), table(&versions))
}

fn listener_as_text(data: &Value, now: u64) -> String {
    let columns = [("namespace", "namespaceId"), ("group", "groupName"), ("name", "dataId")];
    let no_listeners = || format!("no client at {} listens to a configuration", display_value(&data["ip"]));
    listener_table(&data["configs"], &columns, now).unwrap_or_else(no_listeners)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn served_version_is_marked() {
        let rule = json!({"type": "beta", "expr": "127.0.0.9"});
        let data = json!({
            "sees": "beta",
            "versions": [
                {"name": "beta", "rule": rule, "md5": "b", "modified": 1_000},
                {"name": "", "rule": null, "md5": "a", "modified": 0},
            ],
            "listeners": [{"ip": "127.0.0.9", "md5": "x", "version": null, "gets": "beta", "staleSince": 1_000}],
        });
        let expected = [
            "serving  beta",
            "",
            "    version  for             md5  changed",
            "->  beta     beta 127.0.0.9  b    3.0 s ago",
            "    formal   all clients     a    4.0 s ago",
            "",
            "client     has            gets  out of date for",
            "127.0.0.9  older content  beta  3.0 s",
        ];
        assert_eq!(as_text(&data, 4_000), expected.join("\n"));
    }

    #[test]
    fn listener_is_shown_with_all_its_configurations() {
        let entry = |name, md5, version: Option<&str>, since: Option<u64>| {
            json!({"namespaceId": "dev", "groupName": "G", "dataId": name,
                "md5": md5, "version": version, "gets": "", "staleSince": since})
        };
        let data = json!({"configs": [entry("a", "x", Some(""), None), entry("b", "", None, Some(1_000))]});
        let expected = [
            "namespace  group  name  has     gets    out of date for",
            "dev        G      a     formal  formal  -",
            "dev        G      b     none    formal  3.0 s",
        ];
        assert_eq!(listener_as_text(&data, 4_000), expected.join("\n"));
        let no_listeners = listener_as_text(&json!({"ip": "127.0.0.9", "configs": []}), 0);
        assert_eq!(no_listeners, "no client at 127.0.0.9 listens to a configuration");
    }
}
