//! The accidents: how each is caused and repaired, and what the manual says of its member.

use super::Random;
use super::applications::{Applications, HEARTBEATING};
use super::cuts::{Minority, links_around};
use super::lookup::{DEFECTS, Defect, LOOKUPS, Lookup, restart_slowly};
use super::operator::{add_with_copied_address, recover_and_thaw, remove_new_machine};
use super::oracle::MemberState;
use super::power_cut::{LastWrite, cut_power};
use super::site::{CONFIGS, MEMBERS, Site, get, others, send};
use base64::Engine;
use muster_tests::clock::DAY;
use muster_tests::node::{START_DEADLINE, binary, copy_dir};
use muster_tests::observe::ELECTION_TIMEOUT;
use muster_tests::process::{limit_file_size, run};
use muster_tests::production::{self, PORT};
use muster_tests::wait::ensure;
use muster_tests::{Http, Reply, Request, eventually, name};
use std::process::Command;
use std::time::Duration;

pub(super) const MEMBER_KINDS: u64 = 21;
const OTHER_KINDS: u64 = 5;
const CLOCK_OFFSETS: [i64; 6] = [60, 8 * 3600, 365 * DAY, -60, -8 * 3600, -365 * DAY];
/// Longer than it takes to declare a member down and to expire the HTTP clients that it served.
const LONG_OUTAGE: Duration = Duration::from_secs(50);
/// Each write of this size gets a log entry, and so a sync, of its own.
const BALLAST_BYTES: usize = 300_000;
/// The part that is restored from a backup.
const SPARE: &str = "muster-4";

/// One accident. Numbers are members.
#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    /// It reaches neither the other members nor the checked servers.
    Outage(usize),
    HungDisk(usize),
    MistypedSecret(usize),
    /// It was down while the others got a new key, and a secret was encrypted with that.
    MissedKey(usize),
    /// It starts from an older copy of its data directory.
    RolledBack(usize),
    /// It is removed from the Raft group while it runs.
    Removed(usize),
    /// All members restart in turn, beginning with this one.
    RollingRestart(usize),
    /// It stops, and returns after the others have declared it down.
    Restart(usize),
    Killed(usize),
    /// It starts without data, and cannot reach the others.
    EmptyDisk(usize),
    SlowDisk(usize),
    FullDisk(usize),
    /// It reaches the other members, but not the checked servers.
    Firewalled(usize),
    /// It restarts while it cannot reach the others.
    IsolatedRestart(usize),
    /// These reach only each other, and still the checked servers.
    Partition(Minority),
    /// The first member reaches only the second.
    SingleLink(usize, usize),
    BrokenLink(usize, usize),
    /// Packets of the connections that the first opens to the second are dropped.
    OneWayLink(usize, usize),
    /// The two have exchanged their addresses, and all names are stale.
    SwappedAddresses(usize, usize),
    Frozen(usize),
    /// All members are killed, and this one returns first.
    PowerCut(usize, LastWrite),
    /// All disks are slow, and this member, the leader, is killed.
    SlowDisks(usize),
    /// This member is recovered while the others are frozen, and they return with their quorum.
    ReturningGroup(usize),
    /// A new machine starts with this member's `node.address`, and the member restarts.
    CopiedAddress(usize),

    ProxyRestarts,
    /// LDAP is down, while a script keeps using a password of it through the proxy.
    DeadDirectory,
    /// A backup runs on a spare machine with this cluster's secret and member list, and has clients of its own.
    ForeignMember,
    /// The clock is off by this many seconds.
    Clock(usize, i64),
    /// All members use this lookup, whose sources have a defect. The member is its victim.
    Lookup(Lookup, Defect, usize),
}

