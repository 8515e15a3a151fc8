//! The ephemeral instances that Muster exports to Nacos: what both sides have, by service and address.

mod slot;

pub(super) use slot::{Inspection, Need, Write};

use super::bases::ServiceBases;
use super::entry::Kind;
use super::left_out::LeftOut;
use super::report::Report;
use super::services::SourceServices;
use crate::source::{Instance, Selection, Server, ServiceName};
use muster_api::import::{ListRegistrations, RegisteredService, RegistrationList};
use muster_api::naming::format_address;
use muster_command::Failure;
use muster_command::node_api::NodeClient;
use muster_core::Millis;
use muster_core::base::ids::PUBLIC;
use muster_core::migration::LinkFindings;
use muster_core::model::instance::KEY_COPY;
use slot::{Listed, Presence, Slot};
use std::collections::{BTreeMap, BTreeSet};

/// Nacos's default limit on the keys and values of an instance's metadata. Source: Nacos `ParamCheckRule`.
const MAX_METADATA_CHARS: usize = 1_024;

/// IP address and port.
pub(super) type Address = (String, u16);

#[derive(Default)]
struct ExportedService {
    slots: BTreeMap<Address, Slot>,
    /// The run of the member that last listed each address.
    runs: BTreeMap<Address, String>,
    persistent: BTreeSet<Address>,
    /// Addresses that are registered in several service clusters.
    ambiguous: BTreeSet<Address>,
}

pub(super) struct ExportedInstances {
    /// The id of Muster's cluster.
    owner: String,
    services: BTreeMap<ServiceName, ExportedService>,
    /// Persistent instances that the last reading of Nacos lacked, and whether the one before did too.
    unmatched: BTreeMap<(ServiceName, Address), bool>,
}

pub(super) fn describe(service: &ServiceName, (ip, port): &Address) -> String {
    format!("{} of {}/{}/{}", format_address(ip, *port), service.namespace, service.group, service.name)
}

/// Returns the instances of a service that are not exports themselves, each with whether it has departed.
fn originals(service: RegisteredService) -> (ServiceName, Vec<(Instance, bool)>) {
    let name = ServiceName {
        namespace: service.namespace_id,
        group: service.group_name,
        name: service.service_name,
    };
    let originals = service.instances.into_iter().filter(|one| !one.metadata.contains_key(KEY_COPY));
    let instances = originals.map(|one| {
        let instance = Instance {
            service: name.clone(),
            cluster: one.cluster_name,
            ip: one.ip,
            port: one.port,
            weight: one.weight,
            healthy: one.healthy,
            enabled: one.enabled,
            ephemeral: one.ephemeral,
            metadata: one.metadata,
        };
        (instance, one.departed)
    });
    (name.clone(), instances.collect())
}

/// Tests that Nacos takes exports, with a heartbeat for an instance that does not exist. That changes
/// nothing.
async fn probe(source: &Server, selection: &Selection) -> Result<bool, crate::source::Error> {
    let namespace = selection.namespaces.first().map_or(PUBLIC, String::as_str).to_owned();
    let instance = Instance {
        service: ServiceName { namespace, group: "DEFAULT_GROUP".into(), name: KEY_COPY.into() },
        cluster: "DEFAULT".into(),
        ip: "127.0.0.1".into(),
        port: 1,
        weight: 1.0,
        healthy: true,
        enabled: true,
        ephemeral: true,
        metadata: BTreeMap::new(),
    };
    // A failure selects the next server, if there is one.
    let mut tried = BTreeSet::from([source.current_url()]);
    loop {
        let outcome = source.beat(&instance).await;
        if outcome.is_ok() || !tried.insert(source.current_url()) {
            return outcome;
        }
    }
}

/// Returns the instances that Nacos has in a service, or `None` if it is unreadable.
async fn remote_instances(
    source: &Server,
    remote: &SourceServices,
    name: &ServiceName,
) -> Option<Vec<Instance>> {
    match remote.0.get(name) {
        Some((_, instances)) => Some(instances.clone()),
        // The plan may have skipped it.
        None if source.has_naming() => source.instances(name).await.ok(),
        None => Some(Vec::new()),
    }
}

