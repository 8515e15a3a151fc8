//! The members compare notes, and `muster status`, the console, the metrics and the events report what differs.

use muster_tests::clock::FakeClock;
use muster_tests::node::binary;
use muster_tests::observe::{wait_all_list_ports, wait_for_leader};
use muster_tests::openapi::OpenApi;
use muster_tests::wait::{ensure, never};
use muster_tests::{Cluster, Node, eventually};
use serde_json::{Value, json};
use std::cell::Cell;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(90);

/// Runs `muster status -o json`, and checks that the exit code matches the result.
fn status(node: &Node) -> Result<Value, String> {
    let server = format!("http://127.0.0.1:{}", node.port());
    let output = Command::new(binary())
        .args(["status", "-o", "json", "--server", &server])
        .output()
        .expect("muster starts");
    let status: Value = serde_json::from_slice(&output.stdout)
        .map_err(|_| String::from_utf8_lossy(&output.stderr).into_owned())?;
    assert_eq!(output.status.code(), Some((status["well"] != true).into()), "{status}");
    Ok(status)
}

/// Returns the items of `list` whose `key` is `value`.
fn select<'a>(list: &'a Value, key: &str, value: &str) -> Vec<&'a Value> {
    list.as_array().into_iter().flatten().filter(|item| item[key] == value).collect()
}

#[track_caller]
fn wait_status(node: &Node, holds: impl Fn(&Value) -> bool) -> Value {
    eventually(DEADLINE, || {
        let status = status(node)?;
        ensure(holds(&status), || format!("{} {}", status["findings"], status["warnings"])).map(|()| status)
    })
}

#[track_caller]
fn wait_agreed(cluster: &Cluster) {
    for node in cluster.all() {
        wait_status(node, |status| status["agreed"] == true);
    }
}

#[track_caller]
fn wait_event(node: &Node, kind: &str) {
    eventually(DEADLINE, || {
        let events = node.get("/nacos/v3/admin/muster/events/recent").data();
        ensure(!select(&events["items"], "kind", kind).is_empty(), || events.to_string())
    });
}

fn instance(service: &str, port: u16) -> String {
    let lifetime = muster_tests::encode(
        r#"{"preserved.heart.beat.timeout":"600000","preserved.ip.delete.timeout":"600000"}"#,
    );
    format!("/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.1&port={port}&metadata={lifetime}")
}

#[test]
fn followers_whose_lookups_omit_each_other_stay_together_and_are_reported() {
    let mut cluster = Cluster::start_direct(3);
    let leader = wait_for_leader(&cluster, 3);
    let (one, other) = ((leader + 1) % 3, (leader + 2) % 3);
    wait_agreed(&cluster);
    cluster.stop(one);
    cluster.write_member_list(one, &[leader, one]);
    cluster.write_member_list(other, &[leader, other]);
    cluster.revive(one);
    cluster.wait_all_ready();
    for (index, port) in [(leader, 1), (one, 2), (other, 3)] {
        cluster.node(index).post(instance("split", port)).ok();
    }

    let node = cluster.node(leader);
    let status =
        wait_status(node, |status| select(&status["findings"], "code", "member-list-differs").len() == 2);
    assert!(!status["findings"].to_string().contains("raft remove"), "{status}");
    wait_all_list_ports(&cluster, "split", &[1, 2, 3], DEADLINE);
    assert!(node.metric(r#"muster_member_differences{topic="member-list"}"#) > 0.5);
    wait_event(node, "member.diverged");
    let route = "/nacos/v3/admin/muster/overview";
    let overview = OpenApi::of(node).data("GET", route, &node.get(route));
    let shown = select(&overview["problems"], "code", "member-list-differs");
    assert_eq!(shown[0]["advice"], select(&status["findings"], "code", "member-list-differs")[0]["do"]);

    cluster.grow(3);
    wait_agreed(&cluster);
    wait_event(cluster.node(leader), "member.converged");
}

#[test]
fn a_broken_link_between_two_others_is_reported() {
    let cluster = Cluster::start(3);
    let leader = wait_for_leader(&cluster, 3);
    wait_agreed(&cluster);
    cluster.cut_link((leader + 1) % 3, (leader + 2) % 3);
    wait_status(cluster.node(leader), |status| {
        select(&status["findings"], "code", "member-unreachable").len() == 2
    });
    cluster.heal((leader + 1) % 3);
    wait_agreed(&cluster);
}

#[test]
fn a_different_setting_is_a_warning_that_names_its_member_and_key() {
    let is_first = Cell::new(true);
    let cluster = Cluster::start_with(3, |config| {
        config.text("naming", "protection", if is_first.replace(false) { "off" } else { "nacos" })
    });
    for node in cluster.all() {
        let status = wait_status(node, |status| status["well"] == true);
        let own_address = format!("127.0.0.1:{}", cluster.ports()[0]);
        let mut members = status["members"].as_array().unwrap().iter();
        let odd = members.find(|member| member["status"]["address"] == own_address.as_str()).unwrap();
        let odd = odd["member"].as_str().unwrap();
        let what = format!("{odd} differs from the others: its settings differ in naming.protection");
        let warning = &status["warnings"][0];
        assert_eq!(
            json!([status["agreed"], status["warningCount"], warning["code"], warning["what"]]),
            json!([false, 1, "settings-differ", what])
        );
    }

    // A reload changes what the members compare, except for settings that need a restart.
    let file = cluster.node(0).directory().join("muster.toml");
    let text = std::fs::read_to_string(&file).unwrap().replace("\"off\"", "\"nacos\"");
    std::fs::write(&file, text + "[health.checks.web]\ntype = \"TCP\"\n").unwrap();
    cluster.node(0).signal("HUP");
    wait_status(cluster.node(1), |status| {
        status["warnings"][0]["what"]
            .as_str()
            .is_some_and(|what| what.ends_with("health.checks, naming.protection"))
    });
}

#[test]
fn constant_writes_through_all_members_raise_no_alarm() {
    /// Stops the writers also if the test fails.
    struct StopOnDrop<'a>(&'a AtomicBool);
    impl Drop for StopOnDrop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let cluster = Cluster::start(3);
    wait_agreed(&cluster);
    let stop = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(stop);
        for http in cluster.all().map(Node::http) {
            scope.spawn(move || {
                for step in (0..=u16::MAX).cycle().take_while(|_| !stop.load(Ordering::Relaxed)) {
                    http.post(instance("churn", 1 + step % 50)).ok();
                    http.delete(instance("churn", 1 + step / 3 % 50)).ok();
                    // An election on a busy machine may fail a write.
                    http.post(format!("/nacos/v1/cs/configs?dataId=churn&group=G&content={step}"));
                }
            });
        }
        never(Duration::from_secs(14), || {
            let alarms = cluster.all().map(Node::log).find(|log| log.contains("differs from the others"));
            alarms.map_or(Ok(()), Err)
        });
    });
    wait_agreed(&cluster);
}

