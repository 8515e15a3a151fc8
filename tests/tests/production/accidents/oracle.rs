//! Judges the deployment by what its clients see. It knows what the applications did, and nothing of the faults.
//!
//! Given a quorum that reaches the servers:
//! 1. An acknowledged registration appears at every fit member, or its client moves.
//! 2. No consumer gets an empty list for a service whose provider stayed up.
//! 3. An instance's health at the fit members is its server's true state, and a server that stayed up is never unhealthy.
//! 4. A new client that lists all members reads every configuration, secrets included.
//!
//! Even without a quorum:
//!
//! 5. A member never serves an older content than it has served, nor accepts a key that it has refused.
//! 6. A listener is never moved to an older content.
//! 7. While a member is fit, the proxy fails no read and no login. It applies no write twice.
//!
//! Clients of an isolated member keep their lists, and agree after it heals. Besides, no fit member stays stale,
//! and `muster status` reports a member that is not.
//!
//! Safety is watched all the time. Liveness is tested in rounds: each changes something of every
//! kind, and ends as soon as all have followed.

use super::applications::{ARRIVALS, Application, Applications, LISTENED, STEADY, SWITCHING, version_of};
use super::progress::ServedStates;
use super::site::{CONFIGS, MEMBERS, Site, get, send};
use muster_tests::client::JAVA_2;
use muster_tests::wait::ensure;
use muster_tests::{Stopwatch, eventually};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

/// Deadline for an unfit member to stop serving: the manual's 30 s, and 8 s for the drill to observe it.
pub(super) const UNFIT_BOUND: Duration = Duration::from_secs(38);
/// That limit, plus the manual's limit on the time in which its SDKs move and register again.
pub(super) const BOUND: Duration = UNFIT_BOUND.saturating_add(Duration::from_secs(30));
const SHOWN_VIOLATIONS: usize = 12;

/// The state of a member as its clients see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemberState {
    Fit,
    /// It is ready, lists fewer members as up than it needs for a quorum, and reaches no working leader.
    Isolated,
    /// It says that it is not ready.
    Unfit,
    /// It does not respond.
    Absent,
}

struct Observations {
    member_states: Vec<MemberState>,
    /// The members that were unfit since this was last taken.
    were_unfit: BTreeSet<usize>,
    violations: Vec<String>,
    samples: Vec<usize>,
    /// By member, and data id or API key.
    served: BTreeMap<(usize, String), ServedStates>,
}

pub(super) struct Oracle<'a> {
    site: &'a Site,
    applications: &'a Applications<'a>,
    /// The services whose providers stay up, with their instances.
    lasting: BTreeMap<String, Vec<String>>,
    observations: Mutex<Observations>,
}

impl<'a> Oracle<'a> {
    pub(super) fn new(site: &'a Site, applications: &'a Applications<'a>) -> Self {
        let observations = Observations {
            member_states: vec![MemberState::Absent; site.members.len()],
            were_unfit: BTreeSet::new(),
            violations: Vec::new(),
            samples: vec![0; site.members.len()],
            served: BTreeMap::new(),
        };
        Self {
            site,
            applications,
            lasting: applications.lasting_services(),
            observations: Mutex::new(observations),
        }
    }

