//! Keeps the formal versions of configurations equal on both sides, by a comparison with their bases.

use super::{Lane, NacosLink, Stop};
use crate::digests::{Listing, TargetDigests};
use crate::entry::{Entry, EntryId, Seen};
use crate::lease::Lease;
use crate::report::reason;
use crate::source::{Config, Error, Notice, NoticeKind, Publication, Record};
use crate::target::{Batcher, Mode, is_bad_request};
use muster_api::common::ConfigParams;
use muster_api::configs::{ConfigDetailInfo, GetConfig};
use muster_command::Failure;
use muster_core::config::{ConfigKey, Md5};
use muster_core::migration::import::ImportStatus;
use muster_core::migration::{
    Decision, KeyedMd5, MAX_CHANGE_ITEMS, MAX_LISTED_CONFLICTS, MigrationChange, MigrationSide, ThreeWay,
};
use std::collections::BTreeMap;

/// Number of rounds after which a difference that has not changed is examined again.
const RETRY_ROUNDS: usize = 30;
/// Bases are stored in batches of this size at most, which keeps a request below its limit.
const MAX_UNSAVED_BASES: usize = MAX_CHANGE_ITEMS / 2;
/// Content up to this size fits Nacos's default limit on forms, even if every byte is escaped.
const SAFE_CONTENT_BYTES: usize = 650_000;

/// The result of reconciling a configuration whose listed MD5s differ.
#[derive(Clone)]
enum Outcome {
    /// Both sides have this MD5.
    Equal(Option<Md5>),
    Deferred,
    Conflict(Option<Md5>),
    NotCopied(String),
    /// A side does not accept its name.
    InvalidName(String),
    /// It is a secret that Nacos never had, so no application there has an outdated version.
    Withheld,
}

/// The state of the link of configurations.
pub(super) struct ConfigLink<'a> {
    lease: &'a Lease<'a>,
    pub target: TargetDigests,
    /// The direction when this round began.
    pub writable: MigrationSide,
    pub is_switching: bool,
    /// The listed MD5s that differed in the last round, with the outcome.
    differences: BTreeMap<ConfigKey, (ThreeWay, Outcome)>,
    unsaved: Vec<KeyedMd5>,
    /// Writes that have failed but may have happened, with the MD5s before and after.
    attempts: BTreeMap<ConfigKey, (MigrationSide, [Option<Md5>; 2])>,
}

impl<'a> ConfigLink<'a> {
    /// `entries` are those of the first copy, whose MD5s are the first bases.
    pub(super) fn new(lease: &'a Lease<'a>, entries: &BTreeMap<EntryId, Seen>) -> Self {
        let copied = entries.iter().filter_map(|(id, seen)| match id {
            EntryId::Version(key, gray) if gray.is_empty() && seen.is_copied => {
                Some(KeyedMd5 { key: key.clone(), md5: seen.md5 })
            }
            _ => None,
        });
        Self {
            lease,
            target: TargetDigests::default(),
            writable: MigrationSide::Nacos,
            is_switching: false,
            differences: BTreeMap::new(),
            unsaved: copied.collect(),
            attempts: BTreeMap::new(),
        }
    }

    pub(super) fn has_invalid_name(&self, key: &ConfigKey) -> bool {
        matches!(self.differences.get(key), Some((_, Outcome::InvalidName(_))))
    }

    async fn save_bases(&mut self) -> Result<(), Failure> {
        while let Some(bases) = self.unsaved.rchunks(MAX_UNSAVED_BASES).next().map(<[_]>::to_vec) {
            let holder = self.lease.holder.clone();
            let rest = self.unsaved.len() - bases.len();
            self.lease.change(MigrationChange::Record { holder, bases }).await?;
            self.unsaved.truncate(rest);
        }
        Ok(())
    }

    /// Completes a switch that was requested before this round. `beta` is a beta release of the source.
    pub(super) async fn settle(&self, beta: Option<&ConfigKey>) -> Result<(), Failure> {
        if !self.is_switching {
            return Ok(());
        }
        let differs = |(_, (_, outcome)): &(_, &(_, Outcome))| {
            matches!(outcome, Outcome::Conflict(_) | Outcome::NotCopied(_) | Outcome::InvalidName(_))
        };
        let beta = beta.or_else(|| self.target.items.values().find(|item| item.beta).map(|item| &item.key));
        let refusal = match (self.differences.iter().find(differs), beta) {
            (Some((key, _)), _) => {
                Some(format!("{key} differs. See `muster migration status`, or pass --force"))
            }
            (None, Some(key)) => Some(format!("{key} has a beta release. Finish it, or pass --force")),
            (None, None) => None,
        };
        let holder = self.lease.holder.clone();
        let side = self.writable.other();
        self.lease.change(MigrationChange::Settle { holder, side, refusal }).await
    }
}

