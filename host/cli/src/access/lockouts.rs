//! The part of `muster status` that lists the clients that are locked out, or would be if
//! logins were required.

use muster_api::access::{AccessStatus, ClientAccess, LockedOutClient, LockoutReason};
use std::collections::BTreeMap;

/// Maximum number of clients printed.
const MAX_PRINTED: usize = 20;
/// Minimum uptime of a member before an empty list is meaningful: by then every running SDK has made a
/// request.
const MIN_OBSERVED_SECONDS: u64 = 60;
const INVALID_TOKEN_ADVICE: &str = "  -> restart each application that keeps sending an invalid token: it \
    cannot register or get changes, and some SDKs keep a token for hours";
const LOGIN_ENDED_ADVICE: &str = "  -> a client whose login has ended gets no pushes: restart it with valid \
    credentials, or close its connection with `muster access disconnect`";

/// Returns whether this is the CLI on the node's machine, which falls back to the node's key file.
fn is_local_cli(client: &LockedOutClient) -> bool {
    client.reason == LockoutReason::NoCredentials
        && client.agent.starts_with("muster/")
        && client.address.is_loopback()
}

fn line(client: &LockedOutClient) -> String {
    let LockedOutClient { address, agent, user, action, resource, .. } = client;
    let [user, action, resource] = [user, action, resource].map(|text| text.as_deref().unwrap_or_default());
    let reason = match client.reason {
        LockoutReason::NoCredentials => "sends no credentials".to_owned(),
        LockoutReason::InvalidToken => "sends an invalid token".to_owned(),
        LockoutReason::FailedLogin => format!("fails to log in as {user:?}"),
        LockoutReason::NoPermission if matches!(resource, "any service" | "any configuration") => {
            format!("is {user:?}, who may not {action} {resource}")
        }
        LockoutReason::NoPermission => format!("is {user:?}, who may not {action} {resource:?}"),
        LockoutReason::LoginEnded => format!("is connected as {user:?}, whose login has ended"),
        LockoutReason::Unknown => "is refused for another reason (see -o json)".to_owned(),
    };
    let agent = if agent.is_empty() { String::new() } else { format!(" ({})", agent.escape_debug()) };
    format!("- {address}{agent} {reason}")
}

/// Returns the lines to print for all members. `None` stands for a member that is down or too old to report.
pub(crate) fn lines(members: &[Option<&AccessStatus>]) -> Vec<String> {
    let reports = || members.iter().flatten();
    let is_open = reports().any(|report| report.clients == ClientAccess::Open);
    let all = || reports().flat_map(|report| &report.locked_out).filter(|client| !is_local_cli(client));
    // The seconds since any member has last seen each client.
    let mut clients = BTreeMap::<String, u64>::new();
    for client in all() {
        let seconds = clients.entry(line(client)).or_insert(u64::MAX);
        *seconds = client.seconds_ago.min(*seconds);
    }
    let unlisted: usize =
        reports().map(|report| report.locked_out_count.saturating_sub(report.locked_out.len())).sum();
    let more = unlisted + clients.len().saturating_sub(MAX_PRINTED);
    if clients.is_empty() && unlisted > 0 {
        return vec![format!(
            "\nUp to {unlisted} clients would be locked out by access.clients = \"login\". To list them, use \
             `muster login`."
        )];
    }
    let title = match (is_open, clients.is_empty()) {
        (false, true) => return Vec::new(),
        (false, false) => "\nRefused in the last 5 minutes:",
        (true, true) => {
            "\nNo client seen in the last 5 minutes would be locked out by access.clients = \"login\"."
        }
        (true, false) => "\nClients that access.clients = \"login\" would lock out:",
    };
    let mut lines = vec![title.to_owned()];
    // A client that has recovered stays listed, so its age tells it from one that is still refused.
    let with_age = |(line, seconds)| if is_open { line } else { format!("{line}, last {seconds} s ago") };
    lines.extend(clients.into_iter().take(MAX_PRINTED).map(with_age));
    if more > 0 {
        lines.push(format!("- and up to {more} more (see -o json)"));
    }
    if !is_open && all().any(|client| client.reason == LockoutReason::InvalidToken) {
        lines.push(INVALID_TOKEN_ADVICE.to_owned());
    }
    if !is_open && all().any(|client| client.reason == LockoutReason::LoginEnded) {
        lines.push(LOGIN_ENDED_ADVICE.to_owned());
    }
    let gaps = [
        (members.iter().any(Option::is_none), "a member is down or runs an older release"),
        (
            reports().any(|report| report.unchecked_connections.is_none()),
            "a member has not checked its connections, because it is busy or runs an older release",
        ),
        (
            reports().any(|report| report.unchecked_connections.is_some_and(|count| count > 0)),
            "some have not presented a login since they connected; restart the applications that started \
             before their user existed",
        ),
        (reports().any(|report| report.incomplete), "there are too many clients to track"),
        (
            reports().any(|report| report.observed_seconds < MIN_OBSERVED_SECONDS),
            "a member started less than a minute ago",
        ),
    ];
    let gaps = gaps.into_iter().filter(|(applies, _)| is_open && *applies);
    lines.extend(gaps.map(|(_, gap)| format!("Clients may be missing: {gap}.")));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_deduplicated_and_missing_reports_are_noted() {
        let client = serde_json::json!({"address": "127.0.0.9", "agent": "a\u{1b}", "secondsAgo": 0, "reason": "no-credentials"});
        let report = serde_json::json!({
            "clients": "open", "observedSeconds": 300, "lockedOut": [client], "lockedOutCount": 1, "incomplete": false,
            "uncheckedConnections": 0,
        });
        let report: AccessStatus = serde_json::from_value(report).unwrap();
        assert_eq!(
            lines(&[Some(&report), Some(&report), None])[1..],
            [
                r"- 127.0.0.9 (a\u{1b}) sends no credentials",
                "Clients may be missing: a member is down or runs an older release."
            ]
        );
    }
}
