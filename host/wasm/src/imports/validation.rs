//! The `validation` interface: the occasion on which settings are validated.

use crate::bindings::since_v0_1_8::validation::Host;
use crate::policy::call_scope::CallScope;
use crate::sandbox::guest_state::GuestState;

impl Host for GuestState {
    fn is_new(&mut self, key: String) -> wasmtime::Result<bool> {
        Ok(matches!(&self.call.scope, CallScope::Validation(change, _) if change.is_new(&key)))
    }

    fn has_member_before(&mut self, release: String) -> wasmtime::Result<bool> {
        Ok(matches!(&self.call.scope, CallScope::Validation(change, _) if change.has_member_before(&release)))
    }
}
