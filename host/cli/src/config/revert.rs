//! `muster config proposal revert`: makes or proposes the opposite of an approved proposal.

use super::ConfigKeyArgs;
use super::content::REMOVED_KEY_WARNING;
use super::edits::print_edit;
use super::findings::{print_findings, print_remaining_betas};
use super::write::PublishArgs;
use crate::output::count;
use crate::{Failure, print_line};
use muster_api::configs::{
    ChangeEdit, ChangeRequest, ChangeReview, CheckChange, EditAction, GetRevert, ProposalParams, RevertEdit,
    RevertPlan, SubmitChange, SubmittedChange,
};
use muster_base::escape;
use muster_command::warn;

/// Arguments of `config proposal revert`.
#[derive(Debug, clap::Args)]
pub(crate) struct RevertArgs {
    #[command(flatten)]
    pub(super) config: ConfigKeyArgs,
    /// ID of the proposal, as shown by `muster config proposal list --ended`; NAME is any of its
    /// configurations
    #[arg(value_name = "ID")]
    pub(super) id: String,
    /// Print the edits with their differences, and change nothing
    #[arg(long)]
    dry_run: bool,
    /// Print the differences of a secret
    #[arg(long, requires = "dry_run")]
    reveal: bool,
    #[command(flatten)]
    publish: PublishArgs,
}

pub(super) async fn run(
    proposal: ProposalParams,
    RevertArgs { config, id, dry_run, reveal, publish }: RevertArgs,
) -> Result<(), Failure> {
    let server = &config.scope.server;
    let plan = server.call(&GetRevert { proposal }).await?;
    let RevertPlan { namespace_id, comment, edits } = plan.data;
    edits.iter().filter_map(|planned| caveat(&planned.edit)).for_each(warn);
    if edits.iter().any(|planned| matches!(planned.edit.action, EditAction::Publish | EditAction::Stop)) {
        warn(REMOVED_KEY_WARNING);
    }
    let change = ChangeRequest {
        namespace_id: Some(namespace_id),
        edits: edits.iter().map(|planned| planned.edit.clone()).collect(),
        comment: publish.terms().comment.or(Some(comment)),
        propose: publish.propose.is_some(),
        replaces: Vec::new(),
        reveal,
    };
    if dry_run {
        let review = server.send(&CheckChange(change), |request| request.read_only()).await?.data;
        return print_plan(review, edits, reveal);
    }
    let SubmittedChange { proposal, review } = server.call(&SubmitChange(change)).await?.data;
    let total = count(edits.len(), "edit");
    print_line(&match proposal {
        Some(new) => {
            format!("Proposed the revert with {total} as {new}. No client gets it until it is approved.")
        }
        None => format!("Reverted the proposal {id} with {total}."),
    });
    for edit in &review.edits {
        print_findings(&format!("{}/{}", edit.target.group_name, edit.target.data_id), edit);
        print_remaining_betas(edit);
    }
    Ok(())
}

/// Returns why some clients may keep what the proposal published.
fn caveat(edit: &ChangeEdit) -> Option<String> {
    let name = format!("{}/{}", escape::line(&edit.group_name), escape::line(&edit.data_id));
    match edit.action {
        EditAction::Delete => Some(format!(
            "the revert deletes {name}; running Spring applications keep its values until they restart"
        )),
        EditAction::Publish if edit.rule.is_some() => {
            Some(format!("the revert restores a beta release of {name}; its clients get the beta's content"))
        }
        _ => None,
    }
}

/// Prints the edits, and fails if the node would refuse them.
fn print_plan(review: ChangeReview, planned: Vec<RevertEdit>, reveal: bool) -> Result<(), Failure> {
    print_line(&format!("{} planned; nothing was changed.", count(planned.len(), "edit")));
    for (mut edit, planned) in review.edits.into_iter().zip(planned) {
        if let Some(before) = &mut edit.before {
            before.content = planned.before;
        }
        if let Some(after) = &mut edit.after {
            after.content = planned.edit.content.map(|content| content.0);
        }
        print_edit(&edit, None, reveal)?;
    }
    review.refusal.map_or(Ok(()), |why| Err(Failure::failed(format!("it would be refused: {}", why.message))))
}
