//! Maintains a connection to every member, exchanges status reports, and notifies the naming loop of
//! membership changes.

use super::attempts::{DialError, DialState};
use super::frame::{MemberFrame, StatusReport, own};
use super::links::{MemberLink, MemberLinks};
use super::list;
use super::replication::{DeliveryError, ReplicationHandler};
use super::request_handlers::{CallBody, RequestHandlers};
use super::secure::{PeerHello, Psk};
use super::service_record::ServiceRecordFile;
use muster_base::clock::Clock;
use muster_base::tasks::Tasks;
use muster_core::cluster::sole_voter::{ServiceRecord, SoleVoter};
use muster_core::cluster::{MemberList, MemberView, NodeId, ReportFailure};
use muster_raft::{JoinState, Store};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

/// Timeout for connecting, including the handshake.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for a status report. Source: Nacos's default request timeout.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between checks of the member list.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Maximum wait for unresponsive members before this node takes part in the Raft group.
const FIRST_CONTACT_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum wait at startup for the group's durable data. The node then serves without it.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Error returned when a node fails to join the cluster.
#[derive(Debug, thiserror::Error)]
pub enum HubError {
    /// The node is shutting down.
    #[error(transparent)]
    Replication(#[from] DeliveryError),
    /// The node is the only voter, and its store does not allow it to become leader.
    #[error(transparent)]
    Store(#[from] muster_raft::OpenError),
    /// It is not known whether the node has yielded.
    #[error("cannot read {path}: {error}. Repair the file, or delete it while the other members run")]
    ServiceRecord {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: std::io::Error,
    },
}

/// Options for a [`ClusterHub`].
#[derive(Debug)]
pub struct HubOptions {
    /// Id of this node.
    pub id: NodeId,
    /// This node's `ip:port` in the member list.
    pub address: String,
    /// Pre-shared keys for sessions.
    pub psk: Psk,
    /// Connections to the other members.
    pub links: MemberLinks,
    /// The published member list.
    pub members: list::MemberList,
    /// The durable store.
    pub store: Store,
    /// Number of members needed to bootstrap the Raft group. `None` means all listed members, and at least
    /// two.
    pub bootstrap_expect: Option<usize>,
    /// The file in which a sole voter remembers its decision.
    pub service_record: ServiceRecordFile,
    /// Handlers for other requests from members.
    pub handlers: RequestHandlers,
}

/// Manages this node's connections to the other members.
pub struct ClusterHub {
    options: HubOptions,
    incarnation: u64,
    replication: Arc<dyn ReplicationHandler>,
    clock: Clock,
    tasks: Tasks,
    state: Mutex<HubState>,
    changed: Notify,
    ready: AtomicBool,
    /// Held from reading the members until the naming loop is notified. Otherwise an older view could be
    /// delivered last, and the loop would miss a member that needs a full sync.
    sync_lock: tokio::sync::Mutex<()>,
}

pub(super) struct HubState {
    pub(super) members: MemberList,
    pub(super) attempts: BTreeMap<String, DialState>,
    pub(super) dialing: HashSet<String>,
    /// The latest report of each member.
    pub(super) reports: BTreeMap<String, StatusReport>,
    pub(super) sole_voter: SoleVoter,
    /// The view last delivered to the naming loop.
    view: Option<MemberView>,
}

impl std::fmt::Debug for ClusterHub {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClusterHub").field("id", &self.options.id).finish_non_exhaustive()
    }
}

impl ClusterHub {
    /// Creates the hub. It is idle until [`ClusterHub::start`].
    pub fn new(
        options: HubOptions,
        replication: Arc<dyn ReplicationHandler>,
        clock: Clock,
        tasks: Tasks,
    ) -> Arc<Self> {
        let incarnation = rand::random();
        let state = HubState {
            members: MemberList::new(options.id, &options.address),
            attempts: BTreeMap::new(),
            dialing: HashSet::new(),
            reports: BTreeMap::new(),
            sole_voter: SoleVoter::new(options.address.clone(), incarnation, ServiceRecord::default()),
            view: None,
        };
        Arc::new(Self {
            incarnation,
            options,
            replication,
            clock,
            tasks,
            state: Mutex::new(state),
            changed: Notify::new(),
            ready: AtomicBool::new(false),
            sync_lock: tokio::sync::Mutex::new(()),
        })
    }

