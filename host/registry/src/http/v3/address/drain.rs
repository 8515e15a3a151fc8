//! A drain at the member that has received it.
//!
//! This member checks the permissions, and passes the drain to the leader until it sees the result itself.
//! Both must find replacements, since either may be the first to know that an ephemeral one is gone.

use super::host::{self, Host, HostState};
use super::leader::{self, DrainOutcome, DrainRequest, MAX_CONCURRENT_WRITES};
use super::rules;
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::router::HttpResult;
use crate::http::{codes, reply};
use futures_util::future::try_join_all;
use http::StatusCode;
use muster_api::naming::{AddressInstance, DrainAddress, describe_refusals};
use muster_api::reasons::ErrorReason;
use muster_core::{Millis, ServiceKey};
use muster_raft::AuditContext;
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::time::Duration;

/// Time after which no attempt starts. It covers an election.
const RETRY_TIMEOUT: Millis = Millis::from_secs(15);
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// Time until a refusal is final in a cluster. A pass that the caller has seen may still be on its way here.
const REPLICATION_GRACE: Millis = Millis::from_secs(1);

/// The instances that the attempts of a drain have found, by `ip:port:cluster`.
type SeenInstances = BTreeSet<(ServiceKey, String)>;

pub(super) async fn run(call: &Call<'_>) -> HttpResult {
    let DrainAddress { ip, port, namespace_id, force, until_undo } = call.parse()?;
    if until_undo && port.is_some() {
        return Err(ApiError::illegal("untilUndo drains a whole host, so omit the port"));
    }
    call.app.naming.read_barrier().await?;
    let may_read_all = host::may_read_all(call, namespace_id.as_deref());
    let rules = if until_undo { rules::plan(call, &ip, namespace_id.as_deref())? } else { Vec::new() };
    let is_unknown = rules::of_host(call, &ip, namespace_id.as_deref()).is_empty();
    let mut host = Host::find(call, ip, port, namespace_id).await?;
    // A rule for a mistyped host would report success, and protect nothing.
    if host.services.is_empty() && until_undo && is_unknown && !force {
        let text = "there is no instance at this address; to drain the host anyway, pass --force";
        return Err(ApiError::coded(StatusCode::CONFLICT, codes::RESOURCE_CONFLICT, text));
    }
    host.rules = rules;
    let state = drain(call, &host, force).await?;
    match shortfall(&state.instances, may_read_all, until_undo) {
        Some(text) => Err(ApiError::coded(StatusCode::UNPROCESSABLE_ENTITY, codes::INSTANCE_ERROR, text)),
        None => Ok(reply::data_ok()),
    }
}

/// Returns the state of the host once nothing is left that the caller may disable.
async fn drain(call: &Call<'_>, host: &Host, force: bool) -> Result<HostState, ApiError> {
    let started = call.app.clock.now();
    let mut effect = "nothing was disabled";
    let mut seen = SeenInstances::new();
    loop {
        let elapsed = call.app.clock.now().since(started);
        let outcome = match attempt(call, host, force, &mut seen).await {
            Ok(ControlFlow::Break(state)) => return Ok(state),
            Ok(ControlFlow::Continue(outcome)) => outcome,
            Err(error) => error.into(),
        };
        if !matches!(outcome, DrainOutcome::Refused(_)) {
            effect = "the drain may have disabled only some instances";
        }
        let unfinished = |text: &str, cause: Option<ErrorReason>| {
            ApiError::server_error(&format!("{effect}, so run it again: {text}"))
                .with_reason(&ErrorReason::DrainUnfinished { cause: cause.map(Box::new) })
        };
        match outcome {
            DrainOutcome::Refused(refusals)
                if elapsed >= REPLICATION_GRACE || call.app.peers.is_standalone() =>
            {
                let text = format!("{effect}, because {}", describe_refusals(&refusals));
                return Err(ApiError::coded(StatusCode::CONFLICT, codes::RESOURCE_CONFLICT, text));
            }
            // Retrying frees no disk, and would outlast the caller, who then cannot learn the cause.
            DrainOutcome::Failed(text, cause)
                if elapsed >= RETRY_TIMEOUT || cause == Some(ErrorReason::DiskFull) =>
            {
                return Err(unfinished(&text, cause));
            }
            DrainOutcome::Committed if elapsed >= RETRY_TIMEOUT => {
                return Err(unfinished("this member has not seen all of them disabled", None));
            }
            _ => tokio::time::sleep(RETRY_DELAY).await,
        }
    }
}

async fn attempt(
    call: &Call<'_>,
    host: &Host,
    force: bool,
    seen: &mut SeenInstances,
) -> Result<ControlFlow<HostState, DrainOutcome>, ApiError> {
    let naming = &call.app.naming;
    naming.read_barrier().await?;
    let state = host.state_for(call).await?;
    let commands = host.drain_commands(call.app, &state);
    let listed: BTreeSet<_> = state.targets(|_| true).collect();
    seen.extend(listed.iter().cloned());
    if commands.is_empty() {
        // No member may have seen such an address leave with its mark, which the next process would get.
        for (service, id) in seen.difference(&listed).cloned() {
            naming.end_drain(service, id).await?;
        }
        return Ok(ControlFlow::Break(state));
    }
    if !force && !state.refusals.is_empty() {
        return Ok(ControlFlow::Continue(DrainOutcome::Refused(state.refusals)));
    }
    if force {
        for commands in commands.chunks(MAX_CONCURRENT_WRITES) {
            let writes: Vec<_> = commands.iter().map(|one| naming.propose::<()>(one.clone())).collect();
            try_join_all(writes).await?;
        }
        return Ok(ControlFlow::Continue(DrainOutcome::Committed));
    }
    let services = host.services.iter().filter(|key| host.is_drainable(call, key)).cloned().collect();
    let mut host = host.clone();
    host.services = services;
    let actor = AuditContext::current().map(|context| context.actor().clone());
    Ok(ControlFlow::Continue(leader::submit(call.app, &DrainRequest { host, actor }).await))
}

/// Returns why a drain that has made all its writes is no success.
fn shortfall(instances: &[AddressInstance], may_read_all: bool, until_undo: bool) -> Option<String> {
    let is_enabled_in_source = |found: &&AddressInstance| {
        found.is_copied() && found.instance.registered.as_ref().unwrap_or(&found.instance.values).enabled
    };
    let copied = instances.iter().filter(is_enabled_in_source).count();
    let forbidden = instances
        .iter()
        .filter(|found| if until_undo { !found.is_host_drained() } else { found.needs_drain() })
        .count();
    let total = instances.len();
    if forbidden > 0 {
        Some(format!("{forbidden} of {total} were not disabled, because you may not change their services"))
    } else if copied > 0 {
        Some(format!("{copied} of {total} are copied from another registry: disable them there"))
    } else if until_undo {
        // A rule also covers the instances that the caller cannot read, or that register later.
        None
    } else if !may_read_all {
        Some(format!(
            "{total} are disabled, but services that you may not read may have more; pass a namespaceId \
             that you may read as a whole"
        ))
    } else {
        (total == 0).then(|| "there is no instance at this address".into())
    }
}
