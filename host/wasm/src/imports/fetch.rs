//! `fetch`: one HTTP/1.1 exchange, without redirects. A health check talks to its target, and to those URLs in the
//! settings its manifest names whose addresses are granted; a lookup talks to the URLs that its manifest names.
//! Headers may refer to secrets that the guest is not told.

use crate::bindings::since_v0_1_4::fetch::{FetchError, Host, Request, Response, SecureError};
use crate::input::sealed_secrets::{self, Unsealed};
use crate::net::connection::connect_tcp;
use crate::net::dns::{self, DnsError};
use crate::net::resolver::{ResolveError, resolve};
use crate::net::tls::{self, AbortOnDrop, Plan, Wishes};
use crate::policy::call_scope::Reach;
use crate::sandbox::guest_state::{CallState, GuestState};
use crate::sandbox::probe_replay::{Answer, Move, Reply, Wanted, is_same};
use crate::sanitize::one_line;
use crate::trace::Turn;
use http::{HeaderMap, HeaderName, HeaderValue, Method, Uri, header};
use http_body_util::{BodyExt as _, Full};
use hyper::{body::Incoming, client::conn::http1};
use hyper_util::rt::TokioIo;
use muster_base::self_connections;
use muster_core::plugin::SettingProblem;
use serde_json::json;
use std::{
    error::Error,
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::Instant,
};
use wasmtime::component::Resource;

/// Bytes of a body that a health check gets at most.
const CHECK_BODY: usize = 64 << 10;
/// Bytes of a body that a lookup gets at most.
const LOOKUP_BODY: usize = 1 << 20;
/// Bytes of a whole header section.
const HEADER_BYTES: usize = 64 << 10;
/// Lines of a header section that a plugin sends.
const HEADER_LINES: usize = 100;
/// Lines of a header section that a server answers. What bounds it is [`HEADER_BYTES`].
const ANSWER_LINES: usize = 500;
/// Bytes of a path that is asked for.
const PATH_BYTES: usize = 8 << 10;

/// Where a request goes.
struct Destination {
    tls: Option<Plan>,
    host: Peer,
    authority: String,
    path: String,
    most: usize,
    /// the guest may say which host it means
    own_host: bool,
}

enum Peer {
    Addresses(Vec<SocketAddr>),
    Name(String, u16),
}

impl From<FetchError> for SecureError {
    fn from(error: FetchError) -> Self {
        Self::Failed(error)
    }
}

impl From<SettingProblem> for SecureError {
    fn from(problem: SettingProblem) -> Self {
        Self::Settings(problem.into())
    }
}

/// Of an exchange without wishes.
fn plainly(error: SecureError) -> FetchError {
    match error {
        SecureError::Failed(error) => error,
        SecureError::Settings(problem) => FetchError::Tls(problem.message),
    }
}

impl Host for GuestState {
    async fn send(
        &mut self,
        endpoint: Option<String>,
        request: Request,
    ) -> wasmtime::Result<Result<Response, FetchError>> {
        let answer = self.answer(endpoint, request, Wanted::All, None).await?;
        Ok(answer.map_err(plainly))
    }

    async fn status(
        &mut self,
        endpoint: Option<String>,
        request: Request,
    ) -> wasmtime::Result<Result<u16, FetchError>> {
        let answer = self.answer(endpoint, request, Wanted::Status, None).await?;
        Ok(answer.map(|response| response.status).map_err(plainly))
    }

    async fn send_secure(
        &mut self,
        endpoint: Option<String>,
        request: Request,
        how: Resource<Wishes>,
    ) -> wasmtime::Result<Answer> {
        let how = Arc::new(self.table.get(&how)?.clone());
        self.answer(endpoint, request, Wanted::All, Some(how)).await
    }

    async fn status_secure(
        &mut self,
        endpoint: Option<String>,
        request: Request,
        how: Resource<Wishes>,
    ) -> wasmtime::Result<Result<u16, SecureError>> {
        let how = Arc::new(self.table.get(&how)?.clone());
        let answer = self.answer(endpoint, request, Wanted::Status, Some(how)).await?;
        Ok(answer.map(|response| response.status))
    }
}

