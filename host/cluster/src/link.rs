//! The read and write tasks of one member connection.

use super::frame::{Frame, Report, own};
use super::hub::Hub;
use super::links::{Link, Links, QUEUE};
use super::rules::Untold;
use super::secure::{Reader, Writer};
use super::subject::Body;
use muster_base::tasks::Tasks;
use muster_core::cluster::{Message, NodeId};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

/// Idle time after which a keepalive is sent.
const ALIVE_EVERY: Duration = Duration::from_secs(2);
/// Time without a message after which the peer is considered lost.
const SILENCE_MOST: Duration = Duration::from_secs(8);
/// Timeout for writing one message.
const WRITE_MOST: Duration = Duration::from_secs(5);

/// Spawns the tasks of a connection. They run until either direction ends.
pub(super) fn start(
    tasks: &Tasks,
    hub: &Arc<Hub>,
    link: &Link,
    waiting: mpsc::Receiver<Frame>,
    reader: Reader,
    writer: Writer,
) {
    let (data, received) = mpsc::channel(QUEUE);
    let (from, own) = (link.id, hub.clone());
    tasks.spawn("member link, data", |_| async move {
        hand_on(&own, from, received).await; // Ends with the read task below.
        Ok(())
    });
    let (ours, own) = (link.clone(), hub.clone());
    tasks.spawn("member link, in", |stop| async move {
        let ended = tokio::select! {
            ended = incoming(&own, &ours, reader, data) => ended.err(),
            () = ours.closed.cancelled() => None,
            () = stop.cancelled() => None,
        };
        if let Some(error) = ended {
            tracing::info!(member = ours.id.0, %error, "member connection closed");
        }
        own.links().remove(&ours);
        Ok(())
    });
    let (ours, own) = (link.clone(), hub.clone());
    tasks.spawn("member link, out", |stop| async move {
        tokio::select! {
            ended = outgoing(own.links(), writer, waiting) => {
                if let Err(error) = ended {
                    tracing::debug!(member = ours.id.0, %error, "failed to send message to member");
                }
            }
            () = ours.closed.cancelled() => {}
            () = stop.cancelled() => {}
        }
        own.links().remove(&ours);
        Ok(())
    });
}

/// Forwards ephemeral data to the naming loop, in order. Runs in its own task so that a slow loop does not
/// block other messages.
async fn hand_on(hub: &Hub, from: NodeId, mut data: mpsc::Receiver<Box<Message>>) {
    while let Some(message) = data.recv().await {
        match hub.rules().receive(from, message).await {
            Ok(()) => {}
            Err(Untold::Overloaded) => tracing::debug!("naming loop is overloaded; dropped member message"),
            Err(Untold::Stopped) => return,
        }
    }
}

async fn incoming(
    hub: &Arc<Hub>,
    link: &Link,
    mut reader: Reader,
    data: mpsc::Sender<Box<Message>>,
) -> io::Result<()> {
    loop {
        let message = timeout(SILENCE_MOST, reader.read()).await.map_err(|_| io::ErrorKind::TimedOut)??;
        hub.links().received(message.len());
        let frame = Frame::decode(&message).map_err(io::Error::other)?;
        match frame {
            Frame::Alive => {}
            Frame::Refused(refusal) => {
                hub.store().refused(link.id.0, refusal);
                return Err(io::Error::other("the peer rejected this node's identity claim"));
            }
            // Dropped if the naming loop is behind; the sender retransmits what is needed.
            Frame::Distro(message) => drop(data.try_send(message)),
            Frame::Call { call, body } if body.name == own::REPORT => {
                let report: Report = body.read().map_err(io::Error::other)?;
                link.presence.iter().for_each(|presence| presence.has_applied(report.applied));
                link.says(&report);
                let answer = Body::new(own::REPORT, &hub.own_report()).map_err(io::Error::other)?;
                hub.reported(link.id, report);
                // If the queue is full, the peer rightly counts the report as failed.
                let _ = link.frames.try_send(Frame::Answer { call, body: answer });
            }
            Frame::Call { call, body } => answer(hub, link, call, body),
            Frame::Answer { call, body } => hub.links().answered(link.id, call, body),
        }
    }
}

/// Handles a call in its own task, so that the connection keeps reading.
fn answer(hub: &Arc<Hub>, link: &Link, call: u64, question: Body) {
    let Ok(room) = link.calls.clone().try_acquire_owned() else {
        tracing::debug!(member = link.id.0, "too many concurrent calls from member; dropping one");
        return;
    };
    let (own, link) = (hub.clone(), link.clone());
    hub.tasks().spawn("member call", |stop| async move {
        let _room = room;
        let answer = tokio::select! {
            answer = answered(&own, &link, question) => answer,
            () = link.closed.cancelled() => return Ok(()),
            () = stop.cancelled() => return Ok(()),
        };
        if let Some(body) = answer {
            // The caller has a timeout.
            drop(link.frames.try_send(Frame::Answer { call, body }));
        }
        Ok(())
    });
}

async fn answered(hub: &Hub, link: &Link, question: Body) -> Option<Body> {
    if question.name != own::RAFT {
        return match hub.options().answers.to(&question.name) {
            Some(answers) => answers(question).await,
            None => Some(Body::bare(own::UNKNOWN)),
        };
    }
    match hub.store().serve_attached(question.content.as_deref()?, question.attachment).await {
        Ok(answer) => Some(Body::raw(own::RAFT, answer)),
        Err(error) => {
            tracing::warn!(member = link.id.0, %error, "failed to handle call from member");
            None
        }
    }
}

async fn outgoing(links: &Links, mut writer: Writer, mut waiting: mpsc::Receiver<Frame>) -> io::Result<()> {
    loop {
        let frame = tokio::select! {
            frame = waiting.recv() => frame,
            () = sleep(ALIVE_EVERY) => Some(Frame::Alive),
        };
        let Some(frame) = frame else { return Ok(()) };
        let message = frame.encode().map_err(io::Error::other)?;
        links.sent(message.len());
        timeout(WRITE_MOST, writer.write(&message)).await.map_err(|_| io::ErrorKind::TimedOut)??;
    }
}
