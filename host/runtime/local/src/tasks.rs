//! All tasks of one node. The node can be drained, or stopped at once as by `kill -9`.
//!
//! In the demo and in tests, a process runs many nodes, so one of them cannot be stopped by ending the process. All
//! work of a node is spawned here. Killing a node drops all its futures and their sockets, and nothing is flushed.
//!
//! Invariant: a background task that panics or fails stops its node with a message. A connection's task that panics
//! ends alone.

use std::any::Any;
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use futures_util::TryFutureExt as _;
use futures_util::future::BoxFuture;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// All tasks of one node. Clones share them.
#[derive(Clone, Debug)]
pub struct Tasks {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    tracker: TaskTracker,
    /// Tasks that the others depend on. Draining does not wait for them.
    dependencies: TaskTracker,
    draining: CancellationToken,
    drained: CancellationToken,
    killed: CancellationToken,
    failure: watch::Sender<Option<String>>,
    is_permanent: AtomicBool,
}

/// Gives all tasks one type, because tokio's code is compiled again for each type of future.
fn with_error_text<E: std::fmt::Display>(
    task: impl Future<Output = Result<(), E>> + Send + 'static,
) -> BoxFuture<'static, Result<(), String>> {
    Box::pin(task.map_err(|error| error.to_string()))
}

impl Default for Tasks {
    fn default() -> Self {
        Self::new()
    }
}

impl Tasks {
    /// Starts without tasks.
    pub fn new() -> Self {
        let inner = Inner {
            tracker: TaskTracker::new(),
            dependencies: TaskTracker::new(),
            draining: CancellationToken::new(),
            drained: CancellationToken::new(),
            killed: CancellationToken::new(),
            failure: watch::Sender::new(None),
            is_permanent: AtomicBool::new(false),
        };
        Self { inner: Arc::new(inner) }
    }

    /// Runs a task for the lifetime of the node. If it panics or fails, the node stops with the reason.
    pub fn spawn<E: std::fmt::Display>(
        &self,
        name: &'static str,
        task: impl Future<Output = Result<(), E>> + Send + 'static,
    ) {
        self.spawn_in(&self.inner.tracker, name, with_error_text(task));
    }

    /// Runs a task that the others depend on. Draining does not wait for it, because it must serve the others until
    /// they have ended.
    pub fn spawn_dependency<E: std::fmt::Display>(
        &self,
        name: &'static str,
        task: impl Future<Output = Result<(), E>> + Send + 'static,
    ) {
        self.spawn_in(&self.inner.dependencies, name, with_error_text(task));
    }

    fn spawn_in(&self, tracker: &TaskTracker, name: &'static str, task: BoxFuture<'static, Result<(), String>>) {
        let tasks = self.clone();
        let killed = self.inner.killed.clone();
        tracker.spawn(async move {
            let ended = tokio::select! {
                biased;
                () = killed.cancelled() => return,
                ended = catch_panic(task) => ended,
            };

            match ended {
                Ok(Ok(())) => {}
                Ok(Err(error)) => tasks.fail(format!("{name}: {error}")),
                Err(panic) => tasks.fail(format!("{name} panicked: {panic}")),
            }
        });
    }

    /// Runs work for one peer, request or stream. If it panics, the panic is logged and ends only this task.
    pub fn spawn_connection(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed_connection(name, Box::pin(task));
    }

    fn spawn_boxed_connection(&self, name: &'static str, task: BoxFuture<'static, ()>) {
        let killed = self.inner.killed.clone();
        self.inner.tracker.spawn(async move {
            tokio::select! {
                biased;
                () = killed.cancelled() => {}
                ended = catch_panic(task) => if let Err(panic) = ended {
                    tracing::error!(target: "net::tasks", task = name, panic, "a connection's task panicked");
                },
            }
        });
    }

    /// A token that is cancelled when the node drains. Tasks must then start no new work, and finish work in progress.
    pub fn draining(&self) -> CancellationToken {
        self.inner.draining.clone()
    }

    /// A token that is cancelled when all tasks of a draining node have ended, or the time limit has passed. The tasks
    /// that they depend on may then end too.
    pub fn drained(&self) -> CancellationToken {
        self.inner.drained.clone()
    }

    /// A token that is cancelled when the node is killed, for work outside of tasks, such as threads.
    pub fn killed(&self) -> CancellationToken {
        self.inner.killed.clone()
    }

