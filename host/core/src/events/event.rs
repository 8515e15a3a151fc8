//! An event, its fields and its audience.

use super::kind::EventKind;
use super::reasons::Reason;
use super::track::Counts;
use crate::access::{Action, Principal, ResourceKind, ResourceRef};
use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::config::{ConfigKey, Md5};
use crate::model::instance::{Cause, Instance};
use crate::verdicts::plugin::PluginKind;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Something that this node saw happen.
#[derive(Clone, Debug, PartialEq)]
pub struct Event {
    /// Time since the Unix epoch.
    pub at: Millis,
    /// The kind of event.
    pub kind: EventKind,
    /// To what.
    pub subject: Subject,
}

/// The object of an event. It never includes the content of a configuration or a secret.
#[derive(Clone, Debug, PartialEq)]
pub enum Subject {
    /// An instance.
    Instance(InstanceEvent),
    /// A service.
    Service {
        /// The service.
        service: ServiceKey,
        /// Its instances after the event.
        counts: Counts,
        /// The cause of a change of health.
        cause: Option<Cause>,
        /// The verdict, if that was a check.
        reason: Option<Reason>,
        /// Whether it is down only because it was stopped in order.
        is_stop: bool,
    },
    /// A member, by address.
    Member(Box<str>),
    /// A member, by address, and the topic and details of its difference from the others.
    Difference(Box<str>, Reason),
    /// A plugin.
    Plugin(Box<PluginEvent>),
    /// A configuration.
    Config {
        /// The configuration.
        key: ConfigKey,
        /// The name of a gray version.
        gray: Option<Box<str>>,
        /// Digest of the published content.
        md5: Option<Md5>,
        /// The publisher, or the user who made or ended the proposal.
        user: Option<Box<str>>,
        /// Identifies the change. It depends only on replicated data, so every member has the same value.
        change: u64,
        /// The proposal, for an event about one.
        release: Option<Box<ReleaseNote>>,
    },
    /// A namespace, by id.
    Namespace(Box<str>),
    /// `user`, `role`, `key` or `policy`, and its name.
    Access(&'static str, Option<Box<str>>),
}

/// The subject of an event about an instance.
#[derive(Clone, Debug, PartialEq)]
pub struct InstanceEvent {
    /// Its service.
    pub service: ServiceKey,
    /// The instance after the event, or as it was removed.
    pub instance: Arc<Instance>,
    /// The instance before its metadata or settings changed.
    pub previous: Option<Arc<Instance>>,
    /// The service's instances after the event.
    pub counts: Counts,
    /// The cause of a change of health or a removal.
    pub cause: Option<Cause>,
    /// The verdict, if that was a check.
    pub reason: Option<Reason>,
}

/// The proposal in an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReleaseNote {
    /// Its id.
    pub id: Box<str>,
    /// The author's note, or the reason for the decision.
    pub message: Option<Box<str>>,
    /// The outcome, as a past participle.
    pub outcome: Option<&'static str>,
    /// The number of its edits.
    pub edits: usize,
    /// Where people find it.
    pub location: ProposalLocation,
}

/// The detail that the summary of an event adds for people.
/// It may differ between members, so it is in no field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProposalLocation {
    /// The display name of the namespace, if it has one.
    pub namespace_name: Option<Box<str>>,
    /// The proposal's page in the console, if that is served.
    pub link: Option<String>,
}

/// The subject of an event about a plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginEvent {
    /// Its kind.
    pub kind: PluginKind,
    /// Its name.
    pub name: String,
    /// The version concerned, if this node knows it.
    pub version: Option<String>,
    /// Why it was paused or rolled back.
    pub reason: Option<Reason>,
}

/// A changed value; `None` means absent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct ValueChange {
    /// A metadata key, `weight` or `enabled`.
    pub key: String,
    /// The old value.
    pub before: Option<String>,
    /// The new value.
    pub after: Option<String>,
}

impl Event {
    /// Returns the service of an event about a service or an instance.
    pub const fn service(&self) -> Option<&ServiceKey> {
        match &self.subject {
            Subject::Instance(InstanceEvent { service, .. }) | Subject::Service { service, .. } => {
                Some(service)
            }
            _ => None,
        }
    }

    /// Returns the namespace, if the subject has one.
    pub fn namespace(&self) -> Option<&str> {
        match &self.subject {
            Subject::Config { key, .. } => Some(key.namespace()),
            Subject::Namespace(id) => Some(id),
            _ => self.service().map(ServiceKey::namespace),
        }
    }

