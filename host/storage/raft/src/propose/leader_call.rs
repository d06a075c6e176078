//! Ends a call to a silent leader once the group has elected another. The connection's keep-alive takes seconds to
//! notice the silence, and a shorter one would break connections over lossy links.

use std::time::Duration;

use store::Replica;
use tokio::time::sleep;
use wire::pb::Route;

use crate::group::Inner;
use crate::network::CallError;

impl Inner {
    /// Makes a call to the presumed leader. After the election of another, the answer may take `grace` longer.
    pub(super) async fn call_leader<T>(
        &self,
        route: Route,
        leader: &Replica,
        grace: Duration,
        call: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let term = self.leadership.borrow().term;
        let replaced_for = |time: Duration| async move {
            let mut leadership = self.leadership.subscribe();
            drop(leadership.wait_for(|now| now.term > term && now.leader.is_some_and(|key| key != leader.key)).await);
            sleep(time).await;
            self.calls.disconnect(route, leader);
            (leader.address.clone(), "another super has become the leader".to_owned())
        };

        // Nothing is sent before the connection is open, so the caller can still retry.
        tokio::select! {
            biased;
            connected = Box::pin(self.calls.connect(route, leader)) => connected?,
            (address, why) = replaced_for(Duration::ZERO) => return Err(CallError::Refused { address, why }),
        }

        tokio::select! {
            biased;
            answer = call => answer,
            (address, why) = replaced_for(grace) => Err(CallError::Lost { address, why }),
        }
    }
}
