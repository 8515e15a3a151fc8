//! The native code of a plugin, compiled when the plugin is loaded or when it is first called.

use crate::LoadError;
use std::sync::{Arc, OnceLock};
use std::thread;
use tokio::sync::{Mutex, oneshot};

/// Compiles and links a component. Blocks for a long time.
pub(crate) type Compiler<T> = Box<dyn Fn() -> Result<T, LoadError> + Send + Sync>;

/// Code that is compiled on first use.
pub(crate) struct LazyCode<T> {
    compiled: OnceLock<T>,
    /// Locked while it runs, so that concurrent callers share one compilation. `None` once it has succeeded.
    compiler: Arc<Mutex<Option<Compiler<T>>>>,
}

impl<T: Send + Sync + 'static> LazyCode<T> {
    pub(crate) fn new(compiler: Compiler<T>) -> Arc<Self> {
        Arc::new(Self { compiled: OnceLock::new(), compiler: Arc::new(Mutex::new(Some(compiler))) })
    }

    pub(crate) fn is_compiled(&self) -> bool {
        self.compiled.get().is_some()
    }

    /// Returns the code, compiling it first if needed.
    /// A compilation continues if its caller is cancelled, and the next caller repeats one that failed.
    pub(crate) async fn get(self: &Arc<Self>) -> Result<&T, LoadError> {
        if !self.is_compiled() {
            // Boxed so that it does not enlarge the future of every call.
            Box::pin(Arc::clone(self).compile()).await?;
        }
        self.compiled.get().ok_or(LoadError::Stopped)
    }

    async fn compile(self: Arc<Self>) -> Result<(), LoadError> {
        let mut compiler = Arc::clone(&self.compiler).lock_owned().await;
        if self.is_compiled() {
            return Ok(());
        }
        run_on_new_thread(move || {
            let code = compiler.as_ref().ok_or(LoadError::Stopped)?()?;
            self.compiled.get_or_init(|| code);
            // Frees the component's bytes.
            *compiler = None;
            Ok(())
        })
        .await
    }
}

/// Runs slow work on a dedicated thread, so that it blocks no runtime.
///
/// # Errors
/// Also returns [`LoadError::Stopped`] if the thread cannot be spawned or panics.
pub(crate) async fn run_on_new_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, LoadError> + Send + 'static,
) -> Result<T, LoadError> {
    let (sender, result) = oneshot::channel();
    let work = move || drop(sender.send(work()));
    thread::Builder::new().name("plugin-compiler".into()).spawn(work).map_err(|_| LoadError::Stopped)?;
    result.await.unwrap_or(Err(LoadError::Stopped))
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;
    use std::sync::Barrier;
    use std::sync::atomic::{AtomicUsize, Ordering};

    #[tokio::test]
    async fn compilation_outlives_a_cancelled_caller_and_runs_once() {
        let (runs, gate) = (AtomicUsize::new(0), Arc::new(Barrier::new(2)));
        let compiler_gate = Arc::clone(&gate);
        let code = LazyCode::new(Box::new(move || {
            let run = runs.fetch_add(1, Ordering::Relaxed);
            if run == 0 {
                compiler_gate.wait();
            }
            Ok(run)
        }));
        assert!(code.get().now_or_never().is_none());
        gate.wait();
        let (first, second) = tokio::join!(code.get(), code.get());
        assert_eq!((first.unwrap(), second.unwrap()), (&0, &0));
    }

    #[tokio::test]
    async fn failed_compilation_is_repeated_by_the_next_caller() {
        let runs = AtomicUsize::new(0);
        let code = LazyCode::new(Box::new(move || match runs.fetch_add(1, Ordering::Relaxed) {
            0 => Err(LoadError::Compile { plugin: "X".into(), text: "out of memory".into() }),
            run => Ok(run),
        }));
        assert!(matches!(code.get().await, Err(LoadError::Compile { .. })));
        assert_eq!(code.get().await.unwrap(), &1);
    }
}
