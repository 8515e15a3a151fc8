//! Decides which contents are secrets, and encrypts them before they are proposed.

use crate::cache::LARGE_CONTENT_BYTES;
use crate::error::{PublishError, ReadError, SecretError};
use crate::keyring::{EncryptionKey, SealedContent};
use crate::{ConfigService, md5_of, offload_if, version_of};
use muster_cluster::{Aggregated, MemberClient, PeerResponse, RequestKind};
use muster_core::config::{ConfigKey, ConfigOp, EditTerms, MAX_SECRET_BYTES, Md5, PublishMetadata, Seal};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// The member request for the fingerprints of a node's keys.
pub const KEY_QUERY: RequestKind = RequestKind { name: "config-keys" };

/// A publish waits for at most two queries, and SDKs wait 3 s for it.
const KEY_QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// The time for which a query's result shows that another member has a key, or that none has.
const KEY_HOLDERS_TTL: Duration = Duration::from_secs(2);
/// Replaces an expected MD5 that no version has.
const NO_MD5: Md5 = Md5([0; 16]);

type PeerFingerprints = Arc<Aggregated<Vec<PeerResponse<Vec<String>>>>>;

/// Asks the other members for their keys.
#[derive(Default)]
pub(crate) struct PeerKeys {
    pub(crate) peers: OnceLock<MemberClient>,
    /// The latest result, and when its query began.
    latest: Mutex<Option<(Instant, PeerFingerprints)>>,
}

impl PeerKeys {
    /// Returns responses that were requested after the call. Concurrent callers share a query.
    pub(crate) async fn query(&self) -> PeerFingerprints {
        self.query_within(Duration::ZERO).await
    }

    /// Returns responses that were requested less than `max_age` before the call.
    async fn query_within(&self, max_age: Duration) -> PeerFingerprints {
        let called = Instant::now();
        let mut latest = self.latest.lock().await;
        if let Some((_, responses)) = latest.as_ref().filter(|(began, _)| *began + max_age > called) {
            return Arc::clone(responses);
        }
        let began = Instant::now();
        let responses = Arc::new(match self.peers.get() {
            Some(peers) => peers.request_all(KEY_QUERY, &()).await,
            None => Aggregated::complete(Vec::new()),
        });
        *latest = Some((began, Arc::clone(&responses)));
        responses
    }
}

/// Returns the members that responded without `fingerprint`.
pub(crate) fn members_without(responses: &PeerFingerprints, fingerprint: &str) -> Vec<String> {
    let lacking = responses.value.iter().filter(|one| !one.value.iter().any(|key| key == fingerprint));
    lacking.map(|one| one.member.clone()).collect()
}

impl ConfigService {
    /// Sets the members that must have a key before it is used. Later calls have no effect.
    pub fn set_peers(&self, peers: &MemberClient) {
        self.peer_keys.peers.get_or_init(|| peers.separate(KEY_QUERY_TIMEOUT));
    }

    /// Returns whether a secret needs a key that this node lacks and another member has.
    pub async fn lacks_shared_key(&self) -> bool {
        let missing = self.index.missing_keys();
        if missing.is_empty() {
            return false;
        }
        let is_held = |responses: &PeerFingerprints| {
            responses.value.iter().flat_map(|one| &one.value).any(|key| missing.contains(key.as_str()))
        };
        let mut responses = self.peer_keys.query_within(KEY_HOLDERS_TTL).await;
        if responses.value.is_empty() {
            // No member was connected then, as during the start.
            responses = self.peer_keys.query().await;
        }
        is_held(&responses)
    }

    /// Returns whether a rule selects `key`, or one of its versions is encrypted.
    pub(crate) fn is_current_secret(&self, key: &ConfigKey) -> bool {
        self.index.stored_secret(key).is_some() || self.index.keyring().selects(key)
    }

    /// Returns whether a content for `key` must be encrypted. A deleted secret stays one, so that a rollback
    /// does not store it in plain text. A data key makes no exception: any publisher can send one.
    pub(crate) async fn is_secret(
        &self,
        key: &ConfigKey,
        metadata: &PublishMetadata,
    ) -> Result<bool, ReadError> {
        if metadata.is_from_secret || self.is_current_secret(key) {
            return Ok(true);
        }
        if self.index.keyring().keys.is_empty() || self.index.get(key).is_some() {
            return Ok(false);
        }
        let newest = Box::pin(self.history(key, 0, 1)).await?.records;
        Ok(newest.iter().any(|(_, record)| record.version.seal.is_some()))
    }

