//! Calls push-filter plugins, using the core crate's types.

use crate::bindings::since_v0_1_8::push_filter::exports::muster::plugin::filter as wit;
use crate::error::PluginError;
use crate::input::candidates::{FilterView, SubscriberReads};
use crate::input::requests::FilterCall;
use crate::policy::call_scope::CallScope;
use crate::policy::manifest::OnFault;
use crate::runtime::call::{self, CallReport, CallRequest, GuestError, GuestExport, GuestResult};
use crate::runtime::plugin::LoadedPlugin;
use crate::runtime::registry::{HostInner, PluginSlot};
use crate::runtime::validation;
use crate::sandbox::guest_state::GuestState;
use crate::sandbox::world::{Exports, WrongWorld};
use crate::trace::TraceTape;
use futures_util::future::BoxFuture;
use muster_core::{
    ServiceKey,
    verdicts::plugin::{Descriptor, Selection, SettingError, Settings},
};
use std::sync::Arc;
use wasmtime::{Store, component::Resource};

/// Handle to a loaded push filter. Follows the active version.
#[derive(Clone)]
pub struct PushFilter {
    pub(crate) host: Arc<HostInner>,
    pub(crate) slot: PluginSlot,
}

impl PushFilter {
    /// Returns the plugin's descriptor.
    pub fn descriptor(&self) -> Arc<Descriptor> {
        Arc::clone(&self.slot.load_full().descriptor)
    }

    /// Returns what to push when the filter fails.
    pub fn on_fault(&self) -> OnFault {
        self.slot.load_full().manifest.faults.on_fault
    }

    /// Returns whether a selection may be reused for a subscriber for which [`SubscriberReads::matches`]
    /// holds.
    pub fn memoise(&self) -> bool {
        self.slot.load_full().manifest.faults.memoise
    }

    /// Validates settings against the schema, then with the plugin. Secrets are masked.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the plugin could not be called or failed.
    pub fn validate<'a>(
        &'a self,
        settings: &'a Settings,
    ) -> BoxFuture<'a, Result<Vec<SettingError>, PluginError>> {
        Box::pin(validation::validate(&self.host, self.slot.load_full(), settings))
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
            let plugin = self.slot.load_full();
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
        let name = Arc::clone(&self.slot.load_full().name);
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
        Box::pin(async move { select(&self.slot.load_full(), call).await })
    }
}

pub(crate) async fn select(
    plugin: &LoadedPlugin,
    call: FilterCall,
) -> Result<(Selection, SubscriberReads), PluginError> {
    result_of(plugin, invoke(plugin, call, None, false).await)
}

pub(crate) fn result_of(
    plugin: &LoadedPlugin,
    report: CallReport<Selection>,
) -> Result<(Selection, SubscriberReads), PluginError> {
    let selection = report.result.map_err(|failure| failure.without_io(&plugin.name, report.took))?;
    let CallScope::Filter(view) = report.scope else {
        let text = "the instance list is missing".into();
        return Err(PluginError::InvalidOutput { plugin: plugin.name.to_string(), text });
    };
    Ok((selection, view.reads))
}

/// Runs a selection, recorded or replayed if there is a tape.
pub(crate) async fn invoke(
    plugin: &LoadedPlugin,
    call: FilterCall,
    tape: Option<TraceTape>,
    reuse: bool,
) -> CallReport<Selection> {
    let export =
        SelectExport { service: &call.service, settings: &call.settings, count: call.candidates.count() };
    let caller = plugin.filter_caller(&call.service, &call.subscriber);
    let view = FilterView {
        candidates: call.candidates,
        subscriber: call.subscriber,
        reads: SubscriberReads::default(),
    };
    let request = CallRequest {
        tenant: plugin.tenant(call.service.namespace()),
        caller,
        tape,
        reuse,
        ..CallRequest::new(CallScope::Filter(Box::new(view)), call.deadline)
    };
    call::call(plugin, request, &export).await
}

struct SelectExport<'a> {
    service: &'a ServiceKey,
    settings: &'a Settings,
    count: u32,
}

impl GuestExport for SelectExport<'_> {
    type Output = Selection;

    async fn call(
        &self,
        plugin: &LoadedPlugin,
        store: &mut Store<GuestState>,
        exports: &Exports,
    ) -> GuestResult<Self::Output> {
        let Exports::Filter(exports) = exports else { return Err(WrongWorld.into()) };
        let settings = plugin.guest_settings(self.settings);
        let service = wit::Service {
            namespace: self.service.namespace(),
            group: self.service.group(),
            name: self.service.name(),
        };
        // The handles carry no data; see `imports::candidates`.
        let subscriber = Resource::new_borrow(0);
        let candidates = Resource::new_borrow(0);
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
