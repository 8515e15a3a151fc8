//! Connection pooling between probes.

use crate::support::*;
use muster_wasm::{CheckCall, HealthCheck, InstanceMode, Outcome};
use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    sync::mpsc::{UnboundedReceiver, unbounded_channel},
};

/// Starts a server that responds to each `hi` with the connection's number, up to `max_requests` times.
/// Goodbye messages arrive on the channel.
async fn counting(most: usize) -> (SocketAddr, UnboundedReceiver<String>) {
    let count = Arc::new(AtomicU32::new(0));
    let (farewells, heard) = unbounded_channel();
    let address = serve(move |mut stream| {
        let number = count.fetch_add(1, Ordering::Relaxed).to_string();
        let farewells = farewells.clone();
        async move {
            for _ in 0..most {
                let mut asked = [0; 2];
                stream.read_exact(&mut asked).await.unwrap();
                if &asked != b"hi" {
                    let mut rest = String::new();
                    stream.read_to_string(&mut rest).await.unwrap();
                    farewells.send(String::from_utf8_lossy(&asked).into_owned() + &rest).unwrap();
                    return;
                }
                stream.write_all(number.as_bytes()).await.unwrap();
            }
        }
    })
    .await;
    (address, heard)
}

async fn asked(check: &HealthCheck, call: &CheckCall) -> String {
    said(check.check(call.clone()).await.result)
}

pub async fn leaves_its_connection_to_the_next_check(stage: &Stage) {
    let check = stage.check("remembers").await;
    let (address, mut farewells) = counting(usize::MAX).await;
    let first = call(address, "keeps");
    for calls in 1..5 {
        assert_eq!(asked(&check, &first).await, format!("{calls}: 0"));
    }
    let traced = check.check(CheckCall { trace: true, ..first.clone() }).await;
    let calls: Vec<_> = traced.trace.iter().map(|one| format!("{}: {}", one.call, one.detail)).collect();
    assert_eq!(
        calls,
        [
            "dial.kept: kept for 0 s",
            "dial.write: 2 bytes",
            "dial.read: 1 bytes",
            "dial.keep: for the next check"
        ]
    );
    // A pooled connection is not shared by concurrent probes.
    loop {
        let (one, two) = tokio::join!(check.check(first.clone()), check.check(first.clone()));
        let mut both =
            [said(one.result), said(two.result)].map(|said| said.split(' ').next_back().unwrap().to_owned());
        both.sort();
        if both == ["0", "1"] {
            break;
        }
        assert_eq!(both, ["0", "0"], "one had ended when the other began");
    }
    // A new version starts with an empty pool, and the host sends the goodbye on the old connections.
    let newer = stage.check("remembers").await;
    for _ in 0..2 {
        assert_eq!(farewells.recv().await.unwrap(), "bye");
    }
    assert_eq!(asked(&newer, &first).await, "1: 2");
}

pub async fn outlives_no_call_where_nothing_shall(stage: &Stage) {
    let check = stage.check_with("remembers", |manifest| manifest.instances.mode = InstanceMode::Fresh).await;
    let (address, mut farewells) = counting(usize::MAX).await;
    for connection in 0..3 {
        assert_eq!(asked(&check, &call(address, "keeps")).await, format!("1: {connection}"));
        assert_eq!(farewells.recv().await.unwrap(), "bye");
    }
}

/// The server responds once per connection and then stays silent, like a half-open connection.
pub async fn cannot_tell_when_the_old_connection_is_silent(stage: &Stage) {
    let count = Arc::new(AtomicU32::new(0));
    let address = serve(move |mut stream| {
        let number = count.fetch_add(1, Ordering::Relaxed).to_string();
        async move {
            let mut asked = [0; 2];
            stream.read_exact(&mut asked).await.unwrap();
            stream.write_all(number.as_bytes()).await.unwrap();
            // Until the client closes the connection.
            let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
        }
    })
    .await;
    for pure in [false, true] {
        let check = stage.check_with("remembers", |manifest| manifest.instances.pure = pure).await;
        let call = call(address, "keeps");
        for _ in 0..3 {
            assert_eq!(check.check(call.clone()).await.result.unwrap().outcome, Outcome::Passed);
            let verdict = check.check(call.clone()).await.result.unwrap();
            assert_eq!((verdict.outcome, verdict.code.as_str()), (Outcome::Inconclusive, "old-connection"));
        }
    }
}

pub async fn leaves_its_connection_when_it_is_not_asked_again(stage: &Stage) {
    let check = stage.check_with("remembers", |manifest| manifest.instances.pure = true).await;
    let (address, _farewells) = counting(6).await;
    let call = call(address, "keeps");
    assert_eq!(asked(&check, &call).await, "1: 0", "the prefix is recorded");
    assert_eq!(asked(&check, &call).await, "2: 0", "the prefix for a pooled connection is recorded");
    assert_eq!(asked(&check, &call).await, "3: 0", "the guest evaluates the response");
    for _ in 0..3 {
        assert_eq!(asked(&check, &call).await, "3: 0", "the verdict is cached");
    }
    assert_eq!(
        asked(&check, &call).await,
        "4: 1",
        "the target closed the connection, and the new one responds differently"
    );
}

pub async fn is_asked_on_a_new_connection_when_the_old_one_is_gone(stage: &Stage) {
    let check = stage.check("remembers").await;
    let (address, _farewells) = counting(1).await;
    for calls in 1..4 {
        assert_eq!(asked(&check, &call(address, "keeps")).await, format!("{calls}: {}", calls - 1));
    }
}

pub async fn traps_with_a_farewell_that_is_too_long(stage: &Stage) {
    let check = stage.check("remembers").await;
    let (address, _farewells) = counting(usize::MAX).await;
    let run = run(&check, address, "keeps much").await;
    assert_eq!(code(&run.result), "plugin.trap");
    assert!(run.result.unwrap_err().to_string().contains("a farewell of more than 256 bytes"));
}
