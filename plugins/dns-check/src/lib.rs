//! `DNS`: an instance is healthy if it answers a query with a record of the requested type.
//!
//! `simple-dns` encodes and parses the messages.

mod transport;

use muster_sdk::health_check::*;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE, header_buffer};
use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

const RECORD_TYPES: [(&str, TYPE); 9] = [
    ("A", TYPE::A),
    ("AAAA", TYPE::AAAA),
    ("CNAME", TYPE::CNAME),
    ("MX", TYPE::MX),
    ("NS", TYPE::NS),
    ("PTR", TYPE::PTR),
    ("SOA", TYPE::SOA),
    ("SRV", TYPE::SRV),
    ("TXT", TYPE::TXT),
];

/// Checks a name server.
pub struct Dns;

impl HealthCheck for Dns {
    fn describe() -> Descriptor {
        let record_types = RECORD_TYPES.map(|(name, _)| name);
        Descriptor::new("DNS", env!("CARGO_PKG_VERSION"), "the server answers a query with a record")
            .setting(Setting::text("name", "name to query").required())
            .setting(Setting::choice("record", &record_types, "record type to query").default("A"))
            .setting(Setting::text("expect", "address, name or text that one of the records must have"))
            .setting(
                Setting::choice("transport", &["udp", "tcp"], "`udp` repeats a truncated query over TCP")
                    .default("udp"),
            )
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let mut problems: Vec<_> = question(settings).err().into_iter().collect();
        let expected = settings.text("expect");
        let is_valid = match settings.text("record") {
            "A" => expected.parse::<Ipv4Addr>().is_ok(),
            "AAAA" => expected.parse::<Ipv6Addr>().is_ok(),
            _ => true,
        };
        if !is_valid && !expected.is_empty() {
            problems
                .push(Problem::new("expect", "must be an IPv4 address for A, or an IPv6 address for AAAA"));
        }
        problems
    }

    fn check(_: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        let [.., high, low] = RandomState::new().hash_one(()).to_be_bytes();
        let mut packet = Packet::new_query(u16::from_be_bytes([high, low]));
        packet.set_flags(PacketFlag::RECURSION_DESIRED);
        let question = question(settings)?;
        packet.questions.push(question.clone());
        let query = packet.build_bytes_vec().map_err(|error| Fault::internal(error.to_string()))?;
        let response = match settings.text("transport") {
            "tcp" => transport::over_tcp(net, &query),
            _ => transport::over_udp(net, &query),
        };
        Ok(match response {
            Err(error) => error.verdict("dns"),
            Ok(bytes) => match parse(&bytes).filter(|_| transport::is_response_to(&query, &bytes)) {
                Some(response) => verdict(&response, &question, settings.text("expect")),
                None => {
                    Verdict::failed("dns.bad-response", "the response is not a valid answer to the query")
                }
            },
        })
    }
}

fn question(settings: &Settings) -> Result<Question<'_>, Problem> {
    let text = settings.text("name");
    let is_plain =
        !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte));
    let name = Name::new(text).ok().filter(|_| is_plain);
    let name = name.ok_or_else(|| Problem::new("name", "must be a DNS name such as db.example.com"))?;
    let record = RECORD_TYPES.into_iter().find(|(name, _)| *name == settings.text("record"));
    let (_, record) = record.ok_or_else(|| Problem::new("record", "must be a record type such as A"))?;
    Ok(Question::new(name, record.into(), CLASS::IN.into(), false))
}

fn parse(bytes: &[u8]) -> Option<Packet<'_>> {
    // The parser allocates for as many entries as the header claims. Each takes at least 5 bytes.
    let sections = [
        header_buffer::questions,
        header_buffer::answers,
        header_buffer::name_servers,
        header_buffer::additional_records,
    ];
    let entries: usize = sections.iter().map(|count| usize::from(count(bytes).unwrap_or(0))).sum();
    (entries <= bytes.len() / 5).then(|| Packet::parse(bytes).ok())?
}

fn verdict(response: &Packet<'_>, question: &Question<'_>, expected: &str) -> Verdict {
    let records: Vec<_> =
        response.answers.iter().filter(|record| record.match_qtype(question.qtype)).collect();
    let verdict = match response.rcode() {
        RCODE::NoError if records.is_empty() => {
            Verdict::failed("dns.no-answer", "the response has no record of the requested type")
        }
        RCODE::NoError
            if expected.is_empty() || records.iter().any(|record| has_value(&record.rdata, expected)) =>
        {
            Verdict::passed()
        }
        RCODE::NoError => Verdict::failed("dns.mismatch", "no record has the expected value"),
        RCODE::NameError => {
            Verdict::failed("dns.nxdomain", "the server reports that the name does not exist")
        }
        RCODE::ServerFailure => Verdict::failed("dns.servfail", "the server reports a failure"),
        other => Verdict::failed("dns.error", format!("the server rejects the query: {other:?}")),
    };
    verdict.fact("answers", records.len().to_string())
}

fn has_value(record: &RData<'_>, expected: &str) -> bool {
    let is_address = |address: IpAddr| expected.parse() == Ok(address);
    let is_name = |name: &Name<'_>| name.to_string().eq_ignore_ascii_case(expected.trim_end_matches('.'));
    match record {
        RData::A(record) => is_address(Ipv4Addr::from(record.address).into()),
        RData::AAAA(record) => is_address(Ipv6Addr::from(record.address).into()),
        RData::CNAME(record) => is_name(&record.0),
        RData::MX(record) => is_name(&record.exchange),
        RData::NS(record) => is_name(&record.0),
        RData::PTR(record) => is_name(&record.0),
        RData::SOA(record) => is_name(&record.mname),
        RData::SRV(record) => is_name(&record.target),
        RData::TXT(record) => String::try_from(record.clone()).is_ok_and(|text| text == expected),
        _ => false,
    }
}

muster_sdk::export_health_check!(Dns);

#[cfg(test)]
mod tests;
