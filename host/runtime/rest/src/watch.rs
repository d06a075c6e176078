//! The stream of sealed records, as server-sent events and over gRPC.
//!
//! Batches are not sealed in the order of their numbers. So the stream follows the order of the seals. The id of each
//! event is a position in this order. A client can also begin at a position of the list, which is a sequence number.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use api::json::to_json;
use api::kinds::LAGGED;
use api::problem::{Code, Problem};
use api::records::RecordView;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use axum::response::sse::Event as Line;
use kernel::NodeId;
use serde::Deserialize;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use utoipa::IntoParams;

use super::event_stream::{self, AbortGuard, POSITION_INTERVAL};
use super::input::QueryParams;
use crate::App;
use crate::records::parse_parameter;
use crate::requester::Requester;

pub use self::position::{After, RecordPosition, end_of_batch};
pub use self::remark::Remark;
pub use self::source::{BATCHES_PER_PAGE, BEFORE_SEALS, Page, Source, Start, is_gap};

pub mod grpc;
mod position;
mod remark;
mod source;

/// Maximum number of records buffered for one client.
const BUFFERED_RECORDS: usize = 4;
/// How often a waiting stream asks whether its node still stores new records.
const OBSTACLE_INTERVAL: Duration = Duration::from_secs(2);
/// Time for a client to read why its stream has failed. Aborting a response discards its unsent bytes.
const ABORT_DELAY: Duration = Duration::from_secs(1);

/// Parameters of the stream.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct WatchQuery {
    /// Continue after this position: a record's sequence number, the `next` of the list, or the id of an event. The
    /// header `Last-Event-ID`, which browsers send when they reconnect, does the same and takes precedence. `0` starts
    /// with the oldest stored record, also one from before a restore. Without a position, the stream starts with new records.
    pub after: Option<String>,
    /// Send only records of this author: a public key, 64 hex digits.
    pub author: Option<String>,
    /// `false` ends the stream after the stored records; the default is to continue with new ones.
    pub follow: Option<bool>,
}

pub async fn watch(
    State(app): State<App>,
    headers: HeaderMap,
    QueryParams(query): QueryParams<WatchQuery>,
) -> Result<Response, Problem> {
    let last = event_stream::last_event_id(&headers);
    let after = last.as_deref().or(query.after.as_deref());
    let params = WatchParams::parse(after, query.author.as_deref(), query.follow.unwrap_or(true))?;
    let lines: Stream<event_stream::Item> = open_stream(&app, params)?;
    Ok(event_stream::respond(lines))
}

/// The parameters of a client's stream.
struct WatchParams {
    /// `None` starts with new records.
    after: Option<After>,
    author: Option<NodeId>,
    follow: bool,
}

impl WatchParams {
    fn parse(after: Option<&str>, author: Option<&str>, follow: bool) -> Result<Self, Problem> {
        let not_an_id = |text| {
            Problem::new(
                Code::BadQuery,
                format!("after: `{text}` is not the id of a record's event or a sequence number"),
            )
        };
        let after = after.map(|text| text.parse::<After>().map_err(|()| not_an_id(text))).transpose()?;
        Ok(Self { after, author: parse_parameter("author", author)?, follow })
    }
}

/// An item of a stream, for one of the two transports. A method returns `None` if the transport cannot send the item.
trait StreamItem: Sized + Send + 'static {
    /// The first item, with the position at which the stream starts, if it is known yet.
    fn first(start: Option<After>) -> Option<Self>;
    /// A record with its position.
    fn record(position: RecordPosition, record: &RecordView) -> Self;
    /// Moves the client's position without a record.
    fn position(position: RecordPosition) -> Option<Self>;
    /// Says why the stream cannot continue.
    fn failed(problem: &Problem) -> Self;
    /// The error that ends a stream early.
    fn aborted() -> Self;
    /// No record follows a remark that `is_final`.
    fn remark(remark: &Remark, is_final: bool) -> Option<Self>;
}

impl StreamItem for event_stream::Item {
    fn first(start: Option<After>) -> Option<Self> {
        let first = event_stream::first_event();
        Some(Ok(match start {
            Some(start) => first.id(start.to_string()),
            None => first,
        }))
    }

    fn record(position: RecordPosition, record: &RecordView) -> Self {
        Ok(Line::default().id(position.to_string()).event("record").data(to_json(record).to_string()))
    }

    fn position(position: RecordPosition) -> Option<Self> {
        Some(Ok(Line::default().id(position.to_string())))
    }

    fn failed(problem: &Problem) -> Self {
        Ok(lagged(&Remark::Failed(problem.detail.clone())))
    }

    fn aborted() -> Self {
        event_stream::aborted()
    }

    fn remark(remark: &Remark, _is_final: bool) -> Option<Self> {
        Some(Ok(lagged(remark)))
    }
}

