//! Injects faults into a group of supers under load, one after the other, and reports the results.
#![allow(clippy::print_stdout, reason = "a run takes minutes and prints its progress")]

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result};
use clap::Args;
use commands::client::ApiClient;
use commands::text::pluralize;
use kernel::NodeId;
use kernel::base::random::Random;
use net::keys::NodeKey;
use raft::Timing;

use crate::audit::{self, Stalls};
use crate::followers::Followers;
use crate::kit::until_async;
use crate::load::{Load, OperationCounts};
use crate::net::Net;
use crate::supers::{Supers, get, read};

mod mishaps;
mod records;
mod swaps;

const PAUSE: Duration = Duration::from_secs(5);
/// Duration of a partition.
const CUT: Duration = Duration::from_secs(5);
/// Points that each follower earns before claims start. Followers may earn nothing during a fault, so they need enough
/// points for the claims in that time.
const MIN_EARNED: i64 = 300;

/// Options of a run.
#[derive(Clone, Debug, Args)]
pub struct Options {
    /// Number of times to kill the leader.
    #[arg(long, default_value_t = 100)]
    kills: usize,
    /// Number of times to pause a super for 5 s.
    #[arg(long, default_value_t = 20)]
    pauses: usize,
    /// Number of times to partition the supers for 5 s.
    #[arg(long, default_value_t = 10)]
    partitions: usize,
    /// Number of times to replace or roll back a policy, with kills of the leader in between.
    #[arg(long, default_value_t = 0)]
    swaps: usize,
    /// Number of times to kill a random validator, follower or super while users submit records.
    #[arg(long, default_value_t = 0)]
    records: usize,
    /// Number of times to cause each operational fault: no network, a wrong clock, a frozen disk, an old data folder,
    /// new addresses. With at least one, the cluster is restored from a backup at the end.
    #[arg(long, default_value_t = 0)]
    mishaps: usize,
    /// Number of supers to which the group grows at the end, before it shrinks to three.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(3..=5))]
    most: u8,
    /// Number of followers.
    #[arg(long, default_value_t = 1_000)]
    followers: usize,
    /// Length of a round in ms.
    #[arg(long, default_value_t = 1_000)]
    round_ms: u64,
    /// Seed of all random decisions.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Folder for the supers' files.
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    dir: PathBuf,
    /// Keep the files, including logs. They are always kept after an error or a violated invariant.
    #[arg(long)]
    keep: bool,
}

/// The results of a run.
#[derive(Debug, Default)]
pub struct Report {
    /// Violated invariants.
    pub violations: Vec<String>,
    /// For each kill of a leader: the time from the kill until a claim was paid that a client had sent after the kill.
    pub resume_times: Vec<Duration>,
    /// Operations of the clients.
    pub operations: OperationCounts,
    /// The longest time for which this process got no processor time. All followers run in it.
    pub stall: Duration,
    /// Number of missed pings that were ignored because of stalls.
    pub ignored_misses: usize,
    /// Number of policy changes.
    pub swaps: usize,
    /// Length of rounds in ms. The first two numbers are the median and the maximum of rounds in which a policy change
    /// took effect without a kill. The third one is the median of trusted rounds without a change.
    pub swap_rounds: (Option<u64>, Option<u64>, Option<u64>),
    /// Number of settled rounds, and of suspect ones among them.
    pub rounds: (usize, usize),
    /// Number of accepted records, and of kills while they were submitted.
    pub records: (usize, usize),
    /// The followers that stored the records.
    storing_followers: Vec<NodeId>,
    net: &'static str,
}

impl Report {
    /// A percentile of [`Report::resume_times`]; zero without kills.
    pub fn percentile(&self, percent: usize) -> Duration {
        let mut all = self.resume_times.clone();
        all.sort_unstable();
        let at = (all.len() * percent).div_ceil(100).saturating_sub(1);
        all.get(at).copied().unwrap_or_default()
    }

