//! A payer that writes down each payout, and does what a refusal or a report says. It never asks the cluster what it has paid.

use std::collections::BTreeMap;

use api::points::{PayoutAnswer, PayoutRowView, PayoutView};
use api::problem::Code;
use cluster::kit::{Site, find_member, get, request, run_with_leader, until};

/// No refusal needs more attempts to be overcome.
const ATTEMPTS: usize = 3;

/// A line of the books.
#[derive(Clone)]
struct Entry {
    name: String,
    /// Its cut-off, or else its time.
    end_ms: u64,
    digest: String,
    /// The points for which each address has got money.
    sent: Points,
}

/// Points by address.
type Points = BTreeMap<String, i64>;

impl Entry {
    fn of(payout: &PayoutView, sent: Points) -> Self {
        Self { name: payout.name.clone(), end_ms: end_ms(payout), digest: payout.digest.to_string(), sent }
    }
}

fn end_ms(payout: &PayoutView) -> u64 {
    payout.terms.until_ms.unwrap_or(payout.time_ms)
}

pub struct Payer {
    site: Site,
    /// If false, `--after` is whatever the cluster lists last.
    keeps_books: bool,
    books: Vec<Entry>,
    /// The points for which each address has got money.
    pub sent: Points,
    names_used: u32,
}

/// The payouts of a cluster, the oldest first.
pub fn list_payouts(site: &Site) -> Vec<PayoutView> {
    let mut all: Vec<PayoutView> =
        serde_json::from_value(get(&site.api, "/v1/payouts?limit=1000")["payouts"].take()).unwrap();
    all.sort_by_key(|payout| payout.number);
    all
}

/// The owner of a node sets the node's name as its address, unless the node has that.
pub fn set_address(site: &Site, node: &str) {
    if find_member(&site.api, node).unwrap()["payout_address"].is_null() {
        let key = format!("../{node}/node.key");
        site.run_ok(&["owner", "payout-address", node, "--key", &key, "--api", &site.api]);
    }
}

/// Fails unless a text has the words that the caller is about to follow.
#[track_caller]
pub fn assert_says(text: &str, words: &str) {
    assert!(text.split_whitespace().collect::<Vec<_>>().join(" ").contains(words), "no `{words}` in:\n{text}");
}

impl Payer {
    pub const fn new(site: Site, keeps_books: bool) -> Self {
        Self { site, keeps_books, books: Vec::new(), sent: BTreeMap::new(), names_used: 0 }
    }

    pub fn pay(&mut self) {
        let payout = self.close_next(&["--rate", "1", "--decimals", "0"]);
        self.send(&payout);
    }

    pub fn close_and_forget(&mut self) {
        self.close_next(&[]);
    }

    /// The last payout of the books, if the cluster says that it may have lost it.
    pub fn lost_payout(&self) -> Option<&str> {
        let last = &self.books.last()?.name;
        let refusal = self.try_close("preview", last, &["--dry-run"]).err()?;
        if !refusal.contains(Code::AfterUnknown.row().code) {
            return None;
        }
        assert_says(&refusal, "restore a backup that has this payout");
        Some(last)
    }

    pub fn read_report(&mut self, report: &str) {
        let listed = list_payouts(&self.site);
        let mut present = self.books.iter().filter(|entry| listed.iter().any(|payout| payout.name == entry.name));
        let lacks_original = present.any(|entry| listed.iter().all(|payout| payout.digest.as_str() != entry.digest));
        if !lacks_original || !report.contains("merged") {
            return;
        }
        assert_says(
            report,
            "close one more payout with `--until` the cut-off or time of your last one, and send nothing",
        );

        // The preview brings the books up to date first.
        let name = self.new_name();
        self.close(&name, self.books.len(), &["--dry-run"]);
        let end_ms = self.books.last().unwrap().end_ms;
        self.have_addresses_set(report);
        let payout = self.close(&name, self.books.len(), &["--until", &end_ms.to_string()]).payout.unwrap();
        self.books.push(Entry::of(&payout, Points::new()));
    }

    fn have_addresses_set(&self, advice: &str) {
        assert_says(advice, "lacks an address that you have paid, the owner must first set that address again");
        self.sent.keys().for_each(|address| set_address(&self.site, address));
    }

    fn compensate(&self, excess: &Points) {
        let owed = excess.iter().filter(|(_, points)| **points > 0);
        let lines: Vec<String> = owed.map(|(node, points)| format!("{node},{points},2,not sent\n")).collect();
        if !lines.is_empty() {
            std::fs::write(self.site.folder.join("excess.csv"), lines.concat()).unwrap();
            self.site.run_ok(&["compensate", "excess.csv", "--again", "--yes"]);
        }
    }

