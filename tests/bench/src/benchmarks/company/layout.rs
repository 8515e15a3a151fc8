//! The shape of the company: its processes, and what each registers and subscribes to.

use crate::grpc::payload;
use bytes::Bytes;
use serde_json::json;
use std::net::Ipv4Addr;

/// The port of every instance.
pub(super) const PORT: u16 = 20880;
pub(super) const ZONES: u8 = 4;
const INTERFACES: usize = 10;
const SUBSCRIPTIONS: usize = 20;
/// Services that all processes subscribe to. They belong to the first applications, which are deployed.
const SHARED_SERVICES: usize = 2;
/// A prime, which spreads the other subscriptions evenly over the services.
const STRIDE: usize = 7_919;

/// The size of the company. Services are numbered from 0, and belong to the applications in turn.
#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    pub(super) applications: u8,
    /// Processes of each application.
    pub(super) replicas: u8,
}

/// One process of an application.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Replica {
    pub(super) application: u8,
    /// A replacement has a number that no earlier process had.
    pub(super) number: u8,
}

impl Replica {
    pub(super) fn zone(self) -> u8 {
        self.number % ZONES
    }

    pub(super) fn address(self) -> Ipv4Addr {
        Ipv4Addr::new(127, self.zone() + 1, self.application, self.number + 1)
    }
}

/// Returns the network with the addresses of `zone`.
pub(super) fn zone_network(zone: u8) -> String {
    format!("127.{}.0.0/16", zone + 1)
}

impl Layout {
    pub(super) const QUICK: Self = Self { applications: 5, replicas: 4 };

    /// Returns the processes of the start, one application after another.
    pub(super) fn all(self) -> impl Iterator<Item = Replica> {
        (0..self.applications).flat_map(move |application| {
            (0..self.replicas).map(move |number| Replica { application, number })
        })
    }

    pub(super) fn services(self) -> usize {
        usize::from(self.applications) * INTERFACES
    }

    /// Returns the application that provides `service`.
    pub(super) fn provider(self, service: usize) -> usize {
        service % usize::from(self.applications)
    }

    /// Returns the name under which Dubbo registers `service`.
    pub(super) fn name(self, service: usize) -> String {
        format!("providers:{}:1.0.0:", self.interface(service))
    }

    fn interface(self, service: usize) -> String {
        format!("com.example.app{:02}.Service{service:03}", self.provider(service))
    }

    /// Returns the services that `replica` subscribes to, which are the same for its whole application.
    pub(super) fn subscriptions(self, replica: Replica) -> impl Iterator<Item = usize> {
        let count = SUBSCRIPTIONS - SHARED_SERVICES;
        let first = usize::from(replica.application) * count;
        let spread = move |turn| SHARED_SERVICES + turn * STRIDE % (self.services() - SHARED_SERVICES);
        (0..SHARED_SERVICES).chain((first..first + count).map(spread))
    }

    /// Returns the requests that register the interfaces of `replica`, with metadata like Dubbo's.
    pub(super) fn registrations(self, replica: Replica) -> Vec<Bytes> {
        let address = replica.address();
        // Values that differ between processes keep a list from compressing better than a real one.
        let noise = u64::from(address.to_bits()).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        let register = |service| {
            let interface = self.interface(service);
            let metadata = json!({
                "application": format!("app{:02}", replica.application), "category": "providers", "dubbo": "2.0.2",
                "interface": interface, "methods": "cancel,create,findById,findByOwner,list,search,update,validate",
                "path": interface, "pid": (noise % 32_768).to_string(), "protocol": "dubbo", "release": "3.2.16",
                "prefer.serialization": "fastjson2,hessian2", "service-name-mapping": "true", "side": "provider",
                "timestamp": (1_700_000_000_000 + noise + service as u64).to_string(), "version": "1.0.0",
                "zone": format!("az-{}", replica.zone()),
            });
            payload::register_with(&self.name(service), &address.to_string(), PORT, &metadata)
        };
        (usize::from(replica.application)..self.services())
            .step_by(self.applications.into())
            .map(register)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_process_has_its_own_address_and_twenty_subscriptions() {
        for layout in [Layout::QUICK, Layout { applications: 50, replicas: 60 }] {
            assert_eq!(
                layout.all().map(Replica::address).collect::<BTreeSet<_>>().len(),
                layout.all().count()
            );
            for replica in layout.all() {
                assert_eq!(layout.subscriptions(replica).collect::<BTreeSet<_>>().len(), SUBSCRIPTIONS);
            }
        }
    }
}
