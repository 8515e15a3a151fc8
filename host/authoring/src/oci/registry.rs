//! Minimal client for the OCI distribution protocol 1.1: pushes and pulls one artifact.

use super::artifact::{ArtifactManifest, MANIFEST_TYPE, MAX_IMAGE_MANIFEST_BYTES, NamedPackage, OciArtifact};
use super::challenge::AuthChallenge;
use super::error::RegistryError;
use super::reference::{OciDigest, OciReference};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE, LOCATION, WWW_AUTHENTICATE};
use http::uri::{Authority, Scheme};
use http::{HeaderMap, Method, Request, Response, StatusCode, Uri};
use muster_base::secret::Secret;
use muster_client::{Client, Tls, address};
use std::path::PathBuf;
use std::time::Duration;
use url::Url;

/// Timeout for one request; enough for 64 MiB over a slow link.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);
/// Maximum size of a response other than a blob.
const MAX_RESPONSE_BYTES: usize = MAX_IMAGE_MANIFEST_BYTES;
/// Maximum number of redirects for a blob.
const MAX_REDIRECTS: usize = 5;
/// Maximum length of a quoted response body.
const MAX_EXCERPT_CHARS: usize = 300;

/// Credentials for a registry.
#[derive(Clone, Debug)]
pub(crate) struct RegistryCredentials {
    /// The user name.
    pub user: String,
    /// A password or token.
    pub password: Secret,
}

/// Connection options for a registry.
#[derive(Clone, Debug, Default)]
pub(crate) struct RegistryOptions {
    /// Whether to connect without TLS.
    pub plain_http: bool,
    /// PEM file with additional CA certificates.
    pub ca_file: Option<PathBuf>,
    /// Credentials, if any.
    pub credentials: Option<RegistryCredentials>,
}

/// Client for one repository of a registry.
pub(crate) struct RegistryClient {
    scheme: Scheme,
    authority: Authority,
    repository: String,
    http: Client,
    credentials: Option<RegistryCredentials>,
    /// The `Authorization` value, once a challenge has been answered.
    authorization: Option<String>,
}

struct RegistryRequest {
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
    max_response_bytes: usize,
}

impl RegistryRequest {
    fn new(method: Method, uri: Uri) -> Self {
        Self {
            method,
            uri,
            headers: HeaderMap::new(),
            body: Bytes::new(),
            max_response_bytes: MAX_RESPONSE_BYTES,
        }
    }

    fn with_body(mut self, content_type: &'static str, body: &Bytes) -> Self {
        self.headers.insert(CONTENT_TYPE, http::HeaderValue::from_static(content_type));
        self.body = body.clone();
        self
    }
}

impl RegistryClient {
    /// Creates a client for the repository of `reference`.
    ///
    /// # Errors
    /// Returns [`RegistryError::Certificates`] if the CA file is invalid.
    pub(crate) fn new(reference: &OciReference, options: RegistryOptions) -> Result<Self, RegistryError> {
        let RegistryOptions { plain_http, ca_file, credentials } = options;
        let invalid_host = |_| RegistryError::Exchange {
            host: reference.registry.clone(),
            reason: "expected HOST[:PORT]".into(),
        };
        Ok(Self {
            scheme: if plain_http { Scheme::HTTP } else { Scheme::HTTPS },
            authority: reference.registry.parse().map_err(invalid_host)?,
            repository: reference.repository.clone(),
            http: Client::new((!plain_http).then(|| Tls::load(ca_file.as_deref(), None)).transpose()?),
            credentials,
            authorization: None,
        })
    }

    /// Pushes the blobs, then the manifest under `tag` or its digest.
    ///
    /// # Errors
    /// See [`RegistryError`].
    pub(crate) async fn push(
        &mut self,
        artifact: &OciArtifact,
        tag: Option<&str>,
    ) -> Result<OciDigest, RegistryError> {
        for blob in artifact.blobs() {
            self.push_blob(blob).await?;
        }
        let digest = artifact.digest();
        let name = tag.map_or_else(|| digest.to_string(), str::to_owned);
        let outgoing = RegistryRequest::new(Method::PUT, self.uri(&format!("manifests/{name}"))?);
        self.send_expecting(outgoing.with_body(MANIFEST_TYPE, &artifact.manifest), StatusCode::CREATED)
            .await?;
        Ok(digest)
    }

