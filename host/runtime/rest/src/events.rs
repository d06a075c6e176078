//! The event stream, as server-sent events.

use std::sync::Arc;

use api::events::{EventKind, LaggedEvent};
use api::json::to_json;
use api::kinds::LAGGED;
use api::problem::{Code, Problem};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::Response;
use axum::response::sse::Event as Line;
use net::progress::UNREAD_TIMEOUT;
use net::share::Share;
use serde::Deserialize;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use utoipa::IntoParams;

use super::event_stream::{self, AbortGuard, POSITION_INTERVAL};
use super::input::QueryParams;
use crate::App;
use crate::access::{KnownOperator, guard};
use crate::bus::{Audience, EventId, Gap, STORED_EVENTS, Start, Subscription, Update};
use crate::metrics::Metrics;
use crate::paging::START;
use crate::requester::Requester;

/// Maximum number of events buffered for one client.
const BUFFERED_EVENTS: usize = 16;

/// Parameters of the stream.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct EventsQuery {
    /// Continue after the event with this id; 0 starts with the oldest stored one. The header `Last-Event-ID`, which
    /// browsers send when they reconnect, does the same and takes precedence.
    pub after: Option<String>,
    /// Send only these kinds, separated by commas: `round`, `standing`, `ban`, `claim`, `record`, `policy`, `shadow`,
    /// `leader`, `settings`, `change`, `suspect`, `clock`, `warning`, `owner`.
    pub kinds: Option<String>,
    /// Start with this number of recent events of these kinds; not valid with `after`. Ignored with `Last-Event-ID`.
    pub recent: Option<u16>,
    /// `false` ends the stream after the stored events; the default is to continue with new ones.
    pub follow: Option<bool>,
}

pub async fn events(
    State(app): State<App>,
    KnownOperator(operator): KnownOperator,
    headers: HeaderMap,
    QueryParams(query): QueryParams<EventsQuery>,
) -> Result<Response, Problem> {
    let kinds = parse_kinds(query.kinds.as_deref())?;
    let parse = |text: &str| {
        text.parse::<EventId>()
            .map_err(|()| Problem::new(Code::BadQuery, format!("after: `{text}` is not the id of an event")))
    };

    let start = match (event_stream::last_event_id(&headers), query.after.as_deref(), query.recent) {
        (_, Some(_), Some(_)) => return Err(Problem::new(Code::BadQuery, "recent: not valid with `after`")),
        // An id in another format matches no event, so the client receives `lagged`.
        (Some(id), ..) => Start::After(id.parse().unwrap_or(UNKNOWN_EVENT_ID)),
        (None, Some(START), None) => Start::Recent(STORED_EVENTS),
        (None, Some(after), None) => Start::After(parse(after)?),
        (None, None, Some(recent)) => Start::Recent(recent.into()),
        (None, None, None) => Start::Now,
    };

    // A read of the stored events ends soon, so it counts only as a request.
    let follow = query.follow.unwrap_or(true);
    let take_share = || Requester::current().take(&app.capacity.event_streams, 1);
    let share = follow.then(|| take_share().ok_or_else(|| Problem::of(Code::TooManyStreams))).transpose()?;
    let audience = if operator.is_some() { Audience::Operators } else { Audience::Visitors };
    let subscription =
        app.context().events.subscribe(start, &kinds, audience).ok_or_else(|| Problem::of(Code::Stopping))?;

    let (sender, lines, mut abort) = AbortGuard::channel(BUFFERED_EVENTS, event_stream::aborted());
    let writer = EventWriter { sender, metrics: Arc::clone(&app.context().metrics), _share: share };
    tokio::spawn(async move {
        if writer.run(subscription, follow).await.is_ok() || follow {
            abort.disarm();
        }
    });

    // A stream for an operator ends with the token. Where reads are private, the guard sees to that.
    let response = event_stream::respond(ReceiverStream::new(lines));
    match operator.filter(|_| app.context().public_reads) {
        Some(operator) => guard::check_again(&app, operator, true, response).await,
        None => Ok(response),
    }
}

const UNKNOWN_EVENT_ID: EventId = EventId { run: 0, number: 0 };

fn parse_kinds(text: Option<&str>) -> Result<Vec<EventKind>, Problem> {
    let Some(text) = text else { return Ok(EventKind::ALL.to_vec()) };
    let parse_kind = |name: &str| {
        let names = EventKind::ALL.map(EventKind::name).join(", ");
        let unknown = || Problem::new(Code::BadQuery, format!("kinds: `{name}` is not one of {names}"));
        EventKind::parse(name).ok_or_else(unknown)
    };
    text.split(',').map(str::trim).map(parse_kind).collect()
}

