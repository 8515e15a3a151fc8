//! Exports Muster's ephemeral instances to Nacos, and keeps them registered there.

use super::{Lane, NacosLink, Stop};
use crate::bases::ServiceBases;
use crate::exports::{Address, ExportedInstances, Inspection, Need, Write, describe};
use crate::source::{Instance, ServiceCache, ServiceName};
use futures_util::{StreamExt, stream};
use muster_api::import::ListRegistrations;
use muster_command::Failure;
use muster_core::Millis;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Pause between two steps. Nacos merges the changes of half a second into one push, so its subscribers do
/// not see a provider and its exported instance take turns.
const STEP_PAUSE: Duration = Duration::from_millis(200);
/// Number of steps after which all services are read from Muster, since a list of changes lacks
/// the deleted ones.
const FULL_READ_CYCLE: u64 = 150;
/// Maximum numbers of addresses per step, which bound the load on Nacos when many providers move at once.
const MAX_INSPECTIONS: usize = 32;
const MAX_BEATS: usize = 256;
const CONCURRENCY: usize = 8;
/// Number of steps that the first round waits for the exports.
const FIRST_ROUND_STEPS: usize = 50;

/// The state that the rounds of [`Lane::Services`] share with the steps.
pub(super) struct InstanceLink {
    exports: RefCell<ExportedInstances>,
    start: Instant,
    /// The outcome of the last reading of Muster.
    reading: RefCell<Option<Result<(), String>>>,
}

impl InstanceLink {
    pub(super) fn new(cluster_id: String) -> Self {
        Self {
            exports: ExportedInstances::new(cluster_id).into(),
            start: Instant::now(),
            reading: None.into(),
        }
    }

    pub(super) fn now(&self) -> Millis {
        Millis(self.start.elapsed().as_millis().try_into().unwrap_or(u64::MAX))
    }

    /// Takes a reading of Nacos that began at `started`. Returns the providers that it mistakes for exports.
    pub(super) fn take_listing(
        &self,
        cache: &ServiceCache,
        bases: Option<&ServiceBases>,
        started: Millis,
    ) -> Vec<Instance> {
        let mut exports = self.exports.borrow_mut();
        exports.take_listing(cache.instances(), |name| cache.is_unreadable(name), bases, started);
        exports.mislabelled()
    }

    pub(super) fn is_registered(&self, instance: &Instance) -> bool {
        self.exports.borrow().is_registered(instance)
    }

    fn is_behind(&self) -> bool {
        self.reading
            .borrow()
            .as_ref()
            .is_none_or(|reading| reading.is_ok() && self.exports.borrow().pending() > 0)
    }
}

