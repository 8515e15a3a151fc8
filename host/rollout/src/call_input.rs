//! The input of a call of any kind of plugin, which any version can be given without an effect
//! outside the node.

use crate::call_result::{CallResult, Subject};
use muster_core::config::ValidatorInput;
use muster_core::verdicts::plugin::{LookupResponse, Settings, Target};
use muster_core::{Instance, ServiceKey};
use muster_wasm::{
    CheckCall, FilterCall, FilterSubscriber, HookCall, HookEvent, LookupCall, PluginError, PluginVersion,
    Recording, SimulatedReceiver, SnapshotCandidates, SubscriberReads, ThisNode,
};
use serde::{Deserialize, Serialize};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpSocket;

/// Timeouts of a call. Nobody waits for it, and a busy node must not fail a candidate.
const CHECK_TIMEOUT: Duration = Duration::from_secs(1);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);

/// All that a call reads besides its settings.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CallInput {
    /// A probe.
    Check {
        /// The instance.
        target: Arc<Target>,
        /// The facts that are published for it.
        facts: Arc<[String]>,
        /// Its responses. `None` is a closed port on this machine, for a check that cannot be replayed.
        responses: Option<Recording>,
    },
    /// The filtering of a list.
    Filter {
        /// The service.
        service: ServiceKey,
        /// The recipient.
        subscriber: FilterSubscriber,
        /// The whole list.
        instances: Arc<[Arc<Instance>]>,
    },
    /// Polls of a lookup, of which each gets the cookie of the one before.
    Lookup {
        /// The node that asks.
        node: ThisNode,
        /// The source's responses in each poll.
        polls: Vec<Recording>,
    },
    /// The delivery of a batch.
    Hook {
        /// The hook's name in the settings.
        name: String,
        /// The batch.
        events: Arc<[HookEvent]>,
        /// Stands in for the real one.
        receiver: SimulatedReceiver,
    },
    /// The validation of a content.
    Validator(ValidatorInput),
}

impl CallInput {
    pub(crate) fn subject(&self) -> Subject {
        match self {
            Self::Check { target, .. } => Subject::Target(target.clone()),
            Self::Filter { service, subscriber, .. } => {
                Subject::list(service, subscriber, &SubscriberReads::default())
            }
            Self::Lookup { .. } => Subject::Members,
            Self::Hook { name, .. } => Subject::Hook(name.clone()),
            Self::Validator(input) => Subject::Config(input.key.clone()),
        }
    }

    /// Calls `version` with resolved `settings`: in a new instance in round 0, and in a shared one in later
    /// rounds. Returns `None` if a recording does not answer its requests.
    pub(crate) async fn call(
        &self,
        version: &PluginVersion,
        settings: Arc<Settings>,
        round: u32,
    ) -> Option<Result<CallResult, PluginError>> {
        Some(match self {
            Self::Check { target, facts, responses } => {
                let address = SocketAddr::from((Ipv4Addr::LOCALHOST, target.port));
                let mut call = CheckCall::new(target.clone(), address, settings, CHECK_TIMEOUT);
                let _port = if responses.is_none() { Some(aim_at_closed_port(&mut call)?) } else { None };
                let (result, _) = version.check_recorded(call, responses.as_ref(), round).await?;
                result.map(|verdict| CallResult::of_verdict(target, &verdict, facts))
            }
            Self::Filter { service, subscriber, instances } => {
                let candidates = Arc::new(SnapshotCandidates::new(service.clone(), instances.to_vec()));
                let service = service.clone();
                let subscriber = subscriber.clone();
                let call = FilterCall { service, subscriber, candidates, settings, deadline: CALL_TIMEOUT };
                let result = version.select_uncounted(call.clone(), round).await;
                result.map(|selected| CallResult::of_selection(&call, instances, &selected))
            }
            Self::Lookup { node, polls } => poll(version, node, polls, settings, round).await?,
            Self::Hook { name, events, receiver } => {
                let call = HookCall { events: events.clone(), settings, deadline: CALL_TIMEOUT, proxy: None };
                let result = version.simulate_delivery(call, *receiver, round > 0).await;
                result.map(|mut delivery| {
                    // A change of the requests must not hide how a response is handled.
                    delivery.requests.retain(|_| *receiver == SimulatedReceiver::Responds(200));
                    CallResult::of_delivery(name, &delivery)
                })
            }
            Self::Validator(input) => {
                let result = version.inspect(input.clone()).await;
                result.map(|findings| CallResult::of_findings(&input.key, &findings))
            }
        })
    }
}

/// Binds a port without listening, so that no other process can accept on it while the socket is held.
fn aim_at_closed_port(call: &mut CheckCall) -> Option<TcpSocket> {
    let socket = TcpSocket::new_v4().ok()?;
    socket.bind((Ipv4Addr::LOCALHOST, 0).into()).ok()?;
    call.address = socket.local_addr().ok()?;
    call.is_mock = true;
    Arc::make_mut(&mut call.target).port = call.address.port();
    Some(socket)
}

async fn poll(
    version: &PluginVersion,
    node: &ThisNode,
    polls: &[Recording],
    settings: Arc<Settings>,
    round: u32,
) -> Option<Result<CallResult, PluginError>> {
    // A replay needs no grants.
    let mut call = LookupCall::new(node.clone(), settings, CALL_TIMEOUT);
    let mut found = Vec::new();
    for responses in polls {
        match version.find_recorded(call.clone(), Some(responses), round).await?.0 {
            Ok(LookupResponse::Changed { members, cookie, .. }) => {
                (found, call.cookie) = (members, Some(cookie))
            }
            Ok(LookupResponse::Unchanged(_)) => {}
            Err(error) => return Some(Err(error)),
        }
    }
    // The node would refuse an empty list.
    let fault = found.is_empty().then(|| CallResult::of_fault(Subject::Members, "it finds no members"));
    Some(Ok(fault.unwrap_or_else(|| CallResult::of_members(&found, node.port))))
}
