//! Plugin lifecycle: loading, replacement, quarantine, overload and host shutdown.

use crate::support::*;
use muster_wasm::{
    CheckCall, InstanceMode, LoadError, PluginError, PluginHost, PluginHostOptions, PluginKind, PluginState,
    inspect,
};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

#[tokio::test]
async fn a_component_can_be_inspected_without_a_host() {
    let bytes = component("well_behaved").await;
    let info = inspect(&bytes).unwrap();
    assert_eq!(info.kind, PluginKind::HealthCheck);
    assert_eq!(info.world, "muster:plugin/health-check@0.1.8");
    assert!(info.imports.iter().any(|import| import == "muster:plugin/dial@0.1.8"), "{info:?}");
    assert!(!info.imports.iter().any(|import| import.starts_with("wasi:sockets")), "{info:?}");
    assert!(info.exports.iter().any(|export| export == "muster:plugin/checker@0.1.8"), "{info:?}");
    assert_eq!((info.size, info.sha256.len()), (bytes.len(), 64));
}

#[tokio::test]
async fn digest_kind_and_version_must_match_the_manifest() {
    let fixture = HostFixture::new().await;
    let mut invalid = manifest();
    invalid.plugin.sha256 = Some("0".repeat(64));
    assert!(matches!(fixture.load("does_nothing", invalid).await, Err(LoadError::Digest { .. })));
    let invalid = manifest_for("guest", PluginKind::PushFilter);
    assert!(matches!(fixture.load("does_nothing", invalid).await, Err(LoadError::Kind { .. })));
    let mut invalid = manifest();
    invalid.plugin.api = Some("0.2".into());
    assert!(matches!(fixture.load("does_nothing", invalid).await, Err(LoadError::Version { .. })));
    let mut valid = manifest();
    valid.plugin.sha256 = Some(inspect(&component("does_nothing").await).unwrap().sha256);
    fixture.load("does_nothing", valid).await.unwrap();
    fixture.assert_still_serves().await;
}

#[tokio::test]
async fn a_new_version_takes_over_and_calls_in_flight_finish_on_the_old_one() {
    let fixture = HostFixture::new().await;
    let check = fixture.check("hangs_in_host_call").await;
    let in_flight = HeldTarget::new().await.hold(&check, 1).await;
    fixture.check("counts_calls").await;
    assert_eq!(
        verdict_message(run(&check, fixture.silent, "").await.result),
        "1 from public",
        "the same handle, the new version"
    );
    in_flight.release().await;
    fixture.assert_still_serves().await;
}

#[tokio::test]
async fn candidate_can_be_called_activated_and_rolled_back() {
    let fixture = HostFixture::new().await;
    let check = fixture.check("counts_calls").await;
    let message = async || verdict_message(run(&check, fixture.silent, "").await.result);
    let new = fixture.host.prepare(component("does_nothing").await, manifest()).await.unwrap();
    let candidate = new.health_check().unwrap();
    assert_eq!(verdict_message(run(&candidate, fixture.silent, "").await.result), "");
    assert_eq!(message().await, "1 from public", "the active version is unchanged");
    assert_eq!(new.info().counters.verdicts, [("passed", 1)].into());
    let previous = fixture.host.activate(&new).unwrap();
    assert_eq!(message().await, "");
    assert!(fixture.host.activate(&new).is_none(), "it is active already");
    drop(fixture.host.activate(&previous));
    assert_eq!(message().await, "1 from public", "idle instances were dropped");
    assert_eq!(message().await, "2 from public", "instances are pooled again");
}

#[tokio::test]
async fn disabled_version_is_not_called_until_enabled() {
    let fixture = HostFixture::new().await;
    let check = fixture.check("counts_calls").await;
    let active = fixture.host.active(PluginKind::HealthCheck, "guest").unwrap();
    active.set_disabled(true);
    for _ in 0..10 {
        assert_eq!(code(&run(&check, fixture.silent, "").await.result), "plugin.called-off");
    }
    assert_eq!(active.info().state, PluginState::Disabled);
    active.set_disabled(false);
    assert_eq!(verdict_message(run(&check, fixture.silent, "").await.result), "1 from public");
    assert_eq!(active.info().state, PluginState::Ready, "disabling does not count as a fault");
}

