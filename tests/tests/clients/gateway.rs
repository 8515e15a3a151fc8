//! Spring Cloud Gateway with its discovery locator, which asks for the names of all services in one page.

use muster_tests::grpc::SETUP;
use muster_tests::ports::free_port;
use muster_tests::process::{Process, build_dir};
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Grpc, Http, Node, Request, eventually};
use serde_json::json;
use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

const SERVICES: usize = 2_000;
/// Timeout for the gateway to start, or to refresh its routes.
const ROUTES_TIMEOUT: Duration = Duration::from_secs(300);

fn start_gateway(node: &Node, port: u16) -> Process {
    let built = build_dir().parent().expect("target/<profile>").join("clients/spring-gateway");
    assert!(built.exists(), "no {}: run `tests/install spring-gateway`", built.display());
    let mut command = Command::new("java");
    command
        .args(["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"])
        // Keep the SDK's logs and caches out of the user's home directory.
        .arg(format!("-Duser.home={}", node.directory().display()))
        .args(["-cp", &format!("{0}/classes:{0}/dependency/*", built.display()), "muster.gateway.Gateway"])
        .arg(format!("--server.port={port}"))
        .arg(format!("--spring.cloud.nacos.discovery.server-addr={}", node.addr))
        .args([
            "--server.address=127.0.0.1",
            "--spring.application.name=gateway",
            "--spring.cloud.nacos.discovery.ip=127.0.0.1",
            "--spring.cloud.nacos.discovery.register-enabled=false",
            "--spring.cloud.gateway.server.webflux.discovery.locator.enabled=true",
            // Each heartbeat refreshes the routes, by default every 30 s.
            "--spring.cloud.nacos.discovery.heart-beat.enabled=true",
        ]);
    Process::start(&mut command, None)
}

fn register(provider: &Grpc, service: &str, backend: &HttpTarget) {
    let instance = json!({"ip": "127.0.0.1", "port": backend.port});
    let body = json!({
        "type": "registerInstance", "groupName": "DEFAULT_GROUP", "serviceName": service, "instance": instance
    });
    provider.call("InstanceRequest", &body.to_string()).ok("InstanceResponse");
}

#[test]
fn gateway_keeps_its_routes_as_the_services_grow_to_2000() {
    let node = Node::start();
    let provider = Grpc::connect(node.grpc()).set_up(SETUP);
    let user = HttpTarget::open(200);
    user.set_body("user");
    let other = HttpTarget::open(200);
    other.set_body("other");
    // It sorts after all the others, so a shortened list loses it first.
    register(&provider, "user", &user);
    let port = free_port();
    let mut process = start_gateway(&node, port);
    let gateway = Http { addr: ([127, 0, 0, 1], port).into() };

    for numbers in [1..400, 400..SERVICES] {
        let count = numbers.end;
        for number in numbers {
            register(&provider, &format!("service-{number}"), &other);
        }
        eventually(ROUTES_TIMEOUT, || {
            assert!(process.exit_status().is_none(), "{}", process.log.text());
            let reply =
                gateway.try_send(&Request::new("GET", "/routes")).map_err(|error| error.to_string())?;
            let routes: BTreeSet<String> = serde_json::from_value(reply.json()).unwrap();
            assert!(routes.contains("user"), "`user` is not among the {} routes", routes.len());
            ensure(routes.len() == count, || format!("{} routes for {count} services", routes.len()))
        });
        gateway.get("/user/").is(200, "user");
        gateway.get(format!("/service-{}/", count - 1)).is(200, "other");
    }
}
