//! Maintains a connection to every member, exchanges status reports, and notifies the naming loop of
//! membership changes.

use super::frame::{Frame, Report, own};
use super::links::{Link, Links};
use super::list;
use super::rules::{Rules, Untold};
use super::secure::{Hello, Psk};
use super::subject::{Answers, Body};
use muster_base::clock::Clock;
use muster_base::tasks::Tasks;
use muster_core::cluster::{Members, NodeId, View};
use muster_raft::{Standing, Store};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

/// Timeout for connecting, including the handshake.
pub(super) const CONNECT_MOST: Duration = Duration::from_secs(3);
/// Timeout for a status report. Source: Nacos's default request timeout.
const REPORT_MOST: Duration = Duration::from_secs(3);
/// Interval between checks of the member list.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// Maximum wait for the other members' ephemeral data at startup.
const LOAD_MOST: Duration = Duration::from_secs(300);

/// Maximum wait for unresponsive members before this node takes part in the Raft group.
const MEET_MOST: Duration = Duration::from_secs(1);

/// Maximum wait at startup for the group's durable data. The node then serves without it.
const JOIN_MOST: Duration = Duration::from_secs(30);

/// Error returned when a node fails to join the cluster.
#[derive(Debug, thiserror::Error)]
pub enum HubError {
    /// The node is shutting down.
    #[error(transparent)]
    Rules(#[from] Untold),
    /// The node is the only voter, and its store does not allow it to become leader.
    #[error(transparent)]
    Store(#[from] muster_raft::OpenError),
}

/// Options for a [`ClusterHub`].
#[derive(Debug)]
pub struct HubOptions {
    /// Id of this node.
    pub id: NodeId,
    /// This node's `ip:port` in the member list.
    pub address: String,
    /// Pre-shared key for sessions.
    pub psk: Psk,
    /// Connections to the other members.
    pub links: Links,
    /// The published member list.
    pub members: list::Members,
    /// The durable store.
    pub store: Store,
    /// Number of members needed to bootstrap the Raft group. `None` means all listed members, and at least
    /// two.
    pub expect: Option<usize>,
    /// Handlers for other requests from members.
    pub answers: Answers,
}

/// State of the connection attempts to one address.
#[derive(Default)]
pub(super) struct Attempt {
    /// The member found at the address.
    pub(super) id: Option<NodeId>,
    /// Error of the last failed attempt.
    pub(super) error: Option<String>,
    pub(super) failures: u32,
    pub(super) not_before: Option<Instant>,
}

/// Manages this node's connections to the other members.
pub struct Hub {
    options: HubOptions,
    life: u64,
    rules: Arc<dyn Rules>,
    clock: Clock,
    tasks: Tasks,
    state: Mutex<State>,
    changed: Notify,
    ready: AtomicBool,
    /// Held from reading the members until the naming loop is notified. Otherwise an older view could be
    /// delivered last, and the loop would miss a member that needs a full sync.
    following: tokio::sync::Mutex<()>,
}

pub(super) struct State {
    pub(super) members: Members,
    pub(super) attempts: BTreeMap<String, Attempt>,
    pub(super) dialing: HashSet<String>,
    /// The latest report of each member.
    pub(super) reports: BTreeMap<String, Report>,
    /// The view last delivered to the naming loop.
    view: Option<View>,
}

impl std::fmt::Debug for Hub {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Hub").field("id", &self.options.id).finish_non_exhaustive()
    }
}

impl Hub {
    /// Creates the hub. It is idle until [`ClusterHub::start`].
    pub fn new(options: HubOptions, rules: Arc<dyn Rules>, clock: Clock, tasks: Tasks) -> Arc<Self> {
        let state = State {
            members: Members::new(options.id, &options.address),
            attempts: BTreeMap::new(),
            dialing: HashSet::new(),
            reports: BTreeMap::new(),
            view: None,
        };
        Arc::new(Self {
            life: rand::random(),
            options,
            rules,
            clock,
            tasks,
            state: Mutex::new(state),
            changed: Notify::new(),
            ready: AtomicBool::new(false),
            following: tokio::sync::Mutex::new(()),
        })
    }

    /// Accepts and opens connections, and loads the other members' data. Returns when this node may serve.
    ///
    /// # Errors
    /// See [`HubError`].
    pub async fn start(self: &Arc<Self>, listener: TcpListener) -> Result<(), HubError> {
        let hub = self.clone();
        self.tasks.spawn("members, in", |stop| async move {
            tokio::select! {
                () = hub.accept(listener) => Ok(()),
                () = stop.cancelled() => Ok(()),
            }
        });
        let hub = self.clone();
        self.tasks.spawn("members", |stop| async move {
            tokio::select! {
                () = hub.keep() => Ok(()),
                () = stop.cancelled() => Ok(()),
            }
        });
        let hub = self.clone();
        self.tasks.spawn("raft group", |stop| async move {
            tokio::select! {
                () = hub.keep_group() => Ok(()),
                () = stop.cancelled() => Ok(()),
            }
        });
        self.introduce().await?;
        self.follow().await?;
        self.rules.load().await?;
        if timeout(LOAD_MOST, self.options.links.until_loaded()).await.is_err() {
            tracing::error!("timed out loading data from the other members; serving without it");
        }
        Ok(())
    }

