//! `muster explain config` and `muster explain listener`.

use super::{exit_code, length, shown, table};
use crate::node_api::Server;
use crate::plugin::pretty;
use crate::{Failure, exit, print_line, runtime};
use form_urlencoded::Serializer;
use http::Method;
use hyper::body::Bytes;
use muster_base::clock::Clock;
use muster_core::ids::{DEFAULT_GROUP, PUBLIC};
use serde_json::Value;

#[derive(Debug, clap::Args)]
pub(crate) struct Config {
    /// Data ID of the configuration
    name: String,
    /// Namespace ID
    #[arg(long, value_name = "ID", default_value = PUBLIC)]
    namespace: String,
    /// Group name
    #[arg(long, default_value = DEFAULT_GROUP)]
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
    server: Server,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Listener {
    /// IP address of the client
    ip: String,
    #[command(flatten)]
    server: Server,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn run(config: &Config) -> Result<u8, Failure> {
    let mut query = Serializer::new(String::new());
    let named = [("namespaceId", &config.namespace), ("groupName", &config.group), ("dataId", &config.name)];
    query.extend_pairs(named);
    let who = [("ip", &config.ip), ("tag", &config.tag), ("labels", &config.labels)];
    query.extend_pairs(who.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?))));
    show(&config.server, &format!("config?{}", query.finish()), config.json, as_text)
}

pub(super) fn run_listener(listener: &Listener) -> Result<u8, Failure> {
    let query = Serializer::new(String::new()).append_pair("ip", &listener.ip).finish();
    show(&listener.server, &format!("listener?{query}"), listener.json, listener_as_text)
}

fn show(server: &Server, what: &str, json: bool, as_text: fn(&Value, u64) -> String) -> Result<u8, Failure> {
    let target = format!("/v3/admin/muster/explain/{what}");
    let asked = server.ask(Method::GET, &target, Bytes::new());
    let data = runtime()?.block_on(asked).map_err(|why| Failure::new(exit::FAILED, why))?;
    if json {
        print_line(&pretty(&data));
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

fn ago(at: &Value, now: u64) -> String {
    at.as_u64().map_or_else(|| "-".into(), |at| length(now.saturating_sub(at)))
}

fn head(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// Formats `columns` and the client's version for each entry. Returns `None` if there are no entries.
fn holdings(all: &Value, columns: &[(&str, &str)], now: u64) -> Option<String> {
    let headings: Vec<_> =
        columns.iter().map(|(heading, _)| *heading).chain(["has", "gets", "out of date for"]).collect();
    let mut rows = vec![head(&headings)];
    rows.extend(all.as_array()?.iter().map(|held| {
        let is_older = held["version"].is_null() && held["md5"] != "";
        let has = if is_older { "older content" } else { name(&held["version"]) };
        let holding = [has.into(), name(&held["gets"]).into(), ago(&held["staleSince"], now)];
        columns.iter().map(|(_, field)| shown(&held[field])).chain(holding).collect()
    }));
    (rows.len() > 1).then(|| table(&rows))
}

fn as_text(data: &Value, now: u64) -> String {
    let mut versions = vec![head(&["", "version", "for", "md5", "changed"])];
    versions.extend(data["versions"].as_array().into_iter().flatten().map(|version| {
        let whom = match &version["rule"] {
            Value::Null => "all clients".into(),
            rule => format!("{} {}", shown(&rule["type"]), shown(&rule["expr"])),
        };
        let is_seen = if version["name"] == data["sees"] { "->" } else { "" };
        let changed = format!("{} ago", ago(&version["modified"], now));
        vec![is_seen.into(), name(&version["name"]).into(), whom, shown(&version["md5"]), changed]
    }));
    let clients = holdings(&data["listeners"], &[("client", "ip")], now);
    let clients = clients.as_deref().unwrap_or("no listeners");
    format!("serving  {}\n\n{}\n\n{clients}", name(&data["sees"]), table(&versions))
}

fn listener_as_text(data: &Value, now: u64) -> String {
    let columns = [("namespace", "namespaceId"), ("group", "groupName"), ("name", "dataId")];
    let nobody = || format!("no client at {} listens to a configuration", shown(&data["ip"]));
    holdings(&data["configs"], &columns, now).unwrap_or_else(nobody)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_a_client_gets_is_marked() {
        let rule = json!({"type": "beta", "expr": "127.0.0.9"});
        let data = json!({
            "sees": "beta",
            "versions": [
                {"name": "beta", "rule": rule, "md5": "b", "modified": 1_000},
                {"name": "", "rule": null, "md5": "a", "modified": 0},
            ],
            "listeners": [{"ip": "127.0.0.9", "md5": "x", "version": null, "gets": "beta", "staleSince": 1_000}],
        });
        let wanted = [
            "serving  beta",
            "",
            "    version  for             md5  changed",
            "->  beta     beta 127.0.0.9  b    3.0 s ago",
            "    formal   all clients     a    4.0 s ago",
            "",
            "client     has            gets  out of date for",
            "127.0.0.9  older content  beta  3.0 s",
        ];
        assert_eq!(as_text(&data, 4_000), wanted.join("\n"));
    }

    #[test]
    fn a_listener_is_shown_with_all_that_it_has() {
        let held = |name, md5, version: Option<&str>, since: Option<u64>| {
            json!({"namespaceId": "dev", "groupName": "G", "dataId": name,
                "md5": md5, "version": version, "gets": "", "staleSince": since})
        };
        let data = json!({"configs": [held("a", "x", Some(""), None), held("b", "", None, Some(1_000))]});
        let wanted = [
            "namespace  group  name  has     gets    out of date for",
            "dev        G      a     formal  formal  -",
            "dev        G      b     none    formal  3.0 s",
        ];
        assert_eq!(listener_as_text(&data, 4_000), wanted.join("\n"));
        let nobody = listener_as_text(&json!({"ip": "127.0.0.9", "configs": []}), 0);
        assert_eq!(nobody, "no client at 127.0.0.9 listens to a configuration");
    }
}