    /// Checks what this node alone can tell about a secret of `bytes`.
    pub(crate) fn admit_secret(&self, bytes: usize) -> Result<(), SecretError> {
        match () {
            () if bytes > MAX_SECRET_BYTES => Err(SecretError::TooLarge),
            () if self.index.keyring().keys.is_empty() => Err(SecretError::NoKey),
            () => Ok(()),
        }
    }

    /// Returns the first key that all members have.
    /// One that does not respond is not waited for: if it lacks the key, it reports that when it returns.
    pub(crate) async fn agreed_key(&self) -> Result<EncryptionKey, SecretError> {
        let keyring = self.index.keyring();
        let first = keyring.keys.first().ok_or(SecretError::NoKey)?;
        let responses = self.peer_keys.query().await;
        let is_shared = |key: &&EncryptionKey| members_without(&responses, key.fingerprint()).is_empty();
        keyring.keys.iter().find(is_shared).cloned().ok_or_else(|| SecretError::KeyNotShared {
            fingerprint: first.fingerprint().into(),
            members: members_without(&responses, first.fingerprint()),
        })
    }

    /// Returns the content to store and its MD5. Encrypts it if it `is_secret`, and records
    /// that in `metadata`.
    pub(crate) async fn stored_form(
        &self,
        key: &ConfigKey,
        content: String,
        metadata: &mut PublishMetadata,
        is_secret: bool,
    ) -> Result<(String, Md5), PublishError> {
        if is_secret {
            self.admit_secret(content.len())?;
        }
        let cipher = if is_secret { Some((Box::pin(self.agreed_key()).await?, key.clone())) } else { None };
        let stored = offload_if(content.len() > LARGE_CONTENT_BYTES, move || {
            let (text, seal) = match cipher {
                Some((cipher, key)) => {
                    cipher.seal(&key, content).map(|SealedContent { text, seal }| (text, Some(seal)))?
                }
                None => (content, None),
            };
            Some((md5_of(&text), text, seal))
        });
        let (md5, text, seal) = stored.await.ok().flatten().ok_or(PublishError::TaskFailed)?;
        metadata.seal = seal.map(Box::new);
        metadata.is_from_secret = false;
        Ok((text, md5))
    }

    /// Decrypts a stored content, if it has a `seal`.
    pub(crate) fn plain_text(
        &self,
        key: &ConfigKey,
        seal: Option<&Seal>,
        stored: String,
    ) -> Result<String, ReadError> {
        let Some(seal) = seal else { return Ok(stored) };
        let opened = self.index.keyring().key(&seal.key).and_then(|cipher| cipher.open(key, &stored));
        opened.ok_or_else(|| self.unreadable(key, seal))
    }

    /// Returns the error for a content that could not be decrypted.
    pub(crate) fn unreadable(&self, key: &ConfigKey, seal: &Seal) -> ReadError {
        let config = key.clone();
        let fingerprint = seal.key.clone();
        match self.index.keyring().key(&seal.key) {
            Some(_) => ReadError::NotAuthentic { config, fingerprint },
            None => ReadError::KeyMissing { config, fingerprint },
        }
    }

    /// Replaces the MD5s in the conditions of a change, which are those that clients see, with the stored
    /// ones. One that no longer holds is replaced too, so that the log never has the digest of a secret.
    pub(crate) async fn translate_conditions(
        &self,
        key: &ConfigKey,
        op: &mut ConfigOp,
        terms: &mut EditTerms,
    ) -> Result<(), PublishError> {
        let has_conditions = op.cas_mut().is_some() || !terms.expected.is_empty();
        if !(has_conditions && (op.is_sealed() || self.is_current_secret(key))) {
            return Ok(());
        }
        Box::pin(self.read_barrier_before_write()).await?;
        let stored = self.index.stored(key);
        let served = stored.as_ref().map(|stored| self.index.keyring().open_config(key, stored));
        let translate = |name: &str, expected: Option<Md5>| {
            let stored = version_of(stored.as_ref()?, name)?;
            let served = version_of(served.as_ref()?, name)?;
            (Some(served.md5) == expected).then_some(stored.md5)
        };
        if let Some((name, expected)) = op.cas_mut() {
            *expected = translate(&name, expected.parse().ok()).unwrap_or(NO_MD5).to_string();
        }
        for expected in &mut terms.expected {
            expected.md5 = expected.md5.map(|md5| translate(&expected.name, Some(md5)).unwrap_or(NO_MD5));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
