//! Join state and the identity handshake.

use crate::error::{OpenError, ProposeError};
use crate::membership::identity::{Claim, Presence, Refusal, Replicated, Unrecognised};
use crate::store::Store;
use futures_util::future::BoxFuture;
use std::time::Duration;
use tokio::sync::watch;

const HEARD_MOST: Duration = Duration::from_secs(2);

/// This member's progress in joining its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Standing {
    /// It has neither bootstrapped nor joined a group.
    Outside,
    /// It is catching up or not yet a voter.
    Joining,
    /// It is a voter and has caught up since its start.
    Current,
    /// Peers reject its identity.
    Refused(Refusal),
}

impl Store {
    /// Returns the identity to present at the start of a connection.
    ///
    /// # Errors
    /// Returns [`Unrecognised::Storage`] if the announcement cannot be persisted.
    pub fn claim(&self) -> BoxFuture<'_, Result<Claim, Unrecognised>> {
        Box::pin(async move {
            let last_log = self.0.engine.load().metrics.borrow().last_log_index;
            let claim = self.0.parts.identity.claim(self.group(), last_log).await;
            claim.map_err(|error| Unrecognised::Storage(error.to_string()))
        })
    }

    /// Verifies a peer's identity. Call before accepting its data, and hold the result while connected.
    ///
    /// # Errors
    /// Returns [`Unrecognised`]. Send a rejection to the peer, which passes it to [`Store::refused`].
    pub fn recognise<'a>(&'a self, claim: &'a Claim) -> BoxFuture<'a, Result<Presence, Unrecognised>> {
        Box::pin(async move {
            if self.ensure_intact().is_err() {
                // The claim cannot be recorded, and this node takes no part in Raft. The link still carries
                // its status and ephemeral instances. Accepting the link withdraws an earlier refusal, so the
                // state in memory still applies.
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

    /// Call before closing peer connections, so that a waiting copy is not accepted in place of its original.
    pub fn disconnects(&self) {
        self.0.parts.identity.stops();
    }

    /// Records a rejection by member `by`. This member does not participate until `by` has
    /// [accepted](Store::accepted) it.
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

    /// Starts participating, after peers have had the chance to reject this member. A sole voter leads on
    /// return. Not needed when bootstrapping.
    ///
    /// # Errors
    /// Returns [`OpenError`] if a sole voter cannot become leader.
    pub fn introduced(&self) -> BoxFuture<'_, Result<(), OpenError>> {
        Box::pin(async move {
            self.0.parts.conduct.is_introduced();
            if self.0.parts.conduct.takes_part() { self.take_office().await } else { Ok(()) }
        })
    }

    /// Subscribes to the join state.
    pub fn standing(&self) -> watch::Receiver<Standing> {
        self.0.standing.subscribe()
    }

    /// Checks, from local knowledge, that a durable write would find a leader and disk space.
    ///
    /// # Errors
    /// Returns the error that [`Store::propose`] would.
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

    /// Returns whether the state is final. A member that has caught up stays so, even if it lags later.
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
