//! A follower's machine: its clocks, its random numbers and its connections. TCP and TLS are one simulated handshake.
//! Above them, the follower writes and reads the bytes of a real direct connection.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use config::PeerAddress;
use kernel::NodeId;
use kernel::base::random::Random;
use net::call::CallError;
use net::dial::{self, DIAL_TIMEOUT, DialError, Dialer, LocalEndpoint};
use net::platform::{DIRECTORY_TIMEOUT, Platform};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, timeout};
use wire::{Io, convert, frames, pb};

use crate::net::{FollowerMessage, SuperMessage, id_at};
use crate::raft::Id;
use crate::random::Draw as _;
use crate::supers::START_MS;

type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Time until TCP repeats an unanswered request to connect. It doubles with each repetition.
const FIRST_RETRANSMISSION: Duration = Duration::from_secs(1);

/// The machine of a follower, which survives its processes.
#[derive(Debug)]
pub(super) struct Machine {
    begin: Instant,
    state: Arc<Mutex<MachineState>>,
}

#[derive(Debug)]
struct MachineState {
    random: Random,
    clock_offset_ms: i64,
    /// Messages that the network has not taken yet, with their receiver and their stream.
    sent: Vec<(Id, u64, FollowerMessage)>,
    /// The open connections, by stream.
    inboxes: BTreeMap<u64, Inbox>,
    last_stream: u64,
}

#[derive(Debug, Default)]
struct Inbox {
    messages: VecDeque<SuperMessage>,
    reader: Option<Waker>,
}

impl Machine {
    pub(super) fn new(begin: Instant, seed: u64) -> Self {
        let random = Random::new(seed);
        let state =
            MachineState { random, clock_offset_ms: 0, sent: Vec::new(), inboxes: BTreeMap::new(), last_stream: 0 };
        Self { begin, state: Arc::new(Mutex::new(state)) }
    }

    pub(super) fn set_clock(&self, offset_ms: i64) {
        self.state.lock().unwrap().clock_offset_ms = offset_ms;
    }

    pub(super) fn take_sent(&self) -> Vec<(Id, u64, FollowerMessage)> {
        std::mem::take(&mut self.state.lock().unwrap().sent)
    }

    /// Passes a message to its connection. Returns whether the connection is open.
    pub(super) fn receive(&self, stream: u64, message: SuperMessage) -> bool {
        let mut state = self.state.lock().unwrap();
        let Some(inbox) = state.inboxes.get_mut(&stream) else { return false };
        inbox.messages.push_back(message);
        inbox.reader.take().into_iter().for_each(Waker::wake);
        true
    }

    async fn connect(
        &self,
        dialer: &Dialer,
        to: &PeerAddress,
        within: Duration,
    ) -> Result<(Connection, NodeId), DialError> {
        let failed = |kind: io::ErrorKind| DialError::Connect { address: dial::host_port(to), source: kind.into() };
        // A damaged file can contain any address.
        let id = id_at(to).ok_or_else(|| failed(io::ErrorKind::HostUnreachable))?;
        let connection = Connection::open(&self.state, id);
        let mut is_accepted = false;
        let handshake = async {
            let mut wait = FIRST_RETRANSMISSION;
            loop {
                connection.send(FollowerMessage::Connect);
                match timeout(wait, poll_fn(|cx| connection.poll_message(cx))).await {
                    Ok(SuperMessage::Accepted) => break,
                    Ok(answer) => return answer,
                    Err(_) => wait *= 2,
                }
            }
            is_accepted = true;
            loop {
                match poll_fn(|cx| connection.poll_message(cx)).await {
                    SuperMessage::Accepted => {}
                    answer => return answer,
                }
            }
        };
        let answer = timeout(within, handshake).await;
        let answer = answer.map_err(|_| {
            if is_accepted {
                DialError::Stalled { address: dial::host_port(to) }
            } else {
                failed(io::ErrorKind::TimedOut)
            }
        })?;
        let SuperMessage::Connected(key) = answer else { return Err(failed(io::ErrorKind::ConnectionRefused)) };
        dial::check_key(&dialer.known, to, key)?;
        Ok((connection, key))
    }
}

impl Platform for Machine {
    fn time_ms(&self) -> u64 {
        let true_ms = START_MS + self.begin.elapsed().as_millis() as u64;
        true_ms.saturating_add_signed(self.state.lock().unwrap().clock_offset_ms)
    }

    fn since_boot(&self) -> Duration {
        self.begin.elapsed()
    }

