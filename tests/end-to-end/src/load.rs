//! Clients that claim into wallets and read balances from random supers, and record all calls and answers with their
//! times.
//!
//! If the result of a claim is unknown, the client retries it with the same content on any super. All attempts count as
//! one operation, from the first call to the last answer. Some claims are abandoned instead and stay unanswered.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use api::operation::Read;
use commands::client::ApiClient;
use http::Method;
use kernel::base::envelope::CLAIM_TYPE;
use kernel::base::random::Random;
use net::cluster_time::system_time_ms;
use net::keys::NodeKey;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::RwLock;
use tokio::task::JoinSet;

use crate::linearizability::{Operation, check};
use crate::supers::get;
use crate::wallet::{Answer, Call, Wallet};

/// Number of clients.
const CLIENTS: usize = 8;
/// Number of wallets. The history of each one is checked separately.
const WALLETS: usize = 8;
/// Maximum number of nodes that claim into a wallet.
const CLAIMERS: usize = 8;
/// Delay between two operations of a client.
const OPERATION_DELAY: Duration = Duration::from_millis(15);
/// Delay between two attempts of a claim.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// Timeout for an answer. The super may be paused.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// A claim that gets no answer for this long is a violation.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
/// While the result of a claim is unknown, the client abandons it before a retry with a probability of one in this
/// number.
const ABANDON_ONE_IN: u64 = 8;
/// Minimum time between two abandoned claims of a client. Otherwise there would be hundreds during an outage, and a
/// history with many open operations is too expensive to check.
const ABANDON_INTERVAL: Duration = Duration::from_secs(5);
/// Validity of a claim, long enough for all attempts.
const CLAIM_VALIDITY: Duration = Duration::from_secs(600);

type WalletOperation = Operation<Call, Answer>;

/// A wallet, its claimers and its history. The first claimer owns it.
struct Object {
    keys: Vec<NodeKey>,
    history: Mutex<Vec<WalletOperation>>,
}

struct Shared {
    began: Instant,
    cluster: String,
    objects: Vec<Object>,
    supers: Mutex<Vec<ApiClient>>,
    /// Clients hold a read lock during an operation. A write lock stops all operations.
    gate: RwLock<()>,
    stop: AtomicBool,
    /// For each paid claim: the times of its first attempt and of its answer, µs.
    paid: Mutex<Vec<(u64, u64)>>,
    violations: Mutex<Vec<String>>,
    retries: AtomicU64,
    lost_reads: AtomicU64,
}

/// The running clients.
pub struct Load {
    shared: Arc<Shared>,
    clients: JoinSet<()>,
}

/// Numbers of the clients' operations.
#[derive(Clone, Copy, Debug, Default)]
pub struct OperationCounts {
    pub answered: usize,
    /// Abandoned claims.
    pub unanswered: usize,
    /// Repeated attempts of claims.
    pub retries: u64,
    /// Unanswered reads, which are not part of the histories.
    pub lost_reads: u64,
}

impl Load {
    /// Starts the clients. `keys` are members with earned points; `cluster` is `id#genesis`.
    pub fn start(cluster: &str, keys: &[NodeKey], supers: Vec<ApiClient>, seed: u64) -> Self {
        let wallets = WALLETS.min(keys.len()).max(1);
        let nodes_per_wallet = (keys.len() / wallets).clamp(1, CLAIMERS);
        let objects = keys.chunks(nodes_per_wallet).take(wallets);
        let objects = objects.map(|keys| Object { keys: keys.to_vec(), history: Mutex::default() });
        let shared = Arc::new(Shared {
            began: Instant::now(),
            cluster: cluster.into(),
            objects: objects.collect(),
            supers: Mutex::new(supers),
            gate: RwLock::new(()),
            stop: AtomicBool::new(false),
            paid: Mutex::default(),
            violations: Mutex::default(),
            retries: AtomicU64::new(0),
            lost_reads: AtomicU64::new(0),
        });
        let mut clients = JoinSet::new();
        for number in 0..CLIENTS {
            // Each claimer belongs to one client, so that its sequence numbers rise.
            let mut claimers = Vec::new();
            for (object, wallet) in shared.objects.iter().enumerate() {
                claimers.extend((0..wallet.keys.len()).map(|claimer| Claimer { object, claimer, next: 1 }));
            }
            let claimers: Vec<Claimer> = claimers.into_iter().skip(number).step_by(CLIENTS).collect();
            let random = Random::new(seed.wrapping_add(number as u64));
            let (name, shared) = (format!("client-{number}"), Arc::clone(&shared));
            clients.spawn(Client { name, shared, claimers, random, last_abandoned: None }.run());
        }
        Self { shared, clients }
    }