    async fn push_blob(&mut self, blob: &Bytes) -> Result<(), RegistryError> {
        let digest = OciDigest::compute(blob);
        let head = RegistryRequest::new(Method::HEAD, self.uri(&format!("blobs/{digest}"))?);
        if self.send_authenticated(head).await?.status() == StatusCode::OK {
            return Ok(());
        }
        let begin = RegistryRequest::new(Method::POST, self.uri("blobs/uploads/")?);
        let begin = begin.with_body("application/octet-stream", &Bytes::new());
        let base = begin.uri.clone();
        let accepted = self.send_expecting(begin, StatusCode::ACCEPTED).await?;
        let location = self.location(&base, &accepted)?;
        let separator = if location.query().is_some() { '&' } else { '?' };
        let location = self.parse(&format!("{location}{separator}digest={digest}"))?;
        let put = RegistryRequest::new(Method::PUT, location).with_body("application/octet-stream", blob);
        self.send_expecting(put, StatusCode::CREATED).await.map(drop)
    }

    /// Pulls the plugin with this digest and verifies everything received.
    ///
    /// # Errors
    /// See [`RegistryError`].
    pub(crate) async fn pull(&mut self, digest: &OciDigest) -> Result<NamedPackage, RegistryError> {
        let mut outgoing = RegistryRequest::new(Method::GET, self.uri(&format!("manifests/{digest}"))?);
        outgoing.headers.insert(ACCEPT, http::HeaderValue::from_static(MANIFEST_TYPE));
        let manifest = self.send_expecting(outgoing, StatusCode::OK).await?.into_body();
        digest.check(&manifest)?;
        let artifact = ArtifactManifest::read(&manifest)?;
        let component = self.pull_blob(artifact.component(), artifact.size()).await?;
        Ok(artifact.into_package(component)?)
    }

    /// Downloads a blob, following redirects.
    async fn pull_blob(&mut self, digest: &OciDigest, size: usize) -> Result<Bytes, RegistryError> {
        let mut location = self.uri(&format!("blobs/{digest}"))?;
        for _ in 0..=MAX_REDIRECTS {
            let mut outgoing = RegistryRequest::new(Method::GET, location);
            outgoing.max_response_bytes = size.max(MAX_RESPONSE_BYTES);
            let method = outgoing.method.clone();
            let uri = outgoing.uri.clone();
            let response = self.send_authenticated(outgoing).await?;
            match response.status() {
                StatusCode::OK => return Ok(response.into_body()),
                StatusCode::MOVED_PERMANENTLY
                | StatusCode::FOUND
                | StatusCode::TEMPORARY_REDIRECT
                | StatusCode::PERMANENT_REDIRECT => location = self.location(&uri, &response)?,
                _ => return Err(status_error(method, &uri, &response)),
            }
        }
        Err(self.invalid_response("too many redirects"))
    }

    fn uri(&self, rest: &str) -> Result<Uri, RegistryError> {
        let scheme = &self.scheme;
        let authority = &self.authority;
        let repository = &self.repository;
        self.parse(&format!("{scheme}://{authority}/v2/{repository}/{rest}"))
    }

    fn parse(&self, text: &str) -> Result<Uri, RegistryError> {
        text.parse().map_err(|_| self.invalid_response(&format!("invalid URL {text:?}")))
    }

    fn invalid_response(&self, reason: &str) -> RegistryError {
        RegistryError::Exchange { host: self.authority.to_string(), reason: reason.to_owned() }
    }