/// Adds to the plan what a two-way link writes to Nacos, now or once the providers of `remote` have moved.
pub(super) async fn plan(
    (server, source): (&NodeClient, &Server),
    owner: &str,
    selection: &Selection,
    remote: &SourceServices,
    report: &mut Report,
) -> Result<(), Failure> {
    let list = server.call(&ListRegistrations { run: None, revision: None }).await?.data;
    report.notes.push(format!(
        "ephemeral instances that register with Muster are registered in Nacos too, with the metadata key \
         {KEY_COPY}, and are removed there when they leave"
    ));
    let services = list.services.into_iter().filter(|service| selection.has_namespace(&service.namespace_id));
    let local: Vec<_> =
        services.flat_map(|service| originals(service).1).filter(|(_, departed)| !departed).collect();
    let name = |instance: &Instance| describe(&instance.service, &(instance.ip.clone(), instance.port));
    for group in local.chunk_by(|(left, _), (right, _)| left.service == right.service) {
        let listed = match group.iter().find(|(instance, _)| !instance.ephemeral) {
            Some((instance, _)) => remote_instances(source, remote, &instance.service).await,
            None => None,
        };
        for (instance, _) in group {
            let is_same = |one: &Instance| one.ip == instance.ip && one.port == instance.port;
            if instance.ephemeral {
                report.note("copied-to-source", name(instance));
            } else if listed.as_ref().is_some_and(|listed| !listed.iter().any(is_same)) {
                report.note("persistent-here", name(instance));
            }
        }
    }
    let all = local
        .iter()
        .map(|(instance, _)| instance)
        .chain(remote.0.values().flat_map(|(_, instances)| instances));
    for instance in all.filter(|instance| instance.ephemeral) {
        let texts =
            slot::exported_instance(instance, owner).metadata.into_iter().flat_map(<[String; 2]>::from);
        if texts.map(|text| text.encode_utf16().count()).sum::<usize>() > MAX_METADATA_CHARS {
            report.note("long-metadata", name(instance));
        }
    }
    if source.has_naming()
        && let Err(error) = probe(source, selection).await
    {
        report.left_out.push(LeftOut::exports(error.to_string()));
    }
    Ok(())
}

impl ExportedInstances {
    pub(super) fn new(owner: String) -> Self {
        Self { owner, services: BTreeMap::new(), unmatched: BTreeMap::new() }
    }

    /// Takes a reading of Muster.
    /// An incomplete one removes only what the same run of the member has listed before.
    pub(super) fn take_registrations(&mut self, list: RegistrationList, selection: &Selection, now: Millis) {
        let selected =
            list.services.into_iter().filter(|service| selection.has_namespace(&service.namespace_id));
        let mut changed: BTreeMap<_, _> = selected.map(originals).collect();
        for name in self.services.keys().filter(|_| !list.delta) {
            changed.entry(name.clone()).or_default();
        }
        for (name, instances) in changed {
            let service = self.services.entry(name).or_default();
            (service.persistent, service.ambiguous) = Default::default();
            let mut present = BTreeMap::new();
            for (instance, departed) in instances {
                let address = (instance.ip.clone(), instance.port);
                if !instance.ephemeral {
                    service.persistent.insert(address);
                } else if departed {
                    present.entry(address).or_insert(Presence::Departed);
                } else if present.insert(address.clone(), Presence::Registered(instance)).is_some() {
                    service.ambiguous.insert(address);
                }
            }
            for (address, slot) in
                service.slots.iter_mut().filter(|(address, _)| !present.contains_key(*address))
            {
                let is_gone = list.complete || service.runs.get(address) == Some(&list.run);
                slot.set_presence(if is_gone { Presence::Gone } else { Presence::Unknown }, now);
            }
            for (address, presence) in present {
                service.runs.insert(address.clone(), list.run.clone());
                service.slots.entry(address).or_default().set_presence(presence, now);
            }
        }
        self.services.retain(|_, ExportedService { slots, runs, persistent, .. }| {
            slots.retain(|_, slot| {
                if list.complete && *slot.presence() == Presence::Unknown {
                    slot.set_presence(Presence::Gone, now);
                }
                !slot.is_unused(now)
            });
            runs.retain(|address, _| slots.contains_key(address));
            !slots.is_empty() || !persistent.is_empty()
        });
    }

