//! A shortage on the node fails no target and counts against no plugin, however the plugin reacts.

use crate::support::*;
use muster_wasm::{Outcome, resolve_target};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Runs this test again in a process of its own, whose limits it may change. Returns `false` in there.
fn ran_in_own_process() -> bool {
    const IS_ISOLATED: &str = "TEST_IN_OWN_PROCESS";
    if std::env::var_os(IS_ISOLATED).is_some() {
        return false;
    }
    let mut command = std::process::Command::new(std::env::current_exe().unwrap());
    command.env(IS_ISOLATED, "1").args(["--exact", std::thread::current().name().unwrap()]);
    let output = command.output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("1 passed"), "{output:?}");
    true
}

/// Awaits `work` under a lower limit.
async fn limited<T>(resource: Resource, limit: u64, work: impl Future<Output = T>) -> T {
    let previous = getrlimit(resource);
    setrlimit(resource, Rlimit { current: Some(limit), ..previous }).unwrap();
    let output = work.await;
    setrlimit(resource, previous).unwrap();
    output
}

#[tokio::test]
async fn a_lack_of_descriptors_is_inconclusive() {
    if ran_in_own_process() {
        return;
    }
    let fixture = HostFixture::new().await;
    let native = fixture.check_with("dials_elsewhere", |manifest| manifest.grants.wasi_sockets = true).await;
    // Both guests fail the target after any error.
    for check in [fixture.host.health_check("good").unwrap(), native] {
        let verdict = limited(Resource::Nofile, 0, run(&check, fixture.silent, "")).await.result.unwrap();
        assert_eq!((verdict.outcome, &*verdict.code), (Outcome::Inconclusive, "plugin.overloaded"));
    }
    let resolved = limited(Resource::Nofile, 0, resolve_target("localhost", 1, DEADLINE, None)).await;
    assert_eq!(resolved.unwrap_err().outcome, Outcome::Inconclusive);
    fixture.assert_still_serves().await;
}

#[tokio::test]
#[cfg(target_os = "linux")]
async fn a_lack_of_memory_is_no_fault_of_the_plugin() {
    if ran_in_own_process() {
        return;
    }
    let fixture = HostFixture::new().await;
    let generous = |manifest: &mut muster_wasm::PluginManifest| {
        manifest.limits.memory = 128 << 20;
        manifest.limits.cpu = Some(DEADLINE);
    };
    let check = fixture.check_with("memory_bomb", generous).await;
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let data = status.lines().find_map(|line| line.strip_prefix("VmData:")).unwrap();
    let used_kib: u64 = data.trim_end_matches("kB").trim().parse().unwrap();
    // The guest grows by a megabyte at a time, so the refusal hits it and not the host.
    let limit = (used_kib << 10) + (8 << 20) + (900 << 10);
    let error = limited(Resource::Data, limit, run(&check, fixture.silent, "")).await.result.unwrap_err();
    assert_eq!(error.to_string(), "guest: overloaded: the node is out of memory");
    fixture.assert_still_serves().await;
}
