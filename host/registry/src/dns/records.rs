//! Turns instances into records.

use muster_core::Instance;
use simple_dns::rdata::{CNAME, RData, SRV};
use simple_dns::{Label, Name};
use std::collections::{BinaryHeap, HashSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

pub(super) const A: u16 = 1;
pub(super) const AAAA: u16 = 28;
pub(super) const SERVICE: u16 = 33;
/// SRV targets are host names, so an address gets the name `HEX.addr.ZONE`.
pub(super) const ADDRESS_LABEL: &str = "addr";
/// SRV weights are integers, and the smallest weight of an instance is 0.01.
const WEIGHT_SCALE: f64 = 100.0;

/// The data of an answer.
pub(super) struct Record {
    pub(super) data: RData<'static>,
    /// Size of the data, without compression.
    pub(super) size: usize,
    /// For the additional section: the name and address of an SRV target.
    pub(super) target: Option<(Name<'static>, IpAddr)>,
}

impl Record {
    pub(super) fn address(ip: IpAddr) -> Self {
        match ip {
            IpAddr::V4(ip) => Self { data: RData::A(ip.into()), size: 4, target: None },
            IpAddr::V6(ip) => Self { data: RData::AAAA(ip.into()), size: 16, target: None },
        }
    }
}

/// Returns the size of a name without compression.
pub(super) fn name_size(name: &Name<'_>) -> usize {
    name.as_bytes().map(|label| label.len() + 1).sum::<usize>() + 1
}

pub(super) const fn record_type_of(ip: IpAddr) -> u16 {
    if ip.is_ipv4() { A } else { AAAA }
}

/// Parses the first label of `HEX.addr.ZONE`.
pub(super) fn parse_address_label(label: &str) -> Option<IpAddr> {
    match label.bytes().all(|byte| byte.is_ascii_hexdigit()).then_some(label.len())? {
        8 => Some(Ipv4Addr::from_bits(u32::from_str_radix(label, 16).ok()?).into()),
        32 => Some(Ipv6Addr::from_bits(u128::from_str_radix(label, 16).ok()?).into()),
        _ => None,
    }
}

fn address_name(ip: IpAddr, domain: &str) -> Option<Name<'static>> {
    let label = match ip {
        IpAddr::V4(ip) => format!("{:08x}", ip.to_bits()),
        IpAddr::V6(ip) => format!("{:032x}", ip.to_bits()),
    };
    host_name(&format!("{label}.{ADDRESS_LABEL}.{domain}"))
}

fn address_of(instance: &Instance) -> Option<IpAddr> {
    instance.ip.trim_matches(['[', ']']).parse().ok().map(|ip: IpAddr| ip.to_canonical())
}

/// Returns `None` if `text` is not a valid host name.
fn host_name(text: &str) -> Option<Name<'static>> {
    let text = text.strip_suffix('.').unwrap_or(text);
    let label = |label: &str| {
        let is_valid = label.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_'));
        (is_valid && (1..64).contains(&label.len())).then(|| Label::new_unchecked(label.as_bytes().to_vec()))
    };
    let labels: Vec<Label<'static>> = text.split('.').map(label).collect::<Option<_>>()?;
    (text.len() <= 253).then(|| Name::new_with_labels(&labels))
}

/// Returns the instances in random order, in which each comes first in proportion to its weight (Efraimidis
/// and Spirakis). Only those that are consumed get sorted.
fn shuffle<'a>(
    instances: &'a [Arc<Instance>],
    random: &mut dyn FnMut() -> f64,
) -> impl Iterator<Item = &'a Instance> + use<'a> {
    // The bits of positive floats are ordered like the floats.
    let rank = |instance: &Instance, random: f64| (instance.weight / random.ln()).abs().to_bits();
    let mut heap: BinaryHeap<_> =
        instances.iter().enumerate().map(|(index, instance)| (rank(instance, random()), index)).collect();
    std::iter::from_fn(move || heap.pop().map(|(_, index)| &*instances[index]))
}

/// Returns the distinct records of a type. `random` yields numbers from 0 to 1.
pub(super) fn for_instances<'a>(
    instances: &'a [Arc<Instance>],
    record_type: u16,
    domain: &'a str,
    random: &mut dyn FnMut() -> f64,
) -> Box<dyn Iterator<Item = Record> + 'a> {
    let mut shuffled = shuffle(instances, random);
    match record_type {
        A | AAAA if instances.iter().all(|instance| address_of(instance).is_none()) => {
            // A name has at most one CNAME, and then no addresses.
            let alias = shuffled.find_map(|instance| host_name(&instance.ip));
            let record =
                |name| Record { size: name_size(&name), data: RData::CNAME(CNAME(name)), target: None };
            Box::new(alias.map(record).into_iter())
        }
        A | AAAA => {
            let mut seen = HashSet::new();
            let is_wanted = move |ip: &IpAddr| record_type_of(*ip) == record_type && seen.insert(*ip);
            Box::new(shuffled.filter_map(address_of).filter(is_wanted).map(Record::address))
        }
        SERVICE => {
            let heaviest = instances.iter().map(|instance| instance.weight).fold(0.0, f64::max);
            let scale = WEIGHT_SCALE.min(f64::from(u16::MAX) / heaviest);
            let mut seen = HashSet::new();
            let distinct = shuffled.filter(move |instance| seen.insert((instance.ip.clone(), instance.port)));
            Box::new(distinct.filter_map(move |instance| service_record(instance, scale, domain)))
        }
        _ => Box::new(std::iter::empty()),
    }
}

fn service_record(instance: &Instance, scale: f64, domain: &str) -> Option<Record> {
    let ip = address_of(instance);
    let name = ip.map_or_else(|| host_name(&instance.ip), |ip| address_name(ip, domain))?;
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "scaled to fit")]
    let weight = ((instance.weight * scale).round() as u16).max(1);
    Some(Record {
        size: 6 + name_size(&name),
        target: ip.map(|ip| (name.clone(), ip)),
        data: RData::SRV(SRV { priority: 1, weight, port: instance.port, target: name }),
    })
}