/// The stream to one client. It ends when the client disconnects or stops reading, or when the node stops; without
/// `follow`, after the stored events.
struct EventWriter {
    sender: mpsc::Sender<event_stream::Item>,
    metrics: Arc<Metrics>,
    _share: Option<Share>,
}

impl EventWriter {
    async fn run(self, mut subscription: Subscription, follow: bool) -> Result<(), Disconnected> {
        // `lagged` is part of the first event. If it came later, a client that loses its connection in between would
        // resume at the new position and never learn of the gap.
        let gap = subscription.skip_gap();
        let mut sent = subscription.position();
        let first = event_stream::first_event().id(sent.to_string());
        self.send(match gap {
            Some(gap) => self.lagged(first, gap),
            None => first,
        })
        .await?;

        loop {
            let next = if follow {
                tokio::select! {
                    () = self.sender.closed() => return Err(Disconnected),
                    next = timeout(POSITION_INTERVAL, subscription.next()) => next,
                }
            } else {
                Ok(subscription.try_next())
            };

            let position = subscription.position();
            let line = Line::default().id(position.to_string());
            let line = match next {
                Ok(Some(Update::Event(event))) => line.event(event.kind.name()).data(event.data()),
                Ok(Some(Update::Gap(gap))) => self.lagged(line, gap),
                Ok(None) => return Ok(()),
                Err(_) if position == sent => continue,
                // Only events of other kinds were published. With the new position, the client skips them when it
                // reconnects.
                Err(_) => line,
            };

            self.send(line).await?;
            sent = position;
        }
    }

    /// Adds the event `lagged` to a line.
    fn lagged(&self, line: Line, gap: Gap) -> Line {
        self.metrics.events_lagged.inc();
        let hint = "events were missed: reload the data that you show";
        let data = to_json(&LaggedEvent { missed: gap.missed, hint: hint.into() });
        line.event(LAGGED).data(data.to_string())
    }

    async fn send(&self, line: Line) -> Result<(), Disconnected> {
        let sent = timeout(UNREAD_TIMEOUT, self.sender.send(Ok(line))).await.map_err(|_| Disconnected)?;
        sent.map_err(|_| Disconnected)
    }
}

/// The client has disconnected or does not read.
struct Disconnected;

#[cfg(test)]
mod tests {
    use axum::body::to_bytes;
    use net::share::Shared;
    use tokio_stream::StreamExt as _;

    use super::*;
    use crate::bus::Events;

    #[tokio::test(start_paused = true)]
    async fn a_client_that_does_not_read_frees_its_capacity() {
        let events = Events::new(7);
        let (sender, _unread) = mpsc::channel(1);
        let capacity = Shared::new("streams", 1);
        let share = Requester::current().take(&capacity, 1);
        let writer = EventWriter { sender, metrics: Arc::new(Metrics::new()), _share: share };
        let subscription = events.subscribe(Start::Now, &[EventKind::Round], Audience::Visitors).unwrap();
        events.publish(EventKind::Round, 1, serde_json::json!({}));

        let began = tokio::time::Instant::now();
        assert!(writer.run(subscription, true).await.is_err());
        assert_eq!((began.elapsed(), capacity.used()), (UNREAD_TIMEOUT, 0));
    }

    /// Skipped events move the client's position, at most once per interval.
    #[tokio::test(start_paused = true)]
    async fn a_stream_without_wanted_events_sends_its_position() {
        let events = Events::new(7);
        let (sender, lines) = mpsc::channel(BUFFERED_EVENTS);
        let writer = EventWriter { sender, metrics: Arc::new(Metrics::new()), _share: None };
        let subscription = events.subscribe(Start::Now, &[EventKind::Ban], Audience::Visitors).unwrap();

        let publishing = async {
            for _ in 0..3 {
                events.publish(EventKind::Round, 1, serde_json::json!({}));
            }
            // The position is sent once, although more intervals pass.
            tokio::time::sleep(POSITION_INTERVAL * 5 / 2).await;
            events.close();
        };
        assert!(tokio::join!(writer.run(subscription, true), publishing).0.is_ok());

        let lines = ReceiverStream::new(lines).collect::<Vec<_>>().await;
        let body = event_stream::respond(tokio_stream::iter(lines)).into_body();
        let text = String::from_utf8(to_bytes(body, 1_000).await.unwrap().to_vec()).unwrap();
        assert_eq!(text, ": pingward\nretry: 1000\nid: 7-0\n\nid: 7-3\n\n");
    }
}
