//! `SCRIPT`: a Rhai script in the settings talks to the instance and returns the verdict.
#![cfg(target_family = "wasm")]

mod binary;
mod calls;
mod guards;
mod http;
mod json;
mod limits;
mod lints;
mod operators;
mod rewrite;
mod secrets;
mod sockets;
mod state;
mod text;
mod tree;
mod verdicts;

use muster_sdk::health_check::*;
use rhai::{AST, Dynamic, Engine, EvalAltResult, Map};
use secrets::Secrets;
use std::cell::RefCell;
use std::collections::BTreeMap;

/// Maximum number of parsed scripts that an instance keeps. When it is reached, all are dropped.
const MAX_PARSED_SCRIPTS: usize = 256;

type ScriptResult<T> = Result<T, Box<EvalAltResult>>;

/// The state of the running probe, which the script's functions share.
#[derive(Default)]
struct Probe {
    target: Option<Target>,
    tls: Option<Tls>,
    secrets: Secrets,
    facts: BTreeMap<String, String>,
    state: Option<state::State>,
    /// The verdict of a statement that ended the script.
    decision: Option<Verdict>,
    findings: operators::OperatorFindings,
    /// The number of operations that do not count towards the limit.
    exempt_operations: u64,
    /// The text of the script's latest `throw`.
    thrown: Option<String>,
}

thread_local! {
    static ENGINE: Engine = engine();
    static PARSED: RefCell<BTreeMap<String, AST>> = RefCell::default();
    static PROBE: RefCell<Probe> = RefCell::default();
}

/// Health check that runs a script.
pub struct Script;

impl HealthCheck for Script {
    fn describe() -> Descriptor {
        Descriptor::new("SCRIPT", env!("CARGO_PKG_VERSION"), "a script passes")
            .setting(Setting::text("script", "Rhai script that returns the verdict").required())
            .setting(Setting::secret("secret", "secret that the script sends with `secret()`"))
            .setting(Setting::text(
                "ports",
                "other ports that `use_port()` may select, such as 8081, 9000-9010",
            ))
            .with_tls()
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let parsed = parse(settings.text("script"));
        parsed.iter().flat_map(lints::warnings).for_each(|warning| log::warn(&warning));
        let problem = match parsed {
            // A stored script keeps running, even if one of its branches cannot.
            Ok(_) if !validation::is_new("script") => None,
            Ok(script) => ENGINE.with(|engine| calls::first_problem(engine, &script)),
            Err(problem) => Some(problem),
        };
        problem.into_iter().chain(Tls::of(settings).err()).collect()
    }

    fn check(target: &Target, settings: &Settings, _: &impl Net) -> Result<Verdict, Fault> {
        let script = settings.text("script");
        let tls = Tls::of(settings)?;
        PARSED.with_borrow_mut(|parsed| {
            if !parsed.contains_key(script) {
                if parsed.len() >= MAX_PARSED_SCRIPTS {
                    parsed.clear();
                }
                let tree = parse(script)?;
                parsed.insert(script.to_owned(), ENGINE.with(|engine| rewrite::insert_guards(engine, &tree)));
            }
            let secrets = Secrets::new(settings.text("secret"));
            PROBE.set(Probe { target: Some(target.clone()), tls, secrets, ..Probe::default() });
            let result = ENGINE.with(|engine| engine.eval_ast(&parsed[script]));
            let probe = PROBE.take();
            if let Some(state) = &probe.state {
                state.save();
            }
            Ok(verdicts::conclude(result, probe))
        })
    }
}

fn parse(script: &str) -> Result<AST, Problem> {
    let script = script.trim_start_matches(text::BYTE_ORDER_MARK);
    if script.trim().is_empty() {
        return Err(Problem::new("script", "must not be empty"));
    }
    ENGINE.with(|engine| engine.compile(script)).map_err(|error| {
        let line = error.position().line().unwrap_or_else(|| script.lines().count());
        Problem::new("script", format!("line {line}: {}", error.err_type()))
    })
}

fn engine() -> Engine {
    let mut engine = Engine::new();
    engine.set_strict_variables(true).disable_symbol("eval");
    let print = |text: &str| log::debug(&PROBE.with_borrow(|probe| probe.secrets.redact_text(text)));
    engine.on_print(print).on_debug(move |text, _, _| print(text)).register_fn("target", target);
    for register in [
        limits::register,
        verdicts::register,
        http::register,
        sockets::register,
        text::register,
        binary::register,
        state::register,
        guards::register,
        operators::register,
    ] {
        register(&mut engine);
    }
    engine
}

/// Returns the name that scripts know a type by, in place of its Rust path.
fn type_name(name: &str) -> String {
    ENGINE.with(|engine| engine.map_type_name(name).to_owned())
}

/// Returns the instance as a map.
/// It is loaded only now, because the host caches less for a probe that reads it.
fn target() -> Map {
    let Some(target) = PROBE.with_borrow(|probe| probe.target.clone()) else { return Map::new() };
    let metadata: Map =
        target.metadata.iter().map(|(key, value)| (key.into(), value.as_str().into())).collect();
    let fields: [(&str, Dynamic); 7] = [
        ("address", target.address.as_str().into()),
        ("port", i64::from(target.port).into()),
        ("namespace", target.namespace.as_str().into()),
        ("group", target.group.as_str().into()),
        ("service", target.service.as_str().into()),
        ("cluster", target.cluster.as_str().into()),
        ("metadata", metadata.into()),
    ];
    fields.into_iter().map(|(key, value)| (key.into(), value)).collect()
}

muster_sdk::export_health_check!(Script);
