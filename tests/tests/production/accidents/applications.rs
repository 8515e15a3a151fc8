//! The programs beside the cluster: applications with real SDKs, providers that send heartbeats, and checked servers.

use super::site::{MEMBERS, Site, call, others};
use muster_tests::client::{Client, GO_GRPC, JAVA_2, Sdk};
use muster_tests::observe::ELECTION_TIMEOUT;
use muster_tests::target::TcpTarget;
use muster_tests::wait::ensure;
use muster_tests::{encode, eventually};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU16, Ordering};

/// A service of servers that always run.
pub(super) const STEADY: &str = "steady";
/// A service of servers that stop and start.
pub(super) const SWITCHING: &str = "switching";
/// A service with one provider for each of the first three members, which sends its heartbeats there while it can.
pub(super) const HEARTBEATING: &str = "heartbeating";
pub(super) const HEARTBEATING_PROVIDERS: usize = 3;
/// A service in which every SDK registers another instance in each round.
pub(super) const ARRIVALS: &str = "arrivals";
/// The configurations that change in each round. The second is a secret.
pub(super) const LISTENED: [&str; 2] = ["shop.properties", "cipher-shop.properties"];

/// The last numbers of addresses. With nine servers, a given member checks one of them in 97 % of all runs.
const STEADY_HOSTS: Range<u8> = 100..109;
const SWITCHING_HOSTS: Range<u8> = 110..119;
const HEARTBEATING_HOSTS: Range<u8> = 120..123;
const FIRST_RESIDENT_HOST: u8 = 130;
const FIRST_NEWCOMER_HOST: u8 = 140;
/// SDKs choose a member at random, so several are needed to try all.
const NEWCOMERS: usize = 3;
/// The port of every server. `machine.c` knows it too.
const SERVER_PORT: u16 = 8080;

/// A process with an SDK.
pub(super) struct Application {
    /// Also the name of the service that it provides.
    pub(super) name: String,
    pub(super) ip: String,
    pub(super) client: Client,
}

pub(super) struct Applications<'a> {
    site: &'a Site,
    /// These run throughout. Each provides a service, and consumes all.
    pub(super) residents: Vec<Application>,
    _steady: Vec<TcpTarget>,
    switching: Mutex<BTreeMap<u8, TcpTarget>>,
    /// The last acknowledged version of each configuration.
    versions: Mutex<BTreeMap<String, u16>>,
    /// Every acknowledged version. Any other may have taken effect after a higher one.
    acknowledged: Mutex<BTreeSet<u16>>,
    revoked_key: Mutex<Option<String>>,
    serial: AtomicU16,
}

impl<'a> Applications<'a> {
    pub(super) fn start(site: &'a Site) -> Self {
        let (members, proxy) = (member_list(site), site.deployment.url("nginx"));
        let specs = [
            ("java-direct", &JAVA_2, &members),
            ("java-proxied", &JAVA_2, &proxy),
            ("go-direct", &GO_GRPC, &members),
            ("go-proxied", &GO_GRPC, &proxy),
        ];
        let applications = Self {
            site,
            residents: start_clients(site, &specs, FIRST_RESIDENT_HOST),
            _steady: STEADY_HOSTS.map(|host| open_server(site, host)).collect(),
            switching: Mutex::default(),
            versions: Mutex::default(),
            acknowledged: Mutex::default(),
            revoked_key: Mutex::default(),
            serial: AtomicU16::new(1),
        };
        applications.switch_servers();
        applications.register();
        applications.subscribe();
        applications
    }

    fn register(&self) {
        let site = self.site;
        for (service, hosts) in [(STEADY, STEADY_HOSTS), (SWITCHING, SWITCHING_HOSTS)] {
            for ip in hosts.map(|host| site.deployment.address(host)) {
                let target = format!(
                    "/v1/ns/instance?namespaceId=prod&serviceName={service}&ip={ip}&port={SERVER_PORT}&ephemeral=false"
                );
                eventually(ELECTION_TIMEOUT, || call(&site.pipeline, &site.members[0], "POST", &target));
            }
        }
        (0..HEARTBEATING_PROVIDERS).for_each(|provider| self.beat(provider));
        LISTENED.iter().for_each(|id| eventually(ELECTION_TIMEOUT, || self.publish(0, id)));
        for resident in &self.residents {
            eventually(ELECTION_TIMEOUT, || resident.register(&resident.name, SERVER_PORT));
        }
    }

    fn subscribe(&self) {
        for (service, instances) in self.lasting_services() {
            for member in self.site.all() {
                eventually(ELECTION_TIMEOUT, || {
                    let listed = self.site.list(member, &service)?;
                    ensure(listed == instances, || format!("{service} is {listed:?}"))
                });
            }
        }
        for Application { client, .. } in &self.residents {
            for service in self.lasting_services().keys().map(String::as_str).chain([SWITCHING]) {
                client.subscribe(service).expect("the SDK subscribes");
            }
            for id in LISTENED {
                client.call_ok("listen", json!({"config": id})).expect("the SDK listens");
            }
        }
    }

    /// Starts clients that list all members and have no cache. They use the Go SDK, which starts fast.
    pub(super) fn start_newcomers(&self) -> Vec<Application> {
        start_clients(
            self.site,
            &[("newcomer", &GO_GRPC, &member_list(self.site)); NEWCOMERS],
            FIRST_NEWCOMER_HOST,
        )
    }

