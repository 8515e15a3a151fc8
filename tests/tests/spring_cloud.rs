//! Spring Cloud Alibaba: a consumer discovers its provider by name through Muster. The applications in
//! `clients/spring-cloud` contain nothing specific to Muster.

use muster_tests::approval::{approve, author_and_approver, propose, with_rule};
use muster_tests::ldap::{Slapd, password};
use muster_tests::login::{UserSession, bootstrap_admin, start_with_auth};
use muster_tests::node::binary;
use muster_tests::ports::free_port;
use muster_tests::process::{Process, build_dir, run};
use muster_tests::udp::hosts;
use muster_tests::wait::ensure;
use muster_tests::{Config, Http, Node, Request, encode, eventually};
use std::net::{SocketAddr, TcpListener};
use std::process::Command;
use std::time::Duration;

/// Timeout from application start to its first request.
const START_TIMEOUT: Duration = Duration::from_secs(180);

/// Timeout for the consumer to be notified of a registry change; takes half a second on an idle machine.
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(20);

/// Timeout for both applications to register again after a node restart; takes about 3 s on an idle machine.
const REREGISTER_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts an application as a client of `node`, on an OS-assigned port.
#[track_caller]
fn start(node: &Node, class: &str, name: &str, configurations: &str) -> Process {
    Process::start(&mut command(node, class, name, configurations), None)
}

#[track_caller]
fn command(node: &Node, class: &str, name: &str, configurations: &str) -> Command {
    let built = build_dir().parent().expect("target/<profile>").join("clients/spring-cloud");
    let (classes, jars) = (built.join("classes"), built.join("dependency"));
    assert!(jars.exists(), "no {}: tests/run installs the clients", jars.display());
    let mut command = Command::new("java");
    command
        .args(["-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"])
        // Keep the SDK's logs and caches out of the user's home directory.
        .arg(format!("-Duser.home={}", built.join("home").display()))
        .arg("-cp")
        .arg(format!("{}:{}/*", classes.display(), jars.display()))
        .arg(class)
        .arg(format!("--spring.application.name={name}"))
        .arg(format!("--spring.cloud.nacos.discovery.server-addr={}", node.addr))
        .args([
            "--spring.cloud.nacos.discovery.ip=127.0.0.1",
            "--server.address=127.0.0.1",
            "--server.port=0",
        ])
        .arg(format!("--spring.cloud.nacos.config.server-addr={}", node.addr))
        .arg(format!("--spring.config.import={configurations}"))
        .arg("--spring.cloud.nacos.config.import-check.enabled=false")
        // The load balancer would cache lists for 35 s, which is meant for registries that do not push.
        .arg("--spring.cloud.loadbalancer.cache.enabled=false");
    command
}

/// `ip:port` of the instances of a service that the node lists.
#[track_caller]
fn listed(node: &Node, service: &str) -> Vec<String> {
    let list = node.get(format!("/nacos/v1/ns/instance/list?serviceName={service}&healthyOnly=true")).json();
    hosts(&list).iter().map(|host| host.trim_end_matches("=true").to_owned()).collect()
}

/// Waits until the application has registered, and returns its address.
#[track_caller]
fn wait_registered(node: &Node, application: &mut Process, service: &str) -> SocketAddr {
    eventually(START_TIMEOUT, || {
        assert!(application.exit_status().is_none(), "{}", application.log.text());
        let listed = listed(node, service);
        let [address] = listed.as_slice() else {
            return Err(format!("{service} at {listed:?}; {}", application.log.text()));
        };
        address.parse().map_err(|error| format!("{address}: {error}"))
    })
}

/// Waits until the consumer returns exactly this response.
#[track_caller]
fn wait_response(consumer: &Http, target: &str, expected: &str) {
    eventually(NOTIFY_TIMEOUT, || {
        let reply = consumer.try_send(&Request::new("GET", target)).map_err(|error| error.to_string())?;
        ensure((reply.status, reply.body.as_str()) == (200, expected), || {
            format!("{target}: {} {}, not {expected}", reply.status, reply.body)
        })
    });
}

#[track_caller]
fn wait_status(consumer: &Http, target: &str, expected: u16) {
    eventually(NOTIFY_TIMEOUT, || {
        let reply = consumer.try_send(&Request::new("GET", target)).map_err(|error| error.to_string())?;
        ensure(reply.status == expected, || format!("{target}: {reply:?}, not {expected}"))
    });
}

/// Waits until the consumer lists the provider and can call it.
#[track_caller]
fn wait_can_call(consumer: &Http, provider: SocketAddr) {
    wait_response(consumer, "/providers/greeting", &format!("[\"{provider}\"]"));
    wait_response(consumer, "/call/greeting", &format!("hello from {}", provider.port()));
}

