//! HTTP request pipeline: routing, checks, authorization and handler dispatch.

mod batch;

use super::auditor::Auditor;
use super::body::ContentType;
use super::body_reader::BodyReader;
use super::browser::check_signed_in;
use super::call::{HttpRequest, agent};
use super::client_address::client_address;
use super::credentials::{AuthorizationHeader, is_local};
use super::denial::unmet;
use super::error::{ApiError, ErrorFormat};
use super::half_close::{OwedResponse, OwedResponses};
use super::params::Params;
use super::reply::{self, HttpResponse};
use super::router::{
    ApiVersion, HttpFuture, Invocation, LongPollFuture, Prerequisite, Route, RouteFamily, RouteMatch, Router,
};
use super::settings::FrontendSettings;
use super::staleness;
use crate::access::{self, AccessDenied};
use crate::{rate_limit, request_id};
use bytes::Bytes;
use http::header::{ALLOW, RETRY_AFTER};
use http::request::Parts;
use http::{HeaderMap, Method, Request, StatusCode};
use muster_base::clock::Clock;
use muster_base::request_trace::{self, RequestId, RequestTrace};
use muster_base::status::NodeStatus;
use muster_core::access::{AccessRequirement, Lockout, Principal};
use muster_core::base::text::truncate_chars;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::time::{Instant, timeout};

/// Parameters included in an audit log entry: only names, never content or passwords.
const AUDITED_PARAMS: [&str; 15] = [
    "namespaceId",
    "groupName",
    "serviceName",
    "dataId",
    "ip",
    "port",
    "clusterName",
    "name",
    "username",
    "role",
    "resource",
    "action",
    "permissions",
    "entry",
    "type",
];
const MAX_AUDITED_VALUE_CHARS: usize = 512;

/// A filter that runs before the handlers.
pub trait RequestFilter: Send + Sync {
    /// Inspects the request head. Returning a response ends the request.
    fn before(&self, _head: &Parts, _path: &str) -> Option<HttpResponse> {
        None
    }

    /// Checks the parameters before the handler runs.
    ///
    /// # Errors
    /// The error is sent to the client.
    fn check(&self, _request: &HttpRequest<'_>) -> Result<(), ApiError> {
        Ok(())
    }

    /// Observes a request that a filter or the handler refused.
    fn on_error(&self, _request: &HttpRequest<'_>, _error: &ApiError) {}
}

/// Handles unmatched requests. Receives the path's error format if only the method is wrong.
pub type FallbackHandler = Box<dyn Fn(&Parts, &str, Option<ErrorFormat>) -> HttpResponse + Send + Sync>;

/// The HTTP front end, shared by all connections.
pub struct HttpFrontend {
    /// The front end's settings.
    pub settings: FrontendSettings,
    /// Reads request bodies.
    pub body_reader: BodyReader,
    /// The routes.
    pub router: Router,
    /// Reports whether the durable data, which most routes need, are loaded.
    pub status: Arc<NodeStatus>,
    /// Reports stalls of this node.
    pub clock: Clock,
    /// Filters that run before the handlers.
    pub filters: Vec<Arc<dyn RequestFilter>>,
    /// Authenticates and audits requests.
    pub authenticator: Arc<dyn Auditor>,
    /// Handles unmatched requests.
    pub fallback: FallbackHandler,
}

/// A request that must wait for its body or its handler.
pub(super) struct PendingRequest<B> {
    route: Arc<Route>,
    peer: SocketAddr,
    head: Parts,
    body: B,
    started: Instant,
}

enum HandlerOutput {
    Ready(HttpResponse),
    LongPoll(LongPollFuture),
}

/// A request head and its route.
#[derive(Clone, Copy)]
struct RoutedRequest<'a> {
    route: &'a Route,
    peer: SocketAddr,
    head: &'a Parts,
    /// Without the context path.
    path: &'a str,
    started: Instant,
}

impl HttpFrontend {
    /// Starts the trace of a request. The other methods run in its scope.
    pub(super) fn start_trace(&self, peer: SocketAddr, headers: &HeaderMap) -> RequestTrace {
        RequestTrace::start(request_id::from_request(headers), || {
            client_address(headers, peer.ip(), &self.settings.proxies)
        })
    }