impl NacosLink<'_> {
    /// Reports the state of the exported instances as a part of a round.
    /// Until the first success, all must have been tried.
    pub(super) async fn report_exports(&self, link: &InstanceLink, is_first: bool) -> Result<(), Failure> {
        for _ in (0..FIRST_ROUND_STEPS).take_while(|_| is_first && link.is_behind()) {
            sleep(STEP_PAUSE).await;
        }
        let exports = link.exports.borrow();
        exports.failures(link.now()).into_iter().for_each(|failure| self.leave_out(Lane::Services, failure));
        exports.differences().into_iter().for_each(|item| self.list_difference(Lane::Services, item));
        match &*link.reading.borrow() {
            Some(Err(reason)) => Err(Failure::failed(reason)),
            _ if is_first && link.is_behind() => {
                Err(Failure::failed("not all instances are copied to Nacos yet"))
            }
            _ => Ok(()),
        }
    }

    /// Runs until the source's address leads to the target. While Muster cannot be read, the exports stay as
    /// they are.
    pub(super) async fn export_instances(&self, link: &InstanceLink) {
        let mut position = None;
        for step in 0_u64.. {
            let (run, revision) = position.take().filter(|_| !step.is_multiple_of(FULL_READ_CYCLE)).unzip();
            match self.server.call(&ListRegistrations { run, revision }).await {
                Ok(list) => {
                    position = Some((list.data.run.clone(), list.data.revision));
                    link.exports.borrow_mut().take_registrations(list.data, &self.selection, link.now());
                    link.reading.replace(Some(Ok(())));
                    if matches!(self.write_exports(link).await, Err(Stop::Repointed)) {
                        return;
                    }
                }
                Err(failure) => {
                    link.reading.replace(Some(Err(failure.to_string())));
                    let beat = |(service, address, exported): (&ServiceName, &Address, Instance)| {
                        (service.clone(), address.clone(), Write::Beat(exported))
                    };
                    let beats = link.exports.borrow().beats(link.now()).map(beat).collect();
                    self.send_beats(link, beats).await;
                }
            }
            sleep(STEP_PAUSE).await;
        }
    }

    async fn write_exports(&self, link: &InstanceLink) -> Result<(), Stop> {
        let mut inspections = BTreeMap::<_, Vec<_>>::new();
        let mut count = 0;
        let mut writes = Vec::new();
        for (service, address, need) in link.exports.borrow().needs(link.now()) {
            match need {
                Need::Inspection if count < MAX_INSPECTIONS => {
                    count += 1;
                    inspections.entry(service.clone()).or_default().push(address.clone());
                }
                Need::Beat(exported) if writes.len() < MAX_BEATS => {
                    writes.push((service.clone(), address.clone(), Write::Beat(exported)));
                }
                Need::Inspection | Need::Beat(_) => {}
            }
        }
        // Before the inspections, so that a write follows its inspection at once.
        if !inspections.is_empty() {
            self.accept(Ok(())).await?;
        }
        let inspect = async |(service, addresses): (ServiceName, Vec<Address>)| {
            self.inspect(link, &service, &addresses).await;
        };
        stream::iter(inspections).for_each_concurrent(CONCURRENCY, inspect).await;
        self.send_beats(link, writes).await;
        Ok(())
    }

    async fn send_beats(&self, link: &InstanceLink, beats: Vec<(ServiceName, Address, Write)>) {
        let beat = async |(service, address, write)| self.write_export(link, &service, &address, write).await;
        stream::iter(beats).for_each_concurrent(CONCURRENCY, beat).await;
    }

    async fn inspect(&self, link: &InstanceLink, service: &ServiceName, addresses: &[Address]) {
        let started = link.now();
        let listed = self.source.instances(service).await;
        let mut listed = listed.map(|instances| link.exports.borrow().by_address(&instances));
        let mut unread = Vec::new();
        for address in addresses {
            let read = match &mut listed {
                Ok(all) => {
                    let publishers = self.source.publishers(service, &address.0, address.1).await;
                    publishers.map(|publishers| (all.remove(address).unwrap_or_default(), publishers))
                }
                Err(error) => Err(error.clone()),
            };
            match read {
                Ok((listed, publishers)) => {
                    let inspection = Inspection { started, listed, publishers, finished: link.now() };
                    let write = link.exports.borrow_mut().decide(service, address, inspection);
                    if let Some(write) = write {
                        self.write_export(link, service, address, write).await;
                    }
                }
                Err(error) => {
                    link.exports.borrow_mut().record(service, address, Err(error.to_string()), link.now());
                    unread.extend(link.exports.borrow().blind_beat(service, address));
                }
            }
        }
        // Whatever the outcome, the failed inspection stays reported and is repeated.
        let beat = async |provider: Instance| drop(self.source.beat(&provider).await);
        stream::iter(unread).for_each_concurrent(CONCURRENCY, beat).await;
    }

    async fn write_export(
        &self,
        link: &InstanceLink,
        service: &ServiceName,
        address: &Address,
        write: Write,
    ) {
        let exists = match &write {
            Write::Export(instance) | Write::Release(instance) => {
                self.source.register(instance).await.map(|()| true)
            }
            Write::Repair(exported) => self.source.replace_overrides(exported).await.map(|()| true),
            Write::Remove(exported) => self.source.deregister(exported).await.map(|()| true),
            Write::Beat(exported) => self.source.beat(exported).await,
        };
        if exists.is_ok() && link.exports.borrow().is_drain_undone_by(service, address, &write) {
            self.count_change(&format!(
                "undid the drain of {} in Nacos: it is registered on Muster, so drain it there",
                describe(service, address)
            ));
        }
        let outcome = exists.map(|exists| (write, exists)).map_err(|error| error.to_string());
        link.exports.borrow_mut().record(service, address, outcome, link.now());
    }
}
