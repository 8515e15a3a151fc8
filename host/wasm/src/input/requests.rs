//! Inputs of plugin calls.

use crate::input::candidates::{Candidates, FilterSubscriber};
use crate::input::sealed_secrets::SealedSecrets;
use crate::net::proxy::HttpProxy;
use crate::net::target::TargetAddresses;
use muster_core::{
    Millis, ServiceKey,
    events::{Event, EventKind},
    verdicts::plugin::{Descriptor, Settings, Target},
};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::{
    net::{IpAddr, SocketAddr},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

/// Maximum size of the state that a probe passes to the next.
pub const MAX_STATE_BYTES: usize = 1 << 10;

/// Input of one probe of one instance.
#[derive(Clone, Debug)]
pub struct CheckCall {
    /// The instance to probe. Visible to the guest.
    pub target: Arc<Target>,
    /// The address that is tried first. The guest reaches no other host than its target, unless its manifest
    /// requests more and the operator grants it.
    pub address: SocketAddr,
    /// The other allowed addresses of the target's name.
    pub other_addresses: Vec<IpAddr>,
    /// Whether `address` is a mock that serves every port. Its host may have real servers on the others.
    pub is_mock: bool,
    /// The state that the previous probe saved. Empty if there is nothing.
    pub state: Vec<u8>,
    /// Settings with secrets resolved. Defaults may be omitted.
    pub settings: Arc<Settings>,
    /// Wall-clock limit. The manifest may lower it.
    pub deadline: Duration,
    /// Whether to record the guest's host calls.
    pub trace: bool,
}

impl CheckCall {
    /// Creates a call without a state or a trace.
    pub fn new(
        target: Arc<Target>,
        addresses: impl Into<TargetAddresses>,
        settings: Arc<Settings>,
        deadline: Duration,
    ) -> Self {
        let TargetAddresses { first: address, others: other_addresses } = addresses.into();
        Self {
            target,
            address,
            other_addresses,
            is_mock: false,
            state: Vec::new(),
            settings,
            deadline,
            trace: false,
        }
    }
}

/// Input of a check, which the guest reads on demand.
pub(crate) struct CheckInput {
    pub(crate) target: Arc<Target>,
    pub(crate) settings: Arc<Settings>,
    /// Supplies the defaults of omitted settings.
    pub(crate) descriptor: Arc<Descriptor>,
    pub(crate) sealed: SealedSecrets,
    pub(crate) state: Vec<u8>,
    /// Key of the setting that lists other ports of the target.
    pub(crate) ports_setting: Option<String>,
    /// Whether the guest gets the target without its details.
    pub(crate) is_address_only: bool,
}

/// The node that performs a lookup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ThisNode {
    /// Address advertised to other members.
    pub address: String,
    /// Main port.
    pub port: u16,
    /// Whether it was started in standalone mode.
    pub standalone: bool,
}

/// A directory and the files in it that may be read if the manifest also names them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LookupFiles {
    /// Nothing outside this directory is read, even through symbolic links.
    pub dir: PathBuf,
    /// Paths relative to the directory.
    pub names: Vec<String>,
}

/// DNS names that may be resolved, and the server to use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LookupNames {
    /// Keys of the settings that hold the names. The manifest must also name them.
    pub keys: Vec<String>,
    /// DNS server. `None` uses those in `/etc/resolv.conf`.
    pub server: Option<SocketAddr>,
}

/// Input of one member lookup.
#[derive(Clone, Debug)]
pub struct LookupCall {
    /// The calling node.
    pub node: ThisNode,
    /// Settings with secrets resolved. Defaults may be omitted and grant nothing: a URL or name that only the
    /// plugin supplies is never queried.
    pub settings: Arc<Settings>,
    /// Cookie from the previous result.
    pub cookie: Option<Vec<u8>>,
    /// Files that may be read.
    pub files: LookupFiles,
    /// Keys of the settings whose URL may be fetched if the manifest also names them.
    pub endpoints: Vec<String>,
    /// Names that may be resolved.
    pub names: LookupNames,
    /// Hint on how to grant a resource that the manifest requests but the caller withholds. Reported if the
    /// plugin fails after such a denial.
    pub denial_hint: Option<String>,
    /// Wall-clock limit. The manifest may lower it.
    pub deadline: Duration,
}

impl LookupCall {
    /// Creates a first call that may read, fetch and resolve nothing.
    pub fn new(node: ThisNode, settings: Arc<Settings>, deadline: Duration) -> Self {
        Self {
            node,
            settings,
            cookie: None,
            files: LookupFiles::default(),
            endpoints: Vec::new(),
            names: LookupNames::default(),
            denial_hint: None,
            deadline,
        }
    }
}

/// Input of one push-filter call.
#[derive(Clone)]
pub struct FilterCall {
    /// The service whose list is filtered.
    pub service: ServiceKey,
    /// The recipient of the list.
    pub subscriber: FilterSubscriber,
    /// The instance list.
    pub candidates: Arc<dyn Candidates>,
    /// Settings. Defaults may be omitted.
    pub settings: Arc<Settings>,
    /// Wall-clock limit. The manifest may lower it.
    pub deadline: Duration,
}

/// An event passed to a hook.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct HookEvent {
    /// Identifies the event across deliveries.
    pub id: String,
    /// The type of event.
    pub kind: String,
    /// When it happened, in Unix milliseconds.
    #[serde(default)]
    pub time_ms: u64,
    /// One-line description.
    pub summary: String,
    /// Details, with unique keys.
    #[serde(default)]
    pub fields: Vec<(String, String)>,
}

impl HookEvent {
    /// Returns the form in which hooks receive `event`.
    pub fn new(id: String, event: &Event) -> Self {
        let text = |value| match value {
            Value::String(text) => text,
            other => other.to_string(),
        };
        let mut fields: Vec<_> = event.fields().into_iter().map(|(key, value)| (key, text(value))).collect();
        for change in event.changes() {
            fields.extend(change.before.map(|value| (format!("before.{}", change.key), value)));
            fields.extend(change.after.map(|value| (format!("after.{}", change.key), value)));
        }
        let kind = event.kind.as_str().to_owned();
        Self { id, kind, time_ms: event.at.0, summary: event.summary(), fields }
    }

    /// Returns an endless series of examples, which has each kind of event in turn.
    pub fn examples(at: Millis) -> impl Iterator<Item = Self> {
        let kinds = EventKind::ALL.iter().copied().cycle().enumerate();
        kinds.map(move |(nth, kind)| Self::new(format!("test-{}-{nth}", at.0), &Event::example(at, kind)))
    }
}

/// Input of one event-hook call.
#[derive(Clone, Debug)]
pub struct HookCall {
    /// The batch, oldest first.
    pub events: Arc<[HookEvent]>,
    /// The operator's settings with secrets resolved and without defaults.
    /// The hook may fetch the URLs in those that its manifest names.
    pub settings: Arc<Settings>,
    /// Wall-clock limit. The manifest may lower it.
    pub deadline: Duration,
    /// The proxy for all requests. The hook does not see it.
    pub proxy: Option<HttpProxy>,
}