impl GuestState {
    /// In traces all are `fetch.send`, with `tls` when it was wished.
    async fn answer(
        &mut self,
        endpoint: Option<String>,
        request: Request,
        wanted: Wanted,
        how: Option<Arc<Wishes>>,
    ) -> wasmtime::Result<Answer> {
        let began = Instant::now();
        self.call.elsewhere = endpoint.is_some() && self.call.target().is_some();
        let turn = self.call.turn("fetch.send", |sent| {
            let mut input = json!({
                "endpoint": endpoint, "method": request.method, "path": sent.value(request.path.as_str()),
                "headers": sent.value(json!(request.headers)), "body": sent.bytes(&request.body),
                "timeout-ms": request.timeout_ms,
            });
            if let Some(how) = &how {
                input["tls"] = sent.value(how.words());
            }
            input
        })?;
        let pending = match turn {
            Turn::Played(answer) => {
                self.call.elsewhere = false;
                return Ok(answer);
            }
            Turn::Live(pending) => pending,
        };
        let asked = || format!("{} {}", one_line(&request.method, 16), one_line(&request.path, 256));
        let asked = self.call.trace.is_some().then(asked).unwrap_or_default();
        let is_it = |made: &Move| {
            matches!(made, Move::Fetch(known, what, by)
                if *what == wanted && *by == how && is_same(known, &request))
        };
        let answer = match self.call.opening.reply(|made| endpoint.is_none() && is_it(made))? {
            Some(Reply::Fetched(answer)) => *answer,
            _ => self.fetch(endpoint.as_deref(), request, wanted, how).await,
        };
        self.call.elsewhere = false;
        self.call.note("fetch.send", began, || match &answer {
            Ok(response) => format!("{asked}: {}, {} bytes", response.status, response.body.len()),
            Err(SecureError::Failed(error)) => format!("{asked}: {error}"),
            Err(SecureError::Settings(problem)) => {
                format!("{asked}: setting {:?} {}", problem.key, problem.message)
            }
        });
        self.call.done(&pending, began, || answer.clone());
        Ok(answer)
    }
}

/// A request that is ready to be sent.
struct Sending {
    destination: Destination,
    request: Outgoing,
    /// when the guest has had enough; none when it waits until its call ends
    ends: Option<Instant>,
}

impl CallState {
    /// One exchange with the target of the running check.
    pub(crate) async fn ask_target(
        &mut self,
        request: Request,
        wanted: Wanted,
        how: Option<&Arc<Wishes>>,
    ) -> Answer {
        let sending = self.prepared(None, request, how)?;
        self.exchange(sending, wanted).await
    }

    fn prepared(
        &mut self,
        endpoint: Option<&str>,
        mut request: Request,
        how: Option<&Arc<Wishes>>,
    ) -> Result<Sending, SecureError> {
        let destination = self.destination(endpoint, &request, how.map(|how| &**how))?;
        self.fill_in(&mut request)?;
        self.take_connection().ok_or(FetchError::Denied)?;
        self.take_traffic(request.body.len() as u64).ok_or(FetchError::Denied)?;
        let limit = request.timeout_ms.map(|ms| Duration::from_millis(ms.into()));
        // the end of the call is its time limit
        let ends = limit.filter(|limit| *limit < self.remaining()).map(|limit| Instant::now() + limit);
        let request = prepare(&destination, request)?;
        Ok(Sending { destination, request, ends })
    }

    async fn exchange(&mut self, sending: Sending, wanted: Wanted) -> Answer {
        let Sending { destination, request, ends } = sending;
        let most = destination.most;
        // nothing can be read in a status
        let unsealed = self.unsealed.as_deref().filter(|_| wanted == Wanted::All);
        // a secret that the bound cuts through is found as well
        let longest = unsealed.map_or(0, Unsealed::longest);
        let read = (wanted == Wanted::All).then_some(most + longest);
        let mut answer = match (destination.tls, destination.host) {
            // what most checks do, hundreds of times a second: without a task of its own. Boxed, here and below: it
            // would otherwise be copied with every exchange
            (None, Peer::Addresses(addresses)) => {
                self.wait(within(ends, Box::pin(plain(addresses, request, read)))).await?
            }
            (tls, host) => self.outside(ends, Box::pin(exchange(tls, host, request, read))).await?,
        };
        if let Ok(response) = &mut answer {
            if let Some(unsealed) = self.unsealed.as_deref().filter(|_| wanted == Wanted::All) {
                strike(unsealed, response, most);
            }
            self.traffic = self.traffic.saturating_sub(response.body.len() as u64);
        }
        answer
    }