    fn observations(&self) -> MutexGuard<'_, Observations> {
        self.observations.lock().expect("not poisoned")
    }

    pub(super) fn member_states(&self) -> Vec<MemberState> {
        self.observations().member_states.clone()
    }

    pub(super) fn are_all_fit(&self) -> bool {
        self.member_states().iter().all(|state| *state == MemberState::Fit)
    }

    /// Returns the members that were unfit since the last call.
    pub(super) fn take_unfit(&self) -> BTreeSet<usize> {
        std::mem::take(&mut self.observations().were_unfit)
    }

    fn members_that_are(&self, member_state: MemberState) -> Vec<usize> {
        let member_states = self.member_states();
        self.site.all().filter(|member| member_states[*member] == member_state).collect()
    }

    fn has_isolated_member(&self) -> bool {
        self.member_states().contains(&MemberState::Isolated)
    }

    /// Samples a member: its state, its durable data, the steady servers, and one other list in turn.
    pub(super) fn watch_member(&self, member: usize) {
        let member_state = self.member_state_of(member);
        let turn = {
            let mut observations = self.observations();
            observations.member_states[member] = member_state;
            observations.were_unfit.extend((member_state == MemberState::Unfit).then_some(member));
            observations.samples[member] += 1;
            observations.samples[member] % self.lasting.len()
        };
        if member_state == MemberState::Absent {
            return;
        }
        self.watch_durable_data(member);
        for service in self.lasting.keys().skip(turn).take(1).map(String::as_str).chain([STEADY]) {
            // A member may refuse, but not answer wrongly.
            if let Ok(hosts) = self.site.list(member, service) {
                self.record(self.judge_list(MEMBERS[member], service, &hosts));
            }
        }
    }

    fn watch_durable_data(&self, member: usize) {
        let observe = |name: &str, object: &str, state| {
            let verdict =
                self.observations().served.entry((member, object.to_owned())).or_default().observe(state);
            self.record(verdict.map_err(|error| format!("rule 5: at {}, {name} {error}", MEMBERS[member])));
        };
        let id = LISTENED[0];
        if let Ok(content) = self.site.read(member, id)
            && let Some(version) = self.applications.acknowledged_version(&content)
        {
            observe(id, id, version);
        }
        if let Some(key) = self.applications.revoked_key()
            && let Ok(reply) =
                send(&key, &self.site.members[member], "GET", &format!("{CONFIGS}&dataId={id}"))
            && [200, 403].contains(&reply.status)
        {
            observe("a removed key", &key, u16::from(reply.status == 403));
        }
    }

    fn member_state_of(&self, member: usize) -> MemberState {
        let server = &self.site.members[member];
        match send("", server, "GET", "/v1/console/health/readiness").map(|reply| reply.status) {
            Err(_) => return MemberState::Absent,
            Ok(200) => {}
            Ok(_) => return MemberState::Unfit,
        }
        let list = get(&self.site.administrator, server, "/v1/core/cluster/nodes?withInstances=false")
            .unwrap_or_default();
        let is_up = |node: &&serde_json::Value| node["state"] == "UP";
        let up = list["data"].as_array().map(|nodes| nodes.iter().filter(is_up).count());
        let groups = &list["data"][0]["extendInfo"]["raftMetaData"]["metaDataMap"];
        let voters = groups["naming_persistent_service_v2"]["raftGroupMember"].as_array().map(Vec::len);
        let is_in_minority = up.is_some_and(|up| 2 * up <= voters.unwrap_or(self.site.members.len()));
        let can_write = || {
            let status = get(&self.site.administrator, server, "/v3/admin/muster/status");
            status.is_ok_and(|status| status["data"]["writesPossible"]["ok"] == true)
        };
        if is_in_minority && !can_write() { MemberState::Isolated } else { MemberState::Fit }
    }

    /// Samples the proxy. It may be down, but must not fail a read or a login that a member could serve.
    pub(super) fn watch_proxy(&self) {
        let fit_before = self.members_that_are(MemberState::Fit);
        let was_servable =
            || fit_before.iter().any(|member| self.member_state_of(*member) == MemberState::Fit);
        let read = self.site.read_through_proxy(LISTENED[0]);
        for (request, reply, expected) in
            [("read", read, "version="), ("login", self.site.log_in(), "accessToken")]
        {
            let Ok(reply) = reply else { continue };
            let is_served = reply.status == 200 && reply.body.contains(expected);
            self.record(ensure(is_served || !was_servable(), || {
                format!("rule 7: the proxy answers a {request} with {} {}", reply.status, reply.body)
            }));
        }
    }

    fn record(&self, verdict: Result<(), String>) {
        if let Err(violation) = verdict {
            let mut observations = self.observations();
            let member_states = observations.member_states.clone();
            observations.violations.push(format!(
                "{}: {violation}, while the members are {member_states:?}",
                super::time_of_day()
            ));
        }
    }

    /// Judges a list of a lasting service that `observer` has seen.
    fn judge_list(&self, observer: &str, service: &str, hosts: &[String]) -> Result<(), String> {
        let instances = &self.lasting[service];
        let is_registered =
            |host: &String| instances.iter().any(|known| known.split('=').next() == host.split('=').next());
        ensure(!hosts.is_empty(), || format!("rule 2: {observer} has an empty list of {service}"))?;
        ensure(hosts.iter().all(is_registered), || {
            format!("{observer} has an instance of {service} that nobody registered here: {hosts:?}")
        })?;
        ensure(service != STEADY || hosts == instances, || {
            format!("rule 3: all servers stayed up, but {observer} has {hosts:?}")
        })
    }

    /// Fails if something has happened so far that must never happen.
    pub(super) fn check_history(&self) -> Result<(), String> {
        let mut violations = self.observations().violations.clone();
        for Application { name, client, .. } in &self.applications.residents {
            for service in self.lasting.keys() {
                let changes = client.changes(service);
                violations.extend(
                    changes.iter().filter_map(|change| self.judge_list(name, service, &change.hosts).err()),
                );
            }
            for id in LISTENED {
                let contents = client.config_contents(id);
                let versions: Vec<_> = contents
                    .iter()
                    .filter_map(|content| self.applications.acknowledged_version(content))
                    .collect();
                if !versions.is_sorted() {
                    violations.push(format!("rule 6: {name} got these versions of {id}: {versions:?}"));
                }
            }
            let contents = LISTENED.iter().flat_map(|id| client.config_contents(id));
            let unknown = contents.filter(|content| version_of(content).is_none());
            violations.extend(unknown.map(|content| format!("{name} was told the content {content:?}")));
        }
        let first = &violations[..violations.len().min(SHOWN_VIOLATIONS)];
        ensure(violations.is_empty(), || format!("{} violations:\n{}", violations.len(), first.join("\n")))
    }

    #[track_caller]
    pub(super) fn assert_no_violation(&self) {
        assert!(self.check_history().is_ok(), "a rule was broken; see the violations below");
    }

    /// Runs one round, and panics if a rule does not hold within its bound.
    pub(super) fn round(&self) {
        let round = Round { oracle: self, clock: Stopwatch::start() };
        std::thread::scope(|scope| {
            let round = &round;
            for resident in &self.applications.residents {
                scope.spawn(move || round.registration_appears(resident));
            }
            scope.spawn(|| round.health_follows_the_servers());
            scope.spawn(|| round.providers_are_listed());
            round.publishes_arrive();
            round.status_reports_the_members();
        });
        self.assert_no_violation();
    }
}

