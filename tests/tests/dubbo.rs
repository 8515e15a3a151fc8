//! Dubbo 3 with Muster as registry, configuration centre and metadata centre. The applications in
//! `clients/dubbo` contain nothing specific to Muster.

use muster_tests::login::{self, UserSession};
use muster_tests::ports::free_port;
use muster_tests::process::{Process, build_dir};
use muster_tests::secrets::MARKER;
use muster_tests::wait::ensure;
use muster_tests::{Config, Http, Node, Reply, Request, encode, eventually};
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

/// Timeout from application start to its first response; takes 8 s on an idle machine.
const START_TIMEOUT: Duration = Duration::from_secs(180);

/// Timeout for the consumer to act on a change in the node; takes a second on an idle machine.
const NOTIFY_TIMEOUT: Duration = Duration::from_secs(20);

/// Timeout for all applications to register again after a node restart; takes about 3 s on an idle machine.
const REREGISTER_TIMEOUT: Duration = Duration::from_secs(60);

/// The roles in which Dubbo uses a node.
const CENTRES: [&str; 3] = ["registry", "config-center", "metadata-report"];

/// Registration modes. By default providers use both, and a consumer picks whichever it sees first.
const BY_APPLICATION: &str = "application.register-mode=instance";
const BY_INTERFACE: &str = "application.register-mode=interface";

/// The interface that providers export.
const INTERFACE: &str = "muster.Greeting";

/// Starts an application with the node's address and these settings.
#[track_caller]
fn start(node: &Node, class: &str, name: &str, settings: &[String]) -> Process {
    Process::start(java(node, name, settings).arg(class), None)
}

/// Returns the command of [`start`], without the class.
#[track_caller]
fn java(node: &Node, name: &str, settings: &[String]) -> Command {
    let built = build_dir().parent().expect("target/<profile>").join("clients/dubbo");
    let (classes, jars) = (built.join("classes"), built.join("dependency"));
    assert!(jars.exists(), "no {}: tests/run installs the clients", jars.display());
    let mut command = Command::new("java");
    command
        .args(["-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"])
        // Keep caches in the node's directory, so that an earlier run cannot affect this one.
        .arg(format!("-Duser.home={}", node.directory().join(name).display()))
        .arg(format!("-Ddubbo.application.name={name}"))
        .args(CENTRES.map(|centre| format!("-Ddubbo.{centre}.address=nacos://{}", node.addr)))
        // Dubbo rejects 127.0.0.1 as a configured host, but falls back to it if there is no other.
        .args(["-Ddubbo.network.interface.ignored=.*", "-Djdk.net.hosts.file=/dev/null"])
        .args([
            "-Ddubbo.application.qos-enable=false",
            "-Ddubbo.application.metadata-type=remote",
            // The consumer may start before its provider.
            "-Ddubbo.consumer.check=false",
            // Distribute calls evenly from the start.
            "-Ddubbo.consumer.loadbalance=roundrobin",
            "-Ddubbo.provider.warmup=0",
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
            // It keeps looking for another host address and logs every attempt.
            "-Dorg.slf4j.simpleLogger.log.org.apache.dubbo.common.utils.NetUtils=off",
        ])
        .args(settings.iter().map(|setting| format!("-Ddubbo.{setting}")))
        .arg("-cp")
        .arg(format!("{}:{}/*", classes.display(), jars.display()));
    command
}

/// Returns the settings of a provider with this port and registration mode.
fn provider_settings(port: u16, mode: &str) -> [String; 2] {
    [format!("protocol.port={port}"), mode.to_owned()]
}

/// Starts the consumer and returns it with a client for its HTTP endpoint.
#[track_caller]
fn start_consumer(node: &Node, settings: &[String]) -> (Process, Http) {
    let mut process = start(node, "muster.Consumer", "caller", settings);
    let port: u16 = eventually(START_TIMEOUT, || {
        assert!(process.exit_status().is_none(), "{}", process.log.text());
        let line = process.log.line("consumer at ").ok_or_else(|| process.log.text())?;
        line.trim_start_matches("consumer at ").parse().map_err(|error| format!("{line}: {error}"))
    });
    (process, Http { addr: ([127, 0, 0, 1], port).into() })
}

/// Makes the consumer call a provider.
fn call(consumer: &Http) -> Result<Reply, String> {
    consumer.try_send(&Request::new("GET", "/call")).map_err(|error| error.to_string())
}

