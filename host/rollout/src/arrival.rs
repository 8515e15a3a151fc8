//! Lets a command wait for a plugin whose file has just been copied, to this member or another.

use crate::RolloutHandle;
use crate::selection::named_plugins;
use futures_util::future::join_all;
use muster_core::plugin::PluginKind;
use muster_core::service::NO_CHECKER;
use muster_settings::Settings;
use muster_wasm::PluginHost;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time within which a member notices a complete file, and the others learn of it.
const NOTICE_TIME: Duration = Duration::from_secs(3);
/// Time for its transfer and compilation. A command gives up after 30 s.
const MAX_WAIT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl RolloutHandle {
    /// Returns once `host` has the plugin, or nothing suggests any more that it is on its way.
    pub async fn await_plugin(&self, host: &PluginHost, kind: PluginKind, name: &str) {
        let started = Instant::now();
        let has_directory = !self.0.directory.load().path.as_os_str().is_empty();
        let mut deadline = if has_directory { started + NOTICE_TIME } else { started };
        while host.active(kind, name).is_none() && started.elapsed() < MAX_WAIT {
            let views = self.views();
            if views.iter().any(|view| view.presence.is_arriving && view.kind == kind && view.name == name) {
                deadline = Instant::now() + NOTICE_TIME;
            }
            if Instant::now() >= deadline {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Awaits the plugins that `settings` name.
    pub async fn await_named_plugins(&self, host: &PluginHost, settings: &Settings) {
        let named = named_plugins(settings).map(|(_, identity)| identity);
        let named: Vec<_> = named.filter(|(_, name)| name != NO_CHECKER).collect();
        join_all(named.iter().map(|(kind, name)| self.await_plugin(host, *kind, name))).await;
    }
}
