//! Copies changed services from the source, and seeds their ephemeral instances.

use super::{Follower, Lane, Stop};
use crate::import::report::Report;
use crate::import::seeds::Seeder;
use crate::import::services::{self, DurableService, SourceServices};
use crate::import::target::Mode;
use muster_core::import::ImportStatus;
use muster_import::{Selection, ServiceName, Source};
use std::collections::BTreeMap;

/// The state of [`Lane::Services`].
struct ServiceLane {
    copied: BTreeMap<ServiceName, DurableService>,
    previous: BTreeMap<ServiceName, DurableService>,
    seeder: Seeder,
}

impl Follower<'_> {
    pub(super) async fn follow_services(&self, services: BTreeMap<ServiceName, DurableService>) {
        let mut lane =
            ServiceLane { previous: services.clone(), copied: services, seeder: Seeder::default() };
        while self.finish_round(Lane::Services, self.copy_services(&mut lane).await).await {}
    }

    async fn read_services(&self) -> Result<SourceServices, muster_import::Error> {
        let selection =
            Selection { configs: false, access: false, history_since: None, ..self.selection.clone() };
        let mut records = Source::Server(self.source.clone()).read(selection);
        let mut services = SourceServices::default();
        while let Some(record) = records.next().await? {
            services.take(record);
        }
        Ok(services)
    }

    async fn copy_services(&self, lane: &mut ServiceLane) -> Result<(), Stop> {
        let source = self.accept(self.read_services().await).await?;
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
                self.report_change(&services::label(name, &id), &result, !service.parts.contains_key(&id));
                match service.parts.get(&id) {
                    // The cause may pass, so the next round tries again.
                    _ if result.status == ImportStatus::Refused => {}
                    Some(part) => drop(copied.parts.insert(id, part.clone())),
                    None => drop(copied.parts.remove(&id)),
                }
            }
        }
        lane.copied.retain(|_, service| !service.parts.is_empty());
        seeded?.into_iter().for_each(|warning| self.warn(warning));
        Ok(())
    }
}
