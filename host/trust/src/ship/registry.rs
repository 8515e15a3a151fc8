//! Minimal client for the OCI distribution protocol 1.1: pushes and pulls one artifact.
//!
//! A command makes only five or six requests, so each uses its own connection.

use super::artifact::{Artifact, MANIFEST_TYPE, MAX_IMAGE_MANIFEST, Named, Shipped};
use super::challenge::Challenge;
use super::error::RegistryError;
use super::place;
use super::reference::{Digest, Reference};
use super::transport::{Answer, Stream, connector, refused, send};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, HOST, LOCATION, WWW_AUTHENTICATE};
use http::uri::{Authority, PathAndQuery, Scheme};
use http::{HeaderMap, Method, Request, StatusCode, Uri};
use http_body_util::Full;
use muster_base::secret::Secret;
use rustls::pki_types::ServerName;
use std::path::PathBuf;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

/// Timeout for connecting.
const CONNECT_MOST: Duration = Duration::from_secs(15);
/// Timeout for one request; enough for 64 MiB over a slow link.
const EXCHANGE_MOST: Duration = Duration::from_secs(300);
/// Maximum size of a response other than a blob.
const MOST_BYTES: usize = MAX_IMAGE_MANIFEST;
/// Maximum number of redirects for a blob.
const MOST_REDIRECTS: usize = 5;
/// Credentials for a registry.
#[derive(Clone, Debug)]
pub struct Credentials {
    /// The user name.
    pub user: String,
    /// A password or token.
    pub password: Secret,
}

/// Connection options for a registry.
#[derive(Clone, Debug, Default)]
pub struct RegistryOptions {
    /// Whether to connect without TLS.
    pub plain_http: bool,
    /// PEM file with additional CA certificates.
    pub authorities: Option<PathBuf>,
    /// Credentials, if any.
    pub credentials: Option<Credentials>,
}

/// Client for one repository of a registry.
pub struct Registry {
    scheme: Scheme,
    authority: Authority,
    repository: String,
    tls: Option<TlsConnector>,
    credentials: Option<Credentials>,
    /// The `Authorization` value, once a challenge has been answered.
    authorization: Option<String>,
}

struct Ask {
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
    most: usize,
}

impl Ask {
    fn new(method: Method, uri: Uri) -> Self {
        Self { method, uri, headers: HeaderMap::new(), body: Bytes::new(), most: MOST_BYTES }
    }

    fn with(mut self, content_type: &'static str, body: &Bytes) -> Self {
        self.headers.insert(CONTENT_TYPE, http::HeaderValue::from_static(content_type));
        self.body = body.clone();
        self
    }
}

impl Registry {
    /// Creates a client for the repository of `reference`.
    ///
    /// # Errors
    /// Returns [`RegistryError::Certificates`] if the CA file is invalid.
    pub fn new(reference: &Reference, options: RegistryOptions) -> Result<Self, RegistryError> {
        let RegistryOptions { plain_http, authorities, credentials } = options;
        let why = |_| RegistryError::Unreachable {
            host: reference.registry.clone(),
            why: "expected HOST[:PORT]".into(),
        };
        Ok(Self {
            scheme: if plain_http { Scheme::HTTP } else { Scheme::HTTPS },
            authority: reference.registry.parse().map_err(why)?,
            repository: reference.repository.clone(),
            tls: if plain_http { None } else { Some(connector(authorities.as_deref(), None)?) },
            credentials,
            authorization: None,
        })
    }

    /// Pushes the blobs, then the manifest under `tag` or its digest.
    ///
    /// # Errors
    /// See [`RegistryError`].
    pub async fn push(&mut self, artifact: &Artifact, tag: Option<&str>) -> Result<Digest, RegistryError> {
        for blob in artifact.blobs() {
            self.push_blob(blob).await?;
        }
        let digest = artifact.digest();
        let name = tag.map_or_else(|| digest.to_string(), str::to_owned);
        let ask = Ask::new(Method::PUT, self.uri(&format!("manifests/{name}"))?);
        self.expect(ask.with(MANIFEST_TYPE, &artifact.manifest), &[StatusCode::CREATED]).await?;
        Ok(digest)
    }

