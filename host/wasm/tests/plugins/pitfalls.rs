//! Regression tests for the wasmtime pitfalls in `host/wasm/README.md`. Numbers 6 and 10 are unit tests of the host.

use crate::support::*;
use muster_wasm::{InstanceMode, Outcome, PluginHost, PluginHostOptions, PluginKind};
use std::{path::Path, sync::Arc, time::Duration};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{
        ServerConfig,
        crypto::ring,
        pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
        sign::{CertifiedKey, SingleCertAndKey},
    },
};

/// A plain yield only requeues the guest's task, which starves timers and sockets.
#[tokio::test]
async fn pitfall_1_looping_guest_does_not_starve_others_on_one_thread() {
    let fixture = HostFixture::with(PluginHostOptions { guest_threads: 1, ..options() }).await;
    let looping = fixture
        .check_with("endless_loop", |manifest| manifest.limits.cpu = Some(Duration::from_millis(400)))
        .await;
    let target = fixture.silent;
    let loops = tokio::spawn(async move { run(&looping, target, "").await });
    let good = fixture.host.health_check("good").unwrap();
    let mut calls = 0;
    while !loops.is_finished() {
        assert_eq!(verdict_message(run(&good, target, "").await.result), "connected");
        calls += 1;
    }
    assert_eq!(code(&loops.await.unwrap().result), "plugin.cpu");
    // With a plain yield, one check completes for every 260 ms of the loop.
    assert!(calls > 5, "only {calls} other checks completed meanwhile");
    fixture.assert_still_serves().await;
}

/// `connect` checks the implicit bind first, so a policy that allows only the target denies everything.
#[tokio::test]
async fn pitfall_2_granted_socket_connects_despite_the_implicit_bind() {
    let fixture = HostFixture::new().await;
    let check = fixture.check_with("dials_elsewhere", |manifest| manifest.grants.wasi_sockets = true).await;
    assert_eq!(verdict_message(run(&check, fixture.silent, "").await.result), "reached");
    let elsewhere = silent().await;
    assert_ne!(
        verdict_message(run(&check, fixture.silent, &format!("elsewhere {elsewhere}")).await.result),
        "reached"
    );
    fixture.assert_still_serves().await;
}

/// Without PAGEMAP_SCAN a fresh Rust instance costs 17-26 us instead of 7, because its dirty stack lies
/// beyond the resident pages. This test checks that a reused slot is clean; the benchmark measures the cost.
#[tokio::test]
async fn pitfall_3_fresh_instance_is_clean() {
    let fixture = HostFixture::new().await;
    let fresh = |manifest: &mut muster_wasm::PluginManifest| manifest.instances.mode = InstanceMode::Fresh;
    let dirty = fixture.check_with("counts_calls", fresh).await;
    for _ in 0..20 {
        assert_eq!(verdict_message(run(&dirty, fixture.silent, "").await.result), "1 from public");
    }
    fixture.assert_still_serves().await;
}

/// The limit of 65,530 mappings caps live instances: a slot needs 2 and an instance 4.
#[tokio::test]
async fn pitfall_4_pool_stays_below_the_kernel_mapping_limit() {
    let too_many = PluginHostOptions {
        pool: muster_wasm::MAX_POOL + 1,
        max_in_flight: 100,
        ..PluginHostOptions::default()
    };
    assert!(PluginHost::new(too_many).is_err());
    let mappings = || std::fs::read_to_string("/proc/self/maps").unwrap().lines().count();
    let fixture = HostFixture::with(PluginHostOptions { pool: 256, max_in_flight: 230, ..options() }).await;
    let check = fixture.check("hangs_in_host_call").await;
    let before = mappings();
    let in_flight = HeldTarget::new().await.hold(&check, 200).await;
    let live = mappings().saturating_sub(before);
    in_flight.release().await;
    // Other tests in this process add mappings, so the limit is generous but still safe for 4,096 instances.
    assert!(live < 200 * 12, "{live} mappings for 200 instances");
    fixture.assert_still_serves().await;
}

/// After a trap, an abort or a dropped call, the store fails with "cannot enter component instance".
#[tokio::test]
async fn pitfall_5_failed_instance_is_never_reused() {
    let fixture = HostFixture::new().await;
    let check = fixture.check("panics").await;
    for _ in 0..3 {
        assert_eq!(code(&run(&check, fixture.silent, "").await.result), "plugin.trap");
        assert_eq!(verdict_message(run(&check, fixture.silent, "nothing").await.result), "");
    }
    let check = fixture.check("hangs_in_host_call").await;
    let killed = run_short(&check, fixture.silent, "").await;
    assert_eq!(killed.result.unwrap().code, "timed-out");
    assert_eq!(verdict_message(run(&check, flood().await, "").await.result), "1 bytes");
    fixture.assert_still_serves().await;
}

