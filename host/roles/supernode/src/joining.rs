//! The setup service of a super: it describes the cluster, checks invitations, calls nodes back, checks their
//! services on request, reports their outages, and admits supers and validators.

use std::net::SocketAddr;
use std::sync::Arc;

use api::problem::Problem;
use config::{Config, PeerAddress, parse_address};
use kernel::model::access::{Applicant, TrustedRole};
use kernel::model::members::AdmissionError;
use kernel::restore::branches::LogEnd;
use kernel::{AuthMethod, Command, Digest, NodeId, Operate, Operation, Rejection, State};
use net::dial::host_port;
use net::grpc::Peer;
use net::joining::client::CONNECT_TIMEOUT;
use parking_lot::Mutex;
use raft::{Connector as _, Lane};
use store::{Replica, Store, StoreError};
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tonic::{Request, Response, Status};
use wire::convert::incident::write_incident;
use wire::convert::state::{write_outage, write_state};
use wire::convert::write_admission;
use wire::pb;

use crate::checks::trial::Trials;
use crate::group::{Group, SuperConnector};
use crate::records::hub::Hub;
use crate::{SuperPart, incident, outages};

/// Any key can ask for a call back, so their number at a time is limited.
const CALLS_BACK: usize = 32;
/// Any member can ask for its last incident, so the number of such reads of history at a time is limited.
const INCIDENT_READS: usize = 4;
const REQUEST_BYTES: usize = 2 << 10;

/// The gRPC service.
pub type SetupServer = pb::setup_server::SetupServer<SetupService>;

/// The addresses whose nodes need no token. Clones share them, so that a reload of the config can add more.
///
/// They are unknown until the super has started: a founder sets the first policies only while it is alone.
#[derive(Clone, Debug, Default)]
pub struct ListedNodes(Arc<Mutex<Option<Vec<ListedNode>>>>);

type ListedNode = (TrustedRole, PeerAddress);

impl ListedNodes {
    /// Takes the addresses from a config; none without `cluster.auto_join`.
    pub fn set(&self, config: &Config) {
        let supers = config.supers.iter().map(|address| (TrustedRole::Super, address.clone()));
        let validators = config.validators.iter().map(|address| (TrustedRole::Validator, address.clone()));
        let listed = supers.chain(validators).filter(|_| config.auto_join).collect();
        *self.0.lock() = Some(listed);
    }

    fn contains(&self, applicant: &Applicant) -> Option<bool> {
        Some(self.0.lock().as_ref()?.iter().any(|(role, listed)| {
            let has_key = listed.key.is_none_or(|key| key == applicant.node);
            *role == applicant.role && has_key && host_port(listed) == applicant.address
        }))
    }
}

/// Implements the gRPC service.
pub struct SetupService {
    group: Group,
    hub: Hub,
    connector: SuperConnector,
    listed: ListedNodes,
    calls_back: Semaphore,
    trials: Trials,
    store: Arc<Store>,
    incident_reads: Arc<Semaphore>,
    public_url: Option<String>,
    advertises_loopback: bool,
}

/// Creates the service.
pub fn server(part: &SuperPart, connector: SuperConnector, trials: Trials) -> SetupServer {
    SetupServer::new(SetupService {
        group: part.group.clone(),
        hub: part.hub.clone(),
        connector,
        listed: part.listed.clone(),
        calls_back: Semaphore::new(CALLS_BACK),
        trials,
        store: Arc::clone(&part.store),
        incident_reads: Arc::new(Semaphore::new(INCIDENT_READS)),
        public_url: part.public_url.clone(),
        advertises_loopback: part.advertises_loopback,
    })
    .max_decoding_message_size(REQUEST_BYTES)
}

wire::service! {
    impl pb::setup_server::Setup => SetupService {
        fn describe(pb::DescribeRequest) -> pb::DescribeAnswer;
        fn admit(pb::AdmitRequest) -> pb::AdmitAnswer;
        fn check_service(pb::CheckServiceRequest) -> pb::CheckServiceAnswer;
        fn last_incident(pb::LastIncidentRequest) -> pb::LastIncidentAnswer;
    }
}

