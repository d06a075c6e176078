//! Calls to the setup service of a super.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use config::{PeerAddress, parse_address, parse_public_url};
use futures_util::future::BoxFuture;
use kernel::model::access::{Applicant, TrustedRole};
use kernel::model::checks::Service;
use kernel::model::members::AdmissionError;
use kernel::restore::branches::LogEnd;
use kernel::{ClusterId, Digest, Genesis, LogIndex, NodeId, Term, VersionRange};
use tokio::net::TcpListener;
use tokio::time::{Instant, timeout};
use tokio_rustls::TlsAcceptor;
use tonic::transport::Channel;
use tonic::{Code, Response, Status};
use wire::convert::checks::write_service;
use wire::convert::read_admission;
use wire::pb;

use crate::cluster_time::system_time_ms;
use crate::dial::{LocalEndpoint, dial, host_port};
use crate::keys::NodeKey;
use crate::known_peers::KnownPeers;
use crate::network_faults::NetworkFaults;
use crate::tls;

/// Long enough to resend a lost first packet.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// Covers a call back.
const DESCRIBE_TIMEOUT: Duration = Duration::from_secs(15);
/// Covers the time limit of a check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(45);
/// Covers three changes of the group.
const ADMIT_TIMEOUT: Duration = Duration::from_secs(75);

/// Why a call has failed, in words for users.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SetupError {
    /// The node may not join. Repeating the call does not change that.
    #[error("{0}")]
    Refused(String),
    /// A node answers, but lacks this service.
    #[error("the node there is not a super")]
    Unsupported,
    /// A later call, or a call to another super, may succeed.
    #[error("{0}")]
    Failed(String),
}

/// What a super reports about its cluster and about this machine.
#[derive(Clone, Debug)]
pub struct Description {
    /// `None` if the super is empty.
    pub cluster: Option<ClusterId>,
    /// The incarnations that the cluster was restored from, and when the last restore was.
    pub ancestors: Vec<Genesis>,
    pub restored_ms: u64,
    /// How far the cluster includes each incarnation.
    pub log_ends: Vec<LogEnd>,
    /// The fingerprints of the cluster's payouts; empty unless this node is a super that may rejoin.
    pub payouts: BTreeSet<Digest>,
    /// The replica ids of the group's members, and the index of the committed entry that lists them; 0 if unknown.
    pub replicas: Vec<u64>,
    pub replicas_at: u64,
    /// The cluster's time, ms since 1970.
    pub time_ms: u64,
    /// How far this machine's clock is ahead of the cluster's time, ms.
    pub clock_ahead_ms: i64,
    /// Set if the supers doubt the cluster's time: the offset that may correct it, ms.
    pub suspected_offset_ms: Option<i64>,
    /// The super's release.
    pub release: String,
    /// The protocol versions that may connect.
    pub accept_versions: Option<VersionRange>,
    /// Whether a follower must arrive from the port that it declares.
    pub requires_declared_port: bool,
    /// This machine's address as the super sees it.
    pub seen_as: SocketAddr,
    /// All supers with their keys.
    pub supers: Vec<PeerAddress>,
    /// The address that the super has called back, and whether this node answered there.
    pub call_back: Option<(String, bool)>,
    /// Why this key may not be a follower; `None` if it may, or if the super does not know.
    pub not_admitted: Option<AdmissionError>,
    /// The URL of the super's REST API and console; `None` if it announces none.
    pub public_url: Option<String>,
    /// The time that the answer took; `None` if the super had to call back first.
    pub round_trip: Option<Duration>,
}

/// A connection to one super.
#[derive(Debug)]
pub struct SetupClient {
    client: pb::setup_client::SetupClient<Channel>,
    /// The key that the super has proved.
    pub key: NodeId,
}

impl SetupClient {
    /// Connects to a super from a port; 0 = any.
    ///
    /// # Errors
    /// The super cannot be reached, or has another key than `to` or `known` names.
    pub async fn connect(key: &NodeKey, known: &KnownPeers, to: &PeerAddress, port: u16) -> Result<Self, SetupError> {
        Self::connect_from(key, known, to, LocalEndpoint { address: None, port }).await
    }

    /// Like [`Self::connect`], from a chosen address.
    pub async fn connect_from(
        key: &NodeKey,
        known: &KnownPeers,
        to: &PeerAddress,
        from: LocalEndpoint,
    ) -> Result<Self, SetupError> {
        // Only the node's usual connections store keys. This one may run in another process, or as another user.
        let to = PeerAddress { key: to.key.or_else(|| known.key(&host_port(to))), ..to.clone() };
        let dialed = dial(key, &KnownPeers::in_memory(), &NetworkFaults::default(), &to, from, CONNECT_TIMEOUT).await;
        let (channel, key) = dialed.map_err(|error| {
            // Only the cause shows whether the chosen address is at fault.
            SetupError::Failed(match std::error::Error::source(&error) {
                Some(cause) if from.address.is_some() => format!("{error} ({cause})"),
                _ => error.to_string(),
            })
        })?;

        Ok(Self { client: pb::setup_client::SetupClient::new(channel), key })
    }

