//! A super, a validator and a follower, with listed members. The members have owners, labels, rewards, outages, bans,
//! maintenance and a payout. The cluster has records, statements, a shadow policy and a change that waits for approval.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;
use std::slice::from_ref;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use config::Role;
use serde_json::{Value, json};
use test_cluster::kit::{TIMEOUT, Website, try_until};

use super::client::Client;
use crate::cluster::member_key;
use crate::process::{SuperProcess, retry};
use crate::samples::{Sample, VALIDITY_MS, close_payout, newest_record, request_change};
use crate::soak::{set_payout_address, submit_record, text};
use crate::storing_node::StoringNode;

/// The shortest round that a super allows. Rounds without checks can be that short with any number of members.
const SHORT_ROUND_MS: u64 = 500;
/// The first rounds with checks last long enough for this rate.
const CHECKS_PER_MS: u64 = 2;
const PAID_ROUNDS: usize = 3;
/// After this many rounds, too few paid ones mean that rounds are too short. The first two still have the old length.
const TRIED_ROUNDS: u64 = 6;
const LONGEST_ROUND_MS: u64 = 60_000;
/// The longest round that a super allows. No round ends while the reads are measured.
const PAUSE_MS: u64 = 3_600_000;
/// Members with the same owner and the same label `provider`. It is the same in both clusters, and so are their answers.
const GROUP: u32 = 10;
/// The label `batch` is a member's number modulo this. Batch 1 is down, 2 is banned, and 3 is in maintenance.
const BATCHES: u32 = 100;
/// Clients that fill the cluster at the same time, so that their writes share commits.
const CLIENTS: u32 = 32;
/// The policy bans nobody, because a busy machine can make any member miss some rounds.
const POLICIES: &str = "[policy.ban]\ncomponent = \"builtin:ban-strikes\"\n\
                        config = { warn = 2, suspend = 10000, ban = 10000 }\n\n\
                        [policy.check]\ncomponent = \"builtin:check-http\"\n";

#[derive(Clone, Copy)]
pub(super) struct Size {
    pub(super) nodes: u32,
    /// Also the rounds between two statements.
    pub(super) rounds: u32,
    pub(super) records: u32,
}

/// The processes are killed when this is dropped.
pub(super) struct Network {
    pub(super) node: SuperProcess,
    validator: StoringNode,
    follower: StoringNode,
    clients: BTreeMap<Role, Client>,
    /// `id#genesis`.
    cluster: String,
}

impl Network {
    pub(super) fn start(binary: Option<&Path>, dir: &Path, size: Size) -> Result<Self> {
        let config = format!(
            "ping_timeout_ms = {}\n\n[statements]\nrounds = {}\n\n[checks]\nallow_networks = [\"127.0.0.0/8\"]\n\n{POLICIES}",
            SHORT_ROUND_MS / 2,
            size.rounds
        );
        let node = SuperProcess::group_with(binary, dir, SHORT_ROUND_MS, 1, &config)?.pop().context("no super")?;
        let validator = StoringNode::validator(binary, dir, 1, from_ref(&node))?;
        let follower = StoringNode::follower(binary, dir, 1, from_ref(&node))?;

        let clients = BTreeMap::from([
            (Role::Super, Client::new(binary, dir, node.rest, node.token()?)?),
            (Role::Validator, Client::new(binary, dir, validator.rest, validator.token()?)?),
            (Role::Follower, Client::new(binary, dir, follower.rest, follower.token()?)?),
        ]);
        let cluster = text(&node.json("/v1/status")?, "cluster")?;
        Ok(Self { node, validator, follower, clients, cluster })
    }

    pub(super) fn client(&self, role: Role) -> Result<&Client> {
        self.clients.get(&role).with_context(|| format!("the cluster has no {role}"))
    }

    pub(super) fn pids(&self) -> [u32; 3] {
        [self.node.pid(), self.validator.process.id(), self.follower.process.id()]
    }

    /// A write that reaches every node, and changes no member.
    pub(super) fn write(&self) -> Result<()> {
        self.validator.seal_record()
    }

