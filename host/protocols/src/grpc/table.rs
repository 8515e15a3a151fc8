//! The gRPC dispatch table. Each request type has a body type, a required permission, a handler and a
//! response type.

use super::answer::Answer;
use super::connection::Connection;
use super::counters::{OUTCOMES, Requests};
use super::messages::{Failure, Reply, codes};
use super::payload::Payload;
use super::refusal::Refusal;
use crate::access::Denied;
use crate::around::around;
use crate::pace::{Pace, Paces};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use muster_base::incident::incident;
use muster_base::tally::Tally;
use muster_core::access::{Action, Place, Right, Thing, Who};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::Duration;

/// Result of a handler.
pub type Outcome = Result<Answer, Refusal>;
/// Future returned by a handler.
pub type Answering<'a> = BoxFuture<'a, Outcome>;

/// The context that a handler receives with the decoded body.
pub struct Ask<'a, S> {
    /// The handler's state.
    pub app: &'a S,
    /// The caller's connection.
    pub connection: &'a Arc<Connection>,
    /// The raw request.
    pub request: &'a Payload,
    /// Type name of the response.
    pub answer: &'static str,
    /// The caller, who may be anonymous.
    pub who: Who,
    /// The permission that the request requires.
    pub right: Right,
}

impl<S> Ask<'_, S> {
    /// Checks that the caller may perform the request's action on `resource`.
    ///
    /// # Errors
    /// Returns `errorCode` 403 otherwise.
    pub fn allow<'p>(&self, place: impl Into<Place<'p>>) -> Result<(), Refusal> {
        let action = match self.right {
            Right::To(action, _) => action,
            Right::Open | Right::SignedIn => Action::Read,
        };
        let place = place.into();
        if let Some(lockout) = self.who.lockout(action, &place) {
            self.connection.preview_lockout(Some(lockout));
        }
        if self.who.may(action, &place) { Ok(()) } else { Err(Denied::Forbidden.into()) }
    }

    /// Builds a successful response with the fields of `rest`.
    pub fn reply(&self, rest: impl Serialize) -> Answer {
        Payload::json(self.answer, &Reply::of(rest)).into()
    }

    /// Builds a successful response with the JSON `value` spliced into the empty string `field`, without
    /// copying it.
    ///
    /// # Errors
    /// Returns `errorCode` 500 if `rest` has no such field.
    pub fn reply_around(&self, rest: impl Serialize, field: &str, value: Bytes) -> Outcome {
        let failed = |error| Refusal::Own(Failure::fixed(codes::FAIL, incident(&error)));
        let [head, value, tail] = around(&Reply::of(rest), field, value).map_err(failed)?;
        Ok(self.encoded(&head, value, tail))
    }

    /// Builds a response from pre-encoded parts. A large `shared` part is not copied.
    pub fn encoded(&self, head: &[u8], shared: Bytes, tail: Bytes) -> Answer {
        Answer::of_pieces(self.answer, head, shared, tail)
    }
}

/// Adapts an async function that takes a context and the decoded body to a table handler.
#[macro_export]
macro_rules! answers {
    ($handler:path) => {
        |ask, body| Box::pin(async move { $handler(&ask, body).await })
    };
}

type Handler<S, T> = for<'a> fn(Ask<'a, S>, T) -> Answering<'a>;

trait Answers: Send + Sync {
    fn answer<'a>(
        &'a self,
        from: &'a Arc<Connection>,
        request: &'a Payload,
        who: Who,
        row: &Row,
    ) -> Answering<'a>;
}

struct Bound<S, T> {
    state: Arc<S>,
    handler: Handler<S, T>,
}

impl<S: Send + Sync, T: DeserializeOwned + Send + 'static> Answers for Bound<S, T> {
    fn answer<'a>(
        &'a self,
        from: &'a Arc<Connection>,
        request: &'a Payload,
        who: Who,
        &Row { answer, right, .. }: &Row,
    ) -> Answering<'a> {
        match request.decode() {
            Ok(body) => {
                (self.handler)(Ask { app: &*self.state, connection: from, request, answer, who, right }, body)
            }
            Err(error) => Box::pin(std::future::ready(Err(error.into()))),
        }
    }
}

