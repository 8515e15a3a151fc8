//! Runs the requests of a batch through the pipeline of single requests.

use super::{HandlerOutput, HttpFrontend, RoutedRequest, check_encoding};
use crate::http::call::HttpRequest;
use crate::http::error::ApiError;
use crate::http::params::Params;
use crate::http::reply::{self, HttpResponse, HttpResult};
use crate::http::router::{Route, RouteMatch};
use crate::http::staleness;
use futures_util::{FutureExt, StreamExt, stream};
use http::Method;
use http_body::Body;
use http_body_util::BodyExt;
use muster_api::batch::{
    Batch, BatchedRequest, BatchedResponse, MAX_BATCH_BYTES, MAX_BATCH_REQUESTS, ReadBatch, batch_path,
};
use tokio::time::Instant;

/// Number of concurrent requests. The store commits their writes together.
const CONCURRENCY: usize = 64;
/// A larger response is left out, which bounds the memory of a batch.
const MAX_RESPONSE_BYTES: u64 = 64 << 10;

impl HttpFrontend {
    /// Refuses the whole batch if it names a route that it does not take.
    pub(super) async fn run_batch(&self, batch: &HttpRequest<'_>) -> HttpResult {
        let too_large = || {
            let mebibytes = MAX_BATCH_BYTES >> 20;
            ApiError::illegal(format!(
                "a batch has at most {MAX_BATCH_REQUESTS} requests, and {mebibytes} MiB"
            ))
        };
        if batch.body.len() > MAX_BATCH_BYTES {
            return Err(too_large());
        }
        let ReadBatch(Batch { requests }) = batch.parse()?;
        if requests.len() > MAX_BATCH_REQUESTS {
            return Err(too_large());
        }
        let mut runs = Vec::new();
        for request in &requests {
            let (method, route) = self.batched_route(batch, request).ok_or_else(|| {
                ApiError::illegal(format!("this batch does not take {} {}", request.method, request.path))
            })?;
            runs.push(self.run_batched(batch, method, route, &request.params).boxed());
        }
        let responses = stream::iter(runs).buffered(CONCURRENCY).collect::<Vec<_>>().boxed();
        reply::data(&responses.await)
    }

    /// The caller of a batch was authorized for its requirement, so that of the route must be the same.
    fn batched_route(&self, batch: &HttpRequest<'_>, request: &BatchedRequest) -> Option<(Method, &Route)> {
        batch_path(&request.method, &request.path)?;
        let method = request.method.parse().ok()?;
        let RouteMatch::Route(route) = self.router.find(&method, &request.path) else { return None };
        (route.requirement == batch.requirement).then_some((method, &**route))
    }

    async fn run_batched(
        &self,
        batch: &HttpRequest<'_>,
        method: Method,
        route: &Route,
        params: &str,
    ) -> Option<BatchedResponse> {
        // Most handlers never yield, and other connections share this thread.
        tokio::task::coop::consume_budget().await;
        if batch.started.elapsed() > self.settings.limits.request_timeout / 2 {
            return None;
        }
        let mut head = batch.head.clone();
        head.method = method;
        let started = Instant::now();
        let routed = RoutedRequest { route, peer: batch.peer, head: &head, path: &route.path, started };
        let run = async {
            let params = check_encoding(Params::parse(Some(params), b"")?)?;
            let request = self.build_request(routed, (params, b"", None), batch.principal.clone());
            match self.invoke(route, &request).await? {
                HandlerOutput::Ready(response) => Ok(response),
                HandlerOutput::LongPoll(_) => Err(ApiError::illegal("a batch cannot contain a long poll")),
            }
        };
        let response = match self.precheck(routed) {
            Some(refusal) => refusal,
            None => run.await.unwrap_or_else(|error| self.error_response(routed, &error)),
        };
        let response = staleness::mark(&self.status, route, head.method == Method::GET, response);
        route.stats.record(response.status(), started.elapsed());
        embed(response).await
    }
}

/// Returns `None` for a response that is large or streamed.
async fn embed(response: HttpResponse) -> Option<BatchedResponse> {
    let (head, body) = response.into_parts();
    body.size_hint().exact().filter(|size| *size <= MAX_RESPONSE_BYTES)?;
    let body = String::from_utf8(body.collect().await.ok()?.to_bytes().into()).ok()?;
    let own = head.headers.iter().filter(|(name, _)| name.as_str().starts_with("muster-"));
    let headers = own.filter_map(|(name, value)| Some((name.to_string(), value.to_str().ok()?.to_owned())));
    Some(BatchedResponse { status: head.status.as_u16(), headers: headers.collect(), body })
}
