//! The gRPC dispatch table. Each request type has a body type, a required permission, a handler and a
//! response type.

use super::connection::Connection;
use super::counters::{GrpcRequestStats, OUTCOMES};
use super::encoded::EncodedMessage;
use super::error::HandlerError;
use super::messages::{GrpcFailure, SuccessBody, codes};
use super::payload::Payload;
use crate::access::AccessDenied;
use crate::incident::incident;
use crate::json_splice::splice;
use crate::rate_limit::{RateLimiter, RateLimits};
use crate::request_stats::RequestStats;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use muster_core::access::{AccessRequirement, Action, Principal, ResourceKind, ResourceRef};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;

/// Result of a handler.
pub type GrpcResult = Result<EncodedMessage, HandlerError>;
/// Future returned by a handler.
pub type GrpcFuture<'a> = BoxFuture<'a, GrpcResult>;

/// The context that a handler receives with the decoded body.
pub struct GrpcContext<'a, S> {
    /// The handler's state.
    pub app: &'a S,
    /// The caller's connection.
    pub connection: &'a Arc<Connection>,
    /// The raw request.
    pub request: &'a Payload,
    /// Type name of the response.
    pub response_type: &'static str,
    /// The caller, who may be anonymous.
    pub principal: Principal,
    /// The permission that the request requires.
    pub requirement: AccessRequirement,
}

impl<S> GrpcContext<'_, S> {
    /// Checks that the caller may perform the request's action on `resource`.
    ///
    /// # Errors
    /// Returns `errorCode` 403 otherwise.
    pub fn authorize<'p>(&self, resource: impl Into<ResourceRef<'p>>) -> Result<(), HandlerError> {
        let action = match self.requirement {
            AccessRequirement::Permission(action, _) => action,
            AccessRequirement::Public | AccessRequirement::Authenticated => Action::Read,
        };
        let resource = resource.into();
        let is_allowed = self.principal.allows(action, &resource);
        if (!is_allowed || self.principal.anonymous.clients)
            && let Some(lockout) = self.principal.lockout(action, &resource)
        {
            // Neither a refused request nor a configuration that is read once leaves anything to review.
            if !is_allowed || resource.kind == ResourceKind::Configs {
                self.connection.session.keep_missing(&lockout);
            }
            self.connection.report(&lockout);
        }
        if is_allowed { Ok(()) } else { Err(AccessDenied::Forbidden.into()) }
    }

    /// Builds a successful response with the fields of `rest`.
    pub fn reply(&self, rest: impl Serialize) -> EncodedMessage {
        Payload::json(self.response_type, &SuccessBody::new(rest)).into()
    }

    /// Builds a successful response with the JSON `value` spliced into the empty string `field`, without
    /// copying it.
    ///
    /// # Errors
    /// Returns `errorCode` 500 if `rest` has no such field.
    pub fn reply_spliced(&self, rest: impl Serialize, field: &str, value: Bytes) -> GrpcResult {
        let failed = |error| HandlerError::Typed(GrpcFailure::with_error_code(codes::FAIL, incident(&error)));
        let [head, value, tail] = splice(&SuccessBody::new(rest), field, value).map_err(failed)?;
        Ok(self.reply_encoded(&head, value, tail))
    }

    /// Builds a response from pre-encoded parts. A large `shared` part is not copied.
    pub fn reply_encoded(&self, head: &[u8], shared: Bytes, tail: Bytes) -> EncodedMessage {
        EncodedMessage::from_parts(self.response_type, head, shared, tail)
    }
}

/// Adapts an async function that takes a context and the decoded body to a table handler.
#[macro_export]
macro_rules! grpc_handler {
    ($handler:path) => {
        |context, body| Box::pin(async move { $handler(&context, body).await })
    };
}

type HandlerFn<S, T> = for<'a> fn(GrpcContext<'a, S>, T) -> GrpcFuture<'a>;

trait ErasedHandler: Send + Sync {
    fn handle<'a>(
        &'a self,
        connection: &'a Arc<Connection>,
        request: &'a Payload,
        principal: Principal,
        route: &GrpcRoute,
    ) -> GrpcFuture<'a>;
}

struct BoundHandler<S, T> {
    state: Arc<S>,
    handler: HandlerFn<S, T>,
}

impl<S: Send + Sync, T: DeserializeOwned + Send + 'static> ErasedHandler for BoundHandler<S, T> {
    fn handle<'a>(
        &'a self,
        connection: &'a Arc<Connection>,
        request: &'a Payload,
        principal: Principal,
        &GrpcRoute { response_type, requirement, .. }: &GrpcRoute,
    ) -> GrpcFuture<'a> {
        match request.decode() {
            Ok(body) => (self.handler)(
                GrpcContext { app: &*self.state, connection, request, response_type, principal, requirement },
                body,
            ),
            Err(error) => Box::pin(std::future::ready(Err(error.into()))),
        }
    }
}

