//! Starts a super's gRPC server, and the connections that it opens itself.

use std::sync::Arc;

use config::{PeerAddress, parse_address};
use kernel::model::access::TrustedRole;
use kernel::{NodeId, State, Super};
use local::tasks::{infallible, run_until};
use net::dial::Dialer;
use net::grpc::NodeServices;
use net::joining::applicant::{Application, Candidacy};
use net::known_peers::KnownPeers;
use net::listen::Gate;
use net::{announce, tls};
use raft::Roster as _;
use server::Base;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use wire::records::NodeInfo;

use super::replica::Replica;
use crate::checks::trial::Trials;
use crate::group::{self, Group, SuperConnector};
use crate::grpc::stream::AttachService;
use crate::grpc::{self, Services, SuperServices, rounds};
use crate::mailbox::{FollowerEvent, RoundMessage};
use crate::records::ordering::RecordOrderer;
use crate::{SuperPart, joining, statements};

/// Maximum number of followers' messages that wait for the super's loop. If there are more, the streams wait.
const MAILBOX_CAPACITY: usize = 8_192;
/// Maximum number of messages from other supers that wait for the super's loop.
const SUPER_MESSAGE_CAPACITY: usize = 256;

/// What the gRPC server passes to the super's loop.
pub(super) struct Inbox {
    pub followers: mpsc::Receiver<FollowerEvent>,
    pub supers: mpsc::Receiver<RoundMessage>,
}

/// Starts the gRPC server, and the tasks on which its services rely.
pub(super) fn serve(
    base: &Base,
    part: &SuperPart,
    connector: &SuperConnector,
    listener: TcpListener,
    gate: Arc<Gate>,
) -> anyhow::Result<Inbox> {
    let group = &part.group;
    let draining = base.tasks.draining();
    let (followers_tx, followers) = mpsc::channel(MAILBOX_CAPACITY);
    let (supers_tx, supers) = mpsc::channel(SUPER_MESSAGE_CAPACITY);

    let (orderer, ordering) =
        RecordOrderer::new(group.clone(), part.hub.clone(), part.audit_reports.clone(), draining.clone());
    base.tasks.spawn("ordering records", infallible(ordering));

    let records =
        grpc::records::server(orderer, part.hub.clone(), group.clone(), Arc::clone(&part.key), part.announced.clone());
    let statements = statements::service::server(
        group.clone(),
        Arc::clone(&part.store),
        part.audit_reports.clone(),
        draining.clone(),
    );
    let setup = joining::server(part, connector.clone(), Trials::new(part.checks.clone(), base.config.name.clone()));

    let clock = group.clone();
    let services = Services {
        followers: AttachService::new(followers_tx),
        nodes: NodeServices::default()
            .with(records)
            .with(statements)
            .with(setup)
            .with_time(move || clock.certain_now_ms()),
        supers: Some(super_services(part, connector, supers_tx)),
    };

    let served = grpc::serve(listener, gate, tls::super_config(&base.key)?, services, draining.clone());
    base.tasks.spawn_dependency("gRPC", infallible(served));

    let learning = group::learn_new_supers(group.clone(), connector.clone(), base.key.clone());
    base.tasks.spawn_connection("learning of new supers", run_until(draining, learning));
    Ok(Inbox { followers, supers })
}

/// The services for the other supers.
fn super_services(
    part: &SuperPart,
    connector: &SuperConnector,
    super_messages_tx: mpsc::Sender<RoundMessage>,
) -> SuperServices {
    let group = &part.group;
    let learned = connector.learned();
    let members = group.clone();
    let connector = connector.clone();
    SuperServices {
        raft: group.server(),
        rounds: rounds::server(super_messages_tx, part.hub.bulletins().clone()),
        is_super: Arc::new(move |key| connector.admits(key) || members.has_member(key)),
        stop: group.stopped(),
        learned,
    }
}

/// Learns the keys of the supers that the config names only by their address.
pub(super) fn learn_keys(base: &Base, replica: &Replica) -> anyhow::Result<()> {
    let others = replica.addresses.others.iter();
    let without_key: Vec<PeerAddress> = others.filter(|other| other.key.is_none()).cloned().collect();
    if !without_key.is_empty() {
        let known = if base.has_folder { KnownPeers::open(&base.config.data_dir)? } else { KnownPeers::in_memory() };
        let learning = replica.connector.clone().learn_keys(Arc::new(known), without_key);
        base.tasks.spawn_connection("learning keys", run_until(base.tasks.draining(), learning));
    }
    Ok(())
}

/// Asks the other supers to add this one, if its config allows that. Returns whether it asks.
pub(super) fn ask_to_join(base: &Base, replica: &Replica) -> bool {
    let Replica { group, connector, addresses, .. } = replica;
    let application = Application::of(&base.config, &base.key, TrustedRole::Super, addresses.address.clone());
    let Some(application) = application else { return false };

    let applying = application.run(
        KnownPeers::read_only(&base.config.data_dir),
        addresses.others.clone(),
        Some(Box::new(Candidate { group: group.clone(), connector: connector.clone() })),
    );
    base.tasks.spawn_connection("asking to join", run_until(base.tasks.draining(), applying));
    true
}

/// A super that asks to join its group.
struct Candidate {
    group: Group,
    connector: SuperConnector,
}

impl Candidacy for Candidate {
    fn is_decided(&self) -> bool {
        self.group.is_voter() || self.group.exclusion().is_some()
    }

    fn replica(&self) -> Option<u64> {
        self.group.replica()
    }

    fn expect_super(&self, key: NodeId, address: &PeerAddress) {
        self.connector.add_address(key, address);
    }
}

/// Announces this super to the others, for their lists of nodes.
pub(super) fn announce_to_supers(base: &Base, group: Group, info: NodeInfo) {
    let key = base.key.clone();
    let network_faults = base.options.network_faults.clone();
    let node = key.id();
    let dialer = Dialer { key, known: KnownPeers::in_memory(), network_faults };

    let announced_to = Box::new(move || group.read(|state| other_supers(state, node)));
    let announcing = announce::run(dialer, base.config.cluster_id.clone(), announced_to, info, base.tasks.draining());
    base.tasks.spawn("announcing this node", infallible(announcing));
}

/// The addresses of the other supers.
fn other_supers(state: &State, node: NodeId) -> Vec<PeerAddress> {
    let others = state.group.seats.iter().map(|row| &row.holder).filter(|holder| holder.node != node);
    let address = |holder: &Super| {
        let address = parse_address(&holder.address).ok()?;
        Some(PeerAddress { key: Some(holder.node), ..address })
    };
    others.filter_map(address).collect()
}
