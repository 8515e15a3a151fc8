//! Every view of every member shows the same state for a service.
//!
//! The cases that take minutes or hours are in `muster-core`, in virtual time.

use muster_tests::cli::muster_at;
use muster_tests::grpc::SETUP;
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::requests::register;
use muster_tests::target::HttpTarget;
use muster_tests::wait::{Stopwatch, ensure};
use muster_tests::webhook::Receiver;
use muster_tests::{Cluster, Config, Grpc, Node, eventually};
use serde_json::{Value, json};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);
const CHECK: &str = r#"
[health.checks.status]
type = "SCRIPT"
[health.checks.status.settings]
script = '''
switch http_get("/").status {
    200 => passed(),
    201 => { fact("role", "primary"); passed() }
    202 => { fact("role", "replica"); failed("not the primary") }
    401 => inconclusive("login refused"),
    _ => failed("no database"),
}'''
[[health.rule]]
service = "db-*"
check = "status"
"#;

#[derive(Clone, Copy)]
struct Case {
    service: &'static str,
    /// An idle service may also be absent.
    state: &'static str,
    /// Whether it counts for the critical alert.
    has_failed: bool,
    /// The number of `service.down` events.
    events: usize,
}

const fn case(service: &'static str, state: &'static str, has_failed: bool, events: usize) -> Case {
    Case { service, state, has_failed, events }
}

const CASES: [Case; 16] = [
    case("crashed", "down", true, 1),
    case("stopped-while-subscribed", "down", false, 1),
    case("finished-job", "idle", false, 1),
    case("scaled-to-zero", "idle", false, 1),
    case("retired-job", "idle", false, 1),
    case("never-registered", "idle", false, 0),
    case("deleted-after-crash", "idle", false, 1),
    case("app-broken-release", "down", true, 1),
    case("app-failed-then-stopped", "down", true, 1),
    case("app-stopped-then-starting", "starting", false, 1),
    case("app-cold-start", "starting", false, 0),
    case("app-rolling", "working", false, 0),
    case("db-weightless", "down", true, 1),
    case("db-replicated", "working", false, 0),
    case("db-without-primary", "down", true, 1),
    case("db-blind", "unknown", false, 0),
];

/// The views of one member.
struct Views {
    list: Value,
    overview: Value,
    status: String,
    incidents: String,
    metrics: String,
}

impl Views {
    fn of(node: &Node) -> Result<Self, String> {
        let (_, output) = muster_at(node, &["service", "list", "-o", "json"]);
        // A member without a leader also prints a warning.
        let list: String = output.lines().filter(|line| !line.starts_with("muster: warning: ")).collect();
        Ok(Self {
            list: serde_json::from_str(&list).map_err(|_| output)?,
            overview: node.get("/nacos/v3/admin/muster/overview").data(),
            status: muster_at(node, &["status"]).1,
            incidents: muster_at(node, &["incidents"]).1,
            metrics: node.get("/metrics").body,
        })
    }

    /// Returns the views that disagree with `case`.
    fn disagreements(&self, node: &Node, Case { service, state, .. }: Case) -> Vec<String> {
        let name = format!("public/DEFAULT_GROUP/{service}");
        let listed = self.list.as_array().into_iter().flatten().find(|one| one["name"] == service);
        let page = node.get(format!("/nacos/v3/admin/muster/services/detail?serviceName={service}"));
        let page = if page.status == 404 { json!("idle") } else { page.data()["service"]["state"].clone() };
        let problems = self.overview["problems"].as_array().into_iter().flatten();
        let problems: Vec<_> = problems.filter(|one| one["service"]["serviceName"] == service).collect();
        let incidents = self.overview["incidents"].as_array().into_iter().flatten();
        let mut affected = incidents.flat_map(|one| one["services"].as_array().into_iter().flatten());
        let in_incident = affected.find(|one| one["serviceName"] == service);
        let is_down = state == "down";
        let says_down = |text: &str| text.contains(&format!("{name} is down"));
        let series = self.metrics.lines().filter(|line| line.starts_with("muster_service_down{"));
        let has_series = series.clone().any(|line| line.contains(&format!("\"{service}\"")));
        let results = [
            ("service list", listed.map_or(state == "idle", |one| one["state"] == state)),
            ("page", page == state),
            ("overview", problems.iter().any(|one| one["code"] == "service-down") == is_down),
            ("problems", problems.is_empty() || !["working", "starting"].contains(&state)),
            ("incident", in_incident.is_none_or(|one| is_down && one["state"] == state)),
            ("status", says_down(&self.status) == is_down),
            ("incidents", (says_down(&self.incidents) || in_incident.is_some()) == is_down),
            ("metrics", has_series == is_down),
        ];
        let wrong = results.into_iter().filter(|(_, agrees)| !agrees);
        wrong.map(|(view, _)| format!("{service} is not {state} in {view}")).collect()
    }
}