impl Fault {
    /// Returns a fault that may cost one member, in most seeds after one that costs none. So a quorum remains, or
    /// returns right after a power cut.
    /// Consecutive seeds cover every kind, and then every pair.
    pub(super) fn generate(seed: u64, leader: usize) -> Vec<Self> {
        let mut random = Random(seed);
        // Relative to the leader, so that a seed hits the same roles in every run.
        let member = (leader + random.below(3)) % 3;
        let (other, follower) = (others(member)[random.below(2)], others(leader)[random.below(2)]);
        let first = match seed % OTHER_KINDS {
            0 => None,
            1 => Some(Self::DeadDirectory),
            2 => Some(Self::ProxyRestarts),
            3 => Some(Self::ForeignMember),
            _ => Some(Self::Clock(random.below(3), CLOCK_OFFSETS[random.below(CLOCK_OFFSETS.len())])),
        };
        let second = match seed % MEMBER_KINDS {
            0 => Self::Outage(member),
            1 => Self::HungDisk(member),
            2 => Self::MistypedSecret(member),
            3 => Self::MissedKey(member),
            4 => Self::RolledBack(member),
            5 => Self::EmptyDisk(member),
            6 => Self::RollingRestart(member),
            7 => Self::Removed(member),
            8 => Self::Killed(member),
            9 => Self::SlowDisk(follower),
            10 => Self::FullDisk(member),
            11 => Self::Firewalled(member),
            12 => Self::IsolatedRestart(member),
            13 => Self::BrokenLink(leader, follower),
            14 => Self::OneWayLink(member, other),
            15 => Self::SwappedAddresses(member, other),
            16 => Self::Frozen(member),
            17 => Self::PowerCut(member, LastWrite::Publish),
            18 => Self::PowerCut(member, LastWrite::KeyRemoval),
            19 => Self::PowerCut(member, LastWrite::MissedPublish),
            _ => Self::SlowDisks(leader),
        };
        first.into_iter().chain([second]).collect()
    }

    /// Returns a faulty lookup, followed by restarts. 20 consecutive seeds cover every pair of lookup and
    /// defect, and 60 cover each pair with each kind of restart.
    pub(super) fn generate_for_lookup(seed: u64, leader: usize) -> Vec<Self> {
        let victim = (leader + Random(seed).below(3)) % 3;
        let index = usize::try_from(seed).expect("a small seed");
        let lookup = Self::Lookup(LOOKUPS[index % LOOKUPS.len()], DEFECTS[index % DEFECTS.len()], victim);
        let [second, third] = others(victim).map(Self::Restart);
        match seed % 3 {
            0 => vec![lookup, Self::Restart(victim)],
            1 => vec![lookup, Self::PowerCut(victim, LastWrite::Publish)],
            _ => vec![lookup, Self::Restart(victim), second, third],
        }
    }

    /// Returns the outcome of an operator's action. Seeds 0 and 1 hit the leader, and the next four a follower.
    pub(super) fn generate_for_operator(seed: u64, leader: usize) -> Vec<Self> {
        let member = (leader + usize::try_from(seed / 2).expect("a small seed")) % 3;
        vec![if seed.is_multiple_of(2) { Self::ReturningGroup(member) } else { Self::CopiedAddress(member) }]
    }

    /// Returns whether the fault or its repair may cost `member` its readiness.
    pub(super) fn affects(self, member: usize) -> bool {
        match self {
            Self::Outage(hit)
            | Self::HungDisk(hit)
            | Self::MistypedSecret(hit)
            | Self::MissedKey(hit)
            | Self::RolledBack(hit)
            | Self::Removed(hit)
            | Self::Restart(hit)
            | Self::Killed(hit)
            | Self::EmptyDisk(hit)
            | Self::SlowDisk(hit)
            | Self::SlowDisks(hit)
            | Self::FullDisk(hit)
            | Self::IsolatedRestart(hit)
            | Self::CopiedAddress(hit)
            | Self::SingleLink(hit, _)
            | Self::Frozen(hit) => hit == member,
            Self::BrokenLink(one, other)
            | Self::OneWayLink(one, other)
            | Self::SwappedAddresses(one, other) => [one, other].contains(&member),
            Self::RollingRestart(_) | Self::PowerCut(..) | Self::ReturningGroup(_) => true,
            Self::Firewalled(_)
            | Self::Partition(_)
            | Self::ProxyRestarts
            | Self::DeadDirectory
            | Self::ForeignMember
            | Self::Clock(..)
            | Self::Lookup(..) => false,
        }
    }