    /// Waits for something in a task of its own: TLS and DNS want more stack than a guest's fiber has (trap 9).
    async fn outside<T: Send + 'static>(
        &mut self,
        ends: Option<Instant>,
        what: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, FetchError> {
        #[allow(clippy::disallowed_methods, reason = "ends with the guest's call, which has a deadline")]
        let task = AbortOnDrop(tokio::spawn(what));
        let answer = self.wait(within(ends, task.finish())).await?;
        answer.ok_or_else(|| FetchError::Other("broken off".into()))
    }

    /// Where the request goes, as far as the manifest says.
    fn destination(
        &mut self,
        endpoint: Option<&str>,
        request: &Request,
        how: Option<&Wishes>,
    ) -> Result<Destination, SecureError> {
        let settings = self.settings.clone().unwrap_or_default();
        let (endpoints, most) = match (&self.reach, endpoint) {
            (Reach::Target(address, _), None) => {
                let plain = to_target(*address, &request.path);
                let Some(how) = how else { return Ok(plain) };
                let name = self.target_name().unwrap_or_default();
                return Ok(plain.over(Plan::for_http(how, &settings, &name)?, how));
            }
            (Reach::Target(_, endpoints), Some(_)) => (endpoints.clone().unwrap_or_default(), CHECK_BODY),
            (Reach::Lookup(_, endpoints, _), Some(_)) => (Arc::clone(endpoints), LOOKUP_BODY),
            _ => return Err(FetchError::Denied.into()),
        };
        let key = endpoint.unwrap_or_default();
        match endpoints.get(key) {
            Some(Some(url)) => {
                let (place, name) = endpoint_of(url, &request.path, most)?;
                match (name, how) {
                    (Some(name), how) => {
                        let wishes = Wishes::default();
                        let tls = Plan::for_http(how.unwrap_or(&wishes), &settings, &name)?;
                        Ok(Destination { tls: Some(tls), ..place })
                    }
                    (None, None) => Ok(place),
                    // who wishes TLS never gets less
                    (None, Some(_)) => Err(wrong_url("must begin with https://").into()),
                }
            }
            // it may, but there is none
            Some(None) => {
                self.refuse_withheld();
                Err(FetchError::Denied.into())
            }
            None => {
                self.refuse_name("fetch", endpoints.keys().cloned().collect(), key);
                Err(FetchError::Denied.into())
            }
        }
    }

    /// Puts secrets into the headers that refer to them.
    fn fill_in(&mut self, request: &mut Request) -> Result<(), FetchError> {
        for (_, value) in &mut request.headers {
            match sealed_secrets::fill(self.unsealed.as_deref(), value) {
                Ok(filled) => *value = filled,
                Err(missing) => {
                    if !missing.is_granted {
                        let granted = self.unsealed.as_ref().map(|unsealed| unsealed.keys());
                        let granted = granted.unwrap_or_default();
                        self.refuse_name("sealed-secrets", granted, &missing.key);
                    }
                    return Err(FetchError::Denied);
                }
            }
        }
        Ok(())
    }
}

impl GuestState {
    /// The exchange itself. A check's first one is kept as its opening.
    async fn fetch(
        &mut self,
        endpoint: Option<&str>,
        request: Request,
        wanted: Wanted,
        how: Option<Arc<Wishes>>,
    ) -> Answer {
        let kept = (endpoint.is_none() && self.call.opening.listens()).then(|| request.clone());
        let answer = self.exchange(endpoint, request, wanted, how.as_ref()).await;
        match kept {
            Some(request) => {
                self.call.opening.hear(|| Move::Fetch(Box::new(request), wanted, how), answer.is_ok())
            }
            None => self.call.opening.end(),
        }
        answer
    }

    async fn exchange(
        &mut self,
        endpoint: Option<&str>,
        request: Request,
        wanted: Wanted,
        how: Option<&Arc<Wishes>>,
    ) -> Answer {
        let mut sending = self.call.prepared(endpoint, request, how)?;
        if let (Reach::Target(..), Peer::Name(..)) = (&self.call.reach, &sending.destination.host) {
            let (destination, ends) = (sending.destination, sending.ends);
            sending.destination = Box::pin(self.within_grants(destination, ends)).await?;
        }
        // else the target itself; or a lookup's endpoint, which is the caller's word and never a plugin's default
        self.call.exchange(sending, wanted).await
    }

