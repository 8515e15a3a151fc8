//! How far a member is with taking part, and how members get to know each other.

use crate::error::{OpenError, ProposeError};
use crate::membership::identity::{Claim, Presence, Refusal, Replicated, Unrecognised};
use crate::store::Store;
use futures_util::future::BoxFuture;
use std::time::Duration;
use tokio::sync::watch;

/// How long a leader that nobody hears of still counts as one.
const HEARD_MOST: Duration = Duration::from_secs(2);

/// How far this member is with taking part in its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It belongs to no group: none was founded yet, or nobody has let it in.
    Outside,
    /// It belongs to one, and does not have yet what the group had committed when it came, or does not vote.
    Joining,
    /// It votes, and had everything once since it was started.
    Current,
    /// The others do not take it for whom it claims to be; see [`Refusal`].
    Refused(Refusal),
}

impl Store {
    /// Who this member is, to be told to each other one at the beginning of a connection.
    ///
    /// # Errors
    /// [`Unrecognised::Storage`] where it could not be written down that somebody may know of it.
    pub fn claim(&self) -> BoxFuture<'_, Result<Claim, Unrecognised>> {
        Box::pin(async move {
            let last_log = self.0.engine.load().metrics.borrow().last_log_index;
            let claim = self.0.parts.identity.claim(self.group(), last_log).await;
            claim.map_err(|error| Unrecognised::Storage(error.to_string()))
        })
    }

    /// Whether the other end of a new connection is the member that it claims to be. To be asked before anything is
    /// taken from it; the answer has to be held for as long as the connection lasts.
    ///
    /// # Errors
    /// [`Unrecognised`]. A refusal has to be told to the other end, which hands it to [`Store::refused`].
    pub fn recognise<'a>(&'a self, claim: &'a Claim) -> BoxFuture<'a, Result<Presence, Unrecognised>> {
        Box::pin(async move {
            if self.ensure_intact().is_err() {
                // It cannot note the claim, and takes no part in Raft. The link still carries its status and ephemeral instances.
                // Accepting the link withdraws an earlier refusal, so what is known in memory still counts.
                let refusal = self.0.parts.identity.known_refusal(claim);
                return refusal
                    .map_or(Ok(Presence::default()), |refusal| Err(Unrecognised::Refused(refusal)));
            }
            let (members, replicated) = {
                let engine = self.0.engine.load();
                let metrics = engine.metrics.borrow();
                let members: Vec<u64> =
                    metrics.membership_config.membership().nodes().map(|(id, _)| *id).collect();
                let matched = metrics.replication.as_ref().and_then(|all| all.get(&claim.node)?.as_ref());
                let matched = matched.map(|matched| matched.index);
                let committed = matched.min(metrics.last_applied.map(|id| id.index));
                (members, Replicated { matched, committed })
            };
            let ping = |within| self.0.parts.network.ping(claim.node, within);
            self.0.parts.identity.recognise(claim, &members, replicated, ping).await
        })
    }

    /// To be called before this node ends its connections to the others. Whoever waits to take the place of one of them
    /// is not taken in for that.
    pub fn disconnects(&self) {
        self.0.parts.identity.stops();
    }

    /// Member `by` refuses this one, which takes part in nothing until that member has [accepted](Store::accepted) it.
    pub fn refused(&self, by: u64, refusal: Refusal) {
        self.0.standing.send_modify(|standing| {
            self.0.parts.conduct.refuse(by, refusal.clone());
            *standing = Standing::Refused(refusal);
        });
    }

    /// Member `by` has accepted a connection of this one, which withdraws an earlier refusal of that member.
    pub fn accepted(&self, by: u64) {
        self.0.standing.send_if_modified(|standing| {
            let conduct = &self.0.parts.conduct;
            let was_refused = conduct.withdraw_refusal(by);
            if was_refused {
                *standing = conduct.refusal().map_or(Standing::Joining, Standing::Refused);
            }
            was_refused
        });
    }

    /// The other members have been asked who they are, and have had the chance to refuse this one: it takes part from
    /// now on. A node that votes alone leads when this answers. One that bootstraps a group need not be introduced.
    ///
    /// # Errors
    /// [`OpenError`] where a node that votes alone cannot lead.
    pub fn introduced(&self) -> BoxFuture<'_, Result<(), OpenError>> {
        Box::pin(async move {
            self.0.parts.conduct.is_introduced();
            if self.0.parts.conduct.takes_part() { self.take_office().await } else { Ok(()) }
        })
    }

    /// How far this member is with taking part, now and whenever that changes.
    pub fn standing(&self) -> watch::Receiver<Standing> {
        self.0.standing.subscribe()
    }

    /// Whether a durable write would find a leader and room, as far as is known here; and why not.
    ///
    /// # Errors
    /// What [`Store::propose`] would answer.
    pub fn is_writable(&self) -> Result<(), ProposeError> {
        self.ensure_intact()?;
        let conduct = &self.0.parts.conduct;
        if let Some(refusal) = conduct.refusal() {
            return Err(ProposeError::Refused { reason: refusal.to_string() });
        }
        let status = self.status();
        match status.leader {
            Some(leader) if leader.id == status.node_id => self.can_grow(),
            Some(_) if conduct.silence() < HEARD_MOST => Ok(()),
            Some(_) | None => Err(ProposeError::NoLeader),
        }
    }

    /// Once it was current it stays so: what it misses later is what any member may lag behind. Returns whether no
    /// change is expected.
    pub(crate) async fn look_at_standing(&self) -> bool {
        let known = self.0.standing.borrow().clone();
        if matches!(known, Standing::Current | Standing::Refused(_)) {
            return true;
        }
        let status = self.status();
        let votes = status.members.iter().any(|member| member.id == status.node_id && member.voter);
        let found = if self.group().is_none() {
            Standing::Outside
        } else if votes && self.0.fault.load().is_none() && self.read_barrier().await.is_ok() {
            self.0.parts.conduct.set_loaded();
            Standing::Current
        } else {
            Standing::Joining
        };
        self.0.standing.send_if_modified(|known| {
            let changes = *known != found && !matches!(known, Standing::Refused(_));
            if changes {
                *known = found;
            }
            changes
        });
        false
    }
}
