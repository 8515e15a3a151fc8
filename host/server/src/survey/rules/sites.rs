//! Other sites that a member cannot read, or of which it copies nothing.

use crate::survey::cluster::SurveyedMember;
use crate::survey::problem::Problem;
use muster_api::overview::ProblemCode as Code;
use muster_api::sites::SiteStatus;

/// Age of the last listing from which a failure is more than the move to another member.
const WARNING_AGE_MILLIS: u64 = 10_000;

pub(super) fn problems(member: &SurveyedMember) -> Vec<Problem> {
    let address = &member.listed.address;
    let problem = |site: &SiteStatus| {
        let (code, detail, advice) = describe(site)?;
        let problem = Problem::of_member(code, address, format!("{address} {detail}"), advice);
        Some(problem.with_detail(Some(&format!("it {detail}"))))
    };
    member.status.iter().flat_map(|status| &status.sites).filter_map(problem).collect()
}

fn describe(site: &SiteStatus) -> Option<(Code, String, String)> {
    let SiteStatus { name, copies, skipped, .. } = site;
    let test = format!("run `muster site test {name}` on that member");
    match &site.error {
        Some(error) if site.refusing => Some((
            Code::SiteSilent,
            format!("cannot read the site {name}, so no further service falls back to it: {error}"),
            format!("{test}; the services that fall back keep its last copies for an hour"),
        )),
        Some(error) if site.silent => Some((
            Code::SiteSilent,
            format!("cannot read the site {name}, so failing instances are not replaced: {error}"),
            match copies {
                0 => test,
                _ => format!("{test}; its copies serve only where no instance is in service, for an hour"),
            },
        )),
        Some(error) if site.age_millis >= WARNING_AGE_MILLIS => Some((
            Code::SiteSilent,
            format!("has not read the site {name} for {} s: {error}", site.age_millis / 1_000),
            format!("{test}; callers may not reach its instances either"),
        )),
        // After a start, the first request has yet to end.
        _ if site.silent => None,
        _ if *copies == 0 => Some((
            Code::SiteEmpty,
            format!("finds no working instance in the scope of the site {name}"),
            format!("check its namespace, group and service, and the services there; {test}"),
        )),
        _ if *skipped > 0 => Some((
            Code::SiteEmpty,
            format!("skips {skipped} entries of the site {name}, whose names or addresses are invalid"),
            test,
        )),
        _ => None,
    }
}