    fn rows_of(&self, name: &str) -> Points {
        let token = std::fs::read_to_string(self.site.folder.join("data/admin.token")).unwrap();
        let bearer = format!("Bearer {}", token.trim());
        let route = format!("/v1/payouts/{name}/rows");
        let answer = until("the rows", || {
            request(&self.site.api, "GET", &route, &[("authorization", &bearer)], b"")
                .ok()
                .filter(|it| it.status == 200)
        });
        let rows = serde_json::from_str::<serde_json::Value>(&answer.text).unwrap()["rows"].take();
        let rows: Vec<PayoutRowView> = serde_json::from_value(rows).unwrap();
        rows.into_iter().map(|row| (row.address, row.points)).collect()
    }

    fn new_name(&mut self) -> String {
        self.names_used += 1;
        format!("payout-{}", self.names_used)
    }

    fn close_next(&mut self, terms: &[&str]) -> PayoutView {
        let name = self.new_name();
        self.close(&name, self.books.len(), terms).payout.unwrap()
    }

    /// Closes the payout that follows the first `lines` of the books.
    fn close(&mut self, name: &str, lines: usize, terms: &[&str]) -> PayoutAnswer {
        let last = match self.keeps_books {
            true => self.books[..lines].last().map(|entry| entry.name.clone()),
            false => list_payouts(&self.site).pop().map(|payout| payout.name),
        };
        let mut after = last.unwrap_or_else(|| "none".into());

        for _ in 0..ATTEMPTS {
            match self.try_close(name, &after, terms) {
                Ok(answer) => return answer,
                Err(refusal) if refusal.contains(Code::AfterUnknown.row().code) => self.close_lost_payouts(&refusal),
                Err(refusal) if refusal.contains(Code::AfterOutdated.row().code) => after = self.catch_up(&refusal),
                Err(refusal) => panic!("the payer is stuck: {refusal}"),
            }
        }
        panic!("the payer is stuck: the hints do not close {name}");
    }

    fn try_close(&self, name: &str, after: &str, terms: &[&str]) -> Result<PayoutAnswer, String> {
        let arguments = [&["payout", "close", name, "--after", after, "--yes", "--json"], terms].concat();

        // A super that has just started may still have the time of its old disk.
        let output = until("the end of the period", || {
            let output = run_with_leader(&self.site.folder, &arguments);
            (!String::from_utf8_lossy(&output.stderr).contains("wait for the end of the period")).then_some(output)
        });
        eprintln!("  {}: {}", arguments.join(" "), output.status);
        match output.status.success() {
            true => Ok(serde_json::from_slice(&output.stdout).unwrap()),
            false => Err(String::from_utf8(output.stderr).unwrap()),
        }
    }

    fn close_lost_payouts(&mut self, refusal: &str) {
        assert_says(refusal, "close each lost payout again, oldest first, with `--until TIME` for its cut-off or time");
        assert_says(refusal, "send nothing");

        self.have_addresses_set(refusal);
        let listed = list_payouts(&self.site);
        let mut excess = Points::new();
        for (line, Entry { name, end_ms, sent, .. }) in self.books.clone().into_iter().enumerate() {
            if listed.iter().all(|payout| payout.name != name) {
                self.close(&name, line, &["--until", &end_ms.to_string()]);
                add(&mut excess, &self.rows_of(&name), 1);
                add(&mut excess, &sent, -1);
            }
        }

        assert_says(refusal, "Compensate any points that these payouts take beyond the lost ones");
        self.compensate(&excess);
    }

    /// Deals with the payouts that a refusal lists. Returns the last one.
    fn catch_up(&mut self, refusal: &str) -> String {
        assert_says(refusal, "Send it only if it ends later than your last payout");

        let words: Vec<&str> = refusal.split(|c: char| c != '-' && !c.is_ascii_alphanumeric()).collect();
        let mut later = list_payouts(&self.site);
        later.retain(|payout| words.contains(&payout.name.as_str()));
        for payout in &later {
            if self.books.last().is_none_or(|last| end_ms(payout) > last.end_ms) {
                self.send(payout);
            }
        }
        later.pop().unwrap().name
    }

    fn send(&mut self, payout: &PayoutView) {
        let rows = self.rows_of(&payout.name);
        add(&mut self.sent, &rows, 1);
        self.books.push(Entry::of(payout, rows));
    }
}

fn add(sums: &mut Points, points: &Points, factor: i64) {
    for (address, points) in points {
        *sums.entry(address.clone()).or_default() += factor * points;
    }
}
