//! The stream of sealed records, as server-sent events and over gRPC.
//!
//! Batches are not sealed in the order of their numbers. So the stream follows the order of the seals. The id of each
//! event is a position in this order, and a client that reconnects continues from it, not from a sequence number.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use api::kinds::LAGGED;
use api::problem::{Code, Problem};
use api::view::{RecordView, to_json};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use axum::response::sse::Event as Line;
use kernel::NodeId;
use serde::Deserialize;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::{CancellationToken, DropGuard};
use utoipa::IntoParams;

pub use self::position::{RecordPosition, end_of_batch};
pub use self::remark::Remark;
pub use self::source::{BATCHES_PER_PAGE, Page, Source, Start, is_gap};
use super::event_stream::{self, AbortGuard, POSITION_INTERVAL};
use super::input::QueryParams;
use crate::App;
use crate::records::parse_parameter;
use crate::requester::Requester;

pub mod grpc;
mod position;
mod remark;
mod source;

/// Path of the route. The `layers` module leaves it out of the metric of response times.
pub const ROUTE: &str = "/v1/records/watch";
/// Maximum number of records buffered for one client.
const BUFFERED_RECORDS: usize = 16;
/// Time for a client to read why its stream has failed. Aborting a response discards its unsent bytes.
const ABORT_DELAY: Duration = Duration::from_secs(1);

/// Parameters of the stream.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct WatchQuery {
    /// Continue after the event with this id. The header `Last-Event-ID`, which browsers send when they reconnect, does
    /// the same and takes precedence. `0` starts with the oldest stored record, also one from before a restore.
    /// Without an id, the stream starts with new records.
    pub after: Option<String>,
    /// Send only records of this author: a public key, 64 hex digits.
    pub author: Option<String>,
    /// `false` ends the stream after the stored records; the default is to continue with new ones.
    pub follow: Option<bool>,
}

/// Streams records with their certificates as they are sealed (server-sent events).
///
/// The stream begins with its position: an `id` without data, which browsers remember. Each event `record` contains a
/// RecordView. A client that reconnects with its last event id receives all later records that this node stores.
///
/// An event `lagged` with `ends_at` means that the client's position is beyond the last record, which is at `ends_at`.
/// Otherwise its `hint` says which records are left out. On a super, the bodies of sealed records are null.
///
/// With `after` and `follow=false`, the stream has the records that were sealed when it began. If the node may lack
/// some, a last event `lagged` has `"incomplete":true`. A response that cannot reach its end is aborted.
#[utoipa::path(get, path = "/v1/records/watch", tag = "records", params(WatchQuery),
    responses((status = 200, description = "A stream of sealed records", content_type = "text/event-stream", body = String)))]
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
    after: Option<RecordPosition>,
    author: Option<NodeId>,
    follow: bool,
}

impl WatchParams {
    fn parse(after: Option<&str>, author: Option<&str>, follow: bool) -> Result<Self, Problem> {
        let not_an_id =
            |text| Problem::new(Code::BadQuery, format!("after: `{text}` is not the id of a record's event"));
        let after = after.map(|text| text.parse::<RecordPosition>().map_err(|()| not_an_id(text))).transpose()?;
        Ok(Self { after, author: parse_parameter("author", author)?, follow })
    }
}

