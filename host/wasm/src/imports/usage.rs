//! The `usage` interface. Like the CPU limit itself, it is not part of a trace.

use crate::bindings::since_v0_1_8::usage::Host;
use crate::sandbox::guest_state::GuestState;

impl Host for GuestState {
    fn cpu_ms(&mut self) -> wasmtime::Result<u32> {
        self.call.replay.stop_recording();
        self.call.replay.mark_uncacheable();
        Ok(self.call.used_ticks)
    }
}
