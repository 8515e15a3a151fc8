//! Scripted HTTP endpoints.

use crate::event_hook::{Endpoints, FetchError, Problem, Request, Response, Tls};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::time::Duration;

/// An [`Endpoints`] implementation with a queue of HTTP responses. Further requests are denied.
#[derive(Debug, Default)]
pub struct FakeEndpoints {
    results: RefCell<VecDeque<Result<Response, FetchError>>>,
    requests: RefCell<Vec<(String, Request)>>,
    tls_options: RefCell<Vec<Tls>>,
}

impl FakeEndpoints {
    /// Creates endpoints with no responses.
    pub fn new() -> Self {
        Self::default()
    }

    /// Queues an HTTP response with `status` and `body`.
    #[must_use]
    pub fn responds(self, status: u16, body: &str) -> Self {
        self.exchange(Ok(Response { status, headers: Vec::new(), body: body.into(), cut: false }))
    }

    /// Queues the result of an HTTP request.
    #[must_use]
    pub fn exchange(self, result: Result<Response, FetchError>) -> Self {
        self.results.borrow_mut().push_back(result);
        self
    }

    /// Returns the HTTP requests sent so far, each with the key of its endpoint setting.
    pub fn requests(&self) -> Vec<(String, Request)> {
        self.requests.borrow().clone()
    }

    /// Returns the options of the requests sent with `fetch_tls`.
    pub fn tls_options(&self) -> Vec<Tls> {
        self.tls_options.borrow().clone()
    }
}

impl Endpoints for FakeEndpoints {
    fn fetch(&self, endpoint: &str, request: &Request) -> Result<Response, FetchError> {
        self.requests.borrow_mut().push((endpoint.to_owned(), request.clone()));
        self.results.borrow_mut().pop_front().unwrap_or(Err(FetchError::Denied))
    }

    fn fetch_tls(
        &self,
        endpoint: &str,
        tls: &Tls,
        request: &Request,
    ) -> Result<Result<Response, FetchError>, Problem> {
        self.tls_options.borrow_mut().push(tls.clone());
        Ok(self.fetch(endpoint, request))
    }

    fn remaining(&self) -> Duration {
        Duration::from_secs(10)
    }
}
