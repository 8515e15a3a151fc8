//! Maps methods and paths to handlers.

pub use super::catalog::{Answered, CLASSES, RouteCatalog, Version};
pub use super::reply::{Answer, Outcome};

use super::call::{Asked, Call};
use super::error::{ApiError, Dialect};
use super::reply::Reply;
use crate::pace::{Pace, Paces};
use http::{Method, StatusCode};
use muster_base::tally::Tally;
use muster_core::access::{Action, Right, Thing};
use std::collections::HashMap;
use std::ops::Range;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

/// The future response of a long poll.
pub type Hold = Pin<Box<dyn Future<Output = Reply> + Send>>;

/// A handler for routes with state `S`.
pub enum Run<S> {
    /// Reads a published snapshot and never waits.
    Now(fn(&Call<'_, S>) -> Outcome),
    /// Tries the first function, and falls back to the async second one if it returns `None`.
    Soon(fn(&Call<'_, S>) -> Option<Outcome>, for<'a> fn(Call<'a, S>) -> Answer<'a>),
    /// Waits for an event loop, a plugin or the store. See [`later!`](crate::later).
    Later(for<'a> fn(Call<'a, S>) -> Answer<'a>),
    /// Waits for an event, with its own timeout. The future owns its data, so the request's buffers are
    /// released meanwhile.
    Held(fn(&Call<'_, S>) -> Result<Hold, ApiError>),
}

/// The result of invoking a handler.
pub(super) enum Running<'a> {
    Done(Outcome),
    Later(Answer<'a>),
    Held(Result<Hold, ApiError>),
}

/// A handler bound to its state.
pub(super) trait Handler: Send + Sync {
    /// Returns whether it has no synchronous path.
    fn waits(&self) -> bool;
    /// Runs the synchronous path, if possible.
    fn at_once(&self, asked: &Asked<'_>) -> Option<Outcome>;
    fn run<'a>(&'a self, asked: &'a Asked<'a>) -> Running<'a>;
}

struct Bound<S> {
    state: Arc<S>,
    run: Run<S>,
}

impl<S: Send + Sync + 'static> Handler for Bound<S> {
    fn waits(&self) -> bool {
        matches!(self.run, Run::Later(_) | Run::Held(_))
    }

    fn at_once(&self, asked: &Asked<'_>) -> Option<Outcome> {
        let call = Call::new(&*self.state, asked);
        match self.run {
            Run::Now(handler) => Some(handler(&call)),
            Run::Soon(handler, _) => handler(&call),
            Run::Later(_) | Run::Held(_) => None,
        }
    }

    fn run<'a>(&'a self, asked: &'a Asked<'a>) -> Running<'a> {
        let call = Call::new(&*self.state, asked);
        match self.run {
            Run::Now(handler) => Running::Done(handler(&call)),
            Run::Soon(_, handler) | Run::Later(handler) => Running::Later(handler(call)),
            Run::Held(handler) => Running::Held(handler(&call)),
        }
    }
}

/// A set of methods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Methods(u8);

/// `GET` and `HEAD`
pub const GET: Methods = Methods(1);
/// `POST`
pub const POST: Methods = Methods(2);
/// `PUT`
pub const PUT: Methods = Methods(4);
/// `DELETE`
pub const DELETE: Methods = Methods(8);
/// `PATCH`
pub const PATCH: Methods = Methods(16);
/// All methods above.
pub const ANY: Methods = Methods(31);

impl Methods {
    fn has(self, method: &Method) -> bool {
        let one = match *method {
            Method::GET | Method::HEAD => GET,
            Method::POST => POST,
            Method::PUT => PUT,
            Method::DELETE => DELETE,
            Method::PATCH => PATCH,
            _ => return false,
        };
        self.0 & one.0 != 0
    }

    /// Returns the metric label.
    fn word(self) -> &'static str {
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
pub struct Answers(Tally<{ CLASSES.len() }>);

impl Answers {
    /// Records a response.
    pub fn count(&self, status: StatusCode, took: Duration) {
        self.0.add(usize::from(status.as_u16() / 100).saturating_sub(2), took);
    }
}

/// The setting that disables a legacy API. Source: Nacos 3 `ApiCompatibilityFilter`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gate {
    /// Cannot be disabled.
    Open,
    /// APIs for SDKs.
    Client,
    /// APIs for operators.
    Admin,
    /// APIs for the console.
    Console,
}

/// Properties shared by a group of routes.
#[derive(Clone, Copy, Debug)]
pub struct Family {
    /// The API version.
    pub version: Version,
    /// How errors are rendered.
    pub dialect: Dialect,
    /// The setting that disables the routes.
    pub gate: Gate,
    /// The path to suggest when they are disabled.
    pub instead: &'static str,
    /// Whether the body's declared charset is checked. The Node SDK always declares GBK for configurations
    /// but sends UTF-8 (C-024).
    pub charset: bool,
    /// Whether a form may contain a file. Otherwise a file is rejected with a hint to send it as a field.
    pub file: bool,
}

impl Family {
    /// Creates a family that cannot be disabled.
    pub const fn new(version: Version, dialect: Dialect) -> Self {
        Self { version, dialect, gate: Gate::Open, instead: "", charset: true, file: false }
    }

    /// Ignores the body's declared charset.
    pub const fn in_any_charset(self) -> Self {
        Self { charset: false, ..self }
    }

    /// Allows a file in forms.
    pub const fn with_file(self) -> Self {
        Self { file: true, ..self }
    }

    /// Sets the setting that disables the routes, and their replacement.
    pub const fn behind(self, gate: Gate, instead: &'static str) -> Self {
        Self { gate, instead, ..self }
    }

    /// Sets the error format.
    pub const fn saying(self, dialect: Dialect) -> Self {
        Self { dialect, ..self }
    }
}

/// An entry of the routing table.
pub(super) struct Route {
    path: String,
    methods: Methods,
    pub right: Right,
    /// Whether changes go to the audit log. Routine client traffic does not.
    pub recorded: bool,
    /// Whether it is rejected until the durable data are loaded; see [`Table::serve_without_data`].
    pub needs_data: bool,
    pub family: Family,
    pub(super) handler: Box<dyn Handler>,
    /// Per-address rate limits.
    pub(super) paces: Box<[Arc<Pace>]>,
    pub answers: Answers,
}

/// Collects routes.
#[derive(Default)]
pub struct Table(Vec<Route>);

impl Table {
    /// Returns a builder for routes that use `state` and require a permission on `resource_kind`.
    pub fn of<S>(&mut self, state: &Arc<S>, thing: Thing) -> Routes<'_, S> {
        Routes { table: self, state: state.clone(), thing }
    }

    /// Serves the routes that `is_exempt` selects, by method, path and requirement, even while the durable
    /// data are not loaded.
    pub fn serve_without_data(&mut self, is_exempt: impl Fn(&str, &str, Right) -> bool) {
        for route in &mut self.0 {
            route.needs_data = !is_exempt(route.methods.word(), &route.path, route.right);
        }
    }

    /// Builds the router and applies the rate limits.
    pub fn build(mut self, paces: &Paces) -> Router {
        for route in &mut self.0 {
            let one = format!("{} {}", route.methods.word(), route.path);
            route.paces = paces.of(&[&one, &route.path]);
        }
        self.0.sort_by(|a, b| a.path.cmp(&b.path));
        let routes: Vec<_> = self.0.into_iter().map(Arc::new).collect();
        let beginnings = routes.iter().filter(|route| route.path.ends_with("/*")).cloned().collect();
        let mut by_path = HashMap::default();
        for (at, route) in routes.iter().enumerate() {
            by_path.entry(route.path.clone()).or_insert(at..at).end += 1;
        }
        Router { routes, by_path, beginnings, unmatched: Answers::default() }
    }
}

/// Registers routes. The method used determines the required permission.
pub struct Routes<'t, S> {
    table: &'t mut Table,
    state: Arc<S>,
    thing: Thing,
}

impl<S: Send + Sync + 'static> Routes<'_, S> {
    /// Returns a builder with the same state for another kind of resource.
    pub fn on(&mut self, thing: Thing) -> Routes<'_, S> {
        Routes { table: self.table, state: self.state.clone(), thing }
    }