#[test]
fn consumer_tracks_its_provider_across_node_restart_and_provider_move() {
    let bind = format!("127.0.0.1:{}", free_port());
    // Long enough that last-known instances are only replaced by registration, never expired.
    let config = Config::new().text("http", "bind", &bind).text("naming", "restart-hold", "10m");
    let mut node = Node::with(config);
    let mut caller = start(&node, "muster.consumer.Consumer", "caller", "");
    let mut greeting = start(&node, "muster.provider.Provider", "greeting", "");
    let consumer = Http { addr: wait_registered(&node, &mut caller, "caller") };
    let first = wait_registered(&node, &mut greeting, "greeting");
    wait_can_call(&consumer, first);

    // Both register and subscribe again, and no list lacks the provider meanwhile.
    node.stop();
    node.start_again();
    eventually(REREGISTER_TIMEOUT, || {
        assert_eq!(listed(&node, "greeting"), [first.to_string()]);
        let reply = consumer.try_send(&Request::new("GET", "/providers/greeting"));
        let reply = reply.map_err(|error| error.to_string())?;
        assert!(reply.status != 200 || reply.body == format!("[\"{first}\"]"), "{reply:?}");
        let last_known = node.metric("muster_remembered_instances");
        ensure(last_known < 0.5, || format!("{last_known} last-known instances have not registered again"))
    });
    assert_eq!(wait_registered(&node, &mut caller, "caller"), consumer.addr);
    wait_can_call(&consumer, first);

    // A connection that ends within 10 s of its return would get the reconnect grace.
    muster_tests::wait::pause(Duration::from_millis(10_500));
    greeting.kill();
    wait_response(&consumer, "/providers/greeting", "[]");
    wait_status(&consumer, "/call/greeting", 500);

    // Occupy the port, so that the next provider gets a different one.
    let _taken = TcpListener::bind(first);
    let mut greeting = start(&node, "muster.provider.Provider", "greeting", "");
    let second = wait_registered(&node, &mut greeting, "greeting");
    assert_ne!(first, second);
    wait_can_call(&consumer, second);
}

/// The application starts without an optional configuration, and is notified of changes and of its later
/// creation. Its first value comes from a secret.
#[test]
fn e191_e194_an_application_is_configured_and_refreshed() {
    let node = Node::with(muster_tests::encryption::with_keys(Config::new(), &[1]));
    let publish = |id: &str, text: &str| {
        let form = format!("dataId={id}&group=G&type=yaml&content={}", encode(text));
        node.http().send(&Request::new("POST", "/nacos/v1/cs/configs").form(form)).is(200, "true");
    };
    publish("cipher-db.yaml", "db:\n  password: first\n");
    publish("greeting.yaml", "greeting:\n  text: ${db.password}\n");
    let import = "nacos:cipher-db.yaml?group=G,nacos:greeting.yaml?group=G&refreshEnabled=true,optional:nacos:shared.yaml?group=G&refreshEnabled=true";
    let mut application = start(&node, "muster.provider.Provider", "configured", import);
    let address = wait_registered(&node, &mut application, "configured");
    let application = Http { addr: address };
    wait_response(&application, "/configured", "first, none");
    let checkout = node.directory().join("checkout");
    std::fs::create_dir_all(checkout.join("G")).expect("created");
    std::fs::write(checkout.join("G/greeting.yaml"), "greeting:\n  text: second\n").expect("written");
    let server = format!("http://127.0.0.1:{}", node.port());
    run(Command::new(binary()).args(["config", "apply", "--server", &server]).arg(checkout), START_TIMEOUT);
    wait_response(&application, "/configured", "second, none");
    publish("shared.yaml", "shared:\n  text: for all\n");
    wait_response(&application, "/configured", "second, for all");
}

#[test]
fn an_application_gets_a_proposed_value_only_after_its_approval() {
    let node = Node::with(with_rule(Config::new()));
    bootstrap_admin(&node);
    let (ann, bob) = author_and_approver(&UserSession::admin(&node));
    let propose_text = |text| propose(&ann, "greeting.yaml", &format!("greeting:\n  text: {text}\n"));
    approve(&bob, "greeting.yaml", &propose_text("first")).data();
    let id = propose_text("second");
    let import = "nacos:greeting.yaml?group=G&refreshEnabled=true";
    let mut application = start(&node, "muster.provider.Provider", "approved", import);
    let application = Http { addr: wait_registered(&node, &mut application, "approved") };
    wait_response(&application, "/configured", "first, none");
    approve(&bob, "greeting.yaml", &id).data();
    wait_response(&application, "/configured", "second, none");
}

#[test]
fn an_application_logs_in_with_an_ldap_account() {
    let directory = Slapd::start(&["shop"], &[("applications", &["shop"])]);
    let node = start_with_auth(directory.configure(Config::new()));
    let admin = UserSession::admin(&node);
    admin.grant("applications", "ldap-group:applications", &[("public:*:*", "rw")]);
    let publish = |text: &str| {
        let content = encode(&format!("greeting:\n  text: {text}\n"));
        admin
            .send("POST", &format!("/nacos/v1/cs/configs?dataId=ldap.yaml&group=G&content={content}"))
            .is(200, "true");
    };
    publish("first");
    let mut command =
        command(&node, "muster.provider.Provider", "shop", "nacos:ldap.yaml?group=G&refreshEnabled=true");
    command.arg("--spring.cloud.nacos.username=shop");
    command.arg(format!("--spring.cloud.nacos.password={}", password("shop")));
    let mut application = Process::start(&mut command, None);
    let address = eventually(START_TIMEOUT, || {
        assert!(application.exit_status().is_none(), "{}", application.log.text());
        let listed = hosts(&admin.send("GET", "/nacos/v1/ns/instance/list?serviceName=shop").json());
        let address = listed.first().and_then(|host| host.trim_end_matches("=true").parse().ok());
        address.ok_or_else(|| application.log.text())
    });
    let application = Http { addr: address };
    wait_response(&application, "/configured", "first, none");
    publish("second");
    wait_response(&application, "/configured", "second, none");
}
