//! Changes policies under load and kills the leader at different times: before staging, before all supers are ready,
//! and before and after the new policy decides its first round. Some changes are rollbacks.

use anyhow::{Context as _, Result, ensure};
use api::operation::Call;
use config::builtin;
use http::Method;
use serde_json::{Value, json};

use super::{Run, print_progress};
use crate::kit::until_async;
use crate::supers::{get, read};

/// A policy change that took effect.
#[derive(Clone, Debug)]
pub struct Change {
    slot: &'static str,
    /// The first round with the new policy.
    round: u64,
    digest: String,
    /// Whether no super was killed during the change. Only then does the length of the round show the cost of the
    /// change.
    without_kill: bool,
}

/// The phase of a change in which the leader is killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KillPhase {
    /// Before the policy is staged, or before the rollback.
    Staging,
    /// After staging, before all supers are ready.
    Acknowledging,
    /// After the activation, before the new policy decides.
    Activating,
    /// After the first round that the new policy decided.
    Deciding,
    Never,
}

const KILL_PHASES: [KillPhase; 5] =
    [KillPhase::Staging, KillPhase::Acknowledging, KillPhase::Never, KillPhase::Activating, KillPhase::Deciding];
/// One in this many changes is a rollback.
const ROLLBACK: usize = 3;

