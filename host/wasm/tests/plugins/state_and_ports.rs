//! A check's state, other ports, clock and large bodies: live, cached, replayed and with simulated faults.

use crate::support::*;
use muster_wasm::{
    CheckCall, HealthCheck, LiveCall, MAX_STATE_BYTES, Outcome, PluginKind, PluginManifest, Recording,
    Settings, SettingsChange,
};
use std::net::SocketAddr;

fn grant(manifest: &mut PluginManifest) {
    manifest.instances.pure = true;
    manifest.grants.ports = Some("ports".into());
}

async fn load() -> (HostFixture, HealthCheck) {
    let fixture = HostFixture::new().await;
    let check = fixture.check_with("watches_counter", grant).await;
    (fixture, check)
}

fn with_state(address: SocketAddr, mode: &str, state: &str) -> CheckCall {
    CheckCall { state: state.into(), ..call(address, mode) }
}

pub async fn passes_its_state_on(fixture: &HostFixture, component: bytes::Bytes) {
    let mut manifest = manifest();
    grant(&mut manifest);
    fixture.host.load(component, manifest).await.unwrap();
    let check = fixture.host.health_check("guest").unwrap();
    let server = serve_response("7".into()).await;
    // From the third probe on, a verdict could come from the cache.
    for _ in 0..3 {
        for (mode, state, message, next) in [
            ("", "", "7", "7"),
            ("", "7", "stalled", "7"),
            ("forgets", "6", "7", "6"),
            ("forgets", "7", "stalled", "7"),
            ("only-saves", "6", "", "7"),
            ("computes", "6", "computed", "7"),
        ] {
            let run = check.check(with_state(server, mode, state)).await;
            assert_eq!((&*verdict_message(run.result), &*run.state), (message, next.as_bytes()), "{mode}");
        }
    }
    let too_long = serve_response(vec![b'7'; MAX_STATE_BYTES + 1]).await;
    for (server, mode, expected) in
        [(server, "faults", "plugin.fault.internal"), (too_long, "", "plugin.trap")]
    {
        let run = check.check(with_state(server, mode, "6")).await;
        assert_eq!((code(&run.result), &*run.state), (expected, &b"6"[..]));
    }
    assert_replays(fixture, LiveCall::Check(with_state(server, "", "7"))).await;
}

pub async fn second_port_breaks_alone(fixture: &HostFixture) {
    let mut manifest = manifest();
    grant(&mut manifest);
    fixture.load("asks_two_ports:any-status", manifest).await.unwrap();
    let version = fixture.host.active(PluginKind::HealthCheck, "guest").unwrap();
    let recording: Recording = serde_json::from_str(
        r#"{"withheld": false, "exact": true, "steps": [
            {"call": "dial.connect", "out": {"ok": 0}, "us": 0},
            {"call": "dial.read", "in": {"connection": 0}, "out": {"ok": "well"}, "us": 0},
            {"call": "ports.select-port", "in": {"port": 81}, "out": {"ok": true}, "us": 0},
            {"call": "fetch.send", "in": {"method": "GET", "path": "/varz"}, "us": 0,
             "out": {"ok": {"status": 200, "headers": [], "body": "7", "cut": false}}}
        ]}"#,
    )
    .unwrap();
    let settings = Settings::from([("ports".into(), "81".into())]).into();
    let call = CheckCall { settings, ..call(fixture.silent, "") };
    let mut passed = Vec::new();
    for (case, broken) in recording.with_faults() {
        let (verdict, _) = version.check_recorded(call.clone(), Some(&broken), 0).await.unwrap();
        passed.extend((verdict.unwrap().outcome == Outcome::Passed).then(|| case.code()));
    }
    assert_eq!(passed, ["status-500@3", "empty-body@3"]);
}

#[tokio::test]
async fn only_listed_ports_are_reached() {
    let (fixture, check) = load().await;
    assert_eq!(check.privileged_settings(), ["ports"]);
    let own = serve_response("own".into()).await;
    let other = serve_response("other".into()).await.port();
    let select = |port: u16, listed: u16| {
        let settings = [("what".into(), port.to_string()), ("ports".into(), listed.to_string())];
        CheckCall { settings: Settings::from(settings).into(), ..call(own, "") }
    };
    for _ in 0..3 {
        assert_eq!(verdict_message(check.check(select(other, other)).await.result), "other");
        assert_eq!(verdict_message(check.check(select(own.port(), other)).await.result), "own");
        assert_eq!(verdict_message(run(&check, own, "").await.result), "own");
    }
    let mock = CheckCall { is_mock: true, ..select(other, other) };
    assert_eq!(verdict_message(check.check(mock).await.result), "own");
    let denied = check.check(select(other, own.port())).await.result.unwrap();
    assert_eq!(denied.outcome, Outcome::Inconclusive);
    assert!(denied.message.contains(&format!("port {other} is not listed in the setting 'ports'")));
    let closed = closed().await;
    let refused = check.check(select(closed.port(), closed.port())).await;
    assert_eq!(verdict_message(refused.result), format!("connection refused (tried {closed})"));
    assert_eq!(assert_replays(&fixture, LiveCall::Check(select(other, other))).await[0], "ports.select-port");

    let without_grant = fixture.check("watches_counter").await.check(select(other, other)).await;
    assert!(verdict_message(without_grant.result).contains("in the manifest: ports = "));
}

