//! Keeps the node's [`Clock`] in step with the system clock and with those of the other members.

use futures_util::future::join_all;
use muster_base::clock::{Clock, TICK_INTERVAL};
use muster_base::tasks::Tasks;
use muster_cluster::{MemberLinks, RequestHandlers, RequestKind};
use muster_core::Millis;
use muster_core::cluster::{NodeId, date};
use muster_core::naming::CatchUp;
use muster_registry::naming::NamingHandle;
use std::future::ready;
use std::time::Duration;
use tokio::time::Instant;

/// Requests the date of a member's system clock.
const SYSTEM_DATE: RequestKind = RequestKind { name: "system-date" };
/// Requests the time that a member gives its instance lists.
const LIST_TIME: RequestKind = RequestKind { name: "list-time" };
/// Interval between readings of the other members' clocks.
const READ_INTERVAL: Duration = Duration::from_secs(1);
/// A reading is off by up to half of its round trip, which must stay well within [`date::TOLERANCE`].
const MAX_ROUND_TRIP: Duration = Duration::from_secs(1);

/// Spawns the task that ticks the clock, and logs jumps and stalls.
pub(super) fn start_ticking(tasks: &Tasks, clock: Clock) {
    tasks.spawn("clock", |stop| async move {
        clock.tick(); // Startup time is not a stall.
        let mut offset = clock.date_and_offset().1;
        let mut was_outvoted = false;
        let mut reported_pause = clock.paused_time();
        let mut reported_stall = clock.last_stall();
        while stop.run_until_cancelled(tokio::time::sleep(TICK_INTERVAL)).await.is_some() {
            let error = clock.tick();
            let is_outvoted = !date::agree(error, 0);
            if is_outvoted && !was_outvoted {
                tracing::warn!(
                    offset_ms = error,
                    "the system clock disagrees with the other members; using their date"
                );
            }
            was_outvoted = is_outvoted;
            let previous = std::mem::replace(&mut offset, clock.date_and_offset().1);
            if !date::agree(offset, previous) {
                tracing::warn!(offset_ms = offset.saturating_sub(previous), "the date jumped");
            }
            let paused = clock.paused_time().since(reported_pause);
            let previous_stall = std::mem::replace(&mut reported_stall, clock.last_stall());
            if paused > Millis(0) {
                reported_pause = clock.paused_time();
                tracing::warn!(
                    paused_ms = paused.0,
                    "this node was stalled; the time does not count towards client timeouts"
                );
            } else if reported_stall != previous_stall {
                tracing::warn!(
                    "this node is overloaded; the instances of connections that end now stay \
                                listed for the reconnect grace"
                );
            }
        }
        Ok(())
    });
}

pub(super) fn register_handlers(handlers: &mut RequestHandlers, clock: &Clock) {
    handlers.register_with(SYSTEM_DATE, clock, |clock, (): ()| ready(Some(clock.system_date())));
    handlers.register_with(LIST_TIME, clock, |clock, (): ()| ready(Some(clock.shared_list_time())));
}

/// Reads the clocks of the other members, and spawns the task that keeps doing so.
pub(super) async fn start_reading(tasks: &Tasks, clock: Clock, links: MemberLinks, naming: NamingHandle) {
    read_members(&clock, &links, &naming).await;
    tasks.spawn_until_stopped("member-clocks", async move {
        loop {
            tokio::time::sleep(READ_INTERVAL).await;
            read_members(&clock, &links, &naming).await;
        }
    });
}

async fn read_members(clock: &Clock, links: &MemberLinks, naming: &NamingHandle) {
    let ((), list_time) = tokio::join!(read_dates(clock, links), read_latest_list_time(links));
    // The dates count first: they may already correct a clock that is behind.
    if list_time.and_then(|time| clock.follow_list_time(time)) == Some(CatchUp::FollowAndPush) {
        tracing::info!(
            lead_ms = clock.latest_list_time().since(clock.date()).0,
            "another member has served lists with a later time; continuing from that time"
        );
        naming.step_eventually(|naming, now| naming.repush(now, |_| true)).await;
    }
}

/// A late response is harmless, because it only understates the member's time.
async fn read_latest_list_time(links: &MemberLinks) -> Option<Millis> {
    let read = |member| links.request::<Option<Millis>>(NodeId(member), LIST_TIME, &(), MAX_ROUND_TRIP);
    let responses = join_all(links.connected().into_iter().map(read)).await;
    responses.into_iter().filter_map(Result::ok).max().flatten()
}

async fn read_dates(clock: &Clock, links: &MemberLinks) {
    let readings = links.connected().into_iter().map(NodeId).map(|member| async move {
        let sent = Instant::now();
        let response = links.request::<Millis>(member, SYSTEM_DATE, &(), MAX_ROUND_TRIP).await;
        // The timeout does not catch a response that waited while this process was paused.
        let round_trip = sent.elapsed();
        if let Some(date) = response.ok().filter(|_| round_trip <= MAX_ROUND_TRIP) {
            clock.record_member(member, date, sent + round_trip / 2);
        }
    });
    join_all(readings).await;
    clock.tick();
}
