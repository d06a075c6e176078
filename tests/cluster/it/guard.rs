//! Many members go missing at once, which could be a fault of the supers.

use cluster::kit::strikes::{STRICT, followers_with_strikes};
use cluster::kit::{
    Site, assert_accounts_balance, find_member, get, get_round, last_round, start_followers, stretched, until,
    wait_for_round, wait_for_rounds,
};
use rustix::process::Signal;

#[test]
fn loss_of_a_third_does_not_affect_others_and_can_be_accepted() {
    let folder = tempfile::tempdir().unwrap();
    let config = format!("ping_timeout_ms = {}\nsuspect_share_bp = 3000\nsuspect_min = 3\n{STRICT}", stretched(1_000));
    let site = Site::of_super(folder.path(), "super-1", 2_000, &config);
    let _super = site.start();
    let mut followers = start_followers(&site, folder.path(), 9);
    // A round takes 2 s, and members have 1 s to answer. So all pings are sent in the first second, and the round is
    // settled as soon as all members have answered. Members that are killed then are all missing in the next round.
    wait_for_rounds(&site.api, 1);
    let gone = followers.split_off(6);
    gone.iter().for_each(|(_, process)| process.signal(Signal::KILL));
    until("a suspect round", || (get(&site.api, "/v1/status")["suspect"] == true).then_some(()));
    let first = last_round(&site.api);
    let before = find_member(&site.api, "f-1").unwrap()["earned"].as_i64().unwrap();
    wait_for_round(&site.api, first + 4);
    // The remaining members are paid, there are no strikes, and the round contains the reason why it is suspect.
    assert_eq!(followers_with_strikes(&site.api), Vec::<String>::new());
    assert!(find_member(&site.api, "f-1").unwrap()["earned"].as_i64().unwrap() >= before + 30);
    let suspect_round = get_round(&site.api, first + 1);
    assert!(suspect_round.to_string().contains("many_missing"), "{suspect_round}");

    site.run_ok(&["rounds", "accept", "--reason", "the hall burnt down"]);
    until("the accepted loss to cause strikes", || (followers_with_strikes(&site.api).len() == 3).then_some(()));
    let last = last_round(&site.api);
    wait_for_round(&site.api, last + 2);
    assert_eq!(get(&site.api, "/v1/status")["suspect"], false);
    for i in 1..=6 {
        assert_eq!(find_member(&site.api, &format!("f-{i}")).unwrap()["standing"], "good");
    }
    assert_accounts_balance(&site.api);
}
