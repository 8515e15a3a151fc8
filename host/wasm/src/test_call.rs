//! Test calls for plugin authors: recorded against the live host, or replayed from a trace.

use crate::error::PluginError;
use crate::host::PluginHost;
use crate::input::candidates::{Candidate, Candidates, Column, FilterSubscriber};
use crate::input::requests::{CheckCall, FilterCall, LookupCall, LookupFiles, LookupNames, ThisNode};
use crate::kinds::{health_check, member_lookup, push_filter};
use crate::runtime::call::{Cost, Failure, Report};
use crate::runtime::plugin::Plugin;
use crate::runtime::registry::{Registry, slot};
use crate::sandbox::world::World;
use crate::trace::json::{Bytes, Word};
use crate::trace::{
    CheckQuestion, Divergence, End, FindQuestion, Head, Question, SelectQuestion, Step, TRACE_VERSION, Tape,
    Trace,
};
use futures_util::future::BoxFuture;
use muster_core::{
    ServiceKey,
    plugin::{LookupAnswer, PluginKind, Selection, Settings, Target, Verdict},
};
use serde_json::{Value, json};
use std::{net::SocketAddr, sync::Arc, time::Duration};

/// Placeholder for a secret setting in a trace.
const WITHHELD: &str = "withheld";

/// A call to execute against the live host.
#[derive(Clone)]
pub enum LiveCall {
    /// A health check call.
    Check(CheckCall),
    /// A member lookup call.
    Find(LookupCall),
    /// A push filter call.
    Select(FilterCall),
}

/// Result of a recorded or replayed call.
#[derive(Clone, Debug)]
pub struct Trial {
    /// Trace of the call. For a replay, of the new run.
    pub trace: Trace,
    /// Wall-clock time of the call, excluding the wait for a permit.
    pub took: Duration,
    /// Resources used.
    pub cost: Cost,
    /// The first divergence of a replay.
    pub diverged: Option<Divergence>,
    /// Whether a secret setting appears in the result, the error or the log.
    pub shows_secret: bool,
    /// The line to add, and where, to allow the first access denied by a grant or limit.
    pub refused: Option<String>,
}

