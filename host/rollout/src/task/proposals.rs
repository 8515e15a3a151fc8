//! Commits this node's changes of a plugin's row.

use super::RolloutTask;
use super::recording::RequestEntry;
use crate::RolloutError;
use crate::handle::ReplySender;
use crate::plugins::PluginIdentity;
use crate::registry::RolloutRegistry;
use muster_core::Millis;
use muster_core::access::audit::AuditActor;
use muster_core::persist::Command;
use muster_core::rollout::{PluginOp, RowProposal, VersionOp};
use muster_raft::{AuditContext, ProposeError, Store};

/// The actor recorded in the audit log for automatic rollout steps.
const SYSTEM_ACTOR: &str = "plugin rollout";
/// Delay after an automatic proposal has failed.
const RETRY_DELAY: Millis = Millis(500);
/// Time for which the leader waits before an activation, because a member may be reconnecting.
const ACTIVATION_DELAY: Millis = Millis(100);

pub(super) struct Proposal {
    pub(super) identity: PluginIdentity,
    pub(super) change: RowProposal,
    /// The operator waiting for the result, if any, and what the history records on success.
    pub(super) reply: Option<(ReplySender, Option<RequestEntry>)>,
}

/// A proposal and its result.
pub(super) struct FinishedProposal(Proposal, Result<(), ProposeError>);

impl Proposal {
    /// Submits the proposal. `date` is the current time, for the audit log. Operator requests are audited by
    /// the API layer.
    pub(super) async fn run(
        self,
        store: &Store,
        registry: &dyn RolloutRegistry,
        date: Millis,
    ) -> FinishedProposal {
        let is_decision =
            !matches!(self.change, RowProposal::Rollout(PluginOp::Ready { .. }) | RowProposal::Share(_));
        let write = self.write(store);
        let result = if self.reply.is_none() && is_decision {
            let actor = AuditActor { name: Some(SYSTEM_ACTOR.into()), from: "".into() };
            AuditContext::new(actor, date).scope(write).await
        } else {
            write.await
        };
        // Wait until the change is visible in the desired state. Fails only during shutdown.
        registry.sync().await;
        FinishedProposal(self, result)
    }

    async fn write(&self, store: &Store) -> Result<(), ProposeError> {
        let (kind, name) = self.identity.clone();
        let command = match self.change.clone() {
            RowProposal::Rollout(op) => Command::Plugin { kind, name, op },
            RowProposal::Version(op) => Command::PluginVersions { kind, name, op: Box::new(op) },
            RowProposal::Share(version) => Command::SharePlugin { kind, name, version: Box::new(version) },
            RowProposal::Guarded(op) => Command::GuardedPlugin { kind, name, op: Box::new(op) },
        };
        store.execute::<()>(command).await
    }
}

impl RolloutTask {
    /// Queues the automatic proposal of a plugin, if it is due.
    pub(super) fn propose(&mut self, identity: &PluginIdentity, change: Option<RowProposal>) {
        let now = self.context.clock.now();
        let plugin = self.plugin(identity);
        let is_activation = matches!(change, Some(RowProposal::Rollout(PluginOp::Activate { .. })));
        if !std::mem::replace(&mut plugin.unanimous, is_activation) && is_activation {
            plugin.next_proposal = now + ACTIVATION_DELAY;
        }
        if let Some(change) = change.filter(|_| !plugin.is_proposing && now >= plugin.next_proposal) {
            plugin.is_proposing = true;
            self.proposals.push(Proposal { identity: identity.clone(), change, reply: None });
        }
    }

    pub(super) async fn finish_proposal(&mut self, FinishedProposal(proposal, result): FinishedProposal) {
        let Proposal { identity, change, reply } = proposal;
        let (reply, entry) = reply.unzip();
        self.record_request(&identity, entry.flatten().filter(|_| result.is_ok()));
        self.plugin(&identity).is_proposing &= reply.is_some();
        match (&result, change) {
            (Ok(()), RowProposal::Version(VersionOp::Inherit(_))) => {
                self.store.entry(&identity).inherited = None;
                self.save().await;
            }
            (Ok(()), _) => {}
            // An automatic one is proposed again if it still applies.
            (Err(error), _) => {
                tracing::debug!(plugin = identity.1, %error, "rollout proposal failed");
                self.plugin(&identity).next_proposal = self.context.clock.now() + RETRY_DELAY;
            }
        }
        self.reconcile(&identity).await;
        if let Some(reply) = reply {
            self.publish();
            // The caller may have gone.
            let _ = reply.send(result.map_err(RolloutError::from));
        }
    }
}
