//! Requests that a guest has made through `wasi:http` and the host has not sent yet.

use futures_util::FutureExt as _;
use http_body_util::BodyExt as _;
use std::time::Duration;
use tokio::sync::oneshot;
use wasmtime_wasi_http::{Error, RequestOptions, WasiBody, WasiHttpHooks};

/// Maximum number of unsent requests.
const MAX_QUEUED: usize = 16;
/// A request body buffers this many writes of this many bytes until the guest next polls.
const BUFFERED_WRITES: usize = 256;
const MAX_WRITE_BYTES: usize = 4 << 10;

pub(crate) type HttpResult = Result<http::Response<WasiBody>, Error>;

type IoFuture = Box<dyn Future<Output = Result<(), Error>> + Send>;

/// The unsent requests of the current call, oldest first.
#[derive(Default)]
pub(crate) struct HttpQueue(Vec<(QueuedRequest, WasiBody)>);

pub(crate) struct QueuedRequest {
    pub(crate) head: http::request::Parts,
    pub(crate) body: Vec<u8>,
    pub(crate) timeout: Option<Duration>,
    pub(crate) reply: oneshot::Sender<HttpResult>,
}

impl HttpQueue {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn clear(&mut self) {
        self.0.clear();
    }

    /// Removes the oldest request whose body is finished, or is already longer than `max_body`.
    pub(crate) fn take_ready(&mut self, max_body: u64) -> Option<QueuedRequest> {
        let mut index = 0;
        while let Some((request, rest)) = self.0.get_mut(index) {
            if request.body.len() as u64 > max_body {
                return Some(self.0.remove(index).0);
            }
            // Unconstrained, because an exhausted task budget would look like an unfinished body.
            match tokio::task::unconstrained(rest.frame()).now_or_never() {
                Some(Some(Ok(frame))) => {
                    request.body.extend_from_slice(&frame.into_data().unwrap_or_default())
                }
                Some(Some(Err(error))) => drop(self.0.remove(index).0.reply.send(Err(error))),
                Some(None) => return Some(self.0.remove(index).0),
                None => index += 1,
            }
        }
        None
    }
}

impl WasiHttpHooks for HttpQueue {
    fn send_request(
        &mut self,
        request: http::Request<WasiBody>,
        options: Option<RequestOptions>,
        _: IoFuture,
    ) -> Box<dyn Future<Output = Result<(http::Response<WasiBody>, IoFuture), Error>> + Send> {
        if self.0.len() >= MAX_QUEUED {
            return Box::new(async { Err(Error::ConnectionLimitReached) });
        }
        // `fetch` has one timeout for the whole exchange.
        let timeout = options.and_then(|options| {
            Some(options.first_byte_timeout?.saturating_add(options.connect_timeout.unwrap_or_default()))
        });
        let (head, rest) = request.into_parts();
        let (reply, response) = oneshot::channel();
        self.0.push((QueuedRequest { head, body: Vec::new(), timeout, reply }, rest));
        Box::new(async move {
            // The call ended before the request was sent.
            let response = response.await.unwrap_or(Err(Error::ConnectionTerminated))?;
            Ok((response, Box::new(async { Ok(()) }) as IoFuture))
        })
    }

    fn set_host_header(&mut self) -> bool {
        false
    }

    fn p2_outgoing_body_buffer_chunks(&mut self) -> usize {
        BUFFERED_WRITES
    }

    fn p2_outgoing_body_chunk_size(&mut self) -> usize {
        MAX_WRITE_BYTES
    }
}
