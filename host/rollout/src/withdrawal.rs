//! Sends a rollback to all members, for a file that each of them rolls out by itself.

use crate::error::RolloutError;
use crate::handle::{RolloutHandle, RolloutRequest};
use crate::plugins::PluginIdentity;
use crate::rollback_target::RollbackTarget;
use muster_cluster::{Aggregated, MemberClient, RequestHandlers, RequestKind};
use muster_core::audit::AuditActor;
use muster_raft::AuditContext;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Supported since 0.7.0.
const WITHDRAW: RequestKind = RequestKind { name: "withdraw-version" };

/// A member may have to compile the previous version. The command line waits for 30 s.
const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(25);

#[derive(Clone, Serialize, Deserialize)]
struct Withdrawal {
    identity: PluginIdentity,
    target: RollbackTarget,
    actor: Option<AuditActor>,
}

impl RolloutHandle {
    /// Registers the handler for the rollbacks that other members send.
    pub fn member_requests(&self, handlers: &mut RequestHandlers) {
        handlers.register_with(WITHDRAW, self, |rollouts, withdrawal: Withdrawal| async move {
            Some(rollouts.withdraw(withdrawal).await)
        });
    }

    async fn withdraw(&self, Withdrawal { identity, target, actor }: Withdrawal) -> Result<(), String> {
        let result = self.submit_as(actor, identity, RolloutRequest::RollBack(Some(target))).await;
        result.map_err(|error| error.to_string())
    }

    /// Withdraws `target` wherever it is in use. `reports` says for each member that has reported its
    /// versions whether it uses `target`. `version` describes `target`.
    pub(crate) async fn withdraw_everywhere(
        &self,
        peers: &MemberClient,
        identity: PluginIdentity,
        target: RollbackTarget,
        version: &str,
        reports: &[(&str, bool)],
    ) -> Result<(), RolloutError> {
        let actor = AuditContext::current().map(|audit| audit.actor().clone());
        let withdrawal = Withdrawal { identity, target, actor };
        let own = async { Some(self.withdraw(withdrawal.clone()).await) };
        let Aggregated { value: responses, mut missing } =
            peers.separate(WITHDRAWAL_TIMEOUT).gather(WITHDRAW, &withdrawal, own).await;
        // An older release cannot take the request, but does not need it without the version.
        missing.retain(|one| !reports.contains(&(one.member.as_str(), false)));
        let mut remaining: Vec<_> =
            missing.iter().map(|one| (one.member.clone(), one.reason.clone())).collect();
        let mut has_changed = false;
        for response in responses {
            match response.value {
                Ok(()) => has_changed |= !reports.contains(&(response.member.as_str(), false)),
                Err(reason) => remaining.push((response.member, reason)),
            }
        }
        if remaining.is_empty() {
            return Ok(());
        }
        remaining.sort();
        let Withdrawal { identity: (_, name), target, .. } = withdrawal;
        if !has_changed && missing.is_empty() {
            return Err(RolloutError::RollbackRefused { remaining });
        }
        let outcome = if has_changed {
            format!("what was {version} is now withdrawn on some members")
        } else {
            format!("the members that responded rolled nothing back for {version}")
        };
        Err(RolloutError::RollbackUnfinished { name, digest: target.to_string(), outcome, remaining })
    }
}