/// QuickJS expects a number where the ABI has 64 bits, and `from` is a WIT keyword.
#[test]
fn pitfall_7_interfaces_have_no_64_bit_integers() {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../wit/since_v0.1.8");
    let mut scanned = 0;
    for file in std::fs::read_dir(dir).unwrap().flatten().filter(|file| file.path().extension().is_some()) {
        let text = std::fs::read_to_string(file.path()).unwrap();
        let code = text.lines().map(|line| line.split("//").next().unwrap_or(""));
        for word in code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '-')) {
            assert!(!["u64", "s64", "from"].contains(&word), "{word} in {}", file.path().display());
            scanned += usize::from(!word.is_empty());
        }
    }
    assert!(scanned > 200, "there were only {scanned} words");
}

/// With the async component model, one instance would serve many calls and one trap would abort them all.
#[tokio::test]
async fn pitfall_8_trap_aborts_only_its_own_call() {
    let manifest = include_str!("../../../../Cargo.toml");
    assert!(
        !manifest.contains("component-model-async"),
        "the async component model must stay disabled; see host/wasm/README.md"
    );
    let fixture = HostFixture::new().await;
    let check = fixture.check_with("counts_calls", |manifest| manifest.instances.calls = 1).await;
    let panics = {
        let mut other = manifest_for("guest", PluginKind::HealthCheck);
        other.limits.in_flight = 64;
        let host = PluginHost::new(options()).unwrap();
        host.load(component("panics").await, other).await.unwrap();
        host.health_check("guest").unwrap()
    };
    let target = fixture.silent;
    let calls: Vec<_> = (0..32)
        .map(|n| {
            let (check, panics) = (check.clone(), panics.clone());
            tokio::spawn(async move {
                match n {
                    3 => code(&run(&panics, target, "").await.result).to_owned(),
                    n if n % 2 == 0 => run(&panics, target, "nothing").await.result.unwrap().code,
                    _ => verdict_message(run(&check, target, "").await.result),
                }
            })
        })
        .collect();
    let mut outcomes = Vec::new();
    for call in calls {
        outcomes.push(call.await.unwrap());
    }
    assert_eq!(outcomes.iter().filter(|outcome| *outcome == "plugin.trap").count(), 1);
    assert_eq!(outcomes.iter().filter(|outcome| *outcome == "guest.passed").count(), 16);
    assert_eq!(outcomes.iter().filter(|outcome| *outcome == "1 from public").count(), 15);
    fixture.assert_still_serves().await;
}

/// Starts a TLS echo server with an untrusted certificate.
pub async fn tls_echo() -> std::net::SocketAddr {
    tls_echo_as(include_bytes!("tls/cert.pem")).await
}

/// Like `tls_echo`, with another certificate for the same key, even one that rustls considers invalid.
pub async fn tls_echo_as(certificate: &[u8]) -> std::net::SocketAddr {
    let certificate = CertificateDer::from_pem_slice(certificate).unwrap();
    let key = PrivateKeyDer::from_pem_slice(include_bytes!("tls/key.pem")).unwrap();
    let key = ring::sign::any_supported_type(&key).unwrap();
    let resolver = SingleCertAndKey::from(CertifiedKey::new(vec![certificate], key));
    let config = ServerConfig::builder_with_provider(muster_client::verifier::crypto_provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_cert_resolver(Arc::new(resolver));
    let acceptor = TlsAcceptor::from(Arc::new(config));
    serve(move |stream| {
        let acceptor = acceptor.clone();
        async move {
            let Ok(mut stream) = acceptor.accept(stream).await else { return };
            let mut request = [0; 64];
            while let Ok(count @ 1..) = stream.read(&mut request).await {
                if stream.write_all(&request[..count]).await.is_err() {
                    return;
                }
            }
        }
    })
    .await
}

/// Host functions run on the guest's fiber, on top of the guest's own stack.
#[tokio::test]
async fn pitfall_9_tls_handshake_works_with_a_deep_guest_stack() {
    let fixture = HostFixture::new().await;
    let check = fixture.check("starts_tls").await;
    let server = tls_echo().await;
    for _ in 0..3 {
        let verdict = run(&check, server, "").await.result.unwrap();
        assert_eq!((verdict.outcome, verdict.message.as_str()), (Outcome::Passed, "ping"));
    }
    fixture.assert_still_serves().await;
}
