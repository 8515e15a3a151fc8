//! Copies changed services from the source, and seeds their ephemeral instances.

use super::instances::InstanceLink;
use super::{Follower, Lane, Stop};
use crate::import::report::Report;
use crate::import::seeds::Seeder;
use crate::import::services::{self, DurableService, SourceServices};
use crate::import::target::Mode;
use muster_core::import::ImportStatus;
use muster_import::{Record, ServiceCache, ServiceName};
use std::collections::BTreeMap;

/// The state of [`Lane::Services`].
struct ServiceLane {
    copied: BTreeMap<ServiceName, DurableService>,
    previous: BTreeMap<ServiceName, DurableService>,
    seeder: Seeder,
    cache: ServiceCache,
    /// Whether a round has succeeded.
    has_succeeded: bool,
}

impl Follower<'_> {
    pub(super) async fn follow_services(&self, services: BTreeMap<ServiceName, DurableService>) {
        let mut lane = ServiceLane {
            previous: services.clone(),
            copied: services,
            seeder: Seeder::new(self.is_two_way, self.interval),
            cache: ServiceCache::default(),
            has_succeeded: false,
        };
        let link = (self.is_two_way && self.source.has_naming())
            .then(|| InstanceLink::new(self.guard.target_id.clone()));
        let rounds = async {
            while self.finish_round(Lane::Services, self.copy_services(&mut lane, link.as_ref()).await).await
            {
            }
        };
        match &link {
            Some(link) => tokio::select! {
                () = rounds => {}
                () = self.copy_instances(link) => {}
            },
            None => rounds.await,
        }
    }

    async fn read_services(
        &self,
        cache: &mut ServiceCache,
        link: Option<&InstanceLink>,
    ) -> Result<SourceServices, Stop> {
        let started = link.map(InstanceLink::now);
        self.accept(cache.refresh(self.source, &self.selection).await).await?;
        let mislabelled = link.zip(started).map(|(link, started)| link.take_listing(cache, started));
        let mut services = SourceServices::default();
        for record in cache.records().chain(mislabelled.into_iter().flatten().map(Record::Instance)) {
            if let Some(Record::Notice(notice)) = services.take(record)
                && notice.kind.is_loss()
            {
                self.leave_out(Lane::Services, notice.to_string());
            }
        }
        Ok(services)
    }

    async fn copy_services(&self, lane: &mut ServiceLane, link: Option<&InstanceLink>) -> Result<(), Stop> {
        let source = self.read_services(&mut lane.cache, link).await?;
        // A member that cannot take seeds must not hold up the durable data.
        let seeded = lane.seeder.send(self.server, &source).await;
        let mut wanted = source.durable(&mut Report::default());
        // Paging can miss an item, so it is deleted only when two listings lack it.
        for (name, previous) in std::mem::replace(&mut lane.previous, wanted.clone()) {
            let blank = || DurableService { ephemeral: previous.ephemeral, ..DurableService::default() };
            let service = wanted.entry(name).or_insert_with(blank);
            for (id, part) in previous.parts {
                service.parts.entry(id).or_insert(part);
            }
        }
        for (name, copied) in &lane.copied {
            let blank = || DurableService { ephemeral: copied.ephemeral, ..DurableService::default() };
            wanted.entry(name.clone()).or_insert_with(blank);
        }
        for (name, service) in &wanted {
            let copied = lane.copied.entry(name.clone()).or_default();
            copied.ephemeral = service.ephemeral;
            for (id, result) in services::copy(self.server, name, service, copied, Mode::Write).await? {
                let is_deletion = !service.parts.contains_key(&id);
                if let Some(item) = self.report_change(&services::label(name, &id), &result, is_deletion) {
                    self.leave_out(Lane::Services, item);
                }
                match service.parts.get(&id) {
                    // The cause may pass, so the next round tries again.
                    _ if result.status == ImportStatus::Refused => {}
                    Some(part) => drop(copied.parts.insert(id, part.clone())),
                    None => drop(copied.parts.remove(&id)),
                }
            }
        }
        lane.copied.retain(|_, service| !service.parts.is_empty());
        seeded?.into_iter().for_each(|skipped| self.leave_out(Lane::Services, skipped));
        if let Some(link) = link {
            self.report_copies(link, !lane.has_succeeded).await?;
        }
        lane.has_succeeded = true;
        Ok(())
    }
}
