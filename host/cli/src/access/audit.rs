//! `muster audit`: prints the audit log.

use super::{form, run_async};
use crate::node_api::NodeClient;
use crate::output::{OutputArgs, date};
use crate::{Failure, exit, print_line};
use http::Method;
use serde_json::Value;

/// Number of entries per request.
const PAGE_SIZE: usize = 500;

#[derive(Debug, clap::Args)]
pub(crate) struct AuditArgs {
    /// Number of entries to show, newest first
    #[arg(long, short = 'n', default_value_t = 50)]
    last: usize,
    /// Show only changes by this user, or by key:NAME
    #[arg(long = "actor", alias = "by", value_name = "NAME")]
    by: Option<String>,
    /// Show only entries that contain this text, such as a service name
    #[arg(long = "target", alias = "about", value_name = "TEXT")]
    about: Option<String>,
    /// Show health transitions and their causes instead of changes by users and plugins
    #[arg(long)]
    health: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    server: NodeClient,
}

impl AuditArgs {
    fn matches(&self, entry: &Value) -> bool {
        let actor_matches = self.by.as_deref().is_none_or(|name| entry["by"] == name);
        actor_matches && self.about.as_deref().is_none_or(|text| entry.to_string().contains(text))
    }
}

pub(crate) fn run(audit: &AuditArgs) -> Result<u8, Failure> {
    run_async(async {
        let (mut entries, mut before) = (Vec::new(), None::<u64>);
        while entries.len() < audit.last {
            let (size, cursor) = (PAGE_SIZE.to_string(), before.map(|number| number.to_string()));
            let kind = if audit.health { "health" } else { "changes" };
            let mut fields = vec![("size", size.as_str()), ("of", kind)];
            fields.extend(cursor.as_deref().map(|cursor| ("before", cursor)));
            let page = form(&audit.server, Method::GET, "/v3/admin/muster/audit", &fields).await?;
            let page = page.as_array().cloned().unwrap_or_default();
            before = page.last().and_then(|entry| entry["number"].as_u64());
            let is_last = page.len() < PAGE_SIZE;
            entries.extend(page.into_iter().filter(|entry| audit.matches(entry)));
            if is_last {
                break;
            }
        }
        entries.truncate(audit.last);
        if !audit.output.print(&Value::Array(entries.clone()))? {
            entries.iter().for_each(|entry| print_line(&format_entry(&crate::escaped(entry))));
        }
        Ok(exit::OK)
    })
}

fn format_entry(entry: &Value) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let actor = entry["by"].as_str().unwrap_or("unknown");
    let from = match text(&entry["from"]) {
        from if from.is_empty() => from,
        from => format!(", from {from}"),
    };
    let mut lines = vec![format!("{}  {actor}{from}", date(&entry["at"]))];
    if entry["note"].as_str().is_some_and(|note| !note.is_empty()) {
        lines.push(format!("    {}", text(&entry["note"])));
    }
    for change in entry["altered"].as_array().into_iter().flatten() {
        let action = match (change["was"] == true, change["is"] == true) {
            (false, _) => "created",
            (true, false) => "removed",
            (true, true) => "changed",
        };
        lines.push(format!("    {} {action}", text(&change["what"])));
        if action == "removed" {
            continue;
        }
        for field in change["fields"].as_array().into_iter().flatten() {
            let [before, after] = ["before", "after"].map(|side| format_field(&field["name"], &field[side]));
            let before = if before.is_empty() { String::new() } else { format!("{before} -> ") };
            lines.push(format!("        {}: {before}{after}", text(&field["name"])));
        }
    }
    if let Some(more) = entry["more"].as_u64().filter(|more| *more > 0) {
        lines.push(format!("    and {more} more"));
    }
    lines.join("\n")
}

/// Formats a field value; timestamps are shown as dates.
fn format_field(name: &Value, value: &Value) -> String {
    let text = value.as_str().unwrap_or_default();
    let is_time = name == "created" || name == "until";
    match text.parse::<u64>() {
        Ok(millis) if is_time => date(millis),
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn entry_shows_actor_and_changes() {
        let fields = json!([{"name": "roles", "before": "a", "after": "a, b"}, {"name": "until", "before": "", "after": "0"}]);
        let change = json!([{"what": "user dana", "was": true, "is": true, "fields": fields}]);
        let entry =
            json!({"at": 0, "by": "nacos", "from": "127.0.0.1", "note": "", "altered": change, "more": 2});
        let expected = "Thu, 01 Jan 1970 00:00:00 GMT  nacos, from 127.0.0.1\n    user dana changed\n        roles: a -> a, b\n        \
                        until: Thu, 01 Jan 1970 00:00:00 GMT\n    and 2 more";
        assert_eq!(format_entry(&entry), expected);
    }
}
