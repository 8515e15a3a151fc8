//! Egress to hosts that both the manifest and the operator allow, and sealed secrets.

use crate::support::*;
use base64::{Engine as _, engine::general_purpose::STANDARD};
use muster_wasm::{
    CallTrace, CheckCall, CheckRun, HealthCheck, HostRule, LiveCall, LoadError, PluginHostOptions,
    PluginManifest, PluginState, Settings, TestCallReport, TraceEnd,
};
use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::UdpSocket,
};

const SECRET: &str = "correct horse battery";

fn rules(texts: &[&str]) -> Vec<HostRule> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

/// Returns a fixture whose operator grants `hosts` to the guest.
async fn fixture_with_grants(hosts: &[&str], name_server: Option<SocketAddr>) -> HostFixture {
    let hosts = [("guest".to_owned(), rules(hosts))].into();
    HostFixture::with(PluginHostOptions { hosts, name_server, ..options() }).await
}

fn request_hosts(hosts: &[&str]) -> impl FnOnce(&mut PluginManifest) {
    let hosts = rules(hosts);
    |manifest| {
        manifest.grants.fetch = vec!["url".into()];
        manifest.grants.hosts = hosts;
    }
}

fn check_call(fixture: &HostFixture, settings: &[(&str, &str)]) -> CheckCall {
    let settings: Settings =
        settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    CheckCall { settings: Arc::new(settings), trace: true, ..call(fixture.silent, "") }
}

async fn fetch_url(fixture: &HostFixture, check: &HealthCheck, url: &str) -> CheckRun {
    check.check(check_call(fixture, &[("what", "beyond url"), ("url", url)])).await
}

/// Returns the line that would have allowed the denied access.
fn denial_hint(run: &CheckRun) -> String {
    let found = run.trace.iter().find(|call| call.call == "refused");
    found.unwrap_or_else(|| panic!("no access was denied: {run:?}")).detail.clone()
}

async fn hello_server() -> SocketAddr {
    serve_response(b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello".to_vec()).await
}

pub async fn manifest_and_operator_must_allow() {
    let server = hello_server().await;
    let (url, exact) = (format!("http://{server}/"), server.to_string());
    let port = server.port();
    let wide = format!("0.0.0.0/0:{port}");
    let within = format!("127.0.0.0/8:{port}");
    let other_port = format!("127.0.0.1:{}", port.wrapping_add(1).max(1));
    let manifest = |hosts: &str| format!("add to [grants] in the manifest: hosts = [{hosts}]");
    let settings =
        |hosts: &str| format!("add to [plugins.grants.guest] in the node's settings: hosts = [{hosts}]");
    let line = |rule: &str| format!("\"{rule}\"");
    let with_existing = |rule: &str| format!("\"{}\", \"{}\"", rule.min(&exact), rule.max(&exact));
    for (requested, granted, expected) in [
        (vec![], vec![exact.as_str()], Err(manifest(&line(&exact)))),
        (vec![exact.as_str()], vec![], Err(settings(&line(&exact)))),
        (vec![exact.as_str()], vec![exact.as_str()], Ok(())),
        (vec![within.as_str()], vec![exact.as_str()], Ok(())),
        (vec![exact.as_str()], vec![wide.as_str()], Err(settings(&with_existing(&wide)))),
        (vec![wide.as_str()], vec![wide.as_str()], Err(manifest(&with_existing(&wide)))),
        (vec![exact.as_str()], vec![other_port.as_str()], Err(settings(&with_existing(&other_port)))),
    ] {
        let fixture = fixture_with_grants(&granted, None).await;
        let check = fixture.check_with("reaches_beyond", request_hosts(&requested)).await;
        let run = fetch_url(&fixture, &check, &url).await;
        match expected {
            Ok(()) => assert_eq!(verdict_message(run.result), "200 hello"),
            Err(line) => {
                assert_eq!(denial_hint(&run), line);
                assert!(verdict_message(run.result).contains("Denied"));
            }
        }
    }
    let fixture = fixture_with_grants(&[&exact], None).await;
    let check = fixture.check_with("reaches_beyond", request_hosts(&[&exact])).await;
    let mapped = format!("http://[::ffff:127.0.0.1]:{port}/");
    assert_eq!(
        verdict_message(fetch_url(&fixture, &check, &mapped).await.result),
        "200 hello",
        "the same address"
    );
    for url in ["http://127.0.0.1:0/", "ftp://127.0.0.1/", "http://user@127.0.0.1/", ""] {
        assert!(!verdict_message(fetch_url(&fixture, &check, url).await.result).contains("hello"), "{url}");
    }
    let unnamed = check_call(&fixture, &[("what", "beyond unnamed"), ("unnamed", &url)]);
    let run = check.check(unnamed).await;
    assert_eq!(denial_hint(&run), "add to [grants] in the manifest: fetch = [\"url\", \"unnamed\"]");
    fixture.assert_still_serves().await;
}

/// Uses the same instance before and after each change.
pub async fn grants_change_while_loaded() {
    let server = hello_server().await;
    let (url, exact) = (format!("http://{server}/"), server.to_string());
    let fixture = fixture_with_grants(&[], None).await;
    let check = fixture.check_with("reaches_beyond", request_hosts(&[&exact])).await;
    for granted in [&[][..], &[exact.as_str()], &["10.0.0.0/8:443"], &[exact.as_str()]] {
        fixture.host.grant_hosts("guest", rules(granted));
        let run = fetch_url(&fixture, &check, &url).await;
        if granted.contains(&exact.as_str()) {
            assert_eq!(verdict_message(run.result), "200 hello");
        } else {
            assert!(
                denial_hint(&run)
                    .starts_with("add to [plugins.grants.guest] in the node's settings: hosts = [")
            );
        }
    }
    fixture.assert_still_serves().await;
}

/// Starts a server that responds to A queries with successive addresses, and counts the queries.
async fn name_server(addresses: Vec<Ipv4Addr>) -> (SocketAddr, Arc<AtomicUsize>) {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let queries = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&queries);
    tokio::spawn(async move {
        let mut packet = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut packet).await {
            let query = &packet[..length];
            let is_a = query[length - 4..] == [0, 1, 0, 1];
            let mut response = query.to_vec();
            (response[2], response[3]) = (0x81, 0x80);
            if is_a {
                let nth = count.fetch_add(1, Ordering::SeqCst);
                response[7] = 1;
                response.extend([0xc0, 0x0c, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4]);
                response.extend(addresses[nth.min(addresses.len() - 1)].octets());
            }
            // The client may be gone.
            let _ = socket.send_to(&response, from).await;
        }
    });
    (address, queries)
}

