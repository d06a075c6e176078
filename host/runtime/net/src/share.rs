//! The one rule by which the clients of the REST API share connections, requests, streams, memory and reads.
//!
//! A client may use all of a resource that is free. When nothing is free, the client that holds the least comes first:
//!
//! - A read ends soon, so clients [`wait`](Shared::wait) for it. They take turns, however many requests each has queued.
//! - A connection or a stream may never end, so clients [`take`](Shared::take) it at once. The client that holds the
//!   most loses its newest one, unless it would then hold less than the newcomer.
//! - An [idle](IdleMark) connection is cheap to lose. So a client loses its longest idle one before any other, and
//!   also to itself or to a newcomer that then holds as much as it did.
//!
//! There is a reserve of the same size, which its clients share by the same rule. Operators use it for their requests,
//! and trusted proxies for their connections.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use crate::listen::network;

/// The log names a client once in this time for each resource.
const REPORT_INTERVAL: Duration = Duration::from_secs(3_600);
/// The log names at most this many clients in that time, because a flood may come from many addresses.
const REPORTED_CLIENTS: usize = 8;

/// Who uses a resource. The default stands for the node itself, when it works for all clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Client {
    /// An IPv4 address or an IPv6 /64; `None` on the admin socket.
    network: Option<IpAddr>,
    uses_reserve: bool,
}

impl Client {
    pub fn new(address: Option<IpAddr>, uses_reserve: bool) -> Self {
        Self { network: address.map(network), uses_reserve }
    }
}

/// A limited resource. Clones share it.
#[derive(Clone, Debug)]
pub struct Shared {
    public: Arc<Mutex<Pool>>,
    reserve: Arc<Mutex<Pool>>,
}

impl Shared {
    /// `name` is the resource's name in the log.
    pub fn new(name: &'static str, capacity: usize) -> Self {
        let pool = || Arc::new(Mutex::new(Pool { name, capacity: capacity.max(1), ..Pool::default() }));
        Self { public: pool(), reserve: pool() }
    }

    /// Takes a part of the resource at once; `None` if nothing is free and no other client must give way. The last part
    /// may exceed the capacity, so that no amount is too large.
    ///
    /// `displaced` is cancelled when the share must give way. Its holder must then drop it.
    pub fn take(&self, client: Client, amount: usize, displaced: &CancellationToken) -> Option<Share> {
        let shared = self.pool_of(client);
        let mut pool = shared.lock();
        while pool.is_full() {
            if !pool.displace_for(client, amount) {
                pool.report(client);
                return None;
            }
        }

        let number = pool.next_number();
        pool.grant(client, number, Holding { amount, displaced: Some(displaced.clone()), idle_since: None });
        Some(Share { pool: Arc::clone(shared), client, number, amount })
    }

    /// Waits for the client's turn, and takes one unit of the resource; `None` if its turn does not come in time.
    pub async fn wait(&self, client: Client, within: Duration) -> Option<Share> {
        let shared = self.pool_of(client);
        let (grant, granted) = oneshot::channel();
        let number = shared.lock().enqueue(client, grant);
        let share = Share { pool: Arc::clone(shared), client, number, amount: 1 };

        if timeout(within, granted).await.is_err() {
            shared.lock().report(client);
            return None;
        }
        Some(share)
    }

    /// The amount that clients hold, including the reserve.
    pub fn used(&self) -> usize {
        [&self.public, &self.reserve].map(|pool| pool.lock().used).iter().sum()
    }

    /// The amount that was displaced, and is not dropped yet.
    pub fn leaving(&self) -> usize {
        [&self.public, &self.reserve].map(|pool| pool.lock().leaving).iter().sum()
    }

    const fn pool_of(&self, client: Client) -> &Arc<Mutex<Pool>> {
        if client.uses_reserve { &self.reserve } else { &self.public }
    }
}

/// A part of a resource, or a place in its queue. Dropping it frees either.
#[derive(Debug)]
pub struct Share {
    pool: Arc<Mutex<Pool>>,
    client: Client,
    number: u64,
    amount: usize,
}

impl Share {
    pub fn idle_mark(&self) -> IdleMark {
        IdleMark { pool: Arc::clone(&self.pool), client: self.client, number: self.number }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.pool.lock().release(self.client, self.number, self.amount);
    }
}

/// Marks a share as held but unused. It may outlive the share.
#[derive(Debug)]
pub struct IdleMark {
    pool: Arc<Mutex<Pool>>,
    client: Client,
    number: u64,
}

impl IdleMark {
    pub fn set(&self, is_idle: bool) {
        let mut pool = self.pool.lock();
        let idle_since = is_idle.then(|| pool.next_number());
        let holding = pool.accounts.get_mut(&self.client).and_then(|account| account.holdings.get_mut(&self.number));
        if let Some(holding) = holding {
            holding.idle_since = idle_since;
        }
    }
}

#[derive(Debug, Default)]
struct Pool {
    name: &'static str,
    capacity: usize,
    /// The sum of all holdings.
    used: usize,
    /// The sum of the shares that were displaced, and are not dropped yet.
    leaving: usize,
    /// The number of places in all queues.
    waiting: usize,
    /// Orders shares and turns.
    last_number: u64,
    /// Only the clients that hold or wait.
    accounts: BTreeMap<Client, Account>,
    reported: BTreeSet<Client>,
    reported_since: Option<Instant>,
}

