//! The part of a new super or validator: it asks the supers until they have admitted it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use config::{Config, PeerAddress};
use futures_util::future::{BoxFuture, join_all};
use kernel::NodeId;
use kernel::model::access::{Applicant, TrustedRole};
use local::retry::RetryDelay;
use tokio::time::sleep;
use wire::pb;
use wire::stagger::first_success;

use super::client::{SetupClient, SetupError, admit_request};
use super::token::{read_token, remove_token};
use crate::dial::host_port;
use crate::keys::NodeKey;
use crate::known_peers::KnownPeers;

const FIRST_DELAY: Duration = Duration::from_millis(200);
const MAX_DELAY: Duration = Duration::from_secs(5);

/// The file in which a node keeps its join token until it has joined.
pub fn token_file(data_dir: &Path) -> PathBuf {
    data_dir.join("join.token")
}

/// What a super that asks to join knows of its own place in the group.
pub trait Candidacy: Send + Sync {
    /// Whether the super is a voter, or excluded. It then stops asking.
    fn is_decided(&self) -> bool;

    /// The number of its replica; `None` before the leader has invited it.
    fn replica(&self) -> Option<u64>;

    /// Lets another super connect to this one.
    fn expect_super(&self, key: NodeId, address: &PeerAddress);
}

/// A node's request to join.
pub struct Application {
    key: NodeKey,
    request: pb::AdmitRequest,
    token_file: PathBuf,
}

impl Application {
    /// `None` if the node has neither a token nor `cluster.auto_join`. An operator then adds it.
    pub fn of(config: &Config, key: &NodeKey, role: TrustedRole, address: String) -> Option<Self> {
        let token_file = token_file(&config.data_dir);
        let token = read_token(&token_file);
        let secret = token.map(|token| token.secret).or_else(|| config.auto_join.then(Vec::new))?;
        let applicant = Applicant { node: key.id(), role, name: config.name.clone(), address };
        Some(Self { key: key.clone(), request: admit_request(&config.cluster_id, &applicant, &secret), token_file })
    }

    /// Asks the supers in turn until the node has joined. After a refusal, it waits for another token in its file. A
    /// validator has no `candidacy`.
    pub fn run(
        mut self,
        known: KnownPeers,
        supers: Vec<PeerAddress>,
        candidacy: Option<Box<dyn Candidacy>>,
    ) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let candidacy = candidacy.as_deref();
            let mut delay = RetryDelay::new(FIRST_DELAY, MAX_DELAY);
            let mut log = ErrorLog::default();
            let key = &self.key;
            let known = &known;

            for first in (0..supers.len()).cycle() {
                if candidacy.is_some_and(Candidacy::is_decided) {
                    break;
                }

                let request =
                    pb::AdmitRequest { replica: candidacy.and_then(Candidacy::replica), ..self.request.clone() };
                let mut attempts = Vec::new();
                for to in supers.iter().cycle().skip(first).take(supers.len()) {
                    attempts.push(async move {
                        let connected = SetupClient::connect(key, known, to, 0).await;
                        connected.map(|client| (to, client)).map_err(|error| (to, error))
                    });
                }

                let (to, mut client) = match first_success(attempts).await {
                    Ok(connected) => connected,
                    Err(errors) => {
                        errors.iter().for_each(|(to, error)| log.report(to, error, "not admitted yet; retrying"));
                        sleep(delay.after_failure()).await;
                        continue;
                    }
                };

                let ask = async {
                    // The invitation comes from the leader, which may have joined after this node's config was written.
                    if to.key.is_some()
                        && let Some(candidacy) = candidacy
                    {
                        for address in client.describe(None).await?.supers {
                            address.key.inspect(|key| candidacy.expect_super(*key, &address));
                        }
                    }
                    client.admit(request).await
                };

                match ask.await {
                    Ok(()) => {
                        tracing::info!(address = self.request.address, "this node has joined the cluster");
                        break;
                    }
                    Err(SetupError::Refused(why)) if !self.request.secret.is_empty() => {
                        tracing::error!(why, "cannot join; run `pingward join TOKEN --no-run` with a new token");
                        self.request.secret = next_secret(&self.token_file, &self.request.secret).await;
                    }
                    // Without a token, the config of a super may still change.
                    Err(error) => log.report(to, &error, "not admitted yet; retrying"),
                }
                sleep(delay.after_failure()).await;
            }

            remove_token(&self.token_file);
        })
    }
}

/// Waits until the file has a token with another secret than the refused one.
async fn next_secret(file: &Path, refused: &[u8]) -> Vec<u8> {
    loop {
        match read_token(file) {
            Some(token) if token.secret != refused => return token.secret,
            Some(_) | None => sleep(MAX_DELAY).await,
        }
    }
}

/// Waits until it is certain whether the other supers have a cluster. A super that does not answer may have one, and a
/// second cluster would split the network.
pub fn others_are_empty<'a>(key: &'a NodeKey, others: &'a [PeerAddress]) -> BoxFuture<'a, bool> {
    Box::pin(async move {
        let mut delay = RetryDelay::new(FIRST_DELAY, MAX_DELAY);
        let mut log = ErrorLog::default();
        let known = KnownPeers::in_memory();

        loop {
            let asked =
                others.iter().map(|to| async { SetupClient::connect(key, &known, to, 0).await?.describe(None).await });
            let answers = join_all(asked).await;
            if answers.iter().flatten().any(|answer| answer.cluster.is_some()) {
                return false;
            }
            if answers.iter().all(Result::is_ok) {
                return true;
            }

            for (to, error) in others.iter().zip(answers).filter_map(|(to, answer)| Some((to, answer.err()?))) {
                log.report(to, &error, "waiting for all supers before creating a cluster");
            }
            sleep(delay.after_failure()).await;
        }
    })
}

/// Logs the error of a super only when it differs from the last one.
#[derive(Default)]
struct ErrorLog(BTreeMap<String, SetupError>);

impl ErrorLog {
    fn report(&mut self, to: &PeerAddress, error: &SetupError, message: &str) {
        let asked = host_port(to);
        if self.0.insert(asked.clone(), error.clone()).as_ref() != Some(error) {
            tracing::warn!(asked, why = error.to_string(), "{message}");
        }
    }
}
