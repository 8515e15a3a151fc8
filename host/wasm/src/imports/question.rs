//! The `question` interface: on-demand access to a check's input. The input is in the trace header, so these
//! calls are not recorded.

use crate::bindings::since_v0_1_4::question::{self, Host};
use crate::input::requests::Question;
use crate::input::sealed_secrets::lower;
use crate::sandbox::guest_state::GuestState;
use muster_core::plugin::Target;
use std::sync::Arc;

impl Host for GuestState {
    fn get_target(&mut self) -> wasmtime::Result<question::Target> {
        self.call.opening.end();
        self.call.opening.is_not_for_others();
        let Target { address, port, namespace, group, service, cluster, metadata } =
            Target::clone(&self.question()?.target);
        Ok(question::Target { address, port, namespace, group, service, cluster, metadata })
    }

    fn get_settings(&mut self) -> wasmtime::Result<Vec<(String, String)>> {
        let Question { settings, descriptor, sealed, .. } = self.question()?;
        let pairs = lower(descriptor, sealed, settings);
        Ok(pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
    }

    fn settings_stamp(&mut self) -> wasmtime::Result<u32> {
        let settings = Arc::clone(&self.question()?.settings);
        Ok(self.stamp.of(settings))
    }
}

impl GuestState {
    fn question(&self) -> wasmtime::Result<&Question> {
        self.call
            .question
            .as_ref()
            .ok_or_else(|| wasmtime::Error::msg("there is no question outside of a check"))
    }
}
