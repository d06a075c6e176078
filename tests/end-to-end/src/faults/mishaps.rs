//! Operational faults: no network, a wrong clock, a frozen disk, an old copy of a data folder, new addresses, and
//! restoring the cluster from a backup. None of these faults may cause strikes or lose acknowledged data.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use api::operation::Read;
use commands::text::pluralize;
use http::Method;
use serde_json::Value;

use super::{Run, print_progress};
use crate::followers::Followers;
use crate::kit::until_async;
use crate::supers::{Supers, get, read};

/// Clock offsets in hours. Each wrong clock uses the next one.
const CLOCK_HOURS: [i32; 3] = [8, -3, 20];
const CLOCK_WRONG: Duration = Duration::from_secs(4);
/// Duration of a frozen disk.
const FROZEN: Duration = Duration::from_secs(12);
/// Age of the copied data folder when it is restored.
const COPY_AGE: Duration = Duration::from_secs(3);

impl Run<'_> {
    /// Causes each fault `times` times.
    pub(super) async fn mishaps(&mut self, times: usize) -> Result<()> {
        for number in 1..=times {
            self.cut_network().await.with_context(|| format!("network cut {number}"))?;
            self.shift_clock(number).await.with_context(|| format!("wrong clock {number}"))?;
            self.freeze_disk().await.with_context(|| format!("frozen disk {number}"))?;
            self.restore_old_copy().await.with_context(|| format!("old copy {number}"))?;
            self.change_addresses().await.with_context(|| format!("new addresses {number}"))?;
        }
        Ok(())
    }

    /// Disconnects all supers from the network for some time.
    async fn cut_network(&mut self) -> Result<()> {
        let length = Duration::from_millis(1_000 + self.random.below(12_000));
        for at in self.supers.members() {
            self.supers.net.isolate(at)?;
        }
        tokio::time::sleep(length).await;
        self.supers.net.heal()?;
        print_progress(&format!("all supers had no network for {length:.1?}"));
        self.check("a cut of the network of all supers").await
    }

    /// Sets a super's clock to a wrong time and back.
    async fn shift_clock(&mut self, number: usize) -> Result<()> {
        let (at, hours) = (self.random_member()?, CLOCK_HOURS[number % CLOCK_HOURS.len()]);
        if !self.supers.set_clock(at, hours)? {
            print_progress("skipping clock changes: the package faketime is not installed");
            return Ok(());
        }
        tokio::time::sleep(CLOCK_WRONG).await;
        self.supers.set_clock(at, 0)?;
        print_progress(&format!("the clock of super-{} was {hours} h off", at + 1));
        self.check("a clock that jumped").await
    }

    /// Freezes the leader's disk. Another super must take over and serve clients.
    async fn freeze_disk(&mut self) -> Result<()> {
        let leader = self.supers.leader().await?;
        if !self.supers.freeze(leader, true)? {
            print_progress("skipping frozen disks: this needs root and loop devices");
            return Ok(());
        }
        let since_us = self.load.now_us();
        let paid = until_async("a write while the disk is frozen", async || self.load.first_paid_after(since_us)).await;
        tokio::time::sleep(FROZEN).await;
        self.supers.freeze(leader, false)?;
        let resumed = Duration::from_micros(paid? - since_us);
        print_progress(&format!(
            "the disk of super-{}, the leader, was frozen: writes resumed after {resumed:.2?}",
            leader + 1
        ));
        self.check("a frozen disk").await
    }

    /// Restarts a super with an old copy of its data folder. The copy lacks acknowledged entries, so the super must not
    /// vote until it is added again with an empty folder.
    async fn restore_old_copy(&mut self) -> Result<()> {
        let leader = self.supers.leader().await?;
        let members = self.supers.members();
        let at = members.into_iter().find(|at| *at != leader).context("the group has only one super")?;
        self.supers.copy_data(at)?;
        // Clients continue, so the copy lacks the entries that this super acknowledges now.
        tokio::time::sleep(COPY_AGE).await;
        self.supers.kill(at)?;
        self.supers.restore_copy(at)?;
        self.supers.start(at).await?;
        let api = self.supers.super_at(at)?.api()?;
        let rejected = until_async("the old copy to be rejected", async || {
            let ready = read_any(&api, "/readyz").await?;
            let text = ready.to_string();
            (text.contains("acknowledged") || text.contains("older copy")).then_some(text)
        });
        rejected.await.with_context(|| self.supers.all_last_log_lines())?;
        self.supers.remove(at).await?;
        self.supers.clear_data(at)?;
        self.supers.start(at).await?;
        self.supers.add(at).await?;
        print_progress(&format!(
            "super-{} restarted with an old copy of its data: it was rejected, and added again",
            at + 1
        ));
        self.check("an old copy of a data folder").await
    }

    /// Restarts all supers. All except one get new addresses, so the log has wrong addresses for a majority.
    async fn change_addresses(&mut self) -> Result<()> {
        let members = self.supers.members();
        let moved: Vec<usize> = members.into_iter().skip(1).collect();
        if !self.supers.change_addresses(&moved).await? {
            print_progress("skipping address changes: this needs network namespaces");
            return Ok(());
        }
        self.load.set_supers(super::apis(&self.supers)?);
        let since = Instant::now();
        until_async("all followers to reach two supers again", async || {
            let (mut streams, mut members) = (0, 0);
            for api in super::apis(&self.supers).ok()? {
                let status = read(&api, "/v1/status").await?;
                streams += status["connected"].as_u64()?;
                members = members.max(status["queue"].as_u64()?);
            }
            (members > 0 && streams >= 2 * members).then_some(())
        })
        .await
        .with_context(|| self.supers.all_last_log_lines())?;
        let elapsed = since.elapsed();
        print_progress(&format!(
            "{} restarted with new addresses: all followers found the new addresses after {elapsed:.1?}",
            pluralize(&moved.len(), "super", "supers")
        ));
        self.check("new addresses").await
    }
}

