//! Authenticated requests.

use crate::source::error::Error;
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{Method, Request, Response, StatusCode, Uri};
use muster_base::secret::Secret;
use muster_client::{Client, Tls};
use serde_json::Value;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Mutex;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);
/// While a request waits, the time between probes of its server, and the timeout of each.
const PROBE_INTERVAL: Duration = Duration::from_secs(3);
/// A page of Nacos 1 and 2 includes the contents.
const MAX_RESPONSE_BYTES: usize = 256 << 20;
const FORM: &str = "application/x-www-form-urlencoded;charset=UTF-8";
const LOGIN_PATHS: [&str; 2] = ["/v1/auth/users/login", "/v3/auth/user/login"];

pub(super) type Query<'a> = [(&'a str, &'a str)];

pub(super) struct Session {
    client: Client,
    /// `SCHEME://HOST[:PORT]` of each server of one cluster.
    origins: Vec<String>,
    /// The position of the server that gets the requests, until it fails.
    pub(super) current: AtomicUsize,
    pub(super) context_path: String,
    login: Option<(String, Secret)>,
    token: Mutex<Option<Secret>>,
}

/// A response, with its request for error messages.
pub(super) struct Reply {
    request: String,
    pub(super) status: StatusCode,
    pub(super) is_empty: bool,
    pub(super) body: Bytes,
    /// The body, or a string if it is not JSON.
    json: Value,
    /// The start of the error message in the body, without credentials.
    pub(super) message: String,
}

impl Reply {
    pub(super) fn code(&self) -> Option<i64> {
        self.json["code"].as_i64()
    }

    /// Returns whether the server does not have this API.
    pub(super) fn is_unsupported(&self) -> bool {
        is_unsupported(self.status)
    }

    /// Converts the body, or its `data` if it has an envelope. `read` returns `None` for an unexpected shape.
    pub(super) fn read<T>(&self, read: impl FnOnce(&Value) -> Option<T>) -> Result<T, Error> {
        let request = || self.request.clone();
        if is_denied(self.status) {
            return Err(Error::Forbidden { request: request() });
        }
        if self.status != StatusCode::OK || !matches!(self.code(), None | Some(0 | 200)) {
            let reason = format!("HTTP {} {}", self.status.as_u16(), self.message).trim_end().to_owned();
            return Err(match self.status {
                StatusCode::BAD_REQUEST => Error::BadRequest { request: request(), reason },
                _ => Error::Request { request: request(), reason },
            });
        }
        let data = if self.code().is_some() { &self.json["data"] } else { &self.json };
        read(data).ok_or_else(|| Error::Request {
            request: request(),
            reason: "the response is not in Nacos's format".into(),
        })
    }
}

fn is_denied(status: StatusCode) -> bool {
    matches!(status.as_u16(), 401 | 403)
}

fn is_unsupported(status: StatusCode) -> bool {
    matches!(status.as_u16(), 404 | 410 | 501)
}

fn encode(query: &Query<'_>) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(query).finish()
}

impl Session {
    pub(super) fn new(
        urls: &[String],
        login: Option<(String, Secret)>,
        ca: Option<&Path>,
        cert: Option<&Path>,
    ) -> Result<Self, Error> {
        // The message does not repeat the URL, which may have a password.
        let invalid = || {
            Error::Options(
                "the source must be http(s)://HOST:PORT[/PATH], without credentials or a query".into(),
            )
        };
        let mut origins = Vec::new();
        let mut context_path = None;
        for url in urls {
            let url: Uri = url.parse().map_err(|_| invalid())?;
            let is_valid = url.query().is_none() && muster_client::address(&url).is_ok();
            let authority = url.authority().filter(|authority| is_valid && !authority.as_str().contains('@'));
            let (scheme, authority) = url.scheme_str().zip(authority).ok_or_else(invalid)?;
            origins.push(format!("{scheme}://{authority}"));
            let path = url.path().trim_end_matches('/');
            if *context_path.get_or_insert_with(|| path.to_owned()) != path {
                return Err(Error::Options("all URLs of the source must have the same path".into()));
            }
        }
        let tls =
            origins.iter().any(|origin| origin.starts_with("https")).then(|| Tls::load(ca, cert)).transpose();
        Ok(Self {
            client: Client::new(tls.map_err(|error| Error::Options(error.to_string()))?),
            origins,
            current: AtomicUsize::new(0),
            context_path: context_path.ok_or_else(invalid)?,
            login,
            token: None.into(),
        })
    }