    /// Waits until the durable data has caught up with the group. Gives up if no group is reachable; the node
    /// then serves what does not need one.
    pub async fn until_current(&self) {
        let mut standing = self.options.store.standing();
        let began = Instant::now();
        while began.elapsed() < JOIN_MOST && self.may_join() {
            let settled = |standing: &Standing| matches!(standing, Standing::Current | Standing::Refused(_));
            if timeout(LOOK_EVERY, standing.wait_for(settled)).await.is_ok() {
                return;
            }
        }
        tracing::warn!(
            "serving without the group's durable data; check readiness and `muster raft status`"
        );
    }

    /// Returns whether a quorum is connected, or a member that can admit this node.
    fn may_join(&self) -> bool {
        let linked = self.options.links.connected();
        if self.options.store.group().is_none() {
            let state = self.state();
            let silent = state.reports.len() < linked.len();
            return silent || state.reports.values().any(|report| report.group.is_some());
        }
        let status = self.options.store.status();
        let voters: Vec<u64> = status.members.iter().filter(|one| one.voter).map(|one| one.id).collect();
        let here = voters.iter().filter(|id| **id == status.node_id || linked.contains(id)).count();
        here * 2 > voters.len()
    }

    /// Marks this node as serving and notifies the other members.
    pub fn ready(self: &Arc<Self>) {
        self.ready.store(true, Ordering::Release);
        let now = self.clock.now();
        self.state().members.ready(now);
        self.report_to_all();
        self.changed.notify_one();
    }

    fn report_to_all(self: &Arc<Self>) {
        let all: Vec<String> = self.state().members.peers().keys().cloned().collect();
        all.into_iter().for_each(|address| self.report(address));
    }

    pub(super) fn links(&self) -> &Links {
        &self.options.links
    }

    pub(super) fn rules(&self) -> &dyn Rules {
        &*self.rules
    }

    pub(super) fn store(&self) -> &Store {
        &self.options.store
    }

    pub(super) fn tasks(&self) -> &Tasks {
        &self.tasks
    }

