//! One check binding for Spring Cloud and Dubbo applications, judged by the calls of their consumers.

use muster_tests::ports::free_port;
use muster_tests::process::{Process, build_dir};
use muster_tests::production::{Deployment, MEMBERS, PORT};
use muster_tests::wait::ensure;
use muster_tests::{Http, Request, eventually};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// Seven JVMs start at once.
const START_TIMEOUT: Duration = Duration::from_secs(600);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(90);
/// Calls per consumer from which its spread is judged: twice around three providers with two ports.
const CALLS: usize = 12;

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
        .args(["-Xmx160m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Djdk.net.hosts.file=/dev/null"])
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

fn spring(deployment: &Deployment, directory: &str, (name, class): (&str, &str), port: u16) -> Command {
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
        .arg("--spring.cloud.loadbalancer.cache.enabled=false");
    command
}

fn dubbo(deployment: &Deployment, directory: &str, settings: &[&str]) -> Command {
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

/// A Spring and a Dubbo provider, whose database is up while a file exists.
struct Providers {
    processes: [Process; 2],
    ports: [u16; 3],
    database: PathBuf,
}

impl Providers {
    fn start(deployment: &Deployment, name: &str) -> Self {
        let [web, first, second, spring_health, dubbo_health] = [(); 5].map(|()| free_port());
        let mut orders = spring(deployment, name, ("orders", "muster.provider.Provider"), web);
        orders.args([
            "--spring.main.sources=muster.actuator.Application",
            "--management.server.address=127.0.0.1",
        ]);
        orders.arg(format!("--management.server.port={spring_health}"));
        // With two protocols, it registers its interface as a batch.
        let settings = [
            "application.name=greeter",
            "protocols.first.name=dubbo",
            &format!("protocols.first.port={first}"),
            "protocols.second.name=dubbo",
            &format!("protocols.second.port={second}"),
            &format!("provider.parameters=[{{management.port:{dubbo_health}}}]"),
            &format!("labels=management.port={dubbo_health}"),
            "provider.warmup=0",
        ];
        let mut greeter = dubbo(deployment, name, &settings);
        greeter.args([&format!("-Dmanagement.port={dubbo_health}"), "muster.Provider"]);
        let database = deployment.path(name).join("db");
        std::fs::write(&database, "").expect("a writable directory");
        let processes = [orders, greeter].map(|mut command| Process::start(&mut command, None));
        Self { processes, ports: [web, first, second], database }
    }
}

struct Consumer {
    name: &'static str,
    process: Process,
    /// A Dubbo consumer prints its port.
    port: Option<u16>,
}

impl Consumer {
    fn start_all(deployment: &Deployment) -> [Self; 3] {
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
    fn call(&self) -> Result<u16, String> {
        let printed = || self.process.log.line("consumer at ")?.rsplit(' ').next()?.parse().ok();
        let port = self.port.or_else(printed).ok_or_else(|| self.process.log.text())?;
        let reply =
            Http { addr: ([127, 0, 0, 1], port).into() }.try_send(&Request::new("GET", "/call/orders"));
        let port = reply.as_ref().ok().and_then(|reply| reply.body.strip_prefix("hello from ")?.parse().ok());
        port.ok_or_else(|| format!("{}: {reply:?}", self.name))
    }
}

/// Checks that each consumer calls all `expected` providers, and no `avoided` one. A failed call fails the test.
fn spread(consumers: &[Consumer], expected: &[&Providers], avoided: &[&Providers]) -> Result<(), String> {
    consumers.iter().try_for_each(|consumer| {
        let ports: Vec<_> = (0..CALLS).map(|_| consumer.call().expect("no call fails")).collect();
        let is_called = |providers: &&Providers| providers.ports.iter().any(|port| ports.contains(port));
        ensure(expected.iter().all(is_called) && !avoided.iter().any(is_called), || {
            format!("{} called {ports:?}", consumer.name)
        })
    })
}

#[test]
fn consumers_avoid_a_provider_without_its_database_and_survive_a_wrong_check() {
    let deployment = Deployment::reserve();
    deployment.start_all(|index| {
        deployment.start(MEMBERS[index], &[("MUSTER_HEALTH__TARGETS", "loopback".into())])
    });
    let token = deployment.log_in("nginx", "nacos").unwrap();
    let muster = |line: &str| {
        let mut command = deployment.cli("nginx", &token, &line.split(' ').collect::<Vec<_>>());
        let (status, output) = Process::start(&mut command, None).finish(CHANGE_TIMEOUT);
        if status.success() { Ok(output) } else { Err(output) }
    };
    let bind = |rest: &str| {
        muster(&format!("check bind HTTP -n prod --service * --port-key management.port {rest}"))
    };
    let [mut a, b] = ["a", "b"].map(|name| Providers::start(&deployment, name));
    let consumers = Consumer::start_all(&deployment);
    eventually(START_TIMEOUT, || {
        for process in &mut a.processes {
            assert_eq!(process.exit_status(), None, "{}", process.log.text());
        }
        consumers.iter().try_for_each(|consumer| consumer.call().map(drop))
    });
    eventually(START_TIMEOUT, || spread(&consumers, &[&a, &b], &[]));

    // An actuator starts after its application has registered.
    eventually(CHANGE_TIMEOUT, || bind("path=/actuator/health --dry-run --exit-code"));
    let output = bind("path=/actuator/health").unwrap();
    assert!(output.lines().any(|line| line.contains("muster.Greeting") && line.contains("4/4")), "{output}");
    std::fs::remove_file(&a.database).unwrap();
    eventually(CHANGE_TIMEOUT, || spread(&consumers, &[&b], &[&a]));
    std::fs::write(&a.database, "").unwrap();
    eventually(CHANGE_TIMEOUT, || spread(&consumers, &[&a, &b], &[]));

    assert!(bind("path=/wrong").unwrap_err().contains("healthy instances would fail"));
    bind("path=/wrong --force").unwrap();
    let all_fail = |providers: usize| {
        let status = muster("status").unwrap_or_else(|output| output);
        let services = [("orders", providers), ("greeter", providers), ("Greeting::", 2 * providers)];
        let is_reported = |(name, count)| {
            status.contains(&format!("{name} has unhealthy instances: {count} of {count}; clients still"))
        };
        ensure(services.into_iter().all(is_reported), || status.clone())
    };
    eventually(CHANGE_TIMEOUT, || {
        spread(&consumers, &[&a, &b], &[]).unwrap();
        all_fail(2)
    });

    // A rolling deployment: the new providers are healthy until their first probe, and must not get all calls.
    let c = Providers::start(&deployment, "c");
    eventually(START_TIMEOUT, || {
        spread(&consumers, &[&a, &b], &[]).unwrap();
        all_fail(3).and_then(|()| spread(&consumers, &[&c], &[]))
    });
    a.processes.iter_mut().for_each(|process| process.terminate());
    eventually(CHANGE_TIMEOUT, || {
        spread(&consumers, &[&b, &c], &[]).unwrap();
        all_fail(2)
    });

    muster("check undo -n prod").unwrap();
    eventually(CHANGE_TIMEOUT, || {
        spread(&consumers, &[&b, &c], &[]).unwrap();
        let status = muster("status")?;
        ensure(!status.contains("unhealthy"), || status.clone())
    });
}
