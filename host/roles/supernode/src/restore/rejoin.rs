//! Prepares a stopped super to join the cluster that another super of its group has restored.
//!
//! Only an operator on this machine starts this. A thief with a super's key can pretend to have restored a backup, and
//! would take over the whole group if the others followed on their own.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use config::{Config, PeerAddress, Role};
use futures_util::future::join_all;
use kernel::Digest;
use kernel::model::access::{Applicant, TrustedRole};
use kernel::replay::missed::Missed;
use kernel::restore::branches::LogEnd;
use kernel::rules::access::permits::return_secret;
use local::files::{self, LOG_FILE, STATE_FILE};
use net::dial::host_port;
use net::joining::applicant::token_file;
use net::joining::client::{SetupClient, SetupError};
use net::joining::token::{JoinToken, read_token};
use net::keys::{KeyError, NodeKey};
use net::known_peers::KnownPeers;
use store::{StoppedSuper, StoreError};

use super::{old_folders, other_supers};
use crate::addresses::SuperAddresses;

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
    #[error("this super's files have decisions that the restored cluster lacks: {0}")]
    Decisions(Missed),
    #[error("this super's history does not reach back to the restored state, so its files may have later decisions")]
    ShortHistory,
    #[error("this super's files cannot be compared with the restored cluster: {0}")]
    Unreadable(#[from] StoreError),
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
                "if no super was restored, or this one has rejoined already, just start it. Otherwise start the restored \
                 super, and name it in cluster.supers. If it was restored without --keep-supers, or more than a week \
                 ago, run `pingward token create super` there; here, move the data folder away, and run \
                 `pingward join TOKEN`"
            }
            Self::Decisions(_) | Self::ShortHistory => {
                "nothing was changed. To keep them, stop all supers, copy this data folder to the restored super, and run \
                 `pingward cluster restore --replace --keep-supers --previous DIR` there with that copy. It recovers \
                 payouts and points, and lists the changes to repeat. Then start that super, and rejoin the others. \
                 To give them up, run `pingward cluster rejoin --force`"
            }
            Self::Unreadable(_) => "`pingward doctor` checks the files. To set them aside unread, add --force",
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
    /// The number of rounds that only that folder has; 0 if a refusal was overridden.
    pub missed_rounds: u64,
    /// They include a refusal that the operator has overridden.
    pub warnings: Vec<String>,
}

/// Finds a super that expects this one back. Then moves the data folder away, and leaves a join token in a new one.
///
/// Unless it is forced, it refuses if the folder has decisions that the cluster lacks.
pub async fn rejoin(config: &Config, is_forced: bool) -> Result<Rejoined, RejoinError> {
    if config.role != Role::Super {
        return Err(RejoinError::Role);
    }
    let state_file = config.data_dir.join(STATE_FILE);
    if store::is_in_use(&state_file) {
        return Err(RejoinError::Running);
    }

    let has_state = state_file.try_exists()?;
    let OwnFiles { stopped, supers } =
        if has_state { OwnFiles::from_state(&config.data_dir) } else { OwnFiles::from_token(&config.data_dir) };
    let group = find_restored(config, supers).await?;

    let (missed_rounds, overridden) = match check_files(stopped, &group) {
        Ok(rounds) => (rounds, None),
        Err(refusal) if is_forced => (0, Some(refusal)),
        Err(refusal) => return Err(refusal),
    };

    if overridden.is_some() {
        old_folders::mark_rejected(&config.data_dir)?;
    }
    let replaced = if has_state { Some(old_folders::move_away(&config.data_dir)?) } else { None };
    files::create_private_dir(&config.data_dir)?;
    files::replace_file(&token_file(&config.data_dir), group.token.to_string().as_bytes())?;

    let mut warnings = Vec::from_iter(overridden.as_ref().map(ToString::to_string));
    warnings.extend(old_folders::take_back_own_files(&config.data_dir).err());
    Ok(Rejoined { cluster: group.token.cluster, replaced, missed_rounds, warnings })
}

