//! Calls configuration validators.
//!
//! A validator computes for much longer than other plugins, so each call gets a blocking thread and never
//! takes a turn from a check or a filter. Its limit is measured in the CPU time of that thread, so that a
//! busy machine refuses no publish that an idle one accepts.

use crate::bindings::since_v0_1_8::config_validator::exports::muster::plugin::validator as wit;
use crate::call_clock::thread_cpu_time;
use crate::error::PluginError;
use crate::policy::call_scope::CallScope;
use crate::runtime::call::{self, CallRequest, GuestError, GuestExport, GuestResult};
use crate::runtime::plugin::{LoadedPlugin, OutOfCpu};
use crate::runtime::registry::{HostInner, task_error};
use crate::sandbox::guest_state::GuestState;
use crate::sandbox::world::{Exports, WrongWorld};
use crate::sanitize;
use muster_core::config::{ValidatorFinding, ValidatorInput};
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use wasmtime::Store;

/// Maximum wait for a thread, and maximum duration of a call.
const DEADLINE: Duration = Duration::from_secs(30);
/// Maximum length of a path or a message, in bytes.
const MAX_TEXT_LEN: usize = 256;
/// Epoch ticks allowed per millisecond of the CPU limit.
/// Ticks also pass while the thread is preempted; they only end a guest that loops while it is instantiated.
const TICKS_PER_CPU_MS: u32 = 20;

pub(crate) async fn inspect(
    host: Arc<HostInner>,
    plugin: Arc<LoadedPlugin>,
    input: ValidatorInput,
) -> Result<Vec<ValidatorFinding>, PluginError> {
    plugin.compile().await?;
    let name = Arc::clone(&plugin.name);
    let Ok(Ok(permit)) = tokio::time::timeout(DEADLINE, Arc::clone(&host.validating).acquire_owned()).await
    else {
        let text = "too many configurations are being validated".to_owned();
        return Err(PluginError::Overloaded { plugin: name.to_string(), text, is_own_limit: false });
    };
    let task = host.handle.clone().spawn_blocking(move || {
        let _permit = permit;
        let cpu = Some(plugin.manifest.cpu() * TICKS_PER_CPU_MS);
        let request = CallRequest { cpu, ..CallRequest::new(CallScope::Nothing, DEADLINE) };
        host.handle.block_on(call::call(&plugin, request, &input)).result
    });
    task.await
        .map_err(|error| task_error(&name, &error))?
        .map_err(|failure| failure.without_io(&name, DEADLINE))
}

impl GuestExport for ValidatorInput {
    type Output = Vec<ValidatorFinding>;

    async fn call(
        &self,
        plugin: &LoadedPlugin,
        store: &mut Store<GuestState>,
        exports: &Exports,
    ) -> GuestResult<Self::Output> {
        let Exports::Validator(exports) = exports else { return Err(WrongWorld.into()) };
        let ValidatorInput { key, format, content, previous, rules, settings } = self;
        let settings = plugin.guest_settings(settings);
        let change = wit::Change {
            namespace: key.namespace(),
            group: key.group(),
            data_id: key.data_id(),
            format: format.as_str(),
            content,
            previous: previous.as_deref(),
            rules: rules.as_deref(),
        };
        let limit = thread_cpu_time() + plugin.manifest.cpu();
        let mut running = Box::pin(exports.muster_plugin_validator().call_inspect(store, change, &settings));
        // The guest yields at every epoch.
        let result = poll_fn(|context| match running.as_mut().poll(context) {
            Poll::Pending if thread_cpu_time() > limit => Poll::Ready(Err(OutOfCpu.into())),
            polled => polled,
        })
        .await?;
        Ok(result.map(|findings| findings.into_iter().map(sanitized).collect()).map_err(GuestError::from))
    }
}

fn sanitized(wit::Finding { is_error, path, line, message }: wit::Finding) -> ValidatorFinding {
    let [path, message] = [path, message].map(|text| sanitize::one_line(&text, MAX_TEXT_LEN));
    ValidatorFinding { is_error, path, line: line.filter(|line| *line > 0), message }
}
