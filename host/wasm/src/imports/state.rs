//! The `state` interface. The state is part of a call's input and result, so these calls are not recorded.

use crate::bindings::since_v0_1_8::state::Host;
use crate::input::requests::MAX_STATE_BYTES;
use crate::sandbox::guest_state::GuestState;

impl Host for GuestState {
    fn previous(&mut self) -> wasmtime::Result<Vec<u8>> {
        // What the guest sends and decides from here on may differ between targets.
        self.call.replay.stop_recording();
        self.call.replay.mark_uncacheable();
        self.call.notes.is_specific = true;
        Ok(self.check_input()?.state.clone())
    }

    fn save(&mut self, state: Vec<u8>) -> wasmtime::Result<()> {
        if state.len() > MAX_STATE_BYTES {
            let text = format!("state.save: a state of more than {MAX_STATE_BYTES} bytes");
            return Err(wasmtime::Error::msg(text));
        }
        // A cached verdict would save nothing.
        self.call.replay.mark_uncacheable();
        self.call.notes.is_specific = true;
        self.call.saved_state = Some(state);
        Ok(())
    }
}
