//! The services of an outage. An instance's address tells what happens to it.

use std::net::Ipv4Addr;

pub(super) const SERVICE_SIZE: usize = 100;
/// Each fate has a network of this many bits within 127.0.0.0/8.
const HOST_BITS: u32 = 20;
const LOOPBACK: u32 = 127 << 24;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// Always answers.
    Survives = 1,
    /// Half of each service.
    GoesDark = 2,
    /// One instance of each service, which refuses connections.
    Crashes = 3,
}

impl Fate {
    pub(super) fn of(address: Ipv4Addr) -> Option<Self> {
        let contains = |fate: &Self| fate.base() >> HOST_BITS == address.to_bits() >> HOST_BITS;
        [Self::Survives, Self::GoesDark, Self::Crashes].into_iter().find(contains)
    }

    pub(super) fn network(self) -> String {
        format!("{}/{}", Ipv4Addr::from_bits(self.base()), Ipv4Addr::BITS - HOST_BITS)
    }

    fn base(self) -> u32 {
        LOOPBACK | ((self as u32) << HOST_BITS)
    }
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Layout {
    prefix: &'static str,
    pub(super) services: usize,
    /// Instances per service.
    pub(super) size: usize,
    /// The number of services in which each address is registered.
    pub(super) interfaces: usize,
}

impl Layout {
    /// Divides `instances` into whole services, whose names begin with `prefix`.
    pub(crate) fn new(prefix: &'static str, instances: usize) -> Self {
        let size = instances.min(SERVICE_SIZE);
        Self { prefix, services: instances / size, size, interfaces: 1 }
    }

    pub(super) fn with_interfaces(self, interfaces: usize) -> Self {
        Self { interfaces, ..self }
    }

    /// Returns the number of different addresses.
    pub(super) fn hosts(self) -> usize {
        self.services.div_ceil(self.interfaces) * self.size
    }

    pub(crate) fn instances(self) -> usize {
        self.services * self.size
    }

    pub(super) fn name(self, service: usize) -> String {
        format!("{}-{service}", self.prefix)
    }

    pub(super) fn address(self, service: usize, slot: usize) -> Ipv4Addr {
        let fate = match slot {
            0 => Fate::Crashes,
            _ if slot.is_multiple_of(2) => Fate::Survives,
            _ => Fate::GoesDark,
        };
        Ipv4Addr::from_bits(fate.base() + (service / self.interfaces * self.size + slot + 1) as u32)
    }

    pub(super) fn addresses(self, service: usize) -> impl Iterator<Item = Ipv4Addr> {
        (0..self.size).map(move |slot| self.address(service, slot))
    }

    /// Returns the service's name and the address of every instance.
    pub(super) fn all(self) -> impl Iterator<Item = (String, Ipv4Addr)> {
        (0..self.services)
            .flat_map(move |service| self.addresses(service).map(move |ip| (self.name(service), ip)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_each_service_goes_dark_and_one_instance_crashes() {
        let layout = Layout::new("orders", 200_000);
        for service in [0, layout.services - 1] {
            let count = |fate| layout.addresses(service).filter(|&ip| Fate::of(ip) == Some(fate)).count();
            assert_eq!([Fate::Survives, Fate::GoesDark, Fate::Crashes].map(count), [49, 50, 1]);
        }
        assert_eq!(Fate::GoesDark.network(), "127.32.0.0/12");
        assert_eq!(Fate::of(Ipv4Addr::LOCALHOST), None);
    }
}
