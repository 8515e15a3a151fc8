//! `muster check-config`: validates the settings without opening a port or writing a file.

use super::{Failure, exit, print_line, runtime};
use muster_events::hooks::HookRunner;
use muster_registry::filters::PushFilters;
use muster_registry::lookup::{LookupGrants, PluginSource};
use muster_registry::plugins;
use muster_registry::rollout::PluginSelection;
use muster_registry::secrets::SecretStore;
use muster_server::node::member_key;
use muster_settings::Settings;
use muster_wasm::{PluginHost, PluginHostOptions};
use std::path::Path;

/// Collected error messages.
#[derive(Default)]
struct ValidationErrors(Vec<String>);

impl ValidationErrors {
    fn record<T, E: std::fmt::Display>(&mut self, result: Result<T, E>) -> Option<T> {
        result.map_err(|error| self.0.push(error.to_string())).ok()
    }
}

pub(super) fn run(file: Option<&Path>) -> Result<u8, Failure> {
    let settings = Settings::discover(file).map_err(|error| Failure::new(exit::USAGE, error))?;
    let file = settings.file.as_deref().unwrap_or(Path::new("environment"));
    for hint in &settings.hints {
        print_line(&format!("{}: hint: {hint}", file.display()));
    }
    let mut errors = ValidationErrors::default();
    let secrets = errors.record(SecretStore::load(&settings.secrets));
    let secrets = secrets.map(|secrets| secrets.with_grants(settings.plugins.granted_secrets()));
    errors.record(muster_server::node::grpc_tls(&settings));
    errors.record(muster_server::node::http_tls(&settings));
    errors.record(muster_server::node::rate_limits(&settings));
    if let Some(secrets) = &secrets {
        errors.record(member_key(&settings, secrets));
        errors.record(muster_server::node::bootstrap_password(&settings, secrets));
        if let Some(tokens) = errors.record(muster_server::node::nacos_tokens(&settings, secrets)).flatten() {
            let date = muster_base::clock::Clock::system().date();
            print_line(&format!("{}: warning: {}", file.display(), tokens.describe(date)));
        }
    }
    runtime()?.block_on(validate_plugins(file, &settings, secrets, &mut errors));
    if !errors.0.is_empty() {
        return Err(Failure::new(exit::USAGE, errors.0.join("\n")));
    }
    print_line(&format!("{}: valid", file.display()));
    Ok(exit::OK)
}

/// Validates the plugins, then the named checks, filters and member lookup if the plugins and secrets loaded.
async fn validate_plugins(
    file: &Path,
    settings: &Settings,
    secrets: Option<SecretStore>,
    errors: &mut ValidationErrors,
) {
    // Compile without a cache: this command must not write to the node's.
    let options = PluginHostOptions { cache_dir: None, ..plugins::host_options(settings) };
    let Some(host) = errors.record(PluginHost::new(options)) else { return };
    let Some(PluginSelection { components, skipped: skipped_files, .. }) =
        errors.record(PluginSelection::from_settings(settings))
    else {
        return;
    };
    for skipped in skipped_files {
        print_line(&format!("{}: warning: the node will skip this file: {}", file.display(), skipped.error));
    }
    let granted = LookupGrants::from_components(&components, &settings.lookup.kind);
    let loaded = errors.record(plugins::load(&host, components).await);
    let Some((secrets, _)) = secrets.zip(loaded) else { return };
    errors.record(muster_registry::named_checks::validate(settings, &host, &secrets).await);
    errors.record(PushFilters::load(&host, &secrets, &settings.filters, &settings.subscribers).await);
    errors.record(
        HookRunner { plugins: host.clone(), secrets: secrets.clone() }.validate(&settings.hooks).await,
    );
    errors.record(PluginSource::new(&host, &secrets, settings, granted, "127.0.0.1", 8848).await);
}