    /// Returns the resource that a viewer must be allowed to read.
    pub fn resource(&self) -> ResourceRef<'_> {
        match &self.subject {
            Subject::Instance(InstanceEvent { service, .. }) | Subject::Service { service, .. } => {
                service.into()
            }
            Subject::Member(_) | Subject::Difference(..) => ResourceRef::global(ResourceKind::Members, "*"),
            Subject::Plugin(plugin) => ResourceRef::global(ResourceKind::Plugins, &plugin.name),
            Subject::Config { key, .. } => key.into(),
            Subject::Namespace(id) => ResourceRef::global(ResourceKind::Namespaces, id),
            Subject::Access(..) => ResourceRef::global(ResourceKind::Users, "*"),
        }
    }

    /// Returns whether `viewer` may see the event.
    pub fn is_visible_to(&self, viewer: &Principal) -> bool {
        viewer.allows(Action::Read, &self.resource())
    }

    /// Returns what changed in an instance's metadata or settings.
    pub fn changes(&self) -> Vec<ValueChange> {
        let Subject::Instance(InstanceEvent { instance: new, previous: Some(old), .. }) = &self.subject
        else {
            return Vec::new();
        };
        let change = |key: &str, read: &dyn Fn(&Instance) -> Option<String>| {
            let before = read(old);
            let after = read(new);
            (before != after).then(|| ValueChange { key: key.to_owned(), before, after })
        };
        if self.kind == EventKind::InstanceMetadata {
            let keys: BTreeSet<&str> =
                old.metadata.iter().chain(new.metadata.iter()).map(|(key, _)| key).collect();
            let of_key = |key| change(key, &|instance| instance.metadata.get(key).map(str::to_owned));
            return keys.into_iter().filter_map(of_key).collect();
        }
        let enabled = change("enabled", &|instance| Some(instance.enabled.to_string()));
        enabled.into_iter().chain(change("weight", &|instance| Some(instance.weight.to_string()))).collect()
    }

    /// Returns the fields of the subject, named as in the API. All values are strings or numbers.
    pub fn fields(&self) -> Map<String, Value> {
        let mut fields = Map::new();
        let mut put = |key: &str, value: Value| {
            if !value.is_null() {
                fields.insert(key.to_owned(), value);
            }
        };
        put("namespaceId", self.namespace().into());
        put("groupName", self.service().map(ServiceKey::group).into());
        put("serviceName", self.service().map(ServiceKey::name).into());
        if let Subject::Instance(InstanceEvent { counts, cause, .. })
        | Subject::Service { counts, cause, .. } = &self.subject
        {
            put("healthy", counts.healthy.into());
            put("total", counts.total.into());
            put("cause", json!(cause));
        }
        for (key, text) in self.reason().into_iter().flat_map(Reason::parts) {
            put(key, text.into());
        }
        match &self.subject {
            Subject::Instance(InstanceEvent { instance, .. }) => {
                put("ip", instance.ip.as_str().into());
                put("port", instance.port.into());
                put("clusterName", instance.cluster.as_str().into());
            }
            Subject::Member(address) | Subject::Difference(address, _) => put("member", (**address).into()),
            Subject::Plugin(plugin) => {
                put("plugin", plugin.name.as_str().into());
                put("pluginKind", plugin.kind.world().into());
                put("version", plugin.version.as_deref().into());
            }
            Subject::Config { key, gray, md5, user, release, .. } => {
                if let Some(release) = release {
                    put("release", (*release.id).into());
                    put("message", release.message.as_deref().into());
                    put("outcome", release.outcome.into());
                    put("edits", release.edits.into());
                }
                put("groupName", key.group().into());
                put("dataId", key.data_id().into());
                put("beta", gray.as_deref().into());
                put("md5", json!(md5));
                put("user", user.as_deref().into());
            }
            Subject::Access(kind, name) => {
                put("accessKind", (*kind).into());
                put("name", name.as_deref().into());
            }
            Subject::Service { .. } | Subject::Namespace(_) => {}
        }
        fields
    }

    /// Returns whether both events concern the same thing, and not only the same resource.
    pub(super) fn has_subject_of(&self, other: &Self) -> bool {
        match (&self.subject, &other.subject) {
            (Subject::Instance(a), Subject::Instance(b)) => a.instance.sort_key() == b.instance.sort_key(),
            (
                Subject::Config { key, gray, md5, user, release: None, .. },
                Subject::Config {
                    key: other_key, gray: other_gray, md5: other_md5, user: other_user, ..
                },
            ) => (key, gray, md5, user) == (other_key, other_gray, other_md5, other_user),
            (a, b) => a == b,
        }
    }

    pub(super) const fn cause(&self) -> Option<Cause> {
        match &self.subject {
            Subject::Instance(InstanceEvent { cause, .. }) | Subject::Service { cause, .. } => *cause,
            _ => None,
        }
    }

    pub(super) fn reason(&self) -> Option<&Reason> {
        match &self.subject {
            Subject::Instance(InstanceEvent { reason, .. }) | Subject::Service { reason, .. } => {
                reason.as_ref()
            }
            Subject::Plugin(plugin) => plugin.reason.as_ref(),
            Subject::Difference(_, reason) => Some(reason),
            _ => None,
        }
    }
}
