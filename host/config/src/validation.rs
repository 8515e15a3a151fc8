//! Runs the validators that are bound to a configuration, and decides whether it may be published.

use crate::{ConfigService, ReadError};
use futures_util::future::BoxFuture;
use muster_api::configs::{ConfigFinding, FindingSeverity, SkipReason, SkippedValidator};
use muster_core::access::{Action, Principal};
use muster_core::config::{
    CIPHER_PREFIX, ConfigKey, ConfigOp, PublishMetadata, ValidatorBinding, ValidatorFinding, ValidatorInput,
    ValidatorMode,
};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, OnceLock};

/// Maximum size of each text that a validator receives.
const MAX_INPUT_BYTES: usize = 1 << 20;
/// Maximum number of findings per validator. Those that refuse the publish come first.
const MAX_FINDINGS: usize = 50;
/// Maximum number and total size of the configurations on which a validator's next version is tested.
const MAX_SAMPLES: usize = 200;
const MAX_SAMPLE_BYTES: usize = 32 << 20;

/// Replaces a plugin's message about a secret, which may quote a value.
const HIDDEN: &str = "the validator's message is hidden, because it may quote a secret";
/// Takes the place of a plugin's name in the warning about a `cipher-` name.
const ENCRYPTION: &str = "encryption";
const NOT_ENCRYPTED: &str = "it is stored in plain text although its name begins with cipher-: set \
                             config.encryption.keys, and config.encryption.match if that leaves it out";

/// The validator plugins of a node.
pub trait ValidatorPlugins: Send + Sync {
    /// Returns the current bindings.
    fn bindings(&self) -> Arc<[ValidatorBinding]>;

    /// Returns whether an operator has quarantined the plugin.
    fn is_quarantined(&self, plugin: &str) -> bool;

    /// Calls the plugin. An error describes the failure. Nothing of an input that `is_secret` may be kept.
    fn inspect<'a>(
        &'a self,
        plugin: &'a str,
        input: &'a ValidatorInput,
        is_secret: bool,
    ) -> BoxFuture<'a, Result<Vec<ValidatorFinding>, String>>;
}

/// The plugins, and the number of validations by plugin and result.
#[derive(Default)]
pub(crate) struct Validators {
    plugins: OnceLock<Arc<dyn ValidatorPlugins>>,
    counts: Mutex<BTreeMap<(String, &'static str), u64>>,
}

/// The results of all validators for one content.
#[derive(Debug, Default)]
pub(crate) struct Validation {
    pub(crate) findings: Vec<ConfigFinding>,
    pub(crate) skipped: Vec<SkippedValidator>,
    /// Whether the first finding is the node's own warning about a `cipher-` name.
    warns_of_plain_text: bool,
}

impl Validation {
    /// Logs where the findings are. Their messages may quote values, and in a secret so may their paths.
    pub(crate) fn log(&self, key: &ConfigKey) {
        if self.warns_of_plain_text {
            tracing::warn!(%key, "a cipher- configuration is stored in plain text; see config.encryption");
        }
        let reported = self.findings.iter().skip(usize::from(self.warns_of_plain_text));
        let count = reported.clone().count();
        if let Some(ConfigFinding { plugin, line, refuses, .. }) =
            reported.min_by_key(|finding| !finding.refuses)
        {
            tracing::warn!(%key, plugin, line, count, refuses, "a validator reported findings");
        }
    }
}

/// The context of a change that validators need besides one content.
#[derive(Default)]
pub(crate) struct ValidationContext<'a> {
    /// The edits of the change that replace or delete the rules of a validator.
    pub(crate) rules: HashMap<&'a ConfigKey, &'a ConfigOp>,
    /// A caller who must be allowed to write the configuration or to read the rules, which
    /// findings may quote.
    pub(crate) caller: Option<&'a Principal>,
    /// A caller who may read the configuration, and asks for the messages about secrets.
    pub(crate) reveal_to: Option<&'a Principal>,
}

fn may_read_rules(caller: &Principal, binding: &ValidatorBinding, key: &ConfigKey) -> bool {
    let rules = binding.rules.as_ref().filter(|_| binding.covers(key));
    rules.is_none_or(|name| caller.allows(Action::Read, &(&name.resolve(key)).into()))
}

/// Why a validator has no verdict.
enum NoVerdict {
    Skipped(SkipReason, String),
    Failed(String),
    /// This member cannot read the rules or the stored content at the moment.
    Unknown(ReadError),
}

