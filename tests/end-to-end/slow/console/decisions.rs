//! The demo's console shows what the policies decide.

use cluster::kit::{get, start_demo, stretched, until};

use super::tab::Tab;

/// Other tests of the console show the demo, a ban, a record and a swap.
/// The integration tests check the decisions in the API.
mod long {
    use super::*;

    #[test]
    fn the_demo_shows_pay_a_ban_a_return_a_claim_a_record_and_a_swap() {
        let Some(mut tab) = Tab::start() else { return };
        let folder = tempfile::tempdir().unwrap();
        // Beside a browser and another test, shorter rounds can overload the demo, which then bans nobody.
        let (mut demo, api) = start_demo(folder.path(), &format!("--interval {}", stretched(2_000)));
        tab.open(&api, "");
        tab.see("main", "agree on every decision through Raft");
        for decision in [
            "nodes earned",
            "3 nodes earned nothing: listed without an owner",
            "passed",
            "signed",
            "was banned",
            "returned on probation",
        ] {
            tab.see(".decided li", decision);
        }
        // The row of a node that is back keeps the cause of its outage.
        tab.see(".node-rows li:has([data-standing=banned]) p.muted", ", it ");
        tab.wait_for(
            "[...document.querySelectorAll('.totals strong')].filter(e => parseInt(e.textContent) > 0).length === 4",
        );
        tab.wait_for("document.querySelectorAll('.days .day').length > 5");

        let paid_out = get(&api, "/v1/payouts")["total_points"].take();
        tab.see(".totals .stat", &format!("Points paid out{paid_out}by"));
        let totals = get(&api, "/v1/page/decisions")["points"].take();
        assert_eq!(totals["claimed"], totals["claimed_to_wallets"].as_i64().unwrap() + paid_out.as_i64().unwrap());

        tab.click(".totals a", "Points earned");
        let points = "[...document.querySelectorAll('[role=cell][data-column=points]')]\
                      .map(e => +e.textContent.replace(',', ''))";
        tab.wait_for(&format!(
            "(all => all[0] > all.at(-1) && all.every((one, at) => !at || one <= all[at - 1]))({points})"
        ));

        let claimant = until("a claim", || {
            let rewards = get(&api, "/v1/rewards");
            rewards["rewards"].as_array()?.iter().find(|node| node["claimed"] != node["paid_out"]).cloned()
        });
        tab.open(&api, &format!("nodes/{}", claimant["node"].as_str().unwrap()));
        tab.see(".card h2", "Claims and penalties");

        tab.open(&api, "policies/ban?step=6");
        for (outcome, color) in [("Warned", "warn"), ("Banned", "bad"), ("Probation", "info")] {
            tab.see(&format!(".stacked .u-series:has([style*='--{color}-fill'])"), outcome);
        }

        demo.type_line(r#"swap reward builtin:reward-table {"rules":[{"points":25}]}"#);
        tab.open(&api, "policies/reward");
        tab.see(".card:first-of-type", "Points in a round");
        tab.see(".card:first-of-type td", "reward-table");

        tab.use_phone();
        tab.see_without_overflow(&api, "nodes/follower-8", ".large-strip button", "");
        tab.wait_for("document.querySelector('.large-strip .presence').getBoundingClientRect().left > 0");
        tab.see("header nav > a", "Policies");
        tab.click("header nav > a", "Records");
        tab.click("td a.mono", "");
        tab.see(".notice", "The proof is valid");
        tab.wait_for("document.documentElement.scrollWidth <= innerWidth");
    }
}
