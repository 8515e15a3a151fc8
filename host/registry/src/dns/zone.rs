//! The rules of the DNS interface: one query in, one response out, without I/O.

use super::query::{self, Header, Query};
use super::records::{self, ADDRESS_LABEL, Record, SERVICE, name_size};
use muster_core::Instance;
use simple_dns::rdata::{OPT, RData, SOA};
use simple_dns::{
    CLASS, Label, Name, Packet, PacketFlag, QCLASS, QTYPE, Question, RCODE, ResourceRecord, TYPE,
};
use std::collections::HashSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// Size of a UDP response without EDNS, and the largest that avoids fragmentation.
const UDP_SIZES: RangeInclusive<u16> = 512..=1232;
/// Compression pointers reach only this far into a message.
const POINTER_RANGE: usize = 0x3FFF;
/// Sizes of the header, of a question without its name, of a record without its name and data, and of a
/// compression pointer.
const HEADER_SIZE: usize = 12;
const QUESTION_SIZE: usize = 4;
const RECORD_SIZE: usize = 10;
const POINTER_SIZE: usize = 2;
/// Maximum seconds for which a resolver caches the absence of a name or record.
const MAX_NEGATIVE_TTL: u32 = 5;
const START_OF_AUTHORITY: u16 = 6;
/// ANY, zone transfers and the other types that ask for more than one kind of record.
const META_TYPES: RangeInclusive<u16> = 128..=255;

/// Transport of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// As a datagram.
    Udp,
    /// On a connection.
    Tcp,
}

/// Result of looking up a name.
#[derive(Clone, Debug)]
pub enum Lookup {
    /// The name exists, with these instances to serve.
    Found(Vec<Arc<Instance>>),
    /// Several services have this name.
    Ambiguous,
    /// The name does not exist.
    Missing,
    /// The node cannot tell yet.
    NotKnown,
}

/// The kind of a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// All records.
    Answered,
    /// As many records as fit.
    Truncated,
    /// The name has no record of this type.
    Empty,
    /// No records, because of [`Lookup::Ambiguous`].
    Ambiguous,
    /// NXDOMAIN.
    Missing,
    /// SERVFAIL.
    NotKnown,
    /// Another zone, class or operation, or a type such as ANY.
    Refused,
    /// Not a valid query.
    Malformed,
}

impl Outcome {
    /// Every outcome with its metric label, in the order of declaration.
    pub(super) const ALL: [(Self, &str); 8] = [
        (Self::Answered, "answered"),
        (Self::Truncated, "truncated"),
        (Self::Empty, "empty"),
        (Self::Ambiguous, "ambiguous"),
        (Self::Missing, "nxdomain"),
        (Self::NotKnown, "servfail"),
        (Self::Refused, "refused"),
        (Self::Malformed, "malformed"),
    ];
}

/// The zone that the node is authoritative for.
#[derive(Clone, Debug)]
pub struct Zone {
    /// In lower case, without the final dot.
    pub domain: String,
    /// In seconds.
    pub ttl: u32,
}

/// The inputs that change between queries.
pub struct Sources<'a> {
    /// Looks up the lower-case labels below the zone.
    pub find: &'a dyn Fn(&[String]) -> Lookup,
    /// Yields numbers from 0 to 1.
    pub random: &'a mut dyn FnMut() -> f64,
}

impl std::fmt::Debug for Sources<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sources").finish_non_exhaustive()
    }
}

impl Zone {
    /// Returns the response to `message`, if it gets one, and its kind.
    pub fn respond(
        &self,
        message: &[u8],
        transport: Transport,
        sources: Sources<'_>,
    ) -> (Option<Vec<u8>>, Outcome) {
        let Some(header) = query::header(message) else { return (None, Outcome::Malformed) };
        if header.opcode != 0 {
            // Echo the id, opcode and RD flag, with NOTIMP.
            let response = [message[0], message[1], 0x80 | (message[2] & 0x79), 4, 0, 0, 0, 0, 0, 0, 0, 0];
            return (Some(response.to_vec()), Outcome::Refused);
        }
        let mut response = Response::new(&header);
        let outcome = match query::parse(message) {
            Some(query) => self.answer(&query, transport, sources, &mut response),
            None => Outcome::Malformed,
        };
        (response.finish(outcome), outcome)
    }

