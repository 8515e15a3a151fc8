//! Encodes a request to a node.

use crate::node_error::NodeError;
use http::Method;
use http::header::CONTENT_TYPE;
use hyper::body::Bytes;
use muster_api::{Input, Route};
use std::time::Duration;

pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
pub(super) const FORM: &str = "application/x-www-form-urlencoded";

/// A request that can be sent again.
#[derive(Clone)]
pub struct AdminRequest {
    pub(super) method: Method,
    /// Path and query, relative to the context path.
    pub(super) path: String,
    pub(super) headers: Vec<(&'static str, String)>,
    pub(super) body: Bytes,
    pub(super) timeout: Duration,
    pub(super) is_write: bool,
}

impl AdminRequest {
    pub(super) fn encode<R: Route>(request: &R) -> Result<Self, NodeError> {
        let method = Method::try_from(R::METHOD.as_str()).map_err(http::Error::from)?;
        if R::INPUT == Input::Json {
            return Ok(
                Self::new(method, R::PATH).with_body("application/json", serde_json::to_vec(request)?.into())
            );
        }
        let pairs = muster_api::form::parameters(request)?;
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        Ok(if form.is_empty() || (R::INPUT == Input::Form && R::METHOD.has_form()) {
            Self::new(method, R::PATH).with_body(FORM, form.into())
        } else {
            Self::new(method, &format!("{}?{form}", R::PATH))
        })
    }

    pub fn with_header(mut self, name: &'static str, value: String) -> Self {
        self.headers.push((name, value));
        self
    }

    pub(super) fn has_authorization(&self) -> bool {
        self.headers.iter().any(|(name, _)| *name == http::header::AUTHORIZATION.as_str())
    }

    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Marks a `POST` that changes nothing, so that a failure does not warn of a possible change.
    pub fn read_only(self) -> Self {
        Self { is_write: false, ..self }
    }

    pub(super) fn new(method: Method, path: &str) -> Self {
        let is_write = !method.is_safe();
        Self {
            method,
            path: path.to_owned(),
            headers: Vec::new(),
            body: Bytes::new(),
            timeout: REQUEST_TIMEOUT,
            is_write,
        }
    }

    pub(super) fn with_body(mut self, content_type: &str, body: Bytes) -> Self {
        self.headers.extend((!body.is_empty()).then(|| (CONTENT_TYPE.as_str(), content_type.to_owned())));
        Self { body, ..self }
    }
}
