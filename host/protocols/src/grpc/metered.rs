//! Request bodies that are charged to the node's budget for buffered requests.

use crate::budget::BufferReservation;
use bytes::Bytes;
use h2::RecvStream;
use http_body::{Body, Frame};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tonic::Status;

/// A request body that reserves each chunk as it arrives.
#[derive(Debug)]
pub(super) struct MeteredBody {
    inner: RecvStream,
    reservation: BufferReservation,
}

impl MeteredBody {
    pub(super) fn new(inner: RecvStream, reservation: BufferReservation) -> Self {
        Self { inner, reservation }
    }
}

impl Body for MeteredBody {
    type Data = Bytes;
    type Error = Box<dyn std::error::Error + Send + Sync>;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let Some(data) = ready!(self.inner.poll_data(context)?) else { return Poll::Ready(None) };
        self.inner.flow_control().release_capacity(data.len())?;
        if !self.reservation.reserve(data.len()) {
            let text = "this node's request buffers are full, try again later";
            return Poll::Ready(Some(Err(Status::resource_exhausted(text).into())));
        }
        Poll::Ready(Some(Ok(Frame::data(data))))
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }
}