    /// Adds a route that requires read permission. A path ending in `/*` matches by prefix.
    pub fn read(&mut self, family: Family, methods: Methods, path: impl Into<String>, run: Run<S>) {
        self.add(Right::To(Action::Read, self.thing), family, methods, path.into(), run);
    }

    /// Adds a route that requires write permission.
    pub fn write(&mut self, family: Family, methods: Methods, path: impl Into<String>, run: Run<S>) {
        self.add(Right::To(Action::Write, self.thing), family, methods, path.into(), run);
    }

    /// Adds a route that requires no authentication.
    pub fn open(&mut self, family: Family, methods: Methods, path: impl Into<String>, run: Run<S>) {
        self.add(Right::Open, family, methods, path.into(), run);
    }

    /// Adds a route for any authenticated caller.
    pub fn signed_in(&mut self, family: Family, methods: Methods, path: impl Into<String>, run: Run<S>) {
        self.add(Right::SignedIn, family, methods, path.into(), run);
    }

    fn add(&mut self, right: Right, family: Family, methods: Methods, path: String, run: Run<S>) {
        let handler = Box::new(Bound { state: self.state.clone(), run });
        let is_of_clients = family.gate == Gate::Client || path.starts_with("/v3/client/");
        let recorded = !is_of_clients && matches!(right, Right::To(Action::Write, _) | Right::SignedIn);
        let answers = Answers::default();
        self.table.0.push(Route {
            path,
            methods,
            right,
            recorded,
            needs_data: true,
            family,
            handler,
            paces: Box::default(),
            answers,
        });
    }
}

/// The finished table, sorted by path.
pub struct Router {
    routes: Vec<Arc<Route>>,
    /// Range of the routes of each path. Clients cannot add keys, so a fast hash is safe.
    by_path: HashMap<String, Range<usize>, foldhash::fast::FixedState>,
    beginnings: Vec<Arc<Route>>,
    /// Statistics of requests that matched no route.
    pub unmatched: Answers,
}

