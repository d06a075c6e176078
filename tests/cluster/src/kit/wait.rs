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
