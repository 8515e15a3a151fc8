//! Calls push-filter plugins, using the core crate's types.

use crate::bindings::since_v0_1_6::push_filter::exports::muster::plugin::filter as wit;
use crate::error::PluginError;
use crate::input::candidates::{FilterView, SubscriberReads};
use crate::input::requests::FilterCall;
use crate::input::sealed_secrets::{SealedSecrets, guest_settings};
use crate::policy::call_scope::CallScope;
use crate::policy::manifest::OnFault;
use crate::runtime::call::{self, CallFailure, CallReport, CallRequest, GuestError, GuestExport};
use crate::runtime::circuit_breaker::PluginCaller;
use crate::runtime::plugin::LoadedPlugin;
use crate::runtime::registry::{HostInner, PluginSlot};
use crate::runtime::validation;
use crate::sandbox::guest_state::GuestState;
use crate::sandbox::world::FilterWorld;
use crate::trace::TraceTape;
use futures_util::future::BoxFuture;
use muster_core::{
    ServiceKey,
    plugin::{Descriptor, Selection, SettingError, Settings},
};
use std::sync::Arc;
use wasmtime::{Store, component::Resource};

/// Handle to a loaded push filter. Follows the active version.
#[derive(Clone)]
pub struct PushFilter {
    host: Arc<HostInner>,
    slot: Arc<PluginSlot<FilterWorld>>,
}

impl PushFilter {
    pub(crate) fn new(host: Arc<HostInner>, slot: Arc<PluginSlot<FilterWorld>>) -> Self {
        Self { host, slot }
    }

    /// Returns the plugin's descriptor.
    pub fn descriptor(&self) -> Arc<Descriptor> {
        Arc::clone(&self.slot.current().descriptor)
    }

    /// Returns what to push when the filter fails.
    pub fn on_fault(&self) -> OnFault {
        self.slot.current().manifest.faults.on_fault
    }

    /// Returns whether a selection may be reused for a subscriber for which [`SubscriberReads::matches`]
    /// holds.
    pub fn memoise(&self) -> bool {
        self.slot.current().manifest.faults.memoise
    }

    /// Validates settings against the schema, then with the plugin. Secrets are masked.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the plugin could not be called or failed.
    pub fn validate<'a>(
        &'a self,
        settings: &'a Settings,
    ) -> BoxFuture<'a, Result<Vec<SettingError>, PluginError>> {
        Box::pin(async move { validation::validate(&self.host, self.slot.current(), settings).await })
    }

    /// Selects the instances that the subscriber receives. Indices are strictly ascending and in range.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the call failed; [`Self::on_fault`] says what to push then.
    pub fn select(
        &self,
        call: FilterCall,
    ) -> BoxFuture<'_, Result<(Selection, SubscriberReads), PluginError>> {
        Box::pin(async move {
            let plugin = self.slot.current();
            self.on_guest_threads(async move { select(&plugin, call).await }).await?
        })
    }

    /// Runs `task` on the guest threads, where it can batch calls to [`Self::select_inline`]. Switching
    /// threads costs more than most selections.
    ///
    /// # Errors
    /// Returns [`PluginError`] if a host function panicked or the host is shutting down.
    pub async fn on_guest_threads<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, PluginError> {
        let name = Arc::clone(&self.slot.current().name);
        self.host.run(&name, task).await
    }

    /// Like [`Self::select`], but on the current thread, which must be a guest thread.
    ///
    /// # Errors
    /// See [`Self::select`].
    pub fn select_inline(
        &self,
        call: FilterCall,
    ) -> BoxFuture<'_, Result<(Selection, SubscriberReads), PluginError>> {
        Box::pin(async move { select(&self.slot.current(), call).await })
    }
}

pub(crate) async fn select(
    plugin: &LoadedPlugin<FilterWorld>,
    call: FilterCall,
) -> Result<(Selection, SubscriberReads), PluginError> {
    result_of(plugin, invoke(plugin, call, None, false).await)
}

