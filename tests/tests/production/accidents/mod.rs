//! The accident drill: seeded faults in the production deployment, judged only by what its clients see.
//!
//! Seeds share a deployment and its clients, and each repairs its faults. After a failure, the logs are in
//! `target/test-logs/accidents-SEED`, and the next seed gets a new deployment.
//!
//! `SEEDS=0..50 cargo test -p muster-tests --test production accidents -- --nocapture` runs more seeds, and `SEEDS=3,9` these two.

mod applications;
mod cuts;
mod faults;
mod lookup;
mod machine;
mod operator;
mod oracle;
mod power_cut;
mod progress;
mod seeds;
mod site;
mod writes;

use applications::{Applications, HEARTBEATING_PROVIDERS};
use faults::Fault;
use muster_tests::process::build_dir;
use muster_tests::wait::{ensure, now_ms, pause};
use muster_tests::{Stopwatch, eventually};
use oracle::{BOUND, Oracle, UNFIT_BOUND};
use seeds::{DEFAULT_SEEDS, Seed, parse_seeds};
use site::{MEMBERS, Site};
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use writes::Writes;

/// Longer than a member must lag or differ to be reported.
const HEALTHY_DURATION: Duration = Duration::from_secs(20);
const SAMPLE_INTERVAL: Duration = Duration::from_millis(400);
const WRITE_INTERVAL: Duration = Duration::from_secs(1);
/// Shorter than the 5 s of SDKs, to leave time for a member that does not respond.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

/// A small seeded generator (SplitMix64).
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % bound as u64).expect("below a usize")
    }
}

/// Returns the time in UTC, as the members' logs have it.
fn time_of_day() -> String {
    let ms = now_ms();
    format!("{:02}:{:02}:{:02}.{:03}", ms / 3_600_000 % 24, ms / 60_000 % 60, ms / 1000 % 60, ms % 1000)
}

fn report(text: &str) {
    eprintln!("{} {text}", time_of_day());
}

/// Calls `step` for each number below `count`, again and again, while `work` runs.
fn repeat_during<T>(
    count: usize,
    interval: Duration,
    step: impl Fn(usize) + Sync,
    work: impl FnOnce() -> T,
) -> T {
    struct StopOnDrop<'a>(&'a AtomicBool);
    impl Drop for StopOnDrop<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }
    let (stopped, step) = (&AtomicBool::new(false), &step);
    std::thread::scope(|scope| {
        for member in 0..count {
            scope.spawn(move || {
                while !stopped.load(Ordering::Relaxed) {
                    step(member);
                    pause(interval);
                }
            });
        }
        let _stop = StopOnDrop(stopped);
        work()
    })
}

struct Drill<'a> {
    site: &'a Site,
    applications: &'a Applications<'a>,
    oracle: &'a Oracle<'a>,
}

