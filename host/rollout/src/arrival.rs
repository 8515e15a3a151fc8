//! Lets a command wait for a plugin whose file has just been copied, to this member or another.

use crate::RolloutHandle;
use crate::selection::named_plugins;
use futures_util::future::join_all;
use muster_core::model::service::NO_CHECKER;
use muster_core::verdicts::plugin::PluginKind;
use muster_settings::Settings;
use muster_wasm::PluginHost;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// Time within which a member notices a complete file, and the others learn of it.
const NOTICE_TIME: Duration = Duration::from_secs(3);
/// Number of scans after which it has. A busy node takes longer for them.
const NOTICE_SCANS: u64 = 4;
/// Time for its transfer and compilation on a busy node. The caller's own timeout usually ends the wait.
const MAX_WAIT: Duration = Duration::from_secs(300);
/// Time for which a reload or a decision waits. A command gives up after 30 s.
const MAX_COMMAND_WAIT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

impl RolloutHandle {
    /// Returns a function that tells whether a file which has been copied by now has been noticed.
    fn notice(&self) -> impl Fn() -> bool + use<'_> {
        let directory = self.0.directory.load();
        let has_directory = !directory.path.as_os_str().is_empty();
        let scans = directory.scans + NOTICE_SCANS;
        let due = Instant::now() + NOTICE_TIME;
        move || !has_directory || (Instant::now() >= due && self.0.directory.load().scans >= scans)
    }

    /// Returns once a file that has just been copied would be the candidate. A decision that does not wait
    /// would apply to the version that the file replaces.
    pub(crate) async fn await_copied_files(&self) {
        let started = Instant::now();
        let is_noticed = self.notice();
        while !is_noticed() && started.elapsed() < MAX_COMMAND_WAIT {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns once the plugin is active and recorded, or nothing suggests any more that it is on its way.
    pub async fn await_plugin(&self, host: &PluginHost, kind: PluginKind, name: &str) {
        let started = Instant::now();
        let is_noticed = self.notice();
        let mut deadline = started;
        while started.elapsed() < MAX_WAIT {
            let views = self.views();
            if views.iter().any(|view| view.presence.is_arriving && view.kind == kind && view.name == name) {
                deadline = Instant::now() + NOTICE_TIME;
            } else if host.active(kind, name).is_some() || (is_noticed() && Instant::now() >= deadline) {
                return;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Awaits the plugins that `settings` name.
    pub async fn await_named_plugins(&self, host: &PluginHost, settings: &Settings) {
        let named = named_plugins(settings).map(|(_, identity)| identity);
        let named: Vec<_> = named.filter(|(_, name)| name != NO_CHECKER).collect();
        let all = join_all(named.iter().map(|(kind, name)| self.await_plugin(host, *kind, name)));
        // The reload then names the plugin that is missing.
        let _ = timeout(MAX_COMMAND_WAIT, all).await;
    }
}
