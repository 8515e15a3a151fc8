//! Calls an event hook against a simulated receiver. Nothing is sent.

use super::event_hook::{self, Delivery};
use crate::error::PluginError;
use crate::input::redaction::SecretRedactor;
use crate::input::requests::HookCall;
use crate::runtime::call::CallFailure;
use crate::runtime::plugin::LoadedPlugin;
use crate::trace::{TraceTape, redact};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// A body in which the common chat services report success.
const SUCCESS_BODY: &str = r#"{"code":0,"errcode":0,"ok":true}"#;

/// The response of a simulated receiver to every request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SimulatedReceiver {
    /// It responds with this HTTP status.
    Responds(u16),
    /// It refuses connections.
    Down,
}

impl SimulatedReceiver {
    /// Returns the result of `fetch.send`.
    pub(crate) fn response(self) -> Value {
        let Self::Responds(status) = self else { return json!({"error": "refused"}) };
        let body = if status == 200 { SUCCESS_BODY } else { "" };
        json!({"ok": {"status": status, "headers": [], "body": body, "cut": false}})
    }
}

/// The behaviour of a hook towards a simulated receiver.
/// Clocks stand still and random bytes are zero, so it is repeatable in a new instance.
#[derive(Clone, Debug, PartialEq)]
pub struct SimulatedDelivery {
    /// The hook's result, without its reason.
    pub delivery: Delivery,
    /// Its requests, as the inputs of `fetch.send` in a trace. Secrets are redacted.
    pub requests: Vec<Value>,
}

pub(crate) async fn deliver(
    plugin: &LoadedPlugin,
    call: &HookCall,
    receiver: SimulatedReceiver,
    reuse: bool,
) -> Result<SimulatedDelivery, PluginError> {
    let tape = TraceTape::simulate(receiver.response());
    let report = event_hook::invoke(plugin, call, Some(tape.clone()), reuse).await;
    let secrets =
        SecretRedactor::new(plugin.descriptor.secrets().filter_map(|key| call.settings.get(key).cloned()));
    let reason = String::new();
    let delivery = match report.result {
        Ok(Delivery::Delivered) => Delivery::Delivered,
        Ok(Delivery::Retry { after, .. }) => Delivery::Retry { reason, after },
        Ok(Delivery::Rejected { .. }) => Delivery::Rejected { reason },
        Err(CallFailure::IoTimedOut | CallFailure::EndpointTimedOut) => {
            Delivery::Retry { reason, after: None }
        }
        Err(CallFailure::Plugin(error)) => return Err(error),
    };
    let requests = tape.finish(false).0.into_iter().map(|step| redact(&secrets, step.input)).collect();
    Ok(SimulatedDelivery { delivery, requests })
}
