//! `muster check-config`: validates the settings without opening a port or changing the node's files.

use super::{Failure, exit, print_line, runtime};
use crate::output::OutputArgs;
use muster_events::hooks::HookRunner;
use muster_lookup::{LookupGrants, PluginSource};
use muster_registry::filters::PushFilters;
use muster_rollout::PluginSelection;
use muster_rollout::plugins;
use muster_server::node::member_key;
use muster_settings::Settings;
use muster_settings::plugin_secrets::SecretStore;
use muster_wasm::{PluginHost, PluginHostOptions};
use serde_json::json;
use std::path::{self, Path, PathBuf};

/// Messages about the settings.
#[derive(Default)]
struct Findings {
    hints: Vec<String>,
    warnings: Vec<String>,
    errors: Vec<String>,
}

impl Findings {
    fn record<T, E: std::fmt::Display>(&mut self, result: Result<T, E>) -> Option<T> {
        result.map_err(|error| self.errors.push(error.to_string())).ok()
    }
}

pub(super) fn run(file: Option<&Path>, output: OutputArgs) -> Result<u8, Failure> {
    let mut findings = Findings::default();
    let settings = findings.record(Settings::discover(file));
    if let Some(settings) = &settings {
        validate(settings, &mut findings)?;
    }
    let Findings { hints, warnings, errors } = findings;
    let lines: Vec<_> = errors.iter().flat_map(|error| error.lines()).collect();
    if output
        .print(&json!({"valid": errors.is_empty(), "errors": lines, "warnings": warnings, "hints": hints}))?
    {
        return Ok(if errors.is_empty() { exit::OK } else { exit::USAGE });
    }
    let file = settings.as_ref().and_then(|settings| settings.file.as_deref());
    let file = file.unwrap_or(Path::new("environment")).display();
    hints.iter().for_each(|hint| print_line(&format!("{file}: hint: {hint}")));
    warnings.iter().for_each(|warning| print_line(&format!("{file}: warning: {warning}")));
    if !errors.is_empty() {
        return Err(Failure::usage(errors.join("\n")));
    }
    print_line(&format!("{file}: valid"));
    Ok(exit::OK)
}

fn validate(settings: &Settings, findings: &mut Findings) -> Result<(), Failure> {
    findings.hints.extend(settings.hints.iter().map(ToString::to_string));
    findings.record(settings.require_access_choice());
    let secrets = findings.record(SecretStore::load(&settings.secrets));
    let secrets = secrets.map(|secrets| secrets.with_grants(settings.plugins.granted_secrets()));
    let date = muster_base::clock::Clock::system().date();
    for tls in [muster_server::node::grpc_tls(settings), muster_server::node::http_tls(settings)] {
        let expired = findings.record(tls).flatten().and_then(|tls| tls.check_expiry(date).err());
        findings.warnings.extend(expired.map(|expired| expired.to_string()));
    }
    findings.record(muster_server::node::rate_limits(settings));
    if let Some(secrets) = &secrets {
        findings.record(member_key(settings, secrets));
        findings.record(muster_sites::validate(&settings.sites, secrets));
        findings.record(muster_server::node::keyring(settings, secrets));
        findings.record(muster_server::node::bootstrap_password(settings, secrets));
        findings.record(muster_server::node::identity_providers(settings, secrets));
        if let Some(tokens) = findings.record(muster_server::node::nacos_tokens(settings, secrets)).flatten()
        {
            findings.warnings.push(tokens.describe(date));
        }
    }
    runtime()?.block_on(validate_plugins(settings, secrets, findings));
    Ok(())
}

/// Returns the user's cache of compiled plugins, unless it is in the data directory. That is often the
/// home of the node's user, and `muster restore` needs it empty.
fn user_cache(settings: &Settings) -> Option<PathBuf> {
    let data_dir = path::absolute(&settings.node.data_dir).ok()?;
    muster_authoring::user_cache().filter(|cache| !cache.starts_with(data_dir))
}

/// Validates the plugins, then the named checks, filters and member lookup if the plugins and secrets loaded.
async fn validate_plugins(settings: &Settings, secrets: Option<SecretStore>, findings: &mut Findings) {
    let _progress = crate::Progress::start("Checking the plugins");
    let options = PluginHostOptions { cache_dir: user_cache(settings), ..plugins::host_options(settings) };
    let Some(host) = findings.record(PluginHost::new(options)) else { return };
    let Some(PluginSelection { components, skipped: skipped_files, lookup_file, .. }) =
        findings.record(PluginSelection::from_settings(settings))
    else {
        return;
    };
    for skipped in skipped_files {
        // The node starts without it, but pipelines rely on this command to catch a modified file.
        let list = if skipped.has_broken_signature() { &mut findings.errors } else { &mut findings.warnings };
        list.push(format!("the node will skip this file: {}", skipped.error));
    }
    let granted = LookupGrants::from_components(&components, &settings.lookup.kind);
    let loaded = findings.record(plugins::load_deferring_bundled(&host, components).await);
    let Some((secrets, _)) = secrets.zip(loaded) else { return };
    let warnings = findings.record(muster_registry::named_checks::inspect(settings, &host, &secrets).await);
    findings.warnings.extend(warnings.into_iter().flatten());
    findings.record(PushFilters::load(&host, &secrets, &settings.filters, &settings.subscribers).await);
    findings.record(
        HookRunner { plugins: host.clone(), secrets: secrets.clone() }.validate(&settings.hooks).await,
    );
    let warnings =
        findings.record(muster_server::node::prepare_validators(&host, &settings.validators).await);
    findings.warnings.extend(warnings.into_iter().flatten());
    let source = |granted| PluginSource::new(&host, &secrets, settings, granted, "127.0.0.1", 8848);
    match (source(granted).await, lookup_file) {
        (Err(error), Some(file)) => {
            findings
                .warnings
                .push(format!("the node will use the file in plugins.directory, because of: {error}"));
            if let Some(granted) = findings.record(muster_lookup::load_file(&host, file).await) {
                findings.record(source(granted).await);
            }
        }
        (source, _) => drop(findings.record(source)),
    }
}
