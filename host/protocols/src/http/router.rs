//! Maps methods and paths to handlers.

pub use super::catalog::{ApiVersion, RouteCatalog, RouteStats, STATUS_CLASSES};
pub use super::reply::{HttpFuture, HttpResult};

use super::call::{HttpCall, HttpRequest};
use super::error::{ApiError, ErrorFormat};
use super::reply::HttpResponse;
use crate::rate_limit::{RateLimiter, RateLimits};
use crate::request_stats::{RequestStats, RequestTotals};
use http::{Method, StatusCode};
use muster_core::access::{AccessRequirement, Action, ResourceKind};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

/// The future response of a long poll.
pub type LongPollFuture = Pin<Box<dyn Future<Output = HttpResponse> + Send>>;

/// A handler for routes with state `S`.
pub enum RouteHandler<S> {
    /// Reads a published snapshot and never waits.
    Immediate(fn(&HttpCall<'_, S>) -> HttpResult),
    /// Tries the first function, and falls back to the async second one if it returns `None`.
    FastPath(fn(&HttpCall<'_, S>) -> Option<HttpResult>, for<'a> fn(HttpCall<'a, S>) -> HttpFuture<'a>),
    /// Waits for an event loop, a plugin or the store. See [`async_handler!`](crate::async_handler).
    Async(for<'a> fn(HttpCall<'a, S>) -> HttpFuture<'a>),
    /// Waits for an event, with its own timeout. The future owns its data, so the request's buffers are
    /// released meanwhile.
    LongPoll(fn(&HttpCall<'_, S>) -> Result<LongPollFuture, ApiError>),
    /// The body lists requests to other routes, which the front end runs. See [`muster_api::batch`].
    Batch,
}

/// The result of invoking a handler.
pub(super) enum Invocation<'a> {
    Done(HttpResult),
    Async(HttpFuture<'a>),
    LongPoll(Result<LongPollFuture, ApiError>),
}

/// A handler bound to its state.
pub(super) trait ErasedHandler: Send + Sync {
    /// Returns whether it has no synchronous path.
    fn is_async(&self) -> bool;
    fn is_batch(&self) -> bool;
    /// Runs the synchronous path, if possible.
    fn try_immediate(&self, request: &HttpRequest<'_>) -> Option<HttpResult>;
    fn run<'a>(&'a self, request: &'a HttpRequest<'a>) -> Invocation<'a>;
}

struct BoundHandler<S> {
    state: Arc<S>,
    handler: RouteHandler<S>,
}

impl<S: Send + Sync + 'static> ErasedHandler for BoundHandler<S> {
    fn is_async(&self) -> bool {
        matches!(self.handler, RouteHandler::Async(_) | RouteHandler::LongPoll(_) | RouteHandler::Batch)
    }

    fn is_batch(&self) -> bool {
        matches!(self.handler, RouteHandler::Batch)
    }

    fn try_immediate(&self, request: &HttpRequest<'_>) -> Option<HttpResult> {
        let call = HttpCall::new(&*self.state, request);
        match self.handler {
            RouteHandler::Immediate(handler) => Some(handler(&call)),
            RouteHandler::FastPath(handler, _) => handler(&call),
            RouteHandler::Async(_) | RouteHandler::LongPoll(_) | RouteHandler::Batch => None,
        }
    }

    fn run<'a>(&'a self, request: &'a HttpRequest<'a>) -> Invocation<'a> {
        let call = HttpCall::new(&*self.state, request);
        match self.handler {
            RouteHandler::Immediate(handler) => Invocation::Done(handler(&call)),
            RouteHandler::FastPath(_, handler) | RouteHandler::Async(handler) => {
                Invocation::Async(handler(call))
            }
            RouteHandler::LongPoll(handler) => Invocation::LongPoll(handler(&call)),
            RouteHandler::Batch => Invocation::Done(Err(ApiError::illegal("a batch cannot contain a batch"))),
        }
    }
}

/// A set of methods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MethodSet(u8);

/// `GET` and `HEAD`
pub const GET: MethodSet = MethodSet(1);
/// `POST`
pub const POST: MethodSet = MethodSet(2);
/// `PUT`
pub const PUT: MethodSet = MethodSet(4);
/// `DELETE`
pub const DELETE: MethodSet = MethodSet(8);
/// `PATCH`
pub const PATCH: MethodSet = MethodSet(16);
/// All methods above.
pub const ANY: MethodSet = MethodSet(31);

impl MethodSet {
    fn contains(self, method: &Method) -> bool {
        let bit = match *method {
            Method::GET | Method::HEAD => GET,
            Method::POST => POST,
            Method::PUT => PUT,
            Method::DELETE => DELETE,
            Method::PATCH => PATCH,
            _ => return false,
        };
        self.0 & bit.0 != 0
    }

    /// Returns the metric label.
    fn label(self) -> &'static str {
        match self {
            GET => "GET",
            POST => "POST",
            PUT => "PUT",
            DELETE => "DELETE",
            PATCH => "PATCH",
            _ => "ANY",
        }
    }
}

/// Response statistics by status class.
#[derive(Debug, Default)]
pub struct ResponseStats {
    classes: RequestStats<{ STATUS_CLASSES.len() }>,
    /// Totals by status code, from 300 up. A successful request takes no lock.
    unsuccessful: Mutex<BTreeMap<u16, RequestTotals>>,
}

impl ResponseStats {
    /// Records a response.
    pub fn record(&self, status: StatusCode, elapsed: Duration) {
        let class = usize::from(status.as_u16() / 100).saturating_sub(2);
        self.classes.add(class, elapsed);
        if class > 0 {
            *self.unsuccessful.lock().entry(status.as_u16()).or_default() +=
                RequestTotals { count: 1, time: elapsed };
        }
    }

    fn read<'a>(&self, method: &'static str, route: &'a str) -> Option<RouteStats<'a>> {
        let snapshot = self.classes.read()?;
        let [successful, ..] = snapshot.totals();
        let successful = (successful.count > 0).then_some((200, successful));
        let statuses = successful.into_iter().chain(self.unsuccessful.lock().clone()).collect();
        Some(RouteStats { method, route, snapshot, statuses })
    }
}

/// The setting that disables a legacy API. Source: Nacos 3 `ApiCompatibilityFilter`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompatSwitch {
    /// Cannot be disabled.
    AlwaysOn,
    /// APIs for SDKs.
    Client,
    /// APIs for operators.
    Admin,
    /// APIs for the console.
    Console,
}

/// Properties shared by a group of routes.
#[derive(Clone, Copy, Debug)]
pub struct RouteFamily {
    /// The API version.
    pub version: ApiVersion,
    /// The format of errors.
    pub error_format: ErrorFormat,
    /// The setting that disables the routes.
    pub switch: CompatSwitch,
    /// The path to suggest when they are disabled.
    pub replacement: &'static str,
    /// Whether the body's declared charset is checked. The Node SDK always declares GBK for configurations
    /// but sends UTF-8 (C024).
    pub checks_charset: bool,
    /// Whether a form may contain a file. Otherwise a file is rejected with a hint to send it as a field.
    pub accepts_file: bool,
    /// Whether the parameters `username` and `password` are the caller's credentials.
    pub has_login_params: bool,
}

/// The family of most v3 routes.
pub const V3: RouteFamily = RouteFamily::new(ApiVersion::V3, ErrorFormat::Envelope);

impl RouteFamily {
    /// Creates a family that cannot be disabled.
    pub const fn new(version: ApiVersion, error_format: ErrorFormat) -> Self {
        Self {
            version,
            error_format,
            switch: CompatSwitch::AlwaysOn,
            replacement: "",
            checks_charset: true,
            accepts_file: false,
            has_login_params: true,
        }
    }

