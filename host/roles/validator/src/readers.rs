//! Decides to which nodes a validator sends records. See `protocol.md#public-data`.
//!
//! Only the supers know the members. In a closed network, the validator asks one each time before it sends records, so an
//! expulsion applies to the next batch. All checks that wait meanwhile share one call.

use std::sync::Arc;
use std::time::Duration;

use api::directory::Directory;
use config::PeerAddress;
use kernel::{ClusterId, NodeId};
use net::call::CallError;
use net::dial::Dialer;
use net::directory_cache::{DirectoryCache, Supers};
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::{Instant, timeout};
use tonic::Status;
use tonic::transport::Channel;
use wire::pb;
use wire::pb::intake_client::IntakeClient;
use wire::records::READERS;
use wire::stagger::first_success;

/// A check may wait for two calls, and a node waits five seconds for a record.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// An open network needs no call for each batch. This is the time for which it is taken to stay open.
const OPEN_FOR: Duration = Duration::from_secs(1);

type Check = (NodeId, oneshot::Sender<Result<(), Status>>);

/// Checks who may read. Clones share one task.
#[derive(Clone)]
pub struct Readers(mpsc::Sender<Check>);

impl Readers {
    /// Also returns the task, which ends with the last clone.
    pub fn new(
        dialer: Dialer,
        cluster: &ClusterId,
        supers: Supers,
        directory_cache: &DirectoryCache,
    ) -> (Self, impl Future<Output = ()> + use<>) {
        let (checks, waiting) = mpsc::channel(READERS);
        let cluster = cluster.to_string();
        let directory = directory_cache.directory();
        let stale = directory_cache.stale();
        let checker = Checker { dialer, cluster, supers, directory, stale, connection: None, is_closed: None };
        (Self(checks), checker.run(waiting))
    }

    /// Fails with the status that the node gets instead of records.
    pub async fn check(&self, node: NodeId) -> Result<(), Status> {
        let stopping = || Status::unavailable("this validator is stopping");
        let (answer, answered) = oneshot::channel();
        self.0.send((node, answer)).await.map_err(|_| stopping())?;
        answered.await.map_err(|_| stopping())?
    }
}

struct Checker {
    dialer: Dialer,
    cluster: String,
    supers: Supers,
    directory: watch::Receiver<Option<Arc<Directory>>>,
    stale: Arc<Notify>,
    /// To the super that answered last.
    connection: Option<(PeerAddress, Channel)>,
    /// The last answer of a super; `None` before the first.
    is_closed: Option<bool>,
}

impl Checker {
    async fn run(mut self, mut waiting: mpsc::Receiver<Check>) {
        let mut checks = Vec::new();
        let mut open_until = Instant::now();
        while waiting.recv_many(&mut checks, READERS).await > 0 {
            let mut may_read = Vec::new();
            let is_listed_closed = self.directory.borrow().as_ref().is_some_and(|directory| directory.closed);
            let is_open = if Instant::now() < open_until && !is_listed_closed {
                true
            } else {
                let answer = self.ask(checks.iter().map(|(node, _)| node.0.to_vec()).collect()).await;
                let is_open = !self.update_closed(answer.as_ref().map(|answer| answer.closed));
                if is_open {
                    open_until = Instant::now() + OPEN_FOR;
                }
                may_read = answer.unwrap_or_default().may_read;
                is_open
            };

            for (position, (_, answer)) in checks.drain(..).enumerate() {
                let _gone = answer.send(verdict(is_open, may_read.get(position).copied()));
            }
        }
    }

    /// Notes the answer of a super, and returns whether the network is closed.
    fn update_closed(&mut self, answer: Option<bool>) -> bool {
        let listed = self.directory.borrow().as_ref().map(|directory| directory.closed);
        if answer.is_some() && answer != listed && answer != self.is_closed {
            self.stale.notify_one();
        }
        self.is_closed = answer.or(self.is_closed);
        answer.unwrap_or_else(|| may_be_closed(self.is_closed, listed))
    }

    /// Asks the leader, and the other supers if it fails or is slow.
    async fn ask(&mut self, keys: Vec<Vec<u8>>) -> Option<pb::ReadersAnswer> {
        let request = pb::ReadersRequest { cluster: self.cluster.clone(), keys };
        let supers = self.supers.borrow().clone();
        let last = self.connection.take();
        let calls = supers.into_iter().map(|to| {
            let channel = last.as_ref().filter(|(address, _)| *address == to).map(|(_, channel)| channel.clone());
            call(self.dialer.clone(), to, channel, request.clone())
        });
        let calls: Vec<_> = calls.collect();

        let (connection, answer) = timeout(CALL_TIMEOUT, first_success(calls)).await.ok()?.ok()?;
        self.connection = Some(connection);
        Some(answer)
    }
}

async fn call(
    dialer: Dialer,
    to: PeerAddress,
    channel: Option<Channel>,
    request: pb::ReadersRequest,
) -> Result<((PeerAddress, Channel), pb::ReadersAnswer), CallError> {
    // The super may have closed a connection that was idle.
    if let Some(channel) = channel
        && let Ok(answer) = IntakeClient::new(channel.clone()).readers(request.clone()).await
    {
        return Ok(((to, channel), answer.into_inner()));
    }

    let (channel, _) = dialer.connect(&to).await?;
    let answer = IntakeClient::new(channel.clone()).readers(request).await?;
    Ok(((to, channel), answer.into_inner()))
}

/// Decides without a super. Either the last answer or the stored directory may be the newer one.
fn may_be_closed(last_answer: Option<bool>, listed: Option<bool>) -> bool {
    last_answer.max(listed).unwrap_or(true)
}

/// `may_read` is `None` if no super has answered.
fn verdict(is_open: bool, may_read: Option<bool>) -> Result<(), Status> {
    match (is_open, may_read) {
        (true, _) | (false, Some(true)) => Ok(()),
        (false, Some(false)) => {
            Err(Status::permission_denied("the network is closed, and this key is neither a member nor a validator"))
        }
        (false, None) => Err(Status::unavailable("the network is closed, and no super confirms who is a member")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn without_a_super_a_network_is_open_only_if_all_that_is_known_says_so() {
        let open = Some(false);
        let closed = Some(true);
        assert!(may_be_closed(open, closed) && may_be_closed(closed, open) && may_be_closed(None, None));
        assert!(!may_be_closed(open, open) && !may_be_closed(None, open) && !may_be_closed(open, None));
    }
}