impl From<ReadError> for NoVerdict {
    fn from(error: ReadError) -> Self {
        match error {
            // No member can validate until an operator acts, which the finding tells how to do.
            ReadError::KeyMissing { .. } | ReadError::NotAuthentic { .. } => Self::Failed(error.to_string()),
            ReadError::Get(_) | ReadError::Busy | ReadError::NotCaughtUp => Self::Unknown(error),
        }
    }
}

fn check_readable(what: &str, text: &str, is_encrypted: bool) -> Result<(), NoVerdict> {
    if is_encrypted {
        Err(NoVerdict::Failed(format!("{what} is encrypted")))
    } else if text.len() > MAX_INPUT_BYTES {
        Err(NoVerdict::Failed(format!("{what} is larger than 1 MiB")))
    } else {
        Ok(())
    }
}

fn to_finding(binding: &ValidatorBinding, finding: ValidatorFinding, existing: bool) -> ConfigFinding {
    let ValidatorFinding { is_error, path, line, message } = finding;
    let severity = if is_error { FindingSeverity::Error } else { FindingSeverity::Warning };
    let refuses = is_error && !existing && binding.mode == ValidatorMode::Refuse;
    ConfigFinding {
        plugin: binding.plugin.clone(),
        severity,
        path,
        line,
        message,
        existing,
        refuses,
        is_hidden: false,
    }
}

/// Replaces the sorted findings beyond the limit by one that counts them, and is as severe as the worst.
fn limit_findings(mut findings: Vec<ConfigFinding>) -> Vec<ConfigFinding> {
    let omitted = findings.split_off(findings.len().min(MAX_FINDINGS));
    let message = format!("further findings that are not listed: {}", omitted.len());
    let summary =
        |worst| ConfigFinding { path: String::new(), line: None, message, is_hidden: false, ..worst };
    findings.extend(omitted.into_iter().next().map(summary));
    findings
}

/// Returns the error that takes the place of a verdict on `key`.
fn failure_finding(binding: &ValidatorBinding, key: &ConfigKey, reason: &str) -> ConfigFinding {
    let mut message = format!("cannot validate: {reason}");
    if binding.mode == ValidatorMode::Refuse && binding.covers(key) {
        message += &format!(
            ". An operator can suspend the validator with `muster plugin quarantine {}`, or remove its \
             [[validator]]",
            binding.plugin
        );
    }
    to_finding(binding, ValidatorFinding { is_error: true, path: String::new(), line: None, message }, false)
}

impl ConfigService {
    /// Enables validators. Must be called before clients are served; later calls have no effect.
    pub fn set_validators(&self, plugins: Arc<dyn ValidatorPlugins>) {
        self.validators.plugins.get_or_init(|| plugins);
    }

    pub(crate) fn validator_bindings(&self) -> Arc<[ValidatorBinding]> {
        self.validators.plugins.get().map(|plugins| plugins.bindings()).unwrap_or_default()
    }

    /// Returns the number of validations by plugin and result.
    pub fn validation_counts(&self) -> BTreeMap<(String, &'static str), u64> {
        self.validators.counts.lock().clone()
    }

    /// Returns whether a validator reads its rules from `key`.
    pub(crate) fn has_rules(&self, key: &ConfigKey) -> bool {
        self.validator_bindings().iter().any(|binding| binding.has_rules_in(key))
    }

