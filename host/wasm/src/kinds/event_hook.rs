//! Calls event-hook plugins.

use crate::bindings::since_v0_1_8::event_hook::exports::muster::plugin::hook as wit;
use crate::error::PluginError;
use crate::input::redaction::SecretRedactor;
use crate::input::requests::HookCall;
use crate::policy::call_scope::{CallScope, endpoints};
use crate::runtime::call::{
    self, CallFailure, CallReport, CallRequest, GuestError, GuestExport, GuestResult,
};
use crate::runtime::plugin::LoadedPlugin;
use crate::sandbox::guest_state::GuestState;
use crate::sandbox::world::{Exports, WrongWorld};
use crate::sanitize;
use crate::trace::TraceTape;
use std::sync::Arc;
use std::time::Duration;
use wasmtime::Store;

/// Maximum length of a reason, in bytes.
const MAX_REASON_LEN: usize = 256;
/// Maximum delay that a hook may ask for.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(3600);

/// The outcome for a batch of events. Reasons are one line, with secrets redacted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// The receiver has accepted the events.
    Delivered,
    /// A temporary failure.
    Retry {
        /// Description of the failure.
        reason: String,
        /// The delay that the receiver asked for.
        after: Option<Duration>,
    },
    /// A permanent failure.
    Rejected {
        /// Description of the failure.
        reason: String,
    },
}

pub(crate) async fn deliver(plugin: &LoadedPlugin, call: &HookCall) -> Result<Delivery, PluginError> {
    let report = invoke(plugin, call, None, false).await;
    let secrets = || plugin.descriptor.secrets().filter_map(|key| call.settings.get(key).cloned());
    let explain = |reason: &str| {
        let reason = sanitize::one_line(&SecretRedactor::new(secrets()).redact_text(reason), MAX_REASON_LEN);
        report.denial_hint.as_ref().map_or_else(|| reason.clone(), |hint| format!("{reason}; {hint}"))
    };
    match report.result {
        Ok(Delivery::Delivered) => Ok(Delivery::Delivered),
        Ok(Delivery::Retry { reason, after }) => Ok(Delivery::Retry { reason: explain(&reason), after }),
        Ok(Delivery::Rejected { reason }) => Ok(Delivery::Rejected { reason: explain(&reason) }),
        Err(CallFailure::IoTimedOut | CallFailure::EndpointTimedOut) => {
            let reason = format!("no response within {} ms", report.took.as_millis());
            Ok(Delivery::Retry { reason, after: None })
        }
        Err(CallFailure::Plugin(error)) => Err(error),
    }
}

/// Runs a delivery, recorded or replayed if there is a tape. Reasons are returned as the guest wrote them.
pub(crate) async fn invoke(
    plugin: &LoadedPlugin,
    call: &HookCall,
    tape: Option<TraceTape>,
    reuse: bool,
) -> CallReport<Delivery> {
    let keys = &plugin.manifest.grants.fetch;
    // Exclude defaults, so that a plugin cannot grant itself an endpoint.
    let scope = CallScope::Hook(endpoints(keys, keys, &call.settings), call.proxy.clone().map(Box::new));
    let request = CallRequest {
        settings: Some(Arc::clone(&call.settings)),
        secrets: plugin.sealed.for_call(&call.settings),
        tape,
        reuse,
        ..CallRequest::new(scope, call.deadline)
    };
    call::call(plugin, request, call).await
}

impl GuestExport for HookCall {
    type Output = Delivery;

    async fn call(
        &self,
        plugin: &LoadedPlugin,
        store: &mut Store<GuestState>,
        exports: &Exports,
    ) -> GuestResult<Self::Output> {
        let Exports::Hook(exports) = exports else { return Err(WrongWorld.into()) };
        let HookCall { events, settings, .. } = self;
        let settings = plugin.guest_settings(settings);
        let mut fields: Vec<Vec<(&str, &str)>> = Vec::new();
        for event in events.iter() {
            fields.push(event.fields.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect());
        }
        let mut batch = Vec::new();
        for (event, fields) in events.iter().zip(&fields) {
            let time_ms = event.time_ms as f64;
            batch.push(wit::Event {
                id: &event.id,
                kind: &event.kind,
                time_ms,
                summary: &event.summary,
                fields,
            });
        }
        let result = exports.muster_plugin_hook().call_deliver(store, &batch, &settings).await?;
        Ok(result.map(Delivery::from).map_err(GuestError::from))
    }
}

impl From<wit::Delivery> for Delivery {
    fn from(delivery: wit::Delivery) -> Self {
        match delivery {
            wit::Delivery::Delivered => Self::Delivered,
            wit::Delivery::Retry(wit::Retry { reason, after_ms }) => {
                let after = after_ms.map(|ms| Duration::from_millis(ms.into()).min(MAX_RETRY_DELAY));
                Self::Retry { reason, after }
            }
            wit::Delivery::Rejected(reason) => Self::Rejected { reason },
        }
    }
}
