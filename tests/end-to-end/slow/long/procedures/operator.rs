//! A cluster, and the procedures that the manual gives its operator.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use cluster::kit::{Process, Site, get, program, run, start_group, start_super, try_get, until};
use cluster::supers::FAKETIME;
use kernel::base::random::Random;
use serde_json::Value;

use super::lost_history::Loss;
use super::mistakes::Mistake;
use super::payouts::Payouts;
use crate::hints::wait_for_voters;

/// The limits of a validator. All records fit into the wide one.
const WIDE_LIMIT: &str = "keep_bytes = 2_000_000_000";
const NARROW_LIMIT: &str = "keep_bytes = 4_000";

/// The files that the operator keeps, as seen from the folder of any node.
pub const EXPORT: &str = "../all.jsonl";
pub const KEYS: &str = "../keys.json";

#[derive(Clone, Copy, Debug)]
pub enum Step {
    Add,
    Replace,
    ReplaceSuper,
    Wipe,
    Backup,
    /// Appends the records since the last export.
    Export,
    /// Gives one validator the narrow limit, or raises that limit again.
    ToggleLimit,
    /// Starts all validators once with clocks by which every record has expired.
    WrongClocks,
    Restore {
        keeps_files: bool,
        times: usize,
    },
    Payout,
    /// Starts all supers from copies of their disks from before this loss.
    OldDisks(Loss),
    /// Restores on one super, which cannot reach the others. Those have closed a payout.
    RestoreDuringPartition,
    Mistake(Mistake),
}

pub struct Operator {
    pub folder: PathBuf,
    pub supers: Vec<Site>,
    pub running: Vec<Process>,
    pub random: Random,
    pub payouts: Payouts,
    pub validators: Vec<(Site, Process)>,
    started_validators: usize,
    backups: usize,
    exported: String,
}

impl Operator {
    pub fn start(folder: &Path, has_group: bool, seed: u64) -> Self {
        let (supers, running) = if has_group {
            let (supers, running) = start_group(folder, "");
            (supers.into(), running)
        } else {
            let (site, running) = start_super(folder, "");
            (vec![site], vec![running])
        };

        Self {
            folder: folder.to_owned(),
            supers,
            running,
            random: Random::new(seed),
            payouts: Payouts::default(),
            validators: Vec::new(),
            started_validators: 0,
            backups: 0,
            exported: String::new(),
        }
    }

    pub fn take(&mut self, step: Step) {
        eprintln!("{step:?}");
        match step {
            Step::Add => self.add_validator(),
            Step::Replace => self.replace_validator(),
            Step::ReplaceSuper => self.replace_first_super(),
            Step::Wipe => {
                let wiped = self.random.index(self.validators.len());
                self.restart_validator(wiped, delete_data);
            }
            Step::Backup => {
                self.operate(&format!("cluster backup ../{}.backup --no-records", self.backups));
                self.backups += 1;
            }
            Step::Export => self.export(),
            Step::ToggleLimit => self.toggle_limit(),
            Step::WrongClocks => self.start_with_wrong_clocks(),
            Step::Restore { keeps_files, times } => {
                let backup = self.any_backup();
                self.restore(&backup, keeps_files, times);
                self.finish_restore(keeps_files);
                self.pay(!keeps_files);
            }
            Step::Payout => self.pay(false),
            Step::OldDisks(loss) => self.start_from_old_disks(loss),
            Step::RestoreDuringPartition => self.restore_during_partition(),
            Step::Mistake(mistake) => mistake.make(self),
        }
        self.wait_for_copies();
    }

    /// Only keys, configs, a backup of any age, the export and its `keys.json` survive.
    pub fn lose_all_data_and_rebuild(&mut self) {
        eprintln!("losing all data");
        for (site, running) in &mut self.validators {
            running.end();
            delete_data(site);
        }

        let backup = self.any_backup();
        self.restore(&backup, false, 1);
        for (site, running) in &mut self.validators {
            *running = site.start();
        }
        self.finish_restore(false);
        self.validators.iter().for_each(|(_, running)| wait_for_connection(running));

        self.full_validator().run_ok(&["record", "import", EXPORT, "--keys", KEYS]);
        self.wait_for_copies();
    }

    pub fn any_backup(&mut self) -> String {
        format!("../{}.backup", self.random.index(self.backups))
    }

    /// Any validator with the wide limit.
    pub fn full_validator(&mut self) -> Site {
        let full: Vec<&Site> = self.validators.iter().map(|(site, _)| site).filter(|site| !is_narrow(site)).collect();
        full[self.random.index(full.len())].clone()
    }

    /// Runs a command on the first super until it succeeds.
    pub fn operate(&self, line: &str) {
        until(line, || {
            run(&self.supers[0].folder, &line.split(' ').collect::<Vec<_>>()).status.success().then_some(())
        });
    }

    /// Waits for what the manual tells the operator to wait for.
    pub fn wait_for_copies(&self) {
        until("every validator to miss no records", || {
            let list = try_get(&self.supers[0].api, "/v1/validators")?;
            let is_complete = |row: &Value| row["connected"] == true && row["records_missing"] == 0;
            list["validators"].as_array()?.iter().all(is_complete).then_some(())
        });
    }