    /// Fills the cluster, and pauses its rounds. Returns the samples for the parameters of reads.
    pub(super) fn populate(&self, size: Size) -> Result<Vec<Sample>> {
        let keys = self.list_members(size.nodes)?;
        let listed_round = self.node.settled()?;
        in_parallel(size.nodes, |number| self.set_owner(key_of(&keys, number)?, number))?;
        let (site, cluster) = (&self.validator.site, &self.cluster);
        in_parallel(size.records, |_| retry("a record", || submit_record(site, cluster, VALIDITY_MS)))?;
        self.wait_for_history(listed_round, size.rounds.into())?;

        let shadow = self.start_shadow()?;
        let round_ms = self.pay_members(size.nodes)?;
        let earlier = self.node.settled()?;
        self.operate("bans add --label batch=b2 --for 1d --reason benchmark --yes")?;
        self.operate("maintenance add --label batch=b3 --for 1h --reason benchmark --yes")?;
        let round = self.pause_rounds(round_ms)?;

        let payout = close_payout(&self.node)?;
        let change = request_change(&self.node, cluster)?;
        let record = newest_record(&self.node)?;
        let (_, genesis) = cluster.split_once('#').context("the cluster's id has no genesis")?;
        Ok(vec![
            ("author", text(&record, "author")?),
            ("component", self.reward_policy("active", "component")?),
            ("digest", text(&record, "digest")?),
            ("down", key_of(&keys, 1)?.to_owned()),
            ("earlier", earlier.to_string()),
            ("key", key_of(&keys, 0)?.to_owned()),
            ("name", payout),
            ("node", key_of(&keys, 0)?.to_owned()),
            ("number", change.to_string()),
            ("owner", member_key(0).id().to_string()),
            ("policy", self.reward_policy("active", "digest")?),
            ("records", format!("{genesis}:1-1")),
            ("round", round.to_string()),
            ("shadow", shadow),
            ("slot", "reward".to_owned()),
            ("validator", text(&self.validator.json("/v1/status")?, "node")?),
        ])
    }

    fn operate(&self, line: &str) -> Result<()> {
        self.client(Role::Super)?.run(line).map(drop)
    }

    /// Returns the key of each member by its name.
    fn list_members(&self, count: u32) -> Result<BTreeMap<String, String>> {
        let (working, _) = Website::fixed("200 OK", "").start_thread(Ipv4Addr::LOCALHOST);
        let (broken, _) = Website::fixed("503 Service Unavailable", "").start_thread(Ipv4Addr::LOCALHOST);
        let mut rows = Vec::new();
        for number in 0..count {
            let (provider, batch) = (number / GROUP, number % BATCHES);
            let url = format!("http://{}/m{number}/", if batch == 1 { broken } else { working });
            let labels = json!({ "provider": format!("p{provider}"), "batch": format!("b{batch}") });
            rows.push(json!({ "id": format!("m{number}"), "url": url, "labels": labels }));
        }
        let body = json!({ "rows": rows }).to_string();
        retry("the list of members", || self.node.operate("PUT", "/v1/lists/default", &body))?;

        let mut keys = Vec::new();
        self.node.for_each_node(|view| {
            if view.get("list").is_some_and(Value::is_object) {
                keys.push(text(view, "name").and_then(|name| Ok((name, text(view, "node")?))));
            }
        })?;
        keys.into_iter().collect()
    }

    fn set_owner(&self, member: &str, number: u32) -> Result<()> {
        let owner = member_key(number / GROUP);
        let (route, body) =
            (format!("/v1/nodes/{member}/owner"), json!({ "owner": owner.id().to_string() }).to_string());
        retry("an owner", || self.node.operate("PUT", &route, &body))?;
        retry("a payout address", || set_payout_address(&self.node, member, &owner, &self.cluster))
    }

    /// Waits for these rounds after `listed_round`, and for a statement that has the members.
    fn wait_for_history(&self, listed_round: u64, rounds: u64) -> Result<()> {
        let timeout = TIMEOUT + Duration::from_millis(10 * rounds * SHORT_ROUND_MS);
        try_until(timeout, "the rounds of history", || {
            let statements = retry("the statements", || self.node.json("/v1/statements"))?;
            let settled = statements.get("round").and_then(Value::as_u64).context("no `round` in /v1/statements")?;
            let stated = statements.pointer("/latest/round").and_then(Value::as_u64);
            Ok(settled >= listed_round + rounds && stated.is_some_and(|round| round > listed_round))
        })
    }

