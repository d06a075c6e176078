//! Many members go missing at once, which could be a fault of the supers.

use cluster::kit::strikes::{STRICT, assert_no_strike, first_strike, wait_for_result_of_kill};
use cluster::kit::{
    Site, assert_accounts_balance, find_member, get, get_round, last_round, start_followers, stretched, until,
    wait_for_more_than, wait_for_move, wait_for_round, wait_for_rounds, wait_for_trusted_round,
};

#[test]
fn loss_of_a_third_does_not_affect_others_and_can_be_accepted() {
    assert!((0..8).any(|_| lose_a_third_and_accept_it()), "the lost members never got a strike");
}

/// Returns false if a lost member has left the queue without a strike. That is right if the machine has paused the super
/// since the loss, because the member's goodbye may have been lost.
fn lose_a_third_and_accept_it() -> bool {
    let folder = tempfile::tempdir().unwrap();
    // The members may die in different rounds, so the first one must already make its round suspect.
    let config = format!("ping_timeout_ms = {}\nsuspect_share_bp = 1000\nsuspect_min = 1\n{STRICT}", stretched(1_000));
    let site = Site::of_super(folder.path(), "super-1", 2_000, &config);
    let _super = site.start();
    let mut followers = start_followers(&site, folder.path(), 9);
    let names: Vec<_> = followers.iter().map(|(follower, _)| follower.name.clone()).collect();
    let (remaining, gone) = names.split_at(6);
    wait_for_trusted_round(&site.api, names.len());

    let start = last_round(&site.api);
    followers.truncate(6);
    let first = until("a round that is suspect because of the loss", || {
        (start..=last_round(&site.api))
            .find(|number| get_round(&site.api, *number).to_string().contains("many_missing"))
    });
    assert_eq!(get_round(&site.api, first)["suspect"], true);
    until("the suspicion in the status", || (get(&site.api, "/v1/status")["suspect"] == true).then_some(()));

    // The remaining members are paid, and nobody gets a strike.
    let before = find_member(&site.api, "f-1").unwrap()["earned"].as_i64().unwrap();
    wait_for_more_than(&site.api, "f-1", before + 20);
    wait_for_round(&site.api, first + 4);
    for name in &names {
        assert_no_strike(&site.api, name, start..);
    }

    site.run_ok(&["rounds", "accept", "--reason", "the hall burnt down"]);
    for name in gone {
        if wait_for_result_of_kill(&site.api, name, |member| member["standing"] != "good").is_none() {
            return false;
        }
        let warned = wait_for_move(&site.api, name, "warned");
        assert_eq!(first_strike(&site.api, name, start..), Some(warned));
    }
    wait_for_rounds(&site.api, 2);
    until("the end of the suspicion", || (get(&site.api, "/v1/status")["suspect"] == false).then_some(()));
    for name in remaining {
        assert_no_strike(&site.api, name, first..);
    }
    assert_accounts_balance(&site.api);
    true
}
