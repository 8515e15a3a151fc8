//! Exchanges notes with the other members, and publishes the differences that last.
//!
//! The rules are in [`muster_core::cluster::agreement`]. Notes are not served by any route.

use arc_swap::ArcSwap;
use futures_util::future::join_all;
use muster_base::clock::Clock;
use muster_base::tasks::Tasks;
use muster_cluster::member::{Member, MemberState};
use muster_cluster::{MemberLinks, MemberRoster, RequestHandlers, RequestKind};
use muster_config::ConfigService;
use muster_core::cluster::NodeId;
use muster_core::cluster::agreement::{
    AgreementChange, AgreementTracker, Answer, Comparison, Difference, ListedMember, MemberNotes, Sample,
};
use muster_core::cluster::owner::hash;
use muster_core::events::{Event, EventKind, Reason, Subject};
use muster_events::Events;
use muster_raft::Store;
use muster_registry::naming::NamingHandle;
use muster_rollout::RolloutHandle;
use muster_settings::CurrentSettings;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Requests a member's [`MemberNotes`].
const NOTES: RequestKind = RequestKind { name: "notes" };

const ROUND_INTERVAL: Duration = Duration::from_secs(2);
const NAMING_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout of a request to another member.
pub(super) const MEMBER_TIMEOUT: Duration = Duration::from_secs(3);

/// The sources of the notes, and the receivers of the result.
pub(crate) struct AgreementSources {
    pub(crate) roster: MemberRoster,
    /// `None` on a standalone node.
    pub(crate) links: Option<MemberLinks>,
    pub(crate) store: Store,
    pub(crate) naming: NamingHandle,
    pub(crate) rollouts: RolloutHandle,
    pub(crate) settings: CurrentSettings,
    pub(crate) configs: ConfigService,
    pub(crate) events: Events,
    pub(crate) clock: Clock,
}

/// Compares this node with the other members.
pub(crate) struct AgreementMonitor {
    sources: AgreementSources,
    tracker: Mutex<AgreementTracker>,
    latest: ArcSwap<Comparison>,
}

impl AgreementMonitor {
    pub(crate) fn new(sources: AgreementSources) -> Arc<Self> {
        Arc::new(Self { sources, tracker: Mutex::default(), latest: ArcSwap::default() })
    }

    /// Registers the handler for [`NOTES`].
    pub(crate) fn member_requests(self: &Arc<Self>, handlers: &mut RequestHandlers) {
        handlers.register_with(NOTES, self, |monitor, ()| async move { Some(monitor.own_notes().await) });
    }

    /// Starts the periodic comparison. Does nothing on a standalone node.
    pub(crate) fn start(self: &Arc<Self>, tasks: &Tasks) {
        if self.sources.links.is_none() {
            return;
        }
        let monitor = self.clone();
        tasks.spawn_until_stopped("agreement", async move {
            loop {
                monitor.compare().await;
                sleep(ROUND_INTERVAL).await;
            }
        });
    }

    /// Returns the result of the latest round.
    pub(crate) fn latest(&self) -> Arc<Comparison> {
        self.latest.load_full()
    }

    /// Runs a round now. Rounds may overlap.
    pub(super) async fn compare(&self) -> Arc<Comparison> {
        let Some(links) = &self.sources.links else { return self.latest() };
        let members = distinct_members(&self.sources.roster);
        let samples = members.into_iter().enumerate().map(|(index, member)| async move {
            let answer = self.ask(links, member.id, index == 0).await;
            Sample { member: member.address, answer }
        });
        let samples = join_all(samples).await;
        let mut tracker = self.tracker.lock();
        let (comparison, changes) = tracker.observe(self.sources.clock.now(), &samples);
        let comparison = Arc::new(comparison);
        self.latest.store(comparison.clone());
        changes.into_iter().for_each(|change| self.announce(change));
        comparison
    }

    async fn ask(&self, links: &MemberLinks, id: Option<NodeId>, is_local: bool) -> Answer {
        let Some(id) = id else { return Answer::Silent };
        let sent = self.sources.clock.system_date();
        let response = if is_local {
            Ok(self.own_notes().await)
        } else {
            links.request(id, NOTES, &(), MEMBER_TIMEOUT).await
        };
        match response {
            Ok(notes) => Answer::Notes { id, notes, sent, received: self.sources.clock.system_date() },
            Err(_) => Answer::Silent,
        }
    }

    async fn own_notes(&self) -> MemberNotes {
        let AgreementSources { roster, store, naming, rollouts, clock, .. } = &self.sources;
        let instances = naming.step(|naming, _| (naming.ephemeral_checksums(), naming.last_known_count()));
        let (ephemeral, last_known) =
            timeout(NAMING_TIMEOUT, instances).await.ok().and_then(Result::ok).unzip();
        let listed = |(index, member): (usize, Member)| ListedMember {
            id: member.id,
            is_reached: index == 0 || !matches!(member.state, MemberState::Suspicious | MemberState::Down),
            is_omitted: member.is_omitted,
            address: member.address,
        };
        let raft = store.status();
        MemberNotes {
            date: clock.system_date(),
            members: roster.members(|_| true).into_iter().enumerate().map(listed).collect(),
            voters: raft
                .members
                .iter()
                .filter(|member| member.voter)
                .map(|member| NodeId(member.id))
                .collect(),
            applied: raft.last_applied,
            ephemeral: ephemeral.flatten(),
            last_known,
            plugins: rollouts.active_digests(),
            settings: self.shared_digests(),
        }
    }

    /// Returns the digests of the settings, and that of the key that encrypts, which they only refer to.
    fn shared_digests(&self) -> BTreeMap<String, u64> {
        let mut digests = self.sources.settings.load().shared_digests();
        let keyring = self.sources.configs.index().keyring();
        let fingerprint = keyring.keys.first().map_or("", |key| key.fingerprint());
        digests.insert("the first of config.encryption.keys".to_owned(), hash(fingerprint.as_bytes()));
        digests
    }

    fn announce(&self, change: AgreementChange) {
        let (kind, member, reason) = match change {
            AgreementChange::Diverged(Difference { topic, member, detail }) => {
                tracing::warn!(%member, topic = topic.as_str(), %detail, "a member differs from the others");
                (EventKind::MemberDiverged, member, Reason::new(topic.as_str(), &detail))
            }
            AgreementChange::Converged(member, topic) => {
                tracing::info!(%member, topic = topic.as_str(), "a member agrees with the others again");
                (EventKind::MemberConverged, member, Reason::new(topic.as_str(), ""))
            }
        };
        let subject = Subject::Difference(member.into(), reason);
        self.sources.events.publish(vec![Event { at: self.sources.clock.date(), kind, subject }]);
    }
}

/// Returns the members, this node first. One that is listed under several addresses is returned once.
pub(super) fn distinct_members(roster: &MemberRoster) -> Vec<Member> {
    let mut members = roster.members(|_| true);
    let mut seen = BTreeSet::new();
    members.retain(|member| member.id.is_none_or(|id| seen.insert(id)));
    members
}
