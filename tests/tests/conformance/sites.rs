//! Callers fall back to another site, and return. The rules are tested in `core`, and sites that cannot be
//! read in `site_faults`.

use crate::common::{
    LONG_LIVED, TIMER_DEADLINE, deregister, grpc_subscribe, list, listed_hosts, register, service_body,
    wait_listed,
};
use muster_tests::cli::{muster, muster_at};
use muster_tests::grpc::SETUP;
use muster_tests::node::ready_field;
use muster_tests::ports::free_port;
use muster_tests::sites::{status, table, url, wait_for_copies, wait_for_error, wait_until_saved};
use muster_tests::target::{HttpTarget, TcpTarget};
use muster_tests::udp::{JAVA_1_AGENT, Subscriber, hosts};
use muster_tests::wait::ensure;
use muster_tests::webhook::Receiver;
use muster_tests::{Config, Grpc, Node, eventually, requests};
use serde_json::json;
use std::net::UdpSocket;

/// Returns settings with quick checks, and with complete listings from the start.
pub(crate) fn config() -> Config {
    let config = Config::new().text("naming", "restart-hold", "0s").text("health", "timeout", "10s");
    let timers = ["first-delay", "first-spread", "min-interval", "max-interval"];
    timers.into_iter().fold(config, |config, key| config.text("health", key, "100ms"))
}

/// Starts the sites `west` and `east`, which read each other. `west` has the settings `extra`.
fn start_both(extra: &str) -> (Node, Node) {
    let port = free_port();
    let east = Node::with(config().append(&table("west", &[url(port)])));
    let west = config().append(extra).append(&table("east", &[url(east.port())]));
    (Node::with(west.with_port(|| port)), east)
}

fn hook(receiver: &Receiver) -> String {
    format!("[[hook]]\nplugin = 'webhook'\nsettings = {{ url = '{}' }}\n", receiver.url())
}

/// Waits for the first event of a kind, and asserts the end of its summary.
#[track_caller]
fn expect_event(receiver: &Receiver, kind: &str, summary: &str) {
    let event = receiver.wait_for(kind);
    assert!(event["summary"].as_str().is_some_and(|text| text.ends_with(summary)), "{event}");
}

