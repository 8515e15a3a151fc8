//! Calls member-lookup plugins, using the core crate's types.

use crate::bindings::since_v0_1_8::member_lookup::exports::muster::plugin::lookup as wit;
use crate::error::PluginError;
use crate::input::requests::{LookupCall, LookupFiles, LookupNames, ThisNode};
use crate::policy::call_scope::{CallScope, GrantedFiles, GrantedNames, endpoints};
use crate::runtime::call::{
    self, CallFailure, CallReport, CallRequest, GuestError, GuestExport, GuestResult,
};
use crate::runtime::plugin::LoadedPlugin;
use crate::sandbox::guest_state::GuestState;
use crate::sandbox::world::{Exports, WrongWorld};
use crate::sanitize;
use crate::trace::TraceTape;
use muster_core::{
    Millis,
    verdicts::plugin::{FoundMember, LookupResponse},
};
use std::sync::Arc;
use wasmtime::Store;

/// Maximum number of members in one result.
const MAX_MEMBERS: usize = 1024;
/// Maximum size in bytes of the cookie passed to the next call.
const MAX_COOKIE_BYTES: usize = 4 << 10;
/// Range of the interval until the next call.
const MIN_INTERVAL_MS: u32 = 1000;
const MAX_INTERVAL_MS: u32 = 3_600_000;
/// Maximum length of an address, key or value, in bytes.
const MAX_TEXT_LEN: usize = 1024;
/// Maximum number of metadata entries per member.
const MAX_METADATA: usize = 64;

pub(crate) async fn find(plugin: &LoadedPlugin, call: LookupCall) -> Result<LookupResponse, PluginError> {
    let report = invoke(plugin, &call, None, false).await;
    report.result.map_err(|failure| match failure {
        CallFailure::Plugin(error) => error,
        CallFailure::IoTimedOut | CallFailure::EndpointTimedOut => plugin.endpoint_timed_out(report.took),
    })
}

/// Runs a lookup, recorded or replayed if there is a tape.
pub(crate) async fn invoke(
    plugin: &LoadedPlugin,
    call: &LookupCall,
    tape: Option<TraceTape>,
    reuse: bool,
) -> CallReport<LookupResponse> {
    let grants = &plugin.manifest.grants;
    let LookupFiles { dir, names: allowed } = &call.files;
    let (names, withheld) = grants.files.iter().cloned().partition(|name| allowed.contains(name));
    let dir = GrantedFiles { path: dir.clone(), names, withheld, denial_hint: call.denial_hint.clone() };
    let dir = Arc::new(dir);
    // Exclude defaults, so that a plugin cannot grant itself an endpoint.
    let endpoints = endpoints(&grants.fetch, &call.endpoints, &call.settings);
    let LookupNames { keys, server } = &call.names;
    let names = GrantedNames::new(&grants.names, keys, &call.settings, *server);
    let settings = plugin.descriptor.with_defaults(&call.settings);
    let request = CallRequest {
        settings: Some(Arc::clone(&call.settings)),
        secrets: plugin.sealed.for_call(&settings),
        tape,
        reuse,
        ..CallRequest::new(CallScope::Lookup(dir, endpoints, names), call.deadline)
    };
    call::call(plugin, request, call).await
}

impl GuestExport for LookupCall {
    type Output = LookupResponse;

    async fn call(
        &self,
        plugin: &LoadedPlugin,
        store: &mut Store<GuestState>,
        exports: &Exports,
    ) -> GuestResult<Self::Output> {
        let Exports::Lookup(exports) = exports else { return Err(WrongWorld.into()) };
        let settings = plugin.descriptor.with_defaults(&self.settings);
        let settings = plugin.guest_settings(&settings);
        let ThisNode { address, port, standalone } = &self.node;
        let node = wit::ThisNode { address, port: *port, standalone: *standalone };
        let lookup = exports.muster_plugin_lookup();
        let result = lookup.call_find(&mut *store, node, &settings, self.cookie.as_deref()).await?;
        let lacks_ipv6 = store.data().call.lacks_ipv6;
        Ok(result.map_err(GuestError::from).and_then(|output| validate_output(output, lacks_ipv6)))
    }
}

fn validate_output(output: wit::Answer, lacks_ipv6: bool) -> Result<LookupResponse, GuestError> {
    let next = |ms: u32| Millis(ms.clamp(MIN_INTERVAL_MS, MAX_INTERVAL_MS).into());
    let output = match output {
        wit::Answer::Unchanged(ms) => return Ok(LookupResponse::Unchanged(next(ms))),
        wit::Answer::Changed(output) => output,
    };
    if output.cookie.len() > MAX_COOKIE_BYTES {
        return Err(GuestError::TooLarge(format!("a cookie of {} bytes", output.cookie.len())));
    }
    if output.members.len() > MAX_MEMBERS {
        return Err(GuestError::TooLarge(format!("{} members", output.members.len())));
    }
    let members = output.members.into_iter().map(validate_member).collect::<Result<_, _>>()?;
    Ok(LookupResponse::Changed { members, cookie: output.cookie, next: next(output.next_ms), lacks_ipv6 })
}

fn validate_member(output: wit::Member) -> Result<FoundMember, GuestError> {
    let is_valid = |text: &str| text.len() <= MAX_TEXT_LEN && !text.chars().any(char::is_control);
    let is_bare_host = output.address.chars().all(|c| !c.is_whitespace() && c != '/');
    if output.address.is_empty() || !is_valid(&output.address) || !is_bare_host {
        return Err(GuestError::Invalid(format!(
            "not an address: {:?}",
            sanitize::one_line(&output.address, 64)
        )));
    }
    if output.port == Some(0) {
        return Err(GuestError::Invalid("a member with port 0".into()));
    }
    if output.metadata.len() > MAX_METADATA
        || !output.metadata.iter().all(|(k, v)| is_valid(k) && is_valid(v))
    {
        return Err(GuestError::TooLarge("a member's metadata".into()));
    }
    Ok(FoundMember { address: output.address, port: output.port, metadata: output.metadata })
}
