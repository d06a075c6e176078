//! Runs a program that the user has named, such as a hook.

use std::io::{self, Write as _};
use std::process::{ExitStatus, Stdio};

use config::CommandLine;
use futures_util::future::BoxFuture;
use tokio::task::spawn_blocking;

/// Runs a program with additional `variables` and with `input` on its standard input. Its standard output is discarded.
/// If the future is dropped, for example by a timeout, the program and its children are killed.
pub fn run<'a>(
    command: &'a CommandLine,
    variables: &'a [(&'a str, &'a str)],
    input: String,
) -> BoxFuture<'a, io::Result<ExitStatus>> {
    Box::pin(async move {
        let (mut child, group) =
            command.spawn(|it| it.envs(variables.iter().copied()).stdin(Stdio::piped()).stdout(Stdio::null()))?;
        let waiting = spawn_blocking(move || {
            // A program need not read its input.
            let _unread = child.stdin.take().map(|mut stdin| stdin.write_all(input.as_bytes()));
            child.wait()
        });

        let status = waiting.await?;
        group.release();
        status
    })
}
