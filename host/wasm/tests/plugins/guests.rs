//! One block per guest in `tests/guests`, checking its behaviour, its outcome and that other plugins are
//! unaffected.
//!
//! The macro derives the list of tested guests from the blocks, and a test compares that list with the
//! directories, so every guest must have a test.

use crate::support::*;
use muster_wasm::{FaultKind, LoadError, Outcome, PluginError, PluginHostOptions, PluginKind, Settings};
use std::time::{Duration, Instant};

macro_rules! guests {
    ($($guest:ident { $(async fn $test:ident($stage:ident) $body:block)+ })+) => {
        $(mod $guest {
            use super::*;
            $(#[tokio::test]
            async fn $test() {
                let stage = HostFixture::new().await;
                let $stage = &stage;
                $body
                stage.assert_still_serves().await;
            })+
        })+
        const TESTED: &[&str] = &[$(stringify!($guest)),+];
    };
}

#[test]
fn every_guest_on_disk_has_a_test() {
    let mut tested: Vec<_> = TESTED.iter().map(|guest| (*guest).to_owned()).collect();
    tested.sort();
    assert_eq!(tested, muster_test_guests::guest_names());
}

guests! {
    forbids {
        async fn reports_findings_and_is_never_quarantined(stage) {
            crate::validators::reports_findings_and_is_never_quarantined(stage, component("forbids").await).await;
        }
    }
    posts {
        async fn delivers_and_classifies_failures(stage) {
            crate::hooks::delivers_and_classifies_failures(stage, component("posts").await).await;
        }
    }
    reads_certificate {
        async fn sees_the_certificate_of_each_target(stage) {
            crate::tls::sees_the_certificate_of_each_target(stage).await;
        }
    }
    sends_datagrams {
        async fn exchanges_and_replays_datagrams(stage) {
            crate::udp::exchanges_and_replays_datagrams(stage, component("sends_datagrams").await).await;
        }
        async fn limits_apply_and_are_not_the_fault_of_the_target(stage) {
            crate::udp::limits_apply(stage).await;
        }
    }
    uses_wasi_http {
        async fn reaches_the_target_and_replays(stage) {
            crate::wasi_http::reaches_the_target_and_replays(stage).await;
        }
        async fn has_the_grants_and_limits_of_fetch(stage) {
            crate::wasi_http::has_the_grants_and_limits_of_fetch(stage).await;
        }
    }
    watches_counter {
        async fn passes_its_state_on(stage) {
            crate::state_and_ports::passes_its_state_on(stage, component("watches_counter").await).await;
        }
    }
    well_behaved {
        async fn distinguishes_open_and_closed_ports(stage) {
            let good = stage.host.health_check("good").unwrap();
            let run = run(&good, closed().await, "").await;
            assert_eq!(run.result.unwrap().outcome, Outcome::Failed);
        }
        async fn host_calls_are_logged(stage) {
            let good = stage.host.health_check("good").unwrap();
            let run = good.check(muster_wasm::CheckCall { trace: true, ..call(stage.silent, "") }).await;
            let calls: Vec<_> = run.trace.iter().map(|call| (call.call, call.detail.as_str())).collect();
            assert_eq!(calls, [("dial.connect", "connected")]);
        }
    }
    chaos {
        async fn each_misbehaviour_has_the_expected_error(stage) {
            stage.load("chaos", manifest_for("CHAOS", PluginKind::HealthCheck)).await.unwrap();
            let chaos = stage.host.health_check("CHAOS").unwrap();
            let output = |word: u8| serve(move |mut stream| async move {
                // The guest may be gone.
                let _ = tokio::io::AsyncWriteExt::write_all(&mut stream, &[word]).await;
            });
            let good = output(b'g').await;
            for (word, outcomes) in [
                (b't', "plugin.trap"),
                (b'a', "plugin.trap"),
                (b's', "plugin.cpu"),
                (b'm', "plugin.trap"),
                (b'r', "plugin.trap"),
                (b'z', "plugin.deadline"),
                (b'n', "plugin.output-too-large"),
                (b'i', "plugin.fault.internal"),
                (b'?', "plugin.fault.unsupported"),
            ] {
                let target = output(word).await;
                let probe = if word == b'z' { short_call(target, "") } else { call(target, "") };
                assert_eq!(code(&chaos.check(probe).await.result), outcomes, "{}", char::from(word));
                // Stay below five consecutive faults and half of twenty calls, to avoid quarantine.
                for _ in 0..2 {
                    assert_eq!(verdict_message(run(&chaos, good, "").await.result), "good");
                }
            }
            // May end in a fault or a timeout, but never in a verdict.
            let flood = run(&chaos, output(b'f').await, "").await.result;
            assert!(flood.is_err(), "{flood:?}");
            assert_eq!(verdict_message(run(&chaos, output(b'h').await, "").await.result), "hoards");
        }
    }
    mutant {
        async fn is_replayed_without_being_counted(stage) {
            stage.load("mutant:mutant", manifest()).await.unwrap();
            let version = stage.host.active(muster_wasm::PluginKind::HealthCheck, "guest").unwrap();
            let mut probe = call(stage.silent, "");
            std::sync::Arc::make_mut(&mut probe.target).metadata = vec![("mutate".into(), "trap".into())];
            let (result, _) = version.check_recorded(probe, None, 0).await.unwrap();
            assert_eq!((result.unwrap_err().code(), version.info().counters.calls), ("plugin.trap", 0));
        }
    }
    redis_like {
        async fn recorded_probe_is_replayed_to_other_versions(stage) {
            let version = async |variant: &str| {
                let mut manifest = manifest();
                manifest.plugin.name = "redis-a".into();
                stage.load(&format!("redis_like:a{variant}"), manifest).await.unwrap();
                stage.host.active(muster_wasm::PluginKind::HealthCheck, "redis-a").unwrap()
            };
            let refused = call(closed().await, "");
            let (verdict, responses) = version("fixed").await.check_recorded(refused, None, 0).await.unwrap();
            assert_eq!(verdict.unwrap().outcome, Outcome::Failed);
            // The silent target is never contacted.
            let other = version("refusal-unknown").await;
            let (verdict, _) = other.check_recorded(call(stage.silent, ""), Some(&responses), 0).await.unwrap();
            assert_eq!(verdict.unwrap().outcome, Outcome::Inconclusive);
        }
    }
    subtly_wrong {
        async fn meets_simulated_failures(stage) {
            let noise = muster_wasm::Recording::simulated(muster_wasm::TargetFault::Noise);
            for (variant, expected) in [("honest", Outcome::Failed), ("garbage", Outcome::Passed)] {
                stage.load(&format!("subtly_wrong:{variant}"), manifest()).await.unwrap();
                let version = stage.host.active(muster_wasm::PluginKind::HealthCheck, "guest").unwrap();
                let (verdict, _) = version.check_recorded(call(stage.silent, ""), Some(&noise), 0).await.unwrap();
                assert_eq!(verdict.unwrap().outcome, expected, "{variant}");
            }
        }
    }
    asks_two_ports {
        async fn meets_the_faults_of_its_second_port(stage) {
            crate::state_and_ports::second_port_breaks_alone(stage).await;
        }
    }
    connects {
        async fn passes_only_if_the_target_accepts(stage) {
            let check = stage.check("connects").await;
            assert_eq!(run(&check, stage.silent, "").await.result.unwrap().outcome, Outcome::Passed);
            assert_eq!(run(&check, closed().await, "").await.result.unwrap().outcome, Outcome::Failed);
        }
    }
    does_nothing {
        async fn passes_without_contacting_its_target(stage) {
            let check = stage.check("does_nothing").await;
            assert_eq!(run(&check, closed().await, "").await.result.unwrap().outcome, Outcome::Passed);
        }
    }
    endless_loop {
        async fn is_aborted_at_the_cpu_limit(stage) {
            let check = stage.check("endless_loop").await;
            let run = run(&check, stage.silent, "").await;
            assert_eq!(code(&run.result), "plugin.cpu");
            assert!(run.took >= Duration::from_millis(40), "ended after {:?}", run.took);
        }
        async fn is_aborted_at_the_deadline_with_a_high_cpu_limit(stage) {
            let check = stage.check_with("endless_loop", |manifest| {
                manifest.limits.cpu = Some(Duration::from_secs(60));
            }).await;
            let run = run_short(&check, stage.silent, "").await;
            assert_eq!(code(&run.result), "plugin.deadline");
            assert!(run.took < DEADLINE, "ended after {:?}", run.took);
        }
        async fn is_not_mistaken_for_a_socket_wait(stage) {
            let check = stage.check_with("endless_loop", |manifest| {
                manifest.limits.cpu = Some(Duration::from_secs(60));
                manifest.grants.wasi_sockets = true;
            }).await;
            assert_eq!(code(&run_short(&check, stage.silent, "").await.result), "plugin.deadline");
        }
    }
    loops_when_described {
        async fn is_rejected_at_load(stage) {
            let error = stage.load("loops_when_described", manifest()).await.unwrap_err();
            assert!(matches!(error, LoadError::Describe(PluginError::Cpu { .. })), "{error:?}");
            assert!(stage.host.health_check("guest").is_none());
        }
    }
    hangs_in_host_call {
        async fn is_the_targets_failure(stage) {
            let check = stage.check("hangs_in_host_call").await;
            for _ in 0..7 {
                let run = check.check(muster_wasm::CheckCall {
                    deadline: Duration::from_millis(100),
                    ..call(stage.silent, "")
                }).await;
                let verdict = run.result.unwrap();
                assert_eq!((verdict.outcome, verdict.code.as_str()), (Outcome::Failed, "timed-out"));
                assert!((100..DEADLINE.as_millis()).contains(&run.took.as_millis()), "ended after {:?}", run.took);
            }
            let info = stage.host.list().into_iter().find(|info| info.name == "guest").unwrap();
            assert_eq!(info.state, muster_wasm::PluginState::Ready, "a slow target is not a plugin fault");
            assert_eq!(info.counters.faults, [].into());
        }
    }
    sleeps {
        async fn is_a_plugin_fault(stage) {
            let check = stage.check("sleeps").await;
            let run = run_short(&check, stage.silent, "").await;
            assert_eq!(code(&run.result), "plugin.deadline");
            assert!(run.took < DEADLINE, "ended after {:?}", run.took);
        }
        async fn is_a_plugin_fault_with_unused_wasi_sockets(stage) {
            let check = stage.check_with("sleeps", |manifest| manifest.grants.wasi_sockets = true).await;
            assert_eq!(code(&run_short(&check, stage.silent, "").await.result), "plugin.deadline");
        }
    }
    hoards_memory {
        async fn is_recycled_before_reaching_the_memory_limit(stage) {
            let check = stage.check("hoards_memory").await;
            for _ in 0..600 {
                assert!(run(&check, stage.silent, "").await.result.is_ok());
            }
        }
    }
    watches_clocks {
        async fn sees_the_clocks_advance(stage) {
            let check = stage.check("watches_clocks").await;
            let first = verdict_message(run(&check, stage.silent, "").await.result);
            assert_ne!(first, verdict_message(run(&check, stage.silent, "").await.result));
        }
    }
    tells_secrets {
        async fn secrets_do_not_reach_the_trace(stage) {
            crate::traces::no_secret_is_in_a_trace(stage).await;
        }
        async fn secrets_are_redacted_in_verdicts_and_errors(stage) {
            let check = stage.check("tells_secrets").await;
            for what in ["", "panic", "fault"] {
                let pairs = [("password", "correct horse"), ("what", what)];
                let settings = Settings::from(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())));
                let call = muster_wasm::CheckCall { settings: settings.into(), ..call(stage.silent, "") };
                let text = format!("{:?}", check.check(call).await.result);
                assert!(text.contains("************* was not accepted"), "{text}");
            }
        }
    }
    memory_bomb {
        async fn is_stopped_at_its_memory_limit(stage) {
            let check = stage.check("memory_bomb").await;
            let before = resident_bytes();
            let run = run(&check, stage.silent, "").await;
            assert_eq!(code(&run.result), "plugin.trap");
            let grown = resident_bytes().saturating_sub(before);
            assert!(grown < 64 << 20, "the process grew by {grown} bytes");
        }
        async fn fails_to_load_with_a_limit_below_its_initial_memory(stage) {
            let mut small = manifest();
            small.limits.memory = 64 << 10;
            let error = stage.load("memory_bomb", small).await.unwrap_err();
            assert!(matches!(error, LoadError::Describe(_)), "{error:?}");
        }
    }
    panics {
        async fn trap_includes_stderr_on_one_line(stage) {
            let check = stage.check("panics").await;
            let Err(PluginError::Trap { text, .. }) = run(&check, stage.silent, "").await.result else {
                panic!("no trap");
            };
            assert!(text.contains("the guest gave up fake log line"), "{text}");
            assert!(!text.contains('\n'), "{text}");
        }
        async fn every_kind_of_crash_is_a_trap(stage) {
            let check = stage.check("panics").await;
            for variant in ["abort", "pointer"] {
                assert_eq!(code(&run(&check, stage.silent, variant).await.result), "plugin.trap", "{variant}");
            }
            assert_eq!(code(&run(&check, stage.silent, "exit").await.result), "plugin.trap", "exit");
        }
        async fn fault_kinds_are_distinguished(stage) {
            let check = stage.check("panics").await;
            for (mode, expected) in [
                ("internal", FaultKind::Internal),
                ("unsupported", FaultKind::Unsupported),
                ("settings", FaultKind::BadSettings),
            ] {
                let Err(PluginError::Fault { kind, .. }) = run(&check, stage.silent, mode).await.result else {
                    panic!("no fault: {mode}");
                };
                assert_eq!(kind, expected);
            }
        }
        async fn trap_in_validate_is_an_error(stage) {
            let check = stage.check("panics").await;
            assert_eq!(check.validate(&settings("fine")).await.unwrap(), []);
            assert_eq!(check.validate(&settings("trap")).await.unwrap_err().code(), "plugin.trap");
        }
    }
    stack_overflow {
        async fn is_a_trap(stage) {
            let check = stage.check("stack_overflow").await;
            let Err(PluginError::Trap { text, .. }) = run(&check, stage.silent, "").await.result else {
                panic!("no trap");
            };
            assert!(text.contains("stack") || text.contains("memory"), "{text}");
        }
    }
    huge_output {
        async fn verdict_is_truncated(stage) {
            let check = stage.check("huge_output").await;
            let message = run(&check, stage.silent, "").await.result.unwrap().message;
            assert_eq!(message.len(), 256);
            let code = run(&check, stage.silent, "code").await.result.unwrap().code;
            assert_eq!(code.len(), 64);
            let facts = run(&check, stage.silent, "facts").await.result.unwrap().facts;
            assert_eq!(facts.len(), 16);
            assert!(facts.iter().all(|(key, value)| key.len() <= 256 && value.len() <= 256));
        }
        async fn megabytes_of_output_are_not_copied_to_the_host(stage) {
            let check = stage.check("huge_output").await;
            let before = resident_bytes();
            let run = run(&check, stage.silent, "too much").await;
            assert_eq!(code(&run.result), "plugin.output-too-large", "{:?}", run.result);
            assert!(resident_bytes().saturating_sub(before) < 32 << 20);
        }
        async fn validation_problems_are_truncated(stage) {
            let check = stage.check("huge_output").await;
            let problems = check.validate(&Settings::new()).await.unwrap();
            assert_eq!(problems.len(), 64);
            assert!(problems.iter().all(|problem| problem.key.len() <= 64 && problem.message.len() <= 256));
        }
    }
    huge_log {
        async fn log_is_limited_to_a_few_lines(stage) {
            let check = stage.check("huge_log").await;
            let run = check.check(muster_wasm::CheckCall { trace: true, ..call(stage.silent, "") }).await;
            assert_eq!(verdict_message(run.result), "logged");
            assert_eq!(run.trace.len(), 16);
            assert!(run.trace.iter().all(|line| line.detail.len() <= 512 && !line.detail.contains('\n')));
        }
        async fn oversized_log_line_aborts_the_call(stage) {
            let check = stage.check("huge_log").await;
            let run = run(&check, stage.silent, "huge").await;
            assert_eq!(code(&run.result), "plugin.output-too-large", "{:?}", run.result);
        }
    }
    lies_about_schema {
        async fn is_rejected_at_load(stage) {
            let error = stage.load("lies_about_schema", manifest()).await.unwrap_err();
            assert_eq!(
                error.to_string(),
                "guest: invalid descriptor: default for setting 'n' must be a whole number from 1 to 5, \
                 is \"6\""
            );
            assert!(stage.host.health_check("guest").is_none());
        }
    }
    lies_about_name {
        async fn is_rejected_at_load(stage) {
            let error = stage.load("lies_about_name", manifest()).await.unwrap_err();
            assert!(matches!(error, LoadError::InvalidDescriptor { .. }), "{error}");
            assert!(stage.host.health_check("TCP").is_none());
        }
    }
    dials_elsewhere {
        async fn is_denied_with_the_name_of_the_grant(stage) {
            let verdict = run(&stage.check("dials_elsewhere").await, stage.silent, "").await.result.unwrap();
            assert!(verdict.outcome == Outcome::Inconclusive && verdict.message.contains("wasi-sockets = true"), "{verdict:?}");
        }
        async fn reaches_nothing_but_the_target_when_sockets_are_granted(stage) {
            let check = stage.check_with("dials_elsewhere", |manifest| manifest.grants.wasi_sockets = true).await;
            let other = silent().await;
            assert_eq!(verdict_message(run(&check, stage.silent, "").await.result), "reached");
            for (mode, denial) in [
                (format!("elsewhere {other}"), "hosts = ["),
                (format!("udp {other}"), "`udp` interface"),
                ("listen 127.0.0.1:0".into(), "cannot bind or listen"),
                ("listen 0.0.0.0:0".into(), "cannot bind or listen"),
                (format!("elsewhere localhost:{}", other.port()), "cannot resolve names"),
            ] {
                let verdict = run(&check, stage.silent, &mode).await.result.unwrap();
                assert!(verdict.outcome == Outcome::Inconclusive && verdict.message.contains(denial), "{mode}: {verdict:?}");
            }
        }
        async fn reaches_granted_hosts(_fixture) {
            crate::egress::sockets_reach_granted_hosts().await;
        }
        async fn waits_for_its_target(stage) {
            let check = stage.check_with("dials_elsewhere", |manifest| manifest.grants.wasi_sockets = true).await;
            let verdict = run_short(&check, stage.silent, "wait").await.result.unwrap();
            assert_eq!((verdict.outcome, verdict.code.as_str()), (Outcome::Failed, "timed-out"));
        }
        async fn is_at_fault_if_it_computes_while_connected(stage) {
            let check = stage.check_with("dials_elsewhere", |manifest| {
                manifest.grants.wasi_sockets = true;
                manifest.limits.cpu = Some(Duration::from_secs(60));
            }).await;
            assert_eq!(code(&run_short(&check, stage.silent, "spin").await.result), "plugin.deadline");
        }
        async fn counts_its_connections(stage) {
            let check = stage.check_with("dials_elsewhere", |manifest| {
                manifest.grants.wasi_sockets = true;
                manifest.limits.connections = 1;
            }).await;
            assert_eq!(verdict_message(run(&check, stage.silent, "").await.result), "reached");
            let verdict = run(&check, stage.silent, "twice").await.result.unwrap();
            assert!(verdict.outcome == Outcome::Inconclusive && verdict.message.contains("connections = 2"), "{verdict:?}");
        }
    }
    looks_around {
        async fn finds_nothing(stage) {
            let check = stage.check("looks_around").await;
            assert_eq!(verdict_message(run(&check, stage.silent, "").await.result), "");
        }
    }
    too_many_connections {
        async fn the_ninth_is_denied(stage) {
            let check = stage.check("too_many_connections").await;
            let output = verdict_message(run(&check, stage.silent, "9").await.result);
            assert!(output.starts_with("8 then") && output.contains("Denied"), "{output}");
            assert_eq!(verdict_message(run(&check, stage.silent, "8").await.result), "8 connections");
        }
        async fn denial_reports_the_line_to_add(stage) {
            let check = stage.check("too_many_connections").await;
            let traced = |mode| muster_wasm::CheckCall { trace: true, ..call(stage.silent, mode) };
            let refused = |run: muster_wasm::CheckRun| {
                let calls = run.trace.into_iter().filter(|call| call.call == "refused");
                calls.map(|call| call.detail).collect::<Vec<_>>()
            };
            let line = "add to [limits] in the manifest: connections = 16";
            assert_eq!(refused(check.check(traced("9")).await), [line]);
            assert_eq!(refused(check.check(traced("8")).await), [""; 0]);
        }
        async fn operator_can_cap_the_manifest_limit(_fixture) {
            let caps = muster_wasm::PluginLimitCaps { connections: Some(2), ..Default::default() };
            let options = PluginHostOptions { limit_caps: [("guest".to_owned(), caps)].into(), ..options() };
            let stage = HostFixture::with(options).await;
            let check = stage.check("too_many_connections").await;
            let run = check.check(muster_wasm::CheckCall { trace: true, ..call(stage.silent, "9") }).await;
            let refused = run.trace.iter().find(|call| call.call == "refused").map(|call| call.detail.as_str());
            assert_eq!(refused, Some("add to [plugins.grants.guest] in the node's settings: connections = 4"));
            assert!(verdict_message(run.result).starts_with("2 then"));
        }
        async fn exceeding_the_handle_limit_traps(stage) {
            let check = stage.check_with("too_many_connections", |manifest| {
                manifest.limits.connections = 1000;
            }).await;
            assert_eq!(code(&run(&check, stage.silent, "100").await.result), "plugin.trap");
            assert_eq!(verdict_message(run(&check, stage.silent, "30").await.result), "30 connections");
        }
    }
    too_much_traffic {
        async fn is_denied_in_both_directions(stage) {
            let check = stage.check("too_much_traffic").await;
            for (target, mode) in [(stage.silent, "write"), (flood().await, "read")] {
                let output = verdict_message(run(&check, target, mode).await.result);
                assert!(output.starts_with("1048576 then") && output.contains("Denied"), "{mode}: {output}");
            }
        }
        async fn single_oversized_write_aborts_the_call(stage) {
            let check = stage.check("too_much_traffic").await;
            let run = run(&check, stage.silent, "at once").await;
            assert_eq!(code(&run.result), "plugin.output-too-large", "{:?}", run.result);
        }
    }
    keeps_connection {
        async fn instance_with_an_open_connection_is_not_reused(stage) {
            let check = stage.check("keeps_connection").await;
            for _ in 0..3 {
                assert_eq!(verdict_message(run(&check, stage.silent, "").await.result), "new");
            }
        }
    }
    counts_calls {
        async fn instance_is_reused(stage) {
            let check = stage.check("counts_calls").await;
            for n in 1..=3 {
                assert_eq!(verdict_message(run(&check, stage.silent, "").await.result), format!("{n} from public"));
            }
        }
        async fn fresh_mode_uses_a_new_instance_per_call(stage) {
            let check = stage.check_with("counts_calls", |manifest| {
                manifest.instances.mode = muster_wasm::InstanceMode::Fresh;
            }).await;
            for _ in 0..3 {
                assert_eq!(verdict_message(run(&check, stage.silent, "").await.result), "1 from public");
            }
        }
        async fn instance_is_discarded_at_the_call_limit(stage) {
            let check = stage.check_with("counts_calls", |manifest| manifest.instances.calls = 2).await;
            let mut output = Vec::new();
            for _ in 0..4 {
                output.push(verdict_message(run(&check, stage.silent, "").await.result));
            }
            assert_eq!(output, ["1 from public", "2 from public", "1 from public", "2 from public"]);
        }
        async fn instance_is_discarded_after_high_memory_use(stage) {
            let check = stage.check("counts_calls").await;
            assert_eq!(verdict_message(run(&check, stage.silent, "swell").await.result), "1 from public");
            assert_eq!(verdict_message(run(&check, stage.silent, "").await.result), "1 from public");
        }
        async fn instance_with_secrets_serves_one_namespace(stage) {
            let check = stage.check("counts_calls").await;
            for (namespace, expected) in [("a", "1 from a"), ("b", "1 from b"), ("a", "2 from a"), ("b", "2 from b")] {
                let mut call = call(stage.silent, "");
                std::sync::Arc::make_mut(&mut call.target).namespace = namespace.into();
                assert_eq!(verdict_message(check.check(call).await.result), expected);
            }
        }
        async fn secrets_are_masked_for_validation(stage) {
            let check = stage.check("counts_calls").await;
            let settings = Settings::from([("password".into(), "hunter2".into())]);
            let problems = check.validate(&settings).await.unwrap();
            assert_eq!(problems[0].message, "secret");
        }
        async fn schema_is_validated_by_the_host(stage) {
            let check = stage.check("counts_calls").await;
            let problems = check.validate(&[("passwrd".into(), "x".into())].into()).await.unwrap();
            assert_eq!(problems.len(), 1);
            assert!(problems[0].message.contains("no such setting"), "{:?}", problems[0]);
        }
    }
    starts_tls {
        async fn accepts_any_certificate_without_verification(stage) {
            let check = stage.check("starts_tls").await;
            assert_eq!(verdict_message(run(&check, crate::pitfalls::tls_echo().await, "").await.result), "ping");
        }
        async fn accepts_a_version_1_certificate_without_verification(stage) {
            // As generated by `openssl x509 -req` without extensions.
            let server = crate::pitfalls::tls_echo_as(include_bytes!("tls/version-1.pem")).await;
            let check = stage.check("starts_tls").await;
            assert_eq!(verdict_message(run(&check, server, "").await.result), "ping");
            let output = verdict_message(run(&check, server, "verify").await.result);
            assert!(output.contains("Tls"), "{output}");
        }
        async fn untrusted_certificate_is_reported(stage) {
            let check = stage.check("starts_tls").await;
            let output = verdict_message(run(&check, crate::pitfalls::tls_echo().await, "verify").await.result);
            assert!(output.contains("Tls") && output.contains("certificate"), "{output}");
        }
        async fn a_silent_server_is_the_targets_failure(stage) {
            let check = stage.check("starts_tls").await;
            let verdict = run_short(&check, stage.silent, "").await.result.unwrap();
            assert_eq!((verdict.outcome, verdict.code.as_str()), (Outcome::Failed, "timed-out"));
        }
    }
    speaks_tls {
        async fn trusts_the_configured_cas(stage) {
            crate::tls::trusts_the_configured_cas(stage).await;
        }
        async fn presents_a_sealed_client_certificate(stage) {
            crate::tls::presents_a_sealed_client_certificate(stage).await;
        }
        async fn accepts_common_pem_layouts(stage) {
            crate::tls::accepts_common_pem_layouts(stage).await;
        }
        async fn negotiates_alpn(stage) {
            crate::tls::negotiates_alpn(stage).await;
        }
        async fn is_never_downgraded(stage) {
            crate::tls::is_never_downgraded(stage).await;
        }
        async fn host_performs_the_handshake_of_a_pure_check(stage) {
            crate::tls::host_performs_the_handshake_of_a_pure_check(stage).await;
        }
        async fn trace_omits_certificates_and_keys(stage) {
            crate::tls::trace_omits_certificates_and_keys(stage).await;
        }
    }
    fetches {
        async fn response_is_truncated_at_the_limit(stage) {
            let check = stage.check("fetches").await;
            let page = |size: usize| {
                let mut page = format!("HTTP/1.1 200 OK\r\ncontent-length: {size}\r\n\r\n").into_bytes();
                page.resize(page.len() + size, b'x');
                page
            };
            let output = verdict_message(run(&check, serve_response(page(100)).await, "/health").await.result);
            assert_eq!(output, "200 with 100 bytes, cut false");
            let output = verdict_message(run(&check, serve_response(page(65_536)).await, "/").await.result);
            assert_eq!(output, "200 with 65536 bytes, cut false");
            let output = verdict_message(run(&check, serve_response(page(1_000_000)).await, "/").await.result);
            assert_eq!(output, "200 with 65536 bytes, cut true");
        }
        async fn follows_no_redirect_and_is_denied_other_endpoints(stage) {
            let check = stage.check("fetches").await;
            let redirect = b"HTTP/1.1 302 Found\r\nlocation: http://127.0.0.1:1/\r\ncontent-length: 0\r\n\r\n";
            let output = verdict_message(run(&check, serve_response(redirect.to_vec()).await, "/").await.result);
            assert_eq!(output, "302 with 0 bytes, cut false");
            let output = verdict_message(run(&check, stage.silent, "elsewhere").await.result);
            assert!(output.contains("Denied"), "{output}");
        }
        async fn malformed_responses_are_errors(stage) {
            let check = stage.check("fetches").await;
            for response in ["", "hello\r\n\r\n", "HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\nxx", "HTTP/1.1 999999 x\r\n\r\n"] {
                let output = verdict_message(run(&check, serve_response(response.into()).await, "/").await.result);
                assert!(output.contains("BadResponse"), "{response:?}: {output}");
            }
            let endless = format!("HTTP/1.1 200 OK\r\nx: {}", "y".repeat(1 << 20));
            let output = verdict_message(run(&check, serve_response(endless.into()).await, "/").await.result);
            assert!(output.contains("BadResponse"), "{output}");
        }
        async fn a_silent_server_is_the_targets_failure(stage) {
            let check = stage.check("fetches").await;
            let verdict = run_short(&check, stage.silent, "/").await.result.unwrap();
            assert_eq!((verdict.outcome, verdict.code.as_str()), (Outcome::Failed, "timed-out"));
        }
    }
    reaches_beyond {
        async fn reaches_hosts_allowed_by_manifest_and_operator(_fixture) {
            crate::egress::manifest_and_operator_must_allow().await;
        }
        async fn grants_can_change_while_it_is_loaded(_fixture) {
            crate::egress::grants_change_while_loaded().await;
        }
        async fn name_is_checked_by_its_resolved_address(_fixture) {
            crate::egress::resolved_addresses_are_checked().await;
        }
        async fn an_endpoint_that_hangs_is_not_the_targets_failure(stage) {
            crate::egress::endpoint_timeout(stage).await;
        }
        async fn fault_from_a_missing_grant_names_it_and_is_not_counted(stage) {
            crate::egress::fault_after_denial(stage).await;
        }
        async fn sends_a_sealed_secret(stage) {
            crate::egress::sealed_secret_is_sent(stage).await;
        }
        async fn unsealed_secret_is_not_substituted(stage) {
            crate::egress::unsealed_secret_is_not_substituted(stage).await;
        }
    }
    asks_for_more {
        async fn is_rejected_with_the_name_of_the_import(stage) {
            let error = stage.load("asks_for_more", manifest()).await.unwrap_err();
            let LoadError::NotGranted { import, .. } = &error else { panic!("{error}") };
            assert_eq!(import, "muster:plugin/files@0.1.8");
            assert!(error.to_string().contains("it cannot be granted to a health-check"), "{error}");
        }
    }
    remembers {
        async fn verdict_is_cached_by_response(stage) {
            crate::pure::verdict_is_cached_by_response(stage).await;
        }
        async fn is_called_every_time_when_it_reads_a_clock(stage) {
            crate::pure::is_called_every_time_when_it_reads_a_clock(stage).await;
        }
        async fn is_called_every_time_when_it_reads_its_target(stage) {
            crate::pure::is_called_every_time_when_it_reads_its_target(stage).await;
        }
        async fn is_called_every_time_when_it_continues_after_a_response(stage) {
            crate::pure::is_called_every_time_when_it_continues_after_a_response(stage).await;
        }
        async fn slow_target_occupies_no_instance(stage) {
            crate::pure::slow_target_occupies_no_instance(stage).await;
        }
        async fn deviating_probe_is_retried(stage) {
            crate::pure::deviating_probe_is_retried(stage).await;
        }
        async fn connection_is_reused_by_the_next_probe(stage) {
            crate::connection_pool::connection_is_reused_by_the_next_probe(stage).await;
        }
        async fn connection_is_pooled_on_a_cache_hit(stage) {
            crate::connection_pool::connection_is_pooled_on_a_cache_hit(stage).await;
        }
        async fn reconnects_when_the_pooled_connection_is_closed(stage) {
            crate::connection_pool::reconnects_when_the_pooled_connection_is_closed(stage).await;
        }
        async fn fresh_mode_pools_no_connection(stage) {
            crate::connection_pool::fresh_mode_pools_no_connection(stage).await;
        }
        async fn silent_pooled_connection_is_inconclusive(stage) {
            crate::connection_pool::silent_pooled_connection_is_inconclusive(stage).await;
        }
        async fn oversized_goodbye_traps(stage) {
            crate::connection_pool::oversized_goodbye_traps(stage).await;
        }
    }
    huge_cookie {
        async fn is_too_large(stage) {
            crate::lookups::huge_cookie(stage).await;
        }
    }
    reads_around {
        async fn reads_only_granted_resources(stage) {
            crate::lookups::reads_around(stage).await;
        }
        async fn is_rejected_without_its_grants(stage) {
            let error = stage.load("reads_around", manifest_for("guest", PluginKind::MemberLookup)).await.unwrap_err();
            assert!(matches!(error, LoadError::NotGranted { .. }), "{error}");
        }
    }
    names_members {
        async fn inactive_version_finds_members(stage) {
            crate::lookups::names_members(stage).await;
        }
    }
    wrong_indices {
        async fn are_rejected(stage) {
            crate::filters::wrong_indices(stage).await;
        }
    }
    chooses_nobody {
        async fn empty_selection_is_visible_before_activation(stage) {
            crate::filters::selection_size_is_known_before_activation(stage).await;
        }
    }
    prefers_zone {
        async fn inactive_version_selects_instances(stage) {
            crate::filters::inactive_version_selects_instances(stage).await;
        }
    }
    fetches_members {
        async fn inactive_version_needs_the_same_grants(stage) {
            crate::lookups::inactive_version_needs_the_same_grants(stage).await;
        }
    }
    zone_filter {
        async fn keeps_the_subscribers_zone(stage) {
            crate::filters::zone_filter(stage).await;
        }
    }
    tells_time {
        async fn is_deterministic(stage) {
            crate::filters::selection_is_deterministic(stage).await;
        }
    }
}

