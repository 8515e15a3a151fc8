//! The `question` interface: on-demand access to a check's input. The input is in the trace header, so these
//! calls are not recorded.

use crate::bindings::since_v0_1_8::question::{self, Host};
use crate::input::requests::CheckInput;
use crate::input::sealed_secrets::guest_settings;
use crate::sandbox::guest_state::GuestState;
use muster_core::verdicts::plugin::Target;
use std::sync::Arc;

impl Host for GuestState {
    fn get_target(&mut self) -> wasmtime::Result<question::Target> {
        self.call.replay.stop_recording();
        self.call.replay.mark_uncacheable();
        let CheckInput { target, is_address_only, .. } = self.check_input()?;
        if *is_address_only {
            return Ok(question::Target {
                address: target.address.clone(),
                port: target.port,
                namespace: target.namespace.clone(),
                group: String::new(),
                service: String::new(),
                cluster: String::new(),
                metadata: Vec::new(),
            });
        }
        self.call.notes.is_specific = true;
        let Target { address, port, namespace, group, service, cluster, metadata } =
            Target::clone(&self.check_input()?.target);
        Ok(question::Target { address, port, namespace, group, service, cluster, metadata })
    }

    fn get_settings(&mut self) -> wasmtime::Result<Vec<(String, String)>> {
        let CheckInput { settings, descriptor, sealed, .. } = self.check_input()?;
        let pairs = guest_settings(descriptor, sealed, settings);
        Ok(pairs.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
    }

    fn settings_stamp(&mut self) -> wasmtime::Result<u32> {
        let settings = Arc::clone(&self.check_input()?.settings);
        Ok(self.stamp.for_settings(settings))
    }
}

impl GuestState {
    pub(super) fn check_input(&self) -> wasmtime::Result<&CheckInput> {
        self.call
            .check_input
            .as_ref()
            .ok_or_else(|| wasmtime::Error::msg("there is no question outside of a check"))
    }
}
