//! Seeded stories in which disks are copied and put back, clusters are restored, and payouts are closed. No point is paid twice,
//! and the payer is never stuck. `PINGWARD_SEED` chooses one story.
//!
//! Each payee gets one grant, so the money that has reached it shows a second payment, whatever else the cluster has lost.

mod operator;
mod payer;

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;

use cluster::kit::{find_member, get, start_followers, wait_for_rounds};
use kernel::base::random::Random;
use test_support::seeds;

use self::operator::{Choice, Operator, Source};
use self::payer::{Payer, set_address};

const GRANT: i64 = 1_000_000;
const MONTHS: usize = 6;

/// A number chooses a copy, a backup or a super, modulo how many there are.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// The next payee sets its address, and gets its grant.
    Grant,
    /// The payer closes a payout, and sends the money.
    Pay,
    /// A payout is closed, but its answer never reaches the books.
    CloseOnly,
    CopyDisks,
    BackUp,
    PutBack(usize),
    /// Two of three supers start from the copy. The third keeps its data, and stays down until the next restore.
    PutBackMajority(usize),
    Restore(usize, Source, Choice),
    /// If the cluster has lost the last payout, the operator restores a backup that has it.
    FindBackup(Choice),
    /// Each payee with a grant sets its address, if the cluster has lost it.
    SetAddresses,
    /// The last payee has got exactly what it has earned.
    ExpectAllSent,
}

fn story(seed: u64) -> Vec<Step> {
    let mut random = Random::new(seed);
    let mut steps = vec![Step::CopyDisks, Step::BackUp];
    for _ in 0..MONTHS {
        let saving = [Step::CopyDisks, Step::BackUp][random.index(2)];
        let mut month = vec![Step::Grant, saving, mishap(&mut random)];
        while !month.is_empty() {
            steps.push(month.swap_remove(random.index(month.len())));
        }
        steps.push(Step::Pay);

        if random.coin() {
            steps.extend(fork(&mut random));
        }
    }
    steps.extend([Step::SetAddresses, Step::Grant, Step::Pay]);
    steps
}

fn mishap(random: &mut Random) -> Step {
    let number = random.index(60);
    let source = match random.index(7) {
        0 | 1 => return Step::PutBack(number),
        2 => return Step::PutBackMajority(number),
        3 => return Step::CloseOnly,
        4 => Source::OwnFiles,
        5 => Source::Backup(number),
        _ => Source::BackupAlone(number),
    };
    Step::Restore(random.index(3), source, choice(random))
}

/// The cluster goes on from old disks, while a backup and the third super have the other side. Then both sides meet.
fn fork(random: &mut Random) -> [Step; 4] {
    let meanwhile = [Step::Pay, Step::Pay, Step::CloseOnly, Step::CopyDisks][random.index(4)];
    let repair = match random.index(3) {
        0 => Step::FindBackup(choice(random)),
        1 => Step::Restore(random.index(3), Source::OwnFiles, choice(random)),
        _ => Step::Restore(random.index(3), Source::NewestBackup, choice(random)),
    };
    [Step::BackUp, Step::PutBackMajority(random.index(60)), meanwhile, repair]
}

fn choice(random: &mut Random) -> Choice {
    [Choice::Keep, Choice::Keep, Choice::GiveUp][random.index(3)]
}

struct Network {
    operator: Operator,
    payer: Payer,
    /// All points that each address has earned, on any disk.
    earned: BTreeMap<String, i64>,
    /// The number of grants so far.
    grants: usize,
    /// The addresses whose grant has met no mishap, so the next payment must bring it.
    due: Vec<String>,
}

impl Network {
    fn start(operator: Operator, payer: Payer, payees: usize) -> Self {
        let site = operator.site().clone();
        let mut names = Vec::new();
        for (payee, running) in start_followers(&site, site.folder.parent().unwrap(), payees) {
            running.stop();
            names.push(payee.name);
        }

        // The round of a goodbye can still pay.
        wait_for_rounds(&site.api, 2);
        let points = |name: &str| find_member(&site.api, name).unwrap()["earned"].as_i64().unwrap();
        let earned = names.into_iter().map(|name| (name.clone(), points(&name))).collect();
        Self { operator, payer, earned, grants: 0, due: Vec::new() }
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Grant => self.grant(),
            Step::Pay => self.pay(),
            Step::CloseOnly => self.payer.close_and_forget(),
            Step::CopyDisks => self.operator.copy_disks(),
            Step::BackUp => self.operator.back_up(),
            Step::PutBack(copy) => self.operator.put_back(copy),
            Step::PutBackMajority(copy) => self.operator.put_back_majority(copy),
            Step::Restore(at, source, choice) => self.restore(at, source, choice),
            Step::SetAddresses => {
                (1..=self.grants).for_each(|number| set_address(self.operator.site(), &format!("f-{number}")))
            }
            Step::ExpectAllSent => {
                let payee = format!("f-{}", self.grants);
                assert_eq!(self.payer.sent.get(&payee), self.earned.get(&payee));
            }
            Step::FindBackup(choice) => {
                if let Some(backup) = self.payer.lost_payout().and_then(|name| self.operator.backup_with(name)) {
                    self.restore(0, Source::Backup(backup), choice);
                }
            }
        }
        if !matches!(step, Step::Grant | Step::CloseOnly | Step::CopyDisks | Step::BackUp) {
            self.due.clear();
        }

