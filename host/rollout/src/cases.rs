//! The inputs on which a candidate is compared: real calls, and generated ones for what may not
//! have occurred yet.

use crate::call_input::CallInput;
use crate::call_log::KeptCall;
use crate::call_result::{CallResult, Origin};
use crate::registry::RolloutRegistry;
use crate::validation::PluginUsers;
use muster_core::base::ids::{DEFAULT_CLUSTER, DEFAULT_GROUP, PUBLIC};
use muster_core::config::ValidatorInput;
use muster_core::events::EventKind;
use muster_core::verdicts::plugin::{Outcome, PluginKind, Settings, Target};
use muster_core::{Instance, Millis};
use muster_settings::HookSettings;
use muster_settings::plugin_secrets::SecretStore;
use muster_wasm::{HookEvent, LookupCall, PluginVersion, Recording, SimulatedReceiver, TargetFault};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Maximum number of a check's settings in use that meet failing targets.
const MAX_CHECK_SETTINGS: usize = 4;
/// The statuses of a simulated receiver, besides 200.
const STATUSES: [u16; 14] = [202, 204, 302, 400, 401, 403, 404, 408, 413, 429, 500, 502, 503, 504];
/// A list of at most this many instances is also tried with this many copies of each.
const LIST_FACTOR: u16 = 16;

/// One input for both versions.
#[derive(Clone)]
pub(crate) struct Case {
    pub(crate) origin: Origin,
    /// With secrets unresolved.
    pub(crate) settings: Settings,
    pub(crate) input: CallInput,
}

/// Returns the cases for `candidate`, without their [`variations`](Case::variations).
pub(crate) async fn collect(
    [active, candidate]: [&PluginVersion; 2],
    users: &PluginUsers,
    registry: &dyn RolloutRegistry,
    secrets: &SecretStore,
) -> Vec<Case> {
    let plugin = candidate.manifest().plugin;
    let real = |origin, settings: &Settings, input| Case { origin, settings: settings.clone(), input };
    let mut kept: Vec<Case> =
        users.calls.iter().map(|call| real(Origin::Recorded, &call.settings, call.input.clone())).collect();
    let mut cases = Vec::new();
    match plugin.kind {
        PluginKind::HealthCheck if !is_replayable(active) || !is_replayable(candidate) => {
            return failing_targets(candidate, None, false);
        }
        PluginKind::HealthCheck => {
            let in_use = users.settings.keys().take(MAX_CHECK_SETTINGS).map(Some);
            kept.extend(in_use.chain([None]).flat_map(|settings| failing_targets(candidate, settings, true)));
        }
        PluginKind::PushFilter => {
            for (settings, input) in registry.filter_calls(&plugin.name).await {
                cases.push(Case { origin: Origin::Current, settings, input });
            }
        }
        PluginKind::MemberLookup => {
            let Some(call) = registry.lookup_call(&plugin.name) else { return cases };
            for case in &mut kept {
                case.settings = Settings::clone(&call.settings);
            }
            let input = poll_source(active, &call, secrets).await;
            cases.extend(input.map(|input| real(Origin::Current, &call.settings, input)));
        }
        PluginKind::EventHook => {
            for hook in &users.hooks {
                let is_own =
                    |case: &&Case| matches!(&case.input, CallInput::Hook { name, .. } if *name == hook.name);
                let own = kept.iter().filter(is_own);
                cases.extend(own.map(|case| real(Origin::Recorded, &hook.settings, case.input.clone())));
                cases.extend(example_batches(hook));
            }
            return cases;
        }
        PluginKind::ConfigValidator => {
            let inputs = users.configs.validator_inputs(&plugin.name).await.into_iter();
            cases.extend(
                inputs.map(|input| real(Origin::Current, &Settings::new(), CallInput::Validator(input))),
            );
        }
    }
    cases.append(&mut kept);
    cases
}

/// Returns the cases of the recorded calls that passed.
pub(crate) fn passing(calls: &[Arc<KeptCall>]) -> Vec<Case> {
    calls
        .iter()
        .filter(|call| call.kind.outcome == Outcome::Passed)
        .map(|call| Case {
            origin: Origin::Recorded,
            settings: call.settings.clone(),
            input: call.input.clone(),
        })
        .collect()
}