    /// Resolves the response's `Location` header against `base`.
    fn location(&self, base: &Uri, response: &Response<Bytes>) -> Result<Uri, RegistryError> {
        let location = response.headers().get(LOCATION).and_then(|value| value.to_str().ok());
        let location =
            location.ok_or_else(|| self.invalid_response("the response has no Location header"))?;
        let resolved = Url::parse(&base.to_string()).and_then(|base| base.join(location));
        self.parse(
            resolved.map_err(|_| self.invalid_response(&format!("invalid URL {location:?}")))?.as_str(),
        )
    }

    async fn send_expecting(
        &mut self,
        outgoing: RegistryRequest,
        expected: StatusCode,
    ) -> Result<Response<Bytes>, RegistryError> {
        let method = outgoing.method.clone();
        let uri = outgoing.uri.clone();
        let response = self.send_authenticated(outgoing).await?;
        if response.status() == expected { Ok(response) } else { Err(status_error(method, &uri, &response)) }
    }

    /// Sends a request, and retries once with credentials if challenged.
    async fn send_authenticated(
        &mut self,
        outgoing: RegistryRequest,
    ) -> Result<Response<Bytes>, RegistryError> {
        let response = self.exchange(&outgoing).await?;
        if response.status() != StatusCode::UNAUTHORIZED || !self.is_registry(&outgoing.uri) {
            return Ok(response);
        }
        let challenges = response.headers().get_all(WWW_AUTHENTICATE).iter();
        let challenge = AuthChallenge::choose(challenges.filter_map(|value| value.to_str().ok()));
        self.authorization = Some(match challenge {
            Some(AuthChallenge::Basic) => self.basic_authorization()?,
            Some(AuthChallenge::Bearer { realm, service, scope }) => {
                self.bearer_authorization(&realm, service, scope).await?
            }
            None => return Ok(response),
        });
        let retried = self.exchange(&outgoing).await?;
        if retried.status() == StatusCode::UNAUTHORIZED && self.credentials.is_none() {
            return Err(RegistryError::Unauthorized { host: self.authority.to_string() });
        }
        Ok(retried)
    }

    fn basic_authorization(&self) -> Result<String, RegistryError> {
        let unauthorized = || RegistryError::Unauthorized { host: self.authority.to_string() };
        let RegistryCredentials { user, password } = self.credentials.as_ref().ok_or_else(unauthorized)?;
        Ok(format!("Basic {}", STANDARD.encode(format!("{user}:{}", password.reveal()))))
    }

    /// Fetches a bearer token and returns the `Authorization` value. Source: the distribution project's
    /// "Token Authentication Specification".
    async fn bearer_authorization(
        &self,
        realm: &str,
        service: Option<String>,
        scope: Option<String>,
    ) -> Result<String, RegistryError> {
        let mut query = form_urlencoded::Serializer::new(String::new());
        for (key, value) in [("service", service), ("scope", scope)] {
            if let Some(value) = value {
                query.append_pair(key, &value);
            }
        }
        let separator = if realm.contains('?') { '&' } else { '?' };
        let uri = self.parse(&format!("{realm}{separator}{}", query.finish()))?;
        let mut outgoing = RegistryRequest::new(Method::GET, uri);
        if self.credentials.is_some() {
            outgoing.headers.insert(AUTHORIZATION, self.header(&self.basic_authorization()?)?);
        }
        let response = self.exchange(&outgoing).await?;
        if response.status() == StatusCode::UNAUTHORIZED {
            return Err(RegistryError::Unauthorized { host: self.authority.to_string() });
        }
        if response.status() != StatusCode::OK {
            return Err(status_error(outgoing.method, &outgoing.uri, &response));
        }
        let body: serde_json::Value = serde_json::from_slice(response.body()).unwrap_or_default();
        let token = body["token"].as_str().or_else(|| body["access_token"].as_str());
        let token = token.ok_or_else(|| self.invalid_response("the token server returned no token"))?;
        Ok(format!("Bearer {token}"))
    }

