//! Runs the validators that are bound to a configuration, and decides whether it may be published.

use crate::{ConfigService, PublishError, ReadError};
use futures_util::future::BoxFuture;
use muster_api::configs::{ConfigFinding, FindingSeverity, SkipReason, SkippedValidator};
use muster_core::config::{
    CIPHER_PREFIX, ConfigKey, PublishMetadata, ValidatorBinding, ValidatorFinding, ValidatorInput,
    ValidatorMode,
};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, OnceLock};

/// Maximum size of each text that a validator receives.
const MAX_INPUT_BYTES: usize = 1 << 20;
/// Maximum number of findings per validator. Those that refuse the publish come first.
const MAX_FINDINGS: usize = 50;
/// Maximum number and total size of the configurations on which a validator's next version is tested.
const MAX_SAMPLES: usize = 200;
const MAX_SAMPLE_BYTES: usize = 32 << 20;

/// Takes the place of a plugin's name in the warning about a `cipher-` name.
const ENCRYPTION: &str = "encryption";
const NOT_ENCRYPTED: &str = "it is stored in plain text although its name begins with cipher-: set \
                             config.encryption.keys, and config.encryption.match if that leaves it out";
/// Replaces a plugin's message about a secret, which may quote a value.
const HIDDEN: &str = "the validator's message is hidden, because it may quote a secret";

/// The validator plugins of a node.
pub trait ValidatorPlugins: Send + Sync {
    /// Returns the current bindings.
    fn bindings(&self) -> Arc<[ValidatorBinding]>;

    /// Returns whether an operator has quarantined the plugin.
    fn is_quarantined(&self, plugin: &str) -> bool;

    /// Calls the plugin. An error describes the failure.
    fn inspect<'a>(
        &'a self,
        plugin: &'a str,
        input: &'a ValidatorInput,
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
}

impl Validation {
    pub(crate) fn refuses(&self) -> bool {
        self.findings.iter().any(|finding| finding.refuses)
    }
}

/// Why a validator has no verdict.
enum NoVerdict {
    Skipped(SkipReason, String),
    Failed(String),
}

