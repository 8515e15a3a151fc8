//! Health checks in a cluster: one member probes each instance, the result is replicated, and probing fails
//! over.

use muster_tests::cli::muster_at;
use muster_tests::observe::{ELECTION_TIMEOUT, SHORT_TIMEOUT, wait_all_up, wait_for_leader};
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::webhook::Receiver;
use muster_tests::{Cluster, Config, Node, encode, eventually, name};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::net::TcpListener;

/// Returns the node's local view of the instance, including its own probes.
fn explain(node: &Node, service: &str, port: u16) -> Value {
    let target = format!("/nacos/v3/admin/muster/explain?serviceName={service}&ip=127.0.0.1&port={port}");
    node.get(format!("{target}&aggregation=false")).value()["data"].clone()
}

fn probe_counts(cluster: &Cluster, service: &str, port: u16) -> Vec<(usize, u64)> {
    let runs_of = |index| explain(cluster.node(index), service, port)["probe"]["runs"].as_u64().unwrap_or(0);
    cluster.running().map(|index| (index, runs_of(index))).collect()
}

#[track_caller]
fn wait_all_report_health(cluster: &Cluster, service: &str, port: u16, healthy: bool) {
    eventually(ELECTION_TIMEOUT, || {
        let seen: Vec<Value> =
            cluster.all().map(|node| explain(node, service, port)["healthy"].clone()).collect();
        ensure(seen.iter().all(|reported| *reported == healthy), || {
            format!("healthy: {seen:?}, not {healthy}")
        })
    });
}

#[test]
fn n300_n301_one_member_probes_replicates_health_and_fails_over() {
    let mut cluster = Cluster::start(3);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let target = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = target.local_addr().expect("it has an address");
    let (service, port) = (name("db"), address.port());
    let instance = format!("serviceName={service}&ip=127.0.0.1&port={port}&ephemeral=false");
    cluster.node(0).post(format!("/nacos/v1/ns/instance?{instance}")).ok();
    let prober = eventually(ELECTION_TIMEOUT, || {
        let seen = probe_counts(&cluster, &service, port);
        let busy = seen.iter().find(|(_, runs)| *runs >= 2);
        busy.map(|(index, _)| *index).ok_or_else(|| format!("{seen:?}"))
    });
    let idle = probe_counts(&cluster, &service, port);
    assert!(idle.iter().all(|(index, runs)| *index == prober || *runs == 0), "{prober}: {idle:?}");
    wait_all_report_health(&cluster, &service, port, true);

    drop(target); // Connections are refused from now on.
    wait_all_report_health(&cluster, &service, port, false);
    cluster.kill(prober);
    let _target = eventually(SHORT_TIMEOUT, || TcpListener::bind(address).map_err(|error| error.to_string()));
    wait_all_report_health(&cluster, &service, port, true);
    let after = probe_counts(&cluster, &service, port);
    assert_eq!(after.iter().filter(|(_, runs)| *runs > 0).count(), 1, "{after:?}");
}