    /// Runs every binding that concerns `key`.
    /// Also warns of a `cipher-` name whose content would not be encrypted.
    ///
    /// # Errors
    /// Fails if this member cannot read the input of a validator that may refuse the content.
    pub(crate) async fn run_validators(
        &self,
        key: &ConfigKey,
        content: &str,
        metadata: &PublishMetadata,
        context: &ValidationContext<'_>,
    ) -> Result<Validation, ReadError> {
        let mut validation = Validation::default();
        if key.data_id().starts_with(CIPHER_PREFIX)
            && metadata.encrypted_key.is_empty()
            && self.is_secret(key, metadata).await.is_ok_and(|is_secret| !is_secret)
        {
            validation.warns_of_plain_text = true;
            validation.findings.push(ConfigFinding {
                plugin: ENCRYPTION.into(),
                severity: FindingSeverity::Warning,
                path: String::new(),
                line: None,
                message: NOT_ENCRYPTED.into(),
                existing: false,
                refuses: false,
                is_hidden: false,
            });
        }
        let Some(plugins) = self.validators.plugins.get() else { return Ok(validation) };
        for binding in plugins.bindings().iter() {
            if !binding.covers(key) && !binding.has_rules_in(key) {
                continue;
            }
            let plugin = &binding.plugin;
            let is_permitted = context.caller.is_none_or(|caller| {
                caller.allows(Action::Write, &key.into()) || may_read_rules(caller, binding, key)
            });
            let verdict = if !is_permitted {
                Err(NoVerdict::Skipped(
                    SkipReason::NotPermitted,
                    "you may neither write this configuration nor read its rules".into(),
                ))
            } else if plugins.is_quarantined(plugin) {
                Err(NoVerdict::Skipped(SkipReason::Quarantined, "an operator has quarantined it".into()))
            } else {
                // Boxed so that it does not enlarge the future of every publish.
                Box::pin(self.run_binding(&**plugins, binding, key, content, metadata, context)).await
            };
            let result = match verdict {
                Ok(findings) => {
                    let has_error = findings.iter().any(|finding| finding.severity == FindingSeverity::Error);
                    validation.findings.extend(findings);
                    if has_error { "invalid" } else { "valid" }
                }
                Err(NoVerdict::Skipped(reason, message)) => {
                    if reason == SkipReason::NoRules {
                        validation.findings.extend(self.warn_of_deleted_rules(binding, key).await);
                    }
                    validation.skipped.push(SkippedValidator { plugin: plugin.clone(), reason, message });
                    "skipped"
                }
                Err(NoVerdict::Unknown(error)) if binding.mode == ValidatorMode::Refuse => return Err(error),
                Err(NoVerdict::Unknown(error)) => {
                    validation.findings.push(failure_finding(binding, key, &error.to_string()));
                    "failed"
                }
                Err(NoVerdict::Failed(reason)) => {
                    validation.findings.push(failure_finding(binding, key, &reason));
                    "failed"
                }
            };
            *self.validators.counts.lock().entry((plugin.clone(), result)).or_default() += 1;
        }
        Ok(validation)
    }

    /// Returns a warning if the missing rules of `key` have a history.
    /// Rules that never existed are no mistake.
    async fn warn_of_deleted_rules(
        &self,
        binding: &ValidatorBinding,
        key: &ConfigKey,
    ) -> Option<ConfigFinding> {
        let rules = binding.rules.as_ref()?.resolve(key);
        self.history(&rules, 0, 1).await.ok().filter(|page| page.total > 0)?;
        let message = format!("not checked, because {}/{} was deleted", rules.group(), rules.data_id());
        let warning = ValidatorFinding { is_error: false, path: String::new(), line: None, message };
        Some(to_finding(binding, warning, false))
    }

    async fn run_binding(
        &self,
        plugins: &dyn ValidatorPlugins,
        binding: &ValidatorBinding,
        key: &ConfigKey,
        content: &str,
        metadata: &PublishMetadata,
        context: &ValidationContext<'_>,
    ) -> Result<Vec<ConfigFinding>, NoVerdict> {
        let is_rules = binding.has_rules_in(key);
        let mut input = self.stored_input(binding, key, context).await?;
        check_readable("the content", content, !metadata.encrypted_key.is_empty())?;
        let is_secret = self.has_secret_rules(binding, key) || self.is_secret(key, metadata).await?;
        let is_revealed = context.reveal_to.is_some_and(|caller| may_read_rules(caller, binding, key));
        let is_hidden = is_secret && !is_revealed;
        let shown = |message: String| if is_hidden { HIDDEN.to_owned() } else { message };
        let failed = |reason| NoVerdict::Failed(shown(reason));
        if is_rules {
            let input =
                ValidatorInput { content: "".into(), previous: None, rules: Some(content.into()), ..input };
            return plugins
                .inspect(&binding.plugin, &input, is_secret)
                .await
                .map(|_| Vec::new())
                .map_err(failed);
        }
        let stored = input.clone();
        input.content = content.into();
        input.format = metadata.kind.unwrap_or(stored.format);
        let findings = plugins.inspect(&binding.plugin, &input, is_secret).await.map_err(failed)?;
        let old_findings = if stored.previous.is_none() || !findings.iter().any(|finding| finding.is_error) {
            Vec::new()
        } else if (&input.content, input.format) == (&stored.content, stored.format) {
            findings.clone()
        } else {
            // If the stored content cannot be checked, every error is new.
            plugins.inspect(&binding.plugin, &stored, is_secret).await.unwrap_or_default()
        };
        let existing = self.match_stored_errors((input, findings.clone()), (stored, old_findings)).await;
        let classify = |(finding, existing): (ValidatorFinding, bool)| {
            let finding = ValidatorFinding { message: shown(finding.message), ..finding };
            ConfigFinding { is_hidden, ..to_finding(binding, finding, existing) }
        };
        let mut findings: Vec<_> = findings.into_iter().zip(existing).map(classify).collect();
        findings.sort_by_key(|finding| (finding.severity, finding.existing));
        Ok(limit_findings(findings))
    }

