//! Fuzzes the payload decoder: it never panics, and every payload that it accepts round-trips.

use muster_fuzz::inputs::for_each_input;
use muster_fuzz::mutation::{Mutation, apply};
use muster_fuzz::payload::{decode, encode};
use muster_protocols::grpc::offline::{reencode, same_payload};

/// The worked example of the specification.
const SERVER_CHECK: &[u8] =
    b"\x12\x14\x1a\x12ServerCheckRequest\x1a\x24\x12\x22{\"headers\":{},\"module\":\"internal\"}";
/// A request with headers, an address and a type URL.
const FULL: &[u8] = b"\x12\x2c\x1a\x12HealthCheckRequest\x3a\x0b\x0a\x03app\x12\x04shop\x42\x091.2.3.4:5\x1a\x09\x0a\x03url\x12\x02{}";

fn assert_round_trip(message: &[u8]) {
    let Ok(again) = reencode(message) else { return };
    assert!(same_payload(message, &again).expect("both are payloads"), "re-encoding changed the payload");
    let third = reencode(&again).expect("a payload");
    assert!(
        third.len() == again.len() && same_payload(&again, &third).expect("both are payloads"),
        "re-encoding is not stable"
    );
    assert!(again.len() <= message.len() + 16, "{} bytes became {}", message.len(), again.len());
}

#[test]
fn n203_any_bytes() {
    for_each_input::<Vec<u8>>(|bytes| assert_round_trip(bytes));
}

#[test]
fn n203_n204_mutated_payloads() {
    for literal in [SERVER_CHECK, FULL] {
        assert!(reencode(literal).is_ok(), "the seed is valid");
    }
    for_each_input::<(bool, Vec<Mutation>)>(|(full, edits)| {
        assert_round_trip(&apply(if *full { FULL } else { SERVER_CHECK }, edits))
    });
}

#[test]
fn n205_any_body_arrives_unchanged() {
    for_each_input::<Vec<u8>>(|body| {
        let message = encode(b"InstanceRequest", body);
        // Protobuf does not distinguish an empty body from a missing one, so re-encoding may drop it.
        let again = reencode(&message).unwrap();
        let decoded = decode(&again).map_or_else(Vec::new, |(_, body)| body);
        assert_eq!(decoded, *body);
    });
}
