//! Rows that are new, moved, drained or mistyped.

use super::*;
use crate::FeatureLevel;
use crate::model::members::ListChange;

#[test]
fn a_typo_leaves_the_member_as_it_is_and_is_reported() {
    let mut world = World::with_list("enforce", "ab");
    for row in ["a http://a.org weight=heavy", "a htps://a.org", "a http:/a.org", "a http://a..org", "a "] {
        let plan = world.sync(&[row, "b http://b.org", "b htp://b.org", "c htp://c.org"]);
        assert_eq!((plan.changes, plan.not_updated), (vec![], vec!["a".into()]), "{row}");
    }
    let plan = world.sync(&["a rsync://a.org", "b http://b.org"]);
    assert_eq!((plan.count(RowEffect::Dropped), plan.not_updated.len()), (1, 0));
}

#[test]
fn an_id_or_url_of_another_row_changes_no_member() {
    let mut world = World::with_list("enforce", "abc");
    for (row, not_updated) in [
        ("a http://b.org", "ab"),
        ("c http://b.org", "bc"),
        ("b http://a.org", "b"),
        ("b http://c.org", "bc"),
        ("- htp://b.org", "b"),
        ("x http://b.org weight=heavy", "b"),
    ] {
        let plan = world.sync(&["a http://a.org", row, "c http://c.org"]);
        assert_eq!((plan.changes, plan.not_updated.concat()), (vec![], not_updated.into()), "{row}");
    }

    let plan = world.sync(&["a http://a.org", "a https://a.org", "b http://b.org", "x http://b.org", "c http://c.org"]);
    assert_eq!(plan.skipped, [(0, Skip::HasTlsTwin), (3, Skip::RepeatedUrl)]);
    assert_eq!((plan.count(RowEffect::Changed), plan.not_updated.len()), (1, 0));
}

#[test]
fn a_typo_in_the_scheme_keeps_a_member_without_an_id() {
    let mut world = World::with_checks("enforce", "");
    world.sync(&["- https://a.org/pub/"]);
    let plan = world.sync(&["- htps://a.org/pub/", "- wss://b.org"]);
    assert_eq!(plan.skipped, [(0, Skip::Url(ServiceError::Scheme)), (1, Skip::UncheckedScheme)]);
    assert_eq!((plan.changes, plan.not_updated), (vec![], vec!["a.org/pub".into()]));
}

#[test]
fn escapes_give_a_service_no_second_identity() {
    for paths in [["debian", "%64ebian"], ["%c3%bc", "%C3%BC"], ["c++", "c%2B%2b"]] {
        let [one, other] = paths.map(|path| format!("http://a.org/{path}"));
        let mut world = World::with_checks("enforce", "");
        let plan = world.sync(&[&format!("a {one}"), &format!("b {other}")]);
        assert_eq!(plan.skipped, [(1, Skip::RepeatedUrl)]);

        let second_list = world.state.plan_sync("second", prepare(&rows(&[&format!("b {other}")]))).unwrap();
        assert_eq!(second_list.skipped, [(0, Skip::EndpointTaken)]);
        let approval = world.state.check_endpoint(&key("b"), &Endpoint::parse(&other, "").unwrap());
        assert_eq!(approval, Err(Rejection::EndpointTaken { node: key("a") }));

        // The default id decides whether a row is that of an expelled node.
        let [one, other] = [one, other].map(|url| prepare(&rows(&[&format!("- {url}")])).rows.remove(0).1);
        assert_eq!(one.id, other.id);
        assert_ne!(one.endpoint.to_string(), other.endpoint.to_string());
    }
}

#[test]
fn a_path_with_an_escape_or_a_plus_needs_level_13() {
    for url in ["http://a.org/my%20files", "http://a.org/c++"] {
        let row = format!("a {url}");
        let endpoint = Endpoint::parse(url, "").unwrap();
        for (level, is_accepted) in [(FeatureLevel(12), false), (FeatureLevel(13), true)] {
            let mut world = World::with_checks_at(level, "enforce", "x");
            let join = Join { service: Some(endpoint.service.clone()), ..world.join("y") };
            assert_eq!(world.apply(Command::Join(join)).reply.is_ok(), is_accepted);
            assert_eq!(world.state.check_endpoint(&key("a"), &endpoint).is_ok(), is_accepted);
            assert_eq!(world.sync(&[&row]).skipped.is_empty(), is_accepted);

            let rows = prepare(&rows(&[&row])).rows.into_iter().map(|(_, row)| row).collect();
            let change = ListChange { list: "mirrors".into(), dropped: vec![], rows };
            assert_eq!(world.operate("", Operation::ChangeList(change.into())).reply.is_ok(), is_accepted);
        }
    }
}

#[test]
fn a_claimed_member_moves_only_within_its_server() {
    let mut world = World::with_list("enforce", "a");
    world.claim_listed("a");
    assert_eq!(world.sync(&["a https://a.org/pub"]).count(RowEffect::Changed), 1);
    assert_eq!(world.listed("a").profile.endpoint().unwrap().place(), "a.org/pub");
    assert_eq!(world.listed("a").owner_key(), Some(id(OWNER)));

    for row in ["a https://a.org:8443/pub", "a https://b.org/pub"] {
        let plan = world.sync(&[row]);
        assert_eq!((plan.skipped, plan.not_updated), (vec![(0, Skip::MovesClaimed)], vec!["a".into()]));
    }
}

#[test]
fn a_member_with_weight_0_is_checked_and_paid_but_gets_no_traffic() {
    let mut world = World::with_list("enforce", "ab");
    world.claim_listed("a");
    world.sync(&["a http://a.org weight=0", "b http://b.org"]);
    assert_eq!(world.pool_names(), "b");
    world.check_listed(2, "");
    assert_eq!((world.pool_names().as_str(), world.listed("a").hot.earned), ("b", Points(20)));
    world.sync_letters("ab");
    assert_eq!(world.pool_names(), "ab");
}

#[test]
fn the_wait_for_the_first_round_lowers_no_uptime() {
    let mut world = World::with_list("enforce", "a");
    world.sync_letters("ab");
    world.check_listed(3, "");
    assert_eq!(world.state.uptimes(world.listed("b")).map(|uptime| uptime.millionths()), [Some(1_000_000); 3]);
}

#[test]
fn at_level_7_a_claimed_path_is_fixed_and_no_weight_is_0() {
    let mut world = World::with_checks_at(FeatureLevel::SEVEN, "enforce", "");
    world.sync_letters("ab");
    world.claim_listed("a");
    let plan = world.sync(&["a http://a.org/pub", "b http://b.org weight=0"]);
    assert_eq!(plan.skipped, [(0, Skip::MovesClaimed), (1, Skip::Label(LabelError::ZeroWeight))]);
    let drain = Operation::SetLabels { node: key("b"), labels: vec![("weight".into(), "0".into())] };
    assert!(world.operate("", drain).reply.is_err());
}
