//! The result of a call of any kind of plugin, reduced to its effects, and the description of
//! two that differ.

use muster_core::config::{ConfigKey, ValidatorFinding};
use muster_core::rollout::{CallEffect, Difference, VerdictSummary, fingerprint, published_facts};
use muster_core::verdicts::plugin::{FoundMember, Outcome, PluginKind, Selection, Target, Verdict};
use muster_core::{Instance, ServiceKey, verdicts::facts, verdicts::roles};
use muster_wasm::{
    Delivery, FaultCase, FilterCall, FilterSubscriber, PluginError, PluginVersion, SimulatedDelivery,
    SubscriberReads,
};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Maximum number of effects that a difference lists for one version.
const MAX_SHOWN_EFFECTS: usize = 3;
/// Length of the excerpt of a text, and of its part before the first difference.
const EXCERPT_CHARS: usize = 200;
const EXCERPT_CONTEXT: usize = 60;

/// The subject of a call.
#[derive(Clone, Debug)]
pub(crate) enum Subject {
    Target(Arc<Target>),
    /// A service, and the description of its subscriber.
    List(ServiceKey, String),
    Members,
    Hook(String),
    Config(ConfigKey),
}

/// Where the input of a call comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A real call that the node makes now.
    Current,
    /// A real call that it made earlier.
    Recorded,
    /// A target that fails.
    Fault(FaultCase),
    /// Any other made-up target: its code in the API, and a phrase that completes "a target that".
    Target(&'static str, &'static str),
    /// A made-up input of another kind of plugin, with a clause that describes it.
    Generated(String),
}

/// The outcome and the effects of a call. Messages are not compared.
#[derive(Clone, Debug)]
pub(crate) struct CallResult {
    pub(crate) subject: Subject,
    pub(crate) summary: VerdictSummary,
    /// Each is a text for operators, and a number that is compared but not shown.
    pub(crate) effects: BTreeSet<(String, u64)>,
    /// Whether the plugin reported a fault instead of a result.
    pub(crate) is_fault: bool,
}

impl CallResult {
    fn new(subject: Subject, outcome: Outcome, message: &str, effects: BTreeSet<(String, u64)>) -> Self {
        Self { subject, summary: VerdictSummary::new(outcome, message), effects, is_fault: false }
    }

    pub(crate) fn of_fault(subject: Subject, message: &str) -> Self {
        Self { is_fault: true, ..Self::new(subject, Outcome::Inconclusive, message, BTreeSet::new()) }
    }

    /// Numbers in facts count too, because both versions get the same response.
    pub(crate) fn of_verdict(target: &Arc<Target>, verdict: &Verdict, published: &[String]) -> Self {
        let facts = published_facts(verdict, published).map(|(name, value)| format!("{name}={value}"));
        let rejected = roles::rejected(verdict).map(|role| format!("rejected as {role}"));
        let effects = facts.chain(rejected).map(|effect| (effect, 0)).collect();
        let mut result =
            Self::new(Subject::Target(target.clone()), verdict.outcome, &verdict.message, effects);
        result.summary.code.clone_from(&verdict.code);
        result
    }

    /// Returns the effect of a filter's selection from `instances`.
    pub(crate) fn of_selection(
        call: &FilterCall,
        instances: &[Arc<Instance>],
        (selection, reads): &(Selection, SubscriberReads),
    ) -> Self {
        let is_selected = |index: &u32| match selection {
            Selection::All => true,
            Selection::Only(indices) => indices.binary_search(index).is_ok(),
        };
        let effect = |(index, instance): (u32, &Arc<Instance>)| {
            let is_bare_ipv6 = instance.ip.contains(':') && !instance.ip.starts_with('[');
            let bracketed = is_bare_ipv6.then(|| format!("[{}]:{}", instance.ip, instance.port));
            (bracketed.unwrap_or_else(|| instance.address()), u64::from(index))
        };
        let effects = (0..).zip(instances).filter(|(index, _)| is_selected(index)).map(effect).collect();
        let (outcome, code) = selection_kind(selection, instances.len());
        Self::new(Subject::list(&call.service, &call.subscriber, reads), outcome, code, effects)
    }

