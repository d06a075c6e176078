//! An operator that copies disks, puts them back, and follows the manual's restore and the hints of its refusals.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use cluster::kit::{Process, Site, if_present, run, start_group, start_super, wait_for_rounds};

use super::payer::{assert_says, list_payouts};
use crate::hints::wait_for_voters;

const RESTORE: [&str; 4] = ["cluster", "restore", "--replace", "--keep-supers"];
/// The super that can stay down while the others run.
const THIRD: usize = 2;

#[derive(Clone, Copy, Debug)]
pub enum Source {
    OwnFiles,
    Backup(usize),
    NewestBackup,
    /// All data folders are lost.
    BackupAlone(usize),
}

/// What the operator does if a command refuses to drop something.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice {
    Keep,
    GiveUp,
}

/// The digests of some payouts.
type Digests = BTreeSet<String>;

pub struct Operator {
    supers: Vec<Site>,
    running: Vec<Process>,
    /// The payouts of the third super, while it is down.
    away: Option<Digests>,
    /// The value of `away` at each copy of the disks.
    copies: Vec<Option<Digests>>,
    /// The names of the payouts in each backup.
    backups: Vec<Vec<String>>,
}

fn copy_folder(from: &Path, to: &Path) {
    if_present(fs::remove_dir_all(to));
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

/// Returns the error of a command that fails.
fn refusal_of(site: &Site, arguments: &[&str]) -> Option<String> {
    let output = run(&site.folder, arguments);
    eprintln!("  {}: {}: {}", site.name, arguments.join(" "), output.status);
    (!output.status.success()).then(|| String::from_utf8(output.stderr).unwrap())
}

#[track_caller]
fn succeed(site: &Site, arguments: &[&str]) {
    if let Some(refusal) = refusal_of(site, arguments) {
        panic!("the operator is stuck: {refusal}");
    }
}

impl Operator {
    pub fn start(folder: &Path, supers: usize) -> Self {
        let (supers, running) = if supers == 1 {
            let (site, running) = start_super(folder, "");
            (vec![site], vec![running])
        } else {
            let (sites, running) = start_group(folder, "");
            (sites.into(), running)
        };
        Self { supers, running, away: None, copies: Vec::new(), backups: Vec::new() }
    }

    /// A super that always runs between two steps.
    pub fn site(&self) -> &Site {
        &self.supers[0]
    }

    fn payout_digests(&self) -> Digests {
        list_payouts(self.site()).into_iter().map(|payout| payout.digest.to_string()).collect()
    }

    fn start_supers(&mut self) {
        let count = if self.away.is_some() { THIRD } else { self.supers.len() };
        self.running =
            self.supers[..count].iter().map(|site| Process::start(&site.name, &site.folder, &["run"])).collect();
        wait_for_rounds(&self.site().api, 1);
    }

    pub fn back_up(&mut self) {
        self.site().run_ok(&["cluster", "backup", &format!("../{}.backup", self.backups.len())]);
        self.backups.push(list_payouts(self.site()).into_iter().map(|payout| payout.name).collect());
    }

    pub fn backup_with(&self, payout: &str) -> Option<usize> {
        self.backups.iter().rposition(|names| names.iter().any(|name| name == payout))
    }

    pub fn copy_disks(&mut self) {
        self.running.clear();
        for site in &self.supers {
            copy_folder(&site.folder, &site.folder.with_extension(self.copies.len().to_string()));
        }
        self.copies.push(self.away.clone());
        self.start_supers();
    }

    pub fn put_back(&mut self, copy: usize) {
        self.away.clone_from(&self.copies[copy % self.copies.len()]);
        self.replace_disks(copy, self.supers.len());
    }

    /// The only super is its own majority.
    pub fn put_back_majority(&mut self, copy: usize) {
        if self.supers.len() > THIRD && self.away.is_none() {
            // This read also waits until the third super has all payouts.
            self.away =
                Some(list_payouts(&self.supers[THIRD]).into_iter().map(|payout| payout.digest.to_string()).collect());
        }
        self.replace_disks(copy, THIRD);
    }

    fn replace_disks(&mut self, copy: usize, count: usize) {
        self.running.clear();
        for site in self.supers.iter().take(count) {
            copy_folder(&site.folder.with_extension((copy % self.copies.len()).to_string()), &site.folder);
        }
        self.start_supers();
    }

    /// Returns the report that the operator has confirmed.
    pub fn restore(&mut self, at: usize, source: Source, choice: Choice) -> String {
        let mut on_disks = self.payout_digests();
        on_disks.extend(self.away.take().into_iter().flatten());
        self.running.clear();
        if matches!(source, Source::BackupAlone(_)) {
            self.lose_data();
            on_disks.clear();
        }

        let mut others = self.supers.clone();
        let founder = others.remove(at % self.supers.len());
        self.restore_on(&founder, source, choice);
        self.running.push(founder.start());
        self.rejoin(&founder, &others, choice);
        self.running.extend(others.iter().map(|site| Process::start(&site.name, &site.folder, &["run"])));
        wait_for_voters(&founder, self.supers.len() as u64);
        wait_for_rounds(&self.site().api, 1);

        if choice == Choice::Keep {
            assert!(self.payout_digests().is_superset(&on_disks), "a payout was given up without an option");
        }
        let report = founder.run_ok(&["cluster", "confirm-restore", "--dry-run"]);
        founder.run_ok(&["cluster", "confirm-restore", "--yes"]);
        report
    }

    fn lose_data(&self) {
        for site in &self.supers {
            assert!(
                Command::new("sh").args(["-ec", "rm -r data*"]).current_dir(&site.folder).status().unwrap().success()
            );
        }
    }

    fn restore_on(&self, site: &Site, source: Source, choice: Choice) {
        let number = match source {
            Source::OwnFiles => return succeed(site, &RESTORE),
            Source::Backup(number) | Source::BackupAlone(number) => number % self.backups.len(),
            Source::NewestBackup => self.backups.len() - 1,
        };
        let backup = format!("../{number}.backup");
        let restore = [&RESTORE[..], &[&backup]].concat();
        let Some(refusal) = refusal_of(site, &restore) else { return };

        assert_says(&refusal, "would give up payouts of this data folder: payout-");
        assert_says(&refusal, "add --no-previous");
        let folder = refusal.split_whitespace().skip_while(|word| *word != "--previous").nth(1).unwrap();
        match choice {
            Choice::Keep => succeed(site, &[&restore[..], &["--previous", folder.trim_end_matches(',')]].concat()),
            Choice::GiveUp => succeed(site, &[&restore[..], &["--no-previous"]].concat()),
        }
    }

    fn rejoin(&mut self, founder: &Site, others: &[Site], choice: Choice) {
        let mut has_restored_again = false;
        for other in others {
            let Some(refusal) = refusal_of(other, &["cluster", "rejoin"]) else { continue };
            assert_says(&refusal, "To give them up, run `pingward cluster rejoin --force`");
            assert_says(&refusal, "run `pingward cluster restore --replace --keep-supers --previous DIR`");
            if choice == Choice::GiveUp {
                succeed(other, &["cluster", "rejoin", "--force"]);
                continue;
            }

            self.running.clear();
            succeed(founder, &[&RESTORE[..], &["--previous", &format!("../{}/data", other.name)]].concat());
            self.running.push(founder.start());
            has_restored_again = true;
        }

        if has_restored_again {
            others.iter().for_each(|other| succeed(other, &["cluster", "rejoin"]));
        }
    }
}
