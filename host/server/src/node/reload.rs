//! Reloads the settings and certificates of a running node.
//!
//! Everything is validated as at a start, and only then applied, so a mistake changes no setting. A valid
//! change that needs a restart does not hold up the others, but leaves the reload unfinished.
//! Certificates are read again in either case, so that a mistake elsewhere in the file cannot hold
//! up their renewal.

use super::error::StartError;
use super::{PortsTls, limits, setup, validators};
use muster_access::providers::Providers;
use muster_base::clock::Clock;
use muster_base::secret::Secret;
use muster_base::status::NodeStatus;
use muster_config::{ConfigService, Keyring, ReadError};
use muster_events::hooks::{Hooks, PreparedHooks};
use muster_protocols::tls::{ReloadableTls, TlsTerminator};
use muster_registry::filters::{FilterBinder, LocalFilters};
use muster_registry::named_checks;
use muster_registry::naming::NamingError;
use muster_rollout::RolloutContext;
use muster_rollout::grants::PluginGrants;
use muster_settings::plugin_secrets::SecretStore;
use muster_settings::{CurrentSettings, Settings, SettingsChanges, SettingsError};
use muster_sites::{SiteError, Sites};
use std::sync::Arc;

/// Why settings or a certificate cannot be used.
#[derive(Debug, thiserror::Error)]
enum ReloadError {
    #[error(transparent)]
    File(#[from] SettingsError),
    #[error(transparent)]
    Invalid(#[from] StartError),
    #[error(transparent)]
    Site(#[from] SiteError),
    #[error("{0}")]
    Expired(String),
    #[error(
        "{0}.tls.certificate: unlike the previous certificate, it does not name {1}, the address of this \
         node. Replace it, or restart the node if no client uses that address"
    )]
    LacksAddress(&'static str, String),
    #[error(
        "config.encryption.keys lacks a key that stored secrets still need ({}): put it back after the new \
         key, and run `muster config encrypt` before you remove it",
        .0.join(", ")
    )]
    KeyInUse(Vec<String>),
    #[error("cannot tell whether stored secrets need a removed key: {0}")]
    KeyUseUnknown(#[from] ReadError),
    #[error(transparent)]
    Naming(#[from] NamingError),
    #[error("reading the files was aborted")]
    Aborted(#[from] tokio::task::JoinError),
}

/// Reloads the components of a node that follow its settings.
#[derive(Clone)]
pub struct SettingsReloader {
    pub(super) current: CurrentSettings,
    pub(super) status: Arc<NodeStatus>,
    pub(super) tls: PortsTls,
    pub(super) providers: Providers,
    pub(super) secrets: SecretStore,
    pub(super) start_secrets: StartSecrets,
    pub(super) grants: PluginGrants,
    pub(super) binder: FilterBinder,
    pub(super) hooks: Hooks,
    pub(super) sites: Sites,
    pub(super) configs: ConfigService,
    pub(super) rollouts: RolloutContext,
    pub(super) clock: Clock,
}

/// The values that the node got for its [`Settings::start_secrets`].
#[derive(Clone)]
pub(super) struct StartSecrets(Vec<(&'static str, Option<Secret>)>);

impl StartSecrets {
    pub(super) fn resolve(settings: &Settings, secrets: &SecretStore) -> Self {
        Self(
            settings
                .start_secrets()
                .map(|(key, value)| (key, secrets.resolve_reference(value).ok()))
                .collect(),
        )
    }

    /// Returns the keys that have another value in `newer`.
    fn changed_keys(&self, newer: Self) -> impl Iterator<Item = String> {
        newer.0.into_iter().filter(|secret| !self.0.contains(secret)).map(|(key, _)| key.to_owned())
    }
}

/// Settings that have passed validation. Dropping them changes nothing.
struct PreparedSettings {
    /// The settings in use, with the reloadable ones replaced.
    settings: Arc<Settings>,
    changes: SettingsChanges,
    secrets: SecretStore,
    filters: LocalFilters,
    hooks: PreparedHooks,
    keyring: Keyring,
}

pub(super) const BOOTSTRAP_PASSWORD_KEY: &str = "access.bootstrap-password";
/// Replaces the advice to restart, which would leave the previous password valid.
pub(super) const BOOTSTRAP_PASSWORD_ADVICE: &str = "access.bootstrap-password has changed, but only a start \
    without any administrator uses it. To change the password, run `muster access user password nacos`";

/// The result of a reload.
pub struct ReloadOutcome {
    /// The settings that are in use afterwards.
    pub settings: Arc<Settings>,
    /// What was rejected, and why. It may quote the settings file.
    pub errors: Vec<String>,
    /// The changed keys that apply only after a restart.
    pub need_restart: Vec<String>,
    /// Changes that have no effect, even after a restart.
    pub warnings: Vec<String>,
}

impl SettingsReloader {
    /// Returns the certificate that the HTTP port presents, in DER.
    pub fn http_certificate(&self) -> Option<Vec<u8>> {
        self.tls.http.certificate()
    }

    /// Reloads the settings and certificates, and reports the result in the log and the node's status.
    pub async fn reload(&self) -> ReloadOutcome {
        let mut failure = None;
        let mut errors = Vec::new();
        let applied = async { self.apply(self.prepare().await?).await }.await;
        let mut warnings = Vec::new();
        let need_restart = match applied {
            Ok(mut keys) => {
                if keys.extract_if(.., |key| key == BOOTSTRAP_PASSWORD_KEY).count() > 0 {
                    tracing::warn!("{BOOTSTRAP_PASSWORD_ADVICE}");
                    warnings.push(BOOTSTRAP_PASSWORD_ADVICE.to_owned());
                }
                self.status.pending_restart.set((!keys.is_empty()).then(|| keys.clone()));
                keys
            }
            // A rejected file does not tell whether an earlier change was undone, so that stays pending.
            Err(error) => {
                tracing::error!(%error, "failed to reload settings; keeping the previous values");
                failure = Some("its settings were rejected");
                errors.push(format!("the node keeps its previous settings: {error}"));
                Vec::new()
            }
        };
        if !need_restart.is_empty() {
            tracing::warn!(
                keys = need_restart.join(", "),
                "changed settings need a restart (or, for [lookup], `muster lookup switch` and another \
                 reload)"
            );
        }
        let settings = self.current.load_full();
        let certificates = [
            self.renew("grpc", &self.tls.grpc, setup::grpc_tls(&settings)),
            self.renew("http", &self.tls.http, setup::http_tls(&settings)),
            self.providers.reload_certificates().map_err(|error| StartError::from(error).into()),
        ];
        for error in certificates.into_iter().filter_map(Result::err) {
            tracing::error!(%error, "failed to reload certificates; keeping the previous values");
            failure.get_or_insert("a certificate was rejected");
            errors.push(format!("the node keeps a previous certificate: {error}"));
        }
        // The cause stays in the log: it may quote the file, which not every reader of the status may see.
        self.status.reload.set(failure.map(str::to_owned));
        self.review_key_files();
        match failure {
            None if need_restart.is_empty() => tracing::info!("reloaded the settings and certificates"),
            None => tracing::info!("reloaded the settings and certificates that apply without a restart"),
            Some(_) => tracing::warn!("the reload is incomplete; fix the errors above and send SIGHUP again"),
        }
        ReloadOutcome { settings, errors, need_restart, warnings }
    }

    /// Replaces the TLS configuration of a port, unless clients would refuse the new certificate.
    fn renew(
        &self,
        port: &'static str,
        current: &ReloadableTls,
        loaded: Result<Option<TlsTerminator>, StartError>,
    ) -> Result<(), ReloadError> {
        let new = unexpired(loaded, &self.clock)?;
        if let Some((old, new)) = current.get().zip(new.as_ref())
            && let Some(own) = self.rollouts.members.load().first()
            && old.names(&own.ip)
            && !new.names(&own.ip)
        {
            return Err(ReloadError::LacksAddress(port, own.ip.clone()));
        }
        current.replace(new);
        Ok(())
    }

    /// Reports whether a key in use is no longer in its file. The next start would lose its secrets.
    pub(super) fn review_key_files(&self) {
        const KEY_OVERWRITTEN: &str = "the file of an encryption key has changed, and only this process has \
            the previous key. Do not restart: put that key back, or reload, which is refused while secrets \
            need it. If it is lost, run `muster config export -n NAMESPACE --secrets include FILE` for every \
            namespace, restart, and import each file with --policy overwrite";
        let in_use = self.configs.index().keyring().fingerprints();
        let is_intact = setup::keyring(&self.current.load(), &self.secrets).is_ok_and(|keyring| {
            let stored = keyring.fingerprints();
            in_use.iter().all(|key| stored.contains(key))
        });
        if !is_intact {
            tracing::error!("{KEY_OVERWRITTEN}");
            self.status.reload.set(Some(KEY_OVERWRITTEN.into()));
        } else if self.status.reload.failure().is_some_and(|reason| *reason == KEY_OVERWRITTEN) {
            self.status.reload.set(None);
        }
    }

    async fn prepare(&self) -> Result<PreparedSettings, ReloadError> {
        let current = self.current.load_full();
        let clock = self.clock.clone();
        let switched = self.rollouts.registry.switched_lookup();
        let (settings, mut changes, secrets) = tokio::task::spawn_blocking(move || {
            let (newer, secrets) = read(&current, &clock)?;
            let mut changes = current.changes(&newer);
            if let Some(lookup) = switched {
                // Since the switch, the file of the start no longer tells which lookup is in use.
                changes.need_restart.retain(|key| !key.starts_with("lookup."));
                changes.need_restart.extend((*lookup != newer.lookup).then(|| "lookup".to_owned()));
            }
            Ok::<_, ReloadError>((Arc::new(current.reloaded(newer)), changes, secrets))
        })
        .await??;
        // A setting can stay the same while the secret that it refers to changes.
        changes
            .need_restart
            .extend(self.start_secrets.changed_keys(StartSecrets::resolve(&settings, &secrets)));
        changes.need_restart.sort();
        changes.need_restart.dedup();
        let keyring = setup::keyring(&settings, &secrets)?;
        // If a key's file was overwritten, this process may have the last copy of the old key.
        let lost = self.configs.keys_lost_by(&keyring).await?;
        if !lost.is_empty() {
            return Err(ReloadError::KeyInUse(lost));
        }
        let (filters, hooks) = self.bind_plugins(&settings, &secrets).await?;
        Ok(PreparedSettings { settings, changes, secrets, filters, hooks, keyring })
    }

    /// Has the active plugins validate the settings that use them.
    async fn bind_plugins(
        &self,
        settings: &Settings,
        secrets: &SecretStore,
    ) -> Result<(LocalFilters, PreparedHooks), StartError> {
        let plugins = &self.binder.plugins;
        self.binder.rollouts.await_named_plugins(plugins, settings).await;
        named_checks::validate(settings, plugins, secrets).await?;
        let filters = LocalFilters::load(plugins, secrets, &settings.filters, &settings.subscribers).await?;
        let hooks = self.hooks.prepare_with(secrets, &settings.hooks).await?;
        validators::prepare(plugins, &settings.validators).await?;
        self.rollouts.compile_checks(settings).await;
        Ok((filters, hooks))
    }

    /// Returns the changed keys that need a restart.
    /// Fails only if the naming loop is overloaded or has stopped, and then has changed nothing.
    async fn apply(&self, prepared: PreparedSettings) -> Result<Vec<String>, ReloadError> {
        let PreparedSettings { settings, changes, secrets, filters, hooks, keyring } = prepared;
        let node = self.clone();
        // In one step of the naming loop, so that no probe starts with the new check and the old grants.
        let applied = self.binder.naming.step(move |naming, now| {
            node.secrets.copy_all(&secrets);
            node.grants.replace_local(&settings);
            node.hooks.apply(hooks);
            node.configs.set_rules(setup::config_rules(&settings));
            naming.replace_check_rules(now, settings.health.rules.clone());
            node.current.store(settings);
        });
        applied.await?;
        self.sites.reload(&self.current.load().sites);
        self.binder.replace_local(filters).await;
        let configs = Arc::clone(self.configs.index());
        tokio::task::spawn_blocking(move || configs.set_keyring(keyring)).await?;
        let SettingsChanges { reloadable, need_restart } = changes;
        if !reloadable.is_empty() {
            tracing::info!(keys = reloadable.join(", "), "applied changed settings");
        }
        Ok(need_restart)
    }
}

/// Reads the settings file and the files that it names, and validates all that needs no plugin. This includes
/// settings that need a restart, so that a mistake in them does not first show then. Blocks on the disk.
fn read(current: &Settings, clock: &Clock) -> Result<(Settings, SecretStore), ReloadError> {
    let newer = current.file.as_deref().map_or_else(Settings::from_environment, Settings::load)?;
    let secrets = SecretStore::load(&newer.secrets).map_err(StartError::from)?;
    // A start does not count the cluster's grants either.
    let secrets = secrets.with_grants(newer.plugins.granted_secrets());
    newer.require_access_choice().map_err(StartError::from)?;
    limits::rate_limits(&newer)?;
    setup::member_key(&newer, &secrets)?;
    setup::bootstrap_password(&newer, &secrets)?;
    setup::nacos_tokens(&newer, &secrets)?;
    setup::identity_providers(&newer, &secrets)?;
    muster_sites::validate(&newer.sites, &secrets)?;
    // If a section is unchanged, a bad certificate is not the fault of the settings.
    if newer.http.tls != current.http.tls {
        unexpired(setup::http_tls(&newer), clock)?;
    }
    if newer.grpc.tls != current.grpc.tls {
        unexpired(setup::grpc_tls(&newer), clock)?;
    }
    Ok((newer, secrets))
}

fn unexpired(
    loaded: Result<Option<TlsTerminator>, StartError>,
    clock: &Clock,
) -> Result<Option<TlsTerminator>, ReloadError> {
    let tls = loaded?;
    let checked = tls.as_ref().map_or(Ok(()), |tls| tls.check_expiry(clock.date()));
    checked.map_err(|expired| ReloadError::Expired(expired.to_string()))?;
    Ok(tls)
}
