use super::*;
use crate::trace::json::Never;

type NumberResult = Result<u32, Never>;

fn recorded() -> Vec<TraceStep> {
    let tape = TraceTape::record([], 7);
    for number in 0..3_u32 {
        let HostCallSource::Live(pending) =
            tape.begin_step::<NumberResult>("host.remaining-ms", |_| json!({"n": number})).unwrap()
        else {
            panic!("calls are live while recording");
        };
        tape.end_step(&pending, &NumberResult::Ok(number * 10), Duration::from_micros(5));
    }
    tape.finish(true).0
}

fn replay_call(tape: &TraceTape, call: &'static str, number: u32) -> Result<u32, String> {
    match tape.begin_step::<NumberResult>(call, |_| json!({"n": number})) {
        Ok(HostCallSource::Replayed(Ok(number))) => Ok(number),
        Ok(_) => Err("live".into()),
        Err(error) => Err(error.to_string()),
    }
}

#[test]
fn replay_returns_recorded_results_in_order() {
    let tape = TraceTape::replay(recorded(), false, 7);
    assert_eq!(
        (0..3).map(|n| replay_call(&tape, "host.remaining-ms", n).unwrap()).collect::<Vec<_>>(),
        [0, 10, 20]
    );
    assert_eq!(tape.finish(true).1, None);
}

#[test]
fn different_call_reports_the_diverging_step() {
    let tape = TraceTape::replay(recorded(), false, 7);
    replay_call(&tape, "host.remaining-ms", 0).unwrap();
    assert!(replay_call(&tape, "dial.connect", 1).is_err());
    assert!(replay_call(&tape, "host.remaining-ms", 1).is_err(), "a divergence is permanent");
    let diverged = tape.finish(true).1.unwrap();
    assert_eq!((diverged.step, diverged.found.as_str()), (2, "dial.connect {\"n\":1}"));
    assert_eq!(diverged.expected, "host.remaining-ms {\"n\":1}");
}

#[test]
fn missing_or_extra_call_reports_the_diverging_step() {
    let tape = TraceTape::replay(recorded(), false, 7);
    replay_call(&tape, "host.remaining-ms", 0).unwrap();
    let diverged = tape.finish(true).1.unwrap();
    assert_eq!((diverged.step, diverged.found.as_str()), (2, "end"));
    let tape = TraceTape::replay(recorded(), false, 7);
    (0..3).for_each(|n| assert!(replay_call(&tape, "host.remaining-ms", n).is_ok()));
    assert!(replay_call(&tape, "host.remaining-ms", 3).is_err());
    assert_eq!(tape.finish(true).1.unwrap().expected, "the end");
}

#[test]
fn unfinished_step_times_out_on_replay() {
    let mut steps = recorded();
    steps[1].output = None;
    let tape = TraceTape::replay(steps, false, 7);
    replay_call(&tape, "host.remaining-ms", 0).unwrap();
    let result = tape.begin_step::<NumberResult>("host.remaining-ms", |_| json!({"n": 1}));
    assert!(result.is_err_and(|error| error.is::<RecordedTimeout>()));
}

#[test]
fn script_omits_only_clocks_and_random_bytes() {
    let tape = TraceTape::script(recorded(), false, 7);
    replay_call(&tape, "host.remaining-ms", 0).unwrap();
    assert!(replay_call(&tape, "wasi.random", 8).is_err(), "the caller falls back to zeros");
    assert_eq!(replay_call(&tape, "wasi.monotonic-clock", 0), Ok(1_000_000_000));
    assert_eq!(replay_call(&tape, "host.remaining-ms", 1), Ok(10));
    assert_eq!(tape.finish(false).1, None);
    assert_eq!(tape.finish(true).1.unwrap().expected, "host.remaining-ms {\"n\":2}");
    assert!(replay_call(&tape, "dial.connect", 2).is_err());
}

#[test]
fn lenient_mode_serves_any_call() {
    let tape = TraceTape::lenient(recorded(), false, 7);
    assert_eq!(replay_call(&tape, "host.remaining-ms", 99), Ok(0));
    assert!(
        tape.begin_step::<Result<u32, crate::bindings::since_v0_1_8::dial::DialError>>(
            "dial.connect",
            |_| { Value::Null }
        )
        .is_ok()
    );
    assert_eq!(
        (0..3).map(|n| replay_call(&tape, "host.remaining-ms", n).unwrap()).collect::<Vec<_>>(),
        [10, 20, 1]
    );
    assert_eq!(tape.finish(true).1, None);
}

#[test]
fn secrets_are_not_recorded() {
    let tape = TraceTape::record(["hunter2".to_owned()], 7);
    let encode = |encode: &InputEncoder<'_>| json!({"bytes": encode.bytes(b"PASS hunter2")});
    let HostCallSource::Live(pending) =
        tape.begin_step::<Result<TraceBytes, Never>>("dial.write", encode).unwrap()
    else {
        panic!()
    };
    tape.end_step(&pending, &Ok::<_, Never>(TraceBytes(b"\0you said hunter2".to_vec())), Duration::ZERO);
    let text = serde_json::to_string(&tape.finish(true).0).unwrap();
    let bytes = TraceBytes::read(&tape.finish(true).0[0].output.clone().unwrap()["ok"]).unwrap();
    assert_eq!(bytes.0, b"\0you said *******");
    assert!(text.contains("withheld") && !text.contains("hunter2"), "{text}");
}
