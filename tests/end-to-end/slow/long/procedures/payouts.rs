//! Payouts during the procedures. The operator keeps each export outside of the cluster.
//!
//! Before each payout, one node gets twice as many points as before. So the last grant exceeds all others together, and the
//! exports exceed the grants if it is paid twice.

use std::collections::BTreeMap;
use std::fs;

use cluster::kit::{Process, Site, get, run, run_err, until, wait_until_paid};
use rustix::process::Signal;
use serde_json::Value;

use super::operator::Operator;
use crate::hints::wait_for_voters;

/// The first grant. All rewards together are less.
const UNIT: u64 = 1_000_000;

#[derive(Default)]
pub struct Payouts {
    payee: String,
    /// In units.
    granted: u64,
    /// The units in each export, without the payouts whose loss the operator has confirmed.
    exports: BTreeMap<String, u64>,
    closed: u32,
}

impl Operator {
    pub fn begin_payouts(&mut self, payee: &Site) {
        let api = &self.supers[0].api;
        wait_until_paid(api, &payee.name);
        payee.run_ok(&["owner", "payout-address", "account-1", "--config", "node.toml", "--api", api]);
        self.payouts.payee.clone_from(&payee.name);
        self.grant();
    }

    fn grant(&mut self) {
        let units = self.payouts.granted + 1;
        let first = &self.supers[0];
        fs::write(first.folder.join("grant.csv"), format!("{},{},1,work\n", self.payouts.payee, units * UNIT)).unwrap();
        first.run_ok(&["compensate", "grant.csv", "--again", "--yes"]);
        self.payouts.granted += units;
    }

    /// `has_accepted_losses`: the operator has just confirmed a restore that warned of lost payouts.
    pub fn pay(&mut self, has_accepted_losses: bool) {
        if has_accepted_losses {
            let known = get(&self.supers[0].api, "/v1/payouts?limit=100")["payouts"].to_string();
            self.payouts.exports.retain(|name, _| known.contains(&format!("\"{name}\"")));
        }
        self.close_and_export(0);
        self.grant();
    }

    pub fn close_and_export(&mut self, at: usize) {
        self.payouts.closed += 1;
        let name = format!("payout-{}", self.payouts.closed);
        let site = &self.supers[at];
        let mut earlier = (1..self.payouts.closed).rev().map(|number| format!("payout-{number}"));
        let after = earlier.find(|name| self.payouts.exports.contains_key(name)).unwrap_or_else(|| "none".into());
        until(&name, || {
            run(&site.folder, &["payout", "close", &name, "--after", &after, "--yes"]).status.success().then_some(())
        });

        let payout: Value = serde_json::from_str(&site.run_ok(&["payout", "show", &name, "--json"])).unwrap();
        let points = payout["payout"]["points"].as_u64().unwrap();
        if points > 0 {
            site.run_ok(&["payout", "export", &name, "--out-file", &format!("../{name}.csv")]);
            let export = fs::read_to_string(self.folder.join(format!("{name}.csv"))).unwrap();
            assert!(export.contains(&format!("account-1,{points},")), "{export}");
        }

        let Payouts { granted, exports, .. } = &mut self.payouts;
        exports.insert(name, points / UNIT);
        assert!(exports.values().sum::<u64>() <= *granted, "{granted} units were granted: {exports:?}");
    }

    /// The others are paused, which the first super cannot tell from a broken link.
    pub fn restore_during_partition(&mut self) {
        let Ok([first, second, third]) = <[Site; 3]>::try_from(self.supers.clone()) else { return };
        self.running.remove(0).kill();
        self.close_and_export(1);

        self.running.iter().for_each(|process| process.signal(Signal::STOP));
        let restore = run(&first.folder, &["cluster", "restore", "--replace", "--keep-supers"]);
        assert!(String::from_utf8_lossy(&restore.stderr).contains("did not answer"), "{restore:?}");
        let restored = first.start();
        assert!(run_err(&first.folder, &["cluster", "confirm-restore", "--yes"]).1.contains("have not rejoined"));
        run_err(&first.folder, &["payout", "close", "again", "--after", "none", "--yes"]);

        self.running.drain(..).for_each(Process::kill);
        assert!(run_err(&second.folder, &["cluster", "rejoin"]).1.contains("--previous DIR"));
        restored.kill();

        // Either of the others may have led, and have a later entry.
        for other in [&second, &third] {
            let previous = format!("../{}/data", other.name);
            let restore =
                run(&first.folder, &["cluster", "restore", "--replace", "--keep-supers", "--previous", &previous]);
            let is_known = String::from_utf8_lossy(&restore.stderr).contains("is not a later one");
            assert!(restore.status.success() || is_known, "{restore:?}");
        }
        self.running.push(first.start());
        for other in [&second, &third] {
            other.run_ok(&["cluster", "rejoin"]);
            self.running.push(Process::start(&other.name, &other.folder, &["run"]));
        }

        wait_for_voters(&first, 3);
        self.finish_restore(true);
        self.pay(false);
    }
}
