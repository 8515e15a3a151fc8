//! Lifetime of ephemeral instances.

use crate::common::{SHORT_TIMEOUT, healthy_host, listed, node, pair, register_anchor, secs, wait_listed};
use muster_tests::client::{Client, ScenarioResult, Sdk, Transport};
use muster_tests::{Stopwatch, addr, assert_timer, name, wait};

/// The instance stays healthy for longer than the heartbeat timeout. Over gRPC the connection keeps it alive.
/// N103, N225.
pub(crate) fn keeps(sdk: &'static Sdk) -> ScenarioResult {
    let pair = pair(sdk);
    let (s, ip) = (name("orders"), addr());
    pair.provider.register(&s, &ip, 8080)?;
    wait_listed(node(), &s, SHORT_TIMEOUT, &[healthy_host(&ip, 8080)]);
    let clock = Stopwatch::start();
    while clock.elapsed() < secs(34.0) {
        assert_eq!(listed(node(), &s), [healthy_host(&ip, 8080)], "after {:?}", clock.elapsed());
        wait::pause(secs(0.5));
    }
    Ok(())
}

/// Over gRPC, instances are removed as soon as the connection closes (N235, N236, N248, N255). Over HTTP the
/// last heartbeat was up to 5 s earlier and expiry runs every 5 s, so the instance is unhealthy after 10 to
/// 20 s and removed after 25 to 35 s.
pub(crate) fn dies(sdk: &'static Sdk) -> ScenarioResult {
    let (s, anchor, ip) = (name("orders"), addr(), addr());
    let provider = Client::start(sdk, node().port(), "");
    let anchor = register_anchor(node(), &s, "public", &anchor);
    provider.register(&s, &ip, 8080)?;
    wait_listed(node(), &s, SHORT_TIMEOUT, &[anchor.clone(), healthy_host(&ip, 8080)]);
    let clock = Stopwatch::start();
    provider.kill();
    if sdk.transport == Transport::Grpc {
        wait_listed(node(), &s, secs(12.0), &[anchor]);
        return Ok(());
    }
    wait_listed(node(), &s, secs(30.0), &[anchor.clone(), format!("{ip}:8080=false")]);
    let unhealthy_after = clock.elapsed();
    wait_listed(node(), &s, secs(30.0), &[anchor]);
    let removed_after = clock.elapsed();
    // The SDK may have been late with its last heartbeat.
    assert_timer(unhealthy_after, 7.0..=20.0);
    assert_timer(removed_after, 22.0..=35.0);
    Ok(())
}