    /// The addresses that the endpoint of a health check stands for now, without those that are not granted. They are
    /// what is dialled: the name is not looked up again.
    async fn within_grants(
        &mut self,
        destination: Destination,
        ends: Option<Instant>,
    ) -> Result<Destination, FetchError> {
        let Peer::Name(host, port) = &destination.host else { return Ok(destination) };
        let (host, port) = (host.clone(), *port);
        let (name, found) = match host.parse::<IpAddr>() {
            Ok(address) => (None, vec![address]),
            Err(_) => {
                let server = self.reaching.name_server;
                let asked = host.clone();
                let found = self.call.outside(ends, async move { addresses(server, &asked).await }).await??;
                (Some(host), found)
            }
        };
        let judge = |address: &IpAddr| self.reaching.beyond.allows(name.as_deref(), *address, port);
        let granted: Vec<SocketAddr> = found
            .iter()
            .filter(|address| judge(address).is_ok())
            .map(|address| SocketAddr::new(*address, port))
            .collect();
        let refused = found.iter().find_map(|address| Some((*address, judge(address).err()?)));
        match (granted.is_empty(), refused) {
            (false, _) => Ok(Destination { host: Peer::Addresses(granted), ..destination }),
            (true, Some((address, lacking))) => {
                self.refuse_place(lacking, name.as_deref(), SocketAddr::new(address, port));
                Err(FetchError::Denied)
            }
            (true, None) => Err(FetchError::Unreachable),
        }
    }
}

/// The guest may want to wait for less than the rest of its call.
async fn within<T>(ends: Option<Instant>, what: impl Future<Output = T>) -> Result<T, FetchError> {
    match ends {
        None => Ok(what.await),
        Some(ends) => tokio::time::timeout_at(ends, what).await.map_err(|_| FetchError::TimedOut),
    }
}

/// Where the machine finds a host.
async fn resolved(name: &str, port: u16) -> Result<Vec<SocketAddr>, FetchError> {
    let found = match name.parse() {
        Ok(address) => return Ok(vec![SocketAddr::new(address, port)]),
        Err(_) => resolve(name).await,
    };
    let found = found.map_err(|error| match error {
        ResolveError::Missing(_) => FetchError::Unreachable,
        ResolveError::Unknown(why) => FetchError::Other(format!("{name}: {why}")),
    })?;
    Ok(found.iter().map(|address| SocketAddr::new(*address, port)).collect())
}

/// What a name stands for.
async fn addresses(server: Option<SocketAddr>, name: &str) -> Result<Vec<IpAddr>, FetchError> {
    let said = |error| match error {
        DnsError::Missing => FetchError::Unreachable,
        DnsError::TimedOut => FetchError::TimedOut,
        DnsError::BadName => FetchError::Other("the endpoint's URL has no name that can be looked up".into()),
        DnsError::Other(text) => FetchError::Other(one_line(&text, 256)),
    };
    let servers = dns::servers(server).await.map_err(said)?;
    let found = dns::addresses(&servers, name, dns::FOR_ANY).await;
    found.map(|found| found.known).map_err(said)
}

/// Takes the secrets that were sent out of what came back.
fn strike(unsealed: &Unsealed, response: &mut Response, most: usize) {
    for (name, value) in &mut response.headers {
        (*name, *value) = (unsealed.strike_text(name), unsealed.strike_text(value));
    }
    response.body = unsealed.strike(&response.body);
    response.cut |= response.body.len() > most;
    response.body.truncate(most);
}

fn to_target(address: SocketAddr, path: &str) -> Destination {
    Destination {
        tls: None,
        host: Peer::Addresses(vec![address]),
        authority: address.to_string(),
        path: path.to_owned(),
        most: CHECK_BODY,
        own_host: true,
    }
}

impl Destination {
    /// The target over TLS. A server that has several names wants to be asked by the one that it is told.
    fn over(self, tls: Plan, how: &Wishes) -> Self {
        let port = match &self.host {
            Peer::Addresses(addresses) => addresses.first().map_or(0, SocketAddr::port),
            Peer::Name(_, port) => *port,
        };
        let authority = how.server_name.as_ref().map(|name| match (name.contains(':'), port) {
            (true, _) => format!("[{name}]:{port}"),
            (false, 443) => name.clone(),
            (false, _) => format!("{name}:{port}"),
        });
        Self { tls: Some(tls), authority: authority.unwrap_or(self.authority), ..self }
    }
}

fn wrong_url(what: &str) -> FetchError {
    FetchError::Other(format!("the endpoint's URL {what}"))
}

