//! Reports which keys the secrets need, and encrypts them with the current one.

use crate::error::{PublishError, ReadError, SecretError};
use crate::secrets::members_without;
use crate::{Author, ConfigService, Keyring};
use futures_util::{StreamExt, stream};
use muster_api::configs::{
    EncryptionProgress, EncryptionReport, EncryptionStatus, KeyUsage, StoredContents, UnmatchedPattern,
};
use muster_cluster::missing_members;
use muster_core::base::scope::{RuleScope, ScopeTarget};
use muster_core::config::{
    ConfigKey, ConfigVersion, EditTerms, ExpectedVersion, MAX_SECRET_BYTES, PublishMetadata, Seal,
};
use muster_core::views::unmatched::Unmatched;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of versions that one request encrypts.
const MAX_ENCRYPTED: usize = 1_000;
/// Number of concurrent publishes, which the store batches into few log entries.
const CONCURRENT_WRITES: usize = 32;
/// Maximum number of names and failures in a response.
const MAX_LISTED: usize = 100;

/// Counts of contents by the fingerprint of their key; `None` for plain text.
#[derive(Default)]
struct ContentsByKey(BTreeMap<Option<Box<str>>, StoredContents>);

impl ContentsByKey {
    fn of(&mut self, seal: Option<&Seal>) -> &mut StoredContents {
        self.0.entry(seal.map(|seal| seal.key.clone())).or_default()
    }
}

impl ConfigService {
    /// Returns the state of the secrets on this node, if there are any.
    pub fn encryption_status(&self) -> Option<EncryptionStatus> {
        let secrets: Vec<_> = self.index.secret_keys().iter().filter_map(|key| self.index.get(key)).collect();
        let locked =
            secrets.iter().flat_map(|config| config.versions()).filter(|(_, version)| version.is_locked());
        let missing: BTreeSet<_> =
            locked.filter_map(|(_, version)| Some(version.seal.as_ref()?.key.to_string())).collect();
        let status =
            EncryptionStatus { secrets: secrets.len() as u64, missing_keys: missing.into_iter().collect() };
        (!secrets.is_empty()).then_some(status)
    }

    /// Returns the fingerprints of this node's keys that stored contents need and `newer` lacks.
    ///
    /// # Errors
    /// Fails if a key is missing in `newer`, and the stored contents cannot be read.
    pub async fn keys_lost_by(&self, newer: &Keyring) -> Result<Vec<String>, ReadError> {
        let mut dropped = self.index.keyring().fingerprints();
        dropped.retain(|fingerprint| newer.key(fingerprint).is_none());
        if dropped.is_empty() {
            return Ok(dropped);
        }
        let history = self.secret_history().await?;
        let versions = self.secret_versions().await?;
        let seals = history.records.iter().map(|record| &record.seal);
        let seals = seals.chain(history.proposed.iter().map(|text| &text.seal));
        let seals = seals.chain(versions.iter().map(|(_, _, version)| &version.seal));
        let needed: BTreeSet<&str> = seals.flatten().map(|seal| &*seal.key).collect();
        dropped.retain(|fingerprint| needed.contains(fingerprint.as_str()));
        Ok(dropped)
    }

    /// Returns the versions of all secrets with their gray names.
    async fn secret_versions(&self) -> Result<Vec<(ConfigKey, String, ConfigVersion)>, ReadError> {
        let service = self.clone();
        let list = move || {
            let mut found = Vec::new();
            let mut configs = service.index.find_all(|key| service.is_current_secret(key));
            configs.sort_unstable_by(|(left, _), (right, _)| left.cmp(right));
            for (key, config) in configs {
                found.extend(
                    config.versions().map(|(name, version)| (key.clone(), name.to_owned(), version.clone())),
                );
            }
            found
        };
        tokio::task::spawn_blocking(list).await.map_err(|_| ReadError::Busy)
    }

    /// Counts the stored contents of secrets by key. Reads every history record and audit log entry.
    pub(crate) async fn encryption_report(&self) -> Result<EncryptionReport, ReadError> {
        let mut counts = ContentsByKey::default();
        let mut plain_configs = BTreeSet::new();
        let history = self.secret_history().await?;
        history.records.iter().for_each(|record| counts.of(record.seal.as_deref()).history_records += 1);
        let (plain_digests, _) = self.plain_digests(&history).await?;
        let unmatched = self.unmatched_patterns().await?;
        for (key, _, version) in self.secret_versions().await? {
            counts.of(version.seal.as_deref()).versions += 1;
            if version.seal.is_none() && plain_configs.len() < MAX_LISTED {
                plain_configs.insert(key.to_string());
            }
        }
        for text in &history.proposed {
            let counts = counts.of(text.seal.as_deref());
            if text.is_waiting() {
                counts.proposals += 1;
            } else {
                counts.history_records += 1;
            }
        }
        let own = self.index.keyring().fingerprints();
        let responses = self.peer_keys.query().await;
        let needed = counts.0.keys().flatten().map(ToString::to_string);
        let known = responses.value.iter().flat_map(|response| response.value.iter().cloned());
        let others: BTreeSet<_> = needed.chain(known).filter(|key| !own.contains(key)).collect();
        let address = self.peer_keys.peers.get().map(|peers| peers.address_of(peers.own_id()));
        let keys = own.iter().chain(&others).map(|fingerprint| {
            let mut lacked_by = members_without(&responses, fingerprint);
            lacked_by.extend(others.contains(fingerprint).then(|| address.clone().unwrap_or_default()));
            lacked_by.sort();
            let first_on = responses.value.iter().filter(|one| one.value.first() == Some(fingerprint));
            KeyUsage {
                fingerprint: fingerprint.clone(),
                first: own.first() == Some(fingerprint),
                first_on: first_on.map(|one| one.member.clone()).collect(),
                lacked_by,
                contents: counts.0.get(&Some(fingerprint.as_str().into())).copied().unwrap_or_default(),
            }
        });
        Ok(EncryptionReport {
            keys: keys.collect(),
            plain: counts.0.get(&None).copied().unwrap_or_default(),
            plain_configs: plain_configs.into_iter().collect(),
            plain_digests,
            unmatched,
            missing_members: missing_members(responses.missing.clone()),
        })
    }

