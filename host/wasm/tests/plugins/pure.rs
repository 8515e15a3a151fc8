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

async fn pure(stage: &Stage) -> HealthCheck {
    stage.check_with("remembers", |manifest| manifest.instances.pure = true).await
}

/// Returns the verdict's message, which starts with the instance's call count.
async fn asked(check: &HealthCheck, call: &CheckCall) -> String {
    said(check.check(call.clone()).await.result)
}

pub async fn judges_an_answer_once(stage: &Stage) {
    let check = pure(stage).await;
    let call = call(stage.silent, "");
    assert_eq!(asked(&check, &call).await, "1", "the prefix is recorded");
    assert_eq!(asked(&check, &call).await, "2", "the guest evaluates the response");
    for _ in 0..5 {
        assert_eq!(asked(&check, &call).await, "2", "the verdict is cached");
    }
    let away = CheckCall { reach: closed().await, ..call.clone() };
    assert_eq!(asked(&check, &away).await, "3: away");
    assert_eq!(asked(&check, &away).await, "4: away", "failures are not cached");
    let traced = CheckCall { trace: true, ..call.clone() };
    assert_eq!(asked(&check, &traced).await, "5", "a traced call bypasses the cache");
    let check = stage.check("remembers").await;
    for calls in 1..4 {
        assert_eq!(asked(&check, &call).await, calls.to_string(), "not declared pure");
    }
}

pub async fn is_asked_each_time_when_it_looks_at_a_clock(stage: &Stage) {
    let check = pure(stage).await;
    let call = call(stage.silent, "times");
    for calls in 1..5 {
        assert_eq!(asked(&check, &call).await, format!("{calls}: true"));
    }
}

pub async fn is_called_every_time_when_it_reads_its_target(stage: &Stage) {
    let check = pure(stage).await;
    let one = call(stage.silent, "looks");
    let target = Target { service: "other".into(), ..Target::clone(&one.target) };
    let other = CheckCall { target: target.into(), ..one.clone() };
    for calls in [1, 3, 5] {
        assert_eq!(asked(&check, &one).await, format!("{calls}: web"));
        assert_eq!(asked(&check, &other).await, format!("{}: other", calls + 1));
    }
}

/// Starts a server that responds with `first` and then echoes the next request.
async fn echoing(first: &'static [u8]) -> SocketAddr {
    serve(move |mut stream| async move {
        let mut asked = [0; 64];
        assert_eq!(stream.read(&mut asked).await.unwrap(), 2);
        stream.write_all(first).await.unwrap();
        let count = stream.read(&mut asked).await.unwrap();
        stream.write_all(&asked[..count]).await.unwrap();
    })
    .await
}

pub async fn is_called_every_time_when_it_continues_after_a_response(stage: &Stage) {
    let check = pure(stage).await;
    let [one, other] = [call(echoing(b"a").await, "talks"), call(echoing(b"b").await, "talks")];
    for calls in [1, 3, 5] {
        assert_eq!(asked(&check, &one).await, format!("{calls}: a"));
        assert_eq!(asked(&check, &other).await, format!("{}: b", calls + 1));
    }
}

/// Starts a server that sends a different response on each connection, after a delay.
async fn slow() -> SocketAddr {
    let count = Arc::new(AtomicU32::new(0));
    serve(move |mut stream| {
        let count = Arc::clone(&count);
        async move {
            let mut asked = [0; 2];
            stream.read_exact(&mut asked).await.unwrap();
            assert_eq!(&asked, b"hi");
            tokio::time::sleep(Duration::from_millis(100)).await;
            let answer = count.fetch_add(1, Ordering::Relaxed).to_string();
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    })
    .await
}

pub async fn has_no_instance_that_waits_for_a_target(stage: &Stage) {
    let check = pure(stage).await;
    let call = call(slow().await, "asks");
    assert_eq!(asked(&check, &call).await, "1: 0");
    let all = (0..20).map(|_| {
        let (check, call) = (check.clone(), call.clone());
        tokio::spawn(async move { asked(&check, &call).await })
    });
    let mut calls = Vec::new();
    for one in all.collect::<Vec<_>>() {
        let said = one.await.unwrap();
        calls.push(said.split(':').next().unwrap().parse::<u32>().unwrap());
    }
    // A few instances evaluated all responses. Had each waited for its target, there would be one per call.
    assert!(*calls.iter().max().unwrap() >= 4, "{calls:?}");
    let slow = CheckCall { reach: stage.silent, ..call };
    let run = check.check(slow).await;
    assert_eq!(run.result.unwrap().code, "timed-out", "a timeout is still the target's failure");
}

pub async fn that_begins_otherwise_is_made_again(stage: &Stage) {
    let check = pure(stage).await;
    let call = call(answering(b"HTTP/1.1 204 No Content\r\n\r\n".to_vec()).await, "drifts");
    assert_eq!(asked(&check, &call).await, "1");
    // The guest fetches instead of connecting. Its instance is discarded, and the retry runs in a new one.
    assert_eq!(asked(&check, &call).await, "1");
    assert_eq!(asked(&check, &call).await, "2: 204", "the cache is disabled");
    let info = stage.host.list().into_iter().find(|info| info.name == "guest").unwrap();
    assert_eq!(info.counters.faults, [].into(), "a mismatch is not a fault");
}