pub async fn resolved_addresses_are_checked() {
    let server = hello_server().await;
    let (exact, port) = (server.to_string(), server.port());
    let url = format!("http://auth.example:{port}/");
    let named = format!("Auth.Example.:{port}");
    // A name that resolves to loopback is denied.
    let (dns, _) = name_server(vec![Ipv4Addr::LOCALHOST]).await;
    let fixture = fixture_with_grants(&[&named], Some(dns)).await;
    let check = fixture.check_with("reaches_beyond", request_hosts(&[&named])).await;
    let run = fetch_url(&fixture, &check, &url).await;
    assert_eq!(
        denial_hint(&run),
        format!("add to [grants] in the manifest: hosts = [\"127.0.0.1:{port}\", \"auth.example:{port}\"]")
    );
    assert!(verdict_message(run.result).contains("Denied"));
    // It is allowed if the address is granted too, and the checked address is the one dialled.
    let (dns, queries) = name_server(vec![Ipv4Addr::LOCALHOST, Ipv4Addr::new(127, 0, 0, 2)]).await;
    let fixture = fixture_with_grants(&[&exact], Some(dns)).await;
    let check = fixture.check_with("reaches_beyond", request_hosts(&[&exact])).await;
    assert_eq!(verdict_message(fetch_url(&fixture, &check, &url).await.result), "200 hello");
    assert_eq!(queries.load(Ordering::SeqCst), 1, "one DNS lookup per request");
    let run = fetch_url(&fixture, &check, &url).await;
    assert_eq!(
        denial_hint(&run),
        format!("add to [grants] in the manifest: hosts = [\"127.0.0.1:{port}\", \"127.0.0.2:{port}\"]"),
        "the name now resolves to another address"
    );
    fixture.assert_still_serves().await;
}

