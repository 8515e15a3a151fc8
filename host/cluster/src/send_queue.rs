//! The frames that wait to be written to one member.
//!
//! Frames leave in the order in which they were queued. Each kind has its own quota, so that a burst of one
//! kind neither displaces another nor delays it by more than that quota.

use super::frame::MemberFrame;
use super::request_handlers::CallBody;
use muster_base::request_trace::TraceContext;
use muster_core::cluster::DistroMessage;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// Maximum number of queued calls, of queued responses, and of queued Distro messages.
pub(super) const FRAME_QUOTA: usize = 256;
/// Maximum number of queued status reports and refusals. They are small, and their senders cannot wait.
const CONTROL_QUOTA: usize = 65_536;

/// A frame and the part of its quota that it occupies.
type Queued = (MemberFrame, OwnedSemaphorePermit);

/// Error returned when a frame was not queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum NotQueued {
    #[error("the send queue is full")]
    Full,
    #[error("the connection is closed")]
    Closed,
}

/// The sending side of the queue. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct SendQueue {
    frames: mpsc::Sender<Queued>,
    calls: Arc<Semaphore>,
    responses: Arc<Semaphore>,
    distro: Arc<Semaphore>,
    control: Arc<Semaphore>,
}

/// The side of the connection's writer. Dropping it fails all waiting senders.
#[derive(Debug)]
pub(super) struct OutboundFrames(mpsc::Receiver<Queued>);

impl SendQueue {
    pub(super) fn new() -> (Self, OutboundFrames) {
        // Holds all quotas, so it is never full.
        let (frames, outbound) = mpsc::channel(3 * FRAME_QUOTA + CONTROL_QUOTA);
        let [calls, responses, distro, control] =
            [FRAME_QUOTA, FRAME_QUOTA, FRAME_QUOTA, CONTROL_QUOTA].map(|size| Arc::new(Semaphore::new(size)));
        (Self { frames, calls, responses, distro, control }, OutboundFrames(outbound))
    }

    /// Queues a call with the trace of the request in scope, waiting for room. Cancel safe.
    pub(super) async fn send_call(&self, call: u64, body: CallBody) -> Result<(), NotQueued> {
        self.send(&self.calls, MemberFrame::Call { call, body, trace: TraceContext::current() }).await
    }

    /// Queues a response, waiting for room. Cancel safe.
    pub(super) async fn send_response(&self, call: u64, body: CallBody) -> Result<(), NotQueued> {
        self.send(&self.responses, MemberFrame::Response { call, body }).await
    }

    /// Queues a Distro message without waiting.
    pub(super) fn try_send_distro(&self, message: Box<DistroMessage>) -> Result<(), NotQueued> {
        self.try_send(&self.distro, MemberFrame::Distro(message))
    }

    /// Queues a status report or a refusal without waiting. After an error, close the connection: the peer
    /// has stopped reading.
    pub(super) fn try_send_control(&self, frame: MemberFrame) -> Result<(), NotQueued> {
        self.try_send(&self.control, frame)
    }

    async fn send(&self, quota: &Arc<Semaphore>, frame: MemberFrame) -> Result<(), NotQueued> {
        let permit = quota.clone().acquire_owned().await.map_err(|_| NotQueued::Closed)?;
        self.frames.try_send((frame, permit)).map_err(|_| NotQueued::Closed)
    }

    fn try_send(&self, quota: &Arc<Semaphore>, frame: MemberFrame) -> Result<(), NotQueued> {
        let permit = quota.clone().try_acquire_owned().map_err(|_| NotQueued::Full)?;
        self.frames.try_send((frame, permit)).map_err(|_| NotQueued::Closed)
    }
}

impl OutboundFrames {
    /// Returns the next frame, and frees its place. Cancel safe.
    pub(super) async fn recv(&mut self) -> Option<MemberFrame> {
        self.0.recv().await.map(|(frame, _permit)| frame)
    }

    /// Returns the frames that are queued now. Each frees its place when it is taken.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = MemberFrame> + Send {
        (0..self.0.len()).map_while(|_| self.0.try_recv().ok().map(|(frame, _permit)| frame))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use futures_util::future::join_all;

    fn body() -> CallBody {
        CallBody::bare("test")
    }

    #[tokio::test]
    async fn burst_of_responses_arrives_whole() {
        let (queue, mut outbound) = SendQueue::new();
        let count = 10 * FRAME_QUOTA as u64;
        let receive = async {
            let mut calls = Vec::new();
            for _ in 0..count {
                let Some(MemberFrame::Response { call, .. }) = outbound.recv().await else {
                    panic!("a response")
                };
                calls.push(call);
            }
            calls
        };
        let (sent, mut calls) =
            tokio::join!(join_all((0..count).map(|call| queue.send_response(call, body()))), receive);
        calls.sort_unstable();
        assert!(sent.iter().all(Result::is_ok) && calls.into_iter().eq(0..count));
    }

    #[tokio::test]
    async fn waiting_calls_leave_room_for_other_frames_and_fail_with_the_connection() {
        let (queue, outbound) = SendQueue::new();
        for call in 0..FRAME_QUOTA as u64 {
            queue.send_call(call, body()).await.unwrap();
        }
        let mut waiting = std::pin::pin!(queue.send_call(0, body()));
        assert!(waiting.as_mut().now_or_never().is_none());

        queue.send_response(0, body()).await.unwrap();
        queue.try_send_distro(Box::new(DistroMessage::Ack { seq: 0 })).unwrap();
        queue.try_send_control(MemberFrame::KeepAlive).unwrap();

        drop(outbound);
        assert_eq!(waiting.await, Err(NotQueued::Closed));
    }
}
