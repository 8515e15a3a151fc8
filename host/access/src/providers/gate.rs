//! Limits the number and duration of calls to a provider, and remembers the result of its last probe.

use super::outcome::ProviderError;
use muster_api::access::ProviderStatus;
use muster_core::access::Provider;
use parking_lot::Mutex;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep, timeout_at};

/// Maximum number of concurrent calls to one provider.
const MAX_CALLS: usize = 8;

pub(crate) struct ProviderGate {
    provider: Provider,
    /// For a call, including its wait for a turn.
    timeout: Duration,
    permits: Semaphore,
    /// `None` before the first probe.
    status: Mutex<Option<ProviderStatus>>,
    /// The last cause that was logged since a probe succeeded. It is not logged again.
    logged: Mutex<Option<String>>,
}

/// The permission to make one call.
pub(crate) struct ProviderTurn<'g> {
    gate: &'g ProviderGate,
    deadline: Instant,
    _permit: SemaphorePermit<'g>,
}

impl ProviderGate {
    pub(super) fn new(provider: Provider, timeout: Duration) -> Self {
        Self {
            provider,
            timeout,
            permits: Semaphore::new(MAX_CALLS),
            status: Mutex::default(),
            logged: Mutex::default(),
        }
    }

    pub(super) fn status(&self) -> Option<ProviderStatus> {
        self.status.lock().clone()
    }

    /// Waits for a turn.
    pub(crate) async fn enter(&self) -> Result<ProviderTurn<'_>, ProviderError> {
        let deadline = sleep(self.timeout).deadline();
        match timeout_at(deadline, self.permits.acquire()).await {
            Ok(Ok(permit)) => Ok(ProviderTurn { gate: self, deadline, _permit: permit }),
            _ => Err(ProviderError::Unavailable("too many logins are waiting".into())),
        }
    }

    /// Runs `call` in its turn.
    pub(crate) async fn call<T>(
        &self,
        call: impl Future<Output = Result<T, ProviderError>>,
    ) -> Result<T, ProviderError> {
        self.enter().await?.run(call).await
    }

    /// Runs `probe`, which returns the ambiguous names of groups.
    /// Nothing else sets the status, because a login may fail for one person's sake.
    pub(super) async fn probe(
        &self,
        probe: impl Future<Output = Result<Vec<String>, ProviderError>>,
    ) -> Result<Vec<String>, ProviderError> {
        let provider = self.provider.as_str();
        let result = self.call(probe).await;
        let before = self.status.lock().replace(ProviderStatus {
            name: provider.into(),
            error: result.as_ref().err().map(ToString::to_string),
            ambiguous_groups: result.iter().flatten().filter_map(|name| self.provider.group(name)).collect(),
        });
        if result.is_ok() {
            *self.logged.lock() = None;
            if before.is_some_and(|status| status.error.is_some()) {
                tracing::info!(provider, "the identity provider is available again");
            }
        }
        result
    }
}

impl ProviderTurn<'_> {
    /// Runs `call` until the deadline.
    pub(crate) async fn run<T>(
        self,
        call: impl Future<Output = Result<T, ProviderError>>,
    ) -> Result<T, ProviderError> {
        let late = |_| Err(ProviderError::Unavailable(format!("no answer within {:?}", self.gate.timeout)));
        let result = timeout_at(self.deadline, call).await.unwrap_or_else(late);
        if let Err(ProviderError::Unavailable(error)) = &result
            && self.gate.logged.lock().replace(error.clone()).as_ref() != Some(error)
        {
            tracing::warn!(
                provider = self.gate.provider.as_str(),
                error,
                "a call to the identity provider failed"
            );
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};

    #[tokio::test]
    async fn only_a_probe_sets_the_status() {
        let gate = ProviderGate::new(Provider::Ldap, Duration::from_millis(1));
        let error = || gate.status().map(|status| status.error);
        assert!(gate.call::<()>(pending()).await.is_err());
        assert_eq!(error(), None);
        assert!(gate.probe(pending()).await.is_err() && gate.call(ready(Ok(()))).await.is_ok());
        assert_eq!(error(), Some(Some("no answer within 1ms".into())));
        assert!(gate.probe(ready(Ok(Vec::new()))).await.is_ok());
        assert_eq!(error(), Some(None));
    }
}