impl SetupService {
    async fn describe(&self, request: Request<pb::DescribeRequest>) -> Result<Response<pb::DescribeAnswer>, Status> {
        let (node, from) = caller(&request)?;
        let mut answer = pb::DescribeAnswer::default();
        if let Ok(port @ 1..) = u16::try_from(request.get_ref().call_back_port) {
            let _permit = self.calls_back.try_acquire().map_err(|_| unavailable("the super is busy; retry"))?;
            // The caller cannot choose the host, so it cannot make this super connect to a third machine.
            let stored =
                self.group.read(|state| state.trusted_nodes().find(|row| row.0 == node).map(|row| row.2.into()));
            answer.called_back = stored.unwrap_or_else(|| SocketAddr::new(from.ip(), port).to_string());
            answer.has_answered = self.answers_at(node, &answer.called_back).await;
        }
        let refusal = self.check_admission(node, from.ip().into(), &request.get_ref().invitation).await;
        answer.not_admitted = refusal.map(write_admission);

        if let Some(committed) = self.group.committed_replicas() {
            (answer.replicas_at, answer.replicas) = committed;
        }

        let time_ms = self.group.now_ms();
        Ok(Response::new(self.group.read(|state| pb::DescribeAnswer {
            cluster: if state.is_created() { state.group.cluster.to_string() } else { String::new() },
            time_ms,
            suspected_offset_ms: state.suspected_offset_ms(),
            release: wire::version::SOFTWARE.into(),
            accept_versions: state.settings.active.accept_versions.to_string(),
            requires_declared_port: state.settings.active.require_declared_port != 0,
            caller: from.to_string(),
            ancestors: state.ancestors().iter().map(|genesis| genesis.0.to_vec()).collect(),
            restored_ms: state.lineage().restored_ms,
            log_ends: state.log_ends().map(write_log_end).collect(),
            payouts: write_payouts(state, node, time_ms),
            public_url: self.public_url.clone().unwrap_or_default(),
            supers: state.group.seats.iter().map(|row| format!("{}@{}", row.holder.node, row.holder.address)).collect(),
            ..answer
        })))
    }

    /// Why a follower's hello would be refused; `None` if it would not, or if this super cannot tell. Uses up nothing.
    async fn check_admission(&self, node: NodeId, ip: kernel::Ip, secret: &[u8]) -> Option<AdmissionError> {
        let invitation = (!secret.is_empty()).then(|| Digest::of(secret));
        let check = || {
            let now_ms = self.group.now_ms();
            self.group
                .read(|state| state.check_admission(&node, &ip, self.advertises_loopback, invitation, now_ms).err())
        };

        let error = check()?;
        if error != AdmissionError::UnknownInvitation {
            return Some(error);
        }

        // Another super may have issued the invitation a moment ago.
        timeout(CONNECT_TIMEOUT, self.group.linearizable()).await.ok()?.ok()?;
        check()
    }

    async fn check_service(
        &self,
        request: Request<pb::CheckServiceRequest>,
    ) -> Result<Response<pb::CheckServiceAnswer>, Status> {
        let (node, from) = caller(&request)?;
        self.trials.answer(node, from.ip(), request.into_inner()).await.map(Response::new)
    }