impl Drill<'_> {
    fn run(&self, seed: Seed) {
        self.wait_all_fit();
        self.oracle.take_unfit();
        let faults = seed.faults(self.site.leader());
        report(&format!("seed {seed}: {faults:?}; {} leads", self.site.leader()));
        let writes = Writes::new(self.site, seed.number());
        repeat_during(
            self.site.members.len(),
            WRITE_INTERVAL,
            |member| writes.write(member),
            || match seed {
                Seed::Member(_) | Seed::Lookup(_) | Seed::Operator(_) | Seed::Cut(_) => self.suffer(&faults),
                Seed::Healthy => self.stay_healthy(),
            },
        );
        eventually(BOUND, || writes.verify());
        eventually(BOUND, || writes.clean_up());
        self.oracle.assert_no_violation();
        for member in self.oracle.take_unfit() {
            assert!(
                faults.iter().any(|fault| fault.affects(member)),
                "{} lost its readiness",
                MEMBERS[member]
            );
        }
        self.assert_no_secret_is_logged();
    }

    fn suffer(&self, faults: &[Fault]) {
        faults.iter().for_each(|fault| fault.inject(self.site, self.applications));
        report("injected");
        let clock = Stopwatch::start();
        let round = || {
            faults.iter().for_each(|fault| fault.recur(self.site));
            self.oracle.round();
            report(&format!("a round has passed; the members are {:?}", self.oracle.member_states()));
        };
        let have_outcome = || {
            let member_states = self.oracle.member_states();
            faults.iter().flat_map(|fault| fault.outcomes(self.site)).try_for_each(
                |(member, member_state)| {
                    ensure(member_states[member] == member_state, || {
                        format!("{} is not {member_state:?}: {member_states:?}", MEMBERS[member])
                    })
                },
            )
        };
        // The first round meets the faults as they take effect, and later ones when they have.
        std::thread::scope(|scope| {
            scope.spawn(|| eventually(UNFIT_BOUND, have_outcome));
            round();
        });
        round();
        while faults.iter().any(|fault| clock.elapsed() < fault.min_duration()) {
            round();
        }
        eventually(UNFIT_BOUND, have_outcome);

        faults.iter().rev().for_each(|fault| fault.repair(self.site));
        report("repaired");
        self.wait_all_fit();
        self.oracle.round();
    }

    fn stay_healthy(&self) {
        let clock = Stopwatch::start();
        while clock.elapsed() < HEALTHY_DURATION {
            self.oracle.round();
            for member in self.site.all() {
                // A busy machine can cause an election, which the status is right to report.
                let alarm =
                    self.site.cli(member, &["status"]).err().filter(|status| !status.contains("no leader"));
                assert_eq!(alarm, None);
            }
        }
    }

    fn wait_all_fit(&self) {
        self.site.wait_healthy(BOUND);
        eventually(BOUND, || {
            ensure(self.oracle.are_all_fit(), || format!("the members are {:?}", self.oracle.member_states()))
        });
    }

    fn assert_no_secret_is_logged(&self) {
        let (deployment, logs) = (&self.site.deployment, self.site.deployment.logs());
        for name in [
            "cluster.secret",
            "config.key",
            "ldap.secret",
            "deploy.key",
            "nacos.password",
            "owner.password",
            "shop.password",
        ] {
            let secret = deployment.secret(name);
            for (part, log) in &logs {
                assert!(!log.contains(&secret), "{part} has logged {name}");
            }
        }
        // The tokens that SDKs got are not known here.
        assert!(!logs["nginx"].contains("accessToken="), "nginx has logged a token");
    }

    fn report_failure(&self, seed: Seed) {
        self.oracle.check_history().unwrap_or_else(|violations| report(&violations));
        let dir = build_dir().with_file_name("test-logs").join(format!("accidents-{seed}"));
        // An earlier run may have left some.
        let _ = std::fs::remove_dir_all(&dir);
        std::fs::create_dir_all(&dir).expect("target is writable");
        for (part, log) in self.site.deployment.logs() {
            std::fs::write(dir.join(format!("{part}.log")), log).expect("target is writable");
        }
        self.applications
            .residents
            .iter()
            .for_each(|resident| resident.client.save_logs(&dir.join(&resident.name)));
        report(&format!("seed {seed} FAILED; the logs are in {}", dir.display()));
    }
}

/// Runs seeds on a new deployment, until one needs another size or fails. Returns the one that has failed.
fn run_until_failure(seeds: &mut VecDeque<Seed>) -> Option<Seed> {
    let size = seeds.front()?.site_size();
    let site = &Site::start(size);
    let applications = &Applications::start(site);
    let oracle = &Oracle::new(site, applications);
    let drill = Drill { site, applications, oracle };
    let has_failed = |seed: &Seed| catch_unwind(AssertUnwindSafe(|| drill.run(*seed))).is_err();
    let watch = |member| oracle.watch_member(member);
    let run = || {
        let next = || seeds.pop_front_if(|seed| seed.site_size() == size);
        std::iter::from_fn(next).find(has_failed).inspect(|seed| drill.report_failure(*seed))
    };
    repeat_during(
        HEARTBEATING_PROVIDERS,
        HEARTBEAT_INTERVAL,
        |provider| applications.beat(provider),
        || {
            repeat_during(size, SAMPLE_INTERVAL, watch, || {
                repeat_during(3, SAMPLE_INTERVAL * 3, |_| oracle.watch_proxy(), run)
            })
        },
    )
}

#[test]
fn clients_are_served_through_seeded_faults() {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let mut seeds = parse_seeds(&std::env::var("SEEDS").unwrap_or_else(|_| DEFAULT_SEEDS.to_owned()));
    let mut failed = Vec::new();
    while !seeds.is_empty() {
        failed.extend(run_until_failure(&mut seeds).map(|seed| seed.to_string()));
    }
    assert!(failed.is_empty(), "these seeds failed: {failed:?}");
}
