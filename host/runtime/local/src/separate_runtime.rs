//! Threads for work that must not delay pings or Raft, such as checks and API requests.
//!
//! Tasks of one runtime wait for each other. The system, in contrast, interrupts a busy thread for one that has just
//! woken up. So a second runtime protects the first one even on a machine with one core.

use std::io;

use tokio::runtime::{Builder, Handle, Runtime};

/// Most worker threads.
const MAX_WORKERS: usize = 4;

/// A runtime beside the main one. Dropping it cancels its tasks.
#[derive(Debug)]
pub struct SeparateRuntime {
    handle: Handle,
    /// `None` only during the drop.
    runtime: Option<Runtime>,
}

impl SeparateRuntime {
    /// Starts threads with this name, one for every `cores_per_thread` cores. Without `stack_bytes`, their stacks have
    /// the default size.
    pub fn start(name: &str, cores_per_thread: usize, stack_bytes: Option<usize>) -> io::Result<Self> {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads((cores / cores_per_thread).clamp(1, MAX_WORKERS)).thread_name(name).enable_all();
        if let Some(bytes) = stack_bytes {
            builder.thread_stack_size(bytes);
        }

        let runtime = builder.build()?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    pub const fn handle(&self) -> &Handle {
        &self.handle
    }
}

impl Drop for SeparateRuntime {
    fn drop(&mut self) {
        // A plain drop would wait for blocking work, which is not allowed in a task.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