    /// Tries the servers in turn, but never repeats a write that may have been executed.
    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, String> {
        let first = self.current.load(Ordering::Relaxed);
        let count = self.origins.len();
        let mut outcome = Err(String::new());
        for (index, origin) in self.origins.iter().enumerate().cycle().skip(first).take(count) {
            let mut attempt = request.clone();
            *attempt.uri_mut() =
                format!("{origin}{}", request.uri()).parse::<Uri>().map_err(|error| error.to_string())?;
            let response = tokio::select! {
                response = self.client.fetch(attempt, REQUEST_TIMEOUT, MAX_RESPONSE_BYTES) => response,
                () = Box::pin(self.wait_for_silence(origin)), if count > 1 => {
                    self.current.store((index + 1) % count, Ordering::Relaxed);
                    outcome = Err(format!("{origin} does not respond"));
                    if request.method() == Method::GET { continue } else { break }
                }
            };
            let may_repeat = match &response {
                // Nacos refuses all requests so while it starts.
                Ok(response) if response.status() == StatusCode::SERVICE_UNAVAILABLE => true,
                Ok(_) => return response.map_err(|error| error.to_string()),
                Err(error) => !error.is_sent() || request.method() == Method::GET,
            };
            self.current.store((index + 1) % count, Ordering::Relaxed);
            outcome = response.map_err(|error| match error {
                muster_client::Error::Handshake(_) => {
                    format!("cannot connect to {origin}: {error}; for a private CA, pass --source-ca")
                }
                _ if error.is_sent() => error.to_string(),
                _ => format!("cannot connect to {origin}: {error}"),
            });
            if !may_repeat {
                break;
            }
        }
        outcome
    }