impl From<ReadError> for NoVerdict {
    fn from(error: ReadError) -> Self {
        Self::Failed(error.to_string())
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
    ConfigFinding { plugin: binding.plugin.clone(), severity, path, line, message, existing, refuses }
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

    /// Validates content that is about to be published, and returns the warnings.
    pub(crate) async fn validate(
        &self,
        key: &ConfigKey,
        content: &str,
        metadata: &PublishMetadata,
    ) -> Result<Vec<ConfigFinding>, PublishError> {
        let validation = self.run_validators(key, content, metadata, true).await;
        let (refuses, mut findings) = (validation.refuses(), validation.findings);
        findings.retain(|finding| finding.refuses == refuses);
        if findings.iter().any(|finding| finding.message == NOT_ENCRYPTED) {
            tracing::warn!(%key, "a cipher- configuration is stored in plain text; see config.encryption");
        }
        if let Some(ConfigFinding { plugin, path, .. }) =
            findings.iter().find(|one| one.message != NOT_ENCRYPTED)
        {
            tracing::warn!(%key, plugin, path, count = findings.len(), refuses, "a validator reported findings");
        }
        if refuses { Err(PublishError::Validation(findings)) } else { Ok(findings) }
    }

    /// Runs every binding that concerns `key`, or reports each as skipped unless `is_permitted`. Also warns of a
    /// `cipher-` name whose content would not be encrypted.
    pub(crate) async fn run_validators(
        &self,
        key: &ConfigKey,
        content: &str,
        metadata: &PublishMetadata,
        is_permitted: bool,
    ) -> Validation {
        let mut validation = Validation::default();
        if key.data_id().starts_with(CIPHER_PREFIX)
            && metadata.encrypted_key.is_empty()
            && self.is_secret(key, metadata).await.is_ok_and(|is_secret| !is_secret)
        {
            validation.findings.push(ConfigFinding {
                plugin: ENCRYPTION.into(),
                severity: FindingSeverity::Warning,
                path: String::new(),
                line: None,
                message: NOT_ENCRYPTED.into(),
                existing: false,
                refuses: false,
            });
        }
        let Some(plugins) = self.validators.plugins.get() else { return validation };
        for binding in plugins.bindings().iter() {
            if !binding.covers(key) && !binding.has_rules_in(key) {
                continue;
            }
            let plugin = &binding.plugin;
            let verdict = if !is_permitted {
                Err(NoVerdict::Skipped(
                    SkipReason::NotPermitted,
                    "you may not write this configuration".into(),
                ))
            } else if plugins.is_quarantined(plugin) {
                Err(NoVerdict::Skipped(SkipReason::Quarantined, "an operator has quarantined it".into()))
            } else {
                // Boxed so that it does not enlarge the future of every publish.
                Box::pin(self.run_binding(&**plugins, binding, key, content, metadata)).await
            };
            let result = match verdict {
                Ok(findings) => {
                    let has_error = findings.iter().any(|finding| finding.severity == FindingSeverity::Error);
                    validation.findings.extend(findings);
                    if has_error { "invalid" } else { "valid" }
                }
                Err(NoVerdict::Skipped(reason, message)) => {
                    validation.skipped.push(SkippedValidator { plugin: plugin.clone(), reason, message });
                    "skipped"
                }
                Err(NoVerdict::Failed(reason)) => {
                    let mut message = format!("cannot validate: {reason}");
                    if binding.mode == ValidatorMode::Refuse && binding.covers(key) {
                        message += &format!(
                            ". An operator can suspend the validator with `muster plugin quarantine {plugin}`, \
                             or remove its [[validator]]"
                        );
                    }
                    let failure =
                        ValidatorFinding { is_error: true, path: String::new(), line: None, message };
                    validation.findings.push(to_finding(binding, failure, false));
                    "failed"
                }
            };
            *self.validators.counts.lock().entry((plugin.clone(), result)).or_default() += 1;
        }
        validation
    }

    async fn run_binding(
        &self,
        plugins: &dyn ValidatorPlugins,
        binding: &ValidatorBinding,
        key: &ConfigKey,
        content: &str,
        metadata: &PublishMetadata,
    ) -> Result<Vec<ConfigFinding>, NoVerdict> {
        let is_rules = binding.has_rules_in(key);
        let mut input = self.stored_input(binding, key).await?;
        check_readable("the content", content, !metadata.encrypted_key.is_empty())?;
        let has_secret_rules =
            binding.rules.as_ref().is_some_and(|name| self.is_current_secret(&name.resolve(key)));
        let is_secret = has_secret_rules || self.is_secret(key, metadata).await?;
        let shown = |message: String| if is_secret { HIDDEN.to_owned() } else { message };
        let failed = |reason| NoVerdict::Failed(shown(reason));
        if is_rules {
            let input =
                ValidatorInput { content: "".into(), previous: None, rules: Some(content.into()), ..input };
            return plugins.inspect(&binding.plugin, &input).await.map(|_| Vec::new()).map_err(failed);
        }
        let stored = input.clone();
        (input.content, input.format) = (content.into(), metadata.kind.unwrap_or(stored.format));
        let findings = plugins.inspect(&binding.plugin, &input).await.map_err(failed)?;
        let old_findings = if stored.previous.is_none() || !findings.iter().any(|finding| finding.is_error) {
            Vec::new()
        } else if (&input.content, input.format) == (&stored.content, stored.format) {
            findings.clone()
        } else {
            // If the stored content cannot be checked, every error is new.
            plugins.inspect(&binding.plugin, &stored).await.unwrap_or_default()
        };
        let old_errors = old_findings.iter().filter(|finding| finding.is_error);
        let old_errors: HashSet<_> = old_errors.map(|finding| (&finding.path, &finding.message)).collect();
        let classify = |finding: ValidatorFinding| {
            let existing = finding.is_error && old_errors.contains(&(&finding.path, &finding.message));
            to_finding(binding, ValidatorFinding { message: shown(finding.message), ..finding }, existing)
        };
        let mut findings: Vec<_> = findings.into_iter().map(classify).collect();
        findings.sort_by_key(|finding| (finding.severity, finding.existing));
        findings.truncate(MAX_FINDINGS);
        Ok(findings)
    }

    /// Returns the call that would publish the stored content again. Without readable content, it has no `previous`.
    async fn stored_input(
        &self,
        binding: &ValidatorBinding,
        key: &ConfigKey,
    ) -> Result<ValidatorInput, NoVerdict> {
        let mut rules = None;
        if let Some(rules_key) =
            binding.rules.as_ref().filter(|_| binding.covers(key)).map(|name| name.resolve(key))
        {
            let name = format!("{}/{}", rules_key.group(), rules_key.data_id());
            let missing = || NoVerdict::Skipped(SkipReason::NoRules, format!("{name} does not exist"));
            let found = self.version(&rules_key, "").await?.ok_or_else(missing)?;
            let is_encrypted = found.version().is_some_and(|version| !version.encrypted_key.is_empty());
            check_readable(&name, found.content(), is_encrypted)?;
            rules = Some(Arc::clone(found.content()));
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

    /// Returns calls of `plugin` for the most recently changed configurations that it checks. Secrets are left
    /// out, since the results of these calls are reported and logged.
    pub async fn validator_samples(&self, plugin: &str) -> Vec<ValidatorInput> {
        let bindings = self.validator_bindings();
        let bindings: Vec<_> = bindings.iter().filter(|binding| binding.plugin == plugin).collect();
        let is_bound = |key: &ConfigKey| bindings.iter().any(|binding| binding.covers(key));
        let keys =
            self.index.counts().into_keys().flat_map(|id| self.index.find_keys(&id, usize::MAX, is_bound));
        let modified = |key: &ConfigKey| Some(self.index.get(key)?.formal.as_ref()?.modified);
        let mut candidates: Vec<_> = keys.map(|key| (std::cmp::Reverse(modified(&key)), key)).collect();
        candidates.sort_unstable();
        let (mut inputs, mut bytes) = (Vec::new(), 0);
        for (_, key) in candidates.iter().filter(|(_, key)| !self.is_current_secret(key)) {
            let has_plain_rules = |binding: &ValidatorBinding| {
                binding.rules.as_ref().is_none_or(|name| !self.is_current_secret(&name.resolve(key)))
            };
            for binding in bindings.iter().filter(|binding| binding.covers(key) && has_plain_rules(binding)) {
                if let Ok(input @ ValidatorInput { previous: Some(_), .. }) =
                    self.stored_input(binding, key).await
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