/// Error that prevented a test call.
#[derive(Debug, thiserror::Error)]
pub enum TrialError {
    /// No plugin of this name and kind is loaded.
    #[error("no {} named {plugin:?} is loaded", kind.world())]
    Unknown {
        /// Plugin name.
        plugin: String,
        /// Plugin kind.
        kind: PluginKind,
    },
    /// The plugin uses WASI sockets.
    #[error(
        "{plugin}: cannot be recorded or replayed because traffic on wasi-sockets bypasses the host; \
         use `dial` instead"
    )]
    Sockets {
        /// Plugin name.
        plugin: String,
    },
    /// A field of the trace is invalid.
    #[error("the trace's {0} is invalid")]
    Field(&'static str),
    /// The host is shutting down.
    #[error(transparent)]
    Plugin(#[from] PluginError),
}

impl PluginHost {
    /// Executes and records one call. It is not counted and bypasses quarantine. With `reuse`, the instance
    /// may be shared with other such calls.
    ///
    /// # Errors
    /// Returns [`TestCallError`] if the call cannot be made. A failed call still returns a
    /// [`TestCallReport`].
    pub fn record<'a>(
        &'a self,
        plugin: &'a str,
        call: LiveCall,
        reuse: bool,
    ) -> BoxFuture<'a, Result<Trial, TrialError>> {
        Box::pin(async move {
            let mut seed = [0; 16];
            rand::RngCore::fill_bytes(&mut rand::rng(), &mut seed);
            let seed = u128::from_le_bytes(seed);
            let scene =
                Scene { reuse, tape: move |secrets| Tape::record(secrets, seed), seed, expected: None };
            self.play(plugin, call, scene).await
        })
    }

    /// Replays a trace.
    ///
    /// # Errors
    /// Returns [`TestCallError`] if the call cannot be made. A call that
    /// [`diverged`](TestCallReport::diverged) still returns a [`TestCallReport`].
    pub fn replay<'a>(
        &'a self,
        plugin: &'a str,
        trace: &'a Trace,
    ) -> BoxFuture<'a, Result<Trial, TrialError>> {
        Box::pin(async move {
            let (steps, withheld, seed) =
                (trace.steps.clone(), !trace.head.withheld.is_empty(), seed(&trace.head)?);
            let tape_of = if trace.head.scripted { Tape::script } else { Tape::replay };
            let tape = move |_| tape_of(steps, withheld, seed);
            let scene = Scene { reuse: false, tape, seed, expected: Some(&trace.end) };
            self.play(plugin, call_of(trace)?, scene).await
        })
    }

    /// Replays a trace, using its results wherever they match the plugin's calls. For mutated traces: the
    /// plugin may do anything except crash.
    ///
    /// # Errors
    /// Returns [`TestCallError`] if the call cannot be made.
    pub fn improvise<'a>(
        &'a self,
        plugin: &'a str,
        trace: &'a Trace,
    ) -> BoxFuture<'a, Result<Trial, TrialError>> {
        Box::pin(async move {
            let (steps, withheld, seed) =
                (trace.steps.clone(), !trace.head.withheld.is_empty(), seed(&trace.head)?);
            let tape = move |_| Tape::improvise(steps, withheld, seed);
            self.play(plugin, call_of(trace)?, Scene { reuse: false, tape, seed, expected: None }).await
        })
    }

    async fn play<T: FnOnce(Vec<String>) -> Tape + Clone>(
        &self,
        name: &str,
        call: LiveCall,
        scene: Scene<'_, T>,
    ) -> Result<Trial, TrialError> {
        let host = self.inner();
        match call {
            LiveCall::Check(call) => {
                let plugin = find(&host.checks, name)?;
                let (tape, head) = scene.set(&plugin, check_question(&call), call.deadline);
                let (its, reuse) = (tape.clone(), scene.reuse);
                let run = async move { health_check::taped(&plugin, call, its, reuse).await };
                Ok(scene.close(head, &tape, host.run(name, run).await?, verdict))
            }
            LiveCall::Find(call) => {
                let plugin = find(&host.lookups, name)?;
                let (tape, head) = scene.set(&plugin, find_question(&call), call.deadline);
                let (its, reuse) = (tape.clone(), scene.reuse);
                let run = async move { member_lookup::taped(&plugin, call, its, reuse).await };
                Ok(scene.close(head, &tape, host.run(name, run).await?, members))
            }
            LiveCall::Select(call) => {
                let plugin = find(&host.filters, name)?;
                let (tape, head) = scene.set(&plugin, select_question(&call), call.deadline);
                let (its, reuse) = (tape.clone(), scene.reuse);
                let run = async move { push_filter::taped(&plugin, call, its, reuse).await };
                Ok(scene.close(head, &tape, host.run(name, run).await?, selection))
            }
        }
    }
}

fn find<W: World>(registry: &Registry<W>, name: &str) -> Result<Arc<Plugin<W>>, TrialError> {
    let unknown = || TrialError::Unknown { plugin: name.to_owned(), kind: W::KIND };
    let plugin = slot(registry, name).ok_or_else(unknown)?.current();
    if plugin.manifest.grants.wasi_sockets {
        return Err(TrialError::Sockets { plugin: name.to_owned() });
    }
    Ok(plugin)
}

/// Source of host call results, and the expected outcome.
struct Scene<'a, T> {
    reuse: bool,
    tape: T,
    seed: u128,
    expected: Option<&'a End>,
}