pub async fn sockets_reach_granted_hosts() {
    let other = silent().await.to_string();
    let elsewhere = |fixture: &HostFixture| check_call(fixture, &[("what", &format!("elsewhere {other}"))]);
    let request_sockets = |hosts: &[&str]| {
        let hosts = rules(hosts);
        |manifest: &mut PluginManifest| {
            manifest.grants.wasi_sockets = true;
            manifest.grants.hosts = hosts;
        }
    };
    let fixture = fixture_with_grants(&[&other], None).await;
    let check = fixture.check_with("dials_elsewhere", request_sockets(&[])).await;
    let run = check.check(elsewhere(&fixture)).await;
    assert_eq!(denial_hint(&run), format!("add to [grants] in the manifest: hosts = [\"{other}\"]"));
    assert!(verdict_message(run.result).starts_with("PermissionDenied"));
    let check = fixture.check_with("dials_elsewhere", request_sockets(&[&other])).await;
    assert_eq!(verdict_message(check.check(elsewhere(&fixture)).await.result), "reached");
    fixture.assert_still_serves().await;
}

async fn record(fixture: &HostFixture, call: CheckCall) -> TestCallReport {
    fixture.host.record("guest", LiveCall::Check(call), false).await.unwrap()
}

pub async fn endpoint_timeout(fixture: &HostFixture) {
    let silent = fixture.silent.to_string();
    let fixture = fixture_with_grants(&[&silent], None).await;
    let check = fixture.check_with("reaches_beyond", request_hosts(&[&silent])).await;
    let call = || {
        let url = format!("http://{silent}/");
        let call = check_call(&fixture, &[("what", "beyond url"), ("url", &url)]);
        CheckCall { deadline: Duration::from_millis(300), ..call }
    };
    for _ in 0..6 {
        let error = check.check(call()).await.result.unwrap_err();
        assert_eq!(error.code(), "plugin.endpoint-timed-out", "{error}");
    }
    let info = fixture.host.list().into_iter().find(|info| info.name == "guest").unwrap();
    assert_eq!(info.state, PluginState::Ready, "it is not the plugin's fault either");
    let report = record(&fixture, call()).await;
    let replayed = fixture.host.replay("guest", &report.trace).await.unwrap();
    assert_eq!(replayed.diverged.map(|divergence| divergence.found), None);
}

pub async fn fault_after_denial(fixture: &HostFixture) {
    let check = fixture.check_with("reaches_beyond", request_hosts(&[])).await;
    let call = || check_call(fixture, &[("what", "gives-up url"), ("url", "http://10.1.2.3/")]);
    for _ in 0..30 {
        let error = check.check(call()).await.result.unwrap_err();
        assert_eq!(
            error.to_string(),
            "guest: FetchError::Denied: access is not granted; add to [grants] in the manifest: \
             hosts = [\"10.1.2.3:80\"]"
        );
        assert_eq!(error.code(), "plugin.refused");
    }
    let info = fixture.host.list().into_iter().find(|info| info.name == "guest").unwrap();
    assert_eq!(info.state, PluginState::Ready);
    assert_eq!(info.counters.faults.get("plugin.refused"), Some(&30));
    // A replay does not consult the host, so the outcome is the guest's own fault and the hint is reported
    // separately.
    let report = record(fixture, call()).await;
    assert!(
        report.denial_hint.as_ref().is_some_and(|line| line.contains("hosts = [")),
        "{:?}",
        report.denial_hint
    );
    assert!(matches!(&report.trace.end, TraceEnd::Error { code, .. } if code == "plugin.fault.internal"));
    assert_eq!(fixture.host.replay("guest", &report.trace).await.unwrap().diverged, None);
}

/// Starts a server that echoes the `x-auth` header, plain and encoded, after `before` bytes of padding.
async fn echo(before: usize) -> SocketAddr {
    serve(move |mut stream| async move {
        let mut request = vec![0; 4096];
        let length = stream.read(&mut request).await.unwrap_or(0);
        request.truncate(length);
        let text = String::from_utf8_lossy(&request).into_owned();
        let value = text.lines().find_map(|line| line.strip_prefix("X-Auth: ")).unwrap_or("none").to_owned();
        let encoded = STANDARD.encode(&value);
        let page = format!("{}{value}, {encoded}", " ".repeat(before));
        let head = format!("HTTP/1.1 200 OK\r\nx-seen: {value}\r\ncontent-length: {}\r\n\r\n", page.len());
        // The client may have closed the connection.
        let _ = stream.write_all(format!("{head}{page}").as_bytes()).await;
    })
    .await
}