    /// Handles a request synchronously if possible, and records its outcome. This fast path avoids moving a
    /// future of several kilobytes for the majority of requests, which are served from memory.
    pub(super) fn try_handle<B: http_body::Body>(
        &self,
        peer: SocketAddr,
        request: Request<B>,
        connection: &OwedResponses,
    ) -> Result<HttpResponse, Box<PendingRequest<B>>> {
        let started = Instant::now();
        let (head, body) = request.into_parts();
        let route_path = self.route_path(&head);
        let found = route_path.map_or(RouteMatch::NotFound, |path| self.router.find(&head.method, path));
        let rejection =
            route_path.and_then(|path| self.filters.iter().find_map(|filter| filter.before(&head, path)));
        let path = route_path.unwrap_or(head.uri.path());
        let (stats, reply) = match found {
            RouteMatch::Route(route) => {
                request_trace::record_route(|| format!("{} {}", head.method, route.path));
                let routed = RoutedRequest { route, peer, head: &head, path, started };
                let abandoned =
                    || Some(self.error_response(routed, &ensure_awaited(&head, connection).err()?));
                let reply = rejection.or_else(abandoned).or_else(|| self.precheck(routed));
                let reply = reply
                    .or_else(|| if body.is_end_stream() { self.handle_immediately(routed) } else { None });
                let Some(reply) = reply else {
                    return Err(Box::new(PendingRequest { route: route.clone(), peer, head, body, started }));
                };
                (&route.stats, staleness::mark(&self.status, route, head.method == Method::GET, reply))
            }
            RouteMatch::WrongMethod(family) => {
                let mut reply =
                    rejection.unwrap_or_else(|| (self.fallback)(&head, path, Some(family.error_format)));
                if reply.status() == StatusCode::METHOD_NOT_ALLOWED {
                    reply.headers_mut().extend(self.router.allowed_methods(path).map(|list| (ALLOW, list)));
                }
                (&self.router.unmatched, reply)
            }
            RouteMatch::NotFound => {
                let reply = rejection.or_else(|| self.missing_context_path(&head));
                let reply = reply.unwrap_or_else(|| (self.fallback)(&head, path, None));
                (&self.router.unmatched, reply)
            }
        };
        stats.record(reply.status(), started.elapsed());
        Ok(reply)
    }