#[derive(Debug, Default)]
struct Account {
    /// The sum of `holdings`.
    held: usize,
    /// When the client arrived or last finished. Among clients that hold the same amount, the lowest comes first.
    turn: u64,
    holdings: BTreeMap<u64, Holding>,
    queue: BTreeMap<u64, oneshot::Sender<()>>,
}

#[derive(Debug)]
struct Holding {
    amount: usize,
    /// `None` for work that cannot be interrupted.
    displaced: Option<CancellationToken>,
    /// Orders the idle holdings; `None` for one in use.
    idle_since: Option<u64>,
}

impl Pool {
    const fn is_full(&self) -> bool {
        self.used >= self.capacity
    }

    const fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn account(&mut self, client: Client) -> &mut Account {
        let turn = self.last_number;
        self.accounts.entry(client).or_insert_with(|| Account { turn, ..Account::default() })
    }

    fn held_by(&self, client: Client) -> usize {
        self.accounts.get(&client).map_or(0, |account| account.held)
    }

    fn grant(&mut self, client: Client, number: u64, holding: Holding) {
        self.used += holding.amount;
        let account = self.account(client);
        account.held += holding.amount;
        account.holdings.insert(number, holding);
    }

    /// Displaces a share of the client that holds the most, and returns whether that was allowed.
    fn displace_for(&mut self, newcomer: Client, amount: usize) -> bool {
        // A displaced share uses its memory or its descriptor until it is dropped, so those shares need a limit too.
        if self.leaving > self.capacity / 8 {
            return false;
        }

        let Some((largest, number, Holding { amount: freed, displaced: Some(displaced), .. })) =
            self.select_displaced(newcomer, amount)
        else {
            return false;
        };
        let freed = *freed;
        displaced.cancel();
        self.report(largest);

        let account = self.account(largest);
        account.holdings.remove(&number);
        account.held -= freed;
        self.used -= freed;
        self.leaving += freed;
        true
    }

    fn select_displaced(&self, newcomer: Client, amount: usize) -> Option<(Client, u64, &Holding)> {
        let wanted = self.held_by(newcomer) + amount;
        let accounts = self.accounts.iter().filter(|(client, account)| account.held >= wanted || **client == newcomer);
        let candidates = accounts.filter_map(|(&client, account)| {
            let idle = account.holdings.iter().filter(|(_, holding)| holding.idle_since.is_some());
            let longest_idle = idle.min_by_key(|(_, holding)| holding.idle_since);
            // Without this condition, two clients with fair shares would displace each other for ever.
            let newest = account.holdings.last_key_value().filter(|_| account.held > wanted);
            let (&number, holding) = longest_idle.or(newest)?;
            Some((account.held, (client, number, holding)))
        });

        let first = candidates.max_by_key(|(held, (_, _, holding))| (*held, holding.idle_since.map(Reverse)));
        first.map(|(_, share)| share)
    }

    fn enqueue(&mut self, client: Client, grant: oneshot::Sender<()>) -> u64 {
        let number = self.next_number();
        self.account(client).queue.insert(number, grant);
        self.waiting += 1;
        self.serve_queues();
        number
    }

    /// Gives what is free to the waiting clients, first to the one that holds the least.
    fn serve_queues(&mut self) {
        while self.waiting > 0 && !self.is_full() {
            let waiting = self.accounts.iter_mut().filter(|(_, account)| !account.queue.is_empty());
            let next = waiting.min_by_key(|(_, account)| (account.held, account.turn));
            let next = next.and_then(|(client, account)| Some((*client, account.queue.pop_first()?)));
            let Some((client, (number, grant))) = next else { return };

            self.waiting -= 1;
            self.grant(client, number, Holding { amount: 1, displaced: None, idle_since: None });
            // If that client is leaving at this moment, its own drop passes the share on.
            let _has_left = grant.send(());
        }
    }

    fn release(&mut self, client: Client, number: u64, amount: usize) {
        let turn = self.next_number();
        let account = self.account(client);
        if account.holdings.remove(&number).is_some() {
            account.held -= amount;
            account.turn = turn;
            self.used -= amount;
        } else if account.queue.remove(&number).is_some() {
            self.waiting -= 1;
        } else {
            self.leaving -= amount;
        }

        let account = self.account(client);
        if account.holdings.is_empty() && account.queue.is_empty() {
            self.accounts.remove(&client);
        }
        self.serve_queues();
    }

    /// Logs that a client was refused or displaced. All users of a proxy look like one client, until it is trusted.
    fn report(&mut self, client: Client) {
        if self.reported_since.is_none_or(|since| since.elapsed() >= REPORT_INTERVAL) {
            self.reported.clear();
            self.reported_since = Some(Instant::now());
        }

        // A client with a single request has only found the resource full.
        let has_several = |account: &Account| account.holdings.len() + account.queue.len() > 1;
        let Some(address) = client.network.filter(|_| self.accounts.get(&client).is_some_and(has_several)) else {
            return;
        };
        if self.reported.len() >= REPORTED_CLIENTS || !self.reported.insert(client) {
            return;
        }

        let advice = "if this address is a proxy, add it to rest.trusted_proxies, and let it send X-Forwarded-For";
        tracing::warn!(
            client = %address,
            limit = self.name,
            capacity = self.capacity,
            hint = (!client.uses_reserve).then_some(advice),
            "a client has reached its share of a limit"
        );
    }
}

#[cfg(test)]
mod tests;