#[tokio::test]
async fn rejected_version_leaves_the_previous_one_active() {
    let fixture = HostFixture::new().await;
    let check = fixture.check("counts_calls").await;
    assert_eq!(verdict_message(run(&check, fixture.silent, "").await.result), "1 from public");
    assert!(fixture.load("lies_about_schema", manifest()).await.is_err());
    assert_eq!(verdict_message(run(&check, fixture.silent, "").await.result), "2 from public");
    assert_eq!(fixture.host.names(PluginKind::HealthCheck), ["good", "guest"]);
}

#[tokio::test]
async fn repeated_faults_quarantine_only_that_instance() {
    let fixture = HostFixture::new().await;
    let check = fixture.check("panics").await;
    for _ in 0..5 {
        assert_eq!(code(&run(&check, fixture.silent, "").await.result), "plugin.trap");
    }
    let Err(PluginError::Quarantined { retry_in, .. }) = run(&check, fixture.silent, "nothing").await.result
    else {
        panic!("the plugin is not quarantined");
    };
    assert!(retry_in > Duration::from_secs(25) && retry_in <= Duration::from_secs(30), "{retry_in:?}");
    let info = fixture.host.list().into_iter().find(|info| info.name == "guest").unwrap();
    assert!(matches!(info.state, PluginState::Quarantined { .. }));
    assert_eq!(info.counters.faults, [("plugin.trap", 5), ("plugin.quarantined", 1)].into());
    let neighbour = run(&check, silent().await, "nothing").await;
    assert_eq!(verdict_message(neighbour.result), "", "another instance of the service is probed");
    fixture.check("panics").await;
    assert_eq!(
        verdict_message(run(&check, fixture.silent, "nothing").await.result),
        "",
        "a new version is not quarantined"
    );
    fixture.assert_still_serves().await;
}

#[tokio::test]
async fn bad_settings_do_not_cause_quarantine() {
    let fixture = HostFixture::new().await;
    let check = fixture.check("panics").await;
    for _ in 0..30 {
        assert_eq!(code(&run(&check, fixture.silent, "settings").await.result), "plugin.fault.bad-settings");
    }
    assert_eq!(verdict_message(run(&check, fixture.silent, "nothing").await.result), "");
}

#[tokio::test]
async fn exceeding_the_in_flight_limit_is_overload_and_not_a_fault() {
    let fixture = HostFixture::new().await;
    let check = fixture.check_with("hangs_in_host_call", |manifest| manifest.limits.in_flight = 2).await;
    let in_flight = HeldTarget::new().await.hold(&check, 2).await;
    let calls: Vec<_> = (0..4)
        .map(|_| {
            let (check, target) = (check.clone(), fixture.silent);
            let deadline = Duration::from_millis(200);
            tokio::spawn(async move { check.check(CheckCall { deadline, ..call(target, "") }).await.result })
        })
        .collect();
    for call in calls {
        let result = call.await.unwrap();
        assert!(matches!(result, Err(PluginError::Overloaded { .. })), "{result:?}");
    }
    in_flight.release().await;
    let info = fixture.host.list().into_iter().find(|info| info.name == "guest").unwrap();
    assert_eq!(info.state, PluginState::Ready);
    fixture.assert_still_serves().await;
}

#[tokio::test]
async fn exhausted_pool_is_reported_as_overload() {
    let fixture = HostFixture::with(PluginHostOptions { pool: 16, max_in_flight: 16, ..options() }).await;
    let check = fixture.check("hangs_in_host_call").await;
    let calls: Vec<_> = (0..40)
        .map(|_| {
            let (check, target) = (check.clone(), fixture.silent);
            tokio::spawn(async move { run_short(&check, target, "").await.result })
        })
        .collect();
    let mut outcomes = std::collections::BTreeMap::new();
    for call in calls {
        let outcome =
            call.await.unwrap().map_or_else(|error| error.code().to_owned(), |verdict| verdict.code);
        *outcomes.entry(outcome).or_insert(0) += 1;
    }
    assert_eq!(outcomes.keys().collect::<Vec<_>>(), ["plugin.overloaded", "timed-out"], "{outcomes:?}");
    fixture.assert_still_serves().await;
}

