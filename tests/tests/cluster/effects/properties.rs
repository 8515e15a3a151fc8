//! Checks the four properties of one row.

use super::observer::{ROW_PREFIX, Snapshot, Subscriber};
use super::steps::{Outcome, Session, Site};
use super::table::{Effect, Row};
use muster_tests::Stopwatch;
use muster_tests::wait::{ensure, pause};
use std::time::Duration;

/// Time for a change to reach every member on a busy machine.
const REPLICATION_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Precedes a name that must exist.
const EXISTING: char = '~';
/// Precedes a name that need not exist, but deserves a warning then.
const EXPECTED: char = '^';

/// Returns the violations of a row.
pub(super) fn check(site: &Site<'_>, row: &Row, number: usize) -> Vec<String> {
    let name = format!("{ROW_PREFIX}{number}-a");
    let namespace = format!("{name}-dev");
    let mut sessions = vec![Session::new(site, &name, &namespace)];
    // A namespace that is ignored becomes `public`, which therefore gets objects of the same names.
    if row.run.contains("{ns}") {
        sessions.push(Session::new(site, &name, "public"));
    }
    let mut trial = Trial { site, row, sessions, violations: Vec::new() };
    let result = trial.run();
    trial.violations.extend(result.err());
    trial.violations
}

struct Trial<'a> {
    site: &'a Site<'a>,
    row: &'a Row,
    /// In the row's own namespace, and in `public` if the step names a namespace.
    sessions: Vec<Session<'a>>,
    violations: Vec<String>,
}

impl Trial<'_> {
    /// Fails if the remaining properties cannot be checked.
    fn run(&mut self) -> Result<(), String> {
        for session in &mut self.sessions {
            self.row.given.iter().try_for_each(|step| session.prepare(step))?;
        }
        self.catch_up();
        let step = self.row.run.replace([EXISTING, EXPECTED], "");
        self.misspell(EXPECTED);
        self.misspell(EXISTING);
        self.wait_for_effect(&self.sessions[0], false)?;
        // In a cluster, each snapshot costs the derivation of a key.
        let before = (self.sessions.len() > 1).then(|| Snapshot::take(&self.sessions));
        let bystander = self.sessions.get(1).map(|public| Subscriber::start(self.site.member(0), public));
        self.check_foreign_ids(&step);

        let outcome = self.sessions[0].run(self.site.member(1), &step);
        ensure(outcome.succeeded != self.row.fails, || format!("1: unexpected result {outcome:?}"))?;
        self.wait_for_effect(&self.sessions[0], !self.row.fails)?;
        if self.row.fails {
            return Ok(());
        }
        self.catch_up();
        let after = Snapshot::take(&self.sessions);
        if let Some(before) = before {
            let changes = before.changes(&after);
            ensure(!changes.is_empty(), || format!("1: nothing changed: {outcome:?}"))?;
            bystander.map_or(Ok(()), |bystander| self.check_public(changes, bystander))?;
        }
        self.check_repetition(&step, &after);
        Ok(())
    }

    /// Waits until every member has applied the acknowledged writes.
    fn catch_up(&self) {
        for member in self.site.members() {
            let list = "GET /v1/ns/instance/list?serviceName={name}&consistency=strong";
            let outcome = self.sessions[0].run(member, list);
            assert!(outcome.succeeded, "{outcome:?}");
        }
    }

    /// Property 1. An effect that already holds before the step would prove nothing.
    fn wait_for_effect(&self, session: &Session<'_>, is_expected: bool) -> Result<(), String> {
        let Effect { step, text, has_text } = &self.row.effect;
        let text = session.expand(text);
        let clock = Stopwatch::start();
        for member in self.site.members() {
            loop {
                let is_last = clock.elapsed() >= REPLICATION_TIMEOUT;
                let seen = session.run(member, step);
                let holds = format!("{} {}", seen.code, seen.text).contains(&text) == *has_text;
                if holds == is_expected {
                    break;
                }
                let problem = if holds { "holds without its cause" } else { "does not hold" };
                ensure(!is_last, || {
                    format!("1: the effect {problem}: {} gave {seen:?}", session.expand(step))
                })?;
                pause(POLL_INTERVAL);
            }
        }
        Ok(())
    }

    /// Property 3: runs the step once for each name that has `mark`, with that name misspelt.
    fn misspell(&mut self, mark: char) {
        let run = &self.row.run;
        for (start, _) in run.match_indices(mark) {
            let end = run[start..].find(' ').map_or(run.len(), |length| start + length);
            let step = format!("{}9{}", &run[..end], &run[end..]).replace([EXISTING, EXPECTED], "");
            let outcome = self.sessions[0].run(self.site.member(1), &step);
            let warns = ["warning: ", "Nothing ", "ed 0 "].iter().any(|text| outcome.text.contains(text));
            if (outcome.succeeded && !warns) || (mark == EXISTING && claims_a_change(&outcome)) {
                self.report(&format!("3: `{step}` gave {outcome:?}"), &[]);
            }
        }
    }

    /// Property 4: runs the step in its own namespace with the IDs from `public`.
    fn check_foreign_ids(&self, step: &str) {
        if let [own, public] = &self.sessions[..]
            && step.contains("{id}")
        {
            own.run(self.site.member(1), &step.replace("{id}", &public.expand("{id}")));
        }
    }

    /// Property 4.
    fn check_public(&mut self, mut changes: Vec<String>, bystander: Subscriber<'_>) -> Result<(), String> {
        let name = self.sessions[0].expand("{name}");
        let namespace = self.sessions[0].expand("{ns}");
        changes.retain(|line| line.contains(&name) && !line.contains(&namespace));
        changes.extend(bystander.pushes());
        if !changes.is_empty() {
            self.report("4: it has touched the namespace public", &changes);
        }
        self.wait_for_effect(&self.sessions[1], false)
    }

    /// Property 2.
    fn check_repetition(&mut self, step: &str, before: &Snapshot) {
        let subscriber = Subscriber::start(self.site.member(0), &self.sessions[0]);
        let outcome = self.sessions[0].run(self.site.member(2), step);
        if !self.row.again.map_or(outcome.succeeded, |code| code == outcome.code) {
            self.report(&format!("2: unexpected result {outcome:?}"), &[]);
        }
        self.catch_up();
        let mut changes = before.changes(&Snapshot::take(&self.sessions));
        if self.row.repeats {
            if changes.is_empty() {
                self.report("2: it is safe to repeat; remove the exception", &[]);
            }
            changes.clear();
        }
        changes.extend(subscriber.pushes());
        if !changes.is_empty() {
            self.report("2: the second run has changed something", &changes);
        }
    }

    fn report(&mut self, problem: &str, lines: &[String]) {
        let lines = lines.iter().map(|line| format!("\n      {line:.600}"));
        self.violations.push(format!("{problem}{}", lines.collect::<String>()));
    }
}

/// Returns whether a line reports a change, as in `Removed user dana.`
fn claims_a_change(outcome: &Outcome) -> bool {
    let lines = outcome.text.lines().filter(|line| !line.contains("ed 0 "));
    lines.filter_map(|line| line.split(' ').next()).any(|verb| {
        (verb.starts_with(char::is_uppercase) && verb.ends_with("ed"))
            || matches!(verb, "Bound" | "Made" | "Reset" | "Set")
    })
}