    async fn last_incident(
        &self,
        request: Request<pb::LastIncidentRequest>,
    ) -> Result<Response<pb::LastIncidentAnswer>, Status> {
        let (node, _) = caller(&request)?;
        let (member, report, settled) = self.group.read(|state| {
            (state.members.get(&node).cloned(), views::state_report(&node, None, state), state.rounds.settled)
        });
        let member = member.ok_or_else(|| Status::permission_denied("only members have incidents"))?;
        let outages = self.group.read(|state| outages::OutageReader::of_member(&node, &member, state));

        let permit = Arc::clone(&self.incident_reads).try_acquire_owned();
        let permit = permit.map_err(|_| unavailable("the super is busy; retry"))?;
        let store = Arc::clone(&self.store);

        // The permit moves along, because the read goes on if the caller hangs up.
        let read = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            Ok::<_, StoreError>(pb::LastIncidentAnswer {
                settled: settled.0,
                incident: incident::read_last(&store, node, member.hot.standing)?.map(write_incident),
                outages: outages.latest(&store)?.iter().map(write_outage).collect(),
                state: report.as_ref().map(write_state),
            })
        });
        Ok(Response::new(read.await.map_err(unavailable)?.map_err(unavailable)?))
    }

    async fn admit(&self, request: Request<pb::AdmitRequest>) -> Result<Response<pb::AdmitAnswer>, Status> {
        let (node, _) = caller(&request)?;
        let pb::AdmitRequest { cluster, is_super, name, address, secret, check_only, replica } = request.into_inner();
        let address = host_port(&parse_address(&address).map_err(|why| Status::invalid_argument(why.to_string()))?);
        let role = if is_super { TrustedRole::Super } else { TrustedRole::Validator };
        let applicant = Applicant { node, role, name, address };

        // `SetupClient::has_leader` relies on this check coming before any refusal.
        self.group.linearizable().await.map_err(|_| unavailable("the super has no leader, or no cluster yet"))?;
        let own_cluster = self.group.read(|state| state.group.cluster.id.clone());
        if cluster != own_cluster {
            return Err(Status::permission_denied(format!("the super belongs to `{own_cluster}`; correct cluster.id")));
        }

        if !self.has_joined(&applicant, replica, &secret)? {
            let consent = self.find_consent(&applicant, &secret)?;
            if !check_only {
                self.add(&applicant, replica, consent).await?;
            }
        }
        Ok(Response::new(pb::AdmitAnswer {}))
    }

    /// Whether an earlier call has succeeded. Its answer may have been lost, and its permit is spent.
    fn has_joined(&self, applicant: &Applicant, replica: Option<u64>, secret: &[u8]) -> Result<bool, Status> {
        Ok(match applicant.role {
            TrustedRole::Super => {
                let members = self.group.members().map_err(unavailable)?;
                members
                    .iter()
                    .any(|member| member.key == applicant.node && member.voter && Some(member.replica) == replica)
            }
            // A validator that has moved is added again if it is listed or has a new token. That changes its address.
            TrustedRole::Validator => self.group.read(|state| {
                state.records.validators.get(&applicant.node).is_some_and(|row| match secret {
                    [] => row.address == applicant.address,
                    _ => state.check_permit(Digest::of(secret), applicant, state.clock.stamp_ms).is_err(),
                })
            }),
            // A follower joins with its hello.
            TrustedRole::Follower => false,
        })
    }

    /// Checks that the operator wants this node. Returns the entry for the log, if one is needed.
    fn find_consent(&self, applicant: &Applicant, secret: &[u8]) -> Result<Option<Operate>, Status> {
        let now_ms = self.group.now_ms();
        if !secret.is_empty() {
            let digest = Digest::of(secret);
            let permit = self.group.read(|state| state.check_permit(digest, applicant, now_ms)).map_err(refused)?;
            if permit.used_by.is_some() {
                return Ok(None);
            }

            let operation = Operation::UsePermit { digest, applicant: applicant.clone() };
            return Ok(Some(Operate { by: permit.by, reason: "join token".into(), now_ms, operation, author: None }));
        }

        if !self.listed.contains(applicant).ok_or_else(|| unavailable("the super is starting"))? {
            let address = &applicant.address;
            let role = applicant.role.name();
            return Err(Status::permission_denied(format!(
                "the super's config needs cluster.auto_join = true, and \"{address}\" in cluster.{role}s"
            )));
        }
        self.group.read(|state| state.check_listed(applicant)).map_err(refused)?;

        if applicant.role != TrustedRole::Validator {
            return Ok(None);
        }
        Ok(Some(Operate {
            by: AuthMethod::File,
            reason: "listed in cluster.validators".into(),
            now_ms,
            operation: Operation::AddValidator(applicant.to_validator()),
            author: None,
        }))
    }

    async fn add(&self, applicant: &Applicant, replica: Option<u64>, consent: Option<Operate>) -> Result<(), Status> {
        let Applicant { node, address, role, .. } = applicant;
        // This proves that a listed address belongs to the caller. It also keeps a node that nobody can reach from
        // raising the quorum.
        if !self.answers_at(*node, address).await {
            return Err(unavailable(format!(
                "the super cannot reach this node at {address}; open that port in the firewall, or correct listen.advertise"
            )));
        }

        if let Some(operate) = consent {
            self.hub.wait_before(&operate.operation).await.map_err(unavailable)?;
            self.group.propose(Command::Operate(operate)).await.map_err(unavailable)?.map_err(refused)?;
        }
        if *role == TrustedRole::Super {
            self.add_voter(applicant, replica).await?;
        }

        tracing::info!(%node, address, role = role.name(), "admitted a node");
        Ok(())
    }

    /// Continues where an earlier call has stopped.
    async fn add_voter(&self, applicant: &Applicant, replica: Option<u64>) -> Result<(), Status> {
        let key = applicant.node;
        let known = self.group.members().map_err(unavailable)?.into_iter().rfind(|member| member.key == key);
        match (replica, known) {
            (Some(own), Some(member)) if member.replica == own => {}
            (Some(_), _) => {
                return Err(Status::permission_denied("this super was removed; give it an empty data folder"));
            }
            (None, Some(member)) if member.reachable != Some(false) => {
                return Err(unavailable("a super with this key is in the group, and has answered recently"));
            }
            (None, lost) => {
                // The super has lost its disk, and with it its votes. It returns as a new replica.
                if lost.is_some() {
                    self.group.remove(key).await.map_err(unavailable)?;
                }
                self.group.add(key, applicant.address.clone()).await.map_err(unavailable)?;
            }
        }

        self.group.promote(key).await.map(drop).map_err(unavailable)
    }

    async fn answers_at(&self, key: NodeId, address: &str) -> bool {
        let to = Replica { key, address: address.into(), name: String::new() };
        matches!(timeout(CONNECT_TIMEOUT, self.connector.connect(&to, Lane::Calls)).await, Ok(Ok(_)))
    }
}

