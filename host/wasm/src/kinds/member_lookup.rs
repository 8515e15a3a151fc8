//! Calls member-lookup plugins, using the core crate's types.

use crate::bindings::since_v0_1_4::member_lookup::exports::muster::plugin::lookup as wit;
use crate::error::PluginError;
use crate::input::requests::{LookupCall, LookupFiles, LookupNames, ThisNode};
use crate::input::sealed_secrets::lower;
use crate::policy::call_scope::{Folder, Names, Reach, endpoints};
use crate::runtime::call::{self, Export, Failure, Report, Request, Trouble};
use crate::runtime::plugin::Plugin;
use crate::runtime::registry::{HostInner, Slot};
use crate::runtime::validation;
use crate::sandbox::guest_state::GuestState;
use crate::sandbox::world::LookupWorld;
use crate::sanitize;
use crate::trace::Tape;
use futures_util::future::BoxFuture;
use muster_core::{
    Millis,
    plugin::{Descriptor, FoundMember, LookupAnswer, SettingProblem, Settings},
};
use std::sync::Arc;
use wasmtime::Store;

/// Maximum number of members in one result.
const MAX_MEMBERS: usize = 1024;
/// Maximum size in bytes of the cookie passed to the next call.
const MAX_COOKIE: usize = 4 << 10;
/// Range of the interval until the next call.
const SOONEST: u32 = 1000;
const LATEST: u32 = 3_600_000;
/// Maximum length of an address, key or value, in bytes.
const MAX_TEXT: usize = 1024;
/// Maximum number of metadata entries per member.
const MAX_METADATA: usize = 64;

/// Handle to a loaded member lookup. Follows the active version.
#[derive(Clone)]
pub struct MemberLookup {
    host: Arc<HostInner>,
    slot: Arc<Slot<LookupWorld>>,
}

impl MemberLookup {
    pub(crate) fn new(host: Arc<HostInner>, slot: Arc<Slot<LookupWorld>>) -> Self {
        Self { host, slot }
    }

    /// Returns the plugin's descriptor.
    pub fn descriptor(&self) -> Arc<Descriptor> {
        Arc::clone(&self.slot.current().descriptor)
    }

    /// Validates settings against the schema, then with the plugin. Secrets are masked.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the plugin could not be called or failed.
    pub fn validate<'a>(
        &'a self,
        settings: &'a Settings,
    ) -> BoxFuture<'a, Result<Vec<SettingProblem>, PluginError>> {
        Box::pin(async move { validation::validate(&self.host, self.slot.current(), settings).await })
    }

    /// Looks up the members of the cluster.
    ///
    /// # Errors
    /// Returns [`PluginError`] if the call failed. The member list then stays unchanged.
    pub fn find(&self, call: LookupCall) -> BoxFuture<'_, Result<LookupAnswer, PluginError>> {
        Box::pin(async move {
            let plugin = self.slot.current();
            let name = Arc::clone(&plugin.name);
            let first = LookupCall { cookie: None, ..call.clone() };
            self.host.asked.store(Some(Arc::new((Arc::clone(&name), first))));
            self.host.run(&name, async move { find(&plugin, call).await }).await?
        })
    }
}

pub(crate) async fn find(
    plugin: &Plugin<LookupWorld>,
    call: LookupCall,
) -> Result<LookupAnswer, PluginError> {
    let report = ask(plugin, call, None, false).await;
    report.result.map_err(|failure| match failure {
        Failure::Plugin(error) => error,
        Failure::OutsideTooSlow | Failure::EndpointTooSlow => plugin.endpoint_timed_out(report.took),
    })
}

/// Runs a recorded or replayed lookup.
pub(crate) async fn taped(
    plugin: &Plugin<LookupWorld>,
    call: LookupCall,
    tape: Tape,
    reuse: bool,
) -> Report<LookupAnswer> {
    ask(plugin, call, Some(tape), reuse).await
}

