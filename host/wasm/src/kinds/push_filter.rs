//! Calls push-filter plugins, using the core crate's types.

use crate::bindings::since_v0_1_4::push_filter::exports::muster::plugin::filter as wit;
use crate::error::PluginError;
use crate::input::candidates::{Asked, FilterView};
use crate::input::requests::FilterCall;
use crate::input::sealed_secrets::{Sealed, lower};
use crate::policy::call_scope::Reach;
use crate::policy::manifest::OnFault;
use crate::runtime::call::{self, Export, Failure, Report, Request, Trouble};
use crate::runtime::circuit_breaker::Party;
use crate::runtime::plugin::Plugin;
use crate::runtime::registry::{HostInner, Slot};
use crate::runtime::validation;
use crate::sandbox::guest_state::GuestState;
use crate::sandbox::world::FilterWorld;
use crate::trace::Tape;
use futures_util::future::BoxFuture;
use muster_core::{
    ServiceKey,
    plugin::{Descriptor, Selection, SettingProblem, Settings},
};
use std::sync::Arc;
use wasmtime::{Store, component::Resource};

/// Handle to a loaded push filter. Follows the active version.
#[derive(Clone)]
pub struct PushFilter {
    host: Arc<HostInner>,
    slot: Arc<Slot<FilterWorld>>,
}

impl PushFilter {
    pub(crate) fn new(host: Arc<HostInner>, slot: Arc<Slot<FilterWorld>>) -> Self {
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
    ) -> BoxFuture<'a, Result<Vec<SettingProblem>, PluginError>> {
        Box::pin(async move { validation::validate(&self.host, self.slot.current(), settings).await })
    }

    /// Selects the instances that the subscriber receives. Indices are strictly ascending and in range.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the call failed; [`Self::on_fault`] says what to push then.
    pub fn select(&self, call: FilterCall) -> BoxFuture<'_, Result<(Selection, Asked), PluginError>> {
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
    pub fn select_here(&self, call: FilterCall) -> BoxFuture<'_, Result<(Selection, Asked), PluginError>> {
        Box::pin(async move { select(&self.slot.current(), call).await })
    }
}

pub(crate) async fn select(
    plugin: &Plugin<FilterWorld>,
    call: FilterCall,
) -> Result<(Selection, Asked), PluginError> {
    let report = ask(plugin, call, None, false).await;
    let plugin = || plugin.name.to_string();
    match (report.result, report.reach) {
        (Ok(selection), Reach::Filter(view)) => Ok((selection, view.asked)),
        (Ok(_), _) => {
            Err(PluginError::WrongAnswer { plugin: plugin(), text: "the instance list is missing".into() })
        }
        (Err(Failure::Plugin(error)), _) => Err(error),
        // A filter has no I/O to wait for.
        (Err(Failure::OutsideTooSlow | Failure::EndpointTooSlow), _) => {
            Err(PluginError::Deadline { plugin: plugin(), after: report.took })
        }
    }
}

/// Runs a recorded or replayed selection.
pub(crate) async fn taped(
    plugin: &Plugin<FilterWorld>,
    call: FilterCall,
    tape: Tape,
    reuse: bool,
) -> Report<Selection> {
    ask(plugin, call, Some(tape), reuse).await
}

async fn ask(
    plugin: &Plugin<FilterWorld>,
    call: FilterCall,
    tape: Option<Tape>,
    reuse: bool,
) -> Report<Selection> {
    let export = Select {
        service: &call.service,
        settings: &call.settings,
        descriptor: &plugin.descriptor,
        count: call.candidates.count(),
    };
    let view =
        FilterView { candidates: call.candidates, subscriber: call.subscriber, asked: Asked::default() };
    let request = Request {
        realm: plugin.realm(call.service.namespace()),
        party: Party::of(call.service.namespace(), call.service.group(), call.service.name()),
        tape,
        reuse,
        ..Request::new(Reach::Filter(Box::new(view)), call.deadline)
    };
    call::call(plugin, request, &export).await
}

struct Select<'a> {
    service: &'a ServiceKey,
    settings: &'a Settings,
    descriptor: &'a Descriptor,
    count: u32,
}

impl Export<FilterWorld> for Select<'_> {
    type Answer = Selection;

    async fn call(
        &self,
        store: &mut Store<GuestState>,
        exports: &crate::bindings::since_v0_1_4::push_filter::PushFilter,
    ) -> wasmtime::Result<Result<Selection, Trouble>> {
        // A filter's manifest cannot have sealed secrets.
        let nothing = Sealed::default();
        let settings = lower(self.descriptor, &nothing, self.settings);
        let service = wit::Service {
            namespace: self.service.namespace(),
            group: self.service.group(),
            name: self.service.name(),
        };
        // The handles carry no data; see `imports::candidates`.
        let (who, among) = (Resource::new_borrow(0), Resource::new_borrow(0));
        let answer =
            exports.muster_plugin_filter().call_select(store, service, who, among, &settings).await?;
        Ok(answer.map_err(Trouble::from).and_then(|said| checked(said, self.count)))
    }
}

fn checked(said: wit::Selection, count: u32) -> Result<Selection, Trouble> {
    let indices = match said {
        wit::Selection::All => return Ok(Selection::All),
        wit::Selection::Only(indices) => indices,
    };
    if let Some(pair) = indices.windows(2).find(|pair| pair[0] >= pair[1]) {
        return Err(Trouble::Wrong(format!("index {} is followed by {}", pair[0], pair[1])));
    }
    match indices.last() {
        Some(last) if *last >= count => Err(Trouble::Wrong(format!("index {last} in a list of {count}"))),
        _ => Ok(Selection::Only(indices)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ends(indices: &[u32], count: u32) -> Option<String> {
        match checked(wit::Selection::Only(indices.to_vec()), count) {
            Ok(_) => None,
            Err(Trouble::Wrong(text)) => Some(text),
            Err(_) => Some("another error".into()),
        }
    }

    #[test]
    fn indices_must_ascend_and_be_in_range() {
        assert_eq!(ends(&[], 0), None);
        assert_eq!(ends(&[0, 2], 3), None);
        assert_eq!(ends(&[0, 0], 3).unwrap(), "index 0 is followed by 0");
        assert_eq!(ends(&[2, 1], 3).unwrap(), "index 2 is followed by 1");
        assert_eq!(ends(&[3], 3).unwrap(), "index 3 in a list of 3");
        assert_eq!(ends(&[u32::MAX], 0).unwrap(), "index 4294967295 in a list of 0");
    }
}