    /// Returns the services whose providers stay up, with their instances.
    pub(super) fn lasting_services(&self) -> BTreeMap<String, Vec<String>> {
        let provided = |resident: &Application| {
            (resident.name.clone(), vec![format!("{}:{SERVER_PORT}=true", resident.ip)])
        };
        let others = [(STEADY, STEADY_HOSTS), (HEARTBEATING, HEARTBEATING_HOSTS)]
            .map(|(service, hosts)| (service.to_owned(), self.instances(hosts, |_| true)));
        self.residents.iter().map(provided).chain(others).collect()
    }

    fn instances(&self, hosts: Range<u8>, is_up: impl Fn(u8) -> bool) -> Vec<String> {
        hosts
            .map(|host| format!("{}:{SERVER_PORT}={}", self.site.deployment.address(host), is_up(host)))
            .collect()
    }

    /// Stops the running half of the switching servers, and starts the other. Returns their true states.
    pub(super) fn switch_servers(&self) -> Vec<String> {
        let mut running = self.switching.lock().expect("not poisoned");
        let parity = u8::from(running.contains_key(&SWITCHING_HOSTS.start));
        let next = SWITCHING_HOSTS.filter(|host| host % 2 == parity);
        *running = next.map(|host| (host, open_server(self.site, host))).collect();
        self.instances(SWITCHING_HOSTS, |host| running.contains_key(&host))
    }

    /// Sends a heartbeat of a provider to the first member that accepts it, as a 1.x SDK does.
    pub(super) fn beat(&self, provider: usize) {
        let site = self.site;
        let ip = site.deployment.address(HEARTBEATING_HOSTS.clone().nth(provider).expect("a provider"));
        let service = format!("DEFAULT_GROUP@@{HEARTBEATING}");
        let beat =
            json!({"serviceName": service, "ip": ip, "port": SERVER_PORT, "cluster": "DEFAULT", "weight": 1});
        let target = format!(
            "/v1/ns/instance/beat?namespaceId=prod&serviceName={service}&beat={}",
            encode(&beat.to_string())
        );
        let mut members = [provider].into_iter().chain(others(provider));
        members.find(|member| call(&site.pipeline, &site.members[*member], "PUT", &target).is_ok());
    }

    /// Returns a number that is higher than all before.
    pub(super) fn next_serial(&self) -> u16 {
        self.serial.fetch_add(1, Ordering::Relaxed)
    }

    /// Publishes a new version of a configuration that the applications need.
    pub(super) fn publish(&self, member: usize, id: &str) -> Result<(), String> {
        let version = self.next_serial();
        self.site.publish(member, id, &format!("version={version}"))?;
        self.versions.lock().expect("not poisoned").insert(id.to_owned(), version);
        self.acknowledged.lock().expect("not poisoned").insert(version);
        Ok(())
    }

    /// Returns the version in `content` if its publish was acknowledged.
    pub(super) fn acknowledged_version(&self, content: &str) -> Option<u16> {
        version_of(content)
            .filter(|version| self.acknowledged.lock().expect("not poisoned").contains(version))
    }

    /// Creates an API key, and removes it.
    pub(super) fn revoke_key(&self, member: usize) -> Result<(), String> {
        let request =
            |method, target: &str| call(&self.site.administrator, &self.site.members[member], method, target);
        let target = format!("/v3/admin/muster/access/key?name=leaked-{}", self.next_serial());
        let created = request("POST", &format!("{target}&permissions=prod:*:*%3Dr"))?;
        request("DELETE", &target)?;
        let created: serde_json::Value = serde_json::from_str(&created).expect("JSON");
        *self.revoked_key.lock().expect("not poisoned") = created["data"]["key"].as_str().map(str::to_owned);
        Ok(())
    }

    pub(super) fn revoked_key(&self) -> Option<String> {
        self.revoked_key.lock().expect("not poisoned").clone()
    }

    pub(super) fn versions(&self) -> BTreeMap<String, u16> {
        self.versions.lock().expect("not poisoned").clone()
    }
}

impl Application {
    /// Registers its address with `port`, which replaces its earlier instance of that service.
    pub(super) fn register(&self, service: &str, port: u16) -> Result<(), String> {
        let result = self.call("register", json!({"service": service, "ip": self.ip, "port": port}))?;
        ensure(result == true, || format!("{} could not register", self.name))
    }

    pub(super) fn call(
        &self,
        action: &str,
        arguments: serde_json::Value,
    ) -> Result<serde_json::Value, String> {
        let response = self.client.send(action, arguments);
        response.get("ok").cloned().ok_or_else(|| format!("{} {action}: {response}", self.name))
    }
}

/// Returns the version in the content of a configuration.
pub(super) fn version_of(content: &str) -> Option<u16> {
    content.strip_prefix("version=")?.parse().ok()
}

fn member_list(site: &Site) -> String {
    Vec::from_iter(site.all().map(|member| site.deployment.url(MEMBERS[member]))).join(",")
}

fn open_server(site: &Site, host: u8) -> TcpTarget {
    TcpTarget::listen((site.deployment.address(host), SERVER_PORT).into())
}

fn start_clients(site: &Site, specs: &[(&str, &'static Sdk, &String)], first_host: u8) -> Vec<Application> {
    let deployment = &site.deployment;
    let servers: Vec<_> = specs.iter().map(|(_, sdk, servers)| (*sdk, servers.as_str())).collect();
    let login = ("shop", deployment.secret("shop.password"));
    let clients = Client::start_secured(&servers, "prod", (login.0, &login.1), &deployment.path("ca.pem"));
    let application = |((client, (name, ..)), host): ((Client, &(&str, _, _)), u8)| Application {
        name: (*name).to_owned(),
        ip: deployment.address(host).to_string(),
        client,
    };
    clients.into_iter().zip(specs).zip(first_host..).map(application).collect()
}