async fn ask(
    plugin: &Plugin<LookupWorld>,
    call: LookupCall,
    tape: Option<Tape>,
    reuse: bool,
) -> Report<LookupAnswer> {
    let grants = &plugin.manifest.grants;
    let LookupFiles { folder, names: allowed } = &call.files;
    let (names, withheld) = grants.files.iter().cloned().partition(|name| allowed.contains(name));
    let folder = Folder { path: folder.clone(), names, withheld, lacking: call.lacking.clone() };
    let folder = Arc::new(folder);
    // Exclude defaults, so that a plugin cannot grant itself an endpoint.
    let endpoints = endpoints(&grants.fetch, &call.endpoints, &call.settings);
    let LookupNames { keys, server } = &call.names;
    let names = Names::new(&grants.names, keys, &call.settings, *server);
    let settings = plugin.descriptor.with_defaults(&call.settings);
    let request = Request {
        settings: Some(Arc::clone(&call.settings)),
        unsealed: plugin.sealed.of_call(&settings),
        tape,
        reuse,
        ..Request::new(Reach::Lookup(folder, endpoints, names), call.deadline)
    };
    let export = Find { node: &call.node, settings: &settings, cookie: call.cookie, plugin };
    call::call(plugin, request, &export).await
}

struct Find<'a> {
    node: &'a ThisNode,
    settings: &'a Settings,
    cookie: Option<Vec<u8>>,
    plugin: &'a Plugin<LookupWorld>,
}

impl Export<LookupWorld> for Find<'_> {
    type Answer = LookupAnswer;

    async fn call(
        &self,
        store: &mut Store<GuestState>,
        exports: &crate::bindings::since_v0_1_4::member_lookup::MemberLookup,
    ) -> wasmtime::Result<Result<LookupAnswer, Trouble>> {
        let settings = lower(&self.plugin.descriptor, &self.plugin.sealed, self.settings);
        let ThisNode { address, port, standalone } = self.node;
        let node = wit::ThisNode { address, port: *port, standalone: *standalone };
        let lookup = exports.muster_plugin_lookup();
        let answer = lookup.call_find(&mut *store, node, &settings, self.cookie.as_deref()).await?;
        let lacks_ipv6 = store.data().call.lacks_ipv6;
        Ok(answer.map_err(Trouble::from).and_then(|said| checked(said, lacks_ipv6)))
    }
}

fn checked(said: wit::Answer, lacks_ipv6: bool) -> Result<LookupAnswer, Trouble> {
    let next = |ms: u32| Millis(ms.clamp(SOONEST, LATEST).into());
    let said = match said {
        wit::Answer::Unchanged(ms) => return Ok(LookupAnswer::Unchanged(next(ms))),
        wit::Answer::Changed(said) => said,
    };
    if said.cookie.len() > MAX_COOKIE {
        return Err(Trouble::TooLarge(format!("a cookie of {} bytes", said.cookie.len())));
    }
    if said.members.len() > MAX_MEMBERS {
        return Err(Trouble::TooLarge(format!("{} members", said.members.len())));
    }
    let members = said.members.into_iter().map(member).collect::<Result<_, _>>()?;
    Ok(LookupAnswer::Changed { members, cookie: said.cookie, next: next(said.next_ms), lacks_ipv6 })
}

fn member(said: wit::Member) -> Result<FoundMember, Trouble> {
    let fits = |text: &str| text.len() <= MAX_TEXT && !text.chars().any(char::is_control);
    let plain = said.address.chars().all(|c| !c.is_whitespace() && c != '/');
    if said.address.is_empty() || !fits(&said.address) || !plain {
        return Err(Trouble::Wrong(format!("not an address: {:?}", sanitize::one_line(&said.address, 64))));
    }
    if said.port == Some(0) {
        return Err(Trouble::Wrong("a member with port 0".into()));
    }
    if said.metadata.len() > MAX_METADATA || !said.metadata.iter().all(|(k, v)| fits(k) && fits(v)) {
        return Err(Trouble::TooLarge("a member's metadata".into()));
    }
    Ok(FoundMember { address: said.address, port: said.port, metadata: said.metadata })
}
