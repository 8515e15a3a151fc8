//! Has the node check the changes before the first write, and compares them with the waiting proposals.

use super::ConfigApplyArgs;
use super::plan::{Change, fitting};
use crate::config::findings::{print_finding, print_findings};
use crate::config::write::formal;
use crate::{Failure, Progress, eprint_line, output, warn};
use muster_api::codes::CHANGE_TOO_LARGE;
use muster_api::configs::{
    ChangeRequest, ChangeReview, CheckChange, ConfigRelease, EditAction, EditReview, ListReleases, SkipReason,
};
use muster_config::archive::DirectoryContents;
use muster_config::http::MAX_CHECKED_EDITS;
use std::collections::BTreeSet;

/// The contents in one check are at most this large, or it has only one.
/// So it fits the default `http.max-body`.
const MAX_CHECKED_BYTES: usize = 8 << 20;

/// Returns the request for `changes`.
pub(super) fn request<'a>(
    arguments: &ConfigApplyArgs,
    changes: impl IntoIterator<Item = &'a Change>,
) -> ChangeRequest {
    ChangeRequest {
        namespace_id: Some(arguments.scope.namespace.clone()),
        edits: changes.into_iter().map(Change::edit).collect(),
        comment: arguments.propose.clone().or(arguments.comment.terms().comment),
        propose: arguments.propose.is_some(),
        ..ChangeRequest::default()
    }
}

/// Has the node review `changes`, in as many parts as they need. Each part also carries the `rules`.
async fn review(
    arguments: &ConfigApplyArgs,
    rules: &[Change],
    changes: &[Change],
) -> Result<Vec<ChangeReview>, Failure> {
    let progress = Progress::counting("Checking", "changes", Some(changes.len()));
    let max_edits = MAX_CHECKED_EDITS.saturating_sub(rules.len());
    let max_bytes = MAX_CHECKED_BYTES.saturating_sub(rules.iter().map(Change::bytes).sum());
    let mut reviews = Vec::new();
    let mut rest = changes;
    while !rest.is_empty() {
        let (part, after) = rest.split_at(fitting(rest, max_edits, max_bytes));
        rest = after;
        let check = CheckChange(request(arguments, part.iter().chain(rules)));
        let mut review = arguments.scope.server.send(&check, |request| request.read_only()).await?.data;
        review.edits.truncate(part.len());
        reviews.push(review);
        progress.advance(part.len());
    }
    Ok(reviews)
}

/// Prints the node's findings, and fails if it would refuse a change. Returns whether it takes them all at
/// once. Sorts the changes of rules first, because each content must meet the rules that it was checked
/// against.
pub(super) async fn check(arguments: &ConfigApplyArgs, changes: &mut [Change]) -> Result<bool, Failure> {
    let total = changes.len();
    let mut reviews = review(arguments, &[], changes).await?;
    for (change, edit) in changes.iter_mut().zip(reviews.iter().flat_map(|review| &review.edits)) {
        change.has_rules = edit.has_rules;
    }
    if reviews.len() > 1 && changes.iter().any(|change| change.has_rules) {
        changes.sort_by_key(|change| !change.has_rules);
        let (rules, contents) = changes.split_at(changes.partition_point(|change| change.has_rules));
        if fitting(rules, MAX_CHECKED_EDITS / 2, MAX_CHECKED_BYTES / 2) < rules.len() {
            return Err(Failure::failed("too many schemas change at once; apply them in several steps"));
        }
        reviews = review(arguments, &[], rules).await?;
        reviews.extend(review(arguments, rules, contents).await?);
    }
    let mut refused = 0;
    let mut is_atomic = reviews.len() <= 1;
    let mut may_write = true;
    let mut without_rules = 0;
    let mut unreported = changes.iter();
    for review in reviews {
        is_atomic &= review.refusal.as_ref().is_none_or(|why| why.code != Some(CHANGE_TOO_LARGE.number));
        for (mut edit, change) in review.edits.into_iter().zip(&mut unreported) {
            // Most files have no schema, and a warning for each would hide the real findings.
            let skipped = edit.skipped.extract_if(.., |validator| validator.reason == SkipReason::NoRules);
            without_rules += usize::from(skipped.count() > 0);
            refused += usize::from(report(arguments, change, &edit));
            may_write = may_write && edit.may_write;
        }
        if let Some(why) = review.refusal.filter(|_| arguments.propose.is_some() && refused == 0 && may_write)
        {
            return Err(Failure::failed(why.message));
        }
    }
    changes.sort_by_key(|change| !change.has_rules);
    if without_rules > 0 {
        let files = output::count(without_rules, "changed file");
        eprint_line(&format!(
            "muster: note: a validator has skipped {files} without rules, such as a schema"
        ));
    }
    if !may_write && arguments.dry_run {
        warn("you may not write all of these");
    }
    // The node refuses a proposal that is too large, which must not become several.
    refuse(refused, total).map(|()| is_atomic || arguments.propose.is_some())
}