    /// Ignores the body's declared charset.
    pub const fn ignoring_charset(self) -> Self {
        Self { checks_charset: false, ..self }
    }

    /// Leaves the parameters `username` and `password` to the handler.
    pub const fn without_login_params(self) -> Self {
        Self { has_login_params: false, ..self }
    }

    /// Allows a file in forms.
    pub const fn with_file(self) -> Self {
        Self { accepts_file: true, ..self }
    }

    /// Sets the setting that disables the routes, and their replacement.
    pub const fn with_switch(self, switch: CompatSwitch, replacement: &'static str) -> Self {
        Self { switch, replacement, ..self }
    }

    /// Sets the error format.
    pub const fn with_error_format(self, error_format: ErrorFormat) -> Self {
        Self { error_format, ..self }
    }
}

/// The state that a node must be in to serve a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prerequisite {
    /// Any: the route diagnoses or repairs the node.
    None,
    /// It has not withdrawn.
    Serving,
    /// It also has its durable data. This is the default.
    Data,
}

/// An entry of the routing table.
pub(super) struct Route {
    pub path: String,
    methods: MethodSet,
    pub requirement: AccessRequirement,
    /// Whether changes go to the audit log. Routine client traffic does not.
    pub audited: bool,
    pub prerequisite: Prerequisite,
    pub family: RouteFamily,
    pub(super) handler: Box<dyn ErasedHandler>,
    /// Per-address rate limits.
    pub(super) limiters: Box<[Arc<RateLimiter>]>,
    pub stats: ResponseStats,
}

