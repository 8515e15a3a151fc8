use super::*;
use muster_core::Instance;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;

/// Asks for `orders.nacos`, which has `instances`, and returns the response. `db.test` has two addresses, and
/// `dark.test` cannot be resolved.
fn ask(
    instances: &[Instance],
    record_type: u16,
    transport: Transport,
    edns: Option<u16>,
    seed: u64,
) -> Vec<u8> {
    let mut query = b"\0\x07\0\0\0\x01\0\0\0\0\0\0\x06orders\x05nacos\0".to_vec();
    query.extend([record_type, 1].map(u16::to_be_bytes).concat());
    if let Some(size) = edns {
        query[11] = 1;
        query.extend([&[0, 0, 41][..], &size.to_be_bytes(), &[0; 6]].concat());
    }
    let find = |labels: &[String]| match labels[0].as_str() {
        "orders" => Lookup::found(instances.iter().cloned().map(Into::into).collect()),
        "alias" => Lookup::found(["db.test", "alias.nacos"].map(|host| weighted(host, 1.0).into()).into()),
        "late" => Lookup::NotKnown,
        _ => Lookup::Missing,
    };
    let resolve = |name: &str| match name {
        "db.test" => Some([[127, 0, 0, 8], [127, 0, 0, 9]].map(IpAddr::from).into()),
        "dark.test" => None,
        _ => Some([].into()),
    };
    let mut rng = StdRng::seed_from_u64(seed);
    let sources = Sources { find: &find, resolve: &resolve, random: &mut || rng.random() };
    Zone { domain: "nacos".into(), ttl: 5, max_udp_size: 8_192 }
        .respond(&query, transport, sources)
        .0
        .unwrap()
}

fn weighted(ip: &str, weight: f64) -> Instance {
    Instance { weight, ..Instance::new(ip, 80) }
}

fn many(count: usize) -> Vec<Instance> {
    (0..count).map(|n| weighted(&format!("127.0.{}.{}", n / 250, n % 250), 1.0)).collect()
}

#[test]
fn first_address_follows_the_weights() {
    let instances = [weighted("127.0.0.1", 1.0), weighted("127.0.0.2", 3.0)];
    for transport in [Transport::Udp, Transport::Tcp] {
        let last_is_light =
            |seed: &u64| ask(&instances, A, transport, None, *seed).ends_with(&[127, 0, 0, 1]);
        let count = (0..1_000).filter(last_is_light).count();
        assert!((700..800).contains(&count), "{count}");
    }
}

#[test]
fn heaviest_weight_is_the_maximum_and_the_others_keep_their_ratio() {
    for (weights, expected) in
        [([0.01, 2_000.0, 10_000.0], [1, 13_107, 65_535]), ([0.1, 0.4, 2.0], [3_277, 13_107, 65_535])]
    {
        let instances = [0, 1, 2].map(|index| weighted(&format!("127.0.0.{index}"), weights[index]));
        let response = ask(&instances, SERVICE, Transport::Udp, None, 1);
        let weight =
            |record: &ResourceRecord<'_>| if let RData::SRV(srv) = &record.rdata { srv.weight } else { 0 };
        let mut weights: Vec<u16> = Packet::parse(&response).unwrap().answers.iter().map(weight).collect();
        weights.sort_unstable();
        assert_eq!(weights, expected);
    }
}

#[test]
fn huge_service_fills_the_response_and_only_resolvers_get_truncated_addresses() {
    let instances = many(5_000);
    for (transport, edns, limit, is_resolver) in [
        (Transport::Udp, None, 512, true),
        (Transport::Udp, Some(512), 512, false),
        (Transport::Udp, Some(1_232), 1_232, true),
        (Transport::Udp, Some(4_096), 4_096, false),
        (Transport::Udp, Some(65_535), 8_192, false),
        (Transport::Tcp, None, 65_535, false),
    ] {
        for record_type in [A, SERVICE] {
            let response = ask(&instances, record_type, transport, edns, 1);
            assert!((limit - 40..=limit).contains(&response.len()), "{}", response.len());
            let is_flagged = Packet::parse(&response).unwrap().has_flags(PacketFlag::TRUNCATION);
            assert_eq!(is_flagged, is_resolver || record_type == SERVICE, "{edns:?}");
        }
    }
}

#[test]
fn large_response_has_the_address_of_every_target() {
    let response = ask(&many(800), SERVICE, Transport::Tcp, None, 1);
    let packet = Packet::parse(&response).unwrap();
    let targets: BTreeSet<_> =
        packet.additional_records.iter().map(|record| record.name.to_string()).collect();
    assert_eq!((packet.answers.len(), targets.len()), (800, 800));
    for record in packet.answers {
        assert!(matches!(record.rdata, RData::SRV(srv) if targets.contains(&srv.target.to_string())));
    }
}

#[test]
fn part_that_fits_is_stable() {
    let part = |count, record_type, edns, seed| -> BTreeSet<String> {
        let response = ask(&many(count), record_type, Transport::Udp, edns, seed);
        Packet::parse(&response).unwrap().answers.iter().map(|record| format!("{:?}", record.rdata)).collect()
    };
    for record_type in [A, SERVICE] {
        let first = part(200, record_type, Some(512), 1);
        assert_eq!(first, part(200, record_type, Some(512), 2));
        assert!(first.difference(&part(201, record_type, Some(512), 3)).count() <= 1);
    }
    assert_ne!(part(200, A, None, 1), part(200, A, None, 2), "simple clients spread over all instances");
}

#[test]
fn host_names_become_addresses_and_unknown_ones_deny_nothing() {
    for (hosts, record_type, code, count) in [
        (&["DB.test."][..], A, RCODE::NoError, 2),
        (&["db.test"], AAAA, RCODE::NoError, 0),
        (&["db.test", "127.0.0.1", "127.0.0.9"], A, RCODE::NoError, 3),
        (&["alias.nacos", "7f000001.addr.nacos"], A, RCODE::NoError, 3),
        (&["gone.test", "gone.nacos", "orders.nacos", "not a name"], A, RCODE::NoError, 0),
        (&["dark.test"], A, RCODE::ServerFailure, 0),
        (&["late.nacos"], A, RCODE::ServerFailure, 0),
        (&["dark.test"], SERVICE, RCODE::NoError, 1),
        (&["dark.test", "127.0.0.1"], A, RCODE::NoError, 1),
        (&["dark.test", "127.0.0.1"], AAAA, RCODE::NoError, 0),
    ] {
        let instances: Vec<_> = hosts.iter().map(|host| weighted(host, 1.0)).collect();
        let response = ask(&instances, record_type, Transport::Udp, None, 1);
        let packet = Packet::parse(&response).unwrap();
        assert_eq!((packet.rcode(), packet.answers.len()), (code, count), "{hosts:?}");
    }
}

#[test]
fn truncated_addresses_are_drawn_from_all_instances() {
    let instances = many(200);
    let last_addresses = (0..400).map(|seed| ask(&instances, A, Transport::Udp, None, seed).last().copied());
    let distinct: BTreeSet<_> = last_addresses.collect();
    assert!(distinct.len() > 150, "{}", distinct.len());
}
