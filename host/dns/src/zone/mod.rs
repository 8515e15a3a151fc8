//! The rules of the DNS interface: one query in, one response out, without I/O.

use crate::query::{self, Header, Query};
use crate::records::{self, A, AAAA, ADDRESS_LABEL, Content, Host, RECORD_SIZE, Record, SERVICE, name_size};
use crate::selection::Selection;
use crate::sources::{AddressSearch, Lookup, Sources};
use simple_dns::rdata::{OPT, RData, SOA};
use simple_dns::{
    CLASS, Label, Name, Packet, PacketFlag, QCLASS, QTYPE, Question, RCODE, ResourceRecord, TYPE,
};
use std::collections::HashSet;
use std::net::IpAddr;
use std::ops::RangeInclusive;

/// Size of a UDP response that every client accepts.
const MIN_UDP_SIZE: u16 = 512;
/// Size of a UDP query that the node offers to receive: the largest that avoids fragmentation.
const OFFERED_UDP_SIZE: u16 = 1_232;
/// The EDNS sizes of stub resolvers, which repeat a truncated query over TCP. HAProxy does not, and discards
/// truncated addresses.
/// It uses no EDNS extension, and offers 512 bytes or, as its manual recommends, 4,096 and more.
const RESOLVER_UDP_SIZES: RangeInclusive<u16> = 513..=4_095;
/// Sizes of the header, and of a question without its name.
const HEADER_SIZE: usize = 12;
const QUESTION_SIZE: usize = 4;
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
    /// Maximum size of a UDP response, in bytes.
    pub max_udp_size: u16,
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
        response.echo(Name::new_with_labels(&spelled), query, class);
        response.limit(query, transport, self.max_udp_size);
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
        if let Some(ip) = records::parse_address_name(labels) {
            let record =
                (records::record_type_of(ip) == record_type).then(|| Record::new(Content::Address(ip), 1.0));
            return response.add(record.as_slice(), self, sources.random).0;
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
            Lookup::Found(selection) if has_records => match record_type {
                A | AAAA => self.add_addresses(&selection, record_type, sources, response),
                SERVICE => self.add_services(&selection, sources, response),
                _ => Outcome::Empty,
            },
            Lookup::Found(_) => Outcome::Empty,
            Lookup::Missing if labels == [ADDRESS_LABEL] => Outcome::Empty,
            Lookup::Missing => Outcome::Missing,
            Lookup::Ambiguous => Outcome::Ambiguous,
            Lookup::NotKnown => Outcome::NotKnown,
        }
    }

    /// Never answers with a CNAME: a forwarder would cache that its target has no address.
    fn add_addresses(
        &self,
        selection: &Selection,
        record_type: u16,
        sources: Sources<'_>,
        response: &mut Response<'_>,
    ) -> Outcome {
        if let Some(records) = selection.fixed_records(record_type) {
            return response.add(records, self, sources.random).0;
        }
        let mut search = AddressSearch::new(&sources, &self.domain);
        let mut records = Vec::new();
        let mut has_address = false;
        for instance in &selection.instances {
            let mut addresses = Host::of(instance).map(|host| search.addresses(host)).unwrap_or_default();
            has_address |= !addresses.is_empty();
            addresses.retain(|ip| records::record_type_of(*ip) == record_type);
            #[allow(clippy::cast_precision_loss, reason = "a host has few addresses")]
            let weight = instance.weight / addresses.len() as f64;
            records.extend(addresses.into_iter().map(|ip| Record::new(Content::Address(ip), weight)));
        }
        // Many clients fail if either family does, so one host must not hide the others' addresses.
        if search.is_incomplete && !has_address {
            return Outcome::NotKnown;
        }
        records::normalize(&mut records);
        response.add(&records, self, sources.random).0
    }

    /// Adds SRV records, then the addresses of their targets while there is room.
    fn add_services(
        &self,
        selection: &Selection,
        sources: Sources<'_>,
        response: &mut Response<'_>,
    ) -> Outcome {
        let mut named = Vec::new();
        let records = if let Some(records) = selection.fixed_records(SERVICE) {
            records
        } else {
            named.extend(selection.instances.iter().filter_map(|instance| {
                Some(Record::new(Content::Service(Host::of(instance)?, instance.port), instance.weight))
            }));
            records::normalize(&mut named);
            &named
        };
        let mut search = AddressSearch::new(&sources, &self.domain);
        let (outcome, count) = response.add(records, self, sources.random);
        let mut seen = HashSet::new();
        for record in &records[..count] {
            if let Content::Service(host, _) = record.content
                && seen.insert(host)
                && !response.add_target(&host.target(&self.domain), &search.addresses(host), self.ttl)
            {
                break;
            }
        }
        outcome
    }

    fn start_of_authority<'a>(&self, apex: &[Label<'a>]) -> ResourceRecord<'a> {
        let name = Name::new_with_labels(apex);
        let ttl = self.ttl.min(MAX_NEGATIVE_TTL);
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
    opt: Option<ResourceRecord<'a>>,
    size: usize,
    max_size: usize,
    /// Whether a response that lacks records says so. Otherwise the client uses it as it is.
    flags_truncation: bool,
    has_bad_version: bool,
}