impl<T: FnOnce(Vec<String>) -> Tape + Clone> Scene<'_, T> {
    fn set<W: World>(&self, plugin: &Plugin<W>, question: Question, deadline: Duration) -> (Tape, Head) {
        let secrets: Vec<&str> = plugin.descriptor.secrets().collect();
        let given = question.settings().clone();
        let known = |key: &&&str| given.get(**key).is_some_and(|value| !value.is_empty());
        let withheld: Vec<String> = secrets.iter().filter(known).map(|key| (*key).to_owned()).collect();
        let values = withheld.iter().filter_map(|key| given.get(key).cloned()).collect();
        let head = Head {
            muster_trace: TRACE_VERSION,
            scripted: false,
            plugin: plugin.name.to_string(),
            version: plugin.descriptor.version.clone(),
            sha256: plugin.inspection.sha256.clone(),
            deadline_ms: u32::try_from(deadline.as_millis()).unwrap_or(u32::MAX),
            seed: format!("{:032x}", self.seed),
            question: without_secrets(question, &withheld),
            withheld,
        };
        ((self.tape.clone())(values), head)
    }

    fn close<A>(&self, head: Head, tape: &Tape, report: Report<A>, words: impl FnOnce(&A) -> Value) -> Trial {
        let end = match &report.result {
            Ok(answer) => End::Answer(words(answer)),
            Err(Failure::OutsideTooSlow) => End::TimedOut,
            // Omit the duration, which differs on every run.
            Err(Failure::EndpointTooSlow) => End::Error {
                code: "plugin.endpoint-timed-out".to_owned(),
                message: format!("{}: was still waiting for an endpoint beyond its target", head.plugin),
            },
            Err(Failure::Plugin(error)) => {
                End::Error { code: error.code().to_owned(), message: error.to_string() }
            }
        };
        let said = serde_json::to_string(&end).unwrap_or_default();
        let shows_secret = tape.shows_secret(&said) || tape.logged_secret();
        let (steps, off) = tape.finish(matches!(end, End::Answer(_)));
        let diverged = off.or_else(|| ends_otherwise(&steps, self.expected?, &end));
        let end = if shows_secret { struck(tape, &said, end) } else { end };
        Trial {
            trace: Trace { head, steps, end },
            took: report.took,
            cost: report.cost,
            diverged,
            shows_secret,
            refused: report.refused,
        }
    }
}

fn ends_otherwise(steps: &[Step], expected: &End, found: &End) -> Option<Divergence> {
    let text = |end: &End| crate::sanitize::one_line(&serde_json::to_string(end).unwrap_or_default(), 400);
    let differs = expected != found;
    differs.then(|| Divergence { step: steps.len() + 1, expected: text(expected), found: text(found) })
}

/// Redacts secrets from the outcome.
fn struck(tape: &Tape, said: &str, end: End) -> End {
    let code = if let End::Error { code, .. } = end { code } else { "answer".to_owned() };
    let fallback = End::Error { code, message: "shows a secret".to_owned() };
    serde_json::from_str(&tape.strike_text(said)).unwrap_or(fallback)
}

fn without_secrets(mut question: Question, withheld: &[String]) -> Question {
    let settings = match &mut question {
        Question::Check(CheckQuestion { settings, .. })
        | Question::Find(FindQuestion { settings, .. })
        | Question::Select(SelectQuestion { settings, .. }) => settings,
    };
    for key in withheld {
        settings.insert(key.clone(), WITHHELD.to_owned());
    }
    question
}

fn seed(head: &Head) -> Result<u128, TrialError> {
    u128::from_str_radix(&head.seed, 16).map_err(|_| TrialError::Field("seed"))
}

fn check_question(call: &CheckCall) -> Question {
    let Target { address, port, namespace, group, service, cluster, metadata } = Target::clone(&call.target);
    let settings = Settings::clone(&call.settings);
    Question::Check(CheckQuestion { address, port, namespace, group, service, cluster, metadata, settings })
}

fn find_question(call: &LookupCall) -> Question {
    let ThisNode { address, port, standalone } = call.node.clone();
    let cookie = call.cookie.clone().map(|cookie| Bytes(cookie).write());
    Question::Find(FindQuestion {
        address,
        port,
        standalone,
        cookie,
        settings: Settings::clone(&call.settings),
    })
}

