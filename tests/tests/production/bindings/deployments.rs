//! Counts the calls that fail during deployments.

use super::applications::Consumer;
use super::fleet::{Fleet, Host, LOCAL_ZONE, State};
use super::operator::{CHANGE_TIMEOUT, Operator, START_TIMEOUT};
use super::traffic::Traffic;
use muster_tests::eventually;
use muster_tests::node::binary;
use muster_tests::production::{Deployment, MEMBERS};
use muster_tests::wait::ensure;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The rounds of calls for which a new host is broken after it has registered: at least 3 s.
const WARM_UP_ROUNDS: usize = 30;
/// Each of five hosts is half busy, so it can serve 12 of any 30 successive calls.
const CAPACITY: usize = 12;
const CAPACITY_WINDOW: usize = 30;

/// A deployment with providers, and consumers that call them all the time.
struct Site<'a> {
    traffic: Traffic,
    fleet: Fleet,
    operator: Operator<'a>,
}

impl<'a> Site<'a> {
    /// Starts the `hosts`, and binds a check that holds back no instance.
    fn start(deployment: &'a Deployment, program: Option<&Path>, hosts: &[Host]) -> Self {
        let operator = Operator::start(deployment, program);
        let fleet = Fleet::launch(deployment);
        hosts.iter().for_each(|host| fleet.start(*host, State::Working));
        let consumers = Consumer::start_all(deployment);
        eventually(START_TIMEOUT, || consumers.iter().try_for_each(|consumer| consumer.call().map(drop)));
        let traffic = Traffic::start(consumers);
        traffic.wait_for_spread(hosts, &[]);
        operator.bind("path=/actuator/health --readiness=false").unwrap();
        Self { traffic, fleet, operator }
    }

    fn wait(&self, host: Host, timeout: &str) -> impl Iterator<Item = Result<String, String>> {
        host.instances().map(move |(service, port)| {
            self.operator
                .run(&format!("instance wait {service} 127.0.0.1:{port} -n prod --timeout {timeout}"))
        })
    }

    fn wait_for_passes(&self, hosts: &[Host]) {
        for result in hosts.iter().flat_map(|host| self.wait(*host, "80s")) {
            result.unwrap();
        }
    }

    fn drain(&self, port: u16) -> Result<String, String> {
        self.operator.run(&format!("instance drain 127.0.0.1:{port} -n prod"))
    }

    /// Starts a host that registers before it can serve calls, and waits for it as a pipeline does.
    fn deploy(&self, host: Host) {
        self.fleet.start(host, State::Broken);
        self.traffic.next_rounds(WARM_UP_ROUNDS);
        self.fleet.set(host, State::Working);
        self.wait_for_passes(&[host]);
    }

    /// Drains a host, and stops it once the consumers have left it.
    fn retire(&self, host: Host) {
        for port in host.ports() {
            self.drain(port).unwrap();
        }
        self.traffic.wait_for_spread(&[], &[host]);
        self.fleet.stop(host);
    }

    /// Breaks a host once its check has hidden it, so that calls fail if it is ever listed again.
    fn hide(&self, host: Host) {
        self.fleet.set(host, State::Down);
        self.traffic.wait_for_spread(&[], &[host]);
        self.fleet.set(host, State::Broken);
    }

    /// Waits until each service has this many instances, which all fail and are spared.
    fn wait_until_spared(&self, count: usize) {
        eventually(CHANGE_TIMEOUT, || {
            self.traffic.next_rounds(5);
            let status = self.operator.run("status").unwrap_or_else(|output| output);
            let is_reported = |name| {
                status.contains(&format!("{name} has unhealthy instances: {count} of {count}; clients still"))
            };
            ensure(["orders", "greeter", "Greeting::"].into_iter().all(is_reported), || status.clone())
        });
    }

    /// Waits until the providers have registered again after a restart, and `failing` of them fail.
    fn wait_until_settled(&self, failing: usize) {
        for service in ["orders", "greeter", "providers:muster.Greeting::"] {
            eventually(CHANGE_TIMEOUT, || {
                self.traffic.next_rounds(5);
                let list = self.operator.run(&format!("instance list {service} -n prod"))?;
                let unhealthy = list.lines().filter(|line| line.contains("unhealthy")).count();
                ensure(!list.contains("retained") && unhealthy == failing, || list.clone())
            });
        }
    }

    /// Starts a broken release, and tries to drain both old hosts. Only `last` is left.
    fn release_broken(&self, [first, last]: [Host; 2]) {
        let broken = [Host::new(), Host::new()];
        broken.iter().for_each(|host| self.fleet.start(*host, State::Broken));
        for result in self.wait(broken[0], "3s") {
            let output = result.unwrap_err();
            assert!(output.contains("503"), "{output}");
        }
        self.retire(first);
        for port in last.ports() {
            let output = self.drain(port).unwrap_err();
            assert!(output.contains("--force"), "{output}");
        }
        self.traffic.next_rounds(WARM_UP_ROUNDS);
        broken.iter().for_each(|host| self.fleet.stop(*host));
    }

    /// Replaces `old` with `new` under a check with a wrong path, and undoes that check.
    fn deploy_under_wrong_path(&self, binding: &str, [old, staying, new]: [Host; 3]) {
        self.traffic.assert_spread(&[old, staying], || {
            assert!(self.operator.bind(binding).unwrap_err().contains("healthy instances would fail"));
            self.operator.bind(&format!("{binding} --force")).unwrap();
            self.wait_until_spared(2);
            self.fleet.start(new, State::Working);
            self.traffic.wait_for_spread(&[new], &[]);
        });
        self.traffic.assert_spread(&[staying, new], || {
            self.retire(old);
            self.operator.run("check undo -n prod").unwrap();
            self.wait_until_settled(0);
        });
    }

