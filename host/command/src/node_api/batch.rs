//! Combines the concurrent requests of a command into batches.

use super::request::AdminRequest;
use super::response::Received;
use super::{NodeClient, warn_if_stale};
use crate::node_error::NodeError;
use http::{Response, StatusCode};
use hyper::body::Bytes;
use muster_api::Output;
use muster_api::batch::{
    Batch, BatchedRequest, BatchedResponse, MAX_BATCH_BYTES, MAX_BATCH_REQUESTS, batch_path,
};
use muster_api::headers::REDACTED_HEADER;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::oneshot;

/// More than the JSON of a request adds to its parameters, which need no escaping.
const BYTES_PER_REQUEST: usize = 128;

type Outcome = Result<Response<Bytes>, NodeError>;
type Queued = (AdminRequest, oneshot::Sender<Outcome>);

/// The requests that wait, by the path of their batch.
#[derive(Default)]
pub(super) struct BatchQueue(Mutex<BTreeMap<&'static str, Vec<Queued>>>);

impl std::fmt::Debug for BatchQueue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BatchQueue").finish_non_exhaustive()
    }
}

/// Takes the waiting requests at the latest when it is dropped, so that none waits for a cancelled sender.
struct Turn<'a>(&'a BatchQueue, Option<&'static str>);

impl Turn<'_> {
    fn take(&mut self) -> Vec<Queued> {
        self.1.take().and_then(|path| self.0.0.lock().remove(path)).unwrap_or_default()
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.take();
    }
}

fn batched(AdminRequest { method, path, body, .. }: &AdminRequest) -> BatchedRequest {
    let form = String::from_utf8_lossy(body);
    let (path, params) = path.split_once('?').unwrap_or((path, &form));
    BatchedRequest { method: method.to_string(), path: path.to_owned(), params: params.to_owned() }
}

impl NodeClient {
    /// Returns a client that sends requests in batches, if they are made at the same time and a batch
    /// takes them.
    pub fn batching(&self) -> Self {
        Self { batches: Some(Arc::default()), ..self.clone() }
    }

    /// Sends a request in a batch, if it can be part of one. The first request of a batch sends all.
    pub(super) async fn fetch_in_batch(&self, request: &AdminRequest) -> Option<Outcome> {
        let queue = self.batches.as_deref()?;
        let path = batch_path(request.method.as_str(), request.path.split('?').next()?)?;
        let (sender, receiver) = oneshot::channel();
        let is_first = {
            let mut all = queue.0.lock();
            let waiting = all.entry(path).or_default();
            waiting.push((request.clone(), sender));
            waiting.len() == 1
        };
        if is_first {
            let mut turn = Turn(queue, Some(path));
            // The other futures of this task make their requests meanwhile.
            tokio::task::yield_now().await;
            self.send_all(path, turn.take()).await;
        }
        Some(receiver.await.unwrap_or_else(|_| Err(NodeError::Local("the request was cancelled".into()))))
    }

    async fn send_all(&self, path: &str, mut waiting: Vec<Queued>) {
        while !waiting.is_empty() {
            let mut bytes = 0;
            let fitting = waiting.iter().take(MAX_BATCH_REQUESTS).take_while(|(request, _)| {
                bytes += BYTES_PER_REQUEST + request.path.len() + request.body.len();
                bytes <= MAX_BATCH_BYTES
            });
            let part: Vec<_> = waiting.drain(..fitting.count().max(1)).collect();
            let responses = if part.len() > 1 { self.send_batch(path, &part).await } else { Ok(Vec::new()) };
            let mut responses = responses.map(Vec::into_iter).map_err(Arc::new);
            for (request, sender) in part {
                let response = match &mut responses {
                    Ok(responses) => responses.next().flatten().and_then(|one| unpack(&request, one)).map(Ok),
                    // The node may still be compiling a plugin, for which a read waits longer.
                    Err(error) if error.is_outcome_unknown() && !request.is_write => None,
                    Err(error) => Some(Err(NodeError::Shared(error.clone()))),
                };
                let _ = sender.send(match response {
                    Some(outcome) => outcome,
                    None => self.fetch(&request).await,
                });
            }
        }
    }

    /// Returns no responses if the batch was refused, so that each request gets its own answer. A node of
    /// the previous release, or a proxy, may not take batches.
    async fn send_batch(
        &self,
        path: &str,
        part: &[Queued],
    ) -> Result<Vec<Option<BatchedResponse>>, NodeError> {
        let batch = Batch { requests: part.iter().map(|(request, _)| batched(request)).collect() };
        let request = AdminRequest::new(http::Method::POST, path);
        let request = request.with_body("application/json", serde_json::to_vec(&batch)?.into());
        // The node starts requests for half of its timeout, and gives each the whole.
        let timeout = request.timeout * 2;
        let response = self.fetch(&request.with_timeout(timeout)).await?;
        if response.status().is_client_error() {
            return Ok(Vec::new());
        }
        Ok(Received::read(response, Output::Envelope)?.data)
    }
}

/// Returns `None` if the request has to be sent alone: a local command then adds the node's key. So does a
/// read that has failed, which may have lacked room beside the others, and any request that was over a
/// rate limit.
fn unpack(
    request: &AdminRequest,
    BatchedResponse { status, headers, body }: BatchedResponse,
) -> Option<Response<Bytes>> {
    let builder =
        headers.iter().fold(Response::builder(), |builder, (name, value)| builder.header(name, value));
    let response = builder.status(status).body(Bytes::from(body)).ok()?;
    let needs_key = response.status() == StatusCode::FORBIDDEN || headers.contains_key(REDACTED_HEADER);
    warn_if_stale(response.headers());
    let is_limited = response.status() == StatusCode::TOO_MANY_REQUESTS;
    (!needs_key && !is_limited && (request.is_write || !response.status().is_server_error()))
        .then_some(response)
}