    /// Returns the states that the manual states for members during this fault.
    pub(super) fn outcomes(self, site: &Site) -> Vec<(usize, MemberState)> {
        match self {
            // The others elect any of their own. A member that reaches a working leader stays fit.
            Self::SingleLink(member, reached) => {
                let reaches_leader = site.leader_known_to(reached) == reached;
                vec![(member, if reaches_leader { MemberState::Fit } else { MemberState::Unfit })]
            }
            Self::Outage(member) | Self::IsolatedRestart(member) => vec![(member, MemberState::Isolated)],
            Self::Partition(members) => members.map(|member| (member, MemberState::Isolated)).into(),
            Self::HungDisk(member)
            | Self::MistypedSecret(member)
            | Self::MissedKey(member)
            | Self::RolledBack(member)
            | Self::Removed(member)
            | Self::EmptyDisk(member) => vec![(member, MemberState::Unfit)],
            Self::ReturningGroup(survivor) => {
                let [first, second] = others(survivor).map(|member| (member, MemberState::Unfit));
                vec![(survivor, MemberState::Fit), first, second]
            }
            // The oracle excuses an isolated member, but these must isolate none.
            Self::Lookup(..) | Self::CopiedAddress(_) => {
                (0..production::MEMBERS.len()).map(|member| (member, MemberState::Fit)).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Returns how long the fault must last at least, for the timers that it starts to expire.
    pub(super) fn min_duration(self) -> Duration {
        if matches!(self, Self::Outage(_) | Self::Partition(_)) { LONG_OUTAGE } else { Duration::ZERO }
    }

    pub(super) fn inject(self, site: &Site, applications: &Applications<'_>) {
        let deployment = &site.deployment;
        match self {
            Self::Outage(member) => {
                site.links_of(member).for_each(|link| link.silence());
                site.machines[member].reject_servers(true);
            }
            Self::HungDisk(member) => site.machines[member].delay_syncs(Duration::MAX),
            Self::MistypedSecret(member) => {
                site.restart(member, || write_secret(site, member, "a mistyped cluster secret"))
            }
            Self::MissedKey(member) => {
                site.restart(member, || rotate_key_without(site, applications, member))
            }
            Self::RolledBack(member) => {
                site.restart(member, || copy_dir(&site.file(member, "data"), &site.file(member, "old-data")));
                // The others must have seen the later start.
                site.wait_healthy(super::oracle::BOUND);
                site.restart(member, || {
                    site.wipe_data(member);
                    std::fs::rename(site.file(member, "old-data"), site.file(member, "data"))
                        .expect("the copy is moved");
                });
            }
            Self::Removed(member) => {
                site.cli(others(member)[0], &["raft", "remove", &site.raft_address(member)])
                    .expect("it is removed");
            }
            Self::RollingRestart(first) => {
                for member in [first].into_iter().chain(others(first)) {
                    site.restart(member, || ());
                    site.wait_healthy(super::oracle::BOUND);
                }
            }
            Self::Restart(member) => restart_slowly(site, member),
            Self::Killed(member) => deployment.kill(MEMBERS[member]),
            Self::EmptyDisk(member) => site.restart(member, || {
                site.wipe_data(member);
                site.links_of(member).for_each(|link| link.silence());
            }),
            Self::SlowDisk(member) => {
                site.machines[member].delay_syncs(Duration::from_secs(4));
                publish_ballast(site, others(member)[0], 14);
            }
            Self::FullDisk(member) => {
                let size = site.file(member, "data/muster.redb").metadata().expect("the durable data").len();
                limit_file_size(deployment.id(MEMBERS[member]), Some(size + (1 << 20)));
                publish_ballast(site, others(member)[0], 7);
            }
            Self::Firewalled(member) => site.machines[member].reject_servers(true),
            Self::IsolatedRestart(member) => {
                site.restart(member, || site.links_of(member).for_each(|link| link.silence()))
            }
            Self::BrokenLink(one, other) => {
                site.links_between(one, other).iter().for_each(|link| link.silence())
            }
            Self::Partition(members) => {
                links_around(site, members, None).iter().for_each(|link| link.silence())
            }
            Self::SingleLink(member, reached) => {
                links_around(site, [member; 2], Some(reached)).iter().for_each(|link| link.silence())
            }
            Self::OneWayLink(from, to) => site.machines[from].links[to].silence(),
            Self::SwappedAddresses(one, other) => {
                for machine in &site.machines {
                    machine.route(one, other);
                    machine.route(other, one);
                }
                // Their restart would close the connections.
                for link in site.links_of(one).chain(site.links_of(other)) {
                    link.cut();
                    link.heal();
                }
            }
            Self::Frozen(member) => deployment.signal(MEMBERS[member], "STOP"),
            Self::PowerCut(first, last_write) => cut_power(site, applications, first, last_write),
            Self::SlowDisks(leader) => {
                site.machines.iter().for_each(|machine| machine.delay_syncs(Duration::from_secs(1)));
                deployment.kill(MEMBERS[leader]);
            }
            Self::ReturningGroup(survivor) => recover_and_thaw(site, applications, survivor),
            Self::CopiedAddress(victim) => add_with_copied_address(site, victim),
            Self::ProxyRestarts => {}
            Self::DeadDirectory => deployment.kill("ldap"),
            Self::ForeignMember => start_spare(site),
            Self::Clock(member, seconds) => site.machines[member].set_clock_offset(seconds),
            Self::Lookup(lookup, defect, victim) => lookup.inject(site, defect, victim),
        }
    }

    /// Does what happens again and again while the fault lasts.
    pub(super) fn recur(self, site: &Site) {
        let deployment = &site.deployment;
        match self {
            Self::ProxyRestarts => {
                deployment.stop("nginx");
                deployment.start("nginx", &[]);
            }
            Self::DeadDirectory => {
                let password = deployment.secret("owner.password");
                let read = format!("{CONFIGS}&dataId=none&username=owner&password={password}");
                (0..production::MEMBERS.len()).for_each(|_| drop(send("", &site.proxy, "GET", &read)));
            }
            // It serves again while the members are down. The oracle judges whether they get its instance.
            Self::ForeignMember => drop(register_at_spare(site)),
            _ => {}
        }
    }

    /// Repairs the fault as the manual says.
    pub(super) fn repair(self, site: &Site) {
        let deployment = &site.deployment;
        match self {
            Self::Outage(member)
            | Self::EmptyDisk(member)
            | Self::IsolatedRestart(member)
            | Self::SingleLink(member, _)
            | Self::Firewalled(member) => {
                site.links_of(member).for_each(|link| link.heal());
                site.machines[member].reject_servers(false);
            }
            Self::HungDisk(member) | Self::SlowDisk(member) => {
                site.machines[member].delay_syncs(Duration::ZERO)
            }
            Self::MistypedSecret(member) => {
                site.restart(member, || write_secret(site, member, &deployment.secret("cluster.secret")));
            }
            Self::MissedKey(member) => {
                let settings =
                    |member| std::fs::read_to_string(site.file(member, "muster.toml")).expect("the settings");
                set_keys(site, member, keys_line(&settings(others(member)[0])));
            }
            Self::RolledBack(member) | Self::Removed(member) => {
                site.restart(member, || site.wipe_data(member))
            }
            Self::ReturningGroup(survivor) => others(survivor)
                .into_iter()
                .for_each(|member| site.restart(member, || site.wipe_data(member))),
            Self::Partition(members) => links_around(site, members, None).iter().for_each(|link| link.heal()),
            Self::CopiedAddress(_) => remove_new_machine(site),
            Self::Killed(member) => site.start_member(member),
            Self::FullDisk(member) => limit_file_size(deployment.id(MEMBERS[member]), None),
            Self::BrokenLink(one, other) | Self::OneWayLink(one, other) => {
                site.links_between(one, other).iter().for_each(|link| link.heal());
            }
            Self::SwappedAddresses(one, other) => {
                for machine in &site.machines {
                    machine.route(one, one);
                    machine.route(other, other);
                }
            }
            Self::Frozen(member) => deployment.signal(MEMBERS[member], "CONT"),
            Self::SlowDisks(leader) => {
                site.machines.iter().for_each(|machine| machine.delay_syncs(Duration::ZERO));
                site.start_member(leader);
            }
            Self::RollingRestart(_) | Self::Restart(_) | Self::PowerCut(..) | Self::ProxyRestarts => {}
            Self::DeadDirectory => deployment.start("ldap", &[]),
            Self::ForeignMember => {
                deployment.kill(SPARE);
                std::fs::remove_dir_all(deployment.path(SPARE)).expect("the spare is removed");
            }
            Self::Clock(member, _) => site.machines[member].set_clock_offset(0),
            Self::Lookup(lookup, ..) => lookup.repair(site),
        }
    }
}

fn write_secret(site: &Site, member: usize, secret: &str) {
    std::fs::write(site.file(member, "cluster.secret"), secret).expect("the secret is written");
}

/// Publishes large contents, whatever the outcome.
fn publish_ballast(site: &Site, member: usize, count: usize) {
    for number in 0..count {
        drop(site.publish(member, "ballast", &format!("{number}{}", "x".repeat(BALLAST_BYTES))));
    }
}

fn keys_line(settings: &str) -> &str {
    settings.lines().find(|line| line.starts_with("keys = [")).expect("the encryption keys")
}

fn set_keys(site: &Site, member: usize, line: &str) {
    let file = site.file(member, "muster.toml");
    let settings = std::fs::read_to_string(&file).expect("the settings");
    std::fs::write(file, settings.replace(keys_line(&settings), line)).expect("the settings are written");
    site.deployment.reload(MEMBERS[member]);
}

/// Puts a new key first on the other members, and publishes a secret with it.
fn rotate_key_without(site: &Site, applications: &Applications<'_>, absent: usize) {
    let (id, [first, second]) = (name("cipher-rotated"), others(absent));
    let key = base64::prelude::BASE64_STANDARD.encode(format!("{id:>32}"));
    let settings = std::fs::read_to_string(site.file(first, "muster.toml")).expect("the settings");
    let line = keys_line(&settings).replace('[', &format!("[{key:?}, "));
    [first, second].into_iter().for_each(|member| set_keys(site, member, &line));
    // The older key encrypts until the members have noticed both the stop and each other's new key.
    eventually(ELECTION_TIMEOUT, || {
        applications.publish(first, &id)?;
        let report = get(&site.administrator, &site.members[first], "/v3/admin/muster/config/encryption")?;
        ensure(report["data"]["keys"][0]["contents"]["versions"] == 1, || report.to_string())
    });
}

/// Restores a backup on a spare machine, with a copy of the first member's files, and waits until it withdraws.
fn start_spare(site: &Site) {
    let (deployment, address) = (&site.deployment, site.deployment.address_of(SPARE));
    let spare = deployment.path(SPARE);
    // The certificate does not name the spare, so its clients use plaintext.
    site.copy_files(0, SPARE, |text| {
        let text = text.replace(&site.members[0].addr.to_string(), &format!("{address}:{PORT}"));
        text.replace("plaintext = false", "plaintext = true")
    });
    // It starts alone, so that it has a client when it meets the cluster.
    let members = std::fs::read_to_string(spare.join("cluster.conf")).expect("the copy");
    let list = |others: &str| {
        std::fs::write(spare.join("cluster.conf"), format!("{others}{address}:{PORT}\n")).expect("written");
    };
    list("");
    site.cli(0, &["backup", "--out", &format!("{SPARE}/backup")]).expect("a backup");
    let mut restore = Command::new(binary());
    run(restore.args(["restore", "backup", "--config", "muster.toml"]).current_dir(&spare), START_DEADLINE);
    deployment.start(SPARE, &[]);
    let await_reply = |status: u16, text: &str| {
        eventually(ELECTION_TIMEOUT, || {
            let reply = register_at_spare(site);
            ensure(reply.status == status && reply.body.contains(text), || format!("the spare: {reply:?}"))
        });
    };
    await_reply(200, "ok");
    // A restored node yields to a listed member that has a quorum.
    list(&members);
    await_reply(503, "has yielded to");
}

fn register_at_spare(site: &Site) -> Reply {
    let address = site.deployment.address_of(SPARE);
    let instance = format!("namespaceId=prod&serviceName={HEARTBEATING}&ip={address}&port=1");
    let register = Request::new("POST", format!("/nacos/v1/ns/instance?{instance}"))
        .header("Authorization", &format!("Bearer {}", site.pipeline));
    Http { addr: (address, PORT).into() }.send(&register)
}
