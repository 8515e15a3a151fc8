//! Prints the edits of a change with their differences.

use super::findings::{has_same_lines, print_findings};
use crate::output::print_raw;
use crate::{Failure, print_line};
use muster_api::configs::{EditAction, EditBase, EditReview, EditTarget, ReviewedVersion};
use muster_base::escape;
use similar::TextDiff;

/// Prints `edit` with its difference from `base`, or else from the current version.
pub(super) fn print_edit(edit: &EditReview, base: Option<&EditBase>, reveal: bool) -> Result<(), Failure> {
    let EditTarget { action, group_name, data_id, version } = &edit.target;
    let name = format!("{group_name}/{data_id}");
    let title = match action {
        EditAction::Publish if version.is_empty() => format!("publish {name} for all clients"),
        EditAction::Publish => format!("publish {name} as the beta release {version}"),
        EditAction::Promote => format!("publish the beta release {version} of {name} for all clients"),
        EditAction::Stop => format!("stop the beta release {version} of {name}"),
        EditAction::Delete => format!("delete {name}"),
        EditAction::Details => format!("change the details of {name}"),
    };
    print_line(&format!("\n{}", escape::line(&title)));
    let fields = |version: Option<&ReviewedVersion>| match version {
        None => Default::default(),
        Some(ReviewedVersion { rule, kind, app_name, description, tags, .. }) => [
            rule.as_ref().map(|rule| rule.expression.clone()).unwrap_or_default(),
            kind.0.to_string(),
            app_name.to_string(),
            description.as_deref().unwrap_or_default().to_owned(),
            tags.join(","),
        ],
    };
    let (label, before) = base.map_or(("now", edit.before.as_ref()), |base| ("base", base.version.as_ref()));
    let after = edit.after.as_ref();
    let changes = ["clients", "type", "application", "description", "tags"].into_iter().zip(fields(before));
    for ((field, old), new) in
        changes.zip(fields(after)).filter(|((_, old), new)| after.is_some() && old != new)
    {
        print_line(&escape::line(&format!("{field:12} \"{old}\" -> \"{new}\"")));
    }
    for beta in &edit.remaining_betas {
        print_line(&escape::line(&format!("The clients of the beta release {beta} keep its content.")));
    }
    print_findings(&name, edit);
    match [before, after].map(|version| version.map_or(Some(""), |version| version.content.as_deref())) {
        _ if *action == EditAction::Details => Ok(()),
        [Some(old), Some(new)] => print_difference(label, old, new, edit.secret && !reveal),
        _ => print_raw("No difference is shown, as a content is too large or cannot be read.\n"),
    }
}

pub(super) fn print_difference(
    old_label: &str,
    old: &str,
    new: &str,
    is_hidden: bool,
) -> Result<(), Failure> {
    print_raw(&match () {
        () if old == new => "The content is unchanged.\n".to_owned(),
        () if is_hidden => super::diff::HIDDEN.to_owned(),
        () if has_same_lines(old, new) => "Only line endings or a byte order mark differ.\n".to_owned(),
        () => escape::lines(
            &TextDiff::from_lines(old, new).unified_diff().header(old_label, "proposed").to_string(),
        )
        .to_string(),
    })
}
