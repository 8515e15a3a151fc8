//! Effects that the naming state asks its executor to perform.

use crate::access::Login;
use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::checks::health::CheckRules;
use crate::cluster::{DistroMessage, NodeId};
use crate::model::host_drain::HostDrains;
use crate::model::instance::{Cause, Instance};
use crate::model::service::CheckerSettings;
use crate::model::switches::Switches;
use crate::naming::lists::snapshot::ServiceSnapshot;
use crate::persist::Labels;
use crate::rollout::DesiredPlugin;
use crate::sites::Evacuation;
use crate::verdicts::plugin::{PluginKind, Target};
use arcstr::ArcStr;
use std::num::NonZeroU32;
use std::sync::Arc;

/// A client's subscription to a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    /// The subscriber.
    pub client: ClientId,
    /// The service.
    pub service: ServiceKey,
    /// Destination of pushes; also shown to operators.
    pub ip: ArcStr,
    /// UDP port, or 0 for a connection.
    pub port: u16,
    /// Comma-separated service clusters; empty means all.
    pub clusters: ArcStr,
    /// User agent.
    pub agent: ArcStr,
    /// Application name.
    pub app: ArcStr,
    /// The login that a UDP subscriber last polled with. A connection keeps its own.
    pub login: Option<Arc<Login>>,
}

/// Identifies a health-check target while its instance is registered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TargetId {
    pub(crate) index: u32,
    /// Non-zero, so that `Option<TargetId>` is no larger.
    pub(crate) generation: NonZeroU32,
}

/// The targets that a node probes with one plugin.
#[derive(Clone, Debug, Default)]
pub struct ProbedTargets {
    /// Their ids.
    pub ids: Vec<TargetId>,
    /// The longest interval between two probes of one.
    pub max_interval: Millis,
}

/// A probe to run.
#[derive(Clone, Debug)]
pub struct ProbeJob {
    /// Returned with the result.
    pub id: TargetId,
    /// The other targets that get the result, if it is shareable.
    pub shared_targets: Vec<TargetId>,
    /// The instance to probe.
    pub target: Arc<Target>,
    /// Its committed health.
    pub is_healthy: bool,
    /// The checker and its settings.
    pub checker: Arc<CheckerSettings>,
    /// Timeout of the probe.
    pub timeout: Millis,
    /// The facts that are published as metadata or exported as metrics.
    pub facts: Arc<[String]>,
    /// Delay between the time the check was due and its start.
    pub lateness: Millis,
    /// The state that the plugin saved in an earlier probe of the instance; empty if nothing.
    pub state: Vec<u8>,
}

/// An action to perform after a step. It carries all that the executor needs, so executors never call back.
#[derive(Debug)]
pub enum Effect {
    /// Publish a snapshot to readers.
    Publish(Arc<ServiceSnapshot>),
    /// These instances were removed without a deregistration. The service's next snapshot follows.
    Lost(ServiceKey, Vec<Arc<Instance>>, Cause),
    /// Remove a service's snapshot.
    Unpublish(ServiceKey),
    /// Push a service to subscribers.
    Push {
        /// Time of the earliest change in this push.
        since: Millis,
        /// The latest state.
        snapshot: Arc<ServiceSnapshot>,
        /// The recipients.
        to: Vec<Arc<Subscription>>,
    },
    /// Run a probe.
    Probe(Box<ProbeJob>),
    /// Have other members probe a target, and pass the results to
    /// [`Naming::receive_opinions`](crate::naming::Naming).
    RequestOpinions {
        /// The probe.
        job: Box<ProbeJob>,
        /// The members to ask.
        members: Vec<NodeId>,
    },
    /// The cluster-wide subscriber labels changed.
    Labels(Labels),
    /// Rows need a durable write: call [`Naming::take_writes`](crate::naming::Naming).
    WritesDue(WriteKind),
    /// Whether this member's ephemeral instances are known to be outdated, until it has reloaded them.
    Reloading(bool),
    /// Send a message to another member, best effort.
    Send {
        /// The recipient.
        to: NodeId,
        /// The message.
        message: Box<DistroMessage>,
    },
    /// The initial load has finished, so this node may serve.
    Loaded,
    /// Publish new check rules and bindings to readers.
    CheckRules(Arc<CheckRules>),
    /// Publish the evacuations to readers.
    Evacuations(Arc<Vec<Evacuation>>),
    /// Publish the drains of hosts to readers.
    HostDrains(Arc<HostDrains>),
    /// Read the other sites at once, because own instances have failed.
    ReadSites,
    /// Publish new switches to readers.
    Switches(Arc<Switches>),
    /// The cluster's desired state of a plugin changed.
    Plugin(PluginKind, String, Box<DesiredPlugin>),
}

/// A kind of background write. Each has a batch of its own in flight, so verdicts never wait for a clean-up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum WriteKind {
    /// The results of health checks.
    Verdict,
    /// The end of overrides and drains, and the removal of expired rows.
    CleanUp,
}

impl WriteKind {
    /// All kinds, the most urgent first.
    pub const ALL: [Self; 2] = [Self::Verdict, Self::CleanUp];

    /// Returns its name in metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Verdict => "verdict",
            Self::CleanUp => "clean-up",
        }
    }
}
