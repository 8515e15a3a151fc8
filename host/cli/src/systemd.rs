//! Reports the node's state to systemd, as sd_notify(3) describes. Does nothing without `NOTIFY_SOCKET`.

use muster_base::escape;
use muster_base::secret::env_var;
use muster_base::status::NodeStatus;
use rustix::time::{ClockId, clock_gettime};
use std::io;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;
use tokio::time::sleep;

/// Interval between checks for a changed status, and between extensions of the start timeout.
const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// Length of each extension of systemd's start timeout.
const START_EXTENSION: Duration = Duration::from_secs(60);

pub(super) struct Notifier {
    socket: Option<(UnixDatagram, SocketAddr)>,
    /// The time without a ping after which systemd kills the node.
    watchdog: Option<Duration>,
}

impl Notifier {
    pub(super) fn from_environment() -> Self {
        let socket = env_var("NOTIFY_SOCKET").filter(|name| !name.is_empty()).and_then(|name| {
            open(&name).inspect_err(|error| tracing::warn!(%error, name, "cannot use NOTIFY_SOCKET")).ok()
        });
        let is_watched = env_var("WATCHDOG_PID").is_none_or(|pid| pid == std::process::id().to_string());
        let micros = env_var("WATCHDOG_USEC").and_then(|micros| micros.parse().ok());
        let watchdog = micros.filter(|micros| *micros > 0 && is_watched).map(Duration::from_micros);
        Self { socket, watchdog }
    }

    fn send(&self, message: &str) {
        if let Some((socket, address)) = &self.socket
            && let Err(error) = socket.send_to_addr(message.as_bytes(), address)
        {
            tracing::warn!(%error, "failed to notify systemd");
        }
    }

    /// Keeps a start from timing out while the node loads its data or catches up with other members.
    pub(super) async fn extend_start_timeout(&self) -> ! {
        loop {
            self.send(&format!("STATUS=starting\nEXTEND_TIMEOUT_USEC={}", START_EXTENSION.as_micros()));
            sleep(STATUS_INTERVAL).await;
        }
    }

    /// Reports that the ports are open. A member may still be waiting for the others; its status says so.
    pub(super) fn ready(&self, status: &NodeStatus) {
        self.send(&format!("READY=1\nSTATUS={}", describe(status)));
    }

    pub(super) async fn report_status(&self, status: &NodeStatus) -> ! {
        if self.socket.is_none() {
            std::future::pending::<!>().await;
        }
        let mut reported = String::new();
        loop {
            let current = describe(status);
            if current != reported {
                self.send(&format!("STATUS={current}"));
                reported = current;
            }
            sleep(STATUS_INTERVAL).await;
        }
    }

    /// Pings the watchdog, each time after `is_alive` has returned true.
    pub(super) async fn feed_watchdog(&self, is_alive: impl AsyncFn() -> bool) -> ! {
        let Some(limit) = self.watchdog else { std::future::pending().await };
        loop {
            if is_alive().await {
                self.send("WATCHDOG=1");
            }
            sleep(limit / 3).await;
        }
    }

    pub(super) fn reloading(&self) {
        let now = Duration::try_from(clock_gettime(ClockId::Monotonic)).unwrap_or_default();
        self.send(&format!("RELOADING=1\nMONOTONIC_USEC={}", now.as_micros()));
    }

    pub(super) fn reloaded(&self) {
        self.send("READY=1");
    }

    pub(super) fn stopping(&self) {
        self.send("STOPPING=1\nSTATUS=shutting down");
    }
}

fn open(name: &str) -> io::Result<(UnixDatagram, SocketAddr)> {
    let address = match name.strip_prefix('@') {
        #[cfg(target_os = "linux")]
        Some(name) => <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(name)?,
    };
    let socket = UnixDatagram::unbound()?;
    // Wait out a full queue, because a lost READY=1 fails the start, but never for long.
    socket.set_write_timeout(Some(STATUS_INTERVAL))?;
    Ok((socket, address))
}

fn describe(status: &NodeStatus) -> String {
    match (status.not_ready_reason(), status.writes_possible.failure()) {
        (Some(reason), _) => format!("not ready for clients: {}", escape::line(&reason)),
        (None, Some(failure)) => format!("serving, without durable writes: {}", escape::line(&failure.text)),
        (None, None) => "serving".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[tokio::test]
    async fn watchdog_is_not_fed_while_the_loop_is_stuck() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("notify");
        let systemd = UnixDatagram::bind(&path).unwrap();
        systemd.set_nonblocking(true).unwrap();
        let socket = Some(open(path.to_str().unwrap()).unwrap());
        let notifier = Notifier { socket, watchdog: Some(Duration::from_millis(3)) };
        let (calls, stuck) = (Cell::new(0), tokio::sync::Notify::new());
        let responds_twice = async || {
            if calls.replace(calls.get() + 1) >= 2 {
                stuck.notify_one();
                std::future::pending::<()>().await;
            }
            true
        };
        tokio::select! {
            never = notifier.feed_watchdog(responds_twice) => match never {},
            () = async { stuck.notified().await; sleep(Duration::from_millis(30)).await } => {}
        }
        assert_eq!(std::iter::from_fn(|| systemd.recv(&mut [0; 64]).ok()).count(), 2);
    }
}
