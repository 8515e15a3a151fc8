//! Decides whether a caller may make a change.
//! Every write and every dry run asks here, so they cannot differ.
//!
//! `ConfigService::admit` makes all checks of a [`Change`]. A commit takes only the resulting [`Admitted`],
//! and a dry run returns the same verdicts. The one exception is the importer in `migration.rs`: it sends no
//! contents in a dry run, so it calls the checks that apply to it by itself.

use crate::change::{Author, Change, Edit, replaced_version};
use crate::error::{PublishError, ReadError, SecretError};
use crate::syntax::{self, ContentSyntaxError};
use crate::validation::{Validation, ValidationContext};
use crate::{ConfigService, version_of};
use muster_api::configs::{ConfigFinding, FindingSeverity};
use muster_core::access::approval::ApprovalRequired;
use muster_core::access::{Action, Principal};
use muster_core::config::{
    ConfigKey, ConfigOp, ConfigType, ExpectedVersion, MAX_CHANGE_BYTES, MAX_CHANGE_EDITS, MAX_GRAY_VERSIONS,
    PublishMetadata, QuotaExceeded, QuotaScope, SyntaxCheck, check, check_metadata,
};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

/// Larger content is parsed on a blocking thread.
const MAX_INLINE_CHECK_BYTES: usize = 8 << 10;

/// Takes the place of a plugin's name in the warnings of the parsers.
const SYNTAX: &str = "syntax";

/// The requested handling of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Apply it atomically.
    Apply,
    /// Apply its edits one by one, so that it can have any size.
    ApplyEach,
    /// Store it as a proposal.
    Propose,
    /// Apply it as the edits of a waiting proposal. The caller is an approver, not its author.
    Approve,
}

/// Whether the result is for a write or for a reader. That changes what is reported, never what is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Run {
    Real,
    /// Also reports the syntax errors that the settings ignore and, with `reveal`, what validators
    /// say about secrets.
    Dry {
        reveal: bool,
    },
}

/// The number of new configurations that earlier edits add, for each scope with a quota.
pub(crate) type PlannedCounts = BTreeMap<String, u64>;

/// Problems that did not prevent a publish.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PublishWarnings {
    /// The first syntax error.
    pub syntax_error: Option<ContentSyntaxError>,
    /// The findings of validators.
    pub findings: Vec<ConfigFinding>,
}

/// The result of all checks of one edit.
#[derive(Debug, Default)]
pub(crate) struct Verdict {
    /// Routes refuse a caller without permission themselves, because each protocol has its own
    /// response for that.
    pub(crate) may_write: bool,
    /// Why the caller may not make it directly.
    pub(crate) approval: Option<ApprovalRequired>,
    /// The first other check that fails.
    pub(crate) refusal: Option<PublishError>,
    /// The type as which the content was parsed.
    pub(crate) kind: ConfigType,
    pub(crate) is_secret: bool,
    pub(crate) syntax_error: Option<ContentSyntaxError>,
    /// The content that it replaces has no syntax error. Only in a dry run, or if the change `keeps_valid`.
    pub(crate) breaks_syntax: bool,
    pub(crate) validation: Validation,
}

impl Verdict {
    pub(crate) fn warnings(&self) -> PublishWarnings {
        PublishWarnings {
            syntax_error: self.syntax_error.clone(),
            findings: self.validation.findings.clone(),
        }
    }

    fn refuse(&mut self, checked: Result<(), impl Into<PublishError>>) {
        self.refusal = self.refusal.take().or_else(|| checked.err().map(Into::into));
    }

    /// Takes the error with which the edit is refused.
    pub(crate) fn take_error(&mut self, purpose: Purpose) -> Option<PublishError> {
        let approval =
            self.approval.take().filter(|_| matches!(purpose, Purpose::Apply | Purpose::ApplyEach));
        approval.map(Into::into).or_else(|| self.refusal.take())
    }
}

