//! API for event hook plugins, which deliver a node's events to an external system.
//!
//! Implement [`EventHook`] and export it with [`export_event_hook!`](crate::export_event_hook).

use crate::bindings::prober::muster::plugin::fetch;
use crate::bindings::{about, hook};
use crate::net::{millis, split_secure_error};
use std::marker::PhantomData;

pub use crate::bindings::about::muster::plugin::types::{Descriptor, Fault, Kind, Problem, Setting};
pub use crate::bindings::hook::exports::muster::plugin::hook::{Delivery, Event, Retry};
pub use crate::log;
pub use crate::net::{FetchError, Request, Response};
pub use crate::settings::Settings;
pub use crate::tls::Tls;
pub use std::time::Duration;

/// An event hook plugin. The type is never instantiated: a hook keeps no state between calls.
pub trait EventHook {
    /// Returns the plugin's name, version and settings.
    fn describe() -> Descriptor;

    /// Returns problems that the descriptor cannot express. The host has already validated each value against
    /// the descriptor.
    fn validate(settings: &Settings) -> Vec<Problem> {
        let _ = settings;
        Vec::new()
    }

    /// Delivers a batch of events, oldest first. An event may be passed more than once, with the same ID.
    ///
    /// # Errors
    /// Returns a [`Fault`] if the hook itself could not run. Report a failure of the receiver as a
    /// [`Delivery`] instead.
    fn deliver(events: &[Event], settings: &Settings, endpoints: &impl Endpoints) -> Result<Delivery, Fault>;
}

/// Access to the HTTP endpoints that the manifest grants.
pub trait Endpoints {
    /// Sends an HTTP request to the URL in the setting `endpoint`.
    ///
    /// An empty path selects the URL's path and query. A path that begins with `?` is appended to its query.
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
    ) -> Result<Result<Response, FetchError>, Problem>;

    /// Returns the time remaining until the call's deadline.
    fn remaining(&self) -> Duration;
}

/// The host's implementation of [`Endpoints`].
struct HostEndpoints;

impl Endpoints for HostEndpoints {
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

    fn remaining(&self) -> Duration {
        crate::net::remaining()
    }
}

impl Event {
    /// Creates an event without fields at time 0, for tests.
    pub fn new(id: impl Into<String>, kind: impl Into<String>, summary: impl Into<String>) -> Self {
        Self { id: id.into(), kind: kind.into(), time_ms: 0.0, summary: summary.into(), fields: Vec::new() }
    }

    /// Adds a field.
    #[must_use]
    pub fn with(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.fields.push((key.into(), value.into()));
        self
    }

    /// Returns the value of the field `key`.
    pub fn field(&self, key: &str) -> Option<&str> {
        self.fields.iter().find(|(name, _)| name == key).map(|(_, value)| value.as_str())
    }
}

impl Delivery {
    /// Reports a temporary failure. The host passes the events again later.
    pub fn retry(reason: impl Into<String>) -> Self {
        Self::Retry(Retry { reason: reason.into(), after_ms: None })
    }

    /// Like [`retry`](Self::retry), with the delay that the receiver asked for.
    pub fn retry_after(reason: impl Into<String>, delay: Duration) -> Self {
        Self::Retry(Retry { reason: reason.into(), after_ms: Some(millis(delay)) })
    }

    /// Reports a permanent failure. The host drops the events.
    pub fn rejected(reason: impl Into<String>) -> Self {
        Self::Rejected(reason.into())
    }

    /// Classifies the result of an HTTP request.
    ///
    /// A 2xx status is a delivery. Network errors, 408, 429 and 5xx are retried, after the number of seconds
    /// in `Retry-After` if there is one. Any other status, and a request that the node denied, is rejected.
    pub fn of(result: &Result<Response, FetchError>) -> Self {
        let response = match result {
            Ok(response) => response,
            Err(error @ FetchError::Denied) => return Self::rejected(error.reason()),
            Err(error) => return Self::retry(error.reason()),
        };
        let reason = format!("HTTP status {}", response.status);
        let seconds = response.header("retry-after").and_then(|value| value.trim().parse().ok());
        match (response.status, seconds) {
            (200..=299, _) => Self::Delivered,
            (408 | 429 | 500..=599, Some(seconds)) => Self::retry_after(reason, Duration::from_secs(seconds)),
            (408 | 429 | 500..=599, None) => Self::retry(reason),
            _ => Self::rejected(reason),
        }
    }
}

/// Adapts an [`EventHook`] to the component's exports.
#[doc(hidden)]
#[derive(Debug)]
pub struct Plugin<T>(PhantomData<T>);

impl<T: EventHook> about::exports::muster::plugin::about::Guest for Plugin<T> {
    fn describe() -> Descriptor {
        T::describe()
    }

    fn validate(settings: Vec<(String, String)>) -> Vec<Problem> {
        T::validate(&settings.into())
    }
}

impl<T: EventHook> hook::exports::muster::plugin::hook::Guest for Plugin<T> {
    fn deliver(events: Vec<Event>, settings: Vec<(String, String)>) -> Result<Delivery, Fault> {
        T::deliver(&events, &settings.into(), &HostEndpoints)
    }
}

/// Exports an [`EventHook`] type as the crate's component. In a native build, only checks that the type
/// implements the trait.
#[macro_export]
macro_rules! export_event_hook {
    ($hook:ty) => {
        const _: () = {
            #[allow(dead_code, reason = "native builds export nothing")]
            type Exported = $crate::event_hook::Plugin<$hook>;
            $crate::export_part!(about, Exported);
            $crate::export_part!(hook, Exported);
        };
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_temporary_failures_are_retried() {
        let of = |status, retry_after: &str| {
            let headers = vec![("Retry-After".to_owned(), retry_after.to_owned())];
            Delivery::of(&Ok(Response { status, headers, body: Vec::new(), cut: false }))
        };
        assert_eq!(of(204, ""), Delivery::Delivered);
        assert_eq!(of(503, "a date"), Delivery::retry("HTTP status 503"));
        assert_eq!(of(429, "7"), Delivery::retry_after("HTTP status 429", Duration::from_secs(7)));
        assert_eq!(of(302, "7"), Delivery::rejected("HTTP status 302"));
        assert_eq!(Delivery::of(&Err(FetchError::Refused)), Delivery::retry("connection refused"));
        assert!(matches!(Delivery::of(&Err(FetchError::Denied)), Delivery::Rejected(_)));
    }
}