    /// Asks the super about its cluster. With a port, the super also tries to connect to this node.
    pub fn describe(&mut self, call_back_port: Option<u16>) -> BoxFuture<'_, Result<Description, SetupError>> {
        self.describe_with(call_back_port, &[])
    }

    /// Like [`Self::describe`], for a follower with the secret of an invitation. The invitation is not used up.
    pub fn describe_with(
        &mut self,
        call_back_port: Option<u16>,
        invitation: &[u8],
    ) -> BoxFuture<'_, Result<Description, SetupError>> {
        let request =
            pb::DescribeRequest { call_back_port: call_back_port.map_or(0, u32::from), invitation: invitation.into() };

        Box::pin(async move {
            let start = Instant::now();
            let answer = await_answer(DESCRIBE_TIMEOUT, self.client.describe(request)).await?;

            let invalid = || SetupError::Failed("the super's answer is invalid".into());
            let cluster = Some(answer.cluster).filter(|cluster| !cluster.is_empty());
            let not_admitted = match &answer.not_admitted {
                Some(refusal) => read_admission(refusal).map_err(|_| invalid())?,
                None => None,
            };

            Ok(Description {
                not_admitted,
                ancestors: answer
                    .ancestors
                    .into_iter()
                    .filter_map(|bytes| bytes.try_into().ok().map(Genesis))
                    .collect(),
                restored_ms: answer.restored_ms,
                replicas: answer.replicas,
                replicas_at: answer.replicas_at,
                log_ends: answer.log_ends.into_iter().map(read_log_end).collect::<Option<_>>().ok_or_else(invalid)?,
                payouts: answer.payouts.into_iter().map(read_fingerprint).collect::<Option<_>>().ok_or_else(invalid)?,
                round_trip: call_back_port.is_none().then(|| start.elapsed()),
                public_url: parse_public_url(&answer.public_url).ok(),
                cluster: cluster.map(|cluster| cluster.parse().map_err(|_| invalid())).transpose()?,
                time_ms: answer.time_ms,
                clock_ahead_ms: system_time_ms().wrapping_sub(answer.time_ms).cast_signed(),
                suspected_offset_ms: answer.suspected_offset_ms,
                release: answer.release,
                accept_versions: answer.accept_versions.parse().ok(),
                requires_declared_port: answer.requires_declared_port,
                seen_as: answer.caller.parse().map_err(|_| invalid())?,
                supers: answer.supers.iter().filter_map(|address| parse_address(address).ok()).collect(),
                call_back: Some((answer.called_back, answer.has_answered)).filter(|(address, _)| !address.is_empty()),
            })
        })
    }

    /// Checks that the applicant may join, without using its permit.
    pub fn check(
        &mut self,
        cluster: &str,
        applicant: &Applicant,
        secret: &[u8],
    ) -> BoxFuture<'_, Result<(), SetupError>> {
        Box::pin(self.admit(pb::AdmitRequest { check_only: true, ..admit_request(cluster, applicant, secret) }))
    }

    /// Whether the super reaches a leader that a majority confirms. The super waits up to 10 s for an election.
    ///
    /// Every release asks its leader before it decides on an applicant. So the refusal of one without a cluster proves a leader.
    pub fn has_leader(&mut self) -> BoxFuture<'_, bool> {
        let request = pb::AdmitRequest { check_only: true, address: "none.invalid:1".into(), ..Default::default() };
        Box::pin(async move {
            let answer = await_answer(DESCRIBE_TIMEOUT, self.client.admit(request)).await;
            matches!(answer, Ok(_) | Err(SetupError::Refused(_)))
        })
    }

    /// Asks the super to check this node's service now.
    pub fn check_service(
        &mut self,
        service: Option<&Service>,
    ) -> BoxFuture<'_, Result<pb::CheckServiceAnswer, SetupError>> {
        let request = pb::CheckServiceRequest { service: service.cloned().map(write_service) };
        Box::pin(await_answer(CHECK_TIMEOUT, self.client.check_service(request)))
    }

    pub(super) async fn admit(&mut self, request: pb::AdmitRequest) -> Result<(), SetupError> {
        await_answer(ADMIT_TIMEOUT, self.client.admit(request)).await.map(drop)
    }
}

fn read_log_end(end: pb::LogEnd) -> Option<LogEnd> {
    Some(LogEnd {
        genesis: Genesis(end.genesis.try_into().ok()?),
        index: LogIndex(end.index),
        term: end.term.map(Term),
    })
}

fn read_fingerprint(bytes: Vec<u8>) -> Option<Digest> {
    bytes.try_into().ok().map(Digest)
}

pub(super) fn admit_request(cluster: &str, applicant: &Applicant, secret: &[u8]) -> pb::AdmitRequest {
    pb::AdmitRequest {
        cluster: cluster.into(),
        is_super: applicant.role == TrustedRole::Super,
        name: applicant.name.clone(),
        address: applicant.address.clone(),
        secret: secret.into(),
        ..pb::AdmitRequest::default()
    }
}

async fn await_answer<T>(
    limit: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, SetupError> {
    match timeout(limit, call).await {
        Ok(Ok(answer)) => Ok(answer.into_inner()),
        Ok(Err(status)) if status.code() == Code::PermissionDenied => Err(SetupError::Refused(status.message().into())),
        Ok(Err(status)) if status.code() == Code::Unimplemented => Err(SetupError::Unsupported),
        Ok(Err(status)) => Err(SetupError::Failed(status.message().into())),
        Err(_) => Err(SetupError::Failed(format!("the super did not answer within {} s", limit.as_secs()))),
    }
}

/// Answers the calls back of supers in place of a node that does not run. It proves the key and serves nothing.
pub fn answer_calls_back(listener: TcpListener, key: NodeKey) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let Ok(acceptor) = tls::server_config(&key).map(TlsAcceptor::from) else { return };
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(timeout(CONNECT_TIMEOUT, acceptor.accept(socket)));
        }
    })
}
