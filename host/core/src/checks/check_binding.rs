//! Bindings: health checks that apply to a whole scope of services, and are stored in the cluster.
//!
//! For example, `muster check bind` can give an HTTP check to every service `orders-*` in the namespace
//! `prod`, including services that register later.
//!
//! - A [`BindingScope`] says which instances a binding covers. It also identifies the binding.
//! - A [`BoundCheck`] is the check with its options.
//! - A [`StoredBinding`] is the durable row. It has the previous check for an undo, and the *revision*, which
//!   increases when earlier verdicts no longer apply.
//! - A [`CheckBinding`] is that row, prepared for matching instances.
//!
//! The order among bindings is `CheckBinding::precedence` in this file. To change how a binding competes with
//! the rules of the settings, or with a service cluster's own check, see `CheckRules::candidates` in
//! `health.rs`. The routes are in `host/registry/src/http/v3/bindings.rs`.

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

/// Maximum number of bindings, including removed bindings that can be restored. The limit exists because each
/// registration is compared with all bindings.
pub const MAX_CHECK_BINDINGS: usize = 256;
/// The pattern that matches every name.
pub const ANY: &str = "*";
/// Recorded with a failure in place of the check's revision, if the binding has `--allow-empty`. The instance
/// is then hidden even without a replacement; see `naming/lists/calls.rs`.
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
    /// Returns the name of this value in requests and files.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Ephemeral => "ephemeral",
            Self::Persistent => "persistent",
            Self::All => "all",
        }
    }

    /// Returns whether these kinds include an instance whose flag is `ephemeral`.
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

