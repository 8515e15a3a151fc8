//! Reads the body of a response, as far as the guest needs it.

use crate::bindings::since_v0_1_8::fetch::{FetchError, Response};
use crate::net::tls::identity::ClientIdentity;
use crate::sandbox::probe_replay::FetchResult;
use crate::sanitize::one_line;
use http::{HeaderName, HeaderValue, header};
use http_body_util::BodyExt as _;
use hyper::body::{Body as _, Incoming};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Limits on reading a body that the guest does not want.
const MAX_DISCARDED_BYTES: usize = 64 << 10;
const MAX_DISCARD_TIME: Duration = Duration::from_millis(100);

/// What the guest wants of a response's body.
#[derive(Clone, Copy, Debug)]
pub(super) enum BodyUse {
    /// Nothing: the status decides, even if the body is cut off or never ends. It must be returned before
    /// `deadline`.
    Discard { deadline: Instant },
    /// At most `limit` bytes.
    Keep {
        limit: usize,
        /// Whether a reset, or the end of TLS without `close_notify`, ends a body that has no length. Health
        /// endpoints often close like that. For a lookup it is an error, because a list of members may have
        /// been cut off.
        allows_abrupt_end: bool,
    },
}

pub(super) async fn read_response(
    response: http::Response<Incoming>,
    body_use: BodyUse,
    identity: Option<&ClientIdentity>,
) -> FetchResult {
    let (head, incoming) = response.into_parts();
    let status = head.status.as_u16();
    if let Some(identity) = identity {
        identity.observe_status(status);
    }
    let observe = |data: &[u8]| {
        if let Some(identity) = identity.filter(|_| head.status.is_client_error()) {
            identity.observe_error_page(data);
        }
    };
    let (limit, allows_abrupt_end) = match body_use {
        BodyUse::Keep { limit, allows_abrupt_end } => (limit, allows_abrupt_end),
        BodyUse::Discard { deadline } => {
            // An unread body would reset the connection, which a server may log as an error.
            let patience = MAX_DISCARD_TIME.min(deadline.saturating_duration_since(Instant::now()) / 2);
            let _ = timeout(patience, read_body(incoming, MAX_DISCARDED_BYTES, observe)).await;
            return Ok(Response { status, headers: Vec::new(), body: Vec::new(), cut: false });
        }
    };
    let has_length =
        incoming.size_hint().exact().is_some() || head.headers.contains_key(header::TRANSFER_ENCODING);
    let mut body = Vec::new();
    let keep = |data: &[u8]| {
        observe(data);
        body.extend_from_slice(data);
    };
    let cut = match read_body(incoming, limit, keep).await {
        Ok(cut) => cut,
        Err(_) if allows_abrupt_end && !has_length => false,
        Err(error) => return Err(FetchError::BadResponse(one_line(&error.to_string(), 256)).into()),
    };
    let pair = |(name, value): (&HeaderName, &HeaderValue)| {
        (name.as_str().to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned())
    };
    Ok(Response { status, headers: head.headers.iter().map(pair).collect(), body, cut })
}

/// Passes the first `limit` bytes to `consume`. Returns whether the body has more.
async fn read_body(
    mut incoming: Incoming,
    mut limit: usize,
    mut consume: impl FnMut(&[u8]),
) -> Result<bool, hyper::Error> {
    while let Some(frame) = incoming.frame().await {
        let Ok(data) = frame?.into_data() else { continue };
        consume(&data[..data.len().min(limit)]);
        let Some(remaining) = limit.checked_sub(data.len()) else { return Ok(true) };
        limit = remaining;
    }
    Ok(false)
}
