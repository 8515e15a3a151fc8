//! The accident drill for rollouts: a wrong and a right version of a check arrive while members crash,
//! return, get new disks or are upgraded. The oracle is the clients' view: a sick instance never becomes
//! healthy through a version that is paused or was rolled back.
//!
//! `SEEDS=0..12 cargo test -p muster-tests --test cluster rollout_accidents` runs more seeds.

use crate::rollouts::{MASTER, Plugin, REPLICA, Redis, TIMEOUT, timers};
use muster_test_guests::with_manifest;
use muster_tests::cli::{muster, muster_at};
use muster_tests::observe::{wait_all_up, wait_for_leader};
use muster_tests::wait::{ensure, pause};
use muster_tests::{Cluster, Http, Node, Request, eventually};
use ring::digest::{SHA256, digest};
use serde_json::Value;
use std::cell::Cell;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;
use tempfile::TempDir;

/// Variants of the check. The wrong one passes a replica, which only the member that probes it can see.
pub(crate) const RIGHT: &str = "fixed";
const WRONG: &str = "substring";
pub(crate) const NAME: &str = "redis-a";
/// Several probes of every instance.
pub(crate) const OBSERVATION_TIME: Duration = Duration::from_secs(2);

/// Longer than the two scans after which a node takes a file for complete.
const COPY_GAP: Duration = Duration::from_millis(1_600);

/// How the files of a version reach the plugin directories.
#[derive(Clone, Copy)]
pub(crate) struct Copying {
    /// The extensions of the files, in their order of arrival.
    order: &'static [&'static str],
    /// Whether the first half of each file arrives first.
    is_in_parts: bool,
    members: &'static [usize],
}

pub(crate) const AT_ONCE: Copying =
    Copying { order: &["toml", "wasm"], is_in_parts: false, members: &[0, 1, 2] };
/// As Ansible and rsync copy.
const SLOW_COPIES: [Copying; 5] = [
    Copying { order: &["wasm", "toml"], is_in_parts: false, members: &[1] },
    Copying { order: &["wasm"], is_in_parts: true, members: &[2] },
    Copying { order: &["toml", "wasm"], is_in_parts: true, members: &[0, 1, 2] },
    Copying { order: &["wasm", "toml"], is_in_parts: true, members: &[0, 1, 2] },
    Copying { order: &["wasm"], is_in_parts: false, members: &[0, 2] },
];

/// Three members with a plugin directory each, which check three healthy servers and a sick one.
pub(crate) struct Site {
    pub(crate) cluster: Cluster,
    pub(crate) directories: [TempDir; 3],
    pub(crate) servers: [Redis; 4],
    copying: Copying,
}

/// Returns a file that a build writes. The comment makes it a new version.
fn built_file(extension: &str, variant: &str, comment: &str) -> Vec<u8> {
    let plugin = Plugin::new('a', []);
    let manifest = format!("{}# {comment}\n", plugin.manifest());
    let wasm = with_manifest(&plugin.component(variant), &manifest);
    let sha256: String = digest(&SHA256, &wasm).as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    let manifest = manifest.replacen("[plugin]\n", &format!("[plugin]\nsha256 = \"{sha256}\"\n"), 1);
    if extension == "wasm" { wasm } else { manifest.into() }
}

pub(crate) fn write_version(directory: &Path, extensions: &[&str], variant: &str, comment: &str) -> PathBuf {
    for extension in extensions {
        let content = built_file(extension, variant, comment);
        std::fs::write(directory.join("redis").with_extension(extension), content).expect("written");
    }
    directory.join("redis.wasm")
}

impl Site {
    pub(crate) fn start(copying: Copying, accepts_uploads: bool, program: Option<PathBuf>) -> Self {
        let directories = [(); 3].map(|()| TempDir::new().expect("a temporary directory"));
        for member in copying.members {
            write_version(directories[*member].path(), copying.order, RIGHT, "first");
        }
        let next = Cell::new(0);
        let cluster = Cluster::start_with(3, |config| {
            let directory = directories[next.replace(next.get() + 1)].path().to_string_lossy();
            let config = timers(config, "500ms")
                .text("plugins", "directory", &directory)
                .with_program(program.clone());
            if accepts_uploads { config.text("plugins", "unsigned", "warn") } else { config }
        });
        let servers = [REPLICA, MASTER, MASTER, MASTER].map(Redis::start);
        let site = Self { cluster, directories, servers, copying };
        site.wait_whole();
        site.plugin().register(&site.servers);
        site
    }

