//! The task that derives events and health history from services, members and plugins.
//!
//! It compares states ten times a second, apart from the naming loop. A change that is undone sooner is no
//! event.

use crate::bus::Events;
use crate::contact::{Contact, ContactTracker};
use crate::plugins::PluginTracker;
use crate::quorum_alert::{self, QuorumAlert};
use crate::services::ObservedServices;
use futures_util::future::BoxFuture;
use muster_base::clock::Clock;
use muster_base::status::NodeStatus;
use muster_base::tasks::Tasks;
use muster_cluster::MemberList;
use muster_cluster::member::{HOOKS_INFO, Member, MemberState};
use muster_core::cluster::date;
use muster_core::events::{
    Event, EventKind, FallbackTracker, HealthHistory, HealthState, InstanceOutage, Reason, ServiceTracker,
    ServiceUpdate, SharedOutages, Subject,
};
use muster_core::{Instance, Millis, ServiceKey};
use muster_rollout::RolloutHandle;
use muster_rollout::desired_state::DesiredPlugins;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

const INTERVAL: Duration = Duration::from_millis(100);
/// Time after which a member that has started takes its saved outages, although no other has responded.
const PEER_WAIT: Millis = Millis::from_secs(5);

type PendingOutages = BoxFuture<'static, (Vec<SharedOutages>, Vec<InstanceOutage>)>;

/// The state that events are derived from.
pub struct Sources {
    /// Services and instances.
    pub services: Arc<dyn ObservedServices>,
    /// The member list.
    pub members: MemberList,
    /// The replicated state of plugins.
    pub desired: DesiredPlugins,
    /// The progress of rollouts on this node.
    pub rollouts: RolloutHandle,
    /// Whether the data are up to date.
    pub status: Arc<NodeStatus>,
    /// Waits until this node has applied all committed writes. Returns whether a quorum has confirmed that.
    pub read_barrier: Box<dyn Fn() -> BoxFuture<'static, bool> + Send + Sync>,
    /// Requests the outages and losses of the other members, until one of them responds.
    pub peer_outages: Box<dyn Fn() -> PendingOutages + Send + Sync>,
    /// Returns those of some services that have subscribers at any member.
    pub subscribed: Box<dyn Fn(Vec<ServiceKey>) -> BoxFuture<'static, Vec<ServiceKey>> + Send + Sync>,
    /// The node's clock.
    pub clock: Clock,
}

struct Observer {
    events: Events,
    sources: Sources,
    services: ServiceTracker,
    fallbacks: FallbackTracker,
    plugins: PluginTracker,
    contact: ContactTracker,
    quorum_alert: QuorumAlert,
    /// The pending call of [`Sources::read_barrier`].
    barrier: Option<BoxFuture<'static, bool>>,
    /// The pending call of [`Sources::peer_outages`].
    outages: Option<PendingOutages>,
    /// When that call began, until [`PEER_WAIT`] has passed.
    asked_at: Option<Millis>,
    /// The members as events have reported them. The bus's history also has what this node saw in isolation.
    reported: HealthHistory,
    /// The offset of the date that the health history is based on.
    date_offset: i64,
    /// The hooks that the other members were told of.
    advertised: Vec<String>,
}

/// The observer after its task has stopped.
pub struct StoppedObserver(oneshot::Receiver<Observer>);

impl StoppedObserver {
    /// Derives the events of persistent services since the task stopped. Ephemeral ones are left out: the
    /// connections that a stopping node closes are not failures.
    pub async fn finish(self) {
        if let Ok(mut observer) = self.0.await {
            observer
                .observe_services(|update| update.snapshot.as_ref().is_some_and(|service| !service.ephemeral))
                .await;
        }
    }
}

/// Opens the bus and starts the task. The current state causes no events.
/// `tasks` must end before the node closes its clients' connections.
pub async fn start(tasks: &Tasks, events: Events, sources: Sources) -> StoppedObserver {
    let is_current = sources.has_current_data().await;
    // Start collecting first, so that no change is missed.
    sources.services.take_updates();
    let (now, date_offset) = sources.clock.date_and_offset();
    let services = sources.services.all();
    let mut plugins = PluginTracker::default();
    plugins.observe(now, &sources.desired, &sources.rollouts);
    let mut observer = Observer {
        events,
        sources,
        services: ServiceTracker::default(),
        fallbacks: FallbackTracker::default(),
        plugins,
        contact: ContactTracker::default(),
        quorum_alert: QuorumAlert::default(),
        barrier: None,
        outages: None,
        asked_at: None,
        reported: HealthHistory::default(),
        date_offset,
        advertised: Vec::new(),
    };
    let members = observer.sources.members.list().load_full();
    observer.member_events(now, &members);
    observer.events.open(observer.sources.clock.clone());
    observer.services.set_current(is_current);
    if is_current {
        observer.ask_for_outages();
        observer.go_live();
    }
    let (sender, stopped) = oneshot::channel();
    tasks.spawn("events", |stop| async move {
        // In the task, so that a large registry does not delay the start.
        for service in services {
            observer.fallbacks.observe(now, &service.key, Some(&service), &mut observer.events.history_mut());
            if service.exists_here() {
                observer.services.start(now, service, &mut observer.events.history_mut());
            }
            tokio::task::consume_budget().await;
        }
        observer.run(&stop).await;
        // The receiver is gone if the node failed to start.
        let _ = sender.send(observer);
        Ok(())
    });
    StoppedObserver(stopped)
}

