//! Two supers in one process, connected by pipes. Tests use them for requests without a leader, and for requests to a
//! super that is not the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::Request;
use kernel::{CreateCluster, FeatureLevel, NodeId, Settings, Super, testing};
use raft::{BlockingMode, Caller, Connecting, Connector, Group, GroupOptions, Io, Lane, LogRetention, Roster, Timing};
use rest::App;
use rest::access::AdminAuth;
use serde_json::Value;
use store::{Disk, Replica, SpoolLocation, Store};
use supernode::rounds::main_loop::PingOrder;
use tokio::sync::watch;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Server;

use super::rig::{Answer, TOKEN, ask, key, super_context, super_part};

/// Timeout after which a test fails.
const TEST_TIMEOUT: Duration = Duration::from_secs(120);

pub async fn with_timeout<T>(future: impl Future<Output = T>) -> T {
    tokio::time::timeout(TEST_TIMEOUT, future).await.expect("in time")
}

/// The reachable supers, by address.
#[derive(Clone, Debug, Default)]
struct ReachableSupers(Arc<Mutex<BTreeMap<String, (NodeId, Group)>>>);

#[derive(Debug)]
struct PipeConnector {
    own_key: NodeId,
    supers: ReachableSupers,
}

impl Connector for PipeConnector {
    fn connect(&self, to: &Replica, _: Lane) -> Connecting {
        let (own_key, supers, to) = (self.own_key, self.supers.clone(), to.clone());
        Box::pin(async move {
            let peer = supers.0.lock().unwrap().get(&to.address).cloned();
            let (_, group) = peer.filter(|(key, _)| *key == to.key).ok_or(io::ErrorKind::ConnectionRefused)?;
            let (ours, theirs) = tokio::io::duplex(64 << 10);
            let service = InterceptedService::new(group.server(), move |mut request: tonic::Request<()>| {
                request.extensions_mut().insert(Caller(own_key));
                Ok(request)
            });
            let served =
                Server::builder()
                    .add_service(service)
                    .serve_with_incoming(tokio_stream::once(Ok::<_, io::Error>(theirs)));
            tokio::spawn(async move {
                let _ended = served.await;
            });
            Ok(Box::new(ours) as Box<dyn Io>)
        })
    }
}

#[derive(Debug)]
struct FixedRoster(BTreeSet<NodeId>);

impl Roster for FixedRoster {
    fn admits(&self, key: &NodeId) -> bool {
        self.0.contains(key)
    }
}

/// One of the two supers.
pub struct TestSuper {
    pub key: NodeId,
    pub address: String,
    pub group: Group,
    pub router: Router,
    _order: watch::Sender<PingOrder>,
}

impl TestSuper {
    async fn start(n: u8, supers: &ReachableSupers) -> Self {
        let (key, address) = (key(200 + n).id(), format!("super-{n}:7001"));
        let store = Arc::new(Store::open(&Disk::memory(), 1 << 20).unwrap());
        let name = format!("super-{n}");
        let founder = Super { node: key, name: name.clone(), address: address.clone() };
        let options = GroupOptions {
            key,
            address: address.clone(),
            log: Disk::memory(),
            store: Arc::clone(&store),
            spool_location: SpoolLocation::memory(),
            connector: Arc::new(PipeConnector { own_key: key, supers: supers.clone() }),
            roster: Arc::new(FixedRoster((0..2).map(|n| super::rig::key(200 + n).id()).collect())),
            timing: Timing::default(),
            log_retention: LogRetention::default(),
            blocking: BlockingMode::OnThreads,
            watcher: Arc::new(()),
            create_cluster: CreateCluster { founder, ..testing::creation(key, Settings::default(), 0) },
            may_create_cluster: n == 0,
        };
        let group = with_timeout(Group::open(options)).await.unwrap();
        if n == 0 {
            with_timeout(group.propose(testing::raise_level(FeatureLevel::NEWEST, group.now_ms())))
                .await
                .unwrap()
                .unwrap();
        }
        supers.0.lock().unwrap().insert(address.clone(), (key, group.clone()));
        let (order, order_receiver) = watch::channel(PingOrder::default());
        let context = super_context(&name, Arc::new(super_part(key, group.clone(), store, order_receiver)));
        let router = App::new(Arc::new(context), AdminAuth::with_token(TOKEN)).router();
        Self { key, address, group, router, _order: order }
    }

    /// Sends a request with the admin token.
    pub async fn operate(&self, method: &str, path: &str, body: &Value) -> Answer {
        let request = Request::builder().method(method).uri(path).header("authorization", format!("Bearer {TOKEN}"));
        with_timeout(ask(&self.router, request.body(Body::from(body.to_string())).unwrap())).await
    }

    /// Sends a request with the admin token and `If-Match`.
    pub async fn operate_if(&self, method: &str, path: &str, body: &Value, tag: &str) -> Answer {
        let request = Request::builder().method(method).uri(path).header("authorization", format!("Bearer {TOKEN}"));
        let request = request.header("if-match", tag).body(Body::from(body.to_string())).unwrap();
        with_timeout(ask(&self.router, request)).await
    }

    pub async fn get(&self, path: &str) -> Answer {
        self.operate("GET", path, &Value::Null).await
    }
}

/// Starts a super with a cluster, and an empty one that waits to be added.
pub async fn pair() -> [TestSuper; 2] {
    steady_time::start();
    let supers = ReachableSupers::default();
    [TestSuper::start(0, &supers).await, TestSuper::start(1, &supers).await]
}
