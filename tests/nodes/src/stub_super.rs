//! A super that has only a mailbox. Tests read the events in it and send the answers themselves.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use config::PeerAddress;
use kernel::model::members::{HelloRejection, ReadingNames};
use kernel::{ClusterId, Genesis, NodeId, RoundId, Term};
use net::grpc::NodeServices;
use net::keys::NodeKey;
use net::listen::{Gate, Limits};
use net::tls;
use prometheus_client::metrics::counter::Counter;
use supernode::grpc::stream::AttachService;
use supernode::grpc::{self, Services};
use supernode::mailbox::{AttachRequest, FollowerEvent, FollowerSender, StreamId};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use wire::message::{FromFollower, GoodbyeAnswer, Ping, ToFollower, Welcome};

/// A test fails if it waits longer than this.
const TEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The cluster's time on a stub, far from that of any machine.
pub(crate) const CLUSTER_TIME_MS: u64 = 1 << 50;

pub(crate) struct StubSuper {
    pub address: SocketAddr,
    pub key: NodeKey,
    pub gate: Arc<Gate>,
    pub rejected: Counter,
    pub stop: CancellationToken,
    pub serving: JoinHandle<()>,
    events: mpsc::Receiver<FollowerEvent>,
}

impl StubSuper {
    pub async fn start(seed: u8, limits: Limits) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        Self::on(listener, seed, limits)
    }

    pub fn on(listener: TcpListener, seed: u8, limits: Limits) -> Self {
        Self::serve(listener, seed, limits, tls::super_config)
    }

    /// Has the TLS settings of a validator or bootstrap node.
    pub async fn of_another_role() -> Self {
        Self::serve(TcpListener::bind("127.0.0.1:0").await.unwrap(), 1, Limits::GRPC, tls::server_config)
    }

    fn serve(
        listener: TcpListener,
        seed: u8,
        limits: Limits,
        tls_config: fn(&NodeKey) -> Result<Arc<rustls::ServerConfig>, tls::TlsError>,
    ) -> Self {
        // The tests expect exact sequences of events, which an expired timeout on either side would change.
        steady_time::start();

        let address = listener.local_addr().unwrap();
        let key = NodeKey::from_seed(&[seed; 32]);
        let rejected = Counter::default();
        let gate = Gate::new(limits, rejected.clone());
        let (mailbox, events) = mpsc::channel(4);
        let stop = CancellationToken::new();

        let tls = tls_config(&key).unwrap();
        let nodes = NodeServices::default().with_time(|| Some(CLUSTER_TIME_MS));
        let services = Services { followers: AttachService::new(mailbox), nodes, supers: None };
        let serving = tokio::spawn(grpc::serve(listener, Arc::clone(&gate), tls, services, stop.clone()));
        Self { address, key, gate, rejected, stop, serving, events }
    }

    /// The super's address as in a follower's config.
    pub fn peer(&self, key: Option<NodeId>) -> PeerAddress {
        PeerAddress { key, host: self.address.ip().to_string(), port: self.address.port() }
    }

    pub async fn next_event(&mut self) -> FollowerEvent {
        in_time(self.events.recv()).await.unwrap()
    }

    /// Expects a hello.
    pub async fn hello(&mut self) -> AttachRequest {
        let FollowerEvent::Attach(attach) = self.next_event().await else { panic!("no hello") };
        *attach
    }

    /// Expects a hello and answers with a welcome.
    pub async fn welcome(&mut self) -> AttachedStream {
        let attach = self.hello().await;
        attach.answer.send(Ok(welcome())).unwrap();
        AttachedStream { stream: attach.stream, node: attach.node, out: attach.out }
    }

    /// Expects a hello, answers with a refusal, and expects the end of the stream.
    pub async fn refuse(&mut self, refusal: HelloRejection) {
        let attach = self.hello().await;
        let stream = attach.stream;
        attach.answer.send(Err(refusal.into())).unwrap();
        drop(attach.out);
        assert_eq!(self.detached().await, stream);
    }

    /// Expects a message.
    pub async fn message(&mut self) -> FromFollower {
        let FollowerEvent::Message { message, .. } = self.next_event().await else { panic!("no message") };
        message
    }

    /// Expects a goodbye, and accepts it on the stream of `out`.
    pub async fn accept_goodbye(&mut self, out: &FollowerSender) {
        assert_eq!(self.message().await, FromFollower::Goodbye);
        out.send(ToFollower::Goodbye(GoodbyeAnswer::Accepted)).unwrap();
    }

    /// Expects the end of a stream.
    pub async fn detached(&mut self) -> StreamId {
        let FollowerEvent::Detached { stream, .. } = self.next_event().await else { panic!("not the end of a stream") };
        stream
    }

    /// Stops the super and checks that the mailbox is empty.
    pub async fn stop_without_events(mut self) {
        self.stop.cancel();
        in_time(self.serving).await.unwrap();
        if let Some(event) = in_time(self.events.recv()).await {
            panic!("{event:?}");
        }
    }
}

pub(crate) struct AttachedStream {
    pub stream: StreamId,
    pub node: NodeId,
    pub out: FollowerSender,
}

pub(crate) async fn in_time<T>(future: impl Future<Output = T>) -> T {
    timeout(TEST_TIMEOUT, future).await.unwrap()
}

pub(crate) fn welcome() -> Welcome {
    Welcome {
        cluster: ClusterId { id: "lab".into(), genesis: Genesis([7; 16]) },
        leader: None,
        interval_ms: 1_000,
        timeout_ms: 250,
        settings_version: 1,
        reconnect_spread_ms: 1,
        backoff_cap_ms: 500,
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
    }
}

pub(crate) fn ping(nonce: u64) -> Ping {
    Ping { round: RoundId(7), term: Term(2), nonce, next_within_ms: 0 }
}
