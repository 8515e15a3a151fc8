//! The rollout of a candidate, and its rollback.

use muster_core::rollout::{Difference, RollbackReason};
use serde_json::Value;

pub(super) const STAGES: [&str; 10] = [
    "received",
    "verified",
    "compiled",
    "validated",
    "shadow",
    "canary",
    "paused",
    "ready",
    "probation",
    "active",
];

types! {
    /// Counts are those of this member: results before or in probation, failures throughout.
    #[derive(Default)]
    pub struct Rollout {
        /// `received`, `verified` and `compiled` name the last completed step. Only a health check with
        /// targets has `shadow`. `canary` is not used.
        #[schemars(extend("enum" = STAGES))]
        pub stage: String,
        pub since: u64,
        pub sha256: String,
        /// Of the probes in shadow.
        pub share: Option<f64>,
        pub progress: Option<RolloutProgress>,
        /// The least time until activation, or until the end of probation.
        pub remaining_millis: Option<u64>,
        /// Whether it goes through shadow; false until it is validated.
        #[serde(default)]
        pub has_trial: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub limits: Option<RolloutThresholds>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub tests: Option<RolloutTests>,
        /// At most 50. While it is paused, those of all members.
        #[serde(default)]
        pub differences: Vec<RolloutDifference>,
        #[serde(default)]
        pub accepted: bool,
        /// In a pause, the number of targets on which this member has yet to compare the versions.
        #[serde(default)]
        pub uncompared: u64,
        pub answers: u64,
        pub agreed: u64,
        pub disagreed: u64,
        pub traps: u64,
        pub deadlines: u64,
        pub faults: u64,
        pub p99_micros: u64,
        pub active_p99_micros: u64,
        /// Whether it is stalled for lack of probes.
        pub quiet: bool,
        /// `waiting` in English.
        pub waits_for: Option<String>,
        /// If `waitsFor` counts towards a goal, the goal alone, such as `50 comparisons, at least 60 s`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub goal: Option<String>,
        /// The count towards `goal`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub reached: Option<u64>,
        #[schemars(extend("enum" = [
            "files", "decision", "active-verdict", "runs", "probes", "members", "calls", "probation", null,
        ]))]
        pub waiting: Option<String>,
        pub members: Option<RolloutMembers>,
    }

    pub struct RolloutProgress {
        pub runs: u64,
        pub needed_runs: u64,
        pub needed_millis: u64,
    }

    pub struct RolloutThresholds {
        pub mismatches: f64,
        pub faults: f64,
        pub slowdown: u16,
        /// Always zero, because there is no canary stage. Programs of 0.10.0 require it.
        #[serde(default)]
        pub canary_share: f64,
        pub probation_millis: u64,
    }

    pub struct RolloutTests {
        pub cases: u64,
        pub differences: u64,
    }

    /// The members on which a candidate is ready, and those that it waits for.
    pub struct RolloutMembers {
        pub ready: Vec<String>,
        pub waiting: Vec<String>,
    }

    #[serde(untagged)]
    pub enum RolloutDifference {
        Known(Box<Difference>),
        /// A kind that a later release reports.
        #[schemars(skip)]
        Unknown(Value),
    }

    #[derive(Default)]
    pub struct PluginRollback {
        pub sha256: String,
        pub manifest_sha256: String,
        pub version: Option<String>,
        pub stage: String,
        /// `member`: it failed on another member. Only earlier releases report `mismatch`.
        #[schemars(extend("enum" = RollbackReason::LABELS))]
        pub reason: String,
        pub message: String,
        /// A failed call, with its stack trace.
        pub example: Option<String>,
        /// The digest to install it with, if it requests more than the active version.
        pub approve: Option<String>,
        pub time: u64,
    }
}