/// Collects routes.
#[derive(Default)]
pub struct HttpRouteTable(Vec<Route>);

impl HttpRouteTable {
    /// Returns a builder for routes that use `state` and require a permission on `resource_kind`.
    pub fn scope<S>(&mut self, state: &Arc<S>, resource_kind: ResourceKind) -> HttpRoutes<'_, S> {
        HttpRoutes { table: self, state: state.clone(), resource_kind }
    }

    /// Sets the prerequisite of every route, from its method, path and requirement.
    pub fn set_prerequisites(&mut self, of: impl Fn(&str, &str, AccessRequirement) -> Prerequisite) {
        for route in &mut self.0 {
            route.prerequisite = of(route.methods.label(), &route.path, route.requirement);
        }
    }

    /// Builds the router and applies the rate limits.
    pub fn build(mut self, limits: &RateLimits) -> Router {
        for route in &mut self.0 {
            let api_name = format!("{} {}", route.methods.label(), route.path);
            route.limiters = limits.for_api(&[&api_name, &route.path]);
        }
        self.0.sort_by(|a, b| a.path.cmp(&b.path));
        let routes: Vec<_> = self.0.into_iter().map(Arc::new).collect();
        let prefix_routes = routes.iter().filter(|route| route.path.ends_with("/*")).cloned().collect();
        let mut by_path = HashMap::default();
        for (index, route) in routes.iter().enumerate() {
            by_path.entry(route.path.clone()).or_insert(index..index).end += 1;
        }
        Router { routes, by_path, prefix_routes, unmatched: ResponseStats::default() }
    }
}

/// Registers routes. The method used determines the required permission.
pub struct HttpRoutes<'t, S> {
    table: &'t mut HttpRouteTable,
    state: Arc<S>,
    resource_kind: ResourceKind,
}

