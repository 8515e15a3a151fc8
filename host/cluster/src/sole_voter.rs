//! Feeds the decision of [`muster_core::cluster::sole_voter`] from handshakes, and applies its outcome.
//!
//! The hub decides before the listeners open, and stores the outcome, which is an input of the member's
//! fitness. A larger group never yields, so a sole voter connects to no new node until all listed nodes have
//! answered, and none of them has data.

use super::attempts::{ConnectFailure, DialError};
use super::hub::{ClusterHub, HubError};
use super::secure::PeerHello;
use muster_core::Millis;
use muster_core::cluster::NodeId;
use muster_core::cluster::fitness::QuorumHistory;
use muster_core::cluster::sole_voter::{Contact, Contender, Outcome, ServiceRecord, SoleVoter, Surroundings};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Interval between decisions.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The state of the task that decides.
struct DecisionLoop {
    started_at: Millis,
    saved: ServiceRecord,
    has_failed_to_save: bool,
}

impl ClusterHub {
    /// Loads and returns the record of earlier runs. Call before the first handshake.
    pub(super) fn load_service_record(&self) -> Result<ServiceRecord, HubError> {
        let file = &self.options().service_record;
        let record = file.read(self.store().group());
        let record = record.map_err(|error| HubError::ServiceRecord { path: file.0.clone(), error })?;
        let address = self.options().address.clone();
        self.state().sole_voter = SoleVoter::new(address, self.incarnation(), record.clone());
        Ok(record)
    }

    /// Waits until this node serves or has yielded, and keeps deciding in a task.
    pub(super) async fn settle_sole_voter(self: &Arc<Self>, saved: ServiceRecord) {
        let mut task = DecisionLoop { started_at: self.clock().now(), saved, has_failed_to_save: false };
        while self.update_sole_voter(&mut task).await == Outcome::Undecided {
            sleep(POLL_INTERVAL).await;
        }
        self.spawn("sole voter", |hub| async move {
            loop {
                sleep(POLL_INTERVAL).await;
                hub.update_sole_voter(&mut task).await;
            }
        });
    }

    async fn update_sole_voter(&self, task: &mut DecisionLoop) -> Outcome {
        if self.is_sole_voter() {
            let seen = self.surroundings(task.started_at);
            self.state().sole_voter.decide(&seen);
        } else {
            self.state().sole_voter.defer_to_group();
        }
        let decided = self.state().sole_voter.clone();
        if *decided.record() != task.saved {
            self.save_service_record(task, decided.record()).await;
        }
        let links = self.links();
        links.set_yielded_to(decided.yielded_to().map(str::to_owned));
        if decided.outcome() == Outcome::Yielded {
            let open = links.connected().into_iter().filter_map(|id| links.get(NodeId(id)));
            open.for_each(|link| links.remove(&link));
        }
        decided.outcome()
    }

    async fn save_service_record(&self, task: &mut DecisionLoop, record: &ServiceRecord) {
        let file = &self.options().service_record;
        let written = file.write(self.store().group(), record.clone()).await;
        match &written {
            Ok(()) => task.saved = record.clone(),
            Err(_) if task.has_failed_to_save => {}
            Err(error) => tracing::error!(
                %error,
                path = %file.0.display(),
                "failed to record whether this node serves or has yielded; retrying"
            ),
        }
        task.has_failed_to_save = written.is_err();
    }

    pub(super) fn is_sole_voter(&self) -> bool {
        let status = self.store().status();
        status.members.iter().filter(|member| member.voter).map(|member| member.id).eq([status.node_id])
    }

    fn surroundings(&self, started_at: Millis) -> Surroundings {
        let state = self.state();
        let listed = state.members.peers().keys().filter(|address| self.options().members.is_listed(address));
        let contacts = listed.map(|address| {
            // The address of a connected member is not dialled, so its contact may be outdated.
            let attempt = state.attempts.get(address).filter(|attempt| self.link_of(attempt).is_none());
            (address.clone(), attempt.map(|attempt| attempt.contact.clone()).unwrap_or_default())
        });
        Surroundings {
            is_founder: self.store().is_founder(),
            contacts: contacts.collect(),
            elapsed: self.clock().now().since(started_at),
            date: self.clock().date(),
        }
    }

