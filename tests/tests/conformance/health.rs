//! Health checks of persistent instances, against real listeners.
//!
//! The MYSQL statements are in `tests/mariadb.rs`, against real servers. N300 and N301 are about
//! several members.

use crate::common::{TIMER_DEADLINE, client, instance_body, node, secs, set_switch};
use muster_tests::ports::free_port;
use muster_tests::requests::register_persistent;
use muster_tests::target::{BlackHole, HttpTarget, TcpTarget};
use muster_tests::wait::ensure;
use muster_tests::{Config, Node, Stopwatch, assert_not_before, encode, eventually, name, never};
use serde_json::{Value, json};
use std::time::Duration;

const HTTP: &str = r#"{"type":"HTTP","path":"/health","headers":"","expectedResponseCode":200}"#;

/// Creates a persistent service with this checker. Its protection threshold does not matter, because the
/// tests read the actual health.
#[track_caller]
fn create_service(node: &Node, checker: &str) -> String {
    let s = name("db");
    add_service(node, &s, checker);
    s
}

#[track_caller]
fn add_service(node: &Node, s: &str, checker: &str) {
    node.post(format!("/nacos/v1/ns/service?serviceName={s}")).ok();
    let query = format!("serviceName={s}&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true");
    node.put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={}", encode(checker))).ok();
}

#[track_caller]
fn register(node: &Node, service: &str, port: u16, healthy: bool) -> Stopwatch {
    let clock = Stopwatch::start();
    register_persistent(node, service, port, healthy);
    clock
}

/// Returns the actual health of the only instance, ignoring protection.
#[track_caller]
fn healthy(node: &Node, service: &str) -> bool {
    let query = format!("serviceName={service}&clusterName=DEFAULT&pageNo=1&pageSize=9");
    let list = node.get(format!("/nacos/v1/ns/catalog/instances?{query}")).json();
    assert_eq!(list["count"], 1, "{list}");
    list["list"][0]["healthy"] == true
}

/// Waits for the given health and returns the elapsed time.
#[track_caller]
fn wait_for_health(
    node: &Node,
    service: &str,
    clock: Stopwatch,
    expected: bool,
    deadline: Duration,
) -> Duration {
    eventually(deadline, || {
        ensure(healthy(node, service) == expected, || format!("{service} is healthy: {}", !expected))
            .map(|()| clock.elapsed())
    })
}

#[track_caller]
fn assert_health_stays(node: &Node, service: &str, expected: bool, time: Duration) {
    never(time, || {
        ensure(healthy(node, service) == expected, || format!("{service} turned healthy: {}", !expected))
    });
}

/// Returns the new value of a field in an audit log entry.
fn audit_field(entry: &Value, name: &str) -> Value {
    let fields = entry["altered"][0]["fields"].as_array().expect("fields");
    fields.iter().find(|field| field["name"] == name).expect("a field of this name")["after"].clone()
}

