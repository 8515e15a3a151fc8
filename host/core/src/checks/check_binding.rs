//! Health checks that are bound to a scope of services, and stored for the cluster.

use crate::base::scope::{Names, Scope};
use crate::base::wildcard::WildcardPattern;
use crate::cluster::owner::hash;
use crate::model::instance::Instance;
use crate::model::service::{CheckerSettings, ClusterSettings, KEY_HIDE_FAILING};
use crate::model::validate::{self, InvalidParam};
use crate::verdicts::readiness::{KEY_READINESS, Readiness};
use arcstr::ArcStr;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Maximum number of bindings, including removed ones that can be restored.
/// Each registration is compared with all.
pub const MAX_CHECK_BINDINGS: usize = 256;
/// The name that matches everything.
pub const ANY: &str = "*";
/// Stands for the revision in the failures of a binding that may empty a service.
pub(crate) const ALLOW_EMPTY_STAMP: &str = "allow-empty";
/// Maximum number of metadata keys that a binding selects by.
const MAX_CONDITIONS: usize = 8;
/// Maximum length of a name, or of a metadata key or value, in bytes.
pub const MAX_NAME_BYTES: usize = 512;

/// The kinds of instances that a binding covers.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum InstanceKinds {
    /// Those that applications register.
    #[default]
    Ephemeral,
    /// Those that are stored.
    Persistent,
    /// Both.
    All,
}

impl InstanceKinds {
    /// Returns its name in requests and files.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ephemeral => "ephemeral",
            Self::Persistent => "persistent",
            Self::All => "all",
        }
    }

    /// Returns whether it includes ephemeral instances, or else persistent ones.
    pub fn includes(self, ephemeral: bool) -> bool {
        self == Self::All || (self == Self::Ephemeral) == ephemeral
    }
}

impl std::str::FromStr for InstanceKinds {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let mut all = [Self::Ephemeral, Self::Persistent, Self::All].into_iter();
        all.find(|kinds| kinds.as_str() == name).ok_or("must be ephemeral, persistent or all")
    }
}

/// The instances that a binding covers, which also identify it.
/// In names and metadata values, `*` is a wildcard.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BindingScope {
    /// Namespace id.
    pub namespace: String,
    /// Group.
    #[serde(default = "any")]
    pub group: String,
    /// Bare service name.
    #[serde(default = "any")]
    pub service: String,
    /// Service cluster.
    #[serde(default = "any")]
    pub cluster: String,
    /// The metadata that an instance must have registered.
    #[serde(default, rename = "match")]
    pub metadata: BTreeMap<String, String>,
    /// The kinds of instances.
    #[serde(default)]
    pub instances: InstanceKinds,
}

fn any() -> String {
    ANY.into()
}

/// Why a scope was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidScope {
    /// An empty part.
    #[error("{0}: must not be empty; * matches every name")]
    Empty(&'static str),
    /// A part with more than this number of bytes.
    #[error("{0}: must have at most {1} bytes")]
    TooLong(&'static str, usize),
    /// A list, or a name with its group.
    #[error("{0}: must be one name, in which * is a wildcard")]
    Several(&'static str),
    /// A part with a control character.
    #[error("{0}: must not contain control characters")]
    Control(&'static str),
    /// A namespace that no ID can match.
    #[error("namespace: must be an ID, which has only ASCII letters, digits, - and _; * is a wildcard")]
    Namespace,
    /// Too many or too long conditions.
    #[error(
        "match: must have at most {MAX_CONDITIONS} keys; keys and values must have 1 to \
         {MAX_NAME_BYTES} bytes"
    )]
    Conditions,
}

impl BindingScope {
    /// Covers the ephemeral instances of a namespace.
    pub fn of_namespace(namespace: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            group: any(),
            service: any(),
            cluster: any(),
            metadata: BTreeMap::new(),
            instances: InstanceKinds::default(),
        }
    }

    /// Returns the parts that select service clusters, each with its name.
    pub fn names(&self) -> [(&'static str, &str); 4] {
        [
            ("namespace", &self.namespace),
            ("group", &self.group),
            ("service", &self.service),
            ("cluster", &self.cluster),
        ]
    }

    /// Returns the key of its row.
    pub fn id(&self) -> String {
        let Self { namespace, group, service, cluster, metadata, instances } = self;
        serde_json::json!([namespace, group, service, cluster, Vec::from_iter(metadata), instances])
            .to_string()
    }

    /// Returns the service clusters that it covers.
    pub fn clusters(&self) -> Scope {
        let [namespace, group, service, cluster] =
            self.names().map(|(_, name)| Names::patterns((name != ANY).then_some(name)));
        Scope { namespace, group, service, cluster, ..Scope::default() }
    }

    /// Validates a new scope.
    ///
    /// # Errors
    /// Returns the first part that is invalid.
    pub fn validate(&self) -> Result<(), InvalidScope> {
        let fits = |text: &str| (1..=MAX_NAME_BYTES).contains(&text.len());
        for (part, name) in self.names() {
            if name.is_empty() {
                return Err(InvalidScope::Empty(part));
            } else if name.len() > MAX_NAME_BYTES {
                return Err(InvalidScope::TooLong(part, MAX_NAME_BYTES));
            } else if name.contains(',') || name.contains("@@") {
                return Err(InvalidScope::Several(part));
            } else if name.contains(char::is_control) {
                return Err(InvalidScope::Control(part));
            }
        }
        validate::namespace(&self.namespace.replace('*', "x")).map_err(|error| match error {
            InvalidParam::TooLong { max, .. } => InvalidScope::TooLong("namespace", max),
            _ => InvalidScope::Namespace,
        })?;
        let all_fit = self.metadata.iter().all(|(key, value)| fits(key) && fits(value));
        if all_fit && self.metadata.len() <= MAX_CONDITIONS { Ok(()) } else { Err(InvalidScope::Conditions) }
    }
}

/// Omits the defaults: `namespace=prod service=orders-* match:side=provider`.
impl fmt::Display for BindingScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "namespace={}", self.namespace)?;
        for (part, name) in self.names().into_iter().skip(1).filter(|(_, name)| *name != ANY) {
            write!(f, " {part}={name}")?;
        }
        for (key, value) in &self.metadata {
            write!(f, " match:{key}={value}")?;
        }
        if self.instances != InstanceKinds::default() {
            write!(f, " instances={}", self.instances.as_str())?;
        }
        Ok(())
    }
}