    pub(super) fn options(&self) -> &HubOptions {
        &self.options
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the incarnation, a random number that changes at every start.
    pub(super) fn life(&self) -> u64 {
        self.life
    }

    pub(super) async fn hello(&self) -> Result<Hello, String> {
        let claim = self.store().claim().await.map_err(|error| error.to_string())?;
        let address = self.options.address.clone();
        Ok(Hello { id: self.options.id.0, life: self.life, address, claim: Some(claim) })
    }

    pub(super) fn own_report(&self) -> Report {
        let list = self.options.members.list().load_full();
        let info = list.first().map(|member| member.extend_info.clone()).unwrap_or_default();
        let starting = !self.ready.load(Ordering::Acquire);
        Report {
            address: self.options.address.clone(),
            starting,
            group: self.options.store.group(),
            sees: self.sees(),
            applied: self.options.store.status().last_applied,
            info,
            answers_any: true,
            takes_attachments: true,
        }
    }

    /// Returns this node and the members it has reached.
    pub(super) fn sees(&self) -> BTreeSet<NodeId> {
        let others = self.state().members.view().others.into_keys();
        others.chain([self.options.id]).collect()
    }

    // Membership.

    /// Tracks the member list and sends due reports until shutdown.
    async fn keep(self: &Arc<Self>) {
        loop {
            let due = self.state().members.next_deadline();
            tokio::select! {
                () = self.changed.notified() => {}
                () = self.options.links.changed() => {}
                () = self.clock.reach(due) => {
                    let due = self.state().members.tick(self.clock.now());
                    due.into_iter().for_each(|address| self.report(address));
                }
                () = sleep(LOOK_EVERY) => {}
            }
            match self.follow().await {
                Ok(()) => {}
                Err(Untold::Stopped) => return,
                // The view was not delivered; clearing it makes the next iteration retry.
                Err(Untold::Overloaded) => self.state().view = None,
            }
            self.dial();
        }
    }

    /// Adopts the latest member list, publishes the members' states and notifies the naming loop.
    async fn follow(self: &Arc<Self>) -> Result<(), Untold> {
        let _in_order = self.following.lock().await;
        let list = self.options.members.list().load_full();
        let addresses: Vec<String> = list.iter().map(|member| member.address.clone()).collect();
        let view = {
            let mut state = self.state();
            state.members.found(&addresses);
            state.attempts.retain(|address, _| addresses.contains(address));
            state.reports.retain(|address, _| addresses.contains(address));
            let info = state.reports.iter().map(|(address, report)| (address.as_str(), &report.info));
            self.options.members.update(state.members.peers(), &info.collect());
            let view = state.members.view();
            if state.view.as_ref() == Some(&view) {
                return Ok(());
            }
            state.view = Some(view.clone());
            view
        };
        tracing::info!(others = ?view.others, "member view changed");
        if self.options.store.group().is_none() {
            // Bootstrap requires that all members know of each other.
            self.report_to_all();
        }
        self.rules.see(view).await
    }

    /// Lets the other members reject this node's identity before it votes or acknowledges entries.
    async fn introduce(&self) -> Result<(), HubError> {
        let mut contact = std::pin::pin!(self.first_contact());
        let met = timeout(MEET_MOST, &mut contact).await.is_ok();
        self.options.store.introduced().await?;
        if !met {
            contact.await;
        }
        Ok(())
    }

    /// Waits until every member has been reached or has failed once.
    async fn first_contact(&self) {
        let all_tried = async {
            loop {
                {
                    let state = self.state();
                    let tried = |address: &String| {
                        let reached =
                            state.members.peers().get(address).is_some_and(|peer| peer.id.is_some());
                        reached || state.attempts.get(address).is_some_and(|attempt| attempt.error.is_some())
                    };
                    let list = self.options.members.list().load_full();
                    let others = list.iter().filter(|member| member.address != self.options.address);
                    if others.map(|member| &member.address).all(tried) {
                        return;
                    }
                }
                sleep(Duration::from_millis(20)).await;
            }
        };
        // Members that have not responded by then are handled like any failing member.
        let _ = timeout(CONNECT_MOST + REPORT_MOST, all_tried).await;
    }

    /// Exchanges status reports with the member at `address`.
    fn report(self: &Arc<Self>, address: String) {
        let hub = self.clone();
        self.tasks.spawn("member report", |stop| async move {
            let outcome = tokio::select! {
                outcome = hub.ask(&address) => outcome,
                () = stop.cancelled() => return Ok(()),
            };
            match outcome {
                Ok((id, report)) => hub.reached(&address, id, report),
                Err(reason) => hub.failed(&address, &reason),
            }
            Ok(())
        });
    }

    async fn ask(&self, address: &str) -> Result<(NodeId, Report), String> {
        let (id, error) = {
            let state = self.state();
            let attempt = state.attempts.get(address);
            (attempt.and_then(|attempt| attempt.id), attempt.and_then(|attempt| attempt.error.clone()))
        };
        let Some(id) = id.filter(|id| self.options.links.get(*id).is_some()) else {
            return Err(error.unwrap_or_else(|| "not connected".into()));
        };
        let body = Body::new(own::REPORT, &self.own_report()).map_err(|error| error.to_string())?;
        let answer = self.options.links.call(id, body, REPORT_MOST).await;
        let answer = answer.map_err(|error| error.to_string())?;
        let report = answer.read().map_err(|_| "unexpected response")?;
        Ok((id, report))
    }

    /// Sends this node's report without waiting for a response.
    pub(super) fn report_to(&self, link: &Link) {
        // The response is not needed: the peer sends its own report.
        if let Ok(body) = Body::new(own::REPORT, &self.own_report()) {
            // If the queue is full, the next report follows soon.
            let _ = link.frames.try_send(Frame::Call { call: u64::MAX, body });
        }
    }

    /// Handles a report from a member.
    pub(super) fn reported(&self, id: NodeId, report: Report) {
        let address = {
            let state = self.state();
            let here = |(_, attempt): &(&String, &Attempt)| attempt.id == Some(id);
            let known = state.attempts.iter().find(here).map(|(address, _)| address.clone());
            if state.members.peers().contains_key(&report.address) {
                report.address.clone()
            } else {
                known.unwrap_or_default()
            }
        };
        if address.is_empty() {
            tracing::warn!(
                member = id.0,
                address = report.address,
                "received report from a node that is not in the member list"
            );
            return;
        }
        self.reached(&address, id, report);
    }

    fn reached(&self, address: &str, id: NodeId, report: Report) {
        let mut state = self.state();
        let changed = state.members.reached(address, id, report.starting);
        let new = state.reports.get(address) != Some(&report);
        state.reports.insert(address.to_owned(), report);
        state.attempts.entry(address.to_owned()).or_default().id = Some(id);
        drop(state);
        self.options.members.refreshed(address, self.clock.date());
        if changed || new {
            self.changed.notify_one();
        }
    }

    pub(super) fn failed(&self, address: &str, reason: &str) {
        let changed = self.state().members.failed(address, reason);
        if changed {
            tracing::warn!(member = address, error = reason, "member is not responding");
            self.changed.notify_one();
        }
    }
}