/// Result of a route lookup.
#[derive(Clone, Copy)]
pub(super) enum Found<'a> {
    Route(&'a Arc<Route>),
    /// The path exists, but not for this method.
    OtherMethod(Family),
    Nothing,
}

impl Router {
    /// Finds the route for `method` and `path`, ignoring one trailing slash.
    pub(super) fn find(&self, method: &Method, path: &str) -> Found<'_> {
        match self.find_exact(method, path) {
            Found::Nothing => self.find_beginning(method, path),
            found => found,
        }
    }

    /// Returns the methods that `path` has routes for, as the value of an `Allow` header.
    pub(super) fn allowed_methods(&self, path: &str) -> Option<http::HeaderValue> {
        let all = [Method::GET, Method::HEAD, Method::POST, Method::PUT, Method::DELETE, Method::PATCH];
        let allowed = all.iter().filter(|method| matches!(self.find(method, path), Found::Route(_)));
        allowed.map(Method::as_str).collect::<Vec<_>>().join(", ").try_into().ok()
    }

    /// Searches the few prefix routes linearly.
    fn find_beginning(&self, method: &Method, path: &str) -> Found<'_> {
        let begins =
            |route: &&Arc<Route>| route.path.strip_suffix('*').is_some_and(|start| path.starts_with(start));
        let mut same = self.beginnings.iter().filter(begins).peekable();
        let Some(first) = same.peek() else { return Found::Nothing };
        let family = first.family;
        same.find(|route| route.methods.has(method)).map_or(Found::OtherMethod(family), Found::Route)
    }

    fn find_exact(&self, method: &Method, path: &str) -> Found<'_> {
        let path = path.strip_suffix('/').unwrap_or(path);
        let Some(places) = self.by_path.get(path) else { return Found::Nothing };
        let mut same = self.routes[places.clone()].iter().peekable();
        let Some(first) = same.peek() else { return Found::Nothing };
        let family = first.family;
        same.find(|route| route.methods.has(method)).map_or(Found::OtherMethod(family), Found::Route)
    }

    /// Returns the methods, path and required permission of every route.
    pub fn declared(&self) -> impl Iterator<Item = (&'static str, &str, Right)> {
        self.routes.iter().map(|route| (route.methods.word(), &*route.path, route.right))
    }

    /// Returns statistics by route, omitting unused routes.
    pub fn answered(&self) -> impl Iterator<Item = Answered<'_>> {
        let all = self.routes.iter().map(|route| (route.methods.word(), &*route.path, &route.answers));
        let all = all.chain([("ANY", "unmatched", &self.unmatched)]);
        all.filter_map(|(method, route, answers)| {
            Some(Answered { method, route, tallied: answers.0.read()? })
        })
    }
}

impl RouteCatalog for Router {
    fn declared(&self) -> Box<dyn Iterator<Item = (&'static str, &str, Right)> + '_> {
        Box::new(Self::declared(self))
    }

    fn answered(&self) -> Box<dyn Iterator<Item = Answered<'_>> + '_> {
        Box::new(Self::answered(self))
    }
}

#[cfg(test)]
mod tests {
    use super::super::reply;
    use super::*;

    const FAMILY: Family = Family::new(Version::V1, Dialect::Text);

    fn router() -> Router {
        let mut table = Table::default();
        let mut routes = table.of(&Arc::new(()), Thing::Node);
        let run = || Run::Now(|_| Ok(reply::ok()));
        routes.write(FAMILY, PUT, "/b", run());
        routes.write(FAMILY, POST, "/b", run());
        routes.read(FAMILY, GET, "/b", run());
        routes.open(FAMILY, ANY, "/a", run());
        routes.read(FAMILY, GET, "/c/*", run());
        table.build(&Paces::default())
    }

    fn finds(method: Method, path: &str) -> &'static str {
        match router().find(&method, path) {
            Found::Route(_) => "route",
            Found::OtherMethod(_) => "other method",
            Found::Nothing => "nothing",
        }
    }

    #[test]
    fn answers_are_counted_by_route_and_class() {
        let router = router();
        let Found::Route(route) = router.find(&Method::POST, "/b/") else { panic!("a route") };
        let micro = Duration::from_micros(1);
        for status in [200, 204, 503] {
            route.answers.count(StatusCode::from_u16(status).unwrap(), micro);
        }
        router.unmatched.count(StatusCode::NOT_FOUND, micro);
        let answered = router.answered().map(|one| (one.method, one.route, one.tallied.outcomes));
        let answered: Vec<_> = answered.collect();
        assert_eq!(answered, [("POST", "/b", [2, 0, 0, 1]), ("ANY", "unmatched", [0, 0, 1, 0])]);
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
    fn a_route_says_which_right_it_needs() {
        let router = router();
        let declared: Vec<_> =
            router.declared().map(|(method, path, right)| (method, path, right.to_string())).collect();
        assert!(declared.contains(&("GET", "/b", "read node".into())), "{declared:?}");
        assert!(
            declared.contains(&("PUT", "/b", "write node".into()))
                && declared.contains(&("ANY", "/a", "open".into()))
        );
    }
}
