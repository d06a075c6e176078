//! Tests the writer of a stream with a source that has no records.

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

    fn locate(&self, after: After) -> crate::Answer<'_, Start> {
        let After::Event(after) = after else { panic!("{after}") };
        Box::pin(async move { Ok(Start::certain(after)) })
    }

    fn begin_export(&mut self) -> crate::Answer<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    fn finish_export(&mut self, _: Start) -> crate::Answer<'_, Vec<Remark>> {
        Box::pin(async { Ok(vec![Remark::UncertainStart, Remark::Unconfirmed]) })
    }

    fn page(&mut self, _: RecordPosition, _: Option<NodeId>) -> crate::Answer<'_, Option<Page>> {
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
    (StreamWriter { obstacle: None, sender, read_timeout: Duration::from_secs(20), author: None, source }, items)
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
    let starting = StreamWriter { obstacle: None, sender, read_timeout: Duration::from_secs(20), author: None, source };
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
    let (result, (first, second)) = tokio::join!(writer.run(Some(After::Event(after)), Some(end), false), reading);
    assert_eq!((result, first.as_str()), (Ok(()), ": pingward\nretry: 1000\nid: 9-4294967295\n\n"));
    assert_eq!(second, "event: lagged\ndata: {\"ends_at\":\"7-4294967295\"}\n\n");
}

#[tokio::test]
async fn an_export_over_grpc_that_may_lack_records_ends_with_an_error() {
    let (sender, mut items) = mpsc::channel::<Result<wire::pb::WatchedRecord, tonic::Status>>(2);
    let writer = StreamWriter {
        obstacle: None,
        sender,
        read_timeout: Duration::from_secs(20),
        author: None,
        source: new_node().1,
    };

    let (_, first) = tokio::join!(writer.run(Some(After::Event(RecordPosition::OLDEST)), None, false), items.recv());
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

    let began = Instant::now();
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
