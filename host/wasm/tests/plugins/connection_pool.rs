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
async fn counting_server(max_requests: usize) -> (SocketAddr, UnboundedReceiver<String>) {
    let count = Arc::new(AtomicU32::new(0));
    let (goodbyes, received) = unbounded_channel();
    let address = serve(move |mut stream| {
        let number = count.fetch_add(1, Ordering::Relaxed).to_string();
        let goodbyes = goodbyes.clone();
        async move {
            for _ in 0..max_requests {
                let mut request = [0; 2];
                stream.read_exact(&mut request).await.unwrap();
                if &request != b"hi" {
                    let mut rest = String::new();
                    stream.read_to_string(&mut rest).await.unwrap();
                    goodbyes.send(String::from_utf8_lossy(&request).into_owned() + &rest).unwrap();
                    return;
                }
                stream.write_all(number.as_bytes()).await.unwrap();
            }
        }
    })
    .await;
    (address, received)
}

async fn probe(check: &HealthCheck, call: &CheckCall) -> String {
    verdict_message(check.check(call.clone()).await.result)
}

pub async fn connection_is_reused_by_the_next_probe(fixture: &HostFixture) {
    let check = fixture.check("remembers").await;
    let (address, mut goodbyes) = counting_server(usize::MAX).await;
    let first = call(address, "keeps");
    for calls in 1..5 {
        assert_eq!(probe(&check, &first).await, format!("{calls}: 0"));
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
        let mut both = [verdict_message(one.result), verdict_message(two.result)]
            .map(|message| message.split(' ').next_back().unwrap().to_owned());
        both.sort();
        if both == ["0", "1"] {
            break;
        }
        assert_eq!(both, ["0", "0"], "the probes did not overlap");
    }
    // A new version starts with an empty pool, and the host sends the goodbye on the old connections.
    let newer = fixture.check("remembers").await;
    for _ in 0..2 {
        assert_eq!(goodbyes.recv().await.unwrap(), "bye");
    }
    assert_eq!(probe(&newer, &first).await, "1: 2");
}

pub async fn fresh_mode_pools_no_connection(fixture: &HostFixture) {
    let check =
        fixture.check_with("remembers", |manifest| manifest.instances.mode = InstanceMode::Fresh).await;
    let (address, mut goodbyes) = counting_server(usize::MAX).await;
    for connection in 0..3 {
        assert_eq!(probe(&check, &call(address, "keeps")).await, format!("1: {connection}"));
        assert_eq!(goodbyes.recv().await.unwrap(), "bye");
    }
}

/// The server responds once per connection and then stays silent, like a half-open connection.
pub async fn silent_pooled_connection_is_inconclusive(fixture: &HostFixture) {
    let count = Arc::new(AtomicU32::new(0));
    let address = serve(move |mut stream| {
        let number = count.fetch_add(1, Ordering::Relaxed).to_string();
        async move {
            let mut request = [0; 2];
            stream.read_exact(&mut request).await.unwrap();
            stream.write_all(number.as_bytes()).await.unwrap();
            // Until the client closes the connection.
            let _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
        }
    })
    .await;
    for pure in [false, true] {
        let check = fixture.check_with("remembers", |manifest| manifest.instances.pure = pure).await;
        let call = call(address, "keeps");
        for _ in 0..3 {
            assert_eq!(check.check(call.clone()).await.result.unwrap().outcome, Outcome::Passed);
            let verdict =
                check.check(CheckCall { deadline: SHORT_DEADLINE, ..call.clone() }).await.result.unwrap();
            assert_eq!((verdict.outcome, verdict.code.as_str()), (Outcome::Inconclusive, "old-connection"));
        }
    }
}

pub async fn connection_is_pooled_on_a_cache_hit(fixture: &HostFixture) {
    let check = fixture.check_with("remembers", |manifest| manifest.instances.pure = true).await;
    let (address, _closing) = counting_server(6).await;
    let call = call(address, "keeps");
    assert_eq!(probe(&check, &call).await, "1: 0", "the prefix is recorded");
    assert_eq!(probe(&check, &call).await, "2: 0", "the prefix for a pooled connection is recorded");
    assert_eq!(probe(&check, &call).await, "3: 0", "the guest evaluates the response");
    for _ in 0..3 {
        assert_eq!(probe(&check, &call).await, "3: 0", "the verdict is cached");
    }
    assert_eq!(
        probe(&check, &call).await,
        "4: 1",
        "the target closed the connection, and the new one responds differently"
    );
}

pub async fn reconnects_when_the_pooled_connection_is_closed(fixture: &HostFixture) {
    let check = fixture.check("remembers").await;
    let (address, _closing) = counting_server(1).await;
    for calls in 1..4 {
        assert_eq!(probe(&check, &call(address, "keeps")).await, format!("{calls}: {}", calls - 1));
    }
}

pub async fn oversized_goodbye_traps(fixture: &HostFixture) {
    let check = fixture.check("remembers").await;
    let (address, _closing) = counting_server(usize::MAX).await;
    let run = run(&check, address, "keeps much").await;
    assert_eq!(code(&run.result), "plugin.trap");
    assert!(run.result.unwrap_err().to_string().contains("a farewell of more than 256 bytes"));
}
