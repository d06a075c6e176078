//! Follows the manual's procedures in a random order while records flow, with limits, wrong clocks and mistakes. A new
//! follower must then find and verify each record that a client saw signed. It must do so again after all data folders
//! are lost, and the cluster is rebuilt from the files that the manual says to keep. No point may be in two [`payouts`].
//!
//! `SEEDS=all` runs it with 20,000 records and three supers. `PROCEDURES_SEED` chooses another order, and for each step
//! another leader and another super to lose.

mod clients;
mod group;
mod lost_history;
mod mistakes;
mod operator;
mod payouts;

use std::collections::BTreeMap;
use std::fs;
use std::sync::atomic::Ordering;

use clients::{Clients, EndOnDrop};
use cluster::kit::{Site, get, try_get, until};
use kernel::Digest;
use lost_history::Loss;
use mistakes::Mistake;
use operator::{Operator, Step};
use test_support::seeds;

/// Each kind of step at least once.
const STEPS: [Step; 26] = [
    Step::ReplaceSuper,
    Step::ReplaceSuper,
    Step::Add,
    Step::Replace,
    Step::Replace,
    Step::Wipe,
    Step::Backup,
    Step::Export,
    Step::Export,
    Step::Export,
    Step::ToggleLimit,
    Step::ToggleLimit,
    Step::WrongClocks,
    Step::Payout,
    Step::Payout,
    Step::OldDisks(Loss::Payout),
    Step::OldDisks(Loss::Records),
    Step::OldDisks(Loss::Restore),
    Step::RestoreDuringPartition,
    Step::Restore { keeps_files: true, times: 2 },
    Step::Restore { keeps_files: false, times: 1 },
    Step::Mistake(Mistake::RestoreBesideTheGroup),
    Step::Mistake(Mistake::RejoinWithoutRestore),
    Step::Mistake(Mistake::WrongMachine),
    Step::Mistake(Mistake::NeedlessImports),
    Step::Mistake(Mistake::AcceptNoLoss),
];

#[test]
fn no_order_of_the_manuals_procedures_loses_a_signed_record() {
    let seed = std::env::var("PROCEDURES_SEED").map_or(1, |seed| seed.parse().unwrap());
    let (records, has_group, client_count) = seeds((300, false, 4), (300, true, 4), (20_000, true, 64));
    let folder = tempfile::tempdir().unwrap();
    let mut operator = Operator::start(folder.path(), has_group, seed);

    let entry = Site::of_follower(folder.path(), "entry", &operator.supers[0]);
    entry.add_config("[records]\nraw = \"open\"\n");
    let entry_process = entry.start();
    operator.begin_payouts(&entry);
    // With three validators, one can lose its disk while another has a limit.
    for step in [Step::Backup, Step::Add, Step::Add, Step::Add] {
        operator.take(step);
    }

    let clients = Clients::default();
    std::thread::scope(|scope| {
        let _end = EndOnDrop(&clients);
        for number in 0..client_count {
            let clients = &clients;
            let api = &entry.api;
            scope.spawn(move || clients.submit_until_done(api, number == 0));
        }
        take_all_steps(&mut operator, &clients, records);
    });
    entry_process.stop();

    let signed = clients.signed.into_inner();
    check_new_follower(&operator, "before-the-loss", &signed);

    operator.take(Step::Export);
    operator.draw_roles();
    operator.lose_all_data_and_rebuild();
    check_new_follower(&operator, "after-the-loss", &signed);
}

/// Records are signed before and after each step.
fn take_all_steps(operator: &mut Operator, clients: &Clients, records: usize) {
    let signed = || clients.signed.lock().len();
    let wait_for = |count: usize| until("more signed records", || (signed() >= count).then_some(()));
    wait_for(1);

    let mut steps = STEPS.to_vec();
    while !steps.is_empty() {
        let target = signed() + records / STEPS.len() + 1;
        clients.target.store(target, Ordering::Relaxed);

        let step = steps.swap_remove(operator.random.index(steps.len()));
        operator.draw_roles();
        // A seal that has reached no validator yet would be lost with the newer disks.
        let pause = matches!(step, Step::OldDisks(_)).then(|| clients.pause.write());
        operator.take(step);
        drop(pause);
        wait_for(target.max(signed() + 1));
    }
}

fn check_new_follower(operator: &Operator, name: &str, signed: &BTreeMap<String, String>) {
    let first = &operator.supers[0];
    let follower = Site::of_follower(&operator.folder, name, first);
    let _running = follower.start();
    until("the new follower to have all records", || {
        let status = try_get(&follower.api, "/v1/status")?;
        (status["records_kept"].as_u64()? >= signed.len() as u64 && status["records_incomplete"].is_null())
            .then_some(())
    });

    let mut found = Vec::new();
    for (digest, body) in signed {
        let page = get(&follower.api, &format!("/v1/records?body={}", Digest::of(body.as_bytes())));
        assert_eq!(page["records"][0]["digest"], digest.as_str(), "{body}: {page}");
        found.push(page["records"][0].to_string());
    }

    fs::write(follower.folder.join("found.jsonl"), found.join("\n")).unwrap();
    fs::write(follower.folder.join("keys.json"), first.run_ok(&["validators", "keys", "--api", &first.api])).unwrap();
    let result = follower.run_ok(&["verify", "found.jsonl", "--keys", "keys.json"]);
    assert!(result.starts_with(&format!("valid: {} records", signed.len())), "{result}");
    assert!(result.contains(&format!("a quorum had seen {} ", signed.len())), "{result}");
    assert_eq!(get(&first.api, "/v1/validators")["copies"]["lost"], 0);
    eprintln!("{result}");
}
