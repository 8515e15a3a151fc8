//! The `REDIS` check against servers that speak the protocol but have no role: Sentinel and twemproxy.

use crate::fixture::{ConfiguredServer, assert_verdicts};
use crate::redis::check;
use muster_tests::ports::free_port;
use muster_tests::redis::{PASSWORD, Redis};
use serde_json::json;

/// Asserts the verdicts on the server that `start` runs on `port`, also through a restart.
fn assert_passes_without_a_role(port: u16, start: impl Fn() -> ConfiguredServer) {
    let (server, instance) = (start(), check(port, &json!({})));
    assert_verdicts([
        (check(port, &json!({"role": "primary"})), "inconclusive", "redis.role-unknown"),
        (check(port, &json!({"password": "secret:wrong"})), "inconclusive", "redis.access-denied"),
        (check(port, &json!({"password": null})), "inconclusive", "redis.access-denied"),
    ]);
    assert_eq!(instance.wait_for("passed", ""), json!({}));
    drop(server);
    instance.wait_for("failed-now", "redis.refused");
    let _server = start();
    instance.wait_for("passed", "");
}

#[test]
fn sentinel_passes_without_a_role() {
    let port = free_port();
    let config = format!("bind 127.0.0.1\nport {port}\nrequirepass {PASSWORD}\n");
    assert_passes_without_a_role(port, || {
        ConfiguredServer::start("redis-server", &["config", "--sentinel"], &[("config", &config)], port)
    });
}

#[test]
fn twemproxy_passes_without_a_role() {
    let (backend, port, statistics) = (Redis::primary(), free_port(), free_port().to_string());
    let config = format!(
        "pool:\n  listen: 127.0.0.1:{port}\n  redis: true\n  redis_auth: {PASSWORD}\n  servers:\n   - 127.0.0.1:{}:1\n",
        backend.port
    );
    let args = ["-c", "config", "-a", "127.0.0.1", "-s", &statistics];
    assert_passes_without_a_role(port, || {
        ConfiguredServer::start("nutcracker", &args, &[("config", &config)], port)
    });
}
