//! Names a service in its problems.

use crate::survey::problem::{Problem, ProblemText, Subject};
use muster_api::overview::ProblemCode as Code;
use muster_api::views::ServiceSummary;
use muster_base::shell;

pub(super) fn arguments(service: &ServiceSummary) -> String {
    let key = &service.name.0;
    shell::select(key.namespace(), key.group(), key.name())
}

pub(super) fn service_problem(service: &ServiceSummary, code: Code, state: &str, advice: &str) -> Problem {
    let key = &service.name.0;
    let what = format!("the service {}/{}/{} {state}", key.namespace(), key.group(), key.name());
    Problem::new(
        code,
        Subject::Service { service: Box::new(service.clone()) },
        vec![ProblemText::new(what, advice)],
    )
}
