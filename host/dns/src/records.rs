//! Turns instances into records, and chooses those that fit a response.

use muster_core::Instance;
use simple_dns::rdata::{RData, SRV};
use simple_dns::{Label, Name};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

pub(crate) const A: u16 = 1;
pub(crate) const AAAA: u16 = 28;
pub(crate) const SERVICE: u16 = 33;
/// SRV targets are host names, so an address gets the name `HEX.addr.ZONE`.
pub(crate) const ADDRESS_LABEL: &str = "addr";
/// Size of a record without its name and data.
pub(crate) const RECORD_SIZE: usize = 10;
/// Size of a compression pointer.
const POINTER_SIZE: usize = 2;
/// Size of the priority, weight and port of an SRV record.
const SERVICE_FIELDS_SIZE: usize = 6;

/// The host of an instance.
#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq)]
pub(crate) enum Host<'a> {
    Address(IpAddr),
    /// A valid host name, without the final dot.
    Name(&'a str),
}

impl<'a> Host<'a> {
    /// Returns `None` if the instance has neither an address nor a valid host name.
    pub(crate) fn of(instance: &'a Instance) -> Option<Self> {
        if let Ok(ip) = instance.ip.trim_matches(['[', ']']).parse::<IpAddr>() {
            return Some(Self::Address(ip.to_canonical()));
        }
        let name = instance.ip.strip_suffix('.').unwrap_or(&instance.ip);
        let is_label = |label: &str| {
            (1..64).contains(&label.len())
                && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'))
        };
        (name.len() <= 253 && name.split('.').all(is_label)).then_some(Self::Name(name))
    }

    /// Returns its name as the target of an SRV record.
    pub(crate) fn target(self, domain: &str) -> Name<'static> {
        let text = match self {
            Self::Address(IpAddr::V4(ip)) => format!("{:08x}.{ADDRESS_LABEL}.{domain}", ip.to_bits()),
            Self::Address(IpAddr::V6(ip)) => format!("{:032x}.{ADDRESS_LABEL}.{domain}", ip.to_bits()),
            Self::Name(name) => name.to_owned(),
        };
        let labels: Vec<_> =
            text.split('.').map(|label| Label::new_unchecked(label.as_bytes().to_vec())).collect();
        Name::new_with_labels(&labels)
    }

    /// Returns the size of [`Self::target`], without building it.
    fn target_size(self, domain: &str) -> usize {
        match self {
            Self::Address(ip) => 2 * address_size(ip) + ADDRESS_LABEL.len() + domain.len() + 4,
            Self::Name(name) => name.len() + 2,
        }
    }
}

/// The data of a record.
#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq)]
pub(crate) enum Content<'a> {
    Address(IpAddr),
    Service(Host<'a>, u16),
}

/// A record of an answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Record<'a> {
    pub(crate) content: Content<'a>,
    weight: f64,
    /// A hash of the content, which is the same on every member.
    rank: u64,
}

impl<'a> Record<'a> {
    pub(crate) fn new(content: Content<'a>, weight: f64) -> Self {
        Self { content, weight, rank: BuildHasherDefault::<DefaultHasher>::default().hash_one(content) }
    }

    /// Returns its size in the answer section.
    pub(crate) fn size(&self, domain: &str) -> usize {
        let data = match self.content {
            Content::Address(ip) => address_size(ip),
            Content::Service(host, _) => SERVICE_FIELDS_SIZE + host.target_size(domain),
        };
        POINTER_SIZE + RECORD_SIZE + data
    }

    pub(crate) fn data(&self, domain: &str) -> RData<'static> {
        match self.content {
            Content::Address(ip) => address_data(ip),
            Content::Service(host, port) => {
                #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "scaled to fit")]
                let weight = (self.weight.round() as u16).max(1);
                RData::SRV(SRV { priority: 1, weight, port, target: host.target(domain) })
            }
        }
    }
}

/// Merges equal records, and sorts them so that any prefix changes as little as possible when instances come
/// and go (rendezvous hashing). Scales the heaviest to 65,535, because HAProxy divides SRV weights by 256.
pub(crate) fn normalize(records: &mut Vec<Record<'_>>) {
    records.sort_unstable_by_key(|record| record.rank);
    records.dedup_by(|duplicate, kept| {
        let is_equal = duplicate.content == kept.content;
        if is_equal {
            kept.weight += duplicate.weight;
        }
        is_equal
    });
    let heaviest = records.iter().map(|record| record.weight).fold(0.0, f64::max);
    for record in records {
        record.weight = record.weight / heaviest * f64::from(u16::MAX);
    }
}

/// Draws at most `count` records, of which each comes next in proportion to its weight (Efraimidis and
/// Spirakis). `random` yields numbers from 0 to 1.
pub(crate) fn draw<'a>(
    records: &[Record<'a>],
    count: usize,
    random: &mut dyn FnMut() -> f64,
) -> Vec<Record<'a>> {
    // The bits of positive floats are ordered like the floats.
    let keys = records.iter().map(|record| (random().ln() / record.weight).abs().to_bits());
    let mut drawn: Vec<_> = keys.zip(0..).collect();
    if count < drawn.len() {
        drawn.select_nth_unstable(count);
        drawn.truncate(count);
    }
    drawn.sort_unstable();
    drawn.into_iter().map(|(_, at): (u64, usize)| records[at]).collect()
}

/// Returns the size of a name without compression.
pub(crate) fn name_size(name: &Name<'_>) -> usize {
    name.as_bytes().map(|label| label.len() + 1).sum::<usize>() + 1
}

pub(crate) const fn record_type_of(ip: IpAddr) -> u16 {
    if ip.is_ipv4() { A } else { AAAA }
}

pub(crate) const fn address_size(ip: IpAddr) -> usize {
    if ip.is_ipv4() { 4 } else { 16 }
}

pub(crate) fn address_data(ip: IpAddr) -> RData<'static> {
    match ip {
        IpAddr::V4(ip) => RData::A(ip.into()),
        IpAddr::V6(ip) => RData::AAAA(ip.into()),
    }
}

/// Parses the labels `HEX.addr`.
pub(crate) fn parse_address_name(labels: &[String]) -> Option<IpAddr> {
    let [hex, parent] = labels else { return None };
    match (parent == ADDRESS_LABEL && hex.bytes().all(|byte| byte.is_ascii_hexdigit()))
        .then_some(hex.len())?
    {
        8 => Some(Ipv4Addr::from_bits(u32::from_str_radix(hex, 16).ok()?).into()),
        32 => Some(Ipv6Addr::from_bits(u128::from_str_radix(hex, 16).ok()?).into()),
        _ => None,
    }
}