/// An entry of the table.
pub(super) struct Row {
    /// Type name of the request.
    name: &'static str,
    pub(super) answer: &'static str,
    pub(super) right: Right,
    /// Whether it is rejected until the durable data are loaded; see [`Table::serve_without_data`].
    pub(super) needs_data: bool,
    /// Per-address rate limits.
    pub(super) paces: Box<[Arc<Pace>]>,
    handler: Box<dyn Answers>,
    tally: Tally<{ OUTCOMES.len() }>,
}

impl Row {
    pub(super) async fn run(&self, from: &Arc<Connection>, request: &Payload, who: Who) -> Outcome {
        self.handler.answer(from, request, who, self).await
    }

    pub(super) fn count(&self, outcome: Ended, took: Duration) {
        self.tally.add(outcome as usize, took);
    }
}

/// Outcome of a request, as an index into [`OUTCOMES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ended {
    Answered,
    /// A client error.
    Refused,
    /// A server error.
    Failed,
}

impl Ended {
    pub(super) fn of(failure: &Failure) -> Self {
        match failure.error_code {
            codes::FAIL | codes::STARTING | codes::OVER_THRESHOLD => Self::Failed,
            _ => Self::Refused,
        }
    }
}

/// Maps request types to handlers.
#[derive(Default)]
pub struct Table {
    rows: Vec<Row>,
    /// Statistics of server checks, which need no authentication.
    pub(super) checks: Tally<{ OUTCOMES.len() }>,
    /// Statistics of types without a handler.
    pub(super) others: Tally<{ OUTCOMES.len() }>,
}

impl Table {
    /// Returns a builder for handlers that use `state` and require a permission on `resource_kind`.
    pub fn of<S>(&mut self, state: &Arc<S>, thing: Thing) -> Rows<'_, S> {
        Rows { table: self, state: state.clone(), thing }
    }

    /// Serves these request types even while the durable data are not loaded.
    pub fn serve_without_data(&mut self, names: &[&str]) {
        for row in &mut self.rows {
            row.needs_data = !names.contains(&row.name);
        }
    }

    /// Applies rate limits to all request types except public ones.
    pub fn paced(mut self, paces: &Paces) -> Self {
        for row in self.rows.iter_mut().filter(|row| row.right != Right::Open) {
            row.paces = paces.of(&[row.name]);
        }
        self
    }

    pub(super) fn row(&self, name: &str) -> Option<&Row> {
        self.rows.iter().find(|row| row.name == name)
    }

    /// Returns every request type with its required permission.
    pub fn declared(&self) -> impl Iterator<Item = (&'static str, Right)> {
        self.rows.iter().map(|row| (row.name, row.right))
    }

    pub(super) fn answered(&self) -> Vec<(&'static str, Requests)> {
        let rows = self.rows.iter().map(|row| (row.name, &row.tally));
        let all = rows.chain([("ServerCheckRequest", &self.checks), ("other", &self.others)]);
        all.filter_map(|(name, tally)| Some((name, tally.read()?))).collect()
    }
}

/// Registers handlers. The method used determines the required permission.
pub struct Rows<'t, S> {
    table: &'t mut Table,
    state: Arc<S>,
    thing: Thing,
}

impl<S: Send + Sync + 'static> Rows<'_, S> {
    /// Adds a handler that requires read permission. See [`answers!`](crate::answers).
    pub fn read<T: DeserializeOwned + Send + 'static>(
        &mut self,
        name: &'static str,
        answer: &'static str,
        handler: Handler<S, T>,
    ) {
        self.add(Right::To(Action::Read, self.thing), name, answer, handler);
    }

    /// Adds a handler that requires write permission.
    pub fn write<T: DeserializeOwned + Send + 'static>(
        &mut self,
        name: &'static str,
        answer: &'static str,
        handler: Handler<S, T>,
    ) {
        self.add(Right::To(Action::Write, self.thing), name, answer, handler);
    }

    /// Adds a handler that requires no authentication.
    pub fn open<T: DeserializeOwned + Send + 'static>(
        &mut self,
        name: &'static str,
        answer: &'static str,
        handler: Handler<S, T>,
    ) {
        self.add(Right::Open, name, answer, handler);
    }

    fn add<T: DeserializeOwned + Send + 'static>(
        &mut self,
        right: Right,
        name: &'static str,
        answer: &'static str,
        handler: Handler<S, T>,
    ) {
        let handler = Box::new(Bound { state: self.state.clone(), handler });
        self.table.rows.push(Row {
            name,
            answer,
            right,
            needs_data: true,
            paces: Box::default(),
            handler,
            tally: Tally::default(),
        });
    }
}