    pub fn text(&self) -> String {
        let Timing { heartbeat, election_min, election_max } = Timing::default();
        let OperationCounts { answered, unanswered, retries, lost_reads } = self.operations;
        let (rounds, suspect) = self.rounds;
        let mut text = format!(
            "\nnetwork: {}; heartbeat interval {heartbeat:?}, election timeout {election_min:?} to {election_max:?}\n\
             operations: {answered} answered, {unanswered} unanswered, {retries} retries, {lost_reads} unanswered reads\n\
             rounds: {rounds} settled, of them suspect: {suspect}\n\
             longest stall of this process, which runs all followers: {:.2?}; misses ignored because of stalls: {}\n",
            self.net, self.stall, self.ignored_misses
        );
        if !self.resume_times.is_empty() {
            let (median, p99, worst) = (self.percentile(50), self.percentile(99), self.percentile(100));
            let _ = writeln!(
                text,
                "time until writes resumed after {} of the leader: median {median:.2?} (target 2 s), p99 {p99:.2?} \
                 (target 3 s), maximum {worst:.2?}",
                pluralize(&self.resume_times.len(), "kill", "kills")
            );
        }
        if let (swaps @ 1.., (Some(median), Some(longest), Some(others))) = (self.swaps, self.swap_rounds) {
            let _ = writeln!(
                text,
                "{}: all supers used the same policy in each round; rounds with a change and no kill took \
                 {median} ms (median) and at most {longest} ms, other rounds {others} ms (median)",
                pluralize(&swaps, "policy change", "policy changes")
            );
        }
        if let (accepted, kills @ 1..) = self.records {
            let _ = writeln!(
                text,
                "{} accepted during {}: every node has each of them sealed once",
                pluralize(&accepted, "record", "records"),
                pluralize(&kills, "kill", "kills")
            );
        }
        for violation in &self.violations {
            let _ = writeln!(text, "VIOLATION: {violation}");
        }
        if self.violations.is_empty() {
            text.push_str(
                "no write was lost or duplicated, all histories are linearizable, all states are equal, no follower has strikes\n",
            );
        }
        text
    }

    /// Whether writes resumed within the targets.
    pub fn in_time(&self) -> bool {
        self.percentile(50) < Duration::from_secs(2) && self.percentile(99) < Duration::from_secs(3)
    }
}

/// Runs all faults and checks.
pub async fn run(options: &Options) -> Result<Report> {
    let dir = tempfile::tempdir_in(&options.dir).with_context(|| options.dir.display().to_string())?;
    let report = run_in(dir.path(), options).await;
    if options.keep || !report.as_ref().is_ok_and(|report| report.violations.is_empty()) {
        print_progress(&format!("the supers' files are in {}", dir.keep().display()));
    }
    report
}

async fn run_in(dir: &Path, options: &Options) -> Result<Report> {
    let net = Net::new().await?;
    let mut report = Report { net: net.kind(), ..Report::default() };
    let mut supers = Supers::new(net, dir.into(), options.round_ms);
    supers.start_another().await?;
    let status = get(&supers.super_at(0)?.api()?, "/v1/status").await?;
    let cluster = status["cluster"].as_str().context("no `cluster` in /v1/status")?.to_owned();
    let name = cluster.split('#').next().unwrap_or_default();
    let from = supers.net.sources();
    let followers = Followers::start(options.followers, name, &supers.addresses(), &from)?;
    wait_for_points(&supers.super_at(0)?.api()?, options.followers).await?;
    print_progress(&format!("{} followers have earned points", options.followers));
    let load = Load::start(&cluster, &followers.keys, apis(&supers)?, options.seed);
    let random = Random::new(options.seed ^ 0x5eed);
    let stall_limit = Duration::from_millis(options.round_ms / 4);
    let stalls = Stalls::watch();
    let changes = Vec::new();
    let keys = followers.keys.iter().map(NodeKey::id).collect();
    let mut run = Run { supers, keys, load, random, report: &mut report, stalls, stall_limit, checked: 0, changes };
    run.inject_faults(options, dir, &cluster).await?;
    finish(run, followers, options.mishaps > 0).await?;
    Ok(report)
}