/// A change with the results of its checks.
#[derive(Debug)]
pub(crate) struct Admission {
    pub(crate) change: Change,
    /// One for each edit.
    pub(crate) verdicts: Vec<Verdict>,
    /// The fault of the change as a whole.
    refusal: Option<PublishError>,
    purpose: Purpose,
}

/// A change that has passed all checks. Nothing else is committed.
#[derive(Debug)]
pub(crate) struct Admitted(Change, Vec<Verdict>);

impl Admitted {
    pub(crate) const fn change(&self) -> &Change {
        &self.0
    }

    /// Returns the warnings about the first edit.
    pub(crate) fn warnings(&self) -> PublishWarnings {
        self.1.first().map(Verdict::warnings).unwrap_or_default()
    }

    pub(crate) fn into_parts(self) -> (Change, Vec<Verdict>) {
        (self.0, self.1)
    }
}

impl Admission {
    /// Returns the change, or the first reason to refuse it.
    pub(crate) fn accept(self) -> Result<Admitted, PublishError> {
        let Self { change, mut verdicts, refusal, purpose } = self;
        refusal.map_or(Ok(()), Err)?;
        for (edit, verdict) in change.edits.iter().zip(&mut verdicts) {
            match verdict.take_error(purpose) {
                Some(error)
                    if change.edits.len() == 1 || matches!(error, PublishError::ApprovalRequired(_)) =>
                {
                    return Err(error);
                }
                Some(error) => return Err(PublishError::InEdit(edit.key.clone(), Box::new(error))),
                None => {}
            }
        }
        Ok(Admitted(change, verdicts))
    }

    /// Makes each edit a change of its own.
    pub(crate) fn split(self) -> impl Iterator<Item = (ConfigKey, Result<Admitted, PublishError>)> {
        self.change.edits.into_iter().zip(self.verdicts).map(move |(edit, mut verdict)| {
            let key = edit.key.clone();
            let error = verdict.take_error(self.purpose);
            (key, error.map_or_else(|| Ok(Admitted(edit.into(), vec![verdict])), Err))
        })
    }
}

/// The effects of the earlier edits of a change.
#[derive(Default)]
struct Progress<'c> {
    versions: HashSet<(&'c ConfigKey, String)>,
    created: HashSet<&'c ConfigKey>,
    added_betas: HashMap<&'c ConfigKey, isize>,
    planned: PlannedCounts,
}

impl ConfigService {
    /// Checks `change` for `author`. Validators see the rules that it carries.
    ///
    /// # Errors
    /// Fails if a check cannot be made. A refusal is part of the result.
    pub(crate) async fn admit(
        &self,
        mut change: Change,
        author: &Author,
        purpose: Purpose,
        run: Run,
    ) -> Result<Admission, PublishError> {
        self.complete(&mut change.edits);
        let caller = &author.principal;
        let context = ValidationContext {
            rules: self.carried_rules(&change.edits),
            caller: (purpose != Purpose::Approve).then_some(caller),
            reveal_to: (run == Run::Dry { reveal: true }).then_some(caller),
        };
        let mut verdicts = Vec::new();
        let mut progress = Progress::default();
        for edit in &change.edits {
            if !verdicts.is_empty() {
                // Short contents are parsed on this thread, and an archive can have thousands.
                tokio::task::yield_now().await;
            }
            let mut verdict = self.check_edit(edit, caller, purpose, &mut progress).await?;
            self.check_content(edit, &context, run, &mut verdict).await?;
            if change.keeps_valid || run != Run::Real {
                verdict.breaks_syntax = Box::pin(self.breaks_syntax(edit, &verdict, run)).await?;
            }
            let is_refused = verdict.breaks_syntax && change.keeps_valid;
            if let Some(syntax_error) = verdict.syntax_error.clone().filter(|_| is_refused) {
                verdict.refuse(Err(PublishError::BreaksSyntax { kind: verdict.kind, syntax_error }));
            }
            if run == Run::Real {
                verdict.validation.log(&edit.key);
            }
            verdicts.push(verdict);
        }
        let count = change.edits.len();
        let is_too_large = count > MAX_CHANGE_EDITS || (count > 1 && change.bytes() > MAX_CHANGE_BYTES);
        let refusal = match purpose {
            Purpose::Apply | Purpose::Propose if is_too_large => Some(PublishError::ChangeTooLarge),
            Purpose::Propose => self.index.proposals().admit(&change, author).err(),
            Purpose::Apply | Purpose::ApplyEach | Purpose::Approve => None,
        };
        drop((context, progress));
        Ok(Admission { change, verdicts, refusal, purpose })
    }