struct Round<'a> {
    oracle: &'a Oracle<'a>,
    clock: Stopwatch,
}

impl Round<'_> {
    /// Waits until `holds`, for at most `bound` from the start of the round.
    #[track_caller]
    fn within(&self, bound: Duration, rule: &str, holds: impl Fn() -> Result<(), String>) {
        eventually(bound.saturating_sub(self.clock.elapsed()), || {
            holds().map_err(|error| {
                format!("{rule}: {error}; the members are {:?}", self.oracle.member_states())
            })
        });
    }

    fn at_fit_members(&self, holds: impl Fn(usize) -> Result<(), String>) -> Result<(), String> {
        let fit = self.oracle.members_that_are(MemberState::Fit);
        ensure(!fit.is_empty(), || "no member is fit".to_owned())?;
        fit.into_iter()
            .try_for_each(|member| holds(member).map_err(|error| format!("{}: {error}", MEMBERS[member])))
    }

    /// While a member is isolated, any consumer may be its client, and need not follow.
    fn at_consumers(&self, holds: impl Fn(&Application) -> Result<(), String>) -> Result<(), String> {
        if self.oracle.has_isolated_member() {
            return Ok(());
        }
        let mut residents = self.oracle.applications.residents.iter();
        residents
            .try_for_each(|resident| holds(resident).map_err(|error| format!("{}: {error}", resident.name)))
    }

    fn lists(&self, member: usize, service: &str, instance: &String) -> Result<(), String> {
        let hosts = self.oracle.site.list(member, service)?;
        ensure(hosts.contains(instance), || format!("{instance} is not in {service}: {hosts:?}"))
    }

    /// An instance may be missing at the fit members only while its client uses an isolated member.
    fn is_listed(&self, service: &str, instance: &String) -> Result<(), String> {
        let isolated = self.oracle.members_that_are(MemberState::Isolated);
        self.at_fit_members(|member| self.lists(member, service, instance)).or_else(|error| {
            ensure(isolated.iter().any(|member| self.lists(*member, service, instance).is_ok()), || error)
        })
    }

    fn registration_appears(&self, application: &Application) {
        let port = self.oracle.applications.next_serial();
        self.within(BOUND, "rule 1", || application.register(ARRIVALS, port));
        let instance = format!("{}:{port}=true", application.ip);
        self.within(BOUND, &format!("rule 1, for {}", application.name), || {
            self.is_listed(ARRIVALS, &instance)
        });
    }

    fn providers_are_listed(&self) {
        for (service, instances) in &self.oracle.lasting {
            self.within(BOUND, "rule 1", || {
                instances.iter().try_for_each(|instance| self.is_listed(service, instance))
            });
            for member in self.oracle.members_that_are(MemberState::Isolated) {
                if let Ok(hosts) = self.oracle.site.list(member, service) {
                    let has_lost = hosts.len() < instances.len()
                        && self.oracle.member_state_of(member) == MemberState::Isolated;
                    self.oracle.record(ensure(!has_lost, || {
                        format!("{} is isolated, and has only {hosts:?} of {service}", MEMBERS[member])
                    }));
                }
            }
        }
    }

    fn health_follows_the_servers(&self) {
        let truth = self.oracle.applications.switch_servers();
        let is_true = |hosts: Vec<String>| ensure(hosts == truth, || format!("{hosts:?}, not {truth:?}"));
        self.within(BOUND, "rule 3", || {
            self.at_fit_members(|member| is_true(self.oracle.site.list(member, SWITCHING)?))?;
            self.at_consumers(|consumer| {
                is_true(consumer.client.changes(SWITCHING).pop().map(|last| last.hosts).unwrap_or_default())
            })
        });
    }

    fn publishes_arrive(&self) {
        let (site, applications) = (self.oracle.site, self.oracle.applications);
        for id in LISTENED {
            self.within(BOUND, "a quorum accepts writes", || {
                let fit = self.oracle.members_that_are(MemberState::Fit);
                let member = fit
                    .get(usize::from(applications.next_serial()) % fit.len().max(1))
                    .ok_or("no member is fit")?;
                applications.publish(*member, id)
            });
        }
        let versions = applications.versions();
        let is_current = |id: &str, content: &str| {
            ensure(version_of(content) >= Some(versions[id]), || {
                format!("{id} is {content:?}, not version {}", versions[id])
            })
        };
        self.within(self.clock.elapsed() + UNFIT_BOUND, "no fit member stays stale", || {
            self.at_fit_members(|member| {
                LISTENED.iter().try_for_each(|id| is_current(id, &site.read(member, id)?))
            })
        });
        self.newcomers_start(&versions);
        self.within(BOUND, "listeners are notified", || {
            self.at_consumers(|Application { client, .. }| {
                // After a reconnect, the Go SDK can miss changes for five minutes, also with Nacos.
                let mut ids = LISTENED.iter().filter(|_| client.sdk.name == JAVA_2.name);
                ids.try_for_each(|id| is_current(id, &client.config_contents(id).pop().unwrap_or_default()))
            })
        });
    }

    fn newcomers_start(&self, versions: &BTreeMap<String, u16>) {
        let newcomers = self.oracle.applications.start_newcomers();
        let reads = |newcomer: &Application, id: &str| {
            let content = newcomer.call("read", json!({"config": id}))?;
            let version = content.as_str().and_then(version_of);
            let is_right =
                version >= Some(versions[id]) || version.is_some() && self.oracle.has_isolated_member();
            ensure(is_right, || format!("a new client reads {content} as {id}, not version {}", versions[id]))
        };
        std::thread::scope(|scope| {
            for newcomer in &newcomers {
                scope.spawn(|| {
                    versions.keys().for_each(|id| self.within(BOUND, "rule 4", || reads(newcomer, id)));
                    self.registration_appears(newcomer);
                });
            }
        });
    }

    fn status_reports_the_members(&self) {
        self.within(BOUND, "the status reports a member that is not fit", || {
            if self.oracle.are_all_fit() {
                return Ok(());
            }
            self.at_fit_members(|member| self.oracle.site.cli(member, &["status"]).map_or(Ok(()), Err))
        });
    }
}
