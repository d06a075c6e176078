//! Runs the command of the backup timer between mishaps, on a disk of the documented size. Whenever a run or an audit
//! succeeds, a new cluster is restored from that backup, and must have exactly the records that were sealed.
//!
//! `SEEDS=all` tries more orders of the mishaps.

mod rehearsal;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use cluster::kit::{
    Process, Site, get, if_present, in_own_network, program, run, seal_record, start_super, until, wait_for_rounds,
};
use kernel::base::random::Random;
use local::disk_space::Space;
use rehearsal::restored_records;

const KEEP: u64 = 2;
const TIMER: [&str; 5] = ["cluster", "backup", "../disk/backups", "--keep", "2"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mishap {
    DamagePack,
    CutPack,
    DeletePack,
    DamageBackup,
    CutBackup,
    FillDisk,
    KillRun,
    StopValidator,
    ReturnToSnapshot,
}

const MISHAPS: [Mishap; 9] = {
    use Mishap::*;
    [DamagePack, CutPack, DeletePack, DamageBackup, CutBackup, FillDisk, KillRun, StopValidator, ReturnToSnapshot]
};

struct Lab {
    root: PathBuf,
    site: Site,
    validator: Site,
    running: Vec<Process>,
    random: Random,
    /// The digests of the cluster's records, and their number at the snapshot.
    sealed: Vec<String>,
    sealed_at_snapshot: usize,
    /// Whether the folder may have records that the cluster has lost.
    has_returned: bool,
    /// The records that each backup must restore.
    due: BTreeMap<PathBuf, Vec<String>>,
    /// The largest state so far, and the most bytes of records.
    sizes: [u64; 2],
}

fn shell(folder: &Path, line: &str) {
    assert!(Command::new("sh").args(["-c", line]).current_dir(folder).status().unwrap().success(), "{line}");
}

fn files_in(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let entries = if_present(fs::read_dir(folder)).into_iter().flatten().map(|entry| entry.unwrap().path());
    let mut files: Vec<PathBuf> = entries.filter(|path| path.extension().is_some_and(|it| it == extension)).collect();
    files.sort();
    files
}

impl Lab {
    fn start(root: &Path, seed: u64) -> Self {
        shell(root, "mkdir disk && mount -t tmpfs -o size=1m tmpfs disk");
        let (site, running) = start_super(root, "");
        let validator = Site::of_validator(root, "validator", &site);
        let running = vec![running, validator.start()];
        site.add_validator(&validator);
        wait_for_rounds(&site.api, 2);

        let mut lab = Self {
            root: root.into(),
            site,
            validator,
            running,
            random: Random::new(seed),
            sealed: Vec::new(),
            sealed_at_snapshot: 0,
            has_returned: false,
            due: BTreeMap::new(),
            sizes: [0; 2],
        };
        lab.seal();
        lab.sealed_at_snapshot = lab.sealed.len();
        lab.restart_after("for node in super-1 validator; do cp -a $node/data $node/snapshot; done");
        lab
    }

    fn restart_after(&mut self, line: &str) {
        self.running.drain(..).for_each(|process| drop(process.stop()));
        shell(&self.root, line);
        self.running = vec![self.site.start(), self.validator.start()];
    }

    fn backups(&self) -> Vec<PathBuf> {
        files_in(&self.root.join("disk/backups"), "backup")
    }

    fn packs(&self) -> Vec<PathBuf> {
        files_in(&self.root.join("disk/backups/records"), "records")
    }

    /// Seals some records, and gives the disk the size that the production guide then asks for.
    fn seal(&mut self) {
        for _ in 0..=self.random.index(3) {
            let words = self.random.index(2_000) + 1;
            let text: Vec<String> = (0..words).map(|_| self.random.index(usize::MAX).to_string()).collect();
            self.sealed.push(seal_record(&self.validator, &text.join(" ")));
        }

        let state = self.backup_bytes(&["--no-records"]);
        let records = self.backup_bytes(&[]).saturating_sub(state);
        self.sizes = [self.sizes[0].max(state), self.sizes[1].max(records)];

        // The state grows with each round. The guide's spare space is for one file of records, which is never larger.
        let size = (KEEP + 1) * (self.sizes[0] + (64 << 10)) + 2 * self.sizes[1] + (128 << 10);
        shell(&self.root, &format!("mount -o remount,size={size} disk"));
    }

    fn backup_bytes(&self, options: &[&str]) -> u64 {
        let output = run(&self.site.folder, &[&["cluster", "backup", "-"], options].concat());
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout.len() as u64
    }

    fn choose(&mut self, files: &[PathBuf]) -> PathBuf {
        files[self.random.index(files.len())].clone()
    }

    /// Overwrites a block, or only a byte. Both ends of a file are likely, because they have the head and the summary.
    fn damage(&mut self, file: &Path) {
        let mut bytes = fs::read(file).unwrap();
        let length = [1, 4_096][self.random.index(2)].min(bytes.len());
        let last = bytes.len() - length;
        let at = [0, last, self.random.index(last + 1)][self.random.index(3)];
        bytes[at..at + length].iter_mut().for_each(|byte| *byte = !*byte);
        fs::write(file, bytes).unwrap();
    }

    fn cut(&mut self, file: &Path) {
        let file = File::options().write(true).open(file).unwrap();
        file.set_len(self.random.index(file.metadata().unwrap().len() as usize + 1) as u64).unwrap();
    }

    fn suffer(&mut self, mishap: Mishap) {
        let [pack, backup] = [self.packs(), self.backups()].map(|files| self.choose(&files));
        match mishap {
            Mishap::DamagePack => self.damage(&pack),
            Mishap::CutPack => self.cut(&pack),
            Mishap::DeletePack => fs::remove_file(pack).unwrap(),
            Mishap::DamageBackup => self.damage(&backup),
            Mishap::CutBackup => self.cut(&backup),
            Mishap::FillDisk => self.run_on_full_disk(),
            Mishap::KillRun => self.kill_run(),
            Mishap::StopValidator => {
                self.running.pop().unwrap().kill();
                self.expect_retries_to_fail();
                self.running.push(self.validator.start());
            }
            Mishap::ReturnToSnapshot => {
                self.restart_after(
                    "for node in super-1 validator; do rm -r $node/data; cp -a $node/snapshot $node/data; done",
                );
                self.sealed.truncate(self.sealed_at_snapshot);
                self.has_returned = true;
                if self.random.coin() {
                    self.seal();
                }
            }
        }
    }

    /// Leaves space for nothing, for a part of the state, or for the state without its records.
    fn run_on_full_disk(&mut self) {
        let state = self.backup_bytes(&["--no-records"]);
        let left = [0, state / 2, state + (32 << 10)][self.random.index(3)];
        let free = Space::of(&self.root.join("disk")).unwrap().free_bytes;
        let filler = self.root.join("disk/filler");
        File::create(&filler).unwrap().write_all(&vec![0; free.saturating_sub(left) as usize]).unwrap();

        self.expect_retries_to_fail();
        fs::remove_file(filler).unwrap();
    }

    /// The second run finds a backup with a gap, if the first has saved one. Neither may delete a complete backup.
    fn expect_retries_to_fail(&mut self) {
        let complete = self.backups();
        for _ in 0..2 {
            let error = self.run_timer().unwrap_err();
            assert!(complete.iter().all(|file| file.exists()), "{error}");
        }
    }

    /// Kills a run as soon as it has created or deleted some files.
    fn kill_run(&mut self) {
        let folders = ["disk/backups", "disk/backups/records"].map(|folder| self.root.join(folder));
        let names =
            || folders.each_ref().map(|it| fs::read_dir(it).unwrap().flatten().map(|it| it.path()).collect::<Vec<_>>());
        let mut seen = names();
        let mut changes = self.random.index(4) + 1;

        let mut command = Command::new(program());
        let mut child = command.args(TIMER).current_dir(&self.site.folder).stdout(Stdio::null()).spawn().unwrap();
        while changes > 0 && child.try_wait().unwrap().is_none() {
            changes -= usize::from(std::mem::replace(&mut seen, names()) != seen);
        }
        child.kill().unwrap();
        child.wait().unwrap();
        self.note_new_backups();
    }

    fn note_new_backups(&mut self) {
        for backup in self.backups() {
            self.due.entry(backup).or_insert_with(|| self.sealed.clone());
        }
    }

    fn run_timer(&mut self) -> Result<(), String> {
        let output = run(&self.site.folder, &TIMER);
        let error = String::from_utf8(output.stderr).unwrap();
        eprintln!("  run: {}: {error}", output.status);
        self.note_new_backups();
        if !output.status.success() {
            return Err(error);
        }

        assert!(self.backups().len() as u64 <= KEEP, "{:?}", self.backups());
        self.expect_restore(self.backups().last().unwrap());
        Ok(())
    }

    /// With space and a validator, only another history may need a person.
    fn expect_complete_run(&mut self) {
        let is_connected = || get(&self.site.api, "/v1/validators")["validators"][0]["connected"] == true;
        until("the validator", || is_connected().then_some(()));
        let before = [self.backups(), self.packs()].concat();
        let Err(error) = self.run_timer() else { return };

        assert!(self.has_returned && error.contains("move the folder away"), "{error}");
        assert!(before.iter().all(|file| file.exists()), "the run has deleted one of {before:?}");
        self.backups().iter().for_each(|backup| self.audit(backup));

        fs::remove_dir_all(self.root.join("disk/backups")).unwrap();
        self.due.clear();
        self.has_returned = false;
        self.run_timer().unwrap();
    }

    fn audit(&self, backup: &Path) {
        let output = run(&self.root, &["audit", backup.to_str().unwrap()]);
        eprintln!("  audit: {}: {}", output.status, String::from_utf8_lossy(&output.stderr));
        if output.status.success() {
            self.expect_restore(backup);
        }
    }

    fn expect_restore(&self, backup: &Path) {
        assert_eq!(restored_records(backup), self.due[backup], "{}", backup.display());
    }
}

#[test]
fn whenever_a_run_or_an_audit_succeeds_the_backup_restores_every_record() {
    in_own_network("", || {
        for seed in test_support::seeds(1..=1, 1..=1, 1..=12) {
            let root = tempfile::tempdir().unwrap();
            let mut lab = Lab::start(root.path(), seed);
            lab.expect_complete_run();

            let mut mishaps = MISHAPS.to_vec();
            while !mishaps.is_empty() {
                let mishap = mishaps.swap_remove(lab.random.index(mishaps.len()));
                eprintln!("seed {seed}: {mishap:?}");
                lab.seal();
                lab.suffer(mishap);

                lab.audit(lab.backups().last().unwrap());
                lab.expect_complete_run();
            }

            drop(lab);
            shell(root.path(), "umount disk");
        }
    });
}