    /// Returns the digest of the shadow policy.
    fn start_shadow(&self) -> Result<String> {
        self.operate("policy stage reward --policy-config points_per_round=12 --wait")?;
        let digest = self.reward_policy("staged/0", "digest")?;
        self.operate(&format!("policy shadow {digest}"))?;
        Ok(digest)
    }

    fn reward_policy(&self, which: &str, field: &str) -> Result<String> {
        let (policies, pointer) = (self.node.json("/v1/policies")?, format!("/slots/reward/{which}"));
        text(policies.pointer(&pointer).with_context(|| format!("no {pointer} in /v1/policies"))?, field)
    }

    /// Turns checks on, and waits for rounds in which most members are paid. Returns the length of these rounds, which
    /// is longer with a debug build or on a busy machine.
    fn pay_members(&self, count: u32) -> Result<u64> {
        let mut round_ms = (u64::from(count) / CHECKS_PER_MS).max(2 * SHORT_ROUND_MS);
        self.set_round_length(round_ms)?;
        // With `enforce`, the follower would be down, because it has no service.
        self.operate("cluster set checks.mode observe --yes")?;

        let first = self.node.settled()?;
        while !self.wait_for_paid_rounds(first, count, round_ms)? {
            ensure!(
                round_ms < LONGEST_ROUND_MS,
                "the super cannot check {count} members in rounds of {round_ms} ms: use a release build, or lower --nodes"
            );
            round_ms *= 2;
            self.set_round_length(round_ms)?;
        }
        Ok(round_ms)
    }

    /// Whether enough rounds after `first` have paid most members, within [`TRIED_ROUNDS`] from now.
    fn wait_for_paid_rounds(&self, first: u64, count: u32, round_ms: u64) -> Result<bool> {
        let last = retry("the last round", || self.node.settled())? + TRIED_ROUNDS;
        let mut is_paid = false;
        try_until(TIMEOUT + Duration::from_millis(TRIED_ROUNDS * round_ms), "rounds with checks", || {
            let settled = retry("the last round", || self.node.settled())?;
            let rounds = retry("the rounds", || self.node.rounds(first, settled))?;
            let paid = rounds.iter().filter(|round| !round.suspect && 2 * round.passed >= u64::from(count));
            is_paid = paid.count() >= PAID_ROUNDS;
            Ok(is_paid || settled >= last)
        })?;
        Ok(is_paid)
    }

    fn set_round_length(&self, round_ms: u64) -> Result<()> {
        self.operate(&format!("cluster set round.interval_ms {round_ms} --yes"))
    }

    /// Returns the last round, once the validator has checked it.
    fn pause_rounds(&self, round_ms: u64) -> Result<u64> {
        self.set_round_length(PAUSE_MS)?;
        // The rounds that are already open keep their length.
        try_until(TIMEOUT + Duration::from_millis(5 * round_ms), "the last short round", || {
            let status = retry("the status", || self.node.json("/v1/status"))?;
            let [now_ms, settled_ms] = ["time_ms", "settled_ms"].map(|name| status.get(name).and_then(Value::as_u64));
            let (now_ms, settled_ms) = now_ms.zip(settled_ms).context("no times in /v1/status")?;
            Ok(now_ms > settled_ms + 2 * round_ms)
        })?;

        let round = self.node.settled()?;
        try_until(TIMEOUT, "the validator to check all rounds", || {
            let statements = self.node.json("/v1/statements")?;
            let checked = statements.pointer("/validators/0/checked_round").and_then(Value::as_u64);
            Ok(checked.is_some_and(|checked| checked >= round))
        })?;
        Ok(round)
    }
}

fn key_of(keys: &BTreeMap<String, String>, number: u32) -> Result<&str> {
    keys.get(&format!("m{number}")).map(String::as_str).with_context(|| format!("m{number} is not in /v1/nodes"))
}

/// Calls `work` with each number below `count`.
fn in_parallel(count: u32, work: impl Fn(u32) -> Result<()> + Sync) -> Result<()> {
    let work = &work;
    std::thread::scope(|scope| {
        let mut clients = Vec::new();
        for first in 0..CLIENTS {
            clients.push(scope.spawn(move || (first..count).step_by(CLIENTS as usize).try_for_each(work)));
        }
        clients.into_iter().try_for_each(|client| client.join().map_err(|_| anyhow!("a client panicked"))?)
    })
}
