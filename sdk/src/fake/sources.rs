//! Scripted files, endpoints and DNS records.

use super::FakeEndpoints;
use crate::event_hook::Endpoints as _;
use crate::member_lookup::{
    Content, FetchError, FileError, NameError, Problem, Request, Response, Service, Sources, Tls,
};
use std::collections::BTreeMap;
use std::time::Duration;

/// A [`Sources`] implementation with files by name, a queue of HTTP responses, and DNS records by setting
/// key.
#[derive(Debug, Default)]
pub struct FakeSources {
    files: BTreeMap<String, Result<Content, FileError>>,
    endpoints: FakeEndpoints,
    addresses: BTreeMap<String, Result<Vec<String>, NameError>>,
    services: BTreeMap<String, Result<Vec<Service>, NameError>>,
}

impl FakeSources {
    /// Creates sources with no files, responses or records.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a file. Use a different `stamp` for different content.
    #[must_use]
    pub fn file(mut self, name: &str, text: &str, stamp: &str) -> Self {
        let content = Content { bytes: text.as_bytes().to_vec(), stamp: stamp.to_owned() };
        self.files.insert(name.to_owned(), Ok(content));
        self
    }

    /// Makes reads of the file `name` fail with `error`.
    #[must_use]
    pub fn broken_file(mut self, name: &str, error: FileError) -> Self {
        self.files.insert(name.to_owned(), Err(error));
        self
    }

    /// Queues an HTTP response with `status` and `body`.
    #[must_use]
    pub fn responds(self, status: u16, body: &str) -> Self {
        Self { endpoints: self.endpoints.responds(status, body), ..self }
    }

    /// Queues the result of an HTTP request.
    #[must_use]
    pub fn exchange(self, result: Result<Response, FetchError>) -> Self {
        Self { endpoints: self.endpoints.exchange(result), ..self }
    }

    /// Sets the result of an address lookup for the setting `key`.
    #[must_use]
    pub fn resolves(mut self, key: &str, result: Result<Vec<String>, NameError>) -> Self {
        self.addresses.insert(key.to_owned(), result);
        self
    }

    /// Sets the result of an SRV lookup for the setting `key`.
    #[must_use]
    pub fn serves(mut self, key: &str, result: Result<Vec<Service>, NameError>) -> Self {
        self.services.insert(key.to_owned(), result);
        self
    }

    /// Returns the HTTP requests sent so far, each with the key of its endpoint setting.
    pub fn requests(&self) -> Vec<(String, Request)> {
        self.endpoints.requests()
    }

    /// Returns the options of the requests sent with `fetch_tls`.
    pub fn tls_options(&self) -> Vec<Tls> {
        self.endpoints.tls_options()
    }
}

impl Sources for FakeSources {
    fn fetch(&self, endpoint: &str, request: &Request) -> Result<Response, FetchError> {
        self.endpoints.fetch(endpoint, request)
    }

    fn fetch_tls(
        &self,
        endpoint: &str,
        tls: &Tls,
        request: &Request,
    ) -> Result<Result<Response, FetchError>, Problem> {
        self.endpoints.fetch_tls(endpoint, tls, request)
    }

    fn read(&self, name: &str) -> Result<Content, FileError> {
        self.files.get(name).cloned().unwrap_or(Err(FileError::Missing))
    }

    fn addresses(&self, key: &str) -> Result<Vec<String>, NameError> {
        self.addresses.get(key).cloned().unwrap_or(Err(NameError::Denied))
    }

    fn services(&self, key: &str) -> Result<Vec<Service>, NameError> {
        self.services.get(key).cloned().unwrap_or(Err(NameError::Denied))
    }

    fn remaining(&self) -> Duration {
        Duration::from_secs(10)
    }
}