fn refuse(refused: usize, total: usize) -> Result<(), Failure> {
    if refused == 0 {
        Ok(())
    } else {
        Err(Failure::failed(format!("{refused} of {} would be refused", output::count(total, "change"))))
    }
}

/// Reports a file that would replace a content which its publisher has encrypted, and returns whether
/// it is one.
fn lacks_data_key(change: &Change) -> bool {
    let is_encrypted = formal(&change.state).is_some_and(|version| version.encrypted);
    let file =
        change.file.as_ref().filter(|(_, item)| is_encrypted && item.metadata.encrypted_key.is_empty());
    let advice = "the configuration is encrypted: list its encryptedDataKey in .metadata.yml";
    file.inspect(|(path, _)| print_finding(path.display(), true, advice)).is_some()
}

/// Prints the findings for a change, and returns whether it is refused. A dry run may be made by another
/// account than the real one, so it only warns of a missing permission or approval.
fn report(
    ConfigApplyArgs { dry_run, propose, force, .. }: &ConfigApplyArgs,
    change: &Change,
    edit: &EditReview,
) -> bool {
    let place = change.file.as_ref().map_or_else(|| change.name(), |(path, _)| path.display().to_string());
    print_findings(&place, edit);
    let breaks_syntax = edit.breaks_syntax && edit.refusal.is_none() && !force;
    if breaks_syntax {
        print_finding(
            &place,
            true,
            "a syntax error would replace a valid content: correct it, or pass --force",
        );
    }
    let needs_approval = edit.approvers.is_some() && propose.is_none();
    if !edit.may_write && !dry_run {
        print_finding(change.name(), true, "you may not write it");
    } else if needs_approval {
        print_finding(change.name(), !dry_run, "a change needs approval: pass --propose NOTE");
    }
    let is_invalid = lacks_data_key(change) || edit.refusal.is_some() || breaks_syntax;
    // A dry run judges only the content, so that it works with read permission.
    let is_forbidden = !dry_run && (needs_approval || !edit.may_write);
    is_invalid || is_forbidden
}

/// Returns the name and the proposed MD5 of each edit.
pub(super) fn proposed(proposal: &ConfigRelease) -> Vec<((String, String), Option<String>)> {
    let edits = proposal.edits.iter().map(|edit| {
        let is_plain = edit.target.version.is_empty()
            && (edit.md5.is_some() || edit.target.action == EditAction::Delete);
        // No file has this MD5, so other kinds of edits equal no change of a directory.
        let md5 = if is_plain { edit.md5.clone() } else { Some(String::new()) };
        ((edit.target.group_name.clone(), edit.target.data_id.clone()), md5)
    });
    edits.collect()
}

/// Returns the proposals that wait in the namespace.
pub(super) async fn waiting_proposals(arguments: &ConfigApplyArgs) -> Result<Vec<ConfigRelease>, Failure> {
    let request =
        ListReleases { namespace_id: Some(arguments.scope.namespace.clone()), ..ListReleases::default() };
    Ok(arguments.scope.server.call(&request).await?.data)
}

/// Returns the proposed edits in the directory's groups that differ from it, such as one that was reverted in
/// Git. Each has the name of its configuration, and advice.
pub(super) fn other_edits(waiting: &[ConfigRelease], files: &DirectoryContents) -> Vec<(String, String)> {
    let groups: BTreeSet<_> = files.items.keys().map(|(group, _)| group).collect();
    let mut found = Vec::new();
    for proposal @ ConfigRelease { id, author, .. } in waiting {
        for (name, md5) in proposed(proposal).into_iter().filter(|((group, _), _)| groups.contains(group)) {
            if files.items.get(&name).map(|(_, item)| muster_config::md5_of(&item.content).to_string()) != md5
            {
                let arguments = muster_base::shell::select(&proposal.namespace_id, &name.0, &name.1);
                let advice = format!(
                    "review {id} by {author}, or end it with `muster config proposal reject {arguments} {id}`"
                );
                found.push((format!("{}/{}", name.0, name.1), advice));
            }
        }
    }
    found
}