#[track_caller]
fn wait_for_agreement(cluster: &Cluster, cases: &[Case]) {
    let down = cases.iter().filter(|case| case.state == "down").count();
    let failed = format!("\nmuster_services_down {}\n", cases.iter().filter(|case| case.has_failed).count());
    for node in cluster.running().map(|index| cluster.node(index)) {
        eventually(DEADLINE, || {
            let views = Views::of(node)?;
            let wrong: Vec<_> = cases.iter().flat_map(|case| views.disagreements(node, *case)).collect();
            ensure(wrong.is_empty(), || {
                format!("{}\n{}\n{}", wrong.join("\n"), views.list, views.incidents)
            })?;
            ensure(views.overview["services"]["down"] == down, || views.overview["services"].to_string())?;
            ensure((0..down).all(|row| views.list[row]["state"] == "down"), || views.list.to_string())?;
            ensure(views.metrics.contains(&failed), || format!("the metrics lack {failed}"))
        });
    }
}

struct Provider {
    client: Grpc,
    request: Value,
}

impl Provider {
    fn start(node: &Node, namespace: &str, service: &str, port: u16) -> Self {
        let request = json!({
            "namespace": namespace, "groupName": "DEFAULT_GROUP", "serviceName": service,
            "type": "registerInstance", "instance": {"ip": "127.0.0.1", "port": port},
        });
        let client = Grpc::connect(node.grpc()).set_up(SETUP);
        client.call("InstanceRequest", &request.to_string()).ok("InstanceResponse");
        Self { client, request }
    }

    fn stop(mut self) {
        self.request["type"] = "deregisterInstance".into();
        self.client.call("InstanceRequest", &self.request.to_string()).ok("InstanceResponse");
    }

    fn crash(self) {
        self.client.end_stream();
    }
}

#[track_caller]
fn cli(node: &Node, arguments: &str) -> String {
    let (code, output) = muster_at(node, &arguments.split(' ').collect::<Vec<_>>());
    assert_eq!(code, Some(0), "{arguments}: {output}");
    output
}

/// Waits until no member lists the service to Nacos's clients.
fn wait_for_cleanup(cluster: &Cluster, service: &str) {
    eventually(DEADLINE, || {
        let exists =
            |node: &Node| node.get(format!("/nacos/v1/ns/service?serviceName={service}")).status == 200;
        ensure(!cluster.all().any(exists), || format!("{service} still exists"))
    });
}

/// Waits until the observer of each member has seen this many instances of the service as healthy.
fn wait_observed(cluster: &Cluster, query: &str, count: usize) {
    eventually(DEADLINE, || {
        cluster.all().try_for_each(|node| {
            let history = node.get(format!("/nacos/v3/admin/muster/history/instances?{query}")).data();
            let items = history["instances"].as_array().into_iter().flatten();
            let healthy = items.filter(|one| one["strip"]["state"] == "healthy").count();
            ensure(healthy == count, || format!("{query}: {history}"))
        })
    });
}

fn settings(config: Config, receiver: &Receiver) -> Config {
    let timers = ["first-delay", "first-spread", "min-interval", "max-interval"];
    let config = timers.into_iter().fold(config, |config, key| config.text("health", key, "500ms"));
    let hook = format!("[[hook]]\nplugin = \"webhook\"\nsettings = {{ url = \"{}\" }}\n", receiver.url());
    config
        .text("health", "timeout", "10s")
        .text("naming", "empty-service-interval", "1s")
        .text("naming", "empty-service-expiry", "2s")
        .append(CHECK)
        .append(&hook)
}

