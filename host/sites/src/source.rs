//! Requests the listings of one site, from one of its members at a time.

use crate::listing::{self, DecodeError, Decoded};
use bytes::Bytes;
use http::header::AUTHORIZATION;
use http::response::Parts;
use http::{HeaderValue, Request, StatusCode};
use muster_api::Route;
use muster_api::headers::ERROR_REASON_HEADER;
use muster_api::sites::ListServing;
use muster_base::secret::Secret;
use muster_client::{Body, CertificateError, Client, Tls};
use muster_core::sites::{MAX_LISTING_BYTES, TooManySiteInstances};
use muster_settings::SiteSettings;
use muster_settings::plugin_secrets::{SecretError, SecretStore};
use serde::Deserialize;
use std::time::Duration;

/// Time for the head of a response, and between two parts of its body. It is short, so that members that
/// have gone dark leave time to find one that works before the site counts as silent.
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for a whole response.
const TIMEOUT: Duration = Duration::from_secs(40);
const MAX_ERROR_BYTES: usize = 16 << 10;
const MAX_MESSAGE_BYTES: usize = 200;

/// Why a site has given no listing. The messages contain no token.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// The token cannot be used.
    #[error("token: {0}")]
    Secret(#[from] SecretError),
    /// The token is not text for a header.
    #[error("token: it has a character that no API key has")]
    InvalidToken,
    /// The file of CAs cannot be used.
    #[error("tls-ca: {0}")]
    Certificate(#[from] CertificateError),
    /// TLS failed.
    #[error("{0}; check that the URL has the right scheme and host, and that tls-ca has that site's CA")]
    Handshake(muster_client::Error),
    /// There is no complete response.
    #[error(transparent)]
    Transport(muster_client::Error),
    /// The response does not end.
    #[error(
        "the response has not ended within {TIMEOUT:?}, or exceeds 64 MiB; check the URL, or narrow the scope"
    )]
    Endless,
    /// Status 401 or 403, from a member.
    #[error("it refuses the token{0}; give it a key of that site that may read the whole scope")]
    Refused(String),
    /// Status 401 or 403, from another server.
    #[error("a server that is not Muster refuses the request{0}; check the URL, and the proxies on the way")]
    Intercepted(String),
    /// Status 404 or 501.
    #[error("it has no route for sites: end the URL with its context path (/nacos)")]
    NoRoute,
    /// Another status.
    #[error("it responds with the status {0}{1}")]
    Status(u16, String),
    /// The body is no listing.
    #[error(transparent)]
    Decode(#[from] DecodeError),
    /// The site instances would exceed a limit.
    #[error(transparent)]
    TooMany(#[from] TooManySiteInstances),
    /// The URL leads back here.
    #[error(
        "it is this cluster, or has a copy of its data directory; a site must name the members of another \
         one. To make a site from this one's data, use `muster restore` on an empty directory"
    )]
    ThisCluster,
    /// The node is stopping.
    #[error("decoding the response was aborted")]
    Aborted,
}

impl From<muster_client::Error> for ReadError {
    fn from(error: muster_client::Error) -> Self {
        match error {
            muster_client::Error::Handshake(_) => Self::Handshake(error),
            _ if error.is_other_protocol() => DecodeError::Foreign.into(),
            _ => Self::Transport(error),
        }
    }
}

/// A mistake in the settings of a site.
#[derive(Debug, thiserror::Error)]
#[error("site {name}: {error}")]
pub struct SiteError {
    name: String,
    error: ReadError,
}

/// The members of a site, and the position of this reader in the listings of one of them.
pub struct Source {
    settings: SiteSettings,
    secrets: SecretStore,
    /// `None` until the CAs have been read. A failure drops it, so that a corrected file takes effect.
    client: Option<Client>,
    /// Index into the URLs.
    member: usize,
    /// Revisions belong to one run of one member.
    cursor: Option<(u64, u64)>,
}

impl std::fmt::Debug for Source {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Source").field("url", &self.url()).finish_non_exhaustive()
    }
}

impl Source {
    /// Creates a source that begins with the first URL.
    pub const fn new(settings: SiteSettings, secrets: SecretStore) -> Self {
        Self { settings, secrets, client: None, member: 0, cursor: None }
    }

    pub(crate) fn validate(&self) -> Result<(), SiteError> {
        let checked = self.connect().and_then(|_| self.token());
        checked.map(drop).map_err(|error| SiteError { name: self.settings.name.clone(), error })
    }

    /// Returns the URL that the next request goes to.
    pub fn url(&self) -> &str {
        self.settings.urls.get(self.member).map_or("", String::as_str)
    }

    /// Makes the next request ask for a whole listing.
    pub(crate) const fn forget_cursor(&mut self) {
        self.cursor = None;
    }

    /// Moves on to the next member, after a failure.
    pub fn rotate(&mut self) {
        self.member = (self.member + 1) % self.settings.urls.len().max(1);
        self.client = None;
        self.cursor = None;
    }

