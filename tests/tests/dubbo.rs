//! Dubbo 3 with Muster as registry, configuration centre and metadata centre. The applications in
//! `clients/dubbo` contain nothing specific to Muster.

use muster_tests::login::{self, Somebody};
use muster_tests::ports::free_port;
use muster_tests::process::{Process, build_folder};
use muster_tests::secrets::MARKER;
use muster_tests::wait::hold;
use muster_tests::{Config, Http, Node, Reply, Request, encode, eventually};
use serde_json::Value;
use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

/// From application start to its first response on a busy machine; 8 s when idle.
const START: Duration = Duration::from_secs(180);

/// From a change in the node until the consumer acts on it; a second when idle.
const HEARD: Duration = Duration::from_secs(20);

/// From the restart of the node until all have registered again; about 3 s when idle.
const SOON_BACK: Duration = Duration::from_secs(60);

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
    let built = build_folder().parent().expect("target/<profile>").join("clients/dubbo");
    let (classes, jars) = (built.join("classes"), built.join("dependency"));
    assert!(jars.exists(), "no {}: tests/run installs the clients", jars.display());
    let mut command = Command::new("java");
    command
        .args(["-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"])
        // Keep caches in the node's directory, so that an earlier run cannot affect this one.
        .arg(format!("-Duser.home={}", node.folder().join(name).display()))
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
        .arg(format!("{}:{}/*", classes.display(), jars.display()))
        .arg(class);
    Process::start(&mut command, None)
}

/// Returns the settings of a provider with this port and registration mode.
fn at(port: u16, mode: &str) -> [String; 2] {
    [format!("protocol.port={port}"), mode.to_owned()]
}

/// Starts the consumer and returns it with a client for its HTTP endpoint.
#[track_caller]
fn start_consumer(node: &Node, settings: &[String]) -> (Process, Http) {
    let mut process = start(node, "muster.Consumer", "caller", settings);
    let port: u16 = eventually(START, || {
        assert!(process.ended().is_none(), "{}", process.log.text());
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
fn wait_answered(consumer: &Http, deadline: Duration, ports: &[u16]) {
    let wanted: BTreeSet<_> = ports.iter().map(|port| format!("hello from {port}")).collect();
    eventually(deadline, || {
        let mut answers = BTreeSet::new();
        for _ in 0..6 {
            let reply = call(consumer)?;
            hold(reply.status == 200, || format!("{reply:?}, not {wanted:?}"))?;
            answers.insert(reply.body);
        }
        hold(answers == wanted, || format!("{answers:?}, not {wanted:?}"))
    });
}

/// Waits until a call fails for lack of a provider.
#[track_caller]
fn wait_refused(consumer: &Http) {
    eventually(HEARD, || {
        let reply = call(consumer)?;
        let is_refused = reply.status == 500 && reply.body.contains("No provider available");
        hold(is_refused, || format!("{reply:?}"))
    });
}

fn target(id: &str, group: &str) -> String {
    format!("/nacos/v1/cs/configs?dataId={}&group={}", encode(id), encode(group))
}

#[track_caller]
fn publish(who: &Somebody<'_>, id: &str, group: &str, text: &str) {
    who.send("POST", &format!("{}&content={}", target(id, group), encode(text))).is(200, "true");
}

#[track_caller]
fn remove(who: &Somebody<'_>, id: &str, group: &str) {
    who.send("DELETE", &target(id, group)).is(200, "true");
}

fn instances(service: &str) -> String {
    format!("/nacos/v1/ns/instance/list?serviceName={}", encode(service))
}

/// The one instance of a list.
#[track_caller]
fn only(list: &Reply) -> Value {
    let list = list.json();
    assert_eq!(list["hosts"].as_array().map(Vec::len), Some(1), "{list}");
    list["hosts"][0].clone()
}

/// Two applications export the same interface, and the consumer knows neither. Each adds its name to the
/// interface's mapping by compare-and-set (E200, E203), and the consumer is notified.
#[test]
fn e200_e203_a_consumer_follows_providers_that_come_and_go_and_a_node_that_restarts() {
    let mut node = Node::start();
    let [first, second, third] = [(); 3].map(|()| free_port());
    let greeting = start(&node, "muster.Provider", "greeting", &at(first, BY_APPLICATION));
    let (_caller, consumer) = start_consumer(&node, &[]);
    wait_answered(&consumer, START, &[first]);
    node.get(target(INTERFACE, "mapping")).is(200, "greeting");

    // Calls continue while the node is down. Afterwards the applications register and subscribe again.
    node.stop();
    wait_answered(&consumer, HEARD, &[first]);
    node.start_again();
    eventually(SOON_BACK, || {
        assert_eq!(only(&node.get(instances("greeting")))["port"], first);
        let waiting = node.metric("muster_remembered_instances");
        hold(waiting < 0.5, || format!("{waiting} instances are only remembered"))
    });

    let mut salute = start(&node, "muster.Provider", "salute", &at(second, BY_APPLICATION));
    wait_answered(&consumer, START, &[first, second]);
    node.get(target(INTERFACE, "mapping")).is(200, "greeting,salute");
    salute.kill();
    wait_answered(&consumer, HEARD, &[first]);
    greeting.terminate();
    wait_refused(&consumer);

    // Dubbo 2 style: registered by interface, without an application.
    let _elder = start(&node, "muster.Provider", "elder", &at(third, BY_INTERFACE));
    wait_answered(&consumer, START, &[third]);
    assert_eq!(only(&node.get(instances(&format!("providers:{INTERFACE}::"))))["port"], third);
}

/// Covers global and per-application configuration and dynamic rules, with authentication.
#[test]
fn e198_e199_e201_e202_applications_are_configured_and_describe_themselves() {
    let node = login::closed(Config::new());
    let admin = Somebody::first(&node);
    admin.create("dubbo", &[("public:*:*", "rw")]);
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
    wait_answered(&consumer, START, &[port]);

    let metadata = only(&admin.send("GET", &instances("greeting")))["metadata"].clone();
    assert_eq!(metadata["dubbo.endpoints"], format!("[{{\"port\":{port},\"protocol\":\"tri\"}}]"));
    let revision = metadata["dubbo.metadata.revision"].as_str().expect("a revision");
    let described = admin.send("GET", &target("greeting", revision)).json();
    assert_eq!(described["services"][format!("{INTERFACE}:tri")]["port"], port, "{described}");
    let definition = target(&format!("{INTERFACE}:::provider:greeting"), "dubbo");
    // The definition is published asynchronously.
    eventually(HEARD, || {
        let defined = admin.send("GET", &definition);
        hold(defined.status == 200 && defined.value()["methods"][0]["name"] == "hello", || {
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
    wait_answered(&consumer, HEARD, &[port]);

    let overrides = "configVersion: v3.0\nscope: application\nkey: caller\nenabled: true\nconfigs:\n\
                     \x20 - side: consumer\n    parameters:\n      mock: 'force:return {}'\n";
    for text in ["first", "second"] {
        publish(&admin, "caller.configurators", "dubbo", &overrides.replace("{}", text));
        eventually(HEARD, || {
            let reply = call(&consumer)?;
            hold(reply.body == text, || format!("{reply:?}, not {text}"))
        });
    }
    remove(&admin, "caller.configurators", "dubbo");
    wait_answered(&consumer, HEARD, &[port]);
}