    /// Accepts and opens connections, and loads the other members' data. Returns when this node may serve.
    ///
    /// # Errors
    /// See [`HubError`].
    pub async fn start(self: &Arc<Self>, listener: TcpListener) -> Result<(), HubError> {
        // The group task may run first, and must not bootstrap as if this node were the only member.
        let group = self.group_members();
        self.merge_members(&mut self.state(), &group);
        let service_record = self.load_service_record()?;
        self.spawn("member listener", |hub| async move { hub.accept(listener).await });
        self.spawn("members", |hub| async move { hub.maintain_members().await });
        self.spawn("raft group", |hub| async move { hub.maintain_group().await });
        self.verify_identity().await?;
        self.settle_sole_voter(service_record).await;
        self.sync_members().await?;
        self.replication.load().await?;
        // No deadline: the load ends by itself once it makes no progress.
        self.options.links.until_loaded().await;
        Ok(())
    }

    /// Runs `work` as a task until it ends or the node stops.
    pub(super) fn spawn<F>(self: &Arc<Self>, name: &'static str, work: impl FnOnce(Arc<Self>) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let work = work(self.clone());
        self.tasks.spawn(name, |stop| async move {
            stop.run_until_cancelled(work).await;
            Ok(())
        });
    }

    /// Waits until the durable data has caught up with the group. Gives up if no group is reachable; the node
    /// then serves what does not need one.
    pub async fn wait_until_current(&self) {
        let mut join_state = self.options.store.join_state();
        let started = Instant::now();
        while started.elapsed() < JOIN_TIMEOUT && self.can_join() {
            let is_final =
                |join_state: &JoinState| matches!(join_state, JoinState::CaughtUp | JoinState::Refused(_));
            if timeout(POLL_INTERVAL, join_state.wait_for(is_final)).await.is_ok() {
                return;
            }
        }
        tracing::warn!("serving without the group's durable data; check readiness and `muster raft status`");
    }

    /// Returns whether a quorum is connected, or a member that can admit this node.
    fn can_join(&self) -> bool {
        let linked = self.options.links.connected();
        if self.options.store.group().is_none() {
            let state = self.state();
            let report_pending = state.reports.len() < linked.len();
            return report_pending || state.reports.values().any(|report| report.group.is_some());
        }
        let status = self.options.store.status();
        let voters: Vec<u64> = status.members.iter().filter(|item| item.voter).map(|item| item.id).collect();
        let connected_voters =
            voters.iter().filter(|id| **id == status.node_id || linked.contains(id)).count();
        connected_voters * 2 > voters.len()
    }

    /// Marks this node as serving and notifies the other members.
    pub fn ready(self: &Arc<Self>) {
        self.ready.store(true, Ordering::Release);
        let now = self.clock.now();
        self.state().members.start_reports(now);
        self.report_to_all();
        self.changed.notify_one();
    }

    fn report_to_all(self: &Arc<Self>) {
        let addresses: Vec<String> = self.state().members.peers().keys().cloned().collect();
        addresses.into_iter().for_each(|address| self.report(address));
    }

    /// Includes nodes that list this one without being listed by it.
    fn report_to_connected(&self) {
        let links = self.links().connected().into_iter().filter_map(|id| self.links().get(NodeId(id)));
        links.for_each(|link| self.send_report(&link));
    }

    pub(super) fn links(&self) -> &MemberLinks {
        &self.options.links
    }

    pub(super) fn replication(&self) -> &dyn ReplicationHandler {
        &*self.replication
    }

    pub(super) fn store(&self) -> &Store {
        &self.options.store
    }

    pub(super) fn clock(&self) -> &Clock {
        &self.clock
    }

    pub(super) fn tasks(&self) -> &Tasks {
        &self.tasks
    }

    pub(super) fn options(&self) -> &HubOptions {
        &self.options
    }

    pub(super) fn state(&self) -> MutexGuard<'_, HubState> {
        self.state.lock()
    }