    /// Returns the effect of a list of members.
    pub(crate) fn of_members(members: &[FoundMember], default_port: u16) -> Self {
        // Numbers change by themselves, so only their presence counts.
        let entry = |(key, value): &(String, String)| match facts::number(value) {
            Some(_) => format!(" {key}"),
            None => format!(" {key}={value}"),
        };
        let effect = |FoundMember { address, port, metadata }: &FoundMember| {
            let metadata: BTreeSet<String> = metadata.iter().map(entry).collect();
            (format!("{address}:{}{}", port.unwrap_or(default_port), String::from_iter(metadata)), 0)
        };
        let message = format!("members: {}", members.len());
        Self::new(Subject::Members, Outcome::Passed, &message, members.iter().map(effect).collect())
    }

    /// Paths and the values of headers are not shown, because they may be derived from secrets.
    /// The user agent often has the plugin's version, and is not compared.
    pub(crate) fn of_delivery(
        hook: &str,
        SimulatedDelivery { delivery, requests }: &SimulatedDelivery,
    ) -> Self {
        let mut effects = BTreeSet::new();
        for (nth, request) in (0..).zip(requests) {
            let text = |part| request[part].as_str().map_or_else(|| request[part].to_string(), str::to_owned);
            effects
                .extend(["body", "endpoint", "method"].map(|part| (format!("{part} {}", text(part)), nth)));
            effects.extend(["path", "tls"].map(|part| (part.to_owned(), fingerprint(&(nth, text(part))))));
            for header in request["headers"].as_array().into_iter().flatten() {
                let name = header[0].as_str().unwrap_or_default().to_ascii_lowercase();
                let value = fingerprint(&(nth, header[1].as_str()));
                effects.extend((name != "user-agent").then(|| (format!("header {name}"), value)));
            }
        }
        if matches!(delivery, Delivery::Retry { after: Some(_), .. }) {
            effects.insert(("a delay before the retry".to_owned(), 0));
        }
        let (outcome, code) = delivery_kind(delivery);
        Self::new(Subject::Hook(hook.to_owned()), outcome, &format!("the events are {code}"), effects)
    }

    /// Returns the effect of a validator's findings, which is the keys with errors.
    pub(crate) fn of_findings(key: &ConfigKey, findings: &[ValidatorFinding]) -> Self {
        let effect = |ValidatorFinding { path, .. }: &ValidatorFinding| {
            let shown = if path.is_empty() { "the content" } else { path };
            (format!("an error in {shown}"), fingerprint(path))
        };
        let effects: BTreeSet<_> = findings.iter().filter(|finding| finding.is_error).map(effect).collect();
        let (outcome, message) = match effects.first() {
            Some((first, _)) => (Outcome::Failed, first.clone()),
            None => (Outcome::Passed, "no errors".to_owned()),
        };
        Self::new(Subject::Config(key.clone()), outcome, &message, effects)
    }

    pub(crate) fn effect(&self) -> CallEffect {
        CallEffect::of(&(self.summary.outcome, self.is_fault, &self.effects))
    }

    /// Describes how `candidate` differs from this result of the active version, if it does.
    pub(crate) fn difference(&self, candidate: &Self, origin: &Origin) -> Option<Difference> {
        let is_down = |result: &Self| matches!(result.summary.outcome, Outcome::Failed | Outcome::FailedNow);
        // Detecting a made-up failure that the active version misses needs no decision.
        let is_improvement = matches!(origin, Origin::Fault(_)) && is_down(candidate) && !is_down(self);
        if self.effect() == candidate.effect() || is_improvement {
            return None;
        }
        let shown = |result: &Self| result.effects.iter().map(|(text, _)| text.clone()).collect();
        let of_lists = match (&self.subject, origin) {
            _ if self.is_fault || candidate.is_fault => None,
            (Subject::List(service, subscriber), _) => {
                let subscriber = format!("{subscriber}{}", origin.remark());
                Difference::filter(service, subscriber, &shown(self), &shown(candidate))
            }
            (Subject::Members, Origin::Current) => Difference::lookup(&shown(self), &shown(candidate)),
            _ => None,
        };
        of_lists.or_else(|| Some(self.subject.difference(origin, self.summaries(candidate))))
    }

    /// Shows the messages of two results whose outcomes differ, and otherwise the effects that only one has.
    fn summaries(&self, candidate: &Self) -> [VerdictSummary; 2] {
        if (self.summary.outcome, self.is_fault) != (candidate.summary.outcome, candidate.is_fault) {
            return [self.summary.clone(), candidate.summary.clone()];
        }
        let only = |one: &Self, other: &Self| {
            let effects = one.effects.difference(&other.effects).take(MAX_SHOWN_EFFECTS);
            effects.map(|(text, _)| text.as_str()).collect::<Vec<_>>().join(", ")
        };
        let before = only(self, candidate);
        let mut after = only(candidate, self);
        if before == after {
            after += " (another value)";
        }
        let same = before.chars().zip(after.chars()).take_while(|(one, other)| one == other).count();
        let summary = |result: &Self, text: &str, other: &str| {
            let text = if text.is_empty() { &format!("without {other}") } else { text };
            let message =
                text.chars().skip(same.saturating_sub(EXCERPT_CONTEXT)).take(EXCERPT_CHARS).collect();
            VerdictSummary { message, ..result.summary.clone() }
        };
        [summary(self, &before, &after), summary(candidate, &after, &before)]
    }
}

