//! Follows the manual's procedures in a random order while records flow. In the end, a new follower must find and
//! verify each record that a client saw signed.
//!
//! `SEEDS=all` runs it with 20,000 records and three supers. `PROCEDURES_SEED` chooses another order.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use cluster::kit::{Process, Site, get, request, run, start_group, start_super, try_get, until};
use kernel::Digest;
use kernel::base::random::Random;
use parking_lot::Mutex;
use serde_json::Value;
use test_support::seeds;

#[derive(Clone, Copy, Debug)]
enum Step {
    Add,
    Replace,
    Wipe,
    Backup,
    Restore { keeps_files: bool },
}

/// Each kind of step at least once.
const STEPS: [Step; 9] = [
    Step::Add,
    Step::Add,
    Step::Replace,
    Step::Replace,
    Step::Replace,
    Step::Wipe,
    Step::Backup,
    Step::Restore { keeps_files: true },
    Step::Restore { keeps_files: false },
];

/// The clients, and their own list of signed records.
#[derive(Default)]
struct Clients {
    /// The body of each digest.
    signed: Mutex<BTreeMap<String, String>>,
    sent: AtomicUsize,
    /// At this number of signed records, all but the first client pause.
    target: AtomicUsize,
    is_done: AtomicBool,
}

impl Clients {
    fn submit_until_done(&self, api: &str, is_first: bool) {
        while !self.is_done.load(Ordering::Relaxed) {
            let is_due = self.signed.lock().len() < self.target.load(Ordering::Relaxed);
            let is_signed = (is_due || is_first) && self.submit(api);
            if !(is_due && is_signed) {
                std::thread::sleep(Duration::from_millis(100));
            }
        }
    }

    fn submit(&self, api: &str) -> bool {
        let body = format!("reading {}", self.sent.fetch_add(1, Ordering::Relaxed));
        let answer = request(api, "POST", "/v1/records?wait=sealed", &[], body.as_bytes());
        let Some(receipt) = answer.ok().map(|answer| answer.json).filter(|it| it["state"] == "signed") else {
            return false;
        };
        self.signed.lock().insert(receipt["digest"].as_str().unwrap().into(), body);
        true
    }
}

/// Ends the clients also if the test fails.
struct EndOnDrop<'a>(&'a Clients);

impl Drop for EndOnDrop<'_> {
    fn drop(&mut self) {
        self.0.is_done.store(true, Ordering::Relaxed);
    }
}

struct Lab {
    folder: PathBuf,
    supers: Vec<Site>,
    running: Vec<Process>,
    validators: Vec<(Site, Process)>,
    started_validators: usize,
    backups: usize,
    random: Random,
}

impl Lab {
    fn start(folder: &Path, has_group: bool, seed: u64) -> Self {
        let (supers, running) = if has_group {
            let (supers, running) = start_group(folder, "");
            (supers.into(), running)
        } else {
            let (site, running) = start_super(folder, "");
            (vec![site], vec![running])
        };
        let (folder, random) = (folder.to_owned(), Random::new(seed));
        Self { folder, supers, running, validators: Vec::new(), started_validators: 0, backups: 0, random }
    }

    fn pick(&mut self, count: usize) -> usize {
        self.random.index(count)
    }

    /// Runs a command on the first super until it succeeds.
    fn operate(&self, line: &str) {
        until(line, || {
            run(&self.supers[0].folder, &line.split(' ').collect::<Vec<_>>()).status.success().then_some(())
        });
    }

    fn add_to_set(&self, validator: &Site) {
        self.operate(&format!("validators add {} --name {}", keyed_address(validator), validator.name));
    }

    /// Waits for what the manual tells the operator to wait for.
    fn wait_for_copies(&self) {
        until("every validator to miss no records", || {
            let list = try_get(&self.supers[0].api, "/v1/validators")?;
            let is_complete = |row: &Value| row["connected"] == true && row["records_missing"] == 0;
            list["validators"].as_array()?.iter().all(is_complete).then_some(())
        });
    }

    fn take(&mut self, step: Step) {
        eprintln!("{step:?}");
        match step {
            Step::Add => {
                self.started_validators += 1;
                let site = Site::of_validator(&self.folder, &format!("v-{}", self.started_validators), &self.supers[0]);
                let running = site.start();
                self.add_to_set(&site);
                self.validators.push((site, running));
            }
            Step::Replace => {
                let old = self.pick(self.validators.len());
                self.take(Step::Add);
                let (site, running) = self.validators.remove(old);
                self.operate(&format!("validators remove {}", site.name));
                running.stop();
                fs::remove_dir_all(site.folder).unwrap();
            }
            Step::Wipe => {
                let wiped = self.pick(self.validators.len());
                let (site, running) = self.validators.remove(wiped);
                running.kill();
                fs::remove_dir_all(site.folder.join("data")).unwrap();
                let running = site.start();
                running.wait_for_line("its connection", |line| line.contains("connected to a super"));
                self.validators.push((site, running));
            }
            Step::Backup => {
                self.operate(&format!("cluster backup {}.backup", self.backups));
                self.backups += 1;
            }
            Step::Restore { keeps_files } => self.restore(keeps_files),
        }
        self.wait_for_copies();
    }

