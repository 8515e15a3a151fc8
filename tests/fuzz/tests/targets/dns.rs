//! Fuzzes the DNS interface: it never panics, and every response is well-formed and fits a datagram.

use muster_core::{Instance, Listed};
use muster_dns::{Lookup, Outcome, Sources, Transport, Zone};
use muster_fuzz::inputs::for_each_input;
use muster_fuzz::mutation::{Mutation, apply};

/// An SRV query with EDNS and a cookie, and a plain A query.
const QUERIES: [&[u8]; 2] = [
    b"\x12\x34\x01\x20\0\x01\0\0\0\0\0\x01\x02_a\x04_tcp\x06Orders\x05nacos\0\0\x21\0\x01\0\0\x29\x10\0\0\0\x80\0\0\x0c\0\x0a\0\x08cookie..",
    b"\x12\x34\x01\0\0\x01\0\0\0\0\0\0\x087f000001\x04addr\x05nacos\0\0\x01\0\x01",
];

fn respond(message: &[u8], instances: &[Listed]) -> Outcome {
    let find = |labels: &[String]| match labels {
        [_] | [_, _] => Lookup::found(instances.to_vec()),
        _ => Lookup::Missing,
    };
    let sources = Sources { find: &find, resolve: &|_| None, random: &mut || 0.5 };
    let (response, outcome) =
        Zone { domain: "nacos".into(), ttl: 5, max_udp_size: 1232 }.respond(message, Transport::Udp, sources);
    let is_query = message.len() >= 12 && message[2] & 0x80 == 0;
    assert_eq!(response.is_some(), is_query, "only queries get a response");
    if let Some(response) = response {
        assert!(response[..2] == message[..2] && response[2] & 0x80 != 0, "not a response to the query");
        let has_edns = message[11] == 1;
        assert!(response.len() <= if has_edns { 1232 } else { 512 }, "{} bytes", response.len());
        if matches!(outcome, Outcome::Refused | Outcome::Malformed) {
            assert!(response.len() <= message.len(), "a refusal amplifies the query");
        }
    }
    outcome
}

#[test]
fn mutated_queries_and_any_host() {
    let many: Vec<_> =
        (0..40).map(|host| Listed::from(Instance::new(&format!("127.0.0.{host}"), 80))).collect();
    assert_eq!(QUERIES.map(|query| respond(query, &many)), [Outcome::Truncated, Outcome::Answered]);
    for_each_input::<(bool, Vec<Mutation>, String, Vec<u8>)>(|(is_plain, edits, host, bytes)| {
        let (seed, odd) = (QUERIES[usize::from(*is_plain)], [Listed::from(Instance::new(host, 80))]);
        respond(&apply(seed, edits), &many);
        respond(&[&seed[..12], bytes].concat(), &many);
        respond(QUERIES[0], &odd);
    });
}
