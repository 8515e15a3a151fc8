//! Promotes beta releases, and proposes, approves and aborts changes.

use crate::cache::LARGE_CONTENT_BYTES;
use crate::{
    Author, ConfigService, Publication, PublishError, PublishWarnings, ReadError, SecretError, md5_of,
    offload_if,
};
use muster_core::access::Principal;
use muster_core::approval::{ApprovalKind, ApprovalRequired, ApprovalRules};
use muster_core::config::{
    ConfigKey, ConfigOp, EditTerms, MAX_PROPOSALS, NewProposal, PROPOSAL_CONTENT, Proposal, PublishMetadata,
};
use muster_core::persist::outcome::{PublishOutcome, UpdateOutcome};
use muster_core::persist::{Row, RowKey};
use muster_raft::ProposeError;
use std::sync::Arc;
use std::time::Duration;

const ELECTION_WAIT: Duration = Duration::from_secs(10);
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(100);

impl ConfigService {
    /// Returns the approval rules of this node.
    pub const fn approval_rules(&self) -> &ApprovalRules {
        &self.options.approval
    }

    /// Checks that `caller` may delete every configuration of `namespace`.
    pub(crate) fn admit_namespace_deletion(
        &self,
        namespace: &str,
        caller: &Principal,
    ) -> Result<(), ApprovalRequired> {
        let admit = |key: &ConfigKey| self.options.approval.admit_delete(key, caller);
        self.index.find_keys(namespace, 1, |key| admit(key).is_err()).iter().try_for_each(admit)
    }

    /// Makes the gray version `gray` the formal one and removes it, in one write.
    pub(crate) async fn promote(
        &self,
        key: ConfigKey,
        gray: String,
        author: Author,
        terms: EditTerms,
    ) -> Result<(), PublishError> {
        self.index.migration().admit(&key)?;
        self.options.approval.admit_publish(&key, &author.principal)?;
        self.read_barrier_before_write().await?;
        let found = self.version(&key, &gray).await?.filter(|found| terms.hold_for(Some(found.config())));
        let found = found.ok_or(PublishError::VersionConflict)?;
        let version = found.version().ok_or(PublishError::VersionConflict)?;
        let metadata = PublishMetadata {
            kind: Some(version.promoted_kind(found.config().formal.as_ref())),
            encrypted_key: version.encrypted_key.clone(),
            ..PublishMetadata::default()
        };
        self.check_again(&key, found.content().to_string(), &metadata).await?;
        match self.execute_edit(key, ConfigOp::Promote { gray }, author, terms).await? {
            PublishOutcome::Done => Ok(()),
            _ => Err(PublishError::VersionConflict),
        }
    }

    /// Stores `publication` as a proposal of the authenticated `author`. Returns its id and any warning.
    pub(crate) async fn propose(
        &self,
        publication: Publication,
        author: Author,
        mut terms: EditTerms,
    ) -> Result<(Box<str>, PublishWarnings), PublishError> {
        let proposals = self.index.proposals();
        let mut others = proposals.waiting();
        others.retain(|(key, _)| *key != publication.key);
        let own = others.iter().filter(|(_, other)| Some(&other.author) == author.user.as_ref()).count();
        // One account must not take all places, or it would block the others' emergencies.
        if others.len() >= MAX_PROPOSALS || own >= MAX_PROPOSALS / 2 {
            return Err(PublishError::TooManyProposals);
        }
        let id: Box<str> = hex::encode(rand::random::<[u8; 6]>()).into();
        terms.proposal = Some(Box::new(NewProposal { id: id.clone(), evict: proposals.evictable() }));
        Ok((id, self.write(publication, author, terms).await?))
    }

