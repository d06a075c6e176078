//! Tests the server side of a stream with clients that misbehave.

use std::future::poll_fn;
use std::time::Duration;

use bytes::BufMut as _;
use futures_util::stream::{BoxStream, StreamExt as _, TryStreamExt as _, try_unfold};
use kernel::model::members::{HelloRejection, Readings};
use kernel::model::rounds::Presence;
use kernel::{MemberStatus, Points, ProtocolVersion, RoundId, Standing, Term};
use net::dial;
use net::frames::{FrameConnection, NoFrames};
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use net::listen::Limits;
use net::network_faults::NetworkFaults;
use net::tls::ClientTls;
use supernode::mailbox::FollowerEvent;
use tokio::io::{AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::mpsc;
use tokio_rustls::TlsConnector;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codec::{Codec, EncodeBuf, Encoder};
use tonic::transport::Channel;
use tonic::{Request, Status, Streaming};
use wire::message::{FollowerStatus, FromFollower, Hello, Pong, RefusalMessage, Role, ToFollower};
use wire::{convert, pb};

use crate::stub_super::{StubSuper, in_time, ping, welcome};

/// A valid message, or raw bytes to send instead of one.
enum ClientMessage {
    Message(FromFollower),
    Bytes(Vec<u8>),
}

type NodeCodec = wire::codec::Codec<pb::FromFollower, pb::ToFollower>;

#[derive(Default)]
struct RawCodec;

impl Codec for RawCodec {
    type Encode = ClientMessage;
    type Decode = pb::ToFollower;
    type Encoder = Self;
    type Decoder = <NodeCodec as Codec>::Decoder;
    fn encoder(&mut self) -> Self {
        Self
    }
    fn decoder(&mut self) -> Self::Decoder {
        NodeCodec::default().decoder()
    }
}

impl Encoder for RawCodec {
    type Item = ClientMessage;
    type Error = Status;
    fn encode(&mut self, item: ClientMessage, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        match item {
            ClientMessage::Message(message) => {
                NodeCodec::default().encoder().encode(convert::write_follower_message(message).unwrap(), buffer)
            }
            ClientMessage::Bytes(bytes) => {
                buffer.put_slice(&bytes);
                Ok(())
            }
        }
    }
}

#[derive(Clone, Copy)]
enum Transport {
    /// Supers offer it to people who write their own follower.
    Grpc,
    Direct,
}

/// Runs each of these tests with both transports.
macro_rules! with_both_transports {
    ($($test:ident),*) => {$(
        mod $test {
            #[tokio::test]
            async fn grpc() {
                super::$test(super::Transport::Grpc).await;
            }

            #[tokio::test]
            async fn direct() {
                super::$test(super::Transport::Direct).await;
            }
        }
    )*};
}

with_both_transports!(
    a_stream_from_hello_to_end,
    a_refusal_arrives_before_the_stream_ends,
    the_super_ends_a_stream_by_dropping_its_sender,
    an_invalid_message_is_reported_and_the_stream_stays_open,
    a_stream_that_begins_without_a_hello_is_refused,
    a_message_over_the_size_limit_ends_only_its_own_stream,
    a_node_that_does_not_read_loses_its_stream_and_its_connection,
    a_flood_fills_only_the_window_of_its_sender,
    a_stopping_super_can_still_send_its_last_messages
);

/// A client that sends the messages of the test.
struct Client {
    key: NodeKey,
    to: mpsc::Sender<ClientMessage>,
    from: BoxStream<'static, anyhow::Result<pb::ToFollower>>,
    channel: Option<Channel>,
}

impl Client {
    async fn open(stub: &StubSuper, transport: Transport, seed: u8) -> Self {
        let key = NodeKey::from_seed(&[seed; 32]);
        let known = KnownPeers::in_memory();
        let network_faults = NetworkFaults::default();
        let peer = stub.peer(None);
        let local = dial::LocalEndpoint::ANY;
        let within = Duration::from_secs(5);

        match transport {
            Transport::Grpc => {
                let dialled = dial::dial(&key, &known, &network_faults, &peer, local, within);
                let (channel, _) = in_time(dialled).await.unwrap();
                let (to, from) = open_stream(&channel).await.unwrap();
                Self { key, to, from: from.err_into().boxed(), channel: Some(channel) }
            }
            Transport::Direct => {
                let dialled = dial::dial_for_stream(&key, &known, &network_faults, &peer, local, within);
                let (tls, _) = in_time(Box::pin(dialled)).await.unwrap();

                let (reads, writes) = tokio::io::split(tls);
                let (to, messages) = mpsc::channel(4);
                tokio::spawn(write_frames(messages, writes));
                let reader = FrameConnection::<_, pb::SuperFrame>::new(tokio::io::join(reads, tokio::io::sink()));
                let from = try_unfold(reader, |mut reader| async move {
                    let frame = poll_fn(|cx| reader.poll_next(cx, &mut NoFrames)).await?;
                    anyhow::Ok(frame.map(|frame| (frame.message.unwrap(), reader)))
                });
                Self { key, to, from: from.boxed(), channel: None }
            }
        }
    }

    async fn send(&self, message: FromFollower) {
        in_time(self.to.send(ClientMessage::Message(message))).await.unwrap();
    }

    async fn send_bytes(&self, bytes: Vec<u8>) {
        in_time(self.to.send(ClientMessage::Bytes(bytes))).await.unwrap();
    }

    async fn receive(&mut self) -> Option<ToFollower> {
        let message = in_time(self.from.try_next()).await.unwrap()?;
        Some(convert::read_super_message(message, self.key.id()).unwrap())
    }

    /// Expects the end of the stream, with or without an error, and no further message.
    async fn expect_end(&mut self) {
        if let Ok(Some(message)) = in_time(self.from.try_next()).await {
            panic!("{message:?}");
        }
    }
}

/// Sends messages on a direct connection. Raw bytes become the message of a frame.
async fn write_frames(
    mut messages: mpsc::Receiver<ClientMessage>,
    mut io: impl AsyncWrite + Unpin,
) -> std::io::Result<()> {
    while let Some(message) = messages.recv().await {
        let mut frame = Vec::new();
        match message {
            ClientMessage::Message(message) => {
                wire::frames::put(&pb::FollowerFrame { message: convert::write_follower_message(message) }, &mut frame)
                    .unwrap();
            }
            ClientMessage::Bytes(bytes) => {
                frame.put_u16(u16::try_from(bytes.len() + 2).unwrap_or(u16::MAX));
                frame.extend([0x0a, bytes.len() as u8].into_iter().chain(bytes));
            }
        }

        io.write_all(&frame).await?;
        io.flush().await?;
    }
    io.shutdown().await
}

async fn open_stream(channel: &Channel) -> Result<(mpsc::Sender<ClientMessage>, Streaming<pb::ToFollower>), Status> {
    let (to, from) = mpsc::channel(4);
    let mut grpc = tonic::client::Grpc::new(channel.clone());
    in_time(grpc.ready()).await.map_err(|error| Status::unknown(error.to_string()))?;
    let path = http::uri::PathAndQuery::from_static("/pingward.v1.Node/Attach");
    let response = in_time(grpc.streaming(Request::new(ReceiverStream::new(from)), path, RawCodec)).await?;
    Ok((to, response.into_inner()))
}

fn hello() -> FromFollower {
    FromFollower::Hello(Hello {
        cluster: "lab".into(),
        role: Role::Follower,
        name: "f-1".into(),
        version: ProtocolVersion::OURS,
        software: "0".into(),
        port: 7101,
        rest: None,
        service: None,
        invitation: None,
        intent: wire::message::Intent::First,
    })
}

fn pong(nonce: u64) -> FromFollower {
    FromFollower::Pong(Pong {
        round: RoundId(7),
        term: Term(2),
        nonce,
        version: ProtocolVersion::OURS,
        data: 1,
        readings: Readings::default(),
        address: String::new(),
    })
}

fn short_timeouts() -> Limits {
    Limits { first_bytes_timeout: Duration::from_millis(100), ..Limits::GRPC }
}

async fn a_stream_from_hello_to_end(transport: Transport) {
    let mut stub = StubSuper::start(1, Limits::GRPC).await;
    let mut client = Client::open(&stub, transport, 2).await;
    client.send(hello()).await;
    let attach = stub.hello().await;
    assert_eq!((attach.node, attach.ip), (client.key.id(), stub.address.ip()));
    assert!(attach.source_port != 0 && FromFollower::Hello(attach.hello) == hello());

    // Messages that the super sends before its answer arrive after the welcome.
    attach.out.send(ToFollower::Ping(ping(1))).unwrap();
    attach.answer.send(Ok(welcome())).unwrap();
    assert_eq!(client.receive().await, Some(ToFollower::Welcome(welcome())));
    assert_eq!(client.receive().await, Some(ToFollower::Ping(ping(1))));

    client.send(pong(1)).await;
    assert_eq!(stub.message().await, pong(1));

    client.send(FromFollower::Goodbye).await;
    let Client { to, mut from, .. } = client;
    drop(to);
    assert_eq!(stub.message().await, FromFollower::Goodbye);
    assert_eq!(stub.detached().await, attach.stream);
    assert!(in_time(from.try_next()).await.unwrap().is_none(), "both sides end");
    stub.stop_without_events().await;
}

async fn a_refusal_arrives_before_the_stream_ends(transport: Transport) {
    let mut stub = StubSuper::start(1, Limits::GRPC).await;
    let mut client = Client::open(&stub, transport, 2).await;
    client.send(hello()).await;
    stub.refuse(HelloRejection::PortTaken).await;
    assert_eq!(client.receive().await, Some(ToFollower::Refused(HelloRejection::PortTaken.into())));
    client.expect_end().await;

    // The same on an accepted stream; messages sent before the refusal still arrive.
    let mut client = Client::open(&stub, transport, 2).await;
    client.send(hello()).await;
    let attached = stub.welcome().await;

    attached.out.send(ToFollower::Ping(ping(1))).unwrap();
    attached.out.refuse(HelloRejection::WrongRole);
    assert_eq!(stub.detached().await, attached.stream);
    client.receive().await.unwrap();
    assert_eq!(client.receive().await, Some(ToFollower::Ping(ping(1))));
    assert_eq!(client.receive().await, Some(ToFollower::Refused(HelloRejection::WrongRole.into())));
    client.expect_end().await;
    stub.stop_without_events().await;
}

async fn the_super_ends_a_stream_by_dropping_its_sender(transport: Transport) {
    let mut stub = StubSuper::start(1, Limits::GRPC).await;
    let mut old = Client::open(&stub, transport, 2).await;
    let mut new = Client::open(&stub, transport, 2).await;
    old.send(hello()).await;
    let first = stub.welcome().await;
    old.receive().await.unwrap();

    new.send(hello()).await;
    let second = stub.welcome().await;
    assert!(first.node == second.node && first.stream != second.stream);

    drop(first.out);
    old.expect_end().await;
    assert_eq!(stub.detached().await, first.stream);

    new.receive().await.unwrap();
    new.send(pong(2)).await;
    assert_eq!(stub.message().await, pong(2), "the newer stream stays open");
}

async fn an_invalid_message_is_reported_and_the_stream_stays_open(transport: Transport) {
    let mut stub = StubSuper::start(1, Limits::GRPC).await;
    let client = Client::open(&stub, transport, 2).await;
    client.send(hello()).await;
    let _attached = stub.welcome().await;

    for bytes in [vec![0xff; 40], vec![], vec![0x12, 0x7f, 1], vec![0xf8, 0x07, 1]] {
        client.send_bytes(bytes).await;
        assert!(matches!(stub.message().await, FromFollower::Malformed(_)));
    }

    client.send(pong(1)).await;
    assert_eq!(stub.message().await, pong(1));
}

async fn a_stream_that_begins_without_a_hello_is_refused(transport: Transport) {
    let stub = StubSuper::start(1, Limits::GRPC).await;
    for first in [ClientMessage::Bytes(vec![0xff; 9]), ClientMessage::Message(pong(1))] {
        let mut client = Client::open(&stub, transport, 2).await;
        client.to.send(first).await.unwrap();
        assert!(matches!(
            client.receive().await,
            Some(ToFollower::Refused(RefusalMessage { refusal: HelloRejection::Malformed { .. }, .. }))
        ));
        client.expect_end().await;
    }
    stub.stop_without_events().await;
}

async fn a_message_over_the_size_limit_ends_only_its_own_stream(transport: Transport) {
    let mut stub = StubSuper::start(1, Limits::GRPC).await;
    let mut long = Client::open(&stub, transport, 2).await;
    let other = Client::open(&stub, transport, 3).await;
    long.send(hello()).await;
    let long_stream = stub.welcome().await;
    other.send(hello()).await;
    let _other_stream = stub.welcome().await;
    long.receive().await.unwrap();

    long.send_bytes(vec![0; 1 << 20]).await;
    assert_eq!(stub.detached().await, long_stream.stream);
    long.expect_end().await;

    other.send(pong(1)).await;
    assert_eq!(stub.message().await, pong(1));
}

async fn a_node_that_does_not_read_loses_its_stream_and_its_connection(transport: Transport) {
    let mut stub = StubSuper::start(1, Limits::GRPC).await;
    let client = Client::open(&stub, transport, 2).await;
    client.send(hello()).await;
    let attached = stub.welcome().await;

    let status = MemberStatus {
        node: client.key.id(),
        round: RoundId(1),
        presence: Presence::Up,
        standing: Standing::Good,
        reason: "r".repeat(200),
        earned: Points(0),
        wallet: Points(0),
        until: None,
    };
    let message = ToFollower::Status(FollowerStatus {
        status,
        until_ms: None,
        warning: None,
        checks: None,
        maintenance: None,
        state: None,
    });

    while attached.out.send(message.clone()).is_ok() {
        tokio::task::yield_now().await;
    }
    assert_eq!(stub.detached().await, attached.stream);
    assert!(attached.out.send(message).is_err());

    // The server closes the connection although the client keeps it open and reads nothing.
    in_time(async {
        while stub.gate.open_connections() != 0 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    })
    .await;
    drop(client);
}

#[tokio::test]
async fn a_connection_carries_one_stream() {
    let mut stub = StubSuper::start(1, Limits::GRPC).await;
    let client = Client::open(&stub, Transport::Grpc, 2).await;
    client.send(hello()).await;
    let attached = stub.welcome().await;

    let second = tokio::spawn({
        let channel = client.channel.clone().unwrap();
        async move { open_stream(&channel).await.is_err() }
    });
    client.send(pong(1)).await;
    assert_eq!(stub.message().await, pong(1));

    drop(attached.out);
    assert_eq!(stub.detached().await, attached.stream);
    assert!(in_time(second).await.unwrap(), "no second stream after the first has ended");
    stub.stop_without_events().await;
}

async fn a_flood_fills_only_the_window_of_its_sender(transport: Transport) {
    let mut stub = StubSuper::start(1, Limits::GRPC).await;
    let loud = Client::open(&stub, transport, 2).await;
    let calm = Client::open(&stub, transport, 3).await;
    loud.send(hello()).await;
    let _loud_stream = stub.welcome().await;
    calm.send(hello()).await;
    let calm_stream = stub.welcome().await;

    let flood = tokio::spawn({
        let to = loud.to.clone();
        async move { while to.send(ClientMessage::Message(pong(9))).await.is_ok() {} }
    });
    calm.send(pong(1)).await;

    // The calm node's message must not wait until the flood ends. The limit is high, because the flood continues while
    // the message is in flight.
    let before = async {
        let mut before = 0;
        loop {
            if matches!(stub.next_event().await, FollowerEvent::Message { node, .. } if node == calm_stream.node) {
                return before;
            }
            before += 1;
        }
    };
    let before = in_time(before).await;
    flood.abort();
    assert!(before < 10_000, "{before}");
}

#[tokio::test]
async fn clients_without_tls_or_certificate_are_rejected() {
    let stub = StubSuper::start(1, Limits::GRPC).await;
    let mut plain = TcpStream::connect(stub.address).await.unwrap();
    plain.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
    let _any_answer = in_time(plain.read_to_end(&mut Vec::new())).await;

    let mut dial = ClientTls::new(&stub.key, None).unwrap();
    dial.config = net::tls::anonymous();
    let socket = TcpStream::connect(stub.address).await.unwrap();
    // In TLS 1.3 the client's handshake succeeds; it sees the rejection at its first read.
    if let Ok(mut stream) = in_time(TlsConnector::from(dial.config).connect(dial.name, socket)).await {
        assert!(in_time(stream.read_to_end(&mut Vec::new())).await.is_err());
    }
    assert_eq!(stub.rejected.get(), 2);
    stub.stop_without_events().await;
}

#[tokio::test]
async fn silent_connections_are_closed_before_and_after_the_handshake() {
    let stub = StubSuper::start(1, short_timeouts()).await;
    let mut silent = TcpStream::connect(stub.address).await.unwrap();
    assert_eq!(in_time(silent.read(&mut [0])).await.unwrap(), 0);

    let dial = ClientTls::new(&NodeKey::from_seed(&[2; 32]), None).unwrap();
    let socket = TcpStream::connect(stub.address).await.unwrap();
    let mut stream = in_time(TlsConnector::from(dial.config).connect(dial.name, socket)).await.unwrap();
    let _http2_settings = in_time(stream.read_to_end(&mut Vec::new())).await;
    assert_eq!((stub.gate.open_connections(), stub.rejected.get()), (0, 2));
    stub.stop_without_events().await;
}

async fn a_stopping_super_can_still_send_its_last_messages(transport: Transport) {
    let mut stub = StubSuper::start(1, Limits::GRPC).await;
    let mut client = Client::open(&stub, transport, 2).await;
    client.send(hello()).await;
    let attached = stub.welcome().await;
    client.receive().await.unwrap();

    stub.stop.cancel();
    attached.out.send(ToFollower::Ping(ping(1))).unwrap();
    drop(attached.out);
    assert_eq!(client.receive().await, Some(ToFollower::Ping(ping(1))));
    client.expect_end().await;
    assert_eq!(stub.detached().await, attached.stream);
    stub.stop_without_events().await;
}
