//! Runs the health checks of one node, and follows the facts and roles that they report.
//!
//! A persistent instance is checked unless its service cluster disables the check. An ephemeral instance is
//! checked if its service cluster has a stored, bound or named check. The result for an ephemeral instance is
//! stored in an overlay, so what the client registered stays unchanged.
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
//!
//! # Terms
//!
//! | term | meaning |
//! |---|---|
//! | publication | the instances that one client has registered in one service; a *batch* has several |
//! | overlay | values that operators and checks store for an instance in Raft, apart from its registration |
//! | step | one call of `Naming`, which handles one request, message or tick |
//! | ring | divides the clients among the members; a client's *owner* probes its instances |
//! | fresh | nothing suggests that the member misses Raft's writes; only a fresh member proposes results |
//! | disconnected | the member is not fresh, and has lost its connections to the majority since it last was |
//! | `rise`, `fall` | the consecutive passes or failures that change an instance's health |
//! | second opinion | a probe by another member, to confirm a failure that this member has seen |
//! | binding | an operator's rule that gives one check to many services |
//! | newcomer | a checked instance whose address was not listed when it registered, until its first pass |
//! | held back | a newcomer gets no calls while another instance passes, as under `--readiness` |
//! | starting | held back and new (120 s at most): probed every second, and its failures do not count |
//! | saved instance | an instance from a list saved before a restart, until its client registers again |
//! | stamp | the check's revision (or `allow-empty`), stored with a failure that may hide the instance |
//! | check record | an instance's replicated check results, such as the revisions that it has passed |
//! | record | in `roles`: the row in Raft that names a database service's primary |
//! | survey | a member probes every server of such a service once, because it may have missed a failover |
//! | review | a second look at a target probed elsewhere, an unhealthy instance, or a service's rows |
//! | N287 | a numbered statement about Nacos's behaviour, in `tests/STATEMENTS.md` |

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
pub use scheduling::{BusySlots, MAX_ACCEPTED_OPINIONS, ProbeLimits, SlotQueue};
pub use selection::CheckTypeId;
pub(super) use steps::HealthChecks;
pub(super) use subject::Subject;