    /// Returns once a probe of `origin` gets no response in time.
    /// That tells a server that hangs from a slow request.
    async fn wait_for_silence(&self, origin: &str) {
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            let Ok(probe) = Request::get(format!("{origin}/")).body(Bytes::new()) else { continue };
            let response = self.client.fetch(probe, REQUEST_TIMEOUT, MAX_RESPONSE_BYTES);
            if tokio::time::timeout(PROBE_INTERVAL, response).await.is_err() {
                return;
            }
        }
    }

    pub(super) async fn get(&self, path: &str, query: &Query<'_>) -> Result<Reply, Error> {
        self.call(Method::GET, path, query, &[], &[]).await
    }

    /// Sends a request with `form` as its body. Errors repeat `query`, but never `form`.
    /// If the request is denied, the token may have expired, so it logs in and repeats the request.
    pub(super) async fn call(
        &self,
        method: Method,
        path: &str,
        query: &Query<'_>,
        form: &Query<'_>,
        headers: &Query<'_>,
    ) -> Result<Reply, Error> {
        let token = self.token.lock().await.clone();
        let reply = self.call_with(&method, path, query, form, headers, token.as_ref()).await?;
        if !is_denied(reply.status) || self.login.is_none() {
            return Ok(reply);
        }
        let token = self.renew(token).await?;
        self.call_with(&method, path, query, form, headers, token.as_ref()).await
    }

    pub(super) async fn get_with(
        &self,
        path: &str,
        query: &Query<'_>,
        token: Option<&Secret>,
    ) -> Result<Reply, Error> {
        self.call_with(&Method::GET, path, query, &[], &[], token).await
    }

    async fn call_with(
        &self,
        method: &Method,
        path: &str,
        query: &Query<'_>,
        form: &Query<'_>,
        headers: &Query<'_>,
        token: Option<&Secret>,
    ) -> Result<Reply, Error> {
        let separator = if query.is_empty() { "" } else { "?" };
        let target = format!("{}{path}{separator}{}", self.context_path, encode(query));
        let request = format!("{method} {target}");
        let failed = |reason| Error::Request { request: request.clone(), reason };
        let mut builder = Request::builder().method(method).header(ACCEPT, "application/json, */*;q=0.8");
        if !form.is_empty() {
            builder = builder.header(CONTENT_TYPE, FORM);
        }
        for (name, value) in headers {
            builder = builder.header(*name, *value);
        }
        if let Some(token) = token {
            builder = builder.header(AUTHORIZATION, format!("Bearer {}", token.reveal()));
        }
        let built =
            builder.uri(&target).body(encode(form).into()).map_err(|error| failed(error.to_string()))?;
        let response = self.send(built).await.map_err(failed)?;
        let status = response.status();
        let body = response.into_body();
        let json: Value =
            serde_json::from_slice(&body).unwrap_or_else(|_| String::from_utf8_lossy(&body).into());
        let mut message = [&json, &json["data"], &json["message"]]
            .into_iter()
            .find_map(Value::as_str)
            .unwrap_or("")
            .to_owned();
        for secret in token.into_iter().chain(self.login.as_ref().map(|(_, password)| password)) {
            if !secret.reveal().is_empty() {
                message = message.replace(secret.reveal(), "(hidden)");
            }
        }
        let message = message.chars().filter(|c| !c.is_control()).take(300).collect();
        Ok(Reply { request, status, is_empty: body.is_empty(), body, json, message })
    }

    /// Logs in, unless another request has already replaced `stale`. Returns the current token.
    pub(super) async fn renew(&self, stale: Option<Secret>) -> Result<Option<Secret>, Error> {
        let mut token = self.token.lock().await;
        if let Some((user, password)) = self.login.as_ref().filter(|_| *token == stale) {
            *token = Some(self.log_in(user, password).await?);
        }
        Ok(token.clone())
    }

    async fn log_in(&self, user: &str, password: &Secret) -> Result<Secret, Error> {
        let form = encode(&[("username", user), ("password", password.reveal())]);
        let mut status = StatusCode::NOT_FOUND;
        for path in LOGIN_PATHS {
            let target = format!("{}{path}", self.context_path);
            let failed = |reason| Error::Request { request: format!("POST {target}"), reason };
            let request =
                Request::builder().method("POST").header(CONTENT_TYPE, "application/x-www-form-urlencoded");
            let request =
                request.uri(&target).body(form.clone().into()).map_err(|error| failed(error.to_string()))?;
            let response = self.send(request).await.map_err(failed)?;
            let json: Value = serde_json::from_slice(response.body()).unwrap_or_default();
            status = response.status();
            if let Some(token) = json["accessToken"].as_str().filter(|_| status.is_success()) {
                return Ok(Secret::new(token));
            }
            if !is_unsupported(status) {
                break;
            }
        }
        Err(Error::Login { user: user.to_owned(), status: status.as_u16() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn next_server_takes_over_from_one_that_hangs() {
        let hung = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let working = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let urls = [&hung, &working].map(|server| format!("http://{}/nacos", server.local_addr().unwrap()));
        let session = Session::new(&urls, None, None, None).unwrap();
        let respond = async {
            let (mut stream, _) = working.accept().await.unwrap();
            assert!(stream.read(&mut [0; 1024]).await.unwrap() > 0);
            stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok").await.unwrap();
        };
        let both = async { tokio::join!(session.get("/state", &[]), respond).0 };
        let reply = tokio::time::timeout(REQUEST_TIMEOUT / 2, both).await.unwrap().unwrap();
        assert_eq!((&reply.body[..], session.current.load(Ordering::Relaxed)), (&b"ok"[..], 1));
    }
}
