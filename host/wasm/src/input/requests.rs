//! What plugins are asked.

use crate::input::candidates::{Candidates, FilterSubscriber};
use crate::input::sealed_secrets::Sealed;
use muster_core::{
    ServiceKey,
    plugin::{Descriptor, Settings, Target},
};
use std::{net::SocketAddr, path::PathBuf, sync::Arc, time::Duration};

/// One check of one instance.
#[derive(Clone, Debug)]
pub struct CheckCall {
    /// who is looked at; the guest sees it
    pub target: Arc<Target>,
    /// the only address that the guest can reach, unless its manifest asks for more and the operator grants it
    pub reach: SocketAddr,
    /// settings with their secrets resolved; defaults need not be filled in
    pub settings: Arc<Settings>,
    /// wall time; the manifest may allow less
    pub deadline: Duration,
    /// whether to record what the guest asked of the host
    pub trace: bool,
}

/// What a check is asked, as far as it looks at it.
pub(crate) struct Question {
    pub(crate) target: Arc<Target>,
    pub(crate) settings: Arc<Settings>,
    /// has the defaults of what was left out
    pub(crate) descriptor: Arc<Descriptor>,
    pub(crate) sealed: Sealed,
}

/// The node that asks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ThisNode {
    /// the address that other members know it by
    pub address: String,
    /// its main port
    pub port: u16,
    /// whether it was started to be alone
    pub standalone: bool,
}

/// A folder, and the files in it that may be read if the manifest names them too.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LookupFiles {
    /// nothing outside is read, wherever links lead
    pub folder: PathBuf,
    /// paths relative to it
    pub names: Vec<String>,
}

/// Names that may be looked up in DNS, and where.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LookupNames {
    /// keys of the settings that hold them, if the manifest names those too
    pub keys: Vec<String>,
    /// the server to ask; none means those of `/etc/resolv.conf`
    pub server: Option<SocketAddr>,
}

/// One question to a lookup.
#[derive(Clone, Debug)]
pub struct LookupCall {
    /// who asks
    pub node: ThisNode,
    /// settings with their secrets resolved. Defaults need not be filled in, but grant nothing: a URL or a name that only
    /// the plugin names is not asked
    pub settings: Arc<Settings>,
    /// what the last answer gave
    pub cookie: Option<Vec<u8>>,
    /// files that may be read
    pub files: LookupFiles,
    /// keys of the settings whose URL may be asked if the manifest names them too
    pub endpoints: Vec<String>,
    /// names that may be looked up
    pub names: LookupNames,
    /// what would grant the places that only the plugin names; said when it asked for one of them and gave up
    pub lacking: Option<String>,
    /// wall time; the manifest may allow less
    pub deadline: Duration,
}

/// One question to a filter.
#[derive(Clone)]
pub struct FilterCall {
    /// whose list it is
    pub service: ServiceKey,
    /// who will be sent it
    pub subscriber: FilterSubscriber,
    /// the list
    pub candidates: Arc<dyn Candidates>,
    /// settings; defaults need not be filled in
    pub settings: Arc<Settings>,
    /// wall time; the manifest may allow less
    pub deadline: Duration,
}
