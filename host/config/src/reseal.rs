//! Encrypts the history and the proposals of secrets, and hides the MD5s of their plain texts in
//! the audit log.

use crate::error::{PublishError, ReadError, SecretError};
use crate::keyring::{EncryptionKey, SealedContent};
use crate::{ConfigService, md5_of};
use muster_api::configs::EncryptionProgress;
use muster_core::access::audit::{AuditEntry, AuditLogKind};
use muster_core::config::{ConfigKey, MAX_SECRET_BYTES, Md5, ProposedChange, Seal};
use muster_core::persist::{Command, MAX_INLINE, Reseal, SealedText};
use std::collections::HashSet;
use std::sync::Arc;

/// Maximum number of records of each log, of bytes in the history, and of proposed texts that
/// one request rewrites.
const MAX_RECORDS: usize = 1_000;
const MAX_BYTES: u64 = 16 << 20;
const MAX_PROPOSED_TEXTS: usize = 64;
/// Maximum number of records in one command.
const MAX_BATCH_RECORDS: usize = 32;
/// Number of audit log entries that are read at a time.
const AUDIT_PAGE_SIZE: usize = 2_000;

/// A history record of a secret, as it is stored.
pub(crate) struct SecretRecord {
    key: ConfigKey,
    number: u64,
    md5: Md5,
    size: u64,
    pub(crate) seal: Option<Box<Seal>>,
}

/// A text that a proposal has for a secret.
pub(crate) struct ProposedSecret {
    proposal: Arc<ProposedChange>,
    position: usize,
    key: ConfigKey,
    /// The stored MD5 and size.
    digest: (Md5, u64),
    pub(crate) seal: Option<Box<Seal>>,
}

impl ProposedSecret {
    /// Returns whether an approval would publish it. Any other text, such as a base, is history.
    pub(crate) fn is_waiting(&self) -> bool {
        self.proposal.decision.is_none() && self.position < self.proposal.edits.len()
    }
}

/// The history and the proposals of all secrets.
pub(crate) struct SecretHistory {
    /// The configurations with an encrypted record, which include the deleted secrets.
    sealed: Arc<HashSet<ConfigKey>>,
    /// Oldest first.
    pub(crate) records: Vec<SecretRecord>,
    pub(crate) proposed: Vec<ProposedSecret>,
}

/// Encrypts `text`. Of a record without content, it encrypts only the `digest` of the text that it once had.
fn seal(cipher: &EncryptionKey, key: &ConfigKey, text: String, digest: (Md5, u64)) -> Option<SealedText> {
    let SealedContent { text, seal } = if text.is_empty() {
        SealedContent { text, seal: cipher.seal_digest(key, digest.0, digest.1)? }
    } else {
        cipher.seal(key, text)?
    };
    Some(SealedText { md5: md5_of(&text), text, seal: Box::new(seal) })
}

impl ConfigService {
    /// Reads every history record.
    pub(crate) async fn secret_history(&self) -> Result<SecretHistory, ReadError> {
        let sealed = self.store.fold_history(HashSet::new(), |keys, key, _, record| {
            keys.extend(record.version.seal.is_some().then(|| key.clone()));
        });
        let sealed = Arc::new(sealed.await?);
        let service = self.clone();
        let known = Arc::clone(&sealed);
        let records = self.store.fold_history(Vec::new(), move |records, key, number, record| {
            if known.contains(key) || service.is_current_secret(key) {
                let md5 = record.version.md5;
                let size = record.version.size;
                let seal = record.version.seal.clone();
                records.push(SecretRecord { key: key.clone(), number, md5, size, seal });
            }
        });
        let mut records = records.await?;
        records.sort_unstable_by_key(|record| record.number);
        let mut proposed = Vec::new();
        for proposal in self.index.proposals().all() {
            // An ended slot has no text that needs its key, but may have the MD5 of a plain one.
            let has_text = !proposal.is_slot || proposal.decision.is_none();
            for (position, key, md5, size, seal) in proposal.texts() {
                let seal = seal.cloned().map(Box::new);
                if seal
                    .as_ref()
                    .map_or_else(|| sealed.contains(key) || self.is_current_secret(key), |_| has_text)
                {
                    let proposal = Arc::clone(&proposal);
                    let key = key.clone();
                    proposed.push(ProposedSecret { proposal, position, key, digest: (md5, size), seal });
                }
            }
        }
        Ok(SecretHistory { sealed, records, proposed })
    }

    /// Returns how many audit log entries have the MD5 of a secret's plain text, and the first of
    /// them without it.
    pub(crate) async fn plain_digests(
        &self,
        history: &SecretHistory,
    ) -> Result<(u64, Vec<(u64, AuditEntry)>), ReadError> {
        let is_secret = |key: &ConfigKey| history.sealed.contains(key) || self.is_current_secret(key);
        let mut count = 0;
        let mut hidden = Vec::new();
        let mut before = u64::MAX;
        loop {
            let page =
                self.store.audit_entries_before(AuditLogKind::Changes, before, AUDIT_PAGE_SIZE).await?;
            let Some((oldest, _)) = page.last() else { return Ok((count, hidden)) };
            before = *oldest;
            for (number, mut entry) in page {
                if entry.hide_plain_digests(is_secret) {
                    count += 1;
                    hidden.extend((hidden.len() < MAX_RECORDS).then_some((number, entry)));
                }
            }
        }
    }