/// An empty path asks for the URL as it stands; another one replaces the URL's path, never its host. Of a secure one also the
/// name that its certificate has to be for.
fn endpoint_of(url: &str, path: &str, most: usize) -> Result<(Destination, Option<String>), FetchError> {
    let wrong = wrong_url;
    let uri: Uri = url.parse().map_err(|_| wrong("cannot be read"))?;
    let secure = match uri.scheme_str() {
        Some("http") => false,
        Some("https") => true,
        _ => return Err(wrong("must begin with http:// or https://")),
    };
    let authority = uri.authority().ok_or_else(|| wrong("names no host"))?;
    if authority.as_str().contains('@') {
        return Err(wrong("must not hold a user"));
    }
    let name = authority.host().trim_matches(['[', ']']).to_owned();
    let port = authority.port_u16().unwrap_or(if secure { 443 } else { 80 });
    if port == 0 {
        return Err(wrong("names port 0"));
    }
    let own = uri.path_and_query().map_or("/", |path| path.as_str());
    let own_name = secure.then(|| name.clone());
    let destination = Destination {
        tls: None,
        host: Peer::Name(name, port),
        authority: authority.as_str().to_owned(),
        path: if path.is_empty() { own } else { path }.to_owned(),
        most,
        own_host: false,
    };
    Ok((destination, own_name))
}

type Outgoing = http::Request<Full<bytes::Bytes>>;

fn prepare(destination: &Destination, request: Request) -> Result<Outgoing, FetchError> {
    let other = |text: &str| FetchError::Other(text.to_owned());
    let method = Method::from_bytes(request.method.as_bytes()).map_err(|_| other("not a method"))?;
    if method == Method::CONNECT {
        return Err(FetchError::Denied);
    }
    let path = &destination.path;
    if !path.starts_with('/') || path.len() > PATH_BYTES {
        return Err(other("the path must begin with / and have at most 8 KiB"));
    }
    let uri: Uri = path.parse().map_err(|_| other("the path cannot be read"))?;
    let mut outgoing = http::Request::new(Full::new(bytes::Bytes::from(request.body)));
    *outgoing.method_mut() = method;
    *outgoing.uri_mut() = uri;
    *outgoing.headers_mut() = headers(destination, &request.headers)?;
    Ok(outgoing)
}

/// The guest's headers without those that are the host's business.
fn headers(destination: &Destination, given: &[(String, String)]) -> Result<HeaderMap, FetchError> {
    let other = |text: String| FetchError::Other(one_line(&text, 256));
    if given.len() > HEADER_LINES
        || given.iter().map(|(k, v)| k.len() + v.len()).sum::<usize>() > HEADER_BYTES
    {
        return Err(other("too many headers".into()));
    }
    let mut headers = HeaderMap::new();
    for (name, value) in given {
        let name = HeaderName::from_bytes(name.as_bytes()).map_err(|_| other(format!("header {name:?}")))?;
        // the value may be a password: it is not repeated
        let value = HeaderValue::from_str(value).map_err(|_| other(format!("value of header {name}")))?;
        let framing = [
            header::CONTENT_LENGTH,
            header::TRANSFER_ENCODING,
            header::CONNECTION,
            header::UPGRADE,
            header::TE,
            header::TRAILER,
        ];
        if framing.contains(&name) {
            return Err(FetchError::Denied);
        }
        headers.append(name, value);
    }
    if !destination.own_host || !headers.contains_key(header::HOST) {
        let value = HeaderValue::from_str(&destination.authority).map_err(|e| other(e.to_string()))?;
        headers.insert(header::HOST, value);
    }
    headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    Ok(headers)
}

/// Connects for `request`. Over loopback it gets a `Via` header, so that other nodes on this machine do not take it for a local
/// caller's.
async fn connect_for(addresses: &[SocketAddr], request: &mut Outgoing) -> Result<TcpStream, FetchError> {
    let stream = connect_tcp(addresses).await.map_err(connect_error)?;
    if stream.local_addr().map_err(connect_error)?.ip().to_canonical().is_loopback() {
        request.headers_mut().append(header::VIA, HeaderValue::from_static(self_connections::VIA));
    }
    Ok(stream)
}

async fn plain(addresses: Vec<SocketAddr>, mut request: Outgoing, most: Option<usize>) -> Answer {
    talk(connect_for(&addresses, &mut request).await?, request, most, None).await
}