    /// Handles a request that could not be handled synchronously.
    pub(super) async fn finish<B>(&self, pending: Box<PendingRequest<B>>, owed: &OwedResponse) -> HttpResponse
    where
        B: http_body::Body<Data = Bytes> + Unpin,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let route = pending.route.clone();
        let started = pending.started;
        let is_read = pending.head.method == Method::GET;
        let record = |reply: HttpResponse| {
            let reply = staleness::mark(&self.status, &route, is_read, reply);
            route.stats.record(reply.status(), started.elapsed());
            reply
        };
        // Boxed, so that a long poll does not retain this large future.
        let handled = Box::pin(async move {
            let PendingRequest { route, peer, head, body, .. } = *pending;
            let path = self.route_path(&head).unwrap_or(head.uri.path());
            let routed = RoutedRequest { route: &route, peer, head: &head, path, started };
            let body = self.body_reader.read(&head, body).await;
            let handled = match ensure_awaited(&head, owed.all()).and(body) {
                Ok(body) => {
                    owed.set(true);
                    self.run(routed, &body).await
                }
                Err(error) => Err(error),
            };
            handled.unwrap_or_else(|error| HandlerOutput::Ready(self.error_response(routed, &error)))
        });
        let long_poll = match handled.await {
            HandlerOutput::Ready(reply) => return record(reply),
            HandlerOutput::LongPoll(long_poll) => long_poll,
        };
        owed.set(false);
        record(tokio::select! {
            biased;
            reply = long_poll => reply,
            reply = staleness::refuse_on_withdrawal(&self.status, &route) => reply,
        })
    }

    /// Strips the context path. Returns `None` for a path outside it.
    fn route_path<'h>(&self, head: &'h Parts) -> Option<&'h str> {
        let path = head.uri.path();
        let route_path = path.strip_prefix(self.settings.context_path.as_str());
        route_path.or_else(|| self.settings.root_paths.contains(&path).then_some(path))
    }

    /// Names the full path of a route that was requested without the context path, as Nacos 3 serves its
    /// console. The route is not served there, because proxies guard only the full path.
    fn missing_context_path(&self, head: &Parts) -> Option<HttpResponse> {
        let path = self.route_path(head).is_none().then(|| head.uri.path())?;
        let format = match self.router.find(&head.method, path) {
            RouteMatch::Route(route) => route.family.error_format,
            RouteMatch::WrongMethod(family) => family.error_format,
            RouteMatch::NotFound => return None,
        };
        let text = format!("no such api:{}:{path}; use {}{path}", head.method, self.settings.context_path);
        Some(ApiError::not_found(super::codes::RESOURCE_NOT_FOUND, text).render(format))
    }

    /// Rejects a request if its API is disabled, the node is unfit for it, or a rate limit is exceeded.
    fn precheck(&self, routed: RoutedRequest<'_>) -> Option<HttpResponse> {
        let route = routed.route;
        let disabled = || self.settings.compatibility.disabled_response(&route.family);
        let rate_limited = |denied: AccessDenied| self.error_response(routed, &denied.into());
        let not_loaded = || {
            let reason = match route.prerequisite {
                Prerequisite::None => None,
                Prerequisite::Serving => self.status.withdrawal_error(),
                Prerequisite::Data => self.status.not_loaded_error(),
            };
            Some(self.error_response(routed, &ApiError::unavailable(&reason?)))
        };
        disabled().or_else(not_loaded).or_else(|| {
            rate_limit::acquire(&route.limiters, || self.client_ip(routed)).err().map(rate_limited)
        })
    }

    /// Converts a denial to an error. Users and keys are durable data: until they are loaded, an unknown
    /// caller may be valid.
    /// An anonymous caller is still asked to authenticate, upon which the local CLI signs with the key file.
    fn denial(&self, denied: AccessDenied, route: &Route, input: (&Params<'_>, &[u8])) -> ApiError {
        match self.status.not_loaded_error() {
            Some(reason)
                if !matches!(denied, AccessDenied::Unauthenticated | AccessDenied::AccessNotChosen) =>
            {
                ApiError::unavailable(&reason)
            }
            _ => unmet(denied, route.requirement, input),
        }
    }

    /// Handles a request without a body, unless the handler or password verification must wait.
    fn handle_immediately(&self, routed: RoutedRequest<'_>) -> Option<HttpResponse> {
        // Audit log entries need a durable write.
        if routed.route.handler.is_async() || routed.route.audited {
            return None;
        }
        let outcome = self.run_immediate(routed).transpose()?;
        Some(outcome.unwrap_or_else(|error| self.error_response(routed, &error)))
    }

    fn run_immediate(&self, routed: RoutedRequest<'_>) -> Result<Option<HttpResponse>, ApiError> {
        let params = check_encoding(Params::parse(routed.head.uri.query(), b"")?)?;
        let Some(principal) = self.try_authorize(routed, (&params, b"")).transpose()? else {
            return Ok(None);
        };
        let request = self.build_request(routed, (params, b"", None), principal);
        self.check(&request)?;
        routed
            .route
            .handler
            .try_immediate(&request)
            .transpose()
            .inspect_err(|error| self.observe(&request, error))
    }

    fn check(&self, request: &HttpRequest<'_>) -> Result<(), ApiError> {
        let result = self.filters.iter().try_for_each(|filter| filter.check(request));
        result.inspect_err(|error| self.observe(request, error))
    }

    fn observe(&self, request: &HttpRequest<'_>, error: &ApiError) {
        self.filters.iter().for_each(|filter| filter.on_error(request, error));
    }

    fn authorization<'a>(&self, routed: RoutedRequest<'a>) -> Result<AuthorizationHeader<'a>, AccessDenied> {
        let RoutedRequest { route, head, .. } = routed;
        let allows_foreign_origins = self.settings.allows_foreign_origins;
        AuthorizationHeader::with_session(
            head,
            route.requirement,
            allows_foreign_origins,
            &*self.authenticator,
        )
        .map(|header| header.with_login_params(route.family.has_login_params))
    }

    /// Authorizes the route unless a password must be verified. The handler authorizes individual resources.
    fn try_authorize(
        &self,
        routed: RoutedRequest<'_>,
        input: (&Params<'_>, &[u8]),
    ) -> Option<Result<Principal, ApiError>> {
        if routed.route.requirement == AccessRequirement::Public {
            let anonymous = self.authenticator.anonymous_access(false);
            let is_forwarded = super::is_forwarded(&routed.head.headers);
            return Some(Ok(Principal::anonymous(access::limit_access(
                &*self.authenticator,
                is_forwarded,
                anonymous,
            ))));
        }
        let authorization = match self.authorization(routed) {
            Ok(authorization) => authorization,
            Err(denied) => return Some(Err(denied.into())),
        };
        let from = || self.client_ip(routed);
        let credentials = authorization.credentials((routed.head, input.0, input.1), from);
        let is_local_request = || is_local(routed.head, routed.peer);
        let preview = |lockout| self.report_lockout(routed, lockout);
        let result = access::try_authorize(
            &*self.authenticator,
            routed.route.requirement,
            &credentials,
            is_local_request,
            preview,
        )?;
        Some(
            result
                .and_then(|principal| check_signed_in(routed.head, principal))
                .map_err(|denied| self.denial(denied, routed.route, input)),
        )
    }

    /// Authorizes the route, verifying a password if necessary.
    async fn authorize(
        &self,
        routed: RoutedRequest<'_>,
        input: (&Params<'_>, &[u8]),
    ) -> Result<Principal, ApiError> {
        let authorization = self.authorization(routed)?;
        let from = || self.client_ip(routed);
        let credentials = authorization.credentials((routed.head, input.0, input.1), from);
        let is_local_request = || is_local(routed.head, routed.peer);
        let preview = |lockout| self.report_lockout(routed, lockout);
        let result = access::authorize_request(
            &*self.authenticator,
            routed.route.requirement,
            credentials,
            is_local_request,
            preview,
        )
        .await;
        result
            .and_then(|principal| check_signed_in(routed.head, principal))
            .map_err(|denied| self.denial(denied, routed.route, input))
    }

    fn report_lockout(&self, routed: RoutedRequest<'_>, lockout: Option<Lockout>) {
        if let Some(lockout) = lockout {
            self.authenticator.report_lockout(self.client_ip(routed), agent(&routed.head.headers), &lockout);
        }
    }

    fn client_ip(&self, routed: RoutedRequest<'_>) -> IpAddr {
        client_address(&routed.head.headers, routed.peer.ip(), &self.settings.proxies)
    }

    /// Logs `error`, and renders it for the client.
    fn error_response(&self, routed: RoutedRequest<'_>, error: &ApiError) -> HttpResponse {
        let RoutedRequest { route, head, .. } = routed;
        let id = RequestId::current();
        let method = &head.method;
        let path = head.uri.path();
        let id = id.as_ref().map(RequestId::as_str);
        if error.status() == StatusCode::INTERNAL_SERVER_ERROR && error.is_server_error() {
            tracing::warn!(
                id,
                client = %self.client_ip(routed),
                %method,
                path,
                error = %error.text(),
                "request failed"
            );
        } else {
            tracing::debug!(
                id,
                client = %self.client_ip(routed),
                %method,
                path,
                error = %error.text(),
                "refused"
            );
        }
        render_error(head, &route.family, error)
    }

    fn build_request<'a>(
        &'a self,
        RoutedRequest { route, peer, head, path, started }: RoutedRequest<'a>,
        (params, body, file): (Params<'a>, &'a [u8], Option<Bytes>),
        principal: Principal,
    ) -> HttpRequest<'a> {
        let proxies = &self.settings.proxies;
        let router = &self.router;
        let version = route.family.version;
        let requirement = route.requirement;
        HttpRequest {
            authenticator: &self.authenticator,
            proxies,
            allows_foreign_origins: self.settings.allows_foreign_origins,
            router,
            head,
            path,
            params,
            body,
            file,
            peer,
            principal,
            requirement,
            version,
            started,
        }
    }

    /// Wraps `future` in audit logging if the route is audited.
    fn audited<'a>(
        &'a self,
        route: &Route,
        request: &HttpRequest<'_>,
        future: HttpFuture<'a>,
    ) -> HttpFuture<'a> {
        if !route.audited {
            return future;
        }
        let mut description = format!("{} {}", request.head.method, request.path);
        for name in AUDITED_PARAMS {
            if let Some(value) = request.params.get(name) {
                description.push_str(&format!(" {name}={}", truncate_chars(value, MAX_AUDITED_VALUE_CHARS)));
            }
        }
        self.authenticator.record(&request.principal, request.client(), description, future)
    }

    async fn run(&self, routed: RoutedRequest<'_>, body: &Bytes) -> Result<HandlerOutput, ApiError> {
        let RoutedRequest { route, head, .. } = routed;
        let kind = ContentType::from_headers(&head.headers);
        let form = kind.form(body);
        let input = kind.fields(body, route.family.accepts_file)?;
        let params =
            parameters(head, kind, form, Params::from_iter(input.fields), route.family.checks_charset)?;
        let principal = match self.try_authorize(routed, (&params, body)) {
            Some(result) => result?,
            None => Box::pin(self.authorize(routed, (&params, body))).await?,
        };
        let request = self.build_request(routed, (params, body, input.file), principal);
        let outcome = if route.handler.is_batch() {
            Box::pin(self.run_batch(&request)).await.map(HandlerOutput::Ready)
        } else {
            self.invoke(route, &request).await
        };
        match kind.non_form_type() {
            Some(kind) if !body.is_empty() => outcome.map_err(|error| error.with_body_hint(kind)),
            _ => outcome,
        }
    }

    /// Runs the filters and the handler of an authorized request.
    async fn invoke(&self, route: &Route, request: &HttpRequest<'_>) -> Result<HandlerOutput, ApiError> {
        self.check(request)?;
        let outcome = match route.handler.run(request) {
            Invocation::Done(outcome) => outcome.map(HandlerOutput::Ready),
            Invocation::Async(future) => {
                let future = self.audited(route, request, future);
                let limits = &self.settings.limits;
                let time_limit =
                    if request.file.is_some() { limits.upload_timeout } else { limits.request_timeout };
                let future = timeout(time_limit, future).await;
                future
                    .unwrap_or_else(|_| Err(ApiError::unavailable(&muster_api::common::REQUEST_TIMED_OUT)))
                    .map(HandlerOutput::Ready)
            }
            Invocation::LongPoll(long_poll) => long_poll.map(HandlerOutput::LongPoll),
        };
        outcome.inspect_err(|error| self.observe(request, error))
    }
}