impl<'a> Response<'a> {
    fn new(header: &Header) -> Self {
        let mut packet = Packet::new_reply(header.id);
        if header.recursion_desired {
            packet.set_flags(PacketFlag::RECURSION_DESIRED);
        }
        Self {
            packet,
            opt: None,
            size: HEADER_SIZE,
            max_size: HEADER_SIZE,
            flags_truncation: true,
            has_bad_version: false,
        }
    }

    /// Adds the question and, for a client that uses EDNS, the OPT record.
    fn echo(&mut self, name: Name<'a>, query: &Query<'_>, class: QCLASS) {
        self.size += name_size(&name) + QUESTION_SIZE;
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
            let opt = OPT { opt_codes: Vec::new(), udp_packet_size: OFFERED_UDP_SIZE, version: 0, flags: 0 };
            let root = Name::new_with_labels(&[]);
            self.opt = Some(ResourceRecord::new(root, CLASS::IN, ttl, RData::OPT(opt)));
            self.size += 1 + RECORD_SIZE;
        }
    }

    /// Sets how large the response may be, and what happens if the records need more.
    fn limit(&mut self, query: &Query<'_>, transport: Transport, max_udp_size: u16) {
        let (max_size, is_repeated) = match transport {
            Transport::Udp => (
                query.edns.map_or(0, |edns| edns.udp_size).min(max_udp_size).max(MIN_UDP_SIZE),
                query
                    .edns
                    .is_none_or(|edns| edns.has_extensions || RESOLVER_UDP_SIZES.contains(&edns.udp_size)),
            ),
            Transport::Tcp => (u16::MAX, false),
        };
        self.max_size = max_size.into();
        self.flags_truncation = is_repeated || query.record_type == SERVICE;
    }

    /// Adds those of the normalized `records` that fit, in random order, and returns their number. Of SRV
    /// records, they are the first.
    fn add(
        &mut self,
        records: &[Record<'_>],
        zone: &Zone,
        random: &mut dyn FnMut() -> f64,
    ) -> (Outcome, usize) {
        // A load balancer needs the same part every time. Addresses that are flagged as truncated reach only
        // simple clients, which should spread over all instances. They are all of one size.
        let is_stable = !self.flags_truncation || self.packet.questions[0].qtype == QTYPE::TYPE(TYPE::SRV);
        let total = records.len();
        let count = records.iter().take_while(|record| self.reserve(record.size(&zone.domain))).count();
        let answers = records::draw(if is_stable { &records[..count] } else { records }, count, random);
        for record in answers {
            let name = self.packet.questions[0].qname.clone();
            self.packet.answers.push(ResourceRecord::new(
                name,
                CLASS::IN,
                zone.ttl,
                record.data(&zone.domain),
            ));
        }
        let outcome = match total {
            0 => Outcome::Empty,
            _ if count < total => Outcome::Truncated,
            _ => Outcome::Answered,
        };
        (outcome, count)
    }

    /// Adds all addresses of an SRV target to the additional section, or returns `false`.
    fn add_target(&mut self, name: &Name<'a>, addresses: &[IpAddr], ttl: u32) -> bool {
        let size =
            addresses.iter().map(|ip| name_size(name) + RECORD_SIZE + records::address_size(*ip)).sum();
        let fits = self.reserve(size);
        if fits {
            let record =
                |ip: &IpAddr| ResourceRecord::new(name.clone(), CLASS::IN, ttl, records::address_data(*ip));
            self.packet.additional_records.extend(addresses.iter().map(record));
        }
        fits
    }

    const fn reserve(&mut self, size: usize) -> bool {
        let fits = self.size + size <= self.max_size;
        if fits {
            self.size += size;
        }
        fits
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
        if outcome == Outcome::Truncated && self.flags_truncation {
            self.packet.set_flags(PacketFlag::TRUNCATION);
        }
        // HAProxy ignores what follows the OPT record, and would ask for each target's address.
        self.packet.additional_records.extend(self.opt);
        self.packet.build_bytes_vec_compressed().ok()
    }
}

#[cfg(test)]
mod tests;
