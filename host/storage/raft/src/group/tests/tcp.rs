//! Groups over TCP sockets, with threads and files.

use std::io;
use std::path::Path;

use kernel::NodeId;
use store::{Disk, Replica, SpoolLocation};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;

use super::*;
use crate::testing::TestConnection;
use crate::{BlockingMode, Caller, Connecting, Connector, Io};

/// Connects over TCP, and sends its own key first. Nothing proves the key, because these tests need no authentication.
#[derive(Debug)]
struct TcpConnector(NodeId);

impl Connector for TcpConnector {
    fn connect(&self, to: &Replica, _: Lane) -> Connecting {
        let me = self.0;
        let address = to.address.clone();
        Box::pin(async move {
            let mut socket = TcpStream::connect(address).await?;
            socket.set_nodelay(true)?;
            socket.write_all(&me.0).await?;
            Ok(Box::new(socket) as Box<dyn Io>)
        })
    }
}

struct RunningSuper {
    group: Group,
    address: String,
    serving: tokio::task::JoinHandle<()>,
    cut: CancellationToken,
}

/// Waits until the state's file is closed. A connection that was cut can keep it open for a moment.
async fn wait_until_closed(state: &Disk) {
    in_time(async {
        while let Err(store::StoreError::InUse { .. }) = store::Store::open(state, 64 << 20) {
            tokio::task::yield_now().await;
        }
    })
    .await;
}

async fn start(folder: &Path, n: u8, may_create_cluster: bool, listener: TcpListener) -> RunningSuper {
    steady_time::start();
    let address = listener.local_addr().unwrap().to_string();
    let log = Disk::file(folder.join("log.redb"));
    let state = Disk::file(folder.join("state.redb"));
    let setup = SuperSetup { host: address.clone(), log, state, ..SuperSetup::new(n) };
    wait_until_closed(&setup.state).await;

    let mut options = group_options(&setup, Arc::new(TcpConnector(setup.key())), may_create_cluster);
    options.blocking = BlockingMode::OnThreads;
    options.spool_location = SpoolLocation::folder(folder);
    let group = rig::open_group(options, Arc::new(crate::time::SystemClock)).await;

    let cut = CancellationToken::new();
    let cutting = cut.clone();
    let (pipe_sender, pipes) = mpsc::channel(64);
    let server = Server::builder().add_service(group.server());
    let server =
        server.serve_with_incoming(tokio_stream::StreamExt::map(ReceiverStream::new(pipes), Ok::<_, io::Error>));

    let serving = tokio::spawn(async move {
        let accepting = async {
            while let Ok((mut socket, _)) = listener.accept().await {
                let mut caller = [0; 32];
                if socket.read_exact(&mut caller).await.is_ok() {
                    let (mut ours, theirs) = tokio::io::duplex(64 << 10);
                    let cut = cutting.clone();
                    tokio::spawn(async move {
                        tokio::select! {
                            () = cut.cancelled() => {}
                            _ = tokio::io::copy_bidirectional(&mut socket, &mut ours) => {}
                        }
                    });
                    let _full =
                        pipe_sender.send(TestConnection { caller: Caller(NodeId(caller)), io: Box::new(theirs) }).await;
                }
            }
        };
        tokio::select! {
            () = accepting => {}
            _ended = server => {}
        }
    });

    RunningSuper { group, address, serving, cut }
}

impl RunningSuper {
    async fn kill(self) {
        self.cut.cancel();
        self.serving.abort();
        let _aborted = self.serving.await;
        in_time(self.group.kill()).await;
    }
}

async fn wait_for_members(group: &Group, members: usize) {
    let mut applied = group.applied();
    in_time(async {
        while group.read(|state| state.members.len()) < members {
            applied.changed().await.unwrap();
        }
    })
    .await;
}

async fn listen() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").await.unwrap()
}

#[tokio::test]
async fn three_supers_over_sockets_lose_nothing_when_the_leader_is_killed() {
    let folders: Vec<TempDir> = (0..3).map(|_| tempfile::tempdir().unwrap()).collect();
    let mut supers = Vec::new();
    for (n, folder) in (0..).zip(&folders) {
        supers.push(start(folder.path(), n, n == 0, listen().await).await);
    }

    for n in 1..3 {
        let other = &supers[usize::from(n)];
        in_time(supers[0].group.add(key(n), other.address.clone())).await.unwrap();
        in_time(other.group.wait_until_joined()).await.unwrap();
        in_time(async {
            while let Err(error) = supers[0].group.promote(key(n)).await {
                assert!(matches!(&error, ChangeError::Refused { code, .. } if *code != RefusalCode::Full), "{error}");
                tokio::task::yield_now().await;
            }
        })
        .await;
    }

    let answers = in_time(supers[1].group.propose_many((0..200).map(join).collect())).await;
    assert!(answers.iter().all(|answer| matches!(answer, Ok(Ok(_)))), "{answers:?}");

    supers.remove(0).kill().await;
    let mut answered = 0;
    for n in 200..260 {
        match in_time(supers[usize::from(n % 2)].group.propose(join(n))).await {
            Ok(answer) => {
                answer.unwrap();
                answered += 1;
            }
            Err(GroupError::Unknown | GroupError::NoLeader) => {
                in_time(supers[0].group.propose(join(n))).await.unwrap().unwrap();
            }
            Err(error) => panic!("{error}"),
        }
    }
    assert!(answered > 0);

    for node in &supers {
        in_time(node.group.linearizable()).await.unwrap();
        assert_eq!(node.group.read(|state| state.members.len()), 260);
    }

    // The killed super has every acknowledged command on its own disk, also those after its last checkpoint.
    let log =
        store::LogFile::open(&Disk::file(folders[0].path().join("log.redb"))).unwrap().0.read(0, u64::MAX, usize::MAX);
    let mut state = kernel::State::default();
    for entry in log.unwrap() {
        if let store::Payload::Command(command) = &entry.payload {
            let _outcome = state.apply(kernel::LogIndex(entry.place.index), command);
        }
    }
    assert!(state.members.len() >= 200);

    // It restarts at a new address, which it reports to the others.
    let restarted = start(folders[0].path(), 0, false, listen().await).await;
    assert_eq!(restarted.group.replica(), Some(0));
    wait_for_members(&restarted.group, 260).await;

    for node in supers {
        node.kill().await;
    }
    restarted.kill().await;

    // All files are closed.
    for folder in &folders {
        assert!(store::LogFile::open(&Disk::file(folder.path().join("log.redb"))).is_ok());
    }
}

#[tokio::test]
async fn a_group_of_one_on_files_answers_many_commands_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let node = start(folder.path(), 0, true, listen().await).await;
    let answers = in_time(node.group.propose_many((0..400).map(join).collect())).await;
    assert!(answers.iter().all(|answer| matches!(answer, Ok(Ok(_)))));
    wait_for_members(&node.group, 400).await;
    node.kill().await;
}
