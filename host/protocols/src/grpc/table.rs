//! Which handler answers which request: one table, with a line for each type that says what is decoded, which right it needs,
//! what answers, and the type of the answer.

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

/// What a handler answers.
pub type Outcome = Result<Answer, Refusal>;
/// What an asynchronous handler answers.
pub type Answering<'a> = BoxFuture<'a, Outcome>;

/// A request as a handler sees it, beside its decoded body.
pub struct Ask<'a, S> {
    /// what these requests work on
    pub app: &'a S,
    /// who asks
    pub connection: &'a Arc<Connection>,
    /// the request as it came
    pub request: &'a Payload,
    /// the type of its answer
    pub answer: &'static str,
    /// who asks, as far as that was to be known
    pub who: Who,
    /// what the request needs a right for
    pub right: Right,
}

impl<S> Ask<'_, S> {
    /// Makes sure that whoever asks may do there what the request does.
    ///
    /// # Errors
    /// `errorCode` 403 where he may not.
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

    /// Success, with whatever else it says.
    pub fn reply(&self, rest: impl Serialize) -> Answer {
        Payload::json(self.answer, &Reply::of(rest)).into()
    }

    /// The same with `value`, which is JSON and is not copied, in the place of the empty text of `field`.
    ///
    /// # Errors
    /// `errorCode` 500 where `rest` has no such field.
    pub fn reply_around(&self, rest: impl Serialize, field: &str, value: Bytes) -> Outcome {
        let failed = |error| Refusal::Own(Failure::fixed(codes::FAIL, incident(&error)));
        let [head, value, tail] = around(&Reply::of(rest), field, value).map_err(failed)?;
        Ok(self.encoded(&head, value, tail))
    }

    /// A body that is encoded already, around a part that is not copied where it is long.
    pub fn encoded(&self, head: &[u8], shared: Bytes, tail: Bytes) -> Answer {
        Answer::of_pieces(self.answer, head, shared, tail)
    }
}

/// `answers!(handler)` makes of an asynchronous function that takes an [`Ask`] and the decoded body what a table takes.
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

/// One line of the table.
pub(super) struct Row {
    /// the type of the request
    name: &'static str,
    /// the type of its answer
    pub(super) answer: &'static str,
    /// what whoever asks has to be allowed
    pub(super) right: Right,
    /// whether it is refused until the durable data are loaded; see [`Table::serve_without_data`]
    pub(super) needs_data: bool,
    /// how often one address may ask it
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

/// How a request ended, by [`OUTCOMES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ended {
    Answered,
    /// the client asked for what it cannot have
    Refused,
    /// this node could not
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

/// See the module.
#[derive(Default)]
pub struct Table {
    rows: Vec<Row>,
    /// whether the node is ready: anybody may ask
    pub(super) checks: Tally<{ OUTCOMES.len() }>,
    /// types that nobody handles
    pub(super) others: Tally<{ OUTCOMES.len() }>,
}

impl Table {
    /// Requests that work on `state` and need a right to `thing`.
    pub fn of<S>(&mut self, state: &Arc<S>, thing: Thing) -> Rows<'_, S> {
        Rows { table: self, state: state.clone(), thing }
    }

    /// Exempts these types of request from the refusal of all requests while the durable data are not loaded.
    pub fn serve_without_data(&mut self, names: &[&str]) {
        for row in &mut self.rows {
            row.needs_data = !names.contains(&row.name);
        }
    }

    /// The same table, whose requests are answered no more often than that.
    pub fn paced(mut self, paces: &Paces) -> Self {
        for row in self.rows.iter_mut().filter(|row| row.right != Right::Open) {
            row.paces = paces.of(&[row.name]);
        }
        self
    }

    pub(super) fn row(&self, name: &str) -> Option<&Row> {
        self.rows.iter().find(|row| row.name == name)
    }

    /// Every type of request, with the right that it needs.
    pub fn declared(&self) -> impl Iterator<Item = (&'static str, Right)> {
        self.rows.iter().map(|row| (row.name, row.right))
    }

    pub(super) fn answered(&self) -> Vec<(&'static str, Requests)> {
        let rows = self.rows.iter().map(|row| (row.name, &row.tally));
        let all = rows.chain([("ServerCheckRequest", &self.checks), ("other", &self.others)]);
        all.filter_map(|(name, tally)| Some((name, tally.read()?))).collect()
    }
}

/// Where a family of requests is declared: each says which right it needs by the function that adds it.
pub struct Rows<'t, S> {
    table: &'t mut Table,
    state: Arc<S>,
    thing: Thing,
}

impl<S: Send + Sync + 'static> Rows<'_, S> {
    /// A request that changes nothing, the type of its answer, and what answers it: see [`answers!`](crate::answers).
    pub fn read<T: DeserializeOwned + Send + 'static>(
        &mut self,
        name: &'static str,
        answer: &'static str,
        handler: Handler<S, T>,
    ) {
        self.add(Right::To(Action::Read, self.thing), name, answer, handler);
    }

    /// One that changes something.
    pub fn write<T: DeserializeOwned + Send + 'static>(
        &mut self,
        name: &'static str,
        answer: &'static str,
        handler: Handler<S, T>,
    ) {
        self.add(Right::To(Action::Write, self.thing), name, answer, handler);
    }

    /// One that anybody may ask.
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
