//! Which handler answers a method and path.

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

/// A reply that comes when something has happened.
pub type Hold = Pin<Box<dyn Future<Output = Reply> + Send>>;

/// A handler, for routes that work on `S`.
pub enum Run<S> {
    /// Reads what is published; never waits.
    Now(fn(&Call<'_, S>) -> Outcome),
    /// Answers at once where nothing has to be waited for; none where the second has to ask as if by [`Run::Later`].
    Soon(fn(&Call<'_, S>) -> Option<Outcome>, for<'a> fn(Call<'a, S>) -> Answer<'a>),
    /// Asks a loop, a plugin or the store. See [`later!`](crate::later).
    Later(for<'a> fn(Call<'a, S>) -> Answer<'a>),
    /// Waits for something to happen, for as long as it has bounded itself. It takes along what it needs: the request and its
    /// buffers are given back meanwhile.
    Held(fn(&Call<'_, S>) -> Result<Hold, ApiError>),
}

/// What a handler does with a request.
pub(super) enum Running<'a> {
    Done(Outcome),
    Later(Answer<'a>),
    Held(Result<Hold, ApiError>),
}

/// A handler with the state that it works on.
pub(super) trait Handler: Send + Sync {
    /// Whether it never answers at once.
    fn waits(&self) -> bool;
    /// The answer, where nothing has to be waited for.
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

/// `GET`, and `HEAD` with it
pub const GET: Methods = Methods(1);
/// `POST`
pub const POST: Methods = Methods(2);
/// `PUT`
pub const PUT: Methods = Methods(4);
/// `DELETE`
pub const DELETE: Methods = Methods(8);
/// `PATCH`
pub const PATCH: Methods = Methods(16);
/// all of them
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

    /// As metrics call it.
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

/// How requests went, by class of status.
#[derive(Debug, Default)]
pub struct Answers(Tally<{ CLASSES.len() }>);

impl Answers {
    /// One more answer.
    pub fn count(&self, status: StatusCode, took: Duration) {
        self.0.add(usize::from(status.as_u16() / 100).saturating_sub(2), took);
    }
}

/// Which setting switches an old API off. Source: Nacos 3 `ApiCompatibilityFilter`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gate {
    /// never switched off
    Open,
    /// what SDKs call
    Client,
    /// what operators call
    Admin,
    /// what the console calls
    Console,
}

/// What a group of routes has in common.
#[derive(Clone, Copy, Debug)]
pub struct Family {
    /// generation
    pub version: Version,
    /// how errors are said
    pub dialect: Dialect,
    /// what switches it off
    pub gate: Gate,
    /// what replaces it when it is off
    pub instead: &'static str,
    /// whether the charset that is named for a body counts: the SDK for Node always names GBK with configurations, and sends
    /// UTF-8 (C-024)
    pub charset: bool,
    /// whether a form may hold a file; elsewhere it is refused, with the field that it should be
    pub file: bool,
}

impl Family {
    /// Routes of a generation that say errors in this dialect, and which nothing switches off.
    pub const fn new(version: Version, dialect: Dialect) -> Self {
        Self { version, dialect, gate: Gate::Open, instead: "", charset: true, file: false }
    }

    /// The same family, whatever charset is named for a body.
    pub const fn in_any_charset(self) -> Self {
        Self { charset: false, ..self }
    }

    /// The same family, whose forms may hold a file.
    pub const fn with_file(self) -> Self {
        Self { file: true, ..self }
    }

    /// The same family behind another gate.
    pub const fn behind(self, gate: Gate, instead: &'static str) -> Self {
        Self { gate, instead, ..self }
    }

    /// The same family with errors in another dialect.
    pub const fn saying(self, dialect: Dialect) -> Self {
        Self { dialect, ..self }
    }
}

/// One line of the table.
pub(super) struct Route {
    path: String,
    methods: Methods,
    /// what whoever asks has to be allowed
    pub right: Right,
    /// whether people ask it, so that what it changes is recorded; what clients do all day is not
    pub recorded: bool,
    /// whether it is refused until the durable data are loaded; see [`Table::serve_without_data`]
    pub needs_data: bool,
    /// what it shares with others
    pub family: Family,
    /// what answers
    pub(super) handler: Box<dyn Handler>,
    /// how often one address may ask it
    pub(super) paces: Box<[Arc<Pace>]>,
    /// how that went
    pub answers: Answers,
}

/// Collects routes.
#[derive(Default)]
pub struct Table(Vec<Route>);

impl Table {
    /// Routes that work on `state` and need a right to `thing`.
    pub fn of<S>(&mut self, state: &Arc<S>, thing: Thing) -> Routes<'_, S> {
        Routes { table: self, state: state.clone(), thing }
    }

    /// Exempts the routes that `is_exempt` selects, by method, path and right, from the refusal of all requests while the durable
    /// data are not loaded.
    pub fn serve_without_data(&mut self, is_exempt: impl Fn(&str, &str, Right) -> bool) {
        for route in &mut self.0 {
            route.needs_data = !is_exempt(route.methods.word(), &route.path, route.right);
        }
    }

    /// The finished table, whose routes are asked no more often than that.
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

/// Where a family of routes is declared: each says which right it needs by the function that adds it.
pub struct Routes<'t, S> {
    table: &'t mut Table,
    state: Arc<S>,
    thing: Thing,
}

impl<S: Send + Sync + 'static> Routes<'_, S> {
    /// More routes on the same state, which need a right to something else.
    pub fn on(&mut self, thing: Thing) -> Routes<'_, S> {
        Routes { table: self.table, state: self.state.clone(), thing }
    }

    /// A handler for `methods` of `path` that changes nothing. A path that ends with `/*` is found by its beginning.
    pub fn read(&mut self, family: Family, methods: Methods, path: impl Into<String>, run: Run<S>) {
        self.add(Right::To(Action::Read, self.thing), family, methods, path.into(), run);
    }

    /// One that changes something.
    pub fn write(&mut self, family: Family, methods: Methods, path: impl Into<String>, run: Run<S>) {
        self.add(Right::To(Action::Write, self.thing), family, methods, path.into(), run);
    }

    /// One that anybody may ask.
    pub fn open(&mut self, family: Family, methods: Methods, path: impl Into<String>, run: Run<S>) {
        self.add(Right::Open, family, methods, path.into(), run);
    }

    /// One that anybody may ask who has shown who he is.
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
    /// where those of a path are; no client adds one, so the quickest hash will do
    by_path: HashMap<String, Range<usize>, foldhash::fast::FixedState>,
    /// those that are found by the beginning of a path
    beginnings: Vec<Arc<Route>>,
    /// requests that no route took
    pub unmatched: Answers,
}

/// What a look into the table finds.
#[derive(Clone, Copy)]
pub(super) enum Found<'a> {
    /// the route
    Route(&'a Arc<Route>),
    /// the path, but not for this method
    OtherMethod(Family),
    /// nothing
    Nothing,
}

impl Router {
    /// The route for `method` and `path`; one slash at the end does not matter.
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

    /// The few routes that are found by the beginning of a path.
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

    /// Every route, with the methods that it takes and the right that it needs.
    pub fn declared(&self) -> impl Iterator<Item = (&'static str, &str, Right)> {
        self.routes.iter().map(|route| (route.methods.word(), &*route.path, route.right))
    }

    /// How requests went, by route; routes that nobody asked are left out.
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