    fn answer<'a>(
        &self,
        query: &Query<'a>,
        transport: Transport,
        sources: Sources<'_>,
        response: &mut Response<'a>,
    ) -> Outcome {
        // Resolvers vary the case of a name, and expect their own spelling back.
        let spelled: Vec<Label<'a>> = query.labels.iter().map(|label| Label::new_unchecked(*label)).collect();
        let Ok(class) = QCLASS::try_from(query.class) else { return Outcome::Refused };
        response.echo(Name::new_with_labels(&spelled), query, class, transport);
        let labels: Vec<String> =
            query.labels.iter().map(|label| String::from_utf8_lossy(label).to_ascii_lowercase()).collect();
        let depth = labels.len().saturating_sub(self.domain.split('.').count());
        let (below, apex) = labels.split_at(depth);
        let is_served = apex.iter().eq(self.domain.split('.')) && class == QCLASS::CLASS(CLASS::IN);
        if !is_served || META_TYPES.contains(&query.record_type) || response.has_bad_version {
            return Outcome::Refused;
        }
        let outcome = if below.is_empty() && query.record_type == START_OF_AUTHORITY {
            response.packet.answers.push(self.start_of_authority(&spelled));
            Outcome::Answered
        } else {
            self.add_records(below, query.record_type, sources, response)
        };
        if matches!(outcome, Outcome::Empty | Outcome::Ambiguous | Outcome::Missing) {
            response.packet.name_servers.push(self.start_of_authority(&spelled[depth..]));
        }
        outcome
    }

    fn add_records(
        &self,
        labels: &[String],
        record_type: u16,
        sources: Sources<'_>,
        response: &mut Response<'_>,
    ) -> Outcome {
        if let [hex, parent] = labels
            && parent == ADDRESS_LABEL
            && let Some(ip) = records::parse_address_label(hex)
        {
            let record = (records::record_type_of(ip) == record_type).then(|| Record::address(ip));
            return response.add(&mut record.into_iter(), self.ttl);
        }
        let is_protocol = |label: &String| label == "_tcp" || label == "_udp";
        let (name, has_records) = match labels {
            [] => return Outcome::Empty,
            // RFC 2782: `_http._tcp.NAME`. An instance has one port, so the labels select nothing.
            [port, protocol, name @ ..]
                if port.starts_with('_') && is_protocol(protocol) && !name.is_empty() =>
            {
                (name, record_type == SERVICE)
            }
            [protocol, name @ ..] if is_protocol(protocol) && !name.is_empty() => (name, false),
            name => (name, true),
        };
        match (sources.find)(name) {
            Lookup::Found(instances) if has_records => {
                let mut records =
                    records::for_instances(&instances, record_type, &self.domain, sources.random);
                response.add(&mut records, self.ttl)
            }
            Lookup::Found(_) => Outcome::Empty,
            Lookup::Missing if labels == [ADDRESS_LABEL] => Outcome::Empty,
            Lookup::Missing => Outcome::Missing,
            Lookup::Ambiguous => Outcome::Ambiguous,
            Lookup::NotKnown => Outcome::NotKnown,
        }
    }

    fn start_of_authority<'a>(&self, apex: &[Label<'a>]) -> ResourceRecord<'a> {
        let (name, ttl) = (Name::new_with_labels(apex), self.ttl.min(MAX_NEGATIVE_TTL));
        let mailbox = [&[Label::new_unchecked(&b"hostmaster"[..])], apex].concat();
        // There are no secondary servers, so nothing reads the serial and the timers.
        let soa = SOA {
            mname: name.clone(),
            rname: Name::new_with_labels(&mailbox),
            serial: 1,
            refresh: 3_600,
            retry: 600,
            expire: 86_400,
            minimum: ttl,
        };
        ResourceRecord::new(name, CLASS::IN, ttl, RData::SOA(soa))
    }
}

/// A response that stays within the size that the client accepts.
struct Response<'a> {
    packet: Packet<'a>,
    size: usize,
    max_size: usize,
    has_bad_version: bool,
}

impl<'a> Response<'a> {
    fn new(header: &Header) -> Self {
        let mut packet = Packet::new_reply(header.id);
        if header.recursion_desired {
            packet.set_flags(PacketFlag::RECURSION_DESIRED);
        }
        Self { packet, size: HEADER_SIZE, max_size: HEADER_SIZE, has_bad_version: false }
    }

    /// Adds the question and, for a client that uses EDNS, the OPT record.
    fn echo(&mut self, name: Name<'a>, query: &Query<'_>, class: QCLASS, transport: Transport) {
        self.size += name_size(&name) + QUESTION_SIZE;
        self.max_size = usize::from(match transport {
            Transport::Udp => {
                query.edns.map_or(0, |edns| edns.udp_size).clamp(*UDP_SIZES.start(), *UDP_SIZES.end())
            }
            Transport::Tcp => u16::MAX,
        });
        self.packet.questions.push(Question::new(
            name,
            QTYPE::TYPE(TYPE::from(query.record_type)),
            class,
            false,
        ));
        if let Some(edns) = query.edns {
            self.has_bad_version = edns.version != 0;
            // The first byte of the TTL extends the response code: 1 is BADVERS.
            let ttl = u32::from(self.has_bad_version) << 24;
            let opt = OPT { opt_codes: Vec::new(), udp_packet_size: *UDP_SIZES.end(), version: 0 };
            let root = Name::new_with_labels(&[]);
            self.packet.additional_records.push(ResourceRecord::new(root, CLASS::IN, ttl, RData::OPT(opt)));
            self.size += 1 + RECORD_SIZE;
        }
    }