    /// Reports that the node cannot continue. Its owner then stops it: see [`Self::wait_until_failed`]. Only the first
    /// reason is stored.
    pub fn fail(&self, why: String) {
        // The failure is stored before it is logged, so that the node stops even if logging fails.
        self.inner.failure.send_if_modified(|failure| {
            let first = failure.is_none();
            failure.get_or_insert_with(|| why.clone());
            first
        });
        tracing::error!(target: "net::tasks", why, "stopping the node");
    }

    /// Like [`Self::fail`], for a node that must not be started again.
    pub fn fail_permanently(&self, why: String) {
        self.inner.is_permanent.store(true, Ordering::SeqCst);
        self.fail(why);
    }

    /// Whether the node has failed and must not be started again.
    pub fn has_failed_permanently(&self) -> bool {
        self.inner.is_permanent.load(Ordering::SeqCst)
    }

    /// The reason why the node cannot continue, if there is one.
    pub fn failure(&self) -> Option<String> {
        self.inner.failure.borrow().clone()
    }

    /// Waits for a failure and returns its reason.
    pub async fn wait_until_failed(&self) -> String {
        let mut failure = self.inner.failure.subscribe();
        let why = failure.wait_for(Option::is_some).await.ok().and_then(|why| why.clone());
        why.unwrap_or_default()
    }

    /// Asks all tasks to finish, and waits for them for up to `within`. Returns whether all have ended.
    pub async fn drain(&self, within: Duration) -> bool {
        self.inner.draining.cancel();
        self.inner.tracker.close();
        let ended = tokio::time::timeout(within, self.inner.tracker.wait()).await.is_ok();
        self.inner.drained.cancel();
        ended
    }

    /// Stops everything at once, as `kill -9` would.
    pub fn kill(&self) {
        self.inner.killed.cancel();
        self.inner.tracker.close();
        self.inner.dependencies.close();
    }

    /// Waits until all tasks have ended after [`Self::kill`].
    pub async fn wait_until_ended(&self) {
        self.inner.tracker.wait().await;
        self.inner.dependencies.wait().await;
    }
}

/// Runs a future. If it panics, returns the text of the panic as an error.
pub async fn catch_panic<T>(future: impl Future<Output = T>) -> Result<T, String> {
    let mut future = pin!(future);
    poll_fn(move |cx| match catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(cx))) {
        Ok(Poll::Pending) => Poll::Pending,
        Ok(Poll::Ready(value)) => Poll::Ready(Ok(value)),
        Err(panic) => Poll::Ready(Err(panic_text(&*panic))),
    })
    .await
}

pub fn panic_text(panic: &(dyn Any + Send)) -> String {
    panic
        .downcast_ref::<&str>()
        .map(|text| (*text).to_owned())
        .or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "no text".to_owned())
}

/// Wraps work that ends only with the node and cannot fail.
pub async fn infallible(work: impl Future<Output = ()>) -> Result<(), std::convert::Infallible> {
    work.await;
    Ok(())
}

/// Runs `work` until it ends or `stop` is cancelled.
pub async fn run_until(stop: CancellationToken, work: impl Future<Output = ()>) {
    tokio::select! {
        () = stop.cancelled() => {}
        () = work => {}
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_background_task_that_panics_or_fails_stops_the_node() {
        let tasks = Tasks::new();
        tasks.spawn("clock", async {
            let nothing: Option<u8> = None;
            nothing.map(|_| ()).ok_or("no time")
        });
        assert_eq!(tasks.wait_until_failed().await, "clock: no time");

        let tasks = Tasks::new();
        tasks.spawn::<String>("rounds", async { panic!("no leader") });
        assert_eq!(tasks.wait_until_failed().await, "rounds panicked: no leader");
    }

    #[tokio::test]
    async fn a_connection_that_panics_ends_alone() {
        let tasks = Tasks::new();
        tasks.spawn_connection("peer", async { panic!("peer") });
        assert!(tasks.drain(Duration::from_secs(60)).await);
        assert!(tasks.inner.failure.borrow().is_none());
    }

    #[tokio::test]
    async fn a_kill_drops_every_future_at_once() {
        let tasks = Tasks::new();
        let (sender, dropped) = oneshot::channel::<()>();
        tasks.spawn("forever", async move {
            let _sender = sender;
            std::future::pending::<Result<(), String>>().await
        });

        tasks.kill();
        assert!(dropped.await.is_err(), "the future was dropped with its contents");
        tasks.wait_until_ended().await;
    }

    #[tokio::test]
    async fn draining_lets_tasks_finish() {
        let tasks = Tasks::new();
        let draining = tasks.draining();
        tasks.spawn("polite", async move {
            draining.cancelled().await;
            Ok::<(), String>(())
        });
        assert!(tasks.drain(Duration::from_secs(60)).await);
    }
}
