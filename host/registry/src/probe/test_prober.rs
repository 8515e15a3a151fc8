//! Single probes for operators who test a check.

use super::{ProbeContext, ProbeRunner};
use muster_core::Millis;
use muster_core::base::targets::TargetAllowList;
use muster_core::model::service::CheckerSettings;
use muster_core::naming::ProbeReport;
use muster_core::verdicts::plugin::Target;
use muster_settings::plugin_secrets::SecretStore;
use muster_wasm::PluginHost;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Maximum number of concurrent probes.
const MAX_PROBES: usize = 256;
/// Those of them that comparisons may take, so that a single test finds room meanwhile.
pub(crate) const MAX_QUEUED_PROBES: usize = 192;

/// Runs probes whose results change nothing. Cheap to clone.
#[derive(Clone)]
pub struct TestProber {
    context: ProbeContext,
    permits: Arc<Semaphore>,
    queued_permits: Arc<Semaphore>,
}

impl TestProber {
    /// Creates a prober with this node's plugins, secrets and target allow-list.
    pub fn new(plugins: PluginHost, secrets: SecretStore, targets: Arc<TargetAllowList>) -> Self {
        // Without trials, only the active versions run.
        let context = ProbeContext { plugins, secrets, targets, trials: Default::default() };
        let [permits, queued_permits] = [MAX_PROBES, MAX_QUEUED_PROBES].map(Semaphore::new).map(Arc::new);
        Self { context, permits, queued_permits }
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
        self.run_with(self.reserve()?.1, target, checker, timeout).await
    }

    /// Like [`Self::run`], but waits for room.
    pub(crate) async fn run_queued(
        &self,
        target: Arc<Target>,
        checker: Arc<CheckerSettings>,
        timeout: Millis,
    ) -> Option<ProbeReport> {
        let _share = self.queued_permits.acquire().await.ok()?;
        self.run_with(self.permits.clone().acquire_owned().await.ok()?, target, checker, timeout).await
    }

    async fn run_with(
        &self,
        permit: OwnedSemaphorePermit,
        target: Arc<Target>,
        checker: Arc<CheckerSettings>,
        timeout: Millis,
    ) -> Option<ProbeReport> {
        let report = ProbeRunner::new(self.context.clone()).probe(target, checker, timeout, Vec::new());
        let task = self.context.plugins.guest_runtime().spawn(async move {
            // The probe outlives a caller that goes away, so it holds the permit itself.
            let _permit = permit;
            report.await
        });
        task.await.ok()
    }
}