        for (address, sent) in &self.payer.sent {
            let earned = self.earned[address];
            assert!(*sent <= earned, "points were paid twice: {address} has earned {earned}, and got {sent}");
        }
    }

    fn grant(&mut self) {
        self.grants += 1;
        let payee = format!("f-{}", self.grants);
        let site = self.operator.site();
        set_address(site, &payee);
        fs::write(site.folder.join("grant.csv"), format!("{payee},{GRANT},1,work\n")).unwrap();
        site.run_ok(&["compensate", "grant.csv", "--yes"]);

        *self.earned.get_mut(&payee).unwrap() += GRANT;
        self.due.push(payee);
    }

    fn pay(&mut self) {
        self.payer.pay();
        for address in &self.due {
            assert!(self.payer.sent.get(address) >= Some(&GRANT), "{address} did not get its grant");
        }
    }

    fn restore(&mut self, at: usize, source: Source, choice: Choice) {
        let report = self.operator.restore(at, source, choice);
        self.payer.read_report(&report);
    }
}

fn play(supers: usize, steps: &[Step], keeps_books: bool) {
    let folder = tempfile::tempdir().unwrap();
    let operator = Operator::start(folder.path(), supers);
    let payer = Payer::new(operator.site().clone(), keeps_books);
    let payees = steps.iter().filter(|step| matches!(step, Step::Grant)).count();

    let mut network = Network::start(operator, payer, payees);
    for step in steps {
        eprintln!("{step:?}");
        network.take(*step);
    }
}

fn play_seeds(supers: usize, usual: Range<u64>) {
    let chosen = std::env::var("PINGWARD_SEED").ok().map(|seed| seed.parse().unwrap());
    for seed in chosen.map_or(usual, |seed| seed..seed + 1) {
        eprintln!("PINGWARD_SEED={seed}");
        play(supers, &story(seed), true);
    }
}

#[test]
fn one_super_pays_no_point_twice() {
    play_seeds(1, 0..seeds(1, 6, 30));
}

#[test]
fn three_supers_pay_no_point_twice() {
    play_seeds(3, 100..100 + seeds(1, 3, 15));
}

#[test]
#[should_panic(expected = "points were paid twice")]
fn a_payer_that_takes_the_name_from_the_cluster_pays_twice() {
    play(1, &story(0), false);
}

#[test]
fn a_payout_that_is_closed_again_takes_the_points_that_a_restore_has_recovered() {
    use Step::*;
    let restore = Restore(0, Source::Backup(0), Choice::Keep);
    play(1, &[BackUp, Grant, CopyDisks, Pay, PutBack(0), restore, Pay, ExpectAllSent], true);
}

#[test]
fn a_payout_that_is_closed_again_takes_the_points_of_an_address_that_was_lost_too() {
    use Step::*;
    play(1, &[CopyDisks, Grant, Pay, PutBack(0), Pay, SetAddresses, Pay, ExpectAllSent], true);
}

#[test]
fn recovered_points_wait_if_the_backup_is_later_than_the_cut_off() {
    let folder = tempfile::tempdir().unwrap();
    let operator = Operator::start(folder.path(), 1);
    let site = operator.site().clone();
    let mut network = Network::start(operator, Payer::new(site.clone(), true), 2);
    network.take(Step::Grant);
    wait_for_rounds(&site.api, 1);
    let cut_off = get(&site.api, "/v1/rounds?limit=1")["rounds"][0]["time_ms"].as_u64().unwrap() + 1;
    wait_for_rounds(&site.api, 1);
    for step in [Step::BackUp, Step::Grant, Step::Restore(0, Source::Backup(0), Choice::Keep)] {
        network.take(step);
    }

    site.run_ok(&["payout", "close", "january", "--after", "none", "--until", &cut_off.to_string(), "--yes"]);
    assert!(find_member(&site.api, "f-1").unwrap()["earned"] == 0);
    assert!(find_member(&site.api, "f-2").unwrap()["earned"] == GRANT);
}

#[test]
fn the_repair_after_a_merge_leaves_later_points_payable() {
    use Step::*;
    let new_incarnation = Restore(0, Source::BackupAlone(0), Choice::Keep);
    let merge = Restore(0, Source::Backup(1), Choice::Keep);
    play(1, &[BackUp, Grant, Pay, BackUp, new_incarnation, Pay, Grant, merge, SetAddresses, Pay, ExpectAllSent], true);
}

#[test]
fn a_merge_revives_no_points_of_a_payout_that_was_closed_again() {
    use Step::*;
    let new_incarnation = Restore(0, Source::BackupAlone(0), Choice::Keep);
    let merge = Restore(0, Source::Backup(1), Choice::Keep);
    play(1, &[BackUp, Grant, BackUp, Pay, new_incarnation, Pay, merge, Pay], true);
}

#[test]
fn a_forgotten_payout_is_not_sent_after_another_one_has_paid_its_points() {
    use Step::*;
    play(1, &[Grant, CopyDisks, CloseOnly, CopyDisks, PutBack(0), Pay, PutBack(1), Pay], true);
}

#[test]
fn a_payout_that_only_the_super_with_the_shorter_log_has_survives_the_repair() {
    use Step::*;
    let repair = Restore(0, Source::OwnFiles, Choice::Keep);
    play(3, &[Grant, CopyDisks, Pay, PutBackMajority(0), CopyDisks, CopyDisks, repair, Pay], true);
}