impl Sources {
    /// Returns the monotonic time including pauses of the process, during which the other members carry on.
    fn elapsed(&self) -> Millis {
        self.clock.now() + self.clock.paused_time()
    }

    /// Returns whether the published services include all durable data.
    async fn has_current_data(&self) -> bool {
        self.status.data_current.failure().is_none() && self.services.sync().await
    }
}

impl Observer {
    /// Observes until `stop`, and once more after it.
    async fn run(&mut self, stop: &CancellationToken) {
        loop {
            let is_last = stop.is_cancelled();
            if self.sources.status.data_current.failure().is_some() {
                self.services.set_current(false);
            }
            let has_caught_up = !self.services.is_current()
                && stop.run_until_cancelled(self.sources.has_current_data()).await == Some(true);
            let members = self.sources.members.list().load_full();
            let is_confirmed = stop.run_until_cancelled(self.check_contact(&members)).await == Some(true);
            let now = self.date();
            self.observe_members(now, &members);
            self.observe_services(|_| true).await;
            stop.run_until_cancelled(self.report_lost_copies()).await;
            self.review_services(has_caught_up).await;
            self.events.publish(self.plugins.observe(now, &self.sources.desired, &self.sources.rollouts));
            self.events.log().expire(now);
            self.events.history_mut().expire(now);
            self.events.reasons().expire(now);
            // Only now have the changes that this node caught up on become events.
            if is_confirmed {
                self.contact.confirm(self.sources.elapsed());
                self.observe_members(now, &members);
            }
            self.report_quorum(now, &members);
            if has_caught_up && !self.events.is_live() {
                self.go_live();
            }
            self.advertise_hooks();
            if is_last {
                return;
            }
            stop.run_until_cancelled(self.pause()).await;
        }
    }

    fn ask_for_outages(&mut self) {
        self.outages = Some((self.sources.peer_outages)());
        self.asked_at = Some(self.sources.clock.now());
    }

    /// Waits for the next round, or for the outages of the other members.
    async fn pause(&mut self) {
        let Some(pending) = &mut self.outages else { return tokio::time::sleep(INTERVAL).await };
        let response = tokio::time::timeout(INTERVAL, pending).await.ok();
        let now = self.sources.clock.now();
        if response.is_some() {
            self.outages = None;
        } else if self.asked_at.take_if(|at| now.since(*at) >= PEER_WAIT).is_none() {
            return;
        }
        // An adopted outage ends at once if its service seems to work, so the instances must be up to date.
        self.observe_services(|_| true).await;
        let date = self.date();
        let (outages, losses) = response.unwrap_or_default();
        self.events.history_mut().adopt_losses(losses);
        let adopted = self.events.history_mut().adopt_outages(date, outages);
        self.review(adopted).await;
    }

    /// Decides the states that change without an update: at the end of a grace, or when this member
    /// `has_caught_up`.
    async fn review_services(&mut self, has_caught_up: bool) {
        let now = self.date();
        let mut due = self.services.take_overdue(now, &mut self.events.history_mut());
        if has_caught_up {
            due.extend(self.services.set_current(true));
            self.ask_for_outages();
        }
        self.review(due).await;
    }

    async fn review(&mut self, services: Vec<ServiceKey>) {
        let now = self.date();
        for service in services {
            let events = self.services.review(now, &service, &mut self.events.history_mut());
            self.events.publish(events);
            tokio::task::consume_budget().await;
        }
    }

    /// Updates the contact, and returns whether a quorum has just confirmed that the services are up to date.
    async fn check_contact(&mut self, members: &[Member]) -> bool {
        let is_fresh = self.sources.status.fitness().is_fresh();
        let should_ask =
            self.events.is_live() && self.contact.observe(self.sources.elapsed(), is_fresh, members);
        if !should_ask {
            self.barrier = None;
            return false;
        }
        let barrier = self.barrier.get_or_insert_with(&self.sources.read_barrier);
        let Ok(has_passed) = tokio::time::timeout(INTERVAL, barrier).await else { return false };
        self.barrier = None;
        has_passed && self.sources.services.sync().await
    }

    fn report_quorum(&mut self, date: Millis, members: &[Member]) {
        let has_quorum = self.sources.status.fitness().has_quorum;
        let due = self.quorum_alert.observe(self.sources.clock.now(), has_quorum, self.contact.contact());
        let Some(kind) = due else { return };
        let id = format!("{:016x}-0", rand::random::<u64>());
        let Some(event) = quorum_alert::event(id, date, kind, members) else { return };
        for hook in self.events.hooks() {
            if hook.settings().filter.kinds.contains(&kind) {
                hook.lock().alert(event.clone());
            }
        }
    }

