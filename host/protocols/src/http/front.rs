//! HTTP request pipeline: routing, checks, authorization and handler dispatch.

use super::bodies::Bodies;
use super::body::ContentType;
use super::call::{Asked, agent};
use super::client_address::client_address;
use super::credentials::{Presented, is_local};
use super::error::{ApiError, Dialect};
use super::half_close::OwedResponse;
use super::params::Params;
use super::recorder::Recorder;
use super::reply::{self, Reply};
use super::router::{Answer, Family, Found, Hold, Route, Router, Running, Version};
use super::settings::Settings;
use crate::access::{self, Denied};
use crate::pace;
use bytes::Bytes;
use http::header::{ALLOW, RETRY_AFTER};
use http::request::Parts;
use http::{Request, StatusCode};
use muster_base::status::NodeStatus;
use muster_core::access::{Lockout, Right, Who};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use tokio::time::{Instant, timeout};

/// Parameters included in an audit log entry: only names, never content or passwords.
const TOLD: [&str; 15] = [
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
const LONGEST_TOLD: usize = 512;

/// A filter that runs before the handlers.
pub trait Gate: Send + Sync {
    /// Inspects the request head. Returning a response ends the request.
    fn before(&self, _head: &Parts, _path: &str) -> Option<Reply> {
        None
    }

    /// Checks the parameters before the handler runs.
    ///
    /// # Errors
    /// The error is sent to the client.
    fn check(&self, _path: &str, _params: &Params<'_>) -> Result<(), ApiError> {
        Ok(())
    }
}

/// Handles unmatched requests. Receives the path's error format if only the method is wrong.
pub type Otherwise = fn(&Parts, &str, Option<Dialect>) -> Reply;

/// The HTTP front end, shared by all connections.
pub struct Front {
    /// The front end's settings.
    pub settings: Settings,
    /// Reads request bodies.
    pub bodies: Bodies,
    /// The routes.
    pub router: Router,
    /// Reports whether the durable data, which most routes need, are loaded.
    pub status: Arc<NodeStatus>,
    /// Filters that run before the handlers.
    pub gates: Vec<Arc<dyn Gate>>,
    /// Authenticates and audits requests.
    pub guard: Arc<dyn Recorder>,
    /// Handles unmatched requests.
    pub otherwise: Otherwise,
}

/// A request that must wait for its body or its handler.
pub(super) struct Waiting<B> {
    route: Arc<Route>,
    peer: SocketAddr,
    head: Parts,
    body: B,
    began: Instant,
}

enum Handled {
    Answered(Reply),
    Held(Hold),
}

/// A request head and its route.
#[derive(Clone, Copy)]
struct Heard<'a> {
    route: &'a Route,
    peer: SocketAddr,
    head: &'a Parts,
    /// Without the context path.
    path: &'a str,
    began: Instant,
}

impl Front {
    /// Handles a request synchronously if possible, and records its outcome. This fast path avoids moving a
    /// future of several kilobytes for the majority of requests, which are served from memory.
    pub(super) fn answer<B: http_body::Body>(
        &self,
        peer: SocketAddr,
        request: Request<B>,
    ) -> Result<Reply, Box<Waiting<B>>> {
        let began = Instant::now();
        let (head, body) = request.into_parts();
        let inside = self.inside(&head);
        let found = inside.map_or(Found::Nothing, |path| self.router.find(&head.method, path));
        let refusal = inside.and_then(|path| self.gates.iter().find_map(|gate| gate.before(&head, path)));
        let path = inside.unwrap_or(head.uri.path());
        let (answers, reply) = match found {
            Found::Route(route) => {
                let heard = Heard { route, peer, head: &head, path, began };
                let reply = refusal.or_else(|| self.refusal(heard));
                let reply = reply.or_else(|| if body.is_end_stream() { self.at_once(heard) } else { None });
                let Some(reply) = reply else {
                    return Err(Box::new(Waiting { route: route.clone(), peer, head, body, began }));
                };
                (&route.answers, reply)
            }
            Found::OtherMethod(family) => {
                let mut reply =
                    refusal.unwrap_or_else(|| (self.otherwise)(&head, path, Some(family.dialect)));
                if reply.status() == StatusCode::METHOD_NOT_ALLOWED {
                    reply.headers_mut().extend(self.router.allowed_methods(path).map(|list| (ALLOW, list)));
                }
                (&self.router.unmatched, reply)
            }
            Found::Nothing => {
                let reply = refusal.unwrap_or_else(|| (self.otherwise)(&head, path, None));
                (&self.router.unmatched, reply)
            }
        };
        answers.count(reply.status(), began.elapsed());
        Ok(reply)
    }

