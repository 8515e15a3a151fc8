//! The `candidates` interface: a service's instances and the subscriber.
//!
//! A filter call has exactly one list and one subscriber, so the handles carry no data: every function reads
//! from the current call.

use crate::bindings::since_v0_1_8::candidates::{
    Column as WitColumn, Host, HostSubscriber, HostView, Instance,
};
use crate::input::candidates::{Candidate, CandidateColumn, FilterView, Subscriber, View};
use crate::policy::call_scope::CallScope;
use crate::sandbox::guest_state::GuestState;
use crate::trace::HostCallSource;
use crate::trace::json::{Never, TraceValue};
use serde_json::{Value, json};
use tokio::time::Instant;
use wasmtime::component::Resource;

impl GuestState {
    fn filter_view(&mut self) -> wasmtime::Result<&mut FilterView> {
        match &mut self.call.scope {
            CallScope::Filter(view) => Ok(view),
            _ => Err(wasmtime::format_err!("there is no list outside of `select`")),
        }
    }

    /// Reads from the list, or from the trace during a replay.
    fn read_view<T: TraceValue + Clone>(
        &mut self,
        call: &'static str,
        input: impl FnOnce() -> Value,
        value: impl FnOnce(&mut FilterView) -> wasmtime::Result<T>,
    ) -> wasmtime::Result<T> {
        let started = Instant::now();
        match self.call.begin_host_call::<Result<T, Never>>(call, |_| input())? {
            HostCallSource::Replayed(Ok(value)) => Ok(value),
            HostCallSource::Live(pending) => {
                let value = value(self.filter_view()?)?;
                self.call.end_host_call(&pending, started, || Ok::<_, Never>(value.clone()));
                Ok(value)
            }
        }
    }
}

impl Host for GuestState {}

fn column(column: &CandidateColumn) -> WitColumn {
    WitColumn { values: column.values.clone(), codes: column.codes.clone() }
}

impl HostView for GuestState {
    fn count(&mut self, _: Resource<View>) -> wasmtime::Result<u32> {
        self.read_view("candidates.count", || Value::Null, |view| Ok(view.candidates.count()))
    }

    fn clusters(&mut self, _: Resource<View>) -> wasmtime::Result<WitColumn> {
        self.read_view("candidates.clusters", || Value::Null, |view| Ok(column(&view.candidates.clusters())))
    }

    fn addresses(&mut self, _: Resource<View>) -> wasmtime::Result<Vec<String>> {
        self.read_view(
            "candidates.addresses",
            || Value::Null,
            |view| Ok(view.candidates.addresses().to_vec()),
        )
    }

    fn ports(&mut self, _: Resource<View>) -> wasmtime::Result<Vec<u16>> {
        self.read_view("candidates.ports", || Value::Null, |view| Ok(view.candidates.ports().to_vec()))
    }

    fn weights(&mut self, _: Resource<View>) -> wasmtime::Result<Vec<f64>> {
        self.read_view("candidates.weights", || Value::Null, |view| Ok(view.candidates.weights().to_vec()))
    }

    fn states(&mut self, _: Resource<View>) -> wasmtime::Result<Vec<u8>> {
        self.read_view("candidates.states", || Value::Null, |view| Ok(view.candidates.states().to_vec()))
    }

    fn metadata(&mut self, _: Resource<View>, key: String) -> wasmtime::Result<WitColumn> {
        let input = || json!({"key": key});
        self.read_view("candidates.metadata", input, |view| Ok(column(&view.candidates.metadata(&key))))
    }

    fn instance(&mut self, _: Resource<View>, index: u32) -> wasmtime::Result<Option<Instance>> {
        self.read_view(
            "candidates.instance",
            || json!({"index": index}),
            |view| Ok(view.candidates.instance(index).map(instance)),
        )
    }

    fn drop(&mut self, _: Resource<View>) -> wasmtime::Result<()> {
        Ok(())
    }
}

fn instance(candidate: Candidate) -> Instance {
    Instance {
        id: candidate.id,
        address: candidate.address,
        port: candidate.port,
        cluster: candidate.cluster,
        weight: candidate.weight,
        state: candidate.state,
        metadata: candidate.metadata,
    }
}

impl HostSubscriber for GuestState {
    fn address(&mut self, _: Resource<Subscriber>) -> wasmtime::Result<String> {
        let read =
            |view: &mut FilterView| Ok(view.reads.address.insert(view.subscriber.address.clone()).clone());
        self.read_view("subscriber.address", || Value::Null, read)
    }

    fn app(&mut self, _: Resource<Subscriber>) -> wasmtime::Result<String> {
        let read = |view: &mut FilterView| Ok(view.reads.app.insert(view.subscriber.app.clone()).clone());
        self.read_view("subscriber.app", || Value::Null, read)
    }

    fn agent(&mut self, _: Resource<Subscriber>) -> wasmtime::Result<String> {
        let read = |view: &mut FilterView| Ok(view.reads.agent.insert(view.subscriber.agent.clone()).clone());
        self.read_view("subscriber.agent", || Value::Null, read)
    }

    fn label(&mut self, _: Resource<Subscriber>, key: String) -> wasmtime::Result<Option<String>> {
        let input = json!({"key": key});
        self.read_view(
            "subscriber.label",
            || input,
            |view| {
                let value = view.subscriber.labels.get(&key).cloned();
                view.reads.record_label(key, value.clone())?;
                Ok(value)
            },
        )
    }

    fn drop(&mut self, _: Resource<Subscriber>) -> wasmtime::Result<()> {
        Ok(())
    }
}