/// Runs the final checks.
async fn finish(mut run: Run<'_>, followers: Followers, restores: bool) -> Result<()> {
    run.report.operations = run.load.operation_counts();
    run.report.violations.extend(run.load.finish().await?);
    if restores {
        mishaps::restore(&mut run.supers, &followers).await?;
    }

    let leader = run.supers.super_at(run.supers.leader().await?)?.api()?;
    let strikes = audit::find_strikes(&leader, &run.keys, run.checked + 1..).await?;
    let strikes = run.ignore_stalled(strikes);
    let Run { report, supers, .. } = &mut run;
    report.violations.extend(strikes);

    let keys: Vec<NodeId> =
        followers.keys.iter().map(NodeKey::id).chain(report.storing_followers.iter().copied()).collect();
    followers.stop().await?;
    until_async("all followers to have left", async || {
        (read(&leader, "/v1/status").await?["queue"] == 0).then_some(())
    })
    .await?;
    report.violations.extend(audit::check_accounts(&leader, &keys).await?);
    report.violations.extend(supers.audit_history().await?);
    let mut after = 0;
    loop {
        let page = get(&leader, &format!("/v1/rounds?limit=1000&after={after}")).await?;
        let rounds = page["rounds"].as_array().context("no `rounds` in /v1/rounds")?;
        report.rounds.0 += rounds.len();
        report.rounds.1 += rounds.iter().filter(|round| round["suspect"] == true).count();
        match rounds.last().and_then(|round| round["round"].as_u64()) {
            Some(last) if !page["next"].is_null() => after = last,
            Some(_) | None => return Ok(()),
        }
    }
}

/// Waits until all followers have earned [`MIN_EARNED`] points. Checks only the first page of the list.
async fn wait_for_points(api: &ApiClient, followers: usize) -> Result<()> {
    until_async("all followers to be paid", async || {
        let rewards = read(api, "/v1/rewards?limit=1000").await?;
        let rows = rewards["rewards"].as_array()?;
        let paid = rows.iter().filter(|row| row["earned"].as_i64() >= Some(MIN_EARNED)).count();
        (paid >= followers.min(1_000)).then_some(())
    })
    .await
}

fn apis(supers: &Supers) -> Result<Vec<ApiClient>> {
    supers.members().iter().map(|at| supers.super_at(*at)?.api()).collect()
}

fn print_progress(what: &str) {
    println!("{what}");
}

struct Run<'a> {
    supers: Supers,
    /// The followers that run all the time.
    keys: Vec<NodeId>,
    load: Load,
    random: Random,
    report: &'a mut Report,
    stalls: Stalls,
    /// Longest harmless stall of this process: half of the time that followers have to answer. After a longer one,
    /// missed pings are ignored.
    stall_limit: Duration,
    /// The last round that was checked for missed pings.
    checked: u64,
    /// Policy changes so far.
    changes: Vec<swaps::Change>,
}

