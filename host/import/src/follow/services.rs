//! Copies changed services from the source, with their ephemeral instances.

use super::connections::ConnectionCounter;
use super::instances::InstanceLink;
use super::refill::Refill;
use super::{Lane, NacosLink, REMOVED_IN_NACOS, Stop, in_turn};
use crate::bases::{self, ServiceBases};
use crate::migration::{JUST_RETURNED, UNREADABLE};
use crate::report::Report;
use crate::seeds::{self, Seeder};
use crate::services::{self, DurableService, PartId, SourceServices};
use crate::source::{Record, ServiceCache, ServiceName};
use crate::target::Mode;
use muster_command::Failure;
use muster_core::migration::MigrationSide;
use muster_core::migration::import::ImportStatus;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::time::Duration;
use tokio::time::Instant;

/// Number of services whose durable parts a round reads back from Muster.
const READ_BACK_COUNT: usize = 8;

/// The state of [`Lane::Services`].
struct ServiceLane {
    /// `None` until the first listing, if they are not known.
    bases: Option<ServiceBases>,
    previous: ServiceBases,
    /// The parts that Muster did not have as Nacos does, when they were last read back.
    differences: BTreeMap<ServiceName, Vec<String>>,
    /// The services of Muster that have not been searched for instances that Nacos lacks. `None` until they
    /// are listed.
    unsearched: Option<BTreeSet<ServiceName>>,
    seeder: Seeder,
    cache: ServiceCache,
    refill: Refill,
    connections: ConnectionCounter,
    /// The number of rounds that have succeeded.
    rounds: usize,
}