/// Waits until calls are served by exactly these providers.
#[track_caller]
fn wait_served_by(consumer: &Http, deadline: Duration, ports: &[u16]) {
    let expected: BTreeSet<_> = ports.iter().map(|port| format!("hello from {port}")).collect();
    eventually(deadline, || {
        let mut responses = BTreeSet::new();
        for _ in 0..6 {
            let reply = call(consumer)?;
            ensure(reply.status == 200, || format!("{reply:?}, not {expected:?}"))?;
            responses.insert(reply.body);
        }
        ensure(responses == expected, || format!("{responses:?}, not {expected:?}"))
    });
}

/// Waits until a call fails for lack of a provider.
#[track_caller]
fn wait_refused(consumer: &Http) {
    eventually(NOTIFY_TIMEOUT, || {
        let reply = call(consumer)?;
        let is_refused = reply.status == 500 && reply.body.contains("No provider available");
        ensure(is_refused, || format!("{reply:?}"))
    });
}

fn target(id: &str, group: &str) -> String {
    format!("/nacos/v1/cs/configs?dataId={}&group={}", encode(id), encode(group))
}

#[track_caller]
fn publish(session: &UserSession<'_>, id: &str, group: &str, text: &str) {
    session.send("POST", &format!("{}&content={}", target(id, group), encode(text))).is(200, "true");
}

#[track_caller]
fn remove(session: &UserSession<'_>, id: &str, group: &str) {
    session.send("DELETE", &target(id, group)).is(200, "true");
}

fn instances(service: &str) -> String {
    format!("/nacos/v1/ns/instance/list?serviceName={}", encode(service))
}

/// The one instance of a list.
#[track_caller]
fn single_instance(list: &Reply) -> Value {
    let list = list.json();
    assert_eq!(list["hosts"].as_array().map(Vec::len), Some(1), "{list}");
    list["hosts"][0].clone()
}

/// Two applications export the same interface, and the consumer knows neither. Each adds its name to the
/// interface's mapping by compare-and-set (E200, E203), and the consumer is notified.
#[test]
fn e200_e203_consumer_tracks_provider_changes_and_survives_a_node_restart() {
    let mut node = Node::start();
    let [first, second, third] = [(); 3].map(|()| free_port());
    let greeting = start(&node, "muster.Provider", "greeting", &provider_settings(first, BY_APPLICATION));
    let (_caller, consumer) = start_consumer(&node, &[]);
    wait_served_by(&consumer, START_TIMEOUT, &[first]);
    node.get(target(INTERFACE, "mapping")).is(200, "greeting");

    // Calls continue while the node is down. Afterwards the applications register and subscribe again.
    node.stop();
    wait_served_by(&consumer, NOTIFY_TIMEOUT, &[first]);
    node.start_again();
    eventually(REREGISTER_TIMEOUT, || {
        assert_eq!(single_instance(&node.get(instances("greeting")))["port"], first);
        let last_known = node.metric("muster_remembered_instances");
        ensure(last_known < 0.5, || format!("{last_known} last-known instances have not registered again"))
    });

    let mut salute = start(&node, "muster.Provider", "salute", &provider_settings(second, BY_APPLICATION));
    wait_served_by(&consumer, START_TIMEOUT, &[first, second]);
    node.get(target(INTERFACE, "mapping")).is(200, "greeting,salute");
    salute.kill();
    wait_served_by(&consumer, NOTIFY_TIMEOUT, &[first]);
    greeting.terminate();
    wait_refused(&consumer);

    // Dubbo 2 style: registered by interface, without an application.
    let _previous = start(&node, "muster.Provider", "elder", &provider_settings(third, BY_INTERFACE));
    wait_served_by(&consumer, START_TIMEOUT, &[third]);
    assert_eq!(single_instance(&node.get(instances(&format!("providers:{INTERFACE}::"))))["port"], third);
}

