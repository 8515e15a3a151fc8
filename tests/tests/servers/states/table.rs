//! Reads the tables of `tests/states/STATES.md`.

use muster_tests::recipes::recipes;
use serde_json::{Value, json};

const PAGE: &str = include_str!("../../../states/STATES.md");
const HEADING: &str = "| state | check | client | instance | verdict |";

/// The node's assessment of a server.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Health {
    Healthy,
    Warning,
    Unhealthy,
    Reported,
    /// Healthy, although the client fails.
    NotSeen,
}

/// One check and one client in a state.
#[derive(Debug)]
pub(super) struct Row {
    /// The type or recipe, and its settings as `key=value`.
    pub(super) check: Vec<String>,
    /// The function that runs the client.
    pub(super) client: String,
    pub(super) client_works: bool,
    pub(super) health: Health,
    /// A code, and facts as `key=value`.
    pub(super) verdict: Vec<String>,
}

pub(super) struct State {
    pub(super) name: String,
    pub(super) rows: Vec<Row>,
}

impl Row {
    /// Returns the `healthChecker`, with the login and the CA that the page omits.
    pub(super) fn checker(&self) -> Value {
        let mut checker = match self.check[0].as_str() {
            "MYSQL" => json!({"type": "MYSQL", "user": "probe", "pwd": "secret:probe"}),
            kind @ ("POSTGRES" | "REDIS") => {
                json!({"type": kind, "user": "probe", "password": "secret:probe"})
            }
            kind => match recipes().into_iter().find(|(name, _)| name == kind) {
                Some((_, script)) => json!({"type": "SCRIPT", "script": script, "secret": "secret:probe"}),
                None => json!({"type": kind}),
            },
        };
        for setting in &self.check[1..] {
            let (key, value) = setting.split_once('=').expect("key=value");
            checker[key] = value.into();
        }
        if checker["tls"] == "true" {
            checker["tls-ca"] = "secret:ca".into();
        }
        checker
    }
}

/// Returns the name and the states of each section that has a table.
pub(super) fn servers() -> Vec<(String, Vec<State>)> {
    let server = |section: &str| {
        let (text, table) = section.split_once(HEADING)?;
        Some((identifier(text.lines().next()?), states(table)))
    };
    PAGE.split("\n## ").filter_map(server).collect()
}

fn states(table: &str) -> Vec<State> {
    let mut states = Vec::new();
    for line in table.lines().filter(|line| line.starts_with('|')).skip(1) {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let [_, state, check, client, health, verdict, _] = cells.try_into().expect("five cells");
        if !state.is_empty() {
            states.push(State { name: identifier(state), rows: Vec::new() });
        }
        states.last_mut().expect("the first row names a state").rows.push(Row {
            check: code_spans(check),
            client: identifier(&client.replace("cannot", "can")),
            client_works: client.starts_with("can "),
            health: match health {
                "healthy" => Health::Healthy,
                "warning" => Health::Warning,
                "unhealthy" => Health::Unhealthy,
                "reported" => Health::Reported,
                "**not seen**" => Health::NotSeen,
                _ => unreachable!("unknown health in {line}"),
            },
            verdict: code_spans(verdict),
        });
    }
    states
}

/// Returns the names that the page lists as tested only against a mock.
pub(super) fn mocked() -> Vec<String> {
    code_spans(PAGE.split_once("## Tested only against a mock").expect("the section").1)
}

fn code_spans(text: &str) -> Vec<String> {
    text.split('`').skip(1).step_by(2).map(str::to_owned).collect()
}

fn identifier(words: &str) -> String {
    words.to_lowercase().replace([' ', '-'], "_")
}
