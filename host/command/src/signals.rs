//! Signal handling. Only SIGTERM and SIGINT stop a node.

use std::io;
use std::pin::pin;
use std::time::Duration;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Stop signals within this time of the first are one request. A terminal signals the whole process group,
/// and a wrapper such as `timeout` or a shell script forwards the signal as well.
const SAME_REQUEST_WINDOW: Duration = Duration::from_secs(1);

pub struct Signals {
    terminate: Signal,
    interrupt: Signal,
    /// Also sent when the controlling terminal closes.
    hangup: Signal,
    /// Caught and ignored. Other servers use these for log rotation or thread dumps, so operators send them.
    ignored: [(&'static str, Signal); 3],
}

impl Signals {
    pub fn new() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: signal(SignalKind::hangup())?,
            ignored: [
                ("SIGQUIT", signal(SignalKind::quit())?),
                ("SIGUSR1", signal(SignalKind::user_defined1())?),
                ("SIGUSR2", signal(SignalKind::user_defined2())?),
            ],
        })
    }

    /// Waits for a stop signal. A SIGHUP received meanwhile stays pending for [`Signals::stop_or`].
    pub async fn stop(&mut self) {
        tokio::select! {
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }

    /// Waits for a second stop request. Call it right after the first.
    pub async fn stop_again(&mut self) {
        let mut window = pin!(tokio::time::sleep(SAME_REQUEST_WINDOW));
        loop {
            tokio::select! {
                // A signal that is pending when the window ends arrived within it.
                biased;
                () = self.stop() => {}
                () = &mut window => break,
            }
        }
        self.stop().await;
    }

    /// Like [`Signals::stop`], but runs `hangup` for every SIGHUP. A stop signal cancels it.
    pub async fn stop_or(&mut self, mut hangup: impl AsyncFnMut()) {
        loop {
            let [quit, user1, user2] = &mut self.ignored;
            let name = tokio::select! {
                _ = self.terminate.recv() => return,
                _ = self.interrupt.recv() => return,
                _ = self.hangup.recv() => tokio::select! {
                    () = hangup() => continue,
                    _ = self.terminate.recv() => return,
                    _ = self.interrupt.recv() => return,
                },
                _ = quit.1.recv() => quit.0,
                _ = user1.1.recv() => user1.0,
                _ = user2.1.recv() => user2.0,
            };
            tracing::info!(
                signal = name,
                "ignoring signal; SIGTERM stops the node, SIGHUP reloads its settings and certificates"
            );
        }
    }
}