    /// Rewrites some of the records that need it.
    /// The versions must be encrypted first, since that adds records.
    pub(crate) async fn reseal_records(
        &self,
        cipher: &EncryptionKey,
        progress: &mut EncryptionProgress,
    ) -> Result<(), PublishError> {
        let mut history = self.secret_history().await?;
        let keyring = self.index.keyring();
        // A record whose key is lost can only expire.
        let is_outdated =
            |seal: &Seal| *seal.key != *cipher.fingerprint() && keyring.key(&seal.key).is_some();
        history.records.retain(|record| record.seal.as_deref().is_none_or(is_outdated));
        history.proposed.retain(|text| text.seal.as_deref().is_none_or(is_outdated));
        let (digests, entries) = self.plain_digests(&history).await?;
        progress.remaining += (history.records.len() + history.proposed.len()) as u64 + digests;
        self.reseal_history(cipher, &history.records, progress).await?;
        self.reseal_proposals(cipher, &history.proposed, progress).await?;
        for batch in entries.chunks(MAX_BATCH_RECORDS) {
            self.commit_reseal(Reseal::Audit(batch.to_vec()), batch.len(), progress).await?;
        }
        Ok(())
    }

    async fn reseal_history(
        &self,
        cipher: &EncryptionKey,
        records: &[SecretRecord],
        progress: &mut EncryptionProgress,
    ) -> Result<(), PublishError> {
        let mut batch = Vec::new();
        let mut failed = HashSet::new();
        let mut count = 0;
        let mut bytes = 0;
        let mut batch_bytes = 0;
        for record in records {
            if count >= MAX_RECORDS || bytes >= MAX_BYTES {
                break;
            }
            // It may own the chunks that a failed record with the same text needs.
            if failed.contains(&(&record.key, record.md5)) {
                continue;
            }
            match self.sealed_record(cipher, record).await {
                Ok(Some(sealed)) => batch.push((record.number, sealed)),
                Ok(None) => progress.remaining -= 1,
                Err(error @ PublishError::Read(ReadError::Get(_))) => return Err(error),
                Err(error) => {
                    failed.insert((&record.key, record.md5));
                    progress
                        .failures
                        .push(format!("{}, history record {}: {error}", record.key, record.number));
                    continue;
                }
            }
            count += 1;
            bytes += record.size;
            batch_bytes += record.size;
            if batch.len() >= MAX_BATCH_RECORDS || batch_bytes >= MAX_INLINE as u64 {
                let length = batch.len();
                let full = std::mem::take(&mut batch);
                self.commit_reseal(Reseal::History(full), length, progress).await?;
                batch_bytes = 0;
            }
        }
        let length = batch.len();
        self.commit_reseal(Reseal::History(batch), length, progress).await
    }

    /// Returns the content of `record` under `cipher`, or `None` if the record has expired.
    async fn sealed_record(
        &self,
        cipher: &EncryptionKey,
        record: &SecretRecord,
    ) -> Result<Option<SealedText>, PublishError> {
        if record.seal.is_none() && record.size > MAX_SECRET_BYTES as u64 {
            return Err(SecretError::TooLarge.into());
        }
        let Some((opened, text)) = self.history_content(&record.key, record.number).await? else {
            return Ok(None);
        };
        let sealed = seal(cipher, &record.key, text, (opened.version.md5, opened.version.size));
        sealed.map(Some).ok_or(PublishError::TaskFailed)
    }

    async fn reseal_proposals(
        &self,
        cipher: &EncryptionKey,
        texts: &[ProposedSecret],
        progress: &mut EncryptionProgress,
    ) -> Result<(), PublishError> {
        let mut count = 0;
        for text @ ProposedSecret { proposal, position, key, .. } in texts {
            match self.sealed_proposal(cipher, text).await {
                Ok(sealed) => {
                    let row = proposal.row();
                    let id = proposal.id.clone();
                    let position = *position;
                    self.commit_reseal(Reseal::Proposal { row, id, position, sealed }, 1, progress).await?;
                    count += 1;
                }
                Err(error @ PublishError::Read(ReadError::Get(_))) => return Err(error),
                Err(error) => progress.failures.push(format!("{key}, proposal {}: {error}", proposal.id)),
            }
            if count >= MAX_PROPOSED_TEXTS {
                break;
            }
        }
        Ok(())
    }

    async fn sealed_proposal(
        &self,
        cipher: &EncryptionKey,
        ProposedSecret { proposal, position, key, digest, seal: stored }: &ProposedSecret,
    ) -> Result<SealedText, PublishError> {
        let text = if proposal.is_slot && proposal.decision.is_some() {
            String::new()
        } else if stored.is_none() && digest.1 > MAX_SECRET_BYTES as u64 {
            return Err(SecretError::TooLarge.into());
        } else {
            self.proposed_text(proposal, *position).await?.ok_or(ReadError::Busy)?
        };
        seal(cipher, key, text, *digest).ok_or(PublishError::TaskFailed)
    }

    async fn commit_reseal(
        &self,
        reseal: Reseal,
        records: usize,
        progress: &mut EncryptionProgress,
    ) -> Result<(), PublishError> {
        if records > 0 {
            self.store.execute::<()>(Command::Reseal(reseal)).await?;
            progress.records += records as u64;
            progress.remaining -= records as u64;
        }
        Ok(())
    }
}