/// What the data folder of this super contains.
struct OwnFiles {
    /// `None` if the folder has no state. An error is only a refusal, which the operator can override.
    stopped: Result<Option<StoppedSuper>, StoreError>,
    /// The supers that the files name.
    supers: Vec<PeerAddress>,
}

impl OwnFiles {
    fn from_state(data_dir: &Path) -> Self {
        let mut stopped = match StoppedSuper::read(&data_dir.join(STATE_FILE)) {
            Ok(stopped) => stopped,
            Err(error) => return Self { stopped: Err(error), supers: Vec::new() },
        };

        // The state names the supers even if the log cannot be applied.
        let applied = stopped.apply_log(&data_dir.join(LOG_FILE));
        let supers = other_supers::of_state(&stopped.state);
        Self { stopped: applied.map(|()| Some(stopped)), supers }
    }

    /// When the command is repeated, only the token that it has left names the others.
    fn from_token(data_dir: &Path) -> Self {
        let token = read_token(&token_file(data_dir));
        let supers = token.map(|token| token.supers).unwrap_or_default();
        Self { stopped: Ok(None), supers }
    }
}

/// Fails unless the cluster is known to have all decisions of the files. Returns the number of rounds that it lacks.
fn check_files(stopped: Result<Option<StoppedSuper>, StoreError>, cluster: &RestoredGroup) -> Result<u64, RejoinError> {
    let Some(stopped) = stopped? else { return Ok(0) };

    // Payouts need no history, so the refusal names them even if the other decisions are unknown.
    let replayed = stopped.missed_by(&cluster.log_ends)?;
    let mut missed = replayed.clone().unwrap_or_default();
    missed.add_payouts(&stopped.state, &cluster.payouts);
    if missed.has_decisions() {
        return Err(RejoinError::Decisions(missed));
    }
    if replayed.is_none() {
        return Err(RejoinError::ShortHistory);
    }
    Ok(missed.rounds)
}

/// The answer of a super that expects this one back.
struct RestoredGroup {
    token: JoinToken,
    log_ends: Vec<LogEnd>,
    /// The fingerprints of its payouts.
    payouts: BTreeSet<Digest>,
}

/// Asks these supers, and those of the config.
async fn find_restored(config: &Config, mut supers: Vec<PeerAddress>) -> Result<RestoredGroup, RejoinError> {
    let key = NodeKey::load(&config.key_file)?;
    let known = KnownPeers::read_only(&config.data_dir);

    let mut from_config = config.supers.clone();
    from_config.retain(|named| supers.iter().all(|seat| host_port(seat) != host_port(named)));
    supers.extend(from_config);
    supers.retain(|to| to.key != Some(key.id()));

    let answers = join_all(supers.iter().map(|to| ask(config, &key, &known, to))).await;
    let mut refusals = Vec::new();
    for (to, answer) in supers.iter().zip(answers) {
        match answer {
            Ok(group) => return Ok(group),
            Err(error) => refusals.push((host_port(to), error)),
        }
    }
    Err(RejoinError::NotExpected(refusals))
}

async fn ask(
    config: &Config,
    key: &NodeKey,
    known: &KnownPeers,
    to: &PeerAddress,
) -> Result<RestoredGroup, SetupError> {
    let mut client = SetupClient::connect(key, known, to, 0).await?;
    let description = client.describe(None).await?;
    let cluster = description.cluster.ok_or_else(|| SetupError::Refused("it has no cluster".into()))?;
    let secret = return_secret(&cluster, key.id());
    let address = SuperAddresses::of(config, key.id(), config.grpc).await.address;
    let applicant = Applicant { node: key.id(), role: TrustedRole::Super, name: config.name.clone(), address };
    client.check(&config.cluster_id, &applicant, &secret).await?;

    let token = JoinToken { role: Role::Super, cluster, supers: description.supers, secret, expires_ms: None };
    Ok(RestoredGroup { token, log_ends: description.log_ends, payouts: description.payouts })
}
