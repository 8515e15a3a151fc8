//! API for member lookup plugins, which discover the members of the cluster.
//!
//! Implement [`MemberLookup`] and export it with [`export_member_lookup!`](crate::export_member_lookup).

use crate::bindings::lookup::muster::plugin::{files, names};
use crate::bindings::prober::muster::plugin::fetch;
use crate::bindings::{about, lookup};
use crate::net::split_secure_error;
use std::marker::PhantomData;

pub use crate::bindings::about::muster::plugin::types::{Descriptor, Fault, Kind, Problem, Setting};
pub use crate::bindings::lookup::exports::muster::plugin::lookup::{Answer, Member, Members, ThisNode};
pub use crate::log;
pub use crate::net::{FetchError, Request, Response};
pub use crate::settings::Settings;
pub use crate::tls::Tls;
pub use files::{Content, FileError};
pub use names::{NameError, Service};
pub use std::time::Duration;

/// A member lookup plugin. The type is never instantiated: keep state between calls in the cookie.
pub trait MemberLookup {
    /// Returns the plugin's name, version and settings.
    fn describe() -> Descriptor;

    /// Returns problems that the descriptor cannot express. The host has already validated each value against
    /// the descriptor.
    fn validate(settings: &Settings) -> Vec<Problem> {
        let _ = settings;
        Vec::new()
    }

    /// Looks up the current members. `cookie` is the one returned with the last changed list, if any.
    ///
    /// # Errors
    /// Returns a [`Fault`] if the lookup failed. The host keeps the previous list and retries.
    fn find(
        node: &ThisNode,
        settings: &Settings,
        cookie: Option<&[u8]>,
        sources: &impl Sources,
    ) -> Result<Answer, Fault>;
}

/// Access to the files, HTTP endpoints and DNS names that the manifest grants.
pub trait Sources {
    /// Sends an HTTP request to the URL in the setting `endpoint`.
    ///
    /// # Errors
    /// Fails if no response was received.
    fn fetch(&self, endpoint: &str, request: &Request) -> Result<Response, FetchError>;

    /// Like [`fetch`](Self::fetch), with TLS options such as a private CA. The URL must start with `https:`.
    ///
    /// # Errors
    /// The outer error means that a setting named in `tls` is invalid; `?` turns it into a fault. The inner
    /// error is as for [`fetch`](Self::fetch).
    fn fetch_tls(
        &self,
        endpoint: &str,
        tls: &Tls,
        request: &Request,
    ) -> Result<Result<Response, FetchError>, Problem> {
        let _ = (endpoint, tls, request);
        Ok(Err(FetchError::Tls("not supported by this implementation".to_owned())))
    }

    /// Reads a file in the node's configuration directory.
    ///
    /// # Errors
    /// Fails if the file cannot be read or the manifest does not grant it.
    fn read(&self, name: &str) -> Result<Content, FileError>;

    /// Resolves the A and AAAA records of the name in the setting `key`, in order.
    ///
    /// # Errors
    /// Fails if there are no records or the DNS query fails.
    fn addresses(&self, key: &str) -> Result<Vec<String>, NameError>;

    /// Resolves the SRV records of the name in the setting `key`, with the addresses of their targets, sorted
    /// by priority, target and port.
    ///
    /// # Errors
    /// Fails if there are no records or the DNS query fails.
    fn services(&self, key: &str) -> Result<Vec<Service>, NameError>;

    /// Returns the time remaining until the call's deadline.
    fn remaining(&self) -> Duration;
}

/// The host's implementation of [`Sources`].
#[derive(Clone, Copy, Debug)]
pub struct HostSources;

impl Sources for HostSources {
    fn fetch(&self, endpoint: &str, request: &Request) -> Result<Response, FetchError> {
        fetch::send(Some(endpoint), request)
    }

    fn fetch_tls(
        &self,
        endpoint: &str,
        tls: &Tls,
        request: &Request,
    ) -> Result<Result<Response, FetchError>, Problem> {
        split_secure_error(fetch::send_secure(Some(endpoint), request, &tls.to_host_options()))
    }

    fn read(&self, name: &str) -> Result<Content, FileError> {
        files::read(name)
    }

    fn addresses(&self, key: &str) -> Result<Vec<String>, NameError> {
        names::addresses(key)
    }

    fn services(&self, key: &str) -> Result<Vec<Service>, NameError> {
        names::services(key)
    }

    fn remaining(&self) -> Duration {
        crate::net::remaining()
    }
}

impl Member {
    /// Creates a member without metadata. If `port` is `None`, the node uses its own main port.
    pub fn new(address: impl Into<String>, port: Option<u16>) -> Self {
        Self { address: address.into(), port, metadata: Vec::new() }
    }
}

impl Answer {
    /// Reports a new member list. The host calls again after `next` and passes `cookie` back.
    pub fn members(members: Vec<Member>, cookie: impl Into<Vec<u8>>, next: Duration) -> Self {
        Self::Changed(Members { members, cookie: cookie.into(), next_ms: millis(next) })
    }

    /// Reports that the list is unchanged. The host calls again after `next`.
    pub fn same(next: Duration) -> Self {
        Self::Unchanged(millis(next))
    }
}

/// Converts to whole milliseconds, saturating.
fn millis(time: Duration) -> u32 {
    u32::try_from(time.as_millis()).unwrap_or(u32::MAX)
}

/// Adapts a [`MemberLookup`] to the component's exports.
#[doc(hidden)]
#[derive(Debug)]
pub struct Plugin<T>(PhantomData<T>);

impl<T: MemberLookup> about::exports::muster::plugin::about::Guest for Plugin<T> {
    fn describe() -> Descriptor {
        T::describe()
    }

    fn validate(settings: Vec<(String, String)>) -> Vec<Problem> {
        T::validate(&settings.into())
    }
}

impl<T: MemberLookup> lookup::exports::muster::plugin::lookup::Guest for Plugin<T> {
    fn find(
        node: ThisNode,
        settings: Vec<(String, String)>,
        cookie: Option<Vec<u8>>,
    ) -> Result<Answer, Fault> {
        T::find(&node, &settings.into(), cookie.as_deref(), &HostSources)
    }
}

/// Exports a [`MemberLookup`] type as the crate's component. In a native build, only checks that the type
/// implements the trait.
#[macro_export]
macro_rules! export_member_lookup {
    ($lookup:ty) => {
        const _: () = {
            #[allow(dead_code, reason = "native builds export nothing")]
            type Exported = $crate::member_lookup::Plugin<$lookup>;
            $crate::export_part!(about, Exported);
            $crate::export_part!(lookup, Exported);
        };
    };
}