/// The check of a binding.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct BoundCheck {
    /// The checker, its port, and its [timing](crate::checks::check_timing).
    #[serde(flatten)]
    pub settings: ClusterSettings,
    /// The metadata key that has the port to check. For an instance without it, `settings` decide.
    pub port_key: Option<String>,
    /// Whether failures hide ephemeral instances even if none passes.
    pub allow_empty: bool,
    /// Whether it has [`Readiness::Full`]. If not, `settings` decide.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub readiness: bool,
    /// The protection threshold, 0 to 1, of those of its services whose own is not above 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protect_threshold: Option<f32>,
}

impl BoundCheck {
    /// Returns how it treats newcomers.
    pub fn effective_readiness(&self) -> Readiness {
        if self.readiness { Readiness::Full } else { self.settings.readiness() }
    }

    /// Sets its options to the requested ones, or else to those of the `stored` check that it replaces.
    #[must_use]
    pub fn with_options(
        self,
        readiness: Option<bool>,
        hide_failing: Option<bool>,
        stored: Option<&Self>,
    ) -> Self {
        let stored = stored.filter(|_| !self.settings.checker.is_none());
        let kept = |key| Some((key, stored?.settings.metadata.get(key)?));
        let kept =
            kept(KEY_READINESS).filter(|_| readiness.is_none()).into_iter().chain(kept(KEY_HIDE_FAILING));
        let metadata = self.settings.metadata.iter().chain(kept).collect();
        Self {
            settings: ClusterSettings { metadata, ..self.settings }.with_flag(KEY_HIDE_FAILING, hide_failing),
            readiness: readiness.unwrap_or_else(|| stored.is_some_and(|stored| stored.readiness)),
            ..self
        }
    }

    fn probe(&self) -> (&CheckerSettings, Option<u16>, Option<&str>) {
        (&self.settings.checker, self.settings.port(), self.port_key.as_deref())
    }
}

/// The row of a binding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StoredBinding {
    /// The instances that the binding covers.
    pub scope: BindingScope,
    /// `None` if it was removed.
    pub check: Option<BoundCheck>,
    /// The value of `check` before the last change.
    pub previous: Option<BoundCheck>,
    /// Increases whenever earlier verdicts say nothing about the new check.
    pub revision: u64,
}

impl StoredBinding {
    /// Returns the row that replaces `stored` when `scope` gets `check`.
    pub fn next(stored: Option<&Self>, scope: BindingScope, check: Option<BoundCheck>) -> Self {
        let previous = stored.and_then(|stored| stored.check.clone());
        let has_new_probe = previous.as_ref().map(BoundCheck::probe) != check.as_ref().map(BoundCheck::probe);
        let revision = stored.map_or(0, |stored| stored.revision) + u64::from(has_new_probe);
        Self { scope, check, previous, revision }
    }
}

/// A binding, prepared for matching.
#[derive(Debug, PartialEq)]
pub struct CheckBinding {
    /// Its row.
    pub stored: StoredBinding,
    /// The service clusters that it covers.
    pub clusters: Scope,
    conditions: Vec<(String, WildcardPattern)>,
    /// Shared by all its services, since a script may be large.
    pub(crate) checker: Option<Arc<CheckerSettings>>,
    /// Identifies the binding and its revision in verdicts.
    pub(crate) revision: ArcStr,
}

impl CheckBinding {
    pub(crate) fn new(stored: StoredBinding) -> Self {
        let StoredBinding { scope, check, revision, .. } = &stored;
        let conditions =
            scope.metadata.iter().map(|(key, value)| (key.clone(), WildcardPattern::wildcard(value)));
        Self {
            clusters: scope.clusters(),
            conditions: conditions.collect(),
            checker: check.as_ref().map(|check| Arc::new(check.settings.checker.clone())),
            revision: format!("{:x}.{revision}", hash(scope.id().as_bytes())).into(),
            stored,
        }
    }

    /// Returns whether it selects an instance of a service cluster that it covers.
    pub(crate) fn selects(&self, instance: &Instance) -> bool {
        let holds = |(key, pattern): &(String, WildcardPattern)| {
            instance.metadata.get(key).is_some_and(|value| pattern.matches(value))
        };
        self.stored.scope.instances.includes(instance.ephemeral) && self.conditions.iter().all(holds)
    }

    /// Returns the port in the metadata of `instance`, if the binding asks for one and it is valid.
    pub(crate) fn port_of(&self, instance: &Instance) -> Option<u16> {
        let key = self.stored.check.as_ref()?.port_key.as_ref()?;
        instance.metadata.get(key)?.trim().parse().ok().filter(|port| *port > 0)
    }

    /// Orders bindings so that the one which wins is first.
    pub(crate) fn precedence(&self) -> impl Ord {
        let scope = &self.stored.scope;
        let exact = scope.metadata.values().filter(|value| !value.contains('*')).count();
        (std::cmp::Reverse((self.clusters.narrowness(), scope.metadata.len(), exact)), scope)
    }
}