    /// Current time of the histories in µs.
    pub fn now_us(&self) -> u64 {
        self.shared.now_us()
    }

    /// Sets the supers that clients use.
    pub fn set_supers(&self, supers: Vec<ApiClient>) {
        *self.shared.supers.lock() = supers;
    }

    /// The time of the first answer that confirms a payment, in µs. Only claims that were sent at `us` or later count.
    /// `None` if there is no such answer yet.
    pub fn first_paid_after(&self, us: u64) -> Option<u64> {
        let paid = self.shared.paid.lock();
        // The list is sorted by answer time, so only its end is relevant.
        let recent = paid.iter().rev().take_while(|(_, answered)| *answered >= us);
        recent.filter(|(called, _)| *called >= us).map(|(_, answered)| *answered).min()
    }

    /// Runs `work` while no client has an operation in progress.
    pub async fn while_stopped<T>(&self, work: impl Future<Output = T>) -> T {
        let _closed = self.shared.gate.write().await;
        work.await
    }

    /// Numbers of operations so far.
    pub fn operation_counts(&self) -> OperationCounts {
        let mut counts = OperationCounts {
            retries: self.shared.retries.load(Ordering::Relaxed),
            lost_reads: self.shared.lost_reads.load(Ordering::Relaxed),
            ..OperationCounts::default()
        };
        for object in &self.shared.objects {
            let history = object.history.lock();
            let answered = history.iter().filter(|row| row.answered.is_some()).count();
            counts.answered += answered;
            counts.unanswered += history.len() - answered;
        }
        counts
    }

    /// Stops the clients, reads all wallets once more, and checks all histories. Returns the violations.
    pub async fn finish(&mut self) -> Result<Vec<String>> {
        self.shared.stop.store(true, Ordering::Relaxed);
        while let Some(ended) = self.clients.join_next().await {
            ended?;
        }
        let mut violations = self.shared.violations.lock().clone();
        let apis = self.shared.supers.lock().clone();
        for (number, object) in self.shared.objects.iter().enumerate() {
            for api in &apis {
                let row =
                    self.shared.balance("the end", object, api).await.context("a wallet cannot be read at the end")?;
                object.history.lock().push(row);
            }
            let history = object.history.lock().clone();
            if let Err(error) = check(&Wallet { claimers: object.keys.len() }, &history) {
                violations.push(format!("wallet {number}: {error}"));
            }
            let api = apis.first().context("no super")?;
            violations
                .extend(check_ledger(object, &history, api).await?.map(|line| format!("wallet {number}: {line}")));
        }
        Ok(violations)
    }
}

