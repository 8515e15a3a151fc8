//! Explanations of an instance's health and of a subscriber's list.

use crate::common::{MissingMember, ServiceParams};
use crate::naming::{CheckSource, InstanceOrigin, InstanceOverrides, InstanceValues};
use crate::views::{CheckOutcome, PushState, ServiceName};
use muster_core::verdicts::check_state::CheckState;
use serde_json::{Number, Value};
use std::collections::BTreeMap;

routes! {
    ExplainInstance: Get "/v3/admin/muster/explain", Read Services => InstanceExplanation;
    ExplainSubscriber: Get "/v3/admin/muster/explain/subscriber", Read Services => ListExplanation;
}

types! {
    /// Explain the health of an instance: its verdicts and thresholds.
    ///
    /// The responsible member, `judgedBy`, writes the explanation. If it does not respond, the node returns
    /// its own view and names that member in `missingMembers`.
    pub struct ExplainInstance {
        #[serde(flatten)]
        pub service: ServiceParams,
        pub ip: String,
        pub port: u16,
        /// Whether to query the other members. Default: `true`.
        pub aggregation: Option<bool>,
        /// Whether to advance the next probe of a passing instance, to at most one per second.
        /// A later request shows its verdict. Default: `false`.
        pub refresh: Option<bool>,
    }

    pub struct InstanceExplanation {
        pub ip: String,
        pub port: u16,
        pub cluster_name: String,
        pub healthy: bool,
        pub enabled: bool,
        pub ephemeral: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub origin: Option<InstanceOrigin>,
        pub time: u64,
        pub judged_here: bool,
        /// The responsible member; null on a standalone node.
        pub judged_by: Option<String>,
        /// Null if it is not checked.
        pub checker: Option<String>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub check_source: Option<CheckSource>,
        /// Absent if it is not checked.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub check_state: Option<CheckState>,
        /// Whether its check has given no verdict for 30 s.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub unverified: bool,
        /// The port that is probed, unless it is that of the instance.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub check_port: Option<u16>,
        /// Whether its check leaves it out, because it is registered in a batch.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub skipped_batch: bool,
        /// Whether clients get it as healthy because no passing instance replaces it.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub spared: bool,
        /// Whether its check rejects it as a replica, which is no problem.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub standby: bool,
        /// Whether it is a newcomer that clients get although it has only failed, because no instance passes.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub unready: bool,
        #[serde(default)]
        pub published_facts: BTreeMap<String, String>,
        #[serde(default)]
        pub facts_stale: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub overrides: Option<InstanceOverrides>,
        /// The values of its client, if there are overrides.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub registered: Option<InstanceValues>,
        pub profile: CheckProfile,
        /// Time since the last heartbeat or registration.
        pub silent_millis: Option<u64>,
        /// Null if it is not checked, or the responsible member did not respond.
        pub probe: Option<ProbeState>,
        /// Absent, like `effectiveHealthy` and `list`, until the instance is published.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub protection: Option<ProtectionState>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub effective_healthy: Option<bool>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub list: Option<ListPresence>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    /// The parameters of a check. Durations are in milliseconds.
    pub struct CheckProfile {
        pub rise: CheckParameter,
        pub fall: CheckParameter,
        pub min_interval: CheckParameter,
        pub max_interval: CheckParameter,
        pub factor: CheckParameter,
        pub timeout: CheckParameter,
        pub first_delay: CheckParameter,
        pub first_spread: CheckParameter,
        pub jitter: CheckParameter,
        pub second_opinions: CheckParameter,
        pub flap_half_life: CheckParameter,
        pub flap_suppress: CheckParameter,
        pub flap_reuse: CheckParameter,
    }

    pub struct CheckParameter {
        pub value: Number,
        /// Where it is set.
        pub source: String,
    }

    pub struct ProbeState {
        /// Consecutive passes.
        pub passes: u32,
        /// Consecutive failures.
        pub failures: u32,
        pub interval_millis: u64,
        pub runs: u64,
        pub inconclusive: u64,
        pub lateness_millis: u64,
        /// Failures that other members did not confirm.
        pub contested: u64,
        pub last: Option<LastVerdict>,
        /// Newest first.
        pub history: Vec<VerdictStreak>,
        pub damping: DampingState,
    }

    pub struct LastVerdict {
        pub time: u64,
        pub outcome: CheckOutcome,
        pub code: String,
        pub message: String,
        pub facts: BTreeMap<String, String>,
    }

    /// Consecutive verdicts with the same outcome and code.
    pub struct VerdictStreak {
        pub outcome: CheckOutcome,
        pub code: String,
        pub count: u64,
        pub since: u64,
        pub until: u64,
    }

    pub struct DampingState {
        pub held: bool,
        pub penalty: f64,
        pub held_for_millis: Option<u64>,
    }

    /// The protection threshold. It has the numbers only if it was evaluated.
    pub struct ProtectionState {
        #[schemars(extend("enum" = ["nacos", "strict", "off"]))]
        pub mode: String,
        pub reached: bool,
        #[serde(flatten)]
        pub comparison: Option<ThresholdComparison>,
    }

    pub struct ThresholdComparison {
        pub threshold: f64,
        pub healthy: usize,
        pub of: usize,
    }

    /// The state of an instance in the unfiltered list of a service.
    pub struct ListPresence {
        pub shown: bool,
        #[schemars(with = "Option<String>")]
        #[
            schemars(
                extend("enum" = ["clusters", "disabled", "held-back", "unhealthy", "failing", "sites", null])
            )
        ]
        pub left_out_by: Option<ListStepKind>,
    }

    /// Explain the steps that produce the list of a subscriber.
    ///
    /// `app`, `agent` and `clusters` default to those of its subscription.
    pub struct ExplainSubscriber {
        #[serde(flatten)]
        pub service: ServiceParams,
        pub ip: String,
        pub app: Option<String>,
        pub agent: Option<String>,
        pub clusters: Option<String>,
        #[serde(default)]
        pub healthy_only: bool,
        /// Whether to query the other members. Default: `true`.
        pub aggregation: Option<bool>,
    }

    pub struct ListExplanation {
        #[serde(flatten)]
        pub service: ServiceName,
        #[serde(flatten)]
        pub selection: ListSelection,
        pub subscriber: ExplainedSubscriber,
        pub query: ExplainedQuery,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub missing_members: Vec<MissingMember>,
    }

    // The part of an explanation that the subscriber's member writes.
    pub struct ListSelection {
        pub known: usize,
        pub shown: usize,
        pub steps: Vec<ListStep>,
        pub instances: Vec<ExplainedInstance>,
        /// If the query falls back, the sites whose copies all other fields are about.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub sites: Vec<String>,
    }

    pub struct ExplainedSubscriber {
        pub ip: String,
        pub app: String,
        pub agent: String,
        pub subscriptions: usize,
        /// Null on a standalone node, or without a subscription.
        pub member: Option<String>,
        /// Null for UDP, or without a subscription.
        #[serde(default)]
        pub push: Option<PushState>,
    }

    pub struct ExplainedQuery {
        pub clusters: String,
        pub healthy_only: bool,
    }

    pub struct ExplainedInstance {
        pub ip: String,
        pub port: u16,
        pub cluster_name: String,
        pub healthy: bool,
        pub enabled: bool,
        /// Absent if it is not checked.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub check_state: Option<CheckState>,
        pub shown: bool,
        pub shown_healthy: Option<bool>,
        #[schemars(with = "Option<String>")]
        #[schemars(extend(
            "enum" = ["clusters", "disabled", "held-back", "unhealthy", "failing", "filter", null]
        ))]
        pub left_out_by: Option<ListStepKind>,
    }

    /// A step of the selection.
    /// `protection` and `filter` have further fields; `filter` is present only if one is bound.
    /// `held-back` and `failing` are present only if they leave out an instance.
    pub struct ListStep {
        pub step: ListStepKind,
        pub left: usize,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub left_out: Option<usize>,
        #[serde(flatten)]
        pub protection: Option<ProtectionState>,
        #[serde(flatten)]
        pub filter: Option<FilterStep>,
    }

    pub struct FilterStep {
        pub plugin: String,
        pub version: String,
        pub scope: String,
        pub settings: BTreeMap<String, String>,
        #[schemars(extend("enum" = ["all", "none", "last"]))]
        pub on_fault: String,
        pub timeout_millis: u64,
        /// The labelled network that contains the subscriber.
        // Optional in a step and also nullable, which the document does not derive from an `Option`.
        #[schemars(with = "Value", extend("oneOf" = [{"type": "string"}, {"type": "null"}]))]
        pub network: Option<String>,
        /// The labels that the filter sees.
        pub labels: BTreeMap<String, String>,
        /// Those that come from the subscriber's connection instead of its network.
        #[serde(default)]
        pub connection_labels: BTreeMap<String, String>,
        /// Whether the filter selected all instances.
        pub all: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub asked: Option<FilterInputs>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub fault: Option<FilterFault>,
    }

    /// The attributes of the subscriber that a filter read. The others are null.
    pub struct FilterInputs {
        pub address: Option<String>,
        pub app: Option<String>,
        pub agent: Option<String>,
        /// Null for a label that the subscriber lacks.
        pub labels: BTreeMap<String, Option<String>>,
    }

    pub struct FilterFault {
        pub code: String,
        pub policy: String,
        pub last_answer_known: bool,
    }
}

codes! {
    #[derive(strum::IntoStaticStr)]
    #[strum(serialize_all = "kebab-case")]
    pub enum ListStepKind {
        Clusters,
        Disabled,
        HeldBack,
        Unhealthy,
        Protection,
        Failing,
        Sites,
        Filter,
        #[serde(other)]
        #[schemars(skip)]
        Unknown,
    }
}

impl ListStepKind {
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

impl CheckProfile {
    /// Returns the parameters, sorted by their keys.
    pub const fn parameters(&self) -> [(&'static str, &CheckParameter); 13] {
        [
            ("factor", &self.factor),
            ("fall", &self.fall),
            ("firstDelay", &self.first_delay),
            ("firstSpread", &self.first_spread),
            ("flapHalfLife", &self.flap_half_life),
            ("flapReuse", &self.flap_reuse),
            ("flapSuppress", &self.flap_suppress),
            ("jitter", &self.jitter),
            ("maxInterval", &self.max_interval),
            ("minInterval", &self.min_interval),
            ("rise", &self.rise),
            ("secondOpinions", &self.second_opinions),
            ("timeout", &self.timeout),
        ]
    }
}