impl NacosLink<'_> {
    pub(super) async fn follow_services(&self, bases: Option<ServiceBases>) -> Result<(), Failure> {
        let refill_time = if self.is_two_way { self.refill_time } else { Duration::ZERO };
        let mut lane = ServiceLane {
            previous: bases.clone().unwrap_or_default(),
            bases,
            differences: BTreeMap::new(),
            unsearched: None,
            seeder: Seeder::new(self.is_two_way, self.interval),
            cache: ServiceCache::default(),
            refill: Refill::new(refill_time, self.follows_outage),
            connections: ConnectionCounter::new(self.source.options()),
            rounds: 0,
        };
        let link = (self.is_two_way && self.source.has_naming())
            .then(|| InstanceLink::new(self.guard.target_id.clone()));
        let rounds = async {
            while self.run_round(Lane::Services, pin!(self.copy_services(&mut lane, link.as_ref()))).await? {}
            Ok(())
        };
        match &link {
            Some(link) => tokio::select! {
                outcome = rounds => outcome,
                () = self.export_instances(link) => Ok(()),
            },
            None => rounds.await,
        }
    }

    /// Reads the services of the source. While that fails, the node keeps the imported instances.
    async fn read_services(
        &self,
        lane: &mut ServiceLane,
        link: Option<&InstanceLink>,
    ) -> Result<SourceServices, Stop> {
        let ServiceLane { bases, cache, refill, rounds, .. } = lane;
        let started = link.map(InstanceLink::now);
        refill.begin_reading(Instant::now());
        let read = cache.refresh(self.source, &self.selection).await;
        if let Some(link) = link {
            refill.forget(|instance| link.is_registered(instance));
        }
        if read.is_err() {
            refill.lose_sight(cache.is_down(self.source).await);
        }
        self.accept(read).await?;
        let mislabelled =
            link.zip(started).map(|(link, started)| link.take_listing(cache, bases.as_ref(), started));
        let mut services = SourceServices::default();
        for record in cache.records().chain(mislabelled.into_iter().flatten().map(Record::Instance)) {
            if let Some(Record::Notice(notice)) = services.take(record)
                && notice.kind.is_loss()
            {
                self.leave_out(Lane::Services, notice.to_string());
            }
        }
        // The node itself keeps the instances of the services that Nacos does not list yet.
        let lacks_history = refill.lacks_history;
        for name in services.0.keys().filter(|_| lacks_history).chain(cache.unreadable_services()) {
            if !refill.knows(name) {
                refill.restore(name.clone(), seeds::read_imported(self.server, name).await?);
            }
        }
        for namespace in cache.unreadable_namespaces().filter(|_| *rounds == 0 || lacks_history) {
            self.restore_namespace(namespace, refill).await?;
        }
        let unseen = refill.complete(&mut services, |name| cache.is_unreadable(name), Instant::now());
        if unseen > 0 {
            let item = format!(
                "instances that Nacos has not listed since its outage, and that Muster keeps for now: \
                 {unseen}"
            );
            self.list_difference(Lane::Services, item);
        }
        if refill.awaits_clients(Instant::now()) {
            self.list_difference(Lane::Services, JUST_RETURNED.to_owned());
        }
        if let Some(unreadable) = cache.describe_unreadable() {
            self.leave_out(Lane::Services, format!("{UNREADABLE}{unreadable}"));
        }
        Ok(services)
    }

    /// Takes over what an earlier link has imported from a namespace that this one cannot list.
    async fn restore_namespace(&self, namespace: &str, refill: &mut Refill) -> Result<(), Failure> {
        let mut names = seeds::list_services(self.server, namespace).await?;
        names.retain(|name| !refill.knows(name));
        for name in names {
            let imported = seeds::read_imported(self.server, &name).await?;
            if !imported.is_empty() {
                refill.restore(name, imported);
            }
        }
        Ok(())
    }

    async fn copy_services(&self, lane: &mut ServiceLane, link: Option<&InstanceLink>) -> Result<(), Stop> {
        let source = self.read_services(lane, link).await?;
        let instances = source.0.values().flat_map(|(_, instances)| instances);
        let providers = instances.filter(|instance| instance.ephemeral).count();
        // A member that cannot take the instances must not hold up the durable data.
        let seeded = lane.seeder.send(self.server, &source).await;
        // The listing is large, and matters only for the end of a migration.
        let is_ending = self.lease.is_some() && providers == 0;
        let connections = if is_ending { lane.connections.count().await } else { None };
        self.status.borrow_mut().seeds = providers;
        self.status.borrow_mut().connections = connections;
        let listed = source.durable(&mut Report::default());
        // Without bases, whatever differs may have been changed on Muster.
        let bases = lane.bases.get_or_insert_with(|| listed.clone());
        let previous = std::mem::replace(&mut lane.previous, listed.clone());
        let frozen = previous.iter().filter(|(name, _)| lane.cache.is_unreadable(name));
        lane.previous.extend(frozen.map(|(name, service)| (name.clone(), service.clone())));
        // What Nacos lacks just after an outage does not count as removed.
        let previous = if lane.refill.lacks_history { bases.clone() } else { previous };
        let written = self.write_services(listed, previous, bases, &lane.cache).await;
        if let Some(lease) = self.lease {
            bases::store_services(lease, bases).await?;
            self.read_back(bases, lane.rounds, &mut lane.differences).await?;
        }
        written?;
        if self.lease.is_none() && self.selection.naming && self.source.has_naming() {
            let unsearched = match &mut lane.unsearched {
                Some(names) => names,
                None => lane.unsearched.insert(self.persistent_services().await?),
            };
            let is_readable = |name: &&ServiceName| self.is_followed(name) && !lane.cache.is_unreadable(name);
            for name in Vec::from_iter(unsearched.iter().filter(is_readable).cloned()) {
                self.name_leftover_instances(&name, bases.get(&name).or(lane.previous.get(&name))).await?;
                unsearched.remove(&name);
            }
        }
        let (skipped, missed) = seeded?;
        skipped.into_iter().for_each(|skipped| self.leave_out(Lane::Services, skipped));
        missed.into_iter().for_each(|missed| self.list_difference(Lane::Services, missed.into()));
        if let Some(link) = link {
            self.report_exports(link, lane.rounds == 0).await?;
        }
        lane.rounds += 1;
        Ok(())
    }

    fn is_followed(&self, name: &ServiceName) -> bool {
        self.source.has_naming() && self.selection.has_namespace(&name.namespace)
    }

    fn list_removal(&self, name: &ServiceName, id: &PartId) {
        self.list_difference(Lane::Services, format!("{} {REMOVED_IN_NACOS}", services::label(name, id)));
    }

    /// Makes Muster the owner of the parts that Nacos has lost: those of `base` that `wanted` lacks.
    /// `listed` is what the last listing has of the service.
    async fn keep_lost_parts(
        &self,
        name: &ServiceName,
        listed: Option<&DurableService>,
        wanted: &DurableService,
        base: &mut DurableService,
    ) -> Result<(), Failure> {
        let is_unlisted = |id: &&PartId| !listed.is_some_and(|service| service.contains(id));
        let unlisted: BTreeSet<_> = base.parts.keys().filter(is_unlisted).cloned().collect();
        for id in services::existing(self.server, name, &unlisted).await? {
            // It is named before a second listing confirms it, because this may be the
            // migration's last round.
            self.list_removal(name, &id);
            base.kept.extend((!wanted.contains(&id)).then_some(id));
        }
        base.parts.retain(|id, _| wanted.contains(id));
        Ok(())
    }

    /// Writes the parts in which the listing differs from the bases, unless Muster's do too.
    async fn write_services(
        &self,
        listed: ServiceBases,
        previous: ServiceBases,
        bases: &mut ServiceBases,
        cache: &ServiceCache,
    ) -> Result<(), Failure> {
        // Read after the listing, so that a removal that follows a switch is never copied.
        let is_muster_writable =
            self.lease.is_some() && self.read_migration().await?.writable == MigrationSide::Muster;
        let mut wanted = listed.clone();
        // Paging can miss an item, so it is deleted only when two listings lack it.
        for (name, previous) in previous {
            let blank = || DurableService { ephemeral: previous.ephemeral, ..DurableService::default() };
            let service = wanted.entry(name).or_insert_with(blank);
            for (id, part) in previous.parts {
                service.parts.entry(id).or_insert(part);
            }
        }
        for (name, base) in &*bases {
            let blank = || DurableService { ephemeral: base.ephemeral, ..DurableService::default() };
            wanted.entry(name.clone()).or_insert_with(blank);
        }
        wanted.retain(|name, _| self.is_followed(name) && !cache.is_unreadable(name));
        for (name, service) in &mut wanted {
            let base = bases.entry(name.clone()).or_default();
            // Nacos 2 does not show that a service is persistent once its last instance is gone.
            service.ephemeral &= !base.has_instances();
            base.ephemeral = service.ephemeral;
            base.kept.retain(|id| !service.contains(id));
            if is_muster_writable {
                self.keep_lost_parts(name, listed.get(name), service, base).await?;
            }
            base.kept.iter().for_each(|id| self.list_removal(name, id));
            for (id, result) in services::copy(self.server, name, service, base, Mode::Write).await? {
                let is_deletion = !service.parts.contains_key(&id);
                if let Some(item) = self.report_change(&services::label(name, &id), &result, is_deletion) {
                    self.leave_out(Lane::Services, item);
                }
                match service.parts.get(&id) {
                    // The cause may pass, so the next round tries again.
                    _ if result.status == ImportStatus::Refused => {}
                    Some(part) => drop(base.parts.insert(id, part.clone())),
                    None => drop(base.parts.remove(&id)),
                }
            }
        }
        bases.retain(|_, service| !service.parts.is_empty() || !service.kept.is_empty());
        Ok(())
    }

    /// Compares some services on Muster with what Nacos has, and reports the differences of all.
    async fn read_back(
        &self,
        bases: &mut ServiceBases,
        round: usize,
        differences: &mut BTreeMap<ServiceName, Vec<String>>,
    ) -> Result<(), Failure> {
        differences.retain(|name, _| bases.contains_key(name));
        let names: Vec<_> = in_turn(bases.keys(), READ_BACK_COUNT, round).cloned().collect();
        for name in names.iter().filter(|name| self.is_followed(name)) {
            let Some(base) = bases.get_mut(name) else { continue };
            base.kept = services::existing(self.server, name, &base.kept).await?;
            let results =
                services::copy(self.server, name, base, &DurableService::default(), Mode::Compare).await?;
            let differing = results.into_iter().filter_map(|(id, result)| match result.status {
                ImportStatus::Unchanged => None,
                ImportStatus::New => Some(format!(
                    "{} is in Nacos, but was removed on Muster or never copied",
                    services::label(name, &id)
                )),
                _ => Some(format!("{} differs on Muster", services::label(name, &id))),
            });
            differences.insert(name.clone(), differing.collect());
        }
        differences.values().flatten().for_each(|item| self.list_difference(Lane::Services, item.clone()));
        Ok(())
    }
}