/// Checks that the ledger contains each paid claim of a wallet once. It may also contain claims with an unknown result,
/// but no others.
async fn check_ledger(object: &Object, history: &[WalletOperation], api: &ApiClient) -> Result<Option<String>> {
    let key = object.keys.first().context("the wallet has no owner")?.id();
    let account = format!("wallet:{key}");
    let (mut count, mut points, mut after) = (0, 0, Some(String::from("0")));
    while let Some(place) = after {
        let page = get(api, &format!("/v1/accounts/{key}/entries?limit=1000&after={place}")).await?;
        let entries = page["entries"].as_array().context("the page has no `entries`")?;
        let claims = entries.iter().filter(|entry| entry["kind"] == "claim" && entry["to"] == account);
        for claim in claims {
            count += 1;
            points += claim["points"].as_i64().context("no `points` in a ledger entry")?;
        }
        after = page["next"].as_str().map(str::to_owned);
    }
    let is_claim = |row: &&WalletOperation| matches!(row.call, Call::Claim { .. });
    let claims = history.iter().filter(is_claim);
    let paid = claims.clone().filter(|row| matches!(row.answered, Some((Answer::Paid(_), _)))).count();
    let unknown = claims.filter(|row| row.answered.is_none()).count();
    let balance = history.iter().rev().find_map(|row| match row.answered {
        Some((Answer::Balance(balance), _)) => Some(balance),
        _ => None,
    });
    let is_right = (paid..=paid + unknown).contains(&count) && Some(points) == balance;
    Ok((!is_right).then(|| {
        format!(
            "its ledger has {count} claims with {points} points, but {paid} claims were paid, {unknown} have an unknown result, \
             and the balance is {balance:?}"
        )
    }))
}

impl Shared {
    fn now_us(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    async fn account(&self, key: &NodeKey, api: &ApiClient) -> Option<Value> {
        let route = format!("/v1/accounts/{}?read=linearizable", key.id());
        tokio::time::timeout(ANSWER_TIMEOUT, api.get(Read::<Value>::unchecked(Method::GET, &route))).await.ok()?.ok()
    }

    async fn balance(&self, by: &str, object: &Object, api: &ApiClient) -> Option<WalletOperation> {
        let called_us = self.now_us();
        let balance = self.account(object.keys.first()?, api).await?["wallet"].as_i64()?;
        let answered = Some((Answer::Balance(balance), self.now_us()));
        Some(Operation { client: format!("{by} at {}", api.address()), call: Call::Balance, called_us, answered })
    }

    async fn next(&self, by: &str, object: &Object, claimer: usize, api: &ApiClient) -> Option<WalletOperation> {
        let called_us = self.now_us();
        let next = self.account(object.keys.get(claimer)?, api).await?["next_sequence"].as_u64()?;
        let answered = Some((Answer::Next(next), self.now_us()));
        let call = Call::Next { claimer };
        Some(Operation { client: format!("{by} at {}", api.address()), call, called_us, answered })
    }
}

/// A claiming node, and its next sequence number.
#[derive(Clone, Copy)]
struct Claimer {
    object: usize,
    claimer: usize,
    next: u64,
}

struct Client {
    name: String,
    shared: Arc<Shared>,
    claimers: Vec<Claimer>,
    random: Random,
    last_abandoned: Option<Instant>,
}

/// Result of an attempt.
enum Attempt {
    Answer(Answer),
    /// This attempt was not applied, and never will be.
    NotApplied,
    /// The super rejected the claim, because the key sent too many in this round.
    SlowDown,
    /// The claim may have been applied, or may be applied later.
    Unknown,
    Unexpected(String),
}

impl Client {
    async fn run(mut self) {
        let shared = Arc::clone(&self.shared);
        while !shared.stop.load(Ordering::Relaxed) {
            let operation_guard = shared.gate.read().await;
            match self.random.below(10) {
                0..5 if !self.claimers.is_empty() => self.claim().await,
                0..8 => self.read(false).await,
                _ => self.read(true).await,
            }
            drop(operation_guard);
            tokio::time::sleep(OPERATION_DELAY).await;
        }
    }

    fn api(&mut self) -> Option<ApiClient> {
        let supers = self.shared.supers.lock();
        let at = self.random.index(supers.len());
        supers.get(at).cloned()
    }

    async fn read(&mut self, next: bool) {
        let at = self.random.index(self.shared.objects.len());
        let (Some(api), Some(object)) = (self.api(), self.shared.objects.get(at)) else { return };
        let claimer = self.random.index(object.keys.len());
        let row = if next {
            self.shared.next(&self.name, object, claimer, &api).await
        } else {
            self.shared.balance(&self.name, object, &api).await
        };
        match row {
            Some(row) => object.history.lock().push(row),
            None => drop(self.shared.lost_reads.fetch_add(1, Ordering::Relaxed)),
        }
    }