/// The event has no id. A client that reconnects after it resumes at its old position, so that it cannot miss a record.
fn lagged(remark: &Remark) -> Line {
    Line::default().event(LAGGED).data(to_json(&remark.event()).to_string())
}

/// The stream to a client.
struct Stream<T> {
    items: ReceiverStream<T>,
    /// Cancels a token when the stream is dropped, because it has ended or the client has disconnected.
    _closed: DropGuard,
}

impl<T> tokio_stream::Stream for Stream<T> {
    type Item = T;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<T>> {
        Pin::new(&mut self.items).poll_next(cx)
    }
}

/// Opens a stream, if there is capacity.
fn open_stream<T: StreamItem>(app: &App, params: WatchParams) -> Result<Stream<T>, Problem> {
    let source = app.context.part.records()?.source();
    let node_stopped = app.context().events.closed().ok_or_else(|| Problem::of(Code::Stopping))?;
    let requester = Requester::current();
    let share = requester.take(&app.capacity.record_streams, 1).ok_or_else(|| Problem::of(Code::TooManyStreams))?;

    let WatchParams { after, author, follow } = params;
    let end = source.end();

    let (sender, items, mut abort) = AbortGuard::channel(BUFFERED_RECORDS, T::aborted());
    let closed = CancellationToken::new();
    let stream = Stream { items: ReceiverStream::new(items), _closed: closed.clone().drop_guard() };
    let read_timeout = net::progress::UNREAD_TIMEOUT;
    let writer = StreamWriter { sender, read_timeout, author, source, obstacle: None };

    tokio::spawn(requester.clone().scope(async move {
        // The share is held until the stream is closed, because unread records use memory.
        let _share = share;
        let result = tokio::select! {
            result = writer.run(after, end, follow) => result,
            () = node_stopped => Err(EndReason::NodeStopped),
        };

        // A stream of new records has no end that it could miss.
        if result.is_ok() || follow && result != Err(EndReason::ReadFailed) {
            abort.disarm();
        }
        drop(abort);

        // The channel is empty, but the transport may still have the last item. Wait until the client has read that
        // too.
        let stopped_reading =
            result == Err(EndReason::StoppedReading) || timeout(read_timeout, closed.cancelled()).await.is_err();
        if stopped_reading {
            requester.disconnect();
            closed.cancelled().await;
        }
    }));

    Ok(stream)
}

/// Why a stream ended early.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EndReason {
    /// The client disconnected.
    Disconnected,
    /// The client stopped reading.
    StoppedReading,
    NodeStopped,
    ReadFailed,
}

/// Writes the stream of one client. It ends when the client disconnects or stops reading, when reading records fails,
/// or when the node stops; without `follow`, after the stored records.
struct StreamWriter<T> {
    sender: mpsc::Sender<T>,
    /// Timeout after which a client that reads nothing is disconnected.
    read_timeout: Duration,
    author: Option<NodeId>,
    source: Box<dyn Source>,
    /// The obstacle of which the client knows.
    obstacle: Option<Remark>,
}

impl<T: StreamItem> StreamWriter<T> {
    async fn send(&self, item: T) -> Result<(), EndReason> {
        let sent = timeout(self.read_timeout, self.sender.send(item)).await.map_err(|_| EndReason::StoppedReading)?;
        sent.map_err(|_| EndReason::Disconnected)
    }

    /// Sends an item if the transport supports it.
    async fn send_if_some(&self, item: Option<T>) -> Result<(), EndReason> {
        match item {
            Some(item) => self.send(item).await,
            None => Ok(()),
        }
    }

    /// Sends all records, and waits until the client has read them. `end` is the position after which records are new,
    /// if the node knows it yet.
    async fn run(mut self, after: Option<After>, end: Option<RecordPosition>, follow: bool) -> Result<(), EndReason> {
        let slots = self.sender.capacity();
        let after = after.map(|after| after.with_current(end.and_then(|end| end.genesis)));
        self.send_if_some(T::first(after.or(end.map(After::Event)))).await?;
        match after {
            _ if follow => self.follow(after, end).await?,
            Some(after) => self.export(after).await?,
            None => {}
        }

        // Wait for one more free slot at a time, so that a slow client has the full timeout for each record.
        for free_slots in 1..=slots {
            let permits = timeout(self.read_timeout, self.sender.reserve_many(free_slots))
                .await
                .map_err(|_| EndReason::StoppedReading)?;
            permits.map_err(|_| EndReason::Disconnected)?;
        }
        Ok(())
    }

    /// Reports a gap after the client's `position`, unless that was `reported`. There can be a gap before each of
    /// thousands of batches.
    async fn send_gap(&self, position: RecordPosition, reported: &mut Option<RecordPosition>) -> Result<(), EndReason> {
        if reported.replace(position) == Some(position) {
            return Ok(());
        }
        self.send_if_some(T::remark(&Remark::Gap, false)).await
    }

