//! Prepares a stopped super to join the cluster that another super of its group has restored.
//!
//! Only an operator on this machine starts this. A thief with a super's key can pretend to have restored a backup, and
//! would take over the whole group if the others followed on their own.

use std::io;
use std::path::PathBuf;

use config::{Config, PeerAddress, Role, parse_address};
use futures_util::future::join_all;
use kernel::supers::permits::{Applicant, TrustedRole, return_secret};
use net::dial::host_port;
use net::files::{self, STATE_FILE};
use net::joining::applicant::token_file;
use net::joining::client::{SetupClient, SetupError};
use net::joining::token::JoinToken;
use net::keys::{KeyError, NodeKey};
use net::known_peers::KnownPeers;
use store::StoppedSuper;

use super::old_folders;

/// Why a super cannot rejoin.
#[derive(Debug, thiserror::Error)]
pub enum RejoinError {
    #[error("the config is not for a super")]
    Role,
    #[error("the super is running")]
    Running,
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The address of each super that was asked, with its answer.
    #[error("no super expects this one back, so nothing was changed{}", answers(.0))]
    NotExpected(Vec<(String, SetupError)>),
    #[error("the data folder cannot be replaced: {0}")]
    Folder(#[from] io::Error),
}

fn answers(all: &[(String, SetupError)]) -> String {
    all.iter().map(|(address, error)| format!("; {address}: {error}")).collect()
}

impl RejoinError {
    /// How to fix the problem.
    pub const fn hint(&self) -> &'static str {
        match self {
            Self::Role => "pass the config of a super with --config FILE",
            Self::Running => "stop it first",
            Self::Key(_) => "a super with a new key joins with a token: `pingward token create super`",
            Self::NotExpected(_) => {
                "start the restored super. If it was restored without --keep-supers, or more than a week ago, run \
                 `pingward token create super` there; here, move the data folder away, and run `pingward join TOKEN`"
            }
            Self::Folder(_) => "if it is a mount point, name another node.data_dir in the config, and run this again",
        }
    }
}

/// A super that joins the restored cluster at its next start.
#[derive(Debug)]
pub struct Rejoined {
    pub cluster: kernel::ClusterId,
    /// The new path of its data folder; `None` if it had none.
    pub replaced: Option<PathBuf>,
}

/// Finds a super that expects this one back. Then moves the data folder away, and leaves a join token in a new one.
pub async fn rejoin(config: &Config) -> Result<Rejoined, RejoinError> {
    if config.role != Role::Super {
        return Err(RejoinError::Role);
    }
    let state_file = config.data_dir.join(STATE_FILE);
    if store::is_in_use(&state_file) {
        return Err(RejoinError::Running);
    }
    let (key, known) = (NodeKey::load(&config.key_file)?, KnownPeers::read_only(&config.data_dir));
    // Without a readable state, the config still names the others.
    let seats = StoppedSuper::read(&state_file).map(|stopped| stopped.state.meta.seats).unwrap_or_default();
    let holders = seats.iter().map(|row| &row.holder);
    let mut supers: Vec<PeerAddress> =
        holders.filter_map(|it| Some(PeerAddress { key: Some(it.node), ..parse_address(&it.address).ok()? })).collect();
    let is_new = |named: &&PeerAddress| supers.iter().all(|seat| host_port(seat) != host_port(named));
    supers.extend(config.supers.iter().filter(is_new).cloned().collect::<Vec<_>>());
    supers.retain(|to| to.key != Some(key.id()));

    let mut refusals = Vec::new();
    for (to, answer) in supers.iter().zip(join_all(supers.iter().map(|to| ask(config, &key, &known, to))).await) {
        match answer {
            Ok(token) => {
                let replaced = state_file.exists().then(|| old_folders::move_away(&config.data_dir)).transpose()?;
                files::create_private_dir(&config.data_dir)?;
                files::replace_file(&token_file(&config.data_dir), token.to_string().as_bytes())?;
                return Ok(Rejoined { cluster: token.cluster, replaced });
            }
            Err(error) => refusals.push((host_port(to), error)),
        }
    }
    Err(RejoinError::NotExpected(refusals))
}

/// The token with which this key can join the cluster of a super.
async fn ask(config: &Config, key: &NodeKey, known: &KnownPeers, to: &PeerAddress) -> Result<JoinToken, SetupError> {
    let mut client = SetupClient::connect(key, known, to, 0).await?;
    let description = client.describe(None).await?;
    let cluster = description.cluster.ok_or_else(|| SetupError::Refused("it has no cluster".into()))?;
    let secret = return_secret(&cluster, key.id());
    let address = config.advertise.as_ref().map_or_else(|| config.grpc.to_string(), host_port);
    let applicant = Applicant { node: key.id(), role: TrustedRole::Super, name: config.name.clone(), address };
    client.check(&config.cluster_id, &applicant, &secret).await?;
    Ok(JoinToken { role: Role::Super, cluster, supers: description.supers, secret, expires_ms: None })
}
