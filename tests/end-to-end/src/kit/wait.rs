//! Repeats a question until it has an answer.

use std::io::{ErrorKind, Read as _};
use std::net::TcpStream;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::send_request;

/// Timeout for all conditions. It only prevents endless waiting, so it is far above what a busy machine needs.
pub const TIMEOUT: Duration = Duration::from_secs(180);
/// Range of the pauses between two attempts.
const SHORTEST_PAUSE: Duration = Duration::from_millis(10);
const LONGEST_PAUSE: Duration = Duration::from_millis(150);
/// Time after which [`until_event`] asks again without an event. Reads may show a change later than its event.
const EVENT_PAUSE: Duration = Duration::from_millis(500);

/// The deadline of one wait, and the pauses between its attempts.
struct Attempts<'a> {
    /// Completes the message "waiting for …".
    what: &'a str,
    timeout: Duration,
    start: Instant,
    pause: Duration,
}

impl<'a> Attempts<'a> {
    fn new(what: &'a str, timeout: Duration) -> Self {
        Self { what, timeout, start: Instant::now(), pause: SHORTEST_PAUSE }
    }

    /// Requests take processor time from the nodes of all tests, so a long wait asks less often.
    fn next_pause(&mut self) -> Result<Duration> {
        ensure!(self.start.elapsed() < self.timeout, "timeout after {:?}: waiting for {}", self.timeout, self.what);
        let pause = self.pause;
        self.pause = LONGEST_PAUSE.min(pause * 2);
        Ok(pause)
    }
}

/// Repeats `ask` until it returns a value.
#[track_caller]
pub fn until<T>(what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    let mut attempts = Attempts::new(what, TIMEOUT);
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        sleep(attempts.next_pause().unwrap());
    }
}

/// Whether a failure, as a command or the API words it, can come from an election or a delay on a busy machine.
fn is_temporary(failure: &str) -> bool {
    ["no_leader", "outcome_unknown"].iter().any(|code| failure.contains(code))
}

/// Repeats a request while its answer [`is_temporary`], as a person would. After the timeout, returns the last answer.
/// `failure` gives the text of an answer that is no success.
pub fn repeat_during_elections<T>(mut request: impl FnMut() -> T, failure: impl Fn(&T) -> Option<String>) -> T {
    let mut attempts = Attempts::new("a leader", TIMEOUT);
    loop {
        let answer = request();
        match (failure(&answer), attempts.next_pause()) {
            (Some(text), Ok(pause)) if is_temporary(&text) => sleep(pause),
            _ => return answer,
        }
    }
}

/// Like [`until`], for asynchronous code. A timeout is an error.
pub async fn until_async<T>(what: &str, mut ask: impl AsyncFnMut() -> Option<T>) -> Result<T> {
    let mut attempts = Attempts::new(what, TIMEOUT);
    loop {
        if let Some(answer) = ask().await {
            return Ok(answer);
        }
        tokio::time::sleep(attempts.next_pause()?).await;
    }
}

/// Repeats `condition` until it is true, or until its first error.
pub fn try_until(timeout: Duration, what: &str, mut condition: impl FnMut() -> Result<bool>) -> Result<()> {
    let mut attempts = Attempts::new(what, timeout);
    while !condition()? {
        sleep(attempts.next_pause()?);
    }
    Ok(())
}

/// Repeats `ask` after each event of a node until it returns a value. The node may start or restart meanwhile.
#[track_caller]
pub fn until_event<T>(api: &str, what: &str, mut ask: impl FnMut() -> Option<T>) -> T {
    let subscribe = || {
        let stream = send_request(api, "GET", "/v1/events", &[], b"").ok()?;
        stream.set_read_timeout(Some(EVENT_PAUSE)).ok()?;
        Some(stream)
    };
    let (mut attempts, mut events) = (Attempts::new(what, TIMEOUT), None::<TcpStream>);
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        let pause = attempts.next_pause().unwrap();
        // The head of a new stream counts as an event, so nothing that happened before the subscription is missed.
        events = events.or_else(subscribe);
        match events.as_mut().map(|stream| stream.read(&mut [0; 16_384])) {
            Some(Ok(1..)) => {}
            Some(Err(error)) if error.kind() == ErrorKind::WouldBlock => {}
            _ => {
                events = None;
                sleep(pause);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_temporary_failures_are_repeated() {
        for last in [None, Some("unknown_node")] {
            let mut answers = [Some("no_leader"), Some("outcome_unknown"), last].into_iter();
            assert_eq!(repeat_during_elections(|| answers.next().unwrap(), |answer| answer.map(Into::into)), last);
        }
    }
}