pub(crate) fn is_replayable(version: &PluginVersion) -> bool {
    version.health_check().is_some_and(|check| check.is_replayable())
}

/// Returns targets that fail in each way, or only a closed port. Without `settings`, made-up ones are used.
pub(crate) fn failing_targets(
    check: &PluginVersion,
    settings: Option<&Settings>,
    is_replayable: bool,
) -> Vec<Case> {
    let settings =
        settings.cloned().unwrap_or_else(|| check.descriptor().with_samples(Settings::new(), "made-up"));
    let target = Arc::new(Target {
        address: "127.0.0.1".into(),
        port: 1,
        namespace: PUBLIC.into(),
        group: DEFAULT_GROUP.into(),
        service: "made-up".into(),
        cluster: DEFAULT_CLUSTER.into(),
        metadata: Vec::new(),
    });
    let case = |fault: TargetFault| {
        let responses = is_replayable.then(|| Recording::simulated(fault));
        let input = CallInput::Check { target: target.clone(), facts: Arc::default(), responses };
        Case { origin: Origin::Fault(fault.into()), settings: settings.clone(), input }
    };
    TargetFault::ALL
        .into_iter()
        .filter(|fault| is_replayable || *fault == TargetFault::Refuses)
        .map(case)
        .collect()
}

async fn poll_source(active: &PluginVersion, call: &LookupCall, secrets: &SecretStore) -> Option<CallInput> {
    let settings = Arc::new(secrets.resolve(&active.descriptor(), &call.settings).ok()?);
    let (_, recording) = active.find_recorded(LookupCall { settings, ..call.clone() }, None, 0).await?;
    Some(CallInput::Lookup { node: call.node.clone(), polls: vec![recording] })
}

/// Returns an event of each kind, a full batch, and one event for each kind of receiver.
fn example_batches(hook: &HookSettings) -> Vec<Case> {
    let case = |clause: String, events: Arc<[HookEvent]>, receiver| Case {
        origin: Origin::Generated(clause),
        settings: hook.settings.clone(),
        input: CallInput::Hook { name: hook.name.clone(), events, receiver },
    };
    let examples = || HookEvent::examples(Millis(1_000));
    let up = SimulatedReceiver::Responds(200);
    let single = examples().take(EventKind::ALL.len());
    let mut cases: Vec<_> =
        single.map(|event| case(format!("for {}", event.kind), [event].into(), up)).collect();
    let full = hook.max_batch;
    cases.push(case(format!("for a batch of {full} events"), examples().take(full).collect(), up));
    // A hook may send only some kinds.
    let events: Arc<[_]> = examples().take(EventKind::ALL.len().min(full)).collect();
    cases.push(case("if its receiver is down".into(), events.clone(), SimulatedReceiver::Down));
    cases.extend(STATUSES.map(|status| {
        let clause = format!("if its receiver responds with status {status}");
        case(clause, events.clone(), SimulatedReceiver::Responds(status))
    }));
    cases
}

impl Case {
    /// Returns changed forms of a real call, for which the active version has `result`.
    pub(crate) fn variations(&self, result: &CallResult) -> Vec<Self> {
        let generated = |(clause, input): (&str, _)| (Origin::Generated(clause.to_owned()), input);
        let inputs: Vec<_> = match &self.input {
            CallInput::Check { target, facts, responses: Some(responses) } => {
                let input = |(origin, target, responses)| {
                    (origin, CallInput::Check { target, facts: facts.clone(), responses: Some(responses) })
                };
                let is_healthy = result.summary.outcome == Outcome::Passed;
                vary_probe(target, responses, is_healthy).into_iter().map(input).collect()
            }
            CallInput::Filter { service, subscriber, instances } => {
                let input = |(clause, instances): (_, Vec<_>)| {
                    let service = service.clone();
                    let subscriber = subscriber.clone();
                    (clause, CallInput::Filter { service, subscriber, instances: instances.into() })
                };
                let selected = result.effects.iter().map(|(_, index)| *index).collect();
                vary_list(instances, &selected).into_iter().map(input).map(generated).collect()
            }
            CallInput::Lookup { node, polls } if !result.is_fault => {
                let Some(first) = polls.first() else { return Vec::new() };
                let later = [
                    ("if its source changed", Some(first.altered())),
                    ("if its source were down", Some(Recording::simulated(TargetFault::Refuses))),
                    ("if its source responded with status 503", first.with_status(503)),
                ];
                let input = |(clause, later): (_, Option<_>)| {
                    Some((
                        clause,
                        CallInput::Lookup { node: node.clone(), polls: vec![first.clone(), later?] },
                    ))
                };
                later.into_iter().filter_map(input).map(generated).collect()
            }
            CallInput::Validator(input) => {
                let with = |content: &str, previous: Option<&Arc<str>>| {
                    let content = content.into();
                    let previous = previous.cloned();
                    CallInput::Validator(ValidatorInput { content, previous, ..input.clone() })
                };
                let content = &input.content;
                let text = input.content.trim_end();
                let shorter = text.rsplit_once('\n').map_or("", |(rest, _)| rest);
                let inputs = [
                    ("if it were new", with(content, None)),
                    ("if it lost its last line", with(shorter, Some(content))),
                    ("if it ended in Chinese", with(&format!("{text}\u{793a}\u{4f8b}"), Some(content))),
                ];
                inputs.map(generated).into()
            }
            _ => Vec::new(),
        };
        inputs
            .into_iter()
            .map(|(origin, input)| Self { origin, settings: self.settings.clone(), input })
            .collect()
    }
}

