//! The demo's console shows what the policies decide.

use cluster::kit::{get, start_demo, until};

use super::tab::Tab;

#[test]
fn the_demo_shows_pay_a_ban_a_return_a_claim_a_record_and_a_swap() {
    let Some(mut tab) = Tab::start() else { return };
    let folder = tempfile::tempdir().unwrap();
    let (mut demo, api) = start_demo(folder.path(), "");
    tab.open(&api, "");
    tab.see("main", "agree on every decision through Raft");
    for decision in ["Paid", "passed", "signed", "was banned", "returned on probation"] {
        tab.see(".decided li", decision);
    }
    tab.wait_for(
        "[...document.querySelectorAll('.totals strong')].filter(e => parseInt(e.textContent) > 0).length === 3",
    );
    tab.wait_for("document.querySelectorAll('.days .day').length > 5");

    tab.click(".totals a", "Points paid");
    let points =
        "[...document.querySelectorAll('[role=cell][data-column=points]')].map(e => +e.textContent.replace(',', ''))";
    tab.wait_for(&format!(
        "(all => all[0] > all.at(-1) && all.every((one, at) => !at || one <= all[at - 1]))({points})"
    ));

    let claimant = until("a claim", || {
        let rewards = get(&api, "/v1/rewards");
        rewards["rewards"].as_array()?.iter().find(|node| node["claimed"] != node["paid_out"]).cloned()
    });
    tab.open(&api, &format!("nodes/{}", claimant["node"].as_str().unwrap()));
    tab.see(".card h2", "Claims and penalties");

    demo.type_line(r#"swap reward builtin:reward-table {"rules":[{"points":25}]}"#);
    tab.open(&api, "policies/reward");
    tab.see(".card:first-of-type", "Points in a round");
    tab.see(".card:first-of-type td", "reward-table");
}