    /// Sorts the instances that Nacos lists by address.
    pub(super) fn by_address<'a>(
        &self,
        instances: impl IntoIterator<Item = &'a Instance>,
    ) -> BTreeMap<Address, Listed> {
        let mut all = BTreeMap::<_, Listed>::new();
        for instance in instances {
            let listed = all.entry((instance.ip.clone(), instance.port)).or_default();
            let is_exported = instance.metadata.get(KEY_COPY) == Some(&self.owner);
            *(if is_exported { &mut listed.exported } else { &mut listed.real }) = Some(instance.clone());
        }
        all
    }

    /// Takes a reading of Nacos that began at `started`, and is complete but for the unreadable services.
    pub(super) fn take_listing<'a>(
        &mut self,
        listing: impl Iterator<Item = (&'a ServiceName, Vec<&'a Instance>)>,
        is_unreadable: impl Fn(&ServiceName) -> bool,
        bases: Option<&ServiceBases>,
        started: Millis,
    ) {
        let mut listing: BTreeMap<_, _> = listing.map(|(name, all)| (name, self.by_address(all))).collect();
        for (name, all) in &listing {
            for (address, _) in all.iter().filter(|(_, listed)| listed.exported.is_some()) {
                self.services.entry((*name).clone()).or_default().slots.entry(address.clone()).or_default();
            }
        }
        let before = std::mem::take(&mut self.unmatched);
        for (name, service) in self.services.iter_mut().filter(|(name, _)| !is_unreadable(name)) {
            let mut listed = listing.remove(name).unwrap_or_default();
            let base = bases.and_then(|bases| bases.get(name));
            // An instance with a base came from Nacos, and the link deletes it or lists its removal.
            let is_unmatched = |address: &&Address| {
                let id = (Kind::Instance, format_address(&address.0, address.1));
                !listed.contains_key(*address) && !base.is_some_and(|base| base.contains(&id))
            };
            for address in service.persistent.iter().filter(is_unmatched) {
                let id = (name.clone(), address.clone());
                let is_repeated = before.contains_key(&id);
                self.unmatched.insert(id, is_repeated);
            }
            for (address, slot) in &mut service.slots {
                slot.set_listed(listed.remove(address).unwrap_or_default(), started);
            }
        }
    }

    fn slots(&self) -> impl Iterator<Item = (&ServiceName, &Address, &Slot)> {
        let services = self.services.iter();
        services.flat_map(|(name, service)| {
            service.slots.iter().map(move |(address, slot)| (name, address, slot))
        })
    }

    fn slot(&mut self, service: &ServiceName, address: &Address) -> Option<&mut Slot> {
        self.services.get_mut(service)?.slots.get_mut(address)
    }

    /// Returns the steps that are due, with those first that have waited longest.
    pub(super) fn needs(&self, now: Millis) -> impl Iterator<Item = (&ServiceName, &Address, Need)> {
        let due = |(name, address, slot): (_, _, &Slot)| {
            Some((slot.inspect_at, (name, address, slot.need(&self.owner, now)?)))
        };
        let mut all: Vec<_> = self.slots().filter_map(due).collect();
        all.sort_by_key(|(since, _)| *since);
        all.into_iter().map(|(_, need)| need)
    }

    /// Returns the heartbeats that are due. They keep the exports as they are while Muster cannot be read.
    pub(super) fn beats(&self, now: Millis) -> impl Iterator<Item = (&ServiceName, &Address, Instance)> {
        let kept = self
            .slots()
            .filter(|(.., slot)| matches!(slot.presence(), Presence::Registered(_) | Presence::Unknown));
        kept.filter_map(move |(name, address, slot)| Some((name, address, slot.due_beat(now)?)))
    }

    /// See [`Slot::blind_beat`].
    pub(super) fn blind_beat(&self, service: &ServiceName, address: &Address) -> Option<Instance> {
        self.services.get(service)?.slots.get(address)?.blind_beat()
    }

    /// Returns whether Muster has an ephemeral instance at the address of `instance`.
    pub(super) fn is_registered(&self, instance: &Instance) -> bool {
        let slot = self
            .services
            .get(&instance.service)
            .and_then(|service| service.slots.get(&(instance.ip.clone(), instance.port)));
        slot.is_some_and(|slot| matches!(slot.presence(), Presence::Registered(_)))
    }

    pub(super) fn decide(
        &mut self,
        service: &ServiceName,
        address: &Address,
        inspection: Inspection,
    ) -> Option<Write> {
        self.services.get_mut(service)?.slots.get_mut(address)?.decide(&self.owner, inspection)
    }

    /// See [`Slot::is_drain_undone_by`].
    pub(super) fn is_drain_undone_by(&self, service: &ServiceName, address: &Address, write: &Write) -> bool {
        let slot = self.services.get(service).and_then(|service| service.slots.get(address));
        slot.is_some_and(|slot| slot.is_drain_undone_by(write))
    }

    /// Records a write, with whether the instance existed, or why a request failed.
    pub(super) fn record(
        &mut self,
        service: &ServiceName,
        address: &Address,
        outcome: Result<(Write, bool), String>,
        now: Millis,
    ) {
        match (self.slot(service, address), outcome) {
            (Some(slot), Ok((write, exists))) => slot.record(write, exists, now),
            (Some(slot), Err(reason)) => slot.record_failure(reason, now),
            (None, _) => {}
        }
    }

    /// Returns the providers that Nacos lists with the mark of an export, without it.
    pub(super) fn mislabelled(&self) -> Vec<Instance> {
        self.slots().filter_map(|(.., slot)| slot.mislabelled()).collect()
    }

    /// Returns the number of instances that Nacos lacks and has not refused.
    pub(super) fn pending(&self) -> usize {
        self.slots().filter(|(.., slot)| slot.is_missing() && slot.failure.is_none()).count()
    }

    /// Describes the instances that could not be written, or that Nacos shows with other values.
    pub(super) fn failures(&self, now: Millis) -> Vec<String> {
        let failure = |(name, address, slot): (_, _, &Slot)| {
            let overdue = slot.is_overdue(now).then_some("Nacos still lists it with other values");
            let reason = slot.failure.as_deref().or(overdue)?;
            Some(format!("instance {}{}{reason}", describe(name, address), LinkFindings::EXPORT_FAILED))
        };
        self.slots().filter_map(failure).collect()
    }

    /// Describes the instances that are never exported.
    pub(super) fn differences(&self) -> Vec<String> {
        let persistent =
            self.unmatched.iter().filter(|(_, is_repeated)| **is_repeated).map(|((name, address), _)| {
                let instance = describe(name, address);
                format!("the persistent instance {instance} is not copied to Nacos; register it there too")
            });
        let ambiguous = self.services.iter().flat_map(|(name, service)| {
            service.ambiguous.iter().map(move |address| {
                format!(
                    "{} is in several service clusters, of which Nacos can take only one",
                    describe(name, address)
                )
            })
        });
        persistent.chain(ambiguous).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn incomplete_reading_removes_only_what_the_same_run_has_listed() {
        let mut exports = ExportedInstances::new("cluster-1".into());
        let mut read = |run: &str, complete: bool, ports: &[u16]| {
            let instance = |port: &u16| {
                json!({"ip": "127.0.0.1", "port": port, "clusterName": "DEFAULT", "weight": 1.0, "healthy": true,
                       "enabled": true, "ephemeral": true, "metadata": {}, "departed": false})
            };
            let instances: Vec<_> = ports.iter().map(instance).collect();
            let service = json!({"namespaceId": "public", "groupName": "G", "serviceName": "web", "instances": instances});
            let list = json!({"run": run, "revision": 1, "delta": false, "complete": complete, "services": [service]});
            exports.take_registrations(
                serde_json::from_value(list).unwrap(),
                &Selection::default(),
                Millis(0),
            );
            for slot in exports.services.values_mut().flat_map(|service| service.slots.values_mut()) {
                if let Presence::Registered(instance) = slot.presence() {
                    slot.record(
                        Write::Export(slot::exported_instance(instance, "cluster-1")),
                        true,
                        Millis(0),
                    );
                }
            }
            let gone = exports.slots().filter(|(.., slot)| *slot.presence() == Presence::Gone);
            gone.map(|(_, (_, port), _)| *port).collect::<Vec<_>>()
        };
        assert!(read("first", true, &[1, 2]).is_empty());
        assert!(read("second", false, &[2]).is_empty());
        assert_eq!(read("second", false, &[]), [2]);
        assert_eq!(read("second", true, &[]), [1, 2]);
    }
}