    /// Adds answers until the response is full, then the addresses of their targets if there is room.
    fn add(&mut self, records: &mut dyn Iterator<Item = Record>, ttl: u32) -> Outcome {
        let mut targets = Vec::new();
        for Record { data, size, target } in records {
            self.size += POINTER_SIZE + RECORD_SIZE + size;
            if self.size > self.max_size {
                return Outcome::Truncated;
            }
            let name = self.packet.questions[0].qname.clone();
            self.packet.answers.push(ResourceRecord::new(name, CLASS::IN, ttl, data));
            targets.extend(target);
        }
        let mut seen = HashSet::new();
        for (name, ip) in targets.into_iter().filter(|(_, ip)| seen.insert(*ip)) {
            let Record { data, size, .. } = Record::address(ip);
            self.size += name_size(&name) + RECORD_SIZE + size;
            if self.size > self.max_size.min(POINTER_RANGE) {
                break;
            }
            self.packet.additional_records.push(ResourceRecord::new(name, CLASS::IN, ttl, data));
        }
        if self.packet.answers.is_empty() { Outcome::Empty } else { Outcome::Answered }
    }

    fn finish(mut self, outcome: Outcome) -> Option<Vec<u8>> {
        *self.packet.rcode_mut() = match outcome {
            _ if self.has_bad_version => RCODE::NoError,
            Outcome::Answered | Outcome::Truncated | Outcome::Empty | Outcome::Ambiguous => RCODE::NoError,
            Outcome::Missing => RCODE::NameError,
            Outcome::NotKnown => RCODE::ServerFailure,
            Outcome::Refused => RCODE::Refused,
            Outcome::Malformed => RCODE::FormatError,
        };
        if !matches!(outcome, Outcome::NotKnown | Outcome::Refused | Outcome::Malformed) {
            self.packet.set_flags(PacketFlag::AUTHORITATIVE_ANSWER);
        }
        if outcome == Outcome::Truncated {
            self.packet.set_flags(PacketFlag::TRUNCATION);
        }
        self.packet.build_bytes_vec_compressed().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};

    /// Asks for `orders.nacos` without EDNS, and returns the response.
    fn ask(instances: &[Instance], record_type: u8, transport: Transport, rng: &mut StdRng) -> Vec<u8> {
        let query =
            [&b"\0\x07\0\0\0\x01\0\0\0\0\0\0\x06orders\x05nacos\0\0"[..], &[record_type, 0, 1]].concat();
        let find = |_: &[String]| Lookup::Found(instances.iter().cloned().map(Arc::new).collect());
        let sources = Sources { find: &find, random: &mut || rng.random() };
        Zone { domain: "nacos".into(), ttl: 5 }.respond(&query, transport, sources).0.unwrap()
    }

    fn weighted(ip: &str, weight: f64) -> Instance {
        Instance { weight, ..Instance::new(ip, 80) }
    }

    #[test]
    fn first_address_follows_the_weights() {
        let (instances, mut rng) =
            ([weighted("127.0.0.1", 1.0), weighted("127.0.0.2", 3.0)], StdRng::seed_from_u64(1));
        let last_is_light = |_: &u32| ask(&instances, 1, Transport::Udp, &mut rng).ends_with(&[127, 0, 0, 1]);
        let count = (0..1_000).filter(last_is_light).count();
        assert!((700..800).contains(&count), "{count}");
    }

    #[test]
    fn large_weights_keep_their_ratio() {
        let instances =
            [weighted("127.0.0.1", 10_000.0), weighted("127.0.0.2", 2_000.0), weighted("h", 0.01)];
        let response = ask(&instances, 33, Transport::Udp, &mut StdRng::seed_from_u64(1));
        let weight =
            |record: &ResourceRecord<'_>| if let RData::SRV(srv) = &record.rdata { srv.weight } else { 0 };
        let mut weights: Vec<u16> = Packet::parse(&response).unwrap().answers.iter().map(weight).collect();
        weights.sort_unstable();
        assert_eq!(weights, [1, 13_107, 65_535]);
    }

    #[test]
    fn huge_service_fills_the_response_and_no_more() {
        let instances: Vec<_> =
            (0..5_000).map(|n| weighted(&format!("127.0.{}.{}", n / 250, n % 250), 1.0)).collect();
        for (transport, limit) in [(Transport::Udp, 512), (Transport::Tcp, 65_535)] {
            for record_type in [1, 33] {
                let response = ask(&instances, record_type, transport, &mut StdRng::seed_from_u64(1));
                assert!((limit - 40..=limit).contains(&response.len()), "{}", response.len());
                assert!(Packet::parse(&response).unwrap().has_flags(PacketFlag::TRUNCATION));
            }
        }
    }
}