impl<S: Send + Sync + 'static> HttpRoutes<'_, S> {
    /// Returns a builder with the same state for another kind of resource.
    pub fn for_resource(&mut self, resource_kind: ResourceKind) -> HttpRoutes<'_, S> {
        HttpRoutes { table: self.table, state: self.state.clone(), resource_kind }
    }

    /// Adds a route of the admin API whose handler encodes the response itself; see also
    /// [`route!`](crate::route).
    pub fn route<R: muster_api::Route>(&mut self, family: RouteFamily, run: RouteHandler<S>) {
        let methods = match R::METHOD {
            muster_api::Method::Get => GET,
            muster_api::Method::Post => POST,
            muster_api::Method::Put => PUT,
            muster_api::Method::Delete => DELETE,
        };
        self.add(R::ACCESS, family, methods, R::PATH, run);
    }

    /// Adds a route that requires read permission. A path ending in `/*` matches by prefix.
    pub fn read(
        &mut self,
        family: RouteFamily,
        methods: MethodSet,
        path: impl Into<String>,
        run: RouteHandler<S>,
    ) {
        self.add(AccessRequirement::Permission(Action::Read, self.resource_kind), family, methods, path, run);
    }

    /// Adds a route that requires write permission.
    pub fn write(
        &mut self,
        family: RouteFamily,
        methods: MethodSet,
        path: impl Into<String>,
        run: RouteHandler<S>,
    ) {
        self.add(
            AccessRequirement::Permission(Action::Write, self.resource_kind),
            family,
            methods,
            path,
            run,
        );
    }

    /// Adds a route that requires no authentication.
    pub fn public(
        &mut self,
        family: RouteFamily,
        methods: MethodSet,
        path: impl Into<String>,
        run: RouteHandler<S>,
    ) {
        self.add(AccessRequirement::Public, family, methods, path, run);
    }

    /// Adds a route for any authenticated caller.
    pub fn authenticated(
        &mut self,
        family: RouteFamily,
        methods: MethodSet,
        path: impl Into<String>,
        run: RouteHandler<S>,
    ) {
        self.add(AccessRequirement::Authenticated, family, methods, path, run);
    }

    fn add(
        &mut self,
        requirement: AccessRequirement,
        family: RouteFamily,
        methods: MethodSet,
        path: impl Into<String>,
        run: RouteHandler<S>,
    ) {
        let path: String = path.into();
        let handler = Box::new(BoundHandler { state: self.state.clone(), handler: run });
        let is_client_api = family.switch == CompatSwitch::Client || path.starts_with("/v3/client/");
        let audited = !is_client_api
            && match requirement {
                AccessRequirement::Permission(Action::Write, _) | AccessRequirement::Authenticated => true,
                // The handler decides who may make this change, such as an approval.
                AccessRequirement::Permission(Action::Read, _) => methods == PUT || methods == DELETE,
                AccessRequirement::Public => false,
            };
        let stats = ResponseStats::default();
        self.table.0.push(Route {
            path,
            methods,
            requirement,
            audited,
            prerequisite: Prerequisite::Data,
            family,
            handler,
            limiters: Box::default(),
            stats,
        });
    }
}

/// The finished table, sorted by path.
pub struct Router {
    routes: Vec<Arc<Route>>,
    /// Range of the routes of each path. Clients cannot add keys, so a fast hash is safe.
    by_path: HashMap<String, Range<usize>, foldhash::fast::FixedState>,
    prefix_routes: Vec<Arc<Route>>,
    /// Statistics of requests that matched no route.
    pub unmatched: ResponseStats,
}

/// Result of a route lookup.
#[derive(Clone, Copy)]
pub(super) enum RouteMatch<'a> {
    Route(&'a Arc<Route>),
    /// The path exists, but not for this method.
    WrongMethod(RouteFamily),
    NotFound,
}

impl Router {
    /// Finds the route for `method` and `path`, ignoring one trailing slash.
    pub(super) fn find(&self, method: &Method, path: &str) -> RouteMatch<'_> {
        match self.find_exact(method, path) {
            RouteMatch::NotFound => self.find_by_prefix(method, path),
            found => found,
        }
    }

    /// Returns the methods that `path` has routes for, as the value of an `Allow` header.
    pub(super) fn allowed_methods(&self, path: &str) -> Option<http::HeaderValue> {
        let all = [Method::GET, Method::HEAD, Method::POST, Method::PUT, Method::DELETE, Method::PATCH];
        let allowed = all.iter().filter(|method| matches!(self.find(method, path), RouteMatch::Route(_)));
        allowed.map(Method::as_str).collect::<Vec<_>>().join(", ").try_into().ok()
    }

    /// Searches the few prefix routes linearly.
    fn find_by_prefix(&self, method: &Method, path: &str) -> RouteMatch<'_> {
        let has_prefix =
            |route: &&Arc<Route>| route.path.strip_suffix('*').is_some_and(|start| path.starts_with(start));
        select(self.prefix_routes.iter().filter(has_prefix), method)
    }

    fn find_exact(&self, method: &Method, path: &str) -> RouteMatch<'_> {
        let path = path.strip_suffix('/').unwrap_or(path);
        let Some(range) = self.by_path.get(path) else { return RouteMatch::NotFound };
        select(self.routes[range.clone()].iter(), method)
    }
}

