//! Reaps orphans if the program is process 1, as it is in a container.
//!
//! Linux makes an orphan a child of the first thread of process 1. So that thread only reaps its own children, and the
//! program runs on another one. The exit status of a process that the program starts thus stays with the program, as
//! long as the thread that started the process is running.

use std::process::ExitCode;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use std::{panic, thread};

use rustix::process::{WaitOptions, wait};

/// `__WNOTHREAD` of waitpid(2): ignore the children of other threads.
const OWN_THREAD: WaitOptions = WaitOptions::from_bits_retain(0x2000_0000);
/// A thread without children cannot wait for one, so it polls.
const INTERVAL: Duration = Duration::from_millis(250);
/// The usual stack of a first thread.
const STACK_BYTES: usize = 8 << 20;

/// Runs the whole program. Call this on the first thread.
pub(crate) fn reap_during(program: &(dyn Fn() -> ExitCode + Sync)) -> ExitCode {
    if std::process::id() != 1 {
        return program();
    }

    thread::scope(|scope| {
        let (running, ended) = channel::<()>();
        let started =
            thread::Builder::new().name("main".into()).stack_size(STACK_BYTES).spawn_scoped(scope, move || {
                let _until_the_end = running;
                program()
            });
        // Without threads, the program fails with its own error, or starts no process.
        let Ok(started) = started else { return program() };

        while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
            reap();
        }
        started.join().unwrap_or_else(|cause| panic::resume_unwind(cause))
    })
}

fn reap() {
    while let Ok(Some(_)) = wait(WaitOptions::NOHANG | OWN_THREAD) {}
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use std::process::{Child, Command};

    use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};

    use super::*;

    fn zombie() -> Child {
        let child = Command::new("sh").args(["-c", "exit 3"]).spawn().unwrap();
        waitid(WaitId::Pid(Pid::from_child(&child)), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT).unwrap();
        child
    }

    #[test]
    fn the_child_of_another_thread_keeps_its_status() {
        let mut of_program = zombie();
        let reaper = thread::spawn(|| {
            let mut orphan = zombie();
            reap();
            orphan.wait()
        });
        assert!(reaper.join().unwrap().is_err(), "the reaper's own child is gone");
        assert_eq!(of_program.wait().unwrap().code(), Some(3));
    }
}
