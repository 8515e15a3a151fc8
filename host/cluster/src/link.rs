//! The read and write tasks of one member connection.
//!
//! The reader never waits for anything but the socket, so a slow handler or a full queue stalls
//! no other message.

use super::frame::{MemberFrame, StatusReport, own};
use super::hub::ClusterHub;
use super::links::{MemberLink, MemberLinks};
use super::replication::DeliveryError;
use super::request_handlers::CallBody;
use super::secure::{SessionReader, SessionWriter};
use super::send_queue::{FRAME_QUOTA, NotQueued, OutboundFrames};
use muster_base::request_trace::{RequestTrace, TraceContext};
use muster_base::tasks::Tasks;
use muster_core::cluster::{DistroMessage, NodeId};
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

/// Idle time after which a keepalive is sent.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
/// Time without a message after which the peer is considered lost.
const IDLE_TIMEOUT: Duration = Duration::from_secs(8);
/// Timeout for writing one message.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before a Raft request is reported as failed. The caller retries at once.
const RAFT_FAILURE_DELAY: Duration = Duration::from_millis(500);

/// Spawns the tasks of a connection. They run until either direction ends.
pub(super) fn start(
    tasks: &Tasks,
    hub: &Arc<ClusterHub>,
    link: &MemberLink,
    outbound: OutboundFrames,
    reader: SessionReader,
    writer: SessionWriter,
) {
    let (data, received) = mpsc::channel(FRAME_QUOTA);
    let from = link.id;
    let task_hub = hub.clone();
    tasks.spawn("member link distro", |_| async move {
        forward_distro(&task_hub, from, received).await; // Ends with the read task below.
        Ok(())
    });
    let task_link = link.clone();
    let task_hub = hub.clone();
    tasks.spawn("member link reader", |stop| async move {
        let result = tokio::select! {
            result = read_loop(&task_hub, &task_link, reader, data) => result.err(),
            () = task_link.closed.cancelled() => None,
            () = stop.cancelled() => None,
        };
        if let Some(error) = result {
            tracing::info!(member = task_link.id.0, %error, "member connection closed");
        }
        task_hub.links().remove(&task_link);
        Ok(())
    });
    let task_link = link.clone();
    let task_hub = hub.clone();
    tasks.spawn("member link writer", |stop| async move {
        tokio::select! {
            result = write_loop(task_hub.links(), writer, outbound) => {
                if let Err(error) = result {
                    tracing::debug!(member = task_link.id.0, %error, "failed to send message to member");
                }
            }
            () = task_link.closed.cancelled() => {}
            () = stop.cancelled() => {}
        }
        task_hub.links().remove(&task_link);
        Ok(())
    });
}

/// Forwards ephemeral data to the naming loop, in order. Runs in its own task so that a slow loop does not
/// block other messages.
async fn forward_distro(hub: &ClusterHub, from: NodeId, mut data: mpsc::Receiver<Box<DistroMessage>>) {
    while let Some(message) = data.recv().await {
        match hub.replication().receive(from, message).await {
            Ok(()) => {}
            Err(DeliveryError::Overloaded) => hub.links().record_dropped(),
            Err(DeliveryError::Stopped) => return,
        }
    }
}

