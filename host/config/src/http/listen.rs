//! Long polling for 1.x clients, and listener queries. Source: Nacos `LongPollingService`, `MD5Util`.

use super::Call;
use super::common;
use super::content::disable_caching;
use super::lists::{is_large, send_json};
use crate::listener_limit::TooManyListeners;
use crate::listening::ListenerQuery;
use crate::{ConfigService, ListenerInfo, PollClient, WatchedConfig};
use ::http::StatusCode;
use ::http::header::{HeaderName, HeaderValue};
use muster_api::configs::ConfigListenerInfo;
use muster_cluster::Aggregated;
use muster_cluster::missing_members;
use muster_core::base::ids::PUBLIC;
use muster_core::config::ConfigKey;
use muster_core::model::name_rules::NameRules;
use muster_core::model::validate;
use muster_protocols::http::codes;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::reply::{self, HttpResponse, ResponseBody};
use muster_protocols::http::router::{HttpResult, LongPollFuture};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

const FIELD_SEPARATOR: char = '\u{2}';
const LINE_SEPARATOR: char = '\u{1}';
/// Maximum number of configurations in one poll. Source: Nacos `MD5Util`.
const MAX_POLLED_CONFIGS: usize = 10_000;
/// One more than the length of an MD5, so that truncation never yields a valid one.
const MAX_MD5_CHARS: usize = 33;
/// A poll is answered this long before the client's timeout, but is held for at least the minimum below.
/// Source: Nacos `SwitchService`, `FIXED_DELAY_TIME` and `MIN_LONG_POOLING_TIMEOUT`.
const RESPONSE_MARGIN: Duration = Duration::from_millis(500);
const MIN_POLL_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than the timeout of any Nacos client.
const MAX_POLL_TIMEOUT: Duration = Duration::from_secs(120);

/// A configuration name as sent by the client.
struct PollLine {
    key: ConfigKey,
    /// `None` if absent or blank; the response then omits it too (C057 to C060).
    tenant: Option<Box<str>>,
}

fn invalid() -> ApiError {
    ApiError::illegal("invalid probeModify")
}

fn parse(text: &str) -> Result<Vec<(PollLine, WatchedConfig)>, ApiError> {
    let lines = text.split(LINE_SEPARATOR).filter(|line| !line.is_empty());
    let lines = lines.map(|line| {
        let fields: Vec<&str> = line.split(FIELD_SEPARATOR).take(5).collect();
        let (data_id, group, md5, tenant) = match fields[..] {
            [data_id, group] => (data_id, group, "", None),
            [data_id, group, md5] => (data_id, group, md5, None),
            [data_id, group, md5, tenant] => (data_id, group, md5, Some(tenant)),
            _ => return Err(invalid()),
        };
        let tenant = tenant.filter(|tenant| !tenant.trim().is_empty());
        NameRules::Relaxed.config(group, data_id)?;
        validate::namespace(tenant.unwrap_or_default())?;
        let watched = WatchedConfig {
            key: ConfigKey::new(tenant.unwrap_or_default(), group, data_id),
            md5: md5.chars().take(MAX_MD5_CHARS).collect(),
        };
        Ok((PollLine { key: watched.key.clone(), tenant: tenant.map(Into::into) }, watched))
    });
    let lines: Vec<_> = lines.take(MAX_POLLED_CONFIGS + 1).collect::<Result<_, _>>()?;
    if lines.is_empty() || lines.len() > MAX_POLLED_CONFIGS { Err(invalid()) } else { Ok(lines) }
}

/// Responds with the client's outdated configurations, waiting for a change if there are none.
pub(super) fn poll(call: &Call<'_>) -> Result<LongPollFuture, ApiError> {
    let text = call.params.raw("Listening-Configs").unwrap_or_default();
    // Some clients encode it twice.
    let decoded = percent_encoding::percent_decode_str(text).decode_utf8_lossy();
    let text = if text.contains(FIELD_SEPARATOR) { text } else { &*decoded };
    // Configurations that the client may not read are never reported as changed (A043).
    let (allowed, denied): (Vec<_>, Vec<_>) =
        parse(text)?.into_iter().partition(|(_, watched)| call.authorize(&watched.key).is_ok());
    if let (true, Some((_, first))) = (allowed.is_empty(), denied.first()) {
        call.authorize(&first.key)?;
    }
    let (lines, watched): (Vec<_>, Vec<_>) = allowed.into_iter().unzip();
    let header = |name: &str| call.header(name);
    let client = PollClient { ip: call.client(), tag: common::tag(call).map(str::to_owned) };
    let configs = call.app.configs.clone();
    let arrival = configs.catch_up.arrival();
    let Some(timeout) = header("long-pulling-timeout") else {
        return Ok(Box::pin(async move {
            short_poll_response(&lines, &configs.changes(arrival, &client, &watched).await)
        }));
    };
    let timeout: u64 = timeout.trim().parse().map_err(|_| ApiError::not_a_number(timeout))?;
    let immediate =
        header("long-pulling-timeout-no-hangup").is_some_and(|value| value.eq_ignore_ascii_case("true"));
    if immediate {
        return Ok(respond_now(configs, client, watched, lines));
    }
    let hold = hold_time(Duration::from_millis(timeout));
    let too_many = |error: TooManyListeners| {
        ApiError::coded(StatusCode::TOO_MANY_REQUESTS, codes::SERVER_ERROR, error.to_string())
    };
    let lease = match configs.listener_limit.lease(&client.ip, watched.len()) {
        Ok(lease) => lease,
        // The limit is on waiting, so a client beyond it still learns of changes.
        Err(_) if !configs.index().outdated(&client, &watched).is_empty() => {
            return Ok(respond_now(configs, client, watched, lines));
        }
        Err(error) => return Err(too_many(error)),
    };
    let may_receive = call.notification_check();
    Ok(Box::pin(async move {
        let _lease = lease;
        let mut outdated = configs.wait_for_changes(client, watched, hold).await;
        // The login may have ended meanwhile. A client with a new one gets the change from its next poll.
        outdated.retain(|at| lines.get(*at).is_some_and(|line| may_receive(&(&line.key).into())));
        poll_response(&changed(&lines, &outdated))
    }))
}

