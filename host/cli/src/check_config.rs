//! `muster check-config`: validates the settings without opening a port or writing a file.

use super::{Failure, exit, print_line, runtime};
use muster_registry::filters::Filters;
use muster_registry::lookup::{Granted, PluginSource};
use muster_registry::plugins;
use muster_registry::rollout::Selection;
use muster_registry::secrets::Secrets;
use muster_server::node::member_key;
use muster_settings::Settings;
use muster_wasm::{HostOptions, PluginHost};
use std::path::Path;

/// Collected error messages.
#[derive(Default)]
struct Mistakes(Vec<String>);

impl Mistakes {
    fn note<T, E: std::fmt::Display>(&mut self, judged: Result<T, E>) -> Option<T> {
        judged.map_err(|error| self.0.push(error.to_string())).ok()
    }
}

pub(super) fn run(file: &Path) -> Result<u8, Failure> {
    let settings = Settings::load(file).map_err(|error| Failure::new(exit::USAGE, error))?;
    for hint in &settings.hints {
        print_line(&format!("{}: hint: {hint}", file.display()));
    }
    let mut mistakes = Mistakes::default();
    let secrets = mistakes.note(Secrets::load(&settings.secrets));
    mistakes.note(muster_server::node::grpc_tls(&settings));
    mistakes.note(muster_server::node::http_tls(&settings));
    mistakes.note(muster_server::node::paces(&settings));
    if let Some(secrets) = &secrets {
        mistakes.note(member_key(&settings, secrets));
        mistakes.note(muster_server::node::first_password(&settings, secrets));
    }
    runtime()?.block_on(judge_plugins(file, &settings, secrets, &mut mistakes));
    if !mistakes.0.is_empty() {
        return Err(Failure::new(exit::USAGE, mistakes.0.join("\n")));
    }
    print_line(&format!("{}: valid", file.display()));
    Ok(exit::OK)
}

/// Validates the plugins, then the filters and member lookup if the plugins and secrets loaded.
async fn judge_plugins(file: &Path, settings: &Settings, secrets: Option<Secrets>, mistakes: &mut Mistakes) {
    // Compile without a cache: this command must not write to the node's.
    let options = HostOptions { cache_dir: None, ..plugins::host_options(settings) };
    let Some(host) = mistakes.note(PluginHost::new(options)) else { return };
    let Some(Selection { components, passed_over, .. }) = mistakes.note(Selection::of(settings)) else {
        return;
    };
    for unused in passed_over {
        print_line(&format!(
            "{}: warning: the node will skip this file: {}",
            file.display(),
            unused.error
        ));
    }
    let granted = Granted::of(&components, &settings.lookup.kind);
    let loaded = mistakes.note(plugins::load(&host, components).await);
    let Some((secrets, _)) = secrets.zip(loaded) else { return };
    mistakes.note(Filters::load(&host, &secrets, &settings.filters, &settings.subscribers).await);
    mistakes.note(PluginSource::new(&host, &secrets, settings, granted, "127.0.0.1", 8848).await);
}