    async fn push_blob(&mut self, blob: &Bytes) -> Result<(), RegistryError> {
        let digest = Digest::of(blob);
        let there = Ask::new(Method::HEAD, self.uri(&format!("blobs/{digest}"))?);
        if self.ask(there).await?.status == StatusCode::OK {
            return Ok(());
        }
        let begin = Ask::new(Method::POST, self.uri("blobs/uploads/")?);
        let begin = begin.with("application/octet-stream", &Bytes::new());
        let asked = begin.uri.clone();
        let begun = self.expect(begin, &[StatusCode::ACCEPTED]).await?;
        let place = self.location(&asked, &begun)?;
        let join = if place.query().is_some() { '&' } else { '?' };
        let place = self.parse(&format!("{place}{join}digest={digest}"))?;
        let put = Ask::new(Method::PUT, place).with("application/octet-stream", blob);
        self.expect(put, &[StatusCode::CREATED]).await.map(drop)
    }

    /// Pulls the plugin with this digest and verifies everything received.
    ///
    /// # Errors
    /// See [`RegistryError`].
    pub async fn pull(&mut self, digest: &Digest) -> Result<Named, RegistryError> {
        let mut ask = Ask::new(Method::GET, self.uri(&format!("manifests/{digest}"))?);
        ask.headers.insert(ACCEPT, http::HeaderValue::from_static(MANIFEST_TYPE));
        let manifest = self.expect(ask, &[StatusCode::OK]).await?.body;
        digest.check(&manifest)?;
        let shipped = Shipped::read(&manifest)?;
        let component = self.blob(shipped.component(), shipped.size()).await?;
        Ok(shipped.with(component)?)
    }

    /// Downloads a blob, following redirects.
    async fn blob(&mut self, digest: &Digest, size: usize) -> Result<Bytes, RegistryError> {
        let mut place = self.uri(&format!("blobs/{digest}"))?;
        for _ in 0..=MOST_REDIRECTS {
            let mut ask = Ask::new(Method::GET, place);
            ask.most = size.max(MOST_BYTES);
            let (method, uri) = (ask.method.clone(), ask.uri.clone());
            let answer = self.ask(ask).await?;
            match answer.status {
                StatusCode::OK => return Ok(answer.body),
                StatusCode::MOVED_PERMANENTLY
                | StatusCode::FOUND
                | StatusCode::TEMPORARY_REDIRECT
                | StatusCode::PERMANENT_REDIRECT => place = self.location(&uri, &answer)?,
                _ => return Err(refused(method, &uri, &answer)),
            }
        }
        Err(self.nonsense("too many redirects"))
    }

    fn uri(&self, rest: &str) -> Result<Uri, RegistryError> {
        let (scheme, authority, repository) = (&self.scheme, &self.authority, &self.repository);
        self.parse(&format!("{scheme}://{authority}/v2/{repository}/{rest}"))
    }

    fn parse(&self, text: &str) -> Result<Uri, RegistryError> {
        text.parse().map_err(|_| self.nonsense(&format!("invalid URL {text:?}")))
    }

    fn nonsense(&self, why: &str) -> RegistryError {
        RegistryError::Answer { host: self.authority.to_string(), why: why.to_owned() }
    }

    /// Resolves the response's `Location` header against `base`.
    fn location(&self, asked: &Uri, answer: &Answer) -> Result<Uri, RegistryError> {
        let said = answer.headers.get(LOCATION).and_then(|value| value.to_str().ok());
        let said = said.ok_or_else(|| self.nonsense("the response has no Location header"))?;
        place::resolve(asked, said).map_err(|_| self.nonsense(&format!("invalid URL {said:?}")))
    }

    async fn expect(&mut self, ask: Ask, good: &[StatusCode]) -> Result<Answer, RegistryError> {
        let (method, uri) = (ask.method.clone(), ask.uri.clone());
        let answer = self.ask(ask).await?;
        if good.contains(&answer.status) { Ok(answer) } else { Err(refused(method, &uri, &answer)) }
    }

    /// Sends a request, and retries once with credentials if challenged.
    async fn ask(&mut self, ask: Ask) -> Result<Answer, RegistryError> {
        let answer = self.exchange(&ask).await?;
        if answer.status != StatusCode::UNAUTHORIZED || !self.is_registry(&ask.uri) {
            return Ok(answer);
        }
        let challenges = answer.headers.get_all(WWW_AUTHENTICATE).iter();
        let challenge = Challenge::choose(challenges.filter_map(|value| value.to_str().ok()));
        self.authorization = Some(match challenge {
            Some(Challenge::Basic) => self.basic()?,
            Some(Challenge::Bearer { realm, service, scope }) => self.token(&realm, service, scope).await?,
            None => return Ok(answer),
        });
        let again = self.exchange(&ask).await?;
        if again.status == StatusCode::UNAUTHORIZED && self.credentials.is_none() {
            return Err(RegistryError::Unauthorized { host: self.authority.to_string() });
        }
        Ok(again)
    }