/// Returns whether `text` contains a recognisable part of the secret.
fn leaks_secret(text: &str) -> bool {
    let encoded = STANDARD.encode(SECRET);
    text.contains(&SECRET[..8]) || text.contains(&encoded[..12])
}

pub async fn sealed_secret_is_sent(fixture: &HostFixture) {
    let seal = |manifest: &mut PluginManifest| manifest.grants.sealed_secrets = vec!["token".into()];
    let check = fixture.check_with("reaches_beyond", seal).await;
    let call = |address: SocketAddr, mode: &str| CheckCall {
        address,
        ..check_call(fixture, &[("what", mode), ("token", SECRET), ("other", "not sealed")])
    };
    assert_eq!(
        verdict_message(check.check(call(fixture.silent, "told token")).await.result),
        "${secret.token}"
    );
    // The host masks the value that the guest repeats, so the guest has received it.
    let told = verdict_message(check.check(call(fixture.silent, "told other")).await.result);
    assert_eq!(told, "*".repeat("not sealed".len()));
    let (received, server) = recording_server().await;
    let run = check.check(call(server, "header Bearer ${secret.token}")).await;
    assert_eq!(verdict_message(run.result), "200 hello");
    assert_eq!(
        received.lock().unwrap().as_str(),
        format!("Bearer {SECRET}"),
        "the target receives the secret"
    );
    // A target that echoes the secret, at the start of the body or across the truncation point.
    for before in [0, (64 << 10) - 16] {
        let run = check.check(call(echo(before).await, "logs Bearer ${secret.token}")).await;
        let all = format!("{run:?}");
        assert!(!leaks_secret(&all), "{all}");
        assert!(all.contains("200 "), "{all}");
    }
    for mode in ["header Bearer ${secret.token}", "logs ${secret.token}"] {
        let report = record(fixture, call(echo(0).await, mode)).await;
        let text = report.trace.to_text();
        assert!(!report.leaks_secret && !leaks_secret(&text), "{text}");
        let trace = CallTrace::parse(&text).unwrap();
        assert_eq!(fixture.host.replay("guest", &trace).await.unwrap().diverged, None);
    }
    let listing = format!("{:?}", fixture.host.list());
    assert!(!leaks_secret(&listing), "{listing}");
    // An unset secret cannot be sent, which says nothing about the target.
    let unset = check_call(fixture, &[("what", "header ${secret.token}")]);
    assert!(verdict_message(check.check(unset).await.result).contains("Denied"));
    let run = check.check(call(fixture.silent, "header ${secret.other}")).await;
    assert_eq!(denial_hint(&run), "add to [grants] in the manifest: sealed-secrets = [\"token\", \"other\"]");
}

/// Starts a server that records the `x-auth` header of the last request.
async fn recording_server() -> (Arc<std::sync::Mutex<String>>, SocketAddr) {
    let received = Arc::new(std::sync::Mutex::new(String::new()));
    let shared = Arc::clone(&received);
    let address = serve(move |mut stream| {
        let shared = Arc::clone(&shared);
        async move {
            let mut request = vec![0; 4096];
            let length = stream.read(&mut request).await.unwrap_or(0);
            let text = String::from_utf8_lossy(&request[..length]).into_owned();
            let value = text.lines().find_map(|line| line.strip_prefix("X-Auth: ")).unwrap_or_default();
            value.clone_into(&mut shared.lock().unwrap());
            // The client may be gone.
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello").await;
        }
    })
    .await;
    (received, address)
}

pub async fn unsealed_secret_is_not_substituted(fixture: &HostFixture) {
    let check = fixture.check("reaches_beyond").await;
    let call = |mode: &str| check_call(fixture, &[("what", mode), ("token", SECRET)]);
    assert_eq!(verdict_message(check.check(call("told token")).await.result), "*".repeat(SECRET.len()));
    let run = check.check(call("header ${secret.token}")).await;
    assert_eq!(denial_hint(&run), "add to [grants] in the manifest: sealed-secrets = [\"token\"]");
    assert!(verdict_message(run.result).contains("Denied"));
    for key in ["url", "absent"] {
        let mut manifest = manifest();
        manifest.grants.sealed_secrets = vec![key.into()];
        let error = fixture.load("reaches_beyond", manifest).await.unwrap_err();
        assert!(matches!(&error, LoadError::Manifest(text) if text.contains(key)), "{error}");
    }
}