impl Subject {
    /// Describes a subscriber by its address and the labels that the filter read.
    pub(crate) fn list(service: &ServiceKey, subscriber: &FilterSubscriber, reads: &SubscriberReads) -> Self {
        let labels = subscriber.labels.iter().filter(|(name, _)| reads.labels.contains_key(*name));
        let labels: Vec<String> = labels.map(|(name, value)| format!("{name}={value}")).collect();
        let description = match subscriber.address.as_str() {
            "" => "without labels".to_owned(),
            address if labels.is_empty() => address.to_owned(),
            address => format!("{address} ({})", labels.join(" ")),
        };
        Self::List(service.clone(), description.chars().take(EXCERPT_CHARS).collect())
    }

    /// Names a call in a sentence.
    pub(crate) fn describe(&self, origin: &Origin) -> String {
        if let Some((_, description)) = origin.target() {
            return format!("a target that {description}");
        }
        let name = match self {
            Self::Target(target) => format!("{}:{} of {}", target.address, target.port, target.service),
            Self::List(service, subscriber) => format!("subscriber {subscriber} of {service}"),
            Self::Members => "the member list".to_owned(),
            Self::Hook(name) => format!("hook {name}"),
            Self::Config(key) => {
                format!("{}/{} in namespace {}", key.group(), key.data_id(), key.namespace())
            }
        };
        name + &origin.remark()
    }

    fn difference(&self, origin: &Origin, [active, candidate]: [VerdictSummary; 2]) -> Difference {
        let (kind, change) = match (self, origin.target()) {
            (_, Some((fault, description))) => {
                return Difference::Simulated { fault, description, active, candidate };
            }
            (Self::Target(target), _) => return Difference::health(target, true, [active, candidate]),
            (Self::List(..), _) => ("filter", "get other instances"),
            (Self::Members, _) => ("lookup", "differ"),
            (Self::Hook(_), _) => ("hook", "act differently"),
            (Self::Config(_), _) => ("config", "get another verdict"),
        };
        let name = self.describe(origin);
        Difference::case(kind, &name, format!("{name} would {change}"), [active, candidate])
    }
}

impl Origin {
    pub(crate) const fn is_real(&self) -> bool {
        matches!(self, Self::Current | Self::Recorded)
    }

    /// Returns the code and the description of a made-up target.
    fn target(&self) -> Option<(String, String)> {
        match self {
            Self::Fault(fault) => Some((fault.code(), fault.description())),
            Self::Target(code, description) => Some(((*code).to_owned(), (*description).to_owned())),
            _ => None,
        }
    }

    fn remark(&self) -> String {
        match self {
            Self::Recorded => " (in an earlier call)".to_owned(),
            Self::Generated(clause) => format!(" ({clause})"),
            _ => String::new(),
        }
    }
}

/// Returns the outcome and the code of a selection from `count` instances.
/// Only a narrowed list counts as passed.
pub(crate) const fn selection_kind(selection: &Selection, count: usize) -> (Outcome, &'static str) {
    match selection {
        Selection::Only(indices) if indices.is_empty() && count > 0 => (Outcome::Failed, "none"),
        Selection::Only(indices) if indices.len() < count => (Outcome::Passed, "some"),
        _ => (Outcome::Inconclusive, "all"),
    }
}

pub(crate) const fn delivery_kind(delivery: &Delivery) -> (Outcome, &'static str) {
    match delivery {
        Delivery::Delivered => (Outcome::Passed, "delivered"),
        Delivery::Retry { .. } => (Outcome::Inconclusive, "retried"),
        Delivery::Rejected { .. } => (Outcome::Failed, "dropped"),
    }
}

/// Describes a failed call of `version` for its history. A validator's message may quote the content.
pub(crate) fn failure_text(version: &PluginVersion, error: &PluginError) -> String {
    let is_validator = version.manifest().plugin.kind == PluginKind::ConfigValidator;
    if is_validator { error.code().to_owned() } else { error.to_string() }
}
