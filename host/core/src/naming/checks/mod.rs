//! Runs the health checks of one node, and follows the facts and roles that they report.
//!
//! A persistent instance is checked unless its service cluster disables the check. An ephemeral instance is
//! checked if its service cluster has a stored, bound or named check. Its result is an overlay on what the
//! client registered.
//!
//! A *target* is one checked instance of one client. A *probe* is one run of the check's plugin against a
//! target, and a *verdict* is its result.
//!
//! The rules are in four parts. Each part has a type whose fields are private to its folder:
//!
//! | folder | type | decides |
//! |---|---|---|
//! | `selection` | `CheckSelector` | which check applies to an instance, and with which parameters |
//! | `scheduling` | `ProbeScheduler` | when a target is probed |
//! | `evaluation` | `VerdictEvaluator` | what a verdict means for the instance's health |
//! | `roles` | `RoleTracker` | which facts are published, and what a database's role means |
//!
//! [`HealthChecks`], in `steps`, owns the four parts and passes values from one to the next. For example, the
//! timer of 10.0.0.2:8080 fires. The selector says `HTTP`, and the scheduler starts a probe. The probe fails
//! for the third time, and the evaluator asks other members. They agree, so the evaluator adds "unhealthy" to
//! the `pending` results, which `Naming` then proposes to Raft.
//!
//! The parts read `inputs` and write `output`. They read the registry too, in which only the target of a
//! publication is set from here.

mod evaluation;
mod inputs;
mod lateness;
mod output;
mod pending;
mod roles;
mod scheduling;
mod selection;
mod steps;
mod subject;

pub use evaluation::{
    MAX_SAVED_STATE_BYTES, MAX_STREAKS, ProbeReport, ProbeState, VerdictHistory, VerdictStreak,
};
pub(super) use roles::RegistryKnowledge;
pub use roles::{FactSamples, FactSeries, FactValue, MAX_FACT_SAMPLES};
pub use scheduling::{BusySlots, FairQueue, MAX_ACCEPTED_OPINIONS, ProbeLimits};
pub(super) use steps::HealthChecks;
pub(super) use subject::Subject;