impl Run<'_> {
    /// Stages and activates another policy, or rolls back the last change.
    pub(super) async fn swap(&mut self, number: usize) -> Result<()> {
        let slot = if number.is_multiple_of(2) { "ban" } else { "reward" };
        let phase = KILL_PHASES.get(number % KILL_PHASES.len()).copied().unwrap_or(KillPhase::Never);
        let is_rollback = number % ROLLBACK == ROLLBACK - 1 && self.changes.iter().any(|change| change.slot == slot);
        let (digest, what) = if is_rollback {
            let digest = self.policy_digest(slot, "previous").await?.context("the slot has no previous policy")?;
            self.kill_leader_if(phase, KillPhase::Staging).await?;
            self.request_change((slot, "rollback"), &digest, &json!({ "reason": "faults" })).await?;
            (digest, "rolled back")
        } else {
            self.kill_leader_if(phase, KillPhase::Staging).await?;
            let digest = self.stage(slot, number).await?;
            self.kill_leader_if(phase, KillPhase::Acknowledging).await?;
            self.wait_until_ready(slot, &digest).await?;
            let body = json!({ "digest": digest, "reason": "faults" });
            self.request_change((slot, "activate"), &digest, &body).await?;
            (digest, "activated")
        };
        self.kill_leader_if(phase, KillPhase::Activating).await?;
        let round = self.first_round(slot, &digest).await?;
        self.kill_leader_if(phase, KillPhase::Deciding).await?;
        let without_kill = phase == KillPhase::Never;
        print_progress(&format!("{slot} policy {what} from round {round}; killed the leader: {phase:?}"));
        self.changes.push(Change { slot, round, digest, without_kill });
        self.check(&format!("swap {}", number + 1)).await
    }

    /// Kills the leader if `phase`, the planned time of the kill, is the current phase.
    async fn kill_leader_if(&mut self, phase: KillPhase, current: KillPhase) -> Result<()> {
        if phase == current { self.kill().await } else { Ok(()) }
    }

    /// The digest of a slot's policy: `field` is a field such as `previous`.
    async fn policy_digest(&self, slot: &str, field: &str) -> Result<Option<String>> {
        let api = self.supers.super_at(self.supers.leader().await?)?.api()?;
        let policies = get(&api, "/v1/policies").await?;
        Ok(policies["slots"][slot][field]["digest"].as_str().map(Into::into))
    }

    /// Stages a policy with a config that was not used before. No config changes the standing of members that are up.
    async fn stage(&self, slot: &'static str, number: usize) -> Result<String> {
        let (name, config) = match slot {
            "ban" => ("ban-strikes", json!({ "warn": 1, "suspend": 2, "ban": 3, "ban_rounds": 11 + number })),
            _ => ("reward-flat", json!({ "points_per_round": 101 + number })),
        };
        let builtin = builtin::find(name).context("there is no such builtin policy")?;
        let (route, config) = (format!("/v1/policies/{slot}"), config.to_string());
        let mut last_error = String::new();
        let staged = until_async("a policy to be staged", async || {
            for at in self.supers.members() {
                let parts = [("component", builtin.component), ("config", config.as_bytes())];
                match self.supers.all().get(at)?.admin().upload(&Call::unchecked(Method::POST, &route), &parts).await {
                    Ok(answer) => return answer["digest"].as_str().map(Into::into),
                    Err(failure) => last_error = failure.to_string(),
                }
            }
            None
        });
        staged.await.with_context(|| last_error.clone())
    }

    /// Waits until every super is ready. A majority would be enough for an activation, but a super that never becomes
    /// ready must be detected.
    async fn wait_until_ready(&self, slot: &str, digest: &str) -> Result<()> {
        until_async("all supers to be ready for a policy", async || {
            let at = *self.supers.members().first()?;
            let policies = read(&self.supers.all().get(at)?.api().ok()?, "/v1/policies").await?;
            let staged = policies["slots"][slot]["staged"].as_array()?;
            let policy = staged.iter().find(|policy| policy["digest"] == digest)?;
            policy["replicas"].as_array()?.iter().all(|replica| replica["state"] == "ready").then_some(())
        })
        .await
    }

    /// Requests an activation or rollback until it succeeds. Checks the result before each retry, because an answer
    /// may have been lost.
    async fn request_change(&self, (slot, what): (&str, &str), digest: &str, body: &Value) -> Result<()> {
        let (mut last_error, route) = (String::new(), format!("/v1/policies/{slot}/{what}"));
        let accepted = until_async(&route, async || {
            for at in self.supers.members() {
                let policies = read(&self.supers.all().get(at)?.api().ok()?, "/v1/policies").await;
                let Some(row) = policies.as_ref().map(|policies| &policies["slots"][slot]) else { continue };
                if row["active"]["digest"] == digest || row["scheduled"]["digest"] == digest {
                    return Some(());
                }
                match self
                    .supers
                    .all()
                    .get(at)?
                    .admin()
                    .send(Call::<_, Value>::unchecked(Method::POST, &route), body)
                    .await
                {
                    Ok(_) => return Some(()),
                    Err(failure) => last_error = failure.to_string(),
                }
            }
            None
        });
        accepted.await.with_context(|| last_error.clone())
    }

    /// The first settled round with this policy.
    async fn first_round(&self, slot: &str, digest: &str) -> Result<u64> {
        until_async("a policy to take effect", async || {
            let at = self.supers.leader().await.ok()?;
            let page = read(&self.supers.all().get(at)?.api().ok()?, "/v1/rounds?limit=100").await?;
            let rounds = page["rounds"].as_array()?;
            let last = rounds.last().filter(|round| round["policies"][slot] == digest)?;
            let other = rounds.iter().rev().find(|round| round["policies"][slot] != digest);
            Some(other.map_or(&last["round"], |round| &round["round"]).as_u64()? + u64::from(other.is_some()))
        })
        .await
    }

    /// Checks that all supers used the right policies in all rounds, and compares the length of rounds with and without
    /// a change.
    pub(super) async fn check_swaps(&mut self) -> Result<()> {
        let Some(first) = self.changes.first() else { return Ok(()) };
        let from = first.round.saturating_sub(1);
        let mut rounds_by_super = Vec::new();
        for at in self.supers.members() {
            rounds_by_super.push(self.rounds_of(at, from).await?);
        }
        let rounds = rounds_by_super.first().context("the group has no members")?;
        let common = rounds_by_super.iter().map(Vec::len).min().unwrap_or_default();
        ensure!(common > 2, "the supers have only {common} rounds in common");
        for (at, other) in self.supers.members().into_iter().zip(&rounds_by_super) {
            let differs = rounds.iter().zip(other).find(|(a, b)| {
                (&a["round"], &a["digest"], &a["policies"]) != (&b["round"], &b["digest"], &b["policies"])
            });
            if let Some((a, b)) = differs {
                self.report.violations.push(format!("super-{} has a different round: {b}, expected {a}", at + 1));
            }
        }
        let mut lengths = (Vec::new(), Vec::new());
        for pair in rounds.windows(2) {
            let [before, round] = pair else { continue };
            let (last, now) = (
                before["round"].as_u64().context("no `round` in a round")?,
                round["round"].as_u64().context("no `round` in a round")?,
            );
            if now != last + 1 {
                self.report.violations.push(format!("round {now} follows round {last}"));
            }
            for slot in ["ban", "reward"] {
                let active = self.changes.iter().rev().find(|change| change.slot == slot && change.round <= now);
                if let Some(change) = active.filter(|change| round["policies"][slot] != *change.digest) {
                    let violation =
                        format!("round {now} was decided by {}, not {}", round["policies"][slot], change.digest);
                    self.report.violations.push(violation);
                }
            }
            let ms = round["time_ms"]
                .as_u64()
                .context("no `time_ms` in a round")?
                .saturating_sub(before["time_ms"].as_u64().context("no `time_ms` in a round")?);
            let swapped = self.changes.iter().find(|change| change.round == now);
            match swapped {
                Some(change) if change.without_kill => lengths.0.push(ms),
                Some(_) => {}
                None if round["suspect"] == false => lengths.1.push(ms),
                None => {}
            }
        }
        self.report.swaps = self.changes.len();
        self.report.swap_rounds = (median(&mut lengths.0), lengths.0.last().copied(), median(&mut lengths.1));
        Ok(())
    }

    async fn rounds_of(&self, at: usize, from: u64) -> Result<Vec<Value>> {
        let (api, mut after, mut all) = (self.supers.super_at(at)?.api()?, from.saturating_sub(1), Vec::new());
        loop {
            let page = get(&api, &format!("/v1/rounds?limit=1000&after={after}")).await?;
            all.extend(page["rounds"].as_array().context("no `rounds` in /v1/rounds")?.iter().cloned());
            match page["next"].as_u64() {
                Some(next) => after = next,
                None => return Ok(all),
            }
        }
    }
}

/// Sorts the lengths and returns their median; `None` if there are none.
fn median(lengths: &mut [u64]) -> Option<u64> {
    lengths.sort_unstable();
    lengths.get(lengths.len() / 2).copied()
}
