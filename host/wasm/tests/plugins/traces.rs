//! Recording and replay of calls.

use crate::support::*;
use muster_wasm::{CallTrace, CheckCall, LiveCall, Settings, TestCallReport, TraceEnd, TraceStep};
use serde_json::json;
use std::{net::SocketAddr, sync::Arc, time::Duration};

/// Returns the plugin name under which a guest is loaded.
fn name(guest: &str) -> &'static str {
    if guest == "well_behaved" { "good" } else { "guest" }
}

async fn record(fixture: &HostFixture, guest: &str, address: SocketAddr, mode: &str) -> TestCallReport {
    let name = name(guest);
    if name == "guest" {
        fixture.check(guest).await;
    }
    let call = if guest == "hangs_in_host_call" { short_call(address, mode) } else { call(address, mode) };
    fixture.host.record(name, LiveCall::Check(call), false).await.unwrap()
}

/// Replays after a round trip through the file format.
async fn replay(fixture: &HostFixture, report: &TestCallReport) -> TestCallReport {
    let trace = CallTrace::parse(&report.trace.to_text()).unwrap();
    assert_eq!(trace, report.trace);
    fixture.host.replay(&trace.header.plugin, &trace).await.unwrap()
}

fn calls(trace: &CallTrace) -> Vec<&str> {
    trace.steps.iter().map(|step| step.call.as_str()).collect()
}

async fn assert_replays(
    guest: &str,
    address: impl AsyncFn(&HostFixture) -> SocketAddr,
    mode: &str,
) -> TestCallReport {
    let fixture = HostFixture::new().await;
    let address = address(&fixture).await;
    let report = record(&fixture, guest, address, mode).await;
    let replayed = replay(&fixture, &report).await;
    assert_eq!(replayed.diverged, None, "{guest}");
    assert_eq!(replayed.trace.end, report.trace.end);
    assert_eq!(calls(&replayed.trace), calls(&report.trace));
    fixture.assert_still_serves().await;
    report
}

#[tokio::test]
async fn call_is_replayed_without_its_target() {
    let report = assert_replays("well_behaved", async |fixture| fixture.silent, "").await;
    assert_eq!(calls(&report.trace), ["dial.connect"]);
    assert!(
        matches!(&report.trace.end, TraceEnd::Answer(output) if output["outcome"] == "passed"),
        "{:?}",
        report.trace.end
    );
    assert!(report.cost.memory > 64 << 10 && report.cost.connections == 1, "{:?}", report.cost);
    assert!(
        report.cost.cpu_time > Duration::ZERO && report.cost.cpu_time <= report.took,
        "{:?}",
        report.cost
    );
}

#[tokio::test]
async fn timeout_is_replayed_at_the_same_step() {
    let report = assert_replays("hangs_in_host_call", async |fixture| fixture.silent, "").await;
    assert_eq!(report.trace.end, TraceEnd::TimedOut);
    assert_eq!(report.trace.steps.last().unwrap().output, None);
}

#[tokio::test]
async fn failure_is_reproduced_on_replay() {
    let assert_error = |report: &TestCallReport, code: &str| {
        assert!(matches!(&report.trace.end, TraceEnd::Error { code: c, .. } if c == code));
        assert_eq!(report.backtrace.is_empty(), code == "plugin.fault.internal", "{code}");
    };
    assert_error(&assert_replays("panics", async |_| closed().await, "").await, "plugin.trap");
    assert_error(
        &assert_replays("panics", async |_| closed().await, "internal").await,
        "plugin.fault.internal",
    );
    assert_error(&assert_replays("endless_loop", async |_| closed().await, "").await, "plugin.cpu");
    assert_error(&assert_replays("memory_bomb", async |_| closed().await, "").await, "plugin.trap");
}

#[tokio::test]
async fn panic_has_no_backtrace_advice_and_an_older_trace_with_it_replays() {
    let fixture = HostFixture::new().await;
    let mut report = record(&fixture, "panics", fixture.silent, "").await;
    let TraceEnd::Error { message, .. } = &mut report.trace.end else { panic!("no trap") };
    assert!(!message.contains("RUST_BACKTRACE"), "{message}");
    message.push_str(" note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace");
    assert_eq!(replay(&fixture, &report).await.diverged, None);
}

#[tokio::test]
async fn clocks_and_randomness_are_replayed() {
    // Its verdict contains both clocks and a randomly seeded hash.
    let report = assert_replays("watches_clocks", async |_| closed().await, "").await;
    assert!(calls(&report.trace).contains(&"wasi.wall-clock"), "{:?}", calls(&report.trace));
}

#[tokio::test]
async fn http_request_is_replayed_without_its_server() {
    let page = b"HTTP/1.1 200 OK\r\nx-a: b\r\ncontent-length: 5\r\n\r\nhello".to_vec();
    let report = assert_replays("fetches", async move |_| serve_response(page.clone()).await, "/").await;
    assert_eq!(calls(&report.trace).last(), Some(&"fetch.send"));
}

