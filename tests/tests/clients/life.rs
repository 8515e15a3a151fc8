//! Lifetime of ephemeral instances.

use crate::common::{SHORT_TIMEOUT, healthy_host, listed, node, pair, register_anchor, secs, wait_listed};
use muster_tests::client::{Client, ScenarioResult, Sdk, Transport};
use muster_tests::{Stopwatch, addr, name, wait};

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

/// Over gRPC, instances are removed when the connection closes (N235, N236, N248, N255). Over HTTP they are
/// unhealthy first.
pub(crate) fn dies(sdk: &'static Sdk) -> ScenarioResult {
    let (s, anchor, ip) = (name("orders"), addr(), addr());
    let provider = Client::start(sdk, node().port(), "");
    let anchor = register_anchor(node(), &s, "public", &anchor);
    provider.register(&s, &ip, 8080)?;
    wait_listed(node(), &s, SHORT_TIMEOUT, &[anchor.clone(), healthy_host(&ip, 8080)]);
    provider.kill();
    if sdk.transport == Transport::Http {
        wait_listed(node(), &s, secs(60.0), &[anchor.clone(), format!("{ip}:8080=false")]);
    }
    wait_listed(node(), &s, secs(60.0), &[anchor]);
    Ok(())
}