    /// Returns the incarnation, a random number that changes at every start.
    pub(super) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    pub(super) async fn hello(&self) -> Result<PeerHello, String> {
        let claim = self.store().claim().await.map_err(|error| error.to_string())?;
        let (quorum_history, sole_voter) = self.own_quorum_history().await;
        let awaits_members = self.awaits_members().await;
        Ok(PeerHello {
            id: self.options.id.0,
            incarnation: self.incarnation,
            address: self.options.address.clone(),
            claim: Some(claim),
            quorum_history,
            is_founder: self.store().is_founder(),
            sole_voter,
            awaits_members,
            is_unlisted_dial: false,
            is_address_check: false,
            former_groups: self.store().former_groups(),
            is_given_up: self.store().given_up_by().is_some(),
        })
    }

    pub(super) fn own_report(&self) -> StatusReport {
        let list = self.options.members.list().load_full();
        let info = list.first().map(|member| member.extend_info.clone()).unwrap_or_default();
        let withdrawn = self.store().fitness().is_withdrawn;
        StatusReport {
            address: self.options.address.clone(),
            starting: withdrawn || !self.ready.load(Ordering::Acquire),
            withdrawn,
            group: self.options.store.group(),
            former_groups: self.store().former_groups(),
            reached_members: self.reached_members(),
            applied: self.options.store.status().last_applied,
            info,
        }
    }

    /// Returns this node and the members it has reached.
    pub(super) fn reached_members(&self) -> BTreeSet<NodeId> {
        let others = self.state().members.view().others.into_keys();
        others.chain([self.options.id]).collect()
    }

    // Membership.

    /// Tracks the member list and sends due reports until shutdown.
    async fn maintain_members(self: &Arc<Self>) {
        let mut announced = (false, self.store().group());
        loop {
            let current = (self.store().fitness().is_withdrawn, self.store().group());
            if std::mem::replace(&mut announced, current) != current {
                self.report_to_connected();
            }
            let due = self.state().members.next_deadline();
            tokio::select! {
                () = self.changed.notified() => {}
                () = self.options.links.changed() => {}
                () = self.clock.sleep_until(due) => {
                    let due = self.state().members.tick(self.clock.now());
                    due.into_iter().for_each(|address| self.report(address));
                }
                () = sleep(POLL_INTERVAL) => {}
            }
            match self.sync_members().await {
                Ok(()) => {}
                Err(DeliveryError::Stopped) => return,
                // The view was not delivered; clearing it makes the next iteration retry.
                Err(DeliveryError::Overloaded) => self.state().view = None,
            }
            self.dial();
        }
    }