    /// Returns the call that would publish the stored content again.
    /// Without readable content, it has no `previous`.
    async fn stored_input(
        &self,
        binding: &ValidatorBinding,
        key: &ConfigKey,
        context: &ValidationContext<'_>,
    ) -> Result<ValidatorInput, NoVerdict> {
        let mut rules = None;
        if let Some(rules_key) =
            binding.rules.as_ref().filter(|_| binding.covers(key)).map(|name| name.resolve(key))
        {
            let name = format!("{}/{}", rules_key.group(), rules_key.data_id());
            let missing = || NoVerdict::Skipped(SkipReason::NoRules, format!("{name} does not exist"));
            let (text, is_encrypted) = match context.rules.get(&rules_key) {
                Some(ConfigOp::Publish { content, metadata, .. }) => {
                    (Arc::<str>::from(content.as_str()), !metadata.encrypted_key.is_empty())
                }
                Some(ConfigOp::Remove { .. }) => return Err(missing()),
                promotion => {
                    let gray = promotion.map(|op| op.version()).unwrap_or_default();
                    let found = self.version(&rules_key, &gray).await?.ok_or_else(missing)?;
                    let is_encrypted =
                        found.version().is_some_and(|version| !version.encrypted_key.is_empty());
                    (Arc::clone(found.content()), is_encrypted)
                }
            };
            check_readable(&name, &text, is_encrypted)?;
            rules = Some(text);
        }
        let found = match self.version(key, "").await {
            // A content whose key is lost can be replaced.
            Err(ReadError::KeyMissing { .. } | ReadError::NotAuthentic { .. }) => None,
            found => found?,
        };
        let version = found.as_ref().and_then(|found| found.version());
        let is_readable = version.is_some_and(|version| {
            version.encrypted_key.is_empty() && version.size <= MAX_INPUT_BYTES as u64
        });
        let previous = found.as_ref().filter(|_| is_readable).map(|found| Arc::clone(found.content()));
        Ok(ValidatorInput {
            key: key.clone(),
            format: version.map(|version| version.kind).unwrap_or_default(),
            content: previous.clone().unwrap_or_default(),
            previous,
            rules,
            settings: Arc::clone(&binding.settings),
        })
    }

    fn has_secret_rules(&self, binding: &ValidatorBinding, key: &ConfigKey) -> bool {
        binding.rules.as_ref().is_some_and(|name| self.is_current_secret(&name.resolve(key)))
    }

    /// Returns whether `key`, or any rules that it is validated against, are a secret.
    pub fn validates_secret(&self, key: &ConfigKey) -> bool {
        let is_secret =
            |binding: &ValidatorBinding| binding.covers(key) && self.has_secret_rules(binding, key);
        self.is_current_secret(key) || self.validator_bindings().iter().any(is_secret)
    }

    /// Returns calls of `plugin` for the most recently changed configurations that it checks.
    /// Secrets are left out, since the results of these calls are reported and logged.
    pub async fn validator_samples(&self, plugin: &str) -> Vec<ValidatorInput> {
        let bindings = self.validator_bindings();
        let bindings: Vec<_> = bindings.iter().filter(|binding| binding.plugin == plugin).collect();
        let is_bound = |key: &ConfigKey| bindings.iter().any(|binding| binding.covers(key));
        let keys =
            self.index.counts().into_keys().flat_map(|id| self.index.find_keys(&id, usize::MAX, is_bound));
        let modified = |key: &ConfigKey| Some(self.index.get(key)?.formal.as_ref()?.modified);
        let mut candidates: Vec<_> = keys.map(|key| (std::cmp::Reverse(modified(&key)), key)).collect();
        candidates.sort_unstable();
        let mut inputs = Vec::new();
        let mut bytes = 0;
        for (_, key) in candidates.iter().filter(|(_, key)| !self.validates_secret(key)) {
            for binding in bindings.iter().filter(|binding| binding.covers(key)) {
                if let Ok(input @ ValidatorInput { previous: Some(_), .. }) =
                    self.stored_input(binding, key, &ValidationContext::default()).await
                {
                    bytes += input.content.len() + input.rules.as_deref().map_or(0, str::len);
                    inputs.push(input);
                }
            }
            if inputs.len() >= MAX_SAMPLES || bytes >= MAX_SAMPLE_BYTES {
                break;
            }
        }
        inputs
    }
}
