//! A binding for whole applications: Spring with its actuator, and Dubbo with a batch.

use super::applications::{Consumer, dubbo, spring};
use super::operator::{CHANGE_TIMEOUT, Operator, START_TIMEOUT};
use muster_tests::eventually;
use muster_tests::ports::free_port;
use muster_tests::process::Process;
use muster_tests::production::Deployment;
use muster_tests::wait::ensure;
use std::path::PathBuf;

/// Calls per consumer from which its spread is judged: three times around two providers with two ports.
const CALLS: usize = 12;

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

/// Checks that consumers call all `expected` providers, and no `avoided` one. A failed call fails the test.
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
fn consumers_avoid_a_provider_without_its_database() {
    let deployment = Deployment::reserve();
    let operator = Operator::start(&deployment, None);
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
    eventually(CHANGE_TIMEOUT, || operator.bind("path=/actuator/health --dry-run --exit-code"));
    let output = operator.bind("path=/actuator/health").unwrap();
    assert!(output.lines().any(|line| line.contains("muster.Greeting") && line.contains("4/4")), "{output}");
    std::fs::remove_file(&a.database).unwrap();
    eventually(CHANGE_TIMEOUT, || spread(&consumers, &[&b], &[&a]));
    std::fs::write(&a.database, "").unwrap();
    eventually(CHANGE_TIMEOUT, || spread(&consumers, &[&a, &b], &[]));
}