    /// Publishes the proposal `id`.
    pub(crate) async fn approve(
        &self,
        key: ConfigKey,
        id: &str,
        approver: Author,
        reason: Option<Box<str>>,
    ) -> Result<(), PublishError> {
        self.index.migration().admit(&key)?;
        let proposal = self.waiting_proposal(&key, id).await?;
        let kind = self.options.approval.admit_approval(&key, &proposal, &approver.principal)?;
        let emergency = kind == ApprovalKind::Emergency;
        if emergency && reason.is_none() {
            return Err(PublishError::ReasonRequired);
        }
        if proposal.metadata.seal.is_none() && self.is_current_secret(&key) {
            return Err(SecretError::PlainProposal.into());
        }
        let content = self.proposed_content(&key, &proposal).await?.ok_or(PublishError::ProposalOutdated)?;
        let _reservation = self.index.reserve(&key, content.len())?;
        self.check_again(&key, content, &proposal.metadata).await?;
        self.decide(key, ConfigOp::Approve { id: id.into(), emergency }, approver, reason).await
    }

    /// Rejects or withdraws the proposal `id`.
    pub(crate) async fn abort(
        &self,
        key: ConfigKey,
        id: &str,
        author: Author,
        reason: Option<Box<str>>,
    ) -> Result<(), PublishError> {
        let proposal = self.waiting_proposal(&key, id).await?;
        self.options.approval.admit_abort(&key, &proposal, &author.principal)?;
        self.decide(key, ConfigOp::Abort { id: id.into() }, author, reason).await
    }

    /// Returns the content of `proposal`, or `None` if it no longer waits.
    pub(crate) async fn proposed_content(
        &self,
        key: &ConfigKey,
        proposal: &Proposal,
    ) -> Result<Option<String>, ReadError> {
        let row = self.store.get(&RowKey::ConfigContent(key.clone(), PROPOSAL_CONTENT.to_owned())).await?;
        let Some(Row::Text(text)) = row else { return Ok(None) };
        let hashed = offload_if(text.len() > LARGE_CONTENT_BYTES, move || (md5_of(&text), text)).await;
        let (md5, text) = hashed.map_err(|_| ReadError::Busy)?;
        (md5 == proposal.md5)
            .then(|| self.plain_text(key, proposal.metadata.seal.as_deref(), text))
            .transpose()
    }

    /// Prepares the publication of stored content. The checks may have changed since it was stored.
    async fn check_again(
        &self,
        key: &ConfigKey,
        content: String,
        metadata: &PublishMetadata,
    ) -> Result<(), PublishError> {
        let size = content.len() as u64;
        let (content, _) = self.check_syntax(key, content, metadata).await?;
        self.validate(key, &content, metadata).await?;
        self.history_limit.before_write(self.largest_version(key).max(size)).await;
        Ok(())
    }

    /// Like `read_barrier`, but waits for an election, as the write that follows would.
    pub(crate) async fn read_barrier_before_write(&self) -> Result<(), ProposeError> {
        let wait = async {
            loop {
                match self.read_barrier().await {
                    Err(ProposeError::NoLeader) => tokio::time::sleep(LEADER_POLL_INTERVAL).await,
                    result => return result,
                }
            }
        };
        tokio::time::timeout(ELECTION_WAIT, wait).await.unwrap_or(Err(ProposeError::NoLeader))
    }

    async fn waiting_proposal(&self, key: &ConfigKey, id: &str) -> Result<Arc<Proposal>, PublishError> {
        self.read_barrier_before_write().await?;
        let proposal = self.index.proposals().get(key);
        let waiting = proposal.filter(|proposal| *proposal.id == *id && proposal.decision.is_none());
        waiting.ok_or(PublishError::ProposalOutdated)
    }

    async fn decide(
        &self,
        key: ConfigKey,
        op: ConfigOp,
        author: Author,
        reason: Option<Box<str>>,
    ) -> Result<(), PublishError> {
        match self
            .execute_edit(key, op, author, EditTerms { comment: reason, ..EditTerms::default() })
            .await?
        {
            UpdateOutcome::Done => Ok(()),
            UpdateOutcome::Missing => Err(PublishError::ProposalOutdated),
        }
    }
}