/// The pool has 16 slots, 12 of them for calls. If one plugin's idle instances took more than the other 4,
/// another plugin's calls would find no slot.
#[tokio::test]
async fn idle_instances_do_not_block_other_plugins() {
    let fixture = HostFixture::with(PluginHostOptions { pool: 16, max_in_flight: 12, ..options() }).await;
    let check = fixture.check("hangs_in_host_call").await;
    let target = HeldTarget::new().await;
    for _ in 0..2 {
        // The first round leaves the maximum of idle instances; the second holds all permits.
        target.hold(&check, 12).await.release().await;
        let good = fixture.host.health_check("good").unwrap();
        assert_eq!(verdict_message(run(&good, fixture.silent, "").await.result), "connected");
        let other = PluginHost::clone(&fixture.host);
        let mut manifest = manifest_for("guest", PluginKind::MemberLookup);
        manifest.grants.files = vec!["list".into()];
        manifest.grants.fetch = vec!["url".into()];
        other.load(component("reads_around").await, manifest).await.unwrap();
    }
    fixture.assert_still_serves().await;
}

#[tokio::test]
async fn cancelled_call_releases_its_permit() {
    let fixture = HostFixture::new().await;
    let check = fixture.check_with("hangs_in_host_call", |manifest| manifest.limits.in_flight = 1).await;
    let target = HeldTarget::new().await;
    for _ in 0..3 {
        // A call connects only once the previous one has released the permit.
        tokio::select! {
            ended = run(&check, target.address, "") => panic!("the call was not cancelled: {ended:?}"),
            stream = target.accept() => drop(stream),
        }
    }
    fixture.check_with("counts_calls", |manifest| manifest.limits.in_flight = 1).await;
    assert_eq!(verdict_message(run(&check, fixture.silent, "").await.result), "1 from public");
    fixture.assert_still_serves().await;
}

#[tokio::test]
async fn dropping_the_host_in_async_code_stops_its_threads() {
    let threads = || {
        let tasks = std::fs::read_dir("/proc/self/task").unwrap().flatten();
        tasks.map(|task| task.file_name()).collect::<BTreeSet<_>>()
    };
    let names = || {
        let tasks = std::fs::read_dir("/proc/self/task").unwrap().flatten();
        tasks.filter_map(|task| std::fs::read_to_string(task.path().join("comm")).ok()).collect::<Vec<_>>()
    };
    let earlier = threads();
    let fixture = HostFixture::new().await;
    let handle = fixture.host.health_check("good").unwrap();
    let HostFixture { host, silent } = fixture;
    drop(host);
    assert_eq!(
        verdict_message(run(&handle, silent, "").await.result),
        "connected",
        "a handle keeps the host alive"
    );
    let new_threads = &threads() - &earlier;
    drop(handle);
    let started = Instant::now();
    // Other tests in this process start threads too, so only expect as many exits as there are guest threads.
    while new_threads.difference(&threads()).count() < 2 {
        assert!(started.elapsed() < DEADLINE, "threads still running: {:?}", names());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn invalid_options_are_rejected() {
    for invalid in [
        PluginHostOptions { pool: 1, max_in_flight: 1, ..options() },
        PluginHostOptions { pool: muster_wasm::MAX_POOL + 1, ..options() },
        PluginHostOptions { max_in_flight: 0, ..options() },
        PluginHostOptions { max_in_flight: 129, ..options() },
    ] {
        assert!(PluginHost::new(invalid).is_err());
    }
}

#[tokio::test]
async fn fresh_instance_has_no_state_from_the_previous_call() {
    let fixture = HostFixture::new().await;
    let check =
        fixture.check_with("counts_calls", |manifest| manifest.instances.mode = InstanceMode::Fresh).await;
    for namespace in ["a", "b", "c"] {
        let mut call = call(fixture.silent, "");
        std::sync::Arc::make_mut(&mut call.target).namespace = namespace.into();
        assert_eq!(verdict_message(check.check(call).await.result), format!("1 from {namespace}"));
    }
}