    async fn refresh_has_data(&self) {
        let had_data = self.state().sole_voter.has_data();
        // Data that cannot be read is not absent.
        if !had_data && self.store().has_user_data().await.unwrap_or(true) {
            self.state().sole_voter.set_has_data();
        }
    }

    /// Returns whether this node is a sole voter that [awaits](SoleVoter::awaits) a listed node.
    pub(super) async fn awaits_members(&self) -> bool {
        if !self.is_sole_voter() {
            return false;
        }
        self.refresh_has_data().await;
        let is_founder = self.store().is_founder();
        let is_chosen = self.options().bootstrap_expect == Some(1);
        let state = self.state();
        let mut listed =
            state.members.peers().keys().filter(|address| self.options().members.is_listed(address));
        listed.any(|address| match state.attempts.get(address) {
            Some(attempt) if self.link_of(attempt).is_some() => false,
            Some(attempt) => state.sole_voter.awaits(&attempt.contact, is_founder, is_chosen),
            None => state.sole_voter.awaits(&Contact::Unknown, is_founder, is_chosen),
        })
    }

    /// Returns this node's quorum history for a handshake, and its description if it is a sole voter.
    pub(super) async fn own_quorum_history(&self) -> (QuorumHistory, Option<Contender>) {
        let store = self.store();
        if !self.is_sole_voter() {
            return (store.fitness().quorum_history(), None);
        }
        self.refresh_has_data().await;
        let own = self.state().sole_voter.clone();
        let fitness = store.fitness();
        let mut contender = own.contender();
        if fitness.is_current() {
            // The winner must wait until the front ends have followed the decision.
            contender.outcome = Outcome::Serving;
        }
        let gives_way = own.yields_to_any_member(store.is_founder());
        (if gives_way { QuorumHistory::Unproven } else { fitness.quorum_history() }, Some(contender))
    }

    /// Records the node that has answered at `address`, or with `None` that the handshake has failed.
    pub(super) fn record_contact(&self, address: &str, hello: Option<&PeerHello>) {
        let contact = match hello.filter(|hello| hello.incarnation != self.incarnation()) {
            Some(hello) if hello.group().is_none() => Contact::Groupless,
            Some(hello) if self.is_of_former_group(hello) => Contact::Unknown,
            Some(hello) if self.is_foreign(hello.group()) || hello.id == self.options().id.0 => {
                hello.sole_voter.clone().map_or(Contact::Member(hello.quorum_history), Contact::SoleVoter)
            }
            Some(_) | None => Contact::Unknown,
        };
        self.state().attempts.entry(address.to_owned()).or_default().contact = contact;
    }

    /// Keeps a sole voter that may not win from claiming its id at a new node. The winner may have the
    /// same id, and the new node would then refuse the winner as a copy.
    pub(super) async fn ensure_sole_voter_serves(&self, hello: &PeerHello) -> Result<(), DialError> {
        let own = self.is_sole_voter().then(|| self.state().sole_voter.outcome());
        let outcomes = [own, hello.sole_voter.as_ref().map(|other| other.outcome)];
        if outcomes.contains(&Some(Outcome::Yielded)) {
            return Err(ConnectFailure::Yielded.into());
        }
        // Members of its own group must get the chance to refuse an outdated node before it serves.
        let has_new_node = hello.group().is_none() || self.store().group().is_none();
        if has_new_node && outcomes.contains(&Some(Outcome::Undecided)) {
            return Err(DialError::other("the only voter is still starting"));
        }
        if has_new_node && (hello.awaits_members || self.awaits_members().await) {
            return Err(ConnectFailure::AwaitsMembers.into());
        }
        Ok(())
    }
}
