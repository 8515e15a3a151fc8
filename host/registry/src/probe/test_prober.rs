//! Single probes for operators who test a check.

use super::{ProbeContext, ProbeRunner};
use muster_core::Millis;
use muster_core::naming::ProbeReport;
use muster_core::plugin::Target;
use muster_core::service::CheckerSettings;
use muster_core::targets::TargetAllowList;
use muster_settings::plugin_secrets::SecretStore;
use muster_wasm::PluginHost;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum number of concurrent probes.
const MAX_PROBES: usize = 256;

/// Runs probes whose results change nothing. Cheap to clone.
#[derive(Clone)]
pub struct TestProber {
    context: ProbeContext,
    permits: Arc<Semaphore>,
}

impl TestProber {
    /// Creates a prober with this node's plugins, secrets and target allow-list.
    pub fn new(plugins: PluginHost, secrets: SecretStore, targets: Arc<TargetAllowList>) -> Self {
        // Without trials, only the active versions run.
        let context = ProbeContext { plugins, secrets, targets, trials: Default::default() };
        Self { context, permits: Arc::new(Semaphore::new(MAX_PROBES)) }
    }

    /// Returns what a probe needs and the permit for one, or `None` if the concurrency limit is reached.
    pub(crate) fn reserve(&self) -> Option<(ProbeContext, OwnedSemaphorePermit)> {
        Some((self.context.clone(), self.permits.clone().try_acquire_owned().ok()?))
    }

    /// Runs one probe without a state, or returns `None` if the concurrency limit is reached.
    pub(crate) async fn run(
        &self,
        target: Arc<Target>,
        checker: Arc<CheckerSettings>,
        timeout: Millis,
    ) -> Option<ProbeReport> {
        let (context, permit) = self.reserve()?;
        let report = ProbeRunner::new(context).probe(target, checker, timeout, Vec::new());
        let task = self.context.plugins.guest_runtime().spawn(async move {
            // The probe outlives a caller that goes away, so it holds the permit itself.
            let _permit = permit;
            report.await
        });
        task.await.ok()
    }
}
