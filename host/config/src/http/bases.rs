//! Adds the base of each edit to the review of a proposal.

use super::review;
use crate::{ConfigService, ReadError};
use muster_api::configs::{EditBase, EditReview, ReviewedVersion};
use muster_core::config::{Config, ConfigOp, ProposedChange, ProposedEdit};

/// Returns the base of `edit` with the digests of the plain texts, if it is known.
pub(super) fn open(
    configs: &ConfigService,
    proposal: &ProposedChange,
    edit: &ProposedEdit,
) -> Option<Config> {
    Some(configs.index().keyring().open_config(&edit.key, &proposal.base_config(edit)?))
}

/// Returns whether two versions serve the same content to the same clients, or neither exists.
pub(super) fn serve_the_same(one: Option<&ReviewedVersion>, other: Option<&ReviewedVersion>) -> bool {
    let [one, other] = [one, other].map(|version| version.map(|own| (&own.md5, &own.kind, &own.rule)));
    one == other
}

/// Sets the base of `review`, which describes `edit`, if it is known.
pub(super) async fn describe(
    configs: &ConfigService,
    proposal: &ProposedChange,
    edit: &ProposedEdit,
    review: &mut EditReview,
) -> Result<(), ReadError> {
    let Some(base) = open(configs, proposal, edit) else { return Ok(()) };
    let name = crate::change::replaced_version(Some(&base), &edit.op);
    let mut version = review::stored(Some(&base), &name);
    if let Some(version) = version.as_mut().filter(|_| !matches!(edit.op, ConfigOp::Annotate { .. })) {
        version.content = if_decrypted(configs.base_text(proposal, &edit.key, &name).await)?;
    }
    if proposal.decision.is_some() {
        // Otherwise later changes would appear as the author's.
        let content = match &edit.op {
            ConfigOp::Promote { gray } => if_decrypted(configs.base_text(proposal, &edit.key, gray).await)?,
            _ => review.after.take().and_then(|after| after.content),
        };
        review.after =
            review::written(Some(&base), &edit.op).map(|after| ReviewedVersion { content, ..after });
    }
    // The configuration may have been deleted since.
    review.secret |= base.is_secret();
    review.base =
        Some(EditBase { changed: !serve_the_same(version.as_ref(), review.before.as_ref()), version });
    Ok(())
}

/// Omits a text that cannot be decrypted, so that a secret whose key is lost can be replaced by a proposal.
fn if_decrypted(text: Result<Option<String>, ReadError>) -> Result<Option<String>, ReadError> {
    match text {
        Err(ReadError::KeyMissing { .. } | ReadError::NotAuthentic { .. }) => Ok(None),
        text => text,
    }
}
