//! Old disks return, and the operator follows the advice of the alert.

use std::process::Command;

use cluster::kit::{Process, last_round, run_err, seal_record, try_get, until};
use kernel::Digest;

use super::operator::{Operator, is_narrow};
use crate::hints::wait_for_voters;

const NEWEST_BACKUP: &str = "../newest.backup";

/// What the old disks lack.
#[derive(Clone, Copy, Debug)]
pub enum Loss {
    /// Rounds with a payout, which a backup has.
    Payout,
    /// A sealed record.
    Records,
    /// A restore, which the validators have followed.
    Restore,
}

impl Operator {
    pub fn start_from_old_disks(&mut self, loss: Loss) {
        self.restart_supers("cp -a data copy");
        self.make_history(loss);
        self.restart_supers("rm -r data*; mv copy data");

        let advice = self.wait_for_advice(loss);
        let first = &self.supers[0];
        for refused in
            [&["payout", "close", "again", "--after", "none", "--yes"][..], &["cluster", "confirm-restore", "--yes"]]
        {
            let (_, error) = run_err(&first.folder, refused);
            assert!(error.contains("--replace"), "{error}");
        }

        self.follow(&advice, matches!(loss, Loss::Payout));
        self.end_refusals();
        self.seal_and_find(&format!("after the loss of {loss:?}"));
        self.pay(false);
    }

    fn restart_supers(&mut self, meanwhile: &str) {
        self.running.drain(..).for_each(Process::kill);
        for site in &self.supers {
            assert!(Command::new("sh").args(["-ec", meanwhile]).current_dir(&site.folder).status().unwrap().success());
        }
        self.running = self.supers.iter().map(|site| Process::start(&site.name, &site.folder, &["run"])).collect();
        until("a leader", || try_get(&self.supers[0].api, "/v1/payouts"));
    }

    fn make_history(&mut self, loss: Loss) {
        match loss {
            Loss::Payout => {
                self.close_and_export(0);
                self.operate(&format!("cluster backup {NEWEST_BACKUP} --force --no-records"));

                let paid = last_round(&self.supers[0].api);
                for (site, _) in &self.validators {
                    let checked = || try_get(&site.api, "/v1/status")?["checked_round"].as_u64();
                    until("a check", || checked().filter(|round| *round > paid));
                }
            }
            Loss::Records => self.seal_and_find("only on the newer disks"),
            Loss::Restore => {
                let backup = self.any_backup();
                self.restore(&backup, true, 1);
                self.finish_restore(true);
                self.wait_for_copies();
            }
        }
    }

    /// The hint of the alert.
    fn wait_for_advice(&self, loss: Loss) -> String {
        let words = if matches!(loss, Loss::Records) { "orders no record" } else { "has lost history" };
        until("the alert about lost history", || {
            let status = try_get(&self.supers[0].api, "/v1/status")?;
            let mut alerts = status["alerts"].as_array()?.iter();
            let alert = alerts.find(|alert| alert["code"] == "restore_unconfirmed")?;
            alert.to_string().contains(words).then(|| alert["hint"].as_str().unwrap().to_owned())
        })
    }

    fn follow(&mut self, advice: &str, has_newer_backup: bool) {
        let commands: Vec<&str> = advice.split('`').filter_map(|text| text.strip_prefix("pingward ")).collect();
        let [restore, rejoin, confirm] = commands[..] else { panic!("{advice}") };
        let mut restore: Vec<&str> = restore.split(' ').collect();
        if has_newer_backup {
            assert!(advice.contains("add its file and --no-previous"), "{advice}");
            restore.extend([NEWEST_BACKUP, "--no-previous"]);
        }

        self.stop_for_restore();
        let (first, others) = self.supers.split_first().unwrap();
        first.run_ok(&restore);
        self.running.push(first.start());
        for other in others {
            other.run_ok(&rejoin.split(' ').collect::<Vec<_>>());
            self.running.push(Process::start(&other.name, &other.folder, &["run"]));
        }
        wait_for_voters(first, self.supers.len() as u64);

        // Without a previous folder, the restore's report lists the validators as lost.
        if has_newer_backup {
            self.validators.iter().for_each(|(site, _)| self.add_to_set(site));
        }
        if !has_newer_backup {
            let report = self.supers[0].run_ok(&["cluster", "confirm-restore", "--dry-run"]);
            assert!(report.contains("history ("), "{report}");
        }
        self.operate(&format!("{confirm} --yes"));
        self.wait_for_copies();
    }

    /// A validator that has seen the old disks' rounds refuses until its operator accepts the restored cluster.
    fn end_refusals(&mut self) {
        let round = last_round(&self.supers[0].api);
        for (site, running) in &mut self.validators {
            if !site.folder.join("data/statements.refusal").exists() {
                continue;
            }

            running.end();
            let accepted = format!("accept_until_round = {round}");
            match site.config().lines().find(|line| line.starts_with("accept_until_round")) {
                Some(earlier) => site.edit_config(earlier, &accepted),
                None => site.add_config(&format!("[statements]\n{accepted}\n")),
            }
            *running = site.start();
        }
    }

    fn seal_and_find(&mut self, text: &str) {
        let digest = seal_record(&self.full_validator(), text);
        let body = Digest::of(text.as_bytes());
        for (site, _) in self.validators.iter().filter(|(site, _)| !is_narrow(site)) {
            until("the record on each validator", || {
                let page = try_get(&site.api, &format!("/v1/records?body={body}"))?;
                page["records"].as_array()?.iter().any(|record| record["digest"] == digest.as_str()).then_some(())
            });
        }
    }
}