#[tokio::test]
async fn different_plugin_diverges_at_the_first_differing_step() {
    let fixture = HostFixture::new().await;
    let report = record(&fixture, "well_behaved", fixture.silent, "").await;
    fixture.check("hangs_in_host_call").await;
    let replayed = fixture.host.replay("guest", &report.trace).await.unwrap();
    let diverged = replayed.diverged.unwrap();
    assert_eq!(diverged.step, 2, "{diverged}");
    assert!(diverged.found.starts_with("dial.read") && diverged.expected == "the end", "{diverged}");
    fixture.check("does_nothing").await;
    let replayed = fixture.host.replay("guest", &report.trace).await.unwrap().diverged.unwrap();
    assert_eq!((replayed.step, replayed.found.as_str()), (1, "end"), "{replayed}");
    fixture.assert_still_serves().await;
}

#[tokio::test]
async fn changed_response_changes_the_outcome() {
    let fixture = HostFixture::new().await;
    let mut report = record(&fixture, "well_behaved", fixture.silent, "").await;
    report.trace.steps[0].output = Some(json!({"error": "refused"}));
    let replayed = fixture.host.replay("good", &report.trace).await.unwrap();
    assert!(replayed.diverged.unwrap().found.contains("Refused"));
    fixture.assert_still_serves().await;
}

#[tokio::test]
async fn lenient_replay_fills_in_missing_steps() {
    let fixture = HostFixture::new().await;
    let mut report = record(&fixture, "hangs_in_host_call", fixture.silent, "").await;
    report.trace.steps.truncate(1);
    let replayed = fixture.host.replay_lenient("guest", &report.trace).await.unwrap();
    assert!(
        matches!(&replayed.trace.end, TraceEnd::Answer(output) if output["message"] == "0 bytes"),
        "{:?}",
        replayed.trace.end
    );
    fixture.assert_still_serves().await;
}

#[tokio::test]
async fn test_calls_are_not_counted_and_cause_no_quarantine() {
    let fixture = HostFixture::new().await;
    let check = fixture.check("panics").await;
    for _ in 0..20 {
        let report =
            fixture.host.record("guest", LiveCall::Check(call(fixture.silent, "")), false).await.unwrap();
        assert!(matches!(report.trace.end, TraceEnd::Error { .. }));
    }
    let info = fixture.host.list().into_iter().find(|info| info.name == "guest").unwrap();
    assert_eq!((info.counters.calls, info.state), (0, muster_wasm::PluginState::Ready));
    assert_eq!(verdict_message(run(&check, fixture.silent, "nothing").await.result), "");
}

/// `tells_secrets` leaks its password in the verdict, the log or standard error, or sends it.
pub async fn no_secret_is_in_a_trace(fixture: &HostFixture) {
    fixture.check("tells_secrets").await;
    for (mode, leaks) in [("", true), ("log", true), ("stderr", true), ("quiet", false)] {
        let mut settings = Settings::from([("password".to_owned(), "correct horse".to_owned())]);
        settings.insert("what".into(), mode.into());
        let echo = serve(|mut stream| async move {
            let (mut reader, mut writer) = stream.split();
            // The guest may disconnect at any time.
            let _ = tokio::io::copy(&mut reader, &mut writer).await;
        })
        .await;
        let call = CheckCall { settings: Arc::new(settings), ..call(echo, "") };
        let report = fixture.host.record("guest", LiveCall::Check(call), false).await.unwrap();
        assert_eq!(report.leaks_secret, leaks, "{mode}");
        let text = report.trace.to_text();
        assert!(!text.contains("correct horse"), "{mode}: {text}");
        assert_eq!(report.trace.header.withheld, ["password"]);
        if mode == "quiet" {
            let sent: Vec<&TraceStep> =
                report.trace.steps.iter().filter(|step| step.call == "dial.write").collect();
            assert_eq!(sent[0].input["bytes"], json!({"withheld": true}));
            assert!(text.contains("*************"), "the echo is redacted: {text}");
            let replayed = fixture.host.replay("guest", &report.trace).await.unwrap();
            assert_eq!(replayed.diverged, None);
        }
    }
}

#[tokio::test]
async fn plugin_with_wasi_sockets_runs_but_cannot_be_replayed() {
    let fixture = HostFixture::new().await;
    fixture.check_with("dials_elsewhere", |manifest| manifest.grants.wasi_sockets = true).await;
    let run = async |mode: &str| {
        fixture.host.record("guest", LiveCall::Check(call(fixture.silent, mode)), false).await.unwrap()
    };
    let (reached, denied) = (run("").await, run(&format!("udp {}", fixture.silent)).await);
    assert!(matches!(&reached.outcome, TraceEnd::Answer(verdict) if verdict["outcome"] == "passed"));
    assert!(matches!(&denied.outcome, TraceEnd::Answer(verdict) if verdict["outcome"] == "inconclusive"));
    assert_eq!(reached.cost.connections, 1);
    let error = fixture.host.replay("guest", &reached.trace).await.unwrap_err();
    assert!(error.to_string().contains("wasi-sockets"), "{error}");
    let error =
        fixture.host.record("nobody", LiveCall::Check(call(fixture.silent, "")), false).await.unwrap_err();
    assert_eq!(error.to_string(), "no health-check named \"nobody\" is loaded");
}
