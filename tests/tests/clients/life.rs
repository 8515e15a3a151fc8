//! Lifetime of ephemeral instances.

use crate::common::{SOON, keeper, listed, node, pair, secs, up, wait_listed};
use muster_tests::client::{Client, Outcome, Sdk, Transport};
use muster_tests::{Clock, addr, assert_timer, name, wait};

/// The instance stays healthy for longer than the heartbeat timeout. Over gRPC the connection keeps it alive.
/// N103, N225.
pub(crate) fn keeps(sdk: &'static Sdk) -> Outcome {
    let pair = pair(sdk);
    let (s, ip) = (name("orders"), addr());
    pair.provider.register(&s, &ip, 8080)?;
    wait_listed(node(), &s, SOON, &[up(&ip, 8080)]);
    let clock = Clock::start();
    while clock.elapsed() < secs(34.0) {
        assert_eq!(listed(node(), &s), [up(&ip, 8080)], "after {:?}", clock.elapsed());
        wait::pause(secs(0.5));
    }
    Ok(())
}

/// Over gRPC, instances are removed as soon as the connection closes (N235, N236, N248, N255). Over HTTP the
/// last heartbeat was up to 5 s earlier and expiry runs every 5 s, so the instance is unhealthy after 10 to
/// 20 s and removed after 25 to 35 s.
pub(crate) fn dies(sdk: &'static Sdk) -> Outcome {
    let (s, stays, ip) = (name("orders"), addr(), addr());
    let stays = keeper(node(), &s, "public", &stays);
    let provider = Client::start(sdk, node().port(), "");
    provider.register(&s, &ip, 8080)?;
    wait_listed(node(), &s, SOON, &[stays.clone(), up(&ip, 8080)]);
    let clock = Clock::start();
    provider.kill();
    if sdk.transport == Transport::Grpc {
        wait_listed(node(), &s, secs(12.0), &[stays]);
        return Ok(());
    }
    wait_listed(node(), &s, secs(30.0), &[stays.clone(), format!("{ip}:8080=false")]);
    let ill = clock.elapsed();
    wait_listed(node(), &s, secs(30.0), &[stays]);
    let gone = clock.elapsed();
    // The SDK may have been late with its last heartbeat.
    assert_timer(ill, 7.0..=20.0);
    assert_timer(gone, 22.0..=35.0);
    Ok(())
}
