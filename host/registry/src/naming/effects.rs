//! Dispatches effects to their executors. Nothing here waits; each queue has its own overflow policy.

use super::PublishedServices;
use arc_swap::ArcSwap;
use muster_cluster::MemberLinks;
use muster_core::cluster::NodeId;
use muster_core::model::instance::Cause;
use muster_core::model::switches::Switches;
use muster_core::naming::{Effect, ProbeJob, ServiceSnapshot, Subscription, WriteKind};
use muster_core::{Instance, Millis, ServiceKey};
use muster_rollout::desired_state::DesiredPlugins;
use muster_rollout::grants::PluginGrants;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{Notify, mpsc};

/// Sends the latest state of services to subscribers.
pub trait Pusher: Send + Sync {
    /// Queues a push of the changes made from `since`, without waiting. It replaces a queued push for the
    /// same subscriber and service.
    fn push(&self, since: Millis, snapshot: Arc<ServiceSnapshot>, to: Vec<Arc<Subscription>>);

    /// Called when a service gets its first instance or loses its last.
    fn existence_changed(&self, _service: &ServiceKey, _exists: bool) {}
}

/// A request for second opinions on a target.
#[derive(Debug)]
pub struct OpinionRequest {
    /// The probe.
    pub job: Box<ProbeJob>,
    /// The members to ask.
    pub members: Vec<NodeId>,
}

/// Wakes the executor of each [`WriteKind`].
pub type WriteSignals = Arc<[Notify; WriteKind::ALL.len()]>;

/// The destinations of effects.
pub struct EffectExecutors {
    /// The snapshots that readers see.
    pub published: Arc<PublishedServices>,
    /// The effective switches.
    pub switches: Arc<ArcSwap<Switches>>,
    /// The cluster's desired state of plugins.
    pub desired: DesiredPlugins,
    /// Grants of plugins; `None` on a node without plugins.
    pub grants: Option<PluginGrants>,
    /// Each pusher is offered every push and takes the subscribers of its protocol.
    pub pushers: Vec<Arc<dyn Pusher>>,
    /// Probes. The queue holds the maximum number of concurrent probes, so it is never full.
    pub probes: mpsc::Sender<Box<ProbeJob>>,
    /// Connections to other members; `None` on a standalone node.
    pub links: Option<MemberLinks>,
    /// Requests for second opinions. This queue is never full either.
    pub opinion_requests: mpsc::Sender<OpinionRequest>,
    /// Wakes the executors of background writes.
    pub writes: WriteSignals,
}

impl std::fmt::Debug for EffectExecutors {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EffectExecutors").finish_non_exhaustive()
    }
}

impl EffectExecutors {
    /// Executes effects in order.
    pub(super) fn execute(&self, effects: Vec<Effect>) {
        let mut lost = BTreeMap::<ServiceKey, Vec<_>>::new();
        for effect in effects {
            match effect {
                Effect::Publish(snapshot) => {
                    let key = snapshot.key.clone();
                    let previous = self.published.publish(snapshot.clone());
                    self.announce(&key, [previous, Some(snapshot)], lost.remove(&key).unwrap_or_default());
                }
                Effect::Lost(key, instances, cause) => {
                    lost.entry(key)
                        .or_default()
                        .extend(instances.into_iter().map(|instance| (instance, cause)));
                }
                Effect::Unpublish(key) => {
                    let previous = self.published.remove(&key);
                    self.announce(&key, [previous, None], lost.remove(&key).unwrap_or_default());
                }
                Effect::Switches(switches) => self.switches.store(switches),
                Effect::Plugin(kind, name, desired) => {
                    if let Some(grants) = &self.grants {
                        grants.apply_cluster_grants(kind, &name, &desired.grants);
                    }
                    self.desired.put((kind, name), *desired);
                }
                Effect::CheckRules(rules) => self.published.set_check_rules(rules),
                Effect::Evacuations(all) => self.published.set_evacuations(all),
                Effect::HostDrains(all) => self.published.set_host_drains(all),
                Effect::ReadSites => self.published.request_site_reads(),
                Effect::Labels(labels) => self.desired.set_labels(labels),
                Effect::Push { since, snapshot, to } => {
                    self.pushers.iter().for_each(|pusher| pusher.push(since, snapshot.clone(), to.clone()));
                }
                Effect::Send { to, message } => {
                    if let Some(links) = &self.links {
                        links.send(to, message);
                    }
                }
                Effect::Loaded => self.links.iter().for_each(MemberLinks::notify_loaded),
                Effect::Probe(job) => {
                    // The queue is closed only during a shutdown.
                    if let Err(mpsc::error::TrySendError::Full(_)) = self.probes.try_send(job) {
                        tracing::error!("probe not started: the queue is full");
                    }
                }
                Effect::RequestOpinions { job, members } => {
                    if self.opinion_requests.try_send(OpinionRequest { job, members }).is_err() {
                        tracing::error!("second opinions not requested: the queue is full or closed");
                    }
                }
                Effect::WritesDue(kind) => self.writes[kind as usize].notify_one(),
                Effect::Reloading(is_reloading) => self.published.set_reloading(is_reloading),
            }
        }
    }

    /// Tells the observer of events and the fuzzy watches of a change between two snapshots.
    fn announce(
        &self,
        service: &ServiceKey,
        snapshots: [Option<Arc<ServiceSnapshot>>; 2],
        lost: Vec<(Arc<Instance>, Cause)>,
    ) {
        let [existed, exists] = snapshots
            .each_ref()
            .map(|one| one.as_deref().is_some_and(ServiceSnapshot::has_instances_anywhere));
        let [old, new] = snapshots;
        if old.is_some() || new.is_some() || !lost.is_empty() {
            self.published.updates().record(service, new, lost);
        }
        if existed != exists {
            self.pushers.iter().for_each(|pusher| pusher.existence_changed(service, exists));
        }
    }
}