    fn restore(&mut self, keeps_files: bool) {
        self.running.drain(..).for_each(Process::kill);
        let backup = format!("{}.backup", self.pick(self.backups));
        let (first, others) = self.supers.split_first().unwrap();
        if keeps_files {
            first.run_ok(&["cluster", "restore", &backup, "--replace"]);
        } else {
            fs::remove_dir_all(first.folder.join("data")).unwrap();
            first.run_ok(&["cluster", "restore", &backup, "--no-previous"]);
        }
        self.running.push(first.start());
        for other in others {
            fs::remove_dir_all(other.folder.join("data")).unwrap();
            // With `cluster.auto_join`, an empty super adds itself.
            self.running.push(Process::start(&other.name, &other.folder, &["run"]));
        }
        self.validators.iter().filter(|_| !keeps_files).for_each(|(site, _)| self.add_to_set(site));
        self.operate("cluster confirm-restore --yes");
    }
}

fn keyed_address(site: &Site) -> String {
    format!("{}@{}", site.run_ok(&["key", "show", "node.key"]).trim(), site.grpc)
}

#[test]
fn no_order_of_the_manuals_procedures_loses_a_signed_record() {
    let seed = std::env::var("PROCEDURES_SEED").map_or(1, |seed| seed.parse().unwrap());
    let (records, has_group, client_count) = seeds((300, false, 4), (300, false, 4), (20_000, true, 64));
    let folder = tempfile::tempdir().unwrap();
    let mut lab = Lab::start(folder.path(), has_group, seed);
    let entry = Site::of_follower(folder.path(), "entry", &lab.supers[0]);
    entry.add_config("[records]\nraw = \"open\"\n");
    let entry_process = entry.start();
    // With a second validator, one can lose its disk.
    [Step::Backup, Step::Add, Step::Add].into_iter().for_each(|step| lab.take(step));
    let clients = Clients::default();
    std::thread::scope(|scope| {
        let _end = EndOnDrop(&clients);
        for number in 0..client_count {
            let (clients, api) = (&clients, &entry.api);
            scope.spawn(move || clients.submit_until_done(api, number == 0));
        }
        let mut steps = STEPS.to_vec();
        while !steps.is_empty() {
            let target = clients.signed.lock().len() + records / STEPS.len() + 1;
            clients.target.store(target, Ordering::Relaxed);
            let step = steps.swap_remove(lab.pick(steps.len()));
            lab.take(step);
            let target = target.max(clients.signed.lock().len() + 1);
            until("more signed records", || (clients.signed.lock().len() >= target).then_some(()));
        }
    });
    entry_process.stop();
    check_new_follower(&lab, &clients.signed.into_inner());
}

fn check_new_follower(lab: &Lab, signed: &BTreeMap<String, String>) {
    let (site, follower) = (&lab.supers[0], Site::of_follower(&lab.folder, "new", &lab.supers[0]));
    let _running = follower.start();
    until("the new follower to have all records", || {
        let status = try_get(&follower.api, "/v1/status")?;
        (status["records_kept"].as_u64()? >= signed.len() as u64 && status["records_incomplete"].is_null())
            .then_some(())
    });
    let found: Vec<String> = signed
        .iter()
        .map(|(digest, body)| {
            let page = get(&follower.api, &format!("/v1/records?body={}", Digest::of(body.as_bytes())));
            assert_eq!(page["records"][0]["digest"], digest.as_str(), "{body}: {page}");
            page["records"][0].to_string()
        })
        .collect();
    fs::write(site.folder.join("found.jsonl"), found.join("\n")).unwrap();
    fs::write(site.folder.join("keys.json"), site.run_ok(&["validators", "keys", "--api", &site.api])).unwrap();
    let result = site.run_ok(&["verify", "found.jsonl", "--keys", "keys.json"]);
    assert!(result.starts_with(&format!("valid: {0} records\na quorum had seen {0} ", signed.len())), "{result}");
    assert_eq!(get(&site.api, "/v1/validators")["copies"]["lost"], 0);
    eprintln!("{result}");
}
