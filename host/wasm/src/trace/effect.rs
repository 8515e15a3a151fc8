//! Compares the ends of traces by their effect on a node.

use super::format::{CallTrace, TraceEnd, TraceInput};
use muster_core::plugin::{Outcome, Verdict};
use muster_core::rollout::CallEffect;
use serde::Deserialize;
use serde_json::Value;

impl CallTrace {
    /// Returns whether a call that ends with `end` has the same effect as this one. Messages, cookies, delays and
    /// facts that this trace lacks are ignored.
    pub fn has_same_effect(&self, end: &TraceEnd) -> bool {
        let (TraceEnd::Answer(expected), TraceEnd::Answer(found)) = (&self.end, end) else {
            return matches!(self.header.input, TraceInput::Check(_)) && self.end.outcome() == end.outcome()
                || std::mem::discriminant(&self.end) == std::mem::discriminant(end);
        };
        match &self.header.input {
            TraceInput::Check(_) => {
                let [expected, found] = [&self.end, end].map(TraceEnd::verdict);
                let names: Vec<String> = expected.facts.iter().map(|(name, _)| name.clone()).collect();
                CallEffect::of_verdict(&expected, &names) == CallEffect::of_verdict(&found, &names)
            }
            TraceInput::Find(_) => members(expected) == members(found),
            TraceInput::Select(input) => {
                let only = |end: &Value| {
                    end["only"].as_array().filter(|only| only.len() != input.count as usize).cloned()
                };
                only(expected) == only(found)
            }
            TraceInput::Deliver(_) => self.end.outcome() == end.outcome(),
        }
    }
}

impl TraceEnd {
    /// Returns the outcome of a check, or its equivalent: a result counts as passed unless it is a rejection or a
    /// request to retry.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::TimedOut => Outcome::Failed,
            Self::Error { .. } => Outcome::Inconclusive,
            Self::Answer(answer) if answer.get("rejected").is_some() => Outcome::Failed,
            Self::Answer(answer) if answer.get("retry").is_some() => Outcome::Inconclusive,
            Self::Answer(answer) => Outcome::deserialize(&answer["outcome"]).unwrap_or(Outcome::Passed),
        }
    }

    /// Describes the end in one short line.
    pub fn summary(&self) -> String {
        let text = match self {
            Self::Answer(answer) => answer.to_string(),
            Self::TimedOut => "timed out".to_owned(),
            Self::Error { message, .. } => message.clone(),
        };
        crate::sanitize::one_line(&text, 256)
    }

    fn verdict(&self) -> Verdict {
        let Self::Answer(answer) = self else { return Verdict::from_host(self.outcome(), "", "") };
        let facts = Deserialize::deserialize(&answer["facts"]).unwrap_or_default();
        Verdict {
            facts,
            ..Verdict::from_host(self.outcome(), answer["code"].as_str().unwrap_or_default(), "")
        }
    }
}

/// Returns the members of a new list in a canonical order.
fn members(answer: &Value) -> Option<Vec<String>> {
    let mut members: Vec<String> =
        answer["changed"]["members"].as_array()?.iter().map(Value::to_string).collect();
    members.sort();
    Some(members)
}