pub(crate) fn result_of(
    plugin: &LoadedPlugin<FilterWorld>,
    report: CallReport<Selection>,
) -> Result<(Selection, SubscriberReads), PluginError> {
    let plugin = || plugin.name.to_string();
    match (report.result, report.scope) {
        (Ok(selection), CallScope::Filter(view)) => Ok((selection, view.reads)),
        (Ok(_), _) => {
            Err(PluginError::InvalidOutput { plugin: plugin(), text: "the instance list is missing".into() })
        }
        (Err(CallFailure::Plugin(error)), _) => Err(error),
        // A filter has no I/O to wait for.
        (Err(CallFailure::IoTimedOut | CallFailure::EndpointTimedOut), _) => {
            Err(PluginError::Deadline { plugin: plugin(), after: report.took })
        }
    }
}

/// Runs a recorded or replayed selection.
pub(crate) async fn call_with_tape(
    plugin: &LoadedPlugin<FilterWorld>,
    call: FilterCall,
    tape: TraceTape,
    reuse: bool,
) -> CallReport<Selection> {
    invoke(plugin, call, Some(tape), reuse).await
}

async fn invoke(
    plugin: &LoadedPlugin<FilterWorld>,
    call: FilterCall,
    tape: Option<TraceTape>,
    reuse: bool,
) -> CallReport<Selection> {
    let export = SelectExport {
        service: &call.service,
        settings: &call.settings,
        descriptor: &plugin.descriptor,
        count: call.candidates.count(),
    };
    let view = FilterView {
        candidates: call.candidates,
        subscriber: call.subscriber,
        reads: SubscriberReads::default(),
    };
    let request = CallRequest {
        tenant: plugin.tenant(call.service.namespace()),
        caller: PluginCaller::for_service(
            call.service.namespace(),
            call.service.group(),
            call.service.name(),
        ),
        tape,
        reuse,
        ..CallRequest::new(CallScope::Filter(Box::new(view)), call.deadline)
    };
    call::call(plugin, request, &export).await
}

struct SelectExport<'a> {
    service: &'a ServiceKey,
    settings: &'a Settings,
    descriptor: &'a Descriptor,
    count: u32,
}

impl GuestExport<FilterWorld> for SelectExport<'_> {
    type Output = Selection;

    async fn call(
        &self,
        store: &mut Store<GuestState>,
        exports: &crate::bindings::since_v0_1_6::push_filter::PushFilter,
    ) -> wasmtime::Result<Result<Selection, GuestError>> {
        // A filter's manifest cannot have sealed secrets.
        let no_secrets = SealedSecrets::default();
        let settings = guest_settings(self.descriptor, &no_secrets, self.settings);
        let service = wit::Service {
            namespace: self.service.namespace(),
            group: self.service.group(),
            name: self.service.name(),
        };
        // The handles carry no data; see `imports::candidates`.
        let (subscriber, candidates) = (Resource::new_borrow(0), Resource::new_borrow(0));
        let result = exports
            .muster_plugin_filter()
            .call_select(store, service, subscriber, candidates, &settings)
            .await?;
        Ok(result.map_err(GuestError::from).and_then(|selection| validate_selection(selection, self.count)))
    }
}

fn validate_selection(selection: wit::Selection, count: u32) -> Result<Selection, GuestError> {
    let indices = match selection {
        wit::Selection::All => return Ok(Selection::All),
        wit::Selection::Only(indices) => indices,
    };
    if let Some(pair) = indices.windows(2).find(|pair| pair[0] >= pair[1]) {
        return Err(GuestError::Invalid(format!("index {} is followed by {}", pair[0], pair[1])));
    }
    match indices.last() {
        Some(last) if *last >= count => {
            Err(GuestError::Invalid(format!("index {last} in a list of {count}")))
        }
        _ => Ok(Selection::Only(indices)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(indices: &[u32], count: u32) -> Option<String> {
        match validate_selection(wit::Selection::Only(indices.to_vec()), count) {
            Ok(_) => None,
            Err(GuestError::Invalid(text)) => Some(text),
            Err(_) => Some("another error".into()),
        }
    }

    #[test]
    fn indices_must_ascend_and_be_in_range() {
        assert_eq!(error_of(&[], 0), None);
        assert_eq!(error_of(&[0, 2], 3), None);
        assert_eq!(error_of(&[0, 0], 3).unwrap(), "index 0 is followed by 0");
        assert_eq!(error_of(&[2, 1], 3).unwrap(), "index 2 is followed by 1");
        assert_eq!(error_of(&[3], 3).unwrap(), "index 3 in a list of 3");
        assert_eq!(error_of(&[u32::MAX], 0).unwrap(), "index 4294967295 in a list of 0");
    }
}
