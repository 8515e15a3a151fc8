//! `/v3/admin/muster/config/change`: checks, applies and proposes lists of edits.

use super::terms::{check_comment, conditions};
use super::{Call, ConfigHttpState, common, review};
use crate::PublishError;
use crate::admission::{Admitted, Purpose, Run};
use crate::change::{Change, Edit, Publication};
use muster_api::configs::{
    BetaRule, BetaRuleKind, ChangeEdit, ChangeRequest, ChangeReview, CheckChange, ConfigTerms, EditAction,
    EditReview, SubmitChange, SubmittedChange,
};
use muster_core::access::Action;
use muster_core::config::{ConfigKey, ConfigOp, GrayRule, PublishMetadata, parse_tags};
use muster_core::model::name_rules::NameRules;
use muster_core::model::validate;
use muster_protocols::access::AccessDenied;
use muster_protocols::http::{ApiError, HttpRoutes, V3};
use muster_protocols::route;

/// Maximum number of edits in a request. A check takes more than fit into one change.
pub const MAX_CHECKED_EDITS: usize = 2_000;
/// More than the JSON values of an edit with all fields and tags.
const MAX_VALUES_PER_EDIT: usize = 32;
/// Bounds the work on a rule or a version's name before it is validated; no valid one is as long.
const MAX_RULE_BYTES: usize = 256 << 10;
const MAX_VERSION_BYTES: usize = 2 << 10;

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    route!(table, V3, untyped SubmitChange => async submit);
    route!(table, V3, untyped CheckChange => async check);
}

async fn submit(call: &Call<'_>) -> Result<SubmittedChange, ApiError> {
    let request = parse(call)?;
    let configs = &call.app.configs;
    let author = common::author(call);
    let is_proposed = request.propose;
    let (edits, admitted) = admit(call, request, Run::Real).await?;
    let proposal = if is_proposed {
        Some(Box::pin(configs.propose(admitted?, &author)).await?.into())
    } else {
        common::noting_rollback(call, Box::pin(configs.commit(admitted?, &author))).await?;
        None
    };
    Ok(SubmittedChange { proposal, review: ChangeReview { refusal: None, edits } })
}

async fn check(call: &Call<'_>) -> Result<ChangeReview, ApiError> {
    let request = parse(call)?;
    let run = Run::Dry { reveal: request.reveal };
    let (edits, admitted) = admit(call, request, run).await?;
    Ok(ChangeReview { refusal: admitted.err().as_ref().map(review::refusal), edits })
}

/// Returns the review of each edit, and the change or the reason to refuse it.
async fn admit(
    call: &Call<'_>,
    ChangeRequest { namespace_id, edits, comment, propose, replaces, .. }: ChangeRequest,
    run: Run,
) -> Result<(Vec<EditReview>, Result<Admitted, ApiError>), ApiError> {
    let configs = &call.app.configs;
    let namespace = namespace_id.as_deref().unwrap_or_default().trim();
    validate::namespace(namespace)?;
    configs.read_barrier_before_write().await.map_err(PublishError::from)?;
    let comment = comment.as_deref().map(str::trim).filter(|text| !text.is_empty());
    let change = Change {
        purges: false,
        comment: comment.map(|text| check_comment("comment", text)).transpose()?,
        edits: edits.into_iter().map(|one| edit(call, namespace, one)).collect::<Result<_, _>>()?,
        replaces: replaces.into_iter().map(Into::into).collect(),
        keeps_valid: false,
    };
    let author = common::author(call);
    let purpose = if propose { Purpose::Propose } else { Purpose::Apply };
    let admission = Box::pin(configs.admit(change, &author, purpose, run)).await?;
    let reviews = review::edits(call, &admission.change, &admission.verdicts);
    let forbidden = admission.change.edits.iter().zip(&reviews).find(|(_, review)| !review.may_write);
    let admitted = match forbidden.map(|(edit, _)| ApiError::forbidden(Action::Write, &(&edit.key).into())) {
        Some(error) => Err(error),
        None if propose && call.principal.name().is_none() => Err(AccessDenied::Unauthenticated.into()),
        None => admission.accept().map_err(Into::into),
    };
    Ok((reviews, admitted))
}