impl Run<'_> {
    async fn inject_faults(&mut self, options: &Options, dir: &Path, cluster: &str) -> Result<()> {
        self.grow(3).await?;
        for kill in 0..options.kills {
            self.kill().await.with_context(|| format!("kill {}", kill + 1))?;
        }
        for swap in 0..options.swaps {
            self.swap(swap).await.with_context(|| format!("swap {}", swap + 1))?;
        }
        self.check_swaps().await?;
        for pause in 0..options.pauses {
            self.pause().await.with_context(|| format!("pause {}", pause + 1))?;
        }
        for partition in 0..options.partitions {
            self.partition(partition).await.with_context(|| format!("partition {}", partition + 1))?;
        }
        self.mishaps(options.mishaps).await?;
        self.grow(options.most.into()).await?;
        self.shrink(3).await?;
        // This comes last, because followers that store records are killed and get strikes for it.
        self.records(options.records, dir, cluster).await.context("kills while users submit records")
    }

    /// Checks all invariants after a fault.
    async fn check(&mut self, what: &str) -> Result<()> {
        self.supers.wait_until_healthy().await?;
        let leader = self.supers.super_at(self.supers.leader().await?)?.api()?;
        let (last, mut misses) = audit::find_misses(&leader, self.checked).await?;
        misses.extend(audit::find_strikes(&leader, &self.keys, self.checked + 1..=last).await?);
        self.checked = last;
        let misses = self.ignore_stalled(misses);
        let different = audit::compare_states(&self.supers, &self.load).await?;
        let violations = misses.into_iter().chain(different).map(|violation| format!("after {what}: {violation}"));
        let before = self.report.violations.len();
        self.report.violations.extend(violations);
        for violation in self.report.violations.iter().skip(before) {
            print_progress(&format!("VIOLATION: {violation}"));
        }
        Ok(())
    }

    /// Returns the misses since the last call, unless a stall of this process may have caused them.
    fn ignore_stalled(&mut self, misses: Vec<String>) -> Vec<String> {
        let stall = self.stalls.take();
        self.report.stall = self.report.stall.max(stall);
        if stall < self.stall_limit {
            return misses;
        }

        for missed in &misses {
            print_progress(&format!(
                "ignored, because this process, which runs all followers, stalled for {stall:.2?}: {missed}"
            ));
        }
        self.report.ignored_misses += misses.len();
        Vec::new()
    }

    async fn grow(&mut self, to: usize) -> Result<()> {
        while self.supers.members().len() < to {
            let at = self.supers.start_another().await?;
            self.supers.add(at).await?;
            self.load.set_supers(apis(&self.supers)?);
            print_progress(&format!("super-{} joined the group", at + 1));
            self.check(&format!("adding super-{}", at + 1)).await?;
        }
        Ok(())
    }

    /// Removes the leader first, then random supers.
    async fn shrink(&mut self, to: usize) -> Result<()> {
        let mut is_first = true;
        while self.supers.members().len() > to {
            let at = if std::mem::take(&mut is_first) { self.supers.leader().await? } else { self.random_member()? };
            let others = self.supers.members().into_iter().filter(|member| *member != at);
            self.load.set_supers(others.map(|member| self.supers.super_at(member)?.api()).collect::<Result<_>>()?);
            self.supers.remove(at).await?;
            print_progress(&format!("super-{} was removed", at + 1));
            self.check(&format!("removing super-{}", at + 1)).await?;
        }
        Ok(())
    }

    fn random_member(&mut self) -> Result<usize> {
        let members = self.supers.members();
        members.get(self.random.index(members.len())).copied().context("the group has no members")
    }

    async fn kill(&mut self) -> Result<()> {
        let leader = self.supers.leader().await?;
        // Kill it at a random time in a round.
        tokio::time::sleep(Duration::from_millis(self.random.below(1_000))).await;
        self.supers.kill(leader)?;
        let (since_us, since) = (self.load.now_us(), Instant::now());
        let paid = until_async("a write after the kill", async || self.load.first_paid_after(since_us)).await?;
        let resumed = Duration::from_micros(paid - since_us);
        self.report.resume_times.push(resumed);
        // The super stays down for up to 3 s.
        let down_time = Duration::from_millis(self.random.below(3_000));
        tokio::time::sleep(down_time.saturating_sub(since.elapsed())).await;
        self.supers.start(leader).await?;
        print_progress(&format!("killed super-{}, the leader: writes resumed after {resumed:.2?}", leader + 1));
        self.check(&format!("killing super-{}, the leader", leader + 1)).await
    }

    async fn pause(&mut self) -> Result<()> {
        let at = self.random_member()?;
        self.supers.pause(at)?;
        // The pause must have a fixed length, so there is no condition to wait for.
        tokio::time::sleep(PAUSE).await;
        self.supers.resume(at)?;
        print_progress(&format!("paused super-{}", at + 1));
        self.check(&format!("pausing super-{}", at + 1)).await
    }

    /// Causes one of six partitions, depending on `number`. The texts below describe them.
    async fn partition(&mut self, number: usize) -> Result<()> {
        let leader = self.supers.leader().await?;
        let others: Vec<usize> = self.supers.members().into_iter().filter(|at| *at != leader).collect();
        let (Some(&second), Some(&third)) = (others.first(), others.get(1)) else { return Ok(()) };
        let net = &self.supers.net;
        let disconnect = |a: usize, b: usize| net.cut(a, b).and_then(|()| net.cut(b, a));
        let what = match number % 6 {
            0 => {
                disconnect(leader, second)?;
                disconnect(leader, third)?;
                "the leader was disconnected from the other supers"
            }
            1 => {
                disconnect(second, leader)?;
                disconnect(second, third)?;
                "a super that is not the leader was disconnected from the others"
            }
            2 => {
                net.isolate(leader)?;
                "the leader was disconnected from all nodes"
            }
            3 => {
                disconnect(leader, second)?;
                "the leader was disconnected from one of the two others"
            }
            4 => {
                net.cut(second, leader)?;
                net.cut(third, leader)?;
                "the leader received nothing from the others"
            }
            _ => {
                net.cut(leader, second)?;
                net.cut(leader, third)?;
                "the others received nothing from the leader"
            }
        };
        // The partition must have a fixed length.
        tokio::time::sleep(CUT).await;
        self.supers.net.heal()?;
        print_progress(&format!("{what} (leader: super-{})", leader + 1));
        self.check(what).await
    }
}
