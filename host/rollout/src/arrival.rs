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
    fn notice_time(&self) -> Duration {
        if self.0.directory.load().path.as_os_str().is_empty() { Duration::ZERO } else { NOTICE_TIME }
    }

    /// Returns once a file that has just been copied would be the candidate. A decision that does not wait
    /// would apply to the version that the file replaces.
    pub(crate) async fn await_copied_files(&self) {
        sleep(self.notice_time()).await;
    }

    /// Returns once `host` has the plugin, or nothing suggests any more that it is on its way.
    pub async fn await_plugin(&self, host: &PluginHost, kind: PluginKind, name: &str) {
        let started = Instant::now();
        let mut deadline = started + self.notice_time();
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