    fn basic(&self) -> Result<String, RegistryError> {
        let unknown = || RegistryError::Unauthorized { host: self.authority.to_string() };
        let Credentials { user, password } = self.credentials.as_ref().ok_or_else(unknown)?;
        Ok(format!("Basic {}", STANDARD.encode(format!("{user}:{}", password.reveal()))))
    }

    /// Source: the distribution project's "Token Authentication Specification".
    async fn token(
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
        let join = if realm.contains('?') { '&' } else { '?' };
        let uri = self.parse(&format!("{realm}{join}{}", query.finish()))?;
        let mut ask = Ask::new(Method::GET, uri);
        if self.credentials.is_some() {
            ask.headers.insert(AUTHORIZATION, self.header(&self.basic()?)?);
        }
        let answer = self.exchange(&ask).await?;
        if answer.status == StatusCode::UNAUTHORIZED {
            return Err(RegistryError::Unauthorized { host: self.authority.to_string() });
        }
        if answer.status != StatusCode::OK {
            return Err(refused(ask.method, &ask.uri, &answer));
        }
        let said: serde_json::Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        let token = said["token"].as_str().or_else(|| said["access_token"].as_str());
        let token = token.ok_or_else(|| self.nonsense("the token server returned no token"))?;
        Ok(format!("Bearer {token}"))
    }

    fn header(&self, text: &str) -> Result<http::HeaderValue, RegistryError> {
        let value = http::HeaderValue::from_str(text);
        let mut value = value.map_err(|_| self.nonsense("the token or password is not a valid header value"))?;
        value.set_sensitive(true);
        Ok(value)
    }

    /// Returns whether `uri` is the registry itself. Blob redirects to other hosts must not receive
    /// credentials.
    fn is_registry(&self, uri: &Uri) -> bool {
        uri.scheme() == Some(&self.scheme) && uri.authority() == Some(&self.authority)
    }

    async fn exchange(&self, ask: &Ask) -> Result<Answer, RegistryError> {
        let host = ask.uri.host().unwrap_or_default().to_owned();
        let unreachable = |why: String| RegistryError::Unreachable { host: host.clone(), why };
        if ask.uri.scheme() != Some(&self.scheme) {
            return Err(unreachable(format!("{} does not use {}", ask.uri, self.scheme)));
        }
        let request = self.request(ask)?;
        let bare = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let port = ask.uri.port_u16().unwrap_or(if self.tls.is_some() { 443 } else { 80 });
        let connecting = async {
            let stream = TcpStream::connect((bare.as_str(), port)).await?;
            match &self.tls {
                None => Ok(Stream::Plain(stream)),
                Some(tls) => {
                    let name = ServerName::try_from(bare.clone()).map_err(std::io::Error::other)?;
                    tls.connect(name, stream).await.map(|stream| Stream::Tls(Box::new(stream)))
                }
            }
        };
        let connected = tokio::time::timeout(CONNECT_MOST, connecting).await;
        let connected =
            connected.map_err(|_| unreachable(format!("no connection within {CONNECT_MOST:?}")))?;
        let exchange = async {
            match connected.map_err(|error| error.to_string())? {
                Stream::Plain(stream) => send(stream, request, ask.most).await,
                Stream::Tls(stream) => send(stream, request, ask.most).await,
            }
        };
        let answered = tokio::time::timeout(EXCHANGE_MOST, exchange).await;
        answered.map_err(|_| unreachable(format!("no response within {EXCHANGE_MOST:?}")))?.map_err(unreachable)
    }