    /// Binds each promotion to the content that is checked, and encrypts all versions of a new secret.
    fn complete(&self, edits: &mut [Edit]) {
        let is_secret =
            |edit: &&Edit| matches!(&edit.op, ConfigOp::Publish { metadata, .. } if metadata.is_from_secret);
        let secrets: HashSet<_> = edits.iter().filter(is_secret).map(|edit| edit.key.clone()).collect();
        for Edit { key, op, expected } in edits {
            match op {
                ConfigOp::Publish { metadata, .. } => metadata.is_from_secret = secrets.contains(key),
                ConfigOp::Promote { gray } if expected.iter().all(|seen| *seen.name != **gray) => {
                    let md5 = self.index.get(key).and_then(|config| Some(version_of(&config, gray)?.md5));
                    expected.push(ExpectedVersion { name: gray.as_str().into(), md5, rule: None });
                }
                _ => {}
            }
        }
    }

    /// Returns the edits that change the rules of a validator.
    fn carried_rules<'c>(&self, edits: &'c [Edit]) -> HashMap<&'c ConfigKey, &'c ConfigOp> {
        let changes_content = |edit: &&Edit| {
            !matches!(edit.op, ConfigOp::Annotate { .. }) && edit.op.versions().any(|name| name.is_empty())
        };
        let carried = edits.iter().filter(|edit| edits.len() > 1 && self.has_rules(&edit.key));
        carried.filter(changes_content).map(|edit| (&edit.key, &edit.op)).collect()
    }

    /// Makes all checks that do not parse the content.
    async fn check_edit<'c>(
        &self,
        edit: &'c Edit,
        caller: &Principal,
        purpose: Purpose,
        progress: &mut Progress<'c>,
    ) -> Result<Verdict, PublishError> {
        let Edit { key, op, .. } = edit;
        let approval = match op {
            // The clients of a stopped beta return to approved content.
            ConfigOp::Remove { .. } if !op.version().is_empty() => None,
            ConfigOp::Remove { .. } => self.rules().approval.admit_delete(key, caller).err(),
            _ => self.rules().approval.admit_publish(key, caller).err(),
        };
        let may_write = caller.allows(Action::Write, &key.into());
        let is_secret = self.is_current_secret(key);
        let mut verdict = Verdict { may_write, approval, is_secret, ..Verdict::default() };
        if !op.versions().all(|name| progress.versions.insert((key, name))) {
            verdict.refusal = Some(PublishError::ListedTwice);
        }
        if edit.content_len().is_some() {
            verdict.refuse(self.options.names.config(key.group(), key.data_id()));
        }
        verdict.refuse(self.index.migration().admit(key));
        match op {
            ConfigOp::Publish { content, metadata, gray, .. } => {
                verdict.refuse(check(content, metadata, gray.as_ref()));
                verdict.is_secret = self.is_secret(key, metadata).await?;
                let is_new = self.index.get(key).is_none() && progress.created.insert(key);
                verdict.refuse(self.check_capacity(
                    key,
                    content.len(),
                    verdict.is_secret,
                    is_new,
                    &mut progress.planned,
                ));
                if purpose == Purpose::Approve && verdict.is_secret && metadata.seal.is_none() {
                    verdict.refuse(Err(SecretError::PlainProposal));
                }
            }
            ConfigOp::Annotate { description, tags } => {
                let description = description.clone();
                let tags = tags.clone();
                verdict.refuse(check_metadata(&PublishMetadata {
                    description,
                    tags,
                    ..PublishMetadata::default()
                }));
            }
            _ => {}
        }
        let added_betas = progress.added_betas.entry(key).or_default();
        if verdict.refusal.is_none() {
            let mut checked = self.check_state(edit, purpose, *added_betas);
            if checked.is_err() {
                // This member may lag. If it wrongly finds no conflict, the commit does.
                self.read_barrier_before_write().await?;
                checked = self.check_state(edit, purpose, *added_betas);
            }
            *added_betas += checked.as_ref().copied().unwrap_or_default();
            verdict.refuse(checked.map(drop));
        }
        Ok(verdict)
    }

    /// Checks the conditions of an edit, and that its version can be written. Returns how many betas it adds.
    fn check_state(&self, edit: &Edit, purpose: Purpose, added_betas: isize) -> Result<isize, PublishError> {
        let config = self.index.get(&edit.key);
        let config = config.as_deref();
        let name = edit.op.version();
        if !edit.expected.iter().all(|seen| seen.holds_for(config)) {
            return Err(PublishError::VersionConflict);
        }
        let betas = config.map_or(0, |config| config.gray.len()).saturating_add_signed(added_betas);
        match (&edit.op, config.and_then(|config| version_of(config, &name))) {
            (ConfigOp::Publish { expected_md5: Some(md5), .. }, Some(current))
                if *md5 != current.md5.to_string() =>
            {
                Err(if edit.expected.is_empty() {
                    PublishError::Conflict
                } else {
                    PublishError::VersionConflict
                })
            }
            (ConfigOp::Publish { gray: Some(_), .. }, None) if betas >= MAX_GRAY_VERSIONS => {
                Err(PublishError::TooManyGrayVersions)
            }
            (ConfigOp::Publish { gray: Some(_), .. }, None) => Ok(1),
            (ConfigOp::Promote { .. }, None) => Err(PublishError::VersionConflict),
            (ConfigOp::Annotate { .. }, None) => Err(PublishError::NotFound),
            (ConfigOp::Remove { .. }, None) if purpose == Purpose::Propose => Err(PublishError::NotFound),
            (ConfigOp::Promote { .. } | ConfigOp::Remove { gray: Some(_) }, Some(_)) => Ok(-1),
            _ => Ok(0),
        }
    }

    /// Checks the quotas and the limits of secrets for a content of `bytes`.
    /// A new configuration is added to `planned`.
    pub(crate) fn check_capacity(
        &self,
        key: &ConfigKey,
        bytes: usize,
        is_secret: bool,
        is_new: bool,
        planned: &mut PlannedCounts,
    ) -> Result<(), PublishError> {
        self.index.check_quota(key, bytes)?;
        if is_secret {
            self.admit_secret(bytes)?;
        }
        let mut limited = Vec::new();
        for scope in [QuotaScope::Cluster, QuotaScope::for_key(key)].into_iter().filter(|_| is_new) {
            let (limits, usage) = self.index.quota(&scope);
            if limits.quota == 0 {
                continue;
            }
            let name = scope.to_string();
            if planned.get(&name).copied().unwrap_or_default().saturating_add(usage as u64) >= limits.quota {
                return Err(QuotaExceeded::Count { scope, limit: limits.quota }.into());
            }
            limited.push(name);
        }
        for name in limited {
            *planned.entry(name).or_default() += 1;
        }
        Ok(())
    }

    /// Checks the syntax of what clients would get, and runs the validators.
    async fn check_content(
        &self,
        Edit { key, op, expected }: &Edit,
        context: &ValidationContext<'_>,
        run: Run,
        verdict: &mut Verdict,
    ) -> Result<(), PublishError> {
        let (beta, promoted);
        let (content, metadata) = match op {
            _ if matches!(verdict.refusal, Some(PublishError::Invalid(_))) => return Ok(()),
            ConfigOp::Publish { content, metadata, .. } => (content.as_str(), &**metadata),
            ConfigOp::Promote { gray } => {
                let found = self.version(key, gray).await?;
                beta = found.filter(|found| expected.iter().all(|seen| seen.holds_for(Some(found.config()))));
                let Some((beta, version)) = beta.as_ref().and_then(|beta| Some((beta, beta.version()?)))
                else {
                    verdict.refuse(Err(PublishError::VersionConflict));
                    return Ok(());
                };
                promoted = PublishMetadata {
                    kind: Some(version.promoted_kind(beta.config().formal.as_ref())),
                    encrypted_key: version.encrypted_key.clone(),
                    ..PublishMetadata::default()
                };
                (&**beta.content(), &promoted)
            }
            _ => return Ok(()),
        };
        let current_kind = || Some(self.index.get(key)?.formal.as_ref()?.kind);
        let mode = self.rules().syntax.resolve(key);
        let kind = syntax::format_of(key.data_id(), metadata.kind.or_else(current_kind).unwrap_or_default());
        verdict.kind = kind;
        let mut warnings = Vec::new();
        if metadata.encrypted_key.is_empty() && (mode != SyntaxCheck::Off || run != Run::Real) {
            match self.check_syntax(kind, content).await? {
                Ok(found) => warnings = found,
                Err(error) => verdict.syntax_error = Some(error),
            }
        }
        if let Some(syntax_error) = verdict.syntax_error.clone().filter(|_| mode == SyntaxCheck::Reject) {
            verdict.refuse(Err(PublishError::Syntax { kind, syntax_error }));
        }
        verdict.validation = self.run_validators(key, content, metadata, context).await?;
        verdict.validation.findings.extend(warnings.into_iter().map(syntax_finding));
        let refusing: Vec<_> =
            verdict.validation.findings.iter().filter(|one| one.refuses).cloned().collect();
        if !refusing.is_empty() {
            verdict.refuse(Err(PublishError::Validation(refusing)));
        }
        Ok(())
    }

    /// Returns whether `edit` gives a syntax error to clients whose content has none. The settings can exempt
    /// a configuration.
    async fn breaks_syntax(&self, edit: &Edit, verdict: &Verdict, run: Run) -> Result<bool, PublishError> {
        let Edit { key, op, .. } = edit;
        if verdict.syntax_error.is_none() || self.rules().syntax.resolve(key) == SyntaxCheck::Off {
            return Ok(false);
        }
        if run == Run::Real {
            // This member may lag behind the write that made the content valid.
            self.read_barrier_before_write().await?;
        }
        let name = replaced_version(self.index.get(key).as_deref(), op);
        let current = match self.version(key, &name).await {
            // Clients cannot read it either.
            Err(ReadError::KeyMissing { .. } | ReadError::NotAuthentic { .. }) => None,
            found => found?,
        };
        let Some(current) = current else { return Ok(false) };
        let Some(version) = current.version().filter(|version| version.encrypted_key.is_empty()) else {
            return Ok(false);
        };
        let kind = match syntax::format_of(key.data_id(), version.kind) {
            ConfigType::Text | ConfigType::Html | ConfigType::Unset => verdict.kind,
            kind => kind,
        };
        Ok(self.check_syntax(kind, current.content()).await?.is_ok())
    }

    async fn check_syntax(
        &self,
        kind: ConfigType,
        content: &str,
    ) -> Result<Result<Vec<ContentSyntaxError>, ContentSyntaxError>, PublishError> {
        if content.len() <= MAX_INLINE_CHECK_BYTES {
            return Ok(syntax::check(kind, content));
        }
        let permit = Arc::clone(&self.syntax_checks).acquire_owned().await.ok();
        let content = content.to_owned();
        let checked = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            syntax::check(kind, &content)
        });
        checked.await.map_err(|_| PublishError::TaskFailed)
    }
}

fn syntax_finding(warning: ContentSyntaxError) -> ConfigFinding {
    ConfigFinding {
        plugin: SYNTAX.into(),
        severity: FindingSeverity::Warning,
        path: String::new(),
        line: u32::try_from(warning.line).ok(),
        message: warning.message,
        existing: false,
        refuses: false,
        is_hidden: false,
    }
}
