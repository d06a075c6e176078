//! Supers offer gRPC to people who write their own follower. This one uses the client that is generated from
//! `node.proto`, and follows `protocol.md#joining`.

use net::dial::{DIAL_TIMEOUT, LocalEndpoint, dial, free_port};
use net::known_peers::KnownPeers;
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;
use wire::pb::node_client::NodeClient;
use wire::pb::{self, from_follower, to_follower};

use super::*;

const VERSION: pb::Version = pb::Version { major: 0, minor: 1 };
const RECONNECT_DELAY: Duration = Duration::from_millis(50);

struct OwnFollower {
    key: NodeKey,
    cluster: String,
    to: PeerAddress,
    /// The points in the super's last status.
    points: watch::Sender<i64>,
}

impl OwnFollower {
    /// Never returns. It reconnects, because a super closes its streams after a pause of the machine.
    async fn run(self) {
        loop {
            let ended = Box::pin(self.answer_pings()).await;
            eprintln!("the stream ended: {ended:?}");
            tokio::time::sleep(RECONNECT_DELAY).await;
        }
    }

    async fn answer_pings(&self) -> anyhow::Result<()> {
        let known = KnownPeers::in_memory();
        let faults = NetworkFaults::default();
        let from = LocalEndpoint { address: None, port: free_port()? };
        let (channel, _) = dial(&self.key, &known, &faults, &self.to, from, DIAL_TIMEOUT).await?;

        let hello = pb::Hello {
            cluster: self.cluster.clone(),
            role: pb::Role::Follower.into(),
            version: Some(VERSION),
            port: from.port.into(),
            ..pb::Hello::default()
        };
        let (out, outbound) = mpsc::channel(4);
        out.send(pb::FromFollower { what: Some(from_follower::What::Hello(hello)) }).await?;
        let mut client = NodeClient::new(channel);
        let mut inbound = client.attach(ReceiverStream::new(outbound)).await?.into_inner();

        while let Some(message) = inbound.message().await? {
            match message.what {
                Some(to_follower::What::Ping(pb::Ping { round, term, nonce, .. })) => {
                    let pong = pb::Pong { round, term, nonce, version: Some(VERSION), ..pb::Pong::default() };
                    out.send(pb::FromFollower { what: Some(from_follower::What::Pong(pong)) }).await?;
                }
                Some(to_follower::What::Own(status)) => {
                    self.points.send_replace(status.earned);
                }
                Some(to_follower::What::Refusal(refusal)) => anyhow::bail!("refused: {refusal:?}"),
                _ => {}
            }
        }
        Ok(())
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_of_your_own_earns_points_over_grpc_without_a_strike() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    let at = super_1.grpc_address().unwrap();
    let to = PeerAddress { key: Some(super_1.context().node), host: at.ip().to_string(), port: at.port() };

    let key = follower_key(0);
    let node = key.id();
    let (points, mut reported) = watch::channel(0);
    let follower = tokio::spawn(OwnFollower { key, cluster: lab.config().cluster_id, to, points }.run());

    let mut paid = 0;
    for _ in 0..3 {
        let before = paid;
        paid = *timeout(HANG, reported.wait_for(|points| *points > before)).await.unwrap().unwrap();
    }
    assert!(group(&super_1).read(|state| earned(state, node)) >= paid);
    assert_no_strike(async |path: &str| http::get(&super_1, path).await, &node.to_string(), ..).await;

    follower.abort();
    end(vec![super_1]).await;
}
