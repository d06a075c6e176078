use super::rows::{InputRow, Skip, prepare};
use super::sync::{RowEffect, SyncPlan};
use super::*;
use crate::base::envelope::{CLAIM_TYPE, KEY_REPLACEMENT_TYPE, PAYOUT_ADDRESS_TYPE};
use crate::model::access::signed::tests::id;
use crate::model::checks::{CheckColumns, Endpoint, ServiceError};
use crate::model::members::{LabelError, LabelFilter};
use crate::model::policies::Slot;
use crate::model::policies::interface::presence;
use crate::model::restore::Subject;
use crate::model::rounds::{Condition, ExcuseKind, Indexed, Observation};
use crate::observe::checks::target::Targets;
use crate::observe::checks::tests::{NOT_FOUND, PASSED, checked};
use crate::rules::rounds::calls::DecisionInputs;
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{
    Amount, Claim, Command, Compensation, FeatureLevel, Join, Operation, Points, RoundId, Settings, Standing, testing,
};

mod bans;
mod columns;
mod edits;
mod histories;
mod races;

const OWNER: u8 = 50;

/// Rows as `ID URL KEY=VALUE …`, where `-` is no id.
fn rows(lines: &[&str]) -> Vec<InputRow> {
    let row = |line: &&str| {
        let words: Vec<&str> = line.split(' ').collect();
        let labels = words[2..].iter().map(|pair| pair.split_once('=').unwrap()).map(|(k, v)| (k.into(), v.into()));
        InputRow { url: words[1].into(), id: Some(words[0].into()).filter(|id| id != "-"), labels: labels.collect() }
    };
    lines.iter().map(row).collect()
}

fn key(id: &str) -> NodeId {
    key_of("mirrors", id)
}

impl World {
    /// A cluster without followers, whose list has a member for each letter, such as `a` at `http://a.org`. They have passed.
    fn with_list(mode: &str, letters: &str) -> Self {
        let mut world = Self::with_checks(mode, "");
        world.sync_letters(letters);
        world.check_listed(3, "");
        world
    }

    fn sync(&mut self, lines: &[&str]) -> SyncPlan {
        let plan = self.state.plan_sync("mirrors", prepare(&rows(lines))).unwrap();
        for operation in testing::sync_operations(&self.state, &plan) {
            self.operate("", operation).reply.unwrap();
        }
        plan
    }