fn select_question(call: &FilterCall) -> Question {
    Question::Select(SelectQuestion {
        namespace: call.service.namespace().to_owned(),
        group: call.service.group().to_owned(),
        service: call.service.name().to_owned(),
        count: call.candidates.count(),
        settings: Settings::clone(&call.settings),
    })
}

/// Builds the call described by a trace. Its access scope is irrelevant because results come from the tape.
fn call_of(trace: &Trace) -> Result<LiveCall, TrialError> {
    let recorded = Duration::from_millis(trace.head.deadline_ms.into());
    // Replayed results take no time, but this machine may be slower. A call that hit its deadline must hit it
    // again.
    let dawdled = matches!(&trace.end, End::Error { code, .. } if code == "plugin.deadline");
    let deadline = if dawdled { recorded } else { recorded * 2 + Duration::from_secs(1) };
    Ok(match trace.head.question.clone() {
        Question::Check(asked) => {
            let CheckQuestion { address, port, namespace, group, service, cluster, metadata, settings } =
                asked;
            let target = Arc::new(Target { address, port, namespace, group, service, cluster, metadata });
            let reach = SocketAddr::from(([0, 0, 0, 0], 0));
            LiveCall::Check(CheckCall { target, reach, settings: Arc::new(settings), deadline, trace: false })
        }
        Question::Find(FindQuestion { address, port, standalone, cookie, settings }) => {
            LiveCall::Find(LookupCall {
                node: ThisNode { address, port, standalone },
                settings: Arc::new(settings),
                cookie: match cookie {
                    None => None,
                    Some(written) => Some(Bytes::read(&written).ok_or(TrialError::Field("cookie"))?.0),
                },
                files: LookupFiles::default(),
                endpoints: Vec::new(),
                names: LookupNames::default(),
                lacking: None,
                deadline,
            })
        }
        Question::Select(SelectQuestion { namespace, group, service, count, settings }) => {
            LiveCall::Select(FilterCall {
                service: ServiceKey::new(&namespace, &group, &service),
                subscriber: FilterSubscriber::default(),
                candidates: Arc::new(Unseen(count)),
                settings: Arc::new(settings),
                deadline,
            })
        }
    })
}

fn verdict(said: &Verdict) -> Value {
    let Verdict { outcome, code, message, facts } = said;
    json!({"outcome": outcome.word(), "code": code, "message": message, "facts": facts})
}

fn members(said: &LookupAnswer) -> Value {
    match said {
        LookupAnswer::Unchanged(next) => json!({"unchanged": {"next-ms": next.0}}),
        LookupAnswer::Changed { members, cookie, next, .. } => {
            let members: Vec<Value> = members
                .iter()
                .map(
                    |found| json!({"address": found.address, "port": found.port, "metadata": found.metadata}),
                )
                .collect();
            let cookie = Bytes(cookie.clone()).write();
            json!({"changed": {"members": members, "cookie": cookie, "next-ms": next.0}})
        }
    }
}

fn selection(said: &Selection) -> Value {
    match said {
        Selection::All => json!("all"),
        Selection::Only(indices) => json!({"only": indices}),
    }
}

/// An instance list of which only the length is known.
struct Unseen(u32);

impl Candidates for Unseen {
    fn count(&self) -> u32 {
        self.0
    }
    fn metadata(&self, _: &str) -> Arc<Column> {
        Arc::default()
    }
    fn clusters(&self) -> Arc<Column> {
        Arc::default()
    }
    fn addresses(&self) -> Arc<[String]> {
        Arc::default()
    }
    fn ports(&self) -> Arc<[u16]> {
        Arc::default()
    }
    fn weights(&self) -> Arc<[f64]> {
        Arc::default()
    }
    fn states(&self) -> Arc<[u8]> {
        Arc::default()
    }
    fn instance(&self, _: u32) -> Option<Candidate> {
        None
    }
}
