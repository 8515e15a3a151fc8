//! `muster explain config` and `muster explain listener`.

use super::{exit_code, format_duration, namespace_id, table};
use crate::node_api::NodeClient;
use crate::output::OutputArgs;
use crate::{Failure, print_line, runtime};
use muster_api::Route;
use muster_api::common::ConfigParams;
use muster_api::configs::{
    ConfigExplanation, ExplainConfig, ExplainListener, ListenerExplanation, ListenerVersion,
};
use muster_base::clock::Clock;
use muster_core::ids::{DEFAULT_GROUP, PUBLIC};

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

pub(super) fn run(args: &ExplainConfigArgs) -> Result<u8, Failure> {
    let request = ExplainConfig {
        config: ConfigParams {
            namespace_id: Some(namespace_id(&args.server, &args.namespace)?),
            group_name: args.group.clone(),
            data_id: args.name.clone(),
        },
        ip: args.ip.clone(),
        tag: args.tag.clone(),
        labels: args.labels.clone(),
        aggregation: None,
    };
    let data = show(&args.server, &request, args.output, as_text)?;
    exit_code(&data.missing_members, data.silent_members)
}

pub(super) fn run_listener(args: &ExplainListenerArgs) -> Result<u8, Failure> {
    let request = ExplainListener { ip: args.ip.clone(), aggregation: None };
    let data = show(&args.server, &request, args.output, listener_as_text)?;
    exit_code(&data.missing_members, data.silent_members)
}

/// Prints the response to `request`, and returns it.
fn show<R: Route>(
    server: &NodeClient,
    request: &R,
    output: OutputArgs,
    as_text: fn(&R::Response, u64) -> String,
) -> Result<R::Response, Failure> {
    let received = runtime()?.block_on(server.call(request))?;
    if output.is_structured() {
        print_line(&output.format(&received.json));
    } else {
        server.print(&as_text(&received.escaped()?, Clock::system().date().0));
    }
    Ok(received.data)
}

fn name(name: Option<&str>) -> &str {
    match name {
        Some("") => "formal",
        Some(name) => name,
        None => "none",
    }
}

fn ago(timestamp: u64, now: u64) -> String {
    format_duration(now.saturating_sub(timestamp))
}

fn cells(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

/// Formats the columns of each entry, followed by the client's version. Returns `None` if there are no entries.
fn listener_table<'a, const N: usize>(
    headings: [&str; N],
    entries: impl Iterator<Item = ([&'a str; N], &'a ListenerVersion)>,
    now: u64,
) -> Option<String> {
    let mut rows = vec![cells(&[&headings[..], &["has", "gets", "out of date for"]].concat())];
    rows.extend(entries.map(|(columns, status)| {
        let is_older = status.version.is_none() && !status.md5.is_empty();
        let current = if is_older { "older content" } else { name(status.version.as_deref()) };
        let stale_for = status.stale_since.map_or_else(|| "-".into(), |since| ago(since, now));
        cells(&[&columns[..], &[current, name(status.gets.as_deref()), &stale_for]].concat())
    }));
    (rows.len() > 1).then(|| table(&rows))
}

fn as_text(data: &ConfigExplanation, now: u64) -> String {
    let mut versions = vec![cells(&["", "version", "for", "md5", "changed"])];
    versions.extend(data.versions.iter().map(|version| {
        let rule = version.rule.as_ref().map(|rule| format!("{} {}", rule.kind, rule.expr));
        let audience = rule.as_deref().unwrap_or("all clients");
        let marker = if data.sees.as_ref() == Some(&version.name) { "->" } else { "" };
        let changed = format!("{} ago", ago(version.modified, now));
        cells(&[marker, name(Some(&version.name)), audience, &version.md5, &changed])
    }));
    let clients = listener_table(["client"], data.listeners.iter().map(|one| ([&*one.ip], &one.status)), now);
    let clients = clients.as_deref().unwrap_or("no listeners");
    let mut text = format!("serving  {}\n\n{}\n\n{clients}", name(data.sees.as_deref()), table(&versions));
    if data.ip.is_none() && data.silent_members == 0 {
        let unmatched =
            data.versions.iter().filter(|beta| beta.rule.is_some() && !data.has_listener(&beta.name));
        text.extend(unmatched.map(|beta| format!("\n\nThe beta release {} matches no listener.", beta.name)));
    }
    text
}

fn listener_as_text(data: &ListenerExplanation, now: u64) -> String {
    let entries =
        data.configs.iter().map(|one| ([&*one.namespace_id, &one.group_name, &one.data_id], &one.status));
    let no_listeners = || format!("no client at {} listens to a configuration", data.ip);
    listener_table(["namespace", "group", "name"], entries, now).unwrap_or_else(no_listeners)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn served_version_is_marked() {
        let rule = json!({"type": "beta", "version": "1.0.0", "expr": "127.0.0.9", "priority": 1});
        let data = json!({
            "namespaceId": "public", "groupName": "G", "dataId": "a", "silentMembers": 0,
            "sees": "beta",
            "versions": [
                {"name": "beta", "rule": rule, "fits": true, "md5": "b", "size": 1, "modified": 1_000},
                {"name": "", "rule": null, "fits": true, "md5": "a", "size": 1, "modified": 0},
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
        assert_eq!(as_text(&serde_json::from_value(data).unwrap(), 4_000), expected.join("\n"));
    }

    #[test]
    fn listener_is_shown_with_all_its_configurations() {
        let entry = |name, md5, version: Option<&str>, since: Option<u64>| {
            json!({"namespaceId": "dev", "groupName": "G", "dataId": name,
                "md5": md5, "version": version, "gets": "", "staleSince": since})
        };
        let at_address = |configs: &[_]| {
            serde_json::from_value(json!({"ip": "127.0.0.9", "configs": configs, "silentMembers": 0}))
                .unwrap()
        };
        let data = at_address(&[entry("a", "x", Some(""), None), entry("b", "", None, Some(1_000))]);
        let expected = [
            "namespace  group  name  has     gets    out of date for",
            "dev        G      a     formal  formal  -",
            "dev        G      b     none    formal  3.0 s",
        ];
        assert_eq!(listener_as_text(&data, 4_000), expected.join("\n"));
        let no_listeners = listener_as_text(&at_address(&[]), 0);
        assert_eq!(no_listeners, "no client at 127.0.0.9 listens to a configuration");
    }
}