/// Reads a response. If it is an error, returns its text as a JSON string.
async fn read_any(api: &commands::client::ApiClient, route: &str) -> Option<Value> {
    match tokio::time::timeout(Duration::from_secs(3), api.get(Read::<Value>::unchecked(Method::GET, route)))
        .await
        .ok()?
    {
        Ok(value) => Some(value),
        Err(failure) => Some(Value::String(format!("{failure} {failure:?}"))),
    }
}

/// Restores the cluster from a backup on one super, and adds the others again. No clients run in that time.
pub(super) async fn restore(supers: &mut Supers, followers: &Followers) -> Result<()> {
    let leader = supers.leader().await?;
    let count = followers.keys.len();
    let before = get(&supers.super_at(leader)?.api()?, "/v1/rewards?limit=1000").await?;
    supers.backup(leader)?;
    let members = supers.members();
    for at in &members {
        supers.kill(*at)?;
        supers.clear_data(*at)?;
    }
    supers.restore(leader).await?;
    let api = supers.super_at(leader)?.api()?;
    let reconnected = until_async("all followers to reconnect", async || {
        let status = read(&api, "/v1/status").await?;
        (status["connected"].as_u64()? >= count as u64).then_some(())
    });
    reconnected.await.with_context(|| supers.all_last_log_lines())?;
    for at in members.into_iter().filter(|at| *at != leader) {
        supers.start(at).await?;
        supers.add(at).await?;
    }
    supers.wait_until_healthy().await?;
    print_progress("the cluster was restored from a backup, and all followers reconnected automatically");
    let after = get(&api, "/v1/rewards?limit=1000").await?;
    let issued = |rewards: &Value| rewards["total_issued"].as_i64().context("no `total_issued` in /v1/rewards");
    ensure!(issued(&after)? >= issued(&before)?, "points were lost: {before} became {after}");
    Ok(())
}