async fn exchange(tls: Option<Plan>, host: Peer, mut request: Outgoing, most: Option<usize>) -> Answer {
    let addresses = match host {
        Peer::Addresses(addresses) => addresses,
        Peer::Name(name, port) => resolved(&name, port).await?,
    };
    let stream = connect_for(&addresses, &mut request).await?;
    match tls {
        None => talk(stream, request, most, None).await,
        Some(plan) => {
            let stream = plan.connect(stream).await.map_err(|why| FetchError::Tls(one_line(&why, 256)))?;
            talk(stream, request, most, Some(&plan)).await
        }
    }
}

/// `tls` explains errors of a stream that it made.
async fn talk<S>(stream: S, request: Outgoing, most: Option<usize>, tls: Option<&Plan>) -> Answer
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let bad = |error: hyper::Error| match tls.and_then(|tls| Some(tls.explain(of_tls(&error)?))) {
        Some(why) => FetchError::Tls(one_line(&why, 256)),
        None => {
            // of a request that the connection did not live to send, the cause says more
            let cause = error.source().filter(|_| error.is_canceled()).map(ToString::to_string);
            FetchError::BadResponse(one_line(&cause.unwrap_or_else(|| error.to_string()), 256))
        }
    };
    // what other clients take without a word says nothing against a server: folded lines, which have to be read as
    // spaces (RFC 9112, section 5.2), a space before the colon, and lines that are no header at all
    let (mut sender, connection) = http1::Builder::new()
        .allow_obsolete_multiline_headers_in_responses(true)
        .allow_spaces_after_header_name_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .max_headers(ANSWER_LINES)
        .max_buf_size(HEADER_BYTES)
        .handshake::<_, Full<bytes::Bytes>>(TokioIo::new(stream))
        .await
        .map_err(bad)?;
    let mut connection = std::pin::pin!(connection);
    let mut answer = std::pin::pin!(async move {
        let response = sender.send_request(request).await.map_err(bad)?;
        collect(response, most).await
    });
    tokio::select! {
        biased;
        answer = &mut answer => answer,
        // what is left of the answer is in memory by now, or the connection broke
        _ = &mut connection => answer.await,
    }
}

/// What TLS had against it: with 1.3 a server says only after the handshake that it wants another certificate of ours.
fn of_tls(error: &hyper::Error) -> Option<&io::Error> {
    let mut causes = std::iter::successors(error.source(), |&cause| cause.source());
    causes.find_map(|cause| cause.downcast_ref().filter(|error| tls::is_of_tls(error)))
}

/// The answer with a body of at most `most` bytes; none keeps nothing but the status.
async fn collect(response: http::Response<Incoming>, most: Option<usize>) -> Answer {
    let (head, mut incoming) = response.into_parts();
    let pair = |(name, value): (&HeaderName, &HeaderValue)| {
        (name.as_str().to_owned(), String::from_utf8_lossy(value.as_bytes()).into_owned())
    };
    let headers = if most.is_some() { head.headers.iter().map(pair).collect() } else { Vec::new() };
    let (mut body, mut cut) = (Vec::new(), false);
    // what nobody wants is read as well, within bounds: a server may count it as an error when it is not
    let mut room = most.unwrap_or(CHECK_BODY);
    while let Some(frame) = incoming.frame().await {
        let frame = frame.map_err(|error| FetchError::BadResponse(one_line(&error.to_string(), 256)))?;
        let Ok(data) = frame.into_data() else { continue };
        let taken = &data[..data.len().min(room)];
        if most.is_some() {
            body.extend_from_slice(taken);
        }
        cut = data.len() > room;
        if cut {
            break;
        }
        room -= taken.len();
    }
    Ok(Response { status: head.status.as_u16(), headers, body, cut })
}

fn connect_error(error: io::Error) -> FetchError {
    use crate::bindings::since_v0_1_4::dial::DialError;
    match super::dial::dial_error(error) {
        DialError::Refused => FetchError::Refused,
        DialError::TimedOut => FetchError::TimedOut,
        DialError::Unreachable => FetchError::Unreachable,
        DialError::Denied => FetchError::Denied,
        DialError::Closed => FetchError::BadResponse("the connection was closed".into()),
        DialError::Tls(text) => FetchError::Tls(text),
        DialError::Other(text) => FetchError::Other(text),
    }
}

#[cfg(test)]
mod tests;