    pub(crate) fn plugin(&self) -> Plugin<'_> {
        Plugin::new('a', self.cluster.all())
    }

    pub(crate) fn wait_whole(&self) {
        self.cluster.wait_all_ready();
        wait_all_up(&self.cluster);
        wait_for_leader(&self.cluster, 3);
    }

    pub(crate) fn status(&self, member: usize) -> Value {
        self.cluster.node(member).get(format!("/nacos/v3/admin/muster/plugins/versions?name={NAME}")).data()
            [0]
        .clone()
    }

    fn copy(&self, members: &[usize], variant: &str, comment: &str) {
        let Copying { order, is_in_parts, .. } = self.copying;
        for extension in order {
            let content = built_file(extension, variant, comment);
            for length in is_in_parts.then_some(content.len() / 2).into_iter().chain([content.len()]) {
                for directory in members.iter().map(|member| self.directories[*member].path()) {
                    let path = directory.join("redis").with_extension(extension);
                    std::fs::write(path, &content[..length]).expect("written");
                }
                pause(COPY_GAP);
            }
        }
    }

    /// Copies a version, or installs it through a member.
    fn deliver(&self, installer: Option<usize>, variant: &str, comment: &str) {
        let Some(member) = installer else { return self.copy(self.copying.members, variant, comment) };
        let directory = TempDir::new().expect("a temporary directory");
        let file = write_version(directory.path(), self.copying.order, variant, comment);
        self.command(member, &["install", &file.to_string_lossy()]);
    }

    #[track_caller]
    pub(crate) fn command(&self, member: usize, arguments: &[&str]) {
        let (code, output) = muster_at(self.cluster.node(member), &[&["plugin"], arguments].concat());
        assert_eq!(code, Some(0), "{arguments:?}: {output}");
    }

    fn crash(&mut self, member: usize, gets_new_disk: bool) {
        self.cluster.kill(member);
        if gets_new_disk {
            self.cluster.wipe_data(member);
        }
        self.cluster.revive(member);
        self.wait_whole();
        pause(OBSERVATION_TIME);
    }

    /// Runs `work`, and asserts that no member lists the sick server as healthy meanwhile.
    pub(crate) fn watch(&mut self, work: impl FnOnce(&mut Self)) {
        self.plugin().wait_healthy(3);
        let members: Vec<Http> = self.cluster.all().map(Node::http).collect();
        let sick = self.servers[0].port;
        let (running, stopped) = mpsc::sync_channel::<()>(1);
        std::thread::scope(|scope| {
            scope.spawn(move || {
                let request = Request::new("GET", format!("/nacos/v1/ns/instance/list?serviceName={NAME}"));
                let mut sightings = 0;
                while stopped.recv_timeout(Duration::from_millis(50)) == Err(mpsc::RecvTimeoutError::Timeout)
                {
                    let replies = members.iter().filter_map(|member| member.try_send(&request).ok());
                    for list in replies.filter(|reply| reply.status == 200).map(|reply| reply.json()) {
                        for host in
                            list["hosts"].as_array().into_iter().flatten().filter(|host| host["port"] == sick)
                        {
                            assert_eq!(host["healthy"], false, "the sick server is healthy: {list}");
                            sightings += 1;
                        }
                    }
                }
                assert!(sightings > 0, "the sick server was never listed");
            });
            let _running = running;
            work(self);
        });
    }

    /// Waits until all members run a version whose manifest is not `old`, and asserts that it works.
    fn wait_replaced(&self, old: &Value) {
        self.plugin().wait(|status| {
            let version = &status["versions"][0];
            version["state"] == "active" && version["manifestSha256"] != *old && status["obstacle"].is_null()
        });
        pause(OBSERVATION_TIME);
        self.plugin().wait_healthy(3);
    }
}

fn run_seed(seed: usize) {
    // Only odd seeds accept an unsigned upload.
    let installer = (seed % 4 == 3).then_some(seed % 3);
    let victim = |step: usize| (seed / 4 + step) % 3;
    Site::start(SLOW_COPIES[seed % SLOW_COPIES.len()], seed % 2 == 1, None).watch(|site| {
        let first = site.status(0)["versions"][0]["manifestSha256"].clone();
        site.deliver(installer, WRONG, "wrong");
        site.plugin().wait(|status| status["rollout"]["stage"] == "paused");
        let settings = site.cluster.node(0).directory().join("muster.toml");
        eventually(TIMEOUT, || {
            let (_, output) = muster(&["plugin", "list", "--config", &settings.to_string_lossy()]);
            ensure(output.contains("waits for an operator's decision"), || output)
        });
        site.crash(victim(0), seed % 3 != 1);
        site.command(victim(1), &["rollback", NAME]);
        site.crash(victim(1), true);
        let (code, output) = muster_at(site.cluster.node(0), &["status", "--wait"]);
        assert_eq!(code, Some(0), "{output}");
        for status in [0, 1, 2].map(|member| site.status(member)) {
            let version = &status["versions"][0];
            assert!(version["state"] == "active" && version["manifestSha256"] == first, "{status:#}");
        }
        site.deliver(installer, RIGHT, "second");
        site.crash(victim(2), false);
        site.wait_replaced(&first);
    });
}

