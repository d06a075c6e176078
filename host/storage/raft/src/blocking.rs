//! Runs blocking work.

use std::io;

/// Decides on which thread blocking work runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum BlockingMode {
    /// On separate threads.
    #[default]
    OnThreads,
    /// On the caller's thread: nothing depends on the timing of threads, so a simulation is repeatable.
    Inline,
}

impl BlockingMode {
    /// Runs something that blocks on the disk.
    ///
    /// # Errors
    /// The error of `work`, or an error if `work` panicked.
    pub(crate) async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        match self {
            Self::Inline => work(),
            Self::OnThreads => {
                // With the box, tokio's code for a task is compiled for each type of result, and not for each caller.
                let work: Box<dyn FnOnce() -> io::Result<T> + Send> = Box::new(work);
                tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(io::Error::other(error)))
            }
        }
    }
}
