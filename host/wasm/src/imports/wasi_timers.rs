//! `wasi:clocks/monotonic-clock`, with timers that run on the call's clock.

use crate::call_clock;
use crate::sandbox::guest_state::GuestState;
use std::time::Duration;
use tokio::time::Instant;
use wasmtime::component::Resource;
use wasmtime_wasi::clocks::WasiClocksView as _;
use wasmtime_wasi::p2::bindings::clocks::monotonic_clock::Host;
use wasmtime_wasi::p2::{DynPollable, Pollable, subscribe};

struct GuestTimer(Instant);

#[wasmtime_wasi::async_trait]
impl Pollable for GuestTimer {
    async fn ready(&mut self) {
        call_clock::sleep_until(self.0).await;
    }
}

impl Host for GuestState {
    fn now(&mut self) -> wasmtime::Result<u64> {
        self.clocks().now()
    }

    fn resolution(&mut self) -> wasmtime::Result<u64> {
        self.clocks().resolution()
    }

    fn subscribe_instant(&mut self, when: u64) -> wasmtime::Result<Resource<DynPollable>> {
        let nanos = when.saturating_sub(self.now()?);
        self.subscribe_duration(nanos)
    }

    fn subscribe_duration(&mut self, nanos: u64) -> wasmtime::Result<Resource<DynPollable>> {
        match call_clock::now().checked_add(Duration::from_nanos(nanos)) {
            Some(deadline) if nanos > 0 => {
                let timer = self.table.push(GuestTimer(deadline))?;
                subscribe(&mut self.table, timer)
            }
            // It is ready at once, or never.
            _ => self.clocks().subscribe_duration(nanos),
        }
    }
}