/// The target's script fails two probes from the responsible member, then passes the second opinion.
#[test]
fn target_reachable_from_another_member_stays_healthy() {
    let with_second_opinion = |config: Config| {
        config
            .set("health", "second-opinions", "1")
            .set("health", "fall", "2")
            .set("health", "rise", "1")
            .text("health", "timeout", "10s")
            .text("health", "first-spread", "1s")
            .text("health", "min-interval", "300ms")
            .text("health", "max-interval", "600ms")
    };
    let cluster = Cluster::start_with(3, with_second_opinion);
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let target = HttpTarget::open(200);
    target.queue_statuses(&[200, 503, 503, 200, 503, 503, 200]);
    let (service, port) = (name("web"), target.port);
    // Set the checker first: a probe of the default TCP check would consume a status of the script.
    cluster.node(0).post(format!("/nacos/v1/ns/service?serviceName={service}")).ok();
    let checker = encode(r#"{"type":"HTTP","path":"/"}"#);
    let settings =
        format!("serviceName={service}&clusterName=DEFAULT&checkPort=80&useInstancePort4Check=true");
    cluster.node(0).put(format!("/nacos/v1/ns/cluster?{settings}&healthChecker={checker}")).ok();
    let instance = format!("serviceName={service}&ip=127.0.0.1&port={port}&ephemeral=false");
    cluster.node(0).post(format!("/nacos/v1/ns/instance?{instance}")).ok();

    let contested = |node: &Node| explain(node, &service, port)["probe"]["contested"].as_u64().unwrap_or(0);
    let health = |node: &Node| explain(node, &service, port)["healthy"].as_bool();
    eventually(ELECTION_TIMEOUT, || {
        let states: Vec<Option<bool>> = cluster.all().map(health).collect();
        assert!(!states.contains(&Some(false)), "marked unhealthy although another member reaches it");
        ensure(!states.contains(&None), || format!("not replicated: {states:?}"))?;
        let seen: Vec<u64> = cluster.all().map(contested).collect();
        ensure(seen.iter().sum::<u64>() == 2, || format!("{seen:?}, {:?}", target.requests()))
    });
    assert!(target.script_done());
    target.set_status(503);
    wait_all_report_health(&cluster, &service, port, false);
    let event = eventually(ELECTION_TIMEOUT, || {
        let recent = cluster.node(0).get("/nacos/v3/admin/muster/events/recent").data().to_string();
        ensure(recent.contains("instance.unhealthy"), || recent.clone()).map(|()| recent)
    });
    assert!(event.contains(r#""code":"http.unavailable""#), "the event has the check's verdict: {event}");
    target.set_status(200);
    wait_all_report_health(&cluster, &service, port, true);
}

fn fast_checks(config: Config) -> Config {
    let timers = ["first-delay", "first-spread", "min-interval", "max-interval"];
    timers
        .into_iter()
        .fold(config.text("health", "timeout", "10s"), |config, key| config.text("health", key, "300ms"))
}

/// Binds a script to the service `db`.
fn script_rule(script: &str) -> String {
    format!(
        "[health.checks.db]\ntype = 'SCRIPT'\nsettings = {{ script = {script:?} }}\n\
         [[health.rule]]\nservice = 'db'\ncheck = 'db'\n"
    )
}

fn register_db(node: &Node, port: u16) {
    node.post(format!("/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port={port}&ephemeral=false")).ok();
}

#[test]
fn check_without_verdicts_is_reported_by_every_member_and_announced_once_through_a_takeover() {
    let receiver = Receiver::start();
    let hook = format!("[[hook]]\nplugin = 'webhook'\nsettings = {{ url = '{}' }}\n", receiver.url());
    let rule =
        script_rule(r#"if http_get("/").status == 401 { inconclusive("login refused") } else { passed() }"#);
    let mut cluster = Cluster::start_with(3, |config| fast_checks(config).append(&rule).append(&hook));
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let [working, refusing] = [200, 401].map(HttpTarget::open);
    register_db(cluster.node(0), working.port);
    register_db(cluster.node(0), refusing.port);

    let event = receiver.wait_for("service.unchecked");
    assert_eq!(event["fields"]["message"], format!("SCRIPT on 127.0.0.1:{}: login refused", refusing.port));
    for node in cluster.all() {
        eventually(ELECTION_TIMEOUT, || {
            let (code, status) = muster_at(node, &["status"]);
            let is_named =
                status.contains("gets no verdicts from its check") && status.contains("login refused");
            ensure(code == Some(0) && is_named, || status)
        });
    }
    let wait_for_reporter = |cluster: &Cluster| {
        let reports = |index: &usize| {
            cluster.node(*index).get("/nacos/v3/admin/muster/status").data()["pluginFailures"]["total"] == 1
        };
        eventually(ELECTION_TIMEOUT * 2, || {
            cluster.running().find(reports).ok_or_else(|| "no report".to_owned())
        })
    };
    let prober = wait_for_reporter(&cluster);
    let series = r#"muster_health_unchecked{namespace="public",group="DEFAULT_GROUP",service="db"}"#;
    assert_eq!(cluster.node(prober).metric(series), 1.0);

    cluster.stop(prober);
    wait_for_reporter(&cluster);
    let kinds = || {
        let events = receiver.events().into_iter().filter(|event| event["fields"]["serviceName"] == "db");
        // Delivery is at least once, with the same id.
        let mut events: Vec<_> = events.collect();
        events.dedup_by_key(|event| event["id"].clone());
        events.iter().map(|event| event["kind"].clone()).collect::<Value>()
    };
    assert_eq!(kinds(), json!(["service.unchecked"]));
    refusing.set_status(200);
    receiver.wait_for("service.checked");
    assert_eq!(kinds(), json!(["service.unchecked", "service.checked"]));
}

#[test]
fn failed_ephemeral_instance_recovers_when_the_members_restart_without_its_rule() {
    let without_rule = RefCell::new(Vec::new());
    let mut cluster = Cluster::start_with(3, |config| {
        without_rule.borrow_mut().push(config.clone());
        fast_checks(config)
            .append("[health.checks.db]\ntype = 'HTTP'\n[[health.rule]]\nservice = 'db'\ncheck = 'db'\n")
    });
    wait_for_leader(&cluster, 3);
    let target = HttpTarget::open(500);
    let metadata = encode("preserved.heart.beat.timeout=600000,preserved.ip.delete.timeout=600000");
    let register =
        format!("/nacos/v1/ns/instance?serviceName=db&ip=127.0.0.1&port={}&metadata={metadata}", target.port);
    cluster.node(0).post(&register).ok();
    wait_all_report_health(&cluster, "db", target.port, false);
    for (index, config) in without_rule.into_inner().into_iter().enumerate() {
        cluster.stop(index);
        cluster.revive_with(index, |_| config);
        cluster.wait_all_ready();
        cluster.node(index).post(&register).ok();
    }
    wait_all_report_health(&cluster, "db", target.port, true);
}

/// Without the state, the other members would pass the target and outvote the failure.
#[test]
fn second_opinions_confirm_a_stalled_counter() {
    let rule = script_rule(r#"let count = http_get("/").body; count != previous("count", count)"#);
    let cluster = Cluster::start_with(3, |config| fast_checks(config).append(&rule));
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let target = HttpTarget::open(200);
    target.set_body("7");
    register_db(cluster.node(0), target.port);
    wait_all_report_health(&cluster, "db", target.port, false);
}
