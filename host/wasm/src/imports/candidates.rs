//! The `candidates` interface: a service's instances and the subscriber.
//!
//! A filter call has exactly one list and one subscriber, so the handles carry no data: every function reads
//! from the current call.

use crate::bindings::since_v0_1_4::candidates::{
    Column as WitColumn, Host, HostSubscriber, HostView, Instance,
};
use crate::input::candidates::{Candidate, Column, FilterView, Subscriber, View};
use crate::policy::call_scope::Reach;
use crate::sandbox::guest_state::GuestState;
use crate::trace::Turn;
use crate::trace::json::{Never, Word};
use serde_json::{Value, json};
use tokio::time::Instant;
use wasmtime::component::Resource;

impl GuestState {
    fn filter(&mut self) -> wasmtime::Result<&mut FilterView> {
        match &mut self.call.reach {
            Reach::Filter(view) => Ok(view),
            _ => Err(wasmtime::format_err!("there is no list outside of `select`")),
        }
    }

    /// Reads from the list, or from the trace during a replay.
    fn ask<T: Word + Clone>(
        &mut self,
        call: &'static str,
        input: impl FnOnce() -> Value,
        answer: impl FnOnce(&mut FilterView) -> wasmtime::Result<T>,
    ) -> wasmtime::Result<T> {
        let began = Instant::now();
        match self.call.turn::<Result<T, Never>>(call, |_| input())? {
            Turn::Played(Ok(answer)) => Ok(answer),
            Turn::Played(Err(never)) => match never {},
            Turn::Live(pending) => {
                let answer = answer(self.filter()?)?;
                self.call.done(&pending, began, || Ok::<_, Never>(answer.clone()));
                Ok(answer)
            }
        }
    }
}

impl Host for GuestState {}

fn column(column: &Column) -> WitColumn {
    WitColumn { values: column.values.clone(), codes: column.codes.clone() }
}

impl HostView for GuestState {
    fn count(&mut self, _: Resource<View>) -> wasmtime::Result<u32> {
        self.ask("candidates.count", || Value::Null, |view| Ok(view.candidates.count()))
    }

    fn clusters(&mut self, _: Resource<View>) -> wasmtime::Result<WitColumn> {
        self.ask("candidates.clusters", || Value::Null, |view| Ok(column(&view.candidates.clusters())))
    }

    fn addresses(&mut self, _: Resource<View>) -> wasmtime::Result<Vec<String>> {
        self.ask("candidates.addresses", || Value::Null, |view| Ok(view.candidates.addresses().to_vec()))
    }

    fn ports(&mut self, _: Resource<View>) -> wasmtime::Result<Vec<u16>> {
        self.ask("candidates.ports", || Value::Null, |view| Ok(view.candidates.ports().to_vec()))
    }

    fn weights(&mut self, _: Resource<View>) -> wasmtime::Result<Vec<f64>> {
        self.ask("candidates.weights", || Value::Null, |view| Ok(view.candidates.weights().to_vec()))
    }

    fn states(&mut self, _: Resource<View>) -> wasmtime::Result<Vec<u8>> {
        self.ask("candidates.states", || Value::Null, |view| Ok(States(view.candidates.states().to_vec())))
            .map(|states| states.0)
    }

    fn metadata(&mut self, _: Resource<View>, key: String) -> wasmtime::Result<WitColumn> {
        let input = || json!({"key": key});
        self.ask("candidates.metadata", input, |view| Ok(column(&view.candidates.metadata(&key))))
    }

    fn instance(&mut self, _: Resource<View>, index: u32) -> wasmtime::Result<Option<Instance>> {
        self.ask(
            "candidates.instance",
            || json!({"index": index}),
            |view| Ok(view.candidates.instance(index).map(instance)),
        )
    }

    fn drop(&mut self, _: Resource<View>) -> wasmtime::Result<()> {
        Ok(())
    }
}

fn instance(found: Candidate) -> Instance {
    Instance {
        id: found.id,
        address: found.address,
        port: found.port,
        cluster: found.cluster,
        weight: found.weight,
        state: found.state,
        metadata: found.metadata,
    }
}

/// Encoded in traces as a list of numbers rather than as bytes.
#[derive(Clone)]
struct States(Vec<u8>);

impl Word for States {
    fn write(&self) -> Value {
        self.0.iter().copied().collect()
    }

    fn read(value: &Value) -> Option<Self> {
        serde_json::from_value(value.clone()).ok().map(Self)
    }
}

impl HostSubscriber for GuestState {
    fn address(&mut self, _: Resource<Subscriber>) -> wasmtime::Result<String> {
        self.ask(
            "subscriber.address",
            || Value::Null,
            |view| {
                view.asked.address = Some(view.subscriber.address.clone());
                Ok(view.subscriber.address.clone())
            },
        )
    }

    fn app(&mut self, _: Resource<Subscriber>) -> wasmtime::Result<String> {
        self.ask(
            "subscriber.app",
            || Value::Null,
            |view| {
                view.asked.app = Some(view.subscriber.app.clone());
                Ok(view.subscriber.app.clone())
            },
        )
    }

    fn agent(&mut self, _: Resource<Subscriber>) -> wasmtime::Result<String> {
        self.ask(
            "subscriber.agent",
            || Value::Null,
            |view| {
                view.asked.agent = Some(view.subscriber.agent.clone());
                Ok(view.subscriber.agent.clone())
            },
        )
    }

    fn label(&mut self, _: Resource<Subscriber>, key: String) -> wasmtime::Result<Option<String>> {
        let input = json!({"key": key});
        self.ask(
            "subscriber.label",
            || input,
            |view| {
                let answer = view.subscriber.labels.get(&key).cloned();
                view.asked.note_label(key, answer.clone())?;
                Ok(answer)
            },
        )
    }

    fn drop(&mut self, _: Resource<Subscriber>) -> wasmtime::Result<()> {
        Ok(())
    }
}