    fn sync_letters(&mut self, letters: &str) -> SyncPlan {
        let lines: Vec<String> = letters.chars().map(|letter| format!("{letter} http://{letter}.org")).collect();
        self.sync(&lines.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Settles rounds in which nobody is connected, and the members with these names fail their checks.
    fn check_listed(&mut self, rounds: usize, failing: &str) {
        for _ in 0..rounds {
            let mut partial = checked(0, &"-".repeat(self.state.members.queue.len()));
            let mut columns = CheckColumns::unchecked(self.state.members.queue.len());
            for (at, (_, member)) in self.state.queued().enumerate() {
                columns.set(at, if failing.contains(&member.profile.name) { NOT_FOUND } else { PASSED }.into());
            }
            partial.checks.as_mut().unwrap().columns = columns;
            self.settle_partial(partial);
        }
    }

    fn listed(&self, id: &str) -> &Member {
        &self.state.members[&key(id)]
    }

    fn pool_names(&self) -> String {
        let mut names: Vec<String> = self.state.pool().iter().map(|entry| entry.member.profile.name.clone()).collect();
        names.sort();
        names.concat()
    }

    fn claim_listed(&mut self, id_in_list: &str) {
        self.operate("", Operation::VerifyOwner { node: key(id_in_list), owner: id(OWNER) }).reply.unwrap();
    }
}

#[test]
fn a_list_has_one_member_for_each_host_and_path_and_counts_what_it_skips() {
    let prepared = prepare(&rows(&[
        "- http://a.org/linux/",
        "- https://A.org/linux",
        "- https://a.org/other",
        "- rsync://a.org/linux",
        "- https://a.org/other/",
        "x http://b.org",
        "x http://c.org",
        "- http://d.org weight=heavy",
        "- ntp://time.org",
    ]));

    let ids: Vec<_> = prepared.rows.iter().map(|(at, row)| (*at, row.id.as_str(), row.name())).collect();
    let expected = [(1, "a.org/linux", "a.org"), (2, "a.org/other", "a.org"), (8, "time.org", "time.org")];
    assert_eq!(ids, expected.map(|(at, id, name)| (at, id, name.into())));

    let scheme = Skip::UncheckedScheme;
    let weight = Skip::Label(LabelError::Weight);
    assert_eq!(
        prepared.skipped,
        [
            (0, Skip::HasTlsTwin),
            (3, scheme),
            (4, Skip::RepeatedUrl),
            (5, Skip::RepeatedId),
            (6, Skip::RepeatedId),
            (7, weight)
        ]
    );
}

#[test]
fn the_key_of_a_row_never_changes_and_cannot_join() {
    assert_eq!(key_of("mirrors", "a.org/linux").short(), "c19e912b");
    let mut world = World::with_list("enforce", "a");
    assert_eq!(world.apply(Command::Join(Join { node: key("a"), ..world.join("x") })).reply, Err(Rejection::WrongRole));
}

#[test]
fn a_second_sync_changes_nothing_and_a_row_that_returns_has_its_history() {
    let mut world = World::with_list("enforce", "abcde");
    assert_eq!((world.pool_names().as_str(), world.sync_letters("abcde").parts()), ("abcde", vec![]));

    let before = world.listed("e").clone();
    assert!(!world.sync_letters("abcd").shrinks());
    assert_eq!(world.pool_names(), "abcd");
    world.check_listed(9, "e");
    assert_eq!((world.state.members.queue.len(), world.listed("e").hot.strikes), (4, 0));

    assert_eq!(world.sync_letters("abcde").count(RowEffect::Returned), 1);
    world.check_listed(3, "");
    let after = world.listed("e");
    assert_eq!((after.profile.number, after.hot.age > before.hot.age), (before.profile.number, true));
    assert_eq!(world.pool_names(), "abcde");

    for lines in [&["a http://a.org", "b http://b.org", "c http://c.org"][..], &[]] {
        assert!(world.state.plan_sync("mirrors", prepare(&rows(lines))).unwrap().shrinks());
    }
    world.check_consistency();
}

#[test]
fn a_list_beyond_the_limit_of_members_is_refused_as_a_whole() {
    let mut world = World::with_list("enforce", "ab");
    world.change_meta(|meta| meta.settings.members = 3);
    let four = ["a", "b", "c", "d"].map(|id| format!("{id} http://{id}.org"));
    let plan = world.state.plan_sync("mirrors", prepare(&rows(&four.each_ref().map(String::as_str))));
    assert!(matches!(plan, Err(Rejection::Full { what }) if what.contains("needs 4 members")));
    assert_eq!(world.sync_letters("bcd").members_after, 3, "a dropped row makes room");
}

#[test]
fn the_check_is_the_presence_also_while_checks_are_only_observed() {
    let mut world = World::with_list("observe", "abcd");
    let targets = Targets::of(&world.state, &world.state.members.queue);
    assert!((0..4).all(|at| targets.select(at, None).is_ok()));
    world.check_listed(1, "b");
    let facts = ["a", "b"].map(|id| world.state.facts_of(world.listed(id))).map(|it| (it.observation, it.condition));
    assert_eq!(facts, [(Observation::Served, Condition::Up), (Observation::FailedCheck, Condition::Down)]);
    assert_eq!(world.pool_names(), "acd");
}

#[test]
fn rows_that_never_pass_get_no_strike_and_hide_no_later_failure() {
    let mut world = World::with_checks("enforce", "");
    world.sync_letters("abcdefghij");
    for _ in 0..20 {
        world.check_listed(1, "abc");
        assert!(!world.state.rounds.suspect);
    }
    assert_eq!((world.pool_names().as_str(), world.listed("a").hot.strikes), ("defghij", 0));
    assert!(world.state.facts_of(world.listed("a")).has_excuse(ExcuseKind::NeverPassed));

    world.check_listed(6, "abcd");
    assert_eq!(world.listed("d").hot.standing, Standing::Suspended);
}

#[test]
fn an_operators_ban_ends_without_a_hello() {
    let mut world = World::with_list("enforce", "abcd");
    world.operate("abuse", Operation::Ban { node: key("b"), rounds: 3 }).reply.unwrap();
    world.check_listed(2, "");
    assert_eq!((world.state.members.queue.len(), world.pool_names().as_str()), (3, "acd"));
    assert!(world.state.removal_obstacle(world.listed("b")).is_some_and(|why| why.contains("on a list")));
    world.check_listed(2, "");
    assert_eq!((world.listed("b").hot.standing, world.pool_names().as_str()), (Standing::Probation, "abcd"));
    world.check_consistency();
}

#[test]
fn only_a_claimed_member_earns_and_takes_a_share_of_a_budget() {
    let mut world = World::with_list("enforce", "ab");
    world.claim_listed("a");
    world.check_listed(2, "");
    assert_eq!(["a", "b"].map(|id| world.listed(id).hot.earned), [Points(20), Points::ZERO]);
    let report = world.settlement(&Default::default()).report;
    let inputs = DecisionInputs::gather(&world.state, report, Vec::new(), 0);
    let up = |slot| inputs.inputs(slot).unwrap().members.presence.iter().filter(|code| **code == presence::UP).count();
    assert_eq!([Slot::Ban, Slot::Reward].map(up), [2, 1]);
}

#[test]
fn a_mirror_whose_owner_key_is_lost_starts_again_under_a_new_id() {
    let mut world = World::with_list("enforce", "ab");
    world.claim_listed("a");
    world.check_listed(3, "");

    let plan = world.sync(&["new http://a.org", "b http://b.org"]);
    assert_eq!([RowEffect::Dropped, RowEffect::Added].map(|effect| plan.count(effect)), [1, 1]);
    world.operate("", Operation::VerifyOwner { node: key("new"), owner: id(9) }).reply.unwrap();
    world.check_listed(1, "");
    let earned = world.listed("a").hot.earned;
    world.check_listed(3, "");
    assert!(world.state.is_in_pool(world.listed("new")) && world.listed("new").hot.earned > Points::ZERO);
    assert_eq!((world.listed("a").owner_key(), world.listed("a").hot.earned), (Some(id(OWNER)), earned));
}

#[test]
fn a_refused_row_never_drops_the_node_that_has_its_url() {
    let mut world = World::with_list("enforce", "ab");
    world.claim_listed("a");

    // The row would move a node with an owner, to the URL of one that is missing.
    let plan = world.sync(&["a http://b.org"]);
    assert_eq!((plan.changes, plan.skipped), (vec![], vec![(0, Skip::MovesClaimed)]));

    // An earlier level refuses the new id.
    world.change_meta(|meta| meta.level = FeatureLevel(13));
    let plan = world.sync(&["new http://a.org", "b http://b.org"]);
    assert_eq!((plan.changes, plan.skipped), (vec![], vec![(0, Skip::ClaimedElsewhere)]));
}

#[test]
fn no_operator_redirects_the_pay_of_a_claimed_member() {
    let mut world = World::with_list("enforce", "ab");
    world.claim_listed("a");

    let node = key("a");
    let elsewhere = Endpoint::parse("http://dead.org", "").ok();
    for operation in
        [Operation::VerifyOwner { node, owner: id(9) }, Operation::ApproveEndpoint { node, endpoint: elsewhere }]
    {
        assert!(matches!(world.operate("", operation).reply, Err(Rejection::Malformed { .. })));
    }

    let swapped = world.sync(&["a http://b.org", "b http://a.org"]);
    assert_eq!(
        (swapped.changes.len(), swapped.skipped),
        (0, vec![(0, Skip::MovesClaimed), (1, Skip::ClaimedElsewhere)])
    );

    let renamed = world.sync(&["other https://a.org", "b http://b.org"]);
    assert_eq!((renamed.skipped.len(), world.listed("other").owner_key()), (0, None));
    world.check_listed(9, "");
    assert!(world.operate("", Operation::RemoveMember(node)).reply.is_err());

    world.sync(&["a https://a.org", "b http://b.org"]);
    assert_eq!(world.listed("a").owner_key(), Some(id(OWNER)), "another scheme is no other server");
    assert_eq!(world.listed("a").profile.endpoint().unwrap().to_string(), "https://a.org");
}

#[test]
fn the_server_of_a_claimed_member_goes_to_nobody_else_until_it_is_dropped() {
    let mut world = World::with_list("enforce", "ab");
    let twin = world.state.plan_sync("other", prepare(&rows(&["a https://a.org"]))).unwrap();
    world.operate("", Operation::ChangeList(twin.parts().remove(0).into())).reply.unwrap();
    world.claim_listed("a");
    world.join_key(7).unwrap();

    let approve = |url| Operation::ApproveEndpoint { node: id(7), endpoint: Endpoint::parse(url, "").ok() };
    let verify = |node| Operation::VerifyOwner { node, owner: id(9) };
    for operation in [approve("http://a.org"), approve("tcp://a.org:80"), verify(key_of("other", "a"))] {
        assert_eq!(world.operate("", operation).reply, Err(Rejection::EndpointTaken { node: key("a") }));
    }

    world.sync_letters("");
    assert_eq!(world.operate("", verify(key("b"))).reply, Err(Rejection::malformed(DROPPED)));
    world.operate("", approve("http://b.org")).reply.unwrap();
    world.operate("", verify(key_of("other", "a"))).reply.unwrap();
}

#[test]
fn an_owner_cannot_undo_a_drop_with_a_follower() {
    let mut world = World::with_list("enforce", "ab");
    world.claim_listed("a");
    let fields = |sequence| format!(r#""node":"{}","sequence":{sequence},"new_key":"{}""#, key("a"), id(7));
    world.submit(KEY_REPLACEMENT_TYPE, &[OWNER, 7], &fields(1)).unwrap();
    world.sync_letters("b");
    world.check_listed(1, "");
    assert!(world.listed("a").is_dropped() && !world.state.members.contains_key(&id(7)));
    assert!(world.submit(KEY_REPLACEMENT_TYPE, &[OWNER, 7], &fields(2)).is_err());
}

#[test]
fn a_listed_member_receives_no_claim_and_no_transfer() {
    for (level, is_refused) in [(FeatureLevel::NEWEST, true), (FeatureLevel(14), false)] {
        let mut world = World::at_level(level, Settings::default(), &["flat"]);
        world.apply(Command::Join(world.join("F"))).reply.unwrap();
        (0..3).for_each(|_| drop(world.settle(&SimulatedRound::default())));
        world.sync_letters("ab");
        world.claim_listed("b");

        let payer = node("F");
        let claim = testing::claim(payer, 1, Amount::Exactly(5), world.now_ms);
        world.apply(Command::Claim(claim.clone())).reply.unwrap();
        for (sequence, to) in [(2, key("a")), (3, key("b"))] {
            let claim = Claim { to, ..testing::claim(payer, sequence, claim.amount, world.now_ms) };
            let transfer = testing::transfer(payer, to, sequence, 2, world.now_ms);
            for command in [Command::Claim(claim), Command::Transfer(transfer)] {
                assert_eq!(matches!(world.apply(command).reply, Err(Rejection::Malformed { .. })), is_refused);
            }
            assert_eq!(world.state.wallet_balance(&to) == Points::ZERO, is_refused);
        }
    }
}

#[test]
fn a_dropped_member_with_points_stays_until_an_operator_removes_it() {
    let mut world = World::with_list("enforce", "ab");
    world.claim_listed("a");
    let line = Compensation { node: key("a"), points: Points(5), round: RoundId(1), reason: String::new() };
    world.operate("", Operation::Compensate(vec![line])).reply.unwrap();
    world.sync_letters("b");
    world.change_meta(|meta| (meta.settings.forget_days, meta.settings.interval_ms) = (1, 3_600_000));

    world.check_listed(20, "");
    assert!(world.operate("", Operation::RemoveMember(key("a"))).reply.is_err());
    world.check_listed(10, "");
    world.operate("", Operation::RemoveMember(key("a"))).reply.unwrap();
}

#[test]
fn a_forgotten_id_returns_without_its_owner() {
    let mut world = World::with_list("enforce", "ab");
    world.claim_listed("a");
    world.sync_letters("b");
    world.change_meta(|meta| (meta.settings.forget_days, meta.settings.interval_ms) = (1, 3_600_000));
    world.check_listed(1, "");
    let claim = format!(r#""node":"{}","sequence":1,"amount":"all""#, key("a"));
    world.submit(CLAIM_TYPE, &[OWNER], &claim).unwrap();
    world.check_listed(30, "");
    assert!(!world.state.members.contains_key(&key("a")));
    world.sync(&["a http://elsewhere.org", "b http://b.org"]);
    assert!(world.listed("a").is_unclaimed());
}

#[test]
fn a_restore_lists_a_row_that_it_could_not_add() {
    let mut world = World::with_list("enforce", "a");
    world.join_key(7).unwrap();
    let approve = |url| Operation::ApproveEndpoint { node: id(7), endpoint: Endpoint::parse(url, "").ok() };
    world.operate("", approve("http://b.org")).reply.unwrap();

    let mut later = world.clone();
    later.operate("", approve("http://c.org")).reply.unwrap();
    later.sync_letters("ab");
    later.check_listed(1, "");

    world.restore_backup(9, Some(&later));
    let lists: Vec<_> = world.state.restore_differences().filter(|it| it.subject == Subject::Lists).collect();
    assert!(matches!(&lists[..], [it] if !it.is_applied && it.detail.contains("http://b.org")), "{lists:?}");
}

#[test]
fn a_follower_takes_a_claimed_member_over_with_its_history_and_labels() {
    let mut world = World::with_checks("enforce", "");
    world.sync(&["a http://a.org country=DE"]);
    world.claim_listed("a");
    world.check_listed(3, "");
    let before = world.listed("a").clone();

    let about = |sequence, field: &str| format!(r#""node":"{}","sequence":{sequence},{field}"#, key("a"));
    world.submit(PAYOUT_ADDRESS_TYPE, &[OWNER], &about(1, r#""address":"bank""#)).unwrap();
    world.submit(KEY_REPLACEMENT_TYPE, &[OWNER, 7], &about(2, &format!(r#""new_key":"{}""#, id(7)))).unwrap();
    world.check_listed(1, "");
    assert!(!world.state.members[&id(7)].has_said_hello(), "it has no version that could be outdated");

    assert_eq!(world.join_key(7), Ok(Reply::Joined { new: false }));
    let member = &world.state.members[&id(7)];
    assert!(member.has_said_hello());
    assert_eq!(
        (member.is_listed(), member.profile.number, member.label("country")),
        (false, before.profile.number, Some("DE"))
    );
    assert!(member.hot.earned > before.hot.earned && member.payout_address().is_some());
    assert_eq!(world.sync(&["a http://a.org"]).skipped, [(0, Skip::TakenOver)]);
}

#[test]
fn a_member_whose_row_is_skipped_keeps_its_endpoint_for_itself() {
    let mut world = World::with_list("enforce", "ab");
    let plan = world.sync(&["a http://a.org weight=heavy", "b http://b.org", "c http://a.org"]);
    let label = Skip::Label(LabelError::Weight);
    assert_eq!((plan.skipped, plan.changes), (vec![(0, label), (2, Skip::EndpointTaken)], vec![]));

    assert_eq!(world.sync(&["a http://a.org", "c http://b.org"]).skipped, [], "a dropped member frees its endpoint");
}

#[test]
fn labels_of_an_operator_override_those_of_the_list_and_survive_a_sync() {
    let mut world = World::with_checks("enforce", "");
    world.sync(&["a http://a.org country=DE,AT weight=5"]);

    let set = |value: &str| Operation::SetLabels { node: key("a"), labels: vec![("weight".into(), value.into())] };
    world.operate("", set("9")).reply.unwrap();
    assert!(world.operate("", set("-1")).reply.is_err());
    assert_eq!(world.sync(&["a http://a.org country=DE;AT weight=5"]).unchanged, 1);
    assert_eq!(world.listed("a").label("weight"), Some("9"));

    world.operate("", set("")).reply.unwrap();
    assert_eq!(world.listed("a").label("weight"), Some("5"));

    let matches = |filter: &str| filter.parse::<LabelFilter>().unwrap().matches(world.listed("a"));
    assert_eq!(["country=at", "Country=FR,DE", "country=D", "site=DE"].map(matches), [true, true, false, false]);
}

#[test]
fn the_pool_has_the_address_at_which_a_name_passed_and_keeps_it_while_it_passes() {
    let mut world = World::with_list("enforce", "a");
    let mut address_after = |reported: [Option<u8>; 2]| {
        let partials = [0, 1].map(|seat| {
            let mut partial = checked(seat, "-");
            let columns = &mut partial.checks.as_mut().unwrap().columns;
            columns.set(0, PASSED.into());
            columns.addresses =
                reported[usize::from(seat)].map(|last| vec![Indexed { index: 0, value: Ip::V4([192, 0, 2, last]) }]);
            partial
        });
        world.settle_partials(&partials);
        world.state.pool()[0].address
    };

    let reports = [[Some(1), Some(2)], [None, Some(2)], [Some(3), Some(3)]];
    assert_eq!(reports.map(&mut address_after), [1, 1, 3].map(|last| Some(Ip::V4([192, 0, 2, last]))));
}

#[test]
fn a_restore_keeps_the_list_in_the_queue_and_repeats_later_syncs() {
    let mut world = World::with_list("enforce", "abc");
    let mut later = world.clone();
    later.sync_letters("abcde");
    later.claim_listed("d");
    later
        .operate("", Operation::SetLabels { node: key("a"), labels: vec![("site".into(), "x".into())] })
        .reply
        .unwrap();
    later.check_listed(3, "");
    later.sync(&["a http://a.org", "b https://b.org country=DE", "d http://d.org"]);

    world.restore_backup(9, Some(&later));
    let lost: Vec<_> = world.state.restore_differences().filter(|it| !it.is_applied).map(|it| it.subject).collect();
    assert_eq!(lost, [Subject::Supers]);
    assert_eq!(world.pool_names(), "a", "the others have left, or have not passed at their new URLs");

    world.term.0 += 1;
    world.apply(testing::start_term(world.term.0, node("new"), world.now_ms)).reply.unwrap();
    world.check_listed(3, "");
    assert_eq!((world.pool_names().as_str(), world.listed("d").owner_key()), ("abd", Some(id(OWNER))));
    assert!(world.listed("c").is_dropped() && world.listed("e").is_dropped());
}
