//! Authenticated requests.

use super::servers::{Servers, is_fault};
use crate::source::error::Error;
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::{Method, Request, StatusCode, Uri};
use muster_base::secret::Secret;
use muster_client::{Client, Tls};
use serde_json::Value;
use std::path::Path;
use tokio::sync::Mutex;

const FORM: &str = "application/x-www-form-urlencoded;charset=UTF-8";
const LOGIN_PATHS: [&str; 2] = ["/v1/auth/users/login", "/v3/auth/user/login"];

pub(super) type Query<'a> = [(&'a str, &'a str)];

pub(super) struct Session {
    pub(super) servers: Servers,
    pub(super) context_path: String,
    login: Option<(String, Secret)>,
    token: Mutex<Option<Secret>>,
}

/// A response, with its request for error messages.
pub(super) struct Reply {
    request: String,
    /// The position of the server.
    server: usize,
    /// Its origin, if the response reports a fault of the server.
    faulty_origin: Option<String>,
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
            if let Some(origin) = &self.faulty_origin {
                return Err(Error::Unavailable { request: request(), reason: format!("{origin}: {reason}") });
            }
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
    /// `first` is the position of the URL to begin with.
    pub(super) fn new(
        urls: &[String],
        first: usize,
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
        let client = Client::new(tls.map_err(|error| Error::Options(error.to_string()))?);
        Ok(Self {
            servers: Servers::new(client, origins, first),
            context_path: context_path.ok_or_else(invalid)?,
            login,
            token: None.into(),
        })
    }

    pub(super) async fn get(&self, path: &str, query: &Query<'_>) -> Result<Reply, Error> {
        self.call(Method::GET, path, query, &[], &[]).await
    }

    /// Sends a request with `form` as its body. Errors repeat `query`, but never `form`.
    /// If the request is denied, the token may have expired, so it logs in and repeats the request.
    /// After a failed write, the next server gets the requests that follow.
    pub(super) async fn call(
        &self,
        method: Method,
        path: &str,
        query: &Query<'_>,
        form: &Query<'_>,
        headers: &Query<'_>,
    ) -> Result<Reply, Error> {
        let token = self.token.lock().await.clone();
        let mut reply = self.call_with(&method, path, query, form, headers, token.as_ref()).await?;
        if is_denied(reply.status) && self.login.is_some() {
            let token = self.renew(token).await?;
            reply = self.call_with(&method, path, query, form, headers, token.as_ref()).await?;
        }
        let has_failed = !reply.status.is_success() && reply.status != StatusCode::BAD_REQUEST;
        if method != Method::GET && has_failed {
            self.servers.leave(reply.server);
        }
        Ok(reply)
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
        let failed = |reason| Error::Unavailable { request: request.clone(), reason };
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
        let (server, response) = self.servers.send(built, *method != Method::GET).await.map_err(failed)?;
        let faulty_origin = is_fault(&response).then(|| self.servers.origin(server).to_owned());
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
        Ok(Reply { request, server, faulty_origin, status, is_empty: body.is_empty(), body, json, message })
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
            let failed = |reason| Error::Unavailable { request: format!("POST {target}"), reason };
            let request =
                Request::builder().method("POST").header(CONTENT_TYPE, "application/x-www-form-urlencoded");
            let request =
                request.uri(&target).body(form.clone().into()).map_err(|error| failed(error.to_string()))?;
            // A login changes nothing.
            let (_, response) = self.servers.send(request, false).await.map_err(failed)?;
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
    use std::cell::RefCell;
    use std::time::Duration;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn next_server_gets_a_failed_read_but_not_a_failed_write() {
        for (method, statuses, body, asked, current) in [
            (Method::GET, [500, 200], "out of memory", &[0, 1][..], 1),
            (Method::GET, [500, 500], "one broken item", &[0, 1], 0),
            (Method::GET, [500, 200], "service G@@web is not found!", &[0], 0),
            (Method::GET, [501, 200], "no such api", &[0], 0),
            (Method::POST, [500, 200], "", &[0], 1),
            (Method::DELETE, [503, 200], "", &[0], 1),
            (Method::PUT, [400, 200], "", &[0], 0),
        ] {
            let bind = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
            let servers = [bind().await, bind().await];
            let urls = servers.each_ref().map(|server| format!("http://{}", server.local_addr().unwrap()));
            let session = Session::new(&urls, 0, None, None, None).unwrap();
            let received = RefCell::new(Vec::new());
            let serve = async |position: usize| {
                while let Ok((mut stream, _)) = servers[position].accept().await {
                    assert!(stream.read(&mut [0; 1024]).await.unwrap() > 0);
                    received.borrow_mut().push(position);
                    let response =
                        format!("HTTP/1.1 {} \r\nconnection: close\r\n\r\n{body}", statuses[position]);
                    stream.write_all(response.as_bytes()).await.unwrap();
                }
            };
            tokio::select! {
                reply = session.call(method.clone(), "/item", &[], &[], &[]) => drop(reply.unwrap()),
                () = serve(0) => {}
                () = serve(1) => {}
            }
            let outcome = (received.take(), session.servers.current());
            assert_eq!(outcome, (asked.to_vec(), current), "{method} {statuses:?} {body}");
        }
    }

    #[tokio::test]
    async fn next_server_takes_over_from_one_that_hangs() {
        let hung = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let working = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let urls = [&hung, &working].map(|server| format!("http://{}/nacos", server.local_addr().unwrap()));
        let session = Session::new(&urls, 0, None, None, None).unwrap();
        let respond = async {
            let (mut stream, _) = working.accept().await.unwrap();
            assert!(stream.read(&mut [0; 1024]).await.unwrap() > 0);
            stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok").await.unwrap();
        };
        let both = async { tokio::join!(session.get("/state", &[]), respond).0 };
        let reply = tokio::time::timeout(Duration::from_secs(30), both).await.unwrap().unwrap();
        assert_eq!((&reply.body[..], session.servers.current()), (&b"ok"[..], 1));
    }
}
