//! Skips an edit that would store what is stored already, and a proposal that waits already.
//!
//! Such an edit would only add a history record, which then hides the last real change and takes the place of
//! an older one. Nacos's routes that publish keep that record (C112).

use crate::admission::{Admitted, PublishWarnings, Purpose, Run};
use crate::change::{Author, Change, Edit};
use crate::error::PublishError;
use crate::{ConfigService, version_of};
use muster_core::config::{Config, ConfigOp, ProposedChange, PublishMetadata};

impl ConfigService {
    /// Like `apply`, but succeeds without a write if the change has no effect. All checks still apply.
    pub(crate) async fn apply_unless_stored(
        &self,
        change: Change,
        author: Author,
    ) -> Result<PublishWarnings, PublishError> {
        let admitted = Box::pin(self.admit(change, &author, Purpose::Apply, Run::Real)).await?.accept()?;
        let warnings = admitted.warnings();
        self.commit_unless_stored(admitted, &author).await?;
        Ok(warnings)
    }

    /// Like `commit`, but succeeds without a write if the change is one edit that has no effect.
    pub(crate) async fn commit_unless_stored(
        &self,
        admitted: Admitted,
        author: &Author,
    ) -> Result<(), PublishError> {
        if let [edit] = &admitted.change().edits[..]
            && Box::pin(self.is_stored(edit)).await
        {
            return Ok(());
        }
        Box::pin(self.commit(admitted, author)).await
    }

    /// Returns `false` if that is not known; the write then reports its own result.
    async fn is_stored(&self, edit: &Edit) -> bool {
        let may_be_stored = self.index.get(&edit.key).is_some_and(|config| keeps_metadata(&config, edit));
        // A member that lags would otherwise skip a write that restores an earlier content.
        if !may_be_stored || self.read_barrier().await.is_err() {
            return false;
        }
        let ConfigOp::Publish { content, metadata, .. } = &edit.op else {
            return self.index.get(&edit.key).is_some_and(|config| keeps_metadata(&config, edit));
        };
        let Ok(Some(stored)) = self.version(&edit.key, &edit.op.version()).await else { return false };
        let is_sealed = stored.version().is_some_and(|version| version.seal.is_some());
        keeps_metadata(stored.config(), edit)
            && **stored.content() == **content
            && self.is_secret(&edit.key, metadata).await.is_ok_and(|is_secret| is_secret == is_sealed)
    }

    /// Returns the id of a waiting proposal of `author` with the same edits and note.
    pub(crate) async fn identical_proposal(&self, change: &Change, author: &Author) -> Option<Box<str>> {
        // Only a write evaluates a compare-and-set.
        let has_cas = change
            .edits
            .iter()
            .any(|edit| matches!(edit.op, ConfigOp::Publish { expected_md5: Some(_), .. }));
        let is_candidate = |proposal: &ProposedChange| {
            proposal.decision.is_none()
                && author.user.as_ref() == Some(&proposal.author)
                && proposal.comment == change.comment
                && proposal.keys().eq(change.edits.iter().map(|edit| &edit.key))
                && change.replaces.iter().all(|id| *id == proposal.id)
                && !has_cas
        };
        for proposal in self.index.proposals().all() {
            if is_candidate(&proposal) && self.has_edits(&proposal, &change.edits).await {
                // Another member may have ended it.
                self.read_barrier().await.ok()?;
                let current = self.index.proposals().get(&proposal.id)?;
                return is_candidate(&current).then(|| current.id.clone());
            }
        }
        None
    }

    async fn has_edits(&self, proposal: &ProposedChange, edits: &[Edit]) -> bool {
        for (position, (proposed, edit)) in proposal.edits.iter().zip(edits).enumerate() {
            let is_same = match (&proposed.op, &edit.op) {
                (
                    ConfigOp::Publish { metadata: stored, gray: rule, .. },
                    ConfigOp::Publish { content, metadata, gray, .. },
                ) => {
                    let plain = |one: &PublishMetadata| PublishMetadata {
                        seal: None,
                        is_from_secret: false,
                        ..one.clone()
                    };
                    let is_secret = self.is_secret(&edit.key, metadata).await.ok();
                    rule == gray
                        && plain(stored) == plain(metadata)
                        && is_secret == Some(stored.seal.is_some())
                        && self.proposed_text(proposal, position).await.ok().flatten().as_ref()
                            == Some(content)
                }
                (proposed, wanted) => proposed == wanted,
            };
            if !is_same {
                return false;
            }
        }
        true
    }
}

/// Returns whether an edit has no conditions, and would keep the size and the metadata of its version.
fn keeps_metadata(config: &Config, Edit { op, expected, .. }: &Edit) -> bool {
    let name = op.version();
    // Writing an imported version protects it from later imports.
    let Some(version) = version_of(config, &name).filter(|version| !version.imported) else { return false };
    let notes = version.annotations.as_deref().cloned().unwrap_or_default();
    let keeps_tags = |tags: &Option<Vec<Box<str>>>| tags.as_ref().is_none_or(|tags| *tags == notes.tags);
    match op {
        _ if !expected.is_empty() => false,
        ConfigOp::Publish { content, metadata, gray, expected_md5: None, .. } => {
            content.len() as u64 == version.size
                && gray.as_ref() == config.gray.get(name.as_str()).map(|stored| &stored.rule)
                && metadata.kind.is_none_or(|kind| kind == version.kind)
                && metadata.app.as_ref().is_none_or(|app| *app == version.app)
                && metadata.encrypted_key == version.encrypted_key
                && keeps_tags(&metadata.tags)
                && [&metadata.description, &metadata.usage, &metadata.effect, &metadata.schema]
                    == [&notes.description, &notes.usage, &notes.effect, &notes.schema]
        }
        ConfigOp::Annotate { description, tags } => {
            keeps_tags(tags) && (description.is_none() || *description == notes.description)
        }
        _ => false,
    }
}
