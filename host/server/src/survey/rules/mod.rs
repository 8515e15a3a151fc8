//! The rules that turn the members' reports into problems. `muster status` and the console have no others.

mod clients;
mod differences;
mod group;
mod member;
mod plugin_files;
mod plugins;
mod primaries;
mod service_text;
mod sites;

pub(crate) use clients::{of_configs, of_service};
pub(crate) use group::of_quorum;
pub(crate) use plugins::{of_plugins, of_rollouts};

use super::cluster::ClusterSurvey;
use super::problem::Problem;

/// Returns the problems of the members and of their Raft group.
pub(crate) fn of_members(survey: &ClusterSurvey) -> Vec<Problem> {
    let mut members: Vec<_> = survey.members.iter().collect();
    members.sort_by_key(|member| &member.listed.address);
    let mut problems = Vec::new();
    for member in members {
        problems.extend(member::problems(survey, member));
        problems.extend(differences::problems(survey, member));
        problems.extend(plugin_files::problems(survey, member));
        problems.extend(sites::problems(member));
    }
    problems.extend(plugin_files::abandoned(survey));
    problems.extend(group::problems(survey));
    problems
}
