//! Runs a follower on paused time. The tests play its supers.

use std::future::poll_fn;
use std::io;
use std::ops::ControlFlow;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use kernel::Term;
use net::call::CallError;
use net::dial::{Dialer, LocalEndpoint};
use net::frames::{FrameConnection, FrameSource};
use tokio::io::{DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio::time::sleep;
use wire::message::{FromFollower, Ping, ToFollower, Welcome};
use wire::{Io, convert, frames, pb};

use super::*;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

/// Passes the super's end of each new connection to the test.
#[derive(Debug)]
struct Machine {
    started: Instant,
    connections: mpsc::UnboundedSender<DuplexStream>,
}

impl Platform for Machine {
    fn time_ms(&self) -> u64 {
        link::millis(self.started.elapsed())
    }

    fn since_boot(&self) -> Duration {
        self.started.elapsed()
    }

    fn random_seed(&self) -> io::Result<u64> {
        Ok(1)
    }

    fn free_port(&self) -> io::Result<u16> {
        Ok(1)
    }

    fn dial_for_stream<'a>(
        &'a self,
        _: &'a Dialer,
        to: &'a PeerAddress,
        _: LocalEndpoint,
        _: Duration,
    ) -> BoxFuture<'a, Result<(Box<dyn Io>, NodeId), DialError>> {
        let (ours, theirs) = duplex(4_096);
        self.connections.send(theirs).unwrap();
        let connection: Box<dyn Io> = Box::new(ours);
        Box::pin(async move { Ok((connection, to.key.unwrap())) })
    }

    fn request_directory<'a>(
        &'a self,
        _: &'a Dialer,
        _: &'a PeerAddress,
        _: &'a str,
    ) -> BoxFuture<'a, Result<(Vec<u8>, NodeId), CallError>> {
        Box::pin(std::future::pending())
    }
}

struct Outbox(mpsc::UnboundedReceiver<ToFollower>);

impl FrameSource for Outbox {
    fn take_frames(&mut self, cx: &mut Context<'_>, bytes: &mut Vec<u8>) -> ControlFlow<()> {
        while let Poll::Ready(Some(message)) = self.0.poll_recv(cx) {
            let frame = pb::SuperFrame { message: Some(convert::write_super_message(message)), time_ms: None };
            frames::put(&frame, bytes).unwrap();
        }
        ControlFlow::Continue(())
    }
}

/// A super's end of a stream. It answers heartbeats, and sends only what the test tells it to.
struct Stream(mpsc::UnboundedSender<ToFollower>);

impl Stream {
    fn serve(io: DuplexStream) -> Self {
        let (sender, receiver) = mpsc::unbounded_channel();
        let answers = sender.clone();

        tokio::spawn(async move {
            let mut connection = FrameConnection::<_, pb::FollowerFrame>::new(io);
            let mut outbox = Outbox(receiver);
            while let Ok(Some(frame)) = poll_fn(|cx| connection.poll_next(cx, &mut outbox)).await {
                if matches!(frame.message.map(convert::read_follower_message), Some(FromFollower::Alive)) {
                    answers.send(ToFollower::Alive).unwrap();
                }
            }
        });
        Self(sender)
    }

    fn welcome(&self, interval: Duration) {
        let interval_ms = link::millis(interval);
        let welcome = Welcome {
            cluster: ClusterId { id: "lab".into(), genesis: kernel::Genesis([1; 16]) },
            leader: None,
            interval_ms,
            timeout_ms: 250,
            settings_version: 1,
            reconnect_spread_ms: 1_000,
            backoff_cap_ms: 3 * interval_ms / 2,
            supers: Vec::new(),
            observers: 2,
            validator_set_version: 0,
            had_validators: false,
            keys_changed_at: kernel::LogIndex(0),
            ancestors: None,
            policies: None,
            time_ms: None,
            public_url: None,
            reading_names: ReadingNames::default(),
        };
        self.0.send(ToFollower::Welcome(welcome)).unwrap();
    }

    fn ping(&self) {
        self.0.send(ToFollower::Ping(Ping { round: RoundId(1), term: Term(1), nonce: 1, next_within_ms: 0 })).unwrap();
    }

    fn is_open(&self) -> bool {
        !self.0.is_closed()
    }
}

/// Starts a follower that two supers have welcomed and pinged. The receiver gets its further connections.
async fn attach(interval: Duration) -> ([Stream; 2], mpsc::UnboundedReceiver<DuplexStream>) {
    let (connections, mut dialled) = mpsc::unbounded_channel();
    let address = |seed: u8| PeerAddress {
        key: Some(NodeKey::from_seed(&[seed; 32]).id()),
        host: format!("super-{seed}.invalid"),
        port: 1,
    };
    let settings = FollowerSettings {
        key: NodeKey::from_seed(&[9; 32]),
        known: KnownPeers::in_memory(),
        cluster: "lab".into(),
        name: "f".into(),
        supers: vec![address(1), address(2)],
        connect_port: 0,
        connect_from: None,
        address: String::new(),
        rest: None,
        service: None,
        token_file: None,
        health: None,
        stop_at_first_failure: false,
        network_faults: NetworkFaults::default(),
        platform: Arc::new(Machine { started: Instant::now(), connections }),
        events: Events::new(0),
        metrics: FollowerMetrics::default(),
        faults: Arc::default(),
    };
    tokio::spawn(run(settings, watch::Sender::default(), CancellationToken::new()));

    let streams = [Stream::serve(dialled.recv().await.unwrap()), Stream::serve(dialled.recv().await.unwrap())];
    for stream in &streams {
        stream.welcome(interval);
        stream.ping();
    }
    (streams, dialled)
}

#[tokio::test(start_paused = true)]
async fn after_a_change_to_shorter_rounds_a_follower_waits_for_the_next_ping() {
    let ([first, second], _dialled) = attach(HOUR).await;
    sleep(HOUR / 2).await;

    first.welcome(SECOND);
    sleep(SECOND).await;
    second.welcome(SECOND);
    sleep(2 * SECOND).await;
    assert!(first.is_open() && second.is_open());

    // A super that then sends no ping is given up within the new rounds.
    sleep(5 * SECOND).await;
    assert!(!first.is_open() && !second.is_open());
}

#[tokio::test(start_paused = true)]
async fn a_super_that_still_announces_short_rounds_ends_no_stream_to_another_one() {
    let ([current, lagging], _dialled) = attach(SECOND).await;
    current.welcome(HOUR);
    sleep(SECOND).await;
    lagging.welcome(SECOND);

    sleep(2 * HOUR).await;
    assert!(current.is_open());
}