/// Covers global and per-application configuration and dynamic rules, with authentication.
#[test]
fn e198_e199_e201_e202_applications_load_configuration_and_publish_metadata() {
    let node = login::start_with_auth(Config::new());
    let admin = UserSession::admin(&node);
    admin.create_user("dubbo", &[("public:*:*", "rw")]);
    let login = CENTRES
        .map(|centre| [format!("{centre}.username=dubbo"), format!("{centre}.password={MARKER}-dubbo")]);
    let login = login.concat();

    let port = free_port();
    publish(&admin, "dubbo.properties", "dubbo", "dubbo.protocol.name=tri\n");
    publish(&admin, "dubbo.properties", "greeting", &format!("dubbo.protocol.port={port}\n"));
    let _greeting = start(
        &node,
        "muster.Provider",
        "greeting",
        &[login.as_slice(), &[BY_APPLICATION.to_owned()]].concat(),
    );
    let (_caller, consumer) = start_consumer(&node, &login);
    wait_served_by(&consumer, START_TIMEOUT, &[port]);

    let metadata = single_instance(&admin.send("GET", &instances("greeting")))["metadata"].clone();
    assert_eq!(metadata["dubbo.endpoints"], format!("[{{\"port\":{port},\"protocol\":\"tri\"}}]"));
    let revision = metadata["dubbo.metadata.revision"].as_str().expect("a revision");
    let service_metadata = admin.send("GET", &target("greeting", revision)).json();
    assert_eq!(service_metadata["services"][format!("{INTERFACE}:tri")]["port"], port, "{service_metadata}");
    let definition = target(&format!("{INTERFACE}:::provider:greeting"), "dubbo");
    // The definition is published asynchronously.
    eventually(NOTIFY_TIMEOUT, || {
        let defined = admin.send("GET", &definition);
        ensure(defined.status == 200 && defined.value()["methods"][0]["name"] == "hello", || {
            format!("{defined:?}")
        })
    });

    let router = format!("{INTERFACE}::.condition-router");
    let rule = format!(
        "configVersion: v3.0\nscope: service\nkey: {INTERFACE}\nforce: true\nruntime: true\nenabled: true\n\
         conditions:\n  - '=> port != {port}'\n"
    );
    publish(&admin, &router, "dubbo", &rule);
    wait_refused(&consumer);
    remove(&admin, &router, "dubbo");
    wait_served_by(&consumer, NOTIFY_TIMEOUT, &[port]);

    let overrides = "configVersion: v3.0\nscope: application\nkey: caller\nenabled: true\nconfigs:\n\
                     \x20 - side: consumer\n    parameters:\n      mock: 'force:return {}'\n";
    for text in ["first", "second"] {
        publish(&admin, "caller.configurators", "dubbo", &overrides.replace("{}", text));
        eventually(NOTIFY_TIMEOUT, || {
            let reply = call(&consumer)?;
            ensure(reply.body == text, || format!("{reply:?}, not {text}"))
        });
    }
    remove(&admin, "caller.configurators", "dubbo");
    wait_served_by(&consumer, NOTIFY_TIMEOUT, &[port]);
}

#[test]
fn interfaces_of_a_provider_share_their_probes() {
    const INTERFACES: u32 = 40;
    const ROUNDS: u64 = 6;
    let [port, management_port] = [(); 2].map(|()| free_port());
    let node = Node::with(Config::new().text("health", "first-spread", "0s"));
    let mut bind = Command::new(muster_tests::node::binary());
    bind.args(["check", "bind", "HTTP", "path=/actuator/health", "--timeout", "3s", "--namespace", "public"]);
    bind.args(["--port", &management_port.to_string(), "--server", &format!("http://{}", node.addr)]);
    muster_tests::process::run(&mut bind, START_TIMEOUT);

    std::fs::write(node.directory().join("db"), "").unwrap();
    let mut command = java(&node, "greeting", &provider_settings(port, BY_INTERFACE));
    command.args([format!("-Dinterfaces={INTERFACES}"), format!("-Dmanagement.port={management_port}")]);
    let provider = Process::start(command.current_dir(node.directory()).arg("muster.Provider"), None);
    eventually(START_TIMEOUT, || {
        ensure(node.metric("muster_check_targets") >= f64::from(INTERFACES), || provider.log.text())
    });
    let wait_for_runs = |version: u32, min: u64| {
        let service = encode(&format!("providers:{INTERFACE}:{version}:"));
        let path = format!("/nacos/v3/admin/muster/explain?serviceName={service}&ip=127.0.0.1&port={port}");
        eventually(START_TIMEOUT, || {
            let explanation = node.get(&path).data();
            explanation["probe"]["runs"].as_u64().filter(|runs| *runs >= min).ok_or(explanation.to_string())
        })
    };
    for version in 1..INTERFACES {
        wait_for_runs(version, 2);
    }
    let endpoint = Http { addr: ([127, 0, 0, 1], management_port).into() };
    let count = || endpoint.get("/requests").body.parse::<u64>().unwrap();
    let first_run = wait_for_runs(1, 0);
    let before = count();
    wait_for_runs(1, first_run + ROUNDS);
    let requests = count() - before;
    let runs = wait_for_runs(1, 0) - first_run;
    assert!((1..=2 * runs).contains(&requests), "{requests} requests for {runs} checks of each interface");
}