/// Answers a long poll without waiting for a change.
fn respond_now(
    configs: ConfigService,
    client: PollClient,
    watched: Vec<WatchedConfig>,
    lines: Vec<PollLine>,
) -> LongPollFuture {
    Box::pin(async move {
        let changes = configs.changes(configs.catch_up.arrival(), &client, &watched).await;
        poll_response(&changed(&lines, &changes))
    })
}

/// Returns how long a poll with the client's `timeout` is held if nothing changes.
fn hold_time(timeout: Duration) -> Duration {
    timeout.saturating_sub(RESPONSE_MARGIN).clamp(MIN_POLL_TIMEOUT, MAX_POLL_TIMEOUT)
}

/// Returns the outdated lines, form-encoded (C061).
fn changed(lines: &[PollLine], outdated: &[usize]) -> String {
    let mut text = String::new();
    for PollLine { key, tenant } in outdated.iter().filter_map(|index| lines.get(*index)) {
        text.extend([key.data_id(), "\u{2}", key.group()]);
        if let Some(tenant) = tenant {
            text.extend(["\u{2}", tenant]);
        }
        text.push(LINE_SEPARATOR);
    }
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

/// Returns the response to a long poll in which all lines are outdated. Lets fuzz targets run without a
/// socket.
///
/// # Errors
/// Returns the message with which the poll is rejected.
pub fn all_changed(lines: &str) -> Result<String, String> {
    let lines = parse(lines).map_err(|error| error.text().into_owned())?;
    let (lines, _): (Vec<_>, Vec<_>) = lines.into_iter().unzip();
    Ok(changed(&lines, &(0..lines.len()).collect::<Vec<_>>()))
}

fn poll_response(changed: &str) -> HttpResponse {
    let text = if changed.is_empty() { String::new() } else { format!("{changed}\n") };
    let mut reply = reply::json_body(ResponseBody::new(text));
    disable_caching(reply.headers_mut());
    reply
}

/// Responds to a short poll. Old clients read the result from the headers.
fn short_poll_response(lines: &[PollLine], outdated: &[usize]) -> HttpResponse {
    let new = changed(lines, outdated);
    let stale = outdated.iter().filter_map(|index| lines.get(*index));
    let old: String = stale.map(|line| format!("{}:{};", line.key.data_id(), line.key.group())).collect();
    let mut reply = poll_response(&new);
    for (name, text) in [("probe-modify-response", old), ("probe-modify-response-new", new)] {
        if let Ok(value) = HeaderValue::from_bytes(text.as_bytes()) {
            reply.headers_mut().insert(HeaderName::from_static(name), value);
        }
    }
    reply
}

/// The listeners' MD5s, by address or by configuration.
type ListenerStatus = Aggregated<BTreeMap<String, String>>;

/// Returns the listeners of the requested configuration.
async fn listeners_by_config(call: &Call<'_>) -> Result<ListenerStatus, ApiError> {
    let found = listeners(call, ListenerQuery::Config(common::key(call)?)).await?;
    Ok(found.map(|found| found.into_iter().map(|found| (found.ip, found.md5)).collect()))
}

/// Returns the listeners at all members; with `aggregation=false`, only those at this node.
pub(super) async fn listeners(
    call: &Call<'_>,
    query: ListenerQuery,
) -> Result<Aggregated<Vec<ListenerInfo>>, ApiError> {
    let peers =
        (call.params.flag("aggregation", call.bool_syntax())? != Some(false)).then_some(&call.app.peers);
    let found = call.app.configs.index().clone().visible_listeners(peers, query, &call.principal).await;
    found.map_err(|error| ApiError::server_error(&error))
}

/// Responds with the listeners at `ip`, rendered by `view`. There can be very many, so it runs on a blocking
/// thread.
pub(super) async fn reply_for_client<T: serde::Serialize>(
    call: &Call<'_>,
    ip: &str,
    view: impl FnOnce(Aggregated<Vec<ListenerInfo>>) -> T + Send + 'static,
) -> HttpResult {
    let _scan = call.app.listener_scans.acquire(call).await?;
    let found = listeners(call, ListenerQuery::Client(ip.to_owned())).await?;
    let slot =
        if is_large(found.value.len(), 0) { Some(call.app.large_lists.acquire(call).await?) } else { None };
    send_json(slot, move || view(found)).await
}

/// Returns the configurations that the client at `ip` listens to, in the requested namespace or in all.
async fn listeners_by_client<T: serde::Serialize>(
    call: &Call<'_>,
    view: impl FnOnce(ListenerStatus) -> T + Send + 'static,
) -> HttpResult {
    let ip = call.params.required("ip")?;
    let all = common::is_set(call, "all");
    let namespace = common::namespace(call)?.to_owned();
    let status = move |reported: Vec<ListenerInfo>| {
        let found = reported.into_iter().filter(|reported| all || reported.key.namespace() == namespace);
        let group_key =
            |key: &ConfigKey| key.group_key(if key.namespace() == PUBLIC { "" } else { key.namespace() });
        found.map(|reported| (group_key(&reported.key), reported.md5)).collect()
    };
    reply_for_client(call, ip, move |reported| view(reported.map(status))).await
}

/// Renders the v1 format, including its misspelt key (C071).
fn v1_status(status: ListenerStatus) -> Aggregated<Value> {
    status.map(|status| json!({"collectStatus": 200, "lisentersGroupkeyStatus": status}))
}

pub(super) async fn v1_by_config(call: &Call<'_>) -> HttpResult {
    reply::json(&v1_status(listeners_by_config(call).await?))
}

pub(super) async fn v1_by_client(call: &Call<'_>) -> HttpResult {
    listeners_by_client(call, v1_status).await
}

/// Renders the v3 format (C106).
fn v3_status(query_type: &str, Aggregated { value, missing }: ListenerStatus) -> ConfigListenerInfo {
    ConfigListenerInfo {
        query_type: query_type.to_owned(),
        listeners_status: value,
        missing_members: missing_members(missing),
    }
}

pub(super) async fn v3_by_config(call: &Call<'_>) -> HttpResult {
    reply::data(&v3_status("config", listeners_by_config(call).await?))
}

pub(super) async fn v3_by_client(call: &Call<'_>) -> HttpResult {
    listeners_by_client(call, |status| reply::enveloped(v3_status("ip", status))).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn c055_c056_poll_is_held_until_just_before_its_timeout_within_limits() {
        let held = [0, 5, 30, 3_600].map(|seconds| hold_time(Duration::from_secs(seconds)).as_millis());
        assert_eq!(held, [10_000, 10_000, 29_500, 120_000]);
    }

    #[test]
    fn c057_c058_c059_c060_c061_response_echoes_the_requested_names() {
        let respond = |text: &str| all_changed(text).unwrap();
        assert_eq!(respond("a.yaml\u{2}G\u{2}123\u{1}"), "a.yaml%02G%01");
        assert_eq!(respond("a\u{2}G\u{2}\u{2}dev\u{1}"), "a%02G%02dev%01");
        assert_eq!(respond("a\u{2}G\u{2}\u{2}\u{1}"), "a%02G%01");
        assert_eq!(respond("a\u{2}G\u{2}\u{2}public\u{1}b\u{2}G\u{2}\u{1}"), "a%02G%02public%01b%02G%01");
    }

    proptest::proptest! {
        #[test]
        fn c061_response_omits_digests(
            lines in proptest::collection::vec(("[aZ_.:-]{1,5}\u{2}[aZ_.:-]{1,5}", "[0-9a-f]{0,32}", "(\u{2}[a-z-]{1,6})?"), 1..6),
        ) {
            let (mut request, mut query) = (String::new(), String::new());
            for (name, md5, tenant) in &lines {
                request.extend([name, "\u{2}", md5, tenant, "\u{1}"]);
                query.extend([name, tenant, "\u{1}"]);
            }
            assert_eq!(percent_encoding::percent_decode_str(&all_changed(&request).unwrap()).decode_utf8_lossy(), query);
        }

        #[test]
        fn c068_any_input_is_rejected_or_answered_line_by_line(text in "(?s)(a\u{2}G|a\u{2}|\u{1}|\u{2}|.){0,8}") {
            if let Ok(poll_response) = all_changed(&text) {
                assert_eq!(poll_response.matches("%01").count(), text.split(LINE_SEPARATOR).filter(|line| !line.is_empty()).count());
            }
        }
    }

    #[test]
    fn c068_malformed_list_is_rejected() {
        for malformed in ["", "a", "a\u{2}b\u{2}c\u{2}d\u{2}e\u{1}"] {
            assert_eq!(all_changed(malformed), Err("invalid probeModify".into()), "{malformed:?}");
        }
        assert!(all_changed("a b\u{2}G\u{2}\u{1}").unwrap_err().starts_with("Param 'dataId' is illegal"));
        let many = |count: usize| "a\u{2}G\u{2}\u{1}".repeat(count);
        assert!(
            all_changed(&many(MAX_POLLED_CONFIGS)).is_ok()
                && all_changed(&many(MAX_POLLED_CONFIGS + 1)).is_err()
        );
    }
}
