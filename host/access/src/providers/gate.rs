//! Limits the number and duration of calls to a provider, and remembers whether it works.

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
    /// `None` before the first call.
    status: Mutex<Option<ProviderStatus>>,
}

/// The permission to make one call.
pub(crate) struct ProviderTurn<'g> {
    gate: &'g ProviderGate,
    deadline: Instant,
    _permit: SemaphorePermit<'g>,
}

impl ProviderGate {
    pub(super) fn new(provider: Provider, timeout: Duration) -> Self {
        Self { provider, timeout, permits: Semaphore::new(MAX_CALLS), status: Mutex::default() }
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

    fn record(&self, error: Option<&String>) {
        let provider = self.provider.as_str();
        let before =
            self.status.lock().replace(ProviderStatus { name: provider.into(), error: error.cloned() });
        match (before.and_then(|status| status.error), error) {
            (None, Some(error)) => tracing::warn!(provider, error, "the identity provider is unavailable"),
            (Some(_), None) => tracing::info!(provider, "the identity provider is available again"),
            _ => {}
        }
    }
}

impl ProviderTurn<'_> {
    /// Runs `call` until the deadline, and records whether the provider works.
    pub(crate) async fn run<T>(
        self,
        call: impl Future<Output = Result<T, ProviderError>>,
    ) -> Result<T, ProviderError> {
        let late = |_| Err(ProviderError::Unavailable(format!("no answer within {:?}", self.gate.timeout)));
        let result = timeout_at(self.deadline, call).await.unwrap_or_else(late);
        self.gate.record(match &result {
            Err(ProviderError::Unavailable(cause)) => Some(cause),
            Ok(_) | Err(ProviderError::Refused(_)) => None,
        });
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::{pending, ready};

    #[tokio::test]
    async fn a_silent_provider_is_unavailable_until_it_answers() {
        let gate = ProviderGate::new(Provider::Ldap, Duration::from_millis(1));
        let error = || gate.status().map(|status| status.error);
        assert_eq!(error(), None);
        assert!(gate.call::<()>(pending()).await.is_err());
        assert_eq!(error(), Some(Some("no answer within 1ms".into())));
        assert!(gate.call::<()>(ready(Err(ProviderError::Refused("wrong password".into())))).await.is_err());
        assert_eq!(error(), Some(None));
    }
}