fn write_log_end(end: LogEnd) -> pb::LogEnd {
    pb::LogEnd { genesis: end.genesis.0.to_vec(), index: end.index.0, term: end.term.map(|term| term.0) }
}

/// Any key can ask for a description, but only a super with a permit needs this long list, to compare its files.
fn write_payouts(state: &State, caller: NodeId, now_ms: u64) -> Vec<Vec<u8>> {
    if !state.permits(now_ms).any(|permit| permit.role == TrustedRole::Super && permit.used_by == Some(caller)) {
        return Vec::new();
    }
    state.payout_fingerprints().iter().map(|fingerprint| fingerprint.0.to_vec()).collect()
}

fn caller<T>(request: &Request<T>) -> Result<(NodeId, SocketAddr), Status> {
    let peer = request.extensions().get::<Peer>().ok_or_else(|| Status::internal("the caller's key is unknown"))?;
    Ok((peer.node(), SocketAddr::new(peer.address().ip().to_canonical(), peer.address().port())))
}

fn refused(rejection: Rejection) -> Status {
    Status::permission_denied(Problem::from(rejection).detail)
}

#[allow(clippy::needless_pass_by_value, reason = "`map_err` passes the error by value")]
fn unavailable(error: impl ToString) -> Status {
    Status::unavailable(error.to_string())
}
