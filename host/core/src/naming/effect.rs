//! Everything the shell may be asked to do.

use crate::access::Login;
use crate::audit::Altered;
use crate::cluster::{Message, NodeId};
use crate::ids::{ClientId, ServiceKey};
use crate::naming::snapshot::ServiceSnapshot;
use crate::persist::{Command, Labels};
use crate::plugin::{PluginKind, Target};
use crate::rollout::Wanted;
use crate::service::CheckerSettings;
use crate::switches::Switches;
use crate::time::Millis;
use arcstr::ArcStr;
use std::num::NonZeroU32;
use std::sync::Arc;

/// Who wants to hear of a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    /// the subscriber
    pub client: ClientId,
    /// the service
    pub service: ServiceKey,
    /// where pushes go, and what is shown to operators
    pub ip: ArcStr,
    /// UDP port; 0 for connections
    pub port: u16,
    /// comma list of the clusters wanted; blank means all
    pub clusters: ArcStr,
    /// user agent
    pub agent: ArcStr,
    /// application name
    pub app: ArcStr,
    /// The login that a UDP subscriber last polled with. A connection keeps its own.
    pub login: Option<Arc<Login>>,
}

/// A target of active checks; stays valid while its instance is registered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TargetId {
    pub(crate) index: u32,
    /// never 0, so that a target that may be missing takes no more
    pub(crate) generation: NonZeroU32,
}

/// One check to run.
#[derive(Clone, Debug)]
pub struct ProbeJob {
    /// given back with the result
    pub id: TargetId,
    /// what to look at
    pub target: Arc<Target>,
    /// by which checker, told what
    pub checker: Arc<CheckerSettings>,
    /// longest time
    pub timeout: Millis,
    /// Delay between the time the check was due and its start.
    pub lateness: Millis,
}

/// What the shell does after a step; carries everything needed, so that nothing is asked back.
#[derive(Debug)]
pub enum Effect {
    /// readers see this from now on
    Publish(Arc<ServiceSnapshot>),
    /// the service is gone
    Unpublish(ServiceKey),
    /// send the service to these
    Push {
        /// when the first of the changes was that it tells of
        since: Millis,
        /// its newest state
        snapshot: Arc<ServiceSnapshot>,
        /// who
        to: Vec<Arc<Subscription>>,
    },
    /// run a check
    Probe(Box<ProbeJob>),
    /// have other members run a check, too; what they find comes back by [`Naming::opinions`](crate::naming::Naming)
    Ask {
        /// which
        job: Box<ProbeJob>,
        /// whom
        members: Vec<NodeId>,
    },
    /// all members tell push filters this of subscribers
    Labels(Labels),
    /// write durably; the outcome comes back as committed changes
    Propose {
        /// what
        command: Command,
        /// whose health turns by it, for the record; none where it is about something else
        turned: Vec<Altered>,
    },
    /// tell another node; whether it arrives is not certain
    Send {
        /// which
        to: NodeId,
        /// what
        message: Box<Message>,
    },
    /// the first load is over: this node may serve
    Loaded,
    /// readers see these switches from now on
    Switches(Arc<Switches>),
    /// the members have agreed on something about a plugin
    Plugin(PluginKind, String, Box<Wanted>),
}