    /// Returns the date, and moves the health history along if it has jumped.
    fn date(&mut self) -> Millis {
        let (now, offset) = self.sources.clock.date_and_offset();
        if !date::agree(offset, self.date_offset) {
            self.events.history_mut().shift(offset.saturating_sub(self.date_offset));
            self.date_offset = offset;
        }
        now
    }

    /// Passes events to hooks from now on, and tells the other members so.
    fn go_live(&mut self) {
        self.assign_hooks(self.sources.clock.date(), &self.sources.members.list().load(), true);
        self.events.set_live();
        self.advertise_hooks();
    }

    fn advertise_hooks(&mut self) {
        let hooks = if self.contact.contact() == Contact::Lost { Vec::new() } else { self.events.hooks() };
        let names: Vec<_> = hooks.iter().map(|hook| hook.name.clone()).collect();
        if self.events.is_live() && names != self.advertised {
            self.sources.members.set_info(HOOKS_INFO, names.clone().into());
            self.advertised = names;
        }
    }

    fn assign_hooks(&self, now: Millis, members: &[Member], is_live: bool) {
        for hook in self.events.hooks() {
            let mut queue = hook.lock();
            queue.set_contact(now, self.contact.contact(), members);
            queue.set_members(now, members, is_live);
        }
    }

    fn observe_members(&mut self, now: Millis, members: &[Member]) {
        self.assign_hooks(now, members, self.events.is_live());
        let events = self.member_events(now, members);
        self.events.publish(events);
    }

    fn member_events(&mut self, now: Millis, members: &[Member]) -> Vec<Event> {
        let states = member_states(members);
        let seen = self.events.history_mut().observe_members(now, &states);
        match self.contact.contact() {
            Contact::Confirmed => self.reported.observe_members(now, &states),
            Contact::InDoubt => Vec::new(),
            // Streams still learn that this node's list has changed.
            Contact::Lost => {
                seen.into_iter().map(|event| Event { kind: EventKind::MemberChanged, ..event }).collect()
            }
        }
    }

    async fn observe_services(&mut self, is_observed: fn(&ServiceUpdate) -> bool) {
        let updates = self.sources.services.take_updates();
        let now = self.date();
        for (service, mut update) in updates.into_iter().filter(|(_, update)| is_observed(update)) {
            let snapshot = update.snapshot.clone();
            // The other events are those that the service would have without sites.
            update.snapshot.take_if(|snapshot| !snapshot.exists_here());
            if update.snapshot.is_some() || !update.lost.is_empty() || self.services.knows(&service) {
                let reason = |instance: &Instance| self.events.reasons().take(&service, instance);
                let mut events =
                    self.services.observe(now, (&service, &update), reason, &mut self.events.history_mut());
                if update.snapshot.is_none() {
                    mark_removal(&mut events);
                }
                self.events.publish(events);
            }
            let events =
                self.fallbacks.observe(now, &service, snapshot.as_deref(), &mut self.events.history_mut());
            if self.services.is_current() {
                self.events.publish(events);
            }
            tokio::task::consume_budget().await;
        }
    }

    /// Reports the subscribed services that ran only at other sites, and have lost their last copy.
    async fn report_lost_copies(&mut self) {
        let unserved = self.fallbacks.take_unserved();
        if unserved.is_empty() || !self.services.is_current() {
            return;
        }
        let subscribed = (self.sources.subscribed)(unserved).await;
        let now = self.date();
        for service in subscribed {
            let event = FallbackTracker::report_down(now, &service, &mut self.events.history_mut());
            self.events.publish(Vec::from_iter(event));
        }
    }
}

/// Gives the `service.changed` event of a deleted or expired service the code `removed`, which distinguishes
/// it from a change of the settings.
fn mark_removal(events: &mut [Event]) {
    for event in events.iter_mut().filter(|event| event.kind == EventKind::ServiceChanged) {
        if let Subject::Service { reason, .. } = &mut event.subject {
            *reason = Some(Reason::new("removed", ""));
        }
    }
}

/// Returns the health of `members`, the first of which is this node.
fn member_states(members: &[Member]) -> BTreeMap<&str, HealthState> {
    let state = |index: usize, member: &Member| match member.state {
        _ if index == 0 => HealthState::Healthy,
        MemberState::Down | MemberState::Isolation => HealthState::Unhealthy,
        // A member is listed as up before it has been reached.
        _ if member.id.is_none() => HealthState::Unknown,
        MemberState::Starting => HealthState::Unknown,
        MemberState::Suspicious => HealthState::Degraded,
        MemberState::Up => HealthState::Healthy,
    };
    members
        .iter()
        .enumerate()
        .map(|(index, member)| (member.address.as_str(), state(index, member)))
        .collect()
}
