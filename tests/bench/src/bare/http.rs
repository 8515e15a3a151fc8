//! The bare HTTP server.

use super::Socket;
use anyhow::Context;
use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::{Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Responds with `body`. Without one, parses a registration and responds with `ok`.
pub(super) async fn serve(stream: Socket, body: Option<Bytes>) {
    let service = service_fn(move |request| {
        let body = body.clone();
        async move {
            match body {
                Some(body) => Ok(reply(StatusCode::OK, "application/json;charset=UTF-8", body)),
                None => parse(request).await,
            }
        }
    });
    // The load generator may close a connection at any time.
    let _ = hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await;
}

fn reply(status: StatusCode, kind: &'static str, body: Bytes) -> Response<Full<Bytes>> {
    let mut reply = Response::new(Full::new(body));
    *reply.status_mut() = status;
    reply.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    reply
}

/// Parses the parameters of a registration or heartbeat and responds with `ok`.
async fn parse(request: Request<Incoming>) -> Result<Response<Full<Bytes>>, hyper::Error> {
    let (head, body) = request.into_parts();
    let form = body.collect().await?.to_bytes();
    let registration = Registration::read(head.uri.query().unwrap_or_default(), &form);
    let (status, text) = match &registration {
        Ok(registration) => (StatusCode::OK, std::hint::black_box(registration).respond()),
        Err(_) => (StatusCode::BAD_REQUEST, "bad"),
    };
    Ok(reply(status, "text/plain;charset=UTF-8", Bytes::from_static(text.as_bytes())))
}

/// The parameters that any registry has to parse.
#[derive(Debug)]
struct Registration {
    service: String,
    ip: IpAddr,
    port: u16,
    weight: f64,
    ephemeral: bool,
    metadata: BTreeMap<String, String>,
}

impl Registration {
    fn read(query: &str, form: &[u8]) -> anyhow::Result<Self> {
        let pairs = form_urlencoded::parse(query.as_bytes()).chain(form_urlencoded::parse(form));
        let pairs: Vec<(Cow<'_, str>, Cow<'_, str>)> = pairs.collect();
        let get = |name| pairs.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_ref());
        let metadata = get("metadata").map(serde_json::from_str).transpose()?;
        Ok(Self {
            service: get("serviceName").context("serviceName")?.to_owned(),
            ip: get("ip").context("ip")?.parse()?,
            port: get("port").context("port")?.parse()?,
            weight: get("weight").map(str::parse).transpose()?.unwrap_or(1.0),
            ephemeral: get("ephemeral").is_none_or(|text| text == "true"),
            metadata: metadata.unwrap_or_default(),
        })
    }

    fn respond(&self) -> &'static str {
        let Self { service, ip, port, weight, ephemeral, metadata } = self;
        std::hint::black_box((service, ip, port, weight, ephemeral, metadata));
        "ok"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_registration_is_read_from_query_and_form() {
        let registration = Registration::read(
            "serviceName=G%40%40s&ip=10.0.0.1",
            b"port=80&metadata=%7B%22a%22%3A%22b%22%7D",
        );
        let registration = registration.unwrap();
        assert_eq!(
            (registration.service.as_str(), registration.port, registration.metadata["a"].as_str()),
            ("G@@s", 80, "b")
        );
        assert!(Registration::read("serviceName=s&ip=10.0.0.1&port=x", b"").is_err());
    }
}
