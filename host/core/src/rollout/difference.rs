//! The differences between a candidate and the active version: how they are stored, merged and worded.
//!
//! The *candidate* is the new version of a plugin. A [`Difference`] is something that its activation would
//! change, such as "10.0.0.5:6379 would be unhealthy". The *subject* of a difference is the instance,
//! subscriber, test case or member list concerned. The [`Review`] collects the differences from all members,
//! and pauses the rollout until an operator accepts them.
//!
//! Change this file for the text that the operator reads. Whether two verdicts differ is decided in
//! `verdict.rs`, whether a live difference is proven in `evidence.rs`, and how a pause changes the Raft state
//! in `desired.rs`.
//!
//! Differences are replicated, so a new variant or field needs a new command level (`MAX_COMMAND_LEVEL` in
//! `persist/mod.rs`). The doc comments of the types that derive `JsonSchema` are a part of the OpenAPI
//! document.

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

// `Simulated` covers every test case that is not about a real instance, subscriber or member list, also for
// event hooks and validators. `Difference::case` builds such a difference.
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

/// The result of giving both versions the same test cases.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Comparison {
    /// Number of inputs.
    pub cases: u64,
    /// Number of those inputs that come from real calls.
    pub real_cases: u64,
    /// The first differences, up to [`MAX_DIFFERENCES`].
    pub differences: Vec<Difference>,
    /// Descriptions of the kinds of call on which the versions were not compared, for the operator.
    pub unseen: Vec<String>,
}

/// The differences of a plugin's most recently installed version, and whether an operator has accepted them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Review {
    /// The differences that the members have reported.
    pub differences: Vec<Difference>,
    /// Whether an operator has accepted these differences, and any that are found later for this
    /// installation.
    pub accepted: bool,
}

impl Review {
    /// Returns whether the version has differences that wait for an operator's decision.
    pub const fn is_paused(&self) -> bool {
        !self.accepted && !self.differences.is_empty()
    }

    /// Returns whether nothing was reported or decided.
    pub const fn is_empty(&self) -> bool {
        !self.accepted && self.differences.is_empty()
    }
}

/// Adds the differences with a new subject to `all`, up to [`MAX_DIFFERENCES`]. Returns whether `all`
/// changed.
///
/// Each subject is listed once, however many calls or members report that subject. The first report stays,
/// except that a live verdict on an instance replaces a verdict on a recorded response.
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
    /// Describes two verdicts on an instance. `recorded` says that both versions judged a recorded response
    /// instead of the live instance.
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

    /// Describes a test case other than a simulated target. `headline` is the whole line for the operator.
    pub fn case(kind: &str, name: &str, headline: String, [active, candidate]: [VerdictSummary; 2]) -> Self {
        Self::Simulated { fault: format!("{kind}:{name}"), description: headline, active, candidate }
    }

    /// Compares the instances that two versions of a filter select. Returns `None` if the sets are equal.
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

    /// Compares the members that two versions of a lookup find. Returns `None` if the sets are equal.
    pub fn lookup(active: &BTreeSet<String>, candidate: &BTreeSet<String>) -> Option<Self> {
        (active != candidate).then(|| Self::Lookup {
            added: AddressList::only_in(candidate, active),
            dropped: AddressList::only_in(active, candidate),
        })
    }

    /// Returns the key by which differences are merged: namespace, group, service, and the address,
    /// subscriber or test case. Parts that do not apply are empty.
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
            // `KIND:NAME` marks a difference from `case`, whose description is the whole headline.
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

    /// Returns the verdicts of the active version and of the candidate, or `None` for a filter's or a
    /// lookup's lists.
    pub const fn verdicts(&self) -> Option<(&VerdictSummary, &VerdictSummary)> {
        match self {
            Self::Health { active, candidate, .. } | Self::Simulated { active, candidate, .. } => {
                Some((active, candidate))
            }
            Self::Filter { .. } | Self::Lookup { .. } => None,
        }
    }
}

/// Returns the phrase that completes "the instance would …".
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

/// Returns a phrase such as "gain 10.0.0.5:80 and lose 10.0.0.6:80".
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
    /// Summarises a result that is not a health check's verdict, and so has no code.
    pub fn new(outcome: Outcome, message: impl Into<String>) -> Self {
        Self { outcome, code: String::new(), message: message.into() }
    }

    /// Summarises two verdicts that differ. If their outcomes are equal, the difference is in the facts, so
    /// each message lists the role and the facts named in `published`.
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
