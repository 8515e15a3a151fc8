//! The accident drill: seeded combinations of faults on three real members, judged only by what clients see.
//!
//! `SEEDS=0..50 cargo test -p muster-tests --test cluster accidents::seeded` runs more seeds.

mod faults;
mod load;
mod oracle;

use faults::{Fault, Site};
use load::Load;
use muster_tests::never;
use muster_tests::wait::{ensure, pause};
use std::time::Duration;

/// Seeds that always run. A seed that has failed stays here.
const SEEDS: [u64; 7] = [0, 1, 2, 3, 4, 5, 6];
/// Number of clusters that run at once.
const CONCURRENT_SEEDS: usize = 4;
/// Durations of the writes before and during the faults.
const WRITES_BEFORE: Duration = Duration::from_secs(3);
const WRITES_DURING: Duration = Duration::from_secs(8);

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

fn run(seed: u64) {
    let mut site = Site::start();
    let faults = Fault::generate(seed, site.leader());
    eprintln!("seed {seed}: {faults:?}");
    let load = Load::new(&site.cluster, seed);
    load.write_while(|| pause(WRITES_BEFORE));
    load.write_while(|| {
        faults.iter().for_each(|fault| site.inject(*fault, &load));
        pause(WRITES_DURING);
    });
    oracle::watch(&load);
    load.write_while(|| {
        faults.iter().rev().for_each(|fault| site.remove(*fault));
        pause(WRITES_BEFORE);
    });
    oracle::assert_healed(&load);
}

#[test]
fn seeded_faults_are_reported_and_heal() {
    #[allow(clippy::disallowed_methods, reason = "a test has no settings")]
    let seeds: Vec<u64> = std::env::var("SEEDS").map_or(SEEDS.to_vec(), |range| {
        let (first, end) = range.split_once("..").expect("SEEDS is FIRST..END");
        (first.parse().expect("a number")..end.parse().expect("a number")).collect()
    });
    let (remaining, failed) = (std::sync::Mutex::new(seeds), std::sync::Mutex::new(Vec::new()));
    let next = || remaining.lock().expect("not poisoned").pop();
    std::thread::scope(|scope| {
        for _ in 0..CONCURRENT_SEEDS {
            scope.spawn(|| {
                while let Some(seed) = next() {
                    let thread = std::thread::Builder::new().name(format!("seed {seed}"));
                    if thread.spawn(move || run(seed)).expect("a thread").join().is_err() {
                        failed.lock().expect("not poisoned").push(seed);
                    }
                }
            });
        }
    });
    assert_eq!(failed.into_inner().expect("not poisoned"), [0; 0], "these seeds failed");
}

#[test]
fn healthy_cluster_under_load_raises_no_alarm() {
    let site = Site::start();
    let load = Load::new(&site.cluster, 0);
    oracle::assert_healed(&load);
    load.write_while(|| {
        never(oracle::STALE_BOUND, || {
            load.members.iter().try_for_each(|member| {
                let status = oracle::status(&load, member);
                // A busy machine can cause an election, which the status is right to report.
                let is_electing = status.text.contains("no leader");
                ensure((status.is_well || is_electing) && oracle::is_ready(member), || status.text)
            })
        });
    });
    oracle::assert_healed(&load);
}