/// Selects the route for `method` among those of one path.
fn select<'a>(routes: impl Iterator<Item = &'a Arc<Route>>, method: &Method) -> RouteMatch<'a> {
    let mut routes = routes.peekable();
    let Some(family) = routes.peek().map(|first| first.family) else { return RouteMatch::NotFound };
    routes
        .find(|route| route.methods.contains(method))
        .map_or(RouteMatch::WrongMethod(family), RouteMatch::Route)
}

impl RouteCatalog for Router {
    fn requirements(&self) -> Box<dyn Iterator<Item = (&'static str, &str, AccessRequirement)> + '_> {
        Box::new(self.routes.iter().map(|route| (route.methods.label(), &*route.path, route.requirement)))
    }

    fn route_stats(&self) -> Box<dyn Iterator<Item = RouteStats<'_>> + '_> {
        let all = self.routes.iter().map(|route| (route.methods.label(), &*route.path, &route.stats));
        let all = all.chain([("ANY", "unmatched", &self.unmatched)]);
        Box::new(all.filter_map(|(method, route, stats)| stats.read(method, route)))
    }
}

#[cfg(test)]
mod tests {
    use super::super::reply;
    use super::*;

    const FAMILY: RouteFamily = RouteFamily::new(ApiVersion::V1, ErrorFormat::Text);

    fn router() -> Router {
        let mut table = HttpRouteTable::default();
        let mut routes = table.scope(&Arc::new(()), ResourceKind::Node);
        let run = || RouteHandler::Immediate(|_| Ok(reply::ok()));
        routes.write(FAMILY, PUT, "/b", run());
        routes.write(FAMILY, POST, "/b", run());
        routes.read(FAMILY, GET, "/b", run());
        routes.public(FAMILY, ANY, "/a", run());
        routes.read(FAMILY, GET, "/c/*", run());
        table.build(&RateLimits::default())
    }

    fn finds(method: Method, path: &str) -> &'static str {
        match router().find(&method, path) {
            RouteMatch::Route(_) => "route",
            RouteMatch::WrongMethod(_) => "other method",
            RouteMatch::NotFound => "nothing",
        }
    }

    #[test]
    fn responses_are_counted_by_route_and_status_class() {
        let router = router();
        let RouteMatch::Route(route) = router.find(&Method::POST, "/b/") else { panic!("a route") };
        let micro = Duration::from_micros(1);
        for status in [200, 204, 503] {
            route.stats.record(StatusCode::from_u16(status).unwrap(), micro);
        }
        router.unmatched.record(StatusCode::NOT_FOUND, micro);
        let stats = router.route_stats().map(|entry| (entry.method, entry.route, entry.snapshot.outcomes));
        let stats: Vec<_> = stats.collect();
        assert_eq!(stats, [("POST", "/b", [2, 0, 0, 1]), ("ANY", "unmatched", [0, 0, 1, 0])]);
    }

    #[test]
    fn a_route_is_found_by_path_and_method() {
        assert_eq!(finds(Method::PUT, "/b"), "route");
        assert_eq!(finds(Method::HEAD, "/b/"), "route");
        assert_eq!(finds(Method::DELETE, "/b"), "other method");
        assert_eq!(finds(Method::DELETE, "/a"), "route");
        assert_eq!(finds(Method::GET, "/c"), "nothing");
        assert_eq!(finds(Method::GET, "/c/d/e"), "route");
        assert_eq!(finds(Method::PUT, "/c/d"), "other method");
    }

    #[test]
    fn routes_report_their_required_permission() {
        let router = router();
        let declared: Vec<_> = router
            .requirements()
            .map(|(method, path, requirement)| (method, path, requirement.to_string()))
            .collect();
        assert!(declared.contains(&("GET", "/b", "read node".into())), "{declared:?}");
        assert!(
            declared.contains(&("PUT", "/b", "write node".into()))
                && declared.contains(&("ANY", "/a", "open".into()))
        );
    }
}