#[test]
fn n283_a_refused_connection_is_unhealthy_at_the_first_check() {
    let s = create_service(node(), r#"{"type":"TCP"}"#);
    let clock = register(node(), &s, free_port(), true);
    let elapsed = wait_for_health(node(), &s, clock, false, TIMER_DEADLINE);
    assert_not_before(elapsed, 2.0);
    let transitions = node().get("/nacos/v3/admin/muster/audit?of=health&size=1000").data();
    let matches_service = |transition: &&Value| {
        transition["altered"][0]["what"].as_str().is_some_and(|subject| subject.ends_with(&s))
    };
    let transition = transitions.as_array().unwrap().iter().find(matches_service).unwrap();
    let [health, reason] = ["healthy", "because"].map(|name| audit_field(transition, name));
    assert_eq!((&transition["by"], &health), (&json!("health checks"), &json!("false")));
    assert!(reason.as_str().unwrap().starts_with("tcp.refused"), "{reason}");
}

#[test]
fn n283_without_settings_the_check_is_tcp_on_the_instance_port() {
    let (refused, open) = (name("db"), name("db"));
    let target = TcpTarget::open();
    let clock = register(node(), &refused, free_port(), true);
    register(node(), &open, target.port, false);
    wait_for_health(node(), &refused, clock, false, TIMER_DEADLINE);
    wait_for_health(node(), &open, clock, true, secs(25.0));
}

#[test]
fn n284_three_timeouts_make_an_instance_unhealthy() {
    let s = create_service(node(), r#"{"type":"TCP"}"#);
    let hole = BlackHole::open();
    let clock = register(node(), &s, hole.port, true);
    let elapsed = wait_for_health(node(), &s, clock, false, secs(30.0));
    // The first probe runs after at least 2 s, then two intervals of at least 1 s; each probe times out after
    // 500 ms.
    assert_not_before(elapsed, 4.5);
}

#[test]
fn n285_recovery_takes_three_successes_in_a_row() {
    let s = create_service(node(), HTTP);
    let target = HttpTarget::open(200);
    target.queue_statuses(&[200, 200, 503, 200, 200]);
    let clock = register(node(), &s, target.port, false);
    let elapsed = wait_for_health(node(), &s, clock, true, secs(45.0));
    let requests = target.requests().len();
    assert!(requests >= 6, "healthy after {requests} checks, {elapsed:?}");
}

#[test]
fn n286_n291_success_resets_the_failure_count() {
    let s = create_service(node(), HTTP);
    let target = HttpTarget::open(200);
    target.queue_statuses(&[503, 503, 200, 503, 503, 200]);
    let clock = register(node(), &s, target.port, true);
    eventually(secs(45.0), || {
        assert!(healthy(node(), &s), "after {} checks", target.requests().len());
        ensure(target.requests().len() >= 8, || "not checked".into())
    });
    // N291: three in a row
    target.set_status(503);
    let before = target.requests().len();
    wait_for_health(node(), &s, clock, false, secs(60.0));
    let requests = target.requests().len();
    assert!(requests >= before + 3, "{before} {requests}");
}

#[test]
fn n287_the_first_check_waits_for_2_seconds() {
    let s = create_service(node(), r#"{"type":"TCP","send":"ping"}"#);
    let targets: Vec<_> = (0..6).map(|_| TcpTarget::open()).collect();
    let clocks: Vec<_> = targets.iter().map(|t| register(node(), &s, t.port, true)).collect();
    let mut first = vec![None; targets.len()];
    eventually(TIMER_DEADLINE, || {
        for ((seen, target), clock) in first.iter_mut().zip(&targets).zip(&clocks) {
            if seen.is_none() && target.accepted() > 0 {
                *seen = Some(clock.elapsed());
            }
        }
        ensure(first.iter().all(Option::is_some), || format!("{first:?}"))
    });
    for elapsed in first.into_iter().flatten() {
        assert_not_before(elapsed, 2.0);
    }
}

#[test]
fn n288_200_is_healthy() {
    let s = create_service(node(), HTTP);
    let target = HttpTarget::open(200);
    let clock = register(node(), &s, target.port, false);
    wait_for_health(node(), &s, clock, true, secs(30.0));
    assert!(target.requests().iter().all(|a| a.line == "GET /health HTTP/1.1"), "{:?}", target.requests());
    assert_health_stays(node(), &s, true, secs(5.0));
}

#[test]
fn an_instance_with_a_host_name_is_checked_at_that_site() {
    for checker in [HTTP, r#"{"type":"SCRIPT","script":"http_get(\"/\"); passed()"}"#] {
        let s = create_service(node(), checker);
        let target = HttpTarget::open(200);
        let instance = format!("serviceName={s}&ip=localhost&port={}&ephemeral=false", target.port);
        node().post(format!("/nacos/v1/ns/instance?{instance}")).ok();
        let request = eventually(TIMER_DEADLINE, || target.requests().pop().ok_or("no probe yet".to_owned()));
        let host = ("host".to_owned(), format!("localhost:{}", target.port));
        assert!(request.headers.contains(&host), "{checker}: {request:?}");
    }
}

#[test]
fn n289_n290_any_other_status_is_unhealthy_at_once() {
    for status in [404, 204, 500, 301] {
        let s = create_service(node(), HTTP);
        let target = HttpTarget::open(status);
        let clock = register(node(), &s, target.port, true);
        wait_for_health(node(), &s, clock, false, TIMER_DEADLINE);
        let requests = target.requests().len();
        assert!(requests <= 2, "{status}: {requests} checks");
    }
}

#[test]
fn n292_a_redirect_is_a_soft_failure_and_not_followed() {
    let s = create_service(node(), HTTP);
    let (target, elsewhere) = (HttpTarget::open(302), HttpTarget::open(200));
    target.redirect_to(&format!("http://127.0.0.1:{}/health", elsewhere.port));
    let clock = register(node(), &s, target.port, true);
    wait_for_health(node(), &s, clock, false, secs(40.0));
    let requests = target.requests().len();
    assert!(requests >= 3, "unhealthy after {requests}");
    assert!(elsewhere.requests().is_empty(), "the redirect was followed");
}

/// Nacos stores the expected code but ignores it. So does Muster, unless the checker selects the `expected`
/// rule.
#[test]
fn n293_an_expected_404_is_not_healthy_unless_the_rule_says_so() {
    let nacos =
        create_service(node(), r#"{"type":"HTTP","path":"/","headers":"","expectedResponseCode":404}"#);
    let rule = r#"{"type":"HTTP","path":"/","headers":"","expectedResponseCode":404,"rule":"expected"}"#;
    let with_rule = create_service(node(), rule);
    let target = HttpTarget::open(404);
    let clock = register(node(), &nacos, target.port, true);
    register(node(), &with_rule, target.port, false);
    wait_for_health(node(), &nacos, clock, false, TIMER_DEADLINE);
    wait_for_health(node(), &with_rule, clock, true, secs(30.0));
}

/// `a:b|c:d` is two headers; an item that is not exactly one pair is skipped.
#[test]
fn n030_n294_the_configured_headers_are_sent() {
    let checker = r#"{"type":"HTTP","path":"/h?deep=1","headers":"X-One:1|X-Bad|X-Worse:a:b|X-Two:2","expectedResponseCode":200}"#;
    let s = create_service(node(), checker);
    let target = HttpTarget::open(200);
    register(node(), &s, target.port, true);
    let request =
        eventually(TIMER_DEADLINE, || target.requests().first().cloned().ok_or_else(|| "not probed".into()));
    assert_eq!(request.line, "GET /h?deep=1 HTTP/1.1");
    let value = |name: &str| request.headers.iter().find(|(n, _)| n == name).map(|(_, v)| v.as_str());
    assert_eq!((value("x-one"), value("x-two")), (Some("1"), Some("2")), "{request:?}");
    assert_eq!((value("x-bad"), value("x-worse")), (None, None), "{request:?}");
    assert!(value("host").is_some(), "{request:?}");
}

/// The host inserts a secret from the settings into a header and the target echoes it. It must not appear in
/// any API response, metric or log line.
#[test]
fn header_secret_is_sent_only_to_the_target() {
    const SECRET: &str = "Marked-Secret-of-the-check";
    const OTHER: &str = "Marked-Secret-of-the-members";
    let config = Config::new()
        .text("secrets", "probe", SECRET)
        .text("secrets", "members", OTHER)
        .set("plugins.grants.HTTP", "secrets", "[\"probe\"]")
        .env("MUSTER_LOG", "trace");
    let node = Node::with(config);
    let token = "Authorization:Bearer ${secret.token}";
    let s = create_service(
        &node,
        &json!({"type": "HTTP", "headers": token, "token": "secret:probe"}).to_string(),
    );
    let target = HttpTarget::open(200);
    target.set_body(SECRET);
    register(&node, &s, target.port, true);
    let request =
        eventually(secs(20.0), || target.requests().first().cloned().ok_or_else(|| "not probed".into()));
    let sent =
        request.headers.iter().find(|(name, _)| name == "authorization").map(|(_, value)| value.as_str());
    assert_eq!(sent, Some(format!("Bearer {SECRET}").as_str()));
    let instance = format!("serviceName={s}&ip=127.0.0.1&port={}", target.port);
    let explained = eventually(secs(20.0), || {
        let output = node.get(format!("/nacos/v3/admin/muster/explain?{instance}")).body;
        if output.contains("passed") { Ok(output) } else { Err(output) }
    });
    let get = |path: String| node.get(path).body;
    let outputs = [
        explained,
        get(format!("/nacos/v1/ns/service?serviceName={s}")),
        get("/nacos/v3/admin/muster/plugins".into()),
        get("/metrics".into()),
        node.log(),
    ];
    for text in outputs {
        assert!(!text.is_empty() && !text.contains(SECRET), "{text}");
    }
    // Permission to register a service does not give access to all of the node's secrets.
    let query = format!("serviceName={s}&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true");
    let ungranted = json!({"type": "HTTP", "headers": token, "token": "secret:members"}).to_string();
    let refused = node.put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={}", encode(&ungranted)));
    assert_eq!(refused.status, 400);
    assert!(refused.body.contains("HTTP is not granted the secret"), "{}", refused.body);
    let invalid = json!({"type": "HTTP", "headers": token}).to_string();
    let refused = node.put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={}", encode(&invalid)));
    assert!(refused.status >= 400 && refused.body.contains("token"), "{}", refused.body);
}

#[test]
fn n298_none_changes_nothing() {
    let s = create_service(node(), r#"{"type":"NONE"}"#);
    register(node(), &s, free_port(), true);
    assert_health_stays(node(), &s, true, secs(12.0));
}

#[test]
fn n299_health_is_unchanged_with_checks_off() {
    let node = Node::start();
    let s = create_service(&node, r#"{"type":"TCP"}"#);
    set_switch(&node, "check", "false");
    register(&node, &s, free_port(), true);
    assert_health_stays(&node, &s, true, secs(12.0));
    set_switch(&node, "check", "true");
    wait_for_health(&node, &s, Stopwatch::start(), false, TIMER_DEADLINE);
}

#[test]
fn n302_health_check_times_switch_sets_the_failure_threshold() {
    let node = Node::start();
    set_switch(&node, "healthCheckTimes", "1");
    assert_eq!(node.get("/nacos/v1/ns/operator/switches").json()["checkTimes"], json!(1));
    let s = create_service(&node, HTTP);
    let target = HttpTarget::open(503);
    let clock = register(&node, &s, target.port, true);
    wait_for_health(&node, &s, clock, false, TIMER_DEADLINE);
    assert!(target.requests().len() <= 2, "{}", target.requests().len());
}

/// Fast responses shorten the interval of an HTTP check, but not below 500 ms.
#[test]
fn n303_probes_keep_the_minimum_interval() {
    let s = create_service(node(), HTTP);
    let target = HttpTarget::open(200);
    let clock = register(node(), &s, target.port, true);
    eventually(TIMER_DEADLINE * 2, || ensure(target.requests().len() > 30, || "too few probes".into()));
    assert_not_before(clock.elapsed(), 2.0 + 30.0 * 0.5);
}

#[test]
fn health_follows_a_target_that_restarts() {
    let s = create_service(node(), r#"{"type":"TCP"}"#);
    let target = TcpTarget::open();
    let port = target.port;
    register(node(), &s, port, false);
    wait_for_health(node(), &s, Stopwatch::start(), true, secs(25.0));
    target.close();
    wait_for_health(node(), &s, Stopwatch::start(), false, TIMER_DEADLINE);
    let again = TcpTarget::open_at(port);
    wait_for_health(node(), &s, Stopwatch::start(), true, secs(25.0));
    drop(again);
}

/// A rule's thresholds and flap damping apply only to its services. Nacos has no damping, so it is off unless
/// a half-life is set.
#[test]
fn flapping_instance_is_damped_when_a_rule_enables_it() {
    let mut config = Config::new();
    for (key, value) in [("first-delay", "100ms"), ("first-spread", "100ms"), ("max-interval", "1s")] {
        config = config.text("health", key, value);
    }
    // A second transition within one half-life suppresses the instance for at least a third of a half-life.
    let rule = "[[health.rule]]\nservice = \"restless\"\nrise = 1\nflap-half-life = \"20s\"\nflap-suppress = 1.5\n\
                flap-reuse = 1.2\n";
    let node = Node::with(config.append(rule));
    let (damped, other) = ("restless", create_service(&node, HTTP));
    add_service(&node, damped, HTTP);
    let target = HttpTarget::open(200);
    for s in [damped, &other] {
        register(&node, s, target.port, true);
    }
    let explained = |service: &str| {
        let query = format!("serviceName={service}&ip=127.0.0.1&port={}", target.port);
        node.get(format!("/nacos/v3/admin/muster/explain?{query}")).data()["probe"].clone()
    };
    for (status, expected) in [(500, false), (200, true), (500, false)] {
        target.set_status(status);
        wait_for_health(&node, damped, Stopwatch::start(), expected, secs(20.0));
    }
    wait_for_health(&node, &other, Stopwatch::start(), false, secs(20.0));
    target.set_status(200);
    eventually(secs(20.0), || {
        let probe = explained(damped);
        ensure(probe["last"]["outcome"] == "passed", || probe.to_string())
    });
    let probe = explained(damped);
    assert_eq!(probe["damping"]["held"], true, "{probe}");
    assert!(!healthy(&node, damped), "its checks pass, but it is still suppressed: {probe}");
    assert_eq!(explained(&other)["damping"]["penalty"], 0.0);
    wait_for_health(&node, damped, Stopwatch::start(), true, secs(40.0));
    assert_eq!(explained(damped)["damping"]["held"], false);
}

/// The process hangs or fails while its connection stays open; the health check removes it from consumers'
/// lists.
#[test]
fn an_ephemeral_instance_is_checked_where_its_cluster_has_a_checker() {
    let (healthy_target, failing_target, s) = (HttpTarget::open(200), HttpTarget::open(200), name("web"));
    let clients = [&healthy_target, &failing_target].map(|target| {
        let client = client();
        let body = instance_body("registerInstance", &s, "127.0.0.1", "");
        let body = body.replace("8080", &target.port.to_string());
        client.call("InstanceRequest", &body).ok("InstanceResponse");
        client
    });
    let query = format!("serviceName={s}&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true");
    node().put(format!("/nacos/v1/ns/cluster?{query}&healthChecker={}", encode(HTTP))).ok();
    let wait_for_healthy_ports = |ports: &[u16], deadline: f64| {
        let mut expected: Vec<_> = ports.iter().map(|port| u64::from(*port)).collect();
        expected.sort_unstable();
        eventually(secs(deadline), || {
            let list = node().get(format!("/nacos/v1/ns/instance/list?serviceName={s}&healthyOnly=true"));
            let hosts = list.json()["hosts"].clone();
            let mut ports: Vec<u64> =
                hosts.as_array().into_iter().flatten().filter_map(|host| host["port"].as_u64()).collect();
            ports.sort_unstable();
            ensure(ports == expected, || format!("{ports:?}, not {expected:?}"))
        });
    };
    eventually(secs(15.0), || ensure(!failing_target.requests().is_empty(), || "not checked".into()));
    wait_for_healthy_ports(&[healthy_target.port, failing_target.port], 1.0);
    failing_target.set_status(503);
    wait_for_healthy_ports(&[healthy_target.port], 30.0);
    let explanation = node().get(format!(
        "/nacos/v3/admin/muster/explain?serviceName={s}&ip=127.0.0.1&port={}",
        failing_target.port
    ));
    assert_eq!(explanation.data()["checker"], "HTTP", "{}", explanation.body);
    failing_target.set_status(200);
    wait_for_healthy_ports(&[healthy_target.port, failing_target.port], 30.0);
    drop(clients);
}
