//! A part of a task that is polled only when it was woken itself.
//!
//! A task does not know what it was woken for, and polls all that it waits for. For a connection that is, with every request, its
//! timer and the tokens that end it: each takes locks, some of which all connections share.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// Stands between one part of a task and the task's waker. A new one has rung.
#[derive(Debug, Default)]
pub struct Bell(Option<Arc<Wire>>);

#[derive(Debug)]
struct Wire {
    has_rung: AtomicBool,
    task: Waker,
}

impl Wake for Wire {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        // Not a plain store: whoever takes it back sees what each of those did who rang.
        self.has_rung.swap(true, Ordering::Release);
        self.task.wake_by_ref();
    }
}

impl Bell {
    /// Polls `part` if it was woken since the last time, or has come to another task.
    pub fn poll<T>(
        &mut self,
        context: &mut Context<'_>,
        part: impl FnOnce(&mut Context<'_>) -> Poll<T>,
    ) -> Poll<T> {
        self.0.take_if(|wire| !wire.task.will_wake(context.waker()));
        if !self.has_rung() {
            return Poll::Pending;
        }
        let new = || Arc::new(Wire { has_rung: AtomicBool::new(true), task: context.waker().clone() });
        let wire = self.0.get_or_insert_with(new);
        wire.has_rung.swap(false, Ordering::Acquire);
        part(&mut Context::from_waker(&wire.clone().into()))
    }

    /// Whether the part was woken since it was polled.
    pub fn has_rung(&self) -> bool {
        self.0.as_ref().is_none_or(|wire| wire.has_rung.load(Ordering::Acquire))
    }

    /// Wakes the part.
    pub fn ring(&self) {
        self.0.iter().for_each(Wake::wake_by_ref);
    }
}

/// `future` behind a [`Bell`]: for a branch of `select!` that hardly ever has something to say.
pub fn seldom<F: Future>(mut future: Pin<&mut F>) -> impl Future<Output = F::Output> {
    let mut bell = Bell::default();
    poll_fn(move |context| bell.poll(context, |context| future.as_mut().poll(context)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;
    use std::pin::pin;
    use std::time::Duration;
    use tokio::sync::oneshot;
    use tokio::task::{JoinSet, yield_now};

    #[tokio::test]
    async fn a_part_is_polled_at_first_and_when_it_is_woken_however_busy_its_task_is() {
        let ((sender, mut receiver), mut polls) = (oneshot::channel(), 0);
        let task = JoinSet::from_iter([async move {
            let part = pin!(poll_fn(|context| {
                polls += 1;
                receiver.poll_unpin(context).map(|_| polls)
            }));
            let busy = async {
                for _ in 0..10 {
                    yield_now().await;
                }
                sender.send(()).unwrap();
            };
            tokio::join!(seldom(part), busy).0
        }]);
        assert_eq!(task.join_all().await, [2]);
    }

    #[tokio::test]
    async fn a_part_that_has_come_to_another_task_wakes_that_one() {
        let (sender, receiver) = oneshot::channel();
        let mut part = Box::pin(async { seldom(pin!(receiver)).await });
        assert!(part.as_mut().now_or_never().is_none());
        let task = JoinSet::from_iter([part]);
        yield_now().await;
        sender.send(7).unwrap();
        assert_eq!(tokio::time::timeout(Duration::from_secs(30), task.join_all()).await.unwrap(), [Ok(7)]);
    }
}