#[test]
fn a_service_that_is_down_is_a_warning() {
    let node = Node::start();
    node.post(format!("{}&healthy=false", instance("stock", 1))).ok();
    let status = wait_status(&node, |status| status["warnings"][0]["code"] == "service-down");
    assert_eq!(
        status["warnings"][0]["what"],
        "the service public/DEFAULT_GROUP/stock is down: no instance works"
    );
    assert_eq!(json!([status["well"], status["agreed"], status["findings"]]), json!([true, true, []]));
    let route = "/nacos/v3/admin/muster/status?scope=cluster&problems=true";
    assert_eq!(OpenApi::of(&node).data("GET", route, &node.get(route))["warnings"], status["warnings"]);
}

#[test]
fn a_wrong_clock_is_reported_until_it_is_corrected() {
    let clocks = [FakeClock::new(), FakeClock::new(), FakeClock::new()];
    let cluster = Cluster::start_with_clocks(&clocks);
    clocks[1].set_offset(3_600);
    let status = wait_status(cluster.node(0), |status| {
        select(&status["findings"], "code", "clock-differs").len() == 1
    });
    let what = select(&status["findings"], "code", "clock-differs")[0]["what"].as_str().unwrap();
    let (member, _) = what.split_once(' ').unwrap();
    let address = &select(&status["members"], "member", member)[0]["status"]["address"];
    assert!(
        *address == format!("127.0.0.1:{}", cluster.ports()[1]) && what.contains("s ahead of"),
        "{status}"
    );
    let offset =
        cluster.node(0).metric(&format!("muster_member_clock_offset_seconds{{address=\"{member}\"}}"));
    assert!((offset - 3_600.0).abs() < 5.0, "{offset}");
    clocks[1].set_offset(0);
    wait_agreed(&cluster);
}

#[test]
fn an_expired_certificate_is_a_problem_and_a_metric() {
    let files = muster_tests::tls::TlsFiles::new();
    files.expire_server();
    let node = Node::with(
        muster_tests::Config::new()
            .set("http.tls", "enabled", "true")
            .text("http.tls", "certificate", &files.path("server.pem"))
            .text("http.tls", "key", &files.path("server.key")),
    );
    let status = wait_status(&node, |status| status["findings"][0]["code"] == "certificate-expired");
    assert!(status["findings"][0]["what"].to_string().contains("http.tls expired at 2020-01-02"), "{status}");
    let expiry = node.metric(r#"muster_certificate_expiry_timestamp_seconds{port="http"}"#);
    assert!((expiry - 1_577_923_200.0).abs() < 0.5, "{expiry}");
}
