//! Task supervision; all tasks are spawned here. Each has a name and a span. An error or panic shuts the node
//! down. On shutdown, tasks are stopped and awaited stage by stage.

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use std::any::Any;
use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::Instrument;

/// A task's error, which shuts the node down.
pub type TaskError = Box<dyn std::error::Error + Send + Sync>;
/// The result of a task.
pub type TaskResult = Result<(), TaskError>;

/// The failure of a task.
#[derive(Debug, thiserror::Error)]
#[error("task {name} failed: {source}")]
pub struct TaskFailure {
    /// Name of the task.
    pub name: &'static str,
    /// The returned error or the panic message.
    pub source: TaskError,
}

/// Tasks that did not stop before the shutdown deadline.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("tasks still running after the shutdown timeout: {0}")]
pub struct UnfinishedTasks(pub String);

/// Spawns the tasks of one stage. Cheap to clone.
#[derive(Clone)]
pub struct Tasks {
    tracker: TaskTracker,
    stop: CancellationToken,
    abort: CancellationToken,
    running: Arc<Mutex<BTreeMap<&'static str, usize>>>,
    failure_state: Arc<FailureState>,
}

/// State shared by all stages.
#[derive(Default)]
struct FailureState {
    failed: CancellationToken,
    first_failure: Mutex<Option<TaskFailure>>,
}

impl fmt::Debug for Tasks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tasks").field("running", &self.names()).finish_non_exhaustive()
    }
}

impl Default for Tasks {
    fn default() -> Self {
        Self::new()
    }
}

impl Tasks {
    /// Creates the first stage of a node.
    pub fn new() -> Self {
        Self::with_failure_state(Arc::default())
    }

    /// Creates another stage. It is stopped separately, but its failures shut down the same node.
    pub fn stage(&self) -> Self {
        Self::with_failure_state(Arc::clone(&self.failure_state))
    }

    fn with_failure_state(failure_state: Arc<FailureState>) -> Self {
        Self {
            tracker: TaskTracker::new(),
            stop: CancellationToken::new(),
            abort: CancellationToken::new(),
            running: Arc::default(),
            failure_state,
        }
    }

