//! Text output of `muster explain config` and `muster explain listener`.

use super::format_duration;
use crate::columns::with_header;
use muster_api::configs::{ConfigExplanation, ListenerExplanation, ListenerVersion};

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

/// Formats the columns of each entry, followed by the client's version.
/// Returns `None` if there are no entries.
fn listener_table<'a, const N: usize>(
    headings: [&str; N],
    entries: impl Iterator<Item = ([&'a str; N], &'a ListenerVersion)>,
    now: u64,
) -> Option<String> {
    let rows = Vec::from_iter(entries.map(|(columns, status)| {
        let is_older = status.version.is_none() && !status.md5.is_empty();
        let current = if is_older { "older content" } else { name(status.version.as_deref()) };
        let stale_for = status.stale_since.map_or_else(|| "-".into(), |since| ago(since, now));
        cells(&[&columns[..], &[current, name(status.gets.as_deref()), &stale_for]].concat())
    }));
    (!rows.is_empty())
        .then(|| with_header(&[&headings[..], &["HAS", "GETS", "OUT OF DATE FOR"]].concat(), rows))
}

pub(super) fn as_text(data: &ConfigExplanation, now: u64) -> String {
    let versions = data.versions.iter().map(|version| {
        let rule = version.rule.as_ref().map(|rule| format!("{} {}", rule.kind, rule.expr));
        let audience = rule.as_deref().unwrap_or("all clients");
        let marker = if data.sees.as_ref() == Some(&version.name) { "->" } else { "" };
        let changed = format!("{} ago", ago(version.modified, now));
        cells(&[marker, name(Some(&version.name)), audience, &version.md5, &changed])
    });
    let versions = with_header(&["", "VERSION", "FOR", "MD5", "CHANGED"], versions);
    let clients = listener_table(["CLIENT"], data.listeners.iter().map(|one| ([&*one.ip], &one.status)), now);
    let clients = clients.as_deref().unwrap_or("no listeners");
    let mut text = format!("serving  {}\n\n{versions}\n\n{clients}", name(data.sees.as_deref()));
    if data.ip.is_none() && data.silent_members == 0 {
        let unmatched =
            data.versions.iter().filter(|beta| beta.rule.is_some() && !data.has_listener(&beta.name));
        text.extend(unmatched.map(|beta| format!("\n\nThe beta release {} matches no listener.", beta.name)));
    }
    text
}

pub(super) fn listener_as_text(data: &ListenerExplanation, now: u64) -> String {
    let entries =
        data.configs.iter().map(|one| ([&*one.namespace_id, &one.group_name, &one.data_id], &one.status));
    let no_listeners = || format!("No client at {} listens to a configuration.", data.ip);
    listener_table(["NAMESPACE", "GROUP", "NAME"], entries, now).unwrap_or_else(no_listeners)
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
            "    VERSION  FOR             MD5  CHANGED",
            "->  beta     beta 127.0.0.9  b    3.0 s ago",
            "    formal   all clients     a    4.0 s ago",
            "",
            "CLIENT     HAS            GETS  OUT OF DATE FOR",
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
            "NAMESPACE  GROUP  NAME  HAS     GETS    OUT OF DATE FOR",
            "dev        G      a     formal  formal  -",
            "dev        G      b     none    formal  3.0 s",
        ];
        assert_eq!(listener_as_text(&data, 4_000), expected.join("\n"));
        let no_listeners = listener_as_text(&at_address(&[]), 0);
        assert_eq!(no_listeners, "No client at 127.0.0.9 listens to a configuration.");
    }
}