    fn request(&self, ask: &Ask) -> Result<Request<Full<Bytes>>, RegistryError> {
        let path = ask.uri.path_and_query().map_or("/", PathAndQuery::as_str);
        let authority = ask.uri.authority().map(Authority::as_str).unwrap_or_default();
        let mut request = Request::new(Full::new(ask.body.clone()));
        *request.method_mut() = ask.method.clone();
        *request.uri_mut() = self.parse(path)?;
        *request.headers_mut() = ask.headers.clone();
        let headers = request.headers_mut();
        headers.insert(HOST, self.header(authority)?);
        if ask.method == Method::POST || ask.method == Method::PUT {
            headers.insert(CONTENT_LENGTH, ask.body.len().into());
        }
        let told = self.authorization.as_ref().filter(|_| self.is_registry(&ask.uri));
        if let Some(text) = told.filter(|_| !headers.contains_key(AUTHORIZATION)) {
            headers.insert(AUTHORIZATION, self.header(text)?);
        }
        Ok(request)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::SocketAddr;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    /// Starts a mock server that responds by request line prefix, and with 404 otherwise.
    #[allow(clippy::disallowed_methods, reason = "it ends with the test")]
    async fn server(answers: Vec<(&'static str, String)>) -> SocketAddr {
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
                let known = answers.iter().find(|(first, _)| request.starts_with(first));
                let answer = known.map_or("404 Not Found\r\n", |(_, answer)| answer);
                let (head, body) = answer.split_once("\n\n").unwrap_or((answer.trim_end(), ""));
                let head = head.replace('\n', "\r\n");
                let length = body.len();
                let answer = format!("HTTP/1.1 {head}\r\nContent-Length: {length}\r\n\r\n{body}");
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        });
        address
    }

    fn registry(at: SocketAddr) -> Registry {
        let reference: Reference = format!("{at}/a/b").parse().unwrap();
        Registry::new(&reference, RegistryOptions { plain_http: true, ..RegistryOptions::default() }).unwrap()
    }

    #[tokio::test]
    async fn an_upload_goes_on_where_the_registry_says_relative_to_what_was_asked() {
        for place in ["session1?state=a", "./session1?state=a", "/v2/a/b/blobs/uploads/session1?state=a"] {
            let begun = format!("202 Accepted\nLocation: {place}");
            let done = "201 Created".to_owned();
            let taken = "PUT /v2/a/b/blobs/uploads/session1?state=a&digest=sha256:";
            let at = server(vec![("POST /v2/a/b/blobs/uploads/ ", begun), (taken, done)]).await;
            registry(at).push_blob(&Bytes::from_static(b"blob")).await.unwrap();
        }
    }

    #[tokio::test]
    async fn a_blob_may_be_elsewhere_and_there_in_another_place() {
        let second = ("GET /second/blob?key=1 ", "200 OK\n\nblob".to_owned());
        let first = ("GET /first/one ", "302 Found\nLocation: /second/blob?key=1".to_owned());
        let store = server(vec![first, second]).await;
        let sent = format!("307 Temporary Redirect\nLocation: http://{store}/first/one");
        let at = server(vec![("GET /v2/a/b/blobs/sha256:", sent)]).await;
        let blob = registry(at).blob(&Digest::of(b"blob"), 4).await.unwrap();
        assert_eq!(blob, b"blob"[..]);
    }

    #[tokio::test]
    async fn a_token_is_fetched_as_the_challenge_says() {
        let token = "GET /token?service=reg&scope=repository%3Aa%2Fb%3Apull ";
        let giver = server(vec![(token, "200 OK\n\n{\"token\":\"t\"}".to_owned())]).await;
        let wanted = format!(
            "401 Unauthorized\nWWW-Authenticate: Bearer realm=\"http://{giver}/token\",service=reg,scope = \"repository:a/b:pull\""
        );
        let mut registry = registry(server(vec![("GET /v2/a/b/blobs/", wanted)]).await);
        // The request is retried with the token, but this mock always returns 401.
        let refused = registry.blob(&Digest::of(b"blob"), 4).await.unwrap_err();
        assert!(matches!(refused, RegistryError::Unauthorized { .. }), "{refused}");
        assert_eq!(registry.authorization.as_deref(), Some("Bearer t"));
    }

    #[test]
    fn credentials_are_for_the_registry_itself_and_nobody_else() {
        let reference: Reference = "registry.host:5000/a/b".parse().unwrap();
        let credentials = Credentials { user: "me".into(), password: Secret::new("hush") };
        let options = RegistryOptions { plain_http: true, authorities: None, credentials: Some(credentials) };
        let mut registry = Registry::new(&reference, options).unwrap();
        registry.authorization = Some(registry.basic().unwrap());
        let told = |text: &str| {
            let ask = Ask::new(Method::GET, text.parse().unwrap());
            let headers = registry.request(&ask).unwrap().headers().clone();
            assert!(!format!("{headers:?}").contains("bWU6aHVzaA"), "shown");
            headers.contains_key(AUTHORIZATION)
        };
        assert!(told("http://registry.host:5000/v2/"));
        for other in
            ["http://registry.host/v2/", "https://registry.host:5000/v2/", "http://elsewhere.host:5000/v2/"]
        {
            assert!(!told(other), "{other}");
        }
    }
}
