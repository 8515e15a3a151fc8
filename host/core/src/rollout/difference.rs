//! Differences between a candidate and the active version, and the operator's decision about them.
//!
//! They are replicated, so a new variant or field needs a new command level.

use super::verdict::published_facts;
use crate::base::ids::ServiceKey;
use crate::verdicts::plugin::{Outcome, Target, Verdict};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// Maximum number of differences that are kept for one candidate.
pub const MAX_DIFFERENCES: usize = 50;
/// Maximum number of addresses listed in one difference.
const MAX_ADDRESSES: usize = 10;

/// Something that would change if the candidate became active.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(inline)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Difference {
    /// The versions of a health check judge an instance differently.
    Health {
        /// Namespace id.
        namespace: String,
        /// Group of the service.
        group: String,
        /// Bare service name.
        service: String,
        /// The checked `address:port`.
        address: String,
        /// Whether the verdicts are for a response that was recorded earlier.
        recorded: bool,
        /// The active version's verdict.
        active: VerdictSummary,
        /// The candidate's verdict.
        candidate: VerdictSummary,
    },
    /// The versions respond differently to a test case.
    Simulated {
        /// For a simulated target: `refuses`, `unreachable`, `times-out`, `closes`, `noise`, `silence`,
        /// `status-500`, `empty-body` or `cut-off`, with `@N` if only step N is broken; or `ipv6`,
        /// `host-name`, `splits`, `stalls` or `changes`. For any other case: `KIND:NAME`.
        fault: String,
        /// For a simulated target, a phrase that completes "a target that". For any other case,
        /// the whole headline.
        description: String,
        /// The active version's verdict.
        active: VerdictSummary,
        /// The candidate's verdict.
        candidate: VerdictSummary,
    },
    /// A subscriber would get other instances.
    Filter {
        /// Namespace id.
        namespace: String,
        /// Group of the service.
        group: String,
        /// Bare service name.
        service: String,
        /// The subscriber's address and labels.
        subscriber: String,
        /// Instances that only the candidate selects.
        gained: AddressList,
        /// Instances that only the active version selects.
        lost: AddressList,
    },
    /// The member list would change.
    Lookup {
        /// Members that only the candidate finds.
        added: AddressList,
        /// Members that only the active version finds.
        dropped: AddressList,
    },
}

/// A verdict without its facts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "ComparedVerdict")]
pub struct VerdictSummary {
    /// Effect on health.
    pub outcome: Outcome,
    /// Stable dotted code.
    pub code: String,
    /// Human-readable message.
    pub message: String,
}

/// The first of a set of `address:port` entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AddressList {
    /// Size of the whole set.
    pub count: usize,
    /// Its first entries.
    pub items: Vec<String>,
}

/// The result of giving both versions the same inputs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Comparison {
    /// Number of inputs.
    pub cases: u64,
    /// Number of those that are real calls.
    pub real_cases: u64,
    /// The first differences.
    pub differences: Vec<Difference>,
    /// The cases that the versions were not compared on.
    pub unseen: Vec<String>,
}

/// The differences of a plugin's newest version, and whether an operator has accepted them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Review {
    /// The differences that the members have reported.
    pub differences: Vec<Difference>,
    /// Whether an operator has accepted them, and any that are found later.
    pub accepted: bool,
}

impl Review {
    /// Returns whether the version waits for an operator.
    pub const fn is_paused(&self) -> bool {
        !self.accepted && !self.differences.is_empty()
    }

    /// Returns whether nothing was reported or decided.
    pub const fn is_empty(&self) -> bool {
        !self.accepted && self.differences.is_empty()
    }
}

/// Adds the differences with a new subject to `all`, up to [`MAX_DIFFERENCES`]. A live verdict replaces a
/// recorded one. Returns whether `all` changed.
pub fn merge_differences(all: &mut Vec<Difference>, new: &[Difference]) -> bool {
    let is_recorded =
        |difference: &Difference| matches!(difference, Difference::Health { recorded: true, .. });
    let mut has_changed = false;
    for difference in new {
        match all.iter().position(|known| known.subject() == difference.subject()) {
            Some(at) if is_recorded(&all[at]) && !is_recorded(difference) => all[at] = difference.clone(),
            None if all.len() < MAX_DIFFERENCES => all.push(difference.clone()),
            _ => continue,
        }
        has_changed = true;
    }
    has_changed
}

impl Difference {
    /// Describes two verdicts on an instance.
    pub fn health(target: &Target, recorded: bool, [active, candidate]: [VerdictSummary; 2]) -> Self {
        let Target { address, port, .. } = target;
        let is_bare_ipv6 = address.contains(':') && !address.starts_with('[');
        Self::Health {
            namespace: target.namespace.clone(),
            group: target.group.clone(),
            service: target.service.clone(),
            address: if is_bare_ipv6 { format!("[{address}]:{port}") } else { format!("{address}:{port}") },
            recorded,
            active,
            candidate,
        }
    }

    /// Describes a test case other than a simulated target.
    pub fn case(kind: &str, name: &str, headline: String, [active, candidate]: [VerdictSummary; 2]) -> Self {
        Self::Simulated { fault: format!("{kind}:{name}"), description: headline, active, candidate }
    }