/// An entry of the table.
pub(super) struct GrpcRoute {
    /// Type name of the request.
    pub(super) name: &'static str,
    pub(super) response_type: &'static str,
    pub(super) requirement: AccessRequirement,
    /// Whether it is rejected until the durable data are loaded; see [`GrpcRouteTable::serve_without_data`].
    pub(super) needs_data: bool,
    /// Per-address rate limits.
    pub(super) limiters: Box<[Arc<RateLimiter>]>,
    handler: Box<dyn ErasedHandler>,
    stats: RequestStats<{ OUTCOMES.len() }>,
}

impl GrpcRoute {
    pub(super) async fn run(
        &self,
        connection: &Arc<Connection>,
        request: &Payload,
        principal: Principal,
    ) -> GrpcResult {
        self.handler.handle(connection, request, principal, self).await
    }

    pub(super) fn record(&self, outcome: OutcomeClass, elapsed: Duration) {
        self.stats.add(outcome as usize, elapsed);
    }
}

/// Outcome of a request, as an index into [`OUTCOMES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OutcomeClass {
    Answered,
    /// A client error.
    Refused,
    /// A server error.
    Failed,
}

impl OutcomeClass {
    pub(super) fn from_failure(failure: &GrpcFailure) -> Self {
        match failure.error_code {
            codes::FAIL | codes::STARTING | codes::OVER_THRESHOLD => Self::Failed,
            _ => Self::Refused,
        }
    }
}

/// Maps request types to handlers.
#[derive(Default)]
pub struct GrpcRouteTable {
    routes: Vec<GrpcRoute>,
    /// Statistics of server checks, which need no authentication.
    pub(super) server_checks: RequestStats<{ OUTCOMES.len() }>,
    /// Statistics of types without a handler.
    pub(super) unmatched: RequestStats<{ OUTCOMES.len() }>,
}

impl GrpcRouteTable {
    /// Returns a builder for handlers that use `state` and require a permission on `resource_kind`.
    pub fn scope<S>(&mut self, state: &Arc<S>, resource_kind: ResourceKind) -> GrpcRoutes<'_, S> {
        GrpcRoutes { table: self, state: state.clone(), resource_kind }
    }

    /// Serves these request types even while the durable data are not loaded.
    pub fn serve_without_data(&mut self, names: &[&str]) {
        for route in &mut self.routes {
            route.needs_data = !names.contains(&route.name);
        }
    }

    /// Applies rate limits to all request types except public ones.
    pub fn with_rate_limits(mut self, limits: &RateLimits) -> Self {
        for route in self.routes.iter_mut().filter(|route| route.requirement != AccessRequirement::Public) {
            route.limiters = limits.for_api(&[route.name]);
        }
        self
    }

    pub(super) fn route(&self, name: &str) -> Option<&GrpcRoute> {
        self.routes.iter().find(|route| route.name == name)
    }

    /// Returns every request type with its required permission.
    pub fn requirements(&self) -> impl Iterator<Item = (&'static str, AccessRequirement)> {
        self.routes.iter().map(|route| (route.name, route.requirement))
    }

    pub(super) fn request_stats(&self) -> Vec<(&'static str, GrpcRequestStats)> {
        let routes = self.routes.iter().map(|route| (route.name, &route.stats));
        let all = routes.chain([("ServerCheckRequest", &self.server_checks), ("other", &self.unmatched)]);
        all.filter_map(|(name, stats)| Some((name, stats.read()?))).collect()
    }
}

/// Registers handlers. The method used determines the required permission.
pub struct GrpcRoutes<'t, S> {
    table: &'t mut GrpcRouteTable,
    state: Arc<S>,
    resource_kind: ResourceKind,
}

impl<S: Send + Sync + 'static> GrpcRoutes<'_, S> {
    /// Adds a handler that requires read permission. See [`grpc_handler!`](crate::grpc_handler).
    pub fn read<T: DeserializeOwned + Send + 'static>(
        &mut self,
        name: &'static str,
        response_type: &'static str,
        handler: HandlerFn<S, T>,
    ) {
        self.add(
            AccessRequirement::Permission(Action::Read, self.resource_kind),
            name,
            response_type,
            handler,
        );
    }

    /// Adds a handler that requires write permission.
    pub fn write<T: DeserializeOwned + Send + 'static>(
        &mut self,
        name: &'static str,
        response_type: &'static str,
        handler: HandlerFn<S, T>,
    ) {
        self.add(
            AccessRequirement::Permission(Action::Write, self.resource_kind),
            name,
            response_type,
            handler,
        );
    }

    /// Adds a handler that requires no authentication.
    pub fn public<T: DeserializeOwned + Send + 'static>(
        &mut self,
        name: &'static str,
        response_type: &'static str,
        handler: HandlerFn<S, T>,
    ) {
        self.add(AccessRequirement::Public, name, response_type, handler);
    }

    fn add<T: DeserializeOwned + Send + 'static>(
        &mut self,
        requirement: AccessRequirement,
        name: &'static str,
        response_type: &'static str,
        handler: HandlerFn<S, T>,
    ) {
        let handler = Box::new(BoundHandler { state: self.state.clone(), handler });
        self.table.routes.push(GrpcRoute {
            name,
            response_type,
            requirement,
            needs_data: true,
            limiters: Box::default(),
            handler,
            stats: RequestStats::default(),
        });
    }
}