async fn read_loop(
    hub: &Arc<ClusterHub>,
    link: &MemberLink,
    mut reader: SessionReader,
    data: mpsc::Sender<Box<DistroMessage>>,
) -> io::Result<()> {
    loop {
        let message = timeout(IDLE_TIMEOUT, reader.read()).await.map_err(|_| io::ErrorKind::TimedOut)??;
        hub.links().record_received(message.len());
        let frame = MemberFrame::decode(&message).map_err(io::Error::other)?;
        match frame {
            // The latter is only sent as the first message, which is read before this loop.
            MemberFrame::KeepAlive | MemberFrame::WrongAddress => {}
            MemberFrame::Refused(rejection) => {
                hub.store().on_rejected(link.id.0, rejection);
                return Err(io::Error::other("the peer rejected this node's identity claim"));
            }
            MemberFrame::Distro(message) => {
                // The naming loop is behind; the sender retransmits what is needed.
                if data.try_send(message).is_err() {
                    hub.links().record_dropped();
                }
            }
            MemberFrame::Call { call, body, .. } if body.name == own::REPORT => {
                let report: StatusReport = body.read().map_err(io::Error::other)?;
                if hub.is_foreign(report.group) {
                    return Err(io::Error::other("the peer has joined another Raft group"));
                }
                link.presence.record_applied(report.applied);
                link.address.get_or_init(|| report.address.clone());
                let response = CallBody::new(own::REPORT, &hub.own_report()).map_err(io::Error::other)?;
                hub.on_report(link.id, report);
                let response = MemberFrame::Response { call, body: response };
                link.queue.try_send_control(response).map_err(io::Error::other)?;
            }
            MemberFrame::Call { call, body, trace } => {
                spawn_call_handler(hub, link, call, body, trace).map_err(io::Error::other)?;
            }
            MemberFrame::Response { call, body } => hub.links().complete_call(link.id, call, body),
        }
    }
}

/// Handles a call in its own task, so that the connection keeps reading, or refuses it if too many are in
/// progress. Every call gets a response while the connection lasts.
fn spawn_call_handler(
    hub: &Arc<ClusterHub>,
    link: &MemberLink,
    call: u64,
    request: CallBody,
    context: Option<Box<TraceContext>>,
) -> Result<(), NotQueued> {
    let Ok(permit) = link.calls.clone().try_acquire_owned() else {
        return link.queue.try_send_control(MemberFrame::Response { call, body: CallBody::bare(own::BUSY) });
    };
    let task_hub = hub.clone();
    let link = link.clone();
    hub.tasks().spawn("member call", |stop| async move {
        let _capacity = permit;
        let respond = async {
            let trace = context.map(|context| RequestTrace::resume(*context, link.id.0, &request.name));
            let handled = pin!(handle_call(&task_hub, &link, request));
            let response = match trace {
                Some(trace) => trace.scope(handled).await,
                None => handled.await,
            };
            link.queue.send_response(call, response.unwrap_or_else(|| CallBody::bare(own::FAILED))).await
        };
        tokio::select! {
            // It fails only with the connection, which fails the call too.
            _ = respond => {}
            () = link.closed.cancelled() => {}
            () = stop.cancelled() => {}
        }
        Ok(())
    });
    Ok(())
}

async fn handle_call(hub: &ClusterHub, link: &MemberLink, request: CallBody) -> Option<CallBody> {
    if request.name != own::RAFT {
        return match hub.options().handlers.get(&request.name) {
            Some(handler) => handler(request).await,
            None => Some(CallBody::bare(own::UNKNOWN)),
        };
    }
    match hub.store().serve(request.content.as_deref()?, request.attachment).await {
        Ok(response) => Some(CallBody::raw(own::RAFT, response)),
        Err(error) => {
            tracing::warn!(member = link.id.0, %error, "failed to handle call from member");
            sleep(RAFT_FAILURE_DELAY).await;
            None
        }
    }
}

async fn write_loop(
    links: &MemberLinks,
    mut writer: SessionWriter,
    mut outbound: OutboundFrames,
) -> io::Result<()> {
    loop {
        let frame = tokio::select! {
            frame = outbound.recv() => frame,
            () = sleep(KEEPALIVE_INTERVAL) => Some(MemberFrame::KeepAlive),
        };
        let Some(frame) = frame else { return Ok(()) };
        // Tasks that are ready queue their frames first, so that all share one system call.
        tokio::task::yield_now().await;
        for frame in std::iter::once(frame).chain(outbound.drain()) {
            let message = frame.encode().map_err(io::Error::other)?;
            links.record_sent(message.len());
            timeout(WRITE_TIMEOUT, writer.feed(&message)).await??;
        }
        timeout(WRITE_TIMEOUT, writer.flush()).await??;
    }
}