    pub fn add_to_set(&self, validator: &Site) {
        let key = validator.run_ok(&["key", "show", "node.key"]);
        self.operate(&format!("validators add {}@{} --name {}", key.trim(), validator.grpc, validator.name));
    }

    fn add_validator(&mut self) {
        self.started_validators += 1;
        let site = Site::of_validator(&self.folder, &format!("v-{}", self.started_validators), &self.supers[0]);
        site.add_config(&format!("[records]\nkeep_days = 30\n{WIDE_LIMIT}\n"));

        let running = site.start();
        self.add_to_set(&site);
        self.validators.push((site, running));
    }

    fn replace_validator(&mut self) {
        let old = self.random.index(self.validators.len());
        self.take(Step::Add);

        let (site, running) = self.validators.remove(old);
        self.operate(&format!("validators remove {}", site.name));
        running.stop();
        fs::remove_dir_all(site.folder).unwrap();
    }

    fn restart_validator(&mut self, at: usize, meanwhile: impl FnOnce(&Site)) {
        let (site, running) = &mut self.validators[at];
        running.end();
        meanwhile(site);
        *running = site.start();
        wait_for_connection(running);
    }

    fn toggle_limit(&mut self) {
        let Some(at) = self.validators.iter().position(|(site, _)| is_narrow(site)) else {
            let at = self.random.index(self.validators.len());
            self.restart_validator(at, |site| site.edit_config(WIDE_LIMIT, NARROW_LIMIT));

            let full = self.full_validator();
            let narrow = &self.validators[at].0;
            return until("the limit to apply", || (stored(&full) > 2 * stored(narrow)).then_some(()));
        };

        let all = stored(&self.full_validator());
        self.restart_validator(at, |site| site.edit_config(NARROW_LIMIT, WIDE_LIMIT));
        until("the deleted records to return", || (stored(&self.validators[at].0) >= all).then_some(()));
    }

    /// All clocks are wrong at once, because a validator with the right time would repair the others.
    fn start_with_wrong_clocks(&mut self) {
        if !Path::new(FAKETIME).exists() {
            return test_support::skip("the procedures had no wrong clocks, which need the package faketime");
        }

        self.validators.iter_mut().for_each(|(_, running)| running.end());
        for (site, running) in &mut self.validators {
            let mut ahead = Command::new(program());
            ahead.arg("run").env("LD_PRELOAD", FAKETIME).env("FAKETIME", "+40d");
            ahead.env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
            *running = Process::spawn(&site.name, &site.folder, &mut ahead, Stdio::piped());
            wait_for_connection(running);
        }
        self.wait_for_copies();

        for at in 0..self.validators.len() {
            self.restart_validator(at, |_| {});
        }
    }

    fn export(&mut self) {
        let last: Option<Value> = self.exported.lines().next_back().map(|line| serde_json::from_str(line).unwrap());
        let place = last.as_ref().map_or("0", |line| line["place"].as_str().unwrap());
        let source = self.full_validator();

        self.exported +=
            &source.run_ok(&["record", "watch", "--after", place, "--once", "--output", "json", "--api", &source.api]);
        fs::write(source.folder.join(EXPORT), &self.exported).unwrap();
        fs::write(source.folder.join(KEYS), source.run_ok(&["validators", "keys", "--api", &self.supers[0].api]))
            .unwrap();
    }

    pub fn restore(&mut self, backup: &str, keeps_files: bool, times: usize) {
        self.stop_for_restore();
        let (first, others) = self.supers.split_first().unwrap();

        for _ in 0..times {
            if keeps_files {
                // The backup may be of the other side of a fork.
                first.run_ok(&["cluster", "restore", backup, "--replace", "--previous", "data"]);
            } else {
                delete_data(first);
                first.run_ok(&["cluster", "restore", backup, "--no-previous"]);
            }
        }

        self.running.push(first.start());
        for other in others {
            delete_data(other);
            // With `cluster.auto_join`, an empty super adds itself.
            self.running.push(Process::start(&other.name, &other.folder, &["run"]));
        }
    }

    pub fn finish_restore(&self, keeps_files: bool) {
        if !keeps_files {
            self.validators.iter().for_each(|(site, _)| self.add_to_set(site));
        }
        self.operate("cluster confirm-restore --yes");
        wait_for_voters(&self.supers[0], self.supers.len() as u64);
    }
}

pub fn is_narrow(validator: &Site) -> bool {
    validator.config().contains(NARROW_LIMIT)
}

fn stored(validator: &Site) -> u64 {
    get(&validator.api, "/v1/status")["records_kept"].as_u64().unwrap()
}

/// Also deletes the folders that earlier restores have set aside.
fn delete_data(site: &Site) {
    for entry in fs::read_dir(&site.folder).unwrap().map(Result::unwrap) {
        if entry.file_name().to_string_lossy().starts_with("data") {
            fs::remove_dir_all(entry.path()).unwrap();
        }
    }
}

fn wait_for_connection(validator: &Process) {
    validator.wait_for_line("its connection", |line| line.contains("connected to a super"));
}