    /// Adopts the latest member list, publishes the members' states and notifies the naming loop.
    async fn sync_members(self: &Arc<Self>) -> Result<(), DeliveryError> {
        let _in_order = self.sync_lock.lock().await;
        let group = self.group_members();
        let assigned = self.merge_members(&mut self.state(), &group);
        assigned.into_iter().for_each(|address| self.report(address));
        let view = {
            let mut state = self.state();
            self.publish_connect_failures(&state);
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
        self.replication.update_view(view).await
    }

    fn publish_connect_failures(&self, state: &HubState) {
        let failures = state.attempts.iter().filter_map(|(address, attempt)| {
            let failure = attempt.connect_failure().filter(|_| self.link_of(attempt).is_none())?.clone();
            // Another cluster may have got a lost member's address. That must not make this node withdraw.
            let is_stranger = failure.rejecting_peer().is_some() && !self.options.members.is_listed(address);
            (!is_stranger).then(|| (address.clone(), failure))
        });
        self.links().set_connect_failures(failures.collect());
    }

    /// Returns the connection to the member that was found at an address.
    pub(super) fn link_of(&self, attempt: &DialState) -> Option<MemberLink> {
        self.links().get(attempt.id?)
    }

    /// Lets the other members reject this node's identity before it votes or acknowledges entries.
    async fn verify_identity(&self) -> Result<(), HubError> {
        let mut contact = std::pin::pin!(self.await_first_contact());
        let contacted = timeout(FIRST_CONTACT_TIMEOUT, &mut contact).await.is_ok();
        self.options.store.finish_introduction().await?;
        if !contacted {
            contact.await;
        }
        Ok(())
    }

    /// Waits until every member has been reached or has failed once.
    async fn await_first_contact(&self) {
        let all_tried = async {
            while !self.has_tried_all_members() {
                sleep(Duration::from_millis(20)).await;
            }
        };
        // Members that have not responded by then are handled like any failing member.
        let _ = timeout(CONNECT_TIMEOUT + REPORT_TIMEOUT, all_tried).await;
    }

    fn has_tried_all_members(&self) -> bool {
        let group = self.group_members();
        let state = self.state();
        let peers = state.members.peers();
        let reached = state.members.view().others;
        let is_tried = |address: &String| {
            *address == self.options.address
                || peers.get(address).is_some_and(|peer| peer.id.is_some())
                || state.attempts.get(address).is_some_and(|attempt| attempt.error.is_some())
        };
        let unreached = group.iter().filter(|member| !reached.contains_key(&member.id));
        peers.keys().chain(unreached.map(|member| &member.recorded)).all(is_tried)
    }

    /// Exchanges status reports with the member at `address`.
    pub(super) fn report(self: &Arc<Self>, address: String) {
        self.spawn("member report", |hub| async move {
            match hub.request_report(&address).await {
                Ok((id, report)) => hub.mark_reached(&address, id, report),
                Err(error) => hub.mark_failed(&address, &error),
            }
        });
    }

    async fn request_report(&self, address: &str) -> Result<(NodeId, StatusReport), DialError> {
        let (id, error) = {
            let state = self.state();
            let attempt = state.attempts.get(address);
            (attempt.and_then(|attempt| attempt.id), attempt.and_then(|attempt| attempt.error.clone()))
        };
        let Some(id) = id.filter(|id| self.options.links.get(*id).is_some()) else {
            return Err(error.unwrap_or_else(|| DialError::other("not connected")));
        };
        let body = CallBody::new(own::REPORT, &self.own_report()).map_err(DialError::other)?;
        let response = self.options.links.call(id, body, REPORT_TIMEOUT).await;
        let response = response.map_err(DialError::other)?;
        let report = response.read().map_err(|_| DialError::other("unexpected response"))?;
        Ok((id, report))
    }

    /// Sends this node's report without waiting for a response.
    pub(super) fn send_report(&self, link: &MemberLink) {
        // The response is not needed: the peer sends its own report.
        if let Ok(body) = CallBody::new(own::REPORT, &self.own_report())
            && link.queue.try_send_control(MemberFrame::Call { call: u64::MAX, body, trace: None }).is_err()
        {
            self.links().remove(link);
        }
    }

    /// Handles a report from a member.
    pub(super) fn on_report(&self, id: NodeId, report: StatusReport) {
        let address = {
            let mut state = self.state();
            if self.claim_entry(&mut state, &report.address, id) {
                Some(report.address.clone())
            } else {
                let has_id =
                    |address: &&String| state.attempts.get(*address).is_some_and(|one| one.id == Some(id));
                state.members.peers().keys().find(has_id).cloned()
            }
        };
        match address {
            Some(address) => self.mark_reached(&address, id, report),
            // The next merge gives it an entry.
            None if self.is_in_group(id) => self.changed.notify_one(),
            None => tracing::warn!(
                member = id.0,
                address = report.address,
                "received report from a node that is not in the member list"
            ),
        }
    }

    fn mark_reached(&self, address: &str, id: NodeId, report: StatusReport) {
        let mut state = self.state();
        if state.attempts.get(address).is_none_or(|attempt| attempt.id != Some(id)) {
            // The address has led elsewhere since the report was requested.
            return;
        }
        let changed = state.members.record_success(address, id, report.starting && !report.withdrawn);
        state.members.set_withdrawn(address, report.withdrawn);
        let is_new_report = state.reports.get(address) != Some(&report);
        state.reports.insert(address.to_owned(), report);
        drop(state);
        self.options.members.record_report(address, self.clock.date());
        if changed || is_new_report {
            self.changed.notify_one();
        }
    }

    pub(super) fn mark_failed(&self, address: &str, error: &DialError) {
        let failure = match error {
            DialError::Refused(_) => ReportFailure::Refused,
            DialError::Misconfigured(_) | DialError::Other(_) => ReportFailure::Other,
        };
        let changed = self.state().members.record_failure(address, failure);
        if changed {
            tracing::warn!(member = address, error = error.to_string(), "member is not responding");
            self.changed.notify_one();
        }
    }
}