#[tokio::test]
async fn invalid_component_bytes_are_rejected() {
    let stage = HostFixture::new().await;
    let good = component("well_behaved").await;
    let mut broken = good.to_vec();
    let middle = broken.len() / 2;
    broken[middle..].fill(0xff);
    for bytes in
        [Vec::new(), b"\0asm".to_vec(), b"\x7fELF and so on".to_vec(), good[..middle].to_vec(), broken]
    {
        let error = stage.host.load(bytes.into(), manifest()).await.unwrap_err();
        let is_rejected = matches!(error, LoadError::NotAComponent(_) | LoadError::Compile { .. });
        assert!(is_rejected, "{error}");
    }
    stage.assert_still_serves().await;
}

#[tokio::test]
async fn a_thousand_failing_calls_do_not_affect_other_plugins() {
    let stage = HostFixture::new().await;
    let check = stage.check("panics").await;
    let started = Instant::now();
    let mut outcomes = std::collections::BTreeMap::new();
    for _ in 0..1000 {
        *outcomes.entry(code(&run(&check, stage.silent, "abort").await.result)).or_insert(0) += 1;
    }
    assert_eq!(
        outcomes,
        [("plugin.trap", 5), ("plugin.quarantined", 995)].into(),
        "after {:?}",
        started.elapsed()
    );
    stage.assert_still_serves().await;
}