/// Refuses a write whose client has given up during a stall, and may have made a later one elsewhere.
fn ensure_awaited(head: &Parts, connection: &OwedResponses) -> Result<(), ApiError> {
    if connection.is_abandoned() && !head.method.is_safe() {
        let text = "this node was stalled, and the client has closed the connection; nothing was changed";
        return Err(ApiError::unavailable(&text));
    }
    Ok(())
}

/// Returns the query parameters, followed by those of the body.
fn parameters<'a>(
    head: &'a Parts,
    kind: ContentType<'_>,
    form: &'a [u8],
    fields: Params<'static>,
    checks_charset: bool,
) -> Result<Params<'a>, ApiError> {
    let input = Params::parse(None, form)?.chain(fields);
    if checks_charset {
        input.check_charset(kind.charset())?;
    }
    check_encoding(Params::parse(head.uri.query(), b"")?.chain(input))
}

/// Checks the parameters against `encoding`, the Nacos parameter that declares their charset.
fn check_encoding(params: Params<'_>) -> Result<Params<'_>, ApiError> {
    params.check_charset(params.get("encoding"))?;
    Ok(params)
}

fn render_error(head: &Parts, family: &RouteFamily, error: &ApiError) -> HttpResponse {
    let Some(denied) = error.denied() else { return error.render(family.error_format) };
    let message = match family.version {
        ApiVersion::V3 => denied.v3_message(),
        ApiVersion::V1 | ApiVersion::V2 => denied.to_string(),
    };
    let mut reply = reply::spring_error(error, &message, head.uri.path(), family.version == ApiVersion::V3);
    if let Some(wait) = denied.retry_after() {
        reply.headers_mut().insert(RETRY_AFTER, wait.as_secs().max(1).into());
    }
    reply
}