    /// Tells the client why no new records come, once for each cause.
    async fn send_obstacle(&mut self) -> Result<(), EndReason> {
        let obstacle = self.source.obstacle();
        if let Some(new) = obstacle.as_ref().filter(|_| obstacle != self.obstacle) {
            // Over gRPC, only an error can say it. A lost connection to the validators is no reason to end the stream.
            self.send_if_some(T::remark(new, *new != Remark::Unconfirmed)).await?;
        }
        self.obstacle = obstacle;
        Ok(())
    }

    async fn wait_for_end(&mut self) -> Result<RecordPosition, EndReason> {
        loop {
            self.send_obstacle().await?;
            tokio::select! {
                () = self.sender.closed() => return Err(EndReason::Disconnected),
                end = self.source.wait_for_end() => return Ok(end),
                () = sleep(OBSTACLE_INTERVAL) => {}
            }
        }
    }

    /// Passes on the result of a read, or tells the client why it has failed.
    async fn or_fail<V>(&self, result: Result<V, Problem>) -> Result<V, EndReason> {
        let problem = match result {
            Ok(value) => return Ok(value),
            Err(problem) => problem,
        };

        tracing::warn!(?problem, "closing record stream: reading records failed");
        self.send(T::failed(&problem)).await?;
        let _has_disconnected = timeout(ABORT_DELAY, self.sender.closed()).await;
        Err(EndReason::ReadFailed)
    }

    async fn locate(&self, after: After) -> Result<Start, EndReason> {
        let start = self.or_fail(self.source.locate(after).await).await?;
        if !start.is_certain {
            self.send_if_some(T::remark(&Remark::UncertainStart, false)).await?;
        }
        Ok(start)
    }

    /// Sends the stored records after a position, if there is one, and then each new record.
    async fn follow(&mut self, after: Option<After>, end: Option<RecordPosition>) -> Result<(), EndReason> {
        let end = match end {
            Some(end) => end,
            None => {
                let end = self.wait_for_end().await?;
                if after.is_none() {
                    self.send_if_some(T::position(end)).await?;
                }
                end
            }
        };

        let start = match after {
            Some(after) => self.locate(after).await?,
            None => Start::certain(end),
        };
        if start.is_beyond(end) {
            self.send_if_some(T::remark(&Remark::BeyondEnd(end), false)).await?;
        }
        self.send_records(start, Some(end)).await
    }

    /// Sends the records that are sealed by now, and then names those that are left out.
    async fn export(&mut self, after: After) -> Result<(), EndReason> {
        let begun = self.source.begin_export().await;
        self.or_fail(begun).await?;

        let start = self.locate(after).await?;
        if let Some(end) = self.source.end().filter(|end| start.is_beyond(*end)) {
            let remark = self.source.obstacle().unwrap_or(Remark::BeyondEnd(end));
            return self.send_if_some(T::remark(&remark, true)).await;
        }
        self.send_records(start, None).await?;

        let remarks = self.source.finish_export(start).await;
        for remark in self.or_fail(remarks).await? {
            self.send_if_some(T::remark(&remark, true)).await?;
        }
        Ok(())
    }

    /// `new_after` is the position after which records are new; `None` for an export, which has no new ones.
    async fn send_records(&mut self, start: Start, new_after: Option<RecordPosition>) -> Result<(), EndReason> {
        let follow = new_after.is_some();
        // The stream is complete up to `position`, and the client knows this up to `sent`.
        let mut position = start.after;
        let mut sent = position;
        let mut reported_gap = None;
        let mut position_due = Instant::now() + POSITION_INTERVAL;

        loop {
            if sent != position && position_due <= Instant::now() {
                self.send_if_some(T::position(position)).await?;
                sent = position;
                position_due = Instant::now() + POSITION_INTERVAL;
            }

            let page = self.source.page(position, self.author).await;
            if let Some(Page { has_gap, records, last }) = self.or_fail(page).await? {
                // An export names its gaps at its end, with their causes.
                if has_gap && follow {
                    self.send_gap(sent, &mut reported_gap).await?;
                }
                for (at, view) in records {
                    if !start.skips(at, view.sequence, new_after) {
                        self.send(T::record(at, &view)).await?;
                        sent = at;
                        position_due = Instant::now() + POSITION_INTERVAL;
                    }
                }
                position = last;
                continue;
            }

            if !follow {
                return Ok(());
            }
            if !self.wait_for_more(position, (sent != position).then_some(position_due)).await? {
                return Ok(());
            }
        }
    }

    /// Waits for more records, or until a position is `due`. Returns `false` if the stream is over.
    async fn wait_for_more(&mut self, position: RecordPosition, due: Option<Instant>) -> Result<bool, EndReason> {
        loop {
            self.send_obstacle().await?;
            tokio::select! {
                () = self.sender.closed() => return Ok(false),
                more = self.source.wait_for_more(position) => return Ok(more),
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => return Ok(true),
                () = sleep(OBSTACLE_INTERVAL) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests;
