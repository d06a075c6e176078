//! Two supers in one process, connected by pipes. Tests use them for requests without a leader, and for requests to a
//! super that is not the leader.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::http::Request;
use kernel::NodeId;
use raft::testing::{Node, SuperSetup, TestNetwork};
use raft::{BlockingMode, Group, Timing};
use rest::App;
use rest::access::AdminAuth;
use serde_json::Value;
use supernode::rounds::main_loop::PingOrder;
use tokio::sync::watch;

use super::rig::{Answer, TOKEN, ask, super_context, super_part};

pub use raft::testing::in_time as with_timeout;

/// One of the two supers.
pub struct TestSuper {
    pub key: NodeId,
    pub address: String,
    pub group: Group,
    pub router: Router,
    _order: watch::Sender<PingOrder>,
}

impl TestSuper {
    async fn start(n: u8, network: &Arc<TestNetwork>) -> Self {
        let setup = SuperSetup::new(n);
        let mut store = None;
        let node = Node::start_with(network, &setup, n == 0, |options| {
            options.timing = Timing::default();
            options.blocking = BlockingMode::OnThreads;
            store = Some(Arc::clone(&options.store));
        });
        let group = node.await.group;

        let key = setup.key();
        let (order, order_receiver) = watch::channel(PingOrder::default());
        let part = super_part(key, group.clone(), store.unwrap(), order_receiver);
        let context = super_context(&format!("super-{n}"), Arc::new(part));
        let router = App::new(Arc::new(context), AdminAuth::with_token(TOKEN)).router();
        Self { key, address: setup.address(), group, router, _order: order }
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
    let network = Arc::default();
    [TestSuper::start(0, &network).await, TestSuper::start(1, &network).await]
}
