//! `muster audit`: prints the audit log.

use crate::node_api::NodeClient;
use crate::output::{OutputArgs, date};
use crate::{Failure, exit, print_line, runtime, warn};
use muster_api::access::{AuditEntry, ListAuditEntries, ListLogins};
use muster_core::access::is_actor;
use serde_json::Value;

/// Number of entries per request.
pub(super) const PAGE_SIZE: usize = 500;

#[derive(Debug, clap::Args)]
pub(crate) struct AuditArgs {
    /// Number of entries to show, newest first
    #[arg(long, short = 'n', default_value_t = 50)]
    last: usize,
    /// Show only entries of this user, of key:NAME, or of a person as `access logins` finds them
    #[arg(long, value_name = "NAME")]
    actor: Option<String>,
    /// Show only entries that contain this text, such as a service name
    #[arg(long = "target", value_name = "TEXT")]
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
    fn matches(&self, accounts: &[String], entry: &AuditEntry, json: &Value) -> bool {
        let has_actor =
            |name: &str| entry.by.as_ref().is_some_and(|by| is_actor(by, name) || accounts.contains(by));
        self.actor.as_deref().is_none_or(has_actor)
            && self.about.as_deref().is_none_or(|text| json.to_string().contains(text))
    }

    /// Returns the accounts under which the actor is logged in. The caller may not be allowed to list them.
    async fn accounts(&self) -> Vec<String> {
        let Some(name) = &self.actor else { return Vec::new() };
        let logins = self.server.call(&ListLogins { username: Some(name.clone()) }).await;
        logins.into_iter().flat_map(|logins| logins.data).map(|login| login.account).collect()
    }
}

pub(crate) fn run(audit: &AuditArgs) -> Result<u8, Failure> {
    runtime()?.block_on(async {
        let of = audit.health.then(|| "health".into());
        let mut request = ListAuditEntries { of, size: Some(PAGE_SIZE), ..ListAuditEntries::default() };
        let accounts = audit.accounts().await;
        // The node cannot find a person by a name that only their login has.
        request.actor =
            audit.actor.clone().filter(|name| accounts.iter().all(|account| is_actor(account, name)));
        let mut found = Vec::new();
        while found.len() <= audit.last {
            let page = audit.server.call(&request).await?;
            request.before = page.data.last().map(|entry| entry.number);
            let items = page.json.as_array().into_iter().flatten();
            for ((entry, json), escaped) in page.data.iter().zip(items).zip(page.escaped()?) {
                if audit.matches(&accounts, entry, json) {
                    found.push((json.clone(), escaped));
                }
            }
            if page.data.len() < PAGE_SIZE {
                break;
            }
        }
        let has_more = found.len() > audit.last;
        let (json, entries): (Vec<_>, Vec<_>) = found.into_iter().take(audit.last).unzip();
        if !audit.output.print(&json.into())? {
            entries.iter().for_each(|entry| print_line(&format_entry(entry)));
        }
        if has_more {
            warn(format!("there are more entries than these {}; raise --last to see them", audit.last));
        }
        Ok(exit::OK)
    })
}

fn format_entry(entry: &AuditEntry) -> String {
    let actor = entry.by.as_deref().unwrap_or("unknown");
    let from = if entry.from.is_empty() { String::new() } else { format!(", from {}", entry.from) };
    let mut lines = vec![format!("{}  {actor}{from}", date(entry.at))];
    if !entry.note.is_empty() {
        lines.push(format!("    {}", entry.note));
    }
    for change in &entry.altered {
        let (action, fields) = match (change.was, change.is) {
            (false, _) => ("created", &change.fields[..]),
            (true, false) => ("removed", &[][..]),
            (true, true) => ("changed", &change.fields[..]),
        };
        lines.push(format!("    {} {action}", change.what));
        // A check need not give a reason for its verdict.
        for field in fields.iter().filter(|field| field.name != "because" || !field.after.is_empty()) {
            let [before, after] = [&field.before, &field.after].map(|text| format_field(&field.name, text));
            let before = if before.is_empty() { String::new() } else { format!("{before} -> ") };
            lines.push(format!("        {}: {before}{after}", field.name));
        }
    }
    if entry.more > 0 {
        lines.push(format!("    and {} more", entry.more));
    }
    lines.join("\n")
}

/// Formats a field value; timestamps are shown as dates.
fn format_field(name: &str, text: &str) -> String {
    match text.parse::<u64>() {
        Ok(millis) if name == "created" || name == "until" => date(millis),
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn entry_shows_actor_and_changes() {
        let fields = json!([
            {"name": "roles", "before": "a", "after": "a, b"},
            {"name": "until", "before": "", "after": "0"},
            {"name": "because", "before": "", "after": ""}
        ]);
        let change = json!([{"what": "user dana", "object": {"kind": "user"}, "was": true, "is": true, "fields": fields}]);
        let entry = json!({"number": 1, "at": 0, "by": "nacos", "from": "127.0.0.1", "note": "", "altered": change, "more": 2});
        let expected = "1970-01-01 00:00:00 UTC  nacos, from 127.0.0.1\n    user dana changed\n        roles: a -> a, b\n        \
                        until: 1970-01-01 00:00:00 UTC\n    and 2 more";
        assert_eq!(format_entry(&serde_json::from_value(entry).unwrap()), expected);
    }
}