    fn header(&self, text: &str) -> Result<http::HeaderValue, RegistryError> {
        let value = http::HeaderValue::from_str(text);
        let mut value =
            value.map_err(|_| self.invalid_response("the token or password is not a valid header value"))?;
        value.set_sensitive(true);
        Ok(value)
    }

    /// Returns whether `uri` is the registry itself. Blob redirects to other hosts must not receive
    /// credentials.
    fn is_registry(&self, uri: &Uri) -> bool {
        let origin = |uri: &Uri| address(uri).ok().map(|(host, port)| (host.to_ascii_lowercase(), port));
        let is_same_origin = |own: Uri| origin(&own).is_some_and(|own| Some(own) == origin(uri));
        uri.scheme() == Some(&self.scheme) && self.uri("").is_ok_and(is_same_origin)
    }

    async fn exchange(&self, outgoing: &RegistryRequest) -> Result<Response<Bytes>, RegistryError> {
        let host = outgoing.uri.host().unwrap_or_default().to_owned();
        let unreachable = |reason: String| RegistryError::Exchange { host: host.clone(), reason };
        if outgoing.uri.scheme() != Some(&self.scheme) {
            return Err(unreachable(format!("{} does not use {}", outgoing.uri, self.scheme)));
        }
        let request = self.build_request(outgoing)?;
        let response = self.http.fetch(request, REQUEST_TIMEOUT, outgoing.max_response_bytes).await;
        response.map_err(|error| unreachable(error.to_string()))
    }

    fn build_request(&self, outgoing: &RegistryRequest) -> Result<Request<Bytes>, RegistryError> {
        let mut request = Request::new(outgoing.body.clone());
        *request.method_mut() = outgoing.method.clone();
        *request.uri_mut() = outgoing.uri.clone();
        *request.headers_mut() = outgoing.headers.clone();
        let headers = request.headers_mut();
        let authorization = self.authorization.as_ref().filter(|_| self.is_registry(&outgoing.uri));
        if let Some(text) = authorization.filter(|_| !headers.contains_key(AUTHORIZATION)) {
            headers.insert(AUTHORIZATION, self.header(text)?);
        }
        Ok(request)
    }
}

