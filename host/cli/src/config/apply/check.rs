//! Finds the changes that the node would refuse, before the first write.

use super::plan::Change;
use crate::config::write::formal;
use crate::config::{ConfigScopeArgs, archive};
use crate::node_error::NodeError;
use crate::{Failure, eprint_line};
use http::StatusCode;
use muster_api::common::Verbatim;
use muster_api::configs::{CheckConfig, ConfigCheck, ConfigRelease, ImportConfigs, ListReleases};
use muster_base::escape;
use muster_config::archive::{DirectoryContents, MetadataFormat};
use muster_config::md5_of;
use muster_config::transfer::ConflictPolicy;
use muster_protocols::http::codes::DATA_VALIDATION_FAILED;
use std::collections::BTreeSet;
use std::fmt::Display;

/// Prints a finding as compilers do, so that editors and CI systems link to its line.
pub(super) fn print_finding(place: impl Display, is_error: bool, message: impl Display) {
    let severity = if is_error { "error" } else { "warning" };
    eprint_line(&escape::line(&format!("{place}: {severity}: {message}")));
}

/// Prints the findings for the content of a change. Returns whether one of them refuses it.
pub(super) async fn check_content(scope: &ConfigScopeArgs, change: &Change) -> Result<bool, Failure> {
    let Some((path, item)) = &change.file else { return Ok(false) };
    let path = path.display();
    if !item.metadata.encrypted_key.is_empty() {
        return Ok(false);
    }
    if formal(&change.state).is_some_and(|version| version.encrypted) {
        print_finding(
            path,
            true,
            "the configuration is encrypted: list its encryptedDataKey in .metadata.yml",
        );
        return Ok(true);
    }
    let request = CheckConfig {
        config: change.config.clone(),
        content: Verbatim(item.content.clone()),
        kind: item.metadata.kind.map(Into::into),
    };
    let checked = scope.server.call(&request).await;
    let ConfigCheck { error, rejected, findings, skipped, .. } =
        checked.map_err(|reason| Failure::failed(format!("cannot check {path}: {reason}")))?.data;
    if let Some(error) = error {
        print_finding(format!("{path}:{}:{}", error.line, error.column), rejected, error.message);
    }
    for mut finding in findings {
        let line = finding.line.take().map(|line| format!(":{line}")).unwrap_or_default();
        print_finding(format!("{path}{line}"), finding.refuses, finding);
    }
    for validator in skipped {
        print_finding(&path, false, format!("not checked by {}: {}", validator.plugin, validator.message));
    }
    Ok(rejected)
}

/// Reports a change that an approval rule refuses, and returns whether it is one. A dry run only warns.
pub(super) fn check_approval(change: &Change, dry_run: bool) -> bool {
    let Some(rule) = &change.state.approval else { return false };
    let (is_allowed, message) = match change.file {
        Some(_) => (rule.may_publish, "a change needs approval: pass --propose NOTE"),
        None => (rule.may_delete, "an approval rule does not let you delete it: omit --prune"),
    };
    if !is_allowed {
        print_finding(change.name(), !dry_run, message);
    }
    !is_allowed
}

/// Has the node rehearse the publishes as an import, which checks names, permissions and quotas.
pub(super) async fn rehearse(
    scope: &ConfigScopeArgs,
    changes: &[&Change],
    dry_run: bool,
) -> Result<(), Failure> {
    let mut items = changes.iter().filter_map(|change| Some(change.file.as_ref()?.1.clone())).peekable();
    if items.peek().is_none() {
        return Ok(());
    }
    let mut zip = Vec::new();
    muster_config::archive::write(&mut zip, MetadataFormat::Current, || Ok(items.next()))
        .map_err(Failure::failed)?;
    let request = ImportConfigs {
        namespace_id: Some(scope.namespace.clone()),
        policy: Some(ConflictPolicy::Overwrite.to_string()),
        dry_run: true,
        create_namespace: false,
    };
    let Err(failure) = archive::upload(&scope.server, &request, &zip).await else { return Ok(()) };
    // A user who may only read can still look for drift.
    if dry_run && matches!(*failure.error, NodeError::Rejected { status: StatusCode::FORBIDDEN, .. }) {
        eprint_line("muster: warning: you may not write all of these, so names and quotas were not checked");
        return Ok(());
    }
    let reason = failure.to_string().replacen(&format!("{}: ", DATA_VALIDATION_FAILED.message), "", 1);
    Err(Failure::failed(escape::line(reason.trim_end_matches(". Nothing was imported"))))
}

/// Returns the waiting proposals in the directory's groups whose content is not that of their file, such as one that
/// was reverted in Git. Each has the name of its configuration, and advice.
pub(super) async fn other_proposals(
    scope: &ConfigScopeArgs,
    files: &DirectoryContents,
) -> Result<Vec<(String, String)>, Failure> {
    let waiting = match scope.server.call(&ListReleases { namespace_id: Some(scope.namespace.clone()) }).await
    {
        // A release without this route has no proposals.
        Err(failure) if failure.error.is_unknown_route() => return Ok(Vec::new()),
        result => result?.data,
    };
    let groups: BTreeSet<_> = files.items.keys().map(|(group, _)| group).collect();
    let describe = |ConfigRelease { group_name, data_id, id, author, md5, .. }| {
        let file = files.items.get(&(group_name.clone(), data_id.clone()));
        let differs = file.is_none_or(|(_, item)| md5_of(&item.content).to_string() != md5);
        let advice = format!("review {id} by {author}, or end it with `muster config release abort`");
        (differs && groups.contains(&group_name)).then(|| (format!("{group_name}/{data_id}"), advice))
    };
    Ok(waiting.into_iter().filter_map(describe).collect())
}
