//! Why instances are unhealthy.

use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::model::instance::Instance;
use crate::naming::registry::Publication;
use crate::naming::{NamingView, ProbeState, TargetId};
use crate::verdicts::plugin::Outcome;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The reason why an instance is unhealthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum CauseKind {
    /// Its health check fails.
    Check,
    /// It passes its check, but flap damping holds it.
    Damping,
    /// It has not passed enough checks yet.
    Pending,
    /// Its heartbeats stopped.
    Heartbeat,
    /// Its client registered it as unhealthy.
    Client,
    /// It is not checked, and was set to unhealthy.
    Manual,
}

/// Why an instance is unhealthy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct InstanceCause {
    /// The kind of cause.
    pub kind: CauseKind,
    /// Time of the first failed check in a row, or of the last heartbeat.
    #[schemars(with = "Option<u64>")]
    pub since: Option<Millis>,
    /// The checker type, if the cause is a check.
    pub checker: Option<String>,
    /// The code of the last verdict.
    pub code: Option<String>,
    /// The message of the last verdict.
    pub message: Option<String>,
}

impl InstanceCause {
    const fn without_check(kind: CauseKind, since: Option<Millis>) -> Self {
        Self { kind, since, checker: None, code: None, message: None }
    }

    fn from_probe(checker: String, state: &ProbeState) -> Self {
        let conclusive =
            state.history.newest_first().filter(|streak| streak.outcome != Outcome::Inconclusive);
        let since =
            conclusive.take_while(|streak| streak.outcome.is_failure()).last().map(|streak| streak.since);
        let kind = match since {
            Some(_) => CauseKind::Check,
            None if state.damping.suppressed() => CauseKind::Damping,
            None => CauseKind::Pending,
        };
        let last = state.last.as_ref().map(|(_, verdict)| (verdict.code.clone(), verdict.message.clone()));
        let (code, message) = last.unzip();
        Self { kind, since, checker: Some(checker), code, message }
    }
}

impl NamingView<'_> {
    /// Returns up to `max` unhealthy instances of a service whose cause this node knows, because it probes
    /// them or tracks their client.
    pub fn causes(
        &self,
        now: Millis,
        service: &ServiceKey,
        max: usize,
    ) -> Vec<(Arc<Instance>, InstanceCause)> {
        let Some(entry) = self.naming.registry.services.get(service) else { return Vec::new() };
        let instances = entry.publications.iter().flat_map(|(client, publication)| {
            self.naming
                .checks
                .scheduler()
                .targets_of(service, client, publication)
                .map(move |one| (client, publication, one))
        });
        let causes = instances.filter_map(|(client, publication, (instance, target))| {
            Some((instance.clone(), self.cause(now, service, (client, publication), instance, target)?))
        });
        causes.take(max).collect()
    }

    fn cause(
        &self,
        now: Millis,
        service: &ServiceKey,
        (client, publication): (&ClientId, &Publication),
        instance: &Arc<Instance>,
        target: Option<TargetId>,
    ) -> Option<InstanceCause> {
        if instance.ephemeral && !instance.healthy {
            let last_beat = publication.beat.at();
            let is_silent =
                matches!(client, ClientId::Address { .. }) && now.since(last_beat) >= instance.beat_timeout();
            let kind = if is_silent { CauseKind::Heartbeat } else { CauseKind::Client };
            let cause = InstanceCause::without_check(kind, is_silent.then_some(last_beat));
            return self.is_responsible_for(client).then_some(cause);
        }
        let probe = self.naming.checks.state(target?)?;
        if self.as_listed(service, instance).healthy || !self.naming.checks.ring().owns(client) {
            return None;
        }
        let checker = self.naming.select_check(service, instance).settings.checker;
        Some(if checker.is_none() {
            InstanceCause::without_check(CauseKind::Manual, None)
        } else {
            InstanceCause::from_probe(checker.kind, &probe)
        })
    }
}