    async fn claim(&mut self) {
        let at = self.random.index(self.claimers.len());
        let Some(Claimer { object, claimer, next: sequence }) = self.claimers.get(at).copied() else { return };
        let shared = Arc::clone(&self.shared);
        let Some(object) = shared.objects.get(object) else { return };
        let amount = 1 + self.random.below(3) as i64;
        let Some(body) = signed_claim(&shared.cluster, object, claimer, sequence, amount) else { return };
        let (since, called_us) = (Instant::now(), shared.now_us());
        let mut is_uncertain = false;
        let answered = loop {
            let Some(api) = self.api() else { return };
            match send_claim(&api, &body).await {
                Attempt::Answer(answer) => break Some((answer, shared.now_us())),
                // The sequence number is still unused, because the claim was not applied.
                Attempt::SlowDown if !is_uncertain => return,
                Attempt::NotApplied | Attempt::SlowDown => {}
                Attempt::Unknown => is_uncertain = true,
                Attempt::Unexpected(why) => {
                    shared.violations.lock().push(format!("{}: claim of {amount} points failed: {why}", self.name));
                    break None;
                }
            }
            let abandoned_recently = self.last_abandoned.is_some_and(|last| last.elapsed() < ABANDON_INTERVAL);
            if is_uncertain && !abandoned_recently && self.random.below(ABANDON_ONE_IN) == 0 {
                self.last_abandoned = Some(Instant::now());
                break None;
            }
            if since.elapsed() > WRITE_TIMEOUT {
                shared.violations.lock().push(format!(
                    "{}: a claim got no answer within {} s",
                    self.name,
                    WRITE_TIMEOUT.as_secs()
                ));
                break None;
            }
            shared.retries.fetch_add(1, Ordering::Relaxed);
            tokio::time::sleep(RETRY_DELAY).await;
        };
        if let Some((Answer::Paid(_), us)) = answered {
            shared.paid.lock().push((called_us, us));
        }
        let call = Call::Claim { claimer, sequence, amount };
        object.history.lock().push(Operation { client: self.name.clone(), call, called_us, answered });
        if let Some(own) = self.claimers.get_mut(at) {
            own.next += 1;
        }
    }
}

/// A claim into a wallet, signed by the claimer. Retries send the same bytes.
fn signed_claim(cluster: &str, object: &Object, claimer: usize, sequence: u64, amount: i64) -> Option<Value> {
    let expires_ms = system_time_ms() + CLAIM_VALIDITY.as_millis() as u64;
    let to = object.keys.first()?.id().to_string();
    let payload = json!({
        "cluster": cluster, "sequence": sequence, "expires_ms": expires_ms, "amount": amount, "to": to,
    });
    let envelope = object.keys.get(claimer)?.envelope(CLAIM_TYPE, payload.to_string().as_bytes());
    serde_json::to_value(envelope).ok()
}

async fn send_claim(api: &ApiClient, body: &Value) -> Attempt {
    // With a new idempotency key, a repeat would be another request.
    let send = api.send_without_key(&api::operation::Call::<_, Value>::unchecked(Method::POST, "/v1/claims"), body);
    let Ok(answered) = tokio::time::timeout(ANSWER_TIMEOUT, send).await else {
        return Attempt::Unknown;
    };
    match answered {
        Ok(paid) => match paid["wallet"].as_i64() {
            Some(wallet) => Attempt::Answer(Answer::Paid(wallet)),
            None => Attempt::Unexpected(format!("the answer has no balance: {paid}")),
        },
        Err(failure) => match failure.code.as_deref() {
            Some("stale_sequence") => Attempt::Answer(Answer::Stale),
            Some("slow_down") => Attempt::SlowDown,
            Some("no_leader" | "not_in_group" | "starting") => Attempt::NotApplied,
            Some(
                "overclaim" | "nothing_to_pay" | "bad_payload" | "bad_signature" | "wrong_cluster" | "unknown_node",
            ) => Attempt::Unexpected(failure.to_string()),
            // Without a code, there was no answer or an invalid one.
            Some(_) | None => Attempt::Unknown,
        },
    }
}