/// Why a [`BindingScope`] was rejected. A text field names the invalid part, such as `group`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidScope {
    /// The part is empty.
    #[error("{0}: must not be empty; * matches every name")]
    Empty(&'static str),
    /// The part has more than this number of bytes.
    #[error("{0}: must have at most {1} bytes")]
    TooLong(&'static str, usize),
    /// The part is a list with commas, or a name with its group, as in `DEFAULT_GROUP@@orders`.
    #[error("{0}: must be one name, in which * is a wildcard")]
    Several(&'static str),
    /// The part has a control character.
    #[error("{0}: must not contain control characters")]
    Control(&'static str),
    /// No namespace ID can match the pattern.
    #[error("namespace: must be an ID, which has only ASCII letters, digits, - and _; * is a wildcard")]
    Namespace,
    /// There are too many metadata conditions, or a key or value is empty or too long.
    #[error(
        "match: must have at most {MAX_CONDITIONS} keys; keys and values must have 1 to \
         {MAX_NAME_BYTES} bytes"
    )]
    Conditions,
}

impl BindingScope {
    /// Returns the scope of all ephemeral instances in `namespace`.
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

    /// Returns the patterns for the namespace, group, service and service cluster, each with the name of its
    /// field.
    pub fn names(&self) -> [(&'static str, &str); 4] {
        [
            ("namespace", &self.namespace),
            ("group", &self.group),
            ("service", &self.service),
            ("cluster", &self.cluster),
        ]
    }

    /// Returns the key of the binding's row: a JSON array of all fields. Stored rows have this key, so its
    /// format must not change.
    pub fn id(&self) -> String {
        let Self { namespace, group, service, cluster, metadata, instances } = self;
        serde_json::json!([namespace, group, service, cluster, Vec::from_iter(metadata), instances])
            .to_string()
    }

    /// Returns the service clusters that the scope covers, without its conditions on single instances.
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

/// Formats the scope for operators, without the defaults:
/// `namespace=prod service=orders-* match:side=provider`.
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

/// The check that a binding applies, with its options.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct BoundCheck {
    /// The checker, its port, and its [timing](crate::checks::check_timing).
    #[serde(flatten)]
    pub settings: ClusterSettings,
    /// The key in an instance's metadata that has the port to probe, such as a management port. For an
    /// instance without a valid port there, `settings` decide.
    pub port_key: Option<String>,
    /// Whether failing ephemeral instances are hidden even if no instance passes, so that the list can become
    /// empty.
    pub allow_empty: bool,
    /// Whether the check has [`Readiness::Full`], as with `--readiness`. If not, `settings` decide about its
    /// readiness.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub readiness: bool,
    /// The protection threshold, 0 to 1, for the covered services that have no threshold above 0 of their
    /// own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protect_threshold: Option<f32>,
}

impl BoundCheck {
    /// Returns whether the check holds back new instances until their first pass, and with which timing.
    pub fn effective_readiness(&self) -> Readiness {
        if self.readiness { Readiness::Full } else { self.settings.readiness() }
    }

    /// Sets the options `readiness` and `hide_failing`. An option that the request omits keeps its value from
    /// the `stored` check that this check replaces.
    ///
    /// For example, a request that changes only the path keeps `--hide-failing=false`. The checker `NONE`
    /// keeps no stored option.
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

    /// Returns the parts that decide what a probe does. The timing and the options are not among them.
    fn probe(&self) -> (&CheckerSettings, Option<u16>, Option<&str>) {
        (&self.settings.checker, self.settings.port(), self.port_key.as_deref())
    }
}

/// The durable row of a binding.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct StoredBinding {
    /// The instances that the binding covers.
    pub scope: BindingScope,
    /// The current check. `None` if the binding was removed; the row stays so that an undo can restore it.
    pub check: Option<BoundCheck>,
    /// The value of `check` before the last change, for an undo.
    pub previous: Option<BoundCheck>,
    /// Increases whenever earlier verdicts say nothing about the new check. For example, a new path or port
    /// increases the revision, and a new interval does not.
    pub revision: u64,
}

impl StoredBinding {
    /// Returns the row that replaces `stored` when `scope` gets `check`. With `None` as the check, the
    /// binding is removed.
    pub fn next(stored: Option<&Self>, scope: BindingScope, check: Option<BoundCheck>) -> Self {
        let previous = stored.and_then(|stored| stored.check.clone());
        let has_new_probe = previous.as_ref().map(BoundCheck::probe) != check.as_ref().map(BoundCheck::probe);
        let revision = stored.map_or(0, |stored| stored.revision) + u64::from(has_new_probe);
        Self { scope, check, previous, revision }
    }
}

/// A stored binding, with its patterns compiled for matching instances.
#[derive(Debug, PartialEq)]
pub struct CheckBinding {
    /// The binding's row.
    pub stored: StoredBinding,
    /// The [id](BindingScope::id) of its scope, which is too slow to compute for each comparison.
    pub(crate) id: String,
    /// The service clusters that the binding covers.
    pub clusters: Scope,
    /// The metadata keys that an instance must have, each with the pattern of its value.
    conditions: Vec<(String, WildcardPattern)>,
    /// The checker, shared by all covered services because a script may be large. `None` if the binding was
    /// removed.
    pub(crate) checker: Option<Arc<CheckerSettings>>,
    /// Identifies the binding and its revision in the check records of instances:
    /// `<hash of the scope>.<revision>`.
    pub(crate) revision: ArcStr,
}

impl CheckBinding {
    pub(crate) fn new(stored: StoredBinding) -> Self {
        let StoredBinding { scope, check, revision, .. } = &stored;
        let conditions =
            scope.metadata.iter().map(|(key, value)| (key.clone(), WildcardPattern::wildcard(value)));
        let id = scope.id();
        Self {
            clusters: scope.clusters(),
            conditions: conditions.collect(),
            checker: check.as_ref().map(|check| Arc::new(check.settings.checker.clone())),
            revision: format!("{:x}.{revision}", hash(id.as_bytes())).into(),
            id,
            stored,
        }
    }

    /// Returns whether `instance` has the kind and the metadata that the binding asks for. The caller must
    /// already have matched its service cluster against `clusters`.
    pub(crate) fn selects(&self, instance: &Instance) -> bool {
        let holds = |(key, pattern): &(String, WildcardPattern)| {
            instance.metadata.get(key).is_some_and(|value| pattern.matches(value))
        };
        self.stored.scope.instances.includes(instance.ephemeral) && self.conditions.iter().all(holds)
    }

    /// Returns the port in the metadata of `instance`. Returns `None` if the binding has no port key, or if
    /// the instance has no valid port under that key.
    pub(crate) fn port_of(&self, instance: &Instance) -> Option<u16> {
        let key = self.stored.check.as_ref()?.port_key.as_ref()?;
        instance.metadata.get(key)?.trim().parse().ok().filter(|port| *port > 0)
    }

    /// Returns a key that sorts the winning binding first.
    ///
    /// The narrower scope wins, then the binding with more metadata conditions, then the binding with more
    /// conditions without a wildcard. The scope itself breaks a tie, so that all members choose the same
    /// binding.
    pub(crate) fn precedence(&self) -> impl Ord {
        let scope = &self.stored.scope;
        let exact = scope.metadata.values().filter(|value| !value.contains('*')).count();
        (std::cmp::Reverse((self.clusters.narrowness(), scope.metadata.len(), exact)), scope)
    }
}