    /// Compares the instances that two versions of a filter select. Returns `None` if they are the same.
    pub fn filter(
        service: &ServiceKey,
        subscriber: String,
        active: &BTreeSet<String>,
        candidate: &BTreeSet<String>,
    ) -> Option<Self> {
        (active != candidate).then(|| Self::Filter {
            namespace: service.namespace().to_owned(),
            group: service.group().to_owned(),
            service: service.name().to_owned(),
            subscriber,
            gained: AddressList::only_in(candidate, active),
            lost: AddressList::only_in(active, candidate),
        })
    }

    /// Compares the members that two versions of a lookup find. Returns `None` if they are the same.
    pub fn lookup(active: &BTreeSet<String>, candidate: &BTreeSet<String>) -> Option<Self> {
        (active != candidate).then(|| Self::Lookup {
            added: AddressList::only_in(candidate, active),
            dropped: AddressList::only_in(active, candidate),
        })
    }

    /// Identifies what the difference is about.
    fn subject(&self) -> [&str; 4] {
        match self {
            Self::Health { namespace, group, service, address: subject, .. }
            | Self::Filter { namespace, group, service, subscriber: subject, .. } => {
                [namespace, group, service, subject]
            }
            Self::Simulated { fault, .. } => ["", "", "", fault],
            Self::Lookup { .. } => [""; 4],
        }
    }

    /// Returns one line that says what would change.
    pub fn headline(&self) -> String {
        let service = || {
            let [namespace, group, service, _] = self.subject();
            ServiceKey::new(namespace, group, service)
        };
        match self {
            Self::Health { address, recorded, active, candidate, .. } => {
                let source = if *recorded { ", given a response that it sent earlier" } else { "" };
                format!("{address} of {} would {}{source}", service(), consequence(active, candidate))
            }
            Self::Simulated { fault, description, .. } if fault.contains(':') => description.clone(),
            Self::Simulated { description, active, candidate, .. } => {
                format!("a target that {description} would {}", consequence(active, candidate))
            }
            Self::Filter { subscriber, gained, lost, .. } => {
                let changes = list_changes([("gain", gained), ("lose", lost)]);
                format!("subscriber {subscriber} of {} would {changes}", service())
            }
            Self::Lookup { added, dropped } => {
                format!("the member list would {}", list_changes([("add", added), ("drop", dropped)]))
            }
        }
    }

    /// Returns the verdicts of the active version and of the candidate, unless lists differ.
    pub const fn verdicts(&self) -> Option<(&VerdictSummary, &VerdictSummary)> {
        match self {
            Self::Health { active, candidate, .. } | Self::Simulated { active, candidate, .. } => {
                Some((active, candidate))
            }
            Self::Filter { .. } | Self::Lookup { .. } => None,
        }
    }
}

fn consequence(active: &VerdictSummary, candidate: &VerdictSummary) -> &'static str {
    use Outcome::{Failed, FailedNow, Inconclusive, Passed, Warning};
    match (active.outcome, candidate.outcome) {
        (before, after) if before == after => "publish other facts",
        (Warning, Passed) => "lose its warning",
        (Passed, Warning) => "have a warning",
        (_, Passed | Warning) => "be healthy",
        (_, Inconclusive) => "keep its previous health",
        (Failed, FailedNow) => "be unhealthy after the first failure",
        (FailedNow, Failed) => "be unhealthy only after several failures",
        (_, Failed | FailedNow) => "be unhealthy",
    }
}

fn list_changes(changes: [(&str, &AddressList); 2]) -> String {
    let changes = changes.into_iter().filter(|(_, list)| list.count > 0);
    changes.map(|(verb, list)| format!("{verb} {list}")).collect::<Vec<_>>().join(" and ")
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.headline())?;
        let Some((active, candidate)) = self.verdicts() else { return Ok(()) };
        write!(f, " (active version: {active}; new version: {candidate})")
    }
}

impl VerdictSummary {
    /// Summarises a result that is no verdict.
    pub fn new(outcome: Outcome, message: impl Into<String>) -> Self {
        Self { outcome, code: String::new(), message: message.into() }
    }

    /// Summarises two verdicts that differ. If their outcomes are equal, it shows the facts `published`.
    pub fn pair(verdicts: [&Verdict; 2], published: &[String]) -> [Self; 2] {
        verdicts.map(|verdict| {
            let facts = published_facts(verdict, published).map(|(name, value)| format!("{name}={value}"));
            let message = match facts.collect::<Vec<_>>().join(" ") {
                _ if verdicts[0].outcome != verdicts[1].outcome => verdict.message.clone(),
                facts if facts.is_empty() => "no facts".to_owned(),
                facts => facts,
            };
            Self { outcome: verdict.outcome, code: verdict.code.clone(), message }
        })
    }
}

impl fmt::Display for VerdictSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.outcome.as_str())?;
        let detail = [&self.message, &self.code].into_iter().find(|text| !text.is_empty());
        detail.map_or(Ok(()), |detail| write!(f, ", {detail}"))
    }
}

impl AddressList {
    fn only_in(these: &BTreeSet<String>, others: &BTreeSet<String>) -> Self {
        let only = these.difference(others);
        Self { count: only.clone().count(), items: only.take(MAX_ADDRESSES).cloned().collect() }
    }
}

impl fmt::Display for AddressList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.items.join(", "))?;
        match self.count.saturating_sub(self.items.len()) {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}