fn vary_probe(
    target: &Arc<Target>,
    responses: &Recording,
    is_healthy: bool,
) -> Vec<(Origin, Arc<Target>, Recording)> {
    let moved = |code, description, address: &str, port| {
        let target = Target { address: address.into(), port, ..Target::clone(target) };
        (Origin::Target(code, description), Arc::new(target), responses.clone())
    };
    // One address sends all recorded responses in turn, which exposes a version that remembers one.
    let mut all = vec![moved("changes", "changes its response", "127.0.0.1", 1)];
    if is_healthy {
        all.push(moved("ipv6", "has an IPv6 address", "::1", target.port));
        all.push(moved("host-name", "has a host name", "localhost", target.port));
        let split = responses.split().map(|split| (Origin::Target("splits", "responds in two parts"), split));
        let faulty = responses.with_faults().into_iter().map(|(case, broken)| (Origin::Fault(case), broken));
        let stalled = responses
            .stalled()
            .map(|same| (Origin::Target("stalls", "repeats its response for an hour"), same));
        let changed = faulty.chain(split).chain(stalled);
        all.extend(changed.map(|(origin, responses)| (origin, target.clone(), responses)));
    }
    all
}

/// `selected` are the positions of the instances that the subscriber gets.
fn vary_list(
    instances: &[Arc<Instance>],
    selected: &BTreeSet<u64>,
) -> Vec<(&'static str, Vec<Arc<Instance>>)> {
    // Changes the selected instances but the first `skip`, or removes them.
    let change = |skip: usize, change: fn(Instance) -> Option<Instance>| {
        let first = selected.iter().nth(skip).copied().unwrap_or(u64::MAX);
        let apply =
            |(index, instance): (u64, &Arc<Instance>)| match index >= first && selected.contains(&index) {
                true => change(Instance::clone(instance)).map(Arc::new),
                false => Some(instance.clone()),
            };
        (0..).zip(instances).filter_map(apply).collect()
    };
    let unhealthy = |instance| Some(Instance { healthy: false, ..instance });
    let plain = Arc::new(Instance::new("127.0.0.1", u16::MAX));
    let mut all = vec![
        ("if the list is empty", Vec::new()),
        ("if its instances turned unhealthy", change(0, unhealthy)),
        ("if all its instances but one turned unhealthy", change(1, unhealthy)),
        ("if its instances left", change(0, |_| None)),
        (
            "if its instances had a weight of 0.5",
            change(0, |instance| Some(Instance { weight: 0.5, ..instance })),
        ),
        ("if an instance without metadata joined", [instances, &[plain]].concat()),
    ];
    if instances.len() <= LIST_FACTOR.into() {
        let copies = instances.iter().cycle().take(instances.len() * usize::from(LIST_FACTOR));
        let copies =
            copies.zip(1..).map(|(instance, port)| Arc::new(Instance { port, ..Instance::clone(instance) }));
        all.push(("if the list were 16 times as long", copies.collect()));
    }
    all
}