    fn random_seed(&self) -> io::Result<u64> {
        Ok(self.state.lock().unwrap().random.next_u64())
    }

    fn free_port(&self) -> io::Result<u16> {
        Ok(self.state.lock().unwrap().random.between(32_768, 61_000) as u16)
    }

    fn dial_for_stream<'a>(
        &'a self,
        dialer: &'a Dialer,
        to: &'a PeerAddress,
        _: LocalEndpoint,
        within: Duration,
    ) -> BoxFuture<'a, Result<(Box<dyn Io>, NodeId), DialError>> {
        Box::pin(async move {
            let (connection, key) = self.connect(dialer, to, within).await?;
            let connection: Box<dyn Io> = Box::new(connection);
            Ok((connection, key))
        })
    }

    fn request_directory<'a>(
        &'a self,
        dialer: &'a Dialer,
        to: &'a PeerAddress,
        _: &'a str,
    ) -> BoxFuture<'a, Result<(Vec<u8>, NodeId), CallError>> {
        Box::pin(async move {
            let (connection, key) = self.connect(dialer, to, DIAL_TIMEOUT).await?;
            connection.send(FollowerMessage::Directory);
            let answer = timeout(DIRECTORY_TIMEOUT, poll_fn(|cx| connection.poll_message(cx))).await;
            let Ok(SuperMessage::Directory(envelope)) = answer else { return Err(CallError::Timeout) };
            Ok((envelope, key))
        })
    }
}

/// The follower's end of a connection. Dropping it closes the connection.
struct Connection {
    state: Arc<Mutex<MachineState>>,
    to: Id,
    stream: u64,
    /// Bytes that the follower has not read yet.
    unread: Vec<u8>,
    /// Bytes of a frame that the follower has not completed yet.
    unsent: Vec<u8>,
    is_shut_down: bool,
}

impl Connection {
    fn open(state: &Arc<Mutex<MachineState>>, to: Id) -> Self {
        let mut locked = state.lock().unwrap();
        locked.last_stream += 1;
        let stream = locked.last_stream;
        locked.inboxes.insert(stream, Inbox::default());
        Self { state: Arc::clone(state), to, stream, unread: Vec::new(), unsent: Vec::new(), is_shut_down: false }
    }

    fn send(&self, message: FollowerMessage) {
        self.state.lock().unwrap().sent.push((self.to, self.stream, message));
    }

    fn poll_message(&self, cx: &Context<'_>) -> Poll<SuperMessage> {
        let mut state = self.state.lock().unwrap();
        let inbox = state.inboxes.get_mut(&self.stream).expect("the connection is open");
        match inbox.messages.pop_front() {
            Some(SuperMessage::Close) => {
                // Every later read finds the end too.
                inbox.messages.push_front(SuperMessage::Close);
                Poll::Ready(SuperMessage::Close)
            }
            Some(message) => Poll::Ready(message),
            None => {
                inbox.reader = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    fn shut_down(&mut self) {
        if !std::mem::replace(&mut self.is_shut_down, true) {
            self.send(FollowerMessage::Close);
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        while self.unread.is_empty() {
            match ready!(self.poll_message(cx)) {
                SuperMessage::Stream(message) => {
                    let frame = pb::SuperFrame { message: Some(convert::write_super_message(*message)), time_ms: None };
                    frames::put(&frame, &mut self.unread).expect("a super's message fits into a frame");
                }
                SuperMessage::KeepAlive => {
                    frames::put(&pb::SuperFrame::default(), &mut self.unread).expect("an empty frame fits");
                }
                SuperMessage::Close => break,
                // A repeated request to connect gets a second answer.
                SuperMessage::Accepted
                | SuperMessage::Connected(_)
                | SuperMessage::Directory(_)
                | SuperMessage::ClaimAnswer { .. } => {}
            }
        }
        let count = self.unread.len().min(buffer.remaining());
        buffer.put_slice(self.unread.drain(..count).as_slice());
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.unsent.extend(bytes);
        while let Some(frame) = frames::take::<pb::FollowerFrame>(&mut self.unsent).map_err(io::Error::other)? {
            if let Some(message) = frame.message {
                self.send(FollowerMessage::Stream(convert::read_follower_message(message)));
            } else {
                self.send(FollowerMessage::KeepAlive);
            }
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.shut_down();
        Poll::Ready(Ok(()))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.shut_down();
        self.state.lock().unwrap().inboxes.remove(&self.stream);
    }
}