    /// Handles a request that could not be handled synchronously.
    pub(super) async fn finish<B>(&self, waiting: Box<Waiting<B>>, owed: &OwedResponse) -> Reply
    where
        B: http_body::Body<Data = Bytes> + Unpin,
        B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
    {
        let (route, began) = (waiting.route.clone(), waiting.began);
        let counted = |reply: Reply| {
            route.answers.count(reply.status(), began.elapsed());
            reply
        };
        // Boxed, so that a long poll does not retain this large future.
        let handled = Box::pin(async move {
            let Waiting { route, peer, head, body, .. } = *waiting;
            let path = self.inside(&head).unwrap_or(head.uri.path());
            let heard = Heard { route: &route, peer, head: &head, path, began };
            let handled = match self.bodies.read(&head, body).await {
                Ok(body) => {
                    owed.set(true);
                    self.run(heard, &body).await
                }
                Err(error) => Err(error),
            };
            handled.unwrap_or_else(|error| Handled::Answered(refuse(&head, &route.family, &error)))
        });
        let hold = match handled.await {
            Handled::Answered(reply) => return counted(reply),
            Handled::Held(hold) => hold,
        };
        owed.set(false);
        counted(hold.await)
    }

    /// Strips the context path. Returns `None` for a path outside it.
    fn inside<'h>(&self, head: &'h Parts) -> Option<&'h str> {
        let path = head.uri.path();
        let inside = path.strip_prefix(self.settings.context_path.as_str());
        inside.or_else(|| self.settings.bare.contains(&path).then_some(path))
    }

    /// Rejects a request if its API is disabled, the data are not loaded, or a rate limit is exceeded.
    fn refusal(&self, heard: Heard<'_>) -> Option<Reply> {
        let Heard { route, head, .. } = heard;
        let gone = || self.settings.compatibility.refusal(&route.family);
        let too_often = |denied: Denied| refuse(head, &route.family, &denied.into());
        let not_loaded = || {
            let error = route.needs_data.then(|| self.not_loaded()).flatten()?;
            Some(refuse(head, &route.family, &error))
        };
        gone()
            .or_else(not_loaded)
            .or_else(|| pace::take(&route.paces, || self.origin(heard)).err().map(too_often))
    }

    fn not_loaded(&self) -> Option<ApiError> {
        self.status.not_loaded().map(|why| ApiError::unavailable(&why))
    }

    /// Users and keys are durable data: until they are loaded, a caller who is not recognised may well exist.
    fn denial(&self, denied: Denied) -> ApiError {
        self.not_loaded().unwrap_or_else(|| denied.into())
    }

    /// Handles a request without a body, unless the handler or password verification must wait.
    fn at_once(&self, heard: Heard<'_>) -> Option<Reply> {
        // Audit log entries need a durable write.
        if heard.route.handler.waits() || heard.route.recorded {
            return None;
        }
        let outcome = self.out_of_memory(heard).transpose()?;
        Some(outcome.unwrap_or_else(|error| refuse(heard.head, &heard.route.family, &error)))
    }

    fn out_of_memory(&self, heard: Heard<'_>) -> Result<Option<Reply>, ApiError> {
        let params = named(Params::parse(heard.head.uri.query(), b"")?)?;
        let Some(who) = self.known(heard, (&params, b"")).transpose()? else { return Ok(None) };
        self.gates.iter().try_for_each(|gate| gate.check(heard.path, &params))?;
        heard.route.handler.at_once(&self.asked(heard, (params, b"", None), who)).transpose()
    }

    /// Authorizes the route unless a password must be verified. The handler authorizes individual resources.
    fn known(&self, heard: Heard<'_>, sent: (&Params<'_>, &[u8])) -> Option<Result<Who, ApiError>> {
        if heard.route.right == Right::Open {
            return Some(Ok(Who::anonymous(self.guard.anybody(false))));
        }
        let (presented, from) = (Presented::of(&heard.head.headers), || self.origin(heard));
        let credentials = presented.credentials((heard.head, sent.0, sent.1), from);
        let is_here = || is_local(heard.head, heard.peer);
        let preview = |lockout| self.report(heard, lockout);
        let known = access::known(&*self.guard, heard.route.right, &credentials, is_here, preview)?;
        Some(known.map_err(|denied| self.denial(denied)))
    }

    /// Authorizes the route, verifying a password if necessary.
    async fn verified(&self, heard: Heard<'_>, sent: (&Params<'_>, &[u8])) -> Result<Who, ApiError> {
        let (presented, from) = (Presented::of(&heard.head.headers), || self.origin(heard));
        let credentials = presented.credentials((heard.head, sent.0, sent.1), from);
        let is_here = || is_local(heard.head, heard.peer);
        let preview = |lockout| self.report(heard, lockout);
        let admitted = access::admit(&*self.guard, heard.route.right, credentials, is_here, preview).await;
        admitted.map_err(|denied| self.denial(denied))
    }

    fn report(&self, heard: Heard<'_>, lockout: Option<Lockout>) {
        if let Some(lockout) = lockout {
            self.guard.report_lockout(self.origin(heard), agent(&heard.head.headers), &lockout);
        }
    }

    fn origin(&self, Heard { peer, head, .. }: Heard<'_>) -> IpAddr {
        client_address(&head.headers, peer.ip(), &self.settings.proxies).parse().unwrap_or(peer.ip())
    }

    fn asked<'a>(
        &'a self,
        Heard { route, peer, head, path, began }: Heard<'a>,
        (params, body, file): (Params<'a>, &'a [u8], Option<Bytes>),
        who: Who,
    ) -> Asked<'a> {
        let (proxies, router) = (&self.settings.proxies, &self.router);
        let (version, right) = (route.family.version, route.right);
        Asked {
            guard: &self.guard,
            proxies,
            router,
            head,
            path,
            params,
            body,
            file,
            peer,
            who,
            right,
            version,
            began,
        }
    }

    /// Wraps `future` in audit logging if the route is audited.
    fn recorded<'a>(&'a self, route: &Route, asked: &Asked<'_>, answer: Answer<'a>) -> Answer<'a> {
        if !route.recorded {
            return answer;
        }
        let mut what = format!("{} {}", asked.head.method, asked.path);
        for name in TOLD {
            if let Some(value) = asked.params.get(name) {
                what.push_str(&format!(" {name}={}", value.chars().take(LONGEST_TOLD).collect::<String>()));
            }
        }
        self.guard.record(&asked.who, asked.client(), what, answer)
    }

    async fn run(&self, heard: Heard<'_>, body: &Bytes) -> Result<Handled, ApiError> {
        let Heard { route, head, .. } = heard;
        let kind = ContentType::of(&head.headers);
        let form = kind.form(body);
        let sent = kind.fields(body, route.family.file)?;
        let params = parameters(head, kind, &form, Params::from_iter(sent.fields), route.family.charset)?;
        let who = match self.known(heard, (&params, body)) {
            Some(known) => known?,
            None => Box::pin(self.verified(heard, (&params, body))).await?,
        };
        self.gates.iter().try_for_each(|gate| gate.check(heard.path, &params))?;
        let asked = self.asked(heard, (params, body, sent.file), who);
        let outcome = match route.handler.run(&asked) {
            Running::Done(outcome) => outcome.map(Handled::Answered),
            Running::Later(answer) => {
                let answer = self.recorded(route, &asked, answer);
                let limits = &self.settings.limits;
                let patience = if asked.file.is_some() { limits.file } else { limits.request };
                let answer = timeout(patience, answer).await;
                answer
                    .unwrap_or_else(|_| Err(ApiError::unavailable(&"request timed out, try again later")))
                    .map(Handled::Answered)
            }
            Running::Held(hold) => hold.map(Handled::Held),
        };
        match kind.other() {
            Some(kind) if !body.is_empty() => outcome.map_err(|error| error.beside_body_of(kind)),
            _ => outcome,
        }
    }
}

