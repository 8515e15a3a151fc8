//! Fuzzes what the `GRPC` check reads: frames, header blocks and the message. It always gives a verdict.

use muster_fuzz::inputs::for_each_input;
use muster_fuzz::mutation::{Mutation, apply};
use muster_grpc_check::Grpc;
use muster_sdk::fake::{FakeNet, Script};
use muster_sdk::health_check::{HealthCheck, Outcome, Settings, Target};

const HEAD: &[u8] = b"\x88";
/// An unknown string, an unknown number of 64 bits, and `SERVING`.
const MESSAGE: &[u8] = b"\x12\x01a\x19abcdefgh\x08\x01";
const TRAILERS: &[u8] = b"\x00\x0bgrpc-status\x010";

fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    let [.., a, b, c] = payload.len().to_be_bytes();
    [&[a, b, c, kind, flags, 0, 0, 0, 1], payload].concat()
}

fn response(head: &[u8], message: &[u8], trailers: &[u8]) -> Vec<u8> {
    let [.., a, b, c, d] = message.len().to_be_bytes();
    let data = [&[0, a, b, c, d], message].concat();
    [frame(1, 4, head), frame(0, 0, &data), frame(1, 5, trailers)].concat()
}

fn outcome(response: Vec<u8>) -> Outcome {
    let net = FakeNet::new().accepts(Script::new().send(response).close());
    let settings = Settings::with_defaults(&Grpc::describe(), &[]);
    Grpc::check(&Target::at("127.0.0.1", 50051), &settings, &net).expect("a verdict").outcome
}

#[test]
fn mutated_responses() {
    let valid = response(HEAD, MESSAGE, TRAILERS);
    assert_eq!(outcome(valid.clone()), Outcome::Passed);
    for_each_input::<(Vec<Mutation>, Vec<u8>)>(|(edits, bytes)| {
        outcome(apply(&valid, edits));
        outcome(response(bytes, MESSAGE, TRAILERS));
        outcome(response(HEAD, MESSAGE, &apply(TRAILERS, edits)));
        for message in [bytes, &apply(MESSAGE, edits)] {
            // The last status counts, and no message before it may hide it.
            let not_serving = [message, &b"\x08\x02"[..]].concat();
            if outcome(response(HEAD, message, TRAILERS)) == Outcome::Passed {
                assert_eq!(outcome(response(HEAD, &not_serving, TRAILERS)), Outcome::Failed);
            }
        }
    });
}