fn parse(call: &Call<'_>) -> Result<ChangeRequest, ApiError> {
    common::guards(call)?.reject_remaining("a change")?;
    let limit = || ApiError::illegal(format!("a request must have from 1 to {MAX_CHECKED_EDITS} edits"));
    // Counted before parsing, which takes many times the size of an empty value.
    if count_values(call.body) > MAX_CHECKED_EDITS * MAX_VALUES_PER_EDIT {
        return Err(limit());
    }
    let SubmitChange(request) = call.parse()?;
    if request.replaces.len() > if request.propose { muster_core::config::MAX_PROPOSALS } else { 0 } {
        return Err(ApiError::illegal("replaces needs propose, and lists only waiting proposals"));
    }
    if (1..=MAX_CHECKED_EDITS).contains(&request.edits.len()) { Ok(request) } else { Err(limit()) }
}

/// Returns the number of commas outside the strings of a JSON text.
fn count_values(json: &[u8]) -> usize {
    let mut bytes = json.iter();
    let mut is_in_string = false;
    let mut count = 0;
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => _ = bytes.next(),
            b',' if !is_in_string => count += 1,
            _ => {}
        }
    }
    count
}

fn gray_rule(BetaRule { kind, expression }: BetaRule) -> Result<GrayRule, ApiError> {
    let rule = match kind {
        _ if expression.trim().is_empty() || expression.len() > MAX_RULE_BYTES => None,
        BetaRuleKind::Addresses => GrayRule::beta(&expression),
        BetaRuleKind::Tag => Some(GrayRule::Tag(expression.trim().into())),
        BetaRuleKind::Labels => GrayRule::labels(&expression),
        BetaRuleKind::Unknown => None,
    };
    rule.ok_or_else(|| {
        ApiError::illegal("rule must have addresses, a tag, or labels such as region=eu,zone=a")
    })
}

/// Converts one edit. Each action takes its fields, and any that is left is refused: to ignore `version` in a
/// deletion would delete what all clients get.
fn edit(call: &Call<'_>, namespace: &str, mut edit: ChangeEdit) -> Result<Edit, ApiError> {
    let group = std::mem::take(&mut edit.group_name);
    let data_id = std::mem::take(&mut edit.data_id);
    if group.trim().is_empty() || data_id.trim().is_empty() {
        return Err(ApiError::illegal("each edit needs a groupName and a dataId"));
    }
    NameRules::Relaxed.config(group.trim(), data_id.trim())?;
    let key = ConfigKey::new(namespace, group.trim(), data_id.trim());
    call.authorize_action(Action::Read, &key)?;
    let tags = |edit: &mut ChangeEdit| edit.tags.take().map(|tags| parse_tags(&tags.join(",")));
    let beta = |edit: &mut ChangeEdit| {
        let name = edit.version.take().filter(|name| (1..=MAX_VERSION_BYTES).contains(&name.len()));
        name.ok_or_else(|| ApiError::missing("version"))
    };
    let op = match std::mem::take(&mut edit.action) {
        EditAction::Publish => {
            let content = edit.content.take().ok_or_else(|| ApiError::missing("content"))?.0;
            let gray = edit.rule.take().map(gray_rule).transpose()?;
            let mut metadata = PublishMetadata {
                kind: common::kind(edit.kind.take().as_ref().map(|kind| &*kind.0), &key),
                app: edit.app_name.take().map(Into::into),
                tags: tags(&mut edit),
                description: edit.description.take().map(Into::into),
                encrypted_key: edit.encrypted_data_key.take().unwrap_or_default().into(),
                is_from_secret: std::mem::take(&mut edit.secret),
                ..PublishMetadata::default()
            };
            common::keep_notes(call, &key, gray.as_ref(), &mut metadata);
            metadata.description.take_if(|text| text.is_empty());
            Edit::from(Publication { key: key.clone(), content, metadata, gray, cas_md5: None }).op
        }
        EditAction::Promote => ConfigOp::Promote { gray: beta(&mut edit)? },
        EditAction::Stop => ConfigOp::Remove { gray: Some(beta(&mut edit)?) },
        EditAction::Delete => ConfigOp::Remove { gray: None },
        EditAction::Details => {
            ConfigOp::Annotate { tags: tags(&mut edit), description: edit.description.take().map(Into::into) }
        }
    };
    let terms = ConfigTerms {
        expected_md5: edit.expected_md5.take(),
        expected_rule: edit.expected_rule.take(),
        expected_formal_md5: edit.expected_formal_md5.take(),
        comment: None,
    };
    if edit != ChangeEdit::default() {
        return Err(ApiError::illegal(format!(
            "the edit of {key} has a field that its action does not take"
        )));
    }
    Ok(Edit { expected: conditions(&op.version(), terms)?, key, op })
}
