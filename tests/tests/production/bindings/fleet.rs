//! Providers that share one JVM. Each has its own ports and SDK connections; see `Fleet.java`.

use super::applications::dubbo;
use super::operator::START_TIMEOUT;
use muster_tests::eventually;
use muster_tests::ports::free_port;
use muster_tests::process::Process;
use muster_tests::production::{Deployment, MEMBERS};
use muster_tests::wait::ensure;
use std::io::Write;
use std::process::ChildStdin;

/// The service cluster of the consumers.
pub(super) const LOCAL_ZONE: &str = "HZ";

/// A provider of the web service `orders`, and perhaps of the Dubbo application `greeter`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Host {
    /// Also serves the health endpoint, and identifies the host in all responses.
    pub(super) web_port: u16,
    dubbo_port: Option<u16>,
    zone: &'static str,
}

impl Host {
    pub(super) fn new() -> Self {
        Self { dubbo_port: Some(free_port()), ..Self::without_dubbo(LOCAL_ZONE) }
    }

    pub(super) fn without_dubbo(zone: &'static str) -> Self {
        Self { web_port: free_port(), dubbo_port: None, zone }
    }

    pub(super) fn ports(self) -> impl Iterator<Item = u16> {
        self.dubbo_port.into_iter().chain([self.web_port])
    }

    /// Returns the service and the port of each of its instances.
    pub(super) fn instances(self) -> impl Iterator<Item = (&'static str, u16)> {
        let dubbo = self.dubbo_port.map(|port| [("greeter", port), ("providers:muster.Greeting::", port)]);
        dubbo.into_iter().flatten().chain([("orders", self.web_port)])
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum State {
    Working,
    /// Its probes fail, but it serves calls.
    Down,
    /// Its probes and its calls fail.
    Broken,
}

pub(super) struct Fleet {
    process: Process,
    input: ChildStdin,
}

impl Fleet {
    pub(super) fn launch(deployment: &Deployment) -> Self {
        let settings = ["provider.warmup=0", "service.shutdown.wait=1000"];
        let mut command = dubbo(deployment, "fleet", &settings);
        let connection = [
            &format!("serverAddr={}", MEMBERS.map(|member| deployment.url(member)).join(",")),
            "namespace=prod",
            "username=shop",
            &format!("password={}", deployment.secret("shop.password")),
        ];
        command.args(connection.map(|setting| format!("-Dfleet.{setting}"))).arg("muster.Fleet");
        let mut process = Process::start_with_input(&mut command, &deployment.path("fleet"));
        Self { input: process.input().unwrap(), process }
    }

    fn request(&self, line: &str) {
        let start = self.process.log.text().len();
        writeln!(&self.input, "{}", line.to_uppercase()).unwrap();
        eventually(START_TIMEOUT, || {
            let output = self.process.log.since(start);
            assert!(!output.contains("Exception in thread \"main\""), "{output}");
            ensure(output.contains("command done"), || output.clone())
        });
    }

    pub(super) fn start(&self, host: Host, state: State) {
        let Host { web_port, dubbo_port, zone } = host;
        self.request(&format!("start {web_port} {state:?} {zone} {}", dubbo_port.unwrap_or_default()));
    }

    pub(super) fn set(&self, host: Host, state: State) {
        self.request(&format!("set {} {state:?}", host.web_port));
    }

    /// Deregisters a host, and closes its ports.
    pub(super) fn stop(&self, host: Host) {
        self.request(&format!("stop {}", host.web_port));
    }
}