#[test]
fn every_view_of_every_member_shows_the_same_state() {
    let receiver = Receiver::start();
    let mut cluster = Cluster::start_with(3, |config| settings(config, &receiver));
    wait_all_up(&cluster);
    wait_for_leader(&cluster, 3);
    let node = cluster.node(0);
    cli(node, "check bind --service app-* HTTP --readiness --timeout 10s --force");
    cli(node, "namespace create preview");
    let [old, new, broken, failing, primary, former_primary, replica, blind] =
        [200, 200, 503, 200, 201, 201, 202, 401].map(HttpTarget::open);
    for (service, target, weight) in [
        ("db-blind", &blind, 1),
        ("db-weightless", &old, 0),
        ("db-weightless", &failing, 1),
        ("db-replicated", &primary, 1),
        ("db-replicated", &replica, 1),
        ("db-without-primary", &former_primary, 1),
        ("db-without-primary", &replica, 1),
    ] {
        register(node, service, "127.0.0.1", target.port, &format!("&ephemeral=false&weight={weight}"));
    }
    let start = |service| Provider::start(node, "public", service, old.port);
    let ending = [
        "crashed",
        "stopped-while-subscribed",
        "finished-job",
        "scaled-to-zero",
        "retired-job",
        "deleted-after-crash",
    ];
    let [crashed, stopped, job, scaled, retired, deleted] = ending.map(start);
    let [replaced, rolled, restarted] =
        ["app-broken-release", "app-rolling", "app-stopped-then-starting"].map(start);
    let sick = Provider::start(node, "public", "app-failed-then-stopped", failing.port);
    // Nobody has created the second namespace.
    let [preview, pull_request] =
        ["preview", "pr-123"].map(|id| Provider::start(node, id, "crashed", old.port));
    let consumer = Grpc::connect(node.grpc()).set_up(SETUP);
    for service in ["stopped-while-subscribed", "scaled-to-zero", "never-registered", "app-cold-start"] {
        consumer.subscribe(service, "");
    }
    let wait = |service: &str, target: &HttpTarget| {
        cli(node, &format!("instance wait {service} 127.0.0.1:{}", target.port));
    };
    let _cold = Provider::start(node, "public", "app-cold-start", broken.port);
    let _rolling = Provider::start(node, "public", "app-rolling", new.port);
    wait("app-rolling", &new);
    wait("app-failed-then-stopped", &failing);
    wait("app-broken-release", &old);
    wait("app-stopped-then-starting", &old);
    failing.set_status(500);
    wait_observed(&cluster, "serviceName=app-failed-then-stopped", 0);
    let failed_at = Stopwatch::start();
    let _broken = Provider::start(node, "public", "app-broken-release", broken.port);
    eventually(DEADLINE, || {
        cluster.all().try_for_each(|node| {
            let page = node.get("/nacos/v3/admin/muster/services/detail?serviceName=app-broken-release").body;
            ensure(page.contains("status 503"), || page)
        })
    });
    ending.iter().for_each(|service| wait_observed(&cluster, &format!("serviceName={service}"), 1));

    [crashed, preview, pull_request, retired, deleted].into_iter().for_each(Provider::crash);
    [stopped, job, scaled, replaced, rolled, restarted].into_iter().for_each(Provider::stop);
    wait_observed(&cluster, "serviceName=app-stopped-then-starting", 0);
    former_primary.set_status(500);
    ending.iter().for_each(|service| wait_for_cleanup(&cluster, service));
    cli(node, "namespace delete preview --force");
    eventually(DEADLINE, || {
        let metrics = node.get("/metrics").body;
        ensure(metrics.contains("muster_namespace_services_down{namespace=\"pr-123\"} 1\n"), || metrics)
    });
    cli(cluster.node(1), "namespace delete pr-123");
    cli(cluster.node(2), "service delete deleted-after-crash");
    // The rule under test is this duration.
    failed_at.sleep_until(Duration::from_secs(11));
    sick.stop();
    let _starting = Provider::start(node, "public", "app-stopped-then-starting", broken.port);
    eventually(DEADLINE, || {
        let text = cli(cluster.node(1), "incidents");
        ensure(text.contains("muster service retire -n public scaled-to-zero"), || text)
    });
    cli(cluster.node(1), "service retire scaled-to-zero --keep");
    cli(cluster.node(2), "service retire retired-job");
    let (code, text) = muster_at(node, &["service", "show", "crashed"]);
    assert!(code == Some(1) && text.contains("crashed is down: it has no instances"), "{text}");
    wait_for_agreement(&cluster, &CASES);
    eventually(DEADLINE, || {
        let events = receiver.events();
        CASES.iter().try_for_each(|case| {
            let is_about = |event: &&Value| {
                event["fields"]["namespaceId"] == "public" && event["fields"]["serviceName"] == case.service
            };
            let count =
                events.iter().filter(is_about).filter(|event| event["kind"] == "service.down").count();
            ensure(count == case.events, || format!("{count} events for {}: {events:?}", case.service))
        })
    });
    let messages = json!(receiver.events()).to_string();
    for expected in [
        "finished-job (public/DEFAULT_GROUP) was stopped\"",
        "app-broken-release (public/DEFAULT_GROUP) has no healthy instance left: status 503; 0 of 1 healthy",
    ] {
        assert!(messages.contains(expected), "{expected}: {messages}");
    }
    let scaled = start("scaled-to-zero");
    wait_observed(&cluster, "serviceName=scaled-to-zero", 1);
    scaled.stop();

    // A member that has started since learns of the removed services, and a lost quorum changes nothing.
    cluster.kill(1);
    cluster.revive(1);
    wait_all_up(&cluster);
    wait_for_agreement(&cluster, &CASES);
    [1, 2].into_iter().for_each(|index| cluster.kill(index));
    eventually(DEADLINE, || {
        let output = cli(cluster.node(0), "service list");
        ensure(output.contains("it is not in contact with a leader"), || output)
    });
    wait_for_agreement(&cluster, &CASES);
}