#[test]
fn no_paused_or_rolled_back_version_revives_a_sick_server() {
    for_seeds(run_seed);
}

pub(crate) fn for_seeds(run_seed: fn(usize)) {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let seeds = std::env::var("SEEDS").unwrap_or_else(|_| "0..1".into());
    let (first, end) = seeds.split_once("..").expect("a range in SEEDS");
    for seed in first.parse().expect("a number")..end.parse().expect("a number") {
        eprintln!("seed {seed}");
        run_seed(seed);
    }
}

#[test]
fn rollback_is_refused_unless_a_member_has_the_previous_version() {
    let mut site = Site::start(AT_ONCE, false, None);
    let manifest = |site: &Site| site.status(0)["versions"][0]["manifestSha256"].clone();
    let first = manifest(&site);
    site.deliver(None, RIGHT, "second");
    site.wait_replaced(&first);
    let second = manifest(&site);
    (0..3).for_each(|member| site.crash(member, true));
    let (code, output) = muster_at(site.cluster.node(1), &["plugin", "rollback", NAME]);
    assert!(code == Some(1) && output.contains("the previous version cannot be loaded"), "{output}");
    assert_eq!(manifest(&site), second);

    site.deliver(None, RIGHT, "third");
    site.wait_replaced(&second);
    site.crash(1, true);
    site.command(1, &["rollback", NAME]);
    assert_eq!(manifest(&site), second);
}

#[allow(clippy::disallowed_methods, reason = "a test has no settings")]
fn last_release() -> PathBuf {
    std::env::var_os("MUSTER_RELEASE_BIN").expect("MUSTER_RELEASE_BIN names the release").into()
}

/// Returns a site of the last release. Only the member that probes the sick server has the wrong version,
/// which it has paused.
fn released_site_with_a_pause() -> (Site, usize) {
    let site = Site::start(AT_ONCE, false, Some(last_release()));
    site.plugin().wait_healthy(3);
    // The others only give second opinions, which are not recorded.
    let witness = eventually(TIMEOUT, || {
        let has_failure = |member: &usize| site.status(*member)["recorded"].to_string().contains("failed");
        (0..3).find(has_failure).ok_or_else(|| "no member has probed the sick server".to_owned())
    });
    site.copy(&[witness], WRONG, "wrong");
    Plugin::new('a', [site.cluster.node(witness)]).wait(|status| status["rollout"]["stage"] == "paused");
    (site, witness)
}

#[test]
#[ignore = "needs the last release, which `tests/run upgrade` builds"]
fn a_pause_of_the_last_release_holds_all_members_after_the_upgrade() {
    let (mut site, witness) = released_site_with_a_pause();
    let first = site.status(witness)["versions"][0]["manifestSha256"].clone();
    site.watch(|site| {
        for step in 0..3 {
            let member = (witness + step) % 3;
            site.cluster.upgrade(member);
            site.wait_whole();
            site.copy(&[member], WRONG, "wrong");
        }
        site.plugin().wait(|status| {
            status["rollout"]["stage"] == "paused" && status["versions"][0]["manifestSha256"] == first
        });
        pause(OBSERVATION_TIME);
    });
    (0..3).for_each(|member| site.command(member, &["accept", NAME]));
    site.plugin().wait_healthy(4);
}

#[test]
#[ignore = "needs the last release, which `tests/run upgrade` builds"]
fn a_rollback_of_the_last_release_outlasts_the_upgrade_and_a_new_disk() {
    let (mut site, witness) = released_site_with_a_pause();
    let first = site.status(witness)["versions"][0]["manifestSha256"].clone();
    site.command(witness, &["rollback", NAME]);
    site.watch(|site| {
        for member in 0..3 {
            site.cluster.upgrade(member);
            site.wait_whole();
        }
        site.plugin()
            .wait(|status| status["versions"][0]["manifestSha256"] == first && status["rollout"].is_null());
        site.crash(witness, true);
        site.plugin().wait(|status| {
            status["versions"][0]["state"] == "active" && status["versions"][0]["manifestSha256"] == first
        });
        site.copy(&[0, 1, 2], RIGHT, "second");
        site.wait_replaced(&first);
    });
}