/// Builds the error for an unexpected response status.
fn status_error(method: Method, uri: &Uri, response: &Response<Bytes>) -> RegistryError {
    let excerpt: String = String::from_utf8_lossy(response.body()).chars().take(MAX_EXCERPT_CHARS).collect();
    let excerpt = excerpt.split_whitespace().collect::<Vec<_>>().join(" ");
    // Omit the query, which may contain a session token.
    let uri = format!("{}{}", uri.authority().map(Authority::as_str).unwrap_or_default(), uri.path());
    RegistryError::UnexpectedStatus { method, uri, status: response.status(), excerpt }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::SocketAddr;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    /// Starts a mock server that responds by request line prefix, and with 404 otherwise.
    #[allow(clippy::disallowed_methods, reason = "the task ends with the test")]
    async fn server(responses: Vec<(&'static str, String)>) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = Vec::new();
                while !request.windows(4).any(|end| end == b"\r\n\r\n") {
                    if stream.read_buf(&mut request).await.unwrap() == 0 {
                        break;
                    }
                }
                let request = String::from_utf8_lossy(&request);
                let matched = responses.iter().find(|(prefix, _)| request.starts_with(prefix));
                let response = matched.map_or("404 Not Found\r\n", |(_, response)| response);
                let (head, body) = response.split_once("\n\n").unwrap_or((response.trim_end(), ""));
                let head = head.replace('\n', "\r\n");
                let length = body.len();
                let response = format!("HTTP/1.1 {head}\r\nContent-Length: {length}\r\n\r\n{body}");
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        });
        address
    }

    fn registry(address: SocketAddr) -> RegistryClient {
        let reference: OciReference = format!("{address}/a/b").parse().unwrap();
        RegistryClient::new(&reference, RegistryOptions { plain_http: true, ..RegistryOptions::default() })
            .unwrap()
    }

    #[tokio::test]
    async fn upload_follows_a_relative_location() {
        for location in ["session1?state=a", "./session1?state=a", "/v2/a/b/blobs/uploads/session1?state=a"] {
            let accepted = format!("202 Accepted\nLocation: {location}");
            let created = "201 Created".to_owned();
            let upload = "PUT /v2/a/b/blobs/uploads/session1?state=a&digest=sha256:";
            let address = server(vec![("POST /v2/a/b/blobs/uploads/ ", accepted), (upload, created)]).await;
            registry(address).push_blob(&Bytes::from_static(b"blob")).await.unwrap();
        }
    }

    #[tokio::test]
    async fn blob_download_follows_redirects_across_hosts() {
        let second = ("GET /second/blob?key=1 ", "200 OK\n\nblob".to_owned());
        let first = ("GET /first/one ", "302 Found\nLocation: /second/blob?key=1".to_owned());
        let store = server(vec![first, second]).await;
        let redirect = format!("307 Temporary Redirect\nLocation: http://{store}/first/one");
        let address = server(vec![("GET /v2/a/b/blobs/sha256:", redirect)]).await;
        let blob = registry(address).pull_blob(&OciDigest::compute(b"blob"), 4).await.unwrap();
        assert_eq!(blob, b"blob"[..]);
    }

    #[tokio::test]
    async fn bearer_challenge_fetches_a_token() {
        let token = "GET /token?service=reg&scope=repository%3Aa%2Fb%3Apull ";
        let token_server = server(vec![(token, "200 OK\n\n{\"token\":\"t\"}".to_owned())]).await;
        let challenge = format!(
            "401 Unauthorized\nWWW-Authenticate: Bearer realm=\"http://{token_server}/token\",service=reg,scope = \"repository:a/b:pull\""
        );
        let mut registry = registry(server(vec![("GET /v2/a/b/blobs/", challenge)]).await);
        // The request is retried with the token, but this mock always returns 401.
        let error = registry.pull_blob(&OciDigest::compute(b"blob"), 4).await.unwrap_err();
        assert!(matches!(error, RegistryError::Unauthorized { .. }), "{error}");
        assert_eq!(registry.authorization.as_deref(), Some("Bearer t"));
    }

    #[test]
    fn default_port_may_be_omitted_from_a_location() {
        let reference: OciReference = "registry.host:443/a/b".parse().unwrap();
        let registry = RegistryClient::new(&reference, RegistryOptions::default()).unwrap();
        let response = Response::builder().header(LOCATION, "../upload").body(Bytes::new()).unwrap();
        let location = registry.location(&registry.uri("blobs/uploads/").unwrap(), &response).unwrap();
        assert_eq!(location, "https://registry.host/v2/a/b/blobs/upload");
        assert!(registry.is_registry(&location));
    }

    #[test]
    fn credentials_are_sent_only_to_the_registry() {
        let reference: OciReference = "registry.host:5000/a/b".parse().unwrap();
        let credentials = RegistryCredentials { user: "me".into(), password: Secret::new("hush") };
        let options = RegistryOptions { plain_http: true, ca_file: None, credentials: Some(credentials) };
        let mut registry = RegistryClient::new(&reference, options).unwrap();
        registry.authorization = Some(registry.basic_authorization().unwrap());
        let authorization = |text: &str| {
            let outgoing = RegistryRequest::new(Method::GET, text.parse().unwrap());
            let headers = registry.build_request(&outgoing).unwrap().headers().clone();
            assert!(!format!("{headers:?}").contains("bWU6aHVzaA"), "the password appears in debug output");
            headers.contains_key(AUTHORIZATION)
        };
        assert!(authorization("http://registry.host:5000/v2/"));
        for other in
            ["http://registry.host/v2/", "https://registry.host:5000/v2/", "http://elsewhere.host:5000/v2/"]
        {
            assert!(!authorization(other), "{other}");
        }
    }
}
