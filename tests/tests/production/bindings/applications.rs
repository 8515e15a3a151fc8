//! Spring Cloud and Dubbo applications that use a deployment.

use muster_tests::ports::free_port;
use muster_tests::process::{Process, build_dir};
use muster_tests::production::{Deployment, MEMBERS, PORT};
use muster_tests::{Http, Request};
use std::process::Command;

/// Returns a JVM with the classes of these `clients`, which trusts the deployment.
fn java(deployment: &Deployment, directory: &str, clients: &[&str]) -> Command {
    let home = deployment.path(directory);
    std::fs::create_dir_all(&home).expect("a writable directory");
    let built = build_dir().parent().expect("target/<profile>").join("clients");
    let paths =
        clients.iter().map(|name| format!("{0}/classes:{0}/dependency/*", built.join(name).display()));
    let ca = deployment.path("ca.pem").display().to_string();
    let grpc = ["enable=true", "trustAll=false", &format!("trustCollectionChainPath=file:{ca}")];
    let mut command = Command::new("java");
    command
        .current_dir(&home)
        .args(["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Djdk.net.hosts.file=/dev/null"])
        .arg(format!("-Duser.home={}", home.display()))
        .args(grpc.map(|setting| format!("-Dnacos.remote.client.rpc.tls.{setting}")))
        .args([
            "-Dtls.enable=true",
            "-Dtls.client.authServer=true",
            &format!("-Dtls.client.trustCertPath={ca}"),
        ])
        .args(["-cp", &paths.collect::<Vec<_>>().join(":")]);
    command
}

pub(super) fn spring(
    deployment: &Deployment,
    directory: &str,
    (name, class): (&str, &str),
    port: u16,
) -> Command {
    let discovery = [
        &format!("server-addr={}", MEMBERS.map(|member| deployment.url(member)).join(",")),
        "namespace=prod",
        "ip=127.0.0.1",
        "username=shop",
    ];
    let mut command = java(deployment, directory, &["spring-cloud", "spring-actuator"]);
    command
        .env("SPRING_CLOUD_NACOS_DISCOVERY_PASSWORD", deployment.secret("shop.password"))
        .args([class, &format!("--spring.application.name={name}"), &format!("--server.port={port}")])
        .args(discovery.map(|setting| format!("--spring.cloud.nacos.discovery.{setting}")))
        .args(["--server.address=127.0.0.1", "--spring.cloud.nacos.config.enabled=false"])
        .args(["cache", "retry"].map(|part| format!("--spring.cloud.loadbalancer.{part}.enabled=false")));
    command
}

pub(super) fn dubbo(deployment: &Deployment, directory: &str, settings: &[&str]) -> Command {
    let address = deployment.address_of("nginx");
    let url = deployment.url("nginx");
    let shared = [
        &format!("registry.address=nacos://{address}:{PORT}?namespace=prod&serverAddr={url}"),
        "registry.username=shop",
        &format!("registry.password={}", deployment.secret("shop.password")),
        "registry.use-as-config-center=false",
        "registry.use-as-metadata-center=false",
        // Dubbo publishes its metadata as configurations, which need an approval in prod.
        "application.metadata-type=remote",
        &format!("metadata-report.address=nacos://{address}:{PORT}?serverAddr={url}"),
        "metadata-report.username=nacos",
        &format!("metadata-report.password={}", deployment.secret("nacos.password")),
        // Dubbo rejects loopback addresses, but falls back to 127.0.0.1 if there is no other.
        "network.interface.ignored=.*",
        "application.qos-enable=false",
    ];
    let mut command = java(deployment, directory, &["dubbo"]);
    command.args(shared.iter().chain(settings).map(|setting| format!("-Ddubbo.{setting}")));
    command.arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=error");
    command
}

/// A consumer that calls its providers in turn, and does not retry.
pub(super) struct Consumer {
    pub(super) name: &'static str,
    process: Process,
    /// A Dubbo consumer prints its port.
    port: Option<u16>,
}

impl Consumer {
    pub(super) fn start_all(deployment: &Deployment) -> [Self; 3] {
        let port = free_port();
        let mut shop = spring(deployment, "shop", ("shop", "muster.consumer.Consumer"), port);
        let [by_interface, by_application] = ["FORCE_INTERFACE", "FORCE_APPLICATION"].map(|name| {
            let settings = [
                "application.name=caller",
                &format!("application.service-discovery.migration={name}"),
                "consumer.provided-by=greeter",
                "consumer.check=false",
                "consumer.loadbalance=roundrobin",
                "consumer.retries=0",
                "consumer.timeout=20000",
            ];
            let process = Process::start(dubbo(deployment, name, &settings).arg("muster.Consumer"), None);
            Self { name, process, port: None }
        });
        [
            Self { name: "Spring", process: Process::start(&mut shop, None), port: Some(port) },
            by_interface,
            by_application,
        ]
    }

    /// Returns the port of the provider that served a call.
    pub(super) fn call(&self) -> Result<u16, String> {
        let printed = || self.process.log.line("consumer at ")?.rsplit(' ').next()?.parse().ok();
        let port = self.port.or_else(printed).ok_or_else(|| self.process.log.text())?;
        let reply =
            Http { addr: ([127, 0, 0, 1], port).into() }.try_send(&Request::new("GET", "/call/orders"));
        let port = reply.as_ref().ok().and_then(|reply| reply.body.strip_prefix("hello from ")?.parse().ok());
        port.ok_or_else(|| format!("{}: {reply:?}", self.name))
    }
}
