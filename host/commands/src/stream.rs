//! A stream of server-sent events that outlasts its connections. Every command that follows a node uses it.
//!
//! A command that shows the events calls `follow`. A command that reads the API again after each [`Update`] calls
//! [`LiveStream::next`] with a timeout: the stream then only makes its reads sooner, and cannot make it fail.

mod reader;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::time::Duration;

use api::problem::Code;
use futures_util::StreamExt as _;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, unfold};
use local::retry::RetryDelay;
pub use reader::Event;
pub(crate) use reader::EventReader;
use tokio::time::{Instant, sleep_until};

use api::op;
use api::operation::{Operation as _, Read};

use crate::client::ApiClient;
use crate::failure::Failure;
use crate::text::note;

/// Shortest and longest wait before an attempt to connect.
const MIN_WAIT: Duration = Duration::from_millis(if cfg!(test) { 1 } else { 250 });
const MAX_WAIT: Duration = Duration::from_secs(10);

/// What has happened on a [`LiveStream`].
#[derive(Debug)]
pub enum Update {
    /// A node has opened the stream. `has_position` says whether it continues after an earlier event.
    Opened { address: String, has_position: bool },
    /// An event. If the node cannot continue at the position, it sends the event `lagged`.
    Event(Event),
    /// The stream has ended, or could not be opened. Another attempt follows.
    Failed(Failure),
}

/// A stream that reconnects, and continues after its last event.
pub struct LiveStream {
    /// This keeps a pending attempt to connect, so that a caller's timeout does not abort it.
    updates: BoxStream<'static, Update>,
    nodes: usize,
}

impl LiveStream {
    /// Streams events from the first node, and from the next one whenever a node cannot open it. `call` must have no
    /// parameter `follow`, and `apis` must not be empty.
    pub fn new(apis: Vec<ApiClient>, call: Read<String>) -> Self {
        let nodes = apis.len();
        let delay = RetryDelay::new(MIN_WAIT, MAX_WAIT);
        let state = State { apis: apis.into(), call, position: None, response: None, delay, retry_at: Instant::now() };
        let updates = unfold(state, |mut state| async move { Some((state.next().await, state)) });
        Self { updates: updates.boxed(), nodes }
    }

    /// Waits for the next update. Dropping the future loses none.
    #[allow(clippy::should_implement_trait, reason = "the updates are asynchronous, and never end")]
    pub fn next(&mut self) -> BoxFuture<'_, Update> {
        Box::pin(async { self.updates.next().await.expect("the updates never end") })
    }

    /// Passes each event to `show`, and notes interruptions on standard error. Ends if `show` fails, if a node refuses
    /// the request itself, or if no node has ever answered.
    pub(crate) async fn follow(mut self, mut show: impl FnMut(Event) -> Result<(), Failure>) -> Failure {
        let mut has_answer = false;
        let mut failures = 0;
        loop {
            match self.next().await {
                Update::Event(event) => {
                    if let Err(failure) = show(event) {
                        return failure;
                    }
                }
                Update::Opened { address, has_position } => {
                    if failures > 0 {
                        let gap =
                            if has_answer && !has_position { "; this command may have missed events" } else { "" };
                        note(&format!("note: connected to {address}{gap}"));
                    }
                    has_answer = true;
                    failures = 0;
                }
                Update::Failed(failure) => {
                    has_answer |= failure.has_code(Code::TooManyStreams);
                    failures += 1;
                    if failure.is_refusal() || !has_answer && failures >= self.nodes {
                        return failure;
                    }
                    if failures == 1 {
                        note(&format!("note: {}; reconnecting", failure.message));
                    }
                }
            }
        }
    }
}

struct State {
    /// The first one is in use.
    apis: VecDeque<ApiClient>,
    call: Read<String>,
    /// The last id of the responses that have ended.
    position: Option<String>,
    response: Option<Response>,
    delay: RetryDelay,
    retry_at: Instant,
}

struct Response {
    reader: EventReader,
    began: Instant,
    /// What the regular end of this response means.
    end: Failure,
}

impl State {
    async fn next(&mut self) -> Update {
        loop {
            if let Some(response) = self.response.take() {
                return self.read(response).await;
            }

            sleep_until(self.retry_at).await;
            match self.connect().await {
                Ok(Some(opened)) => return opened,
                Ok(None) => {}
                Err(failure) => {
                    // Only now is the node given up, because another one cannot continue at each position.
                    self.apis.rotate_left(1);
                    return self.retry_after(failure);
                }
            }
        }
    }

    /// Requests the stream. If the node has none free, it requests the stored events instead, and returns `None`.
    async fn connect(&mut self) -> Result<Option<Update>, Failure> {
        let api = self.apis.front().expect("a stream has a node");
        let after = self.position.as_deref();

        let (body, end, update) = match api.stream(&self.call, after).await {
            Ok(body) => {
                let opened = Update::Opened { address: api.address(), has_position: after.is_some() };
                (body, Failure::plain("the node closed the stream"), Some(opened))
            }
            // The stored records need a stream too.
            Err(failure)
                if failure.has_code(Code::TooManyStreams) && self.call.route().starts_with(op::Events::PATH) =>
            {
                (api.stored_events(self.call.clone(), after).await?, failure, None)
            }
            Err(failure) => return Err(failure),
        };

        self.response = Some(Response { reader: EventReader::new(body), began: Instant::now(), end });
        Ok(update)
    }

    async fn read(&mut self, mut response: Response) -> Update {
        let failure = match response.reader.next_event().await {
            Ok(Some(event)) => {
                self.response = Some(response);
                return Update::Event(event);
            }
            Ok(None) => response.end,
            Err(failure) => failure,
        };

        // A stream that ends at once is no success, or it would be opened again and again without a pause.
        if response.began.elapsed() >= MAX_WAIT {
            self.delay.reset();
        }
        self.position = response.reader.into_position().or_else(|| self.position.take());
        self.retry_after(failure)
    }

    fn retry_after(&mut self, failure: Failure) -> Update {
        self.retry_at = Instant::now() + self.delay.after_failure();
        Update::Failed(failure)
    }
}