/// An item of a stream, for one of the two transports. A method returns `None` if the transport cannot send the item.
trait StreamItem: Sized + Send + 'static {
    /// The first item, with the position at which the stream starts, if it is known yet.
    fn first(start: Option<RecordPosition>) -> Option<Self>;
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
    fn first(start: Option<RecordPosition>) -> Option<Self> {
        let first = event_stream::first_event();
        Some(Ok(match start {
            Some(start) => first.id(start.to_string()),
            None => first,
        }))
    }

    fn record(position: RecordPosition, record: &RecordView) -> Self {
        Ok(Line::default().id(position.to_string()).event("record").data(api::view::to_json(record).to_string()))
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
    /// The last position, if the client asked for one beyond it.
    ends_at: Option<RecordPosition>,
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
    let ends_at = end.filter(|end| after.is_some_and(|after| after.is_after(*end)));

    let (sender, items, mut abort) = AbortGuard::channel(BUFFERED_RECORDS, T::aborted());
    let closed = CancellationToken::new();
    let stream = Stream { ends_at, items: ReceiverStream::new(items), _closed: closed.clone().drop_guard() };
    let read_timeout = app.response_timeout * 2 / 3;
    let writer = StreamWriter { sender, read_timeout, author, source };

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
    async fn run(
        mut self,
        after: Option<RecordPosition>,
        end: Option<RecordPosition>,
        follow: bool,
    ) -> Result<(), EndReason> {
        let slots = self.sender.capacity();
        self.send_if_some(T::first(after.or(end))).await?;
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

    async fn locate(&self, after: RecordPosition) -> Result<RecordPosition, EndReason> {
        let start = self.or_fail(self.source.locate(after).await).await?;
        if !start.is_certain {
            self.send_if_some(T::remark(&Remark::UncertainStart, false)).await?;
        }
        Ok(start.after)
    }

    /// Sends the stored records after a position, if there is one, and then each new record.
    async fn follow(&mut self, after: Option<RecordPosition>, end: Option<RecordPosition>) -> Result<(), EndReason> {
        let end = match end {
            Some(end) => end,
            None => {
                let end = tokio::select! {
                    () = self.sender.closed() => return Err(EndReason::Disconnected),
                    end = self.source.wait_for_end() => end,
                };
                if after.is_none() {
                    self.send_if_some(T::position(end)).await?;
                }
                end
            }
        };

        let start = match after {
            Some(after) => self.locate(after).await?,
            None => end,
        };
        if start.is_after(end) {
            self.send_if_some(T::remark(&Remark::BeyondEnd(end), false)).await?;
        }
        self.send_records(start, true).await
    }

    /// Sends the records that are sealed by now, and then names those that are left out.
    async fn export(&mut self, after: RecordPosition) -> Result<(), EndReason> {
        let begun = self.source.begin_export().await;
        self.or_fail(begun).await?;

        let start = self.locate(after).await?;
        if let Some(end) = self.source.end().filter(|end| start.is_after(*end)) {
            return self.send_if_some(T::remark(&Remark::BeyondEnd(end), true)).await;
        }
        self.send_records(start, false).await?;

        let remarks = self.source.finish_export(start).await;
        for remark in self.or_fail(remarks).await? {
            self.send_if_some(T::remark(&remark, true)).await?;
        }
        Ok(())
    }

    async fn send_records(&mut self, start: RecordPosition, follow: bool) -> Result<(), EndReason> {
        let author = self.author.map(|author| author.to_string());
        // The stream is complete up to `position`, and the client knows this up to `sent`.
        let mut position = start;
        let mut sent = start;
        let mut reported_gap = None;
        let mut position_due = Instant::now() + POSITION_INTERVAL;

        loop {
            if sent != position && position_due <= Instant::now() {
                self.send_if_some(T::position(position)).await?;
                sent = position;
                position_due = Instant::now() + POSITION_INTERVAL;
            }

            let page = self.source.page(position).await;
            if let Some(Page { has_gap, records, last }) = self.or_fail(page).await? {
                // An export names its gaps at its end, with their causes.
                if has_gap && follow {
                    self.send_gap(sent, &mut reported_gap).await?;
                }
                for (at, view) in records {
                    let is_wanted = author.as_ref().is_none_or(|author| *author == view.author);
                    if is_wanted {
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
            let more = tokio::select! {
                () = self.sender.closed() => return Ok(()),
                more = self.source.wait_for_more(position) => more,
                () = sleep_until(position_due), if sent != position => true,
            };
            if !more {
                return Ok(());
            }
        }
    }
}

#[cfg(test)]
mod tests {

    use axum::body::to_bytes;
    use futures_util::future::BoxFuture;
    use kernel::LogIndex;
    use tokio::sync::watch;

    use super::*;

    type Event = event_stream::Item;

    /// A node without records, which learns where new ones start from a channel.
    struct EmptySource(watch::Receiver<Option<RecordPosition>>);

    impl Source for EmptySource {
        fn end(&self) -> Option<RecordPosition> {
            *self.0.borrow()
        }

        fn wait_for_end(&mut self) -> BoxFuture<'_, RecordPosition> {
            Box::pin(async { self.0.wait_for(Option::is_some).await.unwrap().unwrap() })
        }

        fn locate(&self, after: RecordPosition) -> crate::Answer<'_, Start> {
            Box::pin(async move { Ok(Start::certain(after)) })
        }

        fn begin_export(&mut self) -> crate::Answer<'_, ()> {
            Box::pin(async { Ok(()) })
        }

        fn finish_export(&mut self, _: RecordPosition) -> crate::Answer<'_, Vec<Remark>> {
            Box::pin(async { Ok(vec![Remark::UncertainStart, Remark::Unconfirmed]) })
        }

        fn page(&mut self, _: RecordPosition) -> crate::Answer<'_, Option<Page>> {
            Box::pin(async { Ok(None) })
        }

        fn wait_for_more(&mut self, _: RecordPosition) -> BoxFuture<'_, bool> {
            Box::pin(std::future::pending())
        }
    }

    /// A node that has just started.
    fn new_node() -> (watch::Sender<Option<RecordPosition>>, Box<dyn Source>) {
        let (end, receiver) = watch::channel(None);
        (end, Box::new(EmptySource(receiver)))
    }

    /// A stream from an empty store, with a buffer of `buffer` items.
    fn writer(buffer: usize) -> (StreamWriter<Event>, mpsc::Receiver<Event>) {
        let (sender, items) = mpsc::channel(buffer);
        let (_, source) = new_node();
        (StreamWriter { sender, read_timeout: Duration::from_secs(20), author: None, source }, items)
    }

    /// The next item, as it is sent to a client.
    async fn next_text(items: &mut mpsc::Receiver<Event>) -> String {
        let item = items.recv().await.unwrap();
        let body = event_stream::respond(tokio_stream::iter([item])).into_body();
        String::from_utf8(to_bytes(body, 1_000).await.unwrap().to_vec()).unwrap()
    }

    #[tokio::test]
    async fn a_stream_begins_with_its_position_or_sends_it_once_it_is_known() {
        let (known, mut items) = writer(2);
        let end = end_of_batch(LogIndex(7));
        let (result, first) = tokio::join!(known.run(None, Some(end), false), next_text(&mut items));
        assert_eq!((result, first.as_str()), (Ok(()), ": pingward\nretry: 1000\nid: 7-4294967295\n\n"));

        let (node, source) = new_node();
        let (sender, mut items) = mpsc::channel(2);
        let starting = StreamWriter { sender, read_timeout: Duration::from_secs(20), author: None, source };
        let reading = async {
            assert_eq!(next_text(&mut items).await, ": pingward\nretry: 1000\n\n");
            node.send_replace(Some(end_of_batch(LogIndex(40))));
            assert_eq!(next_text(&mut items).await, "id: 40-4294967295\n\n");
            drop(items);
        };

        let (result, ()) = tokio::join!(starting.run(None, None, true), reading);
        assert_eq!(result, Err(EndReason::Disconnected));
    }

    #[tokio::test]
    async fn a_position_beyond_the_end_is_reported() {
        let (mut writer, mut items) = writer(3);
        let after = end_of_batch(LogIndex(9));
        let end = end_of_batch(LogIndex(7));
        writer.source = Box::new(EmptySource(watch::channel(Some(end)).1));

        let reading = async { (next_text(&mut items).await, next_text(&mut items).await) };
        let (result, (first, second)) = tokio::join!(writer.run(Some(after), Some(end), false), reading);
        assert_eq!((result, first.as_str()), (Ok(()), ": pingward\nretry: 1000\nid: 9-4294967295\n\n"));
        assert_eq!(second, "event: lagged\ndata: {\"ends_at\":\"7-4294967295\"}\n\n");
    }

    #[tokio::test]
    async fn an_export_over_grpc_that_may_lack_records_ends_with_an_error() {
        let (sender, mut items) = mpsc::channel::<Result<wire::pb::WatchedRecord, tonic::Status>>(2);
        let writer = StreamWriter { sender, read_timeout: Duration::from_secs(20), author: None, source: new_node().1 };

        let (_, first) = tokio::join!(writer.run(Some(RecordPosition::OLDEST), None, false), items.recv());
        assert_eq!(first.unwrap().unwrap_err().message(), Remark::Unconfirmed.text());
    }

    #[tokio::test]
    async fn a_gap_is_reported_once_for_each_position_of_the_client() {
        let (writer, mut items) = writer(3);
        let mut reported = None;
        for at in [7, 7, 7, 8] {
            assert_eq!(writer.send_gap(end_of_batch(LogIndex(at)), &mut reported).await, Ok(()));
        }
        drop(writer);

        for _ in [7, 8] {
            assert!(next_text(&mut items).await.starts_with("event: lagged\n"));
        }
        assert!(items.recv().await.is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_stops_reading_is_disconnected() {
        let (writer, mut items) = writer(1);
        let line = || Ok(Line::default());
        assert_eq!(writer.send(line()).await, Ok(()));

        let began = tokio::time::Instant::now();
        assert_eq!(writer.send(line()).await, Err(EndReason::StoppedReading));
        assert_eq!(began.elapsed(), writer.read_timeout);

        assert!(items.recv().await.is_some());
        assert_eq!(writer.send(line()).await, Ok(()));

        drop(items);
        assert_eq!(writer.send(line()).await, Err(EndReason::Disconnected));
    }

    /// All items were sent, but the client leaves the last one in the channel.
    #[tokio::test(start_paused = true)]
    async fn a_client_that_does_not_read_the_last_item_is_disconnected() {
        let end = Some(end_of_batch(LogIndex(0)));
        let (unread, _items) = writer(2);
        assert_eq!(unread.run(None, end, false).await, Err(EndReason::StoppedReading));
        let (drained, mut items) = writer(2);
        let (result, line) = tokio::join!(drained.run(None, end, false), items.recv());
        assert_eq!((result, line.is_some()), (Ok(()), true));
    }
}