/// Returns the query parameters, followed by those of the body.
fn parameters<'a>(
    head: &'a Parts,
    kind: ContentType<'_>,
    form: &'a [u8],
    fields: Params<'static>,
    reads_charset: bool,
) -> Result<Params<'a>, ApiError> {
    let sent = Params::parse(None, form)?.and(fields);
    if reads_charset {
        sent.check_charset(kind.charset())?;
    }
    named(Params::parse(head.uri.query(), b"")?.and(sent))
}

/// Checks the parameters against `encoding`, the Nacos parameter that declares their charset.
fn named(params: Params<'_>) -> Result<Params<'_>, ApiError> {
    params.check_charset(params.get("encoding"))?;
    Ok(params)
}

fn refuse(head: &Parts, family: &Family, error: &ApiError) -> Reply {
    if error.status() == StatusCode::INTERNAL_SERVER_ERROR && error.is_fault() {
        tracing::warn!(method = %head.method, path = head.uri.path(), error = %error.text(), "request failed");
    } else {
        tracing::debug!(method = %head.method, path = head.uri.path(), error = %error.text(), "refused");
    }
    let Some(denied) = error.denied() else { return error.render(family.dialect) };
    let message = match family.version {
        Version::V3 => denied.worded_by_3(),
        Version::V1 | Version::V2 => denied.to_string(),
    };
    let mut reply = reply::refusal(error.status(), &message, head.uri.path());
    if let Some(wait) = denied.passes_in() {
        reply.headers_mut().insert(RETRY_AFTER, wait.as_secs().max(1).into());
    }
    reply
}