    async fn unmatched_patterns(&self) -> Result<Vec<UnmatchedPattern>, ReadError> {
        let rule = |(scope, position): (_, usize)| RuleScope {
            rule: format!("config.encryption.match number {position}"),
            target: ScopeTarget::Configs,
            scope,
        };
        let rules: Vec<_> = self.index.keyring().rules.iter().cloned().zip(1..).map(rule).collect();
        let service = self.clone();
        let unmatched = tokio::task::spawn_blocking(move || service.inventory().unmatched(&rules)).await;
        let view = |Unmatched { what, advice, has_unknown_namespace }| UnmatchedPattern {
            what,
            advice,
            unknown_namespace: has_unknown_namespace,
        };
        Ok(unmatched.map_err(|_| ReadError::Busy)?.into_iter().map(view).collect())
    }

    /// Encrypts some of the versions and records that are in plain text or under another key with
    /// the first key.
    pub(crate) async fn encrypt_outdated(&self, author: &Author) -> Result<EncryptionProgress, PublishError> {
        let cipher = self.index.keyring().keys.first().cloned().ok_or(SecretError::NoKey)?;
        let key = cipher.fingerprint().to_owned();
        let responses = self.peer_keys.query().await;
        if let Some(silent) = responses.missing.first() {
            return Err(SecretError::KeysUnknown {
                member: silent.member.clone(),
                reason: silent.reason.clone(),
            }
            .into());
        }
        let members = members_without(&responses, &key);
        if !members.is_empty() {
            return Err(SecretError::KeyNotShared { fingerprint: key.into(), members }.into());
        }
        let differing = responses.value.iter().filter(|one| one.value.first() != Some(&key));
        let members: Vec<_> = differing.map(|one| one.member.clone()).collect();
        if !members.is_empty() {
            return Err(SecretError::KeyNotFirst { fingerprint: key.into(), members }.into());
        }
        self.read_barrier_before_write().await?;
        let mut outdated = self.secret_versions().await?;
        outdated.retain(|(.., version)| version.seal.as_ref().is_none_or(|seal| *seal.key != key));
        let remaining = outdated.len() as u64;
        let mut progress = EncryptionProgress {
            key,
            encrypted: 0,
            were_plain: 0,
            records: 0,
            remaining,
            failures: Vec::new(),
        };
        // Those that must fail come last, so that they cannot fill every batch.
        outdated.sort_by_key(|(.., version)| version.is_locked() || version.size > MAX_SECRET_BYTES as u64);
        let mut writes = Vec::new();
        for (key, gray, version) in outdated.into_iter().take(MAX_ENCRYPTED) {
            writes.push(async move {
                (self.reencrypt(&key, &gray, author.clone()).await, key, version.seal.is_none())
            });
        }
        for (result, key, was_plain) in
            stream::iter(writes).buffered(CONCURRENT_WRITES).collect::<Vec<_>>().await
        {
            match result {
                Ok(()) => {
                    progress.encrypted += 1;
                    progress.remaining -= 1;
                    progress.were_plain += u64::from(was_plain);
                }
                Err(error @ (PublishError::Propose(_) | PublishError::Read(ReadError::Get(_)))) => {
                    return Err(error);
                }
                Err(error) => progress.failures.push(format!("{key}: {error}")),
            }
        }
        Box::pin(self.reseal_records(&cipher, &mut progress)).await?;
        progress.failures.truncate(MAX_LISTED);
        Ok(progress)
    }

    /// Publishes a version again as it is.
    /// Nothing changes for clients, so rules, checks and quotas do not apply.
    async fn reencrypt(&self, key: &ConfigKey, gray: &str, author: Author) -> Result<(), PublishError> {
        let found = self.version(key, gray).await?.ok_or(PublishError::VersionConflict)?;
        let rule = found.rule().cloned();
        let expected = ExpectedVersion {
            name: gray.into(),
            md5: Some(found.version().ok_or(PublishError::VersionConflict)?.md5),
            rule: rule.as_ref().map(|rule| rule.expression().into()),
        };
        let comment = Some("encrypted with the current key".into());
        let terms =
            EditTerms { expected: vec![expected], comment, is_reencryption: true, ..EditTerms::default() };
        let publication = crate::Publication {
            key: key.clone(),
            content: found.content().to_string(),
            metadata: PublishMetadata { is_from_secret: true, ..PublishMetadata::default() },
            gray: rule,
            cas_md5: None,
        };
        self.store_version(publication, author, terms).await
    }
}