    /// Spawns the future that `task` creates from the stop token.
    pub fn spawn<F, Fut>(&self, name: &'static str, task: F)
    where
        F: FnOnce(CancellationToken) -> Fut,
        Fut: Future<Output = TaskResult> + Send + 'static,
    {
        self.spawn_on(name, &Handle::current(), task);
    }

    /// Spawns a task that has nothing to finish: it is dropped when this stage stops.
    pub fn spawn_until_stopped(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn(name, |stop| async move {
            stop.run_until_cancelled(task).await;
            Ok(())
        });
    }

    /// Like [`spawn`](Self::spawn), on another runtime.
    pub fn spawn_on<F, Fut>(&self, name: &'static str, runtime: &Handle, task: F)
    where
        F: FnOnce(CancellationToken) -> Fut,
        Fut: Future<Output = TaskResult> + Send + 'static,
    {
        self.spawn_boxed(name, runtime, Box::pin(task(self.stop.clone())));
    }

    /// Not generic, so that tokio's task machinery is compiled once instead of per task.
    fn spawn_boxed(&self, name: &'static str, runtime: &Handle, task: BoxFuture<'static, TaskResult>) {
        let future = AssertUnwindSafe(task).catch_unwind();
        let abort = self.abort.clone();
        let failure_state = Arc::clone(&self.failure_state);
        let guard = RunningGuard::new(name, &self.running);
        let run = async move {
            let _counted = guard;
            let result = tokio::select! {
                result = future => result.unwrap_or_else(|panic| Err(panic_message(&*panic).into())),
                () = abort.cancelled() => Ok(()),
            };
            if let Err(source) = result {
                failure_state.fail(TaskFailure { name, source });
            }
        };
        let span = tracing::info_span!(parent: None, "task", name);
        drop(self.tracker.spawn_on(run.instrument(span), runtime));
    }

    /// Returns the token that is cancelled when this stage stops.
    pub fn stop_token(&self) -> CancellationToken {
        self.stop.clone()
    }

    /// Waits until any task of the node has failed.
    pub async fn failed(&self) {
        self.failure_state.failed.cancelled().await;
    }

    /// Takes the first failure.
    pub fn take_failure(&self) -> Option<TaskFailure> {
        lock(&self.failure_state.first_failure).take()
    }

    /// Stops the tasks of this stage, waits for them until `deadline`, then aborts the rest.
    ///
    /// # Errors
    /// Returns the names of the aborted tasks.
    pub async fn drain(&self, deadline: Instant) -> Result<(), UnfinishedTasks> {
        self.stop.cancel();
        self.tracker.close();
        if tokio::time::timeout_at(deadline, self.tracker.wait()).await.is_ok() {
            return Ok(());
        }
        let names = self.names();
        self.abort.cancel();
        Err(UnfinishedTasks(names))
    }

    fn names(&self) -> String {
        let running = lock(&self.running);
        let named = running.iter().map(|(name, count)| format!("{name} x {count}"));
        named.collect::<Vec<_>>().join(", ")
    }
}

impl FailureState {
    fn fail(&self, failure: TaskFailure) {
        tracing::error!(task = failure.name, error = %failure.source, "task failed; shutting down");
        lock(&self.first_failure).get_or_insert(failure);
        self.failed.cancel();
    }
}

/// Counts a task as running until dropped.
struct RunningGuard(&'static str, Arc<Mutex<BTreeMap<&'static str, usize>>>);

impl RunningGuard {
    fn new(name: &'static str, running: &Arc<Mutex<BTreeMap<&'static str, usize>>>) -> Self {
        *lock(running).entry(name).or_default() += 1;
        Self(name, Arc::clone(running))
    }
}

impl Drop for RunningGuard {
    fn drop(&mut self) {
        let mut running = lock(&self.1);
        if let Some(count) = running.get_mut(self.0) {
            *count -= 1;
            if *count == 0 {
                running.remove(self.0);
            }
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> parking_lot::MutexGuard<'_, T> {
    mutex.lock()
}

fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    let text = text.or_else(|| panic.downcast_ref::<String>().cloned());
    format!("panicked: {}", text.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    fn soon() -> Instant {
        Instant::now() + Duration::from_secs(60)
    }

    #[tokio::test]
    async fn a_stage_stops_its_own_tasks_only() {
        let first = Tasks::new();
        let second = first.stage();
        first.spawn("first", |stop| async move {
            stop.cancelled().await;
            Ok(())
        });
        second.spawn("second", |stop| async move {
            stop.cancelled().await;
            Ok(())
        });
        assert_eq!(first.drain(soon()).await, Ok(()));
        assert_eq!(second.names(), "second x 1");
        assert_eq!(second.drain(soon()).await, Ok(()));
    }

    #[tokio::test]
    async fn error_in_any_stage_shuts_down_the_node() {
        let tasks = Tasks::new();
        tasks.stage().spawn("broken", |_| async { Err("no disk".into()) });
        tasks.failed().await;
        assert_eq!(tasks.take_failure().unwrap().to_string(), "task broken failed: no disk");
    }

    #[tokio::test]
    async fn a_panic_is_a_failure_too() {
        let tasks = Tasks::new();
        tasks.spawn("bug", |_| async { panic!("index 7") });
        tasks.failed().await;
        assert_eq!(tasks.take_failure().unwrap().to_string(), "task bug failed: panicked: index 7");
    }

    #[tokio::test]
    async fn tasks_that_ignore_shutdown_are_reported_and_aborted() {
        let tasks = Tasks::new();
        for _ in 0..2 {
            tasks.spawn("deaf", |_| std::future::pending());
        }
        let result = tasks.drain(Instant::now() + Duration::from_millis(20)).await;
        assert_eq!(result, Err(UnfinishedTasks("deaf x 2".into())));
        tasks.tracker.wait().await;
    }
}
