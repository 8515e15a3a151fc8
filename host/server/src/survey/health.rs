//! The verdict on the whole cluster, as `muster status` shows it.

use super::cluster::ClusterSurvey;
use super::problem::{self, Code, Finding, Impact, Problem};
use super::rules;
use super::status::MemberReport;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// Maximum number of warnings about services and configurations.
const MAX_NOTICES: usize = 100;

/// The problems of a cluster, and the reports that they follow from.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterHealth {
    /// Whether there are no `findings`.
    pub well: bool,
    /// Whether, in addition, all members were compared and none differs.
    pub agreed: bool,
    /// The problems of the cluster, worst first.
    pub findings: Vec<CodedFinding>,
    /// Differences that are normal during a rolling change, then the problems of services and configurations.
    pub warnings: Vec<CodedFinding>,
    /// Number of warnings, including those that are not listed.
    pub warning_count: usize,
    /// The report of each member, the queried node first.
    pub members: Vec<MemberReport>,
}

/// A finding, and the code of its problem.
#[derive(Debug, Serialize, Deserialize)]
pub struct CodedFinding {
    /// The code, as in the overview. A newer release may have further ones.
    pub code: String,
    /// The problem in words.
    #[serde(flatten)]
    pub finding: Finding,
}

impl ClusterHealth {
    pub(crate) fn new(mut problems: Vec<Problem>, members: Vec<MemberReport>) -> Self {
        problem::sort(&mut problems);
        let [findings, mut warnings, notices] =
            [Impact::Fault, Impact::Transition, Impact::Notice].map(|impact| {
                let selected = problems.iter().filter(|problem| problem.code.impact() == impact);
                selected.flat_map(CodedFinding::all_of).collect::<Vec<_>>()
            });
        let (well, warning_count) = (findings.is_empty(), warnings.len() + notices.len());
        let agreed = well && warnings.is_empty();
        warnings.extend(notices.into_iter().take(MAX_NOTICES));
        Self { well, agreed, findings, warnings, warning_count, members }
    }

    /// Reads the response of a node. An older release sends only the members' reports, which are then judged by this
    /// release's rules.
    ///
    /// # Errors
    /// Fails if `data` has neither form.
    pub fn from_response(data: Value) -> serde_json::Result<Self> {
        if !data.is_array() {
            return serde_json::from_value(data);
        }
        let members: Vec<MemberReport> = serde_json::from_value(data)?;
        let survey = ClusterSurvey::from_reports(&members);
        let mut problems = rules::of_members(&survey);
        problems.extend(rules::of_quorum(&survey));
        problems.extend(rules::of_plugins(&survey, |_| true));
        problems.extend(rules::of_rollouts(&survey, |_| true, |_| None));
        if let [MemberReport { member, .. }, _, ..] = members.as_slice() {
            let what = format!(
                "{member} runs an older release, which neither compares the members nor reports services"
            );
            problems.push(Problem::of_member(Code::MemberNotCompared, member, what, "finish the upgrade"));
        }
        Ok(Self::new(problems, members))
    }

    /// Adds the warning that the services could not be examined.
    pub(crate) fn warn_of_unknown_services(&mut self, reason: &str) {
        let finding =
            Finding::new(format!("the state of the services is not known: {reason}"), "ask another member");
        self.warnings.push(CodedFinding { code: "services-unknown".into(), finding });
        self.warning_count += 1;
    }
}

impl CodedFinding {
    fn all_of(problem: &Problem) -> Vec<Self> {
        let code = json!(problem.code).as_str().unwrap_or_default().to_owned();
        problem.findings.iter().map(|finding| Self { code: code.clone(), finding: finding.clone() }).collect()
    }
}

#[cfg(test)]
mod tests;
