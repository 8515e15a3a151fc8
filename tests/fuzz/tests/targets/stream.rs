//! Fuzzes client stream messages, both setups and responses. None may close the connection or trigger an
//! unexpected message.

use muster_fuzz::inputs::for_each_input;
use muster_fuzz::mutation::{Mutation, apply};
use muster_fuzz::node::{FuzzNode, SETUP};
use muster_fuzz::payload::{decode, encode};

#[test]
fn n215_n216_n218_setups() {
    let node = FuzzNode::start().unwrap();
    for_each_input::<(bool, Vec<Mutation>)>(|(mutate_payload, edits)| {
        let connection = node.connect().unwrap();
        let message = match mutate_payload {
            true => apply(&encode(b"ConnectionSetupRequest", SETUP), edits),
            false => encode(b"ConnectionSetupRequest", &apply(SETUP, edits)),
        };
        node.stream(&connection, &message);
        node.stream(&connection, &encode(b"ConnectionSetupRequest", SETUP));
        // Only one setup is accepted. The first may be invalid or lack abilities.
        let sent: Vec<_> = std::iter::from_fn(|| connection.next_outgoing()).collect();
        assert!(sent.len() <= 1, "{} messages", sent.len());
        for message in sent {
            let (kind, _) = decode(&message).expect("a payload of type and body");
            assert_eq!(kind, "SetupAckRequest");
        }
        assert!(!connection.is_closed());
    });
}

#[test]
fn n229_responses() {
    let node = FuzzNode::start().unwrap();
    let literal = br#"{"resultCode":200,"errorCode":0,"requestId":"12","success":true}"#;
    let kinds = [
        "NotifySubscriberResponse",
        "ClientDetectionResponse",
        "NamingFuzzyWatchSyncResponse",
        "Response",
        "PushAckRequest",
    ];
    for_each_input::<(u8, Vec<Mutation>)>(|(which, edits)| {
        let connection = node.connect().unwrap();
        let kind = kinds[usize::from(*which) % kinds.len()];
        let accepted = node.stream(&connection, &encode(kind.as_bytes(), &apply(literal, edits)));
        assert!(accepted && connection.next_outgoing().is_none() && !connection.is_closed());
    });
}