    /// Lets four of five local hosts report DOWN beside five remote ones. Dubbo registers no service
    /// cluster, so only the Spring consumer has a zone.
    fn fail_most_of_a_zone(&self, [survivor, other]: [Host; 2]) {
        let added = [LOCAL_ZONE; 3].map(Host::without_dubbo);
        let remote = ["SH"; 5].map(Host::without_dubbo);
        self.operator.run(&format!("plugin label 127.0.0.0/8 cluster={LOCAL_ZONE}")).unwrap();
        let filter = r#"plugin bind same-cluster-first -n prod --settings {"min-healthy-percent":50}"#;
        self.operator.run(filter).unwrap();
        added.iter().chain(&remote).for_each(|host| self.fleet.start(*host, State::Working));
        self.wait_for_passes(&remote);
        let wait_for_calls = |others: &[Host]| {
            let expected: BTreeSet<_> =
                others.iter().chain([&survivor]).map(|host| Ok(host.web_port)).collect();
            eventually(CHANGE_TIMEOUT, || {
                let rounds = self.traffic.next_rounds(CAPACITY_WINDOW);
                let called: BTreeSet<_> = rounds.into_iter().map(|[spring, ..]| spring).collect();
                ensure(called == expected, || format!("called {called:?}, expected {expected:?}"))
            });
        };
        let failing = [&added[..], &[other]].concat();
        wait_for_calls(&failing);
        let rounds = self.traffic.during(|| {
            failing.iter().for_each(|host| self.fleet.set(*host, State::Down));
            wait_for_calls(&remote);
            failing.iter().for_each(|host| self.fleet.set(*host, State::Working));
            wait_for_calls(&failing);
        });
        let calls: Vec<_> = rounds.iter().map(|[spring, ..]| spring).collect();
        let load = |window: &[_]| window.iter().filter(|call| Some(*call) == window.last()).count();
        let excess = calls.windows(CAPACITY_WINDOW).filter(|window| load(window) > CAPACITY).count();
        eprintln!("{excess} of {} calls of the Spring consumer exceeded a host's capacity", calls.len());
        assert_eq!(excess, 0, "{calls:?}");
    }
}

#[test]
fn deployments_fail_no_call() {
    let deployment = Deployment::reserve();
    let [a, b, c, d, e, f, g] = [(); 7].map(|()| Host::new());
    let site = Site::start(&deployment, None, &[a]);
    let Site { traffic, operator, fleet } = &site;
    let errors = traffic.count_failures("one start with --readiness=false", || {
        site.deploy(b);
        traffic.wait_for_spread(&[a, b], &[]);
    });
    assert!(!errors.is_empty(), "the consumers hide failures");
    operator.bind("path=/actuator/health --readiness").unwrap();
    site.wait_for_passes(&[a, b]);

    traffic.assert_no_failure("rolling deployment at new addresses", || {
        for (old, new) in [(a, c), (b, d)] {
            site.deploy(new);
            site.retire(old);
        }
    });
    traffic.assert_no_failure("rolling deployment at the same addresses", || {
        for host in [c, d] {
            site.retire(host);
            site.deploy(host);
        }
        traffic.wait_for_spread(&[c, d], &[]);
    });
    traffic.assert_no_failure("broken release, drains and rollback", || {
        site.release_broken([c, d]);
        site.deploy(e);
        traffic.wait_for_spread(&[d, e], &[]);
    });
    traffic.assert_no_failure("deployment under a wrong path", || {
        site.deploy_under_wrong_path("path=/wrong --readiness", [d, e, f]);
    });
    site.deploy(g);
    traffic.wait_for_spread(&[g], &[]);
    site.hide(g);
    traffic.assert_no_failure("restarts of the members", || {
        traffic.assert_spread(&[e, f], || {
            MEMBERS.iter().for_each(|member| operator.restart(member, None));
            site.wait_until_settled(1);
            operator.kill_and_start_all();
            site.wait_until_settled(1);
            site.wait_for_passes(&[e, f]);
        });
    });
    fleet.stop(g);
    traffic.assert_no_failure("four of five fail in one zone", || site.fail_most_of_a_zone([e, f]));
}

#[test]
#[ignore = "needs the last release, which `tests/run upgrade` builds"]
fn deployments_fail_no_call_during_a_rolling_upgrade() {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let release = PathBuf::from(std::env::var("MUSTER_RELEASE_BIN").expect("run by tests/run upgrade"));
    let deployment = Deployment::reserve();
    let [a, b, c, d] = [(); 4].map(|()| Host::new());
    let site = Site::start(&deployment, Some(&release), &[a, b, c]);
    let Site { traffic, operator, fleet } = &site;
    let upgrade = |member: &str| {
        operator.restart(member, Some(Path::new(&binary())));
        site.wait_until_settled(1);
    };
    site.hide(c);
    traffic.assert_no_failure("rolling upgrade", || {
        traffic.assert_spread(&[a, b], || upgrade(MEMBERS[0]));
        fleet.stop(c);
        site.deploy_under_wrong_path("path=/wrong", [a, b, d]);
        fleet.start(a, State::Working);
        traffic.wait_for_spread(&[a], &[]);
        site.hide(a);
        traffic.assert_spread(&[b, d], || {
            upgrade(MEMBERS[1]);
            // Readiness works beside a member of the previous release.
            operator.bind("path=/actuator/health --readiness").unwrap();
            site.wait_for_passes(&[b, d]);
            site.deploy(c);
        });
        traffic.wait_for_spread(&[b, c, d], &[]);
        traffic.assert_spread(&[b, c, d], || upgrade(MEMBERS[2]));
    });
}