#[tokio::test]
async fn new_rules_apply_only_to_new_values() {
    let (_fixture, check) = load().await;
    for (key, value, older_release, expected) in [
        ("what", "outdated", None, Some("is outdated")),
        ("what", "date", None, None),
        ("what", "date", Some("0.10.0"), None),
        ("what", "date", Some("0.5.0"), Some("the date needs release 0.6.0 on all members")),
        ("what", "date", Some("0.6.0"), None),
        ("ports", "81", Some("0.6.0"), None),
    ] {
        let settings = Settings::from([(key.into(), value.into())]);
        let problems = async |stored| {
            let change = SettingsChange::new(&settings, stored, older_release);
            check.validate_change(&settings, change).await.unwrap().problems
        };
        let found = problems(None).await;
        assert_eq!(found.first().and_then(|problem| problem.message.split(';').next()), expected);
        assert_eq!(problems(Some(&settings)).await, []);
        assert_eq!(check.validate(&settings).await.unwrap(), []);
    }
}

#[tokio::test]
async fn a_recording_keeps_its_state_and_its_date() {
    let (fixture, _) = load().await;
    let version = fixture.host.active(PluginKind::HealthCheck, "guest").unwrap();
    let server = serve_response("7".into()).await;
    let record = async |mode, state| {
        let (result, recording) =
            version.check_recorded(with_state(server, mode, state), None, 0).await.unwrap();
        let stored = serde_json::to_string(&recording).unwrap();
        (verdict_message(result), serde_json::from_str::<Recording>(&stored).unwrap())
    };
    let replay = async |mode, recording: &Recording, round| {
        verdict_message(version.check_recorded(call(server, mode), Some(recording), round).await.unwrap().0)
    };
    let (before, first) = record("date", "").await;
    let (_, stalled) = record("", "7").await;
    let (after, last) = record("date", "").await;
    // Rounds after the first share an instance.
    for round in 0..3 {
        assert_eq!(replay("date", &first, round).await, before);
        assert_eq!(replay("date", &last, round).await, after);
        for recording in [stalled.clone(), stalled.clone().into_lenient()] {
            assert_eq!(replay("", &recording, round).await, "stalled");
            let date = replay("date", &recording, round).await;
            assert!(date.len() == before.len() && before <= date && date <= after, "{before} {date} {after}");
        }
    }
    // Only a series of probes shows that a version saves nothing.
    let series = first.stalled().unwrap();
    assert_eq!(replay("", &series, 0).await, "stalled");
    assert_eq!(replay("forgets", &series, 0).await, "7");
}

#[tokio::test]
async fn the_manifest_and_the_traffic_limit_bound_a_body() {
    let fixture = HostFixture::new().await;
    let server = serve_response([&b"HTTP/1.1 200 OK\r\n\r\n"[..], &vec![b'x'; 1 << 20]].concat()).await;
    for (body, traffic, expected) in [
        (None, 1 << 20, "200 65536 true"),
        (Some(1 << 20), 1 << 20, "200 1048576 false"),
        (Some(1 << 20), 100_000, "200 100000 true"),
    ] {
        let limit = |manifest: &mut PluginManifest| {
            grant(manifest);
            manifest.limits.body = body;
            manifest.limits.traffic = traffic;
        };
        let check = fixture.check_with("watches_counter", limit).await;
        // The host sends the second request itself.
        for _ in 0..2 {
            assert_eq!(verdict_message(run(&check, server, "fetches").await.result), expected);
        }
    }
}

#[tokio::test]
async fn simulated_faults_give_the_verdicts_of_real_ones() {
    let (fixture, check) = load().await;
    let version = fixture.host.active(PluginKind::HealthCheck, "guest").unwrap();
    let healthy = serve_response("1234".into()).await;
    let error = "HTTP/1.1 500 Internal Server Error\r\ncontent-length: 33\r\n\r\n\
                 {\"error\":\"Internal Server Error\"}";
    let ok = |rest: &str| format!("HTTP/1.1 200 OK\r\ncontent-length: {rest}");
    for (mode, empty, cut) in
        [("", String::new(), "12".to_owned()), ("fetches", ok("0\r\n\r\n"), ok("4\r\n\r\n12"))]
    {
        let (_, real) = version.check_recorded(call(healthy, mode), None, 0).await.unwrap();
        let rows = version.simulate_faults(call(healthy, mode), real.into_steps()).await.unwrap();
        let simulated = |fault| rows.iter().find(|row| row.name() == fault).unwrap().verdict.clone();
        for (fault, response) in [("status-500", error.to_owned()), ("empty-body", empty), ("cut-off", cut)] {
            let server = serve_response(response.into()).await;
            assert_eq!(simulated(fault), run(&check, server, mode).await.result.unwrap());
        }
        assert_eq!(simulated("closed-port"), run(&check, closed().await, mode).await.result.unwrap());
        assert_eq!(
            simulated("silence").code,
            run_short(&check, fixture.silent, mode).await.result.unwrap().code
        );
    }
}
