//! Pure checks: the host executes their prefix and calls the guest only for new responses.

use crate::support::*;
use muster_wasm::{CheckCall, HealthCheck, Target};
use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

async fn pure(fixture: &HostFixture) -> HealthCheck {
    fixture.check_with("remembers", |manifest| manifest.instances.pure = true).await
}

/// Returns the verdict's message, which starts with the instance's call count.
async fn probe(check: &HealthCheck, call: &CheckCall) -> String {
    verdict_message(check.check(call.clone()).await.result)
}

pub async fn verdict_is_cached_by_response(fixture: &HostFixture) {
    let check = pure(fixture).await;
    let call = call(fixture.silent, "");
    assert_eq!(probe(&check, &call).await, "1", "the prefix is recorded");
    assert_eq!(probe(&check, &call).await, "2", "the guest evaluates the response");
    for _ in 0..5 {
        assert_eq!(probe(&check, &call).await, "2", "the verdict is cached");
    }
    let unreachable = CheckCall { address: closed().await, ..call.clone() };
    assert_eq!(probe(&check, &unreachable).await, "3: away");
    assert_eq!(probe(&check, &unreachable).await, "4: away", "failures are not cached");
    let traced = CheckCall { trace: true, ..call.clone() };
    assert_eq!(probe(&check, &traced).await, "5", "a traced call bypasses the cache");
    let check = fixture.check("remembers").await;
    for calls in 1..4 {
        assert_eq!(probe(&check, &call).await, calls.to_string(), "not declared pure");
    }
}

pub async fn is_called_every_time_when_it_reads_a_clock(fixture: &HostFixture) {
    let check = pure(fixture).await;
    let call = call(fixture.silent, "times");
    for calls in 1..5 {
        assert_eq!(probe(&check, &call).await, format!("{calls}: true"));
    }
}

pub async fn is_called_every_time_when_it_reads_its_target(fixture: &HostFixture) {
    let check = pure(fixture).await;
    let first = call(fixture.silent, "looks");
    let target = Target { service: "other".into(), ..Target::clone(&first.target) };
    let second = CheckCall { target: target.into(), ..first.clone() };
    for calls in [1, 3, 5] {
        assert_eq!(probe(&check, &first).await, format!("{calls}: web"));
        assert_eq!(probe(&check, &second).await, format!("{}: other", calls + 1));
    }
}

/// Starts a server that responds with `first` and then echoes the next request.
async fn echoing(first: &'static [u8]) -> SocketAddr {
    serve(move |mut stream| async move {
        let mut request = [0; 64];
        assert_eq!(stream.read(&mut request).await.unwrap(), 2);
        stream.write_all(first).await.unwrap();
        let count = stream.read(&mut request).await.unwrap();
        stream.write_all(&request[..count]).await.unwrap();
    })
    .await
}

pub async fn is_called_every_time_when_it_continues_after_a_response(fixture: &HostFixture) {
    let check = pure(fixture).await;
    let [first, second] = [call(echoing(b"a").await, "talks"), call(echoing(b"b").await, "talks")];
    for calls in [1, 3, 5] {
        assert_eq!(probe(&check, &first).await, format!("{calls}: a"));
        assert_eq!(probe(&check, &second).await, format!("{}: b", calls + 1));
    }
}

/// Starts a server that sends a different response on each connection, after a delay.
async fn slow() -> SocketAddr {
    let count = Arc::new(AtomicU32::new(0));
    serve(move |mut stream| {
        let count = Arc::clone(&count);
        async move {
            let mut request = [0; 2];
            stream.read_exact(&mut request).await.unwrap();
            assert_eq!(&request, b"hi");
            tokio::time::sleep(Duration::from_millis(100)).await;
            let response = count.fetch_add(1, Ordering::Relaxed).to_string();
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    })
    .await
}

pub async fn slow_target_occupies_no_instance(fixture: &HostFixture) {
    let check = pure(fixture).await;
    let call = call(slow().await, "asks");
    assert_eq!(probe(&check, &call).await, "1: 0");
    let tasks = (0..20).map(|_| {
        let (check, call) = (check.clone(), call.clone());
        tokio::spawn(async move { probe(&check, &call).await })
    });
    let mut calls = Vec::new();
    for task in tasks.collect::<Vec<_>>() {
        let message = task.await.unwrap();
        calls.push(message.split(':').next().unwrap().parse::<u32>().unwrap());
    }
    // A few instances evaluated all responses. Had each waited for its target, there would be one per call.
    assert!(*calls.iter().max().unwrap() >= 4, "{calls:?}");
    let slow = CheckCall { address: fixture.silent, deadline: SHORT_DEADLINE, ..call };
    let run = check.check(slow).await;
    assert_eq!(run.result.unwrap().code, "timed-out", "a timeout is still the target's failure");
}

pub async fn deviating_probe_is_retried(fixture: &HostFixture) {
    let check = pure(fixture).await;
    let call = call(serve_response(b"HTTP/1.1 204 No Content\r\n\r\n".to_vec()).await, "drifts");
    assert_eq!(probe(&check, &call).await, "1");
    // The guest fetches instead of connecting. Its instance is discarded, and the retry runs in a new one.
    assert_eq!(probe(&check, &call).await, "1");
    assert_eq!(probe(&check, &call).await, "2: 204", "the cache is disabled");
    let info = fixture.host.list().into_iter().find(|info| info.name == "guest").unwrap();
    assert_eq!(info.counters.faults, [].into(), "a mismatch is not a fault");
}

#[tokio::test]
async fn only_a_run_that_read_nothing_of_its_instance_is_shareable() {
    let fixture = HostFixture::new().await;
    for (guest, mode, is_pure, is_address_only, expected) in [
        ("remembers", "", true, false, true),
        ("remembers", "times", true, false, true),
        ("remembers", "", false, false, false),
        ("remembers", "looks", true, false, false),
        ("remembers", "looks", true, true, true),
        ("connects", "", true, false, false),
    ] {
        let declare = |manifest: &mut muster_wasm::PluginManifest| {
            manifest.instances.pure = is_pure;
            manifest.instances.address_only = is_address_only;
        };
        let check = fixture.check_with(guest, declare).await;
        for stage in ["recorded", "evaluated", "cached"] {
            let run = run(&check, fixture.silent, mode).await;
            assert_eq!(run.is_shareable, expected, "{guest} {mode} {stage}");
            assert!(!(expected && verdict_message(run.result).contains("web")), "it has seen its service");
        }
    }
}
