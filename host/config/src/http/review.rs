//! Describes a checked change, in the same way for its author and for its approvers.

use super::Call;
use crate::admission::Verdict;
use crate::change::{Change, Edit, replaced_version};
use crate::syntax::ContentSyntaxError;
use crate::version_of;
use muster_api::configs::{
    BetaRule, BetaRuleKind, ChangeRefusal, ConfigSyntaxError, EditAction, EditReview, EditTarget,
    ReviewedVersion,
};
use muster_api::reasons::HasReason;
use muster_core::config::{Config, ConfigKey, ConfigOp, ConfigType, GrayRule};
use muster_protocols::http::ApiError;
use std::collections::HashSet;

pub(super) fn beta_rule(rule: &GrayRule) -> BetaRule {
    let kind = match rule {
        GrayRule::Beta(_) => BetaRuleKind::Addresses,
        GrayRule::Tag(_) => BetaRuleKind::Tag,
        GrayRule::Labels(_) => BetaRuleKind::Labels,
    };
    BetaRule { kind, expression: rule.expression() }
}

pub(super) fn syntax_error(error: ContentSyntaxError) -> ConfigSyntaxError {
    ConfigSyntaxError { line: error.line, column: error.column, message: error.message }
}

pub(super) fn refusal(error: &ApiError) -> ChangeRefusal {
    let status = error.status().as_u16();
    let code = error.code().map(|code| code.number);
    ChangeRefusal { status, code, message: error.text().into_owned(), reason: error.reason() }
}

pub(super) fn target(key: &ConfigKey, op: &ConfigOp) -> EditTarget {
    let action = match op {
        ConfigOp::Promote { .. } => EditAction::Promote,
        ConfigOp::Remove { gray: Some(_) } => EditAction::Stop,
        ConfigOp::Remove { gray: None } => EditAction::Delete,
        ConfigOp::Annotate { .. } => EditAction::Details,
        _ => EditAction::Publish,
    };
    EditTarget {
        action,
        group_name: key.group().into(),
        data_id: key.data_id().into(),
        version: op.version(),
    }
}

/// Describes the version of `config` with the gray name `name`, without its content.
pub(super) fn stored(config: Option<&Config>, name: &str) -> Option<ReviewedVersion> {
    let version = version_of(config?, name)?;
    Some(ReviewedVersion {
        content: None,
        md5: Some(version.md5.to_string()),
        rule: config?.gray.get(name).map(|gray| beta_rule(&gray.rule)),
        kind: version.kind.into(),
        app_name: version.app.clone(),
        description: version.annotations.as_ref().and_then(|notes| notes.description.clone()),
        tags: version.tags().to_vec(),
    })
}

/// Returns the version that `op` would write.
pub(super) fn written(config: Option<&Config>, op: &ConfigOp) -> Option<ReviewedVersion> {
    let current = stored(config, &op.version());
    match op {
        ConfigOp::Publish { metadata, gray, .. } => {
            let (kind, app_name, tags) = match current {
                Some(current) => (current.kind, current.app_name, current.tags),
                None => (ConfigType::default().into(), Box::default(), Vec::new()),
            };
            Some(ReviewedVersion {
                content: None,
                md5: None,
                rule: gray.as_ref().map(beta_rule),
                kind: metadata.kind.map_or(kind, Into::into),
                app_name: metadata.app.clone().unwrap_or(app_name),
                description: metadata.description.clone(),
                tags: metadata.tags.clone().unwrap_or(tags),
            })
        }
        ConfigOp::Promote { gray } => {
            let beta = current?;
            let kind = version_of(config?, gray)?.promoted_kind(config?.formal.as_ref());
            let md5 = beta.md5.clone();
            Some(ReviewedVersion { md5, rule: None, kind: kind.into(), ..stored(config, "").unwrap_or(beta) })
        }
        ConfigOp::Annotate { description, tags } => current.map(|current| ReviewedVersion {
            description: description.clone().or(current.description),
            tags: tags.clone().unwrap_or(current.tags),
            ..current
        }),
        _ => None,
    }
}

/// Describes each edit of `change` with its verdict, but without contents.
pub(super) fn edits(call: &Call<'_>, change: &Change, verdicts: &[Verdict]) -> Vec<EditReview> {
    let edited: HashSet<_> = change.edits.iter().map(|edit| (&edit.key, edit.op.version())).collect();
    let describe = |(Edit { key, op, .. }, verdict): (&Edit, &Verdict)| {
        let config = call.app.configs.index().get(key);
        let config = config.as_deref();
        let is_for_all =
            !matches!(op, ConfigOp::Annotate { .. }) && op.versions().any(|name| name.is_empty());
        let betas = config.iter().flat_map(|config| config.gray.keys()).map(ToString::to_string);
        EditReview {
            target: target(key, op),
            before: stored(config, &replaced_version(config, op)),
            after: written(config, op),
            base: None,
            may_write: verdict.may_write,
            approvers: verdict.approval.as_ref().map(|rule| rule.approvers().to_owned()),
            refusal: verdict.refusal.as_ref().map(ToString::to_string),
            refusal_cause: verdict.refusal.as_ref().map(Into::into),
            refusal_reason: verdict.refusal.reason(),
            syntax_error: verdict.syntax_error.clone().map(syntax_error),
            breaks_syntax: verdict.breaks_syntax,
            findings: verdict.validation.findings.clone(),
            skipped: verdict.validation.skipped.clone(),
            secret: verdict.is_secret,
            has_rules: call.app.configs.has_rules(key),
            remaining_betas: betas
                .filter(|name| is_for_all && !edited.contains(&(key, name.clone())))
                .collect(),
        }
    };
    change.edits.iter().zip(verdicts).map(describe).collect()
}