    fn connect(&self) -> Result<Client, ReadError> {
        Ok(Client::new(Some(Tls::load(self.settings.tls_ca.as_deref(), None)?)))
    }

    fn token(&self) -> Result<Option<Secret>, ReadError> {
        Ok(self.settings.token.as_ref().map(|token| self.secrets.resolve_reference(token)).transpose()?)
    }

    fn request(&self, token: Option<&Secret>) -> Result<Request<Bytes>, ReadError> {
        let scope = &self.settings.scope;
        let mut query = form_urlencoded::Serializer::new(String::new());
        let namespace =
            self.settings.mapping.remote_namespace().map(str::to_owned).or(scope.namespace.text());
        let services = Vec::from_iter(scope.service.included()).join(",");
        query.extend_pairs(namespace.map(|text| ("namespace", text)));
        query.extend_pairs(scope.group.text().map(|text| ("group", text)));
        query.append_pair("services", &services);
        if let Some((run, revision)) = self.cursor {
            query.extend_pairs([("run", run.to_string()), ("revision", revision.to_string())]);
        }
        let request = Request::get(format!("{}{}?{}", self.url(), ListServing::PATH, query.finish()));
        let mut request =
            request.body(Bytes::new()).map_err(|_| muster_client::Error::InvalidUrl("is not valid"))?;
        if let Some(token) = token {
            let value = HeaderValue::try_from(format!("Bearer {}", token.reveal().trim()));
            let mut value = value.map_err(|_| ReadError::InvalidToken)?;
            value.set_sensitive(true);
            request.headers_mut().insert(AUTHORIZATION, value);
        }
        Ok(request)
    }

    /// Reads the next listing. `own_id` identifies the reader's cluster.
    ///
    /// # Errors
    /// See [`ReadError`]. Call [`Self::rotate`] then.
    pub async fn read(&mut self, own_id: Option<&str>) -> Result<Decoded, ReadError> {
        let client = self.client.clone().map_or_else(|| self.connect(), Ok)?;
        self.client = Some(client.clone());
        let token = self.token()?;
        let request = self.request(token.as_ref())?;
        let (head, body) = Box::pin(client.send(request, IDLE_TIMEOUT)).await?.into_parts();
        if head.status != StatusCode::OK {
            let body = body.bytes(MAX_ERROR_BYTES).await.unwrap_or_default();
            return Err(refusal(&head, &body, token.as_ref()));
        }
        let body = tokio::time::timeout(TIMEOUT, read_body(body)).await.map_err(|_| ReadError::Endless)??;
        let scope = self.settings.scope.clone();
        let mapping = self.settings.mapping.clone();
        let decoding = tokio::task::spawn_blocking(move || listing::decode(&body, &scope, &mapping));
        let decoded = decoding.await.map_err(|_| ReadError::Aborted)??;
        if decoded.listing.is_delta && self.cursor.is_none() {
            return Err(DecodeError::Foreign.into());
        }
        if own_id.is_some() && decoded.cluster_id.as_deref() == own_id {
            return Err(ReadError::ThisCluster);
        }
        self.cursor = Some(decoded.cursor);
        Ok(decoded)
    }
}

async fn read_body(mut body: Body) -> Result<Vec<u8>, ReadError> {
    let mut bytes = Vec::new();
    loop {
        match body.chunk(IDLE_TIMEOUT).await {
            Ok(Some(chunk)) if chunk.len() > MAX_LISTING_BYTES - bytes.len() => {
                return Err(ReadError::Endless);
            }
            Ok(Some(chunk)) => bytes.extend_from_slice(&chunk),
            Ok(None) => return Ok(bytes),
            Err(muster_client::Error::ConnectionLost(_)) => return Err(DecodeError::Truncated.into()),
            Err(error) => return Err(error.into()),
        }
    }
}

/// Describes an error status, with the message of a node but nothing else of the body.
fn refusal(head: &Parts, body: &[u8], token: Option<&Secret>) -> ReadError {
    #[derive(Deserialize)]
    struct Failure {
        message: String,
        data: Option<String>,
    }

    let message = serde_json::from_slice::<Failure>(body).ok().map(|failure| {
        let mut text = failure.data.unwrap_or(failure.message);
        if let Some(token) = token.map(|token| token.reveal().trim()).filter(|token| !token.is_empty()) {
            text = text.replace(token, "…");
        }
        let text = muster_base::escape::line(&text);
        format!(" ({})", &text[..text.floor_char_boundary(MAX_MESSAGE_BYTES)])
    });
    // Only a member's refusal shows that the site can be reached.
    let is_from_member = head.headers.contains_key(ERROR_REASON_HEADER);
    match head.status {
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN if is_from_member => {
            ReadError::Refused(message.unwrap_or_default())
        }
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
            ReadError::Intercepted(message.unwrap_or_default())
        }
        StatusCode::NOT_FOUND | StatusCode::NOT_IMPLEMENTED => ReadError::NoRoute,
        status => ReadError::Status(status.as_u16(), message.unwrap_or_default()),
    }
}