impl NacosLink<'_> {
    /// Reads the direction, and then Muster's configurations.
    pub(super) async fn read_target(&self, link: &mut ConfigLink<'_>) -> Result<(), Failure> {
        link.save_bases().await?;
        let migration = self.read_migration().await?;
        if migration.switching || migration.writable != link.writable {
            link.differences.clear();
        }
        link.writable = migration.writable;
        link.is_switching = migration.switching;
        link.target.refresh(self.server, &self.selection).await
    }

    /// Copies what has changed on one side only, and reports the rest.
    pub(super) async fn reconcile(
        &self,
        link: &mut ConfigLink<'_>,
        listing: &Listing,
        round: usize,
    ) -> Result<(), Stop> {
        let is_unsettled = |(_, md5s): &(_, ThreeWay)| md5s.nacos != md5s.muster || md5s.base != md5s.muster;
        let unsettled: Vec<_> = link
            .target
            .compare(listing)
            .filter(is_unsettled)
            .map(|(key, md5s)| (key.clone(), md5s))
            .collect();
        let mut differences = BTreeMap::new();
        for (key, listed) in unsettled {
            let known = link.differences.get(&key).filter(|(md5s, _)| *md5s == listed);
            let outcome = match known {
                _ if listed.nacos == listed.muster => Outcome::Equal(listed.muster),
                Some((_, outcome)) if !round.is_multiple_of(RETRY_ROUNDS) => outcome.clone(),
                _ => self.examine(link, &key, listed.base).await?,
            };
            if matches!(outcome, Outcome::Equal(_)) {
                link.attempts.remove(&key);
            }
            match outcome {
                Outcome::Equal(md5) if md5 != listed.base => link.unsaved.push(KeyedMd5 { key, md5 }),
                // The listing may also be out of date, or show an encrypted content decrypted.
                outcome => drop(differences.insert(key, (listed, outcome))),
            }
            if link.unsaved.len() >= MAX_UNSAVED_BASES {
                link.save_bases().await?;
            }
        }
        link.differences = differences;
        link.save_bases().await?;
        self.report_differences(link);
        Ok(())
    }

    fn report_differences(&self, link: &ConfigLink<'_>) {
        let writable = link.writable;
        let following = link.writable.other();
        let mut conflicts = Vec::new();
        for (key, (_, outcome)) in &link.differences {
            match outcome {
                Outcome::Equal(_) => {}
                Outcome::Deferred => self.list_difference(
                    Lane::Configs,
                    format!("configuration {key} is not copied to Nacos until Muster is writable"),
                ),
                Outcome::Withheld => self.list_difference(
                    Lane::Configs,
                    format!("configuration {key} is a secret that only Muster has, and is not copied"),
                ),
                Outcome::NotCopied(reason) | Outcome::InvalidName(reason) => {
                    self.leave_out(Lane::Configs, format!("configuration {key} is not copied: {reason}"))
                }
                Outcome::Conflict(md5) => {
                    self.warn(format!(
                        "configuration {key} has a version of its own in {following}, although {writable} is \
                         writable. Make the same change in {writable}, or discard it with \
                         `muster migration overwrite {key}`"
                    ));
                    conflicts.push(KeyedMd5 { key: key.clone(), md5: *md5 });
                }
            }
        }
        for item in link.target.items.values().filter(|item| item.beta && writable == MigrationSide::Muster) {
            self.leave_out(Lane::Configs, format!("the beta release of {} is not copied to Nacos", item.key));
        }
        let count = conflicts.len();
        self.status.borrow_mut().conflicts = count;
        conflicts.truncate(MAX_LISTED_CONFLICTS);
        link.lease.report(|report| (report.conflict_count, report.conflicts) = (count, conflicts));
    }

    /// Reads a configuration on both sides, since listings miss items and age, and copies it if one
    /// side is unchanged.
    async fn examine(
        &self,
        link: &mut ConfigLink<'_>,
        key: &ConfigKey,
        base: Option<Md5>,
    ) -> Result<Outcome, Stop> {
        let config = ConfigParams {
            namespace_id: Some(key.namespace().into()),
            group_name: key.group().into(),
            data_id: key.data_id().into(),
        };
        let request = GetConfig { config, consistency: Some("strong".into()) };
        let muster = match self.server.find(&request).await {
            Err(failure) if is_bad_request(&failure) => {
                return Ok(Outcome::InvalidName(failure.error.to_string()));
            }
            found => found.map_err(Failure::from)?.map(|found| found.data),
        };
        let nacos = match self.source.config(key).await {
            Err(error @ Error::BadRequest { .. }) => return Ok(Outcome::InvalidName(error.to_string())),
            Err(Error::Unusable(notice)) => return Ok(Outcome::NotCopied(notice.to_string())),
            read => self.accept(read).await?,
        };
        if nacos.as_ref().is_some_and(|config| config.version.is_ambiguous) {
            return Ok(Outcome::NotCopied(Notice::one(NoticeKind::Ambiguous, key).to_string()));
        }
        let mut md5s = ThreeWay {
            nacos: nacos.as_ref().map(|config| config.version.md5),
            muster: muster
                .as_ref()
                .map(|config| config.basic.md5.parse())
                .transpose()
                .map_err(Failure::failed)?,
            base,
        };
        if let Some((side, _)) = link.attempts.get(key).filter(|(side, own)| own.contains(&md5s.of(*side))) {
            md5s.base = md5s.of(*side);
        }
        let is_withheld = !self.copies_secrets && muster.as_ref().is_some_and(|config| config.secret);
        if is_withheld && md5s.nacos.is_none() && md5s.base.is_none() {
            return Ok(Outcome::Withheld);
        }
        let side = match md5s.decide(key, link.writable) {
            Decision::Equal => return Ok(Outcome::Equal(md5s.muster)),
            Decision::Defer => return Ok(Outcome::Deferred),
            Decision::Conflict(md5) => return Ok(Outcome::Conflict(md5)),
            Decision::CopyTo(side) => side,
        };
        let md5 = md5s.of(side.other());
        link.lease.ensure_held()?;
        link.attempts.insert(key.clone(), (side, [md5s.base, md5]));
        let written = match side {
            MigrationSide::Muster => self.write_target(key, nacos).await?,
            MigrationSide::Nacos => self.write_source(key, muster.as_ref(), nacos.as_ref()).await?,
        };
        Ok(match written {
            Ok(()) => {
                let action = if md5.is_some() {
                    format!("copied configuration {key} to {side}")
                } else {
                    format!("deleted configuration {key} in {side}")
                };
                self.count_change(&action);
                Outcome::Equal(md5)
            }
            Err(reason) => Outcome::NotCopied(reason),
        })
    }

    /// The inner error says why Muster refused the write.
    async fn write_target(
        &self,
        key: &ConfigKey,
        config: Option<Config>,
    ) -> Result<Result<(), String>, Failure> {
        let entry = match config {
            Some(config) => Entry::from_record(Record::Config(config)),
            None => EntryId::Version(key.clone(), String::new()).deletion(),
        };
        let sent = Batcher::new(self.server, Mode::Overwrite).send_all(entry).await?;
        let refused = sent.iter().find(|(_, result)| result.status == ImportStatus::Refused);
        Ok(refused.map_or(Ok(()), |(_, result)| Err(reason(result).to_owned())))
    }

    /// The inner error says why Nacos does not have the content afterwards.
    async fn write_source(
        &self,
        key: &ConfigKey,
        config: Option<&ConfigDetailInfo<'_>>,
        replaced: Option<&Config>,
    ) -> Result<Result<(), String>, Failure> {
        if config.is_some() && key.data_id().starts_with(muster_core::config::CIPHER_PREFIX) {
            return Ok(
                Err("Nacos would encrypt it again. Change it while Nacos is the writable side".into()),
            );
        }
        if config.is_some_and(|config| config.secret) && !self.copies_secrets {
            return Ok(Err(
                "it is a secret, which Nacos would store in plain text. Pass --copy-secrets".into()
            ));
        }
        let publication = config.map(|config| Publication {
            content: &config.content,
            kind: &config.basic.kind.0,
            app: &config.basic.app_name,
            description: config.desc.as_deref().unwrap_or_default(),
            tags: config.config_tags.as_deref().unwrap_or_default(),
            notes: replaced.map(|old| [&*old.usage, &*old.effect, &*old.schema]).unwrap_or_default(),
            replaces: replaced.map(|old| old.version.md5),
        });
        // A write that fails may have happened, and one that succeeds may have stored something else.
        let written = self.source.write_config(key, publication).await;
        let stored = self.source.config(key).await?;
        let is_stored = match (config, &stored) {
            (Some(config), Some(stored)) => {
                stored.version.content == config.content && !stored.version.is_ambiguous
            }
            (config, stored) => config.is_none() && stored.is_none(),
        };
        Ok(match written {
            _ if is_stored => Ok(()),
            Ok(()) => Err("Nacos accepted it, but has another content".into()),
            Err(error) if config.is_some_and(|config| config.content.len() > SAFE_CONTENT_BYTES) => {
                Err(format!(
                    "{error}. If it is too large: Nacos takes 2 MB after URL encoding, unless you raise \
                 server.tomcat.max-http-form-post-size"
                ))
            }
            Err(error) => Err(error.to_string()),
        })
    }
}