/// Returns the value of the series about the fallback of `pay` to the east.
fn fallback_series(node: &Node, reason: &str) -> f64 {
    let service = r#"namespace="public",group="DEFAULT_GROUP",service="pay""#;
    node.metric(&format!(r#"muster_service_fallback{{{service},site="east",reason="{reason}"}}"#))
}

/// Runs a command, and asserts its exit code and parts of its output, in which words have single spaces.
#[track_caller]
pub(crate) fn expect(node: &Node, command: &str, code: i32, parts: &[&str]) -> String {
    let (actual, output) = muster_at(node, &command.split(' ').collect::<Vec<_>>());
    let words = output.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(actual, Some(code), "{command}: {output}");
    assert!(parts.iter().all(|part| words.contains(part)), "{command}: {parts:?} in\n{output}");
    words
}

pub(crate) fn settings_file(node: &Node) -> String {
    node.directory().join("muster.toml").to_string_lossy().into_owned()
}

/// Runs `muster reload` with new settings, and returns its exit code and output.
#[track_caller]
pub(crate) fn reload(node: &mut Node, config: Config) -> (Option<i32>, String) {
    node.write_settings(config);
    muster(&["reload", &node.id().to_string(), "--config", &settings_file(node)])
}

/// Registers a target in the service `pay`, and waits until it has passed an HTTP check.
pub(crate) fn register_checked(node: &Node, target: &HttpTarget) {
    requests::register(node, "pay", "127.0.0.1", target.port, LONG_LIVED);
    expect(node, "check bind HTTP path=/ --service pay --rise 1 --fall 1", 0, &[]);
    // `instance wait` would take as long as the timeout of a probe.
    let before = target.requests().len();
    eventually(TIMER_DEADLINE, || ensure(target.requests().len() >= before + 3, || "too few probes".into()));
}

#[track_caller]
pub(crate) fn wait_until_down(node: &Node) {
    eventually(TIMER_DEADLINE, || {
        let down = node.metric("muster_services_down");
        ensure(down == 1.0, || format!("{down} services are down"))
    });
}

/// Returns the address in the only answer for `pay.nacos`.
fn resolve_pay(node: &Node) -> Vec<u8> {
    let socket = UdpSocket::bind("127.0.0.1:0").expect("bound");
    socket.set_read_timeout(Some(TIMER_DEADLINE)).expect("set");
    let query = b"\0\x01\0\0\0\x01\0\0\0\0\0\0\x03pay\x05nacos\0\0\x01\0\x01";
    socket.send_to(query, ready_field(&node.log(), "dns").expect("an address")).expect("sent");
    let mut response = [0; 512];
    let length = socket.recv(&mut response).expect("a response");
    assert_eq!(response[6..12], [0, 1, 0, 0, 0, 0], "{:?}", &response[..length]);
    response[length - 4..length].to_vec()
}

#[test]
fn subscribers_fall_back_and_return_and_each_site_spares_its_own_when_both_fail() {
    let receiver = Receiver::start();
    let (west, east) = start_both(&hook(&receiver));
    let [here, there] = [200, 200].map(HttpTarget::open);
    let [own, copy] = [&here, &there].map(|target| format!("127.0.0.1:{}", target.port));
    register_checked(&west, &here);
    register_checked(&east, &there);
    wait_for_copies(&west, "east", 1);
    let grpc = Grpc::connect(west.grpc()).set_up(SETUP);
    assert_eq!(grpc_subscribe(&grpc, "pay"), [format!("{own}=true")]);
    let udp = Subscriber::subscribe(&west, "pay", JAVA_1_AGENT, "");
    let moves_to = |address: &str, cause: &dyn Fn()| {
        let expected = format!("{address}=true");
        grpc.clear_received();
        udp.renew(&west, "pay", JAVA_1_AGENT, "");
        cause();
        grpc.wait_push(TIMER_DEADLINE, "pay", &[&expected]);
        udp.wait_for(TIMER_DEADLINE, |packet| packet.hosts() == [&*expected]);
        assert_eq!(listed_hosts(&west, "pay"), [expected]);
    };
    expect(&west, "instance list pay", 0, &[&format!("{copy} DEFAULT east no")]);
    expect(&west, "site list", 0, &["No service that you may read falls back"]);
    assert_eq!(west.metric("muster_services_falling_back"), 0.0);
    // A copy is no replacement for the last instance.
    expect(&west, &format!("instance drain {own}"), 1, &["no healthy instance left"]);
    assert_eq!(listed_hosts(&west, "pay"), [format!("{own}=true")]);

    moves_to(&copy, &|| here.set_status(503));
    wait_until_down(&west);
    assert_eq!(west.metric("muster_services_falling_back"), 1.0);
    assert_eq!(fallback_series(&west, "failure"), 1.0);
    expect_event(&receiver, "service.fallback", "falls back: its calls go to east");
    assert_eq!(west.metric("muster_site_copies{site=\"east\"}"), 1.0);
    assert!(west.metric("muster_site_age_seconds{site=\"east\"}") < 60.0);
    expect(&west, "instance list pay", 0, &[&own, &format!("{copy} DEFAULT east yes")]);
    expect(&west, "service list", 0, &["CALLS GO TO", "down east"]);
    expect(&west, "service show pay", 0, &[&format!("{copy} DEFAULT east yes")]);
    expect(&west, "site list", 0, &["public/DEFAULT_GROUP/pay is down here; its calls go to east"]);
    expect(&west, "explain subscriber pay 127.0.0.1", 0, &["the copies from east", &copy]);
    expect(&west, &format!("explain instance pay {own} -o json"), 0, &[r#""leftOutBy": "sites""#]);
    expect(&west, "status", 0, &["is down: no instance works; its calls go to east"]);
    expect(&west, "incidents", 0, &["those of public/DEFAULT_GROUP/pay go to east"]);
    let catalog = "v1/ns/catalog/instances?serviceName=pay&clusterName=DEFAULT&pageNo=1&pageSize=9";
    // A link to Nacos reads the registrations.
    let link = "v3/admin/muster/registrations";
    for path in [catalog, "v3/admin/ns/instance/list?serviceName=pay", "prometheus", link] {
        let reply = west.get(format!("/nacos/{path}"));
        reply.has(200, &here.port.to_string());
        let has_copy = [',', '"'].iter().any(|end| reply.body.contains(&format!(":{}{end}", there.port)));
        assert!(!has_copy, "{path}: {}", reply.body);
    }

    moves_to(&own, &|| there.set_status(503));
    expect_event(&receiver, "service.fallback-ended", "and no instance works here");
    assert_eq!(listed_hosts(&east, "pay"), [format!("{copy}=true")]);
    moves_to(&copy, &|| there.set_status(200));
    moves_to(&own, &|| here.set_status(200));
    let moved = ["falls back: its calls go to east"];
    moves_to(&copy, &|| drop(expect(&west, &format!("instance disable pay {own}"), 0, &moved)));
    moves_to(&own, &|| drop(expect(&west, &format!("instance enable pay {own}"), 0, &[])));
    moves_to(&copy, &|| drop(expect(&west, &format!("instance deregister pay {own}"), 0, &moved)));
}

#[test]
fn evacuation_moves_the_calls_until_its_undo_and_never_lists_nothing() {
    let receiver = Receiver::start();
    let (mut west, east) = start_both(&hook(&receiver));
    let [own, copy] = ["127.0.2.1:8080=true", "127.0.1.1:8080=true"];
    register(&west, "pay", "127.0.2.1", LONG_LIVED);
    register(&west, "pay-ledger", "127.0.2.2", LONG_LIVED);
    register(&east, "pay", "127.0.1.1", LONG_LIVED);
    wait_for_copies(&west, "east", 1);
    let gap = "public/DEFAULT_GROUP/pay-ledger: 1 instance here, nowhere to go";
    expect(&west, "site evacuate --service pay*", 1, &[gap, "nothing was evacuated"]);
    let evacuate = "site evacuate --service pay* --service !pay-ledger";
    expect(&west, &format!("{evacuate} --dry-run"), 0, &["Would evacuate", "1 service go to east"]);
    let grpc = Grpc::connect(west.grpc()).set_up(SETUP);
    assert_eq!(grpc_subscribe(&grpc, "pay"), [own]);

    expect(&west, evacuate, 0, &["the calls of 1 service go to east", "--undo"]);
    assert_eq!(listed_hosts(&west, "pay"), [copy]);
    grpc.wait_push(TIMER_DEADLINE, "pay", &[copy]);
    assert_eq!(listed_hosts(&west, "pay-ledger"), ["127.0.2.2:8080=true"]);
    expect_event(&receiver, "service.fallback", "is evacuated: its calls go to east");
    assert_eq!(fallback_series(&west, "evacuation"), 1.0);
    let scope = "namespace=public service=pay*,!pay-ledger";
    expect(&west, "status", 0, &[&format!("{scope} is evacuated since")]);
    expect(&west, "site list", 0, &["pay is evacuated here; its calls go to east", scope]);
    expect(&west, "instance drain 127.0.2.1", 0, &["its calls go to east"]);
    expect(&west, "instance drain 127.0.2.1 --undo", 0, &[]);

    // Two sites that evacuate at once keep their own callers.
    expect(&east, "site evacuate --service pay --force", 0, &[]);
    wait_listed(&west, "pay", TIMER_DEADLINE, &[own]);
    wait_listed(&east, "pay", TIMER_DEADLINE, &[copy]);
    expect(&east, "site evacuate --service pay --undo", 0, &[]);
    wait_listed(&west, "pay", TIMER_DEADLINE, &[copy]);

    // The end has the same guard.
    let undo = format!("{evacuate} --undo");
    expect(&west, &format!("{undo} --dry-run"), 0, &["Would end the evacuation"]);
    register(&east, "pay", "127.0.1.2", LONG_LIVED);
    let both = [copy, "127.0.1.2:8080=true"];
    wait_listed(&west, "pay", TIMER_DEADLINE, &both);
    expect(&west, &format!("{undo} --dry-run"), 1, &["pay: 1 instance here, 2 there", "--force"]);
    expect(&west, &undo, 1, &["the evacuation lasts", "has 1 instance here, and 2 elsewhere"]);
    expect(&west, "instance deregister pay 127.0.2.1:8080", 0, &[]);
    expect(&west, &undo, 1, &["has 0 instances here, and 2 elsewhere"]);
    register(&west, "pay", "127.0.2.1", LONG_LIVED);
    assert_eq!(listed_hosts(&west, "pay"), both);

    grpc.clear_received();
    expect(&west, &format!("{undo} --force"), 0, &["Ended the evacuation"]);
    expect(&east, "instance deregister pay 127.0.1.2:8080", 0, &[]);
    wait_for_copies(&west, "east", 1);
    assert_eq!(listed_hosts(&west, "pay"), [own]);
    grpc.wait_push(TIMER_DEADLINE, "pay", &[own]);
    expect_event(&receiver, "service.fallback-ended", "its calls have returned to this site");
    assert!(!expect(&west, "status", 0, &[]).contains("evacuated"));

    expect(&west, evacuate, 0, &[]);
    west.kill();
    west.start_again();
    wait_for_copies(&west, "east", 1);
    register(&west, "pay", "127.0.2.3", LONG_LIVED);
    assert_eq!(listed_hosts(&west, "pay"), [copy]);
}

#[test]
fn evacuation_is_refused_if_the_other_site_lacks_a_protocol_or_a_version_that_a_filter_selects() {
    let (west, east) = start_both("");
    let add = |node: &Node, service: &str, ip: &str, metadata: &str| {
        let timers = "preserved.heart.beat.timeout=600000,preserved.ip.delete.timeout=600000";
        let instance = format!("serviceName={service}&ip={ip}&port=80&metadata={metadata}");
        node.post(format!("/nacos/v1/ns/instance?{instance},{timers}")).ok();
    };
    for (service, key, [first, second]) in
        [("rpc", "protocol", ["dubbo", "tri"]), ("pay", "version", ["1", "2"])]
    {
        add(&west, service, "127.0.2.1", &format!("{key}={first}"));
        add(&west, service, "127.0.2.2", &format!("{key}={second}"));
        add(&east, service, "127.0.1.1", &format!("{key}={first}"));
        add(&east, service, "127.0.1.2", &format!("{key}={first}"));
    }
    wait_for_copies(&west, "east", 4);
    expect(&west, "site evacuate --service rpc", 1, &["rpc, protocol=tri: 1 instance here, nowhere to go"]);
    expect(&west, "site evacuate --service pay --dry-run", 0, &["go to east"]);
    expect(&west, "plugin bind version-match --service pay", 0, &[]);
    expect(&west, "site evacuate --service pay", 1, &["pay, version=2: 1 instance here, nowhere to go"]);
}

#[test]
fn names_that_differ_at_a_site_are_reported_and_can_be_mapped() {
    let east = Node::with(config());
    let site = |keys: &str| {
        let urls = [url(east.port())];
        let service = "service = ['pay*', 'mail', '!pay-ledger']";
        config().append(&format!("[[site]]\nname = 'east'\nurls = {urls:?}\n{service}\n{keys}\n"))
    };
    let mut west = Node::with(site("namespace = 'e1'"));
    for (service, ip) in [("pay", "127.0.1.1"), ("pay-ledger", "127.0.1.2"), ("mail", "127.0.1.3")] {
        register(&east, service, ip, &format!("&namespaceId=e1&clusterName=SH{LONG_LIVED}"));
    }
    register(&west, "pay", "127.0.2.1", &format!("&clusterName=HZ{LONG_LIVED}"));
    assert_eq!(wait_for_copies(&west, "east", 2)["skipped"], 0);
    let test = format!("site test east --config {}", settings_file(&west));
    let mistake = ["public/DEFAULT_GROUP/pay: the site has it in the namespace e1"];
    expect(&west, &test, 1, &mistake);
    expect(&west, "status", 0, &mistake);
    assert!(!expect(&west, "site list", 0, &mistake).contains("calls go to"));

    let namespaces = "namespace = 'public'\nremote-namespace = 'e1'";
    assert_eq!(reload(&mut west, site(namespaces)).0, Some(0));
    wait_listed(&west, "mail", TIMER_DEADLINE, &["127.0.1.3:8080=true"]);
    let lack = ["subscribers to the service cluster HZ get no copy"];
    expect(&west, "site list", 0, &lack);
    expect(&west, "instance disable pay 127.0.2.1:8080", 0, &lack);

    assert_eq!(reload(&mut west, site(&format!("{namespaces}\nclusters = {{ SH = 'HZ' }}"))).0, Some(0));
    eventually(TIMER_DEADLINE, || {
        let hosts = hosts(&list(&west, "pay", "&clusters=HZ"));
        ensure(hosts == ["127.0.1.1:8080=true"], || format!("{hosts:?}"))
    });
    assert!(!expect(&west, "site list", 0, &["its calls go to east"]).contains("cannot fall back"));
    register(&west, "cart", "127.0.1.1", LONG_LIVED);
    expect(&west, &test, 1, &["has the address of an instance of public/DEFAULT_GROUP/cart"]);
}

#[test]
fn service_of_another_site_is_found_and_cannot_be_changed_or_passed_on() {
    let receiver = Receiver::start();
    let (west, east) = start_both(&format!("[dns]\nbind = \"127.0.0.1:0\"\n{}", hook(&receiver)));
    let target = TcpTarget::listen("127.0.0.9:0".parse().unwrap());
    let copy = format!("127.0.0.9:{}", target.port);
    let extra = format!("&clusterName=a&weight=3{LONG_LIVED}%2Cversion%3D2");
    requests::register_persistent(&east, "db", target.port, true);
    requests::register(&east, "pay", "127.0.0.9", target.port, &extra);
    wait_for_copies(&west, "east", 1);

    let host = list(&west, "pay", "")["hosts"][0].clone();
    assert_eq!(
        [&host["clusterName"], &host["weight"], &host["metadata"]["version"]],
        [&json!("a"), &json!(3.0), &json!("2")]
    );
    assert_eq!(hosts(&list(&west, "pay", "&clusters=b")), [""; 0]);
    assert_eq!(resolve_pay(&west), [127, 0, 0, 9]);
    assert_eq!(west.get("/nacos/v1/ns/service/list?pageNo=1&pageSize=9").json()["doms"], json!(["pay"]));
    let grpc = Grpc::connect(west.grpc()).set_up(SETUP);
    let services = grpc.call("ServiceListRequest", &service_body("", r#","pageNo":1,"pageSize":9"#));
    assert_eq!(services.ok("ServiceListResponse")["serviceNames"], json!(["pay"]));
    assert_eq!(grpc_subscribe(&grpc, "pay"), [format!("{copy}=true")]);
    expect(&west, "service list", 0, &["pay 0 0 0 idle east"]);
    assert_eq!(fallback_series(&west, "absent"), 1.0);
    expect(&west, "service show pay", 1, &["has no instances here; its calls go to east"]);
    expect(&west, "service retire pay", 1, &["pay"]);
    expect(&west, "instance list pay", 0, &[&format!("{copy} a east yes 3")]);
    assert_eq!(west.get("/nacos/v3/admin/muster/overview").data()["problems"], json!([]));
    assert_eq!(west.get("/nacos/prometheus").json(), json!([]));

    let refusal = format!("{copy} is a copy from the site east");
    for command in
        ["instance drain", "instance disable pay", "instance deregister pay", "explain instance pay"]
    {
        expect(&west, &format!("{command} {copy}"), 1, &[&refusal]);
    }
    let instance = format!("ns/instance?serviceName=pay&clusterName=a&ip=127.0.0.9&port={}", target.port);
    for api in ["v1", "v2", "v3/admin"] {
        west.put(format!("/nacos/{api}/{instance}&enabled=false")).has(400, &refusal);
        west.delete(format!("/nacos/{api}/{instance}")).has(400, &refusal);
    }
    assert_eq!(listed_hosts(&west, "pay"), [format!("{copy}=true")]);

    let test = format!("site test east --config {}", settings_file(&west));
    let found = ["1 instance of 1 service", "fall back at once: - public/DEFAULT_GROUP/pay", "accepted"];
    expect(&west, &test, 0, &found);
    target.close();
    expect(&west, &test, 1, &[&format!("{copy}: Connection refused"), "check the routes"]);
    expect(&west, &test.replace("east", "north"), 2, &["they have east"]);

    // Had `east` got its own instance back, it would keep it alive here.
    let serving = west.get("/nacos/v3/admin/muster/serving?namespace=*&service=*").data();
    assert_eq!(serving["services"], json!([]));
    grpc.clear_received();
    east.delete(format!("/nacos/v1/{instance}")).ok();
    grpc.wait_push(TIMER_DEADLINE, "pay", &[]);
    assert_eq!(west.get("/nacos/v1/ns/service/list?pageNo=1&pageSize=9").json()["doms"], json!([]));
    expect(&west, "status", 0, &["finds no working instance in the scope of the site east"]);
    expect(&west, &test, 1, &["no instance works there"]);

    expect_event(&receiver, "service.down", "has lost its last copy");
    expect(&west, "status", 0, &["public/DEFAULT_GROUP/pay is down"]);
    assert!(west.get("/metrics").body.contains("muster_service_down{"));
    requests::register(&east, "pay", "127.0.0.9", 80, LONG_LIVED);
    expect_event(&receiver, "service.up", "its calls go to east");
    assert!(!expect(&west, "status", 0, &[]).contains("is down"));
    assert_eq!(receiver.events().len(), 2, "{:?}", receiver.events());
}

#[test]
fn instance_that_never_passed_keeps_the_callers_until_it_is_disabled() {
    let (west, east) = start_both("");
    let [here, there] = [503, 200].map(HttpTarget::open);
    let own = format!("127.0.0.1:{}", here.port);
    requests::register(&west, "pay", "127.0.0.1", here.port, LONG_LIVED);
    register_checked(&east, &there);
    wait_for_copies(&west, "east", 1);
    expect(&west, "check bind HTTP path=/ --service pay --fall 1 --force", 0, &[]);
    eventually(TIMER_DEADLINE, || {
        let output = expect(&west, "instance list pay", 0, &[]);
        ensure(output.contains("callers stay here"), || output)
    });
    assert_eq!(listed_hosts(&west, "pay"), [format!("{own}=true")]);

    expect(&west, &format!("instance disable pay {own}"), 0, &[]);
    assert!(!expect(&west, "instance list pay", 0, &["east yes"]).contains("callers stay here"));
}

#[test]
fn filter_selects_from_the_copies_but_causes_no_fallback() {
    let filter = "[[filter]]\nplugin = \"version-match\"\ntimeout = \"5s\"\n\
        [[subscriber]]\ncidr = \"127.0.0.0/8\"\nlabels = { version = \"2\" }\n";
    let (west, east) = start_both(filter);
    let version = |number: u8| format!("{LONG_LIVED}%2Cversion%3D{number}");
    register(&east, "pay", "127.0.1.1", &version(1));
    register(&east, "pay", "127.0.1.2", &version(2));
    wait_listed(&west, "pay", TIMER_DEADLINE, &["127.0.1.2:8080=true"]);
    register(&west, "pay", "127.0.2.1", &version(1));
    register(&west, "pay", "127.0.2.2", &version(2));
    assert_eq!(listed_hosts(&west, "pay"), ["127.0.2.2:8080=true"]);
    deregister(&west, "pay", "127.0.2.2", "");
    assert_eq!(listed_hosts(&west, "pay"), ["127.0.2.1:8080=true"]);
}

#[test]
fn reload_adds_changes_and_removes_a_site() {
    let east = Node::with(config());
    let mut west = Node::with(config());
    register(&east, "pay", "127.0.1.1", LONG_LIVED);
    register(&east, "mail", "127.0.1.2", LONG_LIVED);
    register(&west, "web", "127.0.2.1", LONG_LIVED);
    expect(&west, "site list", 0, &["has no [[site]]"]);
    assert!(!west.data().join("sites").exists());

    let all = table("east", &[url(east.port())]);
    west.write_settings(config().append(&all).append(&table("home", &[url(west.port())])));
    west.signal("HUP");
    wait_for_copies(&west, "east", 2);
    assert_eq!(wait_for_error(&west, "home", "it is this cluster")["copies"], 0);
    expect(&west, "status", 0, &["cannot read the site home", "it is this cluster"]);
    expect(&west, &format!("site test home --config {}", settings_file(&west)), 1, &["it is this cluster"]);

    let (code, output) = reload(&mut west, config().append(&format!("{all}tls-ca = \"missing.pem\"\n")));
    assert!(code == Some(1) && output.contains("site east: tls-ca"), "{output}");
    assert_eq!(status(&west, "home")["name"], "home");

    assert_eq!(reload(&mut west, config().append(&all.replace("\"*\"", "\"pay*\""))).0, Some(0));
    wait_for_copies(&west, "east", 1);
    assert_eq!(listed_hosts(&west, "mail"), [""; 0]);
    assert_eq!(status(&west, "home"), json!(null));

    wait_until_saved(&west, "east", "127.0.1.1");
    assert_eq!(reload(&mut west, config()).0, Some(0));
    wait_listed(&west, "pay", TIMER_DEADLINE, &[]);
    let file = west.data().join("sites/east.json");
    eventually(TIMER_DEADLINE, || ensure(!file.exists(), || "the file is left".into()));
    assert!(!west.get("/metrics").body.contains("site=\"east\""));

    assert_eq!(reload(&mut west, config().append(&all)).0, Some(0));
    wait_for_copies(&west, "east", 2);
}
