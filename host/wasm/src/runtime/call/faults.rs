//! Converts the ways in which a call can fail into plugin errors.

use super::report::{CallFailure, CallReport};
use super::request::GuestError;
use crate::bindings::since_v0_1_8::types;
use crate::error::FaultKind;
use crate::own_trouble::OwnTrouble;
use crate::policy::denial::AccessDenial;
use crate::runtime::backtrace::{self, StackFrame};
use crate::runtime::plugin::{LoadedPlugin, OutOfCpu};
use crate::sandbox::resource_limiter::OutOfHostMemory;
use crate::{PluginError, sanitize};
use std::time::Duration;
use wasmtime::PoolConcurrencyLimitError;
use wasmtime_wasi::I32Exit;

pub(super) fn overloaded(plugin: &LoadedPlugin, text: &str) -> PluginError {
    PluginError::Overloaded { plugin: plugin.name.to_string(), text: text.to_owned(), is_own_limit: false }
}

/// Attributes a fault that follows a denied access to the missing grant. The operator must fix it; it does
/// not count against the plugin.
pub(super) fn attribute_to_denial(denial: &AccessDenial, failure: CallFailure) -> CallFailure {
    match failure {
        CallFailure::Plugin(PluginError::Fault {
            plugin,
            kind: FaultKind::Internal | FaultKind::Unsupported,
            message,
            ..
        }) => CallFailure::Plugin(PluginError::NotGranted { plugin, message, grant: denial.to_string() }),
        other => other,
    }
}

/// Attributes a fault that follows a shortage to the node, so that it does not count against the plugin.
pub(super) fn attribute_to_shortage(
    plugin: &LoadedPlugin,
    trouble: Option<&OwnTrouble>,
    failure: CallFailure,
) -> CallFailure {
    match (trouble, failure) {
        (
            Some(OwnTrouble::Shortage(reason)),
            CallFailure::Plugin(PluginError::Fault { .. } | PluginError::Trap { .. }),
        ) => CallFailure::Plugin(overloaded(plugin, reason)),
        (_, other) => other,
    }
}

/// Returns the failure of a call that did not get the CPU time to finish.
pub(super) fn starved(plugin: &LoadedPlugin) -> CallFailure {
    CallFailure::Plugin(overloaded(plugin, "the node is too short of CPU to finish the call"))
}

/// Returns the report of a check that reached the cap on its real time.
pub(crate) fn capped_report<A>(plugin: &LoadedPlugin, took: Duration) -> CallReport<A> {
    CallReport::without_guest(Err(starved(plugin)), took)
}

/// Returns the error for a target that responded too late for the guest to evaluate the response.
pub(super) fn late_response_error(plugin: &LoadedPlugin) -> PluginError {
    overloaded(plugin, "too little time was left after the target responded")
}

/// Classifies a failure to instantiate the guest.
pub(super) fn instantiation_error(plugin: &LoadedPlugin, error: &wasmtime::Error) -> PluginError {
    if error.is::<PoolConcurrencyLimitError>() {
        return overloaded(plugin, "the instance pool is exhausted");
    }
    if error.is::<wasmtime::Trap>() || error.is::<OutOfCpu>() {
        return trap_error(plugin, error, String::new());
    }
    // A host-side problem, such as a failed memory mapping.
    overloaded(plugin, &sanitize::one_line(&format!("{error:#}"), 256))
}

/// Classifies a call aborted by the guest or by a host function.
pub(super) fn trap_error(plugin: &LoadedPlugin, error: &wasmtime::Error, stderr: String) -> PluginError {
    let name = plugin.name.to_string();
    if error.is::<OutOfCpu>() {
        return PluginError::Cpu { plugin: name, limit: plugin.manifest.cpu() };
    }
    if error.is::<OutOfHostMemory>() {
        return overloaded(plugin, &OutOfHostMemory.to_string());
    }
    let cause = error.root_cause().to_string();
    if cause.contains("fuel allocated for hostcalls") {
        return PluginError::OutputTooLarge { plugin: name, text: "more than 1 MiB in one host call".into() };
    }
    let text = if stderr.is_empty() { cause } else { format!("{cause}; {stderr}") };
    PluginError::Trap { plugin: name, text: sanitize::one_line(&text, 512) }
}

/// Returns and logs the backtrace of a call that `cause` aborted, if the plugin is at fault.
pub(super) fn report_backtrace(
    plugin: &LoadedPlugin,
    cause: &wasmtime::Error,
    failure: &CallFailure,
    has_tape: bool,
) -> Vec<StackFrame> {
    let error = match failure {
        CallFailure::Plugin(error) if !matches!(error, PluginError::Overloaded { .. }) => error,
        _ => return Vec::new(),
    };
    let frames = backtrace::frames(cause);
    // A tape also aborts a guest that merely diverges from it.
    if !has_tape || cause.is::<wasmtime::Trap>() || cause.is::<OutOfCpu>() || cause.is::<I32Exit>() {
        plugin.backtrace_log.write(&plugin.name, &plugin.descriptor.version, error, &frames);
    }
    if !has_tape {
        plugin.shared.last_backtrace.lock().clone_from(&frames);
    }
    frames
}

pub(super) fn guest_error(plugin: &LoadedPlugin, error: GuestError) -> PluginError {
    let plugin = plugin.name.to_string();
    let fault = |kind, setting: Option<&str>, message: String| PluginError::Fault {
        plugin: plugin.clone(),
        kind,
        setting: setting.map(|key| sanitize::one_line(key, 256)),
        message: sanitize::one_line(&message, 256),
    };
    match error {
        GuestError::Fault(types::Fault::BadSettings(problem)) => {
            let message = format!("setting '{}': {}", problem.key, problem.message);
            fault(FaultKind::BadSettings, Some(&problem.key), message)
        }
        GuestError::Fault(types::Fault::Unsupported(text)) => fault(FaultKind::Unsupported, None, text),
        GuestError::Fault(types::Fault::Internal(text)) => fault(FaultKind::Internal, None, text),
        GuestError::TooLarge(text) => PluginError::OutputTooLarge { plugin, text },
        GuestError::Invalid(text) => PluginError::InvalidOutput { plugin, text },
    }
}
