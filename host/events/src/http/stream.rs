//! `/v3/admin/muster/events`: server-sent events.
//!
//! A stream has no queue, only a position in the event log. A slow reader gets merged events, or a `reset`.

use super::api::Call;
use super::viewer::{Access, Viewer};
use crate::bus::Events;
use bytes::Bytes;
use futures_util::stream::{self, StreamExt};
use muster_api::events::StreamEvents;
use muster_core::events::coalesce;
use muster_protocols::http::router::LongPollFuture;
use muster_protocols::http::{ApiError, reply};
use muster_protocols::slots::{RequestSlot, RequestSlots, SlotOwner};
use serde_json::json;
use std::future::ready;
use std::time::Duration;

const MAX_STREAMS: usize = 256;
const MAX_STREAMS_PER_ADDRESS: usize = 64;
const INTERVAL: Duration = Duration::from_millis(250);
/// Maximum number of events that are sent per interval.
const MAX_BURST: usize = 100;
/// Number of silent intervals after which a `ping` is sent.
const KEEP_ALIVE_INTERVALS: u32 = 60;
/// Tells a browser to reconnect after a second.
const RETRY_FIELD: &str = "retry: 1000\n";

struct EventStream {
    events: Events,
    viewer: Viewer,
    /// Sequence number of the next event to send.
    position: u64,
    _slot: RequestSlot,
}

/// Returns the slots that limit the number of open streams.
pub fn stream_slots() -> RequestSlots {
    RequestSlots::new(MAX_STREAMS, MAX_STREAMS_PER_ADDRESS)
}

pub(super) fn open(call: &Call<'_>) -> Result<LongPollFuture, ApiError> {
    let events = call.app.events.clone();
    let viewer = Viewer::new(call);
    let slot = call.app.streams.try_acquire(SlotOwner(viewer.address.to_string())).ok_or_else(|| {
        let limits = format!("{MAX_STREAMS} per node and {MAX_STREAMS_PER_ADDRESS} per address");
        ApiError::unavailable(&format!(
            "too many event streams (at most {limits}); close one, or ask another member"
        ))
    })?;
    let StreamEvents { last_event_id } = call.parse()?;
    let last_id = call.header("last-event-id").or(last_event_id.as_deref()).filter(|id| !id.is_empty());
    let resumed = last_id.and_then(|id| events.parse_id(id));
    let position = resumed.unwrap_or_else(|| events.count());
    let state = EventStream { events, viewer, position, _slot: slot };
    let reset = if last_id.is_some() && resumed.is_none() { state.signal("reset") } else { String::new() };
    let first = [RETRY_FIELD, &state.signal("ready"), &reset].concat();
    let rest = stream::unfold(state, |mut state| async move { Some((state.next().await?, state)) });
    let messages = stream::once(ready(first)).chain(rest).take_until(call.app.stop.clone().cancelled_owned());
    // As a long poll, the stream ends as soon as the client closes its connection.
    Ok(Box::pin(ready(reply::event_stream(messages.map(Bytes::from).boxed()))))
}

impl EventStream {
    /// Waits for the next messages. Returns `None` when the viewer's access has ended.
    async fn next(&mut self) -> Option<String> {
        for _ in 0..KEEP_ALIVE_INTERVALS {
            tokio::time::sleep(INTERVAL).await;
            let (events, end) = {
                let log = self.events.log();
                (log.since(self.position), log.next())
            };
            self.position = end;
            // After reading the events, so that none is judged by permissions older than itself.
            let events = match (self.viewer.refresh(), events) {
                (Access::Ended, _) => return None,
                (Access::Changed, _) | (_, None) => return Some(self.signal("reset")),
                (Access::Same, Some(events)) => events,
            };
            let visible = events
                .iter()
                .map(|event| &**event)
                .filter(|event| event.is_visible_to(&self.viewer.principal));
            let merged = coalesce(&visible.collect::<Vec<_>>(), MAX_BURST);
            if !merged.is_empty() {
                let messages: Vec<_> =
                    merged.iter().map(|event| format!("data: {}\n", json!(event))).collect();
                // Only the last message has an id, so an interrupted burst is sent again.
                return Some(format!("{}id: {}\n\n", messages.join("\n"), self.events.id(end)));
            }
        }
        Some(self.signal("ping"))
    }

    fn signal(&self, name: &str) -> String {
        format!("event: {name}\ndata: {{}}\nid: {}\n\n", self.events.id(self.position))
    }
}
